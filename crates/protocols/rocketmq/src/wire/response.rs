//! Responses: a code, a remark, fields and a body. The leader decides them, and connections send them.

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message;
use serde::Serialize;

use crate::wire::json::{self, TooLarge};

/// What a request is answered with.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Response {
    #[prost(int32, tag = "1")]
    pub(crate) code: i32,
    #[prost(string, optional, tag = "2")]
    pub(crate) remark: Option<String>,
    #[prost(btree_map = "string, string", tag = "3")]
    pub(crate) fields: BTreeMap<String, String>,
    #[prost(bytes = "bytes", tag = "4")]
    pub(crate) body: Bytes,
}

impl Response {
    /// Success with this body.
    pub(crate) fn body(body: &impl Serialize) -> Response {
        Response::default().with_body(body)
    }

    /// The same for a body that grows with the state. It allocates at most `limit` bytes.
    pub(crate) fn body_within(body: &impl Serialize, limit: usize) -> Result<Response, TooLarge> {
        Ok(Response { body: json::write_within(body, limit)?, ..Response::default() })
    }

    /// A refusal.
    pub(crate) fn refused(code: i32, remark: impl Into<String>) -> Response {
        Response { code, remark: Some(remark.into()), ..Response::default() }
    }

    /// The same with a field.
    #[expect(clippy::needless_pass_by_value, reason = "numbers and texts are given as they are")]
    pub(crate) fn with(mut self, name: &str, value: impl ToString) -> Response {
        self.fields.insert(name.to_owned(), value.to_string());
        self
    }

    /// The same with another body.
    pub(crate) fn with_body(mut self, body: &impl Serialize) -> Response {
        self.body = json::write(body);
        self
    }
}
