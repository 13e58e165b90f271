//! Hash check of the replicas. The leader sends a *digest*: the hash of its state after an entry. Each follower
//! compares that hash with its own.
//!
//! A mismatch does not show which state is wrong. So the member opens a *dispute*: it requests all peers' hashes for
//! that entry. The hash of a majority of the voters is correct, even against the leader, which then steps down.
//!
//! Without a majority, no state is replaced. A follower that differs from the leader stops serving, and waits for more
//! hashes. Two voters can never outvote one of them, so there the leader counts as correct.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use raft::NodeId;

use crate::clock::{Duration, Monotonic};
use crate::member::apply::StateMachine;
use crate::member::common::environment::Environment;
use crate::member::consensus::Consensus;
use crate::member::membership::state::MembershipState;
use crate::member::peers::Connections;
use crate::{Now, PeerMessage};

/// The number of recent entries for which this member keeps its own hash.
const REMEMBERED: usize = 4096;
/// The number of the leader's hashes that may wait for their entry to be applied here. The oldest are dropped.
const WAITING: usize = 64;
/// The interval at which an idle leader repeats its digest.
const RESEND_INTERVAL: Duration = Duration::from_millis(400);
/// The time that a dispute waits for hashes. A follower then stops serving, and may dispute a newer
/// entry.
const MISMATCH_TIMEOUT: Duration = Duration::from_millis(400);

/// The recent hashes, and the open dispute.
#[derive(Clone, Debug, Default)]
pub(in crate::member) struct Digests {
    /// This member's hash after each recent index, oldest first.
    own: VecDeque<(u64, u128)>,
    /// The leader's hashes for entries that are not applied here yet, by index.
    waiting: BTreeMap<u64, (NodeId, u128)>,
    dispute: Option<Dispute>,
    /// The index and hash that this leader sent last.
    last_sent: (u64, u128),
    /// The time of the last digest.
    sent_at: Monotonic,
    compared: u64,
}

/// An entry after which members have different rows.
#[derive(Clone, Debug)]
struct Dispute {
    index: u64,
    /// The start of the dispute.
    since: Monotonic,
    own: u128,
    /// The hash that each peer has reported.
    reported_hashes: BTreeMap<NodeId, u128>,
}

/// The result of a dispute for this member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum HashVerdict {
    /// A majority has this member's hash.
    Right,
    /// The correct state has this other hash.
    Wrong(u128),
    /// No hash has a majority yet.
    Open,
}

/// A mismatch between this member's hash and that of other members, after the same entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::member) struct Divergence {
    pub(in crate::member) index: u64,
    pub(in crate::member) own: u128,
    pub(in crate::member) others: u128,
}

impl Dispute {
    /// Counts the hashes of the voters. `id` is this member.
    fn judge(&self, id: NodeId, leader: Option<NodeId>, voters: &BTreeSet<NodeId>) -> HashVerdict {
        // Learners do not count: several of them may have copied one wrong state.
        let mut votes: BTreeMap<u128, usize> = BTreeMap::new();
        for (member, hash) in self.reported_hashes.iter().chain([(&id, &self.own)]) {
            if voters.contains(member) {
                *votes.entry(*hash).or_default() += 1;
            }
        }

        // A majority is right even against the leader, whose memory can fail like any other.
        let majority = voters.len() / 2 + 1;
        if let Some((hash, _)) = votes.into_iter().find(|(_, count)| *count >= majority) {
            return if hash == self.own { HashVerdict::Right } else { HashVerdict::Wrong(hash) };
        }

        // Two voters that differ never form a majority. The leader's state wins, because the replies came from it.
        if voters.len() <= 2
            && let Some(leader) = leader
            && let Some(&hash) = self.reported_hashes.get(&leader)
            && hash != self.own
        {
            return HashVerdict::Wrong(hash);
        }

        HashVerdict::Open
    }
}

/// A peer's hash of its state after the entry `index`.
#[derive(Clone, Copy)]
pub(in crate::member) struct Claim {
    pub(in crate::member) from: NodeId,
    pub(in crate::member) index: u64,
    pub(in crate::member) hash: u128,
}

/// The result of one step of the hash check. The caller acts on it at once.
#[derive(Clone, Copy)]
#[must_use]
pub(in crate::member) enum HashCheck {
    Nothing,
    /// Another hash of the disputed entry has arrived: call [`Digests::judge`].
    Judge,
    /// This member's state matches the leader's or the majority's.
    Cleared,
    /// This member's state is wrong.
    Diverged(Divergence),
    /// This member's state differs from the leader's, and no majority has shown in time which one is right.
    Suspect(Divergence),
}

impl Digests {
    /// Records this member's hash after entry `index`. Returns the leader's hash for that entry, if it arrived earlier.
    pub(in crate::member) fn applied(&mut self, index: u64, own: u128) -> Option<(NodeId, u128)> {
        if self.own.len() == REMEMBERED {
            self.own.pop_front();
        }
        self.own.push_back((index, own));
        let later = self.waiting.split_off(&(index + 1));
        std::mem::replace(&mut self.waiting, later).remove(&index)
    }

    /// This member's hash after an entry, unless the entry is too old or was skipped by a snapshot.
    fn remembered(&self, index: u64) -> Option<u128> {
        let position = self.own.binary_search_by_key(&index, |&(index, _)| index).ok()?;
        Some(self.own[position].1)
    }

    /// Keeps the leader's hash until its entry is applied here.
    fn wait(&mut self, index: u64, from: NodeId, hash: u128) {
        self.waiting.insert(index, (from, hash));
        if self.waiting.len() > WAITING {
            self.waiting.pop_first();
        }
    }

    /// Starts over for a replaced state, and keeps only the number of comparisons.
    pub(super) fn continued(before: &Digests) -> Digests {
        Digests { compared: before.compared, ..Digests::default() }
    }

    /// The number of the leader's digests that this member has compared.
    pub(in crate::member) fn compared(&self) -> u64 {
        self.compared
    }

    /// Compares the leader's digest with this member's hash, or keeps the digest until its entry is applied.
    pub(in crate::member) fn handle_digest(
        &mut self,
        environment: &mut Environment,
        connections: &Connections,
        machine: &StateMachine,
        now: Now,
        claim: Claim,
        replaces_state: bool,
    ) -> HashCheck {
        let Claim { from, index, hash } = claim;

        // Hashes compare only after the same entry.
        if index > machine.applied().0 {
            self.wait(index, from, hash);
            return HashCheck::Nothing;
        }
        let Some(own) = self.own_hash(machine, index, replaces_state) else { return HashCheck::Nothing };

        self.compared += 1;
        if own != hash {
            return self.dispute(environment, connections, now, claim, own);
        }

        // A match at or before the disputed entry says nothing about the state after it.
        if self.dispute.as_ref().is_some_and(|dispute| dispute.index >= index) {
            return HashCheck::Nothing;
        }
        self.dispute = None;
        HashCheck::Cleared
    }

    /// Responds to a peer's dispute with this member's hash. A mismatch opens a dispute here too.
    pub(in crate::member) fn handle_compare(
        &mut self,
        environment: &mut Environment,
        connections: &Connections,
        machine: &StateMachine,
        now: Now,
        claim: Claim,
        replaces_state: bool,
    ) -> HashCheck {
        let Claim { from, index, hash } = claim;
        let Some(own) = self.own_hash(machine, index, replaces_state) else { return HashCheck::Nothing };
        environment.effects.send.push((from, PeerMessage::Compared { index, hash: own }));
        if own != hash { self.dispute(environment, connections, now, claim, own) } else { HashCheck::Nothing }
    }

    /// Records a peer's hash for the disputed entry.
    pub(in crate::member) fn handle_compared(&mut self, claim: Claim) -> HashCheck {
        let Claim { from, index, hash } = claim;
        if let Some(dispute) = self.dispute.as_mut().filter(|dispute| dispute.index == index) {
            dispute.reported_hashes.insert(from, hash);
            HashCheck::Judge
        } else {
            HashCheck::Nothing
        }
    }

    /// Opens a dispute about the claim's entry, unless a recent dispute is open. The claim counts if it concerns the
    /// disputed entry.
    fn dispute(
        &mut self,
        environment: &mut Environment,
        connections: &Connections,
        now: Now,
        claim: Claim,
        own: u128,
    ) -> HashCheck {
        let index = claim.index;

        // Under load each entry brings a new mismatch. If each one replaced the dispute, no peer's hash would arrive in
        // time to decide it.
        if let Some(open) = &self.dispute
            && now.monotonic() < open.since.saturating_add(MISMATCH_TIMEOUT)
        {
            return self.handle_compared(claim);
        }

        self.dispute = Some(Dispute { index, since: now.monotonic(), own, reported_hashes: BTreeMap::new() });
        for &peer in connections.connected() {
            environment.effects.send.push((peer, PeerMessage::Compare { index, hash: own }));
        }
        self.handle_compared(claim)
    }

    /// Closes the dispute if the collected hashes decide it.
    pub(in crate::member) fn judge(
        &mut self,
        environment: &Environment,
        consensus: &Consensus,
        membership_state: &MembershipState,
    ) -> HashCheck {
        let Some(dispute) = &self.dispute else { return HashCheck::Nothing };
        let voters = membership_state.applied().all_voters();
        let leader = consensus.soft_state().leader.filter(|&leader| leader != environment.options.id);
        match dispute.judge(environment.options.id, leader, &voters) {
            HashVerdict::Right => {
                self.dispute = None;
                HashCheck::Cleared
            }
            HashVerdict::Wrong(others) => {
                let Dispute { index, own, .. } = *dispute;
                self.dispute = None;
                HashCheck::Diverged(Divergence { index, own, others })
            }
            HashVerdict::Open => HashCheck::Nothing,
        }
    }

    /// Returns [`HashCheck::Suspect`] if a mismatch with the leader is undecided after [`MISMATCH_TIMEOUT`].
    pub(in crate::member) fn check_mismatch_timeout(&self, consensus: &Consensus, now: Now) -> HashCheck {
        let Some(dispute) = &self.dispute else { return HashCheck::Nothing };
        if now.monotonic() < dispute.since.saturating_add(MISMATCH_TIMEOUT) {
            return HashCheck::Nothing;
        }
        let index = dispute.index;
        let own = dispute.own;
        let leader_hash = consensus.soft_state().leader.and_then(|leader| dispute.reported_hashes.get(&leader));
        if let Some(&others) = leader_hash.filter(|&&hash| hash != own) {
            HashCheck::Suspect(Divergence { index, own, others })
        } else {
            HashCheck::Nothing
        }
    }

    /// Sends the leader's digest to all peers: at each tick if it has changed, and otherwise at a fixed interval.
    pub(in crate::member) fn send_digest(
        &mut self,
        environment: &mut Environment,
        connections: &Connections,
        machine: &StateMachine,
        now: Now,
        is_leading: bool,
    ) {
        let current_digest = (machine.applied().0, machine.state().hash());
        let again = now.monotonic() >= self.sent_at.saturating_add(RESEND_INTERVAL);
        if !is_leading || (self.last_sent == current_digest && !again) {
            return;
        }
        self.last_sent = current_digest;
        self.sent_at = now.monotonic();
        let (index, hash) = current_digest;
        for &peer in connections.connected() {
            environment.effects.send.push((peer, PeerMessage::Digest { index, hash }));
        }
    }

    /// This member's hash after an entry. `None` if the hash is unknown, or if the state is being replaced.
    fn own_hash(&self, machine: &StateMachine, index: u64, replaces_state: bool) -> Option<u128> {
        match index {
            _ if replaces_state => None,
            index if index == machine.applied().0 => Some(machine.state().hash()),
            index => self.remembered(index),
        }
    }

    /// Records the hash after an applied entry. Returns the leader's hash for that entry, if it arrived earlier.
    #[must_use]
    pub(in crate::member) fn digest_applied(&mut self, machine: &StateMachine, index: u64) -> Option<Claim> {
        self.applied(index, machine.state().hash()).map(|(from, hash)| Claim { from, index, hash })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn judged(own: u128, reported_hashes: &[(u64, u128)], leader: u64, voters: u64) -> HashVerdict {
        let reported_hashes = reported_hashes.iter().map(|&(member, hash)| (NodeId(member), hash)).collect();
        let dispute = Dispute { index: 1, since: Monotonic::START, own, reported_hashes };
        let voters = (1..=voters).map(NodeId).collect();
        dispute.judge(NodeId(1), Some(NodeId(leader)).filter(|&leader| leader != NodeId(1)), &voters)
    }

    #[test]
    fn the_majority_is_right_even_against_the_leader() {
        assert_eq!(judged(7, &[(2, 8), (3, 8)], 2, 3), HashVerdict::Wrong(8));
        assert_eq!(judged(7, &[(2, 8), (3, 8)], 1, 3), HashVerdict::Wrong(8));
        assert_eq!(judged(7, &[(2, 8), (3, 7)], 2, 3), HashVerdict::Right);
        assert_eq!(judged(7, &[(2, 8)], 2, 3), HashVerdict::Open);
        assert_eq!(judged(7, &[(2, 8), (3, 9)], 2, 3), HashVerdict::Open);
        assert_eq!(judged(7, &[(2, 8), (3, 8), (4, 7)], 2, 5), HashVerdict::Open);
        assert_eq!(judged(7, &[(2, 8), (3, 8), (4, 7), (5, 8)], 4, 5), HashVerdict::Wrong(8));
    }

    #[test]
    fn among_two_the_leader_is_right() {
        assert_eq!(judged(7, &[(2, 8)], 2, 2), HashVerdict::Wrong(8));
        assert_eq!(judged(7, &[(2, 8)], 1, 2), HashVerdict::Open);
    }

    #[test]
    fn hashes_of_learners_do_not_count() {
        assert_eq!(judged(7, &[(2, 8), (4, 8), (5, 8)], 2, 3), HashVerdict::Open);
    }

    #[test]
    fn old_hashes_are_forgotten() {
        let mut digests = Digests::default();
        digests.wait(3, NodeId(2), 33);
        for index in 1..=2 * REMEMBERED as u64 {
            let leader_hash = digests.applied(index, u128::from(index));
            assert_eq!(leader_hash, (index == 3).then_some((NodeId(2), 33)));
        }
        assert_eq!(digests.remembered(1), None);
        assert_eq!(digests.remembered(REMEMBERED as u64 + 1), Some(REMEMBERED as u128 + 1));
    }
}
