//! Barriers that concurrent reads share. Knows no list.
//!
//! A barrier is a round of messages between all members, and costs more than a cached list. Invariant: a read shares only a round
//! that began after the read arrived, so it sees every write that was acknowledged before.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use node::Handle;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep_until};

/// The shortest time between two rounds while reads overlap. A read that is alone does not wait.
const ROUND_INTERVAL: Duration = Duration::from_millis(10);

/// A round that has ended.
struct Round {
    number: u64,
    began: Instant,
    is_confirmed: bool,
    is_shared: bool,
}

/// Runs one round at a time.
#[derive(Default)]
pub(super) struct Barrier {
    /// The number of the newest round that has begun.
    begun: AtomicU64,
    /// Locked during a round.
    last: Mutex<Option<Round>>,
}

impl Barrier {
    /// Whether the member's view now has every write that was acknowledged before this call. Without a leader it does not wait.
    pub(super) async fn confirm(&self, member: &Handle) -> bool {
        self.share(|| ask_leader(member)).await
    }

    async fn share<F: Future<Output = bool>>(&self, round: impl FnOnce() -> F) -> bool {
        let arrived = self.begun.load(Ordering::SeqCst);
        let (mut last, has_waited) = match self.last.try_lock() {
            Ok(last) => (last, false),
            Err(_) => (self.last.lock().await, true),
        };
        if let Some(last) = last.as_mut() {
            if last.number > arrived {
                last.is_shared = true;
                return last.is_confirmed;
            }
            let next = last.began + ROUND_INTERVAL;
            if (has_waited || last.is_shared) && Instant::now() < next {
                sleep_until(next).await;
            }
        }
        let (number, began) = (self.begun.fetch_add(1, Ordering::SeqCst) + 1, Instant::now());
        let is_confirmed = round().await;
        *last = Some(Round { number, began, is_confirmed, is_shared: false });
        is_confirmed
    }
}

async fn ask_leader(member: &Handle) -> bool {
    let mut leadership = member.leadership_changes();
    if leadership.borrow().leader.is_none() {
        return false;
    }
    let loss = async { leadership.wait_for(|status| status.leader.is_none()).await.is_ok() };
    tokio::select! {
        biased;
        view = member.barrier() => view.is_ok(),
        _ = loss => false,
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn reads_that_arrive_during_a_round_share_the_next_one() {
        let (barrier, (end, ended)) = (Barrier::default(), oneshot::channel());
        let answers = tokio::join!(
            biased;
            barrier.share(|| async { ended.await.unwrap() }),
            barrier.share(|| ready(true)),
            barrier.share(|| ready(false)),
            async { end.send(false).unwrap() },
        );
        assert_eq!(answers, (false, true, true, ()));
        assert_eq!(barrier.begun.load(Ordering::SeqCst), 2);
        assert!(!barrier.share(|| ready(false)).await, "a later read needs a round of its own");
    }

    #[tokio::test]
    async fn a_round_whose_client_leaves_confirms_nothing() {
        let barrier = Barrier::default();
        assert!(barrier.share(|| ready(true)).await);
        tokio::select! {
            biased;
            _ = barrier.share(pending) => unreachable!("the round never ends"),
            () = ready(()) => {}
        }
        assert!(!barrier.share(|| ready(false)).await);
    }
}
