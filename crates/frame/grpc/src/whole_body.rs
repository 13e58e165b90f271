//! Reads the whole body of an HTTP request within the limits of size, time and memory.

use std::future::poll_fn;
use std::pin::Pin;
use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use http_body::Body as _;
use tokio::time::timeout;

use crate::budget::{Account, Reserved, SMALL_BYTES};

/// The limits of one body.
#[derive(Clone, Copy, Debug)]
pub struct BodyLimits {
    /// The protocol's section of the configuration. Errors name the next two fields as its keys.
    pub section: &'static str,
    /// The largest body.
    pub max_request_bytes: usize,
    /// Time for the whole body.
    pub receive_timeout: Duration,
    /// How many times the body's size its request takes in memory.
    pub copies: usize,
}

/// Why a body is not read. Each holds the message for the client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BodyError {
    /// It exceeds [`BodyLimits::max_request_bytes`].
    TooLarge(String),
    /// It exceeds [`BodyLimits::receive_timeout`].
    Incomplete(String),
    /// The connection ends, or the chunks are invalid.
    Broken(String),
}

/// The whole body, with the memory that its request may use.
///
/// # Errors
/// The body is broken or exceeds a limit. A declared length above the limit is refused before any byte is read.
pub async fn read_body(
    body: Body,
    account: &Account,
    limits: BodyLimits,
) -> Result<(Bytes, Option<Reserved>), BodyError> {
    if body.is_end_stream() {
        return Ok((Bytes::new(), None));
    }
    let BodyLimits { section, receive_timeout, .. } = limits;
    timeout(receive_timeout, collect(body, account, limits)).await.unwrap_or_else(|_| {
        account.note_limit(&format!("{section}.receive_timeout"));
        Err(BodyError::Incomplete(format!(
            "the request's body is incomplete after {section}.receive_timeout = {receive_timeout:?}: send it again"
        )))
    })
}

async fn collect(
    mut body: Body,
    account: &Account,
    limits: BodyLimits,
) -> Result<(Bytes, Option<Reserved>), BodyError> {
    let BodyLimits { section, max_request_bytes: limit, copies, .. } = limits;
    let too_large = |bytes: usize| {
        account.note_limit(&format!("{section}.max_request_bytes"));
        BodyError::TooLarge(format!(
            "the request has {bytes} bytes or more, and {section}.max_request_bytes is {limit}: raise it"
        ))
    };

    let declared = body.size_hint().exact().map(|bytes| usize::try_from(bytes).unwrap_or(usize::MAX));
    let expected = declared.unwrap_or(limit);
    if expected > limit {
        return Err(too_large(expected));
    }

    let mut bytes = Vec::new();
    let mut reserved = None;
    while let Some(frame) = poll_fn(|context| Pin::new(&mut body).poll_frame(context)).await {
        let frame = frame.map_err(|error| BodyError::Broken(format!("cannot read the request's body: {error}")))?;
        let Ok(data) = frame.into_data() else { continue };
        let length = bytes.len() + data.len();
        if length > limit {
            return Err(too_large(length));
        }

        if length > SMALL_BYTES && reserved.is_none() {
            reserved = Some(account.reserve(expected * copies).await);
            bytes.reserve_exact(declared.unwrap_or(0).saturating_sub(bytes.len()));
        }
        bytes.extend_from_slice(&data);
    }

    // A long poll stays open. It keeps only its own bytes, and not the one reservation that may exceed a share.
    let held = reserved.map(|_reserved| account.charge(bytes.len() * copies));
    Ok((bytes.into(), held))
}
