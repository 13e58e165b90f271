//! Work of the active controller: it begins its epoch, keeps the list of members, and has periodic work done.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use node::{Failure, Interest, Reason};
use plumbing::address::{HostPort, bare};
use tokio::task::spawn_blocking;
use tokio::time::{MissedTickBehavior, interval, sleep};
use tracing::{debug, info, warn};

use super::followers::note_followers;
use super::shared::{Shared, SubmitError};
use super::warnings;
use crate::command::{Command, Voter};
use crate::ids::{cluster_id, directory_id};
use crate::records::Endpoint;
use crate::tables::{LOG, Tables};

/// The pause before the beginning of an epoch is tried again.
const PAUSE: Duration = Duration::from_millis(50);

/// How often the size of the log is looked at.
const LOG_CHECK: Duration = Duration::from_secs(1);

/// The first broker has come: the metadata log begins. An ensemble without brokers has none.
pub(super) async fn bootstrap_log(shared: &Shared) {
    let Some(leader) = shared.member.status().leader else { return };
    if let Err(error) = begin(shared, shared.controller_id(leader), voters(shared)).await {
        debug!("cannot begin the Kafka metadata log: {error}");
    }
}

/// Leads the quorum of controllers for as long as this future lives.
pub(super) async fn lead(shared: &Arc<Shared>) {
    wait_for_log(shared).await;
    shared.contacts().take_over(Instant::now());

    let mut status = shared.member.status_changes();
    let mut told = Vec::new();
    let mut failure = String::new();
    let mut leading = None;

    let mut log_check = interval(LOG_CHECK);
    log_check.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut chores = interval(shared.settings.rebalance_interval);
    chores.set_missed_tick_behavior(MissedTickBehavior::Delay);
    // Preferred leaders wait for a whole interval: brokers still look for this controller, and would learn of them late.
    chores.reset();
    shared.unfinished.notify_one();

    loop {
        let voters = voters(shared);
        let leader = shared.controller_id(shared.member.status().id);
        // A member that did not know the log yet may have begun an epoch for another leader.
        let is_replaced = !told.is_empty() && shared.quorum().is_some_and(|quorum| quorum.leader != leader);
        if voters != told || is_replaced {
            if let Err(error) = begin(shared, leader, voters.clone()).await {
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
            if shared.quorum().is_some_and(|quorum| !quorum.has_access_index) {
                shared.unfinished.notify_one();
            }
            if leading.is_none() {
                // A new epoch keeps no suspicion.
                shared.detector.forget_disconnected();
                shared.observers().clear();
                shared.followers().clear();
                leading = Some(ActiveGuard::new(shared));
            }
        }

        note_followers(shared);
        let command = tokio::select! {
            changed = status.changed() => match changed {
                Ok(()) => continue,
                Err(_) => return,
            },
            _ = log_check.tick() => trim(shared).await,
            _ = chores.tick() => Some(Command::Tick),
            () = shared.unfinished.notified() => Some(Command::Resume),
        };

        if let Some(command) = command
            && work(shared, &command).await
        {
            match command {
                Command::Tick => chores.reset_immediately(),
                Command::Resume => shared.unfinished.notify_one(),
                _ => {}
            }
        }
    }
}

/// Gives a quiet log records without content, for as long as this future lives. Brokers measure their lag by the last record.
pub(super) async fn append_no_ops(shared: &Shared) {
    let end = || shared.quorum().map(|quorum| quorum.end_offset);
    while !shared.settings.idle_interval.is_zero() {
        let before = end();
        sleep(shared.settings.idle_interval).await;
        if shared.is_active()
            && end() == before
            && let Err(error) = shared.submit(&Command::Idle).await
        {
            debug!("no record for the quiet Kafka metadata log: {error}");
        }
    }
}

/// Has periodic work done, and tells whether there may be more.
async fn work(shared: &Shared, command: &Command) -> bool {
    let end = || shared.quorum().map_or(0, |quorum| quorum.end_offset);
    let before = end();
    match shared.submit(command).await {
        // The steps so far stay, and the next round finds less to do.
        Err(SubmitError::Failed(Failure::Unknown(Reason::TimedOut { .. }))) if end() > before => true,
        Err(error) => {
            warn!("periodic work of the Kafka controllers failed: {error}");
            false
        }
        Ok(_) => false,
    }
}

/// Returns once there is a metadata log.
async fn wait_for_log(shared: &Shared) {
    let mailbox = shared.member.mailbox().without_large_values();
    mailbox.watch(LOG, Interest::Prefix(Bytes::new()), 0);
    while shared.quorum().is_none() {
        mailbox.recv().await;
    }
}

async fn begin(shared: &Shared, leader: i32, voters: Vec<Voter>) -> Result<(), SubmitError> {
    let cluster_id = cluster_id(&shared.settings, &shared.member.status().ensemble);
    let first_users = shared.auth.first_users.clone();
    shared.submit(&Command::Begin { leader, voters, cluster_id, first_users }).await.map(|_| ())
}

/// Tells the connections that this member is the active controller.
struct ActiveGuard(Arc<Shared>);

impl ActiveGuard {
    fn new(shared: &Arc<Shared>) -> ActiveGuard {
        shared.active.send_replace(true);
        let epoch = shared.quorum().map_or(0, |quorum| quorum.epoch);
        info!(epoch, "active controller of the Kafka brokers");
        warnings::log_for_epoch(shared);
        ActiveGuard(Arc::clone(shared))
    }
}

impl Drop for ActiveGuard {
    fn drop(&mut self) {
        self.0.active.send_replace(false);
        self.0.contacts().resign(Instant::now());
    }
}

/// The members that serve brokers.
fn voters(shared: &Shared) -> Vec<Voter> {
    let status = shared.member.status();
    let voters = status.members.iter().filter_map(|member| {
        let address = member.client.get(super::PROTOCOL_NAME)?.split(',').next()?;
        let HostPort { host, port } = HostPort::parse(address)?;
        let id = shared.controller_id(member.id);
        let endpoint = Endpoint {
            name: shared.settings.listener_name.clone(),
            host: bare(host).to_owned(),
            port,
            security_protocol: 0,
        };
        Some(Voter { id, directory: directory_id(&status.ensemble, id), endpoints: vec![endpoint] })
    });
    voters.collect()
}

/// Once the log is too long, its older half goes.
async fn trim(shared: &Shared) -> Option<Command> {
    let view = shared.member.view();
    let limit = shared.settings.log_bytes as u64;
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
