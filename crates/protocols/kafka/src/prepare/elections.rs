//! Preferred and unclean leader elections: by ElectLeaders (KIP-460), and as periodic work.

use std::collections::BTreeMap;

use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::elect_leaders_response::{PartitionResult, ReplicaElectionResult};
use kafka_protocol::messages::{ElectLeadersRequest, ElectLeadersResponse, TopicName};
use uuid::Uuid;

use super::decision::{Decision, Walk};
use super::partition::{Change, Election};
use crate::error::{ApiError, outcome, shown};
use crate::records::{NO_LEADER, PartitionRecord};

impl Decision<'_, '_> {
    pub(super) fn elect_leaders(&mut self, request: &ElectLeadersRequest) -> Result<ElectLeadersResponse, ApiError> {
        let election = match request.election_type {
            0 => Election::Preferred,
            1 => Election::Unclean,
            kind => {
                return Err(ApiError::new(ResponseError::InvalidRequest, format!("Unknown election type {kind}")));
            }
        };

        let Some(topics) = &request.topic_partitions else { return self.elect_all(election) };
        let wanted = topics.iter().flat_map(|topic| topic.partitions.iter().map(|&index| (&topic.topic, index)));
        let results = self.each(wanted, |decision, (topic, index)| {
            let tables = decision.cluster.tables;
            let found = tables.topic_id(topic).and_then(|id| tables.partition(id, index)).ok_or_else(|| {
                let message = format!("No such partition as {}-{index}", shown(topic));
                ApiError::new(ResponseError::UnknownTopicOrPartition, message)
            });
            Some(result(index, &found.and_then(|found| decision.elect(&found, election))))
        })?;

        let mut results = results.into_iter();
        let answers = topics.iter().map(|topic| {
            let results = results.by_ref().take(topic.partitions.len()).collect();
            ReplicaElectionResult::default().with_topic(topic.topic.clone()).with_partition_result(results)
        });
        Ok(ElectLeadersResponse::default().with_replica_election_results(answers.collect()))
    }

    /// Asked about all partitions, Kafka names all topics, and leaves out the partitions that need no election.
    fn elect_all(&mut self, election: Election) -> Result<ElectLeadersResponse, ApiError> {
        let mut open: Option<(Uuid, ReplicaElectionResult)> = None;
        let walked = self.walk(Walk::Elect, |decision, partition| {
            if let Some((_, done)) = open.take_if(|(topic, _)| *topic != partition.topic_id) {
                decision.keep(&done);
            }
            let (_, answer) = open.get_or_insert_with(|| {
                let name = decision.cluster.tables.topic_name(partition.topic_id).unwrap_or_default();
                (partition.topic_id, ReplicaElectionResult::default().with_topic(TopicName(name.into())))
            });

            let elected = decision.elect(&partition, election);
            if elected.as_ref().err().is_none_or(|error| error.code != ResponseError::ElectionNotNeeded) {
                answer.partition_result.push(result(partition.partition_id, &elected));
            }
            true
        });
        open.iter().for_each(|(_, answer)| self.keep(answer));
        walked?;

        let mut topics: BTreeMap<TopicName, Vec<PartitionResult>> = BTreeMap::new();
        for part in self.kept::<ReplicaElectionResult>() {
            topics.entry(part.topic).or_default().extend(part.partition_result);
        }
        let answer =
            |(topic, results)| ReplicaElectionResult::default().with_topic(topic).with_partition_result(results);
        Ok(ElectLeadersResponse::default().with_replica_election_results(topics.into_iter().map(answer).collect()))
    }

    fn elect(&mut self, found: &PartitionRecord, election: Election) -> Result<(), ApiError> {
        let is_needed = if election == Election::Preferred { !is_balanced(found) } else { found.leader == NO_LEADER };
        if !is_needed {
            return Err(ResponseError::ElectionNotNeeded.into());
        }
        let mut change = Change::new(&self.cluster, found);
        change.election = election;
        let change = change.build().ok_or(match election {
            Election::Preferred => ResponseError::PreferredLeaderNotAvailable,
            _ => ResponseError::EligibleLeadersNotAvailable,
        })?;
        self.effects.append(change.into());
        Ok(())
    }

    /// Periodic work: preferred leaders lead again if `rebalances`, and partitions without a leader get one if their topic's rules allow one.
    pub(super) fn tick(&mut self, rebalances: bool) -> Result<(), ApiError> {
        if !self.is_at(Walk::Elect) {
            self.reconcile_moves();
        }
        self.repair_access_index()?;
        self.walk(Walk::Elect, |decision, partition| {
            let is_offline = partition.leader == NO_LEADER;
            if is_offline || rebalances && !is_balanced(&partition) {
                let mut change = Change::new(&decision.cluster, &partition);
                if is_offline {
                    change = change.by_topic_rules();
                } else {
                    change.election = Election::Preferred;
                }
                decision.effects.append_all(change.build().map(Into::into));
            }
            true
        })
    }
}

fn result(partition: i32, elected: &Result<(), ApiError>) -> PartitionResult {
    let (code, message) = outcome(elected);
    PartitionResult::default().with_partition_id(partition).with_error_code(code).with_error_message(message)
}

/// Whether the first replica leads.
fn is_balanced(partition: &PartitionRecord) -> bool {
    partition.replicas.first() == Some(&partition.leader)
}
