//! Reads that prefer the newest state, but that a member without a leader answers from its own.
//!
//! Each hand-over leaves the members without a leader for some milliseconds. Such a read waits for that election, or its
//! client would get an old answer or an error on an ordinary day. After a longer time, no read waits any more.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, timeout_at};

use crate::{Handle, View};

/// An election that has a quorum takes less than this, even on slow disks.
const ELECTION_TIME: Duration = Duration::from_millis(500);

impl Handle {
    /// The view after a [`Handle::barrier`]. `None` if that fails, or if this member has had no leader for longer than an
    /// election takes.
    pub async fn barrier_unless_leaderless(&self) -> Option<Arc<View>> {
        tokio::select! {
            biased;
            () = self.until_leaderless_for(ELECTION_TIME) => None,
            view = async { self.barrier().await } => view.ok(),
        }
    }

    /// Resolves once this member has had no leader for `time`, or if it has had none since its start.
    pub(crate) async fn until_leaderless_for(&self, time: Duration) {
        let mut changes = self.leadership_changes();
        while changes.wait_for(|status| status.leader.is_none()).await.is_ok() {
            let deadline = self.shared().leader_lost_at().map(|lost_at| lost_at + time);
            let Some(deadline) = deadline.filter(|deadline| Instant::now() < *deadline) else { return };

            let elected = async { changes.wait_for(|status| status.leader.is_some()).await.is_ok() };
            if timeout_at(deadline, elected).await != Ok(true) {
                return;
            }
        }
    }
}
