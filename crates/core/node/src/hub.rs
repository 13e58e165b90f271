//! Tells watchers what changed. It may not know why they watch, nor delay the core thread: it reads the feeds of published
//! states at its own pace. A watcher that reads too slowly loses its place and reads history.
//!
//! Each protocol has its own dispatcher, so one protocol's changes and watchers delay no other's.

mod digests;
mod dispatcher;
mod guard;
mod mailbox;
mod notice;
mod registry;
mod waking;

use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, AtomicU64, Ordering};

use state::{State, TableId};
use tokio::sync::watch;
use tokio::task::JoinSet;

use self::dispatcher::{Dispatcher, LargeRevision};
pub use self::guard::Guards;
pub use self::mailbox::{Delivery, Mailbox, Watched};
pub use self::notice::Notice;
use self::registry::Capacity;
pub use state::interest::Interest;

/// Knows who watches what, and hands out what changed. It has no task of its own: the follower of the published states calls it.
pub struct Hub {
    /// By [`TableId::group`].
    dispatchers: [Dispatcher; TableId::GROUPS],
    /// A bit for each dispatcher that ever had a watch. The others are not called.
    used: AtomicU16,
    /// The newest revision that the hub was shown. A dispatcher begins there with its first watch.
    shown: AtomicU64,
    mailboxes: AtomicU64,
    capacity: Capacity,
}

impl Hub {
    /// Everything up to `revision` was handed out. A mailbox holds at most `changes` changes, or those of one revision, and at most
    /// `bytes`. All mailboxes of one protocol hold at most twice those bytes: beyond that, the fullest lose their places.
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

    /// All mailboxes of one protocol together hold no more than a single one may.
    pub(crate) fn with_half_limit(self) -> Hub {
        self.dispatchers.iter().for_each(|dispatcher| dispatcher.lock().limit = self.capacity.bytes);
        self
    }

    /// A box for the changes that one connection or one watch stream is interested in.
    #[must_use]
    pub fn mailbox(self: &Arc<Self>) -> Mailbox {
        Mailbox::new(self.clone(), self.mailboxes.fetch_add(1, Ordering::Relaxed))
    }

    /// The newest revision whose changes were handed out in all protocols.
    #[must_use]
    pub fn dispatched(&self) -> u64 {
        let shown = self.shown.load(Ordering::SeqCst);
        self.in_use().map(|group| self.dispatchers[group].lock().dispatched).fold(shown, u64::min)
    }

    /// Changes that lie in the boxes of those who watch this table.
    #[must_use]
    pub fn waiting(&self, table: TableId) -> usize {
        self.dispatchers[table.group()].lock().waiting(table)
    }

    /// Bytes that the mailboxes of a table's protocol hold. A change counts once, however many of them have it.
    #[must_use]
    pub fn bytes(&self, table: TableId) -> usize {
        self.dispatchers[table.group()].held.bytes()
    }

    /// `newest` is about to take the place of the state that was shown before it, which the hub may never have come to see: it keeps
    /// that one if the newest alone would leave a gap. So a compaction takes nobody's place who was not slow. Never waits.
    pub fn bridge(&self, before: &State, newest: &State) {
        self.in_use().for_each(|group| self.dispatchers[group].bridge(before, newest));
    }

    /// Hands out everything that `view` knows and that was not handed out yet, on this thread.
    pub fn dispatch(&self, view: &State) {
        self.show(view).for_each(|group| self.dispatchers[group].dispatch_all(view));
    }

    /// Lets a state pass by in each protocol in which none of its new changes is in a table with watches. That saves the core thread
    /// a wake-up of the hub's task. Says whether it passed by in all; else the state is to be dispatched. Never waits.
    pub(crate) fn pass(&self, view: &State) -> bool {
        self.show(view).filter(|group| !self.dispatchers[*group].pass(view)).count() == 0
    }

    /// Gives each protocol one step for each state. A protocol that needs more goes on in a thread of its own.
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
            // The view that was sent, not the newest: the answers of a newer one may not have been given yet.
            let view = published.borrow_and_update().clone();
            for group in self.show(&view) {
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

    /// Nothing will be dispatched any more: waiting tasks go on.
    pub(crate) fn close(&self) {
        self.dispatchers.iter().for_each(|dispatcher| dispatcher.announce(u64::MAX));
    }

    /// Notes the revision of a state, and gives the dispatchers that must see it. One that comes into use meanwhile is either among
    /// them or begins after this revision.
    fn show(&self, view: &State) -> impl Iterator<Item = usize> + use<> {
        self.shown.fetch_max(view.revision(), Ordering::SeqCst);
        self.in_use()
    }

    /// Takes a dispatcher into use. Gives the revision at which it begins, unless it was in use before. The caller holds its lock.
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
