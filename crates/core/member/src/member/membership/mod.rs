//! The members of the ensemble: bootstrap, joining, membership changes, removal, and upgrades of the feature level.
//!
//! This room may import `common`, `peers`, `apply` and `consensus`.

mod bootstrap;
mod changes;
mod joining;
pub(super) mod levels;
pub(super) mod state;
pub(super) mod upgrade;

use raft::{Input, Message, Raft};

use self::bootstrap::Bootstrap;
use self::changes::Changes;
use self::joining::Joining;
use self::levels::change_context;
use self::state::MembershipState;
use self::upgrade::Upgrade;
use crate::change::founded;
use crate::join::{JoinAnswer, JoinRequest};
use crate::member::apply::StateMachine;
use crate::member::common::environment::Environment;
use crate::member::common::random::Random;
use crate::member::consensus::Consensus;
use crate::member::peers::Connections;
use crate::{Batch, DiaryKind, Limits, MemberAddress, Now, Refused, id_of};

/// The parts of this room, and the operations that span several of them. Each part hides its own data.
pub(super) struct Cluster {
    pub(super) state: MembershipState,
    pub(super) changes: Changes,
    pub(super) upgrade: Upgrade,
    pub(super) bootstrap: Bootstrap,
    pub(super) joining: Joining,
}

impl Cluster {
    pub(super) fn restore(raft: &Raft<Batch>, limits: &Limits, now: Now) -> Cluster {
        Cluster {
            state: MembershipState::restore(raft),
            changes: Changes::default(),
            upgrade: Upgrade::default(),
            bootstrap: Bootstrap::new(now, limits),
            joining: Joining::new(now, limits),
        }
    }

    /// The first leader gives the ensemble its number. With that, who founded it stands in the log, and what the
    /// configuration says of it later changes nothing.
    pub(super) fn found_ensemble(
        &mut self,
        environment: &Environment,
        consensus: &mut Consensus,
        connections: &Connections,
        now: Now,
        random: &mut Random,
        is_ready: bool,
    ) {
        if !self.changes.begin_founding(environment, consensus, &self.state, now, is_ready) {
            return;
        }
        let tag = consensus.new_tag();
        let identity = self.state.propose_identity(random.next());
        let membership = self.upgrade.at_first_level(
            environment,
            consensus,
            connections,
            &self.state,
            founded(consensus.raft().membership(), identity),
        );
        consensus.step(Input::Reconfigure(tag, membership));
    }

    /// What keeps this member from taking part, for people.
    pub(super) fn obstacle(
        &self,
        environment: &Environment,
        consensus: &Consensus,
        connections: &Connections,
        machine: &StateMachine,
    ) -> Option<String> {
        match (
            self.joining.join_obstacle(consensus),
            self.bootstrap.bootstrap_obstacle(environment, consensus, connections, machine, &self.state),
        ) {
            (Some(joining), Some(bootstrap))
                if self.bootstrap.backup_obstacle(environment, consensus, machine, &self.state).is_some() =>
            {
                Some(format!("{bootstrap}. {joining}"))
            }
            (Some(joining), Some(bootstrap)) => Some(format!("{joining}. Also, {bootstrap}")),
            (joining, bootstrap) => joining.or(bootstrap),
        }
    }

    /// Whether this member is empty, and must leave a message of consensus unanswered for now.
    pub(super) fn holds_back(
        &self,
        environment: &Environment,
        consensus: &Consensus,
        machine: &StateMachine,
        now: Now,
        message: &Message<Batch>,
    ) -> bool {
        if !environment.options.limits.auto_join || !self.state.is_empty(consensus, machine) {
            return false;
        }
        let asks_for_vote = matches!(message, Message::PreVote { .. } | Message::RequestVote { .. });
        // A leader that never met the lost folder accepts this one. With its data, this member could not be replaced any more.
        let listens = self.joining.listens(now) && !self.bootstrap.has_met_all_listed(environment);
        listens
            || (asks_for_vote
                && (!self.state.is_founder(environment, consensus, machine)
                    || self.bootstrap.delays_bootstrap(environment, consensus, machine, &self.state)))
    }

    pub(super) fn answer_join(
        &mut self,
        environment: &mut Environment,
        consensus: &mut Consensus,
        connections: &Connections,
        now: Now,
        request: &JoinRequest,
        is_leading: bool,
    ) -> JoinAnswer {
        if request.ensemble != environment.options.ensemble {
            let own = &environment.options.ensemble;
            return JoinAnswer::Waiting(format!("the address belongs to ensemble {own:?}: check members.admin"));
        }
        if !is_leading {
            let members = self.state.members();
            let leader = consensus.soft_state().leader;
            return JoinAnswer::NotLeader(leader.and_then(|id| members.get(id)).map(|entry| entry.address.clone()));
        }
        let context = change_context(environment, consensus, connections, now);
        let (membership, answer) =
            match self.joining.plan_join(environment, consensus, &self.state, &self.changes, context, request) {
                Ok(step) => step,
                Err(why) => return JoinAnswer::Waiting(why),
            };
        if let Some(refusal) = consensus.raft().refusal_of_change(&membership) {
            return JoinAnswer::Waiting(Refused::of(refusal).unwrap_or(Refused::ChangeInFlight).to_string());
        }
        let MemberAddress { id, name, peer, .. } = &request.member;
        let step = if answer == JoinAnswer::Adding { "adding it" } else { "removing the previous member with its ID" };
        let text = format!("{name} (ID {}) at {peer} asks to join with an empty data folder: {step}", id_of(*id));
        environment.diary.note(DiaryKind::Membership, text);
        let tag = consensus.new_tag();
        consensus.step(Input::Reconfigure(tag, membership));
        answer
    }

    /// This member decides no more: drops its changes and joins. The requests that wait in `upgrade` stay.
    pub(super) fn leadership_ended(&mut self) {
        self.changes.leadership_ended();
        self.joining.leadership_ended();
    }
}
