//! Background decisions: atomic requests and expiries that take too long for one turn. Their own protocol waits for
//! them, and the other protocols continue.
//!
//! 1. A [`Job`] decides on a copy of the state, on another thread. The copy may be at a future revision, which is then
//!    *reserved*: other protocols can use the revisions up to that one.
//! 2. The leader announces the delta. Every member applies it to a [`Branch`], a bounded part in each turn.
//! 3. The leader advances to the reserved revision, merges the branch, and proposes the delta. The followers merge
//!    their branches at the commit.
//!
//! The first attempt reserves nothing, so revisions have no gap unless another protocol writes. If such a write takes
//! the decision's revision, the next attempt reserves more. Other protocols wait only when they have used up the
//! revisions of the last attempt.
//!
//! Invariant: **no reply or entry depends on a background decision before step 3.** If the leader is deposed earlier,
//! the decision has no effect.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use raft::NodeId;
use state::{Branch, LeaseId, State};

use super::context::DecisionContext;
use super::decision::{Decider, too_large};
use crate::clock::Awake;
use crate::containment::Interruption;
use crate::member::apply::batch::takes_long;
use crate::member::common::job::{Call, Decided, Job, JobResult, Task};
use crate::member::common::request::Request;
use crate::{Protocol, ProtocolId};

/// The number of attempts in which other protocols may take the revision of a decision.
const ATTEMPTS: u32 = 3;
/// An attempt reserves this multiple of the revisions that other protocols used during the previous attempt.
const GROWTH: u64 = 16;
/// The fewest revisions that are reserved, if any are.
const RESERVED_MIN: u64 = 1024;
/// The cost limit of one decision, as a multiple of `limits.step_rows`. An endless decision fails at this limit, after
/// about a minute.
const MOST_STEPS: u64 = 1 << 15;

/// A queued background decision. Only the first one in the queue runs.
struct Background {
    protocol: Arc<dyn Protocol>,
    task: Task,
    call: Call,
    /// The attempts left after this one. At zero, other protocols wait rather than take the decision's revision.
    attempts: u32,
    /// The number of revisions by which the job's copy is ahead of the working state at its start.
    reserved: u64,
    /// The revision of the copy.
    revision: u64,
    /// The working state from which the job's copy was taken.
    base: Option<State>,
    stage: Stage,
}

enum Stage {
    /// No job has started for this attempt.
    Waiting,
    /// The job with this number is running.
    Deciding(u64),
    Decided(Box<JobResult>),
    /// The members apply the job's delta to their branches.
    Applying(Box<Applying>),
}

struct Applying {
    decided: Decided,
    /// None if the decision changes nothing.
    branch: Option<Branch>,
    /// Whether the delta takes long to apply, and is announced.
    is_long: bool,
    /// When applying began and when the branch was complete.
    began: Awake,
    whole_at: Option<Awake>,
    /// The index after which the followers start their branches, and the followers that have not finished.
    followers: (u64, BTreeSet<NodeId>),
}

impl Background {
    fn request(&self) -> Option<&Request> {
        match &self.task {
            Task::Request(request) => Some(request),
            Task::Expiry { .. } => None,
        }
    }

    /// Drops the decision, and returns its branch's copy of the state.
    fn abandon(self) -> Option<State> {
        match self.stage {
            Stage::Applying(applying) => applying.branch.map(Branch::abandon),
            _ => None,
        }
    }
}

/// The background decisions in order: at most one request and one expiry of each protocol.
#[derive(Default)]
pub(super) struct BackgroundQueue {
    queue: VecDeque<Background>,
}

impl BackgroundQueue {
    pub(super) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    /// Queues a task whose call was rolled back. With `is_short`, no revision is reserved, and other protocols wait.
    pub(super) fn decide_in_background(
        &mut self,
        decider: &mut Decider,
        context: &mut DecisionContext<'_>,
        protocol: Arc<dyn Protocol>,
        task: Task,
        call: Call,
        is_short: bool,
    ) {
        decider.report.of(protocol.id()).background += 1;
        let call = Call { limit: (context.limits.step_rows as u64).saturating_mul(MOST_STEPS), ..call };
        let attempts = if is_short { 0 } else { ATTEMPTS };
        let stage = Stage::Waiting;

        self.queue.push_back(Background {
            protocol,
            task,
            call,
            attempts,
            reserved: 0,
            revision: 0,
            base: None,
            stage,
        });
        self.start_job(decider, context);
    }

    /// Whether a decision in the background keeps this protocol waiting.
    pub(super) fn waits_for_background(
        &self,
        decider: &Decider,
        protocol: ProtocolId,
        protocols: &[Arc<dyn Protocol>],
    ) -> bool {
        let Some(first) = self.queue.front() else { return false };
        let has_no_revision = first.attempts == 0
            && !matches!(first.stage, Stage::Waiting)
            && decider.working.state().revision() >= first.revision;
        has_no_revision
            || self.queue.iter().any(|decision| decision.protocol.id() == protocol)
            || protocols.iter().any(|known| known.id() == protocol && known.writes_other_tables())
    }

    /// Whether the expiry of this lease is in the queue, and so is not yet in the log.
    pub(super) fn is_ending(&self, lease: LeaseId) -> bool {
        self.queue.iter().any(|decision| matches!(decision.task, Task::Expiry { lease: ending, .. } if ending == lease))
    }

    /// Whether a branch is based on the working state, whose history must therefore stay unchanged.
    pub(super) fn has_branch(&self) -> bool {
        self.applying().is_some()
    }

    /// Whether the next turn can advance the running decision.
    pub(super) fn has_background_work(&self) -> bool {
        self.queue.front().is_some_and(|first| match &first.stage {
            Stage::Waiting | Stage::Decided(_) => true,
            Stage::Deciding(_) => false,
            Stage::Applying(applying) => applying.whole_at.is_none() || applying.followers.1.is_empty(),
        })
    }

    /// Stores the result of the running job. Results of abandoned jobs are ignored.
    pub(super) fn job_done(&mut self, result: Box<JobResult>) {
        if let Some(first) = self.queue.front_mut()
            && matches!(first.stage, Stage::Deciding(number) if number == result.number)
        {
            first.stage = Stage::Decided(result);
        }
    }

    /// Records the followers that were asked to apply the delta after the entry `after`.
    pub(super) fn announced(&mut self, after: u64, followers: BTreeSet<NodeId>) {
        if let Some(applying) = self.applying_mut() {
            applying.followers = (after, followers);
        }
    }

    /// A follower has applied the delta that was announced for `after`. `None`: the follower is gone.
    pub(super) fn branched(&mut self, follower: NodeId, after: Option<u64>) {
        if let Some(applying) = self.applying_mut()
            && after.is_none_or(|after| after == applying.followers.0)
        {
            applying.followers.1.remove(&follower);
        }
    }

    /// Advances the running decision by one turn's work.
    pub(super) fn advance(&mut self, decider: &mut Decider, context: &mut DecisionContext<'_>) {
        self.start_job(decider, context);

        let Some(mut first) = self.queue.pop_front() else { return };
        let applying = match std::mem::replace(&mut first.stage, Stage::Waiting) {
            Stage::Decided(result) => self.begin_to_apply(decider, context, first, *result),
            Stage::Applying(applying) => Some((first, applying)),
            stage @ (Stage::Waiting | Stage::Deciding(_)) => {
                return self.queue.push_front(Background { stage, ..first });
            }
        };
        let Some((mut first, mut applying)) = applying else { return };

        if let Some(branch) = applying.branch.take_if(|_| decider.working.state().revision() > first.revision) {
            give_up_branch(decider, branch.abandon(), applying.is_long);
            return self.reserve_more(decider, first);
        }

        let most = context.limits.deleted_per_turn.max(1) as u64;
        if applying.branch.as_mut().is_none_or(|branch| branch.go_on(most)) {
            let whole_at = *applying.whole_at.get_or_insert(context.awake);
            // A slow follower delays only its own clients, so the wait for it is bounded. The leader skips that wait
            // while this decision blocks all protocols.
            let others_wait = first.attempts == 0 && decider.working.state().revision() >= first.revision;
            if others_wait || context.awake - whole_at > (whole_at - applying.began).max(context.timeout) {
                applying.followers.1.clear();
            }

            if applying.followers.1.is_empty()
                && decider.report.announcement.is_none()
                && decider.working.takes_more(context.limits)
            {
                return self.merge(decider, context, first, *applying);
            }
        }

        first.stage = Stage::Applying(applying);
        self.queue.push_front(first);
    }

    fn start_job(&mut self, decider: &mut Decider, context: &mut DecisionContext<'_>) {
        let Some(first) = self.queue.front_mut().filter(|first| matches!(first.stage, Stage::Waiting)) else {
            return;
        };
        first.revision = decider.working.state().revision().saturating_add(first.reserved);
        first.base = Some(decider.working.state().clone());
        let number = context.random.next();
        first.stage = Stage::Deciding(number);
        decider.report.job = Some(Job {
            number,
            protocol: Arc::clone(&first.protocol),
            task: first.task.clone(),
            state: decider.working.state().at_revision(first.revision),
            call: first.call,
            limits: *context.limits,
        });
    }

    /// Starts a branch for a job's result. Returns `None` if the decision has failed, or is queued for another attempt.
    fn begin_to_apply(
        &mut self,
        decider: &mut Decider,
        context: &DecisionContext<'_>,
        first: Background,
        result: JobResult,
    ) -> Option<(Background, Box<Applying>)> {
        let id = first.protocol.id();
        decider.report.of(id).cost += result.work.cost();
        let decided = match result.decided {
            Ok(decided) => decided,
            Err(interruption) => {
                let message = match interruption {
                    Interruption::Panic(message) => message,
                    Interruption::OverBudget => format!("the decision costs more than {} rows", first.call.limit),
                };
                decider.panicked(context, id, first.task, message);
                return None;
            }
        };

        if let Some(decline) = too_large(context, &first.task, &decided) {
            decider.decline(context, first.task, decline);
            return None;
        }
        if decided.delta.is_some() && decider.working.state().revision() > first.revision {
            self.reserve_more(decider, first);
            return None;
        }

        let base = first.base.as_ref().expect("a job has a state");
        let fits = |delta: &&Bytes| has_same_owners(delta, base, decider.working.state());
        let branch =
            decided.delta.iter().find(fits).and_then(|delta| Branch::new(decider.working.state(), delta.clone()).ok());
        if decided.delta.is_some() && branch.is_none() {
            self.decide_again(first);
            return None;
        }

        // A rollback of another decision must restore the very tables on which the branch is based.
        decider.working.save();
        let is_long = takes_long(decider.working.state(), decided.delta.as_deref().into_iter(), context.limits);
        decider.report.announcement = if is_long { decided.delta.clone() } else { None };
        let followers = (0, BTreeSet::new());
        Some((first, Box::new(Applying { decided, branch, is_long, began: context.awake, whole_at: None, followers })))
    }

    /// Merges the branch into the working state. That closes the entry, because the rollback of a later decision would
    /// apply the long delta again.
    fn merge(&mut self, decider: &mut Decider, context: &DecisionContext<'_>, first: Background, applying: Applying) {
        let before = decider.working.state().clone();
        let is_long = applying.is_long;
        let mut transaction = decider.working.state_mut().begin(context.now.unix_milliseconds);
        let has_advanced = transaction.advance(first.revision).is_ok();
        let advance = transaction.finish();
        let merged = applying.branch.map_or(Ok(()), |branch| branch.merge(decider.working.state_mut()));
        if merged.is_err() || !has_advanced {
            decider.working.roll_back_to(before);
            merged.err().into_iter().for_each(|copy| give_up_branch(decider, *copy, is_long));
            return self.decide_again(first);
        }
        let deltas = decider.working.delta_count();
        let merged = decider.working.state().clone();
        decider.conclude(context, first.protocol.as_ref(), first.task, applying.decided, Some(before), advance);
        if decider.working.delta_count() > deltas {
            decider.working.close();
        } else {
            give_up_branch(decider, merged, is_long);
        }
    }

    /// Queues another attempt with more reserved revisions, because another protocol took the decision's revision.
    fn reserve_more(&mut self, decider: &Decider, first: Background) {
        let used = first.reserved + (decider.working.state().revision() - first.revision);
        let attempts = first.attempts.saturating_sub(1);
        let reserved = used.saturating_mul(GROWTH).max(RESERVED_MIN);
        self.queue.push_front(Background { attempts, reserved, stage: Stage::Waiting, ..first });
    }

    /// Queues another attempt after a conflict, such as a grant of the same lease ID. Other protocols wait for it.
    fn decide_again(&mut self, first: Background) {
        self.queue.push_front(Background { attempts: 0, reserved: 0, stage: Stage::Waiting, ..first });
    }

    fn applying(&self) -> Option<&Applying> {
        match &self.queue.front()?.stage {
            Stage::Applying(applying) => Some(applying),
            _ => None,
        }
    }

    fn applying_mut(&mut self) -> Option<&mut Applying> {
        match &mut self.queue.front_mut()?.stage {
            Stage::Applying(applying) => Some(applying),
            _ => None,
        }
    }

    /// The requests in the queue.
    pub(super) fn requests(&self) -> impl Iterator<Item = &Request> {
        self.queue.iter().filter_map(Background::request)
    }

    /// Drops all decisions, and returns the copies of the state that they changed.
    pub(super) fn abandon(self) -> impl Iterator<Item = State> {
        self.queue.into_iter().filter_map(Background::abandon)
    }
}

/// Whether each lease that the delta grants has the same owner in both states, or exists in neither.
fn has_same_owners(delta: &[u8], base: &State, state: &State) -> bool {
    let owner = |state: &State, lease| state.lease(lease).map(|lease| lease.owner);
    let delta = state::Delta::decode(delta).expect("a delta that was just encoded is well formed");
    delta.edits().map_while(Result::ok).all(|edit| match edit {
        state::Edit::Grant { lease, .. } => owner(base, lease) == owner(state, lease),
        _ => true,
    })
}

/// Discards a branch's state. The announcement of an empty delta makes the followers drop their branches too.
fn give_up_branch(decider: &mut Decider, copy: State, is_long: bool) {
    if is_long {
        decider.report.discarded.push(copy);
        decider.report.announcement = Some(Bytes::new());
    }
}
