//! The rows and keys, and the numbers that the log and the snapshots hold. These numbers never change. Decides nothing.
//!
//! | table | key | row | lease |
//! |---|---|---|---|
//! | services | namespace, group, name | [`Service`](crate::Service) | a grace period, while it is empty and not configured |
//! | instances | service, IP, port, cluster, session or slot or 0 | [`Publication`] | the session's, its own, or none |
//! | overrides | service, IP, port, cluster | [`Override`] | a grace period, while its address has no instance |
//! | ids | namespace, group, Eureka's application and ID | the key in `instances` | the instance's |
//! | ids, further rows | see [`crate::presence`] | | |
//! | recent | see [`crate::eureka::rows`] | | |
//!
//! A zero byte ends each text in a key. A zero byte within a text becomes `0xff`, which UTF-8 never has. So the key of one service is
//! never the prefix of another one. Numbers are big-endian.

use std::ops::Bound;

use frontend::DecisionLog;
use node::ProtocolId;
use prost::Message;
use state::{History, Row, State, TableId, TableSpec};

use crate::eureka::{Registration, Standing};
use crate::model::{Address, Instance, Metadata, ServiceName, SessionId, Timeouts};

/// The registry's number.
pub const PROTOCOL: ProtocolId = ProtocolId(11);

/// One row for each service.
pub const SERVICES: TableId = TableId(0xb0);
/// One row for each instance of each publisher.
pub const INSTANCES: TableId = TableId(0xb1);
/// One row for each address with an operator's override.
pub const OVERRIDES: TableId = TableId(0xb2);
/// One row for each instance that Eureka registered, and the rows of [`crate::presence`].
pub(crate) const IDS: TableId = TableId(0xb3);
/// One row for each instance that changed in the last minutes.
pub(crate) const RECENT: TableId = TableId(0xb4);

/// The tables whose changes can be watched. Each of their keys begins with [`ServiceName::key`].
pub const TABLES: [TableId; 3] = [SERVICES, INSTANCES, OVERRIDES];

pub(crate) const SPECS: [TableSpec; 5] = [
    TableSpec { id: SERVICES, name: "registry.services", history: History::EventsOnly },
    TableSpec { id: INSTANCES, name: "registry.instances", history: History::EventsOnly },
    TableSpec { id: OVERRIDES, name: "registry.overrides", history: History::EventsOnly },
    TableSpec { id: IDS, name: "registry.ids", history: History::Unversioned },
    TableSpec { id: RECENT, name: "registry.recent", history: History::Unversioned },
];

pub(crate) const DECISIONS: DecisionLog = DecisionLog::of(SERVICES);

/// Stands in the key of an instance that belongs to no session.
pub(crate) const NO_SESSION: SessionId = SessionId(0);

/// A *slot* stands in place of the session in the key of Eureka's instance. It tells apart the IDs at one address.
pub(crate) const FIRST_SLOT: u64 = 1 << 63;

pub(crate) fn is_slot(session: SessionId) -> bool {
    session.0 >= FIRST_SLOT
}

/// An instance as one publisher registered it.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Publication {
    #[prost(message, required, tag = "1")]
    pub(crate) instance: Instance,
    /// Set if it lives by beats.
    #[prost(message, optional, tag = "2")]
    pub(crate) timeouts: Option<Timeouts>,
    #[prost(string, tag = "3")]
    pub(crate) client: String,
    /// Whether a later session has published or deregistered the address.
    #[prost(bool, tag = "4")]
    pub(crate) is_superseded: bool,
    /// Set in a slot. The metadata stand only here then.
    #[prost(message, optional, tag = "5")]
    pub(crate) registration: Option<Registration>,
    /// Set in a slot.
    #[prost(message, optional, tag = "6")]
    pub(crate) standing: Option<Standing>,
    /// The time of its first registration, outside of a slot. 0 if an older release has written the row.
    #[prost(uint64, tag = "7")]
    pub(crate) registered_milliseconds: u64,
}

/// The part of a [`Publication`] without texts. Decoding it allocates nothing.
#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct PublicationHealth {
    #[prost(message, required, tag = "1")]
    pub(crate) instance: InstanceHealth,
    #[prost(message, optional, tag = "2")]
    pub(crate) timeouts: Option<Timeouts>,
    #[prost(bool, tag = "4")]
    pub(crate) is_superseded: bool,
}

/// The part of an [`Instance`] that a beat reads.
#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct InstanceHealth {
    #[prost(bool, tag = "3")]
    pub(crate) healthy: bool,
}

/// An operator's values for one address.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Override {
    #[prost(bool, optional, tag = "1")]
    pub(crate) enabled: Option<bool>,
    #[prost(double, optional, tag = "2")]
    pub(crate) weight: Option<f64>,
    #[prost(btree_map = "string, string", tag = "3")]
    pub(crate) metadata: Metadata,
    /// The time for which it outlasts its last instance, if that is not the usual one. The end of a lease knows no settings.
    #[prost(uint64, optional, tag = "4")]
    pub(crate) grace_milliseconds: Option<u64>,
}

impl Override {
    /// Whether it changes nothing.
    pub(crate) fn is_empty(&self) -> bool {
        self.enabled.is_none() && self.weight.is_none() && self.metadata.is_empty()
    }

    pub(crate) fn apply(self, instance: &mut Instance) {
        instance.enabled = self.enabled.unwrap_or(instance.enabled);
        instance.weight = self.weight.unwrap_or(instance.weight);
        instance.metadata.extend(self.metadata);
    }

    /// Whether it takes its address out of the traffic.
    pub(crate) fn disables(&self) -> bool {
        self.enabled == Some(false) || self.weight.is_some_and(|weight| weight <= 0.0)
    }

    /// Its values, for `conclave why`. Metadata may hold secrets, so they are only counted.
    pub(crate) fn describe(&self) -> String {
        let enabled = self.enabled.map(|enabled| format!("enabled = {enabled}"));
        let weight = self.weight.map(|weight| format!("weight = {weight}"));
        let metadata = format!("metadata keys: {}", self.metadata.len());
        enabled.into_iter().chain(weight).chain([metadata]).collect::<Vec<_>>().join(", ")
    }
}

impl ServiceName {
    /// The key of the service's row, and the prefix of its other rows.
    #[must_use]
    pub fn key(&self) -> Vec<u8> {
        key_of(&[&self.namespace, &self.group, &self.name])
    }

    /// The service to which a key of any of the [`TABLES`] belongs.
    #[must_use]
    pub fn of_key(mut key: &[u8]) -> Option<ServiceName> {
        let mut text = || take_text(&mut key);
        Some(ServiceName { namespace: text()?, group: text()?, name: text()? })
    }
}

impl Address {
    /// The address to which a key of [`INSTANCES`] or [`OVERRIDES`] belongs.
    #[must_use]
    pub fn of_key(mut key: &[u8]) -> Option<Address> {
        // The IP address follows the three texts of the service.
        let ip = std::iter::from_fn(|| take_text(&mut key)).nth(3)?;
        let (port, mut rest) = key.split_first_chunk()?;
        Some(Address { ip, port: u32::from_be_bytes(*port), cluster: take_text(&mut rest)? })
    }
}

/// A key, or the prefix of keys, that begins with these texts.
pub(crate) fn key_of(texts: &[&str]) -> Vec<u8> {
    let mut key = Vec::with_capacity(96);
    for text in texts {
        push_text(&mut key, text);
    }
    key
}

fn push_text(key: &mut Vec<u8>, text: &str) {
    key.extend(text.bytes().map(|byte| if byte == 0 { 0xff } else { byte }));
    key.push(0);
}

/// Takes the text of [`push_text`] from the start of a key.
pub(crate) fn take_text(key: &mut &[u8]) -> Option<String> {
    let (text, rest) = key.split_at(key.iter().position(|byte| *byte == 0)?);
    *key = &rest[1..];
    String::from_utf8(text.iter().map(|byte| if *byte == 0xff { 0 } else { *byte }).collect()).ok()
}

/// The prefix of the publications at one IP address and port, in all clusters.
pub(crate) fn endpoint_key(service: &ServiceName, address: &Address) -> Vec<u8> {
    let mut key = service.key();
    push_text(&mut key, &address.ip);
    key.extend(address.port.to_be_bytes());
    key
}

/// The key of an override, and the prefix of the address's publications.
pub(crate) fn address_key(service: &ServiceName, address: &Address) -> Vec<u8> {
    let mut key = endpoint_key(service, address);
    push_text(&mut key, &address.cluster);
    key
}

pub(crate) fn instance_key(service: &ServiceName, address: &Address, session: SessionId) -> Vec<u8> {
    let mut key = address_key(service, address);
    key.extend(session.0.to_be_bytes());
    key
}

/// The [`address_key`] and the session in the key of a publication.
pub(crate) fn split_instance_key(key: &[u8]) -> (&[u8], SessionId) {
    let (address, session) = key.split_last_chunk().expect("the key of a publication ends with its session");
    (address, SessionId(u64::from_be_bytes(*session)))
}

pub(crate) fn service_of(key: &[u8]) -> ServiceName {
    ServiceName::of_key(key).expect("each key begins with a service")
}

pub(crate) fn decode<T: Message + Default>(row: &Row) -> T {
    T::decode(row.value()).expect("only the registry writes its rows")
}

pub(crate) fn get<T: Message + Default>(state: &State, table: TableId, key: &[u8]) -> Option<T> {
    state.get(table, key).map(decode)
}

/// The first key behind the rows of a service or an address.
pub(crate) fn end_of(prefix: &[u8]) -> Vec<u8> {
    [prefix.strip_suffix(b"\0").expect("a zero byte ends the key of a service or an address"), b"\x01"].concat()
}

/// Counts the publications of a service or an address without visiting them.
pub(crate) fn count_publications(state: &State, prefix: &[u8]) -> usize {
    state.count(INSTANCES, Bound::Included(prefix), Bound::Excluded(&end_of(prefix)))
}

/// Whether a service has more than `limit` instances. The publications of one address are one instance, but each slot counts.
///
/// It visits rows only while the rest could exceed the limit.
pub(crate) fn has_more_instances(state: &State, prefix: &[u8], limit: u64) -> bool {
    let mut most = count_publications(state, prefix) as u64;
    let mut rows = state.prefix(INSTANCES, prefix);
    let mut previous = Vec::new();
    while most > limit {
        let Some((key, _)) = rows.next() else { return true };
        let (address, session) = split_instance_key(key);
        if address != previous {
            address.clone_into(&mut previous);
        } else if !is_slot(session) {
            most -= 1;
        }
    }
    false
}

pub(crate) fn is_superseded(publication: &Row) -> bool {
    decode::<PublicationHealth>(publication).is_superseded
}
