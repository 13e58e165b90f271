//! Requests that change something, on their way from the asked member to the leader.

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::{Message, Oneof};

use crate::tables::{Broker, Queues};

/// A request to the leader. Members of different versions talk to each other: numbers are never given twice.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Command {
    #[prost(oneof = "Kind", tags = "1, 2, 3, 4, 5, 6, 7, 8, 9, 20, 21, 22, 23, 24, 25, 34, 35, 36")]
    pub(crate) kind: Option<Kind>,
}

/// What is to be done.
#[derive(Clone, PartialEq, Oneof)]
pub(crate) enum Kind {
    #[prost(message, tag = "1")]
    Register(Register),
    #[prost(message, tag = "2")]
    Unregister(Unregister),
    #[prost(message, tag = "3")]
    RegisterTopic(RegisterTopic),
    #[prost(message, tag = "4")]
    DeleteTopic(DeleteTopic),
    #[prost(message, tag = "5")]
    SetWritePermission(SetWritePermission),
    #[prost(message, tag = "6")]
    UpdateKvConfig(UpdateKvConfig),
    #[prost(message, tag = "7")]
    BrokerDown(BrokerDown),
    #[prost(message, tag = "8")]
    Suspect(Suspect),
    #[prost(message, tag = "9")]
    Refute(Refute),
    #[prost(message, tag = "20")]
    ApplyId(ApplyId),
    #[prost(message, tag = "21")]
    RegisterReplica(RegisterReplica),
    #[prost(message, tag = "22")]
    ElectMaster(ElectMaster),
    #[prost(message, tag = "23")]
    AlterInSync(AlterInSync),
    #[prost(message, tag = "24")]
    CleanMetadata(CleanMetadata),
    #[prost(message, tag = "25")]
    ReplicaUp(ReplicaUp),
    #[prost(message, tag = "34")]
    Import(Import),
    #[prost(message, tag = "35")]
    AdoptReplica(AdoptReplica),
    #[prost(message, tag = "36")]
    ReportPosition(ReportPosition),
}

impl Kind {
    /// The one set whose master this command can change.
    pub(crate) fn replica_set(&self) -> Option<&str> {
        match self {
            Kind::ElectMaster(ElectMaster { set, .. })
            | Kind::CleanMetadata(CleanMetadata { set, .. })
            | Kind::ReplicaUp(ReplicaUp { set, .. })
            | Kind::Import(Import { set, .. })
            | Kind::RegisterReplica(RegisterReplica { set, .. })
            | Kind::AdoptReplica(AdoptReplica { join: RegisterReplica { set, .. }, .. })
            | Kind::ReportPosition(ReportPosition { heard: Candidate { set, .. }, .. }) => Some(set),
            _ => None,
        }
    }

    /// Its name and subject for the audit log and the list of slow requests.
    pub(crate) fn operation(&self) -> node::Operation {
        let (name, subject) = match self {
            Kind::Register(Register { set, .. }) => ("RegisterBroker", set),
            Kind::Unregister(Unregister { set, .. }) => ("UnregisterBroker", set),
            Kind::RegisterTopic(RegisterTopic { topic, .. }) => ("RegisterTopic", topic),
            Kind::DeleteTopic(DeleteTopic { topic, .. }) => ("DeleteTopic", topic),
            Kind::SetWritePermission(SetWritePermission { set, .. }) => ("SetWritePermission", set),
            Kind::UpdateKvConfig(UpdateKvConfig { namespace, key, .. }) => {
                return node::Operation::new("UpdateKvConfig").on(namespace).on("/").on(key);
            }
            Kind::BrokerDown(BrokerDown { address, .. }) => ("BrokerDown", address),
            Kind::Suspect(Suspect { address, .. }) => ("Suspect", address),
            Kind::Refute(Refute { address }) => ("Refute", address),
            Kind::ApplyId(ApplyId { set, .. }) => ("ApplyBrokerId", set),
            Kind::RegisterReplica(RegisterReplica { set, .. }) => ("RegisterReplica", set),
            Kind::ElectMaster(ElectMaster { set, .. }) => ("ElectMaster", set),
            Kind::AlterInSync(AlterInSync { set, .. }) => ("AlterSyncStateSet", set),
            Kind::CleanMetadata(CleanMetadata { set, .. }) => ("CleanBrokerData", set),
            Kind::ReplicaUp(ReplicaUp { set, .. }) => ("ReplicaUp", set),
            Kind::Import(Import { set, .. }) => ("Import", set),
            Kind::AdoptReplica(AdoptReplica { join, .. }) => ("AdoptReplica", &join.set),
            Kind::ReportPosition(ReportPosition { heard, .. }) => ("ReportPosition", &heard.set),
        };

        node::Operation::new(name).on(subject)
    }

    /// The encoded command.
    pub(crate) fn into_request(self) -> Bytes {
        Command { kind: Some(self) }.encode_to_vec().into()
    }
}

/// The tag of the [`Kind`] of an encoded command, without decoding the rest.
pub(crate) fn tag(mut request: &[u8]) -> Option<u32> {
    prost::encoding::decode_key(&mut request).ok().map(|(tag, _)| tag)
}

/// The tags of [`Kind::Refute`], [`Kind::ReplicaUp`] and [`Kind::ReportPosition`].
pub(crate) const HEARTBEAT_TAGS: [u32; 3] = [9, 25, 36];
/// The tags of [`Kind::RegisterTopic`], [`Kind::UpdateKvConfig`], [`Kind::ApplyId`] and [`Kind::AdoptReplica`].
pub(crate) const QUOTA_TAGS: [u32; 4] = [3, 6, 20, 35];

/// A broker says what it is and has: code 103.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Register {
    #[prost(string, tag = "1")]
    pub(crate) set: String,
    /// 0 for a master.
    #[prost(uint64, tag = "2")]
    pub(crate) id: u64,
    #[prost(message, required, tag = "3")]
    pub(crate) broker: Broker,
    #[prost(btree_map = "string, message", tag = "4")]
    pub(crate) topics: BTreeMap<String, Queues>,
    /// Texts in JSON of static topics, by their names.
    #[prost(btree_map = "string, string", tag = "5")]
    pub(crate) mappings: BTreeMap<String, String>,
    /// Further topics follow: the registration is not complete yet.
    #[prost(bool, tag = "6")]
    pub(crate) is_partial: bool,
    /// Topics that the broker no longer has.
    #[prost(string, repeated, tag = "7")]
    pub(crate) deleted: Vec<String>,
    /// The broker sent further topics, which cannot be read.
    #[prost(bool, tag = "8")]
    pub(crate) has_unreadable: bool,
}

/// A member lost its last connection of a broker, and the broker does not answer.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Suspect {
    #[prost(string, tag = "1")]
    pub(crate) address: String,
    /// How long other members may object.
    #[prost(uint64, tag = "2")]
    pub(crate) timeout_milliseconds: u64,
}

/// A member has a connection of a suspected broker.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Refute {
    #[prost(string, tag = "1")]
    pub(crate) address: String,
}

/// A broker leaves: code 104.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Unregister {
    #[prost(string, tag = "1")]
    pub(crate) set: String,
    #[prost(string, tag = "2")]
    pub(crate) address: String,
}

/// A broker announces a topic before its next registration: code 217.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct RegisterTopic {
    #[prost(string, tag = "1")]
    pub(crate) topic: String,
    /// By the names of their broker sets.
    #[prost(btree_map = "string, message", tag = "2")]
    pub(crate) queues: BTreeMap<String, Queues>,
}

/// A tool deletes a topic: code 216.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct DeleteTopic {
    #[prost(string, tag = "1")]
    pub(crate) topic: String,
    /// Only in this cluster.
    #[prost(string, optional, tag = "2")]
    pub(crate) cluster: Option<String>,
}

/// A tool gives or takes the write permission of a broker set: codes 327 and 205.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct SetWritePermission {
    #[prost(string, tag = "1")]
    pub(crate) set: String,
    #[prost(bool, tag = "2")]
    pub(crate) may_write: bool,
}

/// A tool puts or deletes a setting: codes 100 and 102.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct UpdateKvConfig {
    #[prost(string, tag = "1")]
    pub(crate) namespace: String,
    #[prost(string, tag = "2")]
    pub(crate) key: String,
    /// None deletes it.
    #[prost(string, optional, tag = "3")]
    pub(crate) value: Option<String>,
}

/// A broker is dead, as a member found out.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct BrokerDown {
    #[prost(string, tag = "1")]
    pub(crate) address: String,
    /// How the member found out, for people.
    #[prost(string, tag = "2")]
    pub(crate) cause: String,
    /// The other replicas of its sets.
    #[prost(message, repeated, tag = "3")]
    pub(crate) candidates: Vec<Candidate>,
    /// The results of its probes, for people.
    #[prost(string, tag = "4")]
    pub(crate) evidence: String,
    #[prost(message, repeated, tag = "5")]
    pub(crate) objections: Vec<Objection>,
}

/// What a replica says of itself in its heartbeats. Deadlines and offsets are in no log: the asking member tells what it heard.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Candidate {
    #[prost(string, tag = "1")]
    pub(crate) set: String,
    #[prost(uint64, tag = "2")]
    pub(crate) id: u64,
    /// The epoch of the last master that it followed or was.
    #[prost(sint32, tag = "3")]
    pub(crate) epoch: i32,
    /// The end of its messages.
    #[prost(sint64, tag = "4")]
    pub(crate) max_offset: i64,
    /// Lower is better.
    #[prost(sint64, tag = "5")]
    pub(crate) priority: i64,
}

/// A replica in sync that is no safe master now, by its heartbeats to the asking member.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Objection {
    #[prost(string, tag = "1")]
    pub(crate) set: String,
    #[prost(uint64, tag = "2")]
    pub(crate) id: u64,
    /// For people. It continues a sentence that begins with the replica.
    #[prost(string, tag = "3")]
    pub(crate) reason: String,
}

/// A broker takes an ID for life: code 1013.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct ApplyId {
    #[prost(string, tag = "1")]
    pub(crate) cluster: String,
    #[prost(string, tag = "2")]
    pub(crate) set: String,
    #[prost(uint64, tag = "3")]
    pub(crate) id: u64,
    /// The broker's address and a time. A repetition has the same.
    #[prost(string, tag = "4")]
    pub(crate) check_code: String,
}

/// A broker with an ID starts: code 1003.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct RegisterReplica {
    #[prost(string, tag = "1")]
    pub(crate) set: String,
    #[prost(uint64, tag = "2")]
    pub(crate) id: u64,
    #[prost(string, tag = "3")]
    pub(crate) address: String,
}

/// A set needs a master: code 1002, or a member noticed it.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct ElectMaster {
    #[prost(string, tag = "1")]
    pub(crate) set: String,
    /// The replica that asks. A member asks without one.
    #[prost(uint64, optional, tag = "2")]
    pub(crate) id: Option<u64>,
    /// That replica or none.
    #[prost(bool, tag = "3")]
    pub(crate) is_designated: bool,
    #[prost(message, repeated, tag = "4")]
    pub(crate) candidates: Vec<Candidate>,
    /// Why there is an election, for people.
    #[prost(string, tag = "5")]
    pub(crate) cause: String,
    /// The observations of the asking member, for people. It may be empty.
    #[prost(string, tag = "6")]
    pub(crate) evidence: String,
    #[prost(message, repeated, tag = "7")]
    pub(crate) objections: Vec<Objection>,
}

/// The master tells which replicas have all its messages: code 1001.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct AlterInSync {
    #[prost(string, tag = "1")]
    pub(crate) set: String,
    #[prost(uint64, tag = "2")]
    pub(crate) master: u64,
    #[prost(sint32, tag = "3")]
    pub(crate) master_epoch: i32,
    #[prost(uint64, repeated, tag = "4")]
    pub(crate) in_sync: Vec<u64>,
    /// The epoch of the set that this one follows.
    #[prost(sint32, tag = "5")]
    pub(crate) in_sync_epoch: i32,
}

/// A tool deletes replicas, or a set without any: code 1011.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct CleanMetadata {
    #[prost(string, tag = "1")]
    pub(crate) set: String,
    /// None means the whole set.
    #[prost(uint64, repeated, tag = "2")]
    pub(crate) ids: Vec<u64>,
    /// Living ones too.
    #[prost(bool, tag = "3")]
    pub(crate) with_living: bool,
}

/// A replica that was not alive is heard: code 904.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct ReplicaUp {
    #[prost(string, tag = "1")]
    pub(crate) set: String,
    #[prost(uint64, tag = "2")]
    pub(crate) id: u64,
    #[prost(string, tag = "3")]
    pub(crate) address: String,
    /// How long it may be silent.
    #[prost(uint64, tag = "4")]
    pub(crate) timeout_milliseconds: u64,
    #[prost(message, repeated, tag = "5")]
    pub(crate) candidates: Vec<Candidate>,
    #[prost(message, repeated, tag = "6")]
    pub(crate) objections: Vec<Objection>,
}

/// A set as the previous controllers know it.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Import {
    #[prost(string, tag = "1")]
    pub(crate) set: String,
    /// The addresses of all replicas, by their IDs.
    #[prost(btree_map = "uint64, string", tag = "2")]
    pub(crate) replicas: BTreeMap<u64, String>,
    #[prost(uint64, optional, tag = "3")]
    pub(crate) master: Option<u64>,
    #[prost(sint32, tag = "4")]
    pub(crate) master_epoch: i32,
    #[prost(uint64, repeated, tag = "5")]
    pub(crate) in_sync: Vec<u64>,
    #[prost(sint32, tag = "6")]
    pub(crate) in_sync_epoch: i32,
}

/// A broker starts with an ID that the asked member does not know: code 1003.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct AdoptReplica {
    #[prost(string, tag = "1")]
    pub(crate) cluster: String,
    #[prost(message, required, tag = "2")]
    pub(crate) join: RegisterReplica,
}

/// A heartbeat whose content the log needs, from a new replica or in a set that waits: code 904.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct ReportPosition {
    #[prost(string, tag = "1")]
    pub(crate) cluster: String,
    #[prost(string, tag = "2")]
    pub(crate) address: String,
    /// How long it may be silent.
    #[prost(uint64, tag = "3")]
    pub(crate) timeout_milliseconds: u64,
    #[prost(message, required, tag = "4")]
    pub(crate) heard: Candidate,
    /// The member has heard it for longer than that.
    #[prost(bool, tag = "5")]
    pub(crate) is_settled: bool,
    #[prost(message, repeated, tag = "6")]
    pub(crate) candidates: Vec<Candidate>,
}
