//! Responses and refusals in the forms of the HTTP APIs v1, v2 and v3.

use axum::body::Body;
use axum::http::header::{CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS};
use axum::http::{HeaderValue, StatusCode};
use bytes::Bytes;
use serde::Serialize;
use time::OffsetDateTime;
use time::macros::format_description;

use super::{Call, Version};
use crate::error::Error;
use crate::serve::now_milliseconds;

pub(crate) const PARAMETER_MISSING: i32 = 10_000;
const PARAMETER_INVALID: i32 = 20_002;
pub(crate) const SERVER_ERROR: i32 = 30_000;

pub(super) const TEXT: &str = "text/plain;charset=UTF-8";
pub(super) const JSON: &str = "application/json";
pub(super) const JSON_UTF8: &str = "application/json;charset=UTF-8";

/// The `message` that the APIs v2 and v3 send with a code.
const TITLES: [(i32, &str); 25] = [
    (5031, "cluster capacity reach quota"),
    (5034, "config content size is over limit"),
    (PARAMETER_MISSING, "parameter missing"),
    (10_001, "access denied"),
    (10_002, "data access error"),
    (PARAMETER_INVALID, "parameter validate error"),
    (20_004, "resource not found"),
    (20_005, "resource conflict"),
    (20_008, "invalid dataId"),
    (21_000, "service name error"),
    (21_001, "weight error"),
    (21_002, "instance metadata error"),
    (21_003, "instance not found"),
    (21_004, "instance error"),
    (21_005, "service metadata error"),
    (21_006, "selector error"),
    (21_007, "service already exist"),
    (21_008, "service not exist"),
    (21_009, "service delete failure"),
    (21_011, "health check still running"),
    (22_000, "illegal namespace"),
    (22_001, "namespace not exist"),
    (22_002, "namespace already exist"),
    (23_000, "illegal state"),
    (40_001, "API function disabled."),
];

/// A response whose body is in memory.
pub(crate) type Response = axum::http::Response<Body>;

/// The result of a route.
pub(crate) type Reply = Result<Response, Refusal>;

/// A page of a list.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Page<T> {
    pub(crate) total_count: usize,
    pub(crate) page_number: usize,
    pub(crate) pages_available: usize,
    pub(crate) page_items: Vec<T>,
}

/// A refused request. API v1 sends the message as plain text, and the later APIs send it in JSON with the code.
#[derive(Debug)]
pub(crate) struct Refusal {
    pub(crate) status: StatusCode,
    pub(crate) code: i32,
    pub(crate) message: String,
    /// The message of the APIs v2 and v3, if it differs.
    pub(super) detail: Option<String>,
    /// The configuration key, if a limit causes the refusal.
    pub(super) limit: Option<&'static str>,
}

impl Refusal {
    pub(crate) fn new(status: StatusCode, code: i32, message: impl Into<String>) -> Refusal {
        Refusal { status, code, message: message.into(), detail: None, limit: None }
    }

    /// A parameter has a value that is not allowed.
    pub(crate) fn invalid(message: impl Into<String>) -> Refusal {
        Refusal::new(StatusCode::BAD_REQUEST, PARAMETER_INVALID, message)
    }

    pub(super) fn into_response(self, version: Version) -> Response {
        let response = if version == Version::V1 {
            text(self.message)
        } else {
            let title = TITLES.iter().find(|(code, _)| *code == self.code).map_or("server error", |(_, title)| *title);
            envelope(self.code, Some(title), &self.detail.unwrap_or(self.message))
        };
        with_status(self.status, response)
    }
}

impl From<Error> for Refusal {
    fn from(error: Error) -> Refusal {
        if let Error::Missing(name) = &error {
            return Refusal::missing(name);
        }
        let code = i32::try_from(error.code()).unwrap_or(SERVER_ERROR);
        Refusal { limit: error.limit(), ..Refusal::new(error.http_status(), code, error.to_string()) }
    }
}

/// Status 200 with these bytes. Browsers may not guess another type, because the bytes may come from a user.
pub(super) fn bytes(content_type: &'static str, body: impl Into<Bytes>) -> Response {
    let body: Bytes = body.into();
    let mut response = Response::new(Body::from(body));
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response.headers_mut().insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    response
}

/// Status 200 with plain text.
pub(crate) fn text(body: impl Into<String>) -> Response {
    let body: String = body.into();
    bytes(TEXT, body)
}

/// Status 200 with bare JSON.
pub(crate) fn json(body: &(impl Serialize + ?Sized)) -> Response {
    match serde_json::to_vec(body) {
        Ok(body) => bytes(JSON, body),
        Err(error) => with_status(StatusCode::INTERNAL_SERVER_ERROR, text(format!("cannot encode JSON: {error}"))),
    }
}

/// Status 200 with `{code, message, data}`.
pub(crate) fn envelope<T: Serialize + ?Sized>(code: i32, message: Option<&str>, data: &T) -> Response {
    #[derive(Serialize)]
    struct Envelope<'a, T: ?Sized> {
        code: i32,
        message: Option<&'a str>,
        data: &'a T,
    }
    json(&Envelope { code, message, data })
}

/// The success of the APIs v2 and v3.
pub(crate) fn success(data: &(impl Serialize + ?Sized)) -> Response {
    envelope(0, Some("success"), data)
}

/// The success of those calls of API v1 that wrap their data.
pub(crate) fn rest(message: Option<&str>, data: &(impl Serialize + ?Sized)) -> Response {
    envelope(200, message, data)
}

/// The same response with another status.
pub(crate) fn with_status(status: StatusCode, mut response: Response) -> Response {
    *response.status_mut() = status;
    response
}

/// The 404 of Spring. Clients try an older path for the login after it.
pub(crate) fn unknown_path(call: &Call) -> Response {
    spring_error(
        StatusCode::NOT_FOUND,
        &format!("{}{}", call.shared.settings.http.context_path(), call.path),
        "No message available",
    )
}

/// A refusal in the JSON of Spring.
pub(super) fn spring_error(status: StatusCode, path: &str, message: &str) -> Response {
    #[derive(Serialize)]
    struct Refused<'a> {
        timestamp: String,
        status: u16,
        error: &'static str,
        message: &'a str,
        path: &'a str,
    }
    let error = status.canonical_reason().unwrap_or_default();
    let body = Refused { timestamp: timestamp(now_milliseconds()), status: status.as_u16(), error, message, path };
    with_status(status, json(&body))
}

/// A time as Spring writes it in JSON.
pub(super) fn timestamp(milliseconds: u64) -> String {
    let format = format_description!("[year]-[month]-[day]T[hour]:[minute]:[second].[subsecond digits:3]+00:00");
    let time = OffsetDateTime::from_unix_timestamp_nanos(i128::from(milliseconds) * 1_000_000);
    time.ok().and_then(|time| time.format(format).ok()).unwrap_or_default()
}

/// The start of a client's text, for a message. It is long enough for the name of any configuration.
pub(super) fn excerpt(text: &str) -> &str {
    &text[..text.floor_char_boundary(400)]
}
