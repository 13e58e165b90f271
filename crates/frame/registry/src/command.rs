//! Requests to the leader. Members of different versions exchange them, so a tag is never used twice.

use prost::{Message, Oneof};

use crate::eureka::{self, Cancel, MergeMetadata, Renew, SetStatus};
use crate::model::{Address, Cluster, Instance, Metadata, ServiceName, Timeouts};
use crate::presence::Clients;

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Command {
    #[prost(message, required, tag = "1")]
    pub(crate) limits: Limits,
    /// `None` for an action that only a newer version knows.
    #[prost(oneof = "Action", tags = "2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20")]
    pub(crate) action: Option<Action>,
}

/// The limits of the member that asks. 0 means no limit. They refuse only growth.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct Limits {
    /// Services of all namespaces.
    #[prost(uint64, tag = "1")]
    pub services: u64,
    /// Publications in one service, and likewise its overrides.
    #[prost(uint64, tag = "2")]
    pub service_instances: u64,
    /// Publications of one session.
    #[prost(uint64, tag = "3")]
    pub session_instances: u64,
    /// The longest time for which a hold keeps a silent client's instances. Here 0 turns holds off.
    #[prost(uint64, tag = "4")]
    pub hold_milliseconds: u64,
    /// The time for which an override outlasts the last instance at its address. `None`: the time that it was set with.
    #[prost(uint64, optional, tag = "5")]
    pub override_milliseconds: Option<u64>,
}

/// A change of the registry. Each of the structs converts into it.
#[derive(Clone, PartialEq, Oneof)]
pub enum Action {
    /// See [`Publish`].
    #[prost(message, tag = "2")]
    Publish(Publish),
    /// See [`EndSession`].
    #[prost(message, tag = "3")]
    EndSession(EndSession),
    /// See [`Register`].
    #[prost(message, tag = "4")]
    Register(Register),
    /// See [`Deregister`].
    #[prost(message, tag = "5")]
    Deregister(Deregister),
    /// See [`Revive`].
    #[prost(message, tag = "6")]
    Revive(Revive),
    /// See [`SetHealth`].
    #[prost(message, tag = "7")]
    SetHealth(SetHealth),
    /// See [`SetOverride`].
    #[prost(message, tag = "8")]
    SetOverride(SetOverride),
    /// See [`CreateService`].
    #[prost(message, tag = "9")]
    CreateService(CreateService),
    /// See [`UpdateService`].
    #[prost(message, tag = "10")]
    UpdateService(UpdateService),
    /// See [`SetCluster`].
    #[prost(message, tag = "11")]
    SetCluster(SetCluster),
    /// See [`DeleteService`].
    #[prost(message, tag = "12")]
    DeleteService(DeleteService),
    /// See [`Confirm`].
    #[prost(message, tag = "13")]
    Confirm(Confirm),
    /// See [`eureka::Register`].
    #[prost(message, tag = "14")]
    RegisterById(Box<eureka::Register>),
    /// See [`Cancel`].
    #[prost(message, tag = "15")]
    Cancel(Cancel),
    /// See [`SetStatus`].
    #[prost(message, tag = "16")]
    SetStatus(SetStatus),
    /// See [`MergeMetadata`].
    #[prost(message, tag = "17")]
    MergeMetadata(MergeMetadata),
    /// See [`Renew`].
    #[prost(message, tag = "18")]
    Renew(Renew),
    /// See [`SetPresence`].
    #[prost(message, tag = "19")]
    SetPresence(SetPresence),
    /// See [`EndHold`].
    #[prost(message, tag = "20")]
    EndHold(EndHold),
}

impl From<eureka::Register> for Action {
    fn from(action: eureka::Register) -> Action {
        Action::RegisterById(Box::new(action))
    }
}

macro_rules! into_action {
    ($($name:ident),*) => {$(
        impl From<$name> for Action {
            fn from(action: $name) -> Action {
                Action::$name(action)
            }
        }
    )*};
}

into_action!(
    Publish,
    EndSession,
    Register,
    Deregister,
    Revive,
    SetHealth,
    SetOverride,
    CreateService,
    UpdateService,
    SetCluster,
    DeleteService,
    Confirm,
    Cancel,
    SetStatus,
    MergeMetadata,
    Renew,
    SetPresence,
    EndHold
);

/// Replaces the instances of one session in one service. It affects the addresses that the session no longer publishes.
#[derive(Clone, PartialEq, Message)]
pub struct Publish {
    /// The service.
    #[prost(message, required, tag = "1")]
    pub service: ServiceName,
    /// The number of the [`SessionId`](crate::SessionId). The first instance opens the session.
    #[prost(uint64, tag = "2")]
    pub session: u64,
    /// The session's life without a touch. It is clamped to between a second and a day.
    #[prost(uint64, tag = "3")]
    pub ttl_milliseconds: u64,
    /// The new list. An empty one deregisters.
    #[prost(message, repeated, tag = "4")]
    pub instances: Vec<Instance>,
    /// The client, for `conclave why`.
    #[prost(string, tag = "5")]
    pub client: String,
    /// The address that a deregistration names. If the session is not open, its client may have published it in an earlier one.
    #[prost(message, optional, tag = "6")]
    pub deregistered: Option<Address>,
}

/// Lists the superseded publications of a session in one service again, because its client is still connected.
#[derive(Clone, PartialEq, Message)]
pub struct Confirm {
    /// The service.
    #[prost(message, required, tag = "1")]
    pub service: ServiceName,
    /// The number of the [`SessionId`](crate::SessionId).
    #[prost(uint64, tag = "2")]
    pub session: u64,
}

/// Removes all instances of a session. A member that stops does not send it, so that its clients have time to move.
#[derive(Clone, PartialEq, Message)]
pub struct EndSession {
    /// The number of the [`SessionId`](crate::SessionId).
    #[prost(uint64, tag = "1")]
    pub session: u64,
    /// The cause, for `conclave why`.
    #[prost(string, tag = "2")]
    pub cause: String,
    /// Whether the client stopped answering. A hold can keep its instances then.
    #[prost(bool, tag = "3")]
    pub is_silent: bool,
}

/// Tells whether the client of an open connection answers.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct SetPresence {
    /// The number of the [`SessionId`](crate::SessionId).
    #[prost(uint64, tag = "1")]
    pub session: u64,
    /// See [`Publish::ttl_milliseconds`].
    #[prost(uint64, tag = "2")]
    pub ttl_milliseconds: u64,
    /// Whether the client does not answer.
    #[prost(bool, tag = "3")]
    pub is_silent: bool,
}

/// Ends a hold. The instances of the clients that are silent now expire.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct EndHold {
    /// The kind of its clients.
    #[prost(enumeration = "Clients", tag = "1")]
    pub clients: i32,
}

/// Registers an instance that belongs to no session, or replaces it.
#[derive(Clone, PartialEq, Message)]
pub struct Register {
    /// The service.
    #[prost(message, required, tag = "1")]
    pub service: ServiceName,
    /// The instance.
    #[prost(message, required, tag = "2")]
    pub instance: Instance,
    /// Set if it lives by beats. `None`: it is persistent.
    #[prost(message, optional, tag = "3")]
    pub timeouts: Option<Timeouts>,
    /// The client, for `conclave why`.
    #[prost(string, tag = "4")]
    pub client: String,
}

/// Removes an instance that belongs to no session. It affects the address if there is such an instance.
#[derive(Clone, PartialEq, Message)]
pub struct Deregister {
    /// The service.
    #[prost(message, required, tag = "1")]
    pub service: ServiceName,
    /// The instance.
    #[prost(message, required, tag = "2")]
    pub address: Address,
    /// The client, for `conclave why`.
    #[prost(string, tag = "3")]
    pub client: String,
}

/// The beat of an instance that is unhealthy or not [prompt](crate::is_prompt): it becomes both healthy and prompt.
#[derive(Clone, PartialEq, Message)]
pub struct Revive {
    /// The service.
    #[prost(message, required, tag = "1")]
    pub service: ServiceName,
    /// The instance.
    #[prost(message, required, tag = "2")]
    pub address: Address,
}

/// Sets the health of a persistent instance.
#[derive(Clone, PartialEq, Message)]
pub struct SetHealth {
    /// The service.
    #[prost(message, required, tag = "1")]
    pub service: ServiceName,
    /// The instance.
    #[prost(message, required, tag = "2")]
    pub address: Address,
    /// The new health.
    #[prost(bool, tag = "3")]
    pub healthy: bool,
    /// The cause, for `conclave why`.
    #[prost(string, tag = "4")]
    pub cause: String,
    /// The results of the checks, for `conclave why`.
    #[prost(string, tag = "5")]
    pub evidence: String,
}

/// Changes an operator's overrides, which win over the registrations. It affects each address that it does not skip.
#[derive(Clone, PartialEq, Message)]
pub struct SetOverride {
    /// The service.
    #[prost(message, required, tag = "1")]
    pub service: ServiceName,
    /// The instances.
    #[prost(message, repeated, tag = "2")]
    pub addresses: Vec<Address>,
    /// `None` keeps the present value.
    #[prost(bool, optional, tag = "3")]
    pub enabled: Option<bool>,
    /// `None` keeps the present value.
    #[prost(double, optional, tag = "4")]
    pub weight: Option<f64>,
    /// Whether the override's present metadata are dropped first.
    #[prost(bool, tag = "5")]
    pub clear_metadata: bool,
    /// Metadata to add.
    #[prost(btree_map = "string, string", tag = "6")]
    pub metadata: Metadata,
    /// Keys to remove from the override's metadata.
    #[prost(string, repeated, tag = "7")]
    pub remove_keys: Vec<String>,
    /// Whether addresses without an instance are skipped.
    #[prost(bool, tag = "8")]
    pub listed_only: bool,
    /// The client, for `conclave why`.
    #[prost(string, tag = "9")]
    pub client: String,
}

/// Creates a service, which stays without instances.
#[derive(Clone, PartialEq, Message)]
pub struct CreateService {
    /// The service.
    #[prost(message, required, tag = "1")]
    pub service: ServiceName,
    /// The kind of its instances.
    #[prost(bool, tag = "2")]
    pub persistent: bool,
    /// See [`Service::protect_threshold`](crate::Service::protect_threshold).
    #[prost(float, tag = "3")]
    pub protect_threshold: f32,
    /// The service's metadata.
    #[prost(btree_map = "string, string", tag = "4")]
    pub metadata: Metadata,
    /// See [`Service::selector`](crate::Service::selector).
    #[prost(string, tag = "5")]
    pub selector: String,
    /// The client, for `conclave why`.
    #[prost(string, tag = "6")]
    pub client: String,
}

/// Replaces the settings of a service, except its kind and its clusters.
#[derive(Clone, PartialEq, Message)]
pub struct UpdateService {
    /// The service.
    #[prost(message, required, tag = "1")]
    pub service: ServiceName,
    /// See [`Service::protect_threshold`](crate::Service::protect_threshold).
    #[prost(float, tag = "2")]
    pub protect_threshold: f32,
    /// The service's metadata.
    #[prost(btree_map = "string, string", tag = "3")]
    pub metadata: Metadata,
    /// See [`Service::selector`](crate::Service::selector).
    #[prost(string, tag = "4")]
    pub selector: String,
    /// The client, for `conclave why`.
    #[prost(string, tag = "5")]
    pub client: String,
}

/// Replaces the settings of one cluster of a service.
#[derive(Clone, PartialEq, Message)]
pub struct SetCluster {
    /// The service.
    #[prost(message, required, tag = "1")]
    pub service: ServiceName,
    /// The name of the cluster.
    #[prost(string, tag = "2")]
    pub name: String,
    /// Its settings.
    #[prost(message, required, tag = "3")]
    pub cluster: Cluster,
    /// The client, for `conclave why`.
    #[prost(string, tag = "4")]
    pub client: String,
}

/// Deletes a service without instances, and its overrides.
#[derive(Clone, PartialEq, Message)]
pub struct DeleteService {
    /// The service.
    #[prost(message, required, tag = "1")]
    pub service: ServiceName,
    /// The client, for `conclave why`.
    #[prost(string, tag = "2")]
    pub client: String,
}
