//! CreateTopics, CreatePartitions (KIP-195) and DeleteTopics, with topic IDs (KIP-516).

use std::collections::{BTreeMap, BTreeSet};

use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::create_partitions_response::CreatePartitionsTopicResult;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::create_topics_response::CreatableTopicResult;
use kafka_protocol::messages::delete_topics_response::DeletableTopicResult;
use kafka_protocol::messages::{
    BrokerId, CreatePartitionsRequest, CreatePartitionsResponse, CreateTopicsRequest, CreateTopicsResponse,
    DeleteTopicsRequest, DeleteTopicsResponse, TopicName,
};
use uuid::Uuid;

use super::authorize::{Operation, TOPIC};
use super::cluster::{self, is_cordoned};
use super::configs::{Resource, Setting};
use super::decision::{Decision, RECORDS, distinct};
use super::placement::place;
use crate::error::{ApiError, outcome};
use crate::records::{PartitionRecord, Record, RemoveTopicRecord, TopicRecord};

/// The metadata log itself. Nobody creates it.
const METADATA_TOPIC: &str = "__cluster_metadata";

const NAME_BYTES: usize = 249;

/// In place of a number that the client leaves to the controller.
const BY_DEFAULT: i32 = -1;

/// From this version on, clients know the error for `delete.topic.enable=false`.
const KNOWS_DISABLED_DELETION: i16 = 3;

impl Decision<'_, '_> {
    pub(super) fn create_topics(&mut self, request: &CreateTopicsRequest) -> Result<CreateTopicsResponse, ApiError> {
        let partitions = self.check_partitions(request.topics.iter().map(|topic| match topic.num_partitions {
            _ if !topic.assignments.is_empty() => topic.assignments.len() as i64,
            BY_DEFAULT => self.cluster.rules.partitions.into(),
            partitions => partitions.max(0).into(),
        }))?;
        // A topic has a record for itself, for each setting, and perhaps one that clears eligible replicas.
        let records =
            request.topics.iter().map(|topic| 1 + topic.configs.len() + usize::from(!topic.configs.is_empty()));
        if !request.validate_only {
            self.expect_records(partitions + records.sum::<usize>());
        }

        let may_create_all = self.is_allowed_on_cluster(Operation::Create);
        let topics = distinct(&request.topics, |topic| &topic.name);
        let answers = self.each(topics, |decision, (topic, is_repeated)| {
            let allowed = may_create_all || decision.demand(Operation::Create, TOPIC, &topic.name);
            let created = match () {
                () if is_repeated => Err(ApiError::new(ResponseError::InvalidRequest, "Duplicate topic name.")),
                () if *topic.name.0 == *METADATA_TOPIC => {
                    let message = format!("Creation of internal topic {METADATA_TOPIC} is prohibited.");
                    Err(ApiError::new(ResponseError::InvalidRequest, message))
                }
                () if !allowed => Err(ApiError::new(ResponseError::TopicAuthorizationFailed, "Authorization failed.")),
                () => decision.check_new_name(&topic.name).and_then(|()| decision.create_topic(topic)),
            };
            if request.validate_only {
                decision.effects.discard_records();
            }

            let (code, message) = outcome(&created);
            let answer = created.unwrap_or_default();
            Some(answer.with_name(topic.name.clone()).with_error_code(code).with_error_message(message))
        })?;

        Ok(CreateTopicsResponse::default()
            .with_topics(answers)
            .with_throttle_time_ms(self.mutations.throttle_milliseconds()))
    }

    fn check_new_name(&self, name: &str) -> Result<(), ApiError> {
        if self.cluster.tables.topic_id(name).is_some() {
            return Err(ApiError::new(ResponseError::TopicAlreadyExists, format!("Topic '{name}' already exists.")));
        }
        check_name(name)?;
        // Metrics could not tell such names apart: dots and underscores are one character there.
        self.cluster.tables.topic_alike(name).map_or(Ok(()), |other| {
            let message = format!("Topic '{name}' collides with existing topic: {other}");
            Err(ApiError::new(ResponseError::InvalidTopicException, message))
        })
    }

    fn create_topic(&mut self, topic: &CreatableTopic) -> Result<CreatableTopicResult, ApiError> {
        let settings = topic.configs.iter().map(|setting| Setting {
            name: setting.name.to_string(),
            value: setting.value.as_ref().map(ToString::to_string),
        });
        let name = topic.name.to_string();
        let configs = self.configs_of_new_topic(&name, settings.collect())?;

        let partitions = self.new_partitions(topic)?;
        self.mutations.spend(partitions.len())?;

        let topic_id = super::random::uuid(&mut self.random);
        let replicas = i16::try_from(partitions[0].replicas.len()).unwrap_or(i16::MAX);
        let answer = CreatableTopicResult::default()
            .with_topic_id(topic_id)
            .with_num_partitions(i32::try_from(partitions.len()).unwrap_or(i32::MAX))
            .with_replication_factor(replicas);
        let answer = if self.is_allowed(Operation::DescribeConfigs, TOPIC, &name) {
            answer.with_configs(Some(self.describe_new_topic(&configs)))
        } else {
            let error = ResponseError::TopicAuthorizationFailed.code();
            CreatableTopicResult::default().with_topic_id(topic_id).with_topic_config_error_code(error)
        };

        self.effects.append(TopicRecord { name, topic_id }.into());
        self.effects.append_all(configs);
        self.effects
            .append_all(partitions.into_iter().map(|partition| PartitionRecord { topic_id, ..partition }.into()));
        Ok(answer)
    }

    fn new_partitions(&mut self, topic: &CreatableTopic) -> Result<Vec<PartitionRecord>, ApiError> {
        if !topic.assignments.is_empty() {
            return self.assigned_partitions(topic);
        }
        let partitions = topic.num_partitions;
        let replicas = topic.replication_factor;
        if replicas == 0 || i32::from(replicas) < BY_DEFAULT {
            let message = "Replication factor must be larger than 0, or -1 to use the default value.";
            return Err(ApiError::new(ResponseError::InvalidReplicationFactor, message));
        }
        if partitions == 0 || partitions < BY_DEFAULT {
            let message = "Number of partitions was set to an invalid non-positive value.";
            return Err(ApiError::new(ResponseError::InvalidPartitions, message));
        }
        let rules = self.cluster.rules;
        let partitions = usize::try_from(partitions).unwrap_or(rules.partitions as usize);
        let replicas = usize::try_from(replicas).unwrap_or(rules.replication_factor as usize);
        let placed = place(&self.cluster, &mut self.random, partitions, replicas)?;
        self.partitions_on(0, placed, ResponseError::InvalidReplicationFactor)
    }

    /// Partitions whose replicas the client chose.
    fn assigned_partitions(&self, topic: &CreatableTopic) -> Result<Vec<PartitionRecord>, ApiError> {
        if i32::from(topic.replication_factor) != BY_DEFAULT || topic.num_partitions != BY_DEFAULT {
            let message = "With a manual partition assignment, numPartitions and replication factor must be -1.";
            return Err(ApiError::new(ResponseError::InvalidRequest, message));
        }
        let mut assigned = BTreeMap::new();
        let mut replicas = None;
        for assignment in &topic.assignments {
            let index = assignment.partition_index;
            let brokers = self.check_assignment(&assignment.broker_ids, replicas)?;
            replicas = Some(brokers.len());
            if assigned.insert(index, brokers).is_some() {
                let message = format!("Found multiple manual partition assignments for partition {index}");
                return Err(ApiError::new(ResponseError::InvalidReplicaAssignment, message));
            }
        }
        if !assigned.keys().copied().eq(0..i32::try_from(assigned.len()).unwrap_or(i32::MAX)) {
            let message = "partitions should be a consecutive 0-based integer sequence";
            return Err(ApiError::new(ResponseError::InvalidReplicaAssignment, message));
        }
        self.partitions_on(0, assigned.into_values().collect(), ResponseError::InvalidReplicaAssignment)
    }

    /// New partitions on these brokers. All replicas on living brokers are in sync, since there is no record yet.
    fn partitions_on(
        &self,
        first: i32,
        placed: Vec<Vec<i32>>,
        error: ResponseError,
    ) -> Result<Vec<PartitionRecord>, ApiError> {
        let partitions = (first..).zip(placed).map(|(partition_id, replicas)| {
            let isr: Vec<i32> = replicas.iter().copied().filter(|&broker| self.cluster.is_active(broker)).collect();
            let leader = *isr.first().ok_or_else(|| {
                let message =
                    format!("All brokers of partition {partition_id} are currently fenced or in controlled shutdown.");
                ApiError::new(error, message)
            })?;
            let directories = self.cluster.default_directories(&replicas);
            Ok(PartitionRecord { partition_id, replicas, isr, leader, directories, ..PartitionRecord::default() })
        });
        partitions.collect()
    }

    /// The brokers that a client chose for a partition: registered and not cordoned, each once, and as many as for the other partitions.
    pub(super) fn check_assignment(&self, brokers: &[BrokerId], replicas: Option<usize>) -> Result<Vec<i32>, ApiError> {
        let brokers: Vec<i32> = brokers.iter().map(|broker| broker.0).collect();
        let refused = |message: String| Err(ApiError::new(ResponseError::InvalidReplicaAssignment, message));
        if brokers.is_empty() {
            return refused("The manual partition assignment includes an empty replica list.".to_owned());
        }

        for (place, broker) in brokers.iter().enumerate() {
            let Some(registered) = self.cluster.brokers().get(broker) else {
                return refused(format!(
                    "The manual partition assignment includes broker {broker}, but no such broker is registered."
                ));
            };
            if is_cordoned(registered) {
                return refused(format!(
                    "The manual partition assignment includes broker {broker}, but all its log directories are cordoned."
                ));
            }
            if brokers[..place].contains(broker) {
                return refused(format!(
                    "The manual partition assignment includes the broker {broker} more than once."
                ));
            }
        }

        match replicas {
            Some(replicas) if replicas != brokers.len() => refused(format!(
                "The manual partition assignment includes a partition with {} replica(s), but other partitions have \
                 {replicas} replica(s).",
                brokers.len()
            )),
            _ => Ok(brokers),
        }
    }

    pub(super) fn create_partitions(
        &mut self,
        request: &CreatePartitionsRequest,
    ) -> Result<CreatePartitionsResponse, ApiError> {
        // Later steps would count without the partitions of the earlier ones, and read all topics again.
        if self.is_at_first_item() {
            self.check_partitions(request.topics.iter().map(|topic| {
                let tables = self.cluster.tables;
                let present = tables.topic_id(&topic.name).map(|id| tables.partition_count(id));
                present.map_or(0, |present| (i64::from(topic.count) - present as i64).max(0))
            }))?;
        }

        let answers = self.each(distinct(&request.topics, |topic| &topic.name), |decision, (topic, is_repeated)| {
            let created = if is_repeated {
                Err(ApiError::new(ResponseError::InvalidRequest, "Duplicate topic name."))
            } else if decision.demand(Operation::Alter, TOPIC, &topic.name) {
                decision.add_partitions(topic)
            } else {
                Err(ResponseError::TopicAuthorizationFailed.into())
            };

            let (code, message) = outcome(&created);
            if !request.validate_only {
                decision.effects.append_all(created.into_iter().flatten().map(Record::from));
            }
            let answer = CreatePartitionsTopicResult::default().with_name(topic.name.clone());
            Some(answer.with_error_code(code).with_error_message(message))
        })?;

        Ok(CreatePartitionsResponse::default()
            .with_results(answers)
            .with_throttle_time_ms(self.mutations.throttle_milliseconds()))
    }

    fn add_partitions(&mut self, topic: &CreatePartitionsTopic) -> Result<Vec<PartitionRecord>, ApiError> {
        let tables = self.cluster.tables;
        let topic_id = tables.topic_id(&topic.name).ok_or(ResponseError::UnknownTopicOrPartition)?;
        let present = i32::try_from(tables.partition_count(topic_id)).unwrap_or(i32::MAX);
        let additional = usize::try_from(topic.count.saturating_sub(present)).ok().filter(|&count| count > 0);
        let additional = additional.ok_or_else(|| {
            let message = format!(
                "The topic {} currently has {present} partition(s); {} would not be an increase.",
                *topic.name, topic.count
            );
            ApiError::new(ResponseError::InvalidPartitions, message)
        })?;
        // The topic may have been created or replaced since the first step.
        self.check_partitions([additional as i64].into_iter())?;

        let first = tables.partition(topic_id, 0).expect("a topic has at least one partition");
        // A move of Conclave adds a replica for a while, which no client asked for.
        let replicas = first.replicas.len() - usize::from(tables.move_of(&first).is_some());
        let (placed, error) = match &topic.assignments {
            None => {
                (place(&self.cluster, &mut self.random, additional, replicas)?, ResponseError::InvalidReplicationFactor)
            }
            Some(assignments) if assignments.len() != additional => {
                let message = format!(
                    "Attempted to add {additional} additional partition(s), but only {} assignment(s) were specified.",
                    assignments.len()
                );
                return Err(ApiError::new(ResponseError::InvalidReplicaAssignment, message));
            }
            Some(assignments) => {
                let assigned =
                    assignments.iter().map(|assigned| self.check_assignment(&assigned.broker_ids, Some(replicas)));
                (assigned.collect::<Result<_, _>>()?, ResponseError::InvalidReplicaAssignment)
            }
        };

        let partitions = self.partitions_on(present, placed, error)?;
        self.mutations.spend(additional)?;
        Ok(partitions.into_iter().map(|partition| PartitionRecord { topic_id, ..partition }).collect())
    }

    fn check_partitions(&self, counts: impl Iterator<Item = i64>) -> Result<usize, ApiError> {
        let partitions: i64 = counts.sum();
        if let Ok(partitions @ ..=RECORDS) = usize::try_from(partitions) {
            return Ok(partitions);
        }
        let message = format!("The request creates {partitions} partitions: the limit is {RECORDS} at a time.");
        Err(ApiError::new(ResponseError::PolicyViolation, message))
    }

    pub(super) fn delete_topics(&mut self, request: &DeleteTopicsRequest) -> Result<DeleteTopicsResponse, ApiError> {
        if !self.cluster.rules.delete_topics {
            let is_known = self.request().version >= KNOWS_DISABLED_DELETION;
            let error = if is_known { ResponseError::TopicDeletionDisabled } else { ResponseError::InvalidRequest };
            return Err(ApiError::new(error, "Topic deletion is disabled."));
        }

        // Old clients send names alone.
        let by_name = request.topic_names.iter().map(|name| (Some(name.clone()), Uuid::nil()));
        let wanted: Vec<(Option<TopicName>, Uuid)> =
            by_name.chain(request.topics.iter().map(|topic| (topic.name.clone(), topic.topic_id))).collect();
        let mut counts: BTreeMap<(Option<&str>, Uuid), usize> = BTreeMap::new();
        for (name, id) in &wanted {
            *counts.entry((name.as_ref().map(|name| &*name.0), *id)).or_default() += 1;
        }
        let count = |name: Option<&str>, id: Uuid| counts.get(&(name, id)).copied().unwrap_or(0);

        let mut answered = BTreeSet::new();
        let distinct = wanted.iter().filter(|wanted| answered.insert(*wanted));
        let answers = self.each(distinct, |decision, (name, id)| {
            let text = name.as_ref().map(|name| &*name.0);
            let refused = |message: &str| Err(ApiError::new(ResponseError::InvalidRequest, message));
            let found = match (name, id.is_nil()) {
                (None, true) => refused("Neither topic name nor id were specified."),
                (Some(_), false) => refused("You may not specify both topic name and topic id."),
                (Some(_), true) if count(text, *id) > 1 => refused("Duplicate topic name."),
                (None, false) if count(text, *id) > 1 => refused("Duplicate topic id."),
                (Some(name), true) => decision.deletable_by_name(name),
                (None, false) => decision.deletable_by_id(*id),
            };

            let found = match found {
                Ok((_, id)) if name.is_some() && count(None, id) > 0 => {
                    refused("The provided topic name maps to an ID that was already supplied.")
                }
                // That is the answer for this topic.
                Ok((name, _)) if text.is_none() && count(Some(&name.0), Uuid::nil()) == 1 => return None,
                Ok((name, id)) => {
                    decision.mutations.spend(decision.cluster.tables.partition_count(id)).map(|()| (name, id))
                }
                refused => refused,
            };

            let (code, message) = outcome(&found);
            let answer = DeletableTopicResult::default().with_error_code(code).with_error_message(message);
            Some(match found {
                Ok((name, topic_id)) => {
                    decision.effects.append(RemoveTopicRecord { topic_id }.into());
                    decision.note_deletion(name.to_string());
                    answer.with_name(Some(name)).with_topic_id(topic_id)
                }
                Err(_) => answer.with_name(name.clone()).with_topic_id(*id),
            })
        })?;

        Ok(DeleteTopicsResponse::default()
            .with_responses(answers)
            .with_throttle_time_ms(self.mutations.throttle_milliseconds()))
    }

    fn deletable_by_name(&self, name: &TopicName) -> Result<(TopicName, Uuid), ApiError> {
        let may_delete = self.may_delete(name);
        if !may_delete && !self.is_allowed(Operation::Describe, TOPIC, name) {
            return Err(ResponseError::TopicAuthorizationFailed.into());
        }
        let id = self.cluster.tables.topic_id(name).ok_or(ResponseError::UnknownTopicOrPartition)?;
        if may_delete { Ok((name.clone(), id)) } else { Err(ResponseError::TopicAuthorizationFailed.into()) }
    }

    fn deletable_by_id(&self, id: Uuid) -> Result<(TopicName, Uuid), ApiError> {
        let name = self.cluster.tables.topic_name(id).ok_or(ResponseError::UnknownTopicId)?;
        if !self.may_delete(&name) {
            return Err(ResponseError::TopicAuthorizationFailed.into());
        }
        Ok((TopicName(name.into()), id))
    }

    fn may_delete(&self, name: &str) -> bool {
        self.is_allowed_on_cluster(Operation::Delete) || self.demand(Operation::Delete, TOPIC, name)
    }

    /// The settings of a new topic as records.
    fn configs_of_new_topic(&self, name: &str, settings: Vec<Setting>) -> Result<Vec<Record>, ApiError> {
        let resource = Resource { kind: cluster::TOPIC, name: name.to_owned() };
        self.set_configs(&resource, settings, true)
    }
}

/// Whether a topic can have this name.
pub(crate) fn is_topic_name(name: &str) -> bool {
    check_name(name).is_ok()
}

/// The same, with the reason why not.
pub(super) fn check_name(name: &str) -> Result<(), ApiError> {
    let cause = match name {
        "" => "the empty string is not allowed".to_owned(),
        "." | ".." => "'.' or '..' is not allowed".to_owned(),
        _ if name.len() > NAME_BYTES => {
            format!("the length of '{name}' is longer than the max allowed length {NAME_BYTES}")
        }
        _ if !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte)) => {
            format!("'{name}' contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'")
        }
        _ => return Ok(()),
    };
    Err(ApiError::new(ResponseError::InvalidTopicException, format!("Topic name is invalid: {cause}")))
}
