//! Decision tables: two bounded queues of opaque records for each protocol, which explain its decisions to operators.
//!
//! The state adds one such table to each protocol's [group of tables](TableId::group). So a record never conflicts with
//! the [branch](crate::Branch) of another protocol, and never evicts another protocol's records. The table is
//! unversioned, and [`State::bytes`] leaves it out: a record raises no revision, reaches no watcher and counts for no
//! quota.
//!
//! ```text
//! key   byte queue: 0 notable, 1 routine; u64 sequence number, big-endian, which both queues share
//! ```

use std::iter;
use std::ops::Bound;

use crate::key::Key;
use crate::lease::LeaseId;
use crate::state::State;
use crate::table::TableId;
use crate::transaction::Transaction;

/// The records that each queue keeps, unless [`Transaction::keep_decisions`] sets another number.
pub const DEFAULT_DECISION_RECORDS: usize = 10_000;

/// The most records that one append evicts. More than one, so that a queue shrinks to a lowered limit.
const EVICTED_PER_APPEND: usize = 4;

/// The queue of a record. A record evicts only records of its own queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DecisionQueue {
    /// Decisions after failures, which people look for later.
    Notable = 0,
    /// Decisions that clients ask for in normal operation.
    Routine = 1,
}

const QUEUES: [DecisionQueue; 2] = [DecisionQueue::Notable, DecisionQueue::Routine];

impl State {
    /// The records of a table's protocol, the newest first.
    ///
    /// # Panics
    /// If the protocol declared no table.
    pub fn decisions(&self, table: TableId) -> impl Iterator<Item = (DecisionQueue, &[u8])> {
        let [mut notable, mut routine] = QUEUES.map(|queue| self.queue(table.decision_table(), queue).peekable());
        iter::from_fn(move || {
            if notable.peek().map(|(sequence, _)| *sequence) > routine.peek().map(|(sequence, _)| *sequence) {
                notable.next().map(|(_, record)| (DecisionQueue::Notable, record))
            } else {
                routine.next().map(|(_, record)| (DecisionQueue::Routine, record))
            }
        })
    }

    /// Bytes of all decision tables.
    pub fn decision_bytes(&self) -> u64 {
        self.tables().iter().filter(|table| table.id.is_decision_table()).map(|table| table.bytes).sum()
    }

    /// The sequence numbers and records of one queue, the newest first.
    fn queue(&self, table: TableId, queue: DecisionQueue) -> impl Iterator<Item = (u64, &[u8])> {
        let mut rows = self.prefix(table, &[queue as u8]);
        iter::from_fn(move || {
            let (key, row) = rows.next_back()?;
            Some((u64::from_be_bytes(*key.last_chunk()?), row.value()))
        })
    }
}

impl Transaction<'_> {
    /// Appends a record for a table's protocol, and evicts the oldest ones beyond the limit.
    ///
    /// # Panics
    /// If the protocol declared no table.
    pub fn append_decision(&mut self, table: TableId, queue: DecisionQueue, record: &[u8]) {
        let table = table.decision_table();
        let prefix = [queue as u8];
        let newest = QUEUES.iter().filter_map(|queue| self.state().queue(table, *queue).next());
        let sequence = newest.map(|(sequence, _)| sequence.saturating_add(1)).max().unwrap_or(0);
        let mut key = [queue as u8; 9];
        key[1..].copy_from_slice(&sequence.to_be_bytes());
        self.put(table, &key, record, LeaseId::NONE);
        let records = self.state().count(table, Bound::Included(&prefix), Bound::Included(&key));
        for _ in 0..records.saturating_sub(self.decision_records).min(EVICTED_PER_APPEND) {
            let oldest = self.state().prefix(table, &prefix).next().map(|(key, _)| Key::from(key));
            self.delete(table, &oldest.expect("the queue has more records than its limit"));
        }
    }

    /// Sets the number of records that each queue keeps.
    pub fn keep_decisions(&mut self, records: usize) {
        self.decision_records = records;
    }
}
