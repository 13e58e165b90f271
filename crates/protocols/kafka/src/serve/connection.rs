//! One connection: requests in, answers out, in the order of the requests.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use frontend::{Connection, wait_for_shutdown};
use kafka_protocol::messages::ApiKey;
use node::Meter;
use tokio::sync::watch::Receiver;
use tracing::{debug, warn};

use super::epoch::bootstrap_log;
use super::login::log_in;
use super::quorum::api_versions;
use super::requests::{ClientInfo, answer, read_frame};
use super::shared::Shared;
use super::transport::{Limit, Received, Transport};
use crate::settings::Settings;
use crate::wire::{Frame, FrameError, answer_too_new};

/// Serves a client until it leaves, sends bytes that are no request, or the member stops.
pub(super) async fn serve(shared: Arc<Shared>, connection: Connection, shutdown: Receiver<bool>) {
    let client = connection.client;
    if !frontend::wait_until_caught_up(client, &shared.member, &shutdown).await {
        return;
    }
    if let Err(error) = serve_until_closed(&shared, connection, shutdown).await {
        debug!(%client, %error, "connection lost");
    }
}

async fn serve_until_closed(shared: &Arc<Shared>, connection: Connection, shutdown: Receiver<bool>) -> io::Result<()> {
    let client = connection.client;
    let meter = Arc::clone(&connection.meter);
    let Some(mut caller) = ClientInfo::new(shared, &connection) else { return Ok(()) };
    let mut transport = Transport::new(connection, caller.member.share().clone(), shared.settings.receive_timeout);

    if let Some(users) = &shared.auth.users {
        // The first broker may be one of the first users, which come with the log.
        if !shared.auth.first_users.is_empty() && shared.quorum().is_none() {
            bootstrap_log(shared).await;
        }
        let user = tokio::select! {
            user = log_in(shared, users, &mut transport, &meter) => user?,
            () = wait_for_shutdown(shutdown.clone()) => None,
        };
        let Some(user) = user else {
            meter.count_refusal();
            return Ok(());
        };
        caller.principal = format!("User:{user}");
    }
    meter.note_user(&caller.principal);

    let member = caller.member.clone();
    while member.may_serve_next_request() {
        let received = tokio::select! {
            received = transport.receive(|key| limit(&shared.settings, key)) => received?,
            () = wait_for_shutdown(shutdown.clone()) => None,
        };
        let Some(Received { key, bytes, mut held }) = received else { return Ok(()) };
        meter.count_requests(1);

        let answered = {
            let answered = async {
                held.acquire_permit(&shared.pools, key, bytes.len()).await;
                match parse_request(shared, &meter, bytes, client).await? {
                    Ok(frame) => {
                        answer(shared, &mut caller, &frame, &mut held).await.map(|body| (frame.answer(&[]), body))
                    }
                    Err(answer) => Some((answer, Bytes::new())),
                }
            };
            tokio::pin!(answered);
            if matches!(key, Some(ApiKey::Fetch | ApiKey::BrokerHeartbeat)) {
                // Fast fencing must notice at once when a broker closes its connection.
                tokio::select! {
                    biased;
                    answered = &mut answered => answered,
                    is_closed = transport.is_closed() => if is_closed? { None } else { answered.await },
                }
            } else {
                // The leader may hold the request also if the client leaves, so its memory stays charged.
                transport.connection().watch_during(answered, &member).await
            }
        };

        let Some((header, body)) = answered else { return Ok(()) };
        held.keep_answer(header.len() + body.len());
        transport.send(bytes::Buf::chain(header, body)).await?;
    }
    Ok(())
}

fn limit(settings: &Settings, key: Option<ApiKey>) -> Limit {
    if key == Some(ApiKey::AlterPartition) && settings.alter_partition_bytes > settings.listener.max_request_bytes {
        return ("kafka.alter_partition_bytes", settings.alter_partition_bytes);
    }
    ("kafka.max_request_bytes", settings.listener.max_request_bytes)
}

/// The request in these bytes, or the answer for a client that is too new. `None`: they are none, and the connection closes.
pub(super) async fn parse_request(
    shared: &Shared,
    meter: &Meter,
    bytes: Bytes,
    client: SocketAddr,
) -> Option<Result<Frame, Bytes>> {
    match read_frame(bytes).await {
        Ok(frame) => Some(Ok(frame)),
        Err(FrameError::TooNew { correlation_id }) => answer_too_new(correlation_id, api_versions(shared, 0)).map(Err),
        Err(error) => {
            if let Some(limit) = error.limit() {
                meter.note_limit(limit);
            }
            warn!(%client, "connection closed: {error}");
            None
        }
    }
}
