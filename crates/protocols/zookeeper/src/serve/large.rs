//! Work whose size is known only when it is done: large reads and reports. A member does one at a time, on a thread of its own, and
//! only while the budget of memory has room. So other connections go on, and the copies that it makes exist once.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;

use bytes::Bytes;
use node::Charge;
use state::{OverBudget, Work};
use tokio::sync::OwnedMutexGuard;

use super::shared::Shared;

/// The right to do large work.
pub(super) struct LargeWorkPermit {
    _only: OwnedMutexGuard<()>,
    _room: Charge,
}

impl LargeWorkPermit {
    /// Waits for the work of other connections, and for one connection's share of the memory.
    pub(super) async fn wait(shared: &Shared) -> LargeWorkPermit {
        let only = shared.large_work.clone().lock_owned().await;
        let share = shared.handle.share();
        LargeWorkPermit { _only: only, _room: share.reserve(share.limit()).await }
    }

    /// Does the work on another thread, which keeps the turn even if the caller leaves. `None` if it panics.
    pub(super) async fn run<T: Send + 'static>(
        self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Option<(T, LargeWorkPermit)> {
        tokio::task::spawn_blocking(move || (work(), self)).await.ok()
    }
}

/// The result of a read that costs at most so much [`Work`].
pub(super) fn within<T>(cost: u64, read: impl FnOnce() -> T) -> Option<T> {
    match catch_unwind(AssertUnwindSafe(|| Work::limited(cost, read))) {
        Ok(result) => Some(result),
        Err(payload) if payload.is::<OverBudget>() => None,
        Err(payload) => resume_unwind(payload),
    }
}

/// Makes a report, in a turn if it `is_large`. Its bytes are charged until they are dropped. `None` if making it panics.
pub(super) async fn report(
    shared: &Arc<Shared>,
    is_large: bool,
    make: impl FnOnce(&Shared) -> String + Send + 'static,
) -> Option<Bytes> {
    struct Report {
        text: String,
        _charge: Charge,
    }
    impl AsRef<[u8]> for Report {
        fn as_ref(&self) -> &[u8] {
            self.text.as_bytes()
        }
    }
    let (text, _turn) = if is_large {
        let owned = shared.clone();
        let (text, turn) = LargeWorkPermit::wait(shared).await.run(move || make(&owned)).await?;
        (text, Some(turn))
    } else {
        (make(shared), None)
    };
    let charge = shared.handle.memory().share(crate::prepare::PROTOCOL).charge(text.len());
    Some(Bytes::from_owner(Report { text, _charge: charge }))
}
