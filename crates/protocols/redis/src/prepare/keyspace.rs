//! Reads and writes of keys for one request, within its limits. Knows no command.
//!
//! **Invariant.** Each key has one row in `SCAN_ORDER`. A key has a deadline exactly if it has a lease, and no other key has that lease.

use state::{LeaseId, Row, State, Transaction, Work};

use super::{Limits, Outcome};
use crate::tables::{Data, Entry, KEYS, PROTOCOL, SCAN_ORDER, scan_key};

/// Elements that can be compared in the time of reading a row.
const COMPARED_PER_WORK: usize = 64;
/// Elements that can be decoded in that time. The state counts their bytes.
const DECODED_PER_WORK: usize = 32;
/// Bytes that can be compared in that time.
pub(super) const BYTES_PER_WORK: usize = 256;

/// A state, and the work that a request has left.
#[derive(Clone, Copy)]
pub(super) struct Reader<'a> {
    pub(super) state: &'a State,
    pub(super) limits: &'a Limits,
    began: Work,
}

impl<'a> Reader<'a> {
    pub(super) fn new(state: &'a State, limits: &'a Limits) -> Reader<'a> {
        Reader { state, limits, began: Work::so_far() }
    }

    pub(super) fn work_left(&self) -> usize {
        let used = usize::try_from(Work::since(self.began).cost()).unwrap_or(usize::MAX);
        self.limits.max_work.saturating_sub(used)
    }

    /// Counts work before it is done. The state counts rows by itself.
    pub(super) fn spend(&self, work: usize) -> Outcome<()> {
        if work >= self.work_left() {
            return Err(self.limits.too_much_work());
        }
        Work::add(work as u64);
        Ok(())
    }

    /// Counts a search for `wanted` among this many elements.
    pub(super) fn spend_on_search(&self, elements: usize, wanted: &[u8]) -> Outcome<()> {
        // Only elements of the same length are compared byte by byte, and all of them fit into one value.
        let bytes = elements.saturating_mul(wanted.len()).min(self.limits.max_value_bytes);
        self.spend(1 + elements / COMPARED_PER_WORK + bytes / (4 * BYTES_PER_WORK))
    }

    /// A key's row. It shares the state's memory and does not borrow the state, so a command can write while it holds the row.
    pub(super) fn row(&self, key: &[u8]) -> Outcome<Option<Row>> {
        self.spend(0)?;
        Ok(self.state.get(KEYS, key).cloned())
    }

    pub(super) fn data<'r>(&self, row: Option<&'r Row>) -> Outcome<Option<Data<'r>>> {
        let data = row.map(|row| Entry::of(row).data);
        self.spend(data.as_ref().map_or(0, Data::elements) / DECODED_PER_WORK)?;
        Ok(data)
    }
}

/// The TTL of a key after a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ttl {
    /// The lease goes on, if the key has one.
    Keep,
    None,
    /// A lease from now until this Unix time in milliseconds. A time that has come deletes the key.
    Until(u64),
}

/// The leader's transaction, and the work that a request has left.
pub(super) struct Writer<'a, 'state> {
    pub(super) transaction: &'a mut Transaction<'state>,
    pub(super) limits: &'a Limits,
    began: Work,
    random: u64,
}

impl<'a, 'state> Writer<'a, 'state> {
    pub(super) fn new(transaction: &'a mut Transaction<'state>, limits: &'a Limits, random: u64) -> Self {
        Writer { transaction, limits, began: Work::so_far(), random }
    }

    /// Sees the writes so far.
    pub(super) fn reader(&self) -> Reader<'_> {
        Reader { state: self.transaction.state(), limits: self.limits, began: self.began }
    }

    /// The leader's Unix time in milliseconds. It stands still during a request.
    pub(super) fn now(&self) -> u64 {
        self.transaction.time_milliseconds()
    }

    /// Replaces the row `before`. An empty hash, list or sorted set deletes the key.
    pub(super) fn put(&mut self, key: &[u8], before: Option<&Row>, data: &Data<'_>, ttl: Ttl) -> Outcome<()> {
        if data.elements() == 0 || matches!(ttl, Ttl::Until(deadline) if deadline <= self.now()) {
            self.delete(key, before);
            return Ok(());
        }
        // After a limit was lowered, a holder can still renew and release its lock.
        if before.is_none_or(|row| Entry::HEADER_BYTES + data.bytes() > row.value().len()) {
            self.limits.check_value(data.type_name(), data.bytes())?;
            self.limits.check_elements(data.type_name(), data.elements())?;
        }
        if before.is_none() {
            self.limits.check_name("key", key)?;
            self.transaction.put(SCAN_ORDER, &scan_key(key), &[], LeaseId::NONE);
        }
        let old_lease = before.map_or(LeaseId::NONE, Row::lease);
        let (lease, deadline) = match ttl {
            Ttl::Keep => (old_lease, before.and_then(|row| Entry::header_of(row).deadline_unix_milliseconds)),
            Ttl::None => (LeaseId::NONE, None),
            Ttl::Until(deadline) => {
                let lease = if old_lease == LeaseId::NONE { self.unused_lease() } else { old_lease };
                let ttl_milliseconds = deadline - self.now();
                self.transaction.grant(lease, ttl_milliseconds, PROTOCOL.0);
                (lease, Some(deadline))
            }
        };
        self.transaction.put(KEYS, key, &data.encode(deadline), lease);
        if old_lease != lease && old_lease != LeaseId::NONE {
            self.transaction.revoke(old_lease);
        }
        Ok(())
    }

    /// Deletes the row `before`, and says whether there was one.
    pub(super) fn delete(&mut self, key: &[u8], before: Option<&Row>) -> bool {
        if let Some(row) = before {
            remove(self.transaction, key, row.lease());
        }
        before.is_some()
    }

    /// Each lease of a request starts its search elsewhere. From one start, a script with many keys would pass all earlier leases.
    fn unused_lease(&mut self) -> LeaseId {
        self.random = self.random.wrapping_add(0x9e37_79b9_7f4a_7c15);
        self.transaction.state().unused_lease(self.random)
    }
}

/// Deletes a key with its lease.
pub(super) fn remove(transaction: &mut Transaction<'_>, key: &[u8], lease: LeaseId) {
    transaction.delete(KEYS, key);
    transaction.delete(SCAN_ORDER, &scan_key(key));
    if lease != LeaseId::NONE {
        transaction.revoke(lease);
    }
}
