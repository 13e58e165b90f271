//! Partition reassignment (KIP-455): new replicas are added, and the old ones go once the new ones are in sync.

use std::collections::BTreeSet;

use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::alter_partition_reassignments_request::ReassignablePartition;
use kafka_protocol::messages::alter_partition_reassignments_response::{
    ReassignablePartitionResponse, ReassignableTopicResponse,
};
use kafka_protocol::messages::list_partition_reassignments_response::{
    OngoingPartitionReassignment, OngoingTopicReassignment,
};
use kafka_protocol::messages::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse, BrokerId,
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse, TopicName,
};

use super::decision::{Decision, Walk};
use super::partition::Change;
use crate::error::{ApiError, outcome, shown};
use crate::records::{PartitionChangeRecord, PartitionRecord};

impl Decision<'_, '_> {
    pub(super) fn reassign(
        &mut self,
        request: &AlterPartitionReassignmentsRequest,
    ) -> Result<AlterPartitionReassignmentsResponse, ApiError> {
        let can_resize = request.allow_replication_factor_change;
        let wanted =
            request.topics.iter().flat_map(|topic| topic.partitions.iter().map(|wanted| (&topic.name, wanted)));
        self.expect_records(wanted.clone().count());
        let results = self.each(wanted, |decision, (topic, partition)| {
            let changed = decision.reassign_partition(topic, partition, can_resize);
            let (code, message) = outcome(&changed);
            decision.effects.append_all(changed.ok().flatten().map(Into::into));
            let result = ReassignablePartitionResponse::default().with_partition_index(partition.partition_index);
            Some(result.with_error_code(code).with_error_message(message))
        })?;
        let mut results = results.into_iter();
        let answers = request.topics.iter().map(|topic| {
            let results = results.by_ref().take(topic.partitions.len()).collect();
            ReassignableTopicResponse::default().with_name(topic.name.clone()).with_partitions(results)
        });
        Ok(AlterPartitionReassignmentsResponse::default()
            .with_allow_replication_factor_change(can_resize)
            .with_responses(answers.collect()))
    }

    fn reassign_partition(
        &mut self,
        topic: &str,
        wanted: &ReassignablePartition,
        can_resize: bool,
    ) -> Result<Option<PartitionChangeRecord>, ApiError> {
        let tables = self.cluster.tables;
        let index = wanted.partition_index;
        let partition = tables.topic_id(topic).and_then(|id| tables.partition(id, index));
        let partition = partition.ok_or_else(|| {
            let message = format!("Unable to find partition {}:{index}.", shown(topic));
            ApiError::new(ResponseError::UnknownTopicOrPartition, message)
        })?;

        match &wanted.replicas {
            None => self.cancel(&partition),
            Some(replicas) => {
                let replicas = self.check_assignment(replicas, None)?;
                // The replicas that a reassignment under way leads to.
                let stays = |broker: &&i32| !partition.removing_replicas.contains(*broker);
                let present = partition.replicas.iter().filter(stays).count();
                if !can_resize && replicas.len() != present {
                    let message = format!(
                        "The replication factor is changed from {present} to {}, which the request does not allow.",
                        replicas.len()
                    );
                    return Err(ApiError::new(ResponseError::InvalidReplicationFactor, message));
                }

                let change = self.move_to(&partition, replicas);
                if tables.move_of(&partition).is_some() {
                    self.effects.give_up_move(partition);
                }
                Ok(change)
            }
        }
    }

    pub(super) fn move_to(&self, partition: &PartitionRecord, target: Vec<i32>) -> Option<PartitionChangeRecord> {
        let without = |all: &[i32], others: &[i32]| -> Vec<i32> {
            let left: BTreeSet<i32> = all.iter().copied().filter(|broker| !others.contains(broker)).collect();
            left.into_iter().collect()
        };

        let mut change = Change::new(&self.cluster, partition);
        // The client has not started a move of Conclave, so its reassignment begins at the replicas from before that move.
        if let Some(moving) = self.cluster.tables.move_of(partition).filter(|moving| moving.can_be_cancelled(partition))
        {
            change.replicas = moving.replicas;
            change.adding = Vec::new();
            change.removing = Vec::new();
        }

        let removing = without(&change.replicas, &target);
        let adding = without(&target, &change.replicas);
        change.replicas = target;
        change.replicas.extend_from_slice(&removing);
        // A list that would be empty stays as it was, as in Kafka: a reassignment under way goes on.
        if !removing.is_empty() {
            change.removing = removing;
        }
        if !adding.is_empty() {
            change.adding = adding;
        }
        change.build()
    }

    /// Back to the replicas from before.
    fn cancel(&self, partition: &PartitionRecord) -> Result<Option<PartitionChangeRecord>, ApiError> {
        if !is_moving(partition) {
            return Err(ResponseError::NoReassignmentInProgress.into());
        }
        let mut change = Change::new(&self.cluster, partition).by_topic_rules();
        let adding = std::mem::take(&mut change.adding);
        change.removing.clear();
        change.replicas.retain(|broker| !adding.contains(broker));
        change.isr.retain(|broker| !adding.contains(broker));
        if change.isr.is_empty() {
            match change.replicas.first().copied() {
                Some(first) if self.cluster.topic_rules(partition.topic_id).unclean_elections => change.isr.push(first),
                _ => {
                    let message =
                        "Unable to revert the assignment because it would require an unclean leader election.";
                    return Err(ApiError::new(ResponseError::InvalidReplicaAssignment, message));
                }
            }
        }
        Ok(change.build())
    }

    pub(super) fn list_reassignments(
        &mut self,
        request: &ListPartitionReassignmentsRequest,
    ) -> Result<ListPartitionReassignmentsResponse, ApiError> {
        let tables = self.cluster.tables;
        let ongoing = |partition: PartitionRecord| {
            let name = TopicName(tables.topic_name(partition.topic_id).unwrap_or_default().into());
            let brokers = |brokers: Vec<i32>| brokers.into_iter().map(BrokerId).collect();
            let ongoing = OngoingPartitionReassignment::default()
                .with_partition_index(partition.partition_id)
                .with_replicas(brokers(partition.replicas))
                .with_adding_replicas(brokers(partition.adding_replicas))
                .with_removing_replicas(brokers(partition.removing_replicas));
            OngoingTopicReassignment::default().with_name(name).with_partitions(vec![ongoing])
        };

        let mut answers: Vec<OngoingTopicReassignment> = if let Some(topics) = &request.topics {
            let wanted =
                topics.iter().flat_map(|topic| topic.partition_indexes.iter().map(|&index| (&topic.name, index)));
            self.each(wanted, |_, (topic, index)| {
                tables.partition(tables.topic_id(topic)?, index).filter(is_moving).map(ongoing)
            })?
        } else {
            self.walk(Walk::ListReassignments, |decision, partition| {
                if is_moving(&partition) {
                    decision.keep(&ongoing(partition));
                }
                true
            })?;
            self.kept()
        };

        answers.dedup_by(|next, topic| {
            let is_same = next.name == topic.name;
            if is_same {
                topic.partitions.append(&mut next.partitions);
            }
            is_same
        });
        Ok(ListPartitionReassignmentsResponse::default().with_topics(answers))
    }
}

fn is_moving(partition: &PartitionRecord) -> bool {
    !partition.adding_replicas.is_empty() || !partition.removing_replicas.is_empty()
}
