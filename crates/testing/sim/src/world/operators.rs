//! Operators: they add, promote, remove and replace members while the ensemble serves, order another leader, and now
//! and then do not know of each other.

use node::{Event, MembershipChange, NodeId, Peers, id_of};
use raft::Membership;

use super::World;
use super::action::Action;
use super::hosts::{Host, address};
use super::waiter::{Order, Waiter};
use crate::clock::SECOND;
use crate::disk::Death;
use crate::fault::Fault;
use crate::invariants::{Invariant, Verdict, ensure};

/// How often an operator repeats what must be done and is not done yet.
const REPEAT_EVERY: u64 = 2 * SECOND;

impl World {
    /// Something is ordered.
    pub(super) fn operate(&mut self, fault: Fault) {
        let membership = self.observer.ledger().membership().clone();
        // With one less, what a harmed disk forgot could be what only a minority still has. And who was lost for good is
        // removed before another goes: the two may be all that held something, and the leader may not have noticed yet
        // that it can spare none.
        let removes = matches!(fault, Fault::RemoveMember | Fault::RemoveLeader | Fault::Replace);
        let lost = |id: &NodeId| !self.hosts[id].present;
        if removes && (self.hosts.anybody_harmed() || membership.members().iter().any(lost)) {
            return;
        }
        match fault {
            Fault::AddMember => self.add(false),
            Fault::AddLearner => self.add(true),
            Fault::Promote => {
                let learners: Vec<NodeId> = membership.learners.keys().copied().collect();
                if let Some(id) = self.scheduler.rng().pick(&learners) {
                    self.order(Order::Promote(id), MembershipChange::Promote { id });
                }
            }
            Fault::RemoveMember => {
                let members: Vec<NodeId> = membership.members().into_iter().collect();
                if let Some(id) = self.scheduler.rng().pick(&members).filter(|_| members.len() > 2) {
                    self.order(Order::Remove(id), MembershipChange::Remove { id });
                }
            }
            Fault::RemoveLeader => {
                if let Some(id) = self.hosts.leader(&self.observer).filter(|_| membership.voters.len() > 2) {
                    self.order(Order::Remove(id), MembershipChange::Remove { id });
                }
            }
            Fault::Replace => self.lose_one(&membership),
            Fault::TwoOperators => {
                self.operate(Fault::AddMember);
                self.operate(Fault::RemoveMember);
            }
            _ => {
                let to = self.hosts.anybody(&mut self.scheduler);
                let to = self.scheduler.rng().percent(80).then_some(to);
                self.order_from_somebody(Order::Lead, |tag| Event::Lead { tag, to });
            }
        }
    }

    /// A removed member's id is given to a new machine. The old one comes back with its disk, if that is still there, and does
    /// not know that it was removed. False if there is no such id.
    fn add_again(&mut self, learner: bool) -> bool {
        let members = self.observer.members();
        let is_free = |id: NodeId| members.iter().all(|member| id_of(*member) != id_of(id));
        let was_removed = |id: &NodeId| self.observer.ledger().ever_belonged(*id) && is_free(*id);
        let removed: Vec<NodeId> =
            self.hosts.iter().filter(|(id, host)| host.gone && was_removed(id)).map(|(&id, _)| id).collect();
        let Some(id) = self.scheduler.rng().pick(&removed) else { return false };
        self.order(Order::AddAgain(id), MembershipChange::Add { member: address(NodeId(id_of(id))), learner });
        let wait = self.scheduler.rng().below(4 * SECOND);
        let host = self.hosts.host(id);
        if host.kept && host.harmed.is_none() && !host.present {
            host.present = true;
            let life = host.life;
            self.recorder.coverage().count("disks of removed members that came back");
            self.scheduler.after(wait, Action::Start { id, life });
        }
        true
    }

    /// Members that no machine has the number of yet: a machine with an empty disk waited for it.
    pub(super) fn number_machines(&mut self, member: NodeId, peers: &Peers) {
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
            self.recorder.coverage().count("ids given again");
            let wait = self.scheduler.rng().below(2 * SECOND);
            self.scheduler.after(wait, Action::Start { id, life: 0 });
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
        let life = host.life;
        let wait = host.chance.below(2 * SECOND);
        self.scheduler.after(wait, Action::Start { id, life });
        self.order(Order::Add(id), MembershipChange::Add { member: address(id), learner });
    }

    fn order(&mut self, order: Order, change: MembershipChange) {
        self.recorder.note("operator", || format!("orders {order:?}"));
        self.order_from_somebody(order, |tag| Event::Change { tag, change });
    }

    pub(super) fn order_from_somebody(&mut self, order: Order, event: impl FnOnce(node::RequestTag) -> Event) {
        let members = self.observer.members();
        let up: Vec<NodeId> = members.into_iter().filter(|id| self.hosts[id].process.is_some()).collect();
        if let Some(id) = self.scheduler.rng().pick(&up) {
            self.recorder.coverage().count("orders given");
            self.clients.post(
                id,
                Waiter::Order(order),
                event,
                &mut self.scheduler,
                &mut self.hosts,
                &mut self.recorder,
            );
        }
    }

    /// A machine is gone for ever, and its disk with it: it is removed, and another takes its place.
    fn lose_one(&mut self, membership: &Membership) {
        let voters: Vec<NodeId> = membership.voters.iter().copied().collect();
        // Of two voters, which a removal under way may leave, none can be spared.
        let decided = membership.outgoing.is_empty() && !self.observer.is_membership_changing();
        let settled = decided && !self.hosts.is_order_under_way();
        if voters.len() < 3 || !settled || !self.hosts.values().any(Host::is_spare) {
            return;
        }
        let Some(id) = self.scheduler.rng().pick(&voters) else { return };
        self.recorder.coverage().count("disks lost");
        self.recorder.note_of(id, || "is lost with its disk".into());
        self.take_away(id, Death::PowerLost);
        self.observer.lost(id);
        self.scheduler.after(SECOND, Action::Replace(id));
    }

    /// A lost member is removed, as often as it takes, and then replaced.
    pub(super) fn replace(&mut self, id: NodeId) {
        if self.observer.ledger().membership().contains(id) {
            self.order(Order::Remove(id), MembershipChange::Remove { id });
            self.scheduler.after(REPEAT_EVERY, Action::Replace(id));
        } else if !self.clients.mode().resting {
            self.add(false);
        }
    }

    /// A process ends and is not started again.
    fn take_away(&mut self, id: NodeId, death: Death) {
        self.die(id, death, 0);
        let host = self.hosts.host(id);
        // No start that was planned for it counts any more.
        host.life += 1;
        host.present = false;
        host.gone = true;
        host.kept = death == Death::Stopped;
    }

    /// A member stops because it was removed.
    pub(super) fn retire(&mut self, id: NodeId, why: &str) -> Verdict {
        let membership = self.observer.ledger().membership();
        ensure(!membership.contains(id), Invariant::MembersStopOnlyWithReason, || {
            format!("{id} belongs to {:?} and stops: {why}", membership.members())
        })?;
        self.recorder.coverage().count("members that left");
        self.take_away(id, Death::Stopped);
        Ok(())
    }
}
