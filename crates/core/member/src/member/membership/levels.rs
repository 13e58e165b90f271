//! The feature level that all members understand (see [`crate::release`]), and the proposal that raises it.

use raft::{Input, NodeId, Tag};

use super::state::MembershipState;
use crate::member::common::environment::Environment;
use crate::member::consensus::Consensus;
use crate::member::peers::Connections;
use crate::release::{FeatureLevel, Release};
use crate::roster::Roster;

/// The highest level that this member and the connected ones understand. It is never below the present level.
pub(super) fn common_level(
    consensus: &Consensus,
    connections: &Connections,
    membership_state: &MembershipState,
) -> FeatureLevel {
    let own = connections.own();
    let mut common = FeatureLevel { version: own.newest, tables: own.tables.clone() };
    for release in consensus.raft().membership().members().into_iter().filter_map(|id| connections.of(id)) {
        common.version = common.version.min(release.newest);
        common.tables.retain(|table| release.tables.contains(table));
    }

    common.version = common.version.max(membership_state.level().version);
    common.tables.extend(&membership_state.level().tables);
    common
}

/// The level that ends an upgrade.
///
/// # Errors
/// A message for the operator, if a member is disconnected or runs an older release.
pub(super) fn final_level(
    environment: &Environment,
    consensus: &Consensus,
    connections: &Connections,
    membership_state: &MembershipState,
) -> Result<FeatureLevel, String> {
    let names_where = |holds: &dyn Fn(Option<&Release>) -> bool| {
        let is_named = |id: &NodeId| *id != environment.options.id && holds(connections.of(*id));
        let named = consensus.raft().membership().members().into_iter().filter(is_named);
        named.map(|id| environment.diary.name(id)).collect::<Vec<String>>().join(", ")
    };

    let absent = names_where(&|release| release.is_none());
    if !absent.is_empty() {
        return Err(format!(
            "the upgrade cannot be finished: {absent} not connected to the leader. Start all members first"
        ));
    }

    let own = connections.own();
    let newest = FeatureLevel { version: own.newest, tables: own.tables.clone() };
    let older = names_where(&|release| release.is_some_and(|release| newest.check(release).is_err()));
    if !older.is_empty() {
        return Err(format!(
            "the upgrade cannot be finished: {older} with an older version. Upgrade all members first"
        ));
    }

    Ok(common_level(consensus, connections, membership_state))
}

/// Proposes a membership that carries `level`.
pub(super) fn raise_level(
    environment: &Environment,
    consensus: &mut Consensus,
    connections: &Connections,
    membership_state: &MembershipState,
    level: &FeatureLevel,
) -> Tag {
    let supports = |id| connections.release_of(environment, id).is_none_or(|(_, newest)| newest >= level.version);
    assert!(
        level.version <= membership_state.level().version
            || consensus.raft().membership().members().into_iter().all(supports),
        "the level rises only to a version that all connected members support"
    );
    let tag = consensus.new_tag();
    let membership =
        Roster::raised(consensus.raft().membership(), level, |id| Some(connections.release_of(environment, id)?.0));
    consensus.step(Input::Reconfigure(tag, membership));
    tag
}

/// Checks that this release supports the membership in the log. Must be called before the member sends a message.
///
/// # Errors
/// The unsupported feature, worded to follow "this version".
pub(in crate::member) fn check_release(consensus: &Consensus, connections: &Connections) -> Result<(), String> {
    Roster::check(consensus.raft().membership(), connections.own())
}
