//! Periodic requests to the elected masters for the figures of their stores, on the leader. The results are problems for
//! `conclave status`. No election depends on them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use serde::Deserialize;
use tokio::net::TcpStream;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{sleep, timeout};

use super::Shared;
use super::brokers::{GET_BROKER_RUNTIME_INFO, exchange};
use super::master_check::wait_for_first_set;
use crate::progress::store::{Fault, Figures, StoreHealth};
use crate::tables;
use crate::wire::{Frame, json};

/// The pause between two requests to a master.
const PAUSE: Duration = Duration::from_secs(2);
/// The pause after a refusal. A broker with access control logs each one.
const REFUSED_PAUSE: Duration = Duration::from_secs(60);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
const ANSWER_BYTES_MAX: usize = 64 << 10;
/// The most masters that are asked, each on one connection.
const MASTERS_MAX: usize = 1024;

/// The name of a set, and the address of its master.
type Master = (String, String);

/// The present faults of masters.
#[derive(Default)]
pub(super) struct StoreFaults(Mutex<BTreeMap<Master, Fault>>);

impl StoreFaults {
    pub(super) fn lock(&self) -> MutexGuard<'_, BTreeMap<Master, Fault>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Keeps one check running for each master.
pub(super) async fn watch(shared: Arc<Shared>) {
    wait_for_first_set(&shared).await;
    let mut tasks = JoinSet::new();
    let mut checks = BTreeMap::<Master, AbortHandle>::new();
    loop {
        sleep(PAUSE).await;
        let sets = tables::replica_sets(&shared.member.view()).into_iter();
        let masters = sets.filter_map(|(name, set)| Some((name, set.master_address()?.1.to_owned())));
        let masters: BTreeSet<Master> = masters.take(MASTERS_MAX).collect();
        checks.iter().filter(|(master, _)| !masters.contains(master)).for_each(|(_, check)| check.abort());
        checks.retain(|master, _| masters.contains(master));
        while tasks.try_join_next().is_some() {}
        for master in masters {
            checks
                .entry(master.clone())
                .or_insert_with(|| tasks.spawn(Check { shared: Arc::clone(&shared), master }.run()));
        }
    }
}

/// The check of one master. Its fault ends with it.
struct Check {
    shared: Arc<Shared>,
    master: Master,
}

#[derive(Deserialize)]
struct RuntimeInfo {
    table: Figures,
}

impl Check {
    async fn run(self) {
        let mut health = StoreHealth::default();
        let mut connection = None;
        loop {
            // A failed look-up is no silence of the master.
            if connection.is_none() && node::resolve(&self.master.1, REQUEST_TIMEOUT).await.is_err() {
                self.publish(None);
                sleep(PAUSE).await;
                continue;
            }

            let answer = timeout(REQUEST_TIMEOUT, self.ask(&mut connection)).await.ok().flatten();
            let (fault, pause) = match answer.map(|answer| json::read::<RuntimeInfo>(&answer.body)) {
                Some(Ok(info)) => (health.answered(&info.table, Instant::now()), PAUSE),
                Some(Err(_)) => (None, REFUSED_PAUSE),
                None => (health.unanswered(Instant::now()), PAUSE),
            };
            self.publish(fault);
            sleep(pause).await;
        }
    }

    /// Only a connection that has brought an answer is kept.
    async fn ask(&self, connection: &mut Option<TcpStream>) -> Option<Frame> {
        let mut stream = match connection.take() {
            Some(stream) => stream,
            None => node::connect(&self.master.1).await.ok()?,
        };
        let answer = exchange(&mut stream, &Frame::request(GET_BROKER_RUNTIME_INFO), ANSWER_BYTES_MAX).await.ok()?;
        *connection = Some(stream);
        Some(answer)
    }

    fn publish(&self, fault: Option<Fault>) {
        let mut faults = self.shared.store_faults.lock();
        faults.remove(&self.master);
        faults.extend(fault.map(|fault| (self.master.clone(), fault)));
    }
}

impl Drop for Check {
    fn drop(&mut self) {
        self.publish(None);
    }
}
