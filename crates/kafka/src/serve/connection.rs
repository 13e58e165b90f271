//! One connection: requests in, answers out, in the order of the requests.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::{Buf as _, Bytes};
use server::{Connection, told_to_stop};
use tokio::io::{AsyncWriteExt as _, ReadHalf, WriteHalf, split};
use tokio::sync::watch::Receiver;
use tokio_stream::StreamExt as _;
use tokio_util::codec::{FramedRead, LengthDelimitedCodec};
use tracing::{debug, warn};

use super::epoch::found;
use super::front::Front;
use super::login::{self, log_in};
use super::quorum::api_versions;
use super::requests::{Caller, answer};
use crate::wire::{Frame, FrameError, answer_too_new};

/// Requests, each behind its length.
pub(super) type Input = FramedRead<ReadHalf<Connection>, LengthDelimitedCodec>;
pub(super) type Output = WriteHalf<Connection>;

/// The key that limits requests.
const LIMIT: &str = "kafka.request_bytes";

/// Serves a client until it leaves, sends bytes that are no request, or the member stops.
pub(super) async fn serve(front: Arc<Front>, connection: Connection, shutdown: Receiver<bool>) {
    let client = connection.client;
    if !server::has_state_for(client, &front.member, &shutdown).await {
        return;
    }
    if let Err(error) = serve_until_closed(&front, connection, shutdown).await {
        debug!(%client, %error, "connection lost");
    }
}

async fn serve_until_closed(front: &Arc<Front>, connection: Connection, shutdown: Receiver<bool>) -> io::Result<()> {
    let client = connection.client;
    let Some(mut caller) = Caller::new(front, &connection) else { return Ok(()) };
    let (input, mut output) = split(connection);
    let mut input = FramedRead::new(input, LengthDelimitedCodec::new());
    if let Some(users) = &front.access.users {
        // The first broker may be one of the first users, which come with the log.
        if !front.access.first_users.is_empty() && front.quorum().is_none() {
            found(front).await;
        }
        input.decoder_mut().set_max_frame_length(login::REQUEST_BYTES);
        let user = tokio::select! {
            user = log_in(front, users, &mut input, &mut output, client) => user?,
            () = told_to_stop(shutdown.clone()) => None,
        };
        let Some(user) = user else { return Ok(()) };
        caller.principal = format!("User:{user}");
    }
    input.decoder_mut().set_max_frame_length(front.settings.request_bytes);
    let mut next = None;
    loop {
        if next.is_none() {
            next = tokio::select! {
                request = receive(LIMIT, &mut input, client) => request?,
                () = told_to_stop(shutdown.clone()) => None,
            };
        }
        let Some(bytes) = next.take() else { return Ok(()) };
        let answer = match understand(front, bytes, client) {
            Some(Ok(frame)) => {
                let answered = answer(front, &mut caller, &frame);
                tokio::pin!(answered);
                // The next request is read meanwhile, to notice at once when a broker closes its connection.
                let body = loop {
                    tokio::select! {
                        body = &mut answered => break body,
                        request = receive(LIMIT, &mut input, client), if next.is_none() => match request? {
                            Some(request) => next = Some(request),
                            None => return Ok(()),
                        },
                    }
                };
                match body {
                    Some(body) => frame.answer(&body),
                    None => return Ok(()),
                }
            }
            Some(Err(answer)) => answer,
            None => return Ok(()),
        };
        send(&mut output, answer).await?;
    }
}

/// The next request. `None`: there is none any more. `limit` names the limit on its size.
pub(super) async fn receive(limit: &str, input: &mut Input, client: SocketAddr) -> io::Result<Option<Bytes>> {
    match input.next().await {
        None => Ok(None),
        Some(Ok(bytes)) => Ok(Some(bytes.freeze())),
        Some(Err(error)) if error.kind() == io::ErrorKind::InvalidData => {
            let length = input.read_buffer().first_chunk().map_or(0, |length| u32::from_be_bytes(*length));
            let most = input.decoder().max_frame_length();
            let hint = if length >> 16 == 0x1603 { ". The client uses TLS, and the port does not" } else { "" };
            warn!(%client, "connection closed: request of {length} bytes, {limit} = {most}{hint}");
            Ok(None)
        }
        Some(Err(error)) => Err(error),
    }
}

/// The request in these bytes, or the answer for a client that is too new. `None`: they are none, and the connection closes.
pub(super) fn understand(front: &Front, bytes: Bytes, client: SocketAddr) -> Option<Result<Frame, Bytes>> {
    match Frame::read(bytes) {
        Ok(frame) => Some(Ok(frame)),
        Err(FrameError::TooNew { correlation_id }) => answer_too_new(correlation_id, api_versions(front)).map(Err),
        Err(error) => {
            warn!(%client, "connection closed: {error}");
            None
        }
    }
}

/// Sends an answer behind its length.
pub(super) async fn send(output: &mut Output, answer: Bytes) -> io::Result<()> {
    let length = u32::try_from(answer.len()).map_err(io::Error::other)?.to_be_bytes();
    output.write_all_buf(&mut (&length[..]).chain(answer)).await?;
    output.flush().await
}
