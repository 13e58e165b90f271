//! The driver of the controllers: tasks, timers and connections to servers. It decides nothing, and only probes run on followers.
//!
//! | module | job |
//! |---|---|
//! | `set` | the task for one set, around its [`crate::controller::Controller`] |
//! | `link`, `hello` | the task for one server, and the subscription that hears Redis's Sentinels |
//! | `dialer`, `encryption`, `connection`, `parse` | sockets, TLS, requests, and the texts of replies |
//! | `liveness` | the failure detector |
//! | `witness` | the probes that confirm or refute the leader's view |
//! | `missed_failovers` | the probes of a member without a leader |
//! | `observations` | the last answers, for the port and the view |
//!
//! The end of a term drops all tasks and connections.

mod connection;
mod dialer;
mod encryption;
mod hello;
mod link;
mod liveness;
mod missed_failovers;
mod observations;
mod parse;
mod set;
mod settings;
#[cfg(test)]
mod tests;
mod witness;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use frontend::liveness::failure_detector::Witnesses;
use frontend::while_leading;
use node::{Delivery, Handle, Interest};
use tokio::sync::Notify;
use tokio::task::{JoinSet, yield_now};
use tokio::time::sleep;

pub(crate) use self::dialer::Dialer;
use self::liveness::Liveness;
pub(crate) use self::missed_failovers::find_missed_failovers;
pub(crate) use self::observations::{Observations, Observed, SetObservations};
pub(crate) use self::settings::{DriverSettings, KEYS};
use crate::controller::Options;
use crate::serve::Shared;
use crate::settings::{PROTOCOL_NAME, Settings};
use crate::tables::{self, PROTOCOL, ReplicaSet, SETS};

/// The pause after a barrier or a commit that failed.
const RETRY_PAUSE: Duration = Duration::from_millis(20);
/// The pause before a new controller replaces one that has panicked.
const PANIC_PAUSE: Duration = Duration::from_secs(1);
/// The rows that are read between two pauses for other tasks.
const ROWS_AT_ONCE: usize = 64;

/// The parts that all tasks of one term share.
#[derive(Clone)]
struct Term {
    number: u64,
    member: Handle,
    settings: Arc<Settings>,
    dialer: Dialer,
    liveness: Arc<Liveness>,
    witnesses: Witnesses,
    observations: Observations,
}

impl Term {
    fn options(&self, row: &ReplicaSet) -> Options {
        self.settings.controller_options(&row.options)
    }
}

/// The task of one set, which ends when this value is dropped.
struct RunningSet {
    id: u64,
    changed: Arc<Notify>,
    _task: JoinSet<()>,
}

/// Runs the controllers of all sets while this member leads. Ends when the member stops.
pub(crate) async fn run(shared: Arc<Shared>) {
    let witnesses = Witnesses::new(shared.member.clone(), PROTOCOL, witness::TESTIMONY_TIMEOUT);
    tokio::select! {
        () = witnesses.run(Arc::clone(&shared)) => {}
        () = while_leading(&shared.member, PROTOCOL_NAME, || lead(&shared, &witnesses)) => {}
    }
}

async fn lead(shared: &Shared, witnesses: &Witnesses) {
    let term = Term {
        number: shared.member.status().term,
        member: shared.member.connection(PROTOCOL),
        settings: Arc::new(shared.settings.clone()),
        dialer: shared.dialer.clone(),
        liveness: Liveness::new(),
        witnesses: witnesses.clone(),
        observations: shared.observations.clone(),
    };
    // The rows must hold all decisions of earlier terms.
    while !set::prove(term.member.clone(), term.number).await {}
    tokio::join!(term.liveness.run(), follow_rows(&term));
}

/// Keeps one task for each row.
async fn follow_rows(term: &Term) {
    let mailbox = term.member.mailbox().without_large_values();
    let mut sets = BTreeMap::new();
    loop {
        mailbox.watch(SETS, Interest::Prefix(Bytes::new()), 0);
        let mut names: BTreeSet<Vec<u8>> = sets.keys().cloned().collect();
        names.extend(all_names(&term.member));
        loop {
            for (count, name) in (1..).zip(names) {
                update(term, &mut sets, name);
                if count % ROWS_AT_ONCE == 0 {
                    yield_now().await;
                }
            }
            let Delivery::Changes { changes, .. } = mailbox.recv().await else { break };
            names = changes.iter().map(|(_, change)| change.key.to_vec()).collect();
        }
    }
}

fn all_names(member: &Handle) -> Vec<Vec<u8>> {
    let view = member.view();
    let mut rows = view.prefix(SETS, b"");
    let mut names = Vec::new();
    while let Some((name, _)) = rows.next() {
        names.push(name.to_vec());
    }
    names
}

/// Starts, wakes or ends the task of a set. No server has port 0, so a set with such a master needs none.
fn update(term: &Term, sets: &mut BTreeMap<Vec<u8>, RunningSet>, name: Vec<u8>) {
    let row = tables::replica_set(&term.member.view(), &name).filter(|row| row.topology.master.address.port != 0);
    match (row, sets.get(&name)) {
        (None, _) => drop(sets.remove(&name)),
        (Some(row), Some(running)) if running.id == row.topology.id => running.changed.notify_one(),
        (Some(row), _) => {
            let id = row.topology.id;
            let changed = Arc::new(Notify::new());
            let mut task = JoinSet::new();
            task.spawn(supervise(term.clone(), name.clone(), row, Arc::clone(&changed)));
            sets.insert(name, RunningSet { id, changed, _task: task });
        }
    }
}

/// Confines a panic to its set. The next controller goes on from the row, as a new leader does.
async fn supervise(term: Term, name: Vec<u8>, mut row: ReplicaSet, changed: Arc<Notify>) {
    let id = row.topology.id;
    loop {
        let mut task = JoinSet::new();
        task.spawn(set::run(term.clone(), name.clone(), row, Arc::clone(&changed)));
        task.join_next().await;
        sleep(PANIC_PAUSE).await;
        match tables::replica_set(&term.member.view(), &name) {
            Some(newest) if newest.topology.id == id => row = newest,
            _ => return,
        }
    }
}
