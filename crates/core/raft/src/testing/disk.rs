//! A disk that finishes writes in order and loses the unfinished ones in a crash.

use std::collections::VecDeque;

use crate::interface::effects::Write;
use crate::raft::Raft;
use crate::storage::disk::Recovered;
use crate::testing::SafetyProperty;
use crate::types::basic::{Index, Payload, Ticket};

/// The durable state and the pending writes of a simulated disk.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Disk<P> {
    durable: Recovered<P>,
    pending: VecDeque<Write<P>>,
}

impl<P: Payload> Disk<P> {
    pub(super) fn new(durable: Recovered<P>) -> Self {
        Self { durable, pending: VecDeque::new() }
    }

    /// The state that is certain to survive a crash.
    #[must_use]
    pub fn durable(&self) -> &Recovered<P> {
        &self.durable
    }

    /// Removes the entries starting at `from`, and marks them as missing, as recovery does after disk damage.
    pub fn damage(&mut self, from: Index) {
        let missing = self.durable.last();
        let kept = usize::try_from(from.0 - 1 - self.durable.base.last.index.0).expect("the damage is after the base");
        self.durable.entries.truncate(kept);
        self.durable.missing = Some(missing);
    }

    /// The number of unfinished writes.
    #[must_use]
    pub fn pending(&self) -> usize {
        self.pending.len()
    }

    pub(super) fn accept(&mut self, write: Write<P>) {
        self.pending.push_back(write);
    }

    /// Makes the oldest pending write durable.
    pub(super) fn finish(&mut self) -> Option<Ticket> {
        let write = self.pending.pop_front()?;
        let ticket = write.ticket;
        self.durable.absorb(write).expect("writes follow each other");
        if self.durable.missing.is_some_and(|missing| self.durable.last() >= missing) {
            self.durable.missing = None;
        }
        Some(ticket)
    }

    /// Makes the oldest `survive` pending writes durable, and loses the others.
    pub(super) fn crash(&mut self, survive: usize) {
        for _ in 0..survive {
            self.finish();
        }
        self.pending.clear();
    }

    /// Subtracts `done`, the newest finished write, from all tickets, so that equivalent states compare equal.
    pub(super) fn renumber(&mut self, done: Ticket) {
        for write in &mut self.pending {
            write.ticket.0 -= done.0;
        }
    }

    /// Asserts that the pending writes will make the disk equal to the core's state. Call it right after a drain.
    pub(super) fn check_will_equal(&self, raft: &Raft<P>) {
        let property = SafetyProperty::MirrorEqualsDisk;
        let mut future = self.durable.clone();
        for write in &self.pending {
            let absorbed = future.absorb(write.clone());
            assert!(absorbed.is_ok(), "{property}: writes follow each other, but {absorbed:?}");
        }
        let ballot = future.ballot;
        let base = future.base.last;
        let last = future.last();
        assert!(
            ballot == raft.storage().ballot(),
            "{property}: the disk will hold the ballot {ballot}, not {}",
            raft.storage().ballot()
        );
        assert!(
            base == raft.storage().log().base(),
            "{property}: the disk will start after {base}, not {}",
            raft.storage().log().base()
        );
        assert!(
            last == raft.storage().log().last(),
            "{property}: the disk will end at {last}, not {}",
            raft.storage().log().last()
        );
        assert!(
            future.membership() == raft.storage().log().membership(),
            "{property}: the disk will hold another membership"
        );
        for (index, entry) in (base.index.0 + 1..).map(Index).zip(&future.entries) {
            let is_same = index <= raft.held_from() || raft.storage().log().get(index) == Some(entry);
            assert!(
                is_same && raft.storage().log().term_at(index) == Some(entry.term),
                "{property}: the disk will hold another entry at {index}"
            );
        }
    }

    /// Asserts that the disk holds the ballot and the entries that the core considers durable.
    pub(super) fn check_mirror(&self, raft: &Raft<P>) {
        let property = SafetyProperty::MirrorEqualsDisk;
        let start = self.durable.base.last.index;
        let to = raft.storage().durable().to();
        let last = self.durable.last();
        assert!(
            raft.storage().durable().ballot() == self.durable.ballot,
            "{property}: the core considers another ballot durable"
        );
        assert!(to <= last.index, "{property}: the core considers {to} durable, the disk ends at {last}");
        for (entry_index, entry) in (start.0 + 1..=to.0).zip(&self.durable.entries) {
            let in_memory = raft.storage().log().get(Index(entry_index));
            assert!(in_memory.is_none_or(|held| held == entry), "{property}: log and disk differ at {entry_index}");
        }
    }
}
