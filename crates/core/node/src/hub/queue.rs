//! The bounded queue of one mailbox. The registry fills it, and the mailbox's owner reads it.
//!
//! A *mailbox* holds the changes for one connection's watches, and a *token* identifies one of those watches. A *group*
//! identifies a protocol. The *list bytes* of a batch are its memory without the shared changes.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Waker;

use super::notice::Notice;

/// The memory of one change for one watch: an item of a list that grows by doubling.
const WATCH_BYTES: usize = 32;

/// The memory of a delivery without its changes.
const DELIVERY_BYTES: usize = 96;

/// The limits of one mailbox: see [`Hub::new`](super::Hub::new).
#[derive(Clone, Copy)]
pub(super) struct Capacity {
    pub(super) changes: usize,
    pub(super) bytes: usize,
}

/// An item of a [`Mailbox`](super::Mailbox).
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
        /// The reason.
        cause: Loss,
    },
}

/// The reason why a watch is [lost](Delivery::Lost).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    /// Its mailbox holds `limits.mailbox_changes` changes.
    Changes,
    /// Its mailbox, or all of the protocol, hold their share of `limits.client_memory_bytes`.
    Bytes,
    /// A compaction or a snapshot has removed changes before the hub read them.
    Gap,
}

/// Identifies a mailbox. The lowest bit says whether the mailbox takes large values, which saves a field in the index
/// of watches.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct MailboxId(u64);

impl MailboxId {
    pub(super) const MIN: MailboxId = MailboxId(0);
    pub(super) const MAX: MailboxId = MailboxId(u64::MAX);

    pub(super) fn new(number: u64) -> MailboxId {
        MailboxId(number << 1 | 1)
    }

    pub(super) fn without_large_values(self) -> MailboxId {
        MailboxId(self.0 & !1)
    }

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
    Lost { token: u64, from_revision: u64, cause: Loss },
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
    ) -> Result<Option<Waker>, (Batch, Loss)> {
        let mut content = self.lock();
        let changes = content.changes + batch.changes.len();
        let bytes = content.bytes + batch.bytes();
        if bytes > capacity.bytes {
            return Err((batch, Loss::Bytes));
        }
        if content.changes > 0 && changes > capacity.changes {
            return Err((batch, Loss::Changes));
        }
        content.changes = changes;
        content.bytes = bytes;
        content.items.push_back(Item::Changes { group, revision, batch });
        Ok(content.reader.take())
    }

    /// Queues a [`Delivery::Lost`] for each pair of token and first missed revision.
    pub(super) fn push_lost(&self, resume_points: impl Iterator<Item = (u64, u64)>, cause: Loss) {
        let mut content = self.lock();
        content.items.extend(resume_points.map(|(token, from_revision)| Item::Lost { token, from_revision, cause }));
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
                Item::Lost { token, from_revision, .. }
                    if resume_points.get(&token).is_some_and(|place| *place <= from_revision) => {}
                item => content.items.push_back(item),
            }
        }

        let lost = |(&token, &from_revision)| Item::Lost { token, from_revision, cause: Loss::Bytes };
        content.items.extend(resume_points.iter().map(lost));
        wake(content);
        freed
    }

    /// Takes the oldest delivery. For a batch, `free` gets its group and its list bytes.
    pub(super) fn pop(&self, free: impl FnOnce(usize, usize)) -> Option<Delivery> {
        let mut content = self.lock();
        Some(match content.items.pop_front()? {
            Item::Changes { group, revision, batch } => {
                content.subtract(&batch);
                free(group, batch.list_bytes());
                Delivery::Changes { revision, changes: batch.changes }
            }
            Item::Lost { token, from_revision, cause } => Delivery::Lost { token, from_revision, cause },
        })
    }

    /// Returns whether the queue is empty. If so, the next item wakes `reader`.
    pub(super) fn wait_if_empty(&self, reader: &Waker) -> bool {
        let mut content = self.lock();
        let is_empty = content.items.is_empty();
        if is_empty {
            content.reader = Some(reader.clone());
        }
        is_empty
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
