//! The ensemble's level (see [`crate::release`]): what is known of the others' releases, when a leader raises the level, and what
//! waits until then. It may not know what is new in a level.
//!
//! A leader raises the level when people end an upgrade, when a client needs a table that is not in use yet, or when all members
//! have understood the next level for [`Limits::upgrade_settle`](crate::Limits::upgrade_settle). Until then, each member can go
//! back to the release before. A new ensemble has nothing to go back to, so it begins at the highest level of its founders.
//!
//! Each rise brings all common tables into use, so that a quorum is enough for the first request of a protocol.

use std::collections::{BTreeMap, BTreeSet};

use raft::{Input, Membership, NodeId, Tag};
use state::TableId;

use super::Member;
use super::backlog::{Backlog, Next, Request};
use crate::message::{Decline, LeaderResponse};
use crate::release::{FIRST_VERSION, FeatureLevel, Release};
use crate::roster::Roster;
use crate::{DiaryKind, Failure, Now, ProtocolId, Reason};

/// What a member knows of releases.
pub(super) struct Releases {
    own: Release,
    /// Those of the members that are connected.
    others: BTreeMap<NodeId, Release>,
    /// The last releases of members that are not connected any more.
    absent: BTreeMap<NodeId, Release>,
    /// Requests to this leader that need tables which are not in use yet.
    waiting: Backlog,
    /// The tables that they need.
    wanted: BTreeSet<TableId>,
    /// Since when this leader has seen that all members understand a higher level, in nanoseconds.
    ready_since: Option<u64>,
    /// When a higher level is proposed at the earliest, in nanoseconds: the core may have refused the last proposal.
    rise_at: u64,
    /// When this leader compares the releases of all members next, in nanoseconds. A request that needs a new table does not wait
    /// for that.
    compare_at: u64,
    /// This member founded the ensemble before it knew the releases of all founders.
    awaits_founders: bool,
}

/// Whether a protocol's requests can be decided.
enum Availability {
    /// All members have its tables, and use them.
    Now,
    /// All members have its tables, and use them from the next level on.
    Soon,
    /// Not all members are known to have its tables.
    No,
}

/// How members that are not connected count for the common level. One that returns with an older release is refused.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Absent {
    /// There is no common level without them.
    Unknown,
    /// They count with their last release. For a client that waits.
    AsLastSeen,
    /// The same, and those that were never seen do not count. For a new ensemble, of which they have no data.
    Optional,
}

impl Releases {
    pub(super) fn new(own: Release) -> Releases {
        Releases {
            own,
            others: BTreeMap::new(),
            absent: BTreeMap::new(),
            waiting: Backlog::default(),
            wanted: BTreeSet::new(),
            ready_since: None,
            rise_at: 0,
            compare_at: 0,
            awaits_founders: false,
        }
    }

    /// The release of this member, if it is known.
    pub(super) fn of(&self, member: NodeId) -> Option<&Release> {
        self.others.get(&member)
    }

    pub(super) fn met(&mut self, peer: NodeId, release: Release) {
        self.absent.remove(&peer);
        self.others.insert(peer, release);
    }

    pub(super) fn lost(&mut self, peer: NodeId) {
        self.absent.extend(self.others.remove_entry(&peer));
    }

    /// This member leads no more: gives back what waited.
    pub(super) fn leadership_ended(&mut self) -> Backlog {
        self.ready_since = None;
        self.wanted.clear();
        std::mem::take(&mut self.waiting)
    }
}

impl Member {
    /// The highest level that all members understand.
    ///
    /// # Errors
    /// Members whose release is not known.
    fn common_level(&self, absent: Absent) -> Result<FeatureLevel, Vec<String>> {
        let own = &self.ensemble.releases.own;
        let mut common = FeatureLevel { version: own.newest, tables: own.tables.clone() };
        let mut unknown = Vec::new();
        for id in self.raft.membership().members().into_iter().filter(|id| *id != self.options.id) {
            let releases = &self.ensemble.releases;
            let is_connected = self.ensemble.connected.contains(&id);
            let last = releases.of(id).or_else(|| releases.absent.get(&id));
            let Some(release) = last.filter(|_| is_connected || absent != Absent::Unknown) else {
                if is_connected || absent != Absent::Optional {
                    unknown.push(self.diary.name(id));
                }
                continue;
            };
            common.version = common.version.min(release.newest);
            common.tables.retain(|table| release.tables.contains(table));
        }
        // The first format of the list of members has no place for tables.
        if common.version == FIRST_VERSION {
            common.tables.clear();
        }
        common.version = common.version.max(self.level().version);
        common.tables.extend(&self.level().tables);
        if unknown.is_empty() { Ok(common) } else { Err(unknown) }
    }

    /// The level that ends an upgrade.
    ///
    /// # Errors
    /// What stands in the way, for people.
    pub(super) fn final_level(&self) -> Result<FeatureLevel, String> {
        let common = self.common_level(Absent::Unknown).map_err(|unknown| {
            let unknown = unknown.join(", ");
            format!("the upgrade cannot be finished: {unknown} not connected to the leader. Start all members first")
        })?;
        let own = &self.ensemble.releases.own;
        let lacks = |other: &Release| other.newest < own.newest || own.has_late_table_beyond(&other.tables);
        let is_older = |id: &NodeId| self.ensemble.releases.of(*id).is_some_and(lacks);
        let older: Vec<String> =
            self.raft.membership().members().iter().filter(|id| is_older(id)).map(|id| self.diary.name(*id)).collect();
        if !older.is_empty() {
            let older = older.join(", ");
            return Err(format!(
                "the upgrade cannot be finished: {older} with an older version. Upgrade all members first"
            ));
        }
        Ok(common)
    }

    /// The membership of a new ensemble, at the level that the founders understand. If the release of a connected one is not
    /// known, the level rises when it is.
    pub(super) fn at_first_level(&mut self, founded: Membership) -> Membership {
        let common = self.common_level(Absent::Optional);
        self.ensemble.releases.awaits_founders = common.is_err();
        let Roster { level, version, .. } = Roster::of(&founded);
        let Some(common) = common.ok().filter(|common| *common != level) else { return founded };
        let raised = Roster::raised(&founded, &common, |id| Some(self.release_of(id)?.0));
        // Both are one change.
        Membership { notes: Roster { version, ..Roster::of(&raised) }.encode(), ..raised }
    }

    /// Whether this member's program understands the ensemble that its log tells of. To be asked before it says a word.
    ///
    /// # Errors
    /// What it does not understand, as the end of a sentence about this version.
    pub fn check_release(&self) -> Result<(), String> {
        Roster::check(self.raft.membership(), &self.ensemble.releases.own)
    }

    /// Whether this release has a late table that the ensemble does not use yet.
    pub(super) fn awaits_tables(&self) -> bool {
        self.ensemble.releases.own.has_late_table_beyond(&self.level().tables)
    }

    /// The level in force.
    pub(super) fn level(&self) -> &FeatureLevel {
        self.membership.level()
    }

    /// A request came to this leader: says whether it is to be decided now. If not, it waits or is declined.
    pub(super) fn admit(&mut self, now: Now, request: Request) -> Option<Request> {
        match self.availability(request.protocol) {
            Availability::Now => return Some(request),
            Availability::Soon => {
                let tables = self.protocols.optional_tables(request.protocol);
                self.ensemble.releases.wanted.extend(tables);
                self.ensemble.releases.waiting.push(request, self.forwarder.timeout());
            }
            Availability::No => {
                let outcome = LeaderResponse::Declined(Decline::UnknownProtocol(request.protocol));
                self.respond_from(now, vec![(request.asker, outcome)]);
            }
        }
        None
    }

    fn availability(&self, protocol: ProtocolId) -> Availability {
        let needed = self.protocols.optional_tables(protocol);
        // What came earlier goes first.
        if needed.is_empty() || (needed.is_subset(&self.level().tables) && self.ensemble.releases.waiting.is_empty()) {
            return Availability::Now;
        }
        let all_have_them = self.common_level(Absent::AsLastSeen).is_ok_and(|common| needed.is_subset(&common.tables));
        if all_have_them || needed.is_subset(&self.level().tables) { Availability::Soon } else { Availability::No }
    }

    /// Raises the level if that is due, and lets go what waited for it.
    pub(super) fn check_level(&mut self, now: Now) {
        if self.leading.is_none() {
            return;
        }
        self.let_go_what_waited(now);
        let own = &self.ensemble.releases.own;
        let is_newest = self.level().version >= own.newest && self.level().tables.len() >= own.tables.len();
        let may_wait = self.ensemble.releases.wanted.is_empty()
            && (is_newest || now.nanoseconds < self.ensemble.releases.compare_at);
        if may_wait || now.nanoseconds < self.ensemble.releases.rise_at || !self.may_change_members() {
            return;
        }
        let heartbeat = self.options.pacing().heartbeat;
        self.ensemble.releases.compare_at = now.nanoseconds.saturating_add(heartbeat);
        let absent = if self.ensemble.releases.wanted.is_empty() { Absent::Unknown } else { Absent::AsLastSeen };
        let Ok(common) = self.common_level(absent) else {
            self.ensemble.releases.ready_since = None;
            return;
        };
        let wanted: BTreeSet<TableId> = self.ensemble.releases.wanted.intersection(&common.tables).copied().collect();
        let is_higher = common != *self.level();
        if !is_higher {
            self.ensemble.releases.ready_since = None;
            self.ensemble.releases.awaits_founders = false;
        }
        let since = *self.ensemble.releases.ready_since.get_or_insert(now.nanoseconds);
        let settle = u64::try_from(self.options.limits.upgrade_settle.as_nanos()).unwrap_or(u64::MAX);
        let has_settled = self.ensemble.releases.awaits_founders || now.nanoseconds >= since.saturating_add(settle);
        if wanted.is_empty() && !(is_higher && has_settled) {
            return;
        }
        self.ensemble.releases.rise_at = now.nanoseconds.saturating_add(heartbeat);
        self.raise_level(&common);
    }

    /// Proposes a membership that says this level.
    pub(super) fn raise_level(&mut self, level: &FeatureLevel) -> Tag {
        let tag = self.new_tag();
        let membership = Roster::raised(self.raft.membership(), level, |id| Some(self.release_of(id)?.0));
        self.raft.step(Input::Reconfigure(tag, membership));
        tag
    }

    /// The version of a member's program and the newest peer protocol that it speaks, as far as it is known.
    pub(super) fn release_of(&self, id: NodeId) -> Option<(String, u16)> {
        let release = if id == self.options.id {
            Some(&self.ensemble.releases.own)
        } else {
            self.ensemble.releases.others.get(&id)
        };
        release.map(|release| (release.name.clone(), release.newest))
    }

    /// The membership changed for certain: perhaps the level did.
    pub(super) fn level_applied(&mut self, before: &FeatureLevel) {
        self.ensemble.releases.absent.retain(|id, _| self.raft.membership().contains(*id));
        let level = self.level().clone();
        if let Err(why) = level.check(&self.ensemble.releases.own) {
            return self.fail(DiaryKind::Fatal, format!("this version {why}: start a newer version"));
        }
        if level == *before {
            return;
        }
        if level.version > before.version {
            let line = format!("the ensemble uses peer protocol {} now: older versions are refused", level.version);
            self.diary.note(DiaryKind::Membership, line);
        }
    }

    /// Puts the protocol's name into the refusals of this turn.
    pub(super) fn name_unknown_protocols(&mut self) {
        for (_, answer) in &mut self.effects.answers {
            if let Err(Failure::NotApplied(Reason::UnknownProtocol(protocol))) = answer {
                *protocol = self.protocols.name(protocol.id, &self.options.limits);
            }
        }
    }

    fn let_go_what_waited(&mut self, now: Now) {
        if self.ensemble.releases.waiting.is_empty() {
            return;
        }
        let is_used = self.ensemble.releases.wanted.is_subset(&self.level().tables);
        let is_possible = self
            .common_level(Absent::AsLastSeen)
            .is_ok_and(|common| self.ensemble.releases.wanted.is_subset(&common.tables));
        if is_possible && !is_used {
            return;
        }
        self.ensemble.releases.wanted.clear();
        let timeout = self.forwarder.timeout();
        let mut declined = Vec::new();
        while let Some(next) = self.ensemble.releases.waiting.pop(|_, _| true) {
            let request = match next {
                Next::Decide(request) => request,
                Next::Refuse(asker) => {
                    declined.push((asker, LeaderResponse::Declined(Decline::StreamBroken)));
                    continue;
                }
            };
            let is_served = self.protocols.optional_tables(request.protocol).is_subset(&self.level().tables);
            match &mut self.leading {
                Some(leading) if is_served => leading.request(request, timeout),
                Some(_) => {
                    let decline = Decline::UnknownProtocol(request.protocol);
                    declined.push((request.asker, LeaderResponse::Declined(decline)));
                }
                None => declined.push((request.asker, LeaderResponse::Declined(Decline::NotLeader))),
            }
        }
        self.respond_from(now, declined);
    }
}
