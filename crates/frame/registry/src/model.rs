//! Services, instances and their names. Rows and commands hold them, so a tag is never used twice.

use std::collections::BTreeMap;
use std::fmt;

use prost::{Enumeration, Message};
use state::LeaseId;

/// Free pairs of texts, sorted by key.
pub type Metadata = BTreeMap<String, String>;

/// The name of a service. It is displayed as `NAMESPACE/GROUP/NAME`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Message)]
pub struct ServiceName {
    /// The namespace. The empty one is a namespace like any other.
    #[prost(string, tag = "1")]
    pub namespace: String,
    /// The group within the namespace.
    #[prost(string, tag = "2")]
    pub group: String,
    /// The name within the group.
    #[prost(string, tag = "3")]
    pub name: String,
}

impl ServiceName {
    /// The name with these parts.
    #[must_use]
    pub fn new(namespace: &str, group: &str, name: &str) -> ServiceName {
        ServiceName { namespace: namespace.to_owned(), group: group.to_owned(), name: name.to_owned() }
    }
}

impl fmt::Display for ServiceName {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}/{}/{}", self.namespace, self.group, self.name)
    }
}

/// The identity of an instance within its service. It is displayed as `IP:PORT`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Message)]
pub struct Address {
    /// An IP address or a host name.
    #[prost(string, tag = "1")]
    pub ip: String,
    /// The port.
    #[prost(uint32, tag = "2")]
    pub port: u32,
    /// The name of the instance's cluster.
    #[prost(string, tag = "3")]
    pub cluster: String,
}

impl Address {
    /// The address with these parts.
    #[must_use]
    pub fn new(ip: &str, port: u32, cluster: &str) -> Address {
        Address { ip: ip.to_owned(), port, cluster: cluster.to_owned() }
    }
}

impl fmt::Display for Address {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}:{}", self.ip, self.port)
    }
}

/// One provider of a service.
#[derive(Clone, PartialEq, Message)]
pub struct Instance {
    /// Its identity.
    #[prost(message, required, tag = "1")]
    pub address: Address,
    /// Its share of the calls: finite and not negative.
    #[prost(double, tag = "2")]
    pub weight: f64,
    /// Whether it takes calls.
    #[prost(bool, tag = "3")]
    pub healthy: bool,
    /// Whether clients get it.
    #[prost(bool, tag = "4")]
    pub enabled: bool,
    /// Its metadata.
    #[prost(btree_map = "string, string", tag = "5")]
    pub metadata: Metadata,
    /// The ID that its client chose, or an empty text.
    #[prost(string, tag = "6")]
    pub id: String,
}

impl Instance {
    /// A healthy and enabled instance of weight 1.
    #[must_use]
    pub fn new(address: Address) -> Instance {
        Instance { address, weight: 1.0, healthy: true, enabled: true, metadata: Metadata::new(), id: String::new() }
    }
}

/// The settings of a service.
#[derive(Clone, PartialEq, Message)]
pub struct Service {
    /// Whether its instances are persistent. The first instance decides, unless an operator created the service.
    #[prost(bool, tag = "1")]
    pub persistent: bool,
    /// Whether an operator created or changed it. It then stays without instances.
    #[prost(bool, tag = "2")]
    pub configured: bool,
    /// Clients get all instances as healthy while no more than this part of them is healthy.
    #[prost(float, tag = "3")]
    pub protect_threshold: f32,
    /// Its metadata.
    #[prost(btree_map = "string, string", tag = "4")]
    pub metadata: Metadata,
    /// A text that only the front end reads.
    #[prost(string, tag = "5")]
    pub selector: String,
    /// The clusters that have settings, by name.
    #[prost(btree_map = "string, message", tag = "6")]
    pub clusters: BTreeMap<String, Cluster>,
}

/// The health check of the persistent instances in one cluster of a service.
#[derive(Clone, PartialEq, Message)]
pub struct Cluster {
    /// The kind of check.
    #[prost(enumeration = "CheckKind", tag = "1")]
    pub check: i32,
    /// The port to check. `None`: the instance's port.
    #[prost(uint32, optional, tag = "2")]
    pub check_port: Option<u32>,
    /// The path of an HTTP check.
    #[prost(string, tag = "3")]
    pub path: String,
    /// The headers of an HTTP check, in the front end's format.
    #[prost(string, tag = "4")]
    pub headers: String,
    /// The status by which an HTTP check passes.
    #[prost(uint32, tag = "5")]
    pub expected_status: u32,
    /// The cluster's metadata.
    #[prost(btree_map = "string, string", tag = "6")]
    pub metadata: Metadata,
    /// The port that an operator gave while the instance's port is checked.
    #[prost(uint32, tag = "7")]
    pub default_port: u32,
}

/// The kind of a health check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration)]
#[repr(i32)]
pub enum CheckKind {
    /// The port accepts a connection.
    Tcp = 0,
    /// A path answers with the expected status.
    Http = 1,
    /// Operators set the health.
    None = 2,
}

/// The life of an instance without beats. The first two times count from the last beat, and are clamped to between a second and a day.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct Timeouts {
    /// The time until it is unhealthy.
    #[prost(uint64, tag = "1")]
    pub unhealthy_milliseconds: u64,
    /// The time until it is removed.
    #[prost(uint64, tag = "2")]
    pub removal_milliseconds: u64,
    /// The pause between two beats. It is only stored, for the answer to a beat.
    #[prost(uint64, tag = "3")]
    pub beat_milliseconds: u64,
}

/// The lease of one client connection. The connection's member chooses it, so a repeated request opens no second session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SessionId(pub u64);

impl SessionId {
    /// The session for a random number.
    #[must_use]
    pub fn new(random: u64) -> SessionId {
        SessionId((random >> 1).max(1))
    }

    /// The lease that the member touches while the connection lives.
    #[must_use]
    pub fn lease(self) -> LeaseId {
        LeaseId(self.0.cast_signed())
    }
}

impl fmt::Display for SessionId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{:x}", self.0)
    }
}

/// The source of an instance's life.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Publisher {
    /// A client's connection.
    Session(SessionId),
    /// The instance's own beats.
    Beats,
    /// It needs no sign of life.
    Persistent,
    /// The renewals of a client of Eureka.
    Renewals,
}
