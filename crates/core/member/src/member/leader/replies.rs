//! Replies of the leader: each is sent after the commit of the entry that it depends on, or after a ReadIndex round. It may not
//! know what was decided.

use std::collections::BTreeMap;

use bytes::Bytes;
use raft::{Index, Tag};
use state::LeaseId;

use super::entry_times::EntryTimes;
use super::pipeline::Pipeline;
use super::verdict::{Decision, Growth, RefusedHere, Verdict};
use crate::Now;
use crate::member::common::request::{Request, Requester, Response};
use crate::message::{Decline, LeaderResponse, Remaining};

/// The replies that wait for the next entry or for a read barrier.
///
/// Invariant: a verdict leaves only when the last entry it saw is committed and leadership was proven after it was
/// reached: by the commit of an entry appended after it, or by a read barrier begun after it.
#[derive(Default)]
pub(super) struct Replies {
    /// The verdicts since the last entry or barrier.
    verdicts: Vec<Verdict>,
    /// The requests for the next barrier.
    questions: Vec<(Requester, BarrierRequest)>,
    barriers: BTreeMap<Tag, Barrier>,
    declined: Vec<Response>,
    /// Replies to requests that end a lease whose rows are deleted in steps. They leave with the last step.
    going: BTreeMap<LeaseId, Vec<Verdict>>,
    /// Requests that were refused since this was last asked.
    refused: RefusedHere,
    /// This leader chose the first revision after a restore. Reads wait for the founding, which follows that entry.
    holds_reads: bool,
    times: EntryTimes,
}

/// Verdicts that made no entry of their own, and questions for the read point itself.
struct Barrier {
    seen: Index,
    verdicts: Vec<Verdict>,
    questions: Vec<(Requester, BarrierRequest)>,
}

#[derive(Clone, Copy)]
pub(super) enum BarrierRequest {
    Read,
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
        self.questions.push((requester, request));
    }

    /// Gives a protocol's reply, once the lease `going` has lost all its rows if the decision left it some.
    pub(super) fn reply(&mut self, request: &Request, reply: Bytes, going: Option<LeaseId>) {
        self.times.decided(request);
        let is_begun = going.is_some() || request.is_begun();
        let verdict = Verdict { asker: request.asker, decision: Decision::Reply(reply), is_begun };
        match going {
            Some(lease) => self.going.entry(lease).or_default().push(verdict),
            None => self.verdicts.push(verdict),
        }
    }

    pub(super) fn refuse(&mut self, request: &Request, refusal: Growth) {
        match refusal {
            Growth::OverQuota(_) => self.refused.over_quota += 1,
            Growth::NoSpace(_) => self.refused.no_space += 1,
        }
        self.times.decided(request);
        let decision = Decision::Refused(refusal);
        self.verdicts.push(Verdict { asker: request.asker, decision, is_begun: request.is_begun() });
    }

    /// Queues a refusal that needs neither a commit nor a barrier.
    pub(super) fn decline(&mut self, requester: Requester, response: LeaderResponse) {
        self.declined.push((requester, response));
    }

    /// A lease has lost its last row: the replies that waited for that join the next entry.
    pub(super) fn revoked(&mut self, lease: LeaseId) {
        self.verdicts.extend(self.going.remove(&lease).into_iter().flatten());
    }

    /// Takes the responses that wait for the commit of the new entry at `index`.
    #[must_use]
    pub(super) fn for_entry(&mut self, index: Index, now: Now) -> Vec<Response> {
        // Decisions that wait for a barrier leave with this entry, for its commit proves as much: else one of them could
        // be declined, and asked again, when a later one of its stream is done.
        let waiting = self.barriers.values_mut().flat_map(|barrier| barrier.verdicts.drain(..));
        let verdicts = waiting.chain(self.verdicts.drain(..));
        let told: Vec<Response> = verdicts.map(|verdict| verdict.resting_on(index)).collect();
        self.times.proposed(index, now.nanoseconds);
        told
    }

    /// Begins a barrier under `tag` if a reply needs one, and returns whether it did.
    ///
    /// `seen` is the newest entry in flight. `owes` says whether the log still lacks a change of a lease.
    pub(super) fn begin_barrier(&mut self, tag: Tag, seen: Index, owes: impl Fn(LeaseId) -> bool) -> bool {
        if self.holds_reads {
            return false;
        }
        let questions = self.answerable_requests(owes);
        if self.verdicts.is_empty() && questions.is_empty() {
            return false;
        }
        self.times.skip();
        self.barriers.insert(tag, Barrier { seen, verdicts: std::mem::take(&mut self.verdicts), questions });
        true
    }

    /// Takes the questions of this turn, but for those about leases of which the log knows less than would be answered.
    fn answerable_requests(&mut self, owes: impl Fn(LeaseId) -> bool) -> Vec<(Requester, BarrierRequest)> {
        let mut questions = std::mem::take(&mut self.questions);
        let owed = |question| matches!(question, BarrierRequest::Lease(lease) if owes(lease));
        self.questions = questions.extract_if(.., |(_, question)| owed(*question)).collect();
        questions
    }

    /// Leadership was proven by a barrier begun as `tag`; reads may be served at `index`.
    pub(super) fn proven(
        &mut self,
        pipeline: &mut Pipeline,
        tag: Tag,
        index: Index,
        owes: impl Fn(LeaseId) -> bool,
        mut remaining: impl FnMut(LeaseId) -> Option<Remaining>,
    ) -> Vec<Response> {
        let Some(barrier) = self.barriers.remove(&tag) else { return Vec::new() };
        let mut told = Vec::new();
        // Leases are known as the newest decisions left them: what tells of them rests on the last entry.
        let mut leases = Vec::new();
        for (asker, question) in barrier.questions {
            match question {
                BarrierRequest::Read => told.push((asker, LeaderResponse::Barrier { index: index.0 })),
                // Its owner was heard in the meantime, or it ran out, and the log does not know it yet.
                BarrierRequest::Lease(lease) if owes(lease) => {
                    self.questions.push((asker, question));
                }
                BarrierRequest::Lease(lease) => {
                    let found = remaining(lease);
                    leases.push((asker, LeaderResponse::Lease { found }));
                }
            }
        }
        match pipeline.responses_of_last() {
            Some(waiting) => waiting.extend(leases),
            None => told.extend(leases),
        }
        // What the verdicts saw may still be in flight: then they leave with it. Else it is committed, and so at or
        // before the read point: the member that asks must have applied that much.
        let seen = barrier.seen.max(index);
        let verdicts = barrier.verdicts.into_iter().map(|verdict| verdict.resting_on(seen));
        match pipeline.responses_at(barrier.seen) {
            Some(waiting) => waiting.extend(verdicts),
            None => told.extend(verdicts),
        }
        told
    }

    /// The barrier begun as `tag` will not be answered: the waiting members ask the next leader. Verdicts that changed
    /// nothing are safe to reach anew.
    pub(super) fn unproven(&mut self, tag: Tag) -> Vec<Response> {
        let Some(barrier) = self.barriers.remove(&tag) else { return Vec::new() };
        let askers = barrier.questions.into_iter().map(|(asker, _)| asker);
        let askers =
            askers.chain(barrier.verdicts.into_iter().filter(|verdict| !verdict.is_begun).map(|verdict| verdict.asker));
        askers.map(|asker| (asker, LeaderResponse::Declined(Decline::NotLeader))).collect()
    }

    /// Refusals that rest on nothing but the request itself.
    pub(super) fn take_declined(&mut self) -> Vec<Response> {
        std::mem::take(&mut self.declined)
    }

    /// How many requests were refused, since this was last asked.
    pub(super) fn take_refused(&mut self) -> RefusedHere {
        std::mem::take(&mut self.refused)
    }

    /// Leadership is over. What was never proposed is declined; what is in flight is nobody's knowledge now.
    pub(super) fn resign(mut self) -> Vec<Response> {
        let decline = |asker| (asker, LeaderResponse::Declined(Decline::NotLeader));
        let mut told: Vec<Response> = Vec::new();
        for tag in self.barriers.keys().copied().collect::<Vec<_>>() {
            told.extend(self.unproven(tag));
        }
        told.extend(self.questions.into_iter().map(|(asker, _)| decline(asker)));
        let unbegun = self.verdicts.into_iter().filter(|verdict| !verdict.is_begun);
        told.extend(unbegun.map(|verdict| decline(verdict.asker)));
        told
    }
}
