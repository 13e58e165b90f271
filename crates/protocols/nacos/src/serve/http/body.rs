//! Reads the body of a request within the limits of size, time and memory. Knows no format.

use axum::body::{Body, HttpBody as _};
use axum::http::StatusCode;
use bytes::Bytes;
use grpc::budget::{Account, Reserved, SMALL_BYTES};
use http_body_util::BodyExt as _;
use tokio::time::timeout;

use super::response::{Refusal, SERVER_ERROR};
use crate::error::Error;
use crate::settings::Settings;

/// A body is in memory as bytes, as parameters, and as a command.
const COPIES: usize = 3;

/// The whole body, with the memory that its call may use.
pub(super) async fn read(
    body: Body,
    account: &Account,
    settings: &Settings,
) -> Result<(Bytes, Option<Reserved>), Refusal> {
    if body.is_end_stream() {
        return Ok((Bytes::new(), None));
    }
    let time_limit = settings.connection.receive_timeout;
    timeout(time_limit, collect(body, account, settings.listener.max_request_bytes)).await.unwrap_or_else(|_| {
        let message =
            format!("the request's body is incomplete after nacos.receive_timeout = {time_limit:?}: send it again");
        Err(Refusal::new(StatusCode::REQUEST_TIMEOUT, SERVER_ERROR, message))
    })
}

async fn collect(mut body: Body, account: &Account, limit: usize) -> Result<(Bytes, Option<Reserved>), Refusal> {
    let too_large = |bytes: usize| {
        let message =
            format!("the request has {bytes} bytes or more, and nacos.max_request_bytes is {limit}: raise it");
        Refusal::from(Error::TooLarge(message))
    };
    let declared = body.size_hint().exact().map(|bytes| usize::try_from(bytes).unwrap_or(usize::MAX));
    let expected = declared.unwrap_or(limit);
    if expected > limit {
        return Err(too_large(expected));
    }
    let (mut bytes, mut reserved) = (Vec::new(), None);
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|error| Refusal::invalid(format!("cannot read the request's body: {error}")))?;
        let Ok(data) = frame.into_data() else { continue };
        let length = bytes.len() + data.len();
        if length > limit {
            return Err(too_large(length));
        }
        if length > SMALL_BYTES && reserved.is_none() {
            reserved = Some(account.reserve(expected * COPIES).await);
            bytes.reserve_exact(declared.unwrap_or(0).saturating_sub(bytes.len()));
        }
        bytes.extend_from_slice(&data);
    }
    // A long poll stays open. It keeps only its own bytes, and not the one reservation that may exceed a share.
    let held = reserved.map(|_reserved| account.charge(bytes.len() * COPIES));
    Ok((bytes.into(), held))
}
