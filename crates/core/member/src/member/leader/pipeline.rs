//! The leader's entries in flight: appended to its log, and not yet committed.

use std::collections::VecDeque;

use raft::Index;
use state::{LeaseId, State};

use super::pacing::Pacing;
use super::report::Tally;
use super::verdict::HeldResponse;
use crate::member::apply::batch::apply_batch;
use crate::member::common::request::Response;
use crate::{Batch, Limits, Now};

/// A new leader's unapplied entries. No-op and membership entries have no batch.
pub(super) type Tail = Vec<(Index, Option<Batch>)>;

/// The entries in flight, and the limits on them.
///
/// Invariant: `in_flight` holds the state after each of those entries, in order of index, so that committing one adopts
/// a state instead of computing it again, and losing leadership drops them all.
#[derive(Default)]
pub(super) struct Pipeline {
    in_flight: VecDeque<InFlight>,
    in_flight_bytes: usize,
    /// Bytes of each protocol in `in_flight`.
    uncommitted: Tally,
    /// This leader's own disk is behind with the log or with a snapshot. Only urgent requests are decided.
    waits_for_disk: bool,
    pacing: Pacing,
}

struct InFlight {
    index: Index,
    state: State,
    /// The responses that wait for the commit of this entry.
    responses: Vec<HeldResponse>,
    bytes: usize,
    by_protocol: Tally,
}

impl Pipeline {
    /// Puts a new leader's unapplied entries in flight. Also returns the state after the last of them.
    ///
    /// # Errors
    /// The tail holds an entry that cannot be applied.
    pub(super) fn of_tail(committed: &State, tail: Tail) -> Result<(Pipeline, State), String> {
        let mut working = committed.clone();
        let mut in_flight = VecDeque::with_capacity(tail.len());
        let mut in_flight_bytes = 0;
        for (index, batch) in tail {
            let bytes = batch.as_ref().map_or(0, |batch| batch.bytes().len());
            if let Some(batch) = batch {
                apply_batch(&mut working, &batch).map_err(|reason| format!("entry {}: {reason}", index.0))?;
            }
            in_flight_bytes += bytes;
            let by_protocol = Tally::default();
            in_flight.push_back(InFlight { index, state: working.clone(), responses: Vec::new(), bytes, by_protocol });
        }
        Ok((Pipeline { in_flight, in_flight_bytes, ..Pipeline::default() }, working))
    }

    pub(super) fn uncommitted(&self) -> &Tally {
        &self.uncommitted
    }

    pub(super) fn waits_for_disk(&self) -> bool {
        self.waits_for_disk
    }

    pub(super) fn pacing(&self) -> &Pacing {
        &self.pacing
    }

    pub(super) fn len(&self) -> usize {
        self.in_flight.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.in_flight.is_empty()
    }

    pub(super) fn has_capacity(&self, limits: &Limits) -> bool {
        self.in_flight_bytes < limits.uncommitted_bytes
    }

    /// The state after the newest entry in flight.
    pub(super) fn last_state(&self) -> Option<&State> {
        self.in_flight.back().map(|last| &last.state)
    }

    /// Whether an entry in flight grants, checkpoints or ends this lease. `applied` is the state before those entries.
    pub(super) fn changes_lease(&self, applied: &State, lease: LeaseId) -> bool {
        self.in_flight.iter().any(|entry| entry.state.lease(lease) != applied.lease(lease))
    }

    /// The index of the newest entry in flight, or zero.
    pub(super) fn last_index(&self) -> Index {
        self.in_flight.back().map_or(Index::ZERO, |last| last.index)
    }

    /// Holds back requests that are not urgent while the leader's own disk is behind.
    pub(super) fn throttle(&mut self, is_disk_behind: bool) {
        self.waits_for_disk = is_disk_behind;
    }

    /// Adds a proposed entry, with the state after it and the responses that wait for its commit.
    pub(super) fn push(
        &mut self,
        index: Index,
        state: State,
        responses: Vec<HeldResponse>,
        bytes: usize,
        by_protocol: Tally,
        now: Now,
    ) {
        assert!(self.in_flight.back().is_none_or(|last| last.index < index), "entries are appended in order");
        self.in_flight_bytes += bytes;
        self.uncommitted.add_all(&by_protocol);
        self.in_flight.push_back(InFlight { index, state, responses, bytes, by_protocol });
        self.pacing.proposed(index, now.monotonic());
    }

    /// Removes a committed entry. Returns the state after it and its responses, or `None` if it was not in flight.
    pub(super) fn committed(&mut self, index: Index, now: Now) -> Option<(State, Vec<Response>)> {
        // Raft appends membership entries itself, so they may be missing here.
        let entry = self.in_flight.pop_front_if(|entry| entry.index <= index)?;
        assert!(entry.index == index, "a leader adopts its entries in order, without leaving one out");
        self.in_flight_bytes -= entry.bytes;
        self.uncommitted.subtract_all(&entry.by_protocol);
        self.pacing.committed(index, now.monotonic());
        Some((entry.state, entry.responses.into_iter().map(|held| held.response).collect()))
    }

    /// The responses that wait for the newest entry in flight.
    pub(super) fn responses_of_last(&mut self) -> Option<&mut Vec<HeldResponse>> {
        self.in_flight.back_mut().map(|last| &mut last.responses)
    }

    /// The responses that wait for the newest entry in flight whose index is at most `seen`.
    pub(super) fn responses_at(&mut self, seen: Index) -> Option<&mut Vec<HeldResponse>> {
        self.in_flight.iter_mut().rev().find(|entry| entry.index <= seen).map(|entry| &mut entry.responses)
    }

    /// The responses that wait, by the index of their entry.
    pub(super) fn into_responses(self) -> impl Iterator<Item = (Index, Vec<HeldResponse>)> {
        self.in_flight
            .into_iter()
            .filter(|entry| !entry.responses.is_empty())
            .map(|entry| (entry.index, entry.responses))
    }

    /// The state after each entry, for fault injection.
    #[cfg(debug_assertions)]
    pub(super) fn states_mut(&mut self) -> impl Iterator<Item = &mut State> {
        self.in_flight.iter_mut().map(|entry| &mut entry.state)
    }
}
