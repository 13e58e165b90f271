//! The work of requests on a large state, and the limits of the tables.

use node::Step;
use state::Work;

use super::harness::{BUDGET, Ensemble};
use super::tests::register;
use super::{IS_PARTLY_TAKEN, Limits};
use crate::command::{
    ApplyId, BrokerDown, DeleteTopic, Kind, Register, RegisterTopic, SetWritePermission, Suspect, Unregister,
    UpdateKvConfig,
};
use crate::error::code;
use crate::query::routes::{self, Listed, Routes};
use crate::tables::{self, BROKERS, Queues, TOPICS};
use crate::wire::Response;
use crate::wire::json::TooLarge;

/// The most topics of one command.
const MANY: usize = 4096;

/// The master of a set, with the topics `0` to `count - 1`. Its address is the name of the set.
fn master(set: &str, count: usize) -> Register {
    let names: Vec<String> = (0..count).map(|n| n.to_string()).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    Register { set: set.to_owned(), ..register(0, set, 1, &names) }
}

fn unregister(set: &str) -> Kind {
    Kind::Unregister(Unregister { set: set.to_owned(), address: set.to_owned() })
}

impl Ensemble {
    fn add(&mut self, set: &str, count: usize) -> Response {
        self.decide(Kind::Register(master(set, count))).0
    }

    /// No step of the last request was far beyond its budget, and all of them together cost at most this.
    #[track_caller]
    fn assert_cost(&self, most: usize) {
        let costs: Vec<u64> = self.steps.iter().map(|work| work.cost()).collect();
        assert!(costs.iter().all(|cost| *cost < 2 * BUDGET), "{costs:?}");
        assert!(costs.iter().sum::<u64>() <= most as u64, "{costs:?}");
    }
}

#[test]
fn work_over_all_topics_of_a_set_goes_in_steps_and_is_linear() {
    let mut ensemble = Ensemble::new();
    assert_eq!(ensemble.add("b", MANY).code, code::SUCCESS);
    ensemble.assert_cost(12 * MANY);
    assert_eq!(tables::brokers(&ensemble.state, "b")[0].1.version, master("b", 0).broker.version);
    ensemble.add("c", 2);
    for (may_write, field, expected) in [(false, "wipeTopicCount", 4), (true, "addTopicCount", 6)] {
        let (answer, _) =
            ensemble.decide(Kind::SetWritePermission(SetWritePermission { set: "b".to_owned(), may_write }));
        assert_eq!(answer.fields[field], MANY.to_string());
        ensemble.assert_cost(6 * MANY);
        assert!(tables::topics(&ensemble.state, "b", "").all(|(_, queues)| queues.permissions == expected));
        assert!(tables::topics(&ensemble.state, "c", "").all(|(_, queues)| queues.permissions == 6));
    }
    let deleted = master("b", MANY).topics.into_keys().collect();
    ensemble.decide(Kind::Register(Register { deleted, ..master("b", 0) }));
    ensemble.assert_cost(12 * MANY);
    assert_eq!(ensemble.state.len(TOPICS), 2);
}

#[test]
fn a_set_leaves_with_all_its_topics_in_one_small_decision() {
    let mut ensemble = Ensemble::new();
    ensemble.add("b", MANY);
    ensemble.add("c", 2);
    let full = ensemble.state.clone();
    let lost = Kind::BrokerDown(BrokerDown { address: "b".to_owned(), ..BrokerDown::default() });
    for request in [Some(unregister("b")), Some(lost), None] {
        ensemble.state = full.clone();
        match request {
            Some(request) => drop(ensemble.decide(request)),
            None => ensemble.expire("b"),
        }
        ensemble.assert_cost(100);
        assert_eq!((ensemble.state.len(BROKERS), ensemble.state.len(TOPICS)), (1, 2));
    }
}

#[test]
fn a_registration_that_stops_between_its_steps_is_completed_by_the_next_one() {
    let mut ensemble = Ensemble::new();
    let request = Kind::Register(master("b", 500)).into_request();
    assert!(matches!(ensemble.step(&request, &[]).0, Step::More(_)));
    assert_ne!(tables::brokers(&ensemble.state, "b")[0].1.version, master("b", 0).broker.version);
    ensemble.submit(&request);
    assert_eq!(ensemble.state.len(TOPICS), 500);
}

#[test]
fn a_topic_of_many_sets_comes_and_goes_in_steps() {
    const SETS: usize = 500;
    let mut ensemble = Ensemble::new();
    let sets = || (0..SETS).map(|n| format!("s{n}"));
    sets().for_each(|set| drop(ensemble.add(&set, 2)));
    ensemble.assert_cost(100);
    let queues = sets().map(|set| (set, Queues::default())).collect();
    ensemble.decide(Kind::RegisterTopic(RegisterTopic { topic: "T".to_owned(), queues }));
    ensemble.assert_cost(12 * SETS);
    assert_eq!(ensemble.state.len(TOPICS), 3 * SETS);
    ensemble.decide(Kind::DeleteTopic(DeleteTopic { topic: "T".to_owned(), cluster: None }));
    ensemble.assert_cost(24 * SETS);
    assert_eq!(ensemble.state.len(TOPICS), 2 * SETS);
    ensemble.decide(Kind::Suspect(Suspect { address: "s7".to_owned(), timeout_milliseconds: 10 }));
    ensemble.assert_cost(2 * SETS);
    ensemble.decide(Kind::BrokerDown(BrokerDown { address: "s7".to_owned(), ..BrokerDown::default() }));
    ensemble.assert_cost(2 * SETS);
    assert_eq!(ensemble.state.len(BROKERS), SETS - 1);
}

#[test]
fn a_route_and_a_setting_read_one_setting_of_many() {
    let mut ensemble = Ensemble::new();
    ensemble.add("b", 2);
    for n in 0..1000 {
        let namespace = routes::ORDER.to_owned();
        let value = Some("b:4".to_owned());
        ensemble.decide(Kind::UpdateKvConfig(UpdateKvConfig { namespace, key: n.to_string(), value }));
    }
    let routes = Routes::new(&crate::settings::RocketMqSettings { order_messages: true, ..Default::default() });
    let (answers, work) = Work::of(|| {
        let route = routes.of_topic(&ensemble.state, "1", routes::Form::default(), 1000).unwrap();
        (route, routes::setting(&ensemble.state, routes::ORDER, "1", 1000).unwrap())
    });
    assert!(std::str::from_utf8(&answers.0.body).unwrap().contains("b:4") && answers.1.fields["value"] == "b:4");
    assert!(work.rows_read < 20, "{work:?}");
}

#[test]
fn a_list_of_topics_allocates_no_more_than_its_limit() {
    let mut ensemble = Ensemble::new();
    ensemble.add("b", MANY);
    ensemble.add("c", MANY + 1);
    let list = |limit| {
        let mut answer = None;
        let used = allocation_counter::measure(|| answer = Some(routes::topics(&ensemble.state, &Listed::All, limit)));
        (answer.unwrap(), used.bytes_max)
    };
    let (Err(TooLarge(needed)), measuring) = list(1024) else { panic!("the list is longer") };
    assert!(measuring < 8 << 10, "{measuring}");
    let (answer, writing) = list(needed);
    assert!(writing < 2 * needed as u64, "{writing} for {needed}");
    let body: serde_json::Value = serde_json::from_slice(&answer.unwrap().body).unwrap();
    assert_eq!(body["topicList"], serde_json::json!(master("c", MANY + 1).topics.keys().collect::<Vec<_>>()));
}

#[test]
fn topics_have_a_limit_and_a_set_that_was_there_comes_back() {
    let mut ensemble = Ensemble::new();
    ensemble.limits.topics = 100;
    assert_eq!(ensemble.add("b", 60).code, code::SUCCESS);
    ensemble.decide(unregister("b"));
    let refusal = ensemble.add("c", 500);
    assert!(refusal.remark.unwrap().contains("rocketmq.topics = 100") && refusal.fields.contains_key(IS_PARTLY_TAKEN));
    assert_eq!((ensemble.state.len(BROKERS), ensemble.state.len(TOPICS)), (1, 100));
    let queues = [("c".to_owned(), Queues::default())].into();
    let single = Kind::RegisterTopic(RegisterTopic { topic: "T".to_owned(), queues });
    assert_eq!(ensemble.decide(single).0.code, code::SYSTEM_ERROR);

    assert_eq!(ensemble.add("b", 60).code, code::SUCCESS);
    assert_eq!(ensemble.add("b", 61).code, code::SYSTEM_ERROR);
    assert_eq!(ensemble.state.len(TOPICS), 160);
    // Sets that leave and return in turns gain nothing.
    ensemble.decide(unregister("b"));
    ensemble.decide(unregister("c"));
    ensemble.add("d", 100);
    assert_eq!([ensemble.add("c", 100).code, ensemble.add("b", 60).code], [code::SUCCESS, code::SYSTEM_ERROR]);
    assert_eq!(ensemble.state.len(TOPICS), 200);
}

#[test]
fn static_topics_have_a_limit_in_bytes() {
    let mut ensemble = Ensemble::new();
    ensemble.limits.route_bytes = 10_000;
    let mut registration = master("b", 100);
    registration.mappings = registration.topics.keys().map(|topic| (topic.clone(), "1".repeat(1000))).collect();
    let (answer, _) = ensemble.decide(Kind::Register(registration));
    assert!(answer.remark.unwrap().contains("rocketmq.route_bytes = 10000"));
    assert!(ensemble.state.bytes() < 12_000 && ensemble.state.is_empty(TOPICS), "no topic lacks its mapping");
}

#[test]
fn brokers_and_sets_have_a_limit_and_a_set_that_was_there_comes_back() {
    let mut ensemble = Ensemble::new();
    ensemble.limits = Limits { brokers: 2, ..Limits::default() };
    ensemble.add("b", 2);
    ensemble.decide(unregister("b"));
    assert_eq!(["c", "d", "e", "b", "c"].map(|set| ensemble.add(set, 2).code), [0, 0, code::SYSTEM_ERROR, 0, 0]);
    let mut apply = |set: &str, id| {
        let apply = ApplyId { set: set.to_owned(), id, check_code: format!("{set};{id}"), ..ApplyId::default() };
        ensemble.decide(Kind::ApplyId(apply)).0.code
    };
    assert_eq!([apply("b", 1), apply("c", 1), apply("d", 1), apply("b", 2)], [0, 0, code::SYSTEM_ERROR, 0]);
    for set in ["b", "c", "d"] {
        ensemble.decide(unregister(set));
    }
    assert_eq!(ensemble.state.len(tables::CHANGES), 3, "two former sets are remembered");
}
