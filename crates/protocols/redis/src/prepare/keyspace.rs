//! Reads and writes of keys for one request, within its limits.
//!
//! **Invariant.** Each key has one row in its order of `SCAN`. A key has a deadline exactly if it has a lease, and no other key has that lease.

use std::cell::Cell;
use std::collections::BTreeSet;

use state::{LeaseClock, LeaseId, Row, Savepoint, State, Transaction, Work};

use super::limits::PACKED_ELEMENTS;
use super::load_rules::FENCING_TOKENS;
use super::{Limits, Outcome, Refusal};
use crate::tables::{ABSOLUTE_DEADLINES_VERSION, BYTES_PER_WORK, Data, Database, Entry, PROTOCOL, Spread};

/// Elements that can be compared in the time of reading a row.
const COMPARED_PER_WORK: usize = 64;
/// Elements that can be decoded in that time. The state counts their bytes.
const DECODED_PER_WORK: usize = 32;
/// A value stays in one row up to these bytes or these elements. A change of it then costs about as much as one of a spread value.
const SMALL_BYTES: usize = 1 << 10;
const SMALL_ELEMENTS: usize = 8;
/// The most work of writing the rows of one element, without its bytes.
const SPREAD_WORK: usize = 8;

/// The elements of a hash, list or sorted set. A missing key has none.
pub(super) enum Elements<T> {
    /// In the key's row.
    Packed(Vec<T>),
    /// A change writes the element's rows at once. So only a limit, which rolls back, may keep the command from [`Writer::put`].
    Spread(Spread),
}

impl<T> Elements<T> {
    pub(super) fn len(&self) -> usize {
        match self {
            Elements::Packed(elements) => elements.len(),
            Elements::Spread(spread) => spread.elements,
        }
    }

    pub(super) fn into_data<'a>(self, packed: fn(Vec<T>) -> Data<'a>) -> Data<'a> {
        match self {
            Elements::Packed(elements) => packed(elements),
            Elements::Spread(spread) => Data::Spread(spread),
        }
    }
}

/// The way in which a request notices an overdue key.
#[derive(Clone, Copy)]
pub(super) enum Clock<'a> {
    /// The leader ends the key, and runs the request again. It has no deadlines for a request in the background.
    Leader(Option<&'a dyn LeaseClock>),
    /// The clock of another member ends no key. It only gives a reason to ask the leader.
    Member { now_unix_milliseconds: u64, needs_leader: &'a Cell<bool> },
}

/// A state, and the work that a request has left.
#[derive(Clone, Copy)]
pub(super) struct Reader<'a> {
    pub(super) state: &'a State,
    pub(super) limits: &'a Limits,
    pub(super) database: Database,
    clock: Clock<'a>,
    began: Work,
    exempt_work: u64,
}

impl<'a> Reader<'a> {
    pub(super) fn new(state: &'a State, limits: &'a Limits, database: Database, clock: Clock<'a>) -> Reader<'a> {
        Reader { state, limits, database, clock, began: Work::so_far(), exempt_work: 0 }
    }

    pub(super) fn work_left(&self) -> usize {
        let work = Work::since(self.began);
        if work.bytes_written > self.limits.written_bytes() {
            return 0;
        }
        let used = usize::try_from(work.cost().saturating_sub(self.exempt_work)).unwrap_or(usize::MAX);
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
        Ok(self.database.get(self.state, key).inspect(|row| self.check_deadline(row)).cloned())
    }

    /// Reports a key that the request depends on, in case it is overdue.
    pub(super) fn check_deadline(&self, row: &Row) {
        let Some(deadline) = Entry::deadline_of(row) else { return };
        match self.clock {
            Clock::Leader(Some(clock)) => {
                clock.remaining_milliseconds(self.state, row.lease());
            }
            Clock::Member { now_unix_milliseconds, needs_leader } if deadline <= now_unix_milliseconds => {
                needs_leader.set(true);
            }
            Clock::Leader(None) | Clock::Member { .. } => {}
        }
    }

    pub(super) fn data<'r>(&self, row: Option<&'r Row>) -> Outcome<Option<Data<'r>>> {
        let data = row.map(|row| Entry::of(row).data);
        let packed = data.as_ref().filter(|data| !matches!(data, Data::Spread(_)));
        self.spend(packed.map_or(0, Data::elements) / DECODED_PER_WORK)?;
        Ok(data)
    }
}

/// The TTL of a key after a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ttl {
    /// The lease goes on, if the key has one.
    Keep,
    None,
    /// A lease from now until this time. A time that has come deletes the key.
    Until(Deadline),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Deadline {
    pub(super) unix_milliseconds: u64,
    /// The client named this time, and no duration.
    pub(super) is_absolute: bool,
}

impl Deadline {
    fn of(row: &Row) -> Option<Deadline> {
        Some(Deadline { unix_milliseconds: Entry::deadline_of(row)?, is_absolute: Entry::is_absolute(row) })
    }
}

/// The leader's transaction, and the work that a request has left.
pub(super) struct Writer<'a, 'state> {
    pub(super) transaction: &'a mut Transaction<'state>,
    pub(super) limits: &'a Limits,
    pub(super) database: Database,
    began: Work,
    /// The part of the work so far that `redis.max_work` does not limit. The leader counts it like any other.
    pub(super) exempt_work: u64,
    /// The first command or part of Lua that a script has missed.
    pub(super) unsupported: Option<&'static str>,
    random: u64,
    /// The leases that this request has granted. The leader's deadlines lack these grants.
    granted: BTreeSet<LeaseId>,
    /// The state before the first write, if the request may need a rollback.
    savepoint: Option<Savepoint>,
}

impl<'a, 'state> Writer<'a, 'state> {
    pub(super) fn new(transaction: &'a mut Transaction<'state>, limits: &'a Limits, random: u64) -> Self {
        Writer {
            transaction,
            limits,
            database: Database::FIRST,
            began: Work::so_far(),
            exempt_work: 0,
            unsupported: None,
            random,
            granted: BTreeSet::new(),
            savepoint: None,
        }
    }

    /// Makes a rollback possible. A request calls this before its first write, unless it checks no limit after that write.
    pub(super) fn save(&mut self) {
        if !self.is_saved() {
            self.savepoint = Some(self.transaction.savepoint());
        }
    }

    pub(super) fn is_saved(&self) -> bool {
        self.savepoint.is_some()
    }

    /// Undoes all writes since the first call of [`Writer::save`].
    pub(super) fn roll_back(&mut self) {
        if let Some(savepoint) = &self.savepoint {
            self.transaction.rollback(savepoint);
        }
    }

    /// Sees the writes so far.
    pub(super) fn reader(&self) -> Reader<'_> {
        Reader {
            state: self.transaction.state(),
            limits: self.limits,
            database: self.database,
            clock: Clock::Leader(self.transaction.lease_clock()),
            began: self.began,
            exempt_work: self.exempt_work,
        }
    }

    /// The leader's Unix time in milliseconds. It stands still during a request.
    pub(super) fn now(&self) -> u64 {
        self.transaction.time_milliseconds()
    }

    /// The answer of `PTTL`, with the time that outages and the grace have added. `None` without a TTL.
    pub(super) fn remaining_milliseconds(&self, row: &Row) -> Option<u64> {
        let state = self.transaction.state();
        if let Some(clock) = self.transaction.lease_clock()
            && row.lease() != LeaseId::NONE
            && !self.granted.contains(&row.lease())
            && let Some(remaining) = clock.remaining_milliseconds(state, row.lease())
        {
            return Some(remaining);
        }
        Entry::header_of(row).remaining_milliseconds(state, self.now())
    }

    /// Replaces the row `before`. An empty hash, list or sorted set deletes the key.
    /// A string passes all limits before the first write, so `SET` needs no savepoint.
    pub(super) fn put(&mut self, key: &[u8], before: Option<&Row>, data: &Data<'_>, ttl: Ttl) -> Outcome<()> {
        if data.elements() == 0 || matches!(ttl, Ttl::Until(deadline) if deadline.unix_milliseconds <= self.now()) {
            self.delete(key, before);
            return Ok(());
        }

        // After a limit was lowered, or at the quota, a holder can still renew and release its lock.
        let grows = before.is_none_or(|row| data.bytes() > Entry::bytes_of(row));
        let spread = if grows { self.make_room(key, data)?.map(Data::Spread) } else { None };

        let is_spread = matches!(data, Data::Spread(_));
        if !is_spread {
            self.delete_elements(before);
        }
        if before.is_none() {
            self.add_name(key)?;
        }

        let old_lease = before.map_or(LeaseId::NONE, Row::lease);
        let (lease, deadline) = match ttl {
            Ttl::Keep => (old_lease, before.and_then(Deadline::of)),
            Ttl::None => (LeaseId::NONE, None),
            Ttl::Until(deadline) => {
                let lease = if old_lease == LeaseId::NONE { self.unused_lease() } else { old_lease };
                let ttl_milliseconds = deadline.unix_milliseconds - self.now();
                self.transaction.grant(lease, ttl_milliseconds, PROTOCOL.0);
                self.granted.insert(lease);
                (lease, Some(deadline))
            }
        };

        let mut value = spread.as_ref().unwrap_or(data).encode(deadline.map(|deadline| deadline.unix_milliseconds));
        if deadline.is_some_and(|deadline| deadline.is_absolute)
            && self.transaction.peer_protocol() >= ABSOLUTE_DEADLINES_VERSION
        {
            Entry::mark_absolute(&mut value);
        }

        // A script that changes the score of each member leaves one change in the history.
        let is_repeated = is_spread
            && before.is_some_and(|row| row.value() == value && row.modified() == self.transaction.revision());
        if !is_repeated {
            self.transaction.put(self.database.keys(), &self.database.row_key(key), &value, lease);
        }

        if old_lease != lease && old_lease != LeaseId::NONE {
            self.transaction.revoke(old_lease);
        }
        Ok(())
    }

    fn add_name(&mut self, key: &[u8]) -> Outcome<()> {
        self.limits.check_name("key", key)?;
        self.transaction.put(self.database.scan_order(), &self.database.scan_key(key), &[], LeaseId::NONE);
        Ok(())
    }

    /// Moves a row to another key, and replaces that key. The lease and the rows of elements go with it.
    pub(super) fn rename(&mut self, key: &[u8], row: &Row, new_key: &[u8]) -> Outcome<()> {
        if new_key.starts_with(FENCING_TOKENS) && Entry::spread_of(row).is_some() {
            return Err(Refusal::error("ERR a large hash, list or sorted set cannot have the name of a fencing token"));
        }
        let replaced = self.reader().row(new_key)?;
        self.delete(new_key, replaced.as_ref());
        self.add_name(new_key)?;
        remove(self.transaction, self.database, key, LeaseId::NONE);
        self.transaction.put(self.database.keys(), &self.database.row_key(new_key), row.value(), row.lease());
        Ok(())
    }

    /// Checks the limits of a value that has grown, and spreads it if that is due.
    fn make_room(&mut self, key: &[u8], data: &Data<'_>) -> Outcome<Option<Spread>> {
        let elements = data.elements();
        let bytes = data.bytes();
        let is_spread = matches!(data, Data::Spread(_));
        // A load keeps a token's row, but would not keep the rows of elements.
        let may_spread = !key.starts_with(FENCING_TOKENS);
        self.limits.check_value(data.type_name(), bytes)?;
        self.limits.check_elements(data.type_name(), elements, is_spread || may_spread)?;
        if is_spread || !may_spread || elements <= SMALL_ELEMENTS {
            return Ok(None);
        }
        // A request that changes very many values leaves some of them to later requests.
        let has_time = self.reader().work_left() > self.limits.max_work / 2 + elements * SPREAD_WORK;
        let is_due = elements > PACKED_ELEMENTS || (bytes > SMALL_BYTES && has_time);
        Ok(if is_due { Spread::create(self.transaction, data) } else { None })
    }

    /// A request can delete as many large keys as small ones.
    fn delete_elements(&mut self, before: Option<&Row>) {
        if let Some(spread) = before.and_then(Entry::spread_of) {
            self.exempt_work += Work::of(|| spread.delete(self.transaction)).1.cost();
        }
    }

    /// Deletes the row `before`, and says whether there was one.
    pub(super) fn delete(&mut self, key: &[u8], before: Option<&Row>) -> bool {
        self.delete_elements(before);
        if let Some(row) = before {
            remove(self.transaction, self.database, key, row.lease());
        }
        before.is_some()
    }

    /// Each lease of a request starts its search elsewhere. From one start, a script with many keys would pass all earlier leases.
    fn unused_lease(&mut self) -> LeaseId {
        self.random = self.random.wrapping_add(0x9e37_79b9_7f4a_7c15);
        self.transaction.state().unused_lease(self.random)
    }
}

/// Deletes a key with its lease. The caller deletes the elements of a spread value.
pub(super) fn remove(transaction: &mut Transaction<'_>, database: Database, key: &[u8], lease: LeaseId) {
    transaction.delete(database.keys(), &database.row_key(key));
    transaction.delete(database.scan_order(), &database.scan_key(key));
    if lease != LeaseId::NONE {
        transaction.revoke(lease);
    }
}
