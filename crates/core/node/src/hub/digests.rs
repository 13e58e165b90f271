//! Index of watches that keep a 64-bit hash (*digest*) in place of their key, so that a long key takes no memory.
//!
//! A *mailbox* is the queue of one connection. It identifies a watch by a *token*, which here is the digest.

use std::collections::BTreeMap;

use state::TableId;

use super::queue::MailboxId;

/// Returns the digest of a row's key.
pub(super) type DigestOf = fn(TableId, &[u8]) -> u64;

/// The digest watches of one protocol.
#[derive(Default)]
pub(super) struct DigestIndex {
    digest_of: Option<DigestOf>,
    /// The watched tables as a bit set, by digest and mailbox.
    watches: BTreeMap<(u64, MailboxId), u16>,
    /// A bit for each table that ever had a watch.
    tables: u16,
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

    pub(super) fn insert(&mut self, mailbox: MailboxId, tables: &[TableId], digest: u64, digest_of: DigestOf) {
        let bits = tables.iter().fold(0_u16, |bits, &table| bits | bit(table));
        self.digest_of = Some(digest_of);
        self.tables |= bits;
        self.watches.insert((digest, mailbox), bits);
    }

    pub(super) fn remove(&mut self, mailbox: MailboxId, digest: u64) {
        self.watches.remove(&(digest, mailbox));
    }

    /// Calls `visit` with the mailbox and the token of each watch that matches this row.
    pub(super) fn matching(&self, table: TableId, key: &[u8], mut visit: impl FnMut(MailboxId, u64)) {
        let Some(digest_of) = self.digest_of.filter(|_| self.may_have_table(table)) else { return };
        let digest = digest_of(table, key);
        for (&(_, mailbox), &bits) in self.watches.range((digest, MailboxId::MIN)..=(digest, MailboxId::MAX)) {
            if bits & bit(table) != 0 {
                visit(mailbox, digest);
            }
        }
    }
}
