//! The commands that a protocol adds to a server, as a trait. Knows none of them.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use frontend::ConnectionId;
use node::{Charge, Handle};
use tokio::sync::Notify;

use super::{Place, Stage};
use crate::{Request, Value, Version};

/// The kind of server that `HELLO` and `INFO` show.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// A Sentinel.
    Sentinel,
    /// A master without replicas.
    Standalone,
}

impl Mode {
    pub(super) fn word(self) -> &'static str {
        match self {
            Mode::Sentinel => "sentinel",
            Mode::Standalone => "standalone",
        }
    }
}

/// The result of a command.
#[derive(Debug)]
pub enum Answer {
    /// The client gets this value.
    Reply(Value),
    /// The same, with the memory that was reserved for it. The connection keeps that until the reply is sent.
    Reserved(Value, Charge),
    /// The error for a request that was not applied, and that has ended its stream.
    Refused(Value),
    /// The outcome is unknown, and RESP has no error for that. Earlier replies leave, and then the connection closes.
    Close,
}

impl Answer {
    /// The memory of a reply that has no charge of its own.
    pub(super) fn held_bytes(&self) -> usize {
        match self {
            Answer::Reply(reply) | Answer::Refused(reply) => reply.held_bytes(),
            Answer::Reserved(..) | Answer::Close => 0,
        }
    }
}

impl From<Value> for Answer {
    fn from(value: Value) -> Answer {
        Answer::Reply(value)
    }
}

/// A line of the reply to `COMMAND`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CommandInfo {
    /// The name in lower case.
    pub name: &'static str,
    /// The number of words, the name included. A negative number is a minimum.
    pub arity: i32,
}

impl CommandInfo {
    /// Whether the command may have this number of words.
    #[must_use]
    pub fn takes(&self, words: usize) -> bool {
        let stated = self.arity.unsigned_abs() as usize;
        if self.arity < 0 { words >= stated } else { words == stated }
    }
}

/// The connection that sent a command.
pub struct Client {
    /// Its identity.
    pub id: ConnectionId,
    /// The client's address.
    pub address: SocketAddr,
    /// Has the connection's share of the memory, its counters, and its turns at the leader.
    pub member: Handle,
    /// The version that it speaks.
    pub version: Version,
    /// Whether it has a subscription.
    pub is_subscribed: bool,
    /// Tells a command that [blocks](Service::blocks) that the client has left.
    pub departure: Departure,
}

/// The end of a connection during a command that blocks.
#[derive(Default)]
pub struct Departure {
    has_happened: AtomicBool,
    happened: Notify,
}

impl Departure {
    /// Whether the client has left. It gets no reply then.
    #[must_use]
    pub fn has_happened(&self) -> bool {
        self.has_happened.load(Ordering::Relaxed)
    }

    /// Resolves once the client has left.
    pub async fn wait(&self) {
        if !self.has_happened() {
            self.happened.notified().await;
        }
    }

    pub(super) fn announce(&self) {
        self.has_happened.store(true, Ordering::Relaxed);
        self.happened.notify_one();
    }
}

/// The commands of one port. The server itself answers the handshake, `PING`, `ECHO`, `COMMAND` and subscriptions.
pub trait Service: Send + Sync + 'static {
    /// The state of one connection. `RESET` replaces it by the default.
    type Session: Default + Send;

    /// The kind of server.
    const MODE: Mode;

    /// Whether `PUBSUB` goes to [`Service::execute`]. Otherwise it shows the subscriptions of this member.
    const ANSWERS_PUBSUB: bool = false;

    /// The error for `PING` and for new subscriptions, while this member cannot serve.
    fn outage(&self) -> Option<Value> {
        None
    }

    /// Publishes the messages that this member knows already, so that a new subscription gets none of them.
    fn publish_earlier(&self) -> impl Future<Output = ()> + Send {
        async {}
    }

    /// Its commands, for `COMMAND`.
    fn commands(&self) -> Vec<CommandInfo>;

    /// The reply to `COMMAND GETKEYS` for one of its commands. `None`: the command takes no key.
    fn keys(_name: &str, _words: &[Bytes]) -> Option<Value> {
        None
    }

    /// The most commands of one connection that have [begun](Service::begin) and wait.
    fn pipelined_max(&self) -> usize {
        1
    }

    /// Begins a command of an authenticated client, without waiting for earlier replies.
    ///
    /// # Errors
    /// The command cannot begin at this place. It is offered again after each reply, and goes to [`Service::execute`] after the last.
    fn begin(
        &self,
        _client: &Client,
        _session: &mut Self::Session,
        request: Request,
        _place: Place,
    ) -> Result<Stage<'_>, Request> {
        Err(request)
    }

    /// Answers a command that did not begin, an unknown one too. No other command of the connection is under way.
    fn execute(
        &self,
        client: &Client,
        session: &mut Self::Session,
        request: Request,
    ) -> impl Future<Output = Answer> + Send;

    /// Whether the command with this name may wait without end. It must then end after [`Client::departure`] and at the shutdown.
    fn blocks(_name: &str) -> bool {
        false
    }

    /// The selected database, for `CLIENT LIST`.
    fn database(_session: &Self::Session) -> u8 {
        0
    }

    /// Whether a transaction is open. All commands but `QUIT` and `RESET` then go to the service.
    fn is_queueing(_session: &Self::Session) -> bool {
        false
    }
}
