//! Barriers that reads share, and the commit wait of writes that allows it.
//!
//! A barrier is a round of messages between all members, and costs ten times as much as a cached list. So a read may use a round that
//! began up to [`COMMIT_WAIT`] before it arrived, and a write is acknowledged that long after its commit.
//!
//! Invariant: a read sees every write of a Eureka client that was acknowledged before the read arrived. That write was committed before
//! the round began. Each member measures the time by its own monotonic clock.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use node::Handle;
use tokio::time::{Instant, sleep};

/// The time between the commit of a write and its acknowledgement.
const COMMIT_WAIT: Duration = Duration::from_millis(25);
/// The time for which a round serves further reads. It is shorter, because clocks run at different rates.
const ROUND_VALIDITY: Duration = Duration::from_millis(24);

/// Waits after a commit until no member uses an earlier round. A single member has applied the write already.
pub(super) async fn commit_wait(member: &Handle) {
    if member.status().members.len() > 1 {
        sleep(COMMIT_WAIT).await;
    }
}

/// A round that has ended.
#[derive(Clone, Copy)]
struct Round {
    began: Instant,
    is_confirmed: bool,
}

/// Runs one round at a time.
#[derive(Default)]
pub(super) struct Barrier {
    last: Mutex<Option<Round>>,
    /// Locked during a round.
    turn: tokio::sync::Mutex<()>,
}

impl Barrier {
    /// Whether the member's view now has every write that was acknowledged before this call. Without a quorum it does not wait.
    pub(super) async fn confirm(&self, member: &Handle) -> bool {
        self.share(Instant::now(), || Box::pin(ask_leader(member))).await
    }

    async fn share<F: Future<Output = bool>>(&self, arrived: Instant, round: impl FnOnce() -> F) -> bool {
        if let Some(is_confirmed) = self.result_for(arrived) {
            return is_confirmed;
        }
        let _turn = self.turn.lock().await;
        if let Some(is_confirmed) = self.result_for(arrived) {
            return is_confirmed;
        }
        let began = Instant::now();
        let is_confirmed = round().await;
        *self.last.lock().unwrap_or_else(PoisonError::into_inner) = Some(Round { began, is_confirmed });
        is_confirmed
    }

    /// The result of the last round, if it counts for a read. A failure counts only for the reads that waited for that round.
    fn result_for(&self, arrived: Instant) -> Option<bool> {
        let Round { began, is_confirmed } = (*self.last.lock().unwrap_or_else(PoisonError::into_inner))?;
        let end = if is_confirmed { began + ROUND_VALIDITY } else { began };
        (arrived < end).then_some(is_confirmed)
    }
}

async fn ask_leader(member: &Handle) -> bool {
    member.barrier_unless_leaderless().await.is_some()
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn a_round_serves_no_read_that_arrives_after_the_commit_wait_of_a_later_write() {
        let barrier = Barrier::default();
        let before = Instant::now();
        assert!(barrier.share(before, || ready(true)).await);
        let later_commit = Instant::now();
        assert!(barrier.share(before + ROUND_VALIDITY / 2, || ready(false)).await, "the round still counts");
        assert!(!barrier.share(later_commit + COMMIT_WAIT, || ready(false)).await);
    }

    #[tokio::test]
    async fn reads_that_wait_for_a_round_share_its_failure_and_later_ones_do_not() {
        let barrier = Barrier::default();
        let (end, ended) = oneshot::channel();
        let arrived = Instant::now() - Duration::from_millis(1);
        let answers = tokio::join!(
            biased;
            barrier.share(arrived, || async { ended.await.unwrap() }),
            barrier.share(arrived, || ready(true)),
            async { end.send(false).unwrap() },
        );
        assert_eq!(answers, (false, false, ()));
        assert!(barrier.share(Instant::now(), || ready(true)).await);
    }

    #[tokio::test]
    async fn a_round_whose_client_leaves_confirms_nothing() {
        let barrier = Barrier::default();
        tokio::select! {
            biased;
            _ = barrier.share(Instant::now(), pending) => unreachable!("the round never ends"),
            () = ready(()) => {}
        }
        assert!(!barrier.share(Instant::now(), || ready(false)).await);
    }
}
