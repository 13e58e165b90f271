//! Collects the changes of the current transaction, and splits them by protocol for the feeds.
//!
//! A *feed* lists one protocol's row changes. It stores a large revision in encoded (*packed*) *parts* of equal length.

use super::packed::Packed;
use super::{Change, PART_CHANGES};
use crate::row::Row;
use crate::table::{History, TableId};

/// Changes that are in no feed yet.
#[derive(Default)]
pub(crate) struct Pending {
    pub(crate) changes: Vec<Change>,
    /// Earlier changes, already grouped by protocol.
    sorted: Vec<ProtocolChanges>,
}

/// The changes of one protocol in one revision.
pub(crate) struct ProtocolChanges {
    /// Any table of the protocol.
    pub(crate) table: TableId,
    /// Full parts, with [`PART_CHANGES`] changes each.
    pub(super) parts: Vec<Packed>,
    /// The remaining changes, too few for a part.
    pub(super) rest: Vec<Change>,
    /// The estimated memory of `parts` and `rest`, in bytes.
    pub(super) weight: u64,
    pub(super) has_kept_deletion: bool,
}

impl Pending {
    /// Packs full parts early, so that the last step stays short. Packed changes cannot be rolled back.
    pub(crate) fn pack_full_parts(&mut self, history: impl Fn(TableId) -> History) {
        if self.changes.len() >= PART_CHANGES {
            self.sort(history);
        }
    }

    /// The row before the first change of this key, among the first `searched` changes of its protocol.
    pub(crate) fn replaced_row(&self, table: TableId, key: &[u8], searched: usize) -> Option<&Row> {
        let portion = self.sorted.iter().find(|portion| portion.table.group() == table.group());
        if let Some(part) = portion.and_then(|portion| portion.parts.first()) {
            return part.unpack().replaced_row(table, key, searched);
        }
        let unsorted = self.changes.iter().filter(|change| change.table.group() == table.group());
        let mut changes = portion.into_iter().flat_map(|portion| &portion.rest).chain(unsorted).take(searched);
        changes.find(|change| change.table == table && *change.key == *key)?.before.as_ref()
    }

    /// Gives `take` the changes of each protocol that has some.
    pub(crate) fn split(mut self, history: impl Fn(TableId) -> History, mut take: impl FnMut(ProtocolChanges)) {
        // Nearly every revision is small and of one protocol, and needs no sorting.
        if let Some(&Change { table, .. }) = self.changes.first()
            && self.sorted.is_empty()
            && self.changes.len() < PART_CHANGES
            && self.changes.iter().all(|change| change.table.group() == table.group())
        {
            let weight = self.changes.iter().map(|change| change.weight(history(change.table))).sum();
            let has_kept_deletion = self.changes.iter().any(|change| change.is_kept_deletion(history(change.table)));
            return take(ProtocolChanges { table, parts: Vec::new(), rest: self.changes, weight, has_kept_deletion });
        }
        self.sort(history);
        self.sorted.into_iter().for_each(take);
    }

    fn sort(&mut self, history: impl Fn(TableId) -> History) {
        for change in self.changes.drain(..) {
            let table = change.table;
            let found = self.sorted.iter().position(|portion| portion.table.group() == table.group());
            let index = found.unwrap_or_else(|| {
                self.sorted.push(ProtocolChanges {
                    table,
                    parts: Vec::new(),
                    rest: Vec::new(),
                    weight: 0,
                    has_kept_deletion: false,
                });
                self.sorted.len() - 1
            });
            let portion = &mut self.sorted[index];
            portion.weight += change.weight(history(table));
            portion.has_kept_deletion |= change.is_kept_deletion(history(table));
            portion.rest.push(change);
            if portion.rest.len() == PART_CHANGES {
                portion.parts.push(Packed::new(std::mem::take(&mut portion.rest)));
            }
        }
    }
}
