//! Requests in doubt: writes that were sent to a member that has lost its leadership since.
//!
//! # Problem
//!
//! The former leader may have decided such a write, so a blind retry could apply it twice. It answers or declines each
//! request once it knows the fate of its entries. But it may be paused for long, or have stopped.
//!
//! # Rule
//!
//! A write can only be in an entry that its leader made after the write was sent. When this member applies an entry of
//! a later term, it has seen all committed entries of that leader. If none of those with changes is newer than the
//! write, the log *proves* that the write never takes effect. It then goes to the new leader.
//!
//! Without that proof, the write waits for the former leader's response. Its outcome is unknown if the connection to
//! that member breaks, or at its deadline.
//!
//! # Example
//!
//! 1. This member's log ends at 7@3, and it forwards the write A. Entry 8@3 arrives, and the leader is paused.
//! 2. This member forwards the write B, and then applies 8@3 and the new leader's 9@4.
//! 3. No entry of term 3 follows 8@3, so B goes to the new leader. A may be in 8@3, and waits for the former one.

use std::collections::BTreeMap;

use raft::{Index, LogId, NodeId, Term};

/// The leader to which a request was sent, and the log at that time.
#[derive(Clone, Copy, Debug)]
pub(super) struct Destination {
    leader: NodeId,
    term: Term,
    /// The request can only be in a later entry than this one.
    after: LogId,
}

impl Destination {
    /// `last` is the end of this member's log.
    pub(super) fn new(leader: NodeId, term: Term, last: LogId) -> Destination {
        // An entry of a later term says nothing about the end of this leader's log.
        let after = if last.term > term { LogId::new(term, Index::ZERO) } else { last };
        Destination { leader, term, after }
    }
}

#[derive(Clone, Copy, Debug)]
struct Doubt {
    destination: Destination,
    /// The former leader's response can still arrive.
    awaits_response: bool,
    /// The log can still prove that the request took no effect.
    awaits_proof: bool,
}

/// The requests in doubt, by their numbers.
#[derive(Clone, Debug, Default)]
pub(super) struct InDoubt {
    doubts: BTreeMap<u64, Doubt>,
    /// The term of the last applied entry.
    applied_term: Term,
    /// The last applied entry that may hold a request.
    last_change: LogId,
}

impl InDoubt {
    pub(super) fn numbers(&self) -> impl Iterator<Item = u64> {
        self.doubts.keys().copied()
    }

    pub(super) fn contains(&self, number: u64) -> bool {
        self.doubts.contains_key(&number)
    }

    pub(super) fn insert(&mut self, number: u64, destination: Destination) {
        self.doubts.insert(number, Doubt { destination, awaits_response: true, awaits_proof: true });
    }

    /// Removes a request that has got a response, or has failed.
    pub(super) fn remove(&mut self, number: u64) {
        self.doubts.remove(&number);
    }

    pub(super) fn clear(&mut self) {
        self.doubts.clear();
    }

    /// Records an applied entry, or a snapshot, that may hold requests.
    pub(super) fn note_change(&mut self, entry: LogId) {
        self.last_change = entry;
    }

    /// Records the term of the next applied entry. If it is a new one, returns the requests that provably never take
    /// effect.
    pub(super) fn reach_term(&mut self, term: Term) -> Option<Vec<u64>> {
        if std::mem::replace(&mut self.applied_term, term) == term {
            return None;
        }

        let mut unapplied = Vec::new();
        for (&number, doubt) in &mut self.doubts {
            let Destination { term: sent_in, after, .. } = doubt.destination;
            if sent_in < term && std::mem::take(&mut doubt.awaits_proof) && self.last_change <= after {
                unapplied.push(number);
            }
        }
        Some(unapplied)
    }

    /// Records that the responses of this peer may be lost.
    pub(super) fn peer_disconnected(&mut self, peer: NodeId) {
        let of_peer = self.doubts.values_mut().filter(|doubt| doubt.destination.leader == peer);
        of_peer.for_each(|doubt| doubt.awaits_response = false);
    }

    /// The requests whose outcome this member will not learn.
    pub(super) fn hopeless(&self) -> Vec<u64> {
        let hopeless = self.doubts.iter().filter(|(_, doubt)| !doubt.awaits_response && !doubt.awaits_proof);
        hopeless.map(|(number, _)| *number).collect()
    }
}
