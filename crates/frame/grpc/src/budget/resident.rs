//! Memory that stays while a client keeps something open.
//!
//! The more a connection holds, the earlier it is refused. So one that leaks streams cannot lock out the others. A connection that is
//! refused new streams still has some room for short calls.

use std::sync::{Arc, PoisonError};

use node::Charge;
use tonic::Status;

use super::{Account, Budget};

/// Bytes of each connection that are not charged, so that its first calls are never refused.
const FREE_BYTES: usize = 24 * 1024;

/// The unit in which the rest is charged.
const UNIT_BYTES: usize = 8 * 1024;

/// A connection with at most this holds little.
const LITTLE_BYTES: usize = 1024 * 1024;

/// A connection grows only while all together stay within so many 32nds of the budget: for work that can do with less, if it is large,
/// if it is modest, if it holds little or makes a short call, and for the buffers of its socket.
const SPARE_PARTS: usize = 4;
const LARGE_PARTS: usize = 8;
const MODEST_PARTS: usize = 12;
const LITTLE_PARTS: usize = 13;
const BUFFER_PARTS: usize = 14;

impl Budget {
    /// The most that a modest connection holds. Two of them do not fill the room between `LARGE_PARTS` and `MODEST_PARTS`.
    fn modest_bytes(&self) -> usize {
        self.limit / 128 * 7
    }

    /// What a connection may hold in short calls beyond its limit.
    fn short_call_bytes(&self) -> usize {
        self.limit / 256
    }

    /// The 32nds of the budget within which a connection may grow to `own` bytes.
    fn parts(&self, own: usize) -> usize {
        if own <= LITTLE_BYTES {
            LITTLE_PARTS
        } else if own <= self.modest_bytes() {
            MODEST_PARTS
        } else {
            LARGE_PARTS
        }
    }

    fn resident_bytes(&self) -> usize {
        self.resident.lock().unwrap_or_else(PoisonError::into_inner).as_ref().map_or(0, Charge::bytes)
    }

    /// How many of these connections have hardly any room for further streams. It reads none of them while all have room.
    pub fn count_near_limit(&self, accounts: impl Iterator<Item = Arc<Account>>) -> usize {
        let margin = self.short_call_bytes();
        let exceeds = {
            let total = self.resident_bytes() + margin;
            move |parts: usize| total > self.limit / 32 * parts
        };
        if !exceeds(LARGE_PARTS) {
            return 0;
        }
        let held = accounts.map(|account| account.resident_bytes());
        held.filter(|own| *own > FREE_BYTES && exceeds(self.parts(own + margin))).count()
    }
}

/// Bytes of a connection's resident memory. They are released when this value is dropped.
pub struct Resident {
    account: Arc<Account>,
    bytes: usize,
    /// Those of them that it got only as room for short calls.
    overdraft: usize,
}

impl Resident {
    /// It holds nothing yet.
    pub fn new(account: &Arc<Account>) -> Resident {
        Resident { account: Arc::clone(account), bytes: 0, overdraft: 0 }
    }

    /// The bytes that it holds.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Holds `bytes` from now on.
    ///
    /// # Errors
    /// The protocol's status, if they are more than before and there is no room.
    pub fn try_resize(&mut self, bytes: usize) -> Result<(), Status> {
        if self.change(bytes, Budget::parts) {
            return Ok(());
        }
        Err(self.account.refuse())
    }

    /// Holds `bytes` for the calls of a connection, if need be in its room for short calls.
    pub(crate) fn try_calls(&mut self, bytes: usize) -> bool {
        let overdraft = (self.overdraft + bytes).saturating_sub(self.bytes);
        if bytes <= self.bytes {
            self.resize(bytes);
        } else if self.change(bytes, Budget::parts) {
            self.overdraft = 0;
            return true;
        } else if overdraft > self.account.budget.short_call_bytes() || !self.change(bytes, |_, _| LITTLE_PARTS) {
            return false;
        }
        self.overdraft = overdraft;
        true
    }

    /// The same for a new call that may stay for ever. It gets nothing of the room for short calls.
    pub(crate) fn try_stream(&mut self, bytes: usize) -> bool {
        // Only growth is checked against the limit.
        let least = if self.is_overdrawn() { self.bytes + UNIT_BYTES } else { 0 };
        let fits = self.change(bytes.max(least), Budget::parts);
        if fits {
            self.overdraft = 0;
        }
        fits
    }

    /// Whether it uses the room for short calls.
    pub(crate) fn is_overdrawn(&self) -> bool {
        self.overdraft > 0
    }

    /// Holds `bytes` if they are more than before.
    ///
    /// # Errors
    /// As [`Resident::try_resize`].
    pub fn try_grow(&mut self, bytes: usize) -> Result<(), Status> {
        self.try_resize(bytes.max(self.bytes))
    }

    /// The same for work that can do with less. It gets only memory that is far from the limit.
    pub fn try_spare(&mut self, bytes: usize) -> bool {
        self.change(bytes, |_, _| SPARE_PARTS)
    }

    /// The same for the buffers of a socket, which a connection needs even to refuse a call.
    pub(crate) fn try_buffers(&mut self, bytes: usize) -> bool {
        self.change(bytes, |_, _| BUFFER_PARTS)
    }

    /// Holds `bytes` from now on, even beyond the limit.
    pub fn resize(&mut self, bytes: usize) {
        self.change(bytes, |_, _| usize::MAX);
    }

    /// `parts` says how many 32nds of the budget all connections may hold, by what this one would hold.
    fn change(&mut self, bytes: usize, parts: impl FnOnce(&Budget, usize) -> usize) -> bool {
        if bytes == self.bytes {
            return true;
        }

        let charged = |own: usize| own.saturating_sub(FREE_BYTES).next_multiple_of(UNIT_BYTES);
        let mut own = self.account.resident.lock().unwrap_or_else(PoisonError::into_inner);
        let wanted = *own - self.bytes + bytes;
        let before = charged(*own);
        let after = charged(wanted);

        if before != after {
            let budget: &Budget = &self.account.budget;
            let mut all = budget.resident.lock().unwrap_or_else(PoisonError::into_inner);
            let held = all.as_ref().map_or(0, Charge::bytes);
            let total = held - before + after;
            let parts = parts(budget, wanted);
            // A connection without buffers would close, so those do not depend on other protocols.
            let fits = || {
                total <= (budget.limit / 32).saturating_mul(parts)
                    && (parts >= BUFFER_PARTS || budget.memory.has_room_to_keep(held, total))
            };
            if after > before && !fits() {
                return false;
            }

            match &mut *all {
                Some(_) if total == 0 => *all = None,
                Some(charge) => charge.resize(total),
                None => *all = Some(budget.charge(total)),
            }
        }

        *own = wanted;
        self.bytes = bytes;
        true
    }
}

impl Drop for Resident {
    fn drop(&mut self) {
        self.resize(0);
    }
}

#[cfg(test)]
mod tests {
    use node::Memory;

    use super::*;
    use crate::budget::tests::{CLIENT, PROTOCOL, budget};

    #[test]
    fn thousands_of_connections_may_hold_a_little_more_than_is_free() {
        const LIMIT: usize = 192 << 20;
        let memory = Memory::new(LIMIT);
        let budget = budget(&memory, LIMIT);
        let mut all: Vec<_> =
            (0..9000).map(|_| Resident::new(&budget.account(memory.share(PROTOCOL), CLIENT))).collect();
        assert!(all.iter_mut().all(|resident| resident.try_resize(FREE_BYTES + 1024).is_ok()));
    }

    const STREAM_BYTES: usize = 9 * 1024;

    /// Opens streams until one is refused, and returns their number.
    fn leak(resident: &mut Resident) -> usize {
        while resident.try_stream(resident.bytes() + STREAM_BYTES) {}
        resident.bytes() / STREAM_BYTES
    }

    #[test]
    fn a_connection_with_a_thousand_streams_opens_more_beside_three_that_leak() {
        const LIMIT: usize = 192 << 20;
        let memory = Memory::new(LIMIT);
        let budget = budget(&memory, LIMIT);
        let accounts = [(); 4].map(|()| budget.account(memory.share(PROTOCOL), CLIENT));
        let [mut modest, mut leaking @ ..] = accounts.each_ref().map(Resident::new);
        assert!(leak(&mut leaking[0]) > 5400, "alone, it has a quarter of the budget");
        leaking[0].resize(0);
        modest.try_resize(1000 * STREAM_BYTES).unwrap();
        assert_eq!(budget.count_near_limit(accounts.iter().cloned()), 0);
        assert!(leaking.each_mut().map(leak).iter().all(|streams| *streams > 1000));
        assert_eq!(budget.count_near_limit(accounts.iter().cloned()), 3);
        modest.try_resize(1100 * STREAM_BYTES).unwrap();
    }

    #[test]
    fn a_connection_at_its_limit_has_bounded_room_for_short_calls_and_none_for_streams() {
        const LIMIT: usize = 192 << 20;
        let memory = Memory::new(LIMIT);
        let budget = budget(&memory, LIMIT);
        let mut resident = Resident::new(&budget.account(memory.share(PROTOCOL), CLIENT));
        leak(&mut resident);
        let full = resident.bytes();
        for _ in 0..3 {
            assert!(resident.try_calls(full + LIMIT / 256));
            assert!(!resident.try_calls(full + LIMIT / 256 + 2 * UNIT_BYTES));
            assert!(!resident.try_stream(resident.bytes()));
            assert!(resident.try_calls(full) && !resident.is_overdrawn());
        }
    }

    #[test]
    fn a_greedy_connection_leaves_room_for_modest_ones_and_for_reservations() {
        const LIMIT: usize = 64 << 20;
        let memory = Memory::new(LIMIT);
        let budget = budget(&memory, LIMIT);
        let accounts = [(); 3].map(|()| budget.account(memory.share(PROTOCOL), CLIENT));
        let [mut greedy, mut second, mut modest] = accounts.each_ref().map(Resident::new);
        greedy.try_resize(LIMIT / 4).unwrap();
        assert!(greedy.try_resize(LIMIT / 4 + LITTLE_BYTES).is_err() && second.try_resize(LIMIT / 16).is_err());
        assert!(!modest.try_spare(LITTLE_BYTES));
        assert_eq!(budget.refusals(), 2, "work that can do with less is not refused");
        modest.try_resize(LITTLE_BYTES).unwrap();
        assert!(accounts[0].try_reserve(LIMIT).is_some(), "the largest reservation needs no more than half a share");
        drop((greedy, modest));
        assert_eq!(memory.uses()[&PROTOCOL].bytes, 0);
    }

    #[test]
    fn a_strict_budget_bounds_the_streams_of_all_protocols_together() {
        const LIMIT: usize = 24 << 20;
        for is_strict in [false, true] {
            let memory = Memory::for_protocols(LIMIT, 3, is_strict);
            let mut all = Vec::new();
            for budget in [(); 3].map(|()| budget(&memory, LIMIT)) {
                all.extend((0..16).map(|_| Resident::new(&budget.account(memory.share(PROTOCOL), CLIENT))));
            }
            let streams: Vec<_> = all.iter_mut().map(leak).collect();
            assert!(streams[32] > 100, "the last protocol has some room");
            assert_eq!(memory.uses()[&PROTOCOL].bytes <= LIMIT, is_strict);
        }
    }
}
