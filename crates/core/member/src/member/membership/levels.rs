//! The feature level that all members understand (see [`crate::release`]), and the proposal that raises it.

use raft::{Input, NodeId, Tag};

use super::state::MembershipState;
use crate::Now;
use crate::change::ChangeContext;
use crate::member::common::environment::Environment;
use crate::member::consensus::Consensus;
use crate::member::peers::Connections;
use crate::release::{FIRST_VERSION, FeatureLevel, Release};
use crate::roster::Roster;

/// The treatment of disconnected members in [`common_level`]. A member that returns with too old a release is refused.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Absent {
    /// A disconnected member prevents a common level.
    Unknown,
    /// A disconnected member counts with its last known release. Used while a client's request waits for the level.
    AsLastSeen,
    /// Like `AsLastSeen`, but members that were never seen are ignored. Used for a new ensemble, of which they have no
    /// data.
    Optional,
}

/// The highest level that all members understand.
///
/// # Errors
/// The names of the members whose release is unknown.
pub(super) fn common_level(
    environment: &Environment,
    consensus: &Consensus,
    connections: &Connections,
    membership_state: &MembershipState,
    absent: Absent,
) -> Result<FeatureLevel, Vec<String>> {
    let own = connections.own();
    let mut common = FeatureLevel { version: own.newest, tables: own.tables.clone() };
    let mut unknown = Vec::new();
    for id in consensus.raft().membership().members().into_iter().filter(|id| *id != environment.options.id) {
        let is_connected = connections.is_connected(id);
        let last = connections.last_seen(id);
        let Some(release) = last.filter(|_| is_connected || absent != Absent::Unknown) else {
            if is_connected || absent != Absent::Optional {
                unknown.push(environment.diary.name(id));
            }
            continue;
        };
        common.version = common.version.min(release.newest);
        common.tables.retain(|table| release.tables.contains(table));
    }
    // The first format of the member list cannot store tables.
    if common.version == FIRST_VERSION {
        common.tables.clear();
    }
    common.version = common.version.max(membership_state.level().version);
    common.tables.extend(&membership_state.level().tables);
    if unknown.is_empty() { Ok(common) } else { Err(unknown) }
}

/// The level that ends an upgrade.
///
/// # Errors
/// A message for the operator, if a member is disconnected or runs an older release.
pub(in crate::member) fn final_level(
    environment: &Environment,
    consensus: &Consensus,
    connections: &Connections,
    membership_state: &MembershipState,
) -> Result<FeatureLevel, String> {
    let common =
        common_level(environment, consensus, connections, membership_state, Absent::Unknown).map_err(|unknown| {
            let unknown = unknown.join(", ");
            format!("the upgrade cannot be finished: {unknown} not connected to the leader. Start all members first")
        })?;
    let own = connections.own();
    let lacks = |other: &Release| other.newest < own.newest || own.has_late_table_beyond(&other.tables);
    let is_older = |id: &NodeId| connections.of(*id).is_some_and(lacks);
    let older: Vec<String> = consensus
        .raft()
        .membership()
        .members()
        .iter()
        .filter(|id| is_older(id))
        .map(|id| environment.diary.name(*id))
        .collect();
    if !older.is_empty() {
        let older = older.join(", ");
        return Err(format!(
            "the upgrade cannot be finished: {older} with an older version. Upgrade all members first"
        ));
    }
    Ok(common)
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

/// The inputs for validating a membership change. IDs can be reused only if no member runs the first release.
pub(super) fn change_context(
    environment: &Environment,
    consensus: &Consensus,
    connections: &Connections,
    now: Now,
) -> ChangeContext {
    let learners_max = environment.options.limits.learners;
    let is_first =
        |id: &NodeId| connections.release_of(environment, *id).is_some_and(|(_, newest)| newest == FIRST_VERSION);
    let reuses_ids = !consensus.raft().membership().members().iter().any(is_first);
    ChangeContext { learners_max, unix_milliseconds: now.unix_milliseconds, reuses_ids }
}

/// Whether this release has a [late table](state::TableId::LATE) that the ensemble does not use yet.
pub(in crate::member) fn awaits_tables(connections: &Connections, membership_state: &MembershipState) -> bool {
    connections.own().has_late_table_beyond(&membership_state.level().tables)
}

/// Checks that this release supports the membership in the log. Must be called before the member sends a message.
///
/// # Errors
/// The unsupported feature, worded to follow "this version".
pub(in crate::member) fn check_release(consensus: &Consensus, connections: &Connections) -> Result<(), String> {
    Roster::check(consensus.raft().membership(), connections.own())
}
