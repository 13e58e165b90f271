//! A watch on a prefix, for a reader inside the process. It gives whole revisions, in order and each once.
//!
//! The changes come from a mailbox. A reader that is too slow for it goes on in the member's history, until that is compacted.

use std::sync::Arc;

use bytes::Bytes;
use node::{Delivery, Handle, Interest, Mailbox, Notice};
use state::Change;

use crate::tables::KEYS;

/// The history no longer has the next changes. The reader lists the keys again, and starts a new watch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the changes from revision {0} on are compacted")]
pub struct Compacted(pub u64);

/// The changes of the keys with one prefix.
pub struct Watch {
    member: Handle,
    mailbox: Mailbox,
    prefix: Bytes,
    /// The reader has all changes before this revision.
    next: u64,
    /// The first revision that the mailbox gets.
    live_from: u64,
    /// [`Watch::changed`] took it from the mailbox.
    received: Option<Delivery>,
}

impl Watch {
    /// Watches the changes behind `revision`, which is that of the state that the reader has listed.
    #[must_use]
    pub fn new(member: &Handle, prefix: Bytes, revision: u64) -> Watch {
        let mailbox = member.mailbox();
        let member = member.clone();
        let mut watch = Watch { member, mailbox, prefix, next: revision + 1, live_from: 0, received: None };
        watch.subscribe();
        watch
    }

    fn subscribe(&mut self) {
        self.live_from = self.mailbox.watch(KEYS, Interest::Prefix(self.prefix.clone()), 0).live_from;
    }

    /// Resolves once [`Watch::read`] may have changes. Cancel safe.
    pub async fn changed(&mut self) {
        if self.next >= self.live_from && self.received.is_none() {
            self.received = Some(self.mailbox.recv().await);
        }
    }

    /// Resolves once [`Watch::read`] can give all changes up to `revision`, which the member has applied.
    pub async fn settled(&self, revision: u64) {
        self.mailbox.settled(revision).await;
    }

    /// Visits the changes that have arrived. It stops with the revision in which it has looked at `limit` changes, and returns
    /// whether none is left.
    ///
    /// # Errors
    /// See [`Compacted`].
    pub fn read(&mut self, limit: usize, mut visit: impl FnMut(&Change)) -> Result<bool, Compacted> {
        let mut seen = 0;
        while seen < limit {
            if self.next < self.live_from {
                seen += self.read_history(limit - seen, &mut visit)?;
                continue;
            }
            match self.received.take().or_else(|| self.mailbox.try_recv()) {
                None => return Ok(true),
                Some(Delivery::Changes { revision, changes }) => seen += self.read_live(revision, &changes, &mut visit),
                Some(Delivery::Lost { from_revision, .. }) => {
                    self.next = self.next.max(from_revision);
                    self.subscribe();
                }
            }
        }
        Ok(false)
    }

    fn read_live(&mut self, revision: u64, changes: &[(u64, Arc<Notice>)], visit: &mut impl FnMut(&Change)) -> usize {
        // The listed state may be newer than the first deliveries.
        if revision >= self.next {
            changes.iter().for_each(|(_, notice)| visit(notice));
            self.next = revision + 1;
        }
        changes.len()
    }

    /// Returns the number of changes that it has looked at, those of other keys included.
    fn read_history(&mut self, limit: usize, visit: &mut impl FnMut(&Change)) -> Result<usize, Compacted> {
        let view = self.member.view();
        let mut seen = 0;
        let mut last = 0;
        for change in view.unreclaimed_changes_of(KEYS, self.next).ok_or(Compacted(self.next))? {
            if change.revision >= self.live_from {
                break;
            }
            if seen >= limit && change.revision != last {
                self.next = change.revision;
                return Ok(seen);
            }
            seen += 1;
            last = change.revision;
            if change.table == KEYS && change.key.starts_with(&self.prefix) {
                visit(&change);
            }
        }
        self.next = self.live_from;
        Ok(seen)
    }
}
