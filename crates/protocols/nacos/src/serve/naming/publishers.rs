//! Leases of gRPC connections, which hold their ephemeral instances.
//!
//! A lease ends at once when its client closes. It runs out by itself when its member stops, so the client has time to register at
//! another member.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use axum::http::StatusCode;
use frontend::{ConnectionId, is_stopping};
use node::{LogThrottle, StreamId};
use registry::{Address, Clients, Confirm, EndSession, Instance, Publish, ServiceName, SessionId, SetPresence};
use tokio::sync::RwLock;

use super::silence::{Finding, ROUNDS, Silence};
use super::standing::{Standing, Step};
use super::{Naming, authorize, describe, lock, names, scan, submit};
use crate::auth::Action;
use crate::error::Error;
use crate::serve::grpc::connection::{SILENT, UNACKNOWLEDGED};
use crate::serve::grpc::{Push, Session};
use crate::serve::{Caller, Shared};
use crate::wire::NoFields;
use crate::wire::connection::MODULE;

/// How often a lease is renewed within `nacos.session_timeout`.
const RENEWALS: u32 = 10;

/// The pause before a request of the member is submitted again.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// A client registers its instances again only on a new connection.
const EXPIRED: &str = "the lease of its instances expired while the member could not reach the leader";

const FAILED: &str = "a registration or a deregistration failed, and the client did not repeat it";

/// The connections that have registered an ephemeral instance.
#[derive(Default)]
pub(super) struct Publishers {
    connections: Mutex<BTreeMap<ConnectionId, Arc<Publisher>>>,
    /// The same by their leases. It is changed under the lock of `connections`.
    leases: Mutex<BTreeMap<SessionId, Arc<Publisher>>>,
    has_unknown_changes: AtomicBool,
    replacements: LogThrottle,
}

struct Publisher {
    session: Arc<Session>,
    id: SessionId,
    /// Whether this member's state has held the lease.
    is_granted: AtomicBool,
    /// Each publication holds it for reading. The end of the lease waits for them, because a later one would grant it anew.
    publishing: RwLock<()>,
    standing: Mutex<Standing>,
    silence: Mutex<Silence>,
    /// The services in which a later session has superseded it. `Some` while a task confirms them.
    superseded: Mutex<Option<BTreeSet<ServiceName>>>,
}

impl Publishers {
    fn get_or_add(&self, session: &Arc<Session>) -> Result<Arc<Publisher>, Error> {
        let mut connections = lock(&self.connections);
        if session.is_closed() {
            return Err(connection_closed());
        }
        let publisher = connections.entry(session.id).or_insert_with(|| {
            let publisher = Arc::new(Publisher {
                session: Arc::clone(session),
                id: SessionId::new(node::random()),
                is_granted: AtomicBool::new(false),
                publishing: RwLock::new(()),
                standing: Mutex::default(),
                silence: Mutex::default(),
                superseded: Mutex::default(),
            });
            lock(&self.leases).insert(publisher.id, Arc::clone(&publisher));
            publisher
        });
        Ok(Arc::clone(publisher))
    }

    fn remove(&self, connection: ConnectionId) -> Option<Arc<Publisher>> {
        let mut connections = lock(&self.connections);
        connections.remove(&connection).and_then(|publisher| lock(&self.leases).remove(&publisher.id))
    }

    /// Makes the next renewal look for superseded publications, after changes were lost.
    pub(super) fn note_unknown_changes(&self) {
        self.has_unknown_changes.store(true, Ordering::Release);
    }
}

impl Naming {
    /// The lease of a connection that has registered an ephemeral instance.
    pub(crate) fn lease_of(&self, connection: ConnectionId) -> Option<SessionId> {
        lock(&self.publishers.connections).get(&connection).map(|publisher| publisher.id)
    }

    /// The ID and the lease of each connection that has registered an ephemeral instance.
    pub(crate) fn sessions(&self) -> Vec<(String, SessionId)> {
        let connections = lock(&self.publishers.connections);
        connections.values().map(|publisher| (publisher.session.name.clone(), publisher.id)).collect()
    }
}

pub(super) fn connection_closed() -> Error {
    Error::Unregistered("the connection is closed: connect again".to_owned())
}

/// Replaces the instances that a connection has in a service. An empty list deregisters them.
pub(crate) async fn publish(
    shared: &Shared,
    caller: &Caller,
    session: &Arc<Session>,
    service: &ServiceName,
    mut instances: Vec<Instance>,
) -> Result<(), Error> {
    authorize(shared, caller, Action::Write, service)?;
    let limit = shared.settings.naming.metadata_bytes;
    instances.iter_mut().try_for_each(|instance| names::check_instance(instance, limit))?;
    replace(shared, caller, session, Publish { service: service.clone(), instances, ..Publish::default() }).await
}

/// Deregisters the instances that a connection has in a service. A client that has just moved has them at `address`.
pub(crate) async fn unpublish(
    shared: &Shared,
    caller: &Caller,
    session: &Arc<Session>,
    service: &ServiceName,
    address: Option<Address>,
) -> Result<(), Error> {
    authorize(shared, caller, Action::Write, service)?;
    let publish = Publish { service: service.clone(), deregistered: address, ..Publish::default() };
    replace(shared, caller, session, publish).await
}

/// Submits a publication in the connection's session.
async fn replace(shared: &Shared, caller: &Caller, session: &Arc<Session>, publish: Publish) -> Result<(), Error> {
    let settings = &shared.settings.naming;
    let publishers = &shared.naming.publishers;
    let service = publish.service.clone();
    let count = publish.instances.len();

    let publisher = publishers.get_or_add(session)?;
    let _publishing = publisher.publishing.read().await;
    if session.is_closed() {
        return Err(connection_closed());
    }

    // Before the first wait, because the call is dropped when its client gives up.
    lock(&publisher.standing).begin(&service, settings.instances_per_connection);
    // A publication would grant an expired lease anew, and hide that the other instances of the client are gone.
    if publisher.is_granted.load(Ordering::Acquire) && caller.member.renew(publisher.id.lease()).await?.is_none() {
        session.close(EXPIRED);
        return Err(connection_closed());
    }

    let ttl_milliseconds = u64::try_from(settings.session_timeout.as_millis()).unwrap_or(u64::MAX);
    let publish = Publish { session: publisher.id.0, ttl_milliseconds, client: describe(caller), ..publish };
    let done = submit(shared, caller, &service, publish).await;
    if !done.as_ref().is_err_and(|error| error.http_status() == StatusCode::SERVICE_UNAVAILABLE) {
        lock(&publisher.standing).decided(&service);
    }
    let done = done?;
    if registry::has_session(&done.view, publisher.id) {
        publisher.is_granted.store(true, Ordering::Release);
    }

    if count == 1
        && let [replaced] = &done.affected[..]
        && publishers.replacements.allows(Instant::now())
    {
        tracing::info!(
            connection = %session.name,
            %service,
            %replaced,
            "a Nacos client replaced its instance of a service: one connection registers several only as a batch"
        );
    }
    Ok(())
}

/// Keeps the leases of open connections alive, which writes no log entry. Makes a client connect again if it lacks instances.
pub(super) async fn renew_leases(shared: &Arc<Shared>) {
    let own = &shared.naming.publishers;
    loop {
        tokio::time::sleep(shared.settings.naming.session_timeout / RENEWALS).await;

        // The flags are read before the view, so that the view is not older than a grant.
        let publishers: Vec<(bool, Arc<Publisher>)> = lock(&own.connections)
            .values()
            .map(|publisher| (publisher.is_granted.load(Ordering::Acquire), Arc::clone(publisher)))
            .collect();

        let view = shared.member.view();
        let has_leader = shared.member.status().leader.is_some();
        for (is_granted, publisher) in publishers {
            if registry::has_session(&view, publisher.id) {
                shared.member.touch(publisher.id.lease());
            } else if is_granted {
                publisher.session.close(EXPIRED);
            }

            let step = lock(&publisher.standing).renew(has_leader, publisher.publishing.try_write().is_err());
            match step {
                Step::Keep => {}
                Step::Reset => publisher.session.reset(None),
                Step::Close => publisher.session.close(FAILED),
            }
        }

        if own.has_unknown_changes.swap(false, Ordering::AcqRel) {
            tokio::spawn(find_superseded(Arc::clone(shared)));
        }
    }
}

/// Tells the leader which clients have fallen silent, and which answer again.
pub(super) async fn report_silence(shared: &Shared) {
    let member = &shared.member;
    let settings = &shared.settings.naming;
    let ttl_milliseconds = u64::try_from(settings.session_timeout.as_millis()).unwrap_or(u64::MAX);

    loop {
        tokio::time::sleep(shared.settings.connection.keepalive_interval / ROUNDS).await;

        let publishers: Vec<Arc<Publisher>> = lock(&shared.naming.publishers.connections).values().cloned().collect();
        let view = member.view();
        let hold_milliseconds = registry::hold_milliseconds(member, settings.limits());
        let can_commit = member.status().can_commit;

        let mut reports = Vec::new();
        for publisher in publishers {
            let finding = match hold_milliseconds {
                0 => Finding::Present,
                _ => lock(&publisher.silence).round(publisher.session.last_activity()),
            };
            if finding == Finding::Quiet {
                publisher.session.detect();
            }

            let id = publisher.id;
            let is_silent = finding == Finding::Silent;
            let is_news = is_silent == registry::is_prompt(&view, Clients::Sessions, id.lease(), hold_milliseconds);
            if is_news && can_commit && registry::has_session(&view, id) {
                let report = SetPresence { session: id.0, ttl_milliseconds, is_silent };
                reports.push(registry::submit(member, StreamId::NONE, settings.limits(), report));
            }
        }
        drop(view);

        for report in reports {
            // The next round repeats a report that failed.
            let _ = report.await;
        }
    }
}

async fn find_superseded(shared: Arc<Shared>) {
    let member = shared.member.clone();
    for (session, service) in scan(move || registry::all_superseded(&member.view())).await.unwrap_or_default() {
        superseded(&shared, session, service);
    }
}

/// Confirms a superseded publication, if its session belongs to an open connection of this member.
pub(super) fn superseded(shared: &Arc<Shared>, session: SessionId, service: ServiceName) {
    let Some(publisher) = lock(&shared.naming.publishers.leases).get(&session).cloned() else { return };
    let mut services = lock(&publisher.superseded);
    if services.is_none() {
        tokio::spawn(confirm(Arc::clone(shared), Arc::clone(&publisher)));
    }
    services.get_or_insert_default().insert(service);
}

/// Asks the client first: after a failure of the network, it has moved although its old connection looks open.
async fn confirm(shared: Arc<Shared>, publisher: Arc<Publisher>) {
    let session = &publisher.session;
    let limits = shared.settings.naming.limits();
    loop {
        let services = {
            let mut waiting = lock(&publisher.superseded);
            let Some(services) = waiting.take().filter(|services| !services.is_empty()) else { return };
            *waiting = Some(BTreeSet::new());
            services
        };
        if session.deliver(Push::new("ClientDetectionRequest", MODULE, &NoFields {})).await.is_none() {
            return;
        }
        for service in services {
            let confirm = Confirm { service, session: publisher.id.0 };
            while !session.is_closed()
                && registry::submit(&session.member, StreamId::NONE, limits, confirm.clone()).await.is_err()
            {
                tokio::time::sleep(RETRY_PAUSE).await;
            }
        }
    }
}

/// Ends the lease of a connection, unless the member sent the client away.
pub(super) fn closed(shared: &Arc<Shared>, session: &Session) {
    let Some(publisher) = shared.naming.publishers.remove(session.id) else { return };
    if !is_stopping(&shared.shutdown) && !session.was_reset() {
        tokio::spawn(end_lease(Arc::clone(shared), publisher));
    }
}

/// Repeats the request during an election. After `nacos.session_timeout` the lease is left to expire.
async fn end_lease(shared: Arc<Shared>, publisher: Arc<Publisher>) {
    let _no_publication = publisher.publishing.write().await;
    crate::bridge::let_client_move(&shared, publisher.id).await;
    let session = &publisher.session;
    let settings = &shared.settings.naming;
    let started = Instant::now();
    let cause = format!("connection {} closed: {}", session.name, session.close_cause().unwrap_or("the client left"));
    let is_silent = matches!(session.close_cause(), Some(SILENT | UNACKNOWLEDGED));
    while started.elapsed() < settings.session_timeout && !is_stopping(&shared.shutdown) {
        let end = EndSession { session: publisher.id.0, cause: cause.clone(), is_silent };
        if registry::submit(&session.member, StreamId::NONE, settings.limits(), end).await.is_ok() {
            return;
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}
