//! Requests to the leader. Members of different versions exchange them, so a tag is never used twice.

use bytes::Bytes;
use prost::{Message, Oneof};

/// A change of one counter.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Command {
    #[prost(string, tag = "1")]
    pub(crate) name: String,
    /// `None` for a kind that only a newer version knows.
    #[prost(oneof = "Kind", tags = "2, 3")]
    pub(crate) kind: Option<Kind>,
}

#[derive(Clone, Copy, PartialEq, Oneof)]
pub(crate) enum Kind {
    /// Adds this number.
    #[prost(sint64, tag = "2")]
    Add(i64),
    /// Attaches the counter to a lease with this TTL in milliseconds.
    #[prost(uint64, tag = "3")]
    Expire(u64),
}

impl Kind {
    /// The encoded command for a counter.
    pub(crate) fn request(self, name: &str) -> Bytes {
        Command { name: name.to_owned(), kind: Some(self) }.encode_to_vec().into()
    }
}
