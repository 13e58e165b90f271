//! Decisions that no recorded frame shows, on a state without members.

use node::Protocol as _;
use serde_json::{Value, json};

use super::RocketMq;
use super::harness::Ensemble;
use crate::command::{
    AlterInSync, ApplyId, BrokerDown, Candidate, CleanMetadata, DeleteTopic, ElectMaster, Kind, Objection, Refute,
    Register, RegisterReplica, ReplicaUp, SetWritePermission, Suspect, Unregister, UpdateKvConfig,
};
use crate::error::code;
use crate::query::routes::{self, Routes};
use crate::tables::{self, Broker, DataVersion, Queues, SPECS};

impl Ensemble {
    fn code(&mut self, kind: Kind) -> i32 {
        self.decide(kind).0.code
    }

    /// The addresses of the set `b` as routes have them.
    fn addresses(&self) -> Vec<(u64, String)> {
        tables::brokers(&self.state, "b").into_iter().map(|(id, broker)| (id, broker.address)).collect()
    }

    fn route(&self, topic: &str) -> Option<Value> {
        let answer = Routes::default().of_topic(&self.state, topic, routes::Form::default(), usize::MAX).unwrap();
        (answer.code == code::SUCCESS).then(|| serde_json::from_slice(&answer.body).unwrap())
    }

    /// Two replicas with the addresses `one` and `two`; the first is master, and both are in sync.
    pub(super) fn with_replicas() -> Ensemble {
        let mut ensemble = Ensemble::new();
        for (id, address) in [(1, "one"), (2, "two")] {
            assert_eq!(ensemble.code(apply(id, &format!("{address};0"))), code::SUCCESS);
            assert_eq!(ensemble.code(join(id, address)), code::SUCCESS);
        }
        assert_eq!(ensemble.code(elect(Some(1), false, vec![])), code::SUCCESS);
        assert_eq!(ensemble.code(alter(1, 1, &[1, 2], 1)), code::SUCCESS);
        ensemble
    }

    /// Master, its epoch, and the replicas in sync.
    fn master(&self) -> (Option<u64>, i32, Vec<u64>) {
        let set = tables::replica_set(&self.state, "b").unwrap();
        (set.master, set.master_epoch, set.in_sync)
    }
}

pub(super) fn register(id: u64, address: &str, state_version: i64, topics: &[&str]) -> Register {
    let broker = Broker {
        cluster: "C".to_owned(),
        address: address.to_owned(),
        version: DataVersion { state_version, ..DataVersion::default() },
        timeout_milliseconds: 1000,
        acting_master: Some(false),
        ..Broker::default()
    };
    let queues = Queues { read: 4, write: 4, permissions: 6, system_flag: 0 };
    let topics = topics.iter().map(|topic| ((*topic).to_owned(), queues)).collect();
    Register { set: "b".to_owned(), id, broker, topics, ..Register::default() }
}

fn apply(id: u64, check_code: &str) -> Kind {
    Kind::ApplyId(ApplyId { cluster: "C".to_owned(), set: "b".to_owned(), id, check_code: check_code.to_owned() })
}

fn join(id: u64, address: &str) -> Kind {
    Kind::RegisterReplica(RegisterReplica { set: "b".to_owned(), id, address: address.to_owned() })
}

pub(super) fn elect(id: Option<u64>, is_designated: bool, candidates: Vec<Candidate>) -> Kind {
    Kind::ElectMaster(ElectMaster {
        set: "b".to_owned(),
        id,
        is_designated,
        candidates,
        cause: "a test".to_owned(),
        evidence: String::new(),
        objections: Vec::new(),
    })
}

fn alter(master: u64, master_epoch: i32, in_sync: &[u64], in_sync_epoch: i32) -> Kind {
    let in_sync = in_sync.to_vec();
    Kind::AlterInSync(AlterInSync { set: "b".to_owned(), master, master_epoch, in_sync, in_sync_epoch })
}

pub(super) fn heard(id: u64, epoch: i32, max_offset: i64) -> Candidate {
    Candidate { set: "b".to_owned(), id, epoch, max_offset, priority: 0 }
}

pub(super) fn broker_down(address: &str, candidates: Vec<Candidate>) -> Kind {
    Kind::BrokerDown(BrokerDown {
        address: address.to_owned(),
        cause: "a test".to_owned(),
        candidates,
        evidence: String::new(),
        objections: Vec::new(),
    })
}

pub(super) fn replica_up(id: u64, address: &str) -> Kind {
    let set = "b".to_owned();
    let address = address.to_owned();
    Kind::ReplicaUp(ReplicaUp { set, id, address, timeout_milliseconds: 10_000, ..ReplicaUp::default() })
}

#[test]
fn a_new_master_takes_the_place_of_the_old_one_and_keeps_it() {
    let mut ensemble = Ensemble::new();
    ensemble.decide(Kind::Register(register(0, "one", 1, &["T", "U"])));
    ensemble.decide(Kind::Register(register(2, "two", 1, &["T", "U"])));
    assert_eq!(ensemble.addresses(), [(0, "one".to_owned()), (2, "two".to_owned())]);
    ensemble.decide(Kind::Register(register(0, "two", 2, &["T", "U"])));
    assert_eq!(ensemble.addresses(), [(0, "two".to_owned())]);
    // The old master does not know that it is one no longer.
    let (answer, is_written) = ensemble.decide(Kind::Register(register(0, "one", 1, &["T", "U"])));
    assert_eq!((answer.code, is_written), (code::SUCCESS, false));
    assert_eq!(ensemble.addresses(), [(0, "two".to_owned())]);
    assert_eq!(ensemble.state.lease_count(), 1, "leases end with their brokers");
}

#[test]
fn an_unchanged_registration_writes_nothing() {
    let mut ensemble = Ensemble::new();
    assert!(ensemble.decide(Kind::Register(register(0, "one", 1, &["T", "U"]))).1);
    assert!(!ensemble.decide(Kind::Register(register(0, "one", 1, &["T", "U"]))).1);
    // A part of the known topics is no change either.
    assert!(!ensemble.decide(Kind::Register(register(0, "one", 1, &["T"]))).1);
}

#[test]
fn a_suspicion_shortens_the_lease_until_a_member_objects_or_the_broker_registers() {
    let mut ensemble = Ensemble::new();
    let registration = Kind::Register(register(0, "one", 1, &["T", "U"]));
    let suspicion = Kind::Suspect(Suspect { address: "one".to_owned(), timeout_milliseconds: 300 });
    let objection = Kind::Refute(Refute { address: "one".to_owned() });
    let steps =
        [&registration, &suspicion, &suspicion, &objection, &objection, &suspicion, &registration].map(|kind| {
            let is_written = ensemble.decide(kind.clone()).1;
            let (_, lease, _) = tables::broker_at(&ensemble.state, "b", "one").unwrap();
            (is_written, ensemble.state.lease(lease).unwrap().ttl_milliseconds)
        });
    assert_eq!(
        steps,
        [(true, 1000), (true, 300), (false, 300), (true, 1000), (false, 1000), (true, 300), (true, 1000)]
    );
}

#[test]
fn a_set_that_an_older_member_registered_is_in_every_zone() {
    let mut ensemble = Ensemble::new();
    let form = routes::Form { zone: Some("east"), ..routes::Form::default() };
    for (has_no_zone, expected) in [(false, 1), (true, 0)] {
        let mut registration = register(0, "one", 1, &["T", "U"]);
        registration.broker.has_no_zone = has_no_zone;
        ensemble.decide(Kind::Register(registration));
        let route = Routes::default().of_topic(&ensemble.state, "T", form, usize::MAX).unwrap().body;
        let route: Value = serde_json::from_slice(&route).unwrap();
        assert_eq!(route["brokerDatas"].as_array().unwrap().len(), expected);
    }
}

#[test]
fn a_single_topic_changes_a_known_broker_alone() {
    let mut ensemble = Ensemble::new();
    assert_eq!(ensemble.code(Kind::Register(register(0, "one", 1, &["T"]))), code::SYSTEM_ERROR);
    ensemble.decide(Kind::Register(register(0, "one", 1, &["T", "U"])));
    assert_eq!(ensemble.code(Kind::Register(register(0, "one", 2, &["V"]))), code::SUCCESS);
    assert!(["T", "U", "V"].iter().all(|topic| ensemble.route(topic).is_some()));
}

#[test]
fn topics_end_with_the_last_broker_of_their_set() {
    let mut ensemble = Ensemble::new();
    ensemble.decide(Kind::Register(register(0, "one", 1, &["T", "U"])));
    ensemble.decide(Kind::Register(register(2, "two", 1, &["T", "U"])));
    ensemble.expire("one");
    assert_eq!(ensemble.route("T").unwrap()["brokerDatas"][0]["brokerAddrs"], json!({"2": "two"}));
    ensemble.decide(Kind::Unregister(Unregister { set: "b".to_owned(), address: "two".to_owned() }));
    assert_eq!(ensemble.route("T"), None);
    assert!(SPECS.iter().all(|spec| spec.name == "changes of routes" || ensemble.state.is_empty(spec.id)));
}

#[test]
fn a_deleted_topic_comes_back_if_the_broker_still_has_it() {
    let mut ensemble = Ensemble::new();
    ensemble.decide(Kind::Register(register(0, "one", 1, &["T", "U"])));
    ensemble.decide(Kind::SetWritePermission(SetWritePermission { set: "b".to_owned(), may_write: false }));
    let delete = |cluster: Option<&str>| {
        Kind::DeleteTopic(DeleteTopic { topic: "T".to_owned(), cluster: cluster.map(str::to_owned) })
    };
    ensemble.decide(delete(Some("D")));
    assert!(ensemble.route("T").is_some(), "it was deleted in another cluster");
    ensemble.decide(delete(Some("C")));
    assert_eq!(ensemble.route("T"), None);
    ensemble.decide(Kind::Register(register(0, "one", 1, &["T", "U"])));
    let permissions = |topic| ensemble.route(topic).unwrap()["queueDatas"][0]["perm"].clone();
    assert_eq!((permissions("T"), permissions("U")), (json!(6), json!(4)), "the permission of the other topic is kept");
}

#[test]
fn settings_are_written_once_however_many_members_are_told() {
    let mut ensemble = Ensemble::new();
    let put = |value: Option<&str>| {
        let namespace = routes::ORDER.to_owned();
        let key = "T".to_owned();
        Kind::UpdateKvConfig(UpdateKvConfig { namespace, key, value: value.map(str::to_owned) })
    };
    let written: Vec<bool> = [Some("b:4"), Some("b:4"), None, None].map(|value| ensemble.decide(put(value)).1).into();
    assert_eq!(written, [true, false, true, false]);
}

#[test]
fn an_id_is_for_life_and_for_one_broker() {
    let mut ensemble = Ensemble::new();
    assert_eq!(ensemble.code(apply(2, "one;1")), code::CONTROLLER_BROKER_ID_INVALID, "the first one is 1");
    assert_eq!(ensemble.code(apply(1, "one;1")), code::SUCCESS);
    assert_eq!(ensemble.code(apply(1, "one;1")), code::SUCCESS, "the answer was lost");
    assert_eq!(ensemble.code(apply(1, "two;1")), code::CONTROLLER_BROKER_ID_INVALID);
    let next = crate::query::replicas::next_id(&ensemble.state, "C", "b");
    assert_eq!(next.fields["nextBrokerId"], "2");
    assert_eq!(ensemble.code(join(2, "two")), code::CONTROLLER_BROKER_NEED_TO_BE_REGISTERED);
}

#[test]
fn a_dead_master_is_followed_by_the_best_replica_in_sync() {
    let mut ensemble = Ensemble::with_replicas();
    for (id, address) in [(3, "three"), (4, "four")] {
        ensemble.decide(apply(id, &format!("{address};0")));
        ensemble.decide(join(id, address));
    }
    assert_eq!(ensemble.code(alter(1, 1, &[1, 2, 3], 2)), code::SUCCESS);
    // The replica with the most messages is not in sync.
    ensemble.decide(broker_down("one", vec![heard(2, 1, 50), heard(3, 1, 60), heard(4, 1, 70)]));
    assert_eq!(ensemble.master(), (Some(3), 2, vec![3]));
    let (answer, _) = ensemble.decide(elect(Some(2), false, vec![]));
    assert_eq!(answer.code, code::CONTROLLER_MASTER_STILL_EXIST);
    assert_eq!((answer.fields["masterAddress"].as_str(), answer.fields["masterEpoch"].as_str()), ("three", "2"));
}

#[test]
fn a_set_waits_for_a_replica_in_sync() {
    let mut ensemble = Ensemble::with_replicas();
    assert_eq!(ensemble.code(alter(1, 1, &[1], 2)), code::SUCCESS);
    ensemble.decide(broker_down("one", vec![heard(2, 1, 50)]));
    assert_eq!(ensemble.master(), (None, 2, vec![1]));
    assert_eq!(ensemble.code(elect(Some(2), false, vec![])), code::CONTROLLER_ELECT_MASTER_FAILED);
    assert_eq!(ensemble.code(elect(None, false, vec![])), code::CONTROLLER_MASTER_NOT_AVAILABLE);
    assert_eq!(ensemble.master().1, 2, "a set without master loses none");
    ensemble.decide(replica_up(1, "one"));
    assert_eq!(ensemble.master(), (Some(1), 3, vec![1]));
}

/// The set after the loss of its master, with an objection to the slave.
fn with_lagging_slave() -> Ensemble {
    let mut ensemble = Ensemble::with_replicas();
    let objections = vec![Objection { set: "b".to_owned(), id: 2, reason: "lags".to_owned() }];
    ensemble.decide(Kind::BrokerDown(BrokerDown { address: "one".to_owned(), objections, ..BrokerDown::default() }));
    assert_eq!(ensemble.master(), (None, 2, vec![1, 2]));
    ensemble
}

#[test]
fn a_lost_master_gets_its_role_back_unless_it_has_restarted_with_fewer_messages() {
    for (has_restarted, expected) in [(false, (Some(1), 3, vec![1, 2])), (true, (Some(2), 3, vec![2]))] {
        let mut ensemble = with_lagging_slave();
        if has_restarted {
            ensemble.decide(join(1, "one"));
        }
        let Kind::ReplicaUp(back) = replica_up(1, "one") else { unreachable!() };
        ensemble.decide(Kind::ReplicaUp(ReplicaUp { candidates: vec![heard(1, 1, 40), heard(2, 1, 50)], ..back }));
        assert_eq!(ensemble.master(), expected);
    }
}

#[test]
fn a_master_that_restarts_within_its_timeout_is_compared_with_its_slave() {
    let mut ensemble = Ensemble::with_replicas();
    assert_eq!(ensemble.decide(join(1, "one")).0.fields.get("masterBrokerId"), None);
    ensemble.decide(elect(Some(1), false, vec![heard(1, 1, 10), heard(2, 1, 50)]));
    assert_eq!(ensemble.master(), (Some(2), 3, vec![2]));
}

/// The brokers have had one failover since the restored backup.
#[test]
fn an_epoch_without_a_master_hides_no_newer_master() {
    let mut ensemble = Ensemble::with_replicas();
    ensemble.decide(alter(1, 1, &[1], 2));
    ensemble.decide(broker_down("one", vec![]));
    ensemble.decide(join(1, "one"));
    ensemble.decide(elect(Some(1), false, vec![heard(1, 1, 10), heard(2, 2, 50)]));
    assert_eq!(ensemble.master(), (Some(2), 3, vec![2]));
}

#[test]
fn a_tool_ends_the_wait_for_a_replica_whose_disk_is_lost() {
    let mut ensemble = Ensemble::with_replicas();
    ensemble.decide(alter(1, 1, &[1], 2));
    ensemble.decide(broker_down("one", vec![]));
    ensemble.decide(Kind::CleanMetadata(CleanMetadata { set: "b".to_owned(), ids: vec![1], with_living: false }));
    assert_eq!(ensemble.code(elect(Some(2), false, vec![])), code::CONTROLLER_ELECT_MASTER_FAILED);
    assert_eq!(ensemble.code(elect(Some(2), true, vec![])), code::SUCCESS);
}

#[test]
fn a_dead_slave_is_a_problem_before_its_master_drops_it() {
    let mut ensemble = Ensemble::with_replicas();
    ensemble.decide(broker_down("two", vec![]));
    assert_eq!(crate::view::summary(&ensemble.state, ensemble.limits).count("under_replicated_sets"), 1);
}

#[test]
fn a_tool_chooses_among_living_replicas_in_sync() {
    let mut ensemble = Ensemble::with_replicas();
    assert_eq!(ensemble.code(elect(Some(2), true, vec![])), code::SUCCESS);
    assert_eq!(ensemble.master(), (Some(2), 2, vec![2]));
    for not_in_sync in [1, 7] {
        assert_eq!(ensemble.code(elect(Some(not_in_sync), true, vec![])), code::CONTROLLER_ELECT_MASTER_FAILED);
    }
    // Brokers that were in a newer epoch tell of the time before a restored backup.
    let restored = elect(Some(7), true, vec![heard(1, 8, 90)]);
    assert_eq!(ensemble.code(restored), code::CONTROLLER_ELECT_MASTER_FAILED, "no such broker is registered");
    assert_eq!(ensemble.master(), (Some(2), 2, vec![2]));
}

#[test]
fn replicas_in_sync_change_by_the_present_master_alone() {
    let mut ensemble = Ensemble::with_replicas();
    ensemble.decide(apply(3, "three;0"));
    for (alter, expected) in [
        (alter(1, 1, &[2, 1], 2), code::CONTROLLER_ALTER_SYNC_STATE_SET_FAILED),
        (alter(2, 1, &[2], 2), code::CONTROLLER_INVALID_MASTER),
        (alter(1, 0, &[1], 2), code::CONTROLLER_FENCED_MASTER_EPOCH),
        (alter(1, 1, &[1], 1), code::CONTROLLER_FENCED_SYNC_STATE_SET_EPOCH),
        (alter(1, 1, &[1, 7], 2), code::CONTROLLER_INVALID_REPLICAS),
        (alter(1, 1, &[1, 3], 2), code::CONTROLLER_BROKER_NOT_ALIVE),
        (alter(1, 1, &[2], 2), code::CONTROLLER_ALTER_SYNC_STATE_SET_FAILED),
    ] {
        assert_eq!(ensemble.code(alter), expected);
    }
    assert_eq!(ensemble.master(), (Some(1), 1, vec![1, 2]));
}

/// A backup was restored, or a tool deleted the set. Brokers ignore epochs below theirs for ever.
#[test]
fn epochs_rise_above_those_of_the_brokers() {
    let mut ensemble = Ensemble::with_replicas();
    // The state takes replica 1 for the master. The brokers have had others since.
    let (answer, _) = ensemble.decide(elect(None, false, vec![heard(1, 6, 90), heard(2, 7, 80)]));
    assert_eq!(answer.code, code::SUCCESS);
    assert_eq!(ensemble.master(), (Some(2), 8, vec![2]));
    let clean = |ids: &[u64], with_living| {
        Kind::CleanMetadata(CleanMetadata { set: "b".to_owned(), ids: ids.to_vec(), with_living })
    };
    assert_eq!(ensemble.code(clean(&[2], false)), code::CONTROLLER_INVALID_CLEAN_BROKER_METADATA);
    assert_eq!(ensemble.code(clean(&[], true)), code::SUCCESS);
    ensemble.decide(apply(1, "one;0"));
    ensemble.decide(join(1, "one"));
    ensemble.decide(elect(Some(1), false, vec![heard(1, 8, 90)]));
    assert_eq!(ensemble.master().0, None, "another broker may have newer messages");
    ensemble.decide(elect(Some(1), true, vec![heard(1, 8, 90)]));
    assert_eq!(ensemble.master(), (Some(1), 8 + crate::migration::EPOCH_GAP, vec![1]));
}

#[test]
fn a_row_has_a_limit() {
    let mut ensemble = Ensemble::new();
    for id in 1..=1024 {
        assert_eq!(ensemble.code(apply(id, "10.0.0.1:10911;1")), code::SUCCESS);
    }
    assert_eq!(ensemble.code(apply(1025, "10.0.0.1:10911;1")), code::CONTROLLER_BROKER_ID_INVALID);
    let value = "x".repeat(2 * super::REQUEST_BYTES_MAX);
    let large = UpdateKvConfig { namespace: "n".to_owned(), key: "k".to_owned(), value: Some(value) };
    assert_eq!(ensemble.code(Kind::UpdateKvConfig(large)), code::SYSTEM_ERROR);
}

#[test]
fn brokers_come_back_when_the_quota_is_used_up() {
    let is_essential = |kind| RocketMq::default().is_essential(&Kind::into_request(kind));
    assert!(
        is_essential(Kind::ElectMaster(ElectMaster::default())) && is_essential(Kind::ReplicaUp(ReplicaUp::default()))
    );
    assert!(!is_essential(apply(1, "a")) && !is_essential(Kind::UpdateKvConfig(UpdateKvConfig::default())));
    assert!(
        !is_essential(Kind::AdoptReplica(Default::default())) && !is_essential(Kind::RegisterTopic(Default::default()))
    );
}

#[test]
fn signs_of_life_are_urgent_and_data_are_not() {
    let is_urgent = |kind: Kind| RocketMq::default().is_urgent(&kind.into_request());
    let signs = [
        replica_up(1, "one"),
        Kind::Refute(Refute::default()),
        Kind::ReportPosition(crate::command::ReportPosition::default()),
    ];
    assert!(signs.into_iter().all(is_urgent));
    assert!(
        !is_urgent(Kind::Register(register(0, "one", 1, &["T"])))
            && !is_urgent(Kind::SetWritePermission(SetWritePermission::default()))
    );
}
