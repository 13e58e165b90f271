//! Assembly of the member's status. Nothing is decided by it.

use raft::{NodeId, Role};

use super::Member;
use super::diary_writer::role_of;
use crate::{Counters, MemberAddress, MemberStatus, Status};

impl Member {
    /// The member's standing, for people.
    #[must_use]
    pub fn status(&self) -> Status {
        let core = self.raft.status();
        let matched = |id| match &core.leading {
            Some(_) if id == self.options.id => Some(core.last.index.0),
            Some(leading) => leading.peers.get(&id).map(|peer| peer.matched.0),
            None => None,
        };
        let leads = self.leading.is_some();
        let diverged = self.integrity.repair.is_under_way();
        let leader = self.leader_in_reach(diverged).filter(|_| self.stall().is_none());
        let reaches_leader = leader.is_some_and(|leader| leads || self.ensemble.connected.contains(&leader));
        let serves = reaches_leader && !self.is_far_behind();
        let certain = self.membership.members();
        let mut known: Vec<&MemberAddress> = certain.list.iter().map(|entry| &entry.address).collect();
        if known.is_empty() {
            // Nothing is known for certain yet but what the configuration says.
            known = self.options.members.iter().collect();
        }
        let members = known.into_iter().map(|member| MemberStatus {
            id: member.id,
            name: member.name.clone(),
            peer: member.peer.clone(),
            client: member.client.clone(),
            voter: self.membership.applied().is_voter(member.id),
            priority: member.priority,
            connected: member.id == self.options.id || self.ensemble.connected.contains(&member.id),
            matched: matched(member.id),
            round_trips: self.diary.round_trips(member.id),
            disk_full: self.is_peer_short(member.id),
            release: self.release_of(member.id),
        });
        let expired = self.reports.work.iter().map(|(id, work)| (*id, work.expired));
        Status {
            id: self.options.id,
            name: self.diary.name(self.options.id),
            ensemble: self.options.ensemble.clone(),
            peer_version: self.membership.level().version,
            awaits_tables: self.awaits_tables(),
            upgrade_waits: self.final_level().err(),
            role: role_of(self.soft_state.role),
            term: self.soft_state.term.0,
            leader,
            commit: core.commit.0,
            applied: self.applied.0,
            revision: self.committed.revision(),
            compacted: self.committed.compacted(),
            hash_at: (self.applied.0, self.committed.hash()),
            state_bytes: self.options.limits.counted_bytes(&self.committed),
            quota_soft_bytes: self.options.limits.quota_soft_bytes,
            quota_hard_bytes: self.options.limits.quota_hard_bytes,
            usage: self.usage(),
            members: members.collect(),
            changes: self.diary.changes(),
            transfers: self.storage.transfers.values().copied().collect(),
            scrub: self.storage.scrub.status(self.raft.positions().base.index),
            backup: self.reports.backup.clone(),
            log_memory_bytes: self.raft.held_weight() as u64,
            disk: self.storage.space.disks.usage,
            shortage: self.storage.space.status(),
            diverged,
            loss: self.integrity.guard.conflict().or(self.storage.log_repair.loss()),
            election_allowance_milliseconds: self.ensemble.stalls.allowance_milliseconds(self.options.pacing()),
            obstacle: if reaches_leader { None } else { self.obstacle() },
            stall: self.stall_in_words(diverged),
            findings: self.findings(),
            can_read: serves,
            can_commit: serves && self.disks_can_commit(),
            expired: expired.filter(|(_, leases)| *leases > 0).collect(),
            work: self.reports.work.clone(),
            counters: Counters {
                healed: self.integrity.repair.healed(),
                digests: self.integrity.digests.compared(),
                forwarded: self.forwarder.forwarded(),
                failed: self.forwarder.failed(),
                leader_changes: self.diary.leader_changes(),
                ..self.reports.counters
            },
        }
    }

    fn stall_in_words(&self, diverged: bool) -> Option<String> {
        let why = self.stall()?;
        let leader = self.leader_in_reach(diverged)?;
        Some(format!("{} leads in term {}, but {why}", self.diary.name(leader), self.soft_state.term.0))
    }

    /// Whom clients are told of. Whoever is not to be served here is to look for another member, and so is one whose member
    /// asks for an election: the leader that it knew of may lead on, but not for it. That it is connected again says nothing,
    /// for its process may be another one; what it says as a leader does.
    fn leader_in_reach(&self, diverged: bool) -> Option<NodeId> {
        let serves = !diverged && self.integrity.guard.conflict().is_none();
        self.soft_state.leader.filter(|_| serves && self.soft_state.role != Role::PreCandidate)
    }
}
