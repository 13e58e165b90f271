//! The requests of a service's step to the old servers. They run beside the rounds, so a slow write delays no list.
//!
//! A service has one batch at a time. A round collects the answers before it asks for its lists, so no step sees a list from before them.

use std::collections::BTreeMap;
use std::sync::Arc;

use registry::ServiceName;
use tokio::sync::{Mutex, Semaphore};
use tokio::task::JoinSet;

use super::Run;
use super::instances::{ROUND_MAX, check_leader, now, refusal};
use super::plan::{INTERVAL_MILLISECONDS, Old, Plan, SETTLE_MILLISECONDS};
use crate::migration::client::{Failure, Refusal};
use crate::migration::convert::instance_subject;
use crate::migration::source::Verb;

/// The writes of one service.
#[derive(Clone, Default)]
pub(super) struct Writes {
    running: Option<Arc<Running>>,
    /// The time since which the answers to beats contradict the list.
    doubt_time: Option<u64>,
    /// It stays while the batch is repeated, so that the bridge counts as broken.
    pub(super) failure: Option<Failure>,
    /// The refusals of the last batch.
    pub(super) refused: BTreeMap<String, Refusal>,
}

/// The requests of a step, with its list and the plan from before it.
pub(super) struct Batch {
    pub(super) requests: Vec<(Verb, Old)>,
    pub(super) old: Vec<Old>,
    pub(super) before: Plan,
}

struct Running {
    batch: Batch,
    start_time: u64,
    /// One task, which ends with the set.
    task: Mutex<JoinSet<Outcome>>,
}

enum Outcome {
    Answered(Vec<Answer>),
    Failed(Failure),
    /// Another batch has failed while this one waited.
    Skipped,
}

enum Answer {
    Given {
        time: u64,
        refusal: Option<Refusal>,
    },
    /// An HTTP client that has just moved back has replaced its copy, but the list does not show that yet.
    Doubted {
        time: u64,
    },
}

impl Writes {
    /// The requests whose answers are not collected yet.
    pub(super) fn pending(&self) -> Option<&[(Verb, Old)]> {
        self.running.as_ref().map(|running| running.batch.requests.as_slice())
    }

    /// A failure closes `permits`: the waiting batches would grow stale behind timeouts.
    pub(super) fn start(&mut self, run: &Arc<Run>, permits: Arc<Semaphore>, name: &ServiceName, batch: Batch) {
        if batch.requests.is_empty() {
            *self = Writes::default();
            return;
        }
        let start_time = now(run);
        let may_doubt =
            batch.before.is_nacos && self.doubt_time.is_none_or(|time| start_time - time < SETTLE_MILLISECONDS);
        let run = Arc::clone(run);
        let name = name.clone();
        let requests = batch.requests.clone();
        let mut task = JoinSet::new();
        task.spawn(async move {
            let Ok(_permit) = permits.acquire().await else { return Outcome::Skipped };
            // Boxed, so that a task is small while it waits.
            let sent = Box::pin(send(&run, &name, &requests, may_doubt)).await;
            if sent.is_err() {
                permits.close();
            }
            sent.map_or_else(Outcome::Failed, Outcome::Answered)
        });
        self.running = Some(Arc::new(Running { batch, start_time, task: Mutex::new(task) }));
    }

    /// Tells the plan the outcome of the batch, if that has ended.
    pub(super) async fn collect(&mut self, run: &Run, name: &ServiceName, plan: &mut Plan, waits: bool) {
        let Some(running) = self.running.clone() else { return };
        let mut task = running.task.lock().await;
        let joined = if waits { task.join_next().await } else { task.try_join_next() };
        let Some(joined) = joined else {
            if u128::from(now(run) - running.start_time) > ROUND_MAX.as_millis() {
                let cause = format!("the old servers are slow: writing the copies takes more than {ROUND_MAX:?}");
                self.failure = Some(Failure::Broken(cause));
            }
            return;
        };
        self.running = None;
        match joined.unwrap_or_else(|error| Outcome::Failed(Failure::Broken(error.to_string()))) {
            Outcome::Answered(answers) => self.note_answers(name, plan, &running.batch, answers),
            Outcome::Failed(failure) => {
                self.failure = Some(failure);
                plan.undo_requests(&running.batch.before);
            }
            Outcome::Skipped => plan.undo_requests(&running.batch.before),
        }
    }

    fn note_answers(&mut self, name: &ServiceName, plan: &mut Plan, batch: &Batch, answers: Vec<Answer>) {
        let doubt_time = std::mem::take(self).doubt_time;
        for ((verb, row), answer) in batch.requests.iter().zip(answers) {
            let address = &row.instance.address;
            match answer {
                Answer::Doubted { time } => {
                    self.doubt_time = doubt_time.or(Some(time));
                    plan.repeat_end(&row.instance, row.is_ephemeral);
                }
                Answer::Given { time, refusal } => {
                    plan.note_answer(time, *verb, &row.instance, refusal.as_ref().map(Refusal::to_string));
                    let Some(cause) = refusal else { continue };
                    self.refused.insert(instance_subject(name, &address.ip, address.port), cause);
                    // A server answers 500 while the one that is responsible for the instance is down.
                    if *verb == Verb::Deregister && batch.old.iter().any(|listed| listed.instance.address == *address) {
                        plan.repeat_end(&row.instance, row.is_ephemeral);
                    }
                }
            }
        }
    }
}

async fn send(
    run: &Run,
    name: &ServiceName,
    requests: &[(Verb, Old)],
    may_doubt: bool,
) -> Result<Vec<Answer>, Failure> {
    check_leader(run)?;
    let mut answers = Vec::new();
    for (verb, row) in requests {
        if *verb == Verb::Deregister && may_doubt && row.has_interval() {
            let interval = run.quick.beat_milliseconds(name, &row.instance.address).await;
            if matches!(interval, Ok(Some(interval)) if interval != INTERVAL_MILLISECONDS) {
                answers.push(Answer::Doubted { time: now(run) });
                continue;
            }
        }
        let cause = refusal(run.quick.send(*verb, name, &row.instance, row.is_ephemeral).await)?;
        answers.push(Answer::Given { time: now(run), refusal: cause });
    }
    Ok(answers)
}
