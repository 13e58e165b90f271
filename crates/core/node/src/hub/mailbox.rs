//! Mailboxes: the bounded queue of changes for one connection or watch stream.
//!
//! The owner names each watch by a *token*. A watch whose changes do not fit is *lost*: see [`Delivery::Lost`].

use std::future::poll_fn;
use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};
use std::task::Poll;

use state::{Interest, State, TableId};

use super::digests::{DigestWatch, Firing};
use super::queue::{Delivery, MailboxId, Queue};
use super::registry::Registry;
use super::{Guards, Hub, groups};
use crate::cutoff::{Cutoff, last_view};

/// The most watches that a dropped mailbox removes per lock acquisition. The hub's task may be waiting for the lock.
const CLOSED_AT_ONCE: usize = 1024;

/// The result of adding a watch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Watched {
    /// Changes of this revision and later arrive in the mailbox; earlier ones are read from `view().changes_of(…)`.
    pub live_from: u64,
}

/// The changes that one connection or one watch stream is interested in. Those of one protocol come in order.
pub struct Mailbox {
    id: MailboxId,
    hub: Arc<Hub>,
    queue: Arc<Queue>,
    /// A bit for each protocol ([`TableId::group`]) in which this mailbox ever had a watch.
    groups: AtomicU16,
    /// Ends the deliveries: see [`Handle::until`](crate::Handle::until).
    cutoff: Option<Arc<Cutoff>>,
}

impl Mailbox {
    pub(super) fn new(hub: Arc<Hub>, number: u64) -> Mailbox {
        Mailbox { id: MailboxId::new(number), hub, queue: Arc::default(), groups: AtomicU16::new(0), cutoff: None }
    }

    /// Delivers nothing after the last view of this cutoff.
    pub(crate) fn until(mut self, cutoff: Option<Arc<Cutoff>>) -> Mailbox {
        self.cutoff = cutoff;
        self
    }

    /// Delivers values above 256 bytes as empty, so that they do not fill the mailbox. This suits an owner that needs
    /// only keys and the metadata of rows.
    ///
    /// # Panics
    /// If a watch was set already.
    #[must_use]
    pub fn without_large_values(mut self) -> Mailbox {
        assert_eq!(*self.groups.get_mut(), 0, "a mailbox is configured before its first watch");
        self.id = self.id.without_large_values();
        self
    }

    /// Makes the hub fill in [`Notice::guard`](super::Notice::guard).
    ///
    /// A *guard* is a row, such as an access list, that decides which clients may see a change.
    /// All mailboxes of one protocol name the same guards, before their first watch.
    #[must_use]
    pub fn with_guards(self, guards: Guards) -> Mailbox {
        self.hub.dispatchers[guards.table.group()].guards.get_or_init(|| guards);
        self
    }

    /// Watches part of a table under the caller's `token`. An earlier watch with that token is replaced.
    ///
    /// Changes of revision [`Watched::live_from`] and later will arrive here. Earlier ones are in the history of any
    /// view taken after this call, so nothing is missed and nothing comes twice.
    pub fn watch(&self, table: TableId, interest: Interest, token: u64) -> Watched {
        self.register(table.group(), token, |registry| registry.watch(self.id, &self.queue, token, (table, interest)))
    }

    /// [`Mailbox::watch`] for the rows of `tables` whose keys have this *digest* (a hash), which is also the token.
    /// Such a watch takes about 56 bytes.
    ///
    /// Different keys can have the same digest, so the owner checks the key of each change. The tables belong to one
    /// protocol, and all its mailboxes name the same `digest_of`. The hub's task calls that, so it must not panic.
    ///
    /// # Panics
    /// If `tables` is empty.
    pub fn watch_digest(
        &self,
        tables: &[TableId],
        digest: u64,
        firing: Firing,
        digest_of: fn(TableId, &[u8]) -> u64,
    ) -> Watched {
        self.register(tables[0].group(), digest, |registry| {
            registry.watch_digest(self.id, &self.queue, digest, DigestWatch::new(tables, firing), digest_of);
        })
    }

    /// Takes the newest view, for a read of the rows with these digests in the protocol of `table`. Their watches get
    /// the first changes after that view, even if they [have fired](Firing::Once) or still fire for earlier ones.
    pub fn renew<V: Deref<Target = State>>(
        &self,
        table: TableId,
        digests: &[u64],
        newest_view: impl FnOnce() -> Arc<V>,
    ) -> Arc<V> {
        // The lock keeps the hub from passing the view before it knows of the renewal.
        let mut registry = self.hub.dispatchers[table.group()].lock();
        let view = newest_view();
        registry.renew_after(view.revision(), self.id, digests);
        view
    }

    fn register(&self, group: usize, token: u64, insert: impl FnOnce(&mut Registry)) -> Watched {
        for other in groups(self.groups.fetch_or(1 << group, Ordering::Relaxed) & !(1 << group)) {
            self.hub.dispatchers[other].lock().unwatch(self.id, token);
        }
        let dispatcher = &self.hub.dispatchers[group];
        let mut registry = dispatcher.lock();
        if let Some(revision) = self.hub.begin_use(group) {
            registry.dispatched = revision;
            dispatcher.announce(revision);
        }
        insert(&mut registry);
        Watched { live_from: registry.dispatched + 1 }
    }

    /// Ends a watch. Deliveries that already arrived for it stay in the mailbox.
    pub fn unwatch(&self, token: u64) {
        self.groups().for_each(|group| self.hub.dispatchers[group].lock().unwatch(self.id, token));
    }

    /// The next delivery, as soon as there is one. Cancel safe. A mailbox has one reader: a delivery wakes the task
    /// that polled last.
    pub async fn recv(&self) -> Delivery {
        poll_fn(|context| {
            loop {
                if let Some(delivery) = self.try_recv() {
                    return Poll::Ready(delivery);
                }
                if self.queue.wait_if_empty(context.waker()) {
                    return Poll::Pending;
                }
            }
        })
        .await
    }

    /// The next delivery, if there is one.
    #[must_use]
    pub fn try_recv(&self) -> Option<Delivery> {
        // After a cutoff, an import replaces the data. A client with a later revision would resume in the wrong
        // history.
        std::iter::from_fn(|| self.pop()).find(|delivery| {
            let (Delivery::Changes { revision, .. } | Delivery::Lost { from_revision: revision, .. }) = delivery;
            last_view(self.cutoff.as_ref()).is_none_or(|last| *revision <= last.revision())
        })
    }

    fn pop(&self) -> Option<Delivery> {
        self.queue.pop(|group, bytes| self.hub.dispatchers[group].held.free(bytes))
    }

    /// The number of further changes that fit, if their bytes fit too.
    #[must_use]
    pub fn room(&self) -> usize {
        self.hub.capacity.changes.saturating_sub(self.queue.changes())
    }

    /// Resolves when every change up to `revision` that concerns this mailbox is in the mailbox. It waits for no other
    /// protocol.
    pub async fn settled(&self, revision: u64) {
        for group in self.groups() {
            self.hub.dispatchers[group].settled(revision).await;
        }
    }

    fn groups(&self) -> impl Iterator<Item = usize> + use<> {
        groups(self.groups.load(Ordering::Relaxed))
    }
}

impl Drop for Mailbox {
    fn drop(&mut self) {
        for group in self.groups() {
            while !self.hub.dispatchers[group].lock().close(self.id, CLOSED_AT_ONCE) {}
        }
        while self.try_recv().is_some() {}
    }
}
