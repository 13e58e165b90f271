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
}

impl Bootstrap {
    pub(super) fn new(now: Now, limits: &crate::Limits) -> Bootstrap {
        let wait = u64::try_from(limits.bootstrap_wait.as_nanos()).unwrap_or(u64::MAX);
        let until = if limits.bootstrap_requires_all { u64::MAX } else { now.nanoseconds.saturating_add(wait) };
        Bootstrap {
            waits_until: Some(until),
            answered: BTreeSet::new(),
            have_data: BTreeSet::new(),
            refusals: BTreeMap::new(),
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
        let key = if self.options.limits.bootstrap_requires_all { "bootstrap.require_all" } else { "bootstrap.wait" };
        Some(format!("the bootstrap of a new ensemble waits for {} ({key})", self.names(self.silent_members())))
    }

    /// Whether this member would begin an empty ensemble. A restored one has no log entry either, but it has data.
    fn is_founder(&self) -> bool {
        let marks = self.raft.positions();
        let is_empty = marks.last == marks.base && self.membership.ensemble_id() == 0 && self.committed.bytes() == 0;
        is_empty && self.raft.membership().contains(self.options.id) && !self.membership.waits()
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
