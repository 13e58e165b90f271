//! Operators: they add, promote, remove and replace members while the ensemble serves, order another leader, and now
//! and then do not know of each other.

use node::{Answer as Told, Event, PeerKind, Peers};
use node::{Failure, MemberAddress, MembershipChange, NodeId, id_of};
use raft::Membership;

use super::clients::Waiter;
use super::host::Host;
use super::{Action, World};
use crate::clock::SECOND;
use crate::disk::Death;
use crate::fault::Fault;
use crate::invariants::{Invariant, Verdict, ensure};

/// What an operator ordered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Order {
    /// A new member, or a learner that stays one.
    Add(NodeId),
    /// A new member with the id of this one, which was removed.
    AddAgain(NodeId),
    /// A learner is to vote.
    Promote(NodeId),
    /// A member is to go.
    Remove(NodeId),
    /// Another leader.
    Lead,
}

/// How often an operator repeats what must be done and is not done yet.
const REPEAT_EVERY: u64 = 2 * SECOND;

impl World {
    /// Who belongs to the ensemble, as far as it is decided.
    pub(super) fn members(&self) -> Vec<NodeId> {
        self.observer.ledger().membership().members().into_iter().collect()
    }

    /// Something is ordered.
    pub(super) fn operate(&mut self, fault: Fault) {
        let membership = self.observer.ledger().membership().clone();
        // With one less, what a harmed disk forgot could be what only a minority still has. And who was lost for good is
        // removed before another goes: the two may be all that held something, and the leader may not have noticed yet
        // that it can spare none.
        let removes = matches!(fault, Fault::RemoveMember | Fault::RemoveLeader | Fault::Replace);
        let lost = |id: &NodeId| !self.hosts[id].present;
        if removes && (self.anybody_harmed() || membership.members().iter().any(lost)) {
            return;
        }
        match fault {
            Fault::AddMember => self.add(false),
            Fault::AddLearner => self.add(true),
            Fault::Promote => {
                let learners: Vec<NodeId> = membership.learners.keys().copied().collect();
                if let Some(id) = self.chance.pick(&learners) {
                    self.order(Order::Promote(id), MembershipChange::Promote { id });
                }
            }
            Fault::RemoveMember => {
                let members: Vec<NodeId> = membership.members().into_iter().collect();
                if let Some(id) = self.chance.pick(&members).filter(|_| members.len() > 2) {
                    self.order(Order::Remove(id), MembershipChange::Remove { id });
                }
            }
            Fault::RemoveLeader => {
                if let Some(id) = self.leader().filter(|_| membership.voters.len() > 2) {
                    self.order(Order::Remove(id), MembershipChange::Remove { id });
                }
            }
            Fault::Replace => self.lose_one(&membership),
            Fault::TwoOperators => {
                self.operate(Fault::AddMember);
                self.operate(Fault::RemoveMember);
            }
            _ => {
                let to = self.anybody();
                let to = self.chance.percent(80).then_some(to);
                self.order_from_somebody(Order::Lead, |tag| Event::Lead { tag, to });
            }
        }
    }

    /// A removed member's id is given to a new machine. The old one comes back with its disk, if that is still there, and does
    /// not know that it was removed. False if there is no such id.
    fn add_again(&mut self, learner: bool) -> bool {
        let members = self.members();
        let is_free = |id: NodeId| members.iter().all(|member| id_of(*member) != id_of(id));
        let was_removed = |id: &NodeId| self.observer.ledger().ever_belonged(*id) && is_free(*id);
        let removed: Vec<NodeId> =
            self.hosts.iter().filter(|(id, host)| host.gone && was_removed(id)).map(|(&id, _)| id).collect();
        let Some(id) = self.chance.pick(&removed) else { return false };
        self.order(Order::AddAgain(id), MembershipChange::Add { member: address(NodeId(id_of(id))), learner });
        let wait = self.chance.below(4 * SECOND);
        let host = self.host(id);
        if host.kept && host.harmed.is_none() && !host.present {
            host.present = true;
            let life = host.life;
            self.coverage.count("disks of removed members that came back");
            self.after(wait, Action::Start { id, life });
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
            if self.hosts.contains_key(&id) {
                continue;
            }
            let others: Vec<NodeId> = self.hosts.keys().copied().collect();
            self.network.add(id, &others);
            self.observer.add(id);
            let mut host = Host::new(id, &self.plan, self.chance.branch());
            host.present = true;
            host.options.members = all.iter().copied().map(address).collect();
            self.hosts.insert(id, host);
            self.coverage.count("ids given again");
            let wait = self.chance.below(2 * SECOND);
            self.after(wait, Action::Start { id, life: 0 });
        }
    }

    fn add(&mut self, learner: bool) {
        if self.chance.percent(50) && self.add_again(learner) {
            return;
        }
        let spare: Vec<NodeId> = self.hosts.iter().filter(|(_, host)| host.is_spare()).map(|(id, _)| *id).collect();
        let Some(&id) = spare.first() else { return };
        let known = self.members();
        let host = self.host(id);
        host.present = true;
        host.options.members = known.into_iter().chain([id]).map(address).collect();
        let life = host.life;
        let wait = host.chance.below(2 * SECOND);
        self.after(wait, Action::Start { id, life });
        self.order(Order::Add(id), MembershipChange::Add { member: address(id), learner });
    }

    fn order(&mut self, order: Order, change: MembershipChange) {
        self.note("operator", || format!("orders {order:?}"));
        self.order_from_somebody(order, |tag| Event::Change { tag, change });
    }

    pub(super) fn order_from_somebody(&mut self, order: Order, event: impl FnOnce(node::RequestTag) -> Event) {
        let members = self.members();
        let up: Vec<NodeId> = members.into_iter().filter(|id| self.hosts[id].process.is_some()).collect();
        if let Some(id) = self.chance.pick(&up) {
            self.coverage.count("orders given");
            self.post(id, Waiter::Order(order), event);
        }
    }

    /// An operator hears what came of an order.
    pub(super) fn order_told(&mut self, order: Order, told: &Result<Told, Failure>) -> Verdict {
        self.note("operator", || format!("hears of {order:?}: {told:?}"));
        match told {
            Ok(Told::Changed { member }) => {
                self.coverage.count("orders carried out");
                let ledger = self.observer.ledger();
                let now = ledger.membership();
                let done = match order {
                    // Once an id was used again, every new member has a higher number than its id.
                    Order::Add(id) => id_of(*member) == id_of(id) && ledger.ever_belonged(*member),
                    Order::Promote(id) => ledger.ever_belonged(id),
                    Order::AddAgain(id) => {
                        *member != id && id_of(*member) == id_of(id) && ledger.ever_belonged(*member)
                    }
                    Order::Remove(id) => !now.contains(id),
                    Order::Lead => false,
                };
                ensure(done, Invariant::OrdersAreCarriedOut, || {
                    let voters = &now.voters;
                    let outgoing = &now.outgoing;
                    format!("{order:?} is said to be carried out, voters are {voters:?}, and half way {outgoing:?}")
                })
            }
            Ok(Told::Led { .. }) => {
                self.coverage.count("transfers carried out");
                Ok(())
            }
            Ok(Told::Refused(_)) => {
                self.coverage.count("orders refused");
                Ok(())
            }
            _ => {
                self.coverage.count("orders that failed");
                Ok(())
            }
        }
    }

    /// A machine is gone for ever, and its disk with it: it is removed, and another takes its place.
    fn lose_one(&mut self, membership: &Membership) {
        let voters: Vec<NodeId> = membership.voters.iter().copied().collect();
        // Of two voters, which a removal under way may leave, none can be spared.
        let decided = membership.outgoing.is_empty() && !self.observer.is_membership_changing();
        let settled = decided && !self.is_order_under_way();
        if voters.len() < 3 || !settled || !self.hosts.values().any(Host::is_spare) {
            return;
        }
        let Some(id) = self.chance.pick(&voters) else { return };
        self.coverage.count("disks lost");
        self.note_of(id, || "is lost with its disk".into());
        self.take_away(id, Death::PowerLost);
        self.observer.lost(id);
        self.after(SECOND, Action::Replace(id));
    }

    /// Whether an operator waits for a change, of which no log need tell yet.
    fn is_order_under_way(&self) -> bool {
        let mut processes = self.hosts.values().filter_map(|host| host.process.as_ref());
        let change = |waiter: &Waiter| matches!(waiter, Waiter::Order(order) if *order != Order::Lead);
        processes.any(|process| process.waiting.values().any(change))
    }

    /// A lost member is removed, as often as it takes, and then replaced.
    pub(super) fn replace(&mut self, id: NodeId) {
        if self.observer.ledger().membership().contains(id) {
            self.order(Order::Remove(id), MembershipChange::Remove { id });
            self.after(REPEAT_EVERY, Action::Replace(id));
        } else if !self.client_mode.resting {
            self.add(false);
        }
    }

    /// A process ends and is not started again.
    pub(super) fn take_away(&mut self, id: NodeId, death: Death) {
        self.die(id, death, 0);
        let host = self.host(id);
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
        self.coverage.count("members that left");
        self.take_away(id, Death::Stopped);
        Ok(())
    }

    /// A process hears with whom it is to be connected.
    pub(super) fn follow_peers(&mut self, id: NodeId, peers: Peers) {
        let Some(process) = &mut self.host(id).process else { return };
        process.peers = Some(peers);
        for peer in self.ids().into_iter().filter(|&peer| peer != id) {
            let ends = crate::network::pair(id, peer);
            if self.knows(id, peer) {
                self.expect_attempt(ends);
            } else if self.greeted(id, peer) != PeerKind::Newer {
                self.sever(ends, None);
            }
        }
    }

    /// Whether a running process keeps a connection with a peer.
    pub(super) fn knows(&self, id: NodeId, peer: NodeId) -> bool {
        let host = &self.hosts[&id];
        let Some(process) = &host.process else { return false };
        let list = process.peers.as_ref().map_or(&host.options.members, |peers| &peers.list);
        list.iter().any(|member| member.id == peer)
    }

    /// What a peer is to a running process that it greets.
    pub(super) fn greeted(&self, id: NodeId, peer: NodeId) -> PeerKind {
        let peers = |id: NodeId| self.hosts[&id].process.as_ref().and_then(|process| process.peers.as_ref());
        let ensemble_id = peers(peer).map_or(0, |peers| peers.ensemble_id);
        match peers(id) {
            Some(peers) => peers.classify(peer, ensemble_id),
            None if self.knows(id, peer) => PeerKind::Known,
            None => PeerKind::Unknown,
        }
    }
}

/// Where a member is found.
pub(super) fn address(id: NodeId) -> MemberAddress {
    MemberAddress {
        id,
        name: format!("m{}", id.0),
        peer: format!("m{}:2380", id.0),
        client: std::collections::BTreeMap::new(),
        priority: 0,
    }
}
