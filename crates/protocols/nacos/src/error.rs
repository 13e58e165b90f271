//! Errors of all operations, with their codes in gRPC and HTTP.

use axum::http::StatusCode;
use node::{Failure, Reason};

pub(crate) const CLIENT_MEMORY: &str = "limits.client_memory_bytes";

/// Why a request is refused. The text is the message that the client gets.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Error {
    /// A required parameter is absent. Holds its name.
    #[error("required parameter '{0}' is missing")]
    Missing(&'static str),
    /// A parameter has a value that is not allowed.
    #[error("{0}")]
    Invalid(String),
    /// The body cannot be parsed.
    #[error("{0}")]
    Unparsable(String),
    /// The request exceeds a limit on its size.
    #[error("{0}")]
    TooLarge(String),
    /// A limit on the number of things is reached.
    #[error("{0}")]
    OverLimit(String),
    /// The client is not logged in, or lacks a permission.
    #[error("{0}")]
    Denied(String),
    /// Clients and scripts compare this text.
    #[error("config data not exist")]
    NoConfig,
    /// Something without a code of its own does not exist.
    #[error("{0}")]
    NotFound(String),
    /// A compare-and-set fails, or something without a code of its own exists already.
    #[error("{0}")]
    Conflict(String),
    #[error("{0}")]
    NoInstance(String),
    #[error("{0}")]
    NoService(String),
    #[error("{0}")]
    ServiceExists(String),
    #[error("{0}")]
    ServiceNotEmpty(String),
    #[error("{0}")]
    NoNamespace(String),
    /// The member cannot serve at present. The client may repeat the request.
    #[error("{0}")]
    Unavailable(String),
    /// The connection has no set-up. The client connects again.
    #[error("{0}")]
    Unregistered(String),
    /// The type of a gRPC request is unknown.
    #[error("{0}")]
    NoHandler(String),
    /// A row or a reply of the leader cannot be decoded.
    #[error("{0}")]
    Internal(String),
    /// A limit with this configuration key causes the inner error. The status counts such refusals.
    #[error("{1}")]
    ByLimit(&'static str, Box<Error>),
    /// The ensemble does not decide the request.
    #[error(transparent)]
    Failed(#[from] Failure),
}

/// The cause of a refusal whose code the caller chooses.
#[derive(Clone, Debug, Default, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub(crate) struct Cause {
    pub(crate) text: String,
    /// The configuration key, if the cause is a limit.
    pub(crate) limit: Option<&'static str>,
}

impl Cause {
    pub(crate) fn limit(key: &'static str, text: String) -> Cause {
        Cause { text, limit: Some(key) }
    }
}

impl From<String> for Cause {
    fn from(text: String) -> Cause {
        Cause { text, limit: None }
    }
}

impl From<Reason> for Error {
    fn from(reason: Reason) -> Error {
        Error::Failed(Failure::NotApplied(reason))
    }
}

impl From<prost::DecodeError> for Error {
    fn from(error: prost::DecodeError) -> Error {
        Error::Internal(format!("cannot decode stored data: {error}"))
    }
}

impl Error {
    pub(crate) fn by_limit(self, key: &'static str) -> Error {
        Error::ByLimit(key, Box::new(self))
    }

    /// The key of the limit that causes this error.
    pub(crate) fn limit(&self) -> Option<&'static str> {
        match self {
            Error::ByLimit(key, _) => Some(key),
            // The member counts its own limits. Only this one is checked outside it.
            Error::Failed(Failure::NotApplied(Reason::Overloaded { limit: CLIENT_MEMORY, .. })) => Some(CLIENT_MEMORY),
            _ => None,
        }
    }

    /// Reports the limit to the status, if one causes this error.
    pub(crate) fn note_limit(&self, member: &node::Handle) {
        if let Some(key) = self.limit() {
            member.note_limit(key);
        }
    }

    /// The `errorCode` of a gRPC response.
    pub(crate) fn grpc_code(&self) -> u32 {
        self.codes().0
    }

    /// The status of an HTTP response.
    pub(crate) fn http_status(&self) -> StatusCode {
        self.codes().1
    }

    /// The `code` in the body of the HTTP APIs v2 and v3.
    pub(crate) fn code(&self) -> u32 {
        self.codes().2
    }

    fn codes(&self) -> (u32, StatusCode, u32) {
        match self {
            Error::Missing(_) => (400, StatusCode::BAD_REQUEST, 10_000),
            Error::Invalid(_) => (400, StatusCode::BAD_REQUEST, 20_002),
            Error::Unparsable(_) => (502, StatusCode::BAD_REQUEST, 20_002),
            Error::TooLarge(_) => (400, StatusCode::PAYLOAD_TOO_LARGE, 5034),
            Error::OverLimit(_) => (503, StatusCode::TOO_MANY_REQUESTS, 5031),
            Error::Denied(_) => (403, StatusCode::FORBIDDEN, 10_001),
            Error::NoConfig => (300, StatusCode::NOT_FOUND, 20_004),
            Error::NotFound(_) => (404, StatusCode::NOT_FOUND, 20_004),
            Error::Conflict(_) => (500, StatusCode::CONFLICT, 20_005),
            Error::NoInstance(_) => (400, StatusCode::NOT_FOUND, 21_003),
            Error::NoService(_) => (400, StatusCode::BAD_REQUEST, 21_008),
            Error::ServiceExists(_) => (400, StatusCode::BAD_REQUEST, 21_007),
            Error::ServiceNotEmpty(_) => (400, StatusCode::BAD_REQUEST, 21_009),
            Error::NoNamespace(_) => (404, StatusCode::NOT_FOUND, 22_001),
            Error::Unregistered(_) => (301, StatusCode::BAD_REQUEST, 30_000),
            Error::NoHandler(_) => (302, StatusCode::NOT_FOUND, 30_000),
            Error::Unavailable(_) => UNAVAILABLE,
            Error::Internal(_) => INTERNAL,
            Error::ByLimit(_, error) => error.codes(),
            Error::Failed(failure) => match failure.reason() {
                Reason::TooLarge { .. } | Reason::ChangesTooMuch { .. } => (400, StatusCode::PAYLOAD_TOO_LARGE, 5034),
                Reason::OverQuota { .. } | Reason::NoSpace { .. } => (503, StatusCode::INSUFFICIENT_STORAGE, 5031),
                Reason::Overloaded { .. } => (503, StatusCode::SERVICE_UNAVAILABLE, 30_000),
                Reason::Panicked => INTERNAL,
                _ => UNAVAILABLE,
            },
        }
    }
}

/// Not 300, the code of a server that starts: in the answer to a query, clients read 300 as "deleted" and drop their copy.
const UNAVAILABLE: (u32, StatusCode, u32) = (500, StatusCode::SERVICE_UNAVAILABLE, 30_000);

const INTERNAL: (u32, StatusCode, u32) = (500, StatusCode::INTERNAL_SERVER_ERROR, 30_000);
