//! Balancing of partitions by the placement engine. This module plans, and `prepare` decides each step and sets its throttles.
//!
//! | module | content |
//! |---|---|
//! | [`model`], [`nodes`] | brokers and partitions as the engine's nodes and shards |
//! | [`balancer`] | the next command, as a plain value |
//! | [`sizes`], [`client`], [`poll`] | sizes and disks, from DescribeLogDirs |
//! | [`driver`] | the work of the active controller |
//! | [`explainer`], [`status`], [`dry_run`] | answers for operators |
//! | [`routes`], [`json`], [`cli`], [`text`] | the admin address and the command line |

mod balancer;
mod cli;
mod client;
mod driver;
mod dry_run;
mod explainer;
mod json;
mod model;
mod nodes;
mod poll;
mod routes;
mod sizes;
mod status;
pub(crate) mod tasks;
#[cfg(test)]
mod tests;
mod text;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, SystemTime};

use tokio::sync::Semaphore;

use self::balancer::Outlook;
pub(crate) use self::cli::command;
pub(crate) use self::client::{BrokerClient, exchange};
pub(crate) use self::driver::lead;
pub(crate) use self::explainer::Explainer;
pub(crate) use self::json::STATUS_PATH;
pub(crate) use self::nodes::brokers_without_rack;
pub(crate) use self::routes::{changing_routes, reading_routes};
use self::sizes::Sizes;
pub(crate) use self::status::moves_under_way;

/// The statuses that are made at a time, and the dry runs.
const PARALLEL_SCANS: usize = 2;

/// The part of balancing that is in the memory of one member.
pub(crate) struct Balancing {
    /// The client of `kafka.broker_listener`.
    pub(crate) client: Option<Arc<BrokerClient>>,
    /// A point in time, and its Unix time. Delays then do not jump with the system's clock.
    started: (Instant, Duration),
    observed: Mutex<Observed>,
    scans: Arc<Semaphore>,
    /// Dry runs have their own turns, so that they never delay a `balance stop`.
    dry_runs: Arc<Semaphore>,
}

/// The observations of the active controller. Other members have none.
#[derive(Clone, Debug, Default)]
pub(crate) struct Observed {
    pub(crate) sizes: Arc<Sizes>,
    /// `None` while no balancer runs.
    outlook: Option<Arc<Outlook>>,
    /// About the Unix time.
    now_milliseconds: u64,
}

impl Observed {
    /// The moves that have not started yet.
    pub(crate) fn planned_moves(&self) -> u64 {
        self.outlook.as_ref().map_or(0, |outlook| outlook.planned_moves)
    }

    /// The brokers whose last DescribeLogDirs has failed.
    pub(crate) fn brokers_without_sizes(&self) -> impl Iterator<Item = i32> {
        self.sizes.errors.keys().copied()
    }
}

impl Balancing {
    /// With a client, the member asks for sizes while it is the active controller.
    pub(crate) fn new(client: Option<BrokerClient>) -> Balancing {
        let observed = Observed { sizes: Arc::new(Sizes::new(client.is_some())), ..Observed::default() };
        Balancing {
            client: client.map(Arc::new),
            started: (Instant::now(), SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default()),
            observed: Mutex::new(observed),
            scans: Arc::new(Semaphore::new(PARALLEL_SCANS)),
            dry_runs: Arc::new(Semaphore::new(PARALLEL_SCANS)),
        }
    }

    pub(crate) fn observed(&self) -> Observed {
        Observed { now_milliseconds: self.now_milliseconds(), ..self.locked().clone() }
    }

    fn now_milliseconds(&self) -> u64 {
        let (instant, unix_time) = self.started;
        u64::try_from((unix_time + instant.elapsed()).as_millis()).unwrap_or(u64::MAX)
    }

    fn publish_outlook(&self, outlook: Option<Outlook>) {
        self.locked().outlook = outlook.map(Arc::new);
    }

    fn publish_sizes(&self, sizes: Sizes) {
        // The old sizes may be large, so they are freed outside of the lock.
        let _old = std::mem::replace(&mut self.locked().sizes, Arc::new(sizes));
    }

    fn forget(&self) {
        let is_enabled = self.locked().sizes.is_enabled;
        self.publish_sizes(Sizes::new(is_enabled));
        self.publish_outlook(None);
    }

    fn locked(&self) -> MutexGuard<'_, Observed> {
        self.observed.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Starts a thread that yields to those that serve clients.
fn spawn_low_priority(work: impl FnOnce() + Send + 'static) -> Result<(), String> {
    let body = frontend::inherit_scope(move || {
        node::lower_priority();
        work();
    });
    let started = std::thread::Builder::new().name("kafka-balance".to_owned()).spawn(body);
    started.map(drop).map_err(|error| format!("cannot start a thread: {error}"))
}
