//! The progress of one peer, as the leader tracks it: match index, pipelining (thesis §10.2.2) and flow control.
//!
//! ```text
//!            match found
//!   Probe ───────────────────▶ Stream
//!     ▲  ◀───────────────────    │
//!     │  rejection, disconnect   │ the next entry is compacted
//!     │                          ▼
//!     └───────────────────── Snapshot
//!        delivered or failed
//! ```
//!
//! - *Probe* searches for the last shared entry, with one append at a time.
//! - *Stream* sends without waiting for responses, within a window of bytes and messages.
//! - *Snapshot* waits for the driver to deliver a snapshot. A probe that needs compacted entries also leads here.
//!
//! `next` is a guess, but only an acknowledgement raises `matched`. `matched` decreases only when the peer rejects an
//! index that it had acknowledged, which happens after disk damage.
//!
//! Health is measured in CheckQuorum *rounds* of one election timeout each.

use std::collections::VecDeque;

use crate::interface::status::{FlowStatus, PeerStatus};
use crate::types::basic::Index;

/// The leader's knowledge of one peer in the current term.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Progress {
    /// The index up to which the peer's durable log equals the leader's.
    matched: Index,
    pub(crate) flow: ProgressState,
    /// The newest ReadIndex round that the peer confirmed.
    pub(crate) round: u64,
    /// The commit index that was last sent to the peer.
    pub(crate) commit_sent: Index,
    /// The number of quorum checks since the peer's last response, at most 2.
    silent_rounds: u8,
    /// Whether the connection broke after the peer's last response.
    is_disconnected: bool,
    /// The leader's last index when this round began. A healthy peer reaches it within the round.
    goal: Index,
    /// The `goal` of the previous round. A peer below it is not caught up.
    goal_before: Index,
    /// The number of consecutive rounds in which the peer responded and reached `goal`.
    healthy_rounds: u32,
    /// Whether the driver considers the peer unfit to lead.
    pub(crate) unfit: bool,
}

/// The state of replication to a peer.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) enum ProgressState {
    /// The leader searches for the last entry that both logs share.
    Probe {
        /// The entry to be sent next: a guess.
        next: Index,
        /// Whether probing is paused until the peer responds or reconnects.
        waiting: bool,
        /// Whether this is a retry after a possible message loss. A retry carries no entries, in case their size was
        /// the problem. The leader also retries before it sends a snapshot, because the peer may have the entries
        /// already.
        again: bool,
    },
    /// The leader pipelines entries.
    Stream {
        /// The entry to be sent next.
        next: Index,
        inflight: Inflight,
        /// Whether appends were in flight at the last heartbeat, and none was acknowledged since.
        stuck: bool,
    },
    /// The driver delivers a snapshot.
    Snapshot,
}

/// Unacknowledged appends, each with its last index and its bytes.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(crate) struct Inflight {
    sent: VecDeque<(Index, usize)>,
    weight: usize,
}

impl Progress {
    /// Starts probing at the end of the leader's log, whose last index is `last`.
    pub(crate) fn new(last: Index) -> Self {
        Self {
            matched: Index::ZERO,
            flow: ProgressState::Probe { next: last.next(), waiting: false, again: false },
            round: 0,
            commit_sent: Index::ZERO,
            silent_rounds: 1,
            is_disconnected: false,
            goal: last,
            goal_before: last,
            healthy_rounds: 0,
            unfit: false,
        }
    }

    /// The index up to which the peer's durable log equals the leader's.
    pub(crate) fn matched(&self) -> Index {
        self.matched
    }

    /// Records a response from the peer.
    pub(crate) fn heard(&mut self) {
        self.silent_rounds = 0;
        self.is_disconnected = false;
    }

    /// Whether the peer responded in this round.
    pub(crate) fn is_heard(&self) -> bool {
        self.silent_rounds == 0
    }

    /// Whether the peer responded in this round or the previous one.
    pub(crate) fn is_in_contact(&self) -> bool {
        self.silent_rounds <= 1
    }

    /// Whether the peer is in contact, and no broken connection suggests that it has stopped since.
    pub(crate) fn is_reachable(&self) -> bool {
        self.is_in_contact() && !self.is_disconnected
    }

    /// Whether the peer is in contact, and has all entries from before the previous round.
    pub(crate) fn is_caught_up(&self) -> bool {
        self.is_in_contact() && self.matched >= self.goal_before && self.matched > Index::ZERO
    }

    /// The number of consecutive rounds in which the peer responded and kept up.
    pub(crate) fn healthy_rounds(&self) -> u32 {
        self.healthy_rounds
    }

    /// Starts counting healthy rounds anew.
    pub(crate) fn forget_health(&mut self) {
        self.healthy_rounds = 0;
    }

    /// Ends a round. The leader's last index, `last`, becomes the next goal.
    pub(crate) fn end_round(&mut self, last: Index) {
        let healthy = self.is_heard() && self.matched >= self.goal;
        self.healthy_rounds = if healthy { self.healthy_rounds.saturating_add(1) } else { 0 };
        self.silent_rounds = (self.silent_rounds + 1).min(2);
        self.goal_before = self.goal;
        self.goal = last;
    }

    /// Records an acknowledgement up to `matched`. The leader can send only entries after `base`.
    pub(crate) fn appended(&mut self, matched: Index, base: Index) {
        self.matched = self.matched.max(matched);
        match &mut self.flow {
            ProgressState::Stream { next, inflight, stuck } => {
                inflight.answered(matched);
                *next = (*next).max(self.matched.next());
                *stuck = false;
            }
            // The peer still needs the snapshot. Once it reaches the base, streaming need not wait for the driver.
            ProgressState::Snapshot if self.matched < base => {}
            ProgressState::Probe { .. } | ProgressState::Snapshot => self.stream(),
        }
    }

    /// Records a rejection of the entry at `previous`, unless it is stale. The logs can match at most up to `agree`.
    pub(crate) fn rejected(&mut self, previous: Index, agree: Index) {
        let is_current = match &self.flow {
            ProgressState::Probe { next, .. } => previous == next.previous(),
            ProgressState::Stream { next, .. } => previous > self.matched && previous < *next,
            ProgressState::Snapshot => false,
        };
        if is_current {
            // A peer that rejects an acknowledged index has lost entries, and lowering `matched` is always safe.
            // `agree` is never below the leader's last compacted index, so it may equal the rejected index.
            let held = agree.min(previous.previous());
            self.matched = if previous <= self.matched { self.matched.min(held) } else { self.matched };
            let next = agree.next().min(previous).max(self.matched.next());
            self.flow = ProgressState::Probe { next, waiting: false, again: false };
        }
    }

    /// Allows a paused probe to be repeated, because the peer is reachable.
    pub(crate) fn resume(&mut self) {
        if let ProgressState::Probe { waiting, again, .. } = &mut self.flow
            && *waiting
        {
            *waiting = false;
            *again = true;
        }
    }

    /// Treats all appends in flight as lost, and pauses until the peer responds or reconnects.
    pub(crate) fn interrupt(&mut self) {
        self.is_disconnected = true;
        // A probe keeps its guess. `matched` may still be zero, and the whole log would be sent again from there.
        let next = if let ProgressState::Probe { next, .. } = self.flow { next } else { self.matched.next() };
        self.flow = ProgressState::Probe { next, waiting: true, again: true };
    }

    /// Returns to probing after a snapshot transfer. `at` is the snapshot's last index, or `None` if the transfer
    /// failed.
    pub(crate) fn snapshot_sent(&mut self, at: Option<Index>) {
        if matches!(self.flow, ProgressState::Snapshot) {
            let next = at.unwrap_or(self.matched).max(self.matched).next();
            self.flow = ProgressState::Probe { next, waiting: at.is_none(), again: false };
        }
    }

    /// Returns whether the stream has stalled since the previous heartbeat. Call it once per heartbeat. The leader then
    /// sends an empty append, which the peer rejects if an earlier one was lost.
    pub(crate) fn needs_empty_append(&mut self) -> bool {
        match &mut self.flow {
            ProgressState::Stream { inflight, stuck, .. } => {
                let nudge = *stuck && !inflight.sent.is_empty();
                *stuck = !inflight.sent.is_empty();
                nudge
            }
            _ => false,
        }
    }

    /// The last index sent, while streaming.
    pub(crate) fn sent_to(&self) -> Option<Index> {
        match &self.flow {
            ProgressState::Probe { .. } | ProgressState::Snapshot => None,
            ProgressState::Stream { next, .. } => Some(next.previous()),
        }
    }

    pub(crate) fn status(&self) -> PeerStatus {
        let flow = match &self.flow {
            ProgressState::Probe { next, waiting, .. } => FlowStatus::Probe { next: *next, waiting: *waiting },
            ProgressState::Stream { next, inflight, .. } => {
                FlowStatus::Stream { next: *next, messages: inflight.sent.len(), weight: inflight.weight }
            }
            ProgressState::Snapshot => FlowStatus::Snapshot,
        };
        let heard = self.is_in_contact();
        PeerStatus { matched: self.matched, flow, heard, healthy_rounds: self.healthy_rounds }
    }

    /// Asserts the invariants, given the leader's last index.
    pub(crate) fn check(&self, last: Index) {
        assert!(self.matched <= last, "a peer matches {} of a log that ends at {last}", self.matched);
        if let ProgressState::Probe { next, .. } | ProgressState::Stream { next, .. } = &self.flow {
            assert!(*next > self.matched && *next <= last.next(), "next {next} after matched {}", self.matched);
        }
        if let ProgressState::Stream { inflight, .. } = &self.flow {
            let weight: usize = inflight.sent.iter().map(|(_, weight)| weight).sum();
            assert!(weight == inflight.weight, "the window counts {} for {weight}", inflight.weight);
        }
    }

    fn stream(&mut self) {
        self.flow = ProgressState::Stream { next: self.matched.next(), inflight: Inflight::default(), stuck: false };
    }
}

impl Inflight {
    /// Whether another append may be sent, in a window of `weight` bytes and `messages` appends.
    pub(crate) fn has_room(&self, weight: usize, messages: usize) -> bool {
        self.weight < weight && self.sent.len() < messages
    }

    /// The bytes in flight.
    pub(crate) fn weight(&self) -> usize {
        self.weight
    }

    /// Records an append that ends at `last`.
    pub(crate) fn sent(&mut self, last: Index, weight: usize) {
        self.sent.push_back((last, weight));
        self.weight += weight;
    }

    /// Releases the appends that end at or before `matched`.
    fn answered(&mut self, matched: Index) {
        while let Some(&(last, weight)) = self.sent.front()
            && last <= matched
        {
            self.sent.pop_front();
            self.weight -= weight;
        }
    }
}

#[cfg(test)]
mod tests;
