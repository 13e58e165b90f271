//! The lines of Kafka in the audit log: the names in requests, and the errors in their answers. Reads no value of a setting.

use std::net::IpAddr;

use bytes::Bytes;
use frontend::security::audit::{Audit, Kind, Outcome};
use kafka_protocol::messages::{self, ApiKey};
use node::Handle;
use tokio::task::spawn_blocking;

use super::PROTOCOL_NAME;
use super::requests::body;
use super::shared::SubmitError;
use crate::command::Report;
use crate::wire::{Frame, decode};

/// The line of a request of an administrator's tool. The decision log has the requests of brokers.
pub(super) async fn begin(member: &Handle, principal: &str, host: &str, frame: &Frame) -> Audit {
    use ApiKey::*;
    let kind = match frame.key {
        CreateAcls | DeleteAcls | AlterUserScramCredentials | AlterClientQuotas | UpdateFeatures | UnregisterBroker => {
            Kind::Admin
        }
        CreateTopics | DeleteTopics | CreatePartitions | IncrementalAlterConfigs | AlterConfigs => Kind::Write,
        AlterPartitionReassignments | ElectLeaders => Kind::Write,
        _ => return Audit::default(),
    };

    let mut audit = Audit::of(kind, member);
    if !audit.is_on() {
        return audit;
    }

    // A broker forwards the requests of its clients.
    if member.meter().is_some_and(|meter| host.parse::<IpAddr>() != Ok(meter.address.ip())) {
        audit = audit.address(&host);
    }
    let audit = audit.user(principal).operation(&format!("{:?}", frame.key));

    let frame = frame.clone();
    let describe = move || {
        if is_dry_run(&frame) {
            audit.discard();
            return Audit::default();
        }
        audit.subjects(subjects(&frame))
    };
    spawn_blocking(describe).await.unwrap_or_default()
}

fn is_dry_run(frame: &Frame) -> bool {
    match frame.key {
        ApiKey::CreateTopics => body::<messages::CreateTopicsRequest>(frame).validate_only,
        ApiKey::CreatePartitions => body::<messages::CreatePartitionsRequest>(frame).validate_only,
        ApiKey::IncrementalAlterConfigs => body::<messages::IncrementalAlterConfigsRequest>(frame).validate_only,
        ApiKey::AlterConfigs => body::<messages::AlterConfigsRequest>(frame).validate_only,
        ApiKey::AlterClientQuotas => body::<messages::AlterClientQuotasRequest>(frame).validate_only,
        ApiKey::UpdateFeatures => body::<messages::UpdateFeaturesRequest>(frame).validate_only,
        _ => false,
    }
}

/// Writes that line.
pub(super) fn end(audit: Audit, member: &Handle, frame: &Frame, decided: &Result<(Bytes, Report), SubmitError>) {
    let (answer, is_denied) = match decided {
        _ if !audit.is_on() => return,
        Ok((answer, report)) => (answer.clone(), !report.denied.is_empty()),
        Err(SubmitError::Failed(failure)) => return audit.end(failure.into()),
        Err(_) => return audit.end(Outcome::Failed),
    };
    let audit = audit.revision(member.view().revision());
    let key = frame.key;
    let version = frame.version;
    spawn_blocking(move || {
        let Some(codes) = error_codes(key, version, &answer) else { return };
        audit.end(match (codes.contains(&0), codes.iter().any(|code| *code != 0)) {
            (_, false) => Outcome::Ok,
            (true, true) => Outcome::Partial,
            (false, true) if is_denied => Outcome::Denied,
            (false, true) => Outcome::Failed,
        });
    });
}

/// Writes the line of a missing right.
pub(super) fn refuse(principal: &str, host: &str, key: ApiKey, right: &str) {
    Audit::new(Kind::Refusal, PROTOCOL_NAME, &host)
        .user(principal)
        .operation(&format!("{key:?}"))
        .subject(right)
        .end(Outcome::Denied);
}

fn subjects(frame: &Frame) -> Vec<String> {
    macro_rules! names {
        ($request:ident.$list:ident, $name:expr) => {
            body::<messages::$request>(frame).$list.iter().map($name).collect()
        };
    }
    match frame.key {
        ApiKey::CreateTopics => names!(CreateTopicsRequest.topics, |topic| topic.name.to_string()),
        ApiKey::CreatePartitions => names!(CreatePartitionsRequest.topics, |topic| topic.name.to_string()),
        ApiKey::AlterPartitionReassignments => {
            names!(AlterPartitionReassignmentsRequest.topics, |topic| topic.name.to_string())
        }
        ApiKey::IncrementalAlterConfigs => {
            names!(IncrementalAlterConfigsRequest.resources, |one| one.resource_name.to_string())
        }
        ApiKey::AlterConfigs => names!(AlterConfigsRequest.resources, |one| one.resource_name.to_string()),
        ApiKey::UpdateFeatures => names!(UpdateFeaturesRequest.feature_updates, |update| update.feature.to_string()),
        ApiKey::CreateAcls => {
            names!(CreateAclsRequest.creations, |acl| format!("{} on {}", acl.principal, acl.resource_name))
        }
        ApiKey::DeleteAcls => names!(DeleteAclsRequest.filters, |filter| {
            let [principal, name] =
                [&filter.principal_filter, &filter.resource_name_filter].map(|text| text.as_deref().unwrap_or("*"));
            format!("{principal} on {name}")
        }),
        ApiKey::AlterClientQuotas => names!(AlterClientQuotasRequest.entries, |entry| {
            entry
                .entity
                .iter()
                .map(|part| part.entity_name.as_deref().unwrap_or("<default>"))
                .collect::<Vec<_>>()
                .join(" ")
        }),
        ApiKey::DeleteTopics => {
            let request: messages::DeleteTopicsRequest = body(frame);
            let named = request
                .topics
                .iter()
                .map(|topic| topic.name.as_ref().map_or_else(|| topic.topic_id.to_string(), |name| name.to_string()));
            named.chain(request.topic_names.iter().map(|name| name.to_string())).collect()
        }
        ApiKey::AlterUserScramCredentials => {
            let request: messages::AlterUserScramCredentialsRequest = body(frame);
            let deleted = request.deletions.iter().map(|deletion| deletion.name.to_string());
            deleted.chain(request.upsertions.iter().map(|user| user.name.to_string())).collect()
        }
        ApiKey::UnregisterBroker => vec![body::<messages::UnregisterBrokerRequest>(frame).broker_id.0.to_string()],
        _ => Vec::new(),
    }
}

/// The error of each item, or of the whole request.
fn error_codes(key: ApiKey, version: i16, answer: &Bytes) -> Option<Vec<i16>> {
    macro_rules! codes {
        ($response:ident.$list:ident) => {
            decode::<messages::$response>(answer, version).ok()?.$list.iter().map(|item| item.error_code).collect()
        };
        ($response:ident.$list:ident.$parts:ident) => {{
            let response: messages::$response = decode(answer, version).ok()?;
            let parts = response.$list.iter().flat_map(|item| &item.$parts).map(|part| part.error_code);
            parts.chain(Some(response.error_code).filter(|code| *code != 0)).collect()
        }};
    }
    Some(match key {
        ApiKey::CreateTopics => codes!(CreateTopicsResponse.topics),
        ApiKey::DeleteTopics => codes!(DeleteTopicsResponse.responses),
        ApiKey::CreatePartitions => codes!(CreatePartitionsResponse.results),
        ApiKey::IncrementalAlterConfigs => codes!(IncrementalAlterConfigsResponse.responses),
        ApiKey::AlterConfigs => codes!(AlterConfigsResponse.responses),
        ApiKey::CreateAcls => codes!(CreateAclsResponse.results),
        ApiKey::DeleteAcls => codes!(DeleteAclsResponse.filter_results),
        ApiKey::AlterClientQuotas => codes!(AlterClientQuotasResponse.entries),
        ApiKey::AlterUserScramCredentials => codes!(AlterUserScramCredentialsResponse.results),
        ApiKey::AlterPartitionReassignments => codes!(AlterPartitionReassignmentsResponse.responses.partitions),
        ApiKey::ElectLeaders => codes!(ElectLeadersResponse.replica_election_results.partition_result),
        ApiKey::UpdateFeatures => vec![decode::<messages::UpdateFeaturesResponse>(answer, version).ok()?.error_code],
        ApiKey::UnregisterBroker => {
            vec![decode::<messages::UnregisterBrokerResponse>(answer, version).ok()?.error_code]
        }
        _ => return None,
    })
}
