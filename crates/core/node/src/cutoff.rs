//! Cutoffs. A *cutoff* freezes the state that a `Handle` shows (its *view*), just before that state meets a condition.
//!
//! Invariant: **a handle from `Handle::until` shows no state that meets its condition, and no later one.** The event
//! loop tests the conditions before it publishes a state. So while an import replaces a protocol's tables, the
//! protocol's server reads no half-replaced data, however late its tasks stop.

use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};

use arc_swap::ArcSwap;
use state::State;
use tokio::sync::Notify;

use crate::View;

/// One condition, shared by a handle and its clones.
pub(crate) struct Cutoff {
    condition: Box<dyn Fn(&State) -> bool + Send + Sync>,
    /// The last view before the condition was met.
    last: OnceLock<Arc<View>>,
    reached: Notify,
}

/// The cutoffs that are not reached yet.
#[derive(Default)]
pub(crate) struct Cutoffs(Mutex<Vec<Weak<Cutoff>>>);

impl Cutoff {
    /// Resolves once the state has met the condition.
    pub(crate) async fn wait(&self) {
        let reached = self.reached.notified();
        if self.last.get().is_none() {
            reached.await;
        }
    }
}

impl Cutoffs {
    /// Registers a cutoff. Returns `None` if the published state meets the condition already.
    pub(crate) fn add(
        &self,
        published: &ArcSwap<View>,
        condition: impl Fn(&State) -> bool + Send + Sync + 'static,
    ) -> Option<Arc<Cutoff>> {
        let mut waiting = self.lock();
        if condition(&published.load()) {
            return None;
        }
        let cutoff = Arc::new(Cutoff { condition: Box::new(condition), last: OnceLock::new(), reached: Notify::new() });
        waiting.push(Arc::downgrade(&cutoff));
        Some(cutoff)
    }

    /// Publishes a view, and returns the one before it.
    pub(crate) fn publish(&self, published: &ArcSwap<View>, view: Arc<View>) -> Arc<View> {
        let mut waiting = self.lock();
        waiting.retain(|cutoff| {
            let Some(cutoff) = cutoff.upgrade() else { return false };
            let is_reached = (cutoff.condition)(&view);
            if is_reached {
                let last = cutoff.last.get_or_init(|| published.load_full());
                debug_assert!(!(cutoff.condition)(last), "a handle keeps a view from before its cutoff");
                cutoff.reached.notify_waiters();
            }
            !is_reached
        });
        published.swap(view)
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Weak<Cutoff>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The last view of a handle with this cutoff, once the cutoff is reached.
pub(crate) fn last_view(cutoff: Option<&Arc<Cutoff>>) -> Option<&Arc<View>> {
    cutoff?.last.get()
}
