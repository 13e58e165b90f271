//! The balancing work of the active controller: runs the [`Balancer`] on a thread of low priority, and submits its commands.
//! Decides nothing.

use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use tokio::sync::oneshot;
use tokio::time::sleep;
use tracing::{debug, warn};

use super::balancer::{Balancer, is_needed};
use super::{poll, spawn_low_priority};
use crate::command::Command;
use crate::command::balance::{BalanceCommand, PartitionStep, outcomes};
use crate::serve::{Shared, SubmitError};
use crate::tables::Tables;

/// The time between two rounds while nothing moves. Orders write no record that could be watched.
const IDLE_PAUSE: Duration = Duration::from_secs(1);

/// The time between two rounds while there is work.
const BUSY_PAUSE: Duration = Duration::from_millis(100);

/// The time after which a balancer that has failed is replaced.
const FAILURE_PAUSE: Duration = Duration::from_secs(10);

/// Balances for as long as this future lives. While balancing is off, there is no thread and no model.
pub(crate) async fn lead(shared: &Arc<Shared>) {
    /// The next leader observes for itself.
    struct Forget<'s>(&'s Shared);
    impl Drop for Forget<'_> {
        fn drop(&mut self) {
            self.0.balance.forget();
        }
    }
    let _forget = Forget(shared);
    let balancing = async {
        loop {
            if is_needed(Tables(&shared.member.view())) {
                let outcome = balance(shared).await;
                shared.balance.publish_outlook(None);
                if let Err(error) = outcome {
                    warn!("the balancer of Kafka's partitions has failed, and starts again: {error}");
                    sleep(FAILURE_PAUSE).await;
                }
            }
            sleep(IDLE_PAUSE).await;
        }
    };
    tokio::join!(poll::ask_brokers(shared), record_full_brokers(shared), balancing);
}

/// Keeps the stored list of full brokers up to date, also while balancing is off. Decisions read only the tables.
async fn record_full_brokers(shared: &Shared) {
    loop {
        sleep(IDLE_PAUSE).await;
        let command = {
            let view = shared.member.view();
            let full = shared.balance.observed().sizes.full_brokers(Tables(&view));
            (full != Tables(&view).balance().full).then_some(BalanceCommand::Full(full))
        };
        if let Some(command) = command
            && let Err(error) = submit(shared, command).await
        {
            debug!("cannot record Kafka's full brokers: {error}");
        }
    }
}

/// Returns when the balancer is no longer needed.
async fn balance(shared: &Shared) -> Result<(), String> {
    let worker = Worker::start()?;
    let mut refusals = Vec::new();
    let mut last_error = String::new();
    let mut has_submitted = false;
    loop {
        // After a command with an unknown outcome, only a barrier tells whether it took effect.
        let view = if has_submitted { shared.member.barrier().await.ok() } else { Some(shared.member.view()) };
        let Some(view) = view.filter(|_| shared.is_active()) else {
            sleep(IDLE_PAUSE).await;
            continue;
        };
        if !is_needed(Tables(&view)) {
            return Ok(());
        }

        let observed = shared.balance.observed();
        let started = Instant::now();
        let refused: Vec<(PartitionStep, String)> = std::mem::take(&mut refusals);
        let round = worker.call(move |balancer| {
            let now = observed.now_milliseconds;
            refused.into_iter().for_each(|(step, reason)| balancer.refused(&step, reason, now));
            balancer.round(Tables(&view), &observed.sizes, now)
        });
        let (command, mut outlook) = round.await?;
        let planning_time = started.elapsed();

        has_submitted = command.is_some();
        let mut pause = if outlook.is_settled { IDLE_PAUSE } else { BUSY_PAUSE };
        if let Some(command) = command {
            match submit(shared, command).await {
                Ok(refused) => (refusals, last_error) = (refused, String::new()),
                Err(error) => {
                    if error != last_error {
                        warn!("cannot move Kafka's partitions: {error}");
                    }
                    outlook.notes.push(format!("The balancer's last command has failed: {error}."));
                    last_error = error;
                    pause = IDLE_PAUSE;
                }
            }
        }

        shared.balance.publish_outlook(Some(outlook));
        // Planning takes at most half of a processor.
        sleep(planning_time.max(if refusals.is_empty() { pause } else { IDLE_PAUSE })).await;
    }
}

/// Returns the steps that the leader has refused, with its reasons.
async fn submit(shared: &Shared, command: BalanceCommand) -> Result<Vec<(PartitionStep, String)>, String> {
    let command = Command::Balance(command);
    let answer = match shared.submit(&command).await {
        Ok((answer, _)) => answer,
        // An order came in between, and the next round sees it.
        Err(SubmitError::Refused(reason)) if has_newer_orders(shared, &command) => {
            debug!("the leader refuses a command of the balancer: {reason}");
            return Ok(Vec::new());
        }
        Err(error) => return Err(error.to_string()),
    };
    let Command::Balance(BalanceCommand::Steps(submitted)) = command else { return Ok(Vec::new()) };
    let reasons = outcomes(&answer).map_err(|_| "the leader's reply is invalid")?;
    Ok(submitted.steps.into_iter().zip(reasons).filter_map(|(step, reason)| Some((step, reason?))).collect())
}

fn has_newer_orders(shared: &Shared, command: &Command) -> bool {
    let planned_for = match command {
        Command::Balance(BalanceCommand::Steps(steps)) => steps.version,
        Command::Balance(BalanceCommand::Advance(advance)) => advance.version,
        _ => return false,
    };
    Tables(&shared.member.view()).balance().version != planned_for
}

type Job = Box<dyn FnOnce(&mut Balancer) + Send>;

/// The thread that owns the balancer. It ends after this value is dropped.
struct Worker(mpsc::SyncSender<Job>);

impl Worker {
    fn start() -> Result<Worker, String> {
        let (jobs, received) = mpsc::sync_channel::<Job>(1);
        spawn_low_priority(move || {
            let mut balancer = Balancer::default();
            received.iter().for_each(|job| job(&mut balancer));
        })?;
        Ok(Worker(jobs))
    }

    /// One call at a time, so the queue has room.
    async fn call<T: Send + 'static>(
        &self,
        call: impl FnOnce(&mut Balancer) -> T + Send + 'static,
    ) -> Result<T, String> {
        let (result, received) = oneshot::channel();
        // If the thread has ended, the job is dropped with its sender.
        drop(self.0.try_send(Box::new(move |balancer| drop(result.send(call(balancer))))));
        received.await.map_err(|_| "its thread has panicked".to_owned())
    }
}
