//! Decisions that are atomic and take long. Their own protocol waits for them, and the others go on.
//!
//! 1. The leader reserves a revision ahead. A [`Job`] decides on a copy of the state at that revision, on another thread.
//! 2. Every member applies the delta to a [`Branch`], a bounded part in each turn. The leader announces it to the others.
//! 3. The leader advances to the reserved revision, merges the branch, and proposes the delta. The others merge it at the commit.
//!
//! Invariant: **nothing rests on such a decision before step 3**. A leader that goes earlier leaves nothing of it. It may not know
//! what was asked for.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use raft::NodeId;
use state::{Branch, LeaseId, State};

use super::decision::too_large;
use super::task::{Call, Decided, Job, JobResult, Task};
use super::{Desk, Leading};
use crate::containment::Interruption;
use crate::member::ahead::takes_long;
use crate::member::asking::Asker;
use crate::{Protocol, ProtocolId};

/// Revisions that the other protocols may use meanwhile, for each row of `limits.step_rows`. Then they wait too.
const RESERVED_PER_STEP_ROW: u64 = 32;
/// Steps that one decision may cost in all, which is about a minute. A decision that never ends fails there.
const MOST_STEPS: u64 = 1 << 15;

/// A decision that waits for the background, or is under way there. Only the first of them is under way.
pub(super) struct Background {
    protocol: Arc<dyn Protocol>,
    task: Task,
    call: Call,
    /// The others wait for it, so it needs no reserved revision.
    is_alone: bool,
    /// The revision of the state on which it is decided.
    revision: u64,
    /// The working state from which the job's copy was taken.
    base: Option<State>,
    stage: Stage,
}

enum Stage {
    Waiting,
    /// The number of the job.
    Deciding(u64),
    Decided(Box<JobResult>),
    Applying(Box<Applying>),
}

struct Applying {
    decided: Decided,
    /// None if the decision changes nothing.
    branch: Option<Branch>,
    /// Whether the delta takes long to apply, and is announced.
    is_long: bool,
    /// When it began and when the branch was whole, in nanoseconds awake.
    began: u64,
    whole_at: Option<u64>,
    /// The entry after which the followers begin, and those that have not finished.
    followers: (u64, BTreeSet<NodeId>),
}

impl Background {
    /// Who waits for it and may ask again.
    pub(super) fn asker(&self) -> Option<Asker> {
        match &self.task {
            Task::Request(request) if !request.is_begun() => Some(request.asker),
            _ => None,
        }
    }

    /// The copy of the state that it changed.
    pub(super) fn abandon(self) -> Option<State> {
        match self.stage {
            Stage::Applying(applying) => applying.branch.map(Branch::abandon),
            _ => None,
        }
    }
}

impl Leading {
    /// Takes a task of which the working state has nothing.
    pub(super) fn decide_in_background(
        &mut self,
        desk: &mut Desk<'_>,
        protocol: Arc<dyn Protocol>,
        task: Task,
        call: Call,
        is_alone: bool,
    ) {
        self.report.of(protocol.id()).background += 1;
        let call = Call { limit: (desk.limits.step_rows as u64).saturating_mul(MOST_STEPS), ..call };
        let stage = Stage::Waiting;
        self.background.push_back(Background { protocol, task, call, is_alone, revision: 0, base: None, stage });
        self.start_job(desk);
    }

    /// Whether a decision in the background keeps this protocol waiting.
    pub(super) fn waits_for_background(&self, protocol: ProtocolId, protocols: &[Arc<dyn Protocol>]) -> bool {
        let Some(first) = self.background.front() else { return false };
        let has_no_revision = !matches!(first.stage, Stage::Waiting) && self.working.revision() >= first.revision;
        has_no_revision
            || self.background.iter().any(|decision| decision.protocol.id() == protocol)
            || protocols.iter().any(|known| known.id() == protocol && known.writes_other_tables())
    }

    /// Whether it is decided, but not written down yet, that this lease ran out.
    pub(super) fn is_ending(&self, lease: LeaseId) -> bool {
        self.background.iter().any(|decision| matches!(decision.task, Task::Expiry(ending) if ending == lease))
    }

    /// Whether a branch rests on the working state, whose history must therefore stay as it is.
    pub(in crate::member) fn has_branch(&self) -> bool {
        self.applying().is_some()
    }

    /// Whether the next turn gets on with the decision under way.
    pub(super) fn has_background_work(&self) -> bool {
        self.background.front().is_some_and(|first| match &first.stage {
            Stage::Waiting | Stage::Decided(_) => true,
            Stage::Deciding(_) => false,
            Stage::Applying(applying) => applying.whole_at.is_none() || applying.followers.1.is_empty(),
        })
    }

    /// A job has ended.
    pub(in crate::member) fn job_done(&mut self, result: Box<JobResult>) {
        if let Some(first) = self.background.front_mut()
            && matches!(first.stage, Stage::Deciding(number) if number == result.number)
        {
            first.stage = Stage::Decided(result);
        }
    }

    /// These followers were told to apply the delta after the entry `after`.
    pub(in crate::member) fn announced(&mut self, after: u64, followers: BTreeSet<NodeId>) {
        if let Some(applying) = self.applying_mut() {
            applying.followers = (after, followers);
        }
    }

    /// A follower has applied the delta that was announced for `after`. `None`: the follower is gone.
    pub(in crate::member) fn branched(&mut self, follower: NodeId, after: Option<u64>) {
        if let Some(applying) = self.applying_mut()
            && after.is_none_or(|after| after == applying.followers.0)
        {
            applying.followers.1.remove(&follower);
        }
    }

    /// Goes on with the decision under way, as far as one turn should.
    pub(super) fn go_on(&mut self, desk: &mut Desk<'_>) {
        self.start_job(desk);
        let Some(mut first) = self.background.pop_front() else { return };
        let applying = match std::mem::replace(&mut first.stage, Stage::Waiting) {
            Stage::Decided(result) => self.begin_to_apply(desk, first, *result),
            Stage::Applying(applying) => Some((first, applying)),
            stage @ (Stage::Waiting | Stage::Deciding(_)) => {
                return self.background.push_front(Background { stage, ..first });
            }
        };
        let Some((mut first, mut applying)) = applying else { return };
        let most = desk.limits.deleted_per_turn.max(1) as u64;
        if applying.branch.as_mut().is_none_or(|branch| branch.go_on(most)) {
            let whole_at = *applying.whole_at.get_or_insert(desk.awake);
            // A slow follower delays only its own clients.
            if desk.awake - whole_at > (whole_at - applying.began).max(desk.patience) {
                applying.followers.1.clear();
            }
            if applying.followers.1.is_empty() && self.report.announcement.is_none() && self.takes_more(desk.limits) {
                return self.merge(desk, first, *applying);
            }
        }
        first.stage = Stage::Applying(applying);
        self.background.push_front(first);
    }

    fn start_job(&mut self, desk: &mut Desk<'_>) {
        let Some(first) = self.background.front_mut().filter(|first| matches!(first.stage, Stage::Waiting)) else {
            return;
        };
        let (id, own) = (first.protocol.id(), first.protocol.tables());
        let is_foreign = |table: &&state::TableSpec| own.iter().all(|own| own.id != table.id);
        let holds_rows = self.working.specs().iter().filter(is_foreign).any(|table| !self.working.is_empty(table.id));
        // Alone in its ensemble, a protocol keeps revisions without a gap.
        let reserves = desk.may_reserve && !first.is_alone && (holds_rows || self.backlog.knows_other_than(id));
        let reserved = if reserves { (desk.limits.step_rows as u64).saturating_mul(RESERVED_PER_STEP_ROW) } else { 0 };
        first.revision = self.working.revision().saturating_add(reserved);
        first.base = Some(self.working.clone());
        let number = (desk.random)();
        first.stage = Stage::Deciding(number);
        self.report.job = Some(Job {
            number,
            protocol: Arc::clone(&first.protocol),
            task: first.task.clone(),
            state: self.working.at_revision(first.revision),
            call: first.call,
            limits: *desk.limits,
        });
    }

    /// Gives the decision back unless it ends here.
    fn begin_to_apply(
        &mut self,
        desk: &Desk<'_>,
        first: Background,
        result: JobResult,
    ) -> Option<(Background, Box<Applying>)> {
        let id = first.protocol.id();
        self.report.of(id).cost += result.work.cost();
        let decided = match result.decided {
            Ok(decided) => decided,
            Err(interruption) => {
                let message = match interruption {
                    Interruption::Panic(message) => message,
                    Interruption::OverBudget => format!("the decision costs more than {} rows", first.call.limit),
                };
                self.panicked(desk, id, first.task, message);
                return None;
            }
        };
        if let Some(decline) = too_large(desk, &first.task, &decided) {
            self.decline(desk, first.task, decline);
            return None;
        }
        let base = first.base.as_ref().expect("a job has a state");
        let fits = |delta: &&Bytes| has_same_owners(delta, base, &self.working);
        let branch = decided.delta.iter().find(fits).and_then(|delta| Branch::new(&self.working, delta.clone()).ok());
        if decided.delta.is_some() && branch.is_none() {
            self.decide_again(first);
            return None;
        }
        // A rollback of another decision must leave the very same tables.
        self.save();
        let is_long = takes_long(&self.working, decided.delta.as_slice(), desk.limits);
        self.report.announcement = decided.delta.clone().filter(|_| is_long);
        let followers = (0, BTreeSet::new());
        Some((first, Box::new(Applying { decided, branch, is_long, began: desk.awake, whole_at: None, followers })))
    }

    /// The decision is the last one of its entry, because a rollback would apply it once more.
    fn merge(&mut self, desk: &Desk<'_>, first: Background, applying: Applying) {
        let (before, is_long) = (self.working.clone(), applying.is_long);
        let mut transaction = self.working.begin(desk.now.unix_milliseconds);
        let has_advanced = transaction.advance(first.revision).is_ok();
        let advance = transaction.finish();
        let merged = applying.branch.map_or(Ok(()), |branch| branch.merge(&mut self.working));
        if merged.is_err() || !has_advanced {
            self.working = before;
            self.report.discarded.extend(merged.err().map(|copy| *copy));
            return self.decide_again(first);
        }
        let (deltas, merged) = (self.turn.deltas.len(), self.working.clone());
        self.conclude(desk, first.protocol.as_ref(), first.task, applying.decided, Some(before), advance);
        if self.turn.deltas.len() > deltas {
            self.turn.is_closed = true;
        } else if is_long {
            self.report.discarded.push(merged);
            // No delta at all: the followers drop the one before.
            self.report.announcement = Some(Bytes::new());
        }
    }

    /// Another decision changed what this one rests on, such as a lease of the same ID. The next try runs alone.
    fn decide_again(&mut self, first: Background) {
        self.background.push_front(Background { is_alone: true, stage: Stage::Waiting, ..first });
    }

    fn applying(&self) -> Option<&Applying> {
        match &self.background.front()?.stage {
            Stage::Applying(applying) => Some(applying),
            _ => None,
        }
    }

    fn applying_mut(&mut self) -> Option<&mut Applying> {
        match &mut self.background.front_mut()?.stage {
            Stage::Applying(applying) => Some(applying),
            _ => None,
        }
    }
}

/// Whether each lease that a delta grants is as free or as taken as when it was decided.
fn has_same_owners(delta: &[u8], base: &State, state: &State) -> bool {
    let owner = |state: &State, lease| state.lease(lease).map(|lease| lease.owner);
    let delta = state::Delta::decode(delta).expect("a delta that was just encoded is well formed");
    delta.edits().map_while(Result::ok).all(|edit| match edit {
        state::Edit::Grant { lease, .. } => owner(base, lease) == owner(state, lease),
        _ => true,
    })
}
