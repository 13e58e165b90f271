//! Metrics that are sampled once a second: unreachable peers, and compactions.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use node::NodeId;

use crate::serve::Shared;
use crate::serve::shared::unix_seconds;
use crate::tables::KEYS;
use frontend::view::metrics::{MetricsPage, doubled};

/// How often is looked.
const INTERVAL: Duration = Duration::from_secs(1);

/// What was seen so far.
#[derive(Clone, Debug, Default)]
struct Samples {
    /// By peer: looks that found no connection to it.
    unreachable_seconds: BTreeMap<NodeId, u64>,
    /// The last compaction, once there was a look.
    compacted: Option<u64>,
    compactions: u64,
    /// Revisions whose history they removed.
    removed: u64,
    /// When the last of them was seen, in seconds since 1970.
    last: u64,
}

/// What looks found.
#[derive(Debug, Default)]
pub(crate) struct Sampler(Mutex<Samples>);

/// Looks at the member as long as it serves.
pub(crate) async fn sample_periodically(shared: &Shared) {
    let mut ticks = tokio::time::interval(INTERVAL);
    loop {
        ticks.tick().await;
        let status = shared.handle.status();
        let others = status.members.iter().filter(|member| member.id != status.id);
        let peers = others.map(|member| (member.id, member.connected));
        shared.metrics.sampler.sample(peers, shared.handle.view().compacted_of(KEYS), unix_seconds());
    }
}

impl Sampler {
    /// These are the peers, each with whether there is a connection to it, and history goes back to this revision.
    fn sample(&self, peers: impl Iterator<Item = (NodeId, bool)>, compacted: u64, now: u64) {
        let mut samples = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        // Members that were removed are forgotten.
        let count = |peer: NodeId, connected: bool| {
            samples.unreachable_seconds.get(&peer).copied().unwrap_or(0) + u64::from(!connected)
        };
        samples.unreachable_seconds = peers.map(|(peer, connected)| (peer, count(peer, connected))).collect();
        let before = samples.compacted.replace(compacted).unwrap_or(compacted);
        if compacted > before {
            samples.compactions += 1;
            samples.removed += compacted - before;
            samples.last = now;
        }
    }

    fn read(&self) -> Samples {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// So many looks found no connection to this peer.
    pub(super) fn unreachable_seconds(&self, peer: NodeId) -> u64 {
        self.read().unreachable_seconds.get(&peer).copied().unwrap_or(0)
    }

    /// History is cut off in one go, between two requests: nothing pauses for it.
    pub(super) fn compactions(&self, page: &mut MetricsPage) {
        let samples = self.read();
        let help = "Compacted revisions";
        page.counter("etcd_debugging_mvcc_db_compaction_keys_total", help, samples.removed);
        let help = "Time of the last compaction, in seconds since 1970";
        page.gauge("etcd_debugging_mvcc_db_compaction_last", help, samples.last);
        for (name, first, steps) in [
            ("etcd_debugging_mvcc_index_compaction_pause_duration_milliseconds", 0.5, 14),
            ("etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds", 1.0, 13),
            ("etcd_debugging_mvcc_db_compaction_total_duration_milliseconds", 100.0, 14),
        ] {
            page.head(name, "histogram", "Duration of compactions, always 0: a compaction pauses no requests");
            page.sizes(
                name,
                "",
                doubled(first, steps).map(|bound| (bound, samples.compactions)),
                (samples.compactions, 0.0),
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_looks_found_is_added_up() {
        let sampler = Sampler::default();
        let [one, two] = [NodeId(1), NodeId(2)];
        sampler.sample([(one, true), (two, false)].into_iter(), 7, 100);
        sampler.sample([(one, false), (two, false)].into_iter(), 7, 101);
        assert_eq!(
            (
                sampler.unreachable_seconds(one),
                sampler.unreachable_seconds(two),
                sampler.unreachable_seconds(NodeId(3))
            ),
            (1, 2, 0)
        );
        assert_eq!(sampler.read().compactions, 0, "history that was gone before is no compaction");
        sampler.sample([(one, true)].into_iter(), 12, 102);
        assert_eq!(
            (sampler.unreachable_seconds(one), sampler.unreachable_seconds(two)),
            (1, 0),
            "the second was removed"
        );
        let mut page = MetricsPage::default();
        sampler.compactions(&mut page);
        let text = page.into_text();
        for line in [
            "etcd_debugging_mvcc_db_compaction_keys_total 5",
            "etcd_debugging_mvcc_db_compaction_last 102",
            "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds_bucket{le=\"819200\"} 1",
        ] {
            assert!(text.lines().any(|found| found == line), "{line} is missing:\n{text}");
        }
    }
}
