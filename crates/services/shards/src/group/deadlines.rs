//! Deadlines of the reports that workers owe, and the wait of a new group. They live in the leader's memory.
//!
//! A deadline names a worker, keeps new work from it, and gives up its new copies. It never ends a primary's role.

use std::collections::{BTreeMap, BTreeSet};

use placement::ShardId;

use super::Group;
use super::draft::Draft;
use super::workers::Workers;
use crate::spec::Spec;

/// A hand-over whose old or new primary takes longer than this makes the group red.
const SHORT_PAUSE_MILLISECONDS: u64 = 10_000;

/// A new group waits for this time after its last new worker, and for the second time at most.
const GATHERING_MILLISECONDS: [u64; 2] = [1_000, 5_000];

/// The start of the reason for [`Duty::CatchUp`]. A new leader knows that duty by this text in the status,
/// so it is part of the stored format: do not reword it.
const UNLISTED: &str = "the primary has not listed its copy";

/// The work whose report a worker owes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Duty {
    Serve,
    /// The primary has reported `starting`. Its recovery may take any time.
    Start,
    Release,
    Drop,
    Copy,
    /// The copy of a move has reported, and its primary has not listed it. It may still be catching up, so it is never given up.
    CatchUp,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    InTime,
    /// The shard has not been served for longer than a short pause.
    Late,
    /// A copy is late, but may be a long one, so it goes on. Its worker has never reported, or its primary has not listed it.
    Doubtful,
    Overdue,
}

/// A report that one process owes.
#[derive(Clone, Debug)]
struct Debt {
    worker: String,
    create_revision: u64,
    duty: Duty,
    since_milliseconds: u64,
    stage: Stage,
}

/// The debts of one shard, and the next time at which it changes by itself.
#[derive(Clone, Debug, Default)]
pub(super) struct Clock {
    debts: Vec<Debt>,
    next_milliseconds: Option<u64>,
}

/// The shards for which a worker is silent.
#[derive(Clone, Debug, Default)]
struct Silence {
    /// Copies and drops. A worker that follows one assignment at a time may be busy with a long copy.
    doubtful: BTreeSet<ShardId>,
    /// Shards that are not served.
    overdue: BTreeSet<ShardId>,
}

/// The clocks of all shards.
#[derive(Clone, Debug, Default)]
pub(super) struct Deadlines {
    clocks: BTreeMap<ShardId, Clock>,
    times: BTreeSet<(u64, ShardId)>,
    silent: BTreeMap<String, Silence>,
    long_pauses: BTreeSet<ShardId>,
    /// During a new leader's first turn: the silent workers of its predecessor.
    pub(super) inherited: BTreeSet<String>,
}

impl Deadlines {
    pub(super) fn shards(&self) -> impl Iterator<Item = ShardId> {
        self.clocks.keys().copied()
    }

    pub(super) fn next(&self) -> Option<u64> {
        self.times.first().map(|&(time, _)| time)
    }

    pub(super) fn take_due(&mut self, now_milliseconds: u64) -> impl Iterator<Item = ShardId> {
        std::iter::from_fn(move || {
            self.next().filter(|&time| time <= now_milliseconds)?;
            self.times.pop_first().map(|(_, id)| id)
        })
    }

    pub(super) fn silent(&self) -> impl Iterator<Item = &String> {
        self.silent.keys()
    }

    pub(super) fn is_silent(&self, worker: &str) -> bool {
        self.silent.contains_key(worker)
    }

    fn is_overdue(&self, worker: &str) -> bool {
        self.silent.get(worker).is_some_and(|silence| !silence.overdue.is_empty())
    }

    pub(super) fn has_long_pause(&self) -> bool {
        !self.long_pauses.is_empty()
    }

    fn debt(&self, id: ShardId, worker: &str, workers: &Workers) -> Option<&Debt> {
        let debt = self.clocks.get(&id)?.debts.iter().find(|debt| debt.worker == worker)?;
        (debt.create_revision == workers.create_revision(worker)).then_some(debt)
    }

    /// Whether the worker owes a copy of this shard, and has missed its deadline or left a shard unserved.
    pub(super) fn gives_up(&self, id: ShardId, worker: &str, workers: &Workers) -> bool {
        let copy = self.debt(id, worker, workers).filter(|debt| debt.duty == Duty::Copy);
        copy.is_some_and(|debt| debt.stage == Stage::Overdue || self.is_overdue(worker))
    }

    /// Returns the workers that have changed, each with whether the change concerns its shards.
    pub(super) fn replace(&mut self, id: ShardId, clock: Clock) -> Vec<(String, bool)> {
        let old = self.clocks.remove(&id).unwrap_or_default();
        let is_silent = |debt: &&Debt| matches!(debt.stage, Stage::Doubtful | Stage::Overdue);
        let state = |all: &Deadlines, worker: &str| (all.is_silent(worker), all.is_overdue(worker));
        let concerned = old.debts.iter().chain(&clock.debts).filter(is_silent);
        let before: Vec<_> = concerned.map(|debt| (debt.worker.clone(), state(self, &debt.worker))).collect();

        for (worker, _) in &before {
            let silence = self.silent.entry(worker.clone()).or_default();
            let debt = clock.debts.iter().filter(is_silent).find(|debt| debt.worker == *worker);
            let is_unserved = debt.map(|debt| matches!(debt.duty, Duty::Serve | Duty::Release));
            list(&mut silence.doubtful, id, is_unserved == Some(false));
            list(&mut silence.overdue, id, is_unserved == Some(true));
            if silence.doubtful.is_empty() && silence.overdue.is_empty() {
                self.silent.remove(worker);
            }
        }

        let is_long =
            |debt: &Debt| matches!(debt.duty, Duty::Serve | Duty::Start | Duty::Release) && debt.stage != Stage::InTime;
        list(&mut self.long_pauses, id, clock.debts.iter().any(is_long));

        let was_overdue =
            |worker: &str| old.debts.iter().any(|debt| debt.worker == worker && debt.stage == Stage::Overdue);
        let copies = clock.debts.iter().filter(|debt| (debt.duty, debt.stage) == (Duty::Copy, Stage::Overdue));
        let given_up = copies.filter(|debt| !was_overdue(&debt.worker)).map(|debt| (debt.worker.clone(), true));
        let mut changes: Vec<(String, bool)> = given_up.collect();

        if let Some(time) = old.next_milliseconds {
            self.times.remove(&(time, id));
        }
        self.times.extend(clock.next_milliseconds.map(|time| (time, id)));
        if !clock.debts.is_empty() || clock.next_milliseconds.is_some() {
            self.clocks.insert(id, clock);
        }

        let changed = before.into_iter().filter(|(worker, old)| *old != state(self, worker));
        changes.extend(changed.map(|(worker, (_, was))| (worker.clone(), was != self.is_overdue(&worker))));
        changes
    }
}

fn list(shards: &mut BTreeSet<ShardId>, id: ShardId, is_listed: bool) {
    if is_listed {
        shards.insert(id);
    } else {
        shards.remove(&id);
    }
}

impl Group {
    /// Starts the deadlines of a new leader. The workers that the status names as silent stay so.
    pub(super) fn start_deadlines(&mut self) {
        let named = self.status().into_iter().flat_map(|status| status.silent.keys());
        let inherited: BTreeSet<String> = named.filter(|name| self.stored_silence(name).is_some()).cloned().collect();
        inherited.iter().for_each(|name| self.workers.touch(name, false));
        self.deadlines.inherited = inherited;
        self.changed.extend(&self.totals.awaiting);
    }

    fn stored_silence(&self, worker: &str) -> Option<&String> {
        let status = self.status()?;
        let reason = status.silent.get(worker)?;
        (1..=status.revision).contains(&self.workers.create_revision(worker)).then_some(reason)
    }

    pub(super) fn is_silent(&self, worker: &str) -> bool {
        if self.writer.is_leading { self.deadlines.is_silent(worker) } else { self.stored_silence(worker).is_some() }
    }

    /// The reason why a worker is silent. A reader takes it from the status.
    pub(super) fn silence(&self, worker: &str) -> Option<String> {
        if !self.writer.is_leading {
            return self.stored_silence(worker).cloned();
        }
        let silence = self.deadlines.silent.get(worker)?;
        let &id = silence.overdue.first().or(silence.doubtful.first())?;
        let debt = self.deadlines.debt(id, worker, &self.workers)?;
        let shard = self.shard_name(id);
        Some(match (debt.duty, debt.stage) {
            (Duty::Serve | Duty::Start, _) => format!("it has not reported as the primary of {shard} within `timeout`"),
            (Duty::Release, _) => format!("it has not released {shard} within `timeout`"),
            (Duty::Drop, _) => format!("it has not reported the drop of {shard} within `timeout`"),
            (Duty::CatchUp, _) => format!("{UNLISTED} of {shard} in `in_sync` within `copy_timeout`"),
            (Duty::Copy, Stage::Overdue) => format!("it has not reported its copy of {shard} within `copy_timeout`"),
            (Duty::Copy, _) => format!("it has never reported, and its copy of {shard} takes longer than `timeout`"),
        })
    }

    /// The clock of a shard with this draft.
    pub(super) fn clock(&self, id: ShardId, draft: Option<&Draft<'_>>) -> Clock {
        let spec = if self.writer.is_leading { self.spec() } else { None };
        let Some((draft, spec)) = draft.zip(spec) else {
            let next_milliseconds = draft.and_then(Draft::next_failure_time);
            return Clock { debts: Vec::new(), next_milliseconds };
        };

        let now = self.now_milliseconds;
        let mut clock = Clock { debts: Vec::new(), next_milliseconds: draft.next_failure_time() };
        for (worker, duty) in draft.duties() {
            // Another duty gives a silent worker no more time.
            let old = self.deadlines.debt(id, worker, &self.workers);
            let has_reported = matches!(duty, Duty::Start | Duty::CatchUp);
            let old = old.filter(|debt| debt.duty == duty || (debt.stage == Stage::Overdue && !has_reported));
            let since_milliseconds = match old {
                Some(debt) => debt.since_milliseconds.min(now),
                None if draft.outdated().any(|(other, _)| other == worker) => continue,
                None if self.deadlines.inherited.contains(worker) => {
                    let is_unlisted = self.stored_silence(worker).is_some_and(|reason| reason.starts_with(UNLISTED));
                    let is_late = duty == Duty::CatchUp && is_unlisted;
                    now.saturating_sub(if is_late { spec.copy_timeout_milliseconds } else { spec.timeout_milliseconds })
                }
                None => now,
            };

            let mut stage = Stage::InTime;
            for (time, next) in self.stages(spec, draft, worker, duty).into_iter().flatten() {
                match since_milliseconds.saturating_add(time) {
                    end if end <= now => stage = next,
                    end => clock.next_milliseconds = Some(clock.next_milliseconds.map_or(end, |other| other.min(end))),
                }
            }
            let stage = old.map(|debt| debt.stage).filter(|&stage| stage == Stage::Overdue).unwrap_or(stage);

            let create_revision = self.workers.create_revision(worker);
            clock.debts.push(Debt { worker: worker.to_owned(), create_revision, duty, since_milliseconds, stage });
        }
        clock
    }

    /// The stages of a debt, each with its time.
    fn stages(&self, spec: &Spec, draft: &Draft<'_>, worker: &str, duty: Duty) -> [Option<(u64, Stage)>; 2] {
        let timeout = spec.timeout_milliseconds;
        match duty {
            Duty::Serve | Duty::Release => {
                [Some((SHORT_PAUSE_MILLISECONDS.min(timeout), Stage::Late)), Some((timeout, Stage::Overdue))]
            }
            Duty::Start => [Some((SHORT_PAUSE_MILLISECONDS.min(timeout), Stage::Late)), None],
            Duty::Drop => [None, Some((timeout, Stage::Overdue))],
            Duty::CatchUp => [Some((spec.copy_timeout_milliseconds, Stage::Doubtful)), None],
            Duty::Copy => {
                // A copy that was given up may only have been long, so each attempt gets twice the time.
                let attempts = draft.shard.failures.get(worker).map_or(0, |failure| failure.attempts);
                let time = spec.copy_timeout_milliseconds.saturating_mul(2_u64.saturating_pow(attempts));
                [
                    (!self.workers.has_reported(worker)).then_some((timeout, Stage::Doubtful)),
                    Some((time, Stage::Overdue)),
                ]
            }
        }
    }
}

/// The wait of a new group whose workers register after its spec. Without it, the first worker would get all shards.
#[derive(Clone, Debug, Default)]
pub(super) struct Gathering {
    is_over: bool,
    /// The highest `create_revision` of a worker, and the one that `advance` has seen.
    revisions: [u64; 2],
    /// The times of the first and of the last new worker.
    arrivals_milliseconds: Option<[u64; 2]>,
}

impl Gathering {
    pub(super) fn note_worker(&mut self, create_revision: u64) {
        self.revisions[0] = self.revisions[0].max(create_revision);
    }

    pub(super) fn end(&mut self) {
        self.is_over = true;
    }

    pub(super) fn advance(&mut self, spec_revision: u64, now_milliseconds: u64) {
        let [newest, seen] = self.revisions;
        self.revisions[1] = newest;
        if newest > seen && (1..newest).contains(&spec_revision) {
            let first = self.arrivals_milliseconds.map_or(now_milliseconds, |[first, _]| first);
            self.arrivals_milliseconds = Some([first, now_milliseconds]);
        }
        // The wait also ends if the clock is set back.
        if let Some(([first, _], end)) = self.arrivals_milliseconds.zip(self.deadline()) {
            self.is_over = !(first..end).contains(&now_milliseconds);
        }
    }

    /// The end of the wait, while the group waits.
    pub(super) fn deadline(&self) -> Option<u64> {
        if self.is_over {
            return None;
        }
        let [first, last] = self.arrivals_milliseconds?;
        Some(last.saturating_add(GATHERING_MILLISECONDS[0]).min(first.saturating_add(GATHERING_MILLISECONDS[1])))
    }
}
