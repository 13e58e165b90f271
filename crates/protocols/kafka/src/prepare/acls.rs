//! Access control entries (KIP-140, KIP-290): made and deleted here, and applied by brokers and by [`authorize`](super::authorize).

mod describe;
pub(super) mod index;

use std::collections::{BTreeMap, BTreeSet};

use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::create_acls_response::AclCreationResult;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::delete_acls_response::{DeleteAclsFilterResult, DeleteAclsMatchingAcl};
use kafka_protocol::messages::{CreateAclsRequest, CreateAclsResponse, DeleteAclsRequest, DeleteAclsResponse};
use kafka_protocol::protocol::StrBytes;
use uuid::Uuid;

use super::authorize::{CLUSTER, CLUSTER_NAME, address_range};
use super::decision::Decision;
use crate::error::{ApiError, outcome};
use crate::records::{AccessControlEntryRecord, RemoveAccessControlEntryRecord};
use crate::releases::ADDRESS_RANGES_LEVEL;
use crate::tables::row_value;

/// In a filter: any type, any operation.
const ANY: i8 = 1;
/// In a filter: patterns that cover the name.
const MATCHING: i8 = 2;
const LITERAL: i8 = 3;
const PREFIXED: i8 = 4;

/// The most bytes of deleted entries in an answer. Each filter of a request can match all of them.
const MATCHED_BYTES: usize = 32 << 20;

impl Decision<'_, '_> {
    pub(super) fn create_acls(&mut self, request: &CreateAclsRequest) -> Result<CreateAclsResponse, ApiError> {
        self.check_authorizer()?;
        let mut created = BTreeSet::new();
        let results = self.each(request.creations.iter(), |decision, wanted| {
            let checked = check(wanted, decision.cluster.level);
            let (code, message) = outcome(&checked);
            if let Ok(entry) = checked
                && !decision.has_entry(&entry)
                && created.insert(row_value(&entry))
            {
                let entry = AccessControlEntryRecord { id: super::random::uuid(&mut decision.random), ..entry };
                decision.effects.append(entry.into());
            }
            Some(AclCreationResult::default().with_error_code(code).with_error_message(message))
        })?;
        Ok(CreateAclsResponse::default().with_results(results))
    }

    /// Whether an entry exists that differs from this one at most in its ID.
    fn has_entry(&self, entry: &AccessControlEntryRecord) -> bool {
        let pattern = (entry.resource_type, entry.pattern_type, &*entry.resource_name);
        self.cluster.acls.any_with_pattern(pattern, Some(&entry.principal), |known| {
            known.resource_name == entry.resource_name
                && *known == AccessControlEntryRecord { id: known.id, ..entry.clone() }
        })
    }

    pub(super) fn delete_acls(&mut self, request: &DeleteAclsRequest) -> Result<DeleteAclsResponse, ApiError> {
        self.check_authorizer()?;
        let mut results = Vec::new();
        let mut removed = BTreeSet::new();
        let mut room = MATCHED_BYTES;
        for filter in &request.filters {
            let matching = check_filter(filter).map(|()| self.matching(filter));
            let (code, message) = outcome(&matching);

            let mut deleted = Vec::new();
            for entry in matching.into_iter().flatten() {
                let bytes = size_of::<DeleteAclsMatchingAcl>()
                    + entry.resource_name.len()
                    + entry.principal.len()
                    + entry.host.len();
                room = room.checked_sub(bytes).ok_or_else(|| {
                    let message = format!("The answer has more than {MATCHED_BYTES} bytes: name fewer filters.");
                    ApiError::new(ResponseError::PolicyViolation, message)
                })?;
                deleted.push(describe(&entry));
                if removed.insert(entry.id) {
                    self.effects.append(RemoveAccessControlEntryRecord { id: entry.id }.into());
                }
            }

            let result = DeleteAclsFilterResult::default().with_error_code(code).with_error_message(message);
            results.push(result.with_matching_acls(deleted));
        }
        Ok(DeleteAclsResponse::default().with_filter_results(results))
    }

    /// The entries that a filter means, by their IDs. Only a filter without a resource reads all entries.
    fn matching(&self, filter: &DeleteAclsFilter) -> Vec<AccessControlEntryRecord> {
        let mut found = BTreeMap::new();
        let mut collect = |entry: &AccessControlEntryRecord| {
            if is_meant(filter, entry) {
                found.insert(entry.id, entry.clone());
            }
            false
        };
        let acls = &self.cluster.acls;
        let kind = filter.resource_type_filter;
        let principal = filter.principal_filter.as_deref();
        let name = if kind == ANY { None } else { filter.resource_name_filter.as_deref() };
        match (name, filter.pattern_type_filter) {
            (None, _) => acls.all().iter().any(collect),
            (Some(name), MATCHING) => acls.any_covering((kind, name), None, collect),
            (Some(name), ANY) => [LITERAL, PREFIXED]
                .into_iter()
                .any(|pattern| acls.any_with_pattern((kind, pattern, name), principal, &mut collect)),
            (Some(name), pattern) => acls.any_with_pattern((kind, pattern, name), principal, collect),
        };
        found.into_values().collect()
    }
}

impl Decision<'_, '_> {
    /// Entries that nobody applies would be a false comfort. And without the key, deleting the last entry would end all checks.
    fn check_authorizer(&self) -> Result<(), ApiError> {
        if self.cluster.rules.authorization == Some(true) {
            return Ok(());
        }
        let message = "No Authorizer is configured: set kafka.authorization = true";
        Err(ApiError::new(ResponseError::SecurityDisabled, message))
    }
}

/// `level` is the `metadata.version`.
fn check(wanted: &AclCreation, level: i16) -> Result<AccessControlEntryRecord, ApiError> {
    let refused =
        |what: &str, value: i8| ApiError::new(ResponseError::InvalidRequest, format!("Invalid {what} {value}"));
    if !(2..=7).contains(&wanted.resource_type) {
        return Err(refused("resourceType", wanted.resource_type));
    }
    if !matches!(wanted.resource_pattern_type, LITERAL | PREFIXED) {
        return Err(refused("patternType", wanted.resource_pattern_type));
    }
    if !(2..=15).contains(&wanted.operation) {
        return Err(refused("operation", wanted.operation));
    }
    if !matches!(wanted.permission_type, 2 | 3) {
        return Err(refused("permissionType", wanted.permission_type));
    }

    let invalid = |message: String| Err(ApiError::new(ResponseError::InvalidRequest, message));
    if wanted.resource_name.is_empty() {
        return invalid("Resource name should not be empty".to_owned());
    }
    if wanted.resource_type == CLUSTER && *wanted.resource_name != *CLUSTER_NAME {
        return invalid(format!("The only valid name for the CLUSTER resource is {CLUSTER_NAME}"));
    }
    if !wanted.principal.contains(':') {
        return invalid(format!("Could not parse principal from `{}`: use a form like User:alice", wanted.principal));
    }

    if wanted.host.is_empty() {
        return invalid("Host pattern cannot be null or empty".to_owned());
    }
    if wanted.host.contains('/') && level < ADDRESS_RANGES_LEVEL {
        let message = "CIDR-based ACL host patterns require metadata version 4.4-IV1 or higher.";
        return Err(ApiError::new(ResponseError::UnsupportedVersion, message));
    }
    if wanted.host.contains('/') && address_range(&wanted.host).is_none() {
        return invalid(format!("Invalid CIDR notation '{}': use a form like 10.0.0.0/8", wanted.host));
    }

    Ok(AccessControlEntryRecord {
        id: Uuid::nil(),
        resource_type: wanted.resource_type,
        resource_name: wanted.resource_name.to_string(),
        pattern_type: wanted.resource_pattern_type,
        principal: wanted.principal.to_string(),
        host: wanted.host.to_string(),
        operation: wanted.operation,
        permission_type: wanted.permission_type,
    })
}

fn check_filter(filter: &DeleteAclsFilter) -> Result<(), ApiError> {
    let is_known = (ANY..=7).contains(&filter.resource_type_filter)
        && (ANY..=PREFIXED).contains(&filter.pattern_type_filter)
        && (ANY..=15).contains(&filter.operation)
        && (ANY..=3).contains(&filter.permission_type);
    if is_known {
        return Ok(());
    }
    Err(ApiError::new(
        ResponseError::InvalidRequest,
        "The filter has an unknown resource, pattern, operation or permission.",
    ))
}

fn is_meant(filter: &DeleteAclsFilter, entry: &AccessControlEntryRecord) -> bool {
    let is_kind = |wanted: i8, kind: i8| wanted == ANY || wanted == kind;
    let is_text = |wanted: &Option<StrBytes>, text: &str| wanted.as_ref().is_none_or(|wanted| **wanted == *text);
    let is_name = match (filter.pattern_type_filter, &filter.resource_name_filter) {
        (MATCHING, Some(name)) => match entry.pattern_type {
            LITERAL => entry.resource_name == **name || entry.resource_name == "*",
            _ => name.starts_with(&entry.resource_name),
        },
        (MATCHING, None) => true,
        (pattern, name) => is_kind(pattern, entry.pattern_type) && is_text(name, &entry.resource_name),
    };
    is_name
        && is_kind(filter.resource_type_filter, entry.resource_type)
        && is_text(&filter.principal_filter, &entry.principal)
        && is_text(&filter.host_filter, &entry.host)
        && is_kind(filter.operation, entry.operation)
        && is_kind(filter.permission_type, entry.permission_type)
}

fn describe(entry: &AccessControlEntryRecord) -> DeleteAclsMatchingAcl {
    let text = |text: &String| StrBytes::from_string(text.clone());
    DeleteAclsMatchingAcl::default()
        .with_resource_type(entry.resource_type)
        .with_resource_name(text(&entry.resource_name))
        .with_pattern_type(entry.pattern_type)
        .with_principal(text(&entry.principal))
        .with_host(text(&entry.host))
        .with_operation(entry.operation)
        .with_permission_type(entry.permission_type)
}
