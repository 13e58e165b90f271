//! Upgrades: the time at which a leader raises the feature level (see [`crate::release`]), and the requests that wait
//! for it.
//!
//! A leader raises the level in three cases:
//!
//! - An operator finishes the upgrade.
//! - A client needs a table that is not in use yet.
//! - All members have supported the next level for [`Limits::upgrade_settle`](crate::Limits::upgrade_settle).
//!
//! Until then, each member can be downgraded. A new ensemble needs no downgrade, so it begins at the highest level that
//! all its *founders*, the initial members, support.
//!
//! Each rise enables all tables that all members support. So a protocol's first request needs no further rise, and
//! succeeds while a member is down.

use std::collections::BTreeSet;

use raft::Membership;
use state::TableId;

use super::changes::Changes;
use super::levels::{Absent, common_level, raise_level};
use super::state::MembershipState;
use crate::clock::{Duration, Monotonic};
use crate::member::common::backlog::{Backlog, Next};
use crate::member::common::environment::Environment;
use crate::member::common::request::{Request, Response};
use crate::member::consensus::Consensus;
use crate::member::peers::Connections;
use crate::message::{Decline, LeaderResponse};
use crate::roster::Roster;
use crate::{Now, ProtocolId};

/// Whether a protocol's requests can be decided.
enum Availability {
    /// The protocol's tables are in use.
    Now,
    /// All members have the tables. The request waits for the next level, or behind requests that do.
    Soon,
    /// Not all members are known to have the tables.
    No,
}

/// A leader's plan to raise the level, and the requests that wait for it.
#[derive(Default)]
pub(in crate::member) struct Upgrade {
    /// Requests to this leader that need tables which are not in use yet.
    waiting: Backlog,
    /// The tables that the waiting requests need.
    wanted: BTreeSet<TableId>,
    /// The time from which `limits.upgrade_settle` counts.
    ready_since: Option<Monotonic>,
    /// The earliest time of the next proposal. Raft may have refused the previous one.
    rise_at: Monotonic,
    /// The time of the next comparison of all members' releases. A request that needs a new table
    /// triggers the comparison at once.
    compare_at: Monotonic,
    /// This member founded the ensemble before it knew the releases of all founders.
    awaits_founders: bool,
}

/// The result of checking a request against the level.
#[must_use]
pub(in crate::member) enum Admission {
    /// The request can be decided now.
    Now(Request),
    /// The request waits for the next level.
    Queued,
    /// Not all members are known to have the request's tables.
    Declined(Response),
}

impl Upgrade {
    /// Cancels the planned rise, and returns the waiting requests.
    pub(in crate::member) fn leadership_ended(&mut self) -> Backlog {
        self.ready_since = None;
        self.wanted.clear();
        std::mem::take(&mut self.waiting)
    }

    /// The membership of a new ensemble, at the level that the founders support. If a connected founder's release is
    /// still unknown, the level rises later, without the settle time.
    pub(super) fn at_first_level(
        &mut self,
        environment: &Environment,
        consensus: &Consensus,
        connections: &Connections,
        membership_state: &MembershipState,
        founded: Membership,
    ) -> Membership {
        let common = common_level(environment, consensus, connections, membership_state, Absent::Optional);
        self.awaits_founders = common.is_err();
        let Roster { level, version, .. } = Roster::of(&founded);
        let Some(common) = common.ok().filter(|common| *common != level) else { return founded };
        let raised = Roster::raised(&founded, &common, |id| Some(connections.release_of(environment, id)?.0));
        // `version` counts the changes of the membership. The founding and this rise are one change.
        Membership { notes: Roster { version, ..Roster::of(&raised) }.encode(), ..raised }
    }

    /// Checks whether the level permits a request now. Otherwise the request is queued or declined.
    pub(in crate::member) fn admit(
        &mut self,
        environment: &Environment,
        consensus: &Consensus,
        connections: &Connections,
        membership_state: &MembershipState,
        request: Request,
    ) -> Admission {
        match self.availability(environment, consensus, connections, membership_state, request.protocol) {
            Availability::Now => Admission::Now(request),
            Availability::Soon => {
                let tables = environment.protocols.optional_tables(request.protocol);
                self.wanted.extend(tables);
                self.waiting.push(request, environment.request_timeout());
                Admission::Queued
            }
            Availability::No => {
                let outcome = LeaderResponse::Declined(Decline::UnknownProtocol(request.protocol));
                Admission::Declined((request.requester, outcome))
            }
        }
    }

    fn availability(
        &self,
        environment: &Environment,
        consensus: &Consensus,
        connections: &Connections,
        membership_state: &MembershipState,
        protocol: ProtocolId,
    ) -> Availability {
        let needed = environment.protocols.optional_tables(protocol);
        // Optional tables are those that older releases may lack. A request for them must not overtake waiting ones.
        if needed.is_empty() || (needed.is_subset(&membership_state.level().tables) && self.waiting.is_empty()) {
            return Availability::Now;
        }
        let all_have_them = common_level(environment, consensus, connections, membership_state, Absent::AsLastSeen)
            .is_ok_and(|common| needed.is_subset(&common.tables));
        if all_have_them || needed.is_subset(&membership_state.level().tables) {
            Availability::Soon
        } else {
            Availability::No
        }
    }

    /// Raises the level if that is due.
    pub(in crate::member) fn check_level(
        &mut self,
        environment: &Environment,
        consensus: &mut Consensus,
        connections: &Connections,
        membership_state: &MembershipState,
        changes: &Changes,
        now: Now,
    ) {
        let own = connections.own();
        let is_newest =
            membership_state.level().version >= own.newest && membership_state.level().tables.len() >= own.tables.len();
        let may_wait = self.wanted.is_empty() && (is_newest || now.monotonic() < self.compare_at);
        if may_wait || now.monotonic() < self.rise_at || !changes.may_change_members(consensus, membership_state) {
            return;
        }
        let heartbeat = environment.options.timeouts().heartbeat;
        self.compare_at = now.monotonic().saturating_add(heartbeat);
        let absent = if self.wanted.is_empty() { Absent::Unknown } else { Absent::AsLastSeen };
        let Ok(common) = common_level(environment, consensus, connections, membership_state, absent) else {
            self.ready_since = None;
            return;
        };
        let wanted: BTreeSet<TableId> = self.wanted.intersection(&common.tables).copied().collect();
        let is_higher = common != *membership_state.level();
        if !is_higher {
            self.ready_since = None;
            self.awaits_founders = false;
        }
        let since = *self.ready_since.get_or_insert(now.monotonic());
        let settle = Duration::from(environment.options.limits.upgrade_settle);
        let has_settled = self.awaits_founders || now.monotonic() >= since.saturating_add(settle);
        if wanted.is_empty() && !(is_higher && has_settled) {
            return;
        }
        self.rise_at = now.monotonic().saturating_add(heartbeat);
        raise_level(environment, consensus, connections, membership_state, &common);
    }

    /// Passes the waiting requests to `enqueue` once their tables are in use. Returns the responses to declined ones.
    #[must_use]
    pub(in crate::member) fn release_waiting(
        &mut self,
        environment: &Environment,
        consensus: &Consensus,
        connections: &Connections,
        membership_state: &MembershipState,
        mut enqueue: impl FnMut(Request),
    ) -> Vec<Response> {
        if self.waiting.is_empty() {
            return Vec::new();
        }
        let is_used = self.wanted.is_subset(&membership_state.level().tables);
        let is_possible = common_level(environment, consensus, connections, membership_state, Absent::AsLastSeen)
            .is_ok_and(|common| self.wanted.is_subset(&common.tables));
        if is_possible && !is_used {
            return Vec::new();
        }
        self.wanted.clear();
        let mut declined = Vec::new();
        while let Some(next) = self.waiting.pop(|_, _| true) {
            let request = match next {
                Next::Decide(request) => request,
                Next::Refuse(requester) => {
                    declined.push((requester, LeaderResponse::Declined(Decline::StreamBroken)));
                    continue;
                }
            };
            let is_served =
                environment.protocols.optional_tables(request.protocol).is_subset(&membership_state.level().tables);
            if is_served {
                enqueue(request);
            } else {
                let decline = Decline::UnknownProtocol(request.protocol);
                declined.push((request.requester, LeaderResponse::Declined(decline)));
            }
        }
        declined
    }
}
