//! The peer handshake without sockets. It mirrors the admission rules of the transport in `node`.
//!
//! A member's *number* identifies one data folder, while its ID can be reused.

use std::collections::{BTreeMap, BTreeSet};

use member::initial_revision::{differ, is_mark};
use node::{Event, NodeId, PeerKind, Peers};

/// The first message of the member that dials.
#[derive(Clone, Copy)]
pub(crate) struct Greeting {
    pub(crate) from: NodeId,
    pub(crate) folder: u64,
    pub(crate) ensemble_id: u64,
    /// The member number that the dialler expects at this address.
    pub(crate) to: NodeId,
}

/// The member that is dialled.
pub(crate) struct Receiver<'a> {
    pub(crate) number: NodeId,
    pub(crate) peers: &'a Peers,
    /// New members that have connected, but that `peers` does not list yet.
    pub(crate) guests: &'a mut BTreeSet<NodeId>,
    /// The identity of each peer's data folder, from the first handshake with that peer.
    pub(crate) known: &'a mut BTreeMap<NodeId, u64>,
    pub(crate) inbox: &'a mut Vec<Event>,
}

pub(crate) enum Refusal {
    Removed,
    OtherFolder,
    OtherEnsemble,
    Other,
}

impl Receiver<'_> {
    pub(crate) fn admit(self, Greeting { from, folder, ensemble_id, to }: Greeting) -> Result<(), Refusal> {
        let own = self.peers.ensemble_id;
        let is_founded = |id: u64| id != 0 && !is_mark(id);
        let kind = self.peers.classify(from, ensemble_id);
        if to > self.number && ensemble_id != 0 {
            self.inbox.push(Event::Numbered { number: to });
            return Err(Refusal::Other);
        }
        if to != self.number || from == self.number {
            let is_removed = is_founded(own) && own == ensemble_id && kind == PeerKind::Removed;
            return Err(if is_removed { Refusal::Removed } else { Refusal::Other });
        }
        let has_data = is_founded(ensemble_id) || (own == 0 && ensemble_id != 0);
        self.inbox.push(Event::PeerHasData { peer: from, has_data });
        if differ(own, ensemble_id) || (is_founded(own) && is_founded(ensemble_id) && own != ensemble_id) {
            return Err(Refusal::OtherEnsemble);
        }
        match kind {
            PeerKind::Known => {}
            PeerKind::Newer => drop(self.guests.insert(from)),
            PeerKind::Removed => return Err(Refusal::Removed),
            PeerKind::Unknown if self.guests.contains(&from) => {}
            PeerKind::Unknown => return Err(Refusal::Other),
        }
        if *self.known.entry(from).or_insert(folder) == folder { Ok(()) } else { Err(Refusal::OtherFolder) }
    }
}

impl Refusal {
    /// The events that the refused dialler receives.
    pub(crate) fn events(&self, peer: NodeId) -> Vec<Event> {
        match self {
            Refusal::Removed => vec![Event::Removed { by: peer }],
            Refusal::OtherFolder => {
                vec![Event::PeerHasData { peer, has_data: true }, Event::FolderRefused { by: peer }]
            }
            Refusal::OtherEnsemble | Refusal::Other => Vec::new(),
        }
    }
}
