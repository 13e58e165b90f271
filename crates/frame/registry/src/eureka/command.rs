//! Requests of Eureka's front end to the leader. Members of different versions exchange them, so a tag is never used twice.

use prost::{Enumeration, Message};

use super::model::{Registration, Scope, Status};
use crate::model::Metadata;

/// The name of one instance.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Target {
    /// The namespace and the group.
    #[prost(message, required, tag = "1")]
    pub scope: Scope,
    /// The application, in any case.
    #[prost(string, tag = "2")]
    pub application: String,
    /// The identity within the application.
    #[prost(string, tag = "3")]
    pub id: String,
}

/// The sender of a registration. A *peer* is a Eureka server with which the cluster replicates.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration)]
#[repr(i32)]
pub enum Source {
    /// The instance's client.
    Client = 0,
    /// A peer passes it on. It does not undo a cancellation of the last minute.
    Peer = 1,
    /// It is copied from a peer's list, which can be minutes old. It counts only if it is newer than a stored or recently removed one.
    PeerList = 2,
}

/// Registers an instance, or replaces it. With an older dirty timestamp than the stored one, it only renews the lease.
#[derive(Clone, PartialEq, Message)]
pub struct Register {
    /// The namespace and the group.
    #[prost(message, required, tag = "1")]
    pub scope: Scope,
    /// The instance.
    #[prost(message, required, tag = "2")]
    pub registration: Registration,
    /// The status that the client sent.
    #[prost(enumeration = "Status", tag = "3")]
    pub status: i32,
    /// The override that the client sent. It counts if none is stored, unless it is `UNKNOWN`.
    #[prost(enumeration = "Status", optional, tag = "4")]
    pub status_override: Option<i32>,
    /// Eureka's `lastDirtyTimestamp`. `None`: the leader's time.
    #[prost(int64, optional, tag = "5")]
    pub dirty_milliseconds: Option<i64>,
    /// The client, for `conclave why`.
    #[prost(string, tag = "6")]
    pub client: String,
    /// Whether it only replaces a registration that is no smaller, and is refused otherwise. It then passes a full quota.
    #[prost(bool, tag = "7")]
    pub only_replaces: bool,
    /// The sender. An instance from a peer is a [replica](super::Standing::is_replica), and its status wins over the stored one.
    #[prost(enumeration = "Source", tag = "8")]
    pub source: i32,
}

/// The renewal of an instance that is not [prompt](crate::is_prompt), or whose client has moved.
#[derive(Clone, PartialEq, Message)]
pub struct Renew {
    /// The instance.
    #[prost(message, required, tag = "1")]
    pub target: Target,
    /// Whether its client now renews at a peer. `None`: as before.
    #[prost(bool, optional, tag = "2")]
    pub is_replica: Option<bool>,
}

/// Removes an instance and its override. An instance of another protocol counts as unknown.
#[derive(Clone, PartialEq, Message)]
pub struct Cancel {
    /// The instance.
    #[prost(message, required, tag = "1")]
    pub target: Target,
    /// The client, for `conclave why`.
    #[prost(string, tag = "2")]
    pub client: String,
    /// Set if a peer passes it on. It then removes only a replica whose dirty timestamp is no newer than this one.
    #[prost(int64, optional, tag = "3")]
    pub replica_dirty_milliseconds: Option<i64>,
}

/// Sets or ends the override of an instance's status. An instance of another protocol is disabled by any status except `UP`.
#[derive(Clone, PartialEq, Message)]
pub struct SetStatus {
    /// The instance.
    #[prost(message, required, tag = "1")]
    pub target: Target,
    /// The new status.
    #[prost(enumeration = "Status", tag = "2")]
    pub status: i32,
    /// Whether the override ends. Nothing changes then if there is none.
    #[prost(bool, tag = "3")]
    pub ends_override: bool,
    /// Eureka's `lastDirtyTimestamp`. It is stored if it is newer.
    #[prost(int64, optional, tag = "4")]
    pub dirty_milliseconds: Option<i64>,
    /// The client, for `conclave why`.
    #[prost(string, tag = "5")]
    pub client: String,
}

/// Adds metadata to an instance until its next registration. An instance of another protocol gets them as an override.
#[derive(Clone, PartialEq, Message)]
pub struct MergeMetadata {
    /// The instance.
    #[prost(message, required, tag = "1")]
    pub target: Target,
    /// The metadata to add.
    #[prost(btree_map = "string, string", tag = "2")]
    pub metadata: Metadata,
    /// The client, for `conclave why`.
    #[prost(string, tag = "3")]
    pub client: String,
}
