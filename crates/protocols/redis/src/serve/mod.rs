//! The connections of clients. Decides nothing: changes go to the leader, and reads pass a barrier.

mod blocking;
mod census;
mod commands;
mod keys;
mod messages;
mod presence;
mod requests;
mod transaction;
mod waiters;

use std::sync::{Arc, Mutex};

use frontend::{Incoming, Serving, serve_connections};
use node::Handle;
use resp::{Password, Server, ServerOptions};
use tokio::sync::Semaphore;
use tokio::sync::watch::Receiver;

use self::messages::Messages;
use self::presence::Presence;
use self::waiters::Waiters;
use crate::settings::Settings;
use crate::tables::PROTOCOL;
use crate::unsupported::Uses;

/// The protocol's name in configuration keys.
pub(crate) const NAME: &str = "redis";

/// The state that all connections and the view share.
pub(crate) struct Shared {
    pub(crate) member: Handle,
    pub(crate) settings: Settings,
    pub(crate) server: Arc<Server>,
    pub(crate) waiters: Waiters,
    pub(crate) unsupported: Uses,
    messages: Messages,
    /// The counts of subscribers that pipelines have under way.
    counts: Semaphore,
    presence: Mutex<Presence>,
    shutdown: Receiver<bool>,
}

/// Serves the connections of the ports until the member stops.
pub(crate) fn start(
    settings: Settings,
    password: Password,
    incoming: Incoming,
    member: &Handle,
    shutdown: Receiver<bool>,
) -> Serving {
    let server = Server::new(ServerOptions {
        name: NAME,
        protocol: PROTOCOL,
        settings: settings.port.clone(),
        max_request_bytes: settings.request_bytes(),
        password,
        member: member.clone(),
        shutdown: shutdown.clone(),
    });

    let messages = Messages::new(member, Arc::clone(&server));
    let member = member.connection(PROTOCOL);
    let presence = Mutex::default();
    let waiters = Waiters::new(settings.limits.max_waiters);
    let shared = Arc::new(Shared {
        member,
        settings,
        server,
        waiters,
        unsupported: Uses::default(),
        messages,
        counts: Semaphore::new(census::PIPELINED_MAX),
        presence,
        shutdown: shutdown.clone(),
    });

    let census = Arc::clone(&shared).answer_census();
    let view = Arc::clone(&shared);
    let work = async move {
        let serve = |connection| Arc::clone(&shared.server).serve(Arc::clone(&shared), connection);
        tokio::select! {
            () = serve_connections(incoming, shutdown, serve) => {}
            () = shared.messages.follow() => {}
            () = shared.watch_presence() => {}
            () = census => {}
        }
    };
    Serving::new(work, view)
}
