//! The record of decisions, its explanations and the typed view, on a state without members.

use std::ops::Bound;

use frontend::UnknownSubject;
use frontend::view::{Page, Resource, Value};

use super::harness::Ensemble;
use super::tests::{broker_down, elect, heard, register, replica_up};
use crate::command::{BrokerDown, CleanMetadata, Import, Kind, Register, Suspect, Unregister};
use crate::explain::explain;
use crate::view::summary;

/// Deletes the records so far, as their eviction does.
fn without_records(mut ensemble: Ensemble) -> Ensemble {
    let mut transaction = ensemble.state.begin(0);
    transaction.delete_range(crate::tables::SETS.decision_table(), Bound::Unbounded, Bound::Unbounded);
    transaction.finish();
    ensemble
}

impl Ensemble {
    fn why(&self, subject: &str) -> String {
        explain(&self.state, subject).unwrap().answer.join(" ")
    }

    /// Action, cause and evidence of each record.
    fn records(&self, subject: &str) -> Vec<[String; 3]> {
        let decisions = explain(&self.state, subject).unwrap().decisions;
        decisions.into_iter().map(|record| [record.action, record.cause, record.evidence]).collect()
    }

    fn problems(&self) -> [u64; 4] {
        let summary = summary(&self.state, self.limits);
        ["sets_without_master", "waiting_sets", "under_replicated_sets", "route_limits"].map(|kind| summary.count(kind))
    }
}

#[test]
fn each_change_of_the_master_is_recorded_once_with_its_evidence() {
    let mut ensemble = without_records(Ensemble::with_replicas());
    assert_eq!(ensemble.problems(), [0; 4]);
    let cause = "its port refused".to_owned();
    let evidence = "3 probes".to_owned();
    let down = BrokerDown {
        address: "one".to_owned(),
        cause,
        candidates: vec![heard(2, 1, 500)],
        evidence,
        objections: Vec::new(),
    };
    // Every member reports it.
    for is_first in [true, false] {
        assert_eq!(ensemble.decide(Kind::BrokerDown(down.clone())).1, is_first);
    }
    assert!(!ensemble.decide(elect(Some(2), false, vec![])).1);
    let evidence = "3 probes; former master 1; in sync 1, 2; alive 2; replica 2 has offset 500 in epoch 1";
    assert_eq!(ensemble.records("b"), [["got master 2 (two) in epoch 2", "its port refused", evidence]]);
    assert_eq!(ensemble.problems(), [0, 0, 1, 0]);

    ensemble.decide(broker_down("two", vec![]));
    assert_eq!(ensemble.records("b")[1][0], "lost its master in epoch 3");
    assert!(ensemble.why("b").contains("waits for a replica in sync. Start one of 2 (two)."), "{}", ensemble.why("b"));
    assert!(ensemble.why("b").contains("retired, delete it with `mqadmin cleanBrokerMetadata`"));
    assert_eq!(ensemble.problems(), [1, 0, 0, 0]);

    ensemble.decide(replica_up(2, "two"));
    assert_eq!(ensemble.records("b")[2][..2], ["got master 2 (two) in epoch 4", "replica 2 is back"]);
    ensemble.decide(Kind::CleanMetadata(CleanMetadata { set: "b".to_owned(), ids: vec![], with_living: true }));
    assert_eq!(ensemble.records("b")[3][0], "deleted");
}

#[test]
fn missed_heartbeats_are_the_cause_also_if_a_replica_asks_first() {
    let mut ensemble = without_records(Ensemble::with_replicas());
    ensemble.expire_lease(crate::tables::replica_lease(&ensemble.state, "b", 1).unwrap());
    assert_eq!(ensemble.records("broker/one")[0][1..], ["no heartbeat within the timeout", "timeout 10000 ms"]);
    ensemble.decide(elect(Some(2), false, vec![]));
    assert_eq!(ensemble.records("b")[0][1], "the heartbeats of master 1 ended, and a test");
}

#[test]
fn a_set_without_records_is_explained_by_its_row() {
    let mut ensemble = Ensemble::with_replicas();
    ensemble.decide(broker_down("one", vec![]));
    let ensemble = without_records(ensemble);
    assert!(ensemble.records("b").is_empty());
    assert!(ensemble.why("b").starts_with("Broker set b has the master 2 (two) in epoch 2. Cause: a test."));
}

#[test]
fn a_waiting_set_is_a_problem_and_its_explanation_has_the_next_step() {
    let mut ensemble = Ensemble::new();
    for master_epoch in [5, 6] {
        let replicas = [(1, "one".to_owned())].into();
        ensemble.decide(Kind::Import(Import { set: "b".to_owned(), replicas, master_epoch, ..Import::default() }));
    }
    assert_eq!(ensemble.records("b").len(), 1);
    assert!(ensemble.why("b").contains("Start it with the members as controllerAddr"), "{}", ensemble.why("b"));
    assert_eq!(ensemble.problems(), [1, 1, 0, 0]);
    ensemble.decide(Kind::Register(register(0, "one", 1, &["T", "U"])));
    assert_eq!(ensemble.problems(), [0, 1, 0, 0], "the master of the previous controllers still runs");
}

#[test]
fn brokers_leave_the_routes_with_different_causes() {
    let mut ensemble = Ensemble::new();
    for (id, address) in [(0, "one"), (1, "two"), (2, "three"), (3, "four")] {
        ensemble.decide(Kind::Register(register(id, address, 1, &["T", "U"])));
    }
    assert_eq!(ensemble.why("broker/one"), "Broker one is master in the routes of set b.");
    ensemble.expire("one");
    assert_eq!(ensemble.problems(), [1, 0, 0, 0]);
    ensemble.decide(Kind::Suspect(Suspect { address: "two".to_owned(), timeout_milliseconds: 300 }));
    ensemble.expire("two");
    ensemble.decide(Kind::Unregister(Unregister { set: "b".to_owned(), address: "three".to_owned() }));
    ensemble.decide(broker_down("four", vec![]));
    for (address, cause, evidence) in [
        ("one", "no registration or heartbeat", "timeout 1000 ms; broker ID 0; other brokers in the route 3"),
        ("two", "no member had a connection", "timeout 300 ms; broker ID 1; other brokers in the route 2"),
        ("three", "the broker unregistered", "broker ID 2; other brokers in the route 1"),
        ("four", "a test", "broker ID 3; other brokers in the route 0"),
    ] {
        let [record] = &ensemble.records(&format!("broker/{address}"))[..] else { panic!("{address} has one record") };
        assert_eq!(record[0], "left the routes of set b");
        assert!(record[1].starts_with(cause) && record[2] == evidence, "{record:?}");
    }
    assert_eq!(ensemble.records("b").len(), 4);
    assert!(ensemble.why("b").starts_with("Broker set b is in no route."));
}

#[test]
fn unknown_and_invalid_subjects_are_refused() {
    let ensemble = without_records(Ensemble::with_replicas());
    for subject in ["", "broker/", "b\0", &"b".repeat(2000)] {
        assert!(matches!(explain(&ensemble.state, subject), Err(UnknownSubject::Invalid)), "{subject:?}");
    }
    for subject in ["c", "broker/three"] {
        assert!(matches!(explain(&ensemble.state, subject), Err(UnknownSubject::NotFound(_))), "{subject:?}");
    }
}

#[test]
fn pages_list_each_resource_once_from_any_cursor() {
    // The controller alone knows `b`.
    let mut ensemble = Ensemble::with_replicas();
    for set in ["a", "ab", "c"] {
        ensemble.decide(Kind::Register(Register { set: set.to_owned(), ..register(0, set, 1, &["T", "U"]) }));
    }
    let listed = |kind: &str, start: &[u8], limit: usize| {
        let mut all: Vec<Resource> = Vec::new();
        let mut start = Some(start.to_vec());
        while let Some(first) = start {
            let mut page = Page::new(first, limit);
            page.fill(|query| crate::browser::list_all(&ensemble.state, kind, query));
            all.extend_from_slice(page.items());
            start = page.next().map(<[u8]>::to_vec);
        }
        all
    };
    for (kind, count, from_b) in [("broker_sets", 4, 2), ("brokers", 3, 1), ("topics", 6, 2)] {
        let all = listed(kind, b"", 100);
        assert_eq!((all.len(), &listed(kind, b"", 1)), (count, &all), "{kind}");
        assert_eq!(listed(kind, b"ab\xff\0", 1), all[count - from_b..], "{kind}");
    }
    assert_eq!(summary(&ensemble.state, ensemble.limits).value("broker_sets"), Some(&Value::Unsigned(4)));
    ensemble.limits.topics = 6;
    assert_eq!(ensemble.problems(), [0, 0, 0, 1]);
}
