//! Sets that come with messages, in every order in which their brokers can start.

use node::{Context, NodeId, Protocol as _};
use state::State;

use crate::command::{
    AdoptReplica, AlterInSync, ApplyId, BrokerDown, Candidate, CleanMetadata, Import, Kind, RegisterReplica,
    ReportPosition,
};
use crate::error::code;
use crate::migration::EPOCH_GAP;
use crate::tables::{self, BROKERS, DataVersion, ReplicaSet, SPECS};
use crate::wire::Response;

/// A broker as the previous controllers left it: its ID there, its last epoch, and the end of its log.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Broker(u64, i32, i64);

impl Broker {
    fn address(self) -> String {
        format!("broker-{}", self.0)
    }
}

/// A master with messages that nobody else has; and a deposed master whose log is longer, but older.
const HISTORIES: [[Broker; 3]; 2] = [
    [Broker(1, 5, 300), Broker(2, 5, 400), Broker(3, 5, 100)],
    [Broker(1, 5, 500), Broker(2, 7, 400), Broker(3, 7, 390)],
];
/// The broker that has all acknowledged messages in both.
const NEWEST: &str = "broker-2";

struct Ensemble {
    state: State,
    random: u64,
    /// The brokers that have registered, with their IDs here.
    running: Vec<(u64, Broker)>,
}

impl Ensemble {
    fn new() -> Ensemble {
        Ensemble { state: State::new(&SPECS), random: 0, running: Vec::new() }
    }

    fn decide(&mut self, kind: Kind) -> Response {
        self.random += 1;
        let mut transaction = self.state.begin(0);
        let answer = super::RocketMq::default().prepare(
            &Context { random: self.random, origin: NodeId(1), term: 1, expiry: None },
            &mut transaction,
            &kind.into_request(),
        );
        transaction.finish();
        tables::decode(&answer)
    }

    fn set(&self) -> ReplicaSet {
        tables::replica_set(&self.state, "b").unwrap_or_default()
    }

    fn master(&self) -> Option<String> {
        self.set().master_address().map(|(_, address)| address.to_owned())
    }

    /// The import is out of date: it takes replica 1 for the master, and all for in sync.
    fn import(&mut self, brokers: &[Broker]) {
        let replicas = brokers.iter().map(|broker| (broker.0, broker.address())).collect();
        let in_sync = brokers.iter().map(|broker| broker.0).collect();
        let import =
            Import { set: "b".to_owned(), replicas, master: Some(1), master_epoch: 5, in_sync, in_sync_epoch: 9 };
        assert_eq!(self.decide(Kind::Import(import)).code, code::SUCCESS);
    }

    fn heard((id, Broker(_, epoch, max_offset)): (u64, Broker)) -> Candidate {
        Candidate { set: "b".to_owned(), id, epoch, max_offset, priority: 0 }
    }

    fn candidates(&self) -> Vec<Candidate> {
        self.running.iter().copied().map(Ensemble::heard).collect()
    }

    fn heartbeat(&mut self, id: u64, broker: Broker, is_settled: bool) {
        self.running.retain(|(known, _)| *known != id);
        self.running.push((id, broker));
        let heard = Ensemble::heard((id, broker));
        let candidates = self.candidates();
        let cluster = "C".to_owned();
        let address = broker.address();
        self.decide(Kind::ReportPosition(ReportPosition {
            cluster,
            address,
            timeout_milliseconds: 10_000,
            heard,
            is_settled,
            candidates,
        }));
    }

    fn elect(&mut self, id: Option<u64>, is_designated: bool) -> Response {
        self.decide(super::tests::elect(id, is_designated, self.candidates()))
    }

    /// What a broker asks when it starts. Returns the last answer.
    fn start(&mut self, broker: Broker, has_identity: bool) -> Response {
        let cluster = "C".to_owned();
        let set = "b".to_owned();
        let address = broker.address();
        let id = if has_identity { broker.0 } else { self.set().next_id.max(1) };
        if !has_identity {
            let apply = ApplyId { cluster: cluster.clone(), set: set.clone(), id, check_code: format!("{address};1") };
            assert_eq!(self.decide(Kind::ApplyId(apply)).code, code::SUCCESS);
        }
        let joined =
            self.decide(Kind::AdoptReplica(AdoptReplica { cluster, join: RegisterReplica { set, id, address } }));
        if joined.code != code::SUCCESS || joined.fields.contains_key("masterBrokerId") {
            return joined;
        }
        self.heartbeat(id, broker, false);
        self.elect(Some(id), false)
    }

    /// A running broker has this ID in routes.
    fn route(&mut self, id: u64, broker: Broker, state_version: i64) {
        let version = DataVersion { state_version, ..DataVersion::default() };
        let row = tables::Broker { address: broker.address(), version, ..tables::Broker::default() };
        let mut transaction = self.state.begin(0);
        transaction.put(
            BROKERS,
            &tables::key("b", &id.to_be_bytes()),
            &prost::Message::encode_to_vec(&row),
            state::LeaseId::NONE,
        );
        transaction.finish();
    }

    fn id_of(&self, address: &str) -> u64 {
        self.running.iter().find(|(_, broker)| broker.address() == address).unwrap().0
    }
}

const ORDERS: [[usize; 3]; 6] = [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]];

/// The import comes before the start with this number, or never. Bit N of `deleted` deletes `brokerIdentity` of broker N.
fn moves(brokers: [Broker; 3], order: [usize; 3], import: Option<usize>, deleted: u8) {
    let case = format!("{brokers:?} in order {order:?}, import {import:?}, deleted {deleted:03b}");
    let mut ensemble = Ensemble::new();
    for (step, place) in order.into_iter().enumerate() {
        if import == Some(step) {
            ensemble.import(&brokers);
        }
        ensemble.elect(None, false);
        assert_eq!(ensemble.master(), None, "{case}");
        let answer = ensemble.start(brokers[place], deleted & (1 << place) == 0);
        if answer.code == code::CONTROLLER_BROKER_ID_INVALID {
            // A broker without an identity has taken its ID. The operator does what the refusal says.
            assert!(answer.remark.unwrap().contains("brokerIdentity"), "{case}");
            ensemble.start(brokers[place], false);
        }
    }
    if import == Some(3) {
        ensemble.import(&brokers);
    }
    let answer = ensemble.elect(None, false);
    if import.is_none() {
        let newest = ensemble.id_of(NEWEST);
        let remark = answer.remark.unwrap();
        assert!(remark.ends_with(&format!("electMaster -a MEMBER -c C -bn b -b {newest}`")), "{case}: {remark}");
        for other in ["broker-1", "broker-3"] {
            assert_eq!(ensemble.elect(Some(ensemble.id_of(other)), true).code, code::CONTROLLER_ELECT_MASTER_FAILED);
        }
        assert_eq!(ensemble.elect(Some(newest), true).code, code::SUCCESS, "{case}");
    }
    assert_eq!(ensemble.master().as_deref(), Some(NEWEST), "{case}");
    let set = ensemble.set();
    assert_eq!((set.master_epoch, set.replicas.len()), (brokers[1].1 + EPOCH_GAP, 3), "{case}");
    assert!(
        deleted != 0 || set.replicas.iter().all(|(id, replica)| replica.address == format!("broker-{id}")),
        "{case}"
    );
}

#[test]
fn no_order_of_starting_elects_a_broker_that_lacks_messages() {
    for (brokers, order) in HISTORIES.into_iter().flat_map(|brokers| ORDERS.map(|order| (brokers, order))) {
        for import in [None, Some(0), Some(1), Some(2), Some(3)] {
            (0..8).for_each(|deleted| moves(brokers, order, import, deleted));
        }
    }
}

#[test]
fn a_set_of_the_same_name_in_another_installation_is_not_imported() {
    let mut ensemble = Ensemble::new();
    ensemble.route(0, Broker(1, 5, 300), 5);
    let replicas = [(1, "elsewhere".to_owned())].into();
    let refusal = ensemble.decide(Kind::Import(Import { set: "b".to_owned(), replicas, ..Import::default() }));
    assert!(refusal.remark.unwrap().contains("another installation"));
    assert!(ensemble.set().replicas.is_empty());

    ensemble.import(&HISTORIES[0]);
    assert_eq!(ensemble.set().replicas.len(), 3);
}

#[test]
fn a_running_master_keeps_its_office_once_all_have_left_the_previous_controllers() {
    // The heartbeat of the slave is later than that of its master.
    let slave = Broker(1, 6, 410);
    let master = Broker(2, 6, 400);
    let mut ensemble = Ensemble::new();
    ensemble.import(&[slave, master]);
    ensemble.heartbeat(1, slave, true);
    ensemble.heartbeat(2, master, false);
    assert!(ensemble.elect(None, false).remark.unwrap().contains("has just arrived"));
    let alone = AlterInSync { set: "b".to_owned(), master: 2, master_epoch: 6, in_sync: vec![2], in_sync_epoch: 9 };
    assert_eq!(ensemble.decide(Kind::AlterInSync(alone)).code, code::CONTROLLER_INVALID_MASTER);
    assert_eq!(
        crate::query::replicas::of_set(&ensemble.state, "b").fields["masterEpoch"],
        "0",
        "running brokers ask nothing"
    );
    ensemble.heartbeat(2, master, true);
    // Neither a missing route nor one of an earlier epoch tells the master.
    for _ in 0..2 {
        assert!(ensemble.elect(None, false).remark.unwrap().contains("may be a running master"));
        ensemble.route(0, slave, 5);
        ensemble.route(1, master, 5);
    }
    ensemble.route(0, master, 6);
    ensemble.route(1, slave, 6);
    assert_eq!(ensemble.elect(Some(1), true).code, code::CONTROLLER_ELECT_MASTER_FAILED);
    ensemble.elect(None, false);
    let set = ensemble.set();
    assert_eq!((set.master, set.master_epoch, set.in_sync_epoch), (Some(2), 6 + EPOCH_GAP, 9 + EPOCH_GAP));
    ensemble.import(&[slave, master]);
    assert_eq!(ensemble.set(), set, "a later import changes nothing");
}

#[test]
fn a_set_waits_for_a_broker_that_left_again_or_that_the_import_missed() {
    let [one, two, three] = HISTORIES[0];
    let mut ensemble = Ensemble::new();
    ensemble.import(&[one, two]);
    ensemble.start(two, true);
    ensemble.decide(Kind::BrokerDown(BrokerDown { address: two.address(), ..BrokerDown::default() }));
    assert!(ensemble.start(one, true).remark.unwrap().contains("replica 2 (broker-2, last seen in sync)"));
    ensemble.route(0, three, 5);
    assert!(ensemble.start(two, true).remark.unwrap().contains("broker broker-3 has a route"));
    ensemble.start(three, true);
    assert_eq!(ensemble.master().unwrap(), NEWEST);
}

#[test]
fn an_empty_broker_that_starts_first_becomes_the_master_of_no_broker_with_messages() {
    let mut ensemble = Ensemble::new();
    assert_eq!(ensemble.start(Broker(9, -1, 0), false).code, code::SUCCESS);
    ensemble.heartbeat(1, Broker(9, 1, 0), false);
    assert_eq!(ensemble.start(Broker(2, 1, 400), true).code, code::CONTROLLER_BROKER_NEED_TO_BE_REGISTERED);
    assert_eq!(ensemble.start(Broker(1, 1, 300), true).code, code::CONTROLLER_BROKER_ID_INVALID);
    let answer = ensemble.start(Broker(2, 1, 400), false);
    assert_eq!((answer.code, ensemble.master()), (code::CONTROLLER_ELECT_MASTER_FAILED, None));
}

#[test]
fn a_longer_log_without_epochs_is_not_passed_over() {
    let brokers = [Broker(1, 5, 300), Broker(2, -1, 400)];
    let mut ensemble = Ensemble::new();
    ensemble.import(&brokers);
    ensemble.start(brokers[0], true);
    assert!(ensemble.start(brokers[1], true).remark.unwrap().contains("replica 2 has newer messages"));
    ensemble.elect(Some(2), true);
    assert_eq!(ensemble.master().unwrap(), NEWEST);
}

#[test]
fn a_broker_that_starts_without_its_messages_gives_none_up() {
    let master = Broker(1, 6, 400);
    let behind = Broker(2, 5, 300);
    // Without its whole store, and without the folder of its messages.
    for (emptied, has_identity, cause) in
        [(Broker(1, -1, 0), false, "broker-1 has no messages"), (Broker(1, 6, 0), true, "replica 2 has newer messages")]
    {
        let mut ensemble = Ensemble::new();
        let replicas = [master, behind].map(|broker| (broker.0, broker.address())).into();
        ensemble.decide(Kind::Import(Import { set: "b".to_owned(), replicas, in_sync: vec![1], ..Import::default() }));
        ensemble.start(behind, true);
        let remark = ensemble.start(emptied, has_identity).remark.unwrap_or_default();
        assert_eq!(ensemble.master(), None);
        assert!(remark.contains(cause), "{remark}");
        let without_store = ensemble.state.clone();

        ensemble.decide(Kind::BrokerDown(BrokerDown { address: master.address(), ..BrokerDown::default() }));
        // The ID that it took without its store.
        ensemble.decide(Kind::CleanMetadata(CleanMetadata { set: "b".to_owned(), ids: vec![3], with_living: false }));
        ensemble.start(master, true);
        assert_eq!(ensemble.master().unwrap(), "broker-1", "{emptied:?}");

        ensemble.state = without_store;
        assert_eq!(ensemble.elect(Some(2), true).code, code::SUCCESS, "the operator gives the store up");
    }
}

/// The successor of a master that wrote the first messages of its epoch alone writes under the same epoch.
#[test]
fn the_longer_log_of_a_deposed_master_does_not_win_within_an_epoch() {
    let deposed = Broker(1, 6, 500);
    let successor = Broker(2, 6, 450);
    let mut ensemble = Ensemble::new();
    let replicas = [deposed, successor].map(|broker| (broker.0, broker.address())).into();
    ensemble.decide(Kind::Import(Import { set: "b".to_owned(), replicas, in_sync: vec![2], ..Import::default() }));
    ensemble.start(deposed, true);
    let remark = ensemble.start(successor, true).remark.unwrap_or_default();
    assert_eq!(ensemble.master(), None);
    assert!(remark.contains("replica 1 has the longer log, but replica 2 was last seen in sync"), "{remark}");
    ensemble.elect(Some(2), true);
    assert_eq!(ensemble.master().unwrap(), NEWEST);
}

#[test]
fn a_new_replica_follows_a_master_that_has_its_messages() {
    let mut ensemble = Ensemble::new();
    ensemble.start(Broker(1, -1, 0), false);
    ensemble.heartbeat(1, Broker(1, 1, 500), false);
    for broker in [Broker(2, -1, 0), Broker(3, 1, 400)] {
        assert_eq!(ensemble.start(broker, false).fields["masterAddress"], "broker-1");
    }
}

#[test]
fn after_a_restored_backup_a_set_waits_for_all_its_replicas() {
    let mut ensemble = Ensemble::new();
    for id in [1, 2] {
        ensemble.start(Broker(id, -1, 0), false);
    }
    ensemble.running = vec![(1, Broker(1, 6, 90))];
    ensemble.elect(None, false);
    ensemble.start(Broker(1, 6, 90), true);
    assert_eq!(ensemble.master(), None);
    ensemble.start(Broker(2, 7, 80), true);
    assert_eq!(ensemble.master().unwrap(), NEWEST);
}
