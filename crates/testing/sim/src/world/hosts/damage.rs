//! Bit flips in a member's in-memory state. Members must detect them by comparing state hashes.

use node::NodeId;

use super::Hosts;
use crate::invariants::Observer;
use crate::world::recorder::Recorder;
use crate::world::scheduler::Scheduler;

/// The smallest number of voters at which a majority can identify the wrong state.
const VOTERS_TO_OUTVOTE: usize = 3;

impl Hosts {
    /// Flips one bit in the state of a random member, unless a state is already damaged.
    pub(in crate::world) fn flip_a_bit(
        &mut self,
        scheduler: &mut Scheduler,
        observer: &Observer,
        recorder: &mut Recorder,
    ) {
        let Some(leader) = self.leader(observer) else { return };
        let sound = self.values().all(|host| host.damaged.is_none());
        let judged = observer.voter_count() >= VOTERS_TO_OUTVOTE;
        let runs = |id: &NodeId| self[id].process.is_some() && self[id].paused.is_none();
        let hit = |id: &NodeId| runs(id) && (*id != leader || judged);
        let running: Vec<NodeId> = observer.members().into_iter().filter(hit).collect();
        let Some(id) = scheduler.rng().pick(&running).filter(|_| sound) else { return };
        if self.damage(id, scheduler, recorder) && id == leader {
            recorder.coverage().count("bits flipped in a leader's memory");
        }
    }

    /// Flips one bit in the table of receipts, which no client reads. Returns false if no bit was flipped.
    fn damage(&mut self, id: NodeId, scheduler: &mut Scheduler, recorder: &mut Recorder) -> bool {
        let now = scheduler.now();
        let bit = scheduler.rng().position(64);
        let host = self.host(id);
        let Some(process) = &mut host.process else { return false };
        let flipped = flip(&mut process.member, bit);
        if flipped {
            host.damaged = Some(now);
            recorder.coverage().count("bits flipped in memory");
            recorder.trace_member(id, || "one bit of its state changes".into());
        }
        flipped
    }

    /// Counts a flipped bit as detected, after its member stopped with a fatal error.
    pub(in crate::world) fn noticed(&mut self, id: NodeId, scheduler: &Scheduler, recorder: &mut Recorder) {
        let now = scheduler.now();
        if let Some(since) = self.host(id).damaged.take() {
            recorder.coverage().count("flipped bits noticed");
            recorder
                .coverage()
                .greatest("most milliseconds until a flipped bit was noticed", (now - since) / 1_000_000);
        }
    }

    /// Clears the mark of damage if a write replaced the damaged row before the members compared hashes.
    pub(in crate::world) fn written_over(&mut self, id: NodeId, observer: &Observer, recorder: &mut Recorder) {
        let host = &self[&id];
        let (Some(_), Some(process)) = (host.damaged, &host.process) else { return };
        let decided = observer.ledger().at(raft::Index(process.published.index));
        if decided.is_some_and(|decided| decided.hash == process.published.state.hash()) {
            recorder.coverage().count("flipped bits overwritten");
            self.host(id).damaged = None;
        }
    }

    /// Whether this member leads with a damaged state and too few voters to be outvoted. The caller must kill it, or
    /// the follower would adopt the damaged state.
    pub(in crate::world) fn would_spread_damage(&mut self, id: NodeId, observer: &Observer) -> bool {
        observer.voter_count() < VOTERS_TO_OUTVOTE && self[&id].damaged.is_some() && observer.view(id).leads.is_some()
    }
}

#[cfg(debug_assertions)]
fn flip(member: &mut node::Member, bit: usize) -> bool {
    use crate::registers::RECEIPTS;
    let state = member.published().state;
    let Some(client) = (0..64_u32).rev().find(|client| state.get(RECEIPTS, &client.to_be_bytes()).is_some()) else {
        return false;
    };
    member.damage(RECEIPTS, &client.to_be_bytes(), bit, state::Damage::Divergence)
}

#[cfg(not(debug_assertions))]
fn flip(_: &mut node::Member, _: usize) -> bool {
    false
}
