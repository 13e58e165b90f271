//! Membership as this member knows it: the changes that it carries out as leader, the list of its peers, and its own removal.
//!
//! Two memberships matter. The *newest* in the log decides who is spoken to, for it is in force as soon as it is
//! appended; the *applied* one is what clients are shown, for it is certain. It may not know sockets.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use raft::{Ballot, Committed, Input, LogId, Membership, NodeId, Raft, RaftRefusal, Role, Tag};

use super::forwarding::Requester;
use super::joining::Joining;
use super::{Member, Peers};
use crate::change::{ChangeContext, founded, target};
use crate::message::{Decline, LeaderRequest, LeaderResponse};
use crate::numbering::{ID_MAX, id_of};
use crate::release::{FIRST_VERSION, FeatureLevel};
use crate::roster::{MemberRecord, Roster};
use crate::{Batch, DiaryKind, MemberAddress, Members, MembershipChange, Now, Refused, initial_revision, restored};

/// A member that was removed goes on for so many heartbeats, so that what it says last arrives.
const RETIRE_HEARTBEATS: u64 = 2;
/// How often a member whose addresses are not as the ensemble knows them says so, in nanoseconds.
const INTRODUCE_EVERY: u64 = 1_000 * crate::clock::MILLISECOND;

/// So many changes wait for the one that is under way; whoever asks for more is refused.
const CHANGES_WAITING_MAX: usize = 64;

/// What a member knows of who belongs.
///
/// Invariant: `members` is what `applied` says, and `roster` what `newest` says.
pub(super) struct MembershipState {
    newest: Membership,
    /// The entry that `newest` is in force by: telling whether it is another takes no look at the members.
    newest_by: LogId,
    roster: Roster,
    applied: Membership,
    /// The level that `applied` says.
    level: FeatureLevel,
    members: Arc<Members>,
    /// The connections have to hear of a change.
    untold: bool,
    /// Whoever asked this leader for something that is under way in the core, by its tag.
    asked: BTreeMap<Tag, PendingChange>,
    /// Changes that were asked of this leader while another one was under way, in order. The core makes one at a time,
    /// and some nobody asked for: the ensemble is founded, members tell their addresses.
    waiting: VecDeque<(Requester, MembershipChange)>,
    /// An entry of the term in which this member leads is committed.
    settled: bool,
    /// When a leader tries to found the ensemble next, in nanoseconds.
    found_at: u64,
    /// The ensemble's number that this process has proposed, and the number or mark before it.
    proposed_identity: Option<(u64, u64)>,
    /// When this member says next who it is, in nanoseconds; `None` once the ensemble knew it as it is.
    introduce_at: Option<u64>,
    /// When this member stops because it belongs no more, in nanoseconds.
    retires_at: Option<u64>,
    /// It was told that its number is that of a removed member.
    has_used_number: bool,
    /// It takes no part in consensus until it is added under another number.
    waits: bool,
    pub(super) joining: Joining,
}

/// What somebody asked this leader for.
struct PendingChange {
    asker: Requester,
    /// The member that it is about; `None` for a wish for another leader.
    about: Option<NodeId>,
}

impl MembershipState {
    pub(super) fn restore(raft: &Raft<Batch>, joining: Joining) -> MembershipState {
        let newest = raft.membership().clone();
        let applied = raft.meta_at(raft.applied()).map_or_else(Membership::default, |meta| meta.membership);
        MembershipState {
            roster: Roster::of(&newest),
            members: Arc::new(Members::of(&applied)),
            newest,
            newest_by: raft.membership_id(),
            level: Roster::of(&applied).level,
            applied,
            untold: true,
            asked: BTreeMap::new(),
            waiting: VecDeque::new(),
            settled: false,
            found_at: 0,
            proposed_identity: None,
            introduce_at: Some(0),
            retires_at: None,
            has_used_number: false,
            waits: false,
            joining,
        }
    }

    /// Who belongs, for certain.
    pub(super) fn members(&self) -> Arc<Members> {
        self.members.clone()
    }

    /// The ensemble's number, for certain; 0 before it has one.
    pub(super) fn ensemble_id(&self) -> u64 {
        self.members.ensemble_id
    }

    /// The membership that is certain.
    pub(super) fn applied(&self) -> &Membership {
        &self.applied
    }

    /// What all members understand and may use, for certain.
    pub(super) fn level(&self) -> &FeatureLevel {
        &self.level
    }

    /// Whether this member waits to be added, under an id that a removed member had. Until it has a number of its own it takes no
    /// part in consensus: its configuration may name it as a founder, and with another such member it would found a second
    /// ensemble.
    pub(super) fn waits(&self) -> bool {
        self.waits
    }

    /// This member's number is of no use to it.
    pub(super) fn wait_for_number(&mut self) {
        self.waits = true;
    }

    /// When this member stops because it belongs no more, in nanoseconds.
    pub(super) fn retires_at(&self) -> u64 {
        self.retires_at.unwrap_or(u64::MAX)
    }

    /// This member leads no more: whoever asked it asks the next leader, or hears that the outcome is unknown.
    pub(super) fn leadership_ended(&mut self) {
        self.asked.clear();
        self.waiting.clear();
        self.joining.leadership_ended();
        self.settled = false;
    }
}

impl Member {
    /// Somebody asks this leader for another membership.
    pub(super) fn change_members(&mut self, now: Now, asker: Requester, change: MembershipChange) {
        if self.is_changing_members() && self.membership.waiting.len() < CHANGES_WAITING_MAX {
            self.membership.waiting.push_back((asker, change));
            return;
        }
        match target(self.raft.membership(), &change, self.change_context(now)) {
            Ok((membership, about)) => {
                let tag = self.new_tag();
                self.membership.asked.insert(tag, PendingChange { asker, about: Some(about) });
                self.raft.step(Input::Reconfigure(tag, membership));
            }
            Err(refused) => self.respond_from(now, vec![(asker, LeaderResponse::Refused(refused))]),
        }
    }

    pub(super) fn change_context(&self, now: Now) -> ChangeContext {
        let learners_max = self.options.limits.learners;
        let is_first = |id: &NodeId| self.release_of(*id).is_some_and(|(_, newest)| newest == FIRST_VERSION);
        let reuses_ids = !self.raft.membership().members().iter().any(is_first);
        ChangeContext { learners_max, unix_milliseconds: now.unix_milliseconds, reuses_ids }
    }

    /// Somebody asks this leader to end an upgrade.
    pub(super) fn finish_upgrade(&mut self, now: Now, asker: Requester) {
        match self.final_level() {
            Ok(level) => {
                let tag = self.raise_level(&level);
                self.membership.asked.insert(tag, PendingChange { asker, about: Some(self.options.id) });
            }
            Err(why) => self.respond_from(now, vec![(asker, LeaderResponse::Refused(Refused::Invalid(why)))]),
        }
    }

    /// Whether the ensemble is founded and no change of the membership is under way.
    pub(super) fn may_change_members(&self) -> bool {
        self.membership.settled && self.membership.members.ensemble_id != 0 && !self.is_changing_members()
    }

    /// Whether a change of the membership is not through yet.
    fn is_changing_members(&self) -> bool {
        let newest = self.raft.membership();
        newest.is_joint() || *newest != self.membership.applied
    }

    /// The next change in line, once the one before it is through.
    pub(super) fn continue_changing_members(&mut self, now: Now) {
        while !self.membership.waiting.is_empty() && !self.is_changing_members() {
            let Some((asker, change)) = self.membership.waiting.pop_front() else { return };
            self.change_members(now, asker, change);
        }
    }

    /// Somebody asks this leader for another leader.
    pub(super) fn hand_over(&mut self, asker: Requester, to: Option<NodeId>) {
        let tag = self.new_tag();
        self.membership.asked.insert(tag, PendingChange { asker, about: None });
        self.raft.step(Input::TransferLeader(tag, to));
    }

    /// Answers the changes that are through with these entries. Comes before a change of standing and before anything
    /// of it is said to the others: a leader that is removed answers before it goes, whoever asked. Where it was asked,
    /// the answer waits until the entry is applied.
    pub(super) fn changes_committed(&mut self, now: Now, entries: &[Committed<Batch>]) {
        for committed in entries {
            let Some(pending) = committed.tag.and_then(|tag| self.membership.asked.remove(&tag)) else { continue };
            if let Some(member) = pending.about {
                let outcome = LeaderResponse::Changed { index: committed.index.0, member };
                self.respond_from(now, vec![(pending.asker, outcome)]);
            }
        }
    }

    /// An entry is committed and applied: once it is one of its own term, a leader may found the ensemble.
    pub(super) fn settled_by(&mut self, committed: &Committed<Batch>) {
        self.membership.settled |= self.soft_state.role == Role::Leader && committed.term == self.soft_state.term;
    }

    /// The core refused something; says whether it was a change that somebody asked for.
    pub(super) fn change_refused(&mut self, now: Now, tag: Tag, refusal: RaftRefusal) -> bool {
        let Some(pending) = self.membership.asked.remove(&tag) else { return false };
        let outcome = match Refused::of(refusal) {
            Some(refused) => LeaderResponse::Refused(refused),
            // Soon this leader can, or another one.
            None => LeaderResponse::Declined(Decline::NotLeader),
        };
        self.respond_from(now, vec![(pending.asker, outcome)]);
        true
    }

    /// Leadership is where somebody wanted it.
    pub(super) fn handed_over(&mut self, now: Now, tag: Tag, by: NodeId) {
        if let Some(pending) = self.membership.asked.remove(&tag) {
            self.respond_from(now, vec![(pending.asker, LeaderResponse::Led { by })]);
        }
    }

    /// The first leader gives the ensemble its number. With that, who founded it stands in the log, and what the
    /// configuration says of it later changes nothing.
    pub(super) fn found_ensemble(&mut self, now: Now) {
        // The founding ends the mark of a restore, so it waits for the entry with the first revision.
        let is_ready = self.leading.as_ref().is_some_and(|leading| !leading.holds_reads || leading.settled().is_some());
        let unfounded = is_ready && self.membership.settled && self.membership.members.ensemble_id == 0;
        // A number that is in the log and not applied yet stays the number.
        let is_proposed = || Members::of(self.raft.membership()).ensemble_id != 0;
        if !unfounded || now.nanoseconds < self.membership.found_at || is_proposed() {
            return;
        }
        self.membership.found_at = now.nanoseconds.saturating_add(self.options.pacing().heartbeat);
        let tag = self.new_tag();
        let identity = initial_revision::number(self.membership.roster.identity, self.random.next());
        self.membership.proposed_identity = Some((identity, self.membership.roster.identity));
        let membership = self.at_first_level(founded(self.raft.membership(), identity));
        self.raft.step(Input::Reconfigure(tag, membership));
    }

    /// Says what this member's configuration tells of it, if the ensemble knows it otherwise: addresses change when
    /// machines move. Once it is known as it is, somebody else may change that.
    pub(super) fn introduce_itself(&mut self, now: Now) {
        if self.membership.introduce_at.is_none_or(|due| now.nanoseconds < due) || self.soft_state.leader.is_none() {
            return;
        }
        // While the log is applied again, older memberships pass by.
        if self.membership.applied != self.membership.newest {
            return;
        }
        let id = self.options.id;
        let (Some(known), Some(own)) = (self.membership.members.get(id), self.options.own()) else { return };
        if known.address == *own {
            self.membership.introduce_at = None;
            return;
        }
        self.membership.introduce_at = Some(now.nanoseconds.saturating_add(INTRODUCE_EVERY));
        let MemberAddress { name, peer, mut client, priority, .. } = own.clone();
        // An empty address takes back a port that this member has no longer.
        for port in known.address.client.keys() {
            client.entry(port.clone()).or_default();
        }
        let update =
            MembershipChange::Update { id, name: Some(name), peer: Some(peer), client, priority: Some(priority) };
        self.forwarder.mention(now.nanoseconds, LeaderRequest::Change(update));
    }

    /// From this entry on, this is who belongs, for certain.
    pub(super) fn membership_applied(&mut self, now: Now, membership: &Membership) {
        let id = self.options.id;
        let roster = Roster::of(membership);
        // A new member whose file lacks `join` begins with the file's list. Memberships from before its addition do not remove it.
        let belonged = self.membership.applied.contains(id) && id.0 <= roster.last_id;
        self.membership.applied = membership.clone();
        let level = std::mem::replace(&mut self.membership.level, roster.level);
        self.membership.members = Arc::new(Members::of(membership));
        self.membership.untold = true;
        self.schedule.status_due = true;
        let known = self.membership.members.get(id);
        let is_newest = *membership == self.membership.newest;
        if is_newest && known.is_some_and(|known| Some(&known.address) == self.options.own()) {
            self.membership.introduce_at = None;
        }
        if belonged && !membership.contains(id) && self.membership.retires_at.is_none() {
            self.diary.note(DiaryKind::Membership, "was removed from the ensemble".into());
            let farewell = self.options.pacing().heartbeat.saturating_mul(RETIRE_HEARTBEATS);
            self.membership.retires_at = Some(now.nanoseconds.saturating_add(farewell));
        }
        self.level_applied(&level);
    }

    /// Whether this member has promised nothing to anybody, and was told of nothing.
    pub(super) fn is_blank(&self) -> bool {
        let core = self.raft.status();
        core.ballot == Ballot::default() && core.last == LogId::default() && core.missing.is_none()
    }

    /// A peer looks for a new member at this member's address. Only an empty folder can become that member's.
    pub(super) fn numbered(&mut self, number: NodeId) {
        if self.is_blank() && self.effects.numbered.is_none() {
            let text = format!("the ensemble assigned member number {}: restarting with it", number.0);
            self.diary.note(DiaryKind::Membership, text);
            self.effects.numbered = Some(number);
        }
    }

    /// A peer knows that this member belongs no more.
    ///
    /// A joining member names no ensemble by its number yet, so the peer may be of another one, such as a drill. That must not keep
    /// it from following its leader.
    pub(super) fn expelled(&mut self, now: Now, by: NodeId) {
        let is_joining = self.options.join && self.membership.roster.identity == 0;
        let auto_join = self.options.limits.auto_join;
        if self.is_blank() {
            // Its folder is new, and only its id is that of a removed member: it waits until it is added.
            self.membership.waits |= auto_join || !is_joining;
            if !std::mem::replace(&mut self.membership.has_used_number, true) && !auto_join {
                let id = id_of(self.options.id);
                let text = format!("waits for `conclave member add`: the previous member with ID {id} was removed");
                self.diary.note(DiaryKind::Membership, text);
            }
            return;
        }
        // After a real removal, its connections close, and the peer says it again.
        if is_joining && !self.ensemble.connected.is_empty() {
            return;
        }
        if self.membership.retires_at.is_none() {
            let name = self.diary.name(by);
            self.diary.note(DiaryKind::Membership, format!("{name} reports: this member was removed"));
            self.membership.retires_at = Some(now.nanoseconds);
        }
    }

    /// Stops a member that belongs no more, once its time has come.
    pub(super) fn retire(&mut self, now: Now) {
        if now.nanoseconds < self.membership.retires_at() {
            return;
        }
        self.forwarder.stop(&crate::Reason::Stopping);
        let id = id_of(self.options.id);
        let advice = match self.options.own().filter(|_| self.options.limits.auto_join) {
            Some(MemberAddress { name, .. }) => format!(
                "Its data folder is kept. To join again, empty the folder; on Kubernetes, delete the claim data-{name} and the pod"
            ),
            None => "To reuse the machine, empty the data folder, set `join = true` and add a new member".to_owned(),
        };
        self.effects.retired =
            Some(format!("member {id} was removed from ensemble {:?}. {advice}", self.options.ensemble));
    }

    /// Lets the connections hear of it when the membership changed.
    pub(super) fn follow_membership(&mut self) {
        let membership = &mut self.membership;
        let newest_by = self.raft.membership_id();
        let is_another = std::mem::replace(&mut membership.newest_by, newest_by) != newest_by;
        if is_another && *self.raft.membership() != membership.newest {
            membership.newest = self.raft.membership().clone();
            membership.roster = Roster::of(&membership.newest);
            membership.untold = true;
        }
        if !std::mem::take(&mut membership.untold) {
            return;
        }
        self.schedule.status_due = true;
        self.diary.rename(self.membership.roster.names());
        self.effects.peers = Some(self.peers());
    }

    /// With whom this member is to be connected. That somebody was removed is said only for certain: the newest membership in
    /// the log may never be committed, and whoever is told goes for good.
    #[must_use]
    pub fn peers(&self) -> Peers {
        let MembershipState { roster, applied, members, proposed_identity, .. } = &self.membership;
        // If the founding entry is lost, the next leader picks another number. Its members would refuse this one for good.
        let uncommitted =
            proposed_identity.filter(|(proposed, _)| *proposed == roster.identity && members.ensemble_id == 0);
        let certain = Roster::of(applied);
        let in_log = uncommitted.map_or(roster.identity, |(_, before)| before);
        Peers {
            ensemble_id: self.storage.log_repair.ensemble_id.unwrap_or(in_log),
            list: self.known_members(),
            last_id: certain.last_id,
            is_survivor: restored::is_marked(&certain) && certain.members.keys().eq([&self.options.id]),
            level: roster.level.clone(),
        }
    }

    /// Everybody who belongs, or will, or still has to be told that he does not. A member that was told of no ensemble
    /// yet knows those whom its configuration names.
    fn known_members(&self) -> Vec<MemberAddress> {
        let MembershipState { newest, roster, applied, members, .. } = &self.membership;
        let mut ids = newest.members();
        // The first greeting binds an empty folder to its number. If the addition were lost, the folder would hold data of no member.
        ids.retain(|id| id.0 <= ID_MAX || newest.is_voter(*id));
        ids.extend(applied.members());
        if ids.is_empty() {
            return self.options.members.clone();
        }
        let address = |id: NodeId| match (roster.record(id), members.get(id)) {
            (Some(record), _) => record.address(id, newest),
            (None, Some(entry)) => entry.address.clone(),
            (None, None) => MemberRecord::default().address(id, newest),
        };
        ids.into_iter().map(address).collect()
    }
}
