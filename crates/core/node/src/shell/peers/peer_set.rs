//! Set of the current peers: the known members, and unknown ones that joined after the newest membership that this member has. It
//! may not know how a connection is made.
//!
//! Invariant: **whoever is behind can be told.** A member that was away while all others were replaced, or one that
//! begins with a snapshot from before, does not know the leader of today by its log. It learns of it only from the
//! entries that this leader sends, so it must let it in first.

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

/// So many guests are received at a time: more than an ensemble has voters.
pub(super) const UNKNOWN_PEERS_MAX: usize = 16;
/// What is said to a peer, by lane.
pub(super) const LANES: [Lane; 2] = [Lane::Control, Lane::Bulk];

/// Who the peers are at present.
#[derive(Default)]
pub(super) struct PeerSet {
    pub(super) peers: BTreeMap<NodeId, Arc<Peer>>,
    /// What the member said of them last: whoever is not named there is a guest.
    pub(super) said: Peers,
}

/// One peer and the connections with it.
pub(super) struct Peer {
    pub(super) id: NodeId,
    /// Where it is dialled the next time. What stands with it stands, wherever it is said to be.
    address: ArcSwap<MemberAddress>,
    /// The address in its last greeting. A member that has moved can tell the ensemble only once it is dialled there.
    announced: ArcSwapOption<String>,
    /// Its tasks, to be ended when it is no peer any more.
    tasks: Mutex<Vec<AbortHandle>>,
    pub(super) lanes: BTreeMap<Lane, Outbox>,
    established: Mutex<Connections>,
    /// Counts the times that the connections were closed; every lane watches it.
    pub(super) generation: watch::Sender<u64>,
    /// Whether all four connections stand, and the member was told so. Changes under the lock of `established`.
    pub(super) connected: watch::Sender<bool>,
    /// It dials, so it is there to be dialled: no lane need wait for its next attempt.
    pub(super) there: Notify,
}

/// Which of the four connections stand.
#[derive(Default)]
pub(super) struct Connections {
    pub(super) established: BTreeSet<(Lane, Direction)>,
    /// What the peer understands, as it said last.
    pub(super) release: Option<Release>,
}

/// Seen from this member.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Direction {
    Outbound,
    Inbound,
}

impl PeerSet {
    /// The circle once the member said who belongs. Whoever it still has not heard of stays.
    pub(super) fn follow(&self, own: NodeId, said: &Peers) -> PeerSet {
        let mut peer_set = PeerSet { said: said.clone(), ..PeerSet::default() };
        for address in said.list.iter().filter(|address| address.id != own) {
            let peer = match self.peers.get(&address.id) {
                Some(known) => {
                    known.address.store(Arc::new(address.clone()));
                    known.clone()
                }
                None => Arc::new(Peer::new(address.clone())),
            };
            peer_set.peers.insert(address.id, peer);
        }
        let newer = self.peers.range(NodeId(said.last_id.saturating_add(1))..);
        for (&id, peer) in newer.filter(|(id, _)| **id != own) {
            if peer_set.unknown_peers() == UNKNOWN_PEERS_MAX {
                break;
            }
            peer_set.peers.entry(id).or_insert_with(|| peer.clone());
        }
        peer_set
    }

    /// The circle with whoever greets as a guest; `None` if there are too many.
    pub(super) fn receive(&self, handshake: &Handshake) -> Option<PeerSet> {
        let address = MemberAddress {
            id: handshake.from,
            name: handshake.name.clone(),
            peer: handshake.address.clone(),
            client: BTreeMap::new(),
            priority: 0,
        };
        let mut peer_set = PeerSet { peers: self.peers.clone(), said: self.said.clone() };
        peer_set.peers.insert(handshake.from, Arc::new(Peer::new(address)));
        (peer_set.unknown_peers() <= UNKNOWN_PEERS_MAX).then_some(peer_set)
    }

    fn unknown_peers(&self) -> usize {
        let known = |id: &NodeId| self.said.list.iter().any(|member| member.id == *id);
        self.peers.keys().filter(|id| !known(id)).count()
    }

    /// Who is in this circle and not in another.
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
            there: Notify::new(),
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

    /// The peer is dialled where it says it is, until the ensemble's log tells.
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

    fn said(ids: &[u64], last_id: u64) -> Peers {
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
            release: Release::first(),
        }
    }

    fn ids(peer_set: &PeerSet) -> Vec<u64> {
        peer_set.peers.keys().map(|id| id.0).collect()
    }

    #[test]
    fn a_guest_stays_until_the_log_tells_of_it_and_goes_when_it_tells_of_its_removal() {
        let peer_set = PeerSet::default().follow(NodeId(1), &said(&[1, 2, 3], 3));
        let peer_set = peer_set.receive(&greeting(6)).expect("there is room");
        assert_eq!(ids(&peer_set), [2, 3, 6]);
        let guest = peer_set.peers[&NodeId(6)].clone();
        let peer_set = peer_set.follow(NodeId(1), &said(&[1, 2, 5], 5));
        assert_eq!(ids(&peer_set), [2, 5, 6]);
        let known = peer_set.follow(NodeId(1), &said(&[1, 5, 6], 6));
        assert!(Arc::ptr_eq(&known.peers[&NodeId(6)], &guest), "its connections stand");
        assert_eq!(guest.address().peer, "m6:7271");
        let mut moved = said(&[1, 5, 6], 6);
        moved.list[2].peer = "elsewhere:7271".to_owned();
        assert!(Arc::ptr_eq(&known.follow(NodeId(1), &moved).peers[&NodeId(6)], &guest), "they stand though it moves");
        assert_eq!(guest.address().peer, "elsewhere:7271");
        let removed = peer_set.follow(NodeId(1), &said(&[1, 5], 6));
        assert_eq!(ids(&removed), [5]);
        assert_eq!(peer_set.without(&removed).map(|peer| peer.id.0).collect::<Vec<_>>(), [2, 6]);
    }

    #[test]
    fn there_are_only_so_many_guests() {
        let mut peer_set = PeerSet::default().follow(NodeId(1), &said(&[1, 2], 2));
        let last = 2 + UNKNOWN_PEERS_MAX as u64;
        for id in 3..=last {
            peer_set = peer_set.receive(&greeting(id)).expect("there is room");
        }
        assert!(peer_set.receive(&greeting(last + 1)).is_none());
        // One of them becomes known: there is room again.
        let peer_set = peer_set.follow(NodeId(1), &said(&[1, 3], 3));
        assert!(peer_set.receive(&greeting(last + 1)).is_some());
    }
}
