//! Choice of one page of events from several sources, in bounded memory.

use std::cmp::Reverse;
use std::fmt;
use std::ops::RangeInclusive;

/// The events of one page.
pub(super) const EVENTS: usize = 100;
/// The rest of a search is ignored: the decision log cuts a subject soon after.
const SEARCH_BYTES_MAX: usize = 256;
const WORDS_MAX: usize = 8;

/// The place of an event in the order of all. Thousands of leases can expire in one millisecond, so the time is not enough.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Position {
    pub(super) unix_milliseconds: u64,
    source: usize,
    /// The newer chosen events of its source in the same millisecond.
    newer: Reverse<usize>,
}

impl Position {
    /// Reads its text.
    pub(super) fn parse(text: &str) -> Option<Position> {
        let (time, rest) = text.split_once('-')?;
        let (source, newer) = rest.split_once('-')?;
        let newer = Reverse(newer.parse().ok()?);
        Some(Position { unix_milliseconds: time.parse().ok()?, source: source.parse().ok()?, newer })
    }
}

impl fmt::Display for Position {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}-{}-{}", self.unix_milliseconds, self.source, self.newer.0)
    }
}

/// Words that an event must all contain, in any case. Blanks and `*` separate them.
#[derive(Clone, Debug)]
pub(super) struct Search(Vec<String>);

impl Search {
    pub(super) fn new(text: &str) -> Search {
        let words = text[..text.floor_char_boundary(SEARCH_BYTES_MAX)].split([' ', '*']);
        Search(words.filter(|word| !word.is_empty()).take(WORDS_MAX).map(str::to_lowercase).collect())
    }

    pub(super) fn matches(&self, texts: &[&str]) -> bool {
        self.0.is_empty() || {
            let all = texts.join(" ").to_lowercase();
            self.0.iter().all(|word| all.contains(word))
        }
    }
}

/// The newest events so far. It holds at most two pages.
pub(super) struct Selection<T> {
    span: RangeInclusive<u64>,
    before: Option<Position>,
    kept: Vec<(Position, T)>,
}

impl<T> Selection<T> {
    /// Takes the events in this span of milliseconds since 1970, and below `before`.
    pub(super) fn new(span: &RangeInclusive<u64>, before: Option<Position>) -> Selection<T> {
        let end = before.map_or(u64::MAX, |before| before.unix_milliseconds).min(*span.end());
        Selection { span: *span.start()..=end, before, kept: Vec::new() }
    }

    /// Offers the events of one source with their times, the newest first. The source has the same number on each page.
    ///
    /// Only chosen events count for a position, so a link tells nothing about hidden ones.
    pub(super) fn offer<E>(
        &mut self,
        source: usize,
        events: impl Iterator<Item = (u64, E)>,
        is_chosen: impl Fn(&E) -> bool,
        keep: impl Fn(E) -> T,
    ) {
        let mut last: Option<Position> = None;
        for (unix_milliseconds, event) in events {
            if !self.span.contains(&unix_milliseconds) || !is_chosen(&event) {
                continue;
            }
            let newer = last.filter(|last| last.unix_milliseconds == unix_milliseconds).map(|last| last.newer.0 + 1);
            let position = *last.insert(Position { unix_milliseconds, source, newer: Reverse(newer.unwrap_or(0)) });
            if self.before.is_none_or(|before| position < before) {
                self.kept.push((position, keep(event)));
            }
            if self.kept.len() == 2 * EVENTS {
                self.trim();
                // No older event can reach the page, so none is searched.
                self.span = self.kept[EVENTS].0.unix_milliseconds..=*self.span.end();
            }
        }
    }

    /// Keeps one event beyond the page, which proves that another page follows.
    fn trim(&mut self) {
        self.kept.sort_by_key(|(position, _)| Reverse(*position));
        self.kept.truncate(EVENTS + 1);
    }

    /// The page, the newest event first, and the `before` of the next one.
    pub(super) fn finish(mut self) -> (Vec<(Position, T)>, Option<Position>) {
        self.trim();
        let next = (self.kept.len() > EVENTS).then(|| self.kept[EVENTS - 1].0);
        self.kept.truncate(EVENTS);
        (self.kept, next)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pages_have_each_chosen_event_once_and_in_order_also_within_one_millisecond() {
        for (count, per_millisecond) in [(0, 1), (50, 1), (75, 7), (1000, 1), (1000, 3), (1000, 450), (1000, 1000)] {
            let events = || (0..count).rev().map(|number| (10 + number / per_millisecond, number));
            let span = 10..=700;
            let is_chosen = |number: &u64| !number.is_multiple_of(3);
            let mut before = None;
            let mut shown = Vec::new();
            loop {
                let mut selection = Selection::new(&span, before);
                for source in [1, 0] {
                    selection.offer(source, events(), is_chosen, |number| (source, number));
                    assert!(selection.kept.len() < 2 * EVENTS);
                }
                let (page, next) = selection.finish();
                assert!(page.len() == EVENTS || (next.is_none() && (before.is_none() || !page.is_empty())));
                shown.extend(page.into_iter().map(|(position, event)| (position.unix_milliseconds, event)));
                let Some(next) = next else { break };
                before = Some(Position::parse(&next.to_string()).unwrap());
            }
            let chosen = events().filter(|(time, number)| span.contains(time) && is_chosen(number));
            let mut all: Vec<_> =
                chosen.flat_map(|(time, number)| [(time, (0, number)), (time, (1, number))]).collect();
            all.sort_by_key(|event| Reverse(*event));
            assert_eq!(shown, all, "{count} events, {per_millisecond} in a millisecond");
        }
    }

    #[test]
    fn a_search_ignores_case_takes_stars_and_is_bounded() {
        let finds = |text: &str| Search::new(text).matches(&["ORDERS/host-1", "expired"]);
        assert_eq!(["", "order*1", "Expired orders", "orders revoked"].map(finds), [true, true, true, false]);
        assert_eq!(Search::new(&"€ ".repeat(10_000)).0.len(), WORDS_MAX);
    }
}
