//! Error codes of responses. Knows no request.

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
