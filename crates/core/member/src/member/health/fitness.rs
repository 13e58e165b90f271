//! *Unfit* peers: members that should not lead, for a reason that Raft cannot see. A leader does not transfer the
//! leadership to them for their higher priority.

use raft::{Input, NodeId};

use super::progress::Progress;
use crate::member::common::environment::Environment;
use crate::member::consensus::Consensus;
use crate::member::peers::Connections;
use crate::member::storage::disk_space::Space;

/// Reports to Raft whether a peer is unfit: by its own declaration, by a full disk, or by a stall.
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
    consensus.step(Input::Unfit { peer, is_unfit });
}

/// Reports the known unfit peers to Raft after an election, because a new leader starts without that knowledge.
pub(in crate::member) fn judge_peers(consensus: &mut Consensus, connections: &Connections, space: &Space) {
    for &peer in space.short_peers().chain(connections.unfit()) {
        consensus.step(Input::Unfit { peer, is_unfit: true });
    }
}
