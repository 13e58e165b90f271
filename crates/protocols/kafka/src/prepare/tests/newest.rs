//! Cordoned directories and ranges of addresses, which came with Kafka 4.3 and 4.4.

use kafka_protocol::messages::create_acls_request::AclCreation;

use super::*;
use crate::tables::{FEATURES, METADATA_VERSION, row_value};
use crate::testing::requests::{configure, plan_topic, reassign, text, upgrade};

const CORDONED: &str = "cordoned.log.dirs";

fn of_release(first_release: &'static str) -> Leader {
    let super_users = Some("User:admin".to_owned());
    let rules = Rules { first_release, authorization: Some(true), super_users, ..Rules::default() };
    let mut leader = Leader::new(rules, CLUSTER);
    for broker in 1..=3 {
        leader.start(broker);
    }
    leader
}

impl Leader {
    /// Returns whether the leader had to decide the heartbeat.
    fn cordon(&mut self, broker: i32, directories: &[Uuid]) -> bool {
        let epoch = self.tables().broker(broker).unwrap().broker_epoch;
        let request = heartbeat(broker, epoch, false, false).with_cordoned_log_dirs(Some(directories.to_vec()));
        let is_decided = heartbeat_answer(self.tables(), &request).is_none();
        assert_eq!(self.ask(&request).error_code, 0);
        is_decided
    }

    /// The error of a change of a broker's cordoned paths.
    fn set_paths(&mut self, paths: Option<&str>, is_forwarded: bool) -> i16 {
        let request = configure(4, "1", CORDONED, i8::from(paths.is_none()), paths.unwrap_or_default());
        let command = Command::Request {
            principal: "User:admin".to_owned(),
            host: "127.0.0.1".to_owned(),
            key: IncrementalAlterConfigsRequest::KEY,
            version: 1,
            body: encoded(&request),
            read_offset: 0,
            options: RequestOptions { is_forwarded, ..RequestOptions::default() },
        };
        let Reply::Answer(answer) = self.command(&command) else { panic!("no answer") };
        decoded::<IncrementalAlterConfigsRequest>(answer).responses[0].error_code
    }

    /// The error of a new ACL for all that `alice` does to topics.
    fn add_host_acl(&mut self, host: &str, is_allowed: bool) -> i16 {
        let entry = AclCreation::default()
            .with_resource_type(2)
            .with_resource_name(text("*"))
            .with_resource_pattern_type(3)
            .with_principal(text("User:alice"))
            .with_host(text(host))
            .with_operation(2)
            .with_permission_type(if is_allowed { 3 } else { 2 });
        self.ask(&CreateAclsRequest::default().with_creations(vec![entry])).results[0].error_code
    }

    fn serves_alice(&mut self) -> bool {
        self.ask_as("User:alice", &plan_topic("hers", 1, 1, &[]), 0).topics[0].error_code == 0
    }
}

#[test]
fn the_newest_levels_can_be_reached_and_not_left() {
    let mut leader = of_release("4.2");
    assert_eq!(leader.ask(&upgrade(METADATA_VERSION, 33, 1)).error_code, 0);
    assert_eq!(leader.ask(&upgrade("share.version", 2, 1)).error_code, 0);
    assert_ne!(leader.ask(&upgrade(METADATA_VERSION, 29, 2)).error_code, 0);
    check_replay(&leader);
}

#[test]
fn a_broker_with_only_cordoned_directories_takes_no_new_replica() {
    let mut leader = of_release("4.4");
    leader.create("old", &[1, 2], &[]);
    assert!(leader.cordon(3, &[directory(3), directory(9)]));
    assert!(!leader.cordon(3, &[directory(3)]), "a heartbeat without news costs no entry");
    assert_eq!(leader.tables().broker(3).unwrap().cordoned_log_dirs, Some(vec![directory(3)]));

    let topic = leader.ask(&plan_topic("new", 6, 2, &[]).with_validate_only(false)).topics[0].topic_id;
    let partitions = leader.tables().partitions(topic);
    assert!(partitions.len() == 6 && partitions.iter().all(|partition| !partition.replicas.contains(&3)));
    let refusal = leader.ask(&plan_topic("wide", 1, 3, &[])).topics[0].error_message.clone().unwrap();
    assert!(refusal.contains("cordoned"), "{refusal}");
    let onto_cordoned = reassign("old", 0, Some(&[1, 3]));
    let invalid = ResponseError::InvalidReplicaAssignment.code();
    assert_eq!(leader.ask(&onto_cordoned).responses[0].partitions[0].error_code, invalid);

    assert!(leader.cordon(3, &[]));
    assert_eq!(leader.ask(&onto_cordoned).responses[0].partitions[0].error_code, 0);
    check_replay(&leader);

    assert!(!of_release("4.2").cordon(3, &[directory(3)]), "older records cannot hold a cordon");
}

#[test]
fn only_a_broker_adds_cordoned_paths_and_every_client_can_remove_them() {
    let invalid = ResponseError::InvalidConfig.code();
    let mut leader = of_release("4.4");
    assert_eq!(leader.set_paths(Some("/a,/b"), false), invalid);
    assert_eq!(leader.set_paths(Some("/a,/b"), true), 0);
    assert_eq!(leader.set_paths(Some(" /b"), false), 0);

    // An import by release 0.2.0 has left this state.
    let mut transaction = leader.state.begin(0);
    transaction.put(FEATURES, METADATA_VERSION.as_bytes(), &row_value(&29_i16), state::LeaseId::NONE);
    transaction.finish();
    assert_eq!(leader.set_paths(Some("/b"), true), invalid);
    assert_eq!(leader.set_paths(None, false), 0);
}

#[test]
fn an_acl_for_a_range_allows_and_denies_its_addresses() {
    assert_eq!(of_release("4.3").add_host_acl("127.0.0.0/8", true), ResponseError::UnsupportedVersion.code());

    let mut leader = of_release("4.4");
    for invalid in
        ["127.0.0.1/33", "127.0.0/8", "127.0.0.256/8", "+1.0.0.0/8", "::/129", "::ffff:127.0.0.0/104", "host/8", "/"]
    {
        assert_eq!(leader.add_host_acl(invalid, true), ResponseError::InvalidRequest.code(), "{invalid}");
    }
    for (host, is_allowed, is_served) in [
        ("10.0.0.0/8", true, false),
        ("::/0", true, false),
        ("127.0.0.0/8", true, true),
        ("127.0.0.2/31", false, true),
        ("127.000.000.000/31", false, false),
    ] {
        assert_eq!(leader.add_host_acl(host, is_allowed), 0);
        assert_eq!(leader.serves_alice(), is_served, "after {host}");
    }
}
