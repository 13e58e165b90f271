//! Error codes of responses, and the errors of bodies.

/// Response codes, by the names of the real server.
pub(crate) mod code {
    pub(crate) const SUCCESS: i32 = 0;
    pub(crate) const SYSTEM_ERROR: i32 = 1;
    pub(crate) const SYSTEM_BUSY: i32 = 2;
    pub(crate) const REQUEST_CODE_NOT_SUPPORTED: i32 = 3;
    pub(crate) const NO_PERMISSION: i32 = 16;
    pub(crate) const TOPIC_NOT_EXIST: i32 = 17;
    pub(crate) const QUERY_NOT_FOUND: i32 = 22;
    pub(crate) const CONTROLLER_FENCED_MASTER_EPOCH: i32 = 2000;
    pub(crate) const CONTROLLER_FENCED_SYNC_STATE_SET_EPOCH: i32 = 2001;
    pub(crate) const CONTROLLER_INVALID_MASTER: i32 = 2002;
    pub(crate) const CONTROLLER_INVALID_REPLICAS: i32 = 2003;
    pub(crate) const CONTROLLER_MASTER_NOT_AVAILABLE: i32 = 2004;
    pub(crate) const CONTROLLER_INVALID_REQUEST: i32 = 2005;
    pub(crate) const CONTROLLER_BROKER_NOT_ALIVE: i32 = 2006;
    pub(crate) const CONTROLLER_BROKER_METADATA_NOT_EXIST: i32 = 2008;
    pub(crate) const CONTROLLER_INVALID_CLEAN_BROKER_METADATA: i32 = 2009;
    pub(crate) const CONTROLLER_BROKER_NEED_TO_BE_REGISTERED: i32 = 2010;
    pub(crate) const CONTROLLER_MASTER_STILL_EXIST: i32 = 2011;
    pub(crate) const CONTROLLER_ELECT_MASTER_FAILED: i32 = 2012;
    pub(crate) const CONTROLLER_ALTER_SYNC_STATE_SET_FAILED: i32 = 2013;
    pub(crate) const CONTROLLER_BROKER_ID_INVALID: i32 = 2014;
}

/// The fixed limits on bodies, by their names in the status.
pub(crate) mod fixed_limit {
    pub(crate) const REGISTRATION: &str = "the fixed limit on the size of a registration";
    pub(crate) const STATIC_TOPIC: &str = "the fixed limit on the size of a static topic";
    pub(crate) const LIST: &str = "the fixed limit of 16,384 elements in a list";
    pub(crate) const STRING: &str = "the fixed limit of 1 MiB for a string";
}

/// The reason why a body, or a topic in it, is refused.
#[derive(Debug, thiserror::Error)]
#[error("{text}")]
pub(crate) struct BodyError {
    pub(crate) text: String,
    /// The [`fixed_limit`] that the body exceeds.
    pub(crate) limit: Option<&'static str>,
}

impl BodyError {
    pub(crate) fn new(text: impl Into<String>) -> BodyError {
        BodyError { text: text.into(), limit: None }
    }

    pub(crate) fn over_limit(limit: &'static str, text: String) -> BodyError {
        BodyError { text, limit: Some(limit) }
    }
}
