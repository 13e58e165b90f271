//! Bootstrap: the conditions under which members with empty data folders start a new ensemble.
//!
//! Invariant: **no second ensemble is bootstrapped beside a member that has data and can be reached.** Two of three
//! members whose disks were emptied are a majority of their list. So a member without log entries neither campaigns nor
//! votes for another such member until all listed members have answered that they have no data.
//!
//! A member that does not answer may have data, so the others wait for it. Only without
//! [`Limits::bootstrap_requires_all`](crate::Limits::bootstrap_requires_all) does a majority go on after
//! [`Limits::bootstrap_wait`](crate::Limits::bootstrap_wait).

use std::collections::{BTreeMap, BTreeSet};

use raft::{Message, NodeId};

use super::state::MembershipState;
use crate::clock::{Duration, Monotonic};
use crate::member::apply::StateMachine;
use crate::member::common::environment::Environment;
use crate::member::consensus::Consensus;
use crate::member::peers::Connections;
use crate::{Batch, DiaryKind, Now, id_of};

/// The information from peers and from the backup store that decides whether this member may bootstrap.
pub(in crate::member) struct Bootstrap {
    /// The end of [`Limits::bootstrap_wait`](crate::Limits::bootstrap_wait). `None` once it has passed.
    waits_until: Option<Monotonic>,
    /// The end of [`Limits::bootstrap_listen`](crate::Limits::bootstrap_listen). `None` once it has passed.
    listens_until: Option<Monotonic>,
    /// Members that were connected since the start.
    answered: BTreeSet<NodeId>,
    /// The IDs of the members that have data. Their member numbers may differ from those in the configuration.
    have_data: BTreeSet<NodeId>,
    /// The reason that each disconnected peer gave for refusing this member.
    refusals: BTreeMap<NodeId, String>,
    /// The reason why the store of the continuous backup forbids a new ensemble.
    backup: Option<String>,
}

impl Bootstrap {
    pub(super) fn new(now: Now, limits: &crate::Limits) -> Bootstrap {
        let listen = limits.bootstrap_listen;
        Bootstrap {
            listens_until: (!listen.is_zero()).then(|| now.monotonic().saturating_add(Duration::from(listen))),
            waits_until: Some(now.monotonic().saturating_add(Duration::from(limits.bootstrap_wait))),
            answered: BTreeSet::new(),
            have_data: BTreeSet::new(),
            refusals: BTreeMap::new(),
            backup: limits
                .bootstrap_checks_backup
                .then(|| "the bootstrap waits for the check of backup.folder or backup.url".into()),
        }
    }

    pub(in crate::member) fn connected(&mut self, peer: NodeId) {
        self.answered.insert(peer);
        self.refusals.remove(&peer);
    }

    /// Records whether a peer has data. The peer need not be listed, because it may have replaced a listed member.
    pub(in crate::member) fn peer_has_data(
        &mut self,
        environment: &mut Environment,
        consensus: &Consensus,
        machine: &StateMachine,
        membership_state: &MembershipState,
        peer: NodeId,
        has_data: bool,
    ) {
        if !membership_state.is_founder(environment, consensus, machine) {
            return;
        }
        let peer = NodeId(id_of(peer));
        environment.status_due = true;
        if !has_data {
            self.have_data.remove(&peer);
        } else if self.have_data.insert(peer) {
            let line =
                format!("does not bootstrap a new cluster: {} has the data of one", environment.diary.name(peer));
            environment.diary.note(DiaryKind::Membership, line);
        }
    }

    /// Records a failed connection attempt. `refusal` is `None` if the peer did not respond.
    pub(in crate::member) fn dial_failed(
        &mut self,
        environment: &mut Environment,
        peer: NodeId,
        refusal: Option<String>,
    ) {
        let before = self.refusals.remove(&peer);
        environment.status_due |= before != refusal;
        self.refusals.extend(refusal.map(|reason| (peer, reason)));
    }

    /// Records the result of the search for an earlier ensemble's backup. `None` permits the bootstrap.
    pub(in crate::member) fn backup_checked(
        &mut self,
        environment: &mut Environment,
        consensus: &Consensus,
        machine: &StateMachine,
        membership_state: &MembershipState,
        obstacle: Option<String>,
    ) {
        let before = std::mem::replace(&mut self.backup, obstacle);
        environment.status_due = true;
        let is_new = |reason: &String| before.as_ref() != Some(reason) && self.have_data.is_empty();
        if let Some(line) = self.backup_obstacle(environment, consensus, machine, membership_state).filter(is_new) {
            environment.diary.note(DiaryKind::Membership, line);
        }
    }

    /// The reason why the backup store forbids a bootstrap. A restored member is exempt, even if its backup was empty.
    pub(super) fn backup_obstacle(
        &self,
        environment: &Environment,
        consensus: &Consensus,
        machine: &StateMachine,
        membership_state: &MembershipState,
    ) -> Option<String> {
        let is_restored = || crate::restored::is_marked(&crate::roster::Roster::of(consensus.raft().membership()));
        let backup = self.backup.as_ref()?;
        if !membership_state.is_founder(environment, consensus, machine) || is_restored() {
            return None;
        }
        Some(backup.clone())
    }

    /// The reason with which this member refuses other empty members. They may have no backup of their own, and would take its
    /// connection for consent. A peer with data stops them anyway.
    pub(in crate::member) fn veto(
        &self,
        environment: &Environment,
        consensus: &Consensus,
        machine: &StateMachine,
        membership_state: &MembershipState,
    ) -> Option<String> {
        if !self.have_data.is_empty() {
            return None;
        }
        self.backup_obstacle(environment, consensus, machine, membership_state)
    }

    /// Names the members that are still silent after `bootstrap.wait`.
    pub(in crate::member) fn check_bootstrap(
        &mut self,
        environment: &mut Environment,
        consensus: &Consensus,
        machine: &StateMachine,
        membership_state: &MembershipState,
        now: Now,
    ) {
        self.listens_until.take_if(|until| *until <= now.monotonic());
        if self.waits_until.take_if(|until| *until <= now.monotonic()).is_none()
            || !membership_state.is_founder(environment, consensus, machine)
        {
            return;
        }

        let silent = names(environment, self.silent_members(environment, consensus));
        if !silent.is_empty() && self.have_data.is_empty() {
            let result = if environment.options.limits.bootstrap_waits_for_all() {
                "a new cluster waits for all listed members (bootstrap.require_all)"
            } else {
                "a majority may bootstrap a new cluster"
            };
            let line = format!("no answer from {silent} within bootstrap.wait: {result}");
            environment.diary.note(DiaryKind::Membership, line);
        }
    }

    /// Whether this member must not help to bootstrap an ensemble at present.
    pub(in crate::member) fn delays_bootstrap(
        &self,
        environment: &Environment,
        consensus: &Consensus,
        machine: &StateMachine,
        membership_state: &MembershipState,
    ) -> bool {
        if self.backup_obstacle(environment, consensus, machine, membership_state).is_some() {
            return true;
        }
        let may_wait = self.waits_until.is_some() || environment.options.limits.bootstrap_waits_for_all();
        let waits =
            || self.listens_until.is_some() || may_wait && self.silent_members(environment, consensus).next().is_some();
        membership_state.is_founder(environment, consensus, machine) && (!self.have_data.is_empty() || waits())
    }

    /// Asserts the rule against a second ensemble, just before this member campaigns.
    pub(in crate::member) fn assert_may_campaign(
        &self,
        environment: &Environment,
        consensus: &Consensus,
        machine: &StateMachine,
        membership_state: &MembershipState,
    ) {
        assert!(
            self.have_data.is_empty() || !membership_state.is_founder(environment, consensus, machine),
            "an empty member does not campaign beside a member with data"
        );
    }

    /// Whether `message` requests a vote that would bootstrap an ensemble too early. A candidate with log entries
    /// belongs to an existing ensemble.
    pub(in crate::member) fn is_early_bootstrap(
        &self,
        environment: &Environment,
        consensus: &Consensus,
        machine: &StateMachine,
        membership_state: &MembershipState,
        message: &Message<Batch>,
    ) -> bool {
        let (Message::PreVote { last } | Message::RequestVote { last, .. }) = message else { return false };
        *last <= consensus.raft().last() && self.delays_bootstrap(environment, consensus, machine, membership_state)
    }

    /// The reason why this member is refused or delays the bootstrap, for the status.
    pub(super) fn bootstrap_obstacle(
        &self,
        environment: &Environment,
        consensus: &Consensus,
        connections: &Connections,
        machine: &StateMachine,
        membership_state: &MembershipState,
    ) -> Option<String> {
        if let Some(reason) = self.veto(environment, consensus, machine, membership_state) {
            return Some(reason);
        }

        let is_wanted =
            |peer: &NodeId| !connections.is_connected(*peer) && is_refusal_relevant(environment, consensus, *peer);
        if let Some((peer, reason)) = self.refusals.iter().find(|(peer, _)| is_wanted(peer)) {
            return Some(format!("{} refuses this member: {reason}", environment.diary.name(*peer)));
        }

        if !self.delays_bootstrap(environment, consensus, machine, membership_state) {
            return None;
        }

        let have_data = names(environment, self.have_data.iter().copied());
        if !have_data.is_empty() {
            return Some(format!("this member has no data, and waits for a leader with the data of {have_data}"));
        }
        if self.silent_members(environment, consensus).next().is_none() {
            return Some("the bootstrap of a new cluster first listens for members with data".into());
        }

        let key = if environment.options.limits.bootstrap_waits_for_all() {
            "bootstrap.require_all"
        } else {
            "bootstrap.wait"
        };
        Some(format!(
            "the bootstrap of a new cluster waits for {} ({key})",
            names(environment, self.silent_members(environment, consensus))
        ))
    }

    /// Whether each other member of the configuration was connected since the start, under any number.
    pub(super) fn has_met_all_listed(&self, environment: &Environment) -> bool {
        let was_met = |id: NodeId| self.answered.iter().any(|peer| id_of(*peer) == id_of(id));
        environment.options.members.iter().all(|member| member.id == environment.options.id || was_met(member.id))
    }

    /// Listed members that have not answered since the start.
    fn silent_members(&self, environment: &Environment, consensus: &Consensus) -> impl Iterator<Item = NodeId> {
        let listed = consensus.raft().membership().members().into_iter();
        listed.filter(|id| *id != environment.options.id && !self.answered.contains(id))
    }
}

/// Whether a peer's refusal is relevant: the peer is in the membership, or this member is not in it yet.
fn is_refusal_relevant(environment: &Environment, consensus: &Consensus, peer: NodeId) -> bool {
    let membership = consensus.raft().membership();
    membership.contains(peer) || !membership.contains(environment.options.id)
}

fn names(environment: &Environment, members: impl Iterator<Item = NodeId>) -> String {
    members.map(|id| environment.diary.name(id)).collect::<Vec<_>>().join(", ")
}
