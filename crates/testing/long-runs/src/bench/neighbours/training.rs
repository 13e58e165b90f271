//! Lone and large requests of all protocols. Nothing is measured: see [`crate::train`].

use std::time::{Duration, Instant};

use anyhow::Context as _;
use conclave_e2e::zookeeper::request::{EXISTS, NodePath, Request};

use super::cluster::Cluster;
use super::etcd::Etcd;
use super::waits::{PROTOCOLS, Prepare};
use super::{Scale, loads, placement, zookeeper};

/// The part of its size in the benchmark that each large load has.
const SCALE: Scale = Scale(5);

/// Operations of ZooKeeper.
const DELETE: i32 = 2;
const GET_CHILDREN: i32 = 12;
const CHECK: i32 = 13;
const MULTI: i32 = 14;

/// One client of each protocol in turn writes, and renews its lease or session. Then clients read lists and use transactions.
pub(crate) fn lone_requests(settings: &[&str], round: Duration) -> anyhow::Result<()> {
    let cluster = Cluster::start(3, settings, false)?;
    for (protocol, connect) in PROTOCOLS {
        let (mut write, mut renew) = connect(&cluster).context(protocol)?;
        repeat(round, |number| write(number).and_then(|()| renew().map(drop))).context(protocol)?;
    }
    let mut etcd = Etcd::connect(&cluster)?;
    etcd.fill(10_000)?;
    repeat(round, |_| etcd.list_filled())?;
    zookeeper_transactions(&cluster, round)?;
    cluster.stop()
}

/// Each load runs on a cluster of its own.
pub(crate) fn large_requests(settings: &[&str]) -> anyhow::Result<()> {
    let all: [Prepare; 4] = [loads::etcd_delete, loads::kafka_fencing, loads::kafka_balance, placement::large_group];
    for prepare in all {
        let cluster = Cluster::start(3, &[settings, &placement::SETTINGS].concat(), false)?;
        prepare(&cluster, SCALE)?()?;
        cluster.stop()?;
    }
    Ok(())
}

/// A client adds and removes the items of a queue, and another one watches it, as ClickHouse's replicas do.
fn zookeeper_transactions(cluster: &Cluster, round: Duration) -> anyhow::Result<()> {
    let path = |text: &str| NodePath::Exactly(text.to_owned());
    let mut writer = zookeeper::session(&cluster.leader.zookeeper)?;
    let mut watcher = zookeeper::session(&cluster.leader.zookeeper)?;
    writer.ask(&zookeeper::create("/queue", 0))?;
    repeat(round, |number| {
        let item = format!("/queue/item-{number}");
        watcher.ask(&Request::Read { opcode: GET_CHILDREN, place: path("/queue"), watch: true })?;
        let check = Request::Versioned { opcode: CHECK, place: path("/queue"), version: 0 };
        writer.ask(&Request::Many { opcode: MULTI, parts: vec![check, zookeeper::create(&item, 100)] })?;
        watcher.receive()?.context("the watcher gets no event of the new item")?;
        watcher.ask(&Request::Read { opcode: EXISTS, place: path(&item), watch: true })?;
        writer.ask(&Request::Versioned { opcode: DELETE, place: path(&item), version: 0 })?;
        watcher.receive()?.context("the watcher gets no event of the removal").map(drop)
    })
}

/// Calls `step` with the numbers from 0 on, for this long.
fn repeat(round: Duration, step: impl FnMut(u64) -> anyhow::Result<()>) -> anyhow::Result<()> {
    let begin = Instant::now();
    (0..).take_while(|_| begin.elapsed() < round).try_for_each(step)
}
