//! The order and the size of a group's transactions. The rules of safety are in `draft`.
//!
//! One transaction is under way at a time, until the watch has brought its result. So each transaction starts from the
//! keys of one revision, and the planner never builds a step on another whose outcome is open.

use std::collections::BTreeSet;
use std::ops::Bound;

use placement::{Action, NodeId, ShardId, Step};

use super::draft::{Change, Draft};
use super::transaction::Batch;
use super::{Group, Outcome, Transaction};

/// The least time between two writes of the status.
const STATUS_PAUSE_MILLISECONDS: u64 = 200;

/// After this time of other writes, the status goes ahead of them.
const STATUS_DELAY_MILLISECONDS: u64 = 500;

/// The queue of a shard whose draft differs from its keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Urgency {
    /// The draft has a new primary. It waits for no plan.
    NewPrimary,
    Routine,
}

/// Shards that take turns, so that a shard with frequent changes or conflicts holds no other back.
#[derive(Clone, Debug, Default)]
struct Queue {
    shards: BTreeSet<ShardId>,
    last: ShardId,
}

impl Queue {
    fn next(&self) -> Option<ShardId> {
        self.shards.range((Bound::Excluded(self.last), Bound::Unbounded)).next().or(self.shards.first()).copied()
    }
}

/// The transaction under way.
#[derive(Clone, Debug)]
struct Pending {
    shards: BTreeSet<ShardId>,
    /// The revision of the keys that it was made from.
    basis: u64,
    /// The revision at which the group has its result. `None`: the outcome is open.
    end: Option<u64>,
}

/// The state of a group's writes.
#[derive(Clone, Debug, Default)]
pub(super) struct Writer {
    pub(super) is_leading: bool,
    new_primaries: Queue,
    routine: Queue,
    pending: Option<Pending>,
    /// Whether the last transaction wrote `accepted`.
    was_accepting: bool,
    /// The most shards of the next transaction, once one has failed or was full. One conflict fails all its shards.
    most_shards: Option<usize>,
    status_written_milliseconds: Option<u64>,
    /// The time of the first write of shards that the status does not show yet.
    busy_since_milliseconds: Option<u64>,
    /// The end of the pause for which the status waits.
    status_deadline_milliseconds: Option<u64>,
}

impl Writer {
    fn queue_of(&mut self, urgency: Urgency) -> &mut Queue {
        match urgency {
            Urgency::NewPrimary => &mut self.new_primaries,
            Urgency::Routine => &mut self.routine,
        }
    }

    /// Puts the shard into one queue, or into none.
    pub(super) fn queue(&mut self, id: ShardId, urgency: Option<Urgency>) {
        self.new_primaries.shards.remove(&id);
        self.routine.shards.remove(&id);
        if let Some(urgency) = urgency {
            self.queue_of(urgency).shards.insert(id);
        }
    }

    pub(super) fn is_under_way(&self, id: ShardId) -> bool {
        self.pending.as_ref().is_some_and(|pending| pending.shards.contains(&id))
    }

    /// Ends the transaction under way if the keys of `revision` have its result, and returns its shards.
    pub(super) fn take_ended(&mut self, revision: u64) -> BTreeSet<ShardId> {
        let ended = self.pending.take_if(|pending| pending.end.is_some_and(|end| end <= revision));
        ended.map(|pending| pending.shards).unwrap_or_default()
    }
}

/// A transaction of shards that is being filled.
struct Round {
    batch: Batch,
    shards: BTreeSet<ShardId>,
    most_shards: usize,
}

impl Round {
    fn is_full(&self) -> bool {
        self.shards.len() >= self.most_shards
    }
}

impl Group {
    /// The next write, if there is one. It may make a plan. Only the leader calls it; the first call restarts the delays.
    ///
    /// After a transaction it returns `None` until [`finish`](Self::finish) has its outcome, and
    /// [`advance`](Self::advance) its result.
    pub fn next_transaction(&mut self, now_milliseconds: u64) -> Option<Transaction> {
        self.writer.status_deadline_milliseconds = None;
        if self.is_advancing {
            return None;
        }
        self.now_milliseconds = now_milliseconds;
        if !std::mem::replace(&mut self.writer.is_leading, true) {
            self.workers.restart_delays(now_milliseconds);
            self.start_deadlines();
        }
        if !std::mem::replace(&mut self.has_reports, true) {
            self.changed.extend(self.entries.keys());
        }
        self.refresh();
        self.deadlines.inherited.clear();
        if self.writer.pending.is_some() {
            return None;
        }
        let (transaction, shards) = self.choose()?;
        self.writer.pending = Some(Pending { shards, basis: self.revision, end: None });
        Some(transaction)
    }

    fn choose(&mut self) -> Option<(Transaction, BTreeSet<ShardId>)> {
        let alone = |transaction| (transaction, BTreeSet::new());
        // A spec that keeps changing, or whose write keeps failing, must not hold a promotion back.
        if std::mem::take(&mut self.writer.was_accepting)
            && let Some(writes) = self.shard_writes()
        {
            return Some(writes);
        }
        if let Some(transaction) = self.acceptance() {
            self.writer.was_accepting = true;
            return Some(alone(transaction));
        }
        self.overdue_status().map(alone).or_else(|| self.shard_writes()).or_else(|| self.idle_status().map(alone))
    }

    /// Takes the outcome of the last transaction. After [`Outcome::Unknown`] the caller should pause.
    pub fn finish(&mut self, outcome: Outcome) {
        let Some(pending) = self.writer.pending.as_mut().filter(|pending| pending.end.is_none()) else { return };
        pending.end = Some(match outcome {
            Outcome::Committed { revision } => revision,
            // All compared keys are the group's own, so the watch brings the change that failed the compare.
            Outcome::Conflict => pending.basis + 1,
            Outcome::Unknown => pending.basis,
        });
        let shards = pending.shards.len();
        if matches!(outcome, Outcome::Committed { .. }) {
            let grown = self.writer.most_shards.map(|most| most + most / 4 + 1);
            self.writer.most_shards = grown.filter(|&most| most < self.limits.transaction_operations);
        } else if shards > 0 {
            self.writer.most_shards = Some(shards.div_ceil(2));
        }
    }

    /// The time at which [`next_transaction`](Self::next_transaction) may have a write although no key has changed.
    pub fn next_deadline(&self, now_milliseconds: u64) -> Option<u64> {
        if self.spec().is_none() {
            return self.writer.status_deadline_milliseconds;
        }

        let times = [
            self.planner.next_deadline(now_milliseconds),
            self.deadlines.next(),
            self.workers.next_stable(self.stable_milliseconds()),
            self.gathering.deadline(),
            self.writer.status_deadline_milliseconds,
        ];
        times.into_iter().flatten().min()
    }

    fn overdue_status(&mut self) -> Option<Transaction> {
        let now = self.now_milliseconds;
        self.writer.busy_since_milliseconds.take_if(|since| now.abs_diff(*since) >= STATUS_DELAY_MILLISECONDS)?;
        self.write_status(false)
    }

    fn idle_status(&mut self) -> Option<Transaction> {
        let now = self.now_milliseconds;
        // `abs_diff` also ends the pause if the clock is set back.
        match self.writer.status_written_milliseconds.filter(|&at| now.abs_diff(at) < STATUS_PAUSE_MILLISECONDS) {
            Some(written) => {
                self.writer.status_deadline_milliseconds = Some(written.saturating_add(STATUS_PAUSE_MILLISECONDS));
                None
            }
            None => {
                self.writer.busy_since_milliseconds = None;
                self.write_status(true)
            }
        }
    }

    fn write_status(&mut self, is_idle: bool) -> Option<Transaction> {
        let transaction = self.status_update(is_idle)?;
        self.writer.status_written_milliseconds = Some(self.now_milliseconds);
        Some(transaction)
    }

    /// New primaries first, then the planner's steps in its order, then all other drafts.
    fn shard_writes(&mut self) -> Option<(Transaction, BTreeSet<ShardId>)> {
        let operations = self.limits.transaction_operations;
        let bytes = self.limits.transaction_bytes;
        // A shard in a move has one more replica, its own key, and a report to compare or delete.
        let fitting = operations / (usize::from(self.spec()?.replicas) + 3);
        let mut round = Round {
            batch: Batch::new(self.specs.compare_accepted(&self.name), operations, bytes),
            shards: BTreeSet::new(),
            most_shards: fitting.min(self.writer.most_shards.unwrap_or(usize::MAX)).max(1),
        };

        self.add_queue(&mut round, Urgency::NewPrimary);
        if round.shards.is_empty() && self.gathering.deadline().is_none() {
            let steps = self.planner.steps(self.now_milliseconds, round.most_shards);
            steps.iter().for_each(|step| self.add_step(&mut round, step));
            // Promotions go alone, so that no conflict of another shard delays them.
            if round.shards.is_empty() || !steps.iter().any(|step| matches!(step.action, Action::Promote { .. })) {
                self.add_queue(&mut round, Urgency::Routine);
            }
        }

        if round.shards.is_empty() {
            return None;
        }
        self.writer.busy_since_milliseconds.get_or_insert(self.now_milliseconds);
        Some((round.batch.finish(), round.shards))
    }

    fn add_queue(&mut self, round: &mut Round, urgency: Urgency) {
        while !round.is_full()
            && let Some(id) = self.writer.queue_of(urgency).next()
        {
            let draft = self.draft(id).expect("a queued shard has a draft");
            let part = draft.transaction(&self.name, &self.shard_name(id));
            if self.add(round, id, part) {
                self.writer.queue_of(urgency).last = id;
            }
        }
    }

    fn add_step(&mut self, round: &mut Round, step: &Step) {
        let name = |node: NodeId| self.planner.node(node).name.as_str();
        let change = match step.action {
            Action::Start { node } => Change::Start(name(node)),
            Action::Promote { node } => Change::Promote(name(node)),
            Action::Add { node, replaces } => Change::Add { worker: name(node), replaces: replaces.map(name) },
            Action::Drop { node } => Change::Drop(name(node)),
            Action::HandOver { to } => Change::HandOver(name(to)),
        };
        let shard = self.shard_name(step.shard);
        let part = self.draft(step.shard).and_then(|mut draft| {
            draft.apply(change, &self.planner.cause_text(step)).then(|| draft.transaction(&self.name, &shard))
        });
        if part.is_none() {
            tracing::error!(group = self.name, shard, ?change, "a step of the planner is unsafe, and does not start");
            debug_assert!(false, "{shard}: {change:?} is unsafe for {:?}", self.draft(step.shard).map(|it| it.shard));
        }
        if !part.is_some_and(|part| self.add(round, step.shard, part)) {
            // The planner has applied the step to its copy, so it gets the shard again.
            self.changed.insert(step.shard);
        }
    }

    /// Adds a shard's part, or closes the round if that does not fit.
    fn add(&mut self, round: &mut Round, id: ShardId, part: Transaction) -> bool {
        let fits = !round.is_full() && round.batch.add(part);
        if fits {
            round.shards.insert(id);
            self.writer.queue(id, None);
        } else {
            round.most_shards = round.shards.len();
            self.writer.most_shards = Some(round.most_shards);
        }
        fits
    }

    pub(super) fn draft(&self, id: ShardId) -> Option<Draft<'_>> {
        Draft::new(self.facts(id, self.entries.get(&id)?))
    }
}
