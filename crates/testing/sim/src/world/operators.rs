//! Simulated operators. They add, promote, remove and replace members, and transfer leadership, sometimes concurrently.
//!
//! A member has an *ID*, which can be reused after a removal, and a *number* (`NodeId`), which is never reused.

use node::{Event, MembershipChange, NodeId, Peers, id_of};
use raft::Membership;

use super::World;
use super::action::Action;
use super::hosts::{Host, address};
use super::waiter::{Command, Waiter};
use crate::clock::SECOND;
use crate::disk::Death;
use crate::fault::Fault;
use crate::invariants::{Invariant, Verdict, ensure};

/// The interval between attempts to remove a lost member, in nanoseconds.
const REPEAT_EVERY: u64 = 2 * SECOND;

impl World {
    /// Sends the operator's command that belongs to `fault`.
    pub(super) fn operate(&mut self, fault: Fault) {
        let membership = self.observer.ledger().membership().clone();
        // After a removal, only a minority might hold the entries that a corrupted disk lost. A lost member is also
        // removed before any other: the two may hold the only copies of an entry, and the leader may not have noticed
        // the loss yet.
        let removes = matches!(fault, Fault::RemoveMember | Fault::RemoveLeader | Fault::Replace);
        let lost = |id: &NodeId| !self.hosts[id].present;
        if removes && (self.hosts.any_disk_corrupted() || membership.members().iter().any(lost)) {
            return;
        }
        match fault {
            Fault::AddMember => self.add(false),
            Fault::AddLearner => self.add(true),
            Fault::Promote => {
                let learners: Vec<NodeId> = membership.learners.keys().copied().collect();
                if let Some(id) = self.scheduler.rng().pick(&learners) {
                    self.command(Command::Promote(id), MembershipChange::Promote { id });
                }
            }
            Fault::RemoveMember => {
                let members: Vec<NodeId> = membership.members().into_iter().collect();
                if let Some(id) = self.scheduler.rng().pick(&members).filter(|_| members.len() > 2) {
                    self.command(Command::Remove(id), MembershipChange::Remove { id });
                }
            }
            Fault::RemoveLeader => {
                if let Some(id) = self.hosts.leader(&self.observer).filter(|_| membership.voters.len() > 2) {
                    self.command(Command::Remove(id), MembershipChange::Remove { id });
                }
            }
            Fault::Replace => self.lose_one(&membership),
            Fault::TwoOperators => {
                self.operate(Fault::AddMember);
                self.operate(Fault::RemoveMember);
            }
            _ => {
                let to = self.hosts.random_host(&mut self.scheduler);
                let to = self.scheduler.rng().percent(80).then_some(to);
                self.send_to_random_member(Command::Lead, |tag| Event::Lead { tag, to });
            }
        }
    }

    /// Gives a removed member's ID to a new machine. The old machine restarts too if its disk still exists, unaware of
    /// its removal. Returns false if no such ID is free.
    fn add_again(&mut self, learner: bool) -> bool {
        let members = self.observer.members();
        let is_free = |id: NodeId| members.iter().all(|member| id_of(*member) != id_of(id));
        let was_removed = |id: &NodeId| self.observer.ledger().ever_belonged(*id) && is_free(*id);
        let removed: Vec<NodeId> =
            self.hosts.iter().filter(|(id, host)| host.gone && was_removed(id)).map(|(&id, _)| id).collect();
        let Some(id) = self.scheduler.rng().pick(&removed) else { return false };
        self.command(Command::AddAgain(id), MembershipChange::Add { member: address(NodeId(id_of(id))), learner });
        let wait = self.scheduler.rng().below(4 * SECOND);
        let host = self.hosts.host(id);
        if host.kept && host.corrupted.is_none() && !host.present {
            host.present = true;
            let incarnation = host.incarnation;
            self.recorder.coverage().count("disks of removed members that came back");
            self.scheduler.after(wait, Action::Start { id, incarnation });
        }
        true
    }

    /// Creates a host with an empty disk for each member number that has no host yet.
    pub(super) fn create_missing_hosts(&mut self, member: NodeId, peers: &Peers) {
        // A new learner is in the log before it is a peer.
        let process = self.hosts[&member].process.as_ref();
        let mut all = process.map(|process| process.member.raft().membership().members()).unwrap_or_default();
        all.extend(peers.list.iter().map(|member| member.id));
        for &id in &all {
            if self.hosts.contains(id) {
                continue;
            }
            let others: Vec<NodeId> = self.hosts.iter().map(|(&id, _)| id).collect();
            self.links.add_host(id, &others);
            self.observer.add(id);
            let mut host = Host::new(id, &self.plan, self.scheduler.rng().branch());
            host.present = true;
            host.options.members = all.iter().copied().map(address).collect();
            self.hosts.add(host);
            self.recorder.coverage().count("IDs reused");
            let wait = self.scheduler.rng().below(2 * SECOND);
            self.scheduler.after(wait, Action::Start { id, incarnation: 0 });
        }
    }

    fn add(&mut self, learner: bool) {
        if self.scheduler.rng().percent(50) && self.add_again(learner) {
            return;
        }
        let spare: Vec<NodeId> = self.hosts.iter().filter(|(_, host)| host.is_spare()).map(|(id, _)| *id).collect();
        let Some(&id) = spare.first() else { return };
        let known = self.observer.members();
        let host = self.hosts.host(id);
        host.present = true;
        host.options.members = known.into_iter().chain([id]).map(address).collect();
        let incarnation = host.incarnation;
        let wait = host.rng.below(2 * SECOND);
        self.scheduler.after(wait, Action::Start { id, incarnation });
        self.command(Command::Add(id), MembershipChange::Add { member: address(id), learner });
    }

    fn command(&mut self, command: Command, change: MembershipChange) {
        self.recorder.trace("operator", || format!("sends {command:?}"));
        self.send_to_random_member(command, |tag| Event::Change { tag, change });
    }

    pub(super) fn send_to_random_member(&mut self, command: Command, event: impl FnOnce(node::RequestTag) -> Event) {
        let members = self.observer.members();
        let up: Vec<NodeId> = members.into_iter().filter(|id| self.hosts[id].process.is_some()).collect();
        if let Some(id) = self.scheduler.rng().pick(&up) {
            self.recorder.coverage().count("operator commands sent");
            self.clients.post(
                id,
                Waiter::Command(command),
                event,
                &mut self.scheduler,
                &mut self.hosts,
                &mut self.recorder,
            );
        }
    }

    /// Destroys a voter's machine and disk, and schedules its replacement.
    fn lose_one(&mut self, membership: &Membership) {
        let voters: Vec<NodeId> = membership.voters.iter().copied().collect();
        // A removal in progress may leave two voters, and then the quorum needs both.
        let decided = membership.outgoing.is_empty() && !self.observer.is_membership_changing();
        let settled = decided && !self.hosts.is_membership_command_pending();
        if voters.len() < 3 || !settled || !self.hosts.values().any(Host::is_spare) {
            return;
        }
        let Some(id) = self.scheduler.rng().pick(&voters) else { return };
        self.recorder.coverage().count("disks lost");
        self.recorder.trace_member(id, || "is lost with its disk".into());
        self.decommission(id, Death::PowerLost);
        self.observer.lost(id);
        self.scheduler.after(SECOND, Action::Replace(id));
    }

    /// Retries the removal of a lost member until it commits, and then adds a new member.
    pub(super) fn replace(&mut self, id: NodeId) {
        if self.observer.ledger().membership().contains(id) {
            self.command(Command::Remove(id), MembershipChange::Remove { id });
            self.scheduler.after(REPEAT_EVERY, Action::Replace(id));
        } else if !self.clients.mode().stopped {
            self.add(false);
        }
    }

    /// Ends a process for good.
    fn decommission(&mut self, id: NodeId, death: Death) {
        self.die(id, death, 0);
        let host = self.hosts.host(id);
        // This cancels each scheduled start.
        host.incarnation += 1;
        host.present = false;
        host.gone = true;
        host.kept = death == Death::Stopped;
    }

    /// Checks that a member that stops as removed really was removed, and shuts its host down.
    pub(super) fn retire(&mut self, id: NodeId, reason: &str) -> Verdict {
        let membership = self.observer.ledger().membership();
        ensure(!membership.contains(id), Invariant::HealthyMembersNeverStop, || {
            format!("{id} belongs to {:?} and stops: {reason}", membership.members())
        })?;
        self.recorder.coverage().count("members that left");
        self.decommission(id, Death::Stopped);
        Ok(())
    }
}
