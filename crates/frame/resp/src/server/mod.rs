//! The server of one port: its connections, their subscriptions and its counters. A [`Service`] answers all commands about data.

mod command_list;
mod connection;
mod handshake;
mod info;
mod input;
mod output;
mod pipeline;
mod service;
mod subscribe;
mod subscriptions;

use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use frontend::{Closed, Connection, ConnectionId, wait_until_caught_up};
use node::{Handle, ProtocolId};
use tokio::sync::watch::Receiver;

pub use self::command_list::is_connection_command;
pub use self::info::{REDIS_VERSION, select_sections};
pub use self::pipeline::{Place, Stage};
pub use self::service::{Answer, Client, CommandInfo, Departure, Mode, Service};
use self::subscriptions::Subscriptions;
use crate::{Password, PortSettings, ProtocolError, Version};

/// The parts of a [`Server`].
pub struct ServerOptions {
    /// The protocol's name in configuration keys.
    pub name: &'static str,
    /// The protocol that the memory of connections counts for.
    pub protocol: ProtocolId,
    /// Limits and timeouts.
    pub settings: PortSettings,
    /// The size of the largest command.
    pub max_request_bytes: usize,
    /// The credentials that clients must send.
    pub password: Password,
    /// The member.
    pub member: Handle,
    /// Becomes true when the member stops.
    pub shutdown: Receiver<bool>,
}

/// An open connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientInfo {
    /// Its identity, which `CLIENT ID` shows.
    pub id: ConnectionId,
    /// The client's address.
    pub address: SocketAddr,
    /// The name of `CLIENT SETNAME`, or nothing.
    pub name: String,
    /// The library and its version from `CLIENT SETINFO`, with a space between them, or nothing.
    pub library: String,
    /// The version that it speaks.
    pub version: Version,
    /// Its selected database.
    pub database: u8,
    /// The number of its subscribed channels.
    pub channels: usize,
    /// The number of its subscribed patterns.
    pub patterns: usize,
}

/// The counters of a server, since its start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Commands that were read.
    pub commands: u64,
    /// Replies that were errors.
    pub errors: u64,
    /// Connections that were closed for invalid or oversized input.
    pub protocol_errors: u64,
    /// Wrong credentials.
    pub failed_logins: u64,
    /// Messages for subscribers, counted once for each.
    pub messages: u64,
    /// Subscribers that were closed because their messages had no room.
    pub slow_subscribers: u64,
}

#[derive(Default)]
struct Counters {
    commands: AtomicU64,
    errors: AtomicU64,
    protocol_errors: AtomicU64,
    failed_logins: AtomicU64,
    messages: AtomicU64,
    slow_subscribers: AtomicU64,
}

/// Why a connection ends.
#[derive(Debug, thiserror::Error)]
enum End {
    #[error(transparent)]
    Lost(#[from] io::Error),
    /// The client gets this error.
    #[error(transparent)]
    Invalid(#[from] ProtocolError),
    /// `QUIT`, or an unknown outcome. Replies that wait still leave.
    #[error("the last command is answered")]
    Finished,
    #[error("the member stops")]
    Stopping,
    #[error("{0}")]
    Limit(String),
}

impl From<Closed> for End {
    fn from(closed: Closed) -> End {
        match closed {
            Closed::Lost(error) => End::Lost(error),
            Closed::Limit(cause) => End::Limit(cause),
        }
    }
}

/// The state that all connections of a port share.
pub struct Server {
    pub(crate) options: ServerOptions,
    started: Instant,
    counters: Counters,
    subscriptions: Mutex<Subscriptions>,
}

impl Server {
    /// A server without connections.
    #[must_use]
    pub fn new(options: ServerOptions) -> Arc<Server> {
        let (counters, subscriptions) = Default::default();
        Arc::new(Server { options, started: Instant::now(), counters, subscriptions })
    }

    /// Serves a connection to its end. It waits until a member that starts has caught up.
    pub async fn serve<S: Service>(self: Arc<Self>, service: Arc<S>, connection: Connection) {
        if wait_until_caught_up(connection.client, &self.options.member, &self.options.shutdown).await {
            connection::serve(&self, &*service, connection).await;
        }
    }

    /// Queues a message for this member's subscribers, and returns their number. It never waits for a client.
    /// A connection sends its queued messages before its next reply.
    pub fn publish(&self, channel: &[u8], message: &[u8]) -> usize {
        let share = || self.options.member.memory().share(self.options.protocol);
        let receivers = lock(&self.subscriptions).publish(channel, message, share);
        self.counters.messages.fetch_add(receivers as u64, Ordering::Relaxed);
        receivers
    }

    /// The number of this member's subscriptions that a message on this channel reaches.
    #[must_use]
    pub fn subscribers(&self, channel: &[u8]) -> usize {
        lock(&self.subscriptions).receivers(channel).count()
    }

    /// Closes each connection with a subscription, because messages were lost. Its client then connects and asks again.
    pub fn close_subscribers(&self) {
        lock(&self.subscriptions).close_all();
    }

    /// The credentials that clients must send.
    #[must_use]
    pub fn password(&self) -> &Password {
        &self.options.password
    }

    /// The open connections, the oldest first.
    #[must_use]
    pub fn clients(&self) -> Vec<ClientInfo> {
        self.options.member.open_connections(self.options.protocol, 0).filter_map(|meter| meter.details()).collect()
    }

    /// The number of open connections.
    #[must_use]
    pub fn client_count(&self) -> usize {
        self.options.member.connection_count(self.options.protocol)
    }

    /// Its counters.
    #[must_use]
    pub fn counts(&self) -> Counts {
        let counters = &self.counters;
        let read = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        Counts {
            commands: read(&counters.commands),
            errors: read(&counters.errors),
            protocol_errors: read(&counters.protocol_errors),
            failed_logins: read(&counters.failed_logins),
            messages: read(&counters.messages),
            slow_subscribers: read(&counters.slow_subscribers),
        }
    }
}

fn count(counter: &AtomicU64) {
    counter.fetch_add(1, Ordering::Relaxed);
}

/// A panic ends only its own connection, so others go on using the lock.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
