//! The writers of all protocols and of placement, and what works only at the end of an upgrade.

use std::time::{Duration, Instant};

use anyhow::ensure;
use conclave_e2e::admin;
use conclave_e2e::ensemble::{Ensemble, Member};
use conclave_e2e::redis::{Client, ReplicaSet, Reply, debian_server};
use test_kit::Wait;

use super::data;
use super::writer::Writer;
use crate::command_line::say;

/// The writes of each writer between two steps. The second one begins after the step.
const FURTHER: u64 = 2;

/// Writers at work.
pub(super) struct Protocols {
    members: Vec<Member>,
    writers: Vec<Writer>,
    /// The real servers that Sentinel watches.
    set: ReplicaSet,
    /// Redis's databases 1 to 15 lie in late tables, which the old version may lack.
    had_databases: bool,
    /// The time that all checks have taken.
    checking: Duration,
}

impl Protocols {
    /// `None`: the old version lacks a protocol or placement.
    pub(super) fn start(ensemble: &Ensemble) -> anyhow::Result<Option<Protocols>> {
        let members = ensemble.members();
        let first = &ensemble.members()[0];
        let ports = [&first.kafka, &first.rocketmq, &first.nacos, &first.eureka, &first.sentinel, &first.redis];
        if ports.iter().any(|port| port.is_empty()) || admin::get(&first.admin, "/metrics/placement")?.0 == 404 {
            say("the old version lacks protocols, so only etcd and ZooKeeper have clients")?;
            return Ok(None);
        }
        let set = ReplicaSet::start(&debian_server(), "upgrade", 1)?;
        let all = [
            ("etcd", data::etcd()),
            ("ZooKeeper", data::zookeeper(first)?),
            ("Kafka", data::kafka(ensemble)?),
            ("RocketMQ", data::rocketmq(first)?),
            ("Nacos", data::nacos(first, set.servers[0].port())?),
            ("Eureka", data::eureka()),
            ("Sentinel", data::sentinel(first, &set)?),
            ("Redis", data::redis(first)?),
            ("placement", data::placement(first)?),
        ];
        let writers = all.into_iter().map(|(title, work)| Writer::start(title, members, work)).collect();
        Ok(Some(Protocols {
            members: members.to_vec(),
            writers,
            set,
            had_databases: database(first).is_ok(),
            checking: Duration::ZERO,
        }))
    }

    /// Waits for further writes of each writer, and checks that each member has all writes so far.
    pub(super) fn advance(&mut self) -> anyhow::Result<()> {
        let start = Instant::now();
        let goals: Vec<u64> = self.writers.iter().map(|writer| writer.acknowledged() + FURTHER).collect();
        self.writers.iter().zip(goals).try_for_each(|(writer, goal)| writer.check(&self.members, goal))?;
        self.checking += start.elapsed();
        Ok(())
    }

    /// No member writes tables that an old one lacks.
    pub(super) fn check_mixed(&self) -> anyhow::Result<()> {
        for member in &self.members {
            Client::connect(&member.redis)?.ok(&["PING"])?;
            ensure!(self.had_databases || database(member).is_err(), "{} serves database 1 too early", member.name);
        }
        Ok(())
    }

    /// Ends the writers. After the upgrade, all of Redis's databases work, and Sentinel replaces the master of the old version's set.
    pub(super) fn end(mut self) -> anyhow::Result<()> {
        let written = self.writers.into_iter().map(Writer::stop).collect::<anyhow::Result<Vec<_>>>()?;
        say(&format!("after each step, each member had the acknowledged writes: {}", written.join(", ")))?;
        say(&format!("these checks took {:.1} s", self.checking.as_secs_f64()))?;
        for member in &self.members {
            let mut client = Wait::new("Redis's database 1").until(|| database(member))?;
            client.ok(&["SET", &member.name, "late"])?;
            let names = client.ok(&["MGET", &self.members[0].name, "lock"])?;
            let values: Vec<_> = names.list().iter().map(Reply::text).collect();
            ensure!(values == [Some("late"), None], "database 1 at {} has {values:?}", member.name);
        }
        let sentinel = &self.members[0].sentinel;
        self.set.wait_for_replicas(sentinel)?;
        self.set.servers[0].kill();
        Client::connect(sentinel)?.ok(&["SENTINEL", "SET", &self.set.name, "down-after-milliseconds", "1000"])?;
        self.set.wait_for_other_master(sentinel, 0)?;
        self.set.wait_for_one_master(sentinel)?;
        say("Redis's database 1 works, and Sentinel has replaced a killed master")
    }
}

/// A connection to Redis's database 1.
fn database(member: &Member) -> anyhow::Result<Client> {
    let mut client = Client::connect(&member.redis)?;
    client.ok(&["SELECT", "1"])?;
    Ok(client)
}
