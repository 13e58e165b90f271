//! Counters of the traffic between members, for metrics.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use bytes::Bytes;
use raft::NodeId;

use crate::Histogram;
use member::SharedHistogram;

/// The traffic with one peer since this member started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PeerTraffic {
    /// Bytes of messages that were queued for the connected peer, without snapshots.
    pub sent: u64,
    /// Bytes that were received from the peer, without snapshots.
    pub received: u64,
    /// The number of disconnections.
    pub disconnected: u64,
    /// Snapshots to the peer. A resumed transfer counts once.
    pub snapshots_sent: SnapshotTransfers,
    /// Snapshots from the peer. Each connection counts, so a resumed transfer also counts as a failure.
    pub snapshots_received: SnapshotTransfers,
}

/// Snapshot transfers in one direction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SnapshotTransfers {
    /// Transfers in progress.
    pub under_way: u64,
    /// Transfers whose snapshot the receiver has saved.
    pub succeeded: u64,
    /// Failed transfers.
    pub failed: u64,
    /// The durations of the successful transfers.
    pub durations: Histogram,
}

/// The counters of all peers. Those of a removed peer stay, because its number is never reused.
#[derive(Debug, Default)]
pub(crate) struct Traffic(Mutex<BTreeMap<NodeId, Arc<Flow>>>);

/// The counters of one peer.
#[derive(Debug, Default)]
pub(crate) struct Flow {
    sent: AtomicU64,
    received: AtomicU64,
    disconnected: AtomicU64,
    snapshots_sent: Arc<SharedTransfers>,
    snapshots_received: Arc<SharedTransfers>,
}

impl Traffic {
    pub(crate) fn with(&self, peer: NodeId) -> Arc<Flow> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).entry(peer).or_default().clone()
    }

    pub(crate) fn read(&self) -> BTreeMap<NodeId, PeerTraffic> {
        let flows = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        flows.iter().map(|(peer, flow)| (*peer, flow.read())).collect()
    }
}

impl Flow {
    pub(crate) fn count_sent(&self, parts: &[Bytes]) {
        let bytes = parts.iter().map(|part| part.len() as u64).sum();
        self.sent.fetch_add(bytes, Ordering::Relaxed);
    }

    pub(crate) fn count_received(&self, bytes: usize) {
        self.received.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    pub(crate) fn count_disconnected(&self) {
        self.disconnected.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn begin_sending(&self) -> Transfer {
        Transfer::begin(&self.snapshots_sent)
    }

    pub(crate) fn begin_receiving(&self) -> Transfer {
        Transfer::begin(&self.snapshots_received)
    }

    fn read(&self) -> PeerTraffic {
        PeerTraffic {
            sent: self.sent.load(Ordering::Relaxed),
            received: self.received.load(Ordering::Relaxed),
            disconnected: self.disconnected.load(Ordering::Relaxed),
            snapshots_sent: self.snapshots_sent.read(),
            snapshots_received: self.snapshots_received.read(),
        }
    }
}

#[derive(Debug, Default)]
struct SharedTransfers {
    under_way: AtomicU64,
    failed: AtomicU64,
    /// The durations of the successful transfers.
    durations: SharedHistogram,
}

impl SharedTransfers {
    fn read(&self) -> SnapshotTransfers {
        let durations = self.durations.read();
        SnapshotTransfers {
            under_way: self.under_way.load(Ordering::Relaxed),
            succeeded: durations.count(),
            failed: self.failed.load(Ordering::Relaxed),
            durations,
        }
    }
}

/// Counts a running transfer. If it is dropped without [`Transfer::succeeded`], it counts as failed.
#[derive(Debug)]
pub(crate) struct Transfer {
    counts: Arc<SharedTransfers>,
    began: Instant,
    succeeded: bool,
}

impl Transfer {
    fn begin(counts: &Arc<SharedTransfers>) -> Transfer {
        counts.under_way.fetch_add(1, Ordering::Relaxed);
        Transfer { counts: counts.clone(), began: Instant::now(), succeeded: false }
    }

    pub(crate) fn succeeded(mut self) {
        self.succeeded = true;
    }
}

impl Drop for Transfer {
    fn drop(&mut self) {
        self.counts.under_way.fetch_sub(1, Ordering::Relaxed);
        if self.succeeded {
            self.counts.durations.note(self.began.elapsed());
        } else {
            self.counts.failed.fetch_add(1, Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_peer_has_its_own_count() {
        let traffic = Traffic::default();
        traffic.with(NodeId(2)).count_sent(&[Bytes::from_static(b"abc"), Bytes::from_static(b"d")]);
        traffic.with(NodeId(3)).count_received(7);
        traffic.with(NodeId(2)).count_received(1);
        traffic.with(NodeId(3)).count_disconnected();
        let read: Vec<_> = traffic.read().into_iter().collect();
        assert_eq!(read[0], (NodeId(2), PeerTraffic { sent: 4, received: 1, ..PeerTraffic::default() }));
        assert_eq!(read[1], (NodeId(3), PeerTraffic { received: 7, disconnected: 1, ..PeerTraffic::default() }));
        assert_eq!(read.len(), 2);
    }

    #[test]
    fn a_snapshot_is_under_way_until_it_succeeded_or_failed() {
        let traffic = Traffic::default();
        let flow = traffic.with(NodeId(2));
        let counts = || {
            let SnapshotTransfers { under_way, succeeded, failed, durations } =
                traffic.read()[&NodeId(2)].snapshots_sent;
            assert_eq!(durations.count(), succeeded);
            (under_way, succeeded, failed)
        };
        let one = flow.begin_sending();
        let other = flow.begin_sending();
        assert_eq!(counts(), (2, 0, 0));
        one.succeeded();
        assert_eq!(counts(), (1, 1, 0));
        drop(other);
        assert_eq!(counts(), (0, 1, 1));
        assert_eq!(traffic.read()[&NodeId(2)].snapshots_received, SnapshotTransfers::default());
    }
}
