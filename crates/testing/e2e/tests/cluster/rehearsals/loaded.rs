//! The move from Kafka's controller, whose metadata log is converted and loaded.

use std::path::Path;
use std::process::Command;

use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::free_addresses;
use conclave_e2e::kafka::stand_in::{ControllerClient, StandInBroker};
use conclave_e2e::kafka::{CLUSTER_ID, KafkaControllers};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::delete_topics_request::DeleteTopicState;
use kafka_protocol::messages::{CreateTopicsRequest, DeleteTopicsRequest, TopicName};
use test_kit::wait_until;

use super::ITEMS;
use crate::backups::refused;
use crate::storage::{text, well};

/// A real controller with one broker.
struct Kafka {
    client: ControllerClient,
    _broker: StandInBroker,
    controllers: KafkaControllers,
}

impl Kafka {
    fn with(topics: &[&str]) -> Kafka {
        let [address] = free_addresses();
        let mut controllers = KafkaControllers::formatted(std::slice::from_ref(&address)).unwrap();
        controllers.run().unwrap();
        let broker = StandInBroker::start(&address, CLUSTER_ID, 1).unwrap();
        let mut client = ControllerClient::connect(&address).unwrap();
        for topic in topics {
            client.create_topic(topic, 1, 1).unwrap();
        }
        Kafka { client, _broker: broker, controllers }
    }

    fn delete(&mut self, topic: &'static str) {
        let topic = DeleteTopicState::default().with_name(Some(TopicName(topic.into())));
        let request = DeleteTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(120_000);
        assert_eq!(self.client.ask(&request, 6).unwrap().responses[0].error_code, 0);
    }

    /// Converts a copy of the folder, as the guide does while the controller runs.
    fn convert(&self, backup: &Path) {
        let original = self.controllers.metadata(3001);
        let copy = tempfile::tempdir().unwrap();
        let mut command = Command::new("cp");
        command.arg("-r").arg(&original).arg(original.with_file_name("meta.properties")).arg(copy.path());
        assert!(command.status().unwrap().success());

        let log = copy.path().join(original.file_name().unwrap());
        well(&["import", "kafka", text(&log), "--allow-incomplete", "--output", text(backup)]);
    }
}

fn topics(address: &str) -> Vec<&'static str> {
    let exists = |name: &'static str| -> anyhow::Result<bool> {
        let topic = CreatableTopic::default().with_name(TopicName(name.into()));
        let topic = topic.with_num_partitions(1).with_replication_factor(1);
        let request = CreateTopicsRequest::default().with_topics(vec![topic]).with_validate_only(true);
        let answer = ControllerClient::connect(address)?.ask(&request.with_timeout_ms(120_000), 7)?;
        Ok(answer.topics[0].error_code == ResponseError::TopicAlreadyExists.code())
    };
    ITEMS.into_iter().filter(|name| wait_until("an answer", || exists(name))).collect()
}

#[test]
fn a_move_from_kafka_can_be_rehearsed() {
    fn load<'a>(admin: &'a str, backup: &'a Path, flags: &[&'a str]) -> Vec<&'a str> {
        [&["snapshot", "load", text(backup), "--protocol", "kafka", "--admin", admin], flags].concat()
    }
    let folder = tempfile::tempdir().unwrap();
    let [rehearsed, last, foreign] = ["rehearsed", "last", "foreign"].map(|name| folder.path().join(name));
    let new = Ensemble::start(1).unwrap();
    let member = &new.members()[0];
    let admin = member.admin.as_str();
    Kafka::with(&["trial"]).convert(&foreign);
    let mut old = Kafka::with(&["gone", "kept"]);

    // The rehearsal.
    old.convert(&rehearsed);
    well(&load(admin, &rehearsed, &["--yes"]));

    // The old system goes on. No repeated command changes the members' data.
    old.delete("gone");
    old.client.create_topic("later", 1, 1).unwrap();
    old.convert(&last);
    for backup in [&rehearsed, &last, &foreign] {
        assert!(refused(&load(admin, backup, &["--yes"])).contains("--replace"));
        assert!(refused(&load(admin, backup, &["--replace"])).contains("--yes"));
    }
    assert_eq!(topics(&member.kafka), ["gone", "kept"]);

    // The move itself, after a start with the wrong installation.
    well(&load(admin, &foreign, &["--replace", "--yes"]));
    well(&load(admin, &last, &["--replace", "--yes"]));
    assert!(refused(&load(admin, &rehearsed, &["--yes"])).contains("--replace"));
    assert_eq!(topics(&member.kafka), ["kept", "later"]);
}
