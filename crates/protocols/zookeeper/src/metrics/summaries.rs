//! Latency summaries of this member, as the real server keeps them: alerts and dashboards go by
//! their names. Only for people to read; nothing is decided by it.

use std::time::Duration;

use node::Histogram;
use tokio::time::Instant;

use crate::serve::Shared;

/// How many sizes of times are told apart here.
const SIZES: u32 = 20;

/// The longest time of a size: a tenth of a millisecond for the first, and twice as long for each further one.
fn longest(size: u32) -> Duration {
    Duration::from_micros(100 << size)
}

/// One thing that takes time.
pub(crate) struct Summary {
    /// As the real server names it.
    pub(crate) name: &'static str,
    histogram: Histogram,
}

impl Summary {
    /// How often it was done.
    pub(crate) fn count(&self) -> u64 {
        self.histogram.count()
    }

    /// How long that took in all.
    pub(crate) fn milliseconds(&self) -> f64 {
        self.histogram.seconds() * 1000.0
    }

    /// How long this part of them took at most, in milliseconds; `None` before the first. Times are counted by size, so the
    /// answer is the longest time of a size, up to twice the true one.
    pub(crate) fn quantile(&self, part: f64) -> Option<f64> {
        let wanted = (self.count() as f64 * part).ceil().max(1.0);
        let size = (0..SIZES).find(|&size| self.histogram.within(longest(size)) as f64 >= wanted).unwrap_or(SIZES - 1);
        (self.count() > 0).then(|| longest(size).as_secs_f64() * 1000.0)
    }

    /// Its lines in `mntr`, where the names begin with what is told.
    pub(crate) fn lines(&self) -> Vec<(String, String)> {
        let name = self.name;
        let count = self.count();
        let milliseconds = self.milliseconds();
        let average = if count == 0 { 0.0 } else { milliseconds / count as f64 };
        let mut lines = vec![
            (format!("avg_{name}"), format!("{average:.4}")),
            (format!("cnt_{name}"), count.to_string()),
            (format!("sum_{name}"), format!("{milliseconds:.0}")),
        ];
        for (prefix, part) in [("min", 0.0), ("max", 1.0), ("p50", 0.5), ("p95", 0.95), ("p99", 0.99), ("p999", 0.999)]
        {
            lines.push((format!("{prefix}_{name}"), format!("{:.0}", self.quantile(part).unwrap_or(0.0).ceil())));
        }
        lines
    }
}

/// All that is measured here: how long this member was without a leader each time it found one, syncs of the log, snapshots
/// that it wrote, and clients' requests from their arrival on.
pub(crate) fn summaries(shared: &Shared) -> [Summary; 5] {
    let counters = &shared.counters;
    let waits = *counters.waits();
    [
        Summary { name: "election_time", histogram: counters.elections.read() },
        Summary { name: "fsynctime", histogram: shared.handle.log_writes() },
        Summary { name: "snapshottime", histogram: shared.handle.snapshot_writes() },
        Summary { name: "readlatency", histogram: waits.reads },
        Summary { name: "updatelatency", histogram: waits.updates },
    ]
}

/// Notes the elections that this member sees, for as long as it runs.
pub(crate) async fn note_elections(shared: &Shared) {
    let mut status_changes = shared.handle.status_changes();
    let mut present = None;
    let mut lost_at = Instant::now();
    loop {
        let leader = {
            let status = status_changes.borrow_and_update();
            status.leader.map(|leader| (status.term, leader))
        };
        if leader != present {
            match (present, leader) {
                (_, None) => lost_at = Instant::now(),
                (None, Some(_)) => shared.counters.elections.note(lost_at.elapsed()),
                // It all happened between two looks.
                (Some(_), Some(_)) => shared.counters.elections.note(Duration::ZERO),
            }
            present = leader;
        }
        if status_changes.changed().await.is_err() {
            // The member has stopped, so this task waits for the end of the process.
            return std::future::pending().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_are_the_longest_times_of_their_sizes() {
        let mut histogram = Histogram::default();
        assert!(Summary { name: "t", histogram }.quantile(0.5).is_none());
        for milliseconds in [1, 1, 1, 1, 1, 1, 1, 1, 1, 90] {
            histogram.note(milliseconds * 1_000_000);
        }
        let summary = Summary { name: "t", histogram };
        assert_eq!(
            [0.5, 0.9, 0.99].map(|part| format!("{:.1}", summary.quantile(part).unwrap())),
            ["1.6", "1.6", "102.4"]
        );
        let lines = summary.lines();
        let value = |name: &str| lines.iter().find(|(known, _)| known == name).map(|(_, value)| value.as_str());
        assert_eq!((value("p50_t"), value("p999_t"), value("cnt_t")), (Some("2"), Some("103"), Some("10")));
        assert_eq!([value("min_t"), value("max_t")], [Some("2"), Some("103")]);
    }
}
