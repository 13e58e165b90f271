//! The subscription to `__sentinel__:hello` on one server of a set, which shows whether Redis's Sentinels manage it.
//!
//! The member never publishes there, or those Sentinels would count it as one of them.

use std::sync::Arc;
use std::time::Duration;

use resp::Value;
use tokio::sync::mpsc::Sender;
use tokio::sync::watch::Receiver;
use tokio::time::{sleep, timeout};
use tracing::warn;

use super::connection::{Access, Connection, LinkError, Pipeline};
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
const REFUSAL_PAUSE: Duration = Duration::from_secs(60);

/// The servers that can carry the subscription.
#[derive(Clone, Default, PartialEq, Eq)]
pub(super) struct Sources {
    /// Those that belong to the set and have answered their last request.
    pub(super) servers: Vec<Address>,
    pub(super) access: Arc<Access>,
}

/// Keeps one subscription, on the next server after each failure. Ends with the sender of `sources`.
pub(super) async fn listen(
    dialer: Dialer,
    mut sources: Receiver<Sources>,
    inputs: Sender<Input>,
    subscribe_timeout: Duration,
) {
    let mut has_warned = false;
    for attempt in 0_usize.. {
        let known = sources.wait_for(|sources| !sources.servers.is_empty()).await.map(|known| known.clone());
        let Ok(Sources { servers, access }) = known else { return };
        let server = &servers[attempt % servers.len()];
        let Ok(Ok(subscribed)) = timeout(subscribe_timeout, Box::pin(subscribe(&dialer, server, &access))).await else {
            sleep(RETRY_PAUSE).await;
            continue;
        };
        if subscribed.is_none() && !std::mem::replace(&mut has_warned, true) {
            warn!(%server, "the Redis server refuses SUBSCRIBE {CHANNEL}, so running Sentinels go unnoticed. Allow it in the ACL");
        }
        // Sends fail only if the set is gone, and then `sources` ends too.
        let _ = inputs.send(Input::Listening(true)).await;
        let is_outdated = |now: &Sources| !now.servers.contains(server) || now.access != access;
        let outdated = async { drop(sources.wait_for(is_outdated).await) };
        tokio::select! {
            () = outdated => {}
            () = forward(subscribed, &access, &inputs) => {}
        }
        let _ = inputs.send(Input::Listening(false)).await;
        sleep(RESUBSCRIBE_PAUSE).await;
    }
}

/// `None`: the server does not allow the command or the channel.
async fn subscribe(dialer: &Dialer, server: &Address, access: &Access) -> Result<Option<Connection>, LinkError> {
    let mut connection = dialer.connect(server).await?;
    connection.log_in(access).await?;
    let mut pipeline = Pipeline::new(access);
    pipeline.push(&["SUBSCRIBE", CHANNEL]);
    connection.send(&pipeline).await?;
    match connection.receive().await?.as_error() {
        None => Ok(Some(connection)),
        Some(error) if error.starts_with("NOPERM") || error.starts_with("ERR unknown command") => Ok(None),
        Some(_) => Err(LinkError::Failed("SUBSCRIBE fails".to_owned())),
    }
}

/// Passes on the messages, until the connection fails or the server hangs.
async fn forward(connection: Option<Connection>, access: &Access, inputs: &Sender<Input>) {
    let Some(mut connection) = connection else { return sleep(REFUSAL_PAUSE).await };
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
