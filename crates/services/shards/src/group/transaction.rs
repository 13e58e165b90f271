//! Keys that go into a group, and transactions that come out.

use std::collections::BTreeSet;

/// A key as a range or a watch gives it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyValue<'a> {
    /// The whole key, with the group's prefix.
    pub key: &'a [u8],
    /// The value.
    pub value: &'a [u8],
    /// The revision that created the key.
    pub create_revision: u64,
    /// The revision of its last change.
    pub mod_revision: u64,
    /// Whether the key ends with a lease.
    pub has_lease: bool,
}

/// Writes that take place together, and only if all compares hold. No key is written twice, and none has a lease.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Transaction {
    /// The premises.
    pub compares: Vec<Compare>,
    /// Keys with their new values.
    pub puts: Vec<(String, String)>,
    /// Single keys to delete.
    pub deletes: Vec<String>,
}

/// A premise of a transaction. The revisions of a missing key are 0.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Compare {
    /// The key has not changed.
    ModRevision {
        /// The whole key.
        key: String,
        /// The key's `mod_revision` must equal it.
        revision: u64,
    },
    /// The key has not been created or deleted.
    CreateRevision {
        /// The whole key.
        key: String,
        /// The key's `create_revision` must equal it.
        revision: u64,
    },
}

/// The end of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The writes took place.
    Committed {
        /// The revision of the writes.
        revision: u64,
    },
    /// A compare failed, and nothing was written.
    Conflict,
    /// Any error. The transaction may still commit later, which its compares make safe.
    Unknown,
}

impl Transaction {
    /// The bytes of all keys and values.
    pub fn bytes(&self) -> usize {
        let compares = self.compares.iter().map(|compare| match compare {
            Compare::ModRevision { key, .. } | Compare::CreateRevision { key, .. } => key.len(),
        });
        let puts = self.puts.iter().map(|(key, value)| key.len() + value.len());
        compares.chain(puts).chain(self.deletes.iter().map(String::len)).sum()
    }
}

/// The transactions of several shards, joined into one of bounded size.
pub(super) struct Batch {
    /// Shards share the compares of their workers.
    compares: BTreeSet<Compare>,
    writes: Transaction,
    bytes: usize,
    most_operations: usize,
    most_bytes: usize,
}

impl Batch {
    pub(super) fn new(premise: Compare, most_operations: usize, most_bytes: usize) -> Batch {
        let first = Transaction { compares: vec![premise], ..Transaction::default() };
        let bytes = first.bytes();
        let compares = first.compares.into_iter().collect();
        Batch { compares, writes: Transaction::default(), bytes, most_operations, most_bytes }
    }

    /// Adds all of `part` or nothing. The first part always fits, because a shard's change cannot be split.
    pub(super) fn add(&mut self, mut part: Transaction) -> bool {
        part.compares.retain(|compare| !self.compares.contains(compare));
        let writes = self.writes.puts.len() + self.writes.deletes.len();
        let operations = (writes + part.puts.len() + part.deletes.len()).max(self.compares.len() + part.compares.len());
        let bytes = self.bytes + part.bytes();
        if writes > 0 && (operations > self.most_operations || bytes > self.most_bytes) {
            return false;
        }
        self.bytes = bytes;
        self.compares.extend(part.compares);
        self.writes.puts.extend(part.puts);
        self.writes.deletes.extend(part.deletes);
        true
    }

    pub(super) fn finish(self) -> Transaction {
        Transaction { compares: self.compares.into_iter().collect(), ..self.writes }
    }
}
