//! Members that should not lead, for a reason outside of consensus. A leader does not return the leadership to them for their
//! priority. It may not know the reason.

use raft::{Input, NodeId};

use super::progress::Progress;
use crate::member::common::environment::Environment;
use crate::member::consensus::Consensus;
use crate::member::peers::Connections;
use crate::member::storage::disk_space::Space;

/// Tells a leader's core whether any reason speaks against this peer.
pub(in crate::member) fn judge_peer(
    environment: &Environment,
    consensus: &mut Consensus,
    connections: &Connections,
    space: &Space,
    progress: &Progress,
    peer: NodeId,
) {
    let is_unfit =
        connections.unfit().contains(&peer) || space.is_peer_short(environment, peer) || progress.reports_stall(peer);
    consensus.step(Input::Unfit(peer, is_unfit));
}

/// A leader's core does not know yet which peers are unfit to lead.
pub(in crate::member) fn judge_peers(consensus: &mut Consensus, connections: &Connections, space: &Space) {
    for &peer in space.short_peers().chain(connections.unfit()) {
        consensus.step(Input::Unfit(peer, true));
    }
}
