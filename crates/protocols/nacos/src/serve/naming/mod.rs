//! Service discovery: the operations on services and instances, and the state of this member's clients. Parses no request, and
//! decides nothing: the leader decides in the registry.

mod checks;
mod fuzzy;
mod instances;
mod lists;
pub(crate) mod names;
mod probe;
mod publishers;
mod pushes;
mod services;
mod settings;
mod silence;
mod standing;
mod subscriptions;

use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use node::View;
use registry::{Action, Done, Refusal, ServiceName};
use tokio::sync::Semaphore;

pub(crate) use self::fuzzy::{Watched, unwatch_pattern, watch_pattern};
pub(crate) use self::instances::{
    InstanceUpdate, beat, deregister, instance, instances, patch_instance, register, remove_metadata, set_health,
    update_instance, update_metadata,
};
pub(crate) use self::lists::query;
pub(crate) use self::names::{Intervals, address, check_metadata, grouped_name, instance_id, service_name, weight};
pub(crate) use self::publishers::{publish, unpublish};
pub(crate) use self::services::{
    ServiceOptions, create_service, delete_service, service, service_page, services, update_cluster, update_service,
};
pub(crate) use self::settings::{KEYS, NamingSettings};
pub(crate) use self::subscriptions::{Subscriber, subscribe, subscribers, unsubscribe};
use super::grpc::Session;
use super::{Caller, Shared};
use crate::auth::{self, Resource};
use crate::error::Error;

/// The longest wait for the leader before a read. Clients give up after three seconds.
const BARRIER_TIMEOUT: Duration = Duration::from_secs(1);

/// The part of service discovery that is not replicated.
#[derive(Default)]
pub(crate) struct Naming {
    publishers: publishers::Publishers,
    subscriptions: subscriptions::Subscriptions,
    watches: fuzzy::Watches,
    clock: lists::Clock,
    lists: lists::Cache,
    /// Health checks by TCP since the member's start.
    pub(crate) tcp_checks: AtomicU64,
    /// Health checks by HTTP since the member's start.
    pub(crate) http_checks: AtomicU64,
    pub(crate) late_checks: checks::LateChecks,
}

/// Pushes changes, renews the leases of connections, and checks persistent instances, until the future is dropped.
pub(crate) async fn run(shared: Arc<Shared>) {
    tokio::join!(
        pushes::run(&shared),
        publishers::renew_leases(&shared),
        publishers::report_silence(&shared),
        checks::run(&shared)
    );
}

/// Ends the subscriptions, the watches and the instances of a connection that has closed.
pub(crate) fn closed(shared: &Arc<Shared>, session: &Arc<Session>) {
    shared.naming.subscriptions.remove_connection(session.id);
    shared.naming.watches.remove_connection(session.id);
    publishers::closed(shared, session);
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Runs a read of many rows beside the threads of the connections. Two run at a time, so they cannot take all cores.
async fn scan<T: Send + 'static>(read: impl FnOnce() -> T + Send + 'static) -> Option<T> {
    static TURNS: Semaphore = Semaphore::const_new(2);
    let turn = TURNS.acquire().await.ok()?;
    let done = tokio::task::spawn_blocking(move || {
        let _turn = turn;
        read()
    });
    done.await.ok()
}

fn authorize(shared: &Shared, caller: &Caller, action: auth::Action, service: &ServiceName) -> Result<(), Error> {
    let resource = Resource::Naming { namespace: &service.namespace, group: &service.group, name: &service.name };
    auth::authorize(shared, caller, action, resource)
}

/// The caller, in the words of the decision log.
fn describe(caller: &Caller) -> String {
    match &caller.session {
        Some(session) => format!("connection {}", session.name),
        None => format!("HTTP client {}", caller.address),
    }
}

/// The newest state if the leader answers in time, and else this member's own.
async fn newest_view(caller: &Caller) -> Arc<View> {
    let confirmed = tokio::time::timeout(BARRIER_TIMEOUT, caller.member.barrier_unless_leaderless()).await;
    confirmed.ok().flatten().unwrap_or_else(|| caller.member.view())
}

/// Has the leader decide a change of `service`.
async fn submit(
    shared: &Shared,
    caller: &Caller,
    service: &ServiceName,
    action: impl Into<Action>,
) -> Result<Done, Error> {
    let action: Action = action.into();
    let limits = shared.settings.naming.limits();
    let audit = crate::audit::of(caller, frontend::security::audit::Kind::Write);
    let decided = registry::submit_audited(&caller.member, caller.stream, limits, action, audit).await;
    decided.map_err(|error| match error {
        registry::Error::Refused(refusal) => refused(service, refusal),
        registry::Error::Failed(failure) => Error::Failed(failure),
    })
}

/// The first five messages are those of Nacos, because scripts compare them.
fn refused(service: &ServiceName, refusal: Refusal) -> Error {
    let name = grouped_name(service);
    let over = |what: &str, key: &'static str, limit: u64| {
        Error::OverLimit(format!("cannot register in {name}: too many {what}: the limit is {key} = {limit}"))
            .by_limit(key)
    };

    match refusal {
        Refusal::WrongKind { persistent } => {
            let (has, asked) = if persistent { ("persistent", "ephemeral") } else { ("ephemeral", "persistent") };
            Error::Invalid(format!(
                "errCode: 400, errMsg: Current service {name} is {has} service, can't register {asked} instance."
            ))
        }
        Refusal::NoService => {
            Error::NoService(format!("service not found, namespace: {}, serviceName: {name}", service.namespace))
        }
        Refusal::ServiceExists => Error::ServiceExists(format!("specified service {name} already exists!")),
        Refusal::ServiceNotEmpty => Error::ServiceNotEmpty(format!(
            "Service {name} is not empty, can't be delete. Please unregister instance first"
        )),
        Refusal::NoInstance => Error::NoInstance("no matched ip found!".to_owned()),
        Refusal::TooManyServices { limit } => over("services", "nacos.services", limit),
        Refusal::TooManyServiceInstances { limit } => {
            over("instances of the service", "nacos.instances_per_service", limit)
        }
        Refusal::TooManySessionInstances { limit } => {
            over("instances of the connection", "nacos.instances_per_connection", limit)
        }
        Refusal::Invalid(message) => Error::Invalid(message),
        Refusal::Unavailable(message) => Error::Unavailable(message),
    }
}
