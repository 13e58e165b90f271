//! Answers: a code, a remark, fields and a body. The leader decides them, and connections send them. Knows no bytes of frames.

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message;
use serde::Serialize;

use crate::json::{self, TooLarge};

/// The codes of answers, by the names of the real server.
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

/// What a request is answered with.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Answer {
    #[prost(int32, tag = "1")]
    pub(crate) code: i32,
    #[prost(string, optional, tag = "2")]
    pub(crate) remark: Option<String>,
    #[prost(btree_map = "string, string", tag = "3")]
    pub(crate) fields: BTreeMap<String, String>,
    #[prost(bytes = "bytes", tag = "4")]
    pub(crate) body: Bytes,
}

impl Answer {
    /// Success with this body.
    pub(crate) fn body(body: &impl Serialize) -> Answer {
        Answer::default().with_body(body)
    }

    /// The same for a body that grows with the state. It allocates at most `limit` bytes.
    pub(crate) fn body_within(body: &impl Serialize, limit: usize) -> Result<Answer, TooLarge> {
        Ok(Answer { body: json::write_within(body, limit)?, ..Answer::default() })
    }

    /// A refusal.
    pub(crate) fn refused(code: i32, remark: impl Into<String>) -> Answer {
        Answer { code, remark: Some(remark.into()), ..Answer::default() }
    }

    /// The same with a field.
    #[expect(clippy::needless_pass_by_value, reason = "numbers and texts are given as they are")]
    pub(crate) fn with(mut self, name: &str, value: impl ToString) -> Answer {
        self.fields.insert(name.to_owned(), value.to_string());
        self
    }

    /// The same with another body.
    pub(crate) fn with_body(mut self, body: &impl Serialize) -> Answer {
        self.body = json::write(body);
        self
    }
}
