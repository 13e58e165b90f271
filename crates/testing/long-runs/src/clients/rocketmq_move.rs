//! Two real brokers move from a real controller to an ensemble, by the steps of `docs/rocketmq-migration.md`.

use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::process::{Process, run};
use conclave_e2e::rocketmq::{
    BrokerSet, JavaProgram, SET, controller, mqadmin, replicas, wait_for, wait_for_both, wait_for_messages,
};
use conclave_e2e::{binary, free_addresses, rocketmq_jars};
use rustix::process::Signal;
use serde_json::Value;
use tempfile::TempDir;
use test_kit::Wait;

/// The members are the name servers already. The brokers are in sync, and a producer sends.
struct Cluster {
    producer: Process,
    brokers: BrokerSet,
    master: String,
    slave: String,
    /// The address of the real controller.
    previous: String,
    _controller: Process,
    /// The addresses of all members, and that of the first one.
    servers: String,
    member: String,
    ensemble: Ensemble,
    _program: JavaProgram,
    folder: TempDir,
}

impl Cluster {
    fn start(imports: bool) -> anyhow::Result<Cluster> {
        let folder = tempfile::tempdir()?;
        let [previous] = free_addresses();
        let real = controller(&folder.path().join("controller"), &previous)?;
        let file = folder.path().join("controller/server.conf");
        let translated = run(Command::new(binary()).args(["config", "from-rocketmq"]).arg(file), "")?;
        let told = translated.output.lines().find_map(|line| line.strip_prefix("previous_controllers = "));
        let told = told.with_context(|| format!("the translation names no controllers: {translated:?}"))?;
        let key = format!("rocketmq.previous_controllers={}", told.trim_matches('"'));
        let ensemble = if imports { Ensemble::start_with(3, &[&key])? } else { Ensemble::start(3)? };
        let servers = ensemble.rocketmq();
        let member = ensemble.members()[0].rocketmq.clone();
        let brokers = BrokerSet::start(folder.path(), &servers, &previous)?;
        let program = JavaProgram::compile("Messages", &rocketmq_jars())?;
        let [master, slave] = brokers.roles(&previous)?;
        let mut producer = program.start(&[&servers, "numbers", "later"])?;
        wait_for_messages(&mut producer)?;
        Ok(Cluster {
            producer,
            brokers,
            master,
            slave,
            previous,
            _controller: real,
            servers,
            member,
            ensemble,
            _program: program,
            folder,
        })
    }

    /// Both brokers stop, and the master has acknowledged messages that the slave lacks.
    fn stop_with_the_master_ahead(&mut self) -> anyhow::Result<()> {
        self.brokers.shut_down(&self.slave)?;
        wait_for(&self.previous, "the master alone in sync", |set| {
            set["inSyncReplicas"].as_array().is_some_and(|all| all.len() == 1)
        })?;
        wait_for_messages(&mut self.producer)?;
        self.brokers.shut_down(&self.master)
    }

    /// Waits until `conclave why` tells this, and the set has no master.
    fn waits_with(&self, cause: &str) -> anyhow::Result<()> {
        let why = || run(Command::new(binary()).args(["why", "rocketmq/bset", "--data"]).arg(self.ensemble.data()), "");
        Wait::new(cause).interval(Duration::from_millis(500)).poll(why, |told| told.output.contains(cause))?;
        let set = replicas(&self.member)?;
        ensure!(set["masterAddress"].is_null(), "the set has a master: {set}");
        Ok(())
    }

    /// The set works with the ensemble, also over a failover, and has every acknowledged message.
    fn has_moved(mut self) -> anyhow::Result<()> {
        wait_for_both(&self.member)?;
        wait_for_messages(&mut self.producer)?;
        self.brokers.lose_master(&self.member, Signal::KILL)?;
        wait_for_messages(&mut self.producer)?;
        self.producer.write_line("enough")?;
        let last = self.producer.wait_for_line("its end", |line| line == "all well" || line.starts_with("lost "))?;
        ensure!(last == "all well", "{last}");
        Ok(())
    }
}

fn all_replicas(set: &Value) -> impl Iterator<Item = &Value> {
    ["inSyncReplicas", "notInSyncReplicas"].iter().filter_map(|list| set[list].as_array()).flatten()
}

fn ids(set: &Value) -> Vec<(String, String)> {
    let all = all_replicas(set);
    let mut ids: Vec<_> =
        all.map(|replica| (replica["brokerId"].to_string(), replica["brokerAddress"].to_string())).collect();
    ids.sort();
    ids
}

/// The former slave starts first. The brokers keep their IDs, and the master its office.
pub(crate) fn by_restarts() -> anyhow::Result<()> {
    let mut cluster = Cluster::start(true)?;
    let before = replicas(&cluster.previous)?;
    wait_for(&cluster.member, "the imported replicas", |set| ids(set) == ids(&before))?;
    cluster.stop_with_the_master_ahead()?;
    cluster.brokers.start_with_controllers(&cluster.slave, &cluster.servers)?;
    let is_alive = |replica: &Value| replica["alive"] == true;
    wait_for(&cluster.member, "the slave", |set| {
        set["notInSyncReplicas"].as_array().is_some_and(|all| all.iter().any(is_alive))
    })?;
    cluster.waits_with(&format!("({}, last seen in sync) sends the members no heartbeats", cluster.master))?;
    cluster.brokers.start_with_controllers(&cluster.master, &cluster.servers)?;
    let after = wait_for_both(&cluster.member)?;
    ensure!(
        ids(&after) == ids(&before) && after["masterAddress"] == before["masterAddress"],
        "{before} became {after}"
    );
    cluster.has_moved()
}

/// The operator skips the import, deletes `brokerIdentity` and starts the former slave first. Then they do what the log says.
pub(crate) fn without_import_and_ids() -> anyhow::Result<()> {
    let mut cluster = Cluster::start(false)?;
    cluster.stop_with_the_master_ahead()?;
    for (broker, told) in
        [(cluster.slave.clone(), "Of the 1 that run"), (cluster.master.clone(), "Of the 2 that run, replica 2 ")]
    {
        std::fs::remove_file(cluster.brokers.identity_file(&broker)?)?;
        cluster.brokers.start_with_controllers(&broker, &cluster.servers)?;
        cluster.waits_with(told)?;
    }
    let elect =
        |id| mqadmin(cluster.folder.path(), &["electMaster", "-a", &cluster.member, "-c", "C1", "-bn", SET, "-b", id]);
    let refusal = elect("1").err().context("the former slave is elected")?.to_string();
    ensure!(refusal.contains("replica 2 has newer messages"), "{refusal}");
    elect("2")?;
    cluster.has_moved()
}

/// No broker restarts. Each reads its new `controllerAddr` within two minutes. The master goes once the real controller cannot elect
/// its slave any more.
pub(crate) fn while_brokers_run() -> anyhow::Result<()> {
    let cluster = Cluster::start(true)?;
    let servers = cluster.servers.as_str();
    let update = |broker: &str| {
        let arguments = ["updateBrokerConfig", "-n", servers, "-b", broker, "-k", "controllerAddr", "-v", servers];
        mqadmin(cluster.folder.path(), &arguments)
    };
    update(&cluster.slave)?;
    let has_left = |replica: &Value| replica["brokerAddress"] == cluster.slave && replica["alive"] == false;
    wait_for(&cluster.previous, "a slave that is not alive", |set| all_replicas(set).any(has_left))?;
    update(&cluster.master)?;
    let after = wait_for_both(&cluster.member)?;
    ensure!(after["masterAddress"] == cluster.master, "{} has lost its office: {after}", cluster.master);
    cluster.has_moved()
}
