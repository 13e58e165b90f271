//! The members of the ensemble: bootstrap, joining, membership changes, removal, and upgrades of the feature level.
//!
//! # The problem
//!
//! Raft is safe because any two majorities share a voter that remembers its votes and entries. Operators break that
//! assumption: they empty disks, reuse IDs, and leave old member lists in configuration files. An empty voter could
//! elect a leader that lacks committed entries. Two empty voters of three could start a second ensemble.
//!
//! # The rule
//!
//! **The log defines the membership, and each member is one data folder.**
//!
//! - The configured list only starts an ensemble. Its *founders* first check that no listed member has data
//!   ([`bootstrap`]). The first leader then logs the list with a random *ensemble ID*, which distinguishes this
//!   ensemble from others.
//! - Operators know a member by its *ID*, and Raft by its *member number*. A new folder under an old ID gets a new
//!   number ([`crate::numbering`], [`joining`]).
//! - The leader makes one change at a time ([`changes`]). A change takes effect when it is appended, but a removed
//!   member stops only after the commit ([`self::state`]).
//! - The membership also carries the *feature level*: the formats and tables that all members support ([`levels`],
//!   [`upgrade`]).
//!
//! # Example
//!
//! Member 3 of three loses its disk, and restarts with `membership.auto_join`. Its peers know number 3 with another
//! folder, and refuse it. It asks the leader to join. After `membership.replace_after` without a message from the old
//! member, the leader removes number 3. It then adds a learner with ID 3 and number `0x1_0003`, which catches up and
//! becomes a voter. No vote or acknowledgement of the lost folder counts for the new one.
//!
//! # Dependencies
//!
//! This module may import `common`, `peers`, `apply` and `consensus`.

mod bootstrap;
mod changes;
mod joining;
pub(super) mod levels;
pub(super) mod state;
pub(super) mod upgrade;

use raft::{Input, Message, Raft};

use self::bootstrap::Bootstrap;
use self::changes::{Changes, change_context};
use self::joining::Joining;
use self::state::MembershipState;
use self::upgrade::{Upgrade, at_first_level};
use crate::change::founded;
use crate::join::{JoinAnswer, JoinRequest};
use crate::member::apply::StateMachine;
use crate::member::common::environment::Environment;
use crate::member::common::random::Random;
use crate::member::consensus::Consensus;
use crate::member::peers::Connections;
use crate::release::Release;
use crate::{Batch, DiaryKind, Limits, MemberAddress, Now, Refused, id_of};

/// The parts of this module, and the operations that span several of them. Each part hides its own data.
pub(super) struct Cluster {
    pub(super) state: MembershipState,
    pub(super) changes: Changes,
    pub(super) upgrade: Upgrade,
    pub(super) bootstrap: Bootstrap,
    pub(super) joining: Joining,
}

impl Cluster {
    pub(super) fn restore(raft: &Raft<Batch>, own: &Release, limits: &Limits, now: Now) -> Cluster {
        Cluster {
            state: MembershipState::restore(raft, own),
            changes: Changes::default(),
            upgrade: Upgrade::default(),
            bootstrap: Bootstrap::new(now, limits),
            joining: Joining::new(now, limits),
        }
    }

    /// Proposes the ensemble ID, if this member is the first leader. That entry also records the founders, so
    /// later edits of the configured list have no effect.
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
        let membership = at_first_level(
            environment,
            consensus,
            connections,
            &self.state,
            &founded(consensus.raft().membership(), identity),
        );
        consensus.step(Input::Reconfigure(tag, membership));
    }

    /// Raises the feature level if that is due. Only an active leader calls it.
    pub(super) fn check_level(
        &mut self,
        environment: &Environment,
        consensus: &mut Consensus,
        connections: &Connections,
        now: Now,
    ) {
        self.upgrade.check_level(environment, consensus, connections, &self.state, &self.changes, now);
    }

    /// The reason why this member cannot take part in the ensemble, for the status.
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

    /// Whether this member must ignore a Raft message, because it is empty and may have to join under a new number.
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
        // A leader that never saw the lost folder accepts the new one. With that leader's data, this member could no
        // longer ask to join. So it first waits for refusals from the other listed members.
        let listens = self.joining.listens(now) && !self.bootstrap.has_met_all_listed(environment);
        listens
            || (asks_for_vote
                && (!self.state.is_founder(environment, consensus, machine)
                    || self.bootstrap.delays_bootstrap(environment, consensus, machine, &self.state)))
    }

    /// Decides a join request, and proposes the membership change that it needs.
    pub(super) fn handle_join(
        &mut self,
        environment: &mut Environment,
        consensus: &mut Consensus,
        now: Now,
        request: &JoinRequest,
        is_leading: bool,
    ) -> JoinAnswer {
        if request.ensemble != environment.options.ensemble {
            let own = &environment.options.ensemble;
            return JoinAnswer::Waiting(format!("the address belongs to cluster {own:?}: check members.admin"));
        }
        if !is_leading {
            let members = self.state.members();
            let leader = consensus.soft_state().leader;
            return JoinAnswer::NotLeader(leader.and_then(|id| members.get(id)).map(|entry| entry.address.clone()));
        }

        let context = change_context(environment, now);
        let (membership, answer) =
            match self.joining.plan_join(environment, consensus, &self.state, &self.changes, context, request) {
                Ok(step) => step,
                Err(reason) => return JoinAnswer::Waiting(reason),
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

    /// Drops the pending changes and joins, and stops the timer of an upgrade.
    pub(super) fn leadership_ended(&mut self) {
        self.changes.leadership_ended();
        self.joining.leadership_ended();
        self.upgrade = Upgrade::default();
    }
}
