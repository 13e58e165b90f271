//! The requests of clients, and what their answers say.

use kafka_protocol::messages::*;
use kafka_protocol::protocol::StrBytes;

use super::OracleResult;
use super::case::{Step, topic_name};
use super::side::{Side, ask};
use super::steps::{create_acl, delete_topic};
use crate::tables::Tables;
use crate::testing::requests;

/// The source of a setting that nobody made.
const DEFAULT: i8 = 5;

/// Has a user send the request of a step. The answer is its errors, and values that clients rely on.
pub(super) fn answer_to_client(
    side: &mut impl Side,
    tables: Tables<'_>,
    user: &str,
    step: &Step,
) -> OracleResult<String> {
    match step {
        Step::CreateTopic { .. } | Step::PlanTopic { .. } => create_topic(side, user, step),
        Step::CreatePartitions { .. } | Step::PlanPartitions { .. } => create_partitions(side, tables, user, step),
        Step::DeleteTopic { topic, by } => {
            let id = tables.topic_id(&topic_name(*topic));
            let answer = ask(side, user, &delete_topic(&topic_name(*topic), id, *by))?;
            let mut topics: Vec<i16> = answer.responses.iter().map(|topic| topic.error_code).collect();
            topics.sort_unstable();
            Ok(codes(0, topics.iter()))
        }
        Step::Reassign { .. } | Step::ListReassignments { .. } | Step::Elect { .. } => {
            move_partitions(side, user, step)
        }
        Step::Configure { kind, name, setting, operation, value } => {
            let answer = ask(side, user, &requests::configure(*kind, name, setting, *operation, value))?;
            Ok(codes(0, answer.responses.iter().map(|resource| resource.error_code)))
        }
        Step::Replace { topic, settings } => {
            let answer = ask(side, user, &requests::replace(&topic_name(*topic), settings))?;
            Ok(codes(0, answer.responses.iter().map(|resource| resource.error_code)))
        }
        Step::Upgrade { feature, level, kind } => {
            let answer = ask(side, user, &requests::upgrade(feature, *level, *kind))?;
            Ok(codes(answer.error_code, std::iter::empty::<i16>()))
        }
        Step::Quota { entity, key, value } => {
            let answer = ask(side, user, &requests::quota(entity, key, *value))?;
            Ok(codes(0, answer.entries.iter().map(|entry| entry.error_code)))
        }
        Step::Credential { user: name, mechanism, iterations, delete } => {
            let answer = ask(side, user, &requests::credential(name, *mechanism, *iterations, *delete))?;
            Ok(codes(0, answer.results.iter().map(|result| result.error_code)))
        }
        Step::CreateAcl { .. } => {
            let answer = ask(side, user, &create_acl(step))?;
            Ok(codes(0, answer.results.iter().map(|result| result.error_code)))
        }
        Step::DeleteAcls { resource, name, pattern, principal } => {
            let answer = ask(side, user, &requests::delete_acls(*resource, *name, *pattern, *principal))?;
            let results = answer.filter_results.iter();
            Ok(codes(0, results.map(|result| format!("{} {}", result.error_code, result.matching_acls.len()))))
        }
        other => Err(format!("{other:?} is no request of a client")),
    }
}

/// The error of the whole request, or those of its items. Kafka's answers to refused requests name the items as well, and ours don't.
fn codes(error: i16, items: impl Iterator<Item = impl ToString>) -> String {
    let items: Vec<String> = items.map(|item| item.to_string()).filter(|_| error == 0).collect();
    if items.is_empty() {
        return format!("error {error} ");
    }
    items.iter().map(|item| format!("error {item} ")).collect()
}

fn create_topic(side: &mut impl Side, user: &str, step: &Step) -> OracleResult<String> {
    let request = match step {
        Step::CreateTopic { topic, partitions, settings } => {
            requests::create_topic(&topic_name(*topic), partitions, settings)
        }
        Step::PlanTopic { topic, partitions, replicas, settings } => {
            requests::plan_topic(&topic_name(*topic), *partitions, *replicas, settings)
        }
        _ => return Err(format!("{step:?} creates no topic")),
    };
    let answer = ask(side, user, &request)?;
    Ok(codes(
        0,
        answer.topics.iter().map(|topic| {
            let settings = topic.configs.iter().flatten().filter(|setting| setting.config_source != DEFAULT);
            let settings: Vec<String> = settings
                .map(|setting| {
                    let value = setting.value.as_deref().unwrap_or_default();
                    format!("{}={value} ({})", &*setting.name, setting.config_source)
                })
                .collect();
            let partitions = topic.num_partitions;
            let replicas = topic.replication_factor;
            let error = topic.topic_config_error_code;
            format!("{} {error} {partitions} {replicas} {settings:?}", topic.error_code)
        }),
    ))
}

fn create_partitions(side: &mut impl Side, tables: Tables<'_>, user: &str, step: &Step) -> OracleResult<String> {
    let (Step::CreatePartitions { topic, .. } | Step::PlanPartitions { topic, .. }) = step else {
        return Err(format!("{step:?} creates no partition"));
    };
    let name = topic_name(*topic);
    let present = tables.topic_id(&name).map_or_else(Vec::new, |id| tables.partitions(id));
    // New partitions get as many replicas as the others. If these differ, Kafka takes the number of any of them.
    if present.iter().any(|partition| partition.replicas.len() != present[0].replicas.len()) {
        return Ok("uneven".to_owned());
    }
    let request = match step {
        Step::PlanPartitions { count, .. } => requests::plan_partitions(&name, *count),
        Step::CreatePartitions { partitions, .. } => requests::create_partitions(&name, present.len(), partitions),
        _ => return Err(format!("{step:?} creates no partition")),
    };
    let answer = ask(side, user, &request)?;
    Ok(codes(0, answer.results.iter().map(|topic| topic.error_code)))
}

fn move_partitions(side: &mut impl Side, user: &str, step: &Step) -> OracleResult<String> {
    match step {
        Step::Reassign { topic, partition, replicas, resize } => {
            let request = requests::reassign(&topic_name(*topic), *partition, replicas.as_deref());
            let answer = ask(side, user, &request.with_allow_replication_factor_change(*resize))?;
            let partitions = answer.responses.iter().flat_map(|topic| &topic.partitions);
            Ok(codes(answer.error_code, partitions.map(|partition| partition.error_code)))
        }
        Step::ListReassignments { topic } => {
            let topics = topic.map(|topic| {
                let name = TopicName(StrBytes::from_string(topic_name(topic)));
                let topic = list_partition_reassignments_request::ListPartitionReassignmentsTopics::default();
                vec![topic.with_name(name).with_partition_indexes(vec![0, 1, 9])]
            });
            let answer = ask(side, user, &ListPartitionReassignmentsRequest::default().with_topics(topics))?;
            let partitions = answer.topics.iter().flat_map(|topic| {
                topic.partitions.iter().map(|partition| format!("0 {} {partition:?}", &*topic.name.0))
            });
            let mut partitions: Vec<String> = partitions.collect();
            partitions.sort();
            Ok(codes(answer.error_code, partitions.iter()))
        }
        Step::Elect { partition, unclean } => {
            let partition = partition.map(|(topic, partition)| (topic_name(topic), partition));
            let answer = ask(side, user, &requests::elect(partition, *unclean))?;
            let mut partitions: Vec<String> = Vec::new();
            for topic in &answer.replica_election_results {
                let results = topic.partition_result.iter();
                partitions.extend(
                    results.map(|result| format!("{} {} {}", result.error_code, &*topic.topic.0, result.partition_id)),
                );
            }
            partitions.sort();
            Ok(codes(answer.error_code, partitions.iter()))
        }
        _ => Err(format!("{step:?} moves no partition")),
    }
}
