//! Reads the body of a request within Nacos's limits.

use axum::body::Body;
use axum::http::StatusCode;
use bytes::Bytes;
use grpc::budget::{Account, Reserved};
use grpc::{BodyError, BodyLimits, read_body};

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
    let limits = BodyLimits {
        section: "nacos",
        max_request_bytes: settings.listener.max_request_bytes,
        receive_timeout: settings.connection.receive_timeout,
        copies: COPIES,
    };
    read_body(body, account, limits).await.map_err(|error| match error {
        BodyError::TooLarge(message) => Refusal::from(Error::TooLarge(message)),
        BodyError::Incomplete(message) => Refusal::new(StatusCode::REQUEST_TIMEOUT, SERVER_ERROR, message),
        BodyError::Broken(message) => Refusal::invalid(message),
    })
}
