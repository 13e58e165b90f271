//! List of the diaries' entries: its filter, its pages and its rows.

use admin::time_format::{date_and_time, time_of_day};
use admin::why::{EventGroup, group};
use maud::{Markup, html};
use node::{DiaryEntry, DiaryKind};

use super::sentences;
use crate::cluster::Snapshot;
use crate::html::{Tone, badge, button, date, empty, facts, field, search_form, text, visible};
use crate::query::{Link, Query};
use crate::words::{Language, why as words};
use crate::zone::Zone;

/// The entries of one page.
const ENTRIES: usize = 50;
/// The same, if the last ones are from one millisecond.
const ENTRIES_MAX: usize = 200;

/// The choice of entries in a query.
pub(super) struct Filter<'a> {
    member: Option<&'a str>,
    kind: Option<DiaryKind>,
    /// Only entries before this time, in milliseconds since 1970.
    before: Option<u64>,
}

/// One page of entries.
pub(super) struct Events {
    /// The newest first.
    pub(super) groups: Vec<EventGroup>,
    /// The entries of this page and of all older ones.
    pub(super) matches: usize,
    /// The `before` of the next page.
    pub(super) next: Option<u64>,
}

impl<'a> Filter<'a> {
    /// An unknown kind counts as none.
    pub(super) fn of(query: &'a Query) -> Filter<'a> {
        Filter {
            member: query.text("member").filter(|member| !member.is_empty()),
            kind: DiaryKind::ALL.into_iter().find(|kind| query.text("kind") == Some(kind.name())),
            before: query.number("before"),
        }
    }

    /// The link to the newest entries of this filter.
    pub(super) fn link(&self, page: Link) -> Link {
        page.with_some("member", self.member).with_some("kind", self.kind.map(DiaryKind::name))
    }

    /// A page does not end inside a millisecond, because the next one begins before that time.
    pub(super) fn select(&self, entries: &[DiaryEntry]) -> Events {
        let is_chosen = |entry: &&DiaryEntry| {
            self.member.is_none_or(|member| entry.member == member)
                && self.kind.is_none_or(|kind| entry.kind == kind)
                && self.before.is_none_or(|before| entry.unix_milliseconds < before)
        };
        let mut chosen: Vec<&DiaryEntry> = entries.iter().filter(is_chosen).collect();
        // A clock may have been set back.
        chosen.sort_by_key(|entry| entry.unix_milliseconds);
        let oldest = chosen.get(chosen.len().saturating_sub(ENTRIES)).map_or(0, |entry| entry.unix_milliseconds);
        let start = chosen.partition_point(|entry| entry.unix_milliseconds < oldest);
        let shown = &chosen[start.max(chosen.len().saturating_sub(ENTRIES_MAX))..];
        let mut groups = group(shown.iter().copied().cloned().collect());
        groups.reverse();
        Events { groups, matches: chosen.len(), next: (start > 0).then_some(oldest) }
    }

    pub(super) fn form(&self, language: Language, snapshot: &Snapshot, page: &Link) -> Markup {
        let all = html! { option value="" { (language.of(words::ALL)) } };
        let members = html! {
            select name="member" {
                (all)
                @for member in &snapshot.members {
                    option value=(member.name) selected[self.member == Some(member.name.as_str())] { (visible(&member.name)) }
                }
            }
        };
        let kinds = html! {
            select name="kind" {
                (all)
                @for kind in DiaryKind::ALL {
                    option value=(kind.name()) selected[self.kind == Some(kind)] { (language.of(words::kind(kind))) }
                }
            }
        };

        let controls = html! {
            (field(language.of(words::MEMBER), members))
            (field(language.of(words::KIND), kinds))
            (button(language.of(words::FILTER)))
        };
        search_form(page, controls)
    }

    /// The links to the newest and to the older entries.
    pub(super) fn paging(&self, language: Language, events: &Events, page: &Link) -> Markup {
        let newest = self.link(page.clone());
        html! {
            p.row {
                @if self.before.is_some() { a.button href=(newest) { (language.of(words::NEWEST)) } }
                @if let Some(next) = events.next {
                    a.button id="older" href=(newest.clone().with("before", next.to_string())) { (language.of(words::OLDER)) }
                }
            }
        }
    }
}

impl Events {
    /// The entries as lines of English text, the oldest first.
    pub(super) fn lines(&self) -> Vec<String> {
        let line = |EventGroup { members, entry }: &EventGroup| {
            format!("{}  {}  {}", date_and_time(entry.unix_milliseconds), members.join(", "), entry.text)
        };
        self.groups.iter().rev().map(line).collect()
    }

    pub(super) fn markup(&self, language: Language) -> Markup {
        let day = |group: &EventGroup| date(group.entry.unix_milliseconds);
        html! {
            @if self.groups.is_empty() { (empty(language.of(words::NO_EVENTS))) }
            @for groups in self.groups.chunk_by(|one, other| day(one) == day(other)) {
                h3 { (day(&groups[0])) }
                @for group in groups { (row(language, group)) }
            }
        }
    }
}

/// An entry opens if it has more to tell than its line.
fn row(language: Language, group: &EventGroup) -> Markup {
    let entry = &group.entry;
    let kind = language.of(words::kind(entry.kind));
    let told = sentences::entry(language, entry);
    let votes = sentences::votes(language, &entry.facts);
    let conditions = sentences::condition_list(language, &entry.facts);

    let mut details = Vec::new();
    if told != entry.text {
        details.push((words::DIARY_LINE, html! { span lang="en" { (text(&entry.text)) } }));
    }
    if !votes.is_empty() {
        details.push((words::VOTES, text(&votes)));
    }
    if !conditions.is_empty() {
        let listed = html! { @for condition in &conditions { div { (text(condition)) } } };
        details.push((words::CONDITIONS, listed));
    }

    let line = html! {
        time { (time_of_day(Zone::current().shift(entry.unix_milliseconds))) }
        (text(group.members.join(", ")))
        @if let Some(tone) = tone(entry.kind) { (badge(tone, kind)) } @else { span.quiet { (kind) } }
        (text(&told))
    };
    if details.is_empty() {
        return html! { div.event { (line) } };
    }
    details.push((words::TERM, html! { (entry.term) }));
    let details = details.into_iter().map(|(label, content)| (language.of(label), content));
    html! { details { summary.event { (line) } (facts(details)) } }
}

pub(crate) fn tone(kind: DiaryKind) -> Option<Tone> {
    use DiaryKind as Kind;
    match kind {
        Kind::Leader => Some(Tone::Well),
        Kind::Fatal | Kind::Divergence | Kind::Unsound | Kind::Damage => Some(Tone::Failure),
        Kind::StepDown | Kind::ConnectionLost | Kind::PreVoteFailed | Kind::ElectionFailed => Some(Tone::Warning),
        Kind::Paused | Kind::Disk | Kind::ExpiryStorm | Kind::TransferFailed => Some(Tone::Warning),
        _ => None,
    }
}
