//! Work of the active controller: it begins its epoch, keeps the list of members, and has periodic work done.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use node::{Failure, Interest, Reason};
use tokio::task::spawn_blocking;
use tokio::time::{MissedTickBehavior, interval, sleep};
use tracing::{debug, info, warn};

use super::advice;
use super::front::{Front, Undecided};
use crate::cluster::{cluster_id, directory_id};
use crate::command::{Command, Voter};
use crate::prepare::ELECTIONS;
use crate::records::Endpoint;
use crate::tables::{LOG, Tables};

/// The pause before the beginning of an epoch is tried again.
const PAUSE: Duration = Duration::from_millis(50);

/// How often the size of the log is looked at.
const LOG_CHECK: Duration = Duration::from_secs(1);

/// The first broker has come: the metadata log begins. An ensemble without brokers has none.
pub(super) async fn found(front: &Front) {
    let Some(leader) = front.member.status().leader else { return };
    if let Err(error) = begin(front, front.controller_id(leader), voters(front)).await {
        debug!("cannot begin the Kafka metadata log: {error}");
    }
}

/// Leads the quorum of controllers for as long as this future lives.
pub(super) async fn lead(front: &Arc<Front>) {
    wait_for_log(front).await;
    let mut status = front.member.status_changes();
    let mut told = Vec::new();
    let mut failure = String::new();
    let mut leading = None;
    let mut log_check = interval(LOG_CHECK);
    log_check.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut chores = interval(front.settings.rebalance_interval);
    chores.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        let voters = voters(front);
        let leader = front.controller_id(front.member.status().id);
        // A member that did not know the log yet may have begun an epoch for another leader.
        let is_replaced = !told.is_empty() && front.quorum().is_some_and(|quorum| quorum.leader != leader);
        if voters != told || is_replaced {
            if let Err(error) = begin(front, leader, voters.clone()).await {
                // The same cause is told once, however often it is tried.
                let error = error.to_string();
                if error != failure {
                    warn!("cannot begin an epoch of the Kafka controllers: {error}");
                    failure = error;
                }
                sleep(PAUSE).await;
                continue;
            }
            told = voters;
            if front.quorum().is_some_and(|quorum| !quorum.has_access_index) {
                front.unfinished.notify_one();
            }
            if leading.is_none() {
                front.presences.forget_gone();
                front.observers().clear();
                leading = Some(Leading::new(front));
            }
        }
        let command = tokio::select! {
            changed = status.changed() => match changed {
                Ok(()) => continue,
                Err(_) => return,
            },
            _ = log_check.tick() => trim(front).await,
            _ = chores.tick() => Some(Command::Tick),
            () = front.unfinished.notified() => Some(Command::Tick),
        };
        if let Some(command) = command {
            work(front, &command).await;
        }
    }
}

/// Gives a quiet log records without content, for as long as this future lives. Brokers measure their lag by the last record.
pub(super) async fn fill_silence(front: &Front) {
    let end = || front.quorum().map(|quorum| quorum.end_offset);
    while !front.settings.idle_interval.is_zero() {
        let before = end();
        sleep(front.settings.idle_interval).await;
        if front.is_active()
            && end() == before
            && let Err(error) = front.submit(&Command::Idle).await
        {
            debug!("no record for the quiet Kafka metadata log: {error}");
        }
    }
}

/// Has periodic work done. A leader of an older release stops after a round of elections, so there may be more.
async fn work(front: &Front, command: &Command) {
    let end = || front.quorum().map_or(0, |quorum| quorum.end_offset);
    let before = end();
    match front.submit(command).await {
        // The steps so far stay, and the next round finds less to do.
        Err(Undecided::Failed(Failure::Unknown(Reason::TimedOut { .. })))
            if *command == Command::Tick && end() > before =>
        {
            front.unfinished.notify_one();
        }
        Err(error) => warn!("periodic work of the Kafka controllers failed: {error}"),
        Ok(_) if *command == Command::Tick && end() - before >= ELECTIONS as i64 => front.unfinished.notify_one(),
        Ok(_) => {}
    }
}

/// Returns once there is a metadata log.
async fn wait_for_log(front: &Front) {
    let mailbox = front.member.mailbox().without_large_values();
    mailbox.watch(LOG, Interest::Prefix(Bytes::new()), 0);
    while front.quorum().is_none() {
        mailbox.recv().await;
    }
}

async fn begin(front: &Front, leader: i32, voters: Vec<Voter>) -> Result<(), Undecided> {
    let cluster_id = cluster_id(&front.settings, &front.member.status().ensemble);
    let first_users = front.access.first_users.clone();
    front.submit(&Command::Begin { leader, voters, cluster_id, first_users }).await.map(|_| ())
}

/// Tells the connections that this member is the active controller.
struct Leading(Arc<Front>);

impl Leading {
    fn new(front: &Arc<Front>) -> Leading {
        front.active.send_replace(true);
        let epoch = front.quorum().map_or(0, |quorum| quorum.epoch);
        info!(epoch, "active controller of the Kafka brokers");
        advice::log_for_epoch(front);
        Leading(Arc::clone(front))
    }
}

impl Drop for Leading {
    fn drop(&mut self) {
        self.0.active.send_replace(false);
    }
}

/// The members that serve brokers.
fn voters(front: &Front) -> Vec<Voter> {
    let status = front.member.status();
    let voters = status.members.iter().filter_map(|member| {
        let address = member.client.get(super::PROTOCOL_NAME)?.split(',').next()?;
        let (host, port) = address.rsplit_once(':')?;
        let id = front.controller_id(member.id);
        let endpoint = Endpoint {
            name: front.settings.listener_name.clone(),
            host: host.trim_matches(['[', ']']).to_owned(),
            port: port.parse().ok()?,
            security_protocol: 0,
        };
        Some(Voter { id, directory: directory_id(&status.ensemble, id), endpoints: vec![endpoint] })
    });
    voters.collect()
}

/// Once the log is too long, its older half goes.
async fn trim(front: &Front) -> Option<Command> {
    let view = front.member.view();
    let limit = front.settings.log_bytes as u64;
    if Tables(&view).log_bytes() <= limit {
        return None;
    }
    let first_kept = spawn_blocking(move || {
        let tables = Tables(&view);
        let mut dropped = 0;
        tables.log_from(tables.quorum()?.start_offset).find(|batch| {
            dropped += batch.bytes.len() as u64;
            dropped > limit / 2
        })
    });
    Some(Command::Trim { before: first_kept.await.ok()??.base_offset })
}
