//! Grid of an item: a row for each node with its replicas, then the moves under way and the reasons for unplaced replicas.

use std::collections::{BTreeMap, BTreeSet};

use frontend::view::browser::{Grid, GridMove, GridShard, ReplicaState};
use maud::{Markup, html};

use super::item::row_name;
use super::place::Place;
use super::rows::{self, Columns};
use crate::html::{self, Table};
use crate::query::Link;
use crate::words::grid as words;

/// More sets than this share one column.
const SET_COLUMNS_MAX: usize = 6;

/// The look of a replica. `None` is an unplaced one.
type Mark = Option<ReplicaState>;

/// The replicas of one row by their sets, in the order of their numbers.
type Replicas<'a> = BTreeMap<&'a str, Vec<(&'a GridShard, Mark)>>;

struct View<'a> {
    place: &'a Place,
    grid: &'a Grid,
    /// The sets with a column of their own: all or none.
    sets: Vec<&'a str>,
}

pub(super) fn show(place: &Place, grid: &Grid) -> Markup {
    let sets: BTreeSet<&str> = grid.shards.iter().map(|shard| shard.set.as_str()).collect();
    let sets = if sets.len() <= SET_COLUMNS_MAX { Vec::from_iter(sets) } else { Vec::new() };
    let view = View { place, grid, sets };
    let nodes = view.nodes();
    let moves = view.moves();
    let unplaced = view.unplaced();
    let body = html! {
        @if nodes.is_empty() { (html::empty(place.say(words::EMPTY))) } @else { (nodes) (view.legend()) (view.omissions()) }
    };
    html! {
        (html::section("placement", place.say(words::PLACEMENT), body))
        @if !moves.is_empty() { (html::section("moving", place.say(words::MOVES), html! { (moves) })) }
        @if !unplaced.is_empty() { (html::section("waiting", place.say(words::UNPLACED_REPLICAS), html! { (unplaced) })) }
    }
}

/// The item's value stands below its grid, so it needs a heading.
pub(super) fn settings(place: &Place, value: Markup) -> Markup {
    if value.0.is_empty() { value } else { html::section("settings", place.say(words::SETTINGS), value) }
}

/// The value of `data-replica`, by which the style sheet draws a replica.
fn style(mark: Mark) -> &'static str {
    match mark {
        Some(ReplicaState::Primary) => "primary",
        Some(ReplicaState::InSync) => "in-sync",
        Some(ReplicaState::CatchingUp) => "catching-up",
        Some(ReplicaState::Leaving) => "leaving",
        Some(ReplicaState::Offline) => "offline",
        None => "unplaced",
    }
}

fn full_name(shard: &GridShard) -> String {
    format!("{}-{}", shard.set, shard.number)
}

impl<'a> View<'a> {
    /// The replicas of each node. The unplaced ones have no node.
    fn by_node(&self) -> BTreeMap<Option<&'a [u8]>, Replicas<'a>> {
        let mut shards: Vec<&GridShard> = self.grid.shards.iter().collect();
        shards.sort_by_key(|shard| shard.number);
        let mut rows: BTreeMap<_, Replicas<'a>> = BTreeMap::new();
        for shard in shards {
            let placed = shard.replicas.iter().map(|replica| (Some(replica.node.as_bytes()), Some(replica.state)));
            for (node, mark) in placed.chain((0..shard.unplaced).map(|_| (None, None))) {
                rows.entry(node).or_default().entry(&shard.set).or_default().push((shard, mark));
            }
        }
        rows
    }

    fn nodes(&self) -> Table {
        let place = self.place;
        let language = self.place.language();
        let columns = Columns::of(self.grid.nodes.iter().map(|node| &node.fields));
        let mut table = columns.add_to(Table::new("grid").column(place.say(self.grid.words.node)), &place.protocol);
        table = self.sets.iter().fold(table, |table, set| table.column(&html::visible(set)));
        if self.has_shared_column() {
            table = table.column(place.say(self.grid.words.shard));
        }
        let mut replicas = self.by_node();
        if let Some(unplaced) = replicas.remove(&None) {
            let name = html::badge(html::Tone::Warning, &self.meaning(None));
            let fields = columns.cells(language, &frontend::view::Fields::default());
            table.row([name].into_iter().chain(fields).chain(self.cells(&unplaced)));
        }
        for node in &self.grid.nodes {
            let name = html! { span.node { (row_name(place, node)) (rows::badge(language, node.severity)) } };
            let held = replicas.remove(&Some(&node.name[..])).unwrap_or_default();
            table.row([name].into_iter().chain(columns.cells(language, &node.fields)).chain(self.cells(&held)));
        }
        table
    }

    fn has_shared_column(&self) -> bool {
        self.sets.is_empty() && !self.grid.shards.is_empty()
    }

    fn cells(&self, replicas: &Replicas<'_>) -> Vec<Markup> {
        // The spaces are the places for a line break.
        let marks = |set: &str| html! { @for (shard, mark) in replicas.get(set).into_iter().flatten() { (self.replica(shard, *mark)) " " } };
        if self.has_shared_column() {
            return vec![
                html! { @for set in replicas.keys() { span.set { span.note { (html::text(set)) } " " (marks(set)) } } },
            ];
        }
        self.sets.iter().map(|set| marks(set)).collect()
    }

    fn replica(&self, shard: &GridShard, mark: Mark) -> Markup {
        let title = words::replica(self.place.language(), html::visible(full_name(shard)), self.meaning(mark));
        html! { a data-replica=(style(mark)) href=[self.link(shard)] title=(title) { (shard.number) } }
    }

    fn link(&self, shard: &GridShard) -> Option<Link> {
        shard.link.as_ref().map(|link| self.place.item_link("item", &link.name).with("collection", link.collection))
    }

    fn meaning(&self, mark: Mark) -> String {
        let place = self.place;
        match mark {
            Some(ReplicaState::Primary) => place.say(self.grid.words.primary).to_owned(),
            Some(ReplicaState::InSync) => words::in_sync(place.language(), place.say(self.grid.words.secondary)),
            Some(ReplicaState::CatchingUp) => place.say(words::CATCHING_UP).to_owned(),
            Some(ReplicaState::Leaving) => place.say(words::LEAVING).to_owned(),
            Some(ReplicaState::Offline) => place.say(words::OFFLINE).to_owned(),
            None => place.say(words::UNPLACED).to_owned(),
        }
    }

    /// The meaning of each look that the grid has.
    fn legend(&self) -> Markup {
        let shards = &self.grid.shards;
        let states: BTreeSet<_> =
            shards.iter().flat_map(|shard| &shard.replicas).map(|replica| replica.state).collect();
        let unplaced = shards.iter().any(|shard| shard.unplaced > 0).then_some(None);
        html! {
            p.row.note id="legend" {
                @for mark in states.into_iter().map(Some).chain(unplaced) {
                    span { span data-replica=(style(mark)) aria-hidden="true" { "n" } " " (self.meaning(mark)) }
                }
            }
        }
    }

    fn omissions(&self) -> Markup {
        let grid = self.grid;
        let language = self.place.language();
        let shards = grid.shards.len() as u64;
        let nodes = grid.nodes.len() as u64;
        let part =
            |kind, shown, all| words::shown(language, self.place.say(kind), html::count(shown), html::count(all));
        html! {
            @if shards < grid.shard_count {
                p.note id="omitted-shards" {
                    (part(grid.words.shard, shards, grid.shard_count))
                    (words::urgent_first(language, html::count(grid.unsettled_count)))
                }
            }
            @if nodes < grid.node_count { p.note id="omitted-nodes" { (part(grid.words.node, nodes, grid.node_count)) } }
        }
    }

    fn shard_name(&self, shard: &GridShard) -> Markup {
        html! { a href=[self.link(shard)] { (html::name(full_name(shard))) } }
    }

    /// An empty table whose first column has shards.
    fn shard_table(&self, id: &str) -> Table {
        Table::new(id).column(self.place.say(self.grid.words.shard))
    }

    fn moves(&self) -> Table {
        let place = self.place;
        let titles = [words::KIND, words::FROM, words::TO, words::CAUSE];
        let mut table =
            titles.into_iter().fold(self.shard_table("moves"), |table, title| table.column(place.say(title)));
        for shard in &self.grid.shards {
            for GridMove { from, to, is_hand_over, cause } in &shard.moves {
                let kind = html! { (place.say(if *is_hand_over { words::HAND_OVER } else { words::COPY })) };
                let [from, to] = [from, to].map(|node| html::value(place.language(), &node.as_deref().into()));
                table.row([self.shard_name(shard), kind, from, to, english(cause.as_deref())]);
            }
        }
        table
    }

    fn unplaced(&self) -> Table {
        let place = self.place;
        let mut table =
            self.shard_table("unplaced").number_column(place.say(words::MISSING)).column(place.say(words::REASON));
        for shard in self.grid.shards.iter().filter(|shard| shard.unplaced > 0 || shard.reason.is_some()) {
            table.row([self.shard_name(shard), html! { (shard.unplaced) }, english(shard.reason.as_deref())]);
        }
        table
    }
}

/// A sentence of the protocol, which is not translated.
fn english(sentence: Option<&str>) -> Markup {
    html! { @if let Some(sentence) = sentence { span lang="en" { (html::text(sentence)) } } }
}
