//! The output of the core. Messages and writes are built only in [`Raft::drain`], which batches them.
//!
//! After any number of steps, the disk gets one write, and each peer gets as few appends as possible. A follower
//! acknowledges once, and all new reads share one ReadIndex round.
//!
//! The [crate's head](crate) defines the terms core, driver, tag, evicted and fetch.

use crate::interface::effects::{Committed, Effects};
use crate::raft::Raft;
use crate::types::basic::{Body, LogId, Payload};
use crate::types::message::Message;
use crate::volatile::roles::RoleState;

/// The largest initial capacity of the list of committed entries.
const MAX_APPLY_CAPACITY: usize = 1024;

impl<P: Payload> Raft<P> {
    /// Takes all effects since the last drain.
    #[must_use]
    pub fn drain(&mut self) -> Effects<P> {
        self.drain_applying(usize::MAX)
    }

    /// Like [`drain`](Raft::drain), but returns at most `most` bytes of committed entries, so that a long backlog does
    /// not block the driver. Later drains return the rest. The first entry may exceed the limit, unless the limit is 0.
    #[must_use]
    pub fn drain_applying(&mut self, most: usize) -> Effects<P> {
        self.storage.seal();
        self.begin_read_index_round();
        self.queue_appends();
        self.queue_responses();
        let write = self.storage.take_write();
        let apply = self.take_committed(most);
        self.queue_fetches();
        self.outbox.take(write, apply, self.storage.durable())
    }

    /// Queues a follower's responses: one for all heartbeats, and one for all appends.
    fn queue_responses(&mut self) {
        let RoleState::Follower(follower) = &mut self.role_state else {
            return;
        };
        let appended = follower.appended.take();
        let round_to_confirm = follower.round_to_confirm.take();
        let Some(leader) = follower.leader else {
            return;
        };
        if let Some(round) = round_to_confirm {
            self.send(leader, Message::HeartbeatResponse { round });
        }
        if let Some(matched) = appended {
            self.send(leader, Message::AppendAccepted { matched });
        }
    }

    /// Takes up to `most` bytes of committed entries, with the tags of local proposals. It stops at an evicted entry
    /// that is not fetched yet.
    fn take_committed(&mut self, most: usize) -> Vec<Committed<P>> {
        let count = usize::try_from(self.storage.commit().ahead_of(self.storage.applied())).unwrap_or(usize::MAX);
        if count == 0 || most == 0 {
            return Vec::new();
        }

        let mut apply = Vec::with_capacity(count.min(MAX_APPLY_CAPACITY));
        let mut weight = 0usize;
        for (index, entry) in self.unapplied().take(count) {
            weight = weight.saturating_add(entry.weight());
            if weight > most && !apply.is_empty() {
                break;
            }
            apply.push(Committed { index, term: entry.term, body: entry.body.clone(), tag: None });
        }

        if let Some(last) = apply.last() {
            self.storage.apply_to(last.index);
        }
        let waits = weight > most || self.storage.applied() < self.held_from();
        assert!(apply.len() == count || waits, "committed entries that are not applied are in the log");

        for committed in &mut apply {
            let tag = self.proposals.resolve(LogId::new(committed.term, committed.index), &mut self.outbox);
            committed.tag = match &committed.body {
                Body::Membership(membership) => self.proposals.membership_decided(membership, tag),
                Body::Noop | Body::Command(_) => tag,
            };
        }
        apply
    }
}

#[cfg(test)]
mod tests {
    use crate::interface::input::Input;
    use crate::raft::Raft;
    use crate::storage::disk::Recovered;
    use crate::types::basic::{Ballot, Body, Config, Entry, Term};
    use crate::types::membership::Membership;
    use crate::types::node_id::NodeId;

    #[test]
    fn a_drain_limits_the_bytes_of_committed_entries() {
        let initial = Membership::of_voters([NodeId(1)]);
        let entry = |_| Entry { term: Term(1), body: Body::Command("x".repeat(76)) };
        let ballot = Ballot::unvoted(Term(1));
        let recovered =
            Recovered { ballot, entries: (0..10).map(entry).collect(), ..Recovered::empty(initial.clone()) };
        let mut raft = Raft::restore(Config::new(NodeId(1), initial), recovered);
        raft.step(Input::ElectionTimeout);
        // The member writes its vote, and then its no-op.
        while let Some(write) = raft.drain_applying(0).write {
            raft.step(Input::Written(write.ticket));
        }
        // Each of the ten commands weighs 100 bytes, and the no-op 24.
        let handed_out = [250, 10, 0, 300, usize::MAX, 1].map(|most| raft.drain_applying(most).apply.len());
        assert_eq!(handed_out, [2, 1, 0, 3, 5, 0]);
        assert_eq!(raft.applied(), raft.last().index);
        raft.check();
    }
}
