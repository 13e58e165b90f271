//! The move of one protocol to a cluster of its own, by the commands of the page on many clusters and under writes.

use std::fs;
use std::net::TcpStream;
use std::os::unix::fs::symlink;

use conclave_e2e::admin;
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::load::Load;
use conclave_e2e::process::send;
use rustix::process::Signal;
use test_kit::wait_until;

use crate::manual::blocks;
use crate::second_site::shell;

const PAGE: &str = include_str!("../../../../../docs/many-clusters.md");

fn restart_without_etcd(ensemble: &mut Ensemble, name: &str) {
    let member = ensemble.member(name).clone();
    let text = fs::read_to_string(&member.config).unwrap();
    let kept: Vec<&str> = text.lines().filter(|line| !line.starts_with("etcd = ")).collect();
    fs::write(&member.config, kept.join("\n")).unwrap();
    send(member.pid, Signal::TERM).unwrap();
    ensemble.forget(name).unwrap();
    ensemble.restart(name).unwrap();
    ensemble.leader_known_by(name).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn one_protocol_moves_to_a_cluster_of_its_own() {
    let section = PAGE.split("\n## ").find(|section| section.starts_with("Move one protocol")).unwrap();
    let [status, copy, delete] = blocks(section).try_into().unwrap();
    let mut old = Ensemble::start(3).unwrap();
    let new = Ensemble::start_with(1, &["etcd.awaits_import=true"]).unwrap();
    let folder = old.data();
    symlink(new.data(), folder.join("new")).unwrap();
    let has_row = || {
        let printed = shell(&folder, &status.commands, "");
        assert!(printed.success, "{printed:?}");
        let table = printed.output.split("\n\n").find(|table| table.starts_with("PROTOCOL")).unwrap();
        table.contains("\netcd ")
    };
    let mut load = Load::start(&[old.etcd(), new.etcd()].concat(), &old.zookeeper(), 1).await.unwrap();
    for name in ["m1", "m2", "m3"] {
        load.advance(10).await.unwrap();
        assert!(has_row(), "{name} still serves etcd");
        restart_without_etcd(&mut old, name);
    }
    wait_until("a status without etcd", || if has_row() { Err("it has a row") } else { Ok(()) });
    let copied = shell(&folder, &copy.commands, "");
    assert!(copied.success, "{copied:?}");

    load.advance(10).await.unwrap();
    let deleted = shell(&folder, &delete.commands, "y\n");
    assert!(deleted.success, "{deleted:?}");
    admin::ask_until(&old.member("m1").admin, "no data of etcd", |report| report["protocol_bytes"]["etcd"] == 0)
        .unwrap();

    load.advance(10).await.unwrap();
    let promised = load.stop().await.unwrap();
    promised.check("both clusters", &new.member("m1").etcd, &old.member("m1").zookeeper).await.unwrap();
    assert!(old.etcd().iter().all(|address| TcpStream::connect(address).is_err()));
}
