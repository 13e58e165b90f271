//! Instances as Eureka's clients know them. Rows and commands hold them, so a tag is never used twice.

use std::fmt;

use prost::{Enumeration, Message};

use crate::model::Metadata;

/// The namespace and the group whose services are Eureka's applications.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Scope {
    /// The namespace.
    #[prost(string, tag = "1")]
    pub namespace: String,
    /// The group within the namespace.
    #[prost(string, tag = "2")]
    pub group: String,
}

impl Scope {
    /// The scope with these parts.
    #[must_use]
    pub fn new(namespace: &str, group: &str) -> Scope {
        Scope { namespace: namespace.to_owned(), group: group.to_owned() }
    }
}

/// The status of an instance. The numbers are the places in [`Status::ALL`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Enumeration)]
#[repr(i32)]
pub enum Status {
    /// Its health check fails, or it shuts down.
    Down = 0,
    /// An operator took it out of the traffic.
    OutOfService = 1,
    /// It takes no calls yet.
    Starting = 2,
    /// Its next renewal fails, so its client registers again.
    Unknown = 3,
    /// It takes calls.
    Up = 4,
}

impl Status {
    /// All statuses, in the alphabetical order of their names.
    pub const ALL: [Status; 5] = [Status::Down, Status::OutOfService, Status::Starting, Status::Unknown, Status::Up];

    /// Eureka's word for it.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Status::Down => "DOWN",
            Status::OutOfService => "OUT_OF_SERVICE",
            Status::Starting => "STARTING",
            Status::Unknown => "UNKNOWN",
            Status::Up => "UP",
        }
    }

    /// The status with exactly this name.
    #[must_use]
    pub fn named(name: &str) -> Option<Status> {
        Status::ALL.into_iter().find(|status| status.name() == name)
    }
}

impl fmt::Display for Status {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.name())
    }
}

/// The last change of an instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration)]
#[repr(i32)]
pub enum Change {
    /// It was registered.
    Added = 0,
    /// It got another status.
    Modified = 1,
    /// It is gone. Only a delta has such instances.
    Deleted = 2,
}

/// One of the two ports of an instance.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct Port {
    /// The number, as its client sent it.
    #[prost(int32, tag = "1")]
    pub number: i32,
    /// Whether it takes calls.
    #[prost(bool, tag = "2")]
    pub enabled: bool,
}

/// The data centre of an instance. The registry only stores it.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct DataCenter {
    /// Its name. Empty: `MyOwn`.
    #[prost(string, tag = "1")]
    pub name: String,
    /// Its metadata.
    #[prost(btree_map = "string, string", tag = "2")]
    pub metadata: Metadata,
}

/// The part of an instance that a registration replaces. The front end fills in Eureka's defaults.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Registration {
    /// The application. The leader applies [`application_name`](super::application_name).
    #[prost(string, tag = "1")]
    pub application: String,
    /// The identity within the application.
    #[prost(string, tag = "2")]
    pub id: String,
    /// The host that clients call.
    #[prost(string, tag = "3")]
    pub host_name: String,
    /// The IP address.
    #[prost(string, tag = "4")]
    pub ip: String,
    /// The port without TLS.
    #[prost(message, required, tag = "5")]
    pub port: Port,
    /// The port with TLS.
    #[prost(message, required, tag = "6")]
    pub secure_port: Port,
    /// The virtual addresses, separated by commas.
    #[prost(string, optional, tag = "7")]
    pub vip_address: Option<String>,
    /// The virtual addresses with TLS, separated by commas.
    #[prost(string, optional, tag = "8")]
    pub secure_vip_address: Option<String>,
    /// The metadata.
    #[prost(btree_map = "string, string", tag = "9")]
    pub metadata: Metadata,
    /// The pause between two renewals.
    #[prost(uint32, tag = "10")]
    pub renewal_interval_seconds: u32,
    /// The life without a renewal. See [`Registration::lease_seconds`].
    #[prost(uint32, tag = "11")]
    pub duration_seconds: u32,
    /// The data centre.
    #[prost(message, required, tag = "12")]
    pub data_center: DataCenter,
    /// Eureka's `countryId`.
    #[prost(int32, tag = "13")]
    pub country_id: i32,
    /// Eureka's `isCoordinatingDiscoveryServer`.
    #[prost(bool, tag = "14")]
    pub is_coordinating_discovery_server: bool,
    /// Eureka's `homePageUrl`.
    #[prost(string, optional, tag = "15")]
    pub home_page_url: Option<String>,
    /// Eureka's `statusPageUrl`.
    #[prost(string, optional, tag = "16")]
    pub status_page_url: Option<String>,
    /// Eureka's `healthCheckUrl`.
    #[prost(string, optional, tag = "17")]
    pub health_check_url: Option<String>,
    /// Eureka's `secureHealthCheckUrl`.
    #[prost(string, optional, tag = "18")]
    pub secure_health_check_url: Option<String>,
    /// Eureka's `appGroupName`.
    #[prost(string, optional, tag = "19")]
    pub app_group_name: Option<String>,
    /// Eureka's `asgName`.
    #[prost(string, optional, tag = "20")]
    pub asg_name: Option<String>,
    /// Eureka's `sid`.
    #[prost(string, optional, tag = "21")]
    pub sid: Option<String>,
    /// Whether the client sent no `instanceId`, so that the ID comes from another field.
    #[prost(bool, tag = "22")]
    pub is_id_derived: bool,
}

impl Registration {
    /// The time to live of its lease: the larger of the duration and twice the interval, between a second and a day.
    #[must_use]
    pub fn lease_seconds(&self) -> u32 {
        self.duration_seconds.max(self.renewal_interval_seconds.saturating_mul(2)).clamp(1, 86_400)
    }
}

/// The part of an instance that the leader decides. Times count from 1970. An instance of another protocol has only that of its registration.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct Standing {
    /// The status that clients get.
    #[prost(enumeration = "Status", tag = "1")]
    pub status: i32,
    /// The override. Its getter does not tell `None` from `DOWN`: use [`Standing::overridden`].
    #[prost(enumeration = "Status", optional, tag = "2")]
    pub status_override: Option<i32>,
    /// The last change.
    #[prost(enumeration = "Change", tag = "3")]
    pub change: i32,
    /// Eureka's `lastDirtyTimestamp`, by the client's clock.
    #[prost(int64, tag = "4")]
    pub dirty_milliseconds: i64,
    /// The time of the last registration.
    #[prost(uint64, tag = "5")]
    pub registered_milliseconds: u64,
    /// The time of the last write. A renewal is no write.
    #[prost(uint64, tag = "6")]
    pub updated_milliseconds: u64,
    /// The time at which it first was `UP`, or 0.
    #[prost(uint64, tag = "7")]
    pub up_milliseconds: u64,
    /// The time of its removal, or 0.
    #[prost(uint64, tag = "8")]
    pub removed_milliseconds: u64,
    /// Whether its client renews at a [peer](super::Source).
    #[prost(bool, tag = "9")]
    pub is_replica: bool,
    /// Whether a client of this cluster has cancelled it. Only a removed instance has it.
    #[prost(bool, tag = "10")]
    pub is_cancelled: bool,
    /// Whether it has taken the place of a silent or a cancelled instance of its application. It can do that only once.
    #[prost(bool, tag = "11")]
    pub has_replaced: bool,
}

impl Standing {
    /// The status of the override, if there is one.
    #[must_use]
    pub fn overridden(&self) -> Option<Status> {
        self.status_override.and_then(|status| Status::try_from(status).ok())
    }
}

/// An instance of any protocol, as Eureka's clients see it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Entry {
    /// Its registration.
    pub registration: Registration,
    /// Its status and its times.
    pub standing: Standing,
    /// Whether another protocol registered it.
    pub is_foreign: bool,
}

/// The letter of the other case, if each of the two letters converts into the other one.
fn paired(mut converted: impl Iterator<Item = char>, is_reverse: impl FnOnce(char) -> bool) -> Option<char> {
    converted.next().filter(|other| converted.next().is_none() && is_reverse(*other))
}

pub(crate) fn lower(letter: char) -> char {
    paired(letter.to_lowercase(), |other| other.to_uppercase().eq([letter])).unwrap_or(letter)
}

fn upper(letter: char) -> char {
    paired(letter.to_uppercase(), |other| other.to_lowercase().eq([letter])).unwrap_or(letter)
}

/// The application for the name of a service, or for a name that a client sent: the name in upper case.
///
/// A letter such as `ß`, which its upper case does not convert back into, stays.
#[must_use]
pub fn application_name(name: &str) -> String {
    if name.is_ascii() { name.to_ascii_uppercase() } else { name.chars().map(upper).collect() }
}
