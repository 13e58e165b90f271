//! Sets of entry IDs, with which a log repair finds lost entries on other disks.
//!
//! An ID determines its entry and all earlier ones (Log Matching, thesis §3.5). The entries of one term form one chain,
//! which starts after one entry of an earlier term. These starting points, collected from any disks, give the ID of
//! every entry before a given one. For example, if term 3 starts after 4@1, a log with 7@3 contains 4@1 but not 5@1.

use crate::types::basic::{Index, LogId, Term};
use crate::types::message::is_valid_id;

/// Consecutive entries of one term.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Span {
    /// The entry before the first one. Its term is lower if the span begins its term.
    pub previous: LogId,
    /// The last entry.
    pub last: LogId,
}

impl Span {
    /// The first entry.
    #[must_use]
    pub fn first(&self) -> LogId {
        LogId::new(self.last.term, self.previous.index.next())
    }

    /// Whether the span contains the entry `id`.
    #[must_use]
    pub fn holds(&self, id: LogId) -> bool {
        (self.first()..=self.last).contains(&id)
    }

    /// Whether a log can have such entries.
    #[must_use]
    pub fn is_valid(&self) -> bool {
        let Span { previous, last } = *self;
        is_valid_id(previous) && is_valid_id(last) && previous.index < last.index && previous.term <= last.term
    }
}

/// Entries of any number of logs of one ensemble. The spans ascend, and adjacent ones of one term are merged.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Spans(Vec<Span>);

impl Spans {
    /// Adds entries. A span that is not [valid](Span::is_valid) is left out.
    pub fn add(&mut self, mut span: Span) {
        if !span.is_valid() {
            return;
        }
        let before = LogId::new(span.last.term, span.previous.index);
        let from = self.0.partition_point(|other| other.last < before);
        let to = self.0.partition_point(|other| LogId::new(other.last.term, other.previous.index) <= span.last);
        for other in self.0.drain(from..to) {
            span.previous = if other.previous.index < span.previous.index { other.previous } else { span.previous };
            span.last = span.last.max(other.last);
        }
        self.0.insert(from, span);
    }

    /// Removes the whole span that contains `id`.
    pub fn remove(&mut self, id: LogId) {
        self.0.retain(|span| !span.holds(id));
    }

    /// All spans, ascending.
    #[must_use]
    pub fn as_slice(&self) -> &[Span] {
        &self.0
    }

    /// The most up-to-date entry.
    #[must_use]
    pub fn last(&self) -> Option<LogId> {
        self.0.last().map(|span| span.last)
    }

    /// The span with this entry, or else the next one.
    #[must_use]
    pub fn at_or_after(&self, id: LogId) -> Option<Span> {
        self.0.get(self.0.partition_point(|span| span.last < id)).copied()
    }

    /// The span that contains `id`.
    #[must_use]
    pub fn holding(&self, id: LogId) -> Option<Span> {
        self.at_or_after(id).filter(|span| span.holds(id))
    }

    /// The entry before the first one of `term`, if known.
    fn before_term(&self, term: Term) -> Option<LogId> {
        let first = self.at_or_after(LogId::new(term, Index::ZERO))?;
        (first.last.term == term && first.previous.term < term).then_some(first.previous)
    }

    /// The span that directly follows `end` in the log that ends at `target`. This set need not contain its entries.
    ///
    /// `None` if that log has no entry `end` before `target`, or the beginning of a term between them is unknown.
    #[must_use]
    pub fn next_toward(&self, end: LogId, target: LogId) -> Option<Span> {
        let mut last = target;
        while last.index > end.index && last.term >= end.term {
            if last.term == end.term || self.before_term(last.term)? == end {
                return Some(Span { previous: end, last });
            }
            last = self.before_term(last.term)?;
        }
        None
    }

    /// The prefix of [`next_toward`](Spans::next_toward) that this set contains.
    #[must_use]
    pub fn next_held(&self, end: LogId, target: LogId) -> Option<Span> {
        let next = self.next_toward(end, target)?;
        Some(Span { last: next.last.min(self.holding(next.first())?.last), ..next })
    }

    /// The last entry up to which this set can extend a log from `end` towards `target`.
    #[must_use]
    pub fn reach(&self, mut end: LogId, target: LogId) -> LogId {
        while let Some(next) = self.next_held(end, target) {
            end = next.last;
        }
        end
    }

    /// The first inclusive range of indexes within `first..=last` for which this set has no entry of any term.
    #[must_use]
    pub fn first_gap(&self, mut first: Index, last: Index) -> Option<(Index, Index)> {
        let mut indexes: Vec<_> = self.0.iter().map(|span| (span.previous.index, span.last.index)).collect();
        indexes.sort_unstable();
        for (before, end) in indexes {
            if before >= first {
                return (first <= last).then_some((first, before.min(last)));
            }
            first = first.max(end.next());
        }
        (first <= last).then_some((first, last))
    }
}

impl Extend<Span> for Spans {
    fn extend<T: IntoIterator<Item = Span>>(&mut self, spans: T) {
        spans.into_iter().for_each(|span| self.add(span));
    }
}

impl FromIterator<Span> for Spans {
    fn from_iter<T: IntoIterator<Item = Span>>(spans: T) -> Self {
        let mut all = Spans::default();
        all.extend(spans);
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(term: u64, index: u64) -> LogId {
        LogId::new(Term(term), Index(index))
    }

    fn spans(ends: &[(LogId, LogId)]) -> Spans {
        ends.iter().map(|&(previous, last)| Span { previous, last }).collect()
    }

    #[test]
    fn spans_of_one_term_that_touch_become_one() {
        let parts = [(id(1, 6), id(1, 8)), (id(1, 4), id(2, 7)), (id(0, 0), id(1, 3)), (id(1, 3), id(1, 6))];
        assert_eq!(spans(&parts), spans(&[(id(0, 0), id(1, 8)), (id(1, 4), id(2, 7))]));
        assert_eq!(spans(&parts).as_slice().len(), 2);
        assert_eq!(spans(&[(id(1, 4), id(1, 4)), (id(2, 1), id(1, 4))]), Spans::default());
    }

    #[test]
    fn the_path_to_an_entry_skips_truncated_entries() {
        let known = spans(&[(id(0, 0), id(1, 8)), (id(1, 6), id(2, 9)), (id(1, 4), id(3, 7))]);
        assert_eq!(known.next_held(id(0, 0), id(3, 7)), Some(Span { previous: id(0, 0), last: id(1, 4) }));
        assert_eq!(known.reach(id(0, 0), id(3, 7)), id(3, 7));
        assert_eq!(known.reach(id(0, 0), id(2, 9)), id(2, 9));
        assert_eq!(known.next_toward(id(1, 5), id(3, 7)), None, "entry 5 of term 1 is in another log");
    }

    #[test]
    fn a_gap_or_an_unknown_term_start_blocks_the_path() {
        let holed = spans(&[(id(0, 0), id(1, 2)), (id(1, 4), id(1, 6))]);
        assert_eq!(holed.reach(id(0, 0), id(1, 6)), id(1, 2));
        assert_eq!(holed.first_gap(Index(1), Index(6)), Some((Index(3), Index(4))));
        assert_eq!(holed.first_gap(Index(5), Index(6)), None);
        assert_eq!(holed.first_gap(Index(5), Index(8)), Some((Index(7), Index(8))));
        let hidden = spans(&[(id(0, 0), id(1, 4)), (id(2, 5), id(2, 6))]);
        assert_eq!(hidden.next_toward(id(0, 0), id(2, 6)), None, "term 2 may begin after any entry of term 1");
    }
}
