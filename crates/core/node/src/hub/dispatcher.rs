//! The dispatcher: reads one protocol's change feed in bounded steps, and fills the mailboxes.
//!
//! A *mailbox* is one connection's queue of changes. A watch that misses changes is *lost*: it ends, and its owner
//! continues from the history.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

use state::{Changes, State, TableId};
use tokio::sync::watch;

use super::guard::{Guards, Unguarded};
use super::notice::Held;
use super::queue::Capacity;
use super::registry::{Due, Registry};

/// Maximum states in [`Dispatcher::retained`], one for each compaction while the dispatcher lags. After more
/// compactions, its watches are lost.
const RETAINED_STATES_MAX: usize = 16;

/// Maximum changes that the event loop examines in [`Dispatcher::dispatch_if_quick`].
const SKIPPED_CHANGES_MAX: usize = 256;

/// The event loop itself delivers up to this many changes, if the protocol has at most [`QUICK_WATCHES_MAX`] watches.
const QUICK_CHANGES_MAX: usize = 8;
const QUICK_WATCHES_MAX: usize = 256;

/// The work of one step: a change counts one, and so does each watch that it concerns.
pub(super) const STEP_WORK: usize = 8192;

/// The treatment of a revision that alone exceeds [`STEP_WORK`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum LargeRevision {
    /// The step ends before that revision.
    Leave,
    /// The step delivers the whole revision.
    Finish,
}

/// The hub's part for one protocol.
pub(super) struct Dispatcher {
    /// The protocol's first table, which selects its change feed.
    table: TableId,
    registry: Mutex<Registry>,
    /// The bytes in this protocol's mailboxes.
    pub(super) held: Held,
    /// The location of the rows, such as access lists, that decide which clients may see a change.
    pub(super) guards: OnceLock<Guards>,
    dispatched: watch::Sender<u64>,
    /// Earlier states with undispatched changes that the newest state has compacted.
    retained: Mutex<VecDeque<State>>,
}

impl Dispatcher {
    pub(super) fn new(group: usize, capacity: Capacity) -> Dispatcher {
        let held = Held::default();
        Dispatcher {
            table: TableId::first_of_group(group),
            registry: Mutex::new(Registry::new(group, capacity, held.clone())),
            held,
            guards: OnceLock::new(),
            dispatched: watch::Sender::new(0),
            retained: Mutex::default(),
        }
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Registry> {
        self.registry.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// See [`Hub::retain_undispatched`](super::Hub::retain_undispatched).
    pub(super) fn retain_undispatched(&self, before: &State, newest: &State) {
        let mut retained = self.lock_retained();
        let reached = retained.back().map_or(0, State::revision).max(*self.dispatched.borrow());
        if !newest.has_changes_from(self.table, reached.saturating_add(1)) && retained.len() < RETAINED_STATES_MAX {
            retained.push_back(before.clone());
        }
    }

    /// See [`Hub::dispatch_if_quick`](super::Hub::dispatch_if_quick).
    pub(super) fn dispatch_if_quick(&self, view: &State) -> bool {
        let Ok(mut registry) = self.registry.try_lock() else { return false };

        if registry.has_watches() {
            let Some(changes) = view.unreclaimed_changes_of(self.table, registry.dispatched + 1) else { return false };
            let mut is_watched = false;
            for (place, table) in changes.tables().enumerate() {
                is_watched |= registry.is_watched(table);
                if place >= if is_watched { QUICK_CHANGES_MAX } else { SKIPPED_CHANGES_MAX } {
                    return false;
                }
            }
            if is_watched {
                return registry.has_at_most(QUICK_WATCHES_MAX)
                    && self.hand_out(registry, view, LargeRevision::Leave, &mut 0);
            }
        }

        registry.dispatched = registry.dispatched.max(view.revision());
        self.announce(registry.dispatched);
        true
    }

    /// Delivers all changes up to the revision of `view`. Watches can be added between the steps.
    pub(super) fn dispatch_all(&self, view: &State) {
        while !self.step(view, LargeRevision::Finish) {}
    }

    /// Delivers whole revisions, for about [`STEP_WORK`]. Returns whether it has reached the revision of `view`.
    pub(super) fn step(&self, view: &State, large: LargeRevision) -> bool {
        let mut work = 0;
        let next = || self.lock_retained().pop_front();
        while let Some(earlier) = next() {
            if !self.hand_out(self.lock(), &earlier, large, &mut work) {
                self.lock_retained().push_front(earlier);
                return false;
            }
        }
        self.hand_out(self.lock(), view, large, &mut work)
    }

    /// [`Dispatcher::step`] for one state. It adds its cost to `work`.
    fn hand_out(
        &self,
        mut registry: MutexGuard<'_, Registry>,
        view: &State,
        large: LargeRevision,
        work: &mut usize,
    ) -> bool {
        let unguarded = Unguarded::new(self.guards.get().copied(), view);
        let from = registry.dispatched + 1;
        if view.revision() < from {
            return true;
        }

        let stopped_at = match view.unreclaimed_changes_of(self.table, from) {
            Some(changes) => deliver(&mut registry, changes, unguarded, large, work),
            // A compaction or a snapshot has removed undispatched changes, so any watch may have missed some.
            None => {
                registry.lose_all(from);
                None
            }
        };

        let dispatched = stopped_at.map_or(view.revision(), |revision| revision - 1);
        registry.dispatched = dispatched;
        registry.wake_readers();
        drop(registry);
        self.announce(dispatched);
        stopped_at.is_none()
    }

    /// Wakes the tasks that wait for the changes up to this revision.
    pub(super) fn announce(&self, revision: u64) {
        self.dispatched
            .send_if_modified(|dispatched| std::mem::replace(dispatched, revision.max(*dispatched)) < revision);
    }

    /// Resolves when every change up to `revision` is delivered.
    pub(super) async fn settled(&self, revision: u64) {
        // The sender lives in `self`: the wait cannot fail.
        let _ = self.dispatched.subscribe().wait_for(|&dispatched| dispatched >= revision).await;
    }

    fn lock_retained(&self) -> MutexGuard<'_, VecDeque<State>> {
        self.retained.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Puts changes into the mailboxes, and adds to `work`. If it stops early, it returns the first undelivered revision.
fn deliver(
    registry: &mut Registry,
    mut changes: Changes<'_>,
    mut unguarded: Unguarded<'_>,
    large: LargeRevision,
    work: &mut usize,
) -> Option<u64> {
    let mut due = Due::default();
    let mut work_before = *work;
    while registry.has_watches()
        && let Some((revision, change)) = changes.next_ref()
    {
        if revision != due.revision {
            debug_assert!(revision > due.revision, "watchers get revisions in order");
            unguarded.finish();
            registry.deliver(std::mem::replace(&mut due, Due::of(revision)));
            if *work >= STEP_WORK {
                return Some(revision);
            }
            work_before = *work;
        } else if large == LargeRevision::Leave && *work - work_before >= STEP_WORK {
            registry.abandon(due);
            return Some(revision);
        }

        *work += 1 + registry.collect(&change, &mut due, &mut unguarded);
    }

    unguarded.finish();
    registry.deliver(due);
    None
}
