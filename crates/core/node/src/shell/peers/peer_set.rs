//! The set of current peers, and the connection state of each.
//!
//! A *guest* is a peer that joined after the newest membership that this member has.
//!
//! Invariant: **a lagging member can be reached by any leader.** After a long absence, its log may not name the current
//! leader. Only that leader's entries can update its membership, so it must accept the leader as a guest first.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};

use arc_swap::{ArcSwap, ArcSwapOption};
use raft::{Lane, NodeId};
use tokio::sync::{Notify, watch};
use tokio::task::AbortHandle;

use super::handshake::Handshake;
use super::outbox::Outbox;
use crate::MemberAddress;
use member::Peers;
use member::release::Release;

/// Maximum number of guests. It exceeds the number of voters of an ensemble.
pub(super) const UNKNOWN_PEERS_MAX: usize = 16;
/// The *lanes* to each peer keep control messages apart from bulk data. Each has one connection in each direction, so a
/// peer has four connections.
pub(super) const LANES: [Lane; 2] = [Lane::Control, Lane::Bulk];

/// The current peers, including guests. A change makes a new set.
#[derive(Default)]
pub(super) struct PeerSet {
    pub(super) peers: BTreeMap<NodeId, Arc<Peer>>,
    /// The member's newest list of peers. A peer that is not in it is a guest.
    pub(super) membership: Peers,
}

/// One peer and the connections with it.
pub(super) struct Peer {
    pub(super) id: NodeId,
    /// The address for the next attempt to connect. A change does not close established connections.
    address: ArcSwap<MemberAddress>,
    /// The address in the peer's last handshake. A peer that has moved needs connections there before it can update the
    /// membership.
    announced: ArcSwapOption<String>,
    /// The tasks that dial this peer. They are aborted when it leaves the set.
    tasks: Mutex<Vec<AbortHandle>>,
    pub(super) lanes: BTreeMap<Lane, Outbox>,
    established: Mutex<Connections>,
    /// Increases whenever the connections are closed. Each connection's task ends at the next change.
    pub(super) generation: watch::Sender<u64>,
    /// Whether all four connections are established and `Event::Connected` is posted. It changes under the lock of
    /// `established`.
    pub(super) connected: watch::Sender<bool>,
    /// Notified at an inbound connection. The peer is evidently up, so the outbound lanes skip their backoff.
    pub(super) is_up: Notify,
}

/// The established ones of a peer's four connections.
#[derive(Default)]
pub(super) struct Connections {
    pub(super) established: BTreeSet<(Lane, Direction)>,
    /// The release in the peer's last handshake.
    pub(super) release: Option<Release>,
}

/// The direction of a connection, seen from this member.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Direction {
    Outbound,
    Inbound,
}

impl PeerSet {
    /// The set for a new membership. Guests stay if their number is higher than any that the membership has assigned.
    pub(super) fn follow(&self, own: NodeId, membership: &Peers) -> PeerSet {
        let mut peer_set = PeerSet { membership: membership.clone(), ..PeerSet::default() };
        for address in membership.list.iter().filter(|address| address.id != own) {
            let peer = match self.peers.get(&address.id) {
                Some(known) => {
                    known.address.store(Arc::new(address.clone()));
                    known.clone()
                }
                None => Arc::new(Peer::new(address.clone())),
            };
            peer_set.peers.insert(address.id, peer);
        }
        let newer = self.peers.range(NodeId(membership.last_id.saturating_add(1))..);
        for (&id, peer) in newer.filter(|(id, _)| **id != own) {
            if peer_set.unknown_peers() == UNKNOWN_PEERS_MAX {
                break;
            }
            peer_set.peers.entry(id).or_insert_with(|| peer.clone());
        }
        peer_set
    }

    /// The set with the sender of `handshake` added as a guest. `None` if there are too many guests.
    pub(super) fn receive(&self, handshake: &Handshake) -> Option<PeerSet> {
        let address = MemberAddress {
            id: handshake.from,
            name: handshake.name.clone(),
            peer: handshake.address.clone(),
            client: BTreeMap::new(),
            priority: 0,
        };
        let mut peer_set = PeerSet { peers: self.peers.clone(), membership: self.membership.clone() };
        peer_set.peers.insert(handshake.from, Arc::new(Peer::new(address)));
        (peer_set.unknown_peers() <= UNKNOWN_PEERS_MAX).then_some(peer_set)
    }

    fn unknown_peers(&self) -> usize {
        let known = |id: &NodeId| self.membership.list.iter().any(|member| member.id == *id);
        self.peers.keys().filter(|id| !known(id)).count()
    }

    /// The peers of this set that are not in `other`.
    pub(super) fn without<'a>(&'a self, other: &'a PeerSet) -> impl Iterator<Item = &'a Arc<Peer>> {
        self.peers.values().filter(|peer| !other.peers.contains_key(&peer.id))
    }
}

impl Peer {
    fn new(address: MemberAddress) -> Peer {
        Peer {
            id: address.id,
            address: ArcSwap::from_pointee(address),
            announced: ArcSwapOption::empty(),
            tasks: Mutex::default(),
            lanes: LANES.map(|lane| (lane, Outbox::default())).into(),
            established: Mutex::default(),
            generation: watch::Sender::new(0),
            connected: watch::Sender::new(false),
            is_up: Notify::new(),
        }
    }

    pub(super) fn address(&self) -> Arc<MemberAddress> {
        self.address.load_full()
    }

    pub(super) fn announce(&self, address: &str) {
        self.announced.store(Some(Arc::new(address.to_owned())));
    }

    pub(super) fn announced(&self) -> Option<String> {
        self.announced.load().as_deref().cloned()
    }

    /// Uses the name and the address from the peer's handshake, until the next membership replaces them.
    pub(super) fn locate(&self, handshake: &Handshake) {
        let name = handshake.name.clone();
        let peer = handshake.address.clone();
        self.address.store(Arc::new(MemberAddress { name, peer, ..(*self.address()).clone() }));
    }

    pub(super) async fn until_connected(&self) {
        // The sender lives as long as this peer.
        let _ = self.connected.subscribe().wait_for(|connected| *connected).await;
    }

    pub(super) fn tasks(&self) -> MutexGuard<'_, Vec<AbortHandle>> {
        self.tasks.lock().expect("no holder of a peer's tasks panics")
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Connections> {
        self.established.lock().expect("no holder of a peer's connections panics")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shell::peers::handshake::Purpose;

    fn membership(ids: &[u64], last_id: u64) -> Peers {
        let address = |&id: &u64| MemberAddress {
            id: NodeId(id),
            name: format!("m{id}"),
            peer: format!("m{id}:7271"),
            client: BTreeMap::new(),
            priority: 0,
        };
        Peers { ensemble_id: 7, list: ids.iter().map(address).collect(), last_id, ..Peers::default() }
    }

    fn greeting(from: u64) -> Handshake {
        Handshake {
            ensemble: "e".into(),
            ensemble_id: 7,
            from: NodeId(from),
            to: NodeId(1),
            purpose: Purpose::Lane(Lane::Control),
            folder: from,
            name: format!("m{from}"),
            address: format!("m{from}:7271"),
            release: Release::own(&[], member::release::NEWEST_VERSION),
        }
    }

    fn ids(peer_set: &PeerSet) -> Vec<u64> {
        peer_set.peers.keys().map(|id| id.0).collect()
    }

    #[test]
    fn a_guest_stays_until_the_membership_shows_its_removal() {
        let peer_set = PeerSet::default().follow(NodeId(1), &membership(&[1, 2, 3], 3));
        let peer_set = peer_set.receive(&greeting(6)).expect("there is room");
        assert_eq!(ids(&peer_set), [2, 3, 6]);
        let guest = peer_set.peers[&NodeId(6)].clone();
        let peer_set = peer_set.follow(NodeId(1), &membership(&[1, 2, 5], 5));
        assert_eq!(ids(&peer_set), [2, 5, 6]);
        let known = peer_set.follow(NodeId(1), &membership(&[1, 5, 6], 6));
        assert!(Arc::ptr_eq(&known.peers[&NodeId(6)], &guest), "the guest keeps its connections");
        assert_eq!(guest.address().peer, "m6:7271");
        let mut moved = membership(&[1, 5, 6], 6);
        moved.list[2].peer = "elsewhere:7271".to_owned();
        assert!(
            Arc::ptr_eq(&known.follow(NodeId(1), &moved).peers[&NodeId(6)], &guest),
            "a new address closes no connection"
        );
        assert_eq!(guest.address().peer, "elsewhere:7271");
        let removed = peer_set.follow(NodeId(1), &membership(&[1, 5], 6));
        assert_eq!(ids(&removed), [5]);
        assert_eq!(peer_set.without(&removed).map(|peer| peer.id.0).collect::<Vec<_>>(), [2, 6]);
    }

    #[test]
    fn the_number_of_guests_is_bounded() {
        let mut peer_set = PeerSet::default().follow(NodeId(1), &membership(&[1, 2], 2));
        let last = 2 + UNKNOWN_PEERS_MAX as u64;
        for id in 3..=last {
            peer_set = peer_set.receive(&greeting(id)).expect("there is room");
        }
        assert!(peer_set.receive(&greeting(last + 1)).is_none());
        // One guest enters the membership, which makes room for another.
        let peer_set = peer_set.follow(NodeId(1), &membership(&[1, 3], 3));
        assert!(peer_set.receive(&greeting(last + 1)).is_some());
    }
}
