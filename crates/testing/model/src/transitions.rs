//! The states of the model, the actions that each state enables, and their effects.
//!
//! A *world* ([`Configuration`]) is one bounded scenario. Its *budget* limits how often each action occurs on a path.

use std::panic::{AssertUnwindSafe, catch_unwind};

use raft::testing::Cluster;
use raft::{Effects, Envelope, Index, Input, Message, NodeId, Role, Tag};

use super::configuration::{Budget, Configuration};

/// The state of a cluster, with its remaining budget.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct ModelState {
    /// Three Raft cores, their disks, and the messages in flight.
    pub cluster: Cluster<u8>,
    /// The remaining budget.
    pub left: Budget,
    /// A snapshot was installed.
    pub installed: bool,
    /// A read was answered.
    pub served: bool,
    /// Leadership was handed over on request.
    pub handed_over: bool,
    /// The message of the assertion that failed in the last step. Such a state has no successors.
    pub violation: Option<String>,
}

/// One transition of the model.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Action {
    /// The message at this position among those in flight arrives.
    Deliver(usize),
    /// The message arrives, and a duplicate stays in flight.
    Repeat(usize),
    /// The message is lost.
    Drop(usize),
    /// A disk finishes its oldest write.
    Write(NodeId),
    /// A member crashes, loses its pending writes, and restarts from its disk.
    ///
    /// Other paths cover the variants. A surviving write equals a `Write` before the crash, and a member that stays
    /// down equals one that receives no message.
    Crash(NodeId),
    /// A member has had no message from a leader for the minimum election timeout.
    Silent(NodeId),
    /// A member's election timer runs out.
    ElectionTimeout(NodeId),
    /// All other members get `LeaderSilent`, this member's election timer expires, and all pre-votes arrive at once.
    Campaign(NodeId),
    /// A leader's heartbeat timer runs out.
    HeartbeatTimeout(NodeId),
    /// A leader is asked to append.
    Propose(NodeId),
    /// A leader is asked to read.
    Read(NodeId),
    /// A leader is asked to change the membership to [`Configuration::target`].
    Reconfigure(NodeId),
    /// A leader is asked to hand over.
    Transfer(NodeId, NodeId),
    /// A member makes a snapshot of all that it applied, and compacts its log.
    Compact(NodeId),
    /// The oldest snapshot under way arrives.
    DeliverSnapshot,
    /// The oldest snapshot under way is lost.
    LoseSnapshot,
}

/// The effects of the members in one step, in order.
pub(super) type StepEffects = Vec<(NodeId, Effects<u8>)>;

impl ModelState {
    pub(super) fn new(mut cluster: Cluster<u8>, left: Budget) -> Self {
        cluster.forget_history();
        Self { cluster, left, installed: false, served: false, handed_over: false, violation: None }
    }

    /// Appends all enabled actions.
    pub(super) fn actions(&self, world: &Configuration, actions: &mut Vec<Action>) {
        if self.violation.is_some() {
            return;
        }
        self.network_actions(actions);
        for (&id, member) in &self.cluster.members {
            let Some(raft) = &member.raft else {
                continue;
            };
            if member.disk.pending() > 0 && !world.instant_disks {
                actions.push(Action::Write(id));
            }
            actions.extend((self.left.crashes > 0).then_some(Action::Crash(id)));
            let status = raft.status();
            self.timer_actions(world, id, status.role, actions);
            if status.role == Role::Leader {
                self.actions_of_clients(id, actions);
            }
            if self.left.compactions > 0 && member.applied.min(status.durable) > status.base.index {
                actions.push(Action::Compact(id));
            }
        }
        if !self.cluster.snapshots.is_empty() {
            actions.extend([Action::DeliverSnapshot, Action::LoseSnapshot]);
        }
    }

    fn network_actions(&self, actions: &mut Vec<Action>) {
        let wire = &self.cluster.wire;
        for (position, envelope) in wire.iter().enumerate() {
            // The messages are sorted, so duplicates are adjacent. Trying one of them is enough.
            if position > 0 && wire[position - 1] == *envelope {
                continue;
            }
            if self.cluster.is_running(envelope.to) {
                actions.push(Action::Deliver(position));
                actions.extend((self.left.duplicates > 0).then_some(Action::Repeat(position)));
            }
            actions.extend((self.left.drops > 0).then_some(Action::Drop(position)));
        }
    }

    fn timer_actions(&self, world: &Configuration, id: NodeId, role: Role, actions: &mut Vec<Action>) {
        let leads = role == Role::Leader;
        if !world.instant_pre_votes && !leads {
            actions.push(Action::Silent(id));
        }
        if self.left.elections > 0 {
            actions.push(if world.instant_pre_votes && !leads {
                Action::Campaign(id)
            } else {
                Action::ElectionTimeout(id)
            });
        }
        if leads && self.left.heartbeats > 0 {
            actions.push(Action::HeartbeatTimeout(id));
        }
    }

    fn actions_of_clients(&self, id: NodeId, actions: &mut Vec<Action>) {
        let Budget { proposals, reads, changes, transfers, .. } = self.left;
        actions.extend((proposals > 0).then_some(Action::Propose(id)));
        actions.extend((reads > 0).then_some(Action::Read(id)));
        actions.extend((changes > 0).then_some(Action::Reconfigure(id)));
        if transfers > 0 {
            let others = self.cluster.members.keys().filter(|&&other| other != id);
            actions.extend(others.map(|&other| Action::Transfer(id, other)));
        }
    }

    /// The state after an action, or `None` if it is unchanged. A panic is caught and recorded as a violation.
    pub(super) fn after(&self, world: &Configuration, action: Action) -> Option<Self> {
        let mut next = self.clone();
        let performed = catch_unwind(AssertUnwindSafe(|| next.perform(world, action)));
        if let Err(panic) = performed {
            let message = panic.downcast_ref::<String>().cloned();
            let message = message.or_else(|| panic.downcast_ref::<&str>().map(|&message| message.to_owned()));
            let violation = Some(message.unwrap_or_else(|| "panic without a message".to_owned()));
            return Some(Self { violation, ..self.clone() });
        }
        (next != *self).then_some(next)
    }

    /// Applies an action, and checks the safety properties. Panics on a violation.
    pub(super) fn perform(&mut self, world: &Configuration, action: Action) -> StepEffects {
        let mut step_effects = self.act(world, action);
        if world.instant_disks {
            let ids: Vec<NodeId> = self.cluster.members.keys().copied().collect();
            while let Some(&id) = ids.iter().find(|&id| self.is_writing(*id)) {
                step_effects.push((id, self.cluster.write(id)));
            }
        }
        self.cluster.check();
        self.installed |= step_effects.iter().any(|(_, effects)| effects.installed.is_some());
        self.served |= step_effects.iter().any(|(_, effects)| !effects.reads.is_empty());
        self.handed_over |= step_effects.iter().any(|(_, effects)| !effects.handed_over.is_empty());
        self.drop_stale_messages();
        self.cluster.forget_history();
        step_effects
    }

    fn is_writing(&self, id: NodeId) -> bool {
        self.cluster.is_running(id) && self.cluster.members[&id].disk.pending() > 0
    }

    fn act(&mut self, world: &Configuration, action: Action) -> StepEffects {
        match action {
            Action::Deliver(position) => self.deliver(position),
            Action::Repeat(position) => {
                self.left.duplicates -= 1;
                let again = self.cluster.wire[position].clone();
                self.cluster.wire.push_back(again);
                self.deliver(position)
            }
            Action::Drop(position) => {
                self.left.drops -= 1;
                self.cluster.wire.remove(position);
                StepEffects::new()
            }
            Action::Write(id) => vec![(id, self.cluster.write(id))],
            Action::Crash(id) => {
                self.left.crashes -= 1;
                self.cluster.crash(id, 0);
                vec![(id, self.cluster.restart(id))]
            }
            Action::Silent(id) => self.input(id, Input::LeaderSilent),
            Action::ElectionTimeout(id) => {
                self.left.elections -= 1;
                self.input(id, Input::ElectionTimeout)
            }
            Action::Campaign(id) => {
                self.left.elections -= 1;
                self.campaign(id)
            }
            Action::HeartbeatTimeout(id) => {
                self.left.heartbeats -= 1;
                self.input(id, Input::HeartbeatTimeout)
            }
            Action::Compact(id) => {
                self.left.compactions -= 1;
                vec![(id, self.cluster.compact(id, Index(u64::MAX)))]
            }
            Action::DeliverSnapshot | Action::LoseSnapshot => {
                let under_way = self.cluster.snapshots[0].clone();
                let arrives = action == Action::DeliverSnapshot;
                let step_effects = self.cluster.deliver_snapshot(0, arrives);
                step_effects.map(|(to, from)| vec![(under_way.to, to), (under_way.from, from)]).unwrap_or_default()
            }
            Action::Propose(_) | Action::Read(_) | Action::Reconfigure(_) | Action::Transfer(..) => {
                self.request(world, action)
            }
        }
    }

    fn request(&mut self, world: &Configuration, action: Action) -> StepEffects {
        let Budget { proposals, reads, changes, transfers, .. } = &mut self.left;
        let next = |kind: u64, left: &mut u8| {
            *left -= 1;
            Tag(kind * 100 + u64::from(*left))
        };
        match action {
            Action::Propose(id) => {
                let tag = next(1, proposals);
                let payload = *proposals;
                self.input(id, Input::Propose(tag, payload))
            }
            Action::Read(id) => {
                let tag = next(2, reads);
                self.input(id, Input::ReadIndex(tag))
            }
            Action::Reconfigure(id) => {
                let tag = next(3, changes);
                self.input(id, Input::Reconfigure(tag, world.target.clone()))
            }
            Action::Transfer(id, to) => {
                let tag = next(4, transfers);
                self.input(id, Input::TransferLeader(tag, Some(to)))
            }
            _ => StepEffects::new(),
        }
    }

    fn input(&mut self, id: NodeId, input: Input<u8>) -> StepEffects {
        vec![(id, self.cluster.input(id, input))]
    }

    fn deliver(&mut self, position: usize) -> StepEffects {
        let delivered = self.cluster.deliver(position);
        delivered.map(|(envelope, effects)| vec![(envelope.to, effects)]).unwrap_or_default()
    }

    fn campaign(&mut self, id: NodeId) -> StepEffects {
        let mut step_effects = StepEffects::new();
        let others: Vec<NodeId> = self.cluster.members.keys().copied().filter(|&other| other != id).collect();
        for other in others {
            step_effects.push((other, self.cluster.input(other, Input::LeaderSilent)));
        }
        step_effects.push((id, self.cluster.input(id, Input::ElectionTimeout)));
        let is_pre_vote =
            |sent: &Envelope<u8>| matches!(sent.message, Message::PreVote { .. } | Message::PreVoteResponse { .. });
        let arrives = |state: &Self| {
            state.cluster.wire.iter().position(|sent| is_pre_vote(sent) && state.cluster.is_running(sent.to))
        };
        while let Some(position) = arrives(self) {
            step_effects.extend(self.deliver(position));
        }
        self.cluster.wire.retain(|sent| !is_pre_vote(sent));
        step_effects
    }

    /// Drops messages that their receiver will always ignore, because its durable term is higher. This merges states
    /// that differ only in such messages.
    fn drop_stale_messages(&mut self) {
        let Cluster { wire, members, .. } = &mut self.cluster;
        wire.retain(|envelope| {
            let passed = envelope.term < members[&envelope.to].disk.durable().ballot.term;
            let still_matters = match envelope.message {
                Message::PreVote { .. }
                | Message::RequestVote { .. }
                | Message::AppendEntries { .. }
                | Message::Heartbeat { .. } => true,
                // A refusal may carry a lower term than that of the election.
                Message::PreVoteResponse { .. } | Message::RequestVoteResponse { refusal: Some(_), .. } => true,
                Message::RequestVoteResponse { refusal: None, .. }
                | Message::AppendAccepted { .. }
                | Message::AppendRejected { .. }
                | Message::HeartbeatResponse { .. }
                | Message::Commit { .. }
                | Message::StaleTerm
                | Message::TimeoutNow => false,
            };
            !passed || still_matters
        });
    }
}
