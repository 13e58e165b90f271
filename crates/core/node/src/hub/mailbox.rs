//! Mailboxes: the bounded queue of changes for one connection or watch stream.
//!
//! The owner names each watch by a *token*. A watch whose changes do not fit is *lost*: see [`Delivery::Lost`].

use std::collections::{BTreeMap, VecDeque};
use std::future::poll_fn;
use std::sync::atomic::{AtomicU16, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Poll, Waker};

use state::{Interest, TableId};

use super::registry::{Capacity, Registry};
use super::{Guards, Hub, Notice, groups};
use crate::cutoff::{Cutoff, last_view};

/// The memory of one change for one watch: an item of a list that grows by doubling.
const WATCH_BYTES: usize = 32;

/// The memory of a delivery without its changes.
const DELIVERY_BYTES: usize = 96;

/// Watches that a dropped mailbox removes before it releases the lock, for which the hub's task may be waiting.
const CLOSED_AT_ONCE: usize = 1024;

/// An item of a [`Mailbox`].
#[derive(Clone, Debug)]
pub enum Delivery {
    /// All matching changes of one revision and protocol, in order. A change appears once for each watch that it
    /// matches.
    Changes {
        /// The revision.
        revision: u64,
        /// The watch's token, and the change. Watches and mailboxes share the [`Notice`].
        changes: Vec<(u64, Arc<Notice>)>,
    },
    /// The watch has missed changes and has ended. Its owner watches again, and reads the gap from the history. One
    /// large revision can cause this, however fast the owner reads.
    Lost {
        /// The watch's token.
        token: u64,
        /// The first revision that was not delivered to it.
        from_revision: u64,
    },
}

/// The result of adding a watch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Watched {
    /// Changes of this revision and later arrive in the mailbox; earlier ones are read from `view().changes_of(…)`.
    pub live_from: u64,
}

/// Names a mailbox. The lowest bit says whether it takes large values, so that the index of watches needs no room for
/// that.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct MailboxId(u64);

impl MailboxId {
    pub(super) const MIN: MailboxId = MailboxId(0);
    pub(super) const MAX: MailboxId = MailboxId(u64::MAX);

    pub(super) fn takes_large_values(self) -> bool {
        self.0 & 1 == 1
    }
}

/// The changes of one revision for one mailbox.
#[derive(Default)]
pub(super) struct Batch {
    changes: Vec<(u64, Arc<Notice>)>,
    /// The memory of the notices. Each counts once, however many watches it matches.
    notice_bytes: usize,
}

impl Batch {
    /// Adds a change for one watch. Returns by how much [`Batch::list_bytes`] grew.
    pub(super) fn push(&mut self, token: u64, notice: &Arc<Notice>) -> usize {
        let before = self.list_bytes();
        if self.changes.last().is_none_or(|(_, last)| !Arc::ptr_eq(last, notice)) {
            self.notice_bytes += notice.bytes();
        }
        self.changes.push((token, notice.clone()));
        self.list_bytes() - before
    }

    /// The batch's memory without the notices, which other mailboxes may share.
    pub(super) fn list_bytes(&self) -> usize {
        if self.changes.is_empty() { 0 } else { DELIVERY_BYTES + self.changes.len() * WATCH_BYTES }
    }

    pub(super) fn bytes(&self) -> usize {
        self.list_bytes() + self.notice_bytes
    }

    /// Discards the batch, and maps the token of each of its watches to `revision`.
    pub(super) fn resume_points(self, revision: u64) -> BTreeMap<u64, u64> {
        let mut resume_points = BTreeMap::new();
        // `collect` would sort a copy of the whole list first.
        resume_points.extend(self.changes.into_iter().map(|(token, _)| (token, revision)));
        resume_points
    }
}

enum Item {
    Changes { group: usize, revision: u64, batch: Batch },
    Lost { token: u64, from_revision: u64 },
}

/// The part of a mailbox that the hub fills.
#[derive(Default)]
pub(super) struct Queue {
    content: Mutex<Content>,
}

#[derive(Default)]
struct Content {
    items: VecDeque<Item>,
    changes: usize,
    bytes: usize,
    /// The waker of a reader that found the queue empty.
    reader: Option<Waker>,
}

impl Content {
    fn subtract(&mut self, batch: &Batch) {
        self.changes -= batch.changes.len();
        self.bytes -= batch.bytes();
    }
}

impl Queue {
    pub(super) fn changes(&self) -> usize {
        self.lock().changes
    }

    pub(super) fn bytes(&self) -> usize {
        self.lock().bytes
    }

    /// Adds a batch, and returns the reader that the caller must wake. A batch that does not fit is returned as the
    /// error. An empty queue applies only the limit on bytes.
    pub(super) fn push(
        &self,
        group: usize,
        revision: u64,
        batch: Batch,
        capacity: Capacity,
    ) -> Result<Option<Waker>, Batch> {
        let mut content = self.lock();
        let changes = content.changes + batch.changes.len();
        let bytes = content.bytes + batch.bytes();
        if bytes > capacity.bytes || (content.changes > 0 && changes > capacity.changes) {
            return Err(batch);
        }
        content.changes = changes;
        content.bytes = bytes;
        content.items.push_back(Item::Changes { group, revision, batch });
        Ok(content.reader.take())
    }

    /// Queues a [`Delivery::Lost`] for each pair of token and first missed revision.
    pub(super) fn push_lost(&self, resume_points: impl Iterator<Item = (u64, u64)>) {
        let mut content = self.lock();
        content.items.extend(resume_points.map(|(token, from_revision)| Item::Lost { token, from_revision }));
        wake(content);
    }

    /// Replaces all queued changes of a protocol by [`Delivery::Lost`], and returns the freed list bytes.
    /// `resume_points` maps tokens to their first missed revision, and gains the affected watches. All happens under
    /// one lock, because the reader must not find the queue empty in between.
    pub(super) fn withdraw(&self, of_group: usize, resume_points: &mut BTreeMap<u64, u64>) -> usize {
        let mut content = self.lock();
        let mut freed = 0;
        for item in std::mem::take(&mut content.items) {
            match item {
                Item::Changes { group, revision, batch } if group == of_group => {
                    content.subtract(&batch);
                    freed += batch.list_bytes();
                    for (token, _) in batch.changes {
                        resume_points
                            .entry(token)
                            .and_modify(|place| *place = revision.min(*place))
                            .or_insert(revision);
                    }
                }
                // A `Lost` with an earlier revision replaces this one.
                Item::Lost { token, from_revision }
                    if resume_points.get(&token).is_some_and(|place| *place <= from_revision) => {}
                item => content.items.push_back(item),
            }
        }
        content.items.extend(resume_points.iter().map(|(&token, &from_revision)| Item::Lost { token, from_revision }));
        wake(content);
        freed
    }

    fn lock(&self) -> MutexGuard<'_, Content> {
        self.content.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Wakes the reader, outside the lock: it may run at once.
fn wake(mut content: MutexGuard<'_, Content>) {
    let reader = content.reader.take();
    drop(content);
    if let Some(reader) = reader {
        reader.wake();
    }
}

/// The changes that one connection or one watch stream is interested in. Those of one protocol come in order.
pub struct Mailbox {
    id: MailboxId,
    hub: Arc<Hub>,
    queue: Arc<Queue>,
    /// A bit for each protocol in which it ever had a watch.
    groups: AtomicU16,
    /// The cutoff of the handle that created this mailbox.
    cutoff: Option<Arc<Cutoff>>,
}

impl Mailbox {
    pub(super) fn new(hub: Arc<Hub>, number: u64) -> Mailbox {
        Mailbox { id: MailboxId(number << 1 | 1), hub, queue: Arc::default(), groups: AtomicU16::new(0), cutoff: None }
    }

    /// Delivers nothing after the last view of this cutoff.
    pub(crate) fn until(mut self, cutoff: Option<Arc<Cutoff>>) -> Mailbox {
        self.cutoff = cutoff;
        self
    }

    /// For an owner that needs only keys and the metadata of rows: a value above 256 bytes arrives empty, and fills no
    /// mailbox.
    ///
    /// # Panics
    /// If a watch was set already.
    #[must_use]
    pub fn without_large_values(mut self) -> Mailbox {
        assert_eq!(*self.groups.get_mut(), 0, "a mailbox is configured before its first watch");
        self.id.0 &= !1;
        self
    }

    /// For an owner that needs [`Notice::guard`]. All mailboxes of one protocol name the same guards, before their
    /// first watch.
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

    /// [`Mailbox::watch`] for the rows of `tables` whose keys have this digest, which is also the token. It takes about
    /// 48 bytes.
    ///
    /// Different keys can have the same digest, so the owner checks the key of each change. The tables belong to one
    /// protocol, and all its mailboxes name the same `digest_of`. The hub's task calls that, so it must not panic.
    ///
    /// # Panics
    /// If `tables` is empty.
    pub fn watch_digest(&self, tables: &[TableId], digest: u64, digest_of: fn(TableId, &[u8]) -> u64) -> Watched {
        self.register(tables[0].group(), digest, |registry| {
            registry.watch_digest(self.id, &self.queue, tables, digest, digest_of);
        })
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
                let mut content = self.queue.lock();
                if content.items.is_empty() {
                    content.reader = Some(context.waker().clone());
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
        let mut content = self.queue.lock();
        Some(match content.items.pop_front()? {
            Item::Changes { group, revision, batch } => {
                content.subtract(&batch);
                self.hub.dispatchers[group].held.free(batch.list_bytes());
                Delivery::Changes { revision, changes: batch.changes }
            }
            Item::Lost { token, from_revision } => Delivery::Lost { token, from_revision },
        })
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
