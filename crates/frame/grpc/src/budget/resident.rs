//! Memory that stays while a client keeps something open. Knows nothing of what it holds.
//!
//! All connections together may hold three eighths of the budget. The last third of that is for connections that hold little, so one
//! client cannot lock out the others. The buffers of sockets may take a sixteenth more.

use std::sync::{Arc, PoisonError};

use node::Charge;
use tonic::Status;

use super::Account;

/// Bytes of each connection that are not charged, so that its first calls are never refused.
const FREE_BYTES: usize = 24 * 1024;

/// The unit in which the rest is charged.
const UNIT_BYTES: usize = 8 * 1024;

/// A connection with more than this holds much.
const LITTLE_BYTES: usize = 1024 * 1024;

/// Bytes of a connection's resident memory. They are released when this value is dropped.
pub struct Resident {
    account: Arc<Account>,
    bytes: usize,
}

impl Resident {
    /// It holds nothing yet.
    pub fn new(account: &Arc<Account>) -> Resident {
        Resident { account: Arc::clone(account), bytes: 0 }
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
        if self.change(bytes, |own| if own > LITTLE_BYTES { 4 } else { 6 }) {
            return Ok(());
        }
        Err(self.account.budget.exhausted.clone())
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
        self.change(bytes, |_| 2)
    }

    /// The same for the buffers of a socket, which a connection needs even to refuse a call.
    pub(crate) fn try_buffers(&mut self, bytes: usize) -> bool {
        self.change(bytes, |_| 7)
    }

    /// Holds `bytes` from now on, even beyond the limit.
    pub fn resize(&mut self, bytes: usize) {
        self.change(bytes, |_| usize::MAX);
    }

    /// `sixteenths` says how much of the budget all connections may hold, by what this one would hold.
    fn change(&mut self, bytes: usize, sixteenths: impl FnOnce(usize) -> usize) -> bool {
        if bytes == self.bytes {
            return true;
        }
        let charged = |own: usize| own.saturating_sub(FREE_BYTES).next_multiple_of(UNIT_BYTES);
        let mut own = self.account.resident.lock().unwrap_or_else(PoisonError::into_inner);
        let wanted = *own - self.bytes + bytes;
        let (before, after) = (charged(*own), charged(wanted));
        if before != after {
            let budget = &self.account.budget;
            let mut all = budget.resident.lock().unwrap_or_else(PoisonError::into_inner);
            let total = all.as_ref().map_or(0, Charge::bytes) - before + after;
            if after > before && total > (budget.limit / 16).saturating_mul(sixteenths(wanted)) {
                return false;
            }
            match &mut *all {
                Some(_) if total == 0 => *all = None,
                Some(charge) => charge.resize(total),
                None => *all = Some(budget.charge(total)),
            }
        }
        (*own, self.bytes) = (wanted, bytes);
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
    use crate::budget::tests::{PROTOCOL, budget};

    #[test]
    fn thousands_of_connections_may_hold_a_little_more_than_is_free() {
        const LIMIT: usize = 192 << 20;
        let memory = Memory::new(LIMIT);
        let budget = budget(&memory, LIMIT);
        let mut all: Vec<_> = (0..9000).map(|_| Resident::new(&budget.account(memory.share(PROTOCOL)))).collect();
        assert!(all.iter_mut().all(|resident| resident.try_resize(FREE_BYTES + 1024).is_ok()));
    }

    #[test]
    fn a_greedy_connection_leaves_room_for_modest_ones_and_for_reservations() {
        const LIMIT: usize = 64 << 20;
        let memory = Memory::new(LIMIT);
        let budget = budget(&memory, LIMIT);
        let accounts = [(); 3].map(|()| budget.account(memory.share(PROTOCOL)));
        let [mut greedy, mut second, mut modest] = accounts.each_ref().map(Resident::new);
        greedy.try_resize(LIMIT / 4).unwrap();
        assert!(greedy.try_resize(LIMIT / 4 + LITTLE_BYTES).is_err() && second.try_resize(2 * LITTLE_BYTES).is_err());
        assert!(!modest.try_spare(LITTLE_BYTES));
        modest.try_resize(LITTLE_BYTES).unwrap();
        assert!(accounts[0].try_reserve(LIMIT).is_some(), "the largest reservation needs no more than half a share");
        drop((greedy, modest));
        assert_eq!(memory.uses()[&PROTOCOL].bytes, 0);
    }
}
