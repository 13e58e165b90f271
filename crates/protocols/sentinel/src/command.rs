//! Requests to the leader. Members of different versions exchange them, so a tag is never used twice.
//!
//! The reply to each is a [`resp::Value`]: the answer for the client, or `OK` for a controller's change.

use bytes::Bytes;
use prost::{Message, Oneof};

use crate::controller::{Address, Change};

/// The tag of [`Kind::Change`].
pub(crate) const CHANGE_TAG: u32 = 6;
/// The tags of [`Kind::Monitor`] and [`Kind::Set`].
pub(crate) const QUOTA_TAGS: [u32; 2] = [1, 2];

/// A request about one set.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Command {
    /// `None` for a kind that only a newer version knows. It is encoded first, for [`tag`].
    #[prost(oneof = "Kind", tags = "1, 2, 3, 4, 5, 6, 7")]
    pub(crate) kind: Option<Kind>,
    /// The name of the set as the client sent it, or the pattern of [`Kind::Reset`].
    #[prost(bytes = "vec", tag = "100")]
    pub(crate) name: Vec<u8>,
}

#[derive(Clone, PartialEq, Oneof)]
pub(crate) enum Kind {
    /// `SENTINEL MONITOR`.
    #[prost(message, tag = "1")]
    Monitor(Monitor),
    /// `SENTINEL SET`.
    #[prost(message, tag = "2")]
    Set(Set),
    /// `SENTINEL REMOVE`.
    #[prost(message, tag = "3")]
    Remove(()),
    /// `SENTINEL RESET`.
    #[prost(message, tag = "4")]
    Reset(()),
    /// `SENTINEL FAILOVER`.
    #[prost(message, tag = "5")]
    Failover(()),
    /// The request of the set's controller.
    #[prost(message, tag = "6")]
    Change(Box<Change>),
    /// `SENTINEL KEEP`.
    #[prost(message, tag = "7")]
    Keep(Address),
}

/// A new set.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Monitor {
    #[prost(message, required, tag = "1")]
    pub(crate) master: Address,
    #[prost(uint64, tag = "2")]
    pub(crate) quorum: u64,
    /// `sentinel.down_after` of the member that the client asked.
    #[prost(uint64, tag = "3")]
    pub(crate) down_after_milliseconds: u64,
}

/// New options. All of them apply, or none.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Set {
    /// The words behind the name of the set: each option, then its values.
    #[prost(bytes = "bytes", repeated, tag = "1")]
    pub(crate) words: Vec<Bytes>,
}

impl Kind {
    /// The encoded command for a set.
    pub(crate) fn request(self, name: &[u8]) -> Bytes {
        Command { kind: Some(self), name: name.to_vec() }.encode_to_vec().into()
    }

    /// Its name in the list of slow requests.
    pub(crate) fn operation(&self) -> &'static str {
        match self {
            Kind::Monitor(_) => "SENTINEL MONITOR",
            Kind::Set(_) => "SENTINEL SET",
            Kind::Remove(()) => "SENTINEL REMOVE",
            Kind::Reset(()) => "SENTINEL RESET",
            Kind::Failover(()) => "SENTINEL FAILOVER",
            Kind::Keep(_) => "SENTINEL KEEP",
            Kind::Change(_) => "change of topology",
        }
    }
}

/// The tag of an encoded command's kind.
pub(crate) fn tag(mut request: &[u8]) -> Option<u32> {
    prost::encoding::decode_key(&mut request).ok().map(|(tag, _)| tag)
}
