//! Asks the brokers for the sizes of their replicas and disks, and publishes the answers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::{Instant, sleep, timeout};
use tracing::{info, warn};

use super::sizes::{LogDirs, Sizes};
use super::status::moves_under_way;
use crate::records::RegisterBrokerRecord;
use crate::serve::Shared;
use crate::tables::Tables;

/// The time between two rounds over all brokers.
const ROUND_INTERVAL: Duration = Duration::from_secs(30);

/// A broker that is new or has started again is asked within this time, and does not wait for the next round.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The time for the connection, the login and the answer of one broker.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

/// The brokers that are asked at a time.
const PARALLEL_REQUESTS: usize = 16;

/// Asks for as long as this future lives. Returns at once without `kafka.broker_listener`.
pub(super) async fn ask_brokers(shared: &Arc<Shared>) {
    if shared.settings.broker_client.listener.is_none() {
        return;
    }

    // The brokers of this round with their epochs.
    let mut asked = BTreeSet::new();
    let mut round = Instant::now();
    loop {
        if round.elapsed() >= ROUND_INTERVAL {
            asked = BTreeSet::new();
            round = Instant::now();
        }
        let mut due = Tables(&shared.member.view()).brokers();
        due.retain(|broker| !broker.fenced && asked.insert((broker.broker_id, broker.broker_epoch)));

        if !due.is_empty() {
            let outcomes = ask_all(shared, due).await;
            // Sizes may be large, and this task also fences brokers. So other threads build the new ones and free the old ones.
            let merging = Arc::clone(shared);
            let old = shared.balance.observed();
            if let Ok(sizes) = spawn_blocking(move || merge(&merging, outcomes)).await {
                shared.balance.publish_sizes(sizes);
            }
            spawn_blocking(move || drop(old));
        }

        sleep(CHECK_INTERVAL).await;
    }
}

async fn ask_all(shared: &Arc<Shared>, brokers: Vec<RegisterBrokerRecord>) -> BTreeMap<i32, Result<LogDirs, String>> {
    let Some(client) = &shared.balance.client else { return BTreeMap::new() };
    let permits = Arc::new(Semaphore::new(PARALLEL_REQUESTS));
    let mut requests = JoinSet::new();

    for broker in brokers {
        let shared = Arc::clone(shared);
        let client = Arc::clone(client);
        let permits = Arc::clone(&permits);
        requests.spawn(async move {
            let _permit = permits.acquire().await;
            let id = broker.broker_id;
            let before = shared.member.view();
            let answer = tokio::select! {
                answer = timeout(ANSWER_TIMEOUT, client.describe_log_dirs(&broker)) => answer,
                () = shared.member.slow_reader() => return (id, Err("it is slow, and this member's memory is short".to_owned())),
            };
            let outcome = match answer {
                Ok(Ok(response)) => {
                    let now = shared.balance.now_milliseconds();
                    let read = move || LogDirs::new(&response, now).with_partial(id, Tables(&before));
                    spawn_blocking(read).await.map_err(|error| error.to_string())
                }
                Ok(Err(error)) => Err(format!("{error:#}")),
                Err(_) => Err(format!("DescribeLogDirs timed out after {ANSWER_TIMEOUT:?}")),
            };
            (id, outcome)
        });
    }

    requests.join_all().await.into_iter().collect()
}

/// All answers of a round take effect together, so that no plan favours the brokers that answer first.
fn merge(shared: &Shared, outcomes: BTreeMap<i32, Result<LogDirs, String>>) -> Sizes {
    let observed = shared.balance.observed();
    let mut sizes = Sizes::clone(&observed.sizes);
    for (broker, outcome) in outcomes {
        match (&outcome, sizes.errors.get(&broker)) {
            (Err(error), last) if last != Some(error) => warn!(broker, "no sizes from a Kafka broker: {error}"),
            (Ok(_), Some(_)) => info!(broker, "a Kafka broker gives its sizes again"),
            _ => {}
        }
        sizes.record(broker, outcome);
    }
    let view = shared.member.view();
    let tables = Tables(&view);
    sizes.answers.retain(|&broker, _| tables.broker(broker).is_some());
    sizes.capacities.retain(|&broker, _| tables.broker(broker).is_some());
    sizes.errors.retain(|&broker, _| tables.broker(broker).is_some_and(|broker| !broker.fenced));
    let moves = moves_under_way(tables)
        .filter_map(|moving| Some((moving.topic, tables.partition(moving.topic_id, moving.partition)?, moving.to)));
    sizes.track_lags(moves, observed.now_milliseconds);
    sizes
}
