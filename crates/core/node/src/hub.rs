//! The watch hub: delivers committed changes to watchers.
//!
//! # Problem
//!
//! A watcher needs each change once and in order. But thousands of watchers, or one that stops reading, must neither
//! delay writes nor fill the memory.
//!
//! # Rule
//!
//! The event loop publishes states. The hub's task reads their change feeds, and puts each matching change as a
//! shared [`Notice`] into the bounded [`Mailbox`] of a connection. Each protocol has its own *dispatcher* for that, so
//! it delays no other protocol. A *group* is the number that all tables of one protocol share, and a *token* names a
//! watch in its mailbox. A few changes for a few watches cost less than waking the task, so the event loop delivers
//! those itself.
//!
//! A watch gets all its changes of a revision, or none. If they do not fit, the watch is *lost*: it ends with
//! [`Delivery::Lost`], and its owner continues from the state's history.
//!
//! # Example
//!
//! A mailbox is full with revisions 10 to 12, so revision 13 becomes `Lost { from_revision: 13 }`. The owner reads that
//! when the hub is at revision 20. It watches again, gets `live_from: 21`, and reads 13 to 20 from the history. If
//! those are compacted by then, the owner's protocol must handle the gap.

mod digests;
mod dispatcher;
mod guard;
mod mailbox;
mod notice;
mod queue;
mod registry;
mod waking;

use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, AtomicU64, Ordering};

use state::{State, TableId};
use tokio::sync::watch;
use tokio::task::JoinSet;

pub use self::digests::Firing;
use self::dispatcher::{Dispatcher, LargeRevision};
pub use self::guard::Guards;
pub use self::mailbox::{Mailbox, Watched};
pub use self::notice::Notice;
use self::queue::Capacity;
pub use self::queue::{Delivery, Loss};
pub use state::interest::Interest;

/// The watches of all protocols. A running member drives it from a task, and the simulator calls [`Hub::dispatch`].
pub struct Hub {
    /// One dispatcher for each protocol, indexed by [`TableId::group`].
    dispatchers: [Dispatcher; TableId::GROUPS],
    /// A bit for each dispatcher that ever had a watch. The others are not called.
    used: AtomicU16,
    /// The newest revision that the hub has seen. A dispatcher starts there at its first watch.
    shown: AtomicU64,
    mailboxes: AtomicU64,
    capacity: Capacity,
}

impl Hub {
    /// Creates a hub that delivers the changes after `revision`.
    ///
    /// A mailbox holds at most `bytes`, and at most `changes` changes unless they are of one revision. All mailboxes of
    /// one protocol hold at most twice `bytes`. Beyond that, the fullest are emptied, and the affected watches are
    /// lost.
    #[must_use]
    pub fn new(revision: u64, changes: usize, bytes: usize) -> Hub {
        let capacity = Capacity { changes, bytes };
        Hub {
            dispatchers: std::array::from_fn(|group| Dispatcher::new(group, capacity)),
            used: AtomicU16::new(0),
            shown: AtomicU64::new(revision),
            mailboxes: AtomicU64::new(0),
            capacity,
        }
    }

    /// Lowers the limit for all mailboxes of one protocol to that of a single mailbox.
    pub(crate) fn with_half_limit(self) -> Hub {
        self.dispatchers.iter().for_each(|dispatcher| dispatcher.lock().limit = self.capacity.bytes);
        self
    }

    /// A new mailbox for the watches of one connection or watch stream.
    #[must_use]
    pub fn mailbox(self: &Arc<Self>) -> Mailbox {
        Mailbox::new(self.clone(), self.mailboxes.fetch_add(1, Ordering::Relaxed))
    }

    /// The newest revision whose changes were delivered in all protocols.
    #[must_use]
    pub fn dispatched(&self) -> u64 {
        let shown = self.shown.load(Ordering::SeqCst);
        self.in_use().map(|group| self.dispatchers[group].lock().dispatched).fold(shown, u64::min)
    }

    /// The number of unread changes in the mailboxes that watch this table.
    #[must_use]
    pub fn waiting(&self, table: TableId) -> usize {
        self.dispatchers[table.group()].lock().waiting(table)
    }

    /// Bytes that the mailboxes of a table's protocol hold. A change counts once, however many of them have it.
    #[must_use]
    pub fn bytes(&self, table: TableId) -> usize {
        self.dispatchers[table.group()].held.bytes()
    }

    /// Keeps the state `before` if its successor `newest` has compacted changes that are not dispatched yet. So a
    /// compaction loses no watch just because the hub's task lags. This call never waits for a dispatch.
    pub fn retain_undispatched(&self, before: &State, newest: &State) {
        self.in_use().for_each(|group| self.dispatchers[group].retain_undispatched(before, newest));
    }

    /// Delivers all remaining changes up to the revision of `view`, on this thread.
    pub fn dispatch(&self, view: &State) {
        self.note_revision(view).for_each(|group| self.dispatchers[group].dispatch_all(view));
    }

    /// Dispatches `view` for each protocol that has no watched change, or only a few changes and watches. That saves a
    /// wake-up of the hub's task. Returns false if a protocol still needs a dispatch. It waits for no other dispatch.
    pub(crate) fn dispatch_if_quick(&self, view: &State) -> bool {
        self.note_revision(view).filter(|group| !self.dispatchers[*group].dispatch_if_quick(view)).count() == 0
    }

    /// The hub's task: dispatches the published states until the member stops. Each protocol gets a bounded amount of
    /// work for each state, and continues on a blocking thread if it needs more.
    pub(crate) async fn follow<V>(self: Arc<Self>, mut published: watch::Receiver<Arc<V>>)
    where
        V: Deref<Target = State> + Send + Sync + 'static,
    {
        let mut threads = JoinSet::new();
        let mut has_thread = [false; TableId::GROUPS];
        loop {
            tokio::select! {
                biased;
                Some(ended) = threads.join_next(), if !threads.is_empty() => match ended {
                    Ok(group) => has_thread[group] = false,
                    Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
                    Err(_) => return,
                },
                changed = published.changed() => if changed.is_err() { return },
            }

            // Use the view from the channel. A newer one may exist, but its replies may not be sent yet.
            let view = published.borrow_and_update().clone();
            for group in self.note_revision(&view) {
                if !has_thread[group] && !self.dispatchers[group].step(&view, LargeRevision::Leave) {
                    has_thread[group] = true;
                    let hub = self.clone();
                    let view = view.clone();
                    threads.spawn_blocking(move || {
                        hub.dispatchers[group].dispatch_all(&view);
                        group
                    });
                }
            }
        }
    }

    /// Releases all tasks that wait in [`Mailbox::settled`], when the member stops.
    pub(crate) fn close(&self) {
        self.dispatchers.iter().for_each(|dispatcher| dispatcher.announce(u64::MAX));
    }

    /// Notes the revision of a state, and returns the dispatchers that must see it. A newly activated dispatcher
    /// is either among them or begins after this revision.
    fn note_revision(&self, view: &State) -> impl Iterator<Item = usize> + use<> {
        self.shown.fetch_max(view.revision(), Ordering::SeqCst);
        self.in_use()
    }

    /// Activates a dispatcher, and returns its starting revision, or `None` if it is active already. The caller holds
    /// its lock.
    fn begin_use(&self, group: usize) -> Option<u64> {
        let is_new = self.used.load(Ordering::SeqCst) & 1 << group == 0;
        is_new.then(|| {
            self.used.fetch_or(1 << group, Ordering::SeqCst);
            self.shown.load(Ordering::SeqCst)
        })
    }

    fn in_use(&self) -> impl Iterator<Item = usize> + use<> {
        groups(self.used.load(Ordering::SeqCst))
    }
}

/// The groups whose bits are set.
fn groups(bits: u16) -> impl Iterator<Item = usize> {
    (0..TableId::GROUPS).filter(move |group| bits & 1 << group != 0)
}

#[cfg(test)]
mod tests;
