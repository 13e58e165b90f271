//! Loads that one protocol puts on a cluster. Each function prepares a load, and returns the part that is measured.

use std::net::TcpStream;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use conclave_e2e::{WAIT_TIMEOUT, admin};

use super::cluster::{BUDGET_BYTES, Cluster, OPEN_FILES, capped, connect};
use super::etcd::Etcd;
use super::quiet::{KeptAlive, keep_alive, reconnecting};
use super::{Scale, kafka, rocketmq, zookeeper};

/// Runs a load, and says what it has achieved. It fails if the load does not arrive.
pub(crate) type Load<'a> = Box<dyn FnOnce() -> anyhow::Result<Achieved> + 'a>;

/// The end of a load.
pub(crate) struct Achieved {
    pub(crate) text: String,
    /// Sessions of the load itself, which must last until the end of the row.
    pub(crate) sessions: Vec<KeptAlive>,
}

pub(crate) fn achieved(text: String) -> anyhow::Result<Achieved> {
    Ok(Achieved { text, sessions: Vec::new() })
}

/// The quota and the history of the rows that fill them.
pub(crate) const QUOTA: [&str; 2] = ["quota.hard_bytes=64MiB", "quota.soft_bytes=48MiB"];
pub(crate) const HISTORY: [&str; 1] = ["limits.history_bytes=16MiB"];

pub(crate) fn zookeeper_flood(cluster: &Cluster, scale: Scale) -> anyhow::Result<Load<'_>> {
    let mut sessions = Vec::new();
    for path in (0..scale.of(50)).map(|number| format!("/flood-{number}")) {
        let mut session = zookeeper::session(&cluster.leader.zookeeper)?;
        session.ask(&zookeeper::create(&path, 0))?;
        sessions.push((session, zookeeper::set_data(&path, 100_000)));
    }
    Ok(Box::new(move || {
        let count = sessions.len();
        let written = zookeeper::pipeline(sessions, Duration::from_secs(6))?;
        ensure!(written >= count, "{count} sessions wrote only {written} values");
        achieved(format!("{count} sessions wrote {written} values of 100 KB"))
    }))
}

pub(crate) fn etcd_delete(cluster: &Cluster, scale: Scale) -> anyhow::Result<Load<'_>> {
    let mut etcd = Etcd::connect(cluster)?;
    let keys = scale.of(500_000);
    etcd.fill(keys)?;
    Ok(Box::new(move || {
        let deleted = etcd.delete_filled()?;
        ensure!(deleted == keys, "{deleted} of {keys} keys are deleted");
        achieved(format!("deleted {keys} keys"))
    }))
}

/// Three brokers that share all partitions, and a connection of a tool.
struct Brokers {
    heartbeats: Vec<KeptAlive>,
    tool: TcpStream,
}

impl Brokers {
    fn with_partitions(cluster: &Cluster, partitions: usize) -> anyhow::Result<Brokers> {
        const EACH: usize = 5000;
        let heartbeats = (1..=3).map(|id| kafka::broker(cluster, id).map(keep_alive)).collect::<anyhow::Result<_>>()?;
        let mut tool = connect(&cluster.leader.kafka)?;
        for first in (0..partitions).step_by(EACH) {
            kafka::create(&mut tool, vec![kafka::topic(format!("large-{first}"), EACH.min(partitions - first))?])?;
        }
        Ok(Brokers { heartbeats, tool })
    }
}

pub(crate) fn kafka_topics(cluster: &Cluster, scale: Scale) -> anyhow::Result<Load<'_>> {
    let partitions = scale.of(100_000);
    let Brokers { heartbeats, mut tool } = Brokers::with_partitions(cluster, partitions)?;
    let topics = (0..100).map(|number| kafka::guarded_topic(format!("new-{number}"))).collect::<anyhow::Result<_>>()?;
    Ok(Box::new(move || {
        kafka::create(&mut tool, topics)?;
        Ok(Achieved { text: format!("created 100 topics beside {partitions} partitions"), sessions: heartbeats })
    }))
}

pub(crate) fn kafka_fencing(cluster: &Cluster, scale: Scale) -> anyhow::Result<Load<'_>> {
    let partitions = scale.of(500_000);
    let Brokers { mut heartbeats, mut tool } = Brokers::with_partitions(cluster, partitions)?;
    // One record fences the broker, and one changes each partition.
    let end = kafka::records(&mut tool)? + 1 + partitions;
    let term = cluster.term()?;
    let mut records = reconnecting(|| connect(&cluster.leader.kafka), |tool, ()| kafka::records(tool));
    Ok(Box::new(move || {
        let start = Instant::now();
        let mut last = 0;
        heartbeats.remove(0).stop()?;
        loop {
            match records(()) {
                Ok(count) if count >= end && count == last => break,
                Ok(count) => last = count,
                Err(error) => ensure!(cluster.term()? == term, "the controller has changed: {error:#}"),
            }
            ensure!(start.elapsed() < WAIT_TIMEOUT, "the dead broker still has partitions after {WAIT_TIMEOUT:?}");
            std::thread::sleep(Duration::from_millis(100));
        }
        Ok(Achieved { text: format!("a dead broker left {partitions} partitions"), sessions: heartbeats })
    }))
}

pub(crate) fn kafka_balance(cluster: &Cluster, scale: Scale) -> anyhow::Result<Load<'_>> {
    let partitions = scale.of(333_334);
    let Brokers { mut heartbeats, .. } = Brokers::with_partitions(cluster, partitions)?;
    heartbeats.push(keep_alive(kafka::broker(cluster, 4)?));
    let balance = |action| cluster.command("kafka", &["balance", action]);
    Ok(Box::new(move || {
        let start = Instant::now();
        balance("plan")?;
        let planned = start.elapsed();
        balance("run")?;
        // The stand-ins copy nothing, so the first moves never end.
        let moves = loop {
            let status = balance("status")?;
            if status["moves"].as_array().is_some_and(|moves| !moves.is_empty()) && status["planned_moves"] != 0 {
                break status["planned_moves"].clone();
            }
            ensure!(start.elapsed() < WAIT_TIMEOUT, "no move has started after {WAIT_TIMEOUT:?}: {}", status["notes"]);
            std::thread::sleep(Duration::from_millis(100));
        };
        let text = format!("a new broker gets {moves} replicas of {partitions} partitions; dry run {planned:.1?}");
        Ok(Achieved { text, sessions: heartbeats })
    }))
}

pub(crate) fn rocketmq_request(cluster: &Cluster, scale: Scale) -> anyhow::Result<Load<'_>> {
    let broker = rocketmq::Broker::new("large")?;
    let requests = broker.inflating(&rocketmq::unknown_list(r#"{"a":0}"#, scale.of(4_000_000)))?;
    Ok(Box::new(move || {
        // Without a cap, a machine with enough memory would hide the harm.
        let (outcome, footprint) = capped(&cluster.leader, 0, || rocketmq::offer(cluster, &requests))?;
        ensure!(footprint.above_state() <= BUDGET_BYTES, "the leader passed its cap of memory and was killed");
        drop(broker);
        achieved(outcome?)
    }))
}

/// MiB that are written beside the idle connections: more than one file of the log holds.
pub(crate) const WRITTEN_MEBIBYTES: usize = 80;

/// Its size is the same at every scale: fewer connections or bytes reach no limit.
pub(crate) fn idle_connections(cluster: &Cluster, _: Scale) -> anyhow::Result<Load<'_>> {
    let mut older = Etcd::connect(cluster)?;
    Ok(Box::new(move || {
        let idle = (0..OPEN_FILES + 48).map(|_| connect(&cluster.leader.etcd)).collect::<anyhow::Result<Vec<_>>>()?;
        (0..WRITTEN_MEBIBYTES).try_for_each(|_| older.put("large", 1 << 20).map(drop))?;
        achieved(format!("wrote {WRITTEN_MEBIBYTES} MiB beside {} idle connections", idle.len()))
    }))
}

pub(crate) fn zookeeper_quota(cluster: &Cluster, _: Scale) -> anyhow::Result<Load<'_>> {
    let mut create = reconnecting(
        || zookeeper::session(&cluster.leader.zookeeper),
        |session, (path, bytes): (String, usize)| session.ask(&zookeeper::create(&path, bytes)),
    );
    Ok(Box::new(move || {
        // Smaller and smaller values, until not even the smallest one fits.
        let mut bytes = 500_000;
        let mut stored = 0;
        for number in 0.. {
            match create((format!("/full-{number}"), bytes)) {
                Ok(_) => stored += bytes,
                Err(_) if bytes > 0 => bytes /= 8,
                Err(_) => break,
            }
            ensure!(stored <= 64 << 20, "{stored} bytes are stored beyond {}", QUOTA[0]);
        }
        let (_, metrics) = admin::get(&cluster.leader.admin, "/metrics")?;
        let refused = metrics.lines().find_map(|line| line.strip_prefix("conclave_requests_over_quota_total "));
        ensure!(refused.is_some_and(|count| count != "0"), "the quota has refused no write");
        achieved(format!("stored {} MiB until it was refused", stored >> 20))
    }))
}

pub(crate) fn zookeeper_history(cluster: &Cluster, _: Scale) -> anyhow::Result<Load<'_>> {
    let mut etcd = Etcd::connect(cluster)?;
    let old = etcd.put("old", 1)?;
    etcd.put("old", 2)?;
    let mut session = zookeeper::session(&cluster.leader.zookeeper)?;
    session.ask(&zookeeper::create("/history", 0))?;
    let write = zookeeper::set_data("/history", 900_000);
    Ok(Box::new(move || {
        (0..80).try_for_each(|_| zookeeper::ask(&mut session, &write))?;
        // The leader compacts some time after a write.
        std::thread::sleep(Duration::from_secs(2));
        ensure!(etcd.size_at("old", old).context("etcd has lost its old revision")? == 1, "the old value has changed");
        achieved("wrote 72 MB to one node; etcd kept its old revision".to_owned())
    }))
}
