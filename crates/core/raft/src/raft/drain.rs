//! Output of the core: messages, writes and committed entries are collected at the last moment, so batches form by themselves.
//!
//! However many steps went before, a peer gets its new entries in as few appends as they fit in, a follower
//! answers its leader once, the disk gets one write, and reads share one round.

use crate::interface::effects::{Committed, Effects};
use crate::raft::Raft;
use crate::types::basic::{Body, LogId, Payload};
use crate::types::message::Message;
use crate::volatile::roles::RoleState;

/// For how many entries there is room at first where more are to be applied.
const APPLIED_AT_ONCE: usize = 1024;

impl<P: Payload> Raft<P> {
    /// All that is owed since the last drain.
    #[must_use]
    pub fn drain(&mut self) -> Effects<P> {
        self.drain_applying(usize::MAX)
    }

    /// The same, but of the entries that are committed only the next ones, which together weigh at most so much. One is
    /// handed out however heavy it is, unless there is to be none at all. The rest is owed to the next drain: for a driver that
    /// has other things to do than to apply a long log.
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

    /// A follower's answers to its leader.
    fn queue_responses(&mut self) {
        let RoleState::Follower(follower) = &mut self.role_state else {
            return;
        };
        let appended = follower.appended.take();
        let alive = follower.alive.take();
        let Some(leader) = follower.leader else {
            return;
        };
        if let Some(round) = alive {
            self.send(leader, Message::HeartbeatResponse { round });
        }
        if let Some(matched) = appended {
            self.send(leader, Message::AppendAccepted { matched });
        }
    }

    /// What became committed, with the tags of those who proposed it here: as much as weighs at most `most`, but one entry at
    /// least unless that is nothing. Evicted entries wait for their read.
    fn take_committed(&mut self, most: usize) -> Vec<Committed<P>> {
        let count = usize::try_from(self.storage.commit().ahead_of(self.storage.applied())).unwrap_or(usize::MAX);
        if count == 0 || most == 0 {
            return Vec::new();
        }
        let mut apply = Vec::with_capacity(count.min(APPLIED_AT_ONCE));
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
        assert!(apply.len() == count || waits, "what is committed and not applied is in the log");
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
    fn a_long_log_is_handed_out_a_part_at_a_time_and_nothing_else_waits_for_it() {
        let initial = Membership::of_voters([NodeId(1)]);
        let entry = |_| Entry { term: Term(1), body: Body::Command("x".repeat(76)) };
        let ballot = Ballot::unvoted(Term(1));
        let recovered =
            Recovered { ballot, entries: (0..10).map(entry).collect(), ..Recovered::empty(initial.clone()) };
        let mut raft = Raft::restore(Config::new(NodeId(1), initial), recovered);
        raft.step(Input::ElectionTimeout);
        // Its vote, and then its first entry.
        while let Some(write) = raft.drain_applying(0).write {
            raft.step(Input::Written(write.ticket));
        }
        // Each of the ten weighs 100, and what a leader begins with 24.
        let handed_out = [250, 10, 0, 300, usize::MAX, 1].map(|most| raft.drain_applying(most).apply.len());
        assert_eq!(handed_out, [2, 1, 0, 3, 5, 0]);
        assert_eq!(raft.applied(), raft.last().index);
        raft.check();
    }
}
