//! Real Kafka brokers with the ensemble as their controllers.

use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::kafka::{Brokers, Controllers, Setup, administer, ask};

/// Acknowledged writes between two events.
const WRITES: &str = "advance 300";

#[test]
fn brokers_lose_nothing_when_a_broker_and_the_leading_member_are_killed() {
    let mut ensemble = Ensemble::start(3).unwrap();
    let mut brokers = Brokers::start(&ensemble, 3).unwrap();
    let mut client = brokers.client().unwrap();
    assert_eq!(ask(&mut client, "create numbers 3 3 2").unwrap(), "created");
    assert_eq!(ask(&mut client, "start numbers 10").unwrap(), "started");
    ask(&mut client, WRITES).unwrap();

    brokers.kill(1).unwrap();
    ask(&mut client, WRITES).unwrap();
    crate::why::subjects::last_decision(&ensemble, "kafka/broker/1", "fenced");
    let leader = ensemble.leader_known_by("m1").unwrap();
    ensemble.kill(&leader).unwrap();
    ask(&mut client, WRITES).unwrap();
    // It registers anew, which takes a leader.
    brokers.restart(&[1]).unwrap();
    assert_eq!(ask(&mut client, "transactions numbers 6").unwrap(), "done");
    ask(&mut client, WRITES).unwrap();

    let wrote = ask(&mut client, "stop").unwrap();
    let count = wrote.strip_prefix("wrote ").unwrap();
    assert_eq!(ask(&mut client, "read numbers").unwrap(), format!("read {count}, missing 0, aborted 0"));
    ensemble.restart(&leader).unwrap();
    ensemble.stop().unwrap();
}

#[test]
fn the_tools_of_kafka_administer_a_cluster_with_users_and_acls() {
    let ensemble = Ensemble::start_with(1, &["kafka.authorization=true", "kafka.super_users=User:ANONYMOUS"]).unwrap();
    let controllers = Controllers::of(&ensemble).unwrap();
    let setup = Setup { has_users: true, ..Setup::usual() };
    let brokers = Brokers::start_under(&controllers, 2, setup).unwrap();
    administer(&brokers, &controllers.addresses).unwrap();
    drop(brokers);
    ensemble.stop().unwrap();
}
