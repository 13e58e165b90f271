//! The connections of clients and tools. Decides nothing: changes go to the leader, and reads come from the member's state.

mod commands;
mod events;
mod fields;
mod members;
mod reads;

use std::collections::BTreeSet;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex};

use frontend::security::audit::{self, Audit};
use frontend::{Incoming, Serving, serve_connections};
use node::{Failure, Handle, Operation, StreamId};
use resp::{Password, Server, ServerOptions, Value};
use tokio::sync::watch::Receiver;

use crate::command::Kind;
use crate::controller::Topology;
use crate::driver::{self, Dialer, Observations};
use crate::settings::{PROTOCOL_NAME, Settings};
use crate::tables::PROTOCOL;
use events::Feed;
use members::Peer;

/// The state that all connections, the driver and the view share.
pub(crate) struct Shared {
    pub(crate) member: Handle,
    pub(crate) settings: Settings,
    pub(crate) server: Arc<Server>,
    pub(crate) dialer: Dialer,
    pub(crate) observations: Observations,
    /// Reads that were answered from the last state, because no leader confirmed it.
    pub(crate) stale_reads: AtomicU64,
    /// The sets whose master was replaced while this member had no leader.
    pub(crate) missed_failovers: Mutex<BTreeSet<Vec<u8>>>,
    feed: Feed,
    /// The reserved set, as subscribers last heard of it.
    lock_topology: Mutex<Option<Topology>>,
}

/// Serves the connections of the ports until the member stops.
pub(crate) fn start(
    settings: Settings,
    password: Password,
    dialer: Dialer,
    incoming: Incoming,
    member: &Handle,
    shutdown: Receiver<bool>,
) -> Serving {
    let server = Server::new(ServerOptions {
        name: PROTOCOL_NAME,
        protocol: PROTOCOL,
        settings: settings.port.clone(),
        max_request_bytes: settings.listener.max_request_bytes,
        password,
        member: member.clone(),
        shutdown: shutdown.clone(),
    });

    let shared = Arc::new(Shared {
        // The requests of controllers take turns with those of connections.
        member: member.connection(PROTOCOL),
        settings,
        server,
        dialer,
        observations: Observations::default(),
        stale_reads: AtomicU64::new(0),
        missed_failovers: Mutex::default(),
        feed: Feed::new(member.mailbox()),
        lock_topology: Mutex::default(),
    });

    Serving::new(run(Arc::clone(&shared), incoming, shutdown), shared)
}

async fn run(shared: Arc<Shared>, incoming: Incoming, shutdown: Receiver<bool>) {
    let served = serve_connections(incoming, shutdown, |connection| {
        Arc::clone(&shared.server).serve(Arc::clone(&shared), connection)
    });
    let control = async {
        shared.member.clone().until_caught_up().await;
        tokio::join!(driver::run(Arc::clone(&shared)), driver::find_missed_failovers(&shared));
    };
    tokio::select! {
        () = served => {}
        _ = async { tokio::join!(shared.publish_feed(), shared.publish_members(), control) } => {}
    }
}

impl Shared {
    fn peers(&self) -> Vec<Peer> {
        members::peers(self.member.view().members.ensemble_id, &self.member.status())
    }
}

/// Has the leader decide a request about a set. A refusal is a [`Value::Error`].
pub(crate) async fn submit(member: &Handle, name: &[u8], kind: Kind) -> Result<Value, Failure> {
    let operation = Operation::new(kind.operation()).on(name);
    let audit = Audit::of(audit::Kind::Write, member).named(&operation);
    let reply = member.submit(PROTOCOL, StreamId::NONE, kind.request(name)).named(operation).await;
    audit.decided(&reply, |reply| !Value::from_bytes(&reply.bytes).is_ok_and(|value| value.is_error()));
    let reply = reply?;
    Ok(Value::from_bytes(&reply.bytes).unwrap_or_else(|error| Value::error(format!("ERR the leader's reply: {error}"))))
}
