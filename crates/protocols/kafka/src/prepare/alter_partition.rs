//! AlterPartition (KIP-497, KIP-903): the leader of a partition changes its in-sync replicas (ISR).

use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::alter_partition_request::PartitionData;
use kafka_protocol::messages::alter_partition_response::{PartitionData as Answer, TopicData};
use kafka_protocol::messages::{AlterPartitionRequest, AlterPartitionResponse};

use super::decision::Decision;
use super::partition::{Change, RECOVERING, apply_change, contains};
use crate::error::ApiError;
use crate::records::{PartitionRecord, SAME_LEADER};

/// From this version on, members of an in-sync set come with the epochs of their brokers.
const HAS_BROKER_EPOCHS: i16 = 3;

/// A broker whose epoch is not told: any will do.
const ANY_EPOCH: i64 = -1;

impl Decision<'_, '_> {
    pub(super) fn alter_partition(
        &mut self,
        request: &AlterPartitionRequest,
    ) -> Result<AlterPartitionResponse, ApiError> {
        let broker = request.broker_id.0;
        self.broker_in_epoch(broker, request.broker_epoch)?;

        let wanted =
            request.topics.iter().flat_map(|topic| topic.partitions.iter().map(|wanted| (topic.topic_id, wanted)));
        let answers = self.each(wanted, |decision, (topic, wanted)| {
            let tables = decision.cluster.tables;
            let altered = match tables.partition(topic, wanted.partition_index) {
                Some(partition) => decision.alter_in_sync_set(broker, partition, wanted),
                None if tables.topic_name(topic).is_none() => Err(ResponseError::UnknownTopicId),
                None => Err(ResponseError::UnknownTopicOrPartition),
            };

            let answer = Answer::default().with_partition_index(wanted.partition_index);
            Some(match altered {
                Err(error) => answer.with_error_code(error.code()),
                Ok(partition) => answer
                    .with_leader_id(partition.leader.into())
                    .with_leader_epoch(partition.leader_epoch)
                    .with_isr(partition.isr.iter().map(|&broker| broker.into()).collect())
                    .with_leader_recovery_state(partition.leader_recovery_state)
                    .with_partition_epoch(partition.partition_epoch),
            })
        })?;

        let mut answers = answers.into_iter();
        let topics = request.topics.iter().map(|topic| {
            let partitions = answers.by_ref().take(topic.partitions.len()).collect();
            TopicData::default().with_topic_id(topic.topic_id).with_partitions(partitions)
        });
        Ok(AlterPartitionResponse::default().with_topics(topics.collect()))
    }

    /// The partition as it is from now on.
    fn alter_in_sync_set(
        &mut self,
        broker: i32,
        mut partition: PartitionRecord,
        wanted: &PartitionData,
    ) -> Result<PartitionRecord, ResponseError> {
        let members: Vec<(i32, i64)> = if self.request().version >= HAS_BROKER_EPOCHS {
            wanted.new_isr_with_epochs.iter().map(|member| (member.broker_id.0, member.broker_epoch)).collect()
        } else {
            wanted.new_isr.iter().map(|member| (member.0, ANY_EPOCH)).collect()
        };
        let isr: Vec<i32> = members.iter().map(|&(member, _)| member).collect();
        check(broker, &partition, wanted, &isr)?;
        if !members.iter().all(|&(member, epoch)| self.can_be_in_sync(member, epoch)) {
            return Err(ResponseError::IneligibleReplica);
        }

        let mut change = Change::new(&self.cluster, &partition).by_topic_rules();
        change.isr = isr;
        change.leader_recovery_state = wanted.leader_recovery_state;
        let Some(record) = change.build() else { return Ok(partition) };
        let has_new_leader = record.leader != SAME_LEADER && record.leader != broker;
        self.effects.append(record.clone().into());
        apply_change(&mut partition, record);

        // The end of a reassignment can take the leadership from the leader that asks.
        if has_new_leader { Err(ResponseError::NewLeaderElected) } else { Ok(partition) }
    }

    fn can_be_in_sync(&self, broker: i32, epoch: i64) -> bool {
        let is_incarnation = || epoch == ANY_EPOCH || self.cluster.brokers()[&broker].broker_epoch == epoch;
        self.cluster.is_active(broker) && is_incarnation()
    }
}

fn check(broker: i32, partition: &PartitionRecord, wanted: &PartitionData, isr: &[i32]) -> Result<(), ResponseError> {
    if wanted.leader_epoch > partition.leader_epoch || wanted.partition_epoch > partition.partition_epoch {
        // The broker knows more: another controller leads, and it shall look for that one.
        return Err(ResponseError::NotController);
    }
    if wanted.leader_epoch < partition.leader_epoch {
        return Err(ResponseError::FencedLeaderEpoch);
    }
    if broker != partition.leader {
        return Err(ResponseError::InvalidRequest);
    }
    if wanted.partition_epoch < partition.partition_epoch {
        return Err(ResponseError::InvalidUpdateVersion);
    }
    let is_unique = || (0..isr.len()).all(|place| !isr[..place].contains(&isr[place]));
    let is_recovering = wanted.leader_recovery_state == RECOVERING;
    let is_valid = isr.len() <= partition.replicas.len()
        && is_unique()
        && contains(&partition.replicas, isr)
        && isr.contains(&partition.leader)
        && matches!(wanted.leader_recovery_state, 0 | RECOVERING)
        && !(is_recovering && (isr.len() > 1 || partition.leader_recovery_state != RECOVERING));
    if is_valid { Ok(()) } else { Err(ResponseError::InvalidRequest) }
}
