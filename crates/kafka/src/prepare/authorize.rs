//! Rights of principals by ACLs, as Kafka's `StandardAuthorizer` grants them.

use super::Decision;
use crate::records::AccessControlEntryRecord;

/// Kinds of resources, by their numbers in records.
pub(super) const TOPIC: i8 = 2;
pub(super) const GROUP: i8 = 3;
pub(super) const CLUSTER: i8 = 4;

/// The name of the only resource of its kind.
pub(super) const CLUSTER_NAME: &str = "kafka-cluster";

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

impl Decision<'_> {
    pub(super) fn is_allowed_on_cluster(&self, operation: Operation) -> bool {
        self.is_allowed(operation, CLUSTER, CLUSTER_NAME)
    }

    /// Whether the principal of the request may do this. One entry that denies outweighs all that allow.
    pub(super) fn is_allowed(&self, operation: Operation, resource_type: i8, name: &str) -> bool {
        let rules = self.cluster.rules;
        let principal = &self.request.principal;
        let mut super_users = rules.super_users.as_deref().unwrap_or_default().split(';');
        if rules.authorization != Some(true) || super_users.any(|user| user.trim() == principal) {
            return true;
        }
        let entries = self.cluster.tables.access_entries();
        let mut of_resource =
            entries.iter().filter(|entry| entry.resource_type == resource_type && covers(entry, name)).peekable();
        if of_resource.peek().is_none() {
            return rules.allow_without_acl;
        }
        let mut is_allowed = false;
        for entry in of_resource.filter(|entry| self.is_meant(entry) && grants(entry, operation)) {
            if entry.permission_type == DENY {
                return false;
            }
            is_allowed = true;
        }
        is_allowed
    }

    fn is_meant(&self, entry: &AccessControlEntryRecord) -> bool {
        (entry.principal == self.request.principal || entry.principal == "User:*")
            && (entry.host == "*" || entry.host == self.request.host)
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
