//! Records of decisions, the answers of `conclave why`, and the view, after real decisions.

use frontend::view::{Page, Resource, Value};
use frontend::{Explanation, UnknownSubject};

use super::*;
use crate::browser::lists::list;
use crate::explain::explain;
use crate::prepare::Rights;
use crate::testing::requests::{plan_topic, reassign};
use crate::view::summary;

const EVIDENCE: &str = "10.0.0.1:9092 refused 3 connections in a row";

/// Three brokers under a leader that records its decisions.
pub(super) fn recording() -> Leader {
    let mut leader = Leader::new(Rules::default(), CLUSTER);
    for broker in 1..=3 {
        leader.start(broker);
    }
    leader
}

impl Leader {
    fn why(&self, subject: &str) -> Explanation {
        explain(self.tables(), subject).unwrap_or_else(|_| panic!("{subject} is unknown"))
    }

    fn actions(&self, broker: i32) -> Vec<String> {
        self.why(&format!("broker/{broker}")).decisions.into_iter().map(|decision| decision.action).collect()
    }

    fn fence_command(&self, broker: i32) -> Command {
        let epoch = self.tables().broker(broker).unwrap().broker_epoch;
        Command::Fence { broker, epoch, evidence: EVIDENCE.into() }
    }

    /// All items of a kind, in pages of two.
    fn list(&self, kind: &str, mut start: Vec<u8>) -> Vec<Resource> {
        let mut items = Vec::new();
        loop {
            let mut page = Page::new(start, 2);
            page.fill(|query| list(self.tables(), &Rights::unlimited(), kind, query).unwrap());
            items.extend_from_slice(page.items());
            let Some(next) = page.next() else { return items };
            start = next.to_vec();
        }
    }
}

#[test]
fn a_partition_tells_a_refused_port_from_an_expired_session() {
    let mut leader = recording();
    leader.create("orders", &[1, 2, 3], &[]);
    assert_eq!(leader.why("orders-0").decisions, [], "the brokers started before the partition");

    leader.command(&leader.fence_command(1));
    let refused = leader.why("orders-0");
    let decision = refused.decisions.last().unwrap();
    assert_eq!((&*decision.subject, &*decision.action), ("broker/1", "fenced"));
    assert!(decision.cause.contains("ports refused") && decision.evidence.starts_with(EVIDENCE), "{decision:?}");
    assert!(refused.answer[0].starts_with("Broker 2 leads orders-0"), "{refused:?}");

    leader.expire(2);
    // This comes after the last change of the partition.
    leader.register(1, 11, -1);
    let expired = leader.why("orders-0");
    let decision = expired.decisions.last().unwrap();
    assert_eq!((&*decision.subject, &*decision.cause), ("broker/2", "its session expired"));
    assert!(decision.evidence.starts_with("no heartbeat for 9000 ms"), "{decision:?}");
    let absence = "Broker 2 is out of sync: it is fenced because its session expired.";
    assert!(expired.answer.iter().any(|sentence| sentence == absence), "{expired:?}");
    assert!(expired.events.iter().any(|event| event.text.starts_with("created on brokers 1, 2, 3")), "{expired:?}");
}

#[test]
fn fencing_in_steps_has_one_record_with_its_first_cause() {
    let mut leader = recording();
    leader.fill("large", 300, &[]);
    leader.budget.0 = 200;
    let command = leader.fence_command(1).encode();
    assert_eq!(leader.advance(&command, &mut Bytes::new()), None);
    assert!(leader.why("broker/1").answer[0].contains("is being fenced"));
    // The command is lost with its leader, and the expiry of the session does the rest.
    leader.term += 1;
    leader.begin(3002, CLUSTER);
    while leader.expire(1) {}
    assert_eq!(leader.actions(1), ["registered", "unfenced", "fenced"]);
    assert!(leader.why("large-299").decisions.last().unwrap().cause.contains("ports refused"));

    leader.register(1, 11, -1);
    leader.heartbeat(1, false, false);
    assert_eq!(leader.actions(1)[3..], ["registered", "unfenced"]);
}

#[test]
fn a_broker_has_a_record_for_each_change_and_none_for_other_requests() {
    let mut leader = recording();
    leader.create("orders", &[1, 2], &[]);
    leader.heartbeat(1, false, false);
    assert_ne!(leader.register(1, 11, -1).error_code, 0, "its ID is taken");
    assert!(!leader.heartbeat(1, false, true).should_shut_down);
    assert!(leader.heartbeat(1, false, true).should_shut_down);
    assert_eq!(leader.why("broker/1").decisions.last().unwrap().cause, "it shut down cleanly");
    leader.ask(&UnregisterBrokerRequest::default().with_broker_id(1.into()));
    assert_eq!(leader.actions(1), ["registered", "unfenced", "began a controlled shutdown", "fenced", "unregistered"]);
    let gone = leader.why("broker/1");
    assert_eq!(gone.answer[0], "Broker 1 is not registered.");
    assert!(gone.decisions.last().unwrap().evidence.contains("as User:admin"), "{gone:?}");
}

#[test]
fn unknown_subjects_are_told_from_invalid_ones() {
    let mut leader = recording();
    leader.create("my-orders", &[1], &[]);
    assert!(explain(leader.tables(), "my-orders-0").is_ok());
    for subject in ["", "orders", "my-orders", "broker/", "broker/one", "orders-99999999999"] {
        assert!(matches!(explain(leader.tables(), subject), Err(UnknownSubject::Invalid)), "{subject}");
    }
    for subject in ["my-orders-1", "other-0", "broker/9"] {
        assert!(matches!(explain(leader.tables(), subject), Err(UnknownSubject::NotFound(_))), "{subject}");
    }
}

#[test]
fn the_summary_counts_offline_and_under_replicated_partitions_and_fenced_brokers() {
    let mut leader = three_brokers();
    leader.create("single", &[1], &[]);
    leader.create("double", &[1, 2], &[]);
    leader.create("moved", &[2], &[]);
    leader.ask(&reassign("moved", 0, Some(&[3])));
    let problems = |leader: &Leader| {
        let summary = summary(leader.tables(), &Rules::default());
        ["offline_partitions", "under_replicated_partitions", "fenced_brokers"].map(|kind| summary.count(kind))
    };
    assert_eq!(problems(&leader), [0, 0, 0], "a replica that is being added is not missed");
    leader.kill(1);
    assert_eq!(problems(&leader), [1, 1, 1]);
    assert_eq!(summary(leader.tables(), &Rules::default()).value("partitions"), Some(&Value::Unsigned(3)));
}

#[test]
fn pages_list_each_resource_once_from_any_cursor() {
    let mut leader = three_brokers();
    for (topic, partitions) in [("b", 300), ("a-1", 2), ("a", 3)] {
        leader.ask(&plan_topic(topic, partitions, 1, &[]).with_validate_only(false));
    }
    let names = |kind, start: &[u8]| -> Vec<String> {
        let items = leader.list(kind, start.to_vec());
        items.iter().map(|item| serde_json::to_value(item).unwrap()["name"].as_str().unwrap().to_owned()).collect()
    };
    assert_eq!(names("brokers", b""), ["1", "2", "3"]);
    assert_eq!(names("topics", b""), ["a", "a-1", "b"]);
    let partitions = names("partitions", b"");
    assert_eq!(partitions[..6], ["a-0", "a-1", "a-2", "a-1-0", "a-1-1", "b-0"]);
    assert_eq!((partitions.len(), &*partitions[304]), (305, "b-299"));
    assert_eq!(names("partitions", b"a\0\xff\xff\xff\xff\xff"), partitions[3..]);
    assert!(names("partitions", b"\xff\0\0").is_empty());
}
