//! Assembly of the member's status. No decision depends on it.

use raft::{NodeId, RaftStatus, Role};

use crate::member::common::environment::Environment;
use crate::member::consensus::Consensus;
use crate::member::health::progress::Progress;
use crate::member::leader::Leader;
use crate::member::membership::state::MembershipState;
use crate::member::peers::Connections;
use crate::member::repair::digests::Digests;
use crate::member::repair::state_repair::StateRepair;
use crate::member::requests::Requests;
use crate::member::storage::disk_space::Space;
use crate::{Counters, MemberAddress, MemberStatus};

/// The status of each member of the ensemble.
pub(in crate::member) fn members(
    environment: &Environment,
    connections: &Connections,
    membership_state: &MembershipState,
    space: &Space,
    raft_status: &RaftStatus,
) -> Vec<MemberStatus> {
    let matched = |id| match &raft_status.leading {
        Some(_) if id == environment.options.id => Some(raft_status.last.index.0),
        Some(leading) => leading.peers.get(&id).map(|peer| peer.matched.0),
        None => None,
    };

    let committed = membership_state.members();
    let mut known: Vec<&MemberAddress> = committed.list.iter().map(|entry| &entry.address).collect();
    if known.is_empty() {
        // No membership is committed yet, so show the configured members.
        known = environment.options.members.iter().collect();
    }

    let members = known.into_iter().map(|member| MemberStatus {
        id: member.id,
        name: member.name.clone(),
        peer: member.peer.clone(),
        client: member.client.clone(),
        voter: membership_state.applied().is_voter(member.id),
        priority: member.priority,
        connected: member.id == environment.options.id || connections.is_connected(member.id),
        matched: matched(member.id),
        round_trips: environment.diary.round_trips(member.id),
        disk_full: space.is_peer_short(environment, member.id),
        release: connections.release_of(environment, member.id),
    });
    members.collect()
}

/// Collects the counters of all modules.
pub(in crate::member) fn counters(
    environment: &Environment,
    repair: &StateRepair,
    digests: &Digests,
    leader: &Leader,
    requests: &Requests,
) -> Counters {
    Counters {
        healed: repair.completed(),
        digests: digests.compared(),
        barriers: requests.barriers(),
        forwarded: requests.forwarder.forwarded(),
        failed: requests.forwarder.failed(),
        leader_changes: environment.diary.leader_changes(),
        ..leader.counters()
    }
}

/// Explains why this member shows no leader although it knows one, for [`crate::Status::stall`].
pub(in crate::member) fn describe_stall(
    environment: &Environment,
    consensus: &Consensus,
    progress: &Progress,
    repair: &StateRepair,
) -> Option<String> {
    if repair.is_under_way() && !repair.is_diverged() {
        return Some("this member has dropped its state, and reads a snapshot in its place".to_owned());
    }

    let reason = progress.stall(environment, consensus)?;
    let leader = leader_in_reach(consensus, repair.is_under_way())?;
    Some(format!("{} leads in term {}, but {reason}", environment.diary.name(leader), consensus.soft_state().term.0))
}

/// The leader to show to clients. `None` makes them look for another member.
///
/// A member with a diverged state or a conflicting log shows no leader. Neither does a pre-candidate, which has lost
/// contact with its leader. A new connection is not enough, because the peer may have restarted. Only a message that
/// the peer sends as leader counts.
pub(in crate::member) fn leader_in_reach(consensus: &Consensus, diverged: bool) -> Option<NodeId> {
    if diverged || consensus.conflict().is_some() || consensus.soft_state().role == Role::PreCandidate {
        return None;
    }
    consensus.soft_state().leader
}
