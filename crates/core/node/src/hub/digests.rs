//! Index of watches that keep a 64-bit hash (*digest*) in place of their key, so that a long key takes no memory.
//!
//! A *mailbox* is the queue of one connection. It identifies a watch by a *token*, which here is the digest.
//!
//! # Problem
//!
//! An owner that awaits one event ends its watch only when it reads that event. Until then, a burst of changes would
//! fill the mailboxes of all such owners.
//!
//! # Rule
//!
//! A watch that fires [once](Firing::Once) gets only the first put and the first deletion in each table. These are then
//! *spent*. An owner that reads the row again *renews* the watch after the revision of that read.
//!
//! # Example
//!
//! A row is put at the revisions 10 to 13, and only 10 is queued. The owner reads revision 12, so it also gets 13.

use std::collections::{BTreeMap, VecDeque};

use state::{ChangeRef, TableId};

use super::queue::MailboxId;

/// Returns the digest of a row's key.
pub(super) type DigestOf = fn(TableId, &[u8]) -> u64;

/// The changes that a digest watch gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Firing {
    /// All of them.
    Always,
    /// At least the first put and the first deletion in each table, and the same after each
    /// [renewal](super::Mailbox::renew). A row of another key with the same digest counts too.
    Once,
}

/// One watch. Its sets of tables have a [`bit`] for each.
#[derive(Clone, Copy)]
pub(super) struct DigestWatch {
    tables: u16,
    firing: Firing,
    /// The tables whose puts are spent, and those whose deletions are.
    spent: [u16; 2],
}

impl DigestWatch {
    pub(super) fn new(tables: &[TableId], firing: Firing) -> DigestWatch {
        DigestWatch { tables: tables.iter().fold(0, |bits, &table| bits | bit(table)), firing, spent: [0; 2] }
    }
}

/// The digest watches of one protocol.
#[derive(Default)]
pub(super) struct DigestIndex {
    digest_of: Option<DigestOf>,
    /// By digest and mailbox.
    watches: BTreeMap<(u64, MailboxId), DigestWatch>,
    /// A bit for each table that ever had a watch.
    tables: u16,
    /// The watches to renew once the hub has passed a revision, in the order of those revisions.
    renewals: VecDeque<(u64, MailboxId, u64)>,
}

/// The table's bit in a set of tables. A protocol has at most 16 tables, with consecutive IDs.
fn bit(table: TableId) -> u16 {
    1 << (table.0 % 16)
}

impl DigestIndex {
    pub(super) fn is_empty(&self) -> bool {
        self.watches.is_empty()
    }

    pub(super) fn may_have_table(&self, table: TableId) -> bool {
        !self.is_empty() && self.tables & bit(table) != 0
    }

    pub(super) fn insert(&mut self, mailbox: MailboxId, digest: u64, watch: DigestWatch, digest_of: DigestOf) {
        self.digest_of = Some(digest_of);
        self.tables |= watch.tables;
        self.watches.insert((digest, mailbox), watch);
    }

    pub(super) fn remove(&mut self, mailbox: MailboxId, digest: u64) {
        self.watches.remove(&(digest, mailbox));
    }

    pub(super) fn renew(&mut self, mailbox: MailboxId, digest: u64) {
        if let Some(watch) = self.watches.get_mut(&(digest, mailbox)) {
            watch.spent = [0; 2];
        }
    }

    /// Renews a watch in [`DigestIndex::pass`], once that has reached `revision`.
    pub(super) fn renew_after(&mut self, revision: u64, mailbox: MailboxId, digest: u64) {
        self.renewals.push_back((revision, mailbox, digest));
    }

    /// Notes that all changes up to `revision` are matched.
    pub(super) fn pass(&mut self, revision: u64) {
        while let Some(&(after, mailbox, digest)) = self.renewals.front()
            && after <= revision
        {
            self.renewals.pop_front();
            self.renew(mailbox, digest);
        }
    }

    /// Calls `visit` with the mailbox and the token of each watch that gets this change. Returns the number of the
    /// watches for which it is spent.
    pub(super) fn matching(&mut self, change: &ChangeRef<'_>, mut visit: impl FnMut(MailboxId, u64)) -> usize {
        let Some(digest_of) = self.digest_of else { return 0 };
        if !self.may_have_table(change.table) {
            return 0;
        }

        let digest = digest_of(change.table, change.key);
        let table = bit(change.table);
        let mut skipped = 0;
        for (&(_, mailbox), watch) in self.watches.range_mut((digest, MailboxId::MIN)..=(digest, MailboxId::MAX)) {
            let spent = &mut watch.spent[usize::from(change.after.is_none())];
            if *spent & table != 0 {
                skipped += 1;
            } else if watch.tables & table != 0 {
                if watch.firing == Firing::Once {
                    *spent |= table;
                }
                visit(mailbox, digest);
            }
        }
        skipped
    }
}
