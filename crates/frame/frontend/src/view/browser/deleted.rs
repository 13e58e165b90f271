//! Deletions in a protocol's history: their groups by time, and the deleted items.
//!
//! An operator knows what is missing, but not since when. A client deletes a subtree in many requests, and others delete
//! items on purpose. The rule: **deletions are one group until there is a pause of more than five seconds.**
//!
//! For example, a client deletes one node at 12:00:00, and 300 nodes from 12:01:00 to 12:01:02. These are two groups.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use serde::{Deserialize, Serialize};
use state::{ChangeRef, State, TableId};

use super::restore::{Moment, Saved, SavedPage, SavedQuery};
use super::{BrowseError, BrowseErrorKind, BrowseResult, Browser, Caller};
use crate::view::Binary;

/// The longest pause within a group. It covers a change of the leader.
const PAUSE_MILLISECONDS: u64 = 5000;
/// A client that had lost its connection may go on after a pause of this length.
const DOUBTFUL_PAUSE_MILLISECONDS: u64 = 30_000;
/// A longer group may be the steady work of a client.
const DOUBTFUL_LENGTH_MILLISECONDS: u64 = 60_000;
/// A larger group within this time before the latest one may be the mistake.
const RECENT_MILLISECONDS: u64 = 3_600_000;
/// This much history before a group's first deletion shows that the group began there, as a pause does.
const LEAD_BYTES: u64 = 1 << 20;
/// The newest groups that are listed, and the bytes of a name in each.
const GROUPS_MAX: usize = 1000;
const EXAMPLE_BYTES_MAX: usize = 256;
/// The patterns of a query, and the bytes of all of them. A scan tries each on each name.
const PATTERNS_MAX: usize = 64;
const PATTERN_BYTES_MAX: usize = 4096;

/// Deletions without a pause between them. Those of leased items do not count.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Group {
    /// The time of its first deletion.
    pub first_unix_milliseconds: u64,
    /// The time of its last one.
    pub last_unix_milliseconds: u64,
    /// The number of its deletions.
    pub items: u64,
    /// The number of those whose item does not exist now.
    pub missing: u64,
    /// The start of its shortest name.
    pub example: Binary,
    /// It may have begun before the oldest change that the history has.
    pub reaches_start: bool,
}

impl Group {
    /// Its deletions, for [`page`].
    #[must_use]
    pub fn span(&self) -> Span {
        Span {
            since: Moment::UnixMilliseconds(self.first_unix_milliseconds),
            until_unix_milliseconds: self.last_unix_milliseconds,
        }
    }

    fn join(&mut self, other: Group) {
        self.first_unix_milliseconds = self.first_unix_milliseconds.min(other.first_unix_milliseconds);
        self.last_unix_milliseconds = self.last_unix_milliseconds.max(other.last_unix_milliseconds);
        self.items += other.items;
        self.missing += other.missing;
        self.reaches_start |= other.reaches_start;
        if other.example.len() < self.example.len() {
            self.example = other.example;
        }
    }
}

/// The oldest change of a history that has lost older ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryStart {
    /// Its time.
    pub unix_milliseconds: u64,
    /// Its revision, if the history has revisions.
    pub revision: Option<u64>,
}

/// The deletions of the selected items.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Deletions {
    /// The newest groups, in the order of their times.
    pub groups: Vec<Group>,
    /// `None` if the history has lost nothing.
    pub history_start: Option<HistoryStart>,
}

impl Deletions {
    /// The reason why the latest group may not be the mistake, or not all of it.
    #[must_use]
    pub fn doubt(&self) -> Option<&'static str> {
        let (latest, earlier) = self.groups.split_last()?;
        let pause = |group: &Group| latest.first_unix_milliseconds - group.last_unix_milliseconds;
        if latest.last_unix_milliseconds - latest.first_unix_milliseconds > DOUBTFUL_LENGTH_MILLISECONDS {
            Some("it lasts more than a minute")
        } else if earlier.iter().any(|group| group.missing > 0 && pause(group) < DOUBTFUL_PAUSE_MILLISECONDS) {
            Some("another group ends less than 30 seconds before it")
        } else if earlier.iter().any(|group| group.missing > latest.items && pause(group) < RECENT_MILLISECONDS) {
            Some("a larger group ends less than an hour before it")
        } else {
            None
        }
    }

    /// Whether the history may have lost some deletions of this span.
    #[must_use]
    pub fn may_be_incomplete(&self, span: Span) -> bool {
        let Some(start) = self.history_start else { return false };
        match span.since {
            Moment::Revision(revision) => start.revision.is_some_and(|start| revision < start),
            Moment::UnixMilliseconds(time) => {
                let is_cut = |group: &Group| group.reaches_start && time <= group.first_unix_milliseconds;
                time < start.unix_milliseconds || self.groups.iter().any(is_cut)
            }
        }
    }
}

/// A part of the history, with both of its ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Span {
    /// Its start.
    pub since: Moment,
    /// Its end.
    pub until_unix_milliseconds: u64,
}

/// The groups of the deletions that a query selects.
///
/// # Errors
/// The caller may not read these items, or the protocol undoes no deletion.
pub fn groups(browser: &dyn Browser, caller: &Caller, query: &SavedQuery) -> BrowseResult<Deletions> {
    check(query)?;
    let mut scan = DeletedScan::default();
    browser.deleted(caller, query, &mut scan)?;
    Ok(scan.into_deletions())
}

/// One page of the items that were deleted within a span, each as it was then. Their parents may come on later pages.
///
/// # Errors
/// As [`groups`], or the history no longer has the page.
pub fn page(browser: &dyn Browser, caller: &Caller, span: Span, query: &SavedQuery) -> BrowseResult<SavedPage> {
    check(query)?;
    let mut scan = DeletedScan { span: Some(span), ..DeletedScan::default() };
    browser.deleted(caller, query, &mut scan)?;
    Ok(scan.page)
}

/// Bounds the work that a client's patterns cause for each name.
///
/// # Errors
/// They are too many or too long.
pub fn check(query: &SavedQuery) -> BrowseResult<()> {
    let patterns = &query.selection.patterns;
    if patterns.len() > PATTERNS_MAX || patterns.iter().map(String::len).sum::<usize>() > PATTERN_BYTES_MAX {
        let message = format!("too many patterns: the limit is {PATTERNS_MAX}, with {PATTERN_BYTES_MAX} bytes in all");
        return Err(BrowseError::new(BrowseErrorKind::Invalid, message));
    }
    Ok(())
}

/// The place of a change in a history.
#[derive(Clone, Copy, Debug, Default)]
pub struct Position {
    /// Its revision, or the number that the protocol gives it instead.
    pub revision: u64,
    /// The number of earlier changes in that revision.
    pub index: u64,
    /// Its time.
    pub unix_milliseconds: u64,
    /// The bytes of the changes that the scan has passed before it.
    pub bytes_before: u64,
}

impl Position {
    /// The position that a [`SavedQuery::start`] names. `None` for the first page.
    #[must_use]
    pub fn of_cursor(cursor: &[u8]) -> Option<Position> {
        let (revision, index) = cursor.split_first_chunk()?;
        let revision = u64::from_be_bytes(*revision);
        Some(Position { revision, index: u64::from_be_bytes(index.try_into().ok()?), ..Position::default() })
    }

    fn cursor(self) -> Vec<u8> {
        [self.revision.to_be_bytes(), self.index.to_be_bytes()].concat()
    }
}

/// The part that a deleted item has in an undo.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// The query selects it, and it does not exist now.
    Missing,
    /// The query selects it, and it exists again.
    Present,
    /// The query selects it, but it belonged to a lease or a session.
    Leased,
    /// It comes back only if a selected item needs it as a parent.
    Parent,
}

/// Collects the deletions that a protocol offers, for [`groups`] or for a [`page`].
#[derive(Default)]
pub struct DeletedScan {
    /// `None` for groups.
    span: Option<Span>,
    page: SavedPage,
    /// The deletions of each second. The clocks of leaders may disagree, so they do not come in this order.
    seconds: BTreeMap<u64, Group>,
    history_start: Option<HistoryStart>,
}

impl DeletedScan {
    /// The span of a page.
    #[must_use]
    pub fn span(&self) -> Option<Span> {
        self.span
    }

    /// Notes that the history has lost its older changes. It comes before the first offer.
    pub fn note_start(&mut self, start: HistoryStart) {
        self.history_start = Some(start);
    }

    /// Whether [`DeletedScan::offer`] has any use for a deletion.
    #[must_use]
    pub fn wants(&self, position: Position, part: Part) -> bool {
        match self.span.map(|span| span.since) {
            None => matches!(part, Part::Missing | Part::Present),
            Some(Moment::Revision(since)) => position.revision >= since,
            Some(Moment::UnixMilliseconds(since)) => position.unix_milliseconds >= since,
        }
    }

    /// Takes one deletion. Breaks if it belongs to the next page.
    ///
    /// # Errors
    /// Those of `item`, which gives the item as it was.
    pub fn offer(
        &mut self,
        position: Position,
        name: &[u8],
        part: Part,
        item: impl FnOnce() -> BrowseResult<Saved>,
    ) -> BrowseResult<ControlFlow<()>> {
        if !self.wants(position, part) {
            return Ok(ControlFlow::Continue(()));
        }
        let Some(span) = self.span else {
            self.count(position, name, part);
            return Ok(ControlFlow::Continue(()));
        };
        // A parent is deleted after its children, perhaps much later.
        if part != Part::Parent && position.unix_milliseconds > span.until_unix_milliseconds {
            return Ok(ControlFlow::Continue(()));
        }

        if self.page.reach(&position.cursor()).is_break() {
            return Ok(ControlFlow::Break(()));
        }
        if part == Part::Leased {
            self.page.leased += 1;
        } else {
            self.page.push(Saved { is_parent: part == Part::Parent, ..item()? });
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Shows each change in the feed of a table's protocol to `visit`, from a [`SavedQuery::start`] on, until it breaks.
    ///
    /// # Errors
    /// Those of `visit`, or the start is compacted.
    pub fn walk_feed(
        &mut self,
        state: &State,
        table: TableId,
        start: &[u8],
        mut visit: impl FnMut(&mut DeletedScan, Position, &ChangeRef<'_>) -> BrowseResult<ControlFlow<()>>,
    ) -> BrowseResult<()> {
        let compacted = state.compacted_of(table);
        let mut position =
            Position::of_cursor(start).unwrap_or(Position { revision: compacted, ..Position::default() });
        let mut changes = state.changes_of(table, position.revision).map_err(|_| {
            BrowseError::new(BrowseErrorKind::Compacted, "the history has lost these deletions while they were read")
        })?;
        if compacted > 0 && start.is_empty() {
            let (revision, unix_milliseconds) = changes.peek().unwrap_or((compacted, state.time_milliseconds()));
            self.note_start(HistoryStart { unix_milliseconds, revision: Some(revision) });
        }
        changes.skip_within(position.revision, usize::try_from(position.index).unwrap_or(usize::MAX));

        while let Some((revision, unix_milliseconds)) = changes.peek() {
            let index = if revision == position.revision { position.index } else { 0 };
            position = Position { revision, index, unix_milliseconds, ..position };
            let (_, change) = changes.next_ref().expect("a change was peeked at");
            if visit(self, position, &change)?.is_break() {
                break;
            }
            position.index += 1;
            position.bytes_before += (change.key.len() + change.after.map_or(0, |row| row.value().len())) as u64;
        }
        Ok(())
    }

    fn count(&mut self, position: Position, name: &[u8], part: Part) {
        let time = position.unix_milliseconds;
        let is_near = |start: HistoryStart| time.saturating_sub(start.unix_milliseconds) <= PAUSE_MILLISECONDS;
        let single = Group {
            first_unix_milliseconds: time,
            last_unix_milliseconds: time,
            items: 1,
            missing: u64::from(part == Part::Missing),
            example: name[..name.len().min(EXAMPLE_BYTES_MAX)].into(),
            reaches_start: position.bytes_before < LEAD_BYTES && self.history_start.is_some_and(is_near),
        };
        match self.seconds.get_mut(&(time / 1000)) {
            Some(second) => second.join(single),
            None => drop(self.seconds.insert(time / 1000, single)),
        }
    }

    fn into_deletions(self) -> Deletions {
        let mut groups: Vec<Group> = Vec::new();
        for second in self.seconds.into_values() {
            match groups.last_mut() {
                Some(last) if second.first_unix_milliseconds - last.last_unix_milliseconds <= PAUSE_MILLISECONDS => {
                    last.join(second);
                }
                _ => groups.push(second),
            }
        }
        groups.drain(..groups.len().saturating_sub(GROUPS_MAX));
        Deletions { groups, history_start: self.history_start }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The groups of deletions at these seconds, in a history that is cut at `start`.
    fn grouped(start: Option<u64>, bytes_before: u64, deletions: &[(u64, Part)]) -> Deletions {
        let history_start = start.map(|second| HistoryStart { unix_milliseconds: 1000 * second, revision: None });
        let mut scan = DeletedScan { history_start, ..DeletedScan::default() };
        for &(second, part) in deletions {
            let position = Position { unix_milliseconds: 1000 * second, bytes_before, ..Position::default() };
            assert!(scan.offer(position, b"name", part, || unreachable!("groups need no item")).unwrap().is_continue());
        }
        scan.into_deletions()
    }

    fn missing(seconds: &[u64]) -> Vec<(u64, Part)> {
        seconds.iter().map(|second| (*second, Part::Missing)).collect()
    }

    #[test]
    fn a_pause_ends_a_group_and_an_item_that_exists_again_still_counts() {
        let others = [(109, Part::Present), (114, Part::Leased), (114, Part::Parent), (118, Part::Missing)];
        let deletions = grouped(None, 0, &[&missing(&[40, 104, 100])[..], &others].concat());
        let figures = |group: &Group| (group.first_unix_milliseconds / 1000, group.items, group.missing);
        assert_eq!(deletions.groups.iter().map(figures).collect::<Vec<_>>(), [(40, 1, 1), (100, 3, 2), (118, 1, 1)]);
    }

    #[test]
    fn the_latest_group_is_unclear_if_it_is_long_close_to_another_or_smaller() {
        let doubt = |deletions: &[(u64, Part)]| grouped(None, 0, deletions).doubt().unwrap_or_default();
        assert_eq!(doubt(&missing(&[40, 100, 101])), "");
        assert_eq!(doubt(&missing(&[40, 41, 4000])), "");
        assert_eq!(doubt(&[(90, Part::Present), (91, Part::Present), (100, Part::Missing)]), "");
        assert!(doubt(&missing(&[90, 100, 101])).contains("30 seconds"));
        assert!(doubt(&missing(&[40, 41, 100])).contains("larger"));
        assert!(doubt(&missing(&(0..70).collect::<Vec<_>>())).contains("more than a minute"));
    }

    #[test]
    fn a_group_is_complete_after_a_pause_or_much_other_history() {
        let is_cut = |start, bytes_before| {
            let deletions = grouped(start, bytes_before, &missing(&[100, 101]));
            deletions.may_be_incomplete(deletions.groups[0].span())
        };
        assert!(is_cut(Some(98), 1000));
        assert!(!is_cut(None, 0) && !is_cut(Some(90), 0) && !is_cut(Some(100), LEAD_BYTES));
    }
}
