//! Real brokers of RocketMQ with an ensemble as name server and controller, while masters and members die.

use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::rocketmq::{BrokerSet, JavaProgram, mqadmin, wait_for_messages};
use conclave_e2e::rocketmq_jars;
use rustix::process::Signal;

use crate::why::subjects::last_decision;

#[test]
fn rocketmq_loses_no_message_while_masters_and_members_die() {
    let mut ensemble = Ensemble::start_with(3, &["rocketmq.probe_after=3s"]).unwrap();
    let folder = tempfile::tempdir().unwrap();
    let servers = ensemble.rocketmq();
    let mut brokers = BrokerSet::start(folder.path(), &servers, &servers).unwrap();
    let program = JavaProgram::compile("Messages", &rocketmq_jars()).unwrap();
    let member = ensemble.members()[0].rocketmq.clone();
    let mut messages = program.start(&[&servers, "numbers"]).unwrap();
    wait_for_messages(&mut messages).unwrap();

    for signal in [Signal::KILL, Signal::STOP] {
        let (former, _) = brokers.lose_master(&member, signal).unwrap();
        wait_for_messages(&mut messages).unwrap();
        brokers.restart(&member, &former).unwrap();
    }

    let dead = ensemble.leader_known_by("m1").unwrap();
    ensemble.kill(&dead).unwrap();
    wait_for_messages(&mut messages).unwrap();
    ensemble.restart(&dead).unwrap();

    let dead = ensemble.leader_known_by("m1").unwrap();
    let survivor = ensemble.members().iter().find(|member| member.name != dead).unwrap().rocketmq.clone();
    ensemble.kill(&dead).unwrap();
    brokers.lose_master(&survivor, Signal::KILL).unwrap();
    wait_for_messages(&mut messages).unwrap();

    messages.write_line("enough").unwrap();
    messages.wait_for_line("the end without a lost message", |line| line == "all well").unwrap();
    last_decision(&ensemble, "rocketmq/bset", "master");
    let clusters = mqadmin(folder.path(), &["clusterList", "-n", &survivor]).unwrap();
    assert!(clusters.contains("bset"), "{clusters}");
    ensemble.stop().unwrap();
}
