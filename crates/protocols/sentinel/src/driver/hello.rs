//! The subscription to `__sentinel__:hello` on one server of a set, which shows whether Redis's Sentinels manage it.
//!
//! The member never publishes there, or those Sentinels would count it as one of them.

use std::sync::Arc;
use std::time::Duration;

use resp::Value;
use tokio::sync::mpsc::Sender;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tracing::warn;

use super::connection::{Access, Connection, LinkError, Pipeline};
use super::dialer::Slot;
use super::{Dialer, parse};
use crate::controller::{Address, Input};

const CHANNEL: &str = "__sentinel__:hello";

/// The time to connect and subscribe.
pub(super) const SUBSCRIBE_TIMEOUT: Duration = Duration::from_secs(5);
/// The silence before a `PING`, and the time for its reply. The silence of a hung server must not pass for that of the Sentinels.
const PING_AFTER: Duration = Duration::from_secs(1);
/// The pause after a subscription that worked, and after an attempt that failed.
const RESUBSCRIBE_PAUSE: Duration = Duration::from_millis(50);
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// The time after which a refused subscription is tried again.
const REFUSAL_PAUSE: Duration = Duration::from_secs(30);

/// The servers that can carry the subscription.
#[derive(Clone, Default, PartialEq, Eq)]
pub(super) struct Sources {
    /// Those that belong to the set and have answered their last request.
    pub(super) servers: Vec<Address>,
    pub(super) access: Arc<Access>,
}

/// The task that keeps the subscription of one set.
pub(super) struct Listener {
    pub(super) dialer: Dialer,
    pub(super) inputs: Sender<Input>,
    /// The reason why there is no subscription, after each server was tried. An [`Input::Listening`] follows each change.
    pub(super) error: watch::Sender<Option<String>>,
    pub(super) subscribe_timeout: Duration,
}

/// The reason why a server carries no subscription.
struct Failure {
    text: String,
    /// The server does not allow the command or the channel.
    is_forbidden: bool,
}

impl Listener {
    /// Keeps one subscription, on the next server after each failure. Ends with the sender of `sources`.
    pub(super) async fn run(self, mut sources: watch::Receiver<Sources>) {
        let mut slot = Slot::default();
        let mut next = 0;
        loop {
            let known = sources.wait_for(|sources| !sources.servers.is_empty()).await.map(|known| known.clone());
            let Ok(known) = known else { return };

            match self.subscribe_anywhere(&known, &mut next, &mut slot).await {
                Ok((server, connection)) => {
                    self.error.send_replace(None);
                    self.tell(true).await;
                    let is_outdated = |now: &Sources| !now.servers.contains(server) || now.access != known.access;
                    tokio::select! {
                        () = async { drop(sources.wait_for(is_outdated).await) } => {}
                        () = forward(connection, &known.access, &self.inputs) => {}
                    }
                    self.tell(false).await;
                    sleep(RESUBSCRIBE_PAUSE).await;
                }
                Err(Failure { text, is_forbidden }) => {
                    if self.error.send_replace(Some(text.clone())).is_none() && is_forbidden {
                        warn!(error = %text, "cannot subscribe to {CHANNEL}, so running Sentinels go unnoticed. Allow it in the ACL");
                    }
                    // A set without any failover is worse than one that cannot hear Sentinels.
                    self.tell(is_forbidden).await;
                    let pause = if is_forbidden { REFUSAL_PAUSE } else { RETRY_PAUSE };
                    drop(timeout(pause, sources.wait_for(|now| *now != known)).await);
                }
            }
        }
    }

    async fn tell(&self, is_listening: bool) {
        // It fails only if the set is gone, and then the sources end too.
        let _ = self.inputs.send(Input::Listening(is_listening)).await;
    }

    /// Tries each server, since each has its own ACL. The failure is a forbidden one only if all are.
    async fn subscribe_anywhere<'a>(
        &self,
        Sources { servers, access }: &'a Sources,
        next: &mut usize,
        slot: &mut Slot,
    ) -> Result<(&'a Address, Connection), Failure> {
        let mut failure = Failure { text: String::new(), is_forbidden: true };
        for _ in servers {
            let server = &servers[*next % servers.len()];
            *next = next.wrapping_add(1);
            let result = timeout(self.subscribe_timeout, Box::pin(self.subscribe(server, access, slot))).await;
            let (error, is_forbidden) = match result {
                Ok(Ok((connection, reply))) => match reply.as_error() {
                    None => return Ok((server, connection)),
                    Some(error) => {
                        (access.shown(error), error.starts_with("NOPERM") || error.starts_with("ERR unknown command"))
                    }
                },
                Ok(Err(error)) => (error.to_string(), false),
                Err(_) => (format!("no reply within {} ms", self.subscribe_timeout.as_millis()), false),
            };

            if failure.is_forbidden {
                failure = Failure { text: format!("{server}: {error}"), is_forbidden };
            }
        }
        Err(failure)
    }

    /// A new connection, and its reply to `SUBSCRIBE`.
    async fn subscribe(
        &self,
        server: &Address,
        access: &Access,
        slot: &mut Slot,
    ) -> Result<(Connection, Value), LinkError> {
        let mut connection = self.dialer.connect(server, slot, node::LOOKUP_TIMEOUT).await?;
        connection.log_in(access).await?;
        let mut pipeline = Pipeline::new(access);
        pipeline.push(&["SUBSCRIBE", CHANNEL]);
        connection.send(&pipeline).await?;
        let reply = connection.receive().await?;
        Ok((connection, reply))
    }
}

/// Passes on the messages, until the connection fails or the server hangs.
async fn forward(mut connection: Connection, access: &Access, inputs: &Sender<Input>) {
    let mut ping = Pipeline::new(access);
    ping.push(&["PING"]);
    let mut is_pinged = false;
    loop {
        match timeout(PING_AFTER, connection.receive()).await {
            Ok(Ok(message)) => {
                is_pinged = false;
                if let Some(hello) = payload(&message).and_then(parse::hello) {
                    let _ = inputs.send(Input::Hello(hello)).await;
                }
            }
            Err(_) if !is_pinged && connection.send(&ping).await.is_ok() => is_pinged = true,
            Ok(Err(_)) | Err(_) => return,
        }
    }
}

fn payload(message: &Value) -> Option<&str> {
    match message.as_array()? {
        [kind, _channel, text] if kind.as_str() == Some("message") => text.as_str(),
        _ => None,
    }
}
