//! Replies of the leader: each is sent after the commit of the entry that it depends on, or after a ReadIndex round. It may not
//! know what was decided.

use raft::{Index, Tag};
use state::State;

use super::background::Background;
use super::{BarrierRequest, InFlight, LeaderState, Response};
use crate::member::lease_ages::LeaseAges;
use crate::message::{Decline, LeaderResponse};

impl LeaderState {
    /// The entry wanted last was appended at `index`.
    pub(in crate::member) fn proposed(&mut self, index: Index, bytes: usize) {
        assert!(self.in_flight.back().is_none_or(|last| last.index < index), "entries are appended in order");
        // Decisions that wait for a barrier leave with this entry, for its commit proves as much: else one of them could
        // be declined, and asked again, when a later one of its stream is done.
        let waiting = self.barriers.values_mut().flat_map(|barrier| barrier.verdicts.drain(..));
        let verdicts = waiting.chain(self.turn.verdicts.drain(..));
        let told: Vec<Response> = verdicts.map(|verdict| verdict.resting_on(index)).collect();
        self.turn.bytes = 0;
        self.turn.is_closed = false;
        self.in_flight_bytes += bytes;
        self.turn.savepoint = None;
        let by_protocol = std::mem::take(&mut self.turn.uncommitted);
        self.uncommitted.add_all(&by_protocol);
        self.in_flight.push_back(InFlight { index, state: self.working.clone(), told, bytes, by_protocol });
    }

    /// The entry at `index` is committed: gives the state after it, if the entry changed any, and the replies that waited for it.
    pub(in crate::member) fn committed(&mut self, index: Index) -> Option<(State, Vec<Response>)> {
        // Changes of membership are entries too, but the core's own: nothing of theirs is in flight here.
        let entry = self.in_flight.pop_front_if(|entry| entry.index <= index)?;
        assert!(entry.index == index, "a leader adopts its entries in order, without leaving one out");
        self.in_flight_bytes -= entry.bytes;
        self.uncommitted.subtract_all(&entry.by_protocol);
        Some((entry.state, entry.told))
    }

    /// Leadership was proven by a barrier begun as `tag`; reads may be served at `index`.
    pub(in crate::member) fn proven(&mut self, tag: Tag, index: Index, ages: &LeaseAges, awake: u64) -> Vec<Response> {
        let Some(barrier) = self.barriers.remove(&tag) else { return Vec::new() };
        let mut told = Vec::new();
        // Leases are known as the newest decisions left them: what tells of them rests on the last entry.
        let mut leases = Vec::new();
        for (asker, question) in barrier.questions {
            match question {
                BarrierRequest::Read => told.push((asker, LeaderResponse::Barrier { index: index.0 })),
                // Its owner was heard in the meantime, or it ran out, and the log does not know it yet.
                BarrierRequest::Lease(lease) if self.checkpoints.owes(lease) || self.is_ending(lease) => {
                    self.turn.questions.push((asker, question));
                }
                BarrierRequest::Lease(lease) => {
                    self.deadlines.fill_one(&self.working, ages, lease);
                    let found = self.deadlines.remaining(lease, awake);
                    leases.push((asker, LeaderResponse::Lease { found }));
                }
            }
        }
        match self.in_flight.back_mut() {
            Some(last) => last.told.extend(leases),
            None => told.extend(leases),
        }
        // What the verdicts saw may still be in flight: then they leave with it. Else it is committed, and so at or
        // before the read point: the member that asks must have applied that much.
        let seen = barrier.seen.max(index);
        let verdicts = barrier.verdicts.into_iter().map(|verdict| verdict.resting_on(seen));
        match self.in_flight.iter_mut().rev().find(|entry| entry.index <= barrier.seen) {
            Some(entry) => entry.told.extend(verdicts),
            None => told.extend(verdicts),
        }
        told
    }

    /// The barrier begun as `tag` will not be answered: the waiting members ask the next leader. Verdicts that changed
    /// nothing are safe to reach anew.
    pub(in crate::member) fn unproven(&mut self, tag: Tag) -> Vec<Response> {
        let Some(barrier) = self.barriers.remove(&tag) else { return Vec::new() };
        let askers = barrier.questions.into_iter().map(|(asker, _)| asker);
        let askers =
            askers.chain(barrier.verdicts.into_iter().filter(|verdict| !verdict.is_begun).map(|verdict| verdict.asker));
        askers.map(|asker| (asker, LeaderResponse::Declined(Decline::NotLeader))).collect()
    }

    /// Leadership is over. What was never proposed is declined; what is in flight is nobody's knowledge now.
    pub(in crate::member) fn resign(mut self, discarded: &mut Vec<State>) -> Vec<Response> {
        let decline = |asker| (asker, LeaderResponse::Declined(Decline::NotLeader));
        let mut told: Vec<Response> = Vec::new();
        for tag in self.barriers.keys().copied().collect::<Vec<_>>() {
            told.extend(self.unproven(tag));
        }
        told.extend(self.turn.questions.into_iter().map(|(asker, _)| decline(asker)));
        let unbegun = self.turn.verdicts.into_iter().filter(|verdict| !verdict.is_begun);
        told.extend(unbegun.map(|verdict| decline(verdict.asker)));
        told.extend(self.background.iter().filter_map(Background::asker).map(decline));
        discarded.extend(self.background.into_iter().filter_map(Background::abandon));
        told.extend(self.backlog.into_requesters().map(decline));
        told
    }
}
