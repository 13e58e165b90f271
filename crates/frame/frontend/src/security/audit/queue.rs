//! The lines that wait for the writer. Each protocol has its own bounds for each kind, so no client pushes out the lines of others.
//! The time is passed in.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::Kind;
use super::record::Record;

/// The memory of the waiting lines of one protocol: of its writes, and of each other kind.
const WRITE_BYTES: usize = 2 << 20;
const OTHER_BYTES: usize = 512 << 10;

/// A limited kind gets one line in this time, after a burst of [`BURST_LINES`].
const LINE_INTERVAL: Duration = Duration::from_millis(10);
const BURST_LINES: u32 = 1000;

/// Dropped lines are counted in one line for each such interval.
pub(super) const COUNT_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct Queue {
    /// The rate of all kinds is limited, and not only that of logins and refusals.
    pub(super) limits_all: bool,
    waiting: Vec<Record>,
    sources: BTreeMap<(&'static str, Kind), Source>,
    counted_at: Option<Instant>,
}

#[derive(Default)]
struct Source {
    bytes: usize,
    /// The time at which its lines so far are within the rate.
    even_at: Option<Instant>,
    dropped: u64,
}

impl Queue {
    pub(super) fn push(&mut self, record: Record, now: Instant) {
        let source = self.sources.entry((record.protocol, record.kind)).or_default();
        let is_limited = self.limits_all || matches!(record.kind, Kind::Login | Kind::Refusal);
        let even_at = source.even_at.map_or(now, |at| at.max(now)) + LINE_INTERVAL;
        let bytes = source.bytes + record.bytes();
        let room = if record.kind == Kind::Write { WRITE_BYTES } else { OTHER_BYTES };
        if bytes > room || (is_limited && even_at > now + LINE_INTERVAL * BURST_LINES) {
            source.dropped += 1;
            return;
        }
        source.bytes = bytes;
        source.even_at = is_limited.then_some(even_at);
        self.waiting.push(record);
    }

    /// Counts lines that the writer could not write.
    pub(super) fn lose(&mut self, records: &[Record]) {
        for record in records {
            self.sources.entry((record.protocol, record.kind)).or_default().dropped += record.dropped.unwrap_or(1);
        }
    }

    pub(super) fn has_lines(&self) -> bool {
        !self.waiting.is_empty()
    }

    pub(super) fn has_dropped(&self) -> bool {
        self.sources.values().any(|source| source.dropped > 0)
    }

    /// The waiting lines, and behind them the counts of the dropped ones.
    pub(super) fn take(&mut self, now: Instant) -> Vec<Record> {
        let mut records = std::mem::take(&mut self.waiting);
        let is_due = self.counted_at.is_none_or(|at| now >= at + COUNT_INTERVAL);
        for (&(protocol, kind), source) in &mut self.sources {
            source.bytes = 0;
            if is_due && source.dropped > 0 {
                records.push(Record::of_dropped(kind, protocol, std::mem::take(&mut source.dropped)));
                self.counted_at = Some(now);
            }
        }
        records
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_drops_only_its_own_lines_and_a_line_counts_them() {
        const FLOOD: u64 = 20_000;
        let mut queue = Queue::default();
        let now = Instant::now();
        let line = |kind, protocol| Record::new(kind, protocol, String::new());
        for kind in [Kind::Refusal, Kind::Write] {
            (0..FLOOD).for_each(|_| queue.push(line(kind, "flooded"), now));
            queue.push(line(Kind::Admin, "flooded"), now);
            queue.push(line(kind, "other"), now);
            let taken = queue.take(now + COUNT_INTERVAL * kind as u32);
            let [flood @ .., admin, other, count] = &taken[..] else { panic!("{taken:?}") };
            assert_eq!((admin.kind, other.protocol, count.kind), (Kind::Admin, "other", kind));
            assert_eq!(count.dropped, Some(FLOOD - flood.len() as u64));
            assert_eq!(flood.len() == BURST_LINES as usize, kind == Kind::Refusal, "writes have no rate");
        }
        queue.push(line(Kind::Refusal, "flooded"), now);
        assert!(!queue.has_lines() && queue.has_dropped());
        queue.push(line(Kind::Refusal, "flooded"), now + LINE_INTERVAL);
        assert!(queue.has_lines());
    }
}
