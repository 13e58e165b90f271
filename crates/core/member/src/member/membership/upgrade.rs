//! Upgrades: the time at which a leader raises the feature level (see [`crate::release`]).
//!
//! A leader finishes an upgrade when an operator orders it, or when all members have run its release for
//! [`Limits::upgrade_settle`](crate::Limits::upgrade_settle). Until then, each member can be downgraded. No client's
//! request finishes an upgrade: one that needs a new table is declined.
//!
//! A new ensemble needs no downgrade, so it begins at the highest level that all its *founders*, the initial members,
//! support. An ensemble below the base level rises to it at once.

use raft::Membership;

use super::changes::Changes;
use super::levels::{common_level, final_level, raise_level};
use super::state::MembershipState;
use crate::clock::{Duration, Monotonic};
use crate::member::common::environment::Environment;
use crate::member::consensus::Consensus;
use crate::member::peers::Connections;
use crate::roster::Roster;
use crate::{Now, UpgradeStage};

/// A leader's plan to raise the level. It ends with the leadership.
#[derive(Default)]
pub(in crate::member) struct Upgrade {
    /// The time at which this leader finishes the upgrade, also in Unix milliseconds.
    finishes_at: Option<(Monotonic, u64)>,
    /// The time of the next comparison of all members' releases.
    check_at: Monotonic,
}

impl Upgrade {
    /// The stage of the upgrade to this member's release.
    pub(in crate::member) fn stage(
        &self,
        environment: &Environment,
        consensus: &Consensus,
        connections: &Connections,
        membership_state: &MembershipState,
    ) -> UpgradeStage {
        if membership_state.level().has_all_of(connections.own()) {
            return UpgradeStage::Finished;
        }

        match final_level(environment, consensus, connections, membership_state) {
            Ok(_) => UpgradeStage::Ready { finishes_unix_milliseconds: self.finishes_at.map(|(_, unix)| unix) },
            Err(reason) => UpgradeStage::Waits(reason),
        }
    }

    /// Raises the level if that is due.
    pub(super) fn check_level(
        &mut self,
        environment: &Environment,
        consensus: &mut Consensus,
        connections: &Connections,
        membership_state: &MembershipState,
        changes: &Changes,
        now: Now,
    ) {
        // Raft may refuse a proposal, so each heartbeat brings another attempt.
        if now.monotonic() < self.check_at || !changes.may_change_members(consensus, membership_state) {
            return;
        }
        self.check_at = now.monotonic().saturating_add(environment.options.timeouts().heartbeat);

        let level = membership_state.level();
        if !membership_state.has_base_level() {
            raise_level(environment, consensus, connections, membership_state, &level.with_base(connections.own()));
            return;
        }
        if level.has_all_of(connections.own()) {
            return;
        }

        let Ok(newest) = final_level(environment, consensus, connections, membership_state) else {
            self.finishes_at = None;
            return;
        };
        let settle = Duration::from(environment.options.limits.upgrade_settle);
        let from_now =
            (now.monotonic().saturating_add(settle), now.unix_milliseconds.saturating_add(settle.as_millis()));
        let (finishes_at, _) = *self.finishes_at.get_or_insert(from_now);
        if now.monotonic() >= finishes_at {
            raise_level(environment, consensus, connections, membership_state, &newest);
        }
    }
}

/// The membership of a new ensemble, at the level that the connected founders support.
pub(super) fn at_first_level(
    environment: &Environment,
    consensus: &Consensus,
    connections: &Connections,
    membership_state: &MembershipState,
    founded: &Membership,
) -> Membership {
    let common = common_level(consensus, connections, membership_state);
    let raised = Roster::raised(founded, &common, |id| Some(connections.release_of(environment, id)?.0));

    // `version` counts the changes of the membership. The founding and this rise are one change.
    let version = Roster::of(founded).version;
    Membership { notes: Roster { version, ..Roster::of(&raised) }.encode(), ..raised }
}
