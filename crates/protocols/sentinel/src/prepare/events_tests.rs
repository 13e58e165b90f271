//! Tests of the events, in the forms that client libraries parse.

use super::harness::{Ensemble, address, server};
use crate::command::Kind;
use crate::controller::{Address, Failover, Server};

#[test]
fn a_set_announces_its_start_its_replicas_and_its_end() {
    let mut ensemble = Ensemble::new();
    ensemble.monitor("m", address(1));
    assert_eq!(ensemble.events, ["+monitor master m 127.0.0.1 1 quorum 2"]);
    let replica = Server::at(Address::new("::1", 2));
    ensemble.edit("m", |topology| (topology.master, topology.replicas) = (server(1), vec![replica]));
    assert_eq!(ensemble.events, ["+slave slave [::1]:2 ::1 2 @ m 127.0.0.1 1"]);
    ensemble.edit("m", |topology| topology.replicas[0].priority = Some(5));
    assert_eq!(ensemble.events, [""; 0]);
    ensemble.decide("*", Kind::Reset(()));
    assert_eq!(ensemble.events, ["+reset-master master m 127.0.0.1 1"]);
    ensemble.decide("m", Kind::Remove(()));
    assert_eq!(ensemble.events, ["-monitor master m 127.0.0.1 1"]);
}

#[test]
fn a_server_that_goes_down_and_returns_is_announced_both_times() {
    let mut ensemble = Ensemble::with_set();
    for (sign, is_down) in [('+', true), ('-', false)] {
        ensemble.edit("m", |topology| (topology.master.is_down, topology.replicas[1].is_down) = (is_down, is_down));
        let events = [
            "sdown master m 127.0.0.1 1",
            "odown master m 127.0.0.1 1",
            "sdown slave 127.0.0.1:3 127.0.0.1 3 @ m 127.0.0.1 1",
        ];
        assert_eq!(ensemble.events, events.map(|event| format!("{sign}{event}")));
    }
}

#[test]
fn a_failover_announces_one_switch_and_then_each_replica_again() {
    let mut ensemble = Ensemble::with_set();
    ensemble.edit("m", |topology| topology.master.is_down = true);
    let failover = Failover { target: Some(address(2)), ..Failover::default() };
    ensemble.edit("m", |topology| topology.failover = Some(failover));
    assert_eq!(
        ensemble.events,
        ["+try-failover master m 127.0.0.1 1", "+selected-slave slave 127.0.0.1:2 127.0.0.1 2 @ m 127.0.0.1 1"]
    );
    ensemble.edit("m", |topology| {
        let former = Server { is_down: true, needs_repoint: true, was_master: true, ..server(1) };
        topology.master = server(2);
        topology.replicas = vec![Server { needs_repoint: true, ..server(3) }, former];
        topology.failover = None;
        topology.epoch = 1;
    });
    let former = "slave 127.0.0.1:1 127.0.0.1 1 @ m 127.0.0.1 2";
    let other = "slave 127.0.0.1:3 127.0.0.1 3 @ m 127.0.0.1 2";
    assert_eq!(
        ensemble.events,
        [
            "+new-epoch 1",
            "+promoted-slave slave 127.0.0.1:2 127.0.0.1 2 @ m 127.0.0.1 1",
            "+failover-end master m 127.0.0.1 1",
            "+switch-master m 127.0.0.1 1 127.0.0.1 2",
            &format!("+slave {other}"),
            &format!("+slave {former}"),
            &format!("+sdown {former}"),
        ]
    );
    ensemble.edit("m", |topology| topology.replicas[0] = server(3));
    assert_eq!(ensemble.events, [format!("+slave-reconf-done {other}")]);
    ensemble.edit("m", |topology| topology.replicas[1] = Server { run_id: "new".to_owned(), ..server(1) });
    let channels = ["+reboot", "-sdown", "+convert-to-slave", "+slave-reconf-done"];
    assert_eq!(ensemble.events, channels.map(|channel| format!("{channel} {former}")));
}

#[test]
fn an_aborted_failover_announces_no_switch() {
    let mut ensemble = Ensemble::with_set();
    ensemble.decide("m", Kind::Failover(()));
    assert_eq!(ensemble.events, ["+try-failover master m 127.0.0.1 1"]);
    ensemble.edit("m", |topology| topology.failover = None);
    assert_eq!(ensemble.events, ["-failover-abort-no-good-slave master m 127.0.0.1 1"]);
}
