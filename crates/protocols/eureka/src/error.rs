//! Errors of all requests, with their status in HTTP.

use axum::body::Body;
use axum::http::header::{CONTENT_TYPE, WWW_AUTHENTICATE, X_CONTENT_TYPE_OPTIONS};
use axum::http::{HeaderValue, Response, StatusCode};
use grpc::BodyError;
use node::{Failure, Reason};

use crate::wire;

/// Why a request is refused. The text is the body of the answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Error {
    /// The body or a parameter has a value that is not allowed.
    #[error("{0}")]
    Invalid(String),
    #[error(
        "user or password is missing or wrong: write them into the client's URL, as in http://USER:PASSWORD@HOST:8761/eureka"
    )]
    Unauthorized,
    #[error("{0}")]
    NotFound(String),
    #[error("this path does not take the method {0}")]
    WrongMethod(String),
    /// The body does not arrive in time.
    #[error("{0}")]
    Incomplete(String),
    /// The request exceeds a limit on its size.
    #[error("{0}")]
    TooLarge(String),
    #[error("the body has an unknown Content-Type: send application/json or application/xml")]
    UnsupportedType,
    /// A limit on the number of things is reached.
    #[error("{0}")]
    OverLimit(String),
    /// The member cannot serve at present. The client tries its next URL.
    #[error("{0}")]
    Unavailable(String),
    #[error("the batch comes from this cluster: a name in eureka.peers leads to a member")]
    Loop,
    #[error("{0}")]
    Internal(String),
    /// A limit with this configuration key causes the inner error. The status counts such refusals.
    #[error("{1}")]
    ByLimit(&'static str, Box<Error>),
    /// The ensemble does not decide the request.
    #[error(transparent)]
    Failed(#[from] Failure),
}

impl From<wire::Error> for Error {
    fn from(error: wire::Error) -> Error {
        let invalid = Error::Invalid(error.to_string());
        match error {
            wire::Error::TooDeep(_) => invalid.by_limit("eureka.body_depth"),
            wire::Error::TooManyEntries(_) => invalid.by_limit("eureka.metadata_entries"),
            _ => invalid,
        }
    }
}

impl From<BodyError> for Error {
    fn from(error: BodyError) -> Error {
        match error {
            BodyError::TooLarge(message) => Error::TooLarge(message),
            BodyError::Incomplete(message) => Error::Incomplete(message),
            BodyError::Broken(message) => Error::Invalid(message),
        }
    }
}

impl Error {
    pub(crate) fn by_limit(self, key: &'static str) -> Error {
        Error::ByLimit(key, Box::new(self))
    }

    /// The answer in plain text. It may quote the request, so browsers must not guess another type.
    pub(crate) fn into_response(self) -> Response<Body> {
        let mut response = Response::new(Body::from(self.to_string()));
        *response.status_mut() = self.status();
        let headers = response.headers_mut();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
        headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
        if matches!(self, Error::Unauthorized) {
            headers.insert(WWW_AUTHENTICATE, HeaderValue::from_static("Basic realm=\"Eureka\", charset=\"UTF-8\""));
        }
        response
    }

    /// Whether another member or a later attempt may succeed.
    pub(crate) fn is_unavailable(&self) -> bool {
        self.status() == StatusCode::SERVICE_UNAVAILABLE
    }

    pub(crate) fn status(&self) -> StatusCode {
        match self {
            Error::Invalid(_) => StatusCode::BAD_REQUEST,
            Error::Unauthorized => StatusCode::UNAUTHORIZED,
            Error::NotFound(_) => StatusCode::NOT_FOUND,
            Error::WrongMethod(_) => StatusCode::METHOD_NOT_ALLOWED,
            Error::Incomplete(_) => StatusCode::REQUEST_TIMEOUT,
            Error::TooLarge(_) => StatusCode::PAYLOAD_TOO_LARGE,
            Error::UnsupportedType => StatusCode::UNSUPPORTED_MEDIA_TYPE,
            Error::OverLimit(_) => StatusCode::TOO_MANY_REQUESTS,
            Error::Unavailable(_) => StatusCode::SERVICE_UNAVAILABLE,
            Error::Loop => StatusCode::LOOP_DETECTED,
            Error::Internal(_) => StatusCode::INTERNAL_SERVER_ERROR,
            Error::ByLimit(_, error) => error.status(),
            Error::Failed(failure) => match failure.reason() {
                Reason::TooLarge { .. } | Reason::ChangesTooMuch { .. } => StatusCode::PAYLOAD_TOO_LARGE,
                Reason::OverQuota { .. } | Reason::NoSpace { .. } => StatusCode::INSUFFICIENT_STORAGE,
                Reason::Panicked => StatusCode::INTERNAL_SERVER_ERROR,
                _ => StatusCode::SERVICE_UNAVAILABLE,
            },
        }
    }
}
