//! Undo of deletions: the deletions below a folder, the preview of one, and the writes. The server keeps nothing between the steps.
//!
//! Each item comes back with the value that it had at its deletion, and an item that exists stays as it is.
//!
//! The writes of an undo can push its own source out of the history. So the page reads all items before it writes one.
//! If they are more than one page of the history, it prints the command, which saves them in a file first.

use std::time::Duration;

use admin::{shell_word, time_format};
use frontend::security::audit::{Kind, Outcome};
use frontend::view::browser::deleted::{self, Deletions, Span};
use frontend::view::browser::restore::{Effect, Moment, Saved, SavedQuery, Selection, settle};
use frontend::view::browser::{BrowseError, Caller};
use maud::{Markup, html};

use super::confirm::Question;
use super::place::{NAME_BYTES_MAX, Place};
use super::restore;
use crate::html::{self, Table, Tone};
use crate::query::{Link, Query};
use crate::words::{data as words, tasks};
use crate::{Answer, Context, Refusal};

/// The page of an undo.
const PAGE: &str = "restore-folder";
/// The parameter with the query of that page, on the page after a deletion.
const OFFER: &str = "undo";
/// The parameter with the number of items that the preview has promised to leave alone.
const KEPT: &str = "kept";
/// The names that a preview shows, and the groups of deletions that a folder lists.
const NAMES_MAX: usize = 50;
const GROUPS_MAX: usize = 20;

/// A deletion that the console is about to make.
pub(super) struct Deletion {
    /// The time of the last change before it, by the leader's clock. `None` if no undo is possible.
    before: Option<u64>,
}

impl Deletion {
    pub(super) async fn begin(place: &Place) -> Deletion {
        let before = if place.collection.can_restore { leaders_time(place) } else { None };
        // The deletion then has a later millisecond than that change, which may be a deletion on purpose.
        tokio::time::sleep(Duration::from_millis(2)).await;
        Deletion { before }
    }

    /// Adds the offer of an undo to the link of the next page. `subject` names the item or the folder, which had `count` items.
    pub(super) fn offer(self, place: &Place, next: Link, subject: Link, count: u64) -> Link {
        let Some((before, until)) = self.before.zip(leaders_time(place)) else { return next };
        // The time stands still after a change to a leader whose clock is behind.
        let since = until.min(before + 1);
        let link = with_span(subject, since, until).with("count", count.to_string()).to_string();
        let query = link.split_once('?').map(|(_, query)| query).filter(|query| query.len() <= NAME_BYTES_MAX);
        next.with_some(OFFER, query)
    }
}

fn leaders_time(place: &Place) -> Option<u64> {
    Some(place.context().admin().handle()?.view().time_milliseconds())
}

fn with_span(link: Link, since: u64, until: u64) -> Link {
    link.with("since", since.to_string()).with("until", until.to_string())
}

/// The button for the deletion that this page reports.
pub(super) fn button(place: &Place) -> Markup {
    let query = place.context().query.bytes(OFFER).map(Query::parse);
    html! { @if let Some(query) = query { (place.button("undo", &Link::of(PAGE, query), words::UNDO)) } }
}

/// The item or the folder of a request, for a caller that may restore it.
struct Undo<'a> {
    place: &'a Place,
    caller: Caller,
    query: SavedQuery,
}

/// The effects of an undo.
struct Plan {
    /// The items that come back, parents first.
    missing: Vec<Saved>,
    kept: usize,
    leased: u64,
    /// The history may have lost some of the deletions.
    is_incomplete: bool,
}

impl<'a> Undo<'a> {
    fn of(place: &'a Place) -> Result<Undo<'a>, Refusal> {
        let caller = place.context().restoring_caller(place.protocol.base().name)?;
        if !place.collection.can_restore {
            return Err(place.refusal(&BrowseError::unsupported("undoing a deletion")));
        }
        let name = place.context().query.bytes("name");
        let prefix = name.unwrap_or(place.folder()?).to_vec();
        if caller.sees_all {
            let audit = place.context().audit(Kind::Admin).operation("read history");
            audit.subject(place.protocol.name()).subject(&prefix).end(Outcome::Ok);
        }
        let selection = Selection { is_exact: name.is_some(), ..Selection::default() };
        Ok(Undo { place, caller, query: SavedQuery { prefix, selection, ..SavedQuery::default() } })
    }

    /// The first and the last millisecond of the chosen deletions.
    fn span(&self) -> Option<(u64, u64)> {
        let query = &self.place.context().query;
        query.number("since").zip(query.number("until"))
    }

    fn link(&self, page: &'static str) -> Link {
        let subject = &self.query.prefix;
        if self.query.selection.is_exact {
            self.place.item_link(page, subject)
        } else {
            self.place.folder_link(page, subject)
        }
    }

    fn origin(&self) -> Link {
        self.link(if self.query.selection.is_exact { "item" } else { "data" })
    }

    /// A command of `conclave data` for the same items.
    fn command(&self, verb: &str, options: &str) -> Markup {
        let prefix = &self.query.prefix[..];
        let name = if self.place.collection.is_rooted { prefix.strip_prefix(b"/").unwrap_or(prefix) } else { prefix };
        let path = [self.place.protocol.name().as_bytes(), b"/", name].concat();
        // The page would show other bytes than the name has, so the shell gets escapes.
        let shown = html::visible(&path);
        let path = if shown.as_bytes() == path { shell_word(&shown) } else { format!("$'{}'", path.escape_ascii()) };
        let exact = if self.query.selection.is_exact { " --exact" } else { "" };
        html::command(self.place.language(), &format!("conclave data {verb} {path}{exact} {options}"))
    }

    /// A warning, with the command that undoes the chosen deletions.
    fn refer_to_command(&self, id: &str, sentence: &str) -> Markup {
        let (since, until) = self.span().expect("deletions are chosen");
        let [since, until] = [since, until].map(time_format::date_and_time);
        let command = self.command("undelete", &format!("--since {since} --until {until}"));
        html::notice(Tone::Warning, html! { div id=(id) { p { (html::text(sentence)) } (command) } })
    }

    fn page(&self, content: &Markup) -> Answer {
        let place = self.place;
        let body = html! {
            (place.heading(words::UNDO_DELETE, &self.query.prefix))
            (content)
            div.row.buttons { (place.button("back", &self.origin(), tasks::BACK)) }
        };
        place.context().show(place.page(&self.query.prefix, &body))
    }

    async fn deletions(&self) -> Result<Deletions, Refusal> {
        let caller = self.caller.clone();
        let query = self.query.clone();
        let found = self.place.scan(move |browser| deleted::groups(browser, &caller, &query)).await;
        found.map_err(|error| self.place.refusal(&error))
    }

    /// `None` if the items are too many for the console.
    async fn plan(&self, since: u64, until: u64) -> Result<Option<Plan>, Refusal> {
        let place = self.place;
        let refusal = |error| place.refusal(&error);
        let span = Span { since: Moment::UnixMilliseconds(since), until_unix_milliseconds: until };
        let caller = self.caller.clone();
        let query = self.query.clone();
        let page = place.scan(move |browser| deleted::page(browser, &caller, span, &query)).await.map_err(refusal)?;
        if page.next.is_some() {
            return Ok(None);
        }

        // After its own deletion, the console knows how many items to expect.
        let found = page.items.iter().filter(|item| !item.is_parent).count() as u64 + page.leased;
        let has_all = place.context().query.number("count").is_some_and(|count: u64| found >= count);
        let is_incomplete = !has_all && self.deletions().await?.may_be_incomplete(span);

        let mut plan = Plan { missing: Vec::new(), kept: 0, leased: page.leased, is_incomplete };
        for (mut item, present) in restore::compare(place, &self.caller, settle(page.items)).await.map_err(refusal)? {
            if item.plan(present, false) == Some(Effect::Create) {
                plan.missing.push(item);
            } else if !item.is_parent {
                plan.kept += 1;
            }
        }
        Ok(Some(plan))
    }

    fn effects(&self, plan: &Plan, restored: usize) -> Markup {
        let place = self.place;
        let facts = [
            (words::ITEMS_RESTORED, restored as u64),
            (words::ITEMS_KEPT, plan.kept as u64),
            (words::ITEMS_LEASED, plan.leased),
        ];
        html! {
            @if plan.is_incomplete { (self.refer_to_command("incomplete", place.say(words::UNDO_INCOMPLETE))) }
            div id="effects" { (html::facts(facts.map(|(title, count)| (place.say(title), html! { (html::count(count)) })))) }
        }
    }

    /// The newest groups of deletions that have a missing item.
    async fn choice(&self) -> Answer {
        let place = self.place;
        let table = Table::new("deletions").column(place.say(words::TIME)).column(place.say(words::DELETED_ITEM));
        let mut table = table.number_column(place.say(words::ITEMS_MISSING)).column("");
        let groups = self.deletions().await?.groups;
        for group in groups.iter().rev().filter(|group| group.missing > 0).take(GROUPS_MAX) {
            let link = with_span(self.link(PAGE), group.first_unix_milliseconds, group.last_unix_milliseconds);
            table.row([
                html::time(group.first_unix_milliseconds),
                html::name(&group.example[..]),
                html! { (html::count(group.missing)) },
                html! { a.undo href=(link) { (place.say(words::UNDO)) } },
            ]);
        }
        self.page(&html! {
            @if table.is_empty() { (html::empty(place.say(words::NO_DELETIONS))) } @else { (table) }
            p { (place.say(words::ROLL_BACK)) }
            (self.command("restore", "--at TIME"))
        })
    }
}

/// The deletions of a folder, or the preview of those that the query names.
pub(super) async fn ask(context: Context) -> Answer {
    let place = Place::of(context)?;
    let undo = Undo::of(&place)?;
    let Some((since, until)) = undo.span() else { return undo.choice().await };
    let Some(plan) = undo.plan(since, until).await? else {
        return undo.page(&undo.refer_to_command("too-many", place.say(words::UNDO_TOO_LARGE)));
    };

    let effects = undo.effects(&plan, plan.missing.len());
    if plan.missing.is_empty() {
        return undo.page(&html! { (html::empty(place.say(words::NO_DELETIONS))) (effects) });
    }
    let content = html! {
        p { (place.say(words::UNDO_EFFECT)) }
        (effects)
        ul id="names" { @for item in plan.missing.iter().take(NAMES_MAX) { li { (html::name(&item.name[..])) } } }
    };
    let action = Link::of("restore-folder-confirmed", place.context().query.clone());
    let action = action.without(KEPT).with(KEPT, plan.kept.to_string());
    Question::new(words::UNDO_DELETE, content, action, undo.origin()).show(&place, &undo.query.prefix)
}

pub(super) async fn confirmed(context: Context) -> Answer {
    let place = Place::of(context)?;
    let undo = Undo::of(&place)?;
    let (since, until) = undo.span().ok_or_else(|| Refusal::Missing("since".to_owned()))?;
    let Some(mut plan) = undo.plan(since, until).await? else {
        return undo.page(&undo.refer_to_command("too-many", place.say(words::UNDO_TOO_LARGE)));
    };

    // Such an item was deleted again since, and would come back with an outdated value.
    if place.context().query.number(KEPT).is_some_and(|promised: usize| plan.kept < promised) {
        return ask(place.context().clone()).await;
    }

    let total = plan.missing.len();
    let mut restored = 0;
    while !plan.missing.is_empty() {
        let written = match restore::write(&place, &undo.caller, plan.missing.clone()).await {
            Ok(written) => written,
            Err(error) if restored == 0 => return Err(place.refusal(&error)),
            // The usual sentence of an error says that nothing is changed.
            Err(error) => {
                let sentence = words::undo_stopped(place.language(), restored, total, error);
                return undo.page(&undo.refer_to_command("stopped", &sentence));
            }
        };
        restored += written.restored;
        plan.kept += written.kept;
        plan.missing.drain(..written.restored + written.kept);
    }

    let done = html! { p id="done" role="status" { (place.say(words::UNDONE)) } };
    undo.page(&html! { @if !plan.is_incomplete { (html::notice(Tone::Well, done)) } (undo.effects(&plan, restored)) })
}
