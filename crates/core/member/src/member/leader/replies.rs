//! The release of the leader's replies, and linearizable reads.
//!
//! # Problem
//!
//! A reply can be wrong in two ways. It may depend on an entry that is never committed. Or the leader may already be
//! deposed, and miss the writes of its successor.
//!
//! # Rule
//!
//! A *verdict*, the outcome of a decision, waits for the commit of every entry that the decision saw. A majority must
//! also confirm the leader after the decision. The commit of a newly proposed entry proves both. If there is no new
//! entry, the leader starts a *barrier*: a ReadIndex round of Raft.
//!
//! A linearizable read needs only a barrier. The response carries the read index, and the client's member serves the
//! read once it has applied that index.
//!
//! # Example
//!
//! 1. Entry 7 is committed, and entry 8 is in flight. A read arrives, and a compare-and-swap fails on the working
//!    state.
//! 2. Neither request has a delta, so they share one barrier.
//! 3. A majority confirms the leader. The read gets index 7 at once.
//! 4. The failed comparison saw entry 8, so its reply waits for that commit.

use std::collections::BTreeMap;

use bytes::Bytes;
use raft::{Index, Tag};
use state::{LeaseId, State};

use super::entry_times::EntryTimes;
use super::pipeline::Pipeline;
use super::verdict::{Decision, Growth, HeldResponse, RefusedHere, Verdict};
use crate::Now;
use crate::clock::Awake;
use crate::member::common::request::{Request, Requester, Response, not_leader};
use crate::message::{LeaderResponse, Remaining};

/// The replies that wait for the next entry or for a read barrier.
///
/// Invariant: a verdict is sent only after the last entry that it saw is committed, and leadership is confirmed. The
/// confirming entry or barrier must start after the decision.
#[derive(Default)]
pub(super) struct Replies {
    /// The verdicts since the last entry or barrier.
    verdicts: Vec<Verdict>,
    /// The requests for the next barrier.
    barrier_requests: Vec<(Requester, BarrierRequest)>,
    barriers: BTreeMap<Tag, Barrier>,
    declined: Vec<Response>,
    /// Replies to requests that end a lease whose rows are deleted in steps. They wait for the last step.
    revoking: BTreeMap<LeaseId, Vec<Verdict>>,
    /// The refusals since the last call of [`Replies::take_refused`].
    refused: RefusedHere,
    /// Set when this leader chose the first revision after a restore. Reads then wait until the ensemble has its new
    /// ID, which follows that entry.
    holds_reads: bool,
    times: EntryTimes,
}

/// The verdicts and requests that wait for one ReadIndex round. `seen` is the newest entry in flight at its start.
struct Barrier {
    began: Awake,
    seen: Index,
    verdicts: Vec<Verdict>,
    barrier_requests: Vec<(Requester, BarrierRequest)>,
}

#[derive(Clone, Copy)]
pub(super) enum BarrierRequest {
    /// A request for the read index.
    Read,
    /// A request for a lease's remaining time.
    Lease(LeaseId),
}

impl Replies {
    pub(super) fn holds_reads(&self) -> bool {
        self.holds_reads
    }

    /// Starts no barrier until [`Replies::release_reads`] is called.
    pub(super) fn hold_reads(&mut self) {
        self.holds_reads = true;
    }

    /// Allows barriers, because the ensemble is founded.
    pub(super) fn release_reads(&mut self) {
        self.holds_reads = false;
    }

    /// The times of the entries, which only traces use.
    pub(super) fn times_mut(&mut self) -> &mut EntryTimes {
        &mut self.times
    }

    /// Queues a request for the next barrier.
    pub(super) fn ask(&mut self, requester: Requester, request: BarrierRequest) {
        self.barrier_requests.push((requester, request));
    }

    /// Queues a protocol's reply. If the request ends the lease `revoking` in steps, the reply waits for the last step.
    pub(super) fn reply(&mut self, request: &Request, reply: Bytes, revoking: Option<LeaseId>) {
        self.times.decided(request);
        let is_begun = revoking.is_some() || request.is_begun();
        let verdict = Verdict { requester: request.requester, decision: Decision::Reply(reply), is_begun };
        match revoking {
            Some(lease) => self.revoking.entry(lease).or_default().push(verdict),
            None => self.verdicts.push(verdict),
        }
    }

    /// Queues a refusal by the quota or a full disk. It depends on the working state, so it waits like a reply.
    pub(super) fn refuse(&mut self, request: &Request, refusal: Growth) {
        match refusal {
            Growth::OverQuota(_) => self.refused.over_quota += 1,
            Growth::NoSpace(_) => self.refused.no_space += 1,
        }
        self.times.decided(request);
        let decision = Decision::Refused(refusal);
        self.verdicts.push(Verdict { requester: request.requester, decision, is_begun: request.is_begun() });
    }

    /// Queues a refusal that needs neither a commit nor a barrier.
    pub(super) fn decline(&mut self, requester: Requester, response: LeaderResponse) {
        self.declined.push((requester, response));
    }

    /// Moves the replies that waited for the end of this lease to the next entry.
    pub(super) fn revoked(&mut self, lease: LeaseId) {
        self.verdicts.extend(self.revoking.remove(&lease).into_iter().flatten());
    }

    /// Takes the responses that wait for the commit of the new entry at `index`.
    #[must_use]
    pub(super) fn for_entry(&mut self, index: Index, now: Now) -> Vec<HeldResponse> {
        // Verdicts that wait for a barrier move to this entry, whose commit confirms the leader too. Otherwise a
        // request could be declined and retried after a later request of its stream has taken effect.
        let waiting = self.barriers.values_mut().flat_map(|barrier| barrier.verdicts.drain(..));
        let verdicts = waiting.chain(self.verdicts.drain(..));
        let responses = verdicts.map(|verdict| verdict.hold(index)).collect();
        self.times.proposed(index, now.monotonic());
        responses
    }

    /// Begins a barrier under `tag` if a reply needs one, or an overdue lease. Returns whether it did.
    ///
    /// `seen` is the newest entry in flight. `needs_checkpoint` says whether the log still lacks a change of a lease.
    pub(super) fn begin_barrier(
        &mut self,
        tag: Tag,
        seen: Index,
        awake: Awake,
        has_overdue_lease: bool,
        needs_checkpoint: impl Fn(LeaseId) -> bool,
    ) -> bool {
        if self.holds_reads {
            return false;
        }

        // Overdue leases start one barrier at a time, so that a leader without a quorum piles none up.
        let is_for_lease = has_overdue_lease && self.barriers.is_empty();
        let barrier_requests = self.answerable_requests(needs_checkpoint);
        if self.verdicts.is_empty() && barrier_requests.is_empty() && !is_for_lease {
            return false;
        }

        self.times.skip();
        let verdicts = std::mem::take(&mut self.verdicts);
        self.barriers.insert(tag, Barrier { began: awake, seen, verdicts, barrier_requests });
        true
    }

    /// The start of the barrier `tag`, if it is under way.
    pub(super) fn barrier_began(&self, tag: Tag) -> Option<Awake> {
        self.barriers.get(&tag).map(|barrier| barrier.began)
    }

    /// Takes the requests for the next barrier. A lease request stays queued while the log lacks a change of its lease.
    fn answerable_requests(&mut self, needs_checkpoint: impl Fn(LeaseId) -> bool) -> Vec<(Requester, BarrierRequest)> {
        let mut barrier_requests = std::mem::take(&mut self.barrier_requests);
        let awaits_checkpoint = |request| matches!(request, BarrierRequest::Lease(lease) if needs_checkpoint(lease));
        self.barrier_requests = barrier_requests.extract_if(.., |(_, request)| awaits_checkpoint(*request)).collect();
        barrier_requests
    }

    /// Completes the barrier `tag`, whose read index is `index`. Returns the responses that need no further commit.
    pub(super) fn barrier_confirmed(
        &mut self,
        pipeline: &mut Pipeline,
        applied: &State,
        tag: Tag,
        index: Index,
        needs_checkpoint: impl Fn(LeaseId) -> bool,
        mut remaining: impl FnMut(LeaseId) -> Option<Remaining>,
    ) -> Vec<Response> {
        let Some(barrier) = self.barriers.remove(&tag) else { return Vec::new() };
        let mut responses = Vec::new();
        // Lease deadlines reflect the newest decisions, so these responses wait for the last entry in flight.
        let mut leases = Vec::new();
        for (requester, request) in barrier.barrier_requests {
            match request {
                BarrierRequest::Read => responses.push((requester, LeaderResponse::Barrier { index: index.0 })),
                // The lease was renewed or has expired meanwhile, and the log lacks that change.
                BarrierRequest::Lease(lease) if needs_checkpoint(lease) => {
                    self.barrier_requests.push((requester, request));
                }
                BarrierRequest::Lease(lease) => {
                    let found = remaining(lease);
                    let response = (requester, LeaderResponse::Lease { found });
                    // If no entry in flight changes a living lease, the response holds whichever of them commit.
                    // Waiting for large entries on a slow link could take longer than the TTL.
                    if found.is_some() && !pipeline.changes_lease(applied, lease) {
                        responses.push(response);
                    } else {
                        leases.push(response);
                    }
                }
            }
        }

        match pipeline.responses_of_last() {
            Some(waiting) => {
                waiting.extend(leases.into_iter().map(|response| HeldResponse { response, is_begun: false }));
            }
            None => responses.extend(leases),
        }

        // If the last entry that the verdicts saw is still in flight, they wait for its commit. Otherwise they are sent
        // now. The requesting member must apply both that entry and the read index before it replies.
        let seen = barrier.seen.max(index);
        let verdicts = barrier.verdicts.into_iter();
        match pipeline.responses_at(barrier.seen) {
            Some(waiting) => waiting.extend(verdicts.map(|verdict| verdict.hold(seen))),
            None => responses.extend(verdicts.map(|verdict| verdict.into_response(seen))),
        }

        responses
    }

    /// Declines the requests of a failed barrier, so that their members retry with the next leader. That is safe for
    /// requests that changed nothing.
    pub(super) fn barrier_failed(&mut self, tag: Tag) -> Vec<Response> {
        let Some(barrier) = self.barriers.remove(&tag) else { return Vec::new() };
        decline_all(barrier.barrier_requests, barrier.verdicts).collect()
    }

    /// Whether a request that has changed the state in steps waits for another entry or for a barrier.
    pub(super) fn has_begun(&self) -> bool {
        let mut verdicts = self.barriers.values().flat_map(|barrier| &barrier.verdicts).chain(&self.verdicts);
        !self.revoking.is_empty() || verdicts.any(|verdict| verdict.is_begun)
    }

    /// Takes the refusals that need neither a commit nor a barrier.
    pub(super) fn take_declined(&mut self) -> Vec<Response> {
        std::mem::take(&mut self.declined)
    }

    /// Takes the counts of refusals since the last call.
    pub(super) fn take_refused(&mut self) -> RefusedHere {
        std::mem::take(&mut self.refused)
    }

    /// Declines the waiting requests at the end of the leadership.
    pub(super) fn resign(self) -> Vec<Response> {
        let mut responses = self.declined;
        for barrier in self.barriers.into_values() {
            responses.extend(decline_all(barrier.barrier_requests, barrier.verdicts));
        }
        responses.extend(decline_all(self.barrier_requests, self.verdicts));
        responses.extend(self.revoking.into_values().flatten().map(|verdict| not_leader(verdict.requester, true)));
        responses
    }
}

fn decline_all(requests: Vec<(Requester, BarrierRequest)>, verdicts: Vec<Verdict>) -> impl Iterator<Item = Response> {
    let requests = requests.into_iter().map(|(requester, _)| not_leader(requester, false));
    requests.chain(verdicts.into_iter().map(|verdict| not_leader(verdict.requester, verdict.is_begun)))
}
