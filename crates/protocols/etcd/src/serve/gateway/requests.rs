//! The bodies of the gateway's requests: read within the memory of their connection, and within `etcd.receive_timeout`.

use std::sync::Arc;

use axum::body::{Body, Bytes};
use axum::http::{HeaderMap, header};
use grpc::budget::{Resident, SMALL_BYTES};
use prost_reflect::MessageDescriptor;
use tokio::sync::mpsc::Sender;
use tokio::time::{Instant, timeout_at};
use tokio_stream::StreamExt as _;
use tonic::Status;

use super::json::{self, Splitter};
use crate::error::naming_limit;
use crate::serve::call::{self, Client, JSON_FACTOR};
use crate::serve::metering::overdue;

/// Copies of the largest request that a stream holds: its text, and its message on the way to the service and there.
const STREAM_COPIES: usize = 4;

/// The length that a request announces.
pub(super) fn content_length(headers: &HeaderMap) -> Option<usize> {
    headers.get(header::CONTENT_LENGTH)?.to_str().ok()?.parse().ok()
}

/// Reads a body of at most `max_bytes`, once there is memory for it and for its message.
pub(super) async fn read_body(body: Body, length: Option<usize>, max_bytes: usize) -> Result<Vec<u8>, Status> {
    let client = call::client()?;
    let timeout = client.options.receive_timeout;
    let mut chunks = body.into_data_stream();
    let mut whole = Vec::new();
    let mut deadline = Instant::now() + timeout;
    let mut chunk = Bytes::new();
    let mut is_reserved = false;

    loop {
        if !is_reserved && length.unwrap_or(whole.len() + chunk.len()) > SMALL_BYTES {
            let most = length.unwrap_or(max_bytes).min(max_bytes);
            call::hold_request(client.account.reserve(most * JSON_FACTOR).await);
            is_reserved = true;
            // The wait was not the client's fault.
            deadline = Instant::now() + timeout;
        }

        if whole.len() + chunk.len() > max_bytes {
            return Err(too_large(&client, max_bytes));
        }
        whole.extend_from_slice(&chunk);

        chunk = match timeout_at(deadline, chunks.next()).await.map_err(|_| overdue(&client))? {
            Some(chunk) => chunk.map_err(|error| Status::invalid_argument(error.to_string()))?,
            None => return Ok(whole),
        };
    }
}

/// Passes requests on as they come. A malformed one ends the asking; what was asked before is still answered.
///
/// # Errors
/// A request exceeds a limit, which ends the answer as well.
pub(super) async fn read_requests(
    client: Arc<Client>,
    input: MessageDescriptor,
    (body, max_bytes): (Body, usize),
    messages: &Sender<Bytes>,
) -> Result<(), Status> {
    let mut chunks = body.into_data_stream();
    let mut splitter = Splitter::new(max_bytes);
    let mut resident = Resident::new(&client.account);
    let timeout = client.options.receive_timeout;
    let mut deadline = None;

    loop {
        let chunk = match deadline {
            Some(deadline) => timeout_at(deadline, chunks.next()).await.map_err(|_| overdue(&client))?,
            None => chunks.next().await,
        };
        let Some(Ok(chunk)) = chunk else { return Ok(()) };

        resident.try_grow(((splitter.unread_bytes() + chunk.len()) * STREAM_COPIES).saturating_sub(SMALL_BYTES))?;
        let Ok(texts) = splitter.push(&chunk) else {
            return if splitter.is_overfull() { Err(too_large(&client, max_bytes)) } else { Ok(()) };
        };

        for text in texts {
            let Ok(message) = json::read(&input, &text) else { return Ok(()) };
            if messages.send(message).await.is_err() {
                return Ok(());
            }
            deadline = None;
        }

        deadline = splitter.is_within_value().then(|| deadline.unwrap_or_else(|| Instant::now() + timeout));
    }
}

/// The refusal of a request with more text than the largest one needs.
fn too_large(client: &Client, text: usize) -> Status {
    client.handle.note_limit("etcd.max_request_bytes");
    let limit = client.options.listener.max_request_bytes;
    let status = Status::invalid_argument(format!(
        "etcdserver: request is too large: etcd.max_request_bytes = {limit} allows {text} bytes of JSON; send less, or raise it"
    ));
    naming_limit(status, "etcd.max_request_bytes", limit as u64)
}
