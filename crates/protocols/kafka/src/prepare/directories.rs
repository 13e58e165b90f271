//! AssignReplicasToDirs (JBOD, KIP-858): brokers with several log directories tell in which one they placed a replica.

use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::assign_replicas_to_dirs_response::{DirectoryData, PartitionData, TopicData};
use kafka_protocol::messages::{AssignReplicasToDirsRequest, AssignReplicasToDirsResponse};
use uuid::Uuid;

use super::decision::Decision;
use super::fencing::leaving;
use super::partition::Change;
use crate::error::ApiError;

impl Decision<'_, '_> {
    pub(super) fn assign_directories(
        &mut self,
        request: &AssignReplicasToDirsRequest,
    ) -> Result<AssignReplicasToDirsResponse, ApiError> {
        if !self.cluster.has_directories() {
            return Err(ResponseError::UnsupportedVersion.into());
        }
        let id = request.broker_id.0;
        self.broker_in_epoch(id, request.broker_epoch)?;

        let wanted = request.directories.iter().flat_map(|directory| {
            directory.topics.iter().flat_map(move |topic| {
                topic.partitions.iter().map(move |wanted| (directory.id, topic.topic_id, wanted.partition_index))
            })
        });
        let results = self.each(wanted, |decision, (directory, topic, index)| {
            let code = decision.assign(id, topic, index, directory).err().map_or(0, |error| error.code());
            Some(PartitionData::default().with_partition_index(index).with_error_code(code))
        })?;

        let mut results = results.into_iter();
        let answers = request.directories.iter().map(|directory| {
            let topics = directory.topics.iter().map(|topic| {
                let partitions = results.by_ref().take(topic.partitions.len()).collect();
                TopicData::default().with_topic_id(topic.topic_id).with_partitions(partitions)
            });
            DirectoryData::default().with_id(directory.id).with_topics(topics.collect())
        });
        Ok(AssignReplicasToDirsResponse::default().with_directories(answers.collect()))
    }

    fn assign(&mut self, broker: i32, topic: Uuid, partition: i32, directory: Uuid) -> Result<(), ResponseError> {
        let tables = self.cluster.tables;
        tables.topic_name(topic).ok_or(ResponseError::UnknownTopicId)?;
        let partition = tables.partition(topic, partition).ok_or(ResponseError::UnknownTopicOrPartition)?;
        if !partition.replicas.contains(&broker) {
            return Err(ResponseError::NotLeaderOrFollower);
        }
        let mut change = Change::new(&self.cluster, &partition);
        change.set_directory(broker, directory);
        self.effects.append_all(change.build().map(Into::into));
        if !self.cluster.has_directory(broker, directory) {
            // A replica in a directory that has failed is gone.
            self.move_partition(leaving(broker), &partition);
        }
        Ok(())
    }
}
