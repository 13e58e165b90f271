//! Clusters of each release of Kafka, and topics with tiered storage.

use super::*;
use crate::records::FeatureLevelRecord;
use crate::tables::METADATA_VERSION;
use crate::testing::requests::{configure, credential, replace, upgrade};

const TIERED: (&str, &str) = ("remote.storage.enable", "true");
const DOWNCONVERSION: &str = "message.downconversion.enable";

fn from_release(first_release: &'static str) -> Rules {
    Rules { first_release, ..Rules::default() }
}

impl Leader {
    /// The error of a registration with the features of Kafka 3.9.
    fn register_old(&mut self, broker: i32) -> i16 {
        let mut request = registration(broker, CLUSTER, broker as u128, -1);
        request.features.retain(|feature| [METADATA_VERSION, "kraft.version"].contains(&&*feature.name));
        request.features[0].min_supported_version = 1;
        request.features[0].max_supported_version = 21;
        self.ask(&request).error_code
    }

    fn restart_with(&mut self, rules: Rules) {
        self.kafka = Kafka::new(rules);
        self.term += 1;
        self.begin(3001, CLUSTER);
    }

    /// The error message of a change of the topic `orders`. It is empty if the change succeeds.
    fn alter(&mut self, name: &str, value: Option<&str>) -> String {
        let answer = self.ask(&configure(2, "orders", name, i8::from(value.is_none()), value.unwrap_or_default()));
        let answer = &answer.responses[0];
        if answer.error_code == 0 { String::new() } else { answer.error_message.as_deref().unwrap().to_owned() }
    }

    fn logged(&self) -> Vec<(Record, i16)> {
        let batches = self.tables().log_from(0).map(|batch| decode_batch(&mut &batch.bytes[..]).unwrap());
        let records = batches.filter(|batch| !batch.is_control).flat_map(|batch| batch.records);
        records.map(|record| Record::decode(&record.value).unwrap()).collect()
    }
}

#[test]
fn a_new_cluster_begins_with_the_features_of_its_first_release() {
    for (release, level, features) in [("3.9", 21, 1), ("4.0", 25, 4), ("4.1", 27, 4), ("4.2", 29, 6), ("4.4", 33, 6)] {
        let mut leader = Leader::new(from_release(release), CLUSTER);
        assert_eq!((leader.tables().metadata_version(), leader.tables().features().len()), (level, features));
        assert_eq!(leader.register_old(1) == 0, release == "3.9");
    }
}

#[test]
fn a_cluster_without_brokers_and_topics_begins_again_for_old_brokers() {
    let mut leader = Leader::new(Rules::default(), CLUSTER);
    assert_eq!(leader.register_old(1), ResponseError::UnsupportedVersion.code());
    leader.restart_with(from_release("3.9"));
    assert_eq!(leader.tables().features(), [(METADATA_VERSION.to_owned(), 21)]);
    let is_newer = |record: &Record| matches!(record, Record::FeatureLevel(feature) if feature.level > 21);
    assert!(!leader.logged().iter().any(|(record, _)| is_newer(record)), "an old broker cannot read that record");
    assert_eq!(leader.register_old(1), 0);

    let mut used = three_brokers();
    used.restart_with(from_release("3.9"));
    assert_eq!(used.tables().metadata_version(), 25);
}

#[test]
fn features_of_kafka_4_wait_for_the_last_old_broker() {
    let mut leader = Leader::new(from_release("3.9"), CLUSTER);
    assert_eq!(leader.register_old(1), 0);
    leader.start(2);
    let topic = leader.create("orders", &[2], &[]);
    let features = [(METADATA_VERSION, 25), ("group.version", 1), ("eligible.leader.replicas.version", 1)];
    for (name, level) in features {
        assert_eq!(leader.ask(&upgrade(name, level, 1)).error_code, ResponseError::InvalidUpdateVersion.code());
    }
    assert_eq!(leader.ask(&UnregisterBrokerRequest::default().with_broker_id(1.into())).error_code, 0);
    for (name, level) in features {
        assert_eq!(leader.ask(&upgrade(name, level, 1)).error_code, 0);
    }
    leader.kill(2);
    assert_eq!(leader.partition(topic).eligible_leader_replicas, Some(vec![2]));
    check_replay(&leader);
}

/// A moved cluster may never have raised its level. The first levels are those of Kafka's `MetadataVersion`.
#[test]
fn no_record_is_newer_than_the_metadata_version() {
    for level in 7..=21 {
        let mut leader = Leader::new(from_release("3.9"), CLUSTER);
        let mut transaction = leader.state.begin(0);
        replay::replay(&mut transaction, FeatureLevelRecord { name: METADATA_VERSION.into(), level }.into()).unwrap();
        transaction.finish();
        for broker in 1..=3 {
            leader.start(broker);
        }
        let topic = leader.create("orders", &[1, 2, 3], &[("min.insync.replicas", "3")]);
        assert_eq!(leader.alter_isr(topic, &[1, 2]), 0);
        assert_eq!(leader.alter("min.insync.replicas", Some("2")), "");
        let code = leader.ask(&credential("alice", 1, 4096, false)).results[0].error_code;
        assert_eq!(code, if level < 11 { ResponseError::UnsupportedVersion.code() } else { 0 });
        let epoch = leader.tables().broker(3).unwrap().broker_epoch;
        leader.ask(&heartbeat(3, epoch, false, false).with_offline_log_dirs(vec![directory(3)]));
        leader.heartbeat(1, false, true);
        leader.kill(2);
        for (record, version) in leader.logged() {
            let first_level = match (record.name(), version) {
                ("UserScramCredentialRecord", 0) => 11,
                ("ClearElrRecord", _) => 23,
                (_, 0) | ("RegisterBrokerRecord" | "BrokerRegistrationChangeRecord", 1) => 7,
                ("RegisterBrokerRecord", 2) => 8,
                ("RegisterBrokerRecord", 3)
                | ("BrokerRegistrationChangeRecord", 2)
                | ("PartitionRecord" | "PartitionChangeRecord", 1) => 17,
                _ => 23,
            };
            assert!(first_level <= level, "version {version} of {record:?} at level {level}");
        }
    }
}

#[test]
fn settings_that_only_old_brokers_apply_block_nothing_after_the_upgrade() {
    let mut leader = Leader::new(from_release("3.9"), CLUSTER);
    leader.start(1);
    leader.create("orders", &[1], &[(DOWNCONVERSION, "false")]);
    assert!(leader.alter("message.timestamp.difference.max.ms", Some("-1")).contains("Invalid value"));
    assert_eq!(leader.ask(&upgrade(METADATA_VERSION, 25, 1)).error_code, 0);
    assert_eq!(leader.alter("retention.ms", Some("1000")), "");
    assert!(leader.alter(DOWNCONVERSION, Some("true")).contains("Unknown config name"));
    assert_eq!(leader.alter(DOWNCONVERSION, None), "");
}

fn with_tiered_topic() -> Leader {
    let mut leader = Leader::new(Rules { tiered_storage: true, ..Rules::default() }, CLUSTER);
    leader.start(1);
    leader.create("orders", &[1], &[TIERED]);
    leader
}

#[test]
fn tiered_storage_is_turned_off_only_with_the_deletion_of_its_records() {
    let mut leader = with_tiered_topic();
    // The key matters only for topics that are not tiered yet.
    leader.restart_with(Rules::default());
    assert_eq!(leader.alter("retention.ms", Some("1000")), "");
    for value in [Some("false"), None] {
        assert!(leader.alter(TIERED.0, value).contains("without deleting remote data"));
    }
    let replaced = leader.ask(&replace("orders", &[("retention.ms", "5")]));
    assert_eq!(replaced.responses[0].error_code, ResponseError::InvalidConfig.code());
    assert_eq!(leader.alter("remote.log.delete.on.disable", Some("true")), "");
    assert_eq!(leader.alter(TIERED.0, Some("false")), "");
    assert!(leader.alter(TIERED.0, Some("TRUE")).contains("kafka.tiered_storage = true"));
    assert_eq!(
        leader.ask(&creation("other", &[1], &[TIERED])).topics[0].error_code,
        ResponseError::InvalidConfig.code()
    );
}

#[test]
fn the_retentions_of_a_tiered_topic_fit_each_other() {
    let mut leader = with_tiered_topic();
    for (name, value, refusal) in [
        ("cleanup.policy", "delete,compact", "cleanup.policy=delete"),
        ("local.retention.ms", "-1", "retention.ms (604800000)"),
        ("local.retention.ms", "604800001", "retention.ms (604800000)"),
        ("remote.copy.lag.ms", "604800001", "local.retention.ms (604800000)"),
        ("local.retention.ms", "604800000", ""),
        ("retention.ms", "5", "retention.ms (5)"),
        ("local.retention.bytes", "10", ""),
        ("retention.bytes", "9", "retention.bytes (9)"),
        ("remote.copy.lag.bytes", "11", "local.retention.bytes (10)"),
        ("remote.log.copy.disable", "true", "local.retention.bytes (10) must be -2"),
        ("retention.bytes", "10", ""),
        ("remote.log.copy.disable", "true", ""),
        ("retention.ms", "-1", "local.retention.ms (604800000) must be -2"),
        ("remote.log.copy.disable", "false", ""),
    ] {
        let answer = leader.alter(name, Some(value));
        assert!(answer.contains(refusal) && answer.is_empty() == refusal.is_empty(), "{name}={value}: {answer}");
    }
    assert_eq!(leader.ask(&configure(4, "", "log.retention.ms", 0, "-1")).responses[0].error_code, 0);
    assert_eq!(leader.alter("local.retention.ms", Some("-1")), "", "the cluster's retention counts");
}
