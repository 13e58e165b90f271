//! Membership as this member knows it: the list of its peers, and its own removal.
//!
//! Two memberships matter. The *newest* in the log determines the connections, because it takes effect when it is
//! appended. Clients see the *applied* one, because it is committed.

use std::sync::Arc;

use raft::{LogId, Membership, NodeId, Raft};

use crate::clock::{Duration, Monotonic};
use crate::member::apply::StateMachine;
use crate::member::common::environment::Environment;
use crate::member::common::event::Peers;
use crate::member::consensus::Consensus;
use crate::member::peers::Connections;
use crate::message::LeaderRequest;
use crate::numbering::ID_MAX;
use crate::release::{FeatureLevel, Release};
use crate::roster::{MemberRecord, Roster};
use crate::{Batch, DiaryKind, MemberAddress, Members, MembershipChange, Now, id_of, initial_revision, restored};

/// The heartbeat intervals for which a removed member keeps running, so that its last messages arrive.
const RETIRE_HEARTBEATS: u64 = 2;
/// The interval between two requests to update this member's addresses.
const INTRODUCE_EVERY: Duration = Duration::from_secs(1);

/// The newest and the applied membership, and this member's own position in them.
///
/// Invariant: `members` is decoded from `applied`, and `roster` from `newest`.
pub(in crate::member) struct MembershipState {
    newest: Membership,
    /// The entry that holds `newest`. Comparing this ID is cheaper than comparing memberships.
    newest_by: LogId,
    roster: Roster,
    applied: Membership,
    /// The feature level of `applied`.
    level: FeatureLevel,
    /// Whether `level` is at least the base level. Each turn of a leader asks, so the answer is kept.
    has_base_level: bool,
    /// The highest version so far, also in the log at the start. So a replay of the log reports no old upgrade.
    highest_version: u16,
    members: Arc<Members>,
    /// Whether a change has yet to be passed to the peer transport.
    has_unreported_change: bool,
    proposed_identity: Option<ProposedIdentity>,
    /// The time of the next address update. `None` once the membership has matched the configuration.
    introduce_at: Option<Monotonic>,
    /// The time at which this member stops after its removal.
    retires_at: Option<Monotonic>,
    /// Whether a peer has reported that this member's number belongs to a removed member.
    has_used_number: bool,
    /// Whether this member stays out of consensus until it is added under another number.
    waits: bool,
}

/// The ensemble ID that this process has proposed.
#[derive(Clone, Copy, Debug)]
struct ProposedIdentity {
    identity: u64,
    /// The value before it (see [`initial_revision`]).
    placeholder: u64,
}

impl MembershipState {
    pub(super) fn restore(raft: &Raft<Batch>, own: &Release) -> MembershipState {
        let newest = raft.membership().clone();
        let applied = raft.meta_at(raft.applied()).map_or_else(Membership::default, |meta| meta.membership);
        let level = Roster::of(&applied).level;
        MembershipState {
            roster: Roster::of(&newest),
            members: Arc::new(Members::of(&applied)),
            newest,
            newest_by: raft.membership_id(),
            highest_version: Roster::of(raft.membership()).level.version,
            has_base_level: level == level.with_base(own),
            level,
            applied,
            has_unreported_change: true,
            proposed_identity: None,
            introduce_at: Some(Monotonic::START),
            retires_at: None,
            has_used_number: false,
            waits: false,
        }
    }

    /// The members of the applied membership.
    pub(in crate::member) fn members(&self) -> Arc<Members> {
        self.members.clone()
    }

    /// The ensemble ID in the applied membership. 0 before the ensemble has one.
    pub(in crate::member) fn ensemble_id(&self) -> u64 {
        self.members.ensemble_id
    }

    /// The applied membership.
    pub(in crate::member) fn applied(&self) -> &Membership {
        &self.applied
    }

    /// The applied feature level, which all members support and may use.
    pub(in crate::member) fn level(&self) -> &FeatureLevel {
        &self.level
    }

    /// Whether all members read what this release writes: see [`crate::release`].
    pub(in crate::member) fn has_base_level(&self) -> bool {
        self.has_base_level
    }

    /// Whether this member waits to be added under the ID of an earlier member.
    ///
    /// It stays out of consensus until it has its own number. Its configuration may list it as a founder, and two such
    /// members could bootstrap a second ensemble.
    pub(in crate::member) fn waits(&self) -> bool {
        self.waits
    }

    /// Keeps this member out of consensus, because its number belongs to another data folder.
    pub(super) fn wait_for_number(&mut self) {
        self.waits = true;
    }

    /// The time at which this member stops after its removal. [`Monotonic::NEVER`] if it is not removed.
    pub(in crate::member) fn retires_at(&self) -> Monotonic {
        self.retires_at.unwrap_or(Monotonic::NEVER)
    }

    /// Whether a membership change is in the log, but not completely applied.
    pub(super) fn is_changing_members(&self, consensus: &Consensus) -> bool {
        let newest = consensus.raft().membership();
        newest.is_joint() || *newest != self.applied
    }

    /// Whether this member would bootstrap an empty ensemble. A restored member has no log entry either, but it has
    /// data.
    pub(super) fn is_founder(&self, environment: &Environment, consensus: &Consensus, machine: &StateMachine) -> bool {
        self.is_empty(consensus, machine)
            && consensus.raft().membership().contains(environment.options.id)
            && !self.waits()
    }

    /// Whether this member has no entry and no data. It may have voted.
    pub(super) fn is_empty(&self, consensus: &Consensus, machine: &StateMachine) -> bool {
        let positions = consensus.raft().positions();
        positions.last == positions.base && self.ensemble_id() == 0 && machine.state().bytes() == 0
    }

    /// Derives the ID of a new ensemble from a random `draw`, and records that ID as proposed.
    pub(super) fn propose_identity(&mut self, draw: u64) -> u64 {
        assert!(self.ensemble_id() == 0, "an ensemble is founded only once");
        let identity = initial_revision::number(self.roster.identity, draw);
        self.proposed_identity = Some(ProposedIdentity { identity, placeholder: self.roster.identity });
        identity
    }

    /// Requests an update if this member's configured name, addresses or priority differ from the membership, as after
    /// a move to another machine. The requests end at the first match, so an operator's later change stays.
    ///
    /// Returns the request to send to the leader.
    #[must_use]
    pub(in crate::member) fn introduce_itself(
        &mut self,
        environment: &Environment,
        consensus: &Consensus,
        now: Now,
    ) -> Option<LeaderRequest> {
        if self.introduce_at.is_none_or(|due| now.monotonic() < due) || consensus.soft_state().leader.is_none() {
            return None;
        }
        // During a replay of the log, the applied membership may be outdated.
        if self.applied != self.newest {
            return None;
        }

        let id = environment.options.id;
        let (Some(known), Some(own)) = (self.members.get(id), environment.options.own()) else { return None };
        if known.address == *own {
            self.introduce_at = None;
            return None;
        }

        self.introduce_at = Some(now.monotonic().saturating_add(INTRODUCE_EVERY));
        let MemberAddress { name, peer, mut client, priority, .. } = own.clone();
        // An empty address removes a port that is no longer configured.
        for port in known.address.client.keys() {
            client.entry(port.clone()).or_default();
        }
        let update =
            MembershipChange::Update { id, name: Some(name), peer: Some(peer), client, priority: Some(priority) };
        Some(LeaderRequest::Change(update))
    }

    /// Records an applied membership, and stops this member if it was removed or does not support the level.
    pub(in crate::member) fn membership_applied(
        &mut self,
        environment: &mut Environment,
        connections: &Connections,
        now: Now,
        membership: &Membership,
    ) {
        let id = environment.options.id;
        let roster = Roster::of(membership);
        // A new member without `join` starts with its configured list. Memberships from before its addition do not
        // remove it.
        let belonged = self.applied.contains(id) && id.0 <= roster.last_id;
        self.applied = membership.clone();
        let was_founded = self.ensemble_id() != 0;
        let has_risen = roster.level.version > self.highest_version;
        self.highest_version = self.highest_version.max(roster.level.version);
        self.level = roster.level;
        self.has_base_level = self.level == self.level.with_base(connections.own());
        self.members = Arc::new(Members::of(membership));
        self.has_unreported_change = true;
        environment.status_due = true;
        let known = self.members.get(id);
        let is_newest = *membership == self.newest;
        if is_newest && known.is_some_and(|known| Some(&known.address) == environment.options.own()) {
            self.introduce_at = None;
        }
        if belonged && !membership.contains(id) && self.retires_at.is_none() {
            environment.diary.note(DiaryKind::Membership, "was removed from the cluster".into());
            let grace_period = environment.options.timeouts().heartbeat.saturating_mul(RETIRE_HEARTBEATS);
            self.retires_at = Some(now.monotonic().saturating_add(grace_period));
        }

        if let Err(reason) = self.level.check(connections.own()) {
            environment.fail(DiaryKind::Fatal, format!("this version {reason}: start a newer version"));
        } else if was_founded && has_risen {
            let version = self.level.version;
            let line = format!(
                "the upgrade is finished: the cluster uses peer protocol {version}, and refuses older versions"
            );
            environment.diary.note(DiaryKind::Upgrade, line);
        }
    }

    /// Handles a peer's report that this member was removed.
    ///
    /// A joining member has no ensemble ID yet. So the peer may belong to another ensemble, such as a copy that tests a
    /// recovery. That peer's report must not keep the member from following its leader.
    pub(in crate::member) fn handle_removal(
        &mut self,
        environment: &mut Environment,
        consensus: &Consensus,
        connections: &Connections,
        now: Now,
        by: NodeId,
    ) {
        let is_joining = environment.options.join && self.roster.identity == 0;
        let auto_join = environment.options.limits.auto_join;
        if consensus.is_blank() {
            // The folder is new, and only reuses the ID of a removed member. This member waits until it is added.
            self.waits |= auto_join || !is_joining;
            if !std::mem::replace(&mut self.has_used_number, true) && !auto_join {
                let id = id_of(environment.options.id);
                let text = format!("waits for `conclave member add`: the previous member with ID {id} was removed");
                environment.diary.note(DiaryKind::Membership, text);
            }
            return;
        }

        // After a real removal, all connections close, and the peer repeats its report.
        if is_joining && !connections.connected().is_empty() {
            return;
        }

        if self.retires_at.is_none() {
            let name = environment.diary.name(by);
            environment.diary.note(DiaryKind::Membership, format!("{name} reports: this member was removed"));
            self.retires_at = Some(now.monotonic());
        }
    }

    /// Stops a removed member once its shutdown is due.
    ///
    /// Returns whether the member stops.
    #[must_use]
    pub(in crate::member) fn retire(&self, environment: &mut Environment, now: Now) -> bool {
        if now.monotonic() < self.retires_at() {
            return false;
        }
        let id = id_of(environment.options.id);
        let advice = match environment.options.own() {
            Some(MemberAddress { name, .. }) if environment.options.limits.auto_join => format!(
                "Its data folder is kept. To join again, empty the folder; on Kubernetes, delete the claim data-{name} and the pod"
            ),
            _ => "To reuse the machine, empty the data folder, set `join = true` and add a new member".to_owned(),
        };
        environment.effects.retired =
            Some(format!("member {id} was removed from cluster {:?}. {advice}", environment.options.ensemble));
        true
    }

    /// Adopts Raft's newest membership, and passes any change to the peer transport. [`Self::peers`] explains
    /// `set_aside_id`.
    pub(in crate::member) fn follow_membership(
        &mut self,
        environment: &mut Environment,
        consensus: &Consensus,
        set_aside_id: Option<u64>,
    ) {
        let newest_by = consensus.raft().membership_id();
        let is_another = std::mem::replace(&mut self.newest_by, newest_by) != newest_by;
        if is_another && *consensus.raft().membership() != self.newest {
            self.newest = consensus.raft().membership().clone();
            self.roster = Roster::of(&self.newest);
            self.has_unreported_change = true;
        }
        if !std::mem::take(&mut self.has_unreported_change) {
            return;
        }
        environment.status_due = true;
        environment.diary.set_members(self.newest.members(), self.roster.names());
        environment.effects.peers = Some(self.peers(environment, set_aside_id));
    }

    /// The peers to connect to. Only applied removals count: the newest membership may never commit, and a peer that is
    /// reported as removed stops permanently.
    ///
    /// `set_aside_id` is the ensemble ID according to damaged log files, while the log is under repair.
    pub(in crate::member) fn peers(&self, environment: &Environment, set_aside_id: Option<u64>) -> Peers {
        let MembershipState { roster, applied, members, proposed_identity, .. } = self;
        // If the founding entry is lost, the next leader picks another ID. The peers would then refuse this member
        // permanently, so it withholds an uncommitted ID.
        let uncommitted =
            proposed_identity.filter(|proposed| proposed.identity == roster.identity && members.ensemble_id == 0);
        let certain = Roster::of(applied);
        let in_log = uncommitted.map_or(roster.identity, |proposed| proposed.placeholder);
        Peers {
            ensemble_id: set_aside_id.unwrap_or(in_log),
            list: self.known_members(environment),
            last_id: certain.last_id,
            is_survivor: restored::is_marked(&certain) && certain.members.keys().eq([&environment.options.id]),
            level: roster.level.clone(),
        }
    }

    /// The members of the newest and the applied membership. Without any membership, the configured members.
    fn known_members(&self, environment: &Environment) -> Vec<MemberAddress> {
        let MembershipState { newest, roster, applied, members, .. } = self;
        let mut ids = newest.members();
        // The first handshake binds an empty folder to its number. So a learner with a new number is contacted only
        // after its addition is applied. If the addition were lost, the folder would belong to no member.
        ids.retain(|id| id.0 <= ID_MAX || newest.is_voter(*id));
        ids.extend(applied.members());
        if ids.is_empty() {
            return environment.options.members.clone();
        }
        let address = |id: NodeId| match (roster.record(id), members.get(id)) {
            (Some(record), _) => record.address(id, newest),
            (None, Some(entry)) => entry.address.clone(),
            (None, None) => MemberRecord::default().address(id, newest),
        };
        ids.into_iter().map(address).collect()
    }
}

/// Handles a peer that expects the member `number` at this address. Only an empty folder can take that number.
pub(in crate::member) fn numbered(environment: &mut Environment, consensus: &Consensus, number: NodeId) {
    if consensus.is_blank() && environment.effects.numbered.is_none() {
        let text = format!("the cluster assigned member number {}: restarting with it", number.0);
        environment.diary.note(DiaryKind::Membership, text);
        environment.effects.numbered = Some(number);
    }
}
