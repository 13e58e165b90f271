//! Leases of gRPC connections, which hold their ephemeral instances. Knows no subscriber.
//!
//! A lease ends at once when its client closes. It runs out by itself when its member stops, so the client has time to register at
//! another member.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use frontend::{ConnectionId, is_stopping};
use node::{LogThrottle, StreamId};
use registry::{EndSession, Instance, Publish, ServiceName, SessionId};
use tokio::sync::RwLock;

use super::{Naming, authorize, describe, lock, names, submit};
use crate::auth::Action;
use crate::error::Error;
use crate::serve::grpc::Session;
use crate::serve::{Caller, Shared};

/// How often a lease is renewed within `nacos.session_timeout`.
const RENEWALS: u32 = 10;

/// The pause before the end of a lease is submitted again.
const END_PAUSE: Duration = Duration::from_millis(500);

/// A client registers its instances again only on a new connection.
const EXPIRED: &str = "the lease of its instances expired while the member could not reach the leader";

/// The connections that have registered an ephemeral instance.
#[derive(Default)]
pub(super) struct Publishers {
    connections: Mutex<BTreeMap<ConnectionId, Arc<Publisher>>>,
    replacements: LogThrottle,
}

struct Publisher {
    session: Arc<Session>,
    id: SessionId,
    /// Whether this member's state has held the lease.
    is_granted: AtomicBool,
    /// Each publication holds it for reading. The end of the lease waits for them, because a later one would grant it anew.
    publishing: RwLock<()>,
}

impl Publishers {
    fn get_or_add(&self, session: &Arc<Session>) -> Result<Arc<Publisher>, Error> {
        let mut connections = lock(&self.connections);
        if session.is_closed() {
            return Err(connection_closed());
        }
        let publisher = connections.entry(session.id).or_insert_with(|| {
            let (session, id) = (Arc::clone(session), SessionId::new(node::random()));
            Arc::new(Publisher { session, id, is_granted: AtomicBool::new(false), publishing: RwLock::new(()) })
        });
        Ok(Arc::clone(publisher))
    }
}

impl Naming {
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
    let (settings, publishers) = (&shared.settings.naming, &shared.naming.publishers);
    instances.iter_mut().try_for_each(|instance| names::check_instance(instance, settings.metadata_bytes))?;
    let count = instances.len();
    if count == 0 && !lock(&publishers.connections).contains_key(&session.id) {
        return Ok(());
    }
    let publisher = publishers.get_or_add(session)?;
    let _publishing = publisher.publishing.read().await;
    if session.is_closed() {
        return Err(connection_closed());
    }
    // A publication would grant an expired lease anew, and hide that the other instances of the client are gone.
    if publisher.is_granted.load(Ordering::Acquire) && caller.member.renew(publisher.id.lease()).await?.is_none() {
        session.close(EXPIRED);
        return Err(connection_closed());
    }
    let ttl_milliseconds = u64::try_from(settings.session_timeout.as_millis()).unwrap_or(u64::MAX);
    let client = describe(caller);
    let publish = Publish { service: service.clone(), session: publisher.id.0, ttl_milliseconds, instances, client };
    let done = submit(shared, caller, service, publish).await?;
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

/// Keeps the leases of open connections alive, which writes no log entry. Closes a connection that has lost its lease.
pub(super) async fn renew_leases(shared: &Shared) {
    loop {
        tokio::time::sleep(shared.settings.naming.session_timeout / RENEWALS).await;
        // The flags are read before the view, so that the view is not older than a grant.
        let publishers: Vec<(bool, Arc<Publisher>)> = lock(&shared.naming.publishers.connections)
            .values()
            .map(|publisher| (publisher.is_granted.load(Ordering::Acquire), Arc::clone(publisher)))
            .collect();
        let view = shared.member.view();
        for (is_granted, publisher) in publishers {
            if registry::has_session(&view, publisher.id) {
                shared.member.touch(publisher.id.lease());
            } else if is_granted {
                publisher.session.close(EXPIRED);
            }
        }
    }
}

/// Ends the lease of a connection, unless the member sent the client away.
pub(super) fn closed(shared: &Arc<Shared>, session: &Session) {
    let Some(publisher) = lock(&shared.naming.publishers.connections).remove(&session.id) else { return };
    if !is_stopping(&shared.shutdown) && !session.was_reset() {
        tokio::spawn(end_lease(Arc::clone(shared), publisher));
    }
}

/// Repeats the request during an election. After `nacos.session_timeout` the lease is left to expire.
async fn end_lease(shared: Arc<Shared>, publisher: Arc<Publisher>) {
    let _no_publication = publisher.publishing.write().await;
    let (session, settings, started) = (&publisher.session, &shared.settings.naming, Instant::now());
    let cause = format!("connection {} closed: {}", session.name, session.close_cause().unwrap_or("the client left"));
    while started.elapsed() < settings.session_timeout && !is_stopping(&shared.shutdown) {
        let end = EndSession { session: publisher.id.0, cause: cause.clone() };
        if registry::submit(&session.member, StreamId::NONE, settings.limits(), end).await.is_ok() {
            return;
        }
        tokio::time::sleep(END_PAUSE).await;
    }
}
