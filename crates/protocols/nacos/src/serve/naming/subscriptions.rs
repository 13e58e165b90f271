//! Subscriptions of this member's connections, and which of them are due for a push. Sends nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use frontend::ConnectionId;
use node::Charge;
use registry::ServiceName;
use tokio::sync::Notify;

use super::publishers::connection_closed;
use super::pushes::{Edition, Told, Wait};
use super::{Naming, NamingSettings, authorize, lists, lock, names, newest_view};
use crate::auth::Action;
use crate::error::Error;
use crate::serve::grpc::Session;
use crate::serve::{Caller, Shared};
use crate::wire::naming::ServiceInfo;

/// The memory of a subscription beside its names.
const SUBSCRIPTION_BYTES: usize = 384;

/// A subscription as operators see it.
#[derive(Clone, Debug)]
pub(crate) struct Subscriber {
    pub(crate) service: ServiceName,
    pub(crate) clusters: String,
    /// The ID of the connection.
    pub(crate) connection: String,
    pub(crate) address: SocketAddr,
    pub(crate) agent: String,
    pub(crate) application: String,
    /// Whether the client has not acknowledged the newest list.
    pub(crate) is_push_pending: bool,
}

/// One connection's interest in some clusters of a service.
pub(super) struct Subscription {
    pub(super) session: Arc<Session>,
    pub(super) clusters: String,
    /// The user of the last request for it.
    pub(super) user: Mutex<Option<String>>,
    /// The newest list, until the client acknowledges it.
    pub(super) pending: Mutex<Option<Arc<Edition>>>,
    pub(super) told: Mutex<Told>,
    pub(super) wait: Mutex<Wait>,
    /// Whether it gets a push although its service has not changed.
    is_due: AtomicBool,
    /// The start of the subscription, until its first list is repeated.
    started: Mutex<Option<Instant>>,
    _memory: Charge,
    _count: node::WatchCount,
}

impl Subscription {
    fn take_due(&self) -> bool {
        let is_due = self.is_due.swap(false, Ordering::Relaxed);
        if is_due {
            lock(&self.told).forget();
        }
        is_due
    }
}

#[derive(Default)]
pub(super) struct Subscriptions {
    index: Mutex<Index>,
    /// Tells that a subscription is due.
    pub(super) added: Notify,
}

/// The subscriptions of one service, by connection and clusters.
type OfService = BTreeMap<(ConnectionId, String), Arc<Subscription>>;

#[derive(Default)]
struct Index {
    services: BTreeMap<ServiceName, OfService>,
    connections: BTreeMap<ConnectionId, BTreeSet<(ServiceName, String)>>,
    /// Services with subscriptions that are due. `true`: the service has changed, so all are.
    due: BTreeMap<ServiceName, bool>,
}

impl Index {
    fn remove_from_service(&mut self, connection: ConnectionId, service: &ServiceName, clusters: String) {
        let Some(subscriptions) = self.services.get_mut(service) else { return };
        subscriptions.remove(&(connection, clusters));
        if subscriptions.is_empty() {
            self.services.remove(service);
            self.due.remove(service);
        }
    }

    fn check_room(
        &self,
        connection: ConnectionId,
        service: &ServiceName,
        limits: &NamingSettings,
    ) -> Result<(), Error> {
        let Some(own) = self.connections.get(&connection) else { return Ok(()) };
        let filters = own.range((service.clone(), String::new())..).take_while(|(other, _)| other == service);
        let (key, limit) = if own.len() >= limits.subscriptions {
            ("nacos.subscriptions_per_connection", limits.subscriptions)
        } else if filters.count() >= limits.cluster_filters {
            ("nacos.cluster_filters", limits.cluster_filters)
        } else {
            return Ok(());
        };
        Err(Error::OverLimit(format!("too many subscriptions on this connection: the limit is {key} = {limit}"))
            .by_limit(key))
    }
}

impl Subscriptions {
    fn add(
        &self,
        session: &Arc<Session>,
        user: Option<String>,
        service: &ServiceName,
        clusters: &str,
        limits: &NamingSettings,
    ) -> Result<(), Error> {
        let mut index = lock(&self.index);
        if session.is_closed() {
            return Err(connection_closed());
        }

        let key = (session.id, clusters.to_owned());
        if let Some(known) = index.services.get(service).and_then(|subscriptions| subscriptions.get(&key)) {
            *lock(&known.user) = user;
            known.is_due.store(true, Ordering::Relaxed);
        } else {
            index.check_room(session.id, service, limits)?;
            let name_bytes = service.namespace.len() + service.group.len() + service.name.len() + clusters.len();
            let subscription = Subscription {
                session: Arc::clone(session),
                clusters: clusters.to_owned(),
                user: Mutex::new(user),
                pending: Mutex::default(),
                told: Mutex::default(),
                wait: Mutex::default(),
                is_due: AtomicBool::new(true),
                started: Mutex::new(Some(Instant::now())),
                _memory: session.watch_share.try_reserve(SUBSCRIPTION_BYTES + 3 * name_bytes)?,
                _count: session.member.count_watches(1),
            };
            index.services.entry(service.clone()).or_default().insert(key, Arc::new(subscription));
            index.connections.entry(session.id).or_default().insert((service.clone(), clusters.to_owned()));
        }

        index.due.entry(service.clone()).or_insert(false);
        self.added.notify_one();
        Ok(())
    }

    pub(super) fn remove_connection(&self, connection: ConnectionId) {
        let mut index = lock(&self.index);
        for (service, clusters) in index.connections.remove(&connection).unwrap_or_default() {
            index.remove_from_service(connection, &service, clusters);
        }
    }

    /// Makes the subscriptions of a service due.
    pub(super) fn note_change(&self, service: ServiceName) {
        let mut index = lock(&self.index);
        if index.services.contains_key(&service) {
            index.due.insert(service, true);
        }
    }

    /// Notes that a connection got a list of this time, apart from the rounds of pushes.
    pub(super) fn note_answer(&self, connection: ConnectionId, service: &ServiceName, clusters: &str, time: u64) {
        let mut index = lock(&self.index);
        let found = index.services.get(service).and_then(|all| all.get(&(connection, clusters.to_owned())));
        if let Some(subscription) = found.filter(|subscription| lock(&subscription.told).note_answer(time)) {
            subscription.is_due.store(true, Ordering::Relaxed);
            index.due.entry(service.clone()).or_insert(false);
            self.added.notify_one();
        }
    }

    /// Makes all subscriptions due, after changes were lost.
    pub(super) fn note_unknown_changes(&self) {
        let mut index = lock(&self.index);
        index.due = index.services.keys().map(|service| (service.clone(), true)).collect();
    }

    /// Makes each subscription due once more, when it has reached this age.
    pub(super) fn repeat_first_lists(&self, age: Duration) {
        let mut index = lock(&self.index);
        let Index { services, due, .. } = &mut *index;
        for (service, subscriptions) in &*services {
            for subscription in subscriptions.values() {
                if lock(&subscription.started).take_if(|started| started.elapsed() >= age).is_some() {
                    subscription.is_due.store(true, Ordering::Relaxed);
                    due.entry(service.clone()).or_insert(false);
                }
            }
        }
    }

    /// The subscriptions that are due, by service. They are not due afterwards. A service that pauses stays due.
    pub(super) fn take_due(&self, pauses: impl Fn(&ServiceName) -> bool) -> Vec<(ServiceName, Vec<Arc<Subscription>>)> {
        let mut index = lock(&self.index);
        let (later, due) = std::mem::take(&mut index.due).into_iter().partition(|(service, _)| pauses(service));
        index.due = later;
        if !index.due.is_empty() {
            self.added.notify_one();
        }
        let due = due.into_iter().map(|(service, has_changed)| {
            let all = index.services.get(&service).into_iter().flat_map(BTreeMap::values);
            let due = all.filter(|one| one.take_due() || has_changed).cloned().collect();
            (service, due)
        });
        due.collect()
    }
}

impl Naming {
    /// The subscriptions at this member that pass a filter, by service.
    pub(crate) fn subscribers(&self, filter: impl Fn(&Subscriber) -> bool) -> Vec<Subscriber> {
        let index = lock(&self.subscriptions.index);
        index.services.iter().flat_map(|(service, of_service)| describe(service, of_service)).filter(filter).collect()
    }

    /// The subscriptions to one service at this member. It visits no others.
    pub(crate) fn subscribers_of(&self, service: &ServiceName) -> Vec<Subscriber> {
        let index = lock(&self.subscriptions.index);
        index.services.get(service).map(|of_service| describe(service, of_service).collect()).unwrap_or_default()
    }

    /// The number of subscriptions at this member.
    pub(crate) fn subscriber_count(&self) -> usize {
        lock(&self.subscriptions.index).connections.values().map(BTreeSet::len).sum()
    }
}

fn describe<'a>(service: &'a ServiceName, subscriptions: &'a OfService) -> impl Iterator<Item = Subscriber> + use<'a> {
    subscriptions.values().map(move |subscription| {
        let session = &subscription.session;
        Subscriber {
            service: service.clone(),
            clusters: subscription.clusters.clone(),
            connection: session.name.clone(),
            address: session.peer,
            agent: session.client_version.clone(),
            application: session.label("AppName").unwrap_or("unknown").to_owned(),
            is_push_pending: lock(&subscription.pending).is_some(),
        }
    })
}

/// Subscribes a connection to a service. It gets a first push too: after a reconnect, Java's client ignores the response.
pub(crate) async fn subscribe(
    shared: &Shared,
    caller: &Caller,
    session: &Arc<Session>,
    service: &ServiceName,
    clusters: &str,
) -> Result<ServiceInfo, Error> {
    authorize(shared, caller, Action::Read, service)?;
    names::check_clusters(clusters)?;
    // The client may come from a member that is ahead of this one, and must not get an older list.
    newest_view(caller).await;
    // The list comes first, so that the first push is newer.
    let list = lists::first_list(shared, service, clusters);
    shared.naming.subscriptions.add(session, caller.user.clone(), service, clusters, &shared.settings.naming)?;
    Ok(list)
}

/// Ends a subscription, if the connection has it.
pub(crate) fn unsubscribe(shared: &Shared, session: &Session, service: &ServiceName, clusters: &str) {
    let mut index = lock(&shared.naming.subscriptions.index);
    if let Some(own) = index.connections.get_mut(&session.id) {
        own.remove(&(service.clone(), clusters.to_owned()));
    }
    index.remove_from_service(session.id, service, clusters.to_owned());
}

/// The subscriptions to a service at this member.
pub(crate) fn subscribers(shared: &Shared, caller: &Caller, service: &ServiceName) -> Result<Vec<Subscriber>, Error> {
    authorize(shared, caller, Action::Read, service)?;
    Ok(shared.naming.subscribers_of(service))
}
