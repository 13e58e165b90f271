//! Requests to the leader, and its replies. Members of different versions exchange them, so a tag is never used twice.
//!
//! A request carries the limits of the member that asks, so that every leader decides it the same way.

use bytes::Bytes;
use node::Operation;
use prost::{Enumeration, Message, Oneof};

use crate::prepare::accounts::AccountCommand;
use crate::prepare::locks::LockCommand;
use crate::prepare::moving::Move;
use crate::tables::configs::{Author, Config, ConfigKey};
use crate::tables::namespaces::Description;

/// A request. A leader that does not know its kind gives an empty reply.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Command {
    /// `None` for a kind that only a newer version knows.
    #[prost(oneof = "Kind", tags = "1, 2, 3, 4, 5, 6, 7, 8")]
    pub(crate) kind: Option<Kind>,
}

/// Accounts and locks have replies of their own. All other kinds get an [`Outcome`].
#[derive(Clone, PartialEq, Oneof)]
pub(crate) enum Kind {
    #[prost(message, tag = "1")]
    Publish(Publish),
    #[prost(message, tag = "2")]
    Remove(Remove),
    #[prost(message, tag = "3")]
    CreateNamespace(PutNamespace),
    #[prost(message, tag = "4")]
    UpdateNamespace(PutNamespace),
    /// Deletes the namespace with this ID.
    #[prost(string, tag = "5")]
    RemoveNamespace(String),
    #[prost(message, tag = "6")]
    Account(AccountCommand),
    #[prost(message, tag = "7")]
    Lock(LockCommand),
    #[prost(message, tag = "8")]
    Move(Box<Move>),
}

impl Kind {
    /// Its name and subject for the list of slow requests.
    pub(crate) fn operation(&self) -> Operation {
        let of_config = |name, key: Option<&Vec<u8>>| match key.and_then(|key| ConfigKey::decode(key)) {
            Some(key) => Operation::new(name).on(key.subject()),
            None => Operation::new(name),
        };
        match self {
            Kind::Publish(publish) => of_config("PublishConfig", publish.writes.first().map(|write| &write.key)),
            Kind::Remove(remove) => of_config("RemoveConfig", remove.keys.first()),
            Kind::CreateNamespace(put) => Operation::new("CreateNamespace").on(&put.id),
            Kind::UpdateNamespace(put) => Operation::new("UpdateNamespace").on(&put.id),
            Kind::RemoveNamespace(id) => Operation::new("RemoveNamespace").on(id),
            Kind::Account(_) => Operation::new("ChangeAccount"),
            Kind::Lock(lock) => Operation::new("Lock").on(&lock.key),
            Kind::Move(request) => request.operation(),
        }
    }

    /// The encoded command.
    pub(crate) fn request(self) -> Bytes {
        Command { kind: Some(self) }.encode_to_vec().into()
    }
}

/// Writes variants of configurations in one transaction.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Publish {
    #[prost(message, repeated, tag = "1")]
    pub(crate) writes: Vec<Write>,
    #[prost(enumeration = "Policy", tag = "2")]
    pub(crate) policy: i32,
    #[prost(message, required, tag = "3")]
    pub(crate) retention: Retention,
    /// The most beta and tagged variants of one configuration.
    #[prost(uint64, tag = "4")]
    pub(crate) max_variants: u64,
}

/// One variant to write.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Write {
    /// An encoded `ConfigKey`.
    #[prost(bytes = "vec", tag = "1")]
    pub(crate) key: Vec<u8>,
    /// The leader sets its ID, its times and its creator.
    #[prost(message, required, tag = "2")]
    pub(crate) config: Config,
    /// The MD5 that the variant must have if it exists. Empty for any.
    #[prost(string, tag = "3")]
    pub(crate) cas_md5: String,
    /// The variant must exist.
    #[prost(bool, tag = "4")]
    pub(crate) must_exist: bool,
    /// An empty application or empty labels replace the old ones.
    #[prost(bool, tag = "5")]
    pub(crate) clears_details: bool,
    /// The times of a copy stay, unless they are 0.
    #[prost(bool, tag = "6")]
    pub(crate) keeps_times: bool,
}

/// The treatment of a variant that exists already.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration)]
#[repr(i32)]
pub(crate) enum Policy {
    Overwrite = 0,
    /// Leaves it as it is, and writes the others.
    Skip = 1,
    /// Writes nothing at all.
    Abort = 2,
}

/// The limits of the history.
#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct Retention {
    #[prost(uint64, tag = "1")]
    pub(crate) milliseconds: u64,
    /// The most versions of one configuration.
    #[prost(uint64, tag = "2")]
    pub(crate) versions: u64,
    /// The most bytes of all versions, as the quota counts them.
    #[prost(uint64, tag = "3")]
    pub(crate) bytes: u64,
}

/// Deletes one variant of each of these configurations, if it exists.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Remove {
    /// Encoded `ConfigKey`s.
    #[prost(bytes = "vec", repeated, tag = "1")]
    pub(crate) keys: Vec<Vec<u8>>,
    /// A `Variant::name`.
    #[prost(string, tag = "2")]
    pub(crate) variant: String,
    #[prost(message, required, tag = "3")]
    pub(crate) author: Author,
    #[prost(message, required, tag = "4")]
    pub(crate) retention: Retention,
    /// Each variant must exist and have this MD5, or none is deleted.
    #[prost(string, optional, tag = "5")]
    pub(crate) cas_md5: Option<String>,
}

/// Creates or updates a namespace.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct PutNamespace {
    /// If it is empty, the leader chooses the ID of a new namespace.
    #[prost(string, tag = "1")]
    pub(crate) id: String,
    #[prost(message, required, tag = "2")]
    pub(crate) description: Description,
    #[prost(uint64, tag = "3")]
    pub(crate) max_namespaces: u64,
}

/// The reply to a request about configurations or namespaces.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Outcome {
    #[prost(enumeration = "Verdict", tag = "1")]
    pub(crate) verdict: i32,
    /// The places in [`Publish::writes`] of the variants that existed already, in order. Empty for [`Policy::Overwrite`].
    #[prost(uint64, repeated, tag = "2")]
    pub(crate) existing: Vec<u64>,
}

/// Only `Done` has written anything.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration)]
#[repr(i32)]
pub(crate) enum Verdict {
    /// The leader does not know the request.
    Unknown = 0,
    Done = 1,
    /// The variant's MD5 is not [`Write::cas_md5`] or [`Remove::cas_md5`].
    Changed = 2,
    Exists = 3,
    Absent = 4,
    /// There would be more variants or namespaces than the request allows.
    TooMany = 5,
    /// The variant does not fit into a row.
    TooLarge = 6,
}

impl From<Verdict> for Outcome {
    fn from(verdict: Verdict) -> Outcome {
        Outcome { verdict: verdict.into(), existing: Vec::new() }
    }
}
