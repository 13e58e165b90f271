//! Bootstrap: the conditions under which members with empty data folders start a new ensemble. It may not know connections.
//!
//! Invariant: **no second ensemble is bootstrapped beside a member that has data and can be reached.** Two of three members whose
//! disks were emptied are a majority of their list. So a member without log entries neither campaigns nor votes for another such
//! member until all listed members have answered that they have no data.
//!
//! A member that does not answer may never have started. After [`Limits::bootstrap_wait`](crate::Limits::bootstrap_wait) a
//! majority goes on without it, unless [`Limits::bootstrap_requires_all`](crate::Limits::bootstrap_requires_all) is set.

use std::collections::{BTreeMap, BTreeSet};

use raft::{Message, NodeId};

use super::Member;
use crate::{Batch, DiaryKind, Now, id_of};

/// What the other members have said of themselves and of this member.
pub(super) struct Bootstrap {
    /// When the wait for silent members ends, in nanoseconds. `None`: it is over.
    waits_until: Option<u64>,
    /// Members that were connected since the start.
    answered: BTreeSet<NodeId>,
    /// The IDs of the members that have data. Their numbers may be others than the configuration says.
    have_data: BTreeSet<NodeId>,
    /// Why members that are not connected refuse this member.
    refusals: BTreeMap<NodeId, String>,
    /// Why the store of the continuous backup forbids a new ensemble.
    backup: Option<String>,
}

impl Bootstrap {
    pub(super) fn new(now: Now, limits: &crate::Limits) -> Bootstrap {
        let wait = u64::try_from(limits.bootstrap_wait.as_nanos()).unwrap_or(u64::MAX);
        let until = if limits.bootstrap_waits_for_all() { u64::MAX } else { now.nanoseconds.saturating_add(wait) };
        Bootstrap {
            waits_until: Some(until),
            answered: BTreeSet::new(),
            have_data: BTreeSet::new(),
            refusals: BTreeMap::new(),
            backup: limits.bootstrap_checks_backup.then(|| "the bootstrap waits for an answer from backup.url".into()),
        }
    }

    pub(super) fn connected(&mut self, peer: NodeId) {
        self.answered.insert(peer);
        self.refusals.remove(&peer);
    }
}

impl Member {
    /// A peer tells whether it has data. It need not be listed: it may have replaced a listed member.
    pub(super) fn peer_has_data(&mut self, peer: NodeId, has_data: bool) {
        if !self.is_founder() {
            return;
        }
        let peer = NodeId(id_of(peer));
        self.schedule.status_due = true;
        if !has_data {
            self.ensemble.bootstrap.have_data.remove(&peer);
        } else if self.ensemble.bootstrap.have_data.insert(peer) {
            let line = format!("does not bootstrap a new ensemble: {} has the data of one", self.diary.name(peer));
            self.diary.note(DiaryKind::Membership, line);
        }
    }

    /// A member that this one dials refuses it, or does not answer.
    pub(super) fn dial_failed(&mut self, peer: NodeId, refusal: Option<String>) {
        let before = self.ensemble.bootstrap.refusals.remove(&peer);
        self.schedule.status_due |= before != refusal;
        self.ensemble.bootstrap.refusals.extend(refusal.map(|why| (peer, why)));
    }

    /// The store of the continuous backup has answered, or has failed to.
    pub(super) fn backup_checked(&mut self, obstacle: Option<String>) {
        let before = std::mem::replace(&mut self.ensemble.bootstrap.backup, obstacle);
        let is_new = |why: &String| before.as_ref() != Some(why) && self.ensemble.bootstrap.have_data.is_empty();
        if let Some(line) = self.backup_obstacle().filter(is_new) {
            self.diary.note(DiaryKind::Membership, line);
        }
    }

    /// A member that was restored goes on from the backup, also if that had no data.
    fn backup_obstacle(&self) -> Option<String> {
        let is_restored = || crate::restored::is_marked(&crate::roster::Roster::of(self.raft.membership()));
        self.ensemble.bootstrap.backup.as_ref().filter(|_| self.is_founder() && !is_restored()).cloned()
    }

    /// Ends the wait for silent members when it is due.
    pub(super) fn check_bootstrap(&mut self, now: Now) {
        if self.ensemble.bootstrap.waits_until.take_if(|until| *until <= now.nanoseconds).is_none()
            || !self.is_founder()
        {
            return;
        }
        let silent = self.names(self.silent_members());
        if !silent.is_empty() && self.ensemble.bootstrap.have_data.is_empty() {
            let line =
                format!("no answer from {silent} within bootstrap.wait: a majority may bootstrap a new ensemble");
            self.diary.note(DiaryKind::Membership, line);
        }
    }

    /// Whether this member must not help to bootstrap an ensemble at present.
    pub(super) fn delays_bootstrap(&self) -> bool {
        if self.backup_obstacle().is_some() {
            return true;
        }
        let waits = || self.ensemble.bootstrap.waits_until.is_some() && self.silent_members().next().is_some();
        self.is_founder() && (!self.ensemble.bootstrap.have_data.is_empty() || waits())
    }

    /// Whether this asks for a vote that would bootstrap an ensemble too early. A candidate with log entries bootstraps nothing.
    pub(super) fn is_early_bootstrap(&self, message: &Message<Batch>) -> bool {
        let (Message::PreVote { last } | Message::RequestVote { last, .. }) = message else { return false };
        *last <= self.raft.last() && self.delays_bootstrap()
    }

    /// What keeps this member from taking part, for people.
    pub(super) fn obstacle(&self) -> Option<String> {
        match (self.join_obstacle(), self.bootstrap_obstacle()) {
            (Some(joining), Some(bootstrap)) if self.backup_obstacle().is_some() => {
                Some(format!("{bootstrap}. {joining}"))
            }
            (Some(joining), Some(bootstrap)) => Some(format!("{joining}. Also, {bootstrap}")),
            (joining, bootstrap) => joining.or(bootstrap),
        }
    }

    fn bootstrap_obstacle(&self) -> Option<String> {
        let is_wanted = |peer: &NodeId| !self.ensemble.connected.contains(peer) && self.is_known(*peer);
        if let Some((peer, why)) = self.ensemble.bootstrap.refusals.iter().find(|(peer, _)| is_wanted(peer)) {
            return Some(format!("{} refuses this member: {why}", self.diary.name(*peer)));
        }
        if !self.delays_bootstrap() {
            return None;
        }
        let have_data = self.names(self.ensemble.bootstrap.have_data.iter().copied());
        if !have_data.is_empty() {
            return Some(format!("this member has no data, and waits for a leader with the data of {have_data}"));
        }
        if let Some(why) = self.backup_obstacle() {
            return Some(why);
        }
        let key =
            if self.options.limits.bootstrap_waits_for_all() { "bootstrap.require_all" } else { "bootstrap.wait" };
        Some(format!("the bootstrap of a new ensemble waits for {} ({key})", self.names(self.silent_members())))
    }

    /// Whether this member would begin an empty ensemble. A restored one has no log entry either, but it has data.
    pub(super) fn is_founder(&self) -> bool {
        self.is_empty() && self.raft.membership().contains(self.options.id) && !self.membership.waits()
    }

    /// Whether this member has no entry and no data. It may have voted.
    pub(super) fn is_empty(&self) -> bool {
        let marks = self.raft.positions();
        marks.last == marks.base && self.membership.ensemble_id() == 0 && self.committed.bytes() == 0
    }

    /// Whether each other member of the configuration was connected since the start, under any number.
    pub(super) fn has_met_all_listed(&self) -> bool {
        let was_met = |id: NodeId| self.ensemble.bootstrap.answered.iter().any(|peer| id_of(*peer) == id_of(id));
        self.options.members.iter().all(|member| member.id == self.options.id || was_met(member.id))
    }

    fn is_known(&self, peer: NodeId) -> bool {
        let membership = self.raft.membership();
        membership.contains(peer) || !membership.contains(self.options.id)
    }

    /// Listed members that have not answered since the start.
    fn silent_members(&self) -> impl Iterator<Item = NodeId> {
        let listed = self.raft.membership().members().into_iter();
        listed.filter(|id| *id != self.options.id && !self.ensemble.bootstrap.answered.contains(id))
    }

    fn names(&self, members: impl Iterator<Item = NodeId>) -> String {
        members.map(|id| self.diary.name(id)).collect::<Vec<_>>().join(", ")
    }
}
