//! The writers of all protocols and of placement.

use std::time::{Duration, Instant};

use conclave_e2e::ensemble::{Ensemble, Member};
use conclave_e2e::redis::{Client, ReplicaSet, debian_server};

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
    /// The time that all checks have taken.
    checking: Duration,
}

impl Protocols {
    pub(super) fn start(ensemble: &Ensemble) -> anyhow::Result<Protocols> {
        let members = ensemble.members();
        let first = &ensemble.members()[0];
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
        Ok(Protocols { members: members.to_vec(), writers, set, checking: Duration::ZERO })
    }

    /// Waits for further writes of each writer, and checks that each member has all writes so far.
    pub(super) fn advance(&mut self) -> anyhow::Result<()> {
        let start = Instant::now();
        let goals: Vec<u64> = self.writers.iter().map(|writer| writer.acknowledged() + FURTHER).collect();
        self.writers.iter().zip(goals).try_for_each(|(writer, goal)| writer.check(&self.members, goal))?;
        self.checking += start.elapsed();
        Ok(())
    }

    /// Ends the writers. After the upgrade, Sentinel replaces the master of the old version's set.
    pub(super) fn end(mut self) -> anyhow::Result<()> {
        let written = self.writers.into_iter().map(Writer::stop).collect::<anyhow::Result<Vec<_>>>()?;
        say(&format!("after each step, each member had the acknowledged writes: {}", written.join(", ")))?;
        say(&format!("these checks took {:.1} s", self.checking.as_secs_f64()))?;

        let sentinel = &self.members[0].sentinel;
        self.set.wait_for_replicas(sentinel)?;
        self.set.servers[0].kill();
        Client::connect(sentinel)?.ok(&["SENTINEL", "SET", &self.set.name, "down-after-milliseconds", "1000"])?;
        self.set.wait_for_other_master(sentinel, 0)?;
        self.set.wait_for_one_master(sentinel)?;
        say("Sentinel has replaced a killed master")
    }
}
