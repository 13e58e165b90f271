//! Knowledge of the other members that comes from connections, not from the log.
//!
//! This module may import `common`.

use std::collections::{BTreeMap, BTreeSet};

use raft::NodeId;

use crate::PeerMessage;
use crate::member::common::environment::Environment;
use crate::release::Release;

/// The connected peers, their releases, and their own reports of being unfit to lead.
pub(super) struct Connections {
    connected: BTreeSet<NodeId>,
    /// The peers that say that they should not lead.
    unfit: BTreeSet<NodeId>,
    /// The release of this member.
    own: Release,
    /// The releases of the connected members.
    others: BTreeMap<NodeId, Release>,
}

impl Connections {
    pub(super) fn new(own: Release) -> Connections {
        Connections { connected: BTreeSet::new(), unfit: BTreeSet::new(), own, others: BTreeMap::new() }
    }

    pub(super) fn connected(&self) -> &BTreeSet<NodeId> {
        &self.connected
    }

    pub(super) fn unfit(&self) -> &BTreeSet<NodeId> {
        &self.unfit
    }

    /// The release of this member.
    pub(super) fn own(&self) -> &Release {
        &self.own
    }

    pub(super) fn is_connected(&self, peer: NodeId) -> bool {
        self.connected.contains(&peer)
    }

    /// The release of a connected peer, if it is known.
    pub(super) fn of(&self, member: NodeId) -> Option<&Release> {
        self.others.get(&member)
    }

    pub(super) fn connect(&mut self, peer: NodeId) {
        self.connected.insert(peer);
    }

    /// Records the release that a peer named in its handshake.
    pub(super) fn record_release(&mut self, peer: NodeId, release: Release) {
        self.others.insert(peer, release);
    }

    /// Records the loss of a connection.
    pub(super) fn lost(&mut self, peer: NodeId) {
        self.others.remove(&peer);
        self.connected.remove(&peer);
    }

    /// The version of a member's program and the newest peer protocol that it speaks, as far as it is known.
    pub(super) fn release_of(&self, environment: &Environment, id: NodeId) -> Option<(String, u16)> {
        let release = if id == environment.options.id { Some(&self.own) } else { self.others.get(&id) };
        release.map(|release| (release.name.clone(), release.newest))
    }

    /// Reports to the peers whether this member is unfit to lead.
    pub(super) fn announce_fitness(&self, environment: &mut Environment, is_unfit: bool) {
        environment.effects.send.extend(self.connected.iter().map(|&peer| (peer, PeerMessage::Unfit { is_unfit })));
    }

    /// Records whether a peer reports itself as unfit to lead. The caller clears the report when the connection is
    /// lost.
    ///
    /// Returns whether the report differs from the previous one.
    #[must_use]
    pub(super) fn peer_unfit(&mut self, peer: NodeId, is_unfit: bool) -> bool {
        if is_unfit { self.unfit.insert(peer) } else { self.unfit.remove(&peer) }
    }

    #[cfg(test)]
    pub(super) fn clear_connected(&mut self) {
        self.connected.clear();
    }
}
