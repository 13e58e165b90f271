//! Nacos's gRPC protocol: unary calls, and one stream for each connection with its set-up and its pushes. Checks no name and no right.

mod config;
pub(super) mod connection;
pub(super) mod dispatch;
mod locks;
mod naming;
mod push;
mod reader;
mod session;
pub(super) mod transit;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use serde::de::DeserializeOwned;

pub(crate) use self::push::Push;
pub(super) use self::reader::incomplete;
pub(crate) use self::session::{Session, Sessions};
pub(super) use self::transit::Transit;
use super::{Caller, Shared};
use crate::error::Error;

/// The progress of a connection's set-up. A connection has one stream in its life.
#[derive(Clone)]
pub(super) enum Stage {
    NoStream,
    /// The stream is open, and its first message is awaited.
    Opening,
    Open(Arc<Session>),
    Closed,
}

/// A unary call on a connection that is set up.
pub(crate) struct Call<'a> {
    pub(crate) shared: &'a Arc<Shared>,
    pub(crate) caller: Caller,
    pub(crate) session: &'a Arc<Session>,
    pub(crate) type_name: &'static str,
    pub(crate) headers: BTreeMap<String, String>,
    /// JSON.
    pub(crate) body: Bytes,
}

impl Call<'_> {
    /// Parses the body.
    pub(crate) fn parse<T: DeserializeOwned>(&self) -> Result<T, Error> {
        serde_json::from_slice(&self.body).map_err(|error| {
            // The error may quote a value of any length.
            Error::Unparsable(format!("cannot parse {}: {:.200}", self.type_name, error.to_string()))
        })
    }

    /// The value of a header in any case of its name, unless it is empty.
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        let found = self.headers.iter().find(|(other, _)| other.eq_ignore_ascii_case(name));
        found.map(|(_, value)| value.as_str()).filter(|value| !value.is_empty())
    }

    /// The refusal of a type that has no handler.
    pub(crate) fn unknown(&self) -> Error {
        unknown(self.type_name)
    }
}

fn unknown(type_name: &str) -> Error {
    Error::NoHandler(format!("RequestHandler Not Found: Conclave does not serve {type_name:.64}"))
}
