//! Sampler of this member's figures. It keeps a ring of one hour in memory, also while nobody looks.

use std::collections::{BTreeMap, VecDeque};
use std::convert::Infallible;
use std::time::Duration;

use admin::time_format;
use node::{Handle, Histogram};
use tokio::time::{Instant, MissedTickBehavior, interval};

use super::Cluster;

/// The time from one sample to the next.
pub(crate) const SAMPLE_MILLISECONDS: u64 = 5_000;
/// One hour.
const SAMPLES_MAX: usize = 720;

/// The figures of one interval.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Sample {
    /// The end of the interval.
    pub(crate) unix_milliseconds: u64,
    /// Its length.
    pub(crate) milliseconds: u64,
    /// The last entry that was applied at its end.
    pub(crate) applied: u64,
    /// New revisions, from the clients of all members.
    pub(crate) revisions: u64,
    /// Bytes that were written to the log.
    pub(crate) log_bytes: u64,
    /// Snapshots that were written.
    pub(crate) snapshots: u64,
    /// The latency of the writes of this member's clients. `None`: there was none.
    pub(crate) writes: Option<Percentiles>,
    /// The latency of the log's writes, each with its sync.
    pub(crate) log_sync: Option<Percentiles>,
}

/// Latencies in microseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Percentiles {
    pub(crate) p50: u64,
    pub(crate) p99: u64,
}

impl Percentiles {
    fn of(histogram: &Histogram) -> Option<Percentiles> {
        Some(Percentiles { p50: histogram.percentile_microseconds(50)?, p99: histogram.percentile_microseconds(99)? })
    }
}

/// The member's counters at one moment.
#[derive(Default)]
pub(super) struct Counters {
    /// `None` until the member has caught up: the revisions before are not new.
    pub(super) revision: Option<u64>,
    pub(super) applied: u64,
    pub(super) log_bytes: u64,
    pub(super) snapshots: u64,
    pub(super) writes: Histogram,
    pub(super) log_sync: Histogram,
    pub(super) disconnected: Vec<String>,
}

impl Counters {
    fn of(member: &Handle) -> Counters {
        let has_caught_up = member.has_caught_up();
        let status = member.status();
        Counters {
            revision: has_caught_up.then(|| member.view().revision()),
            applied: status.applied,
            log_bytes: member.log_bytes(),
            snapshots: member.snapshot_writes().count(),
            writes: member.submissions(),
            log_sync: member.log_writes(),
            disconnected: status.members.iter().filter(|peer| !peer.connected).map(|peer| peer.name.clone()).collect(),
        }
    }
}

/// The samples of the last hour.
#[derive(Default)]
pub(super) struct Samples {
    ring: VecDeque<Sample>,
    last: Option<(Instant, Counters)>,
    disconnected_since: BTreeMap<String, u64>,
}

impl Samples {
    /// Adds the interval since the last call.
    pub(super) fn add(&mut self, at: Instant, unix_milliseconds: u64, counters: Counters) {
        let since = |name: &String| (name.clone(), self.disconnected_since(name).unwrap_or(unix_milliseconds));
        self.disconnected_since = counters.disconnected.iter().map(since).collect();
        if let Some((began, before)) = &self.last {
            if self.ring.len() == SAMPLES_MAX {
                self.ring.pop_front();
            }
            self.ring.push_back(Sample {
                unix_milliseconds,
                milliseconds: u64::try_from(at.duration_since(*began).as_millis()).unwrap_or(u64::MAX),
                applied: counters.applied,
                revisions: counters.revision.zip(before.revision).map_or(0, |(now, then)| now.saturating_sub(then)),
                log_bytes: counters.log_bytes.saturating_sub(before.log_bytes),
                snapshots: counters.snapshots.saturating_sub(before.snapshots),
                writes: Percentiles::of(&counters.writes.since(&before.writes)),
                log_sync: Percentiles::of(&counters.log_sync.since(&before.log_sync)),
            });
        }
        self.last = Some((at, counters));
    }

    pub(super) fn all(&self) -> Vec<Sample> {
        self.ring.iter().copied().collect()
    }

    /// The first of the last samples at which the member was not connected.
    pub(super) fn disconnected_since(&self, member: &str) -> Option<u64> {
        self.disconnected_since.get(member).copied()
    }
}

pub(super) async fn run(cluster: &Cluster) -> Infallible {
    let mut ticks = interval(Duration::from_millis(SAMPLE_MILLISECONDS));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        if let Some(counters) = cluster.admin.handle().map(Counters::of) {
            cluster.state().samples.add(Instant::now(), time_format::now(), counters);
        }
    }
}
