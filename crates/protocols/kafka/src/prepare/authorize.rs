//! Authorization by ACLs, as in Kafka's `StandardAuthorizer` (KIP-801).

use std::net::IpAddr;

use frontend::security::credentials::Network;

use super::decision::Decision;
use crate::records::AccessControlEntryRecord;
use crate::settings::Rules;
use crate::tables::Tables;

/// Kinds of resources, by their numbers in records.
pub(super) const TOPIC: i8 = 2;
pub(super) const GROUP: i8 = 3;
pub(super) const CLUSTER: i8 = 4;

/// The name of the only resource of its kind.
pub(super) const CLUSTER_NAME: &str = "kafka-cluster";

const EVERYONE: &str = "User:*";

const LITERAL: i8 = 3;
const PREFIXED: i8 = 4;
const DENY: i8 = 2;
/// The operation that stands for all others.
const ALL: i8 = 2;

/// What a principal wants to do, by its number in records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Operation {
    Read = 3,
    Write = 4,
    Create = 5,
    Delete = 6,
    Alter = 7,
    Describe = 8,
    ClusterAction = 9,
    DescribeConfigs = 10,
    AlterConfigs = 11,
}

/// The longest name of a resource in a line of the log, in characters.
const SHOWN_NAME: usize = 249;

/// Whether ACLs decide about this operation. Without `kafka.authorization`, a cluster that has ACLs keeps its clients to them. Its
/// brokers go on unchecked: they are usually super users, which only the configuration can tell.
pub(super) fn applies(tables: Tables<'_>, rules: &Rules, operation: Operation) -> bool {
    rules.authorization.unwrap_or_else(|| operation != Operation::ClusterAction && tables.has_access_entries())
}

/// A host as brokers compare it with ACLs: Java writes all eight groups of an IPv6 address.
fn as_in_java(host: &str) -> String {
    match host.parse().map(|address: IpAddr| address.to_canonical()) {
        Ok(IpAddr::V6(address)) => address.segments().map(|group| format!("{group:x}")).join(":"),
        Ok(IpAddr::V4(address)) => address.to_string(),
        Err(_) => host.to_owned(),
    }
}

/// The range that the host of an ACL names, as in `10.0.0.0/8`. `None` for any other host.
pub(crate) fn address_range(host: &str) -> Option<Network> {
    let (address, prefix) = host.split_once('/')?;
    if address.contains(':') {
        // A client of IPv4 is known by its plain address, so a range of mapped ones would cover nobody.
        let is_mapped = address.parse::<std::net::Ipv6Addr>().is_ok_and(|address| address.to_ipv4_mapped().is_some());
        return if is_mapped { None } else { Network::parse(host) };
    }

    // Kafka reads decimal digits here, also after leading zeros.
    let number = |text: &str, digits: usize| {
        let is_plain = text.len() <= digits && text.bytes().all(|byte| byte.is_ascii_digit());
        if is_plain { text.parse::<u8>().ok() } else { None }
    };
    let octets: Vec<u8> = address.split('.').map(|octet| number(octet, 3)).collect::<Option<_>>()?;
    let address = IpAddr::from(<[u8; 4]>::try_from(octets).ok()?);
    Network::parse(&format!("{address}/{}", number(prefix, 2)?))
}

/// Whether the host of an ACL means this client.
fn covers_host(pattern: &str, host: &str) -> bool {
    match address_range(pattern) {
        Some(range) => host.parse().is_ok_and(|address| range.contains(address)),
        None => pattern == "*" || pattern == host,
    }
}

impl Decision<'_, '_> {
    pub(super) fn demand_on_cluster(&self, operation: Operation) -> bool {
        self.demand(operation, CLUSTER, CLUSTER_NAME)
    }

    /// Like [`Decision::is_allowed`], for a right without which the request is refused. The report tells of a denial.
    pub(super) fn demand(&self, operation: Operation, resource_type: i8, name: &str) -> bool {
        let is_allowed = self.is_allowed(operation, resource_type, name);
        if !is_allowed {
            self.note_denial(|| {
                let kind = match resource_type {
                    TOPIC => "topic",
                    GROUP => "group",
                    _ => "cluster",
                };
                format!("{operation:?} on {kind} {:?}", name.chars().take(SHOWN_NAME).collect::<String>())
            });
        }
        is_allowed
    }

    pub(super) fn is_allowed_on_cluster(&self, operation: Operation) -> bool {
        self.is_allowed(operation, CLUSTER, CLUSTER_NAME)
    }

    /// Whether the principal of the request may do this. One entry that denies outweighs all that allow.
    pub(super) fn is_allowed(&self, operation: Operation, resource_type: i8, name: &str) -> bool {
        let rules = self.cluster.rules;
        let principal = &self.request().principal;
        let mut super_users = rules.super_users.as_deref().unwrap_or_default().split(';');
        if !applies(self.cluster.tables, rules, operation) || super_users.any(|user| user.trim() == principal) {
            return true;
        }
        let acls = &self.cluster.acls;
        let resource = (resource_type, name);
        let is_of_resource =
            |entry: &AccessControlEntryRecord| entry.resource_type == resource_type && covers(entry, name);
        let host = as_in_java(&self.request().host);
        let mut is_allowed = false;
        let is_denied = acls.any_covering(resource, Some(&[principal, EVERYONE]), |entry| {
            let is_meant = is_of_resource(entry) && self.is_meant(entry, &host) && grants(entry, operation);
            is_allowed |= is_meant;
            is_meant && entry.permission_type == DENY
        });
        !is_denied && (is_allowed || rules.allow_without_acl && !acls.any_covering(resource, None, is_of_resource))
    }

    fn is_meant(&self, entry: &AccessControlEntryRecord, host: &str) -> bool {
        (entry.principal == self.request().principal || entry.principal == EVERYONE) && covers_host(&entry.host, host)
    }
}

fn covers(entry: &AccessControlEntryRecord, name: &str) -> bool {
    match entry.pattern_type {
        LITERAL => entry.resource_name == name || entry.resource_name == "*",
        PREFIXED => name.starts_with(&entry.resource_name),
        _ => false,
    }
}

/// Whether an entry speaks of this operation. Some rights bring the right to look along.
fn grants(entry: &AccessControlEntryRecord, operation: Operation) -> bool {
    let implies = |others: &[Operation]| {
        entry.permission_type != DENY && others.iter().any(|other| *other as i8 == entry.operation)
    };
    entry.operation == ALL
        || entry.operation == operation as i8
        || match operation {
            Operation::Describe => implies(&[Operation::Read, Operation::Write, Operation::Delete, Operation::Alter]),
            Operation::DescribeConfigs => implies(&[Operation::AlterConfigs]),
            _ => false,
        }
}
