//! What can only be counted by looking again and again: peers out of reach, and compactions. Decides nothing by it.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use node::NodeId;

use crate::serve::Door;
use crate::serve::door::unix_seconds;
use crate::table::KEYS;
use server::metrics::{MetricsPage, doubled};

/// How often is looked.
const EVERY: Duration = Duration::from_secs(1);

/// What was seen so far.
#[derive(Clone, Debug, Default)]
struct Seen {
    /// By peer: looks that found no connection to it.
    out_of_reach: BTreeMap<NodeId, u64>,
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
pub(crate) struct Looks(Mutex<Seen>);

/// Looks at the member as long as it serves.
pub(in crate::serve) async fn look_on(door: &Door) {
    let mut looks = tokio::time::interval(EVERY);
    loop {
        looks.tick().await;
        let standing = door.handle.status();
        let others = standing.members.iter().filter(|member| member.id != standing.id);
        let peers = others.map(|member| (member.id, member.connected));
        door.counts.looks.look(peers, door.handle.view().compacted_of(KEYS), unix_seconds());
    }
}

impl Looks {
    /// These are the peers, each with whether there is a connection to it, and history goes back to this revision.
    fn look(&self, peers: impl Iterator<Item = (NodeId, bool)>, compacted: u64, now: u64) {
        let mut seen = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        // Members that were removed are forgotten.
        let count =
            |peer: NodeId, connected: bool| seen.out_of_reach.get(&peer).copied().unwrap_or(0) + u64::from(!connected);
        seen.out_of_reach = peers.map(|(peer, connected)| (peer, count(peer, connected))).collect();
        let before = seen.compacted.replace(compacted).unwrap_or(compacted);
        if compacted > before {
            seen.compactions += 1;
            seen.removed += compacted - before;
            seen.last = now;
        }
    }

    fn read(&self) -> Seen {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// So many looks found no connection to this peer.
    pub(super) fn out_of_reach(&self, peer: NodeId) -> u64 {
        self.read().out_of_reach.get(&peer).copied().unwrap_or(0)
    }

    /// History is cut off in one go, between two requests: nothing pauses for it.
    pub(super) fn compactions(&self, page: &mut MetricsPage) {
        let seen = self.read();
        let help = "Compacted revisions";
        page.counter("etcd_debugging_mvcc_db_compaction_keys_total", help, seen.removed);
        let help = "Time of the last compaction, in seconds since 1970";
        page.gauge("etcd_debugging_mvcc_db_compaction_last", help, seen.last);
        for (name, first, steps) in [
            ("etcd_debugging_mvcc_index_compaction_pause_duration_milliseconds", 0.5, 14),
            ("etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds", 1.0, 13),
            ("etcd_debugging_mvcc_db_compaction_total_duration_milliseconds", 100.0, 14),
        ] {
            page.head(name, "histogram", "Duration of compactions, always 0: a compaction pauses no requests");
            page.sizes(name, "", doubled(first, steps).map(|bound| (bound, seen.compactions)), (seen.compactions, 0.0));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_looks_found_is_added_up() {
        let looks = Looks::default();
        let [one, two] = [NodeId(1), NodeId(2)];
        looks.look([(one, true), (two, false)].into_iter(), 7, 100);
        looks.look([(one, false), (two, false)].into_iter(), 7, 101);
        assert_eq!((looks.out_of_reach(one), looks.out_of_reach(two), looks.out_of_reach(NodeId(3))), (1, 2, 0));
        assert_eq!(looks.read().compactions, 0, "history that was gone before is no compaction");
        looks.look([(one, true)].into_iter(), 12, 102);
        assert_eq!((looks.out_of_reach(one), looks.out_of_reach(two)), (1, 0), "the second was removed");
        let mut page = MetricsPage::default();
        looks.compactions(&mut page);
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
