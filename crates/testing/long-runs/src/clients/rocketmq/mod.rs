//! Tools and other clients of RocketMQ, with real brokers that an ensemble coordinates.

mod classic;

use std::process::Command;

use anyhow::ensure;
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::process::{Process, output_of};
use conclave_e2e::rocketmq::{BrokerSet, JavaProgram, SET, mqadmin, proxy, wait_for_both, wait_for_messages};
use conclave_e2e::{free_addresses, rocketmq_jars};
use rustix::process::Signal;
use tempfile::TempDir;

use self::classic::{wait_for_route, wait_for_set};
use super::{go_client, told};

/// Members and brokers. The brokers are in sync.
struct Cluster {
    brokers: BrokerSet,
    /// The addresses of all members, and that of the first one.
    servers: String,
    member: String,
    _ensemble: Ensemble,
    folder: TempDir,
}

impl Cluster {
    fn start() -> anyhow::Result<Cluster> {
        let ensemble = Ensemble::start(3)?;
        let folder = tempfile::tempdir()?;
        let servers = ensemble.rocketmq();
        let member = ensemble.members()[0].rocketmq.clone();
        let brokers = BrokerSet::start_with_timers(folder.path(), &servers)?;
        wait_for_both(&member)?;
        Ok(Cluster { brokers, servers, member, _ensemble: ensemble, folder })
    }

    /// Runs a command of `mqadmin` that must print this text.
    fn mqadmin(&self, arguments: &[&str], expected: &str) -> anyhow::Result<()> {
        let printed = mqadmin(self.folder.path(), arguments)?;
        ensure!(printed.contains(expected), "mqadmin {arguments:?} does not print {expected:?}:\n{printed}");
        Ok(())
    }

    /// Makes the topic `numbers` with one queue.
    fn create_topic(&self) -> anyhow::Result<()> {
        self.mqadmin(
            &["updateTopic", "-n", &self.servers, "-c", "C1", "-t", "numbers", "-r", "1", "-w", "1"],
            "success",
        )
    }
}

fn ends_well(mut program: Process) -> anyhow::Result<()> {
    let last = program.wait_for_line("its end", |line| line == "all well" || line.starts_with("failed "))?;
    ensure!(last == "all well", "{last}");
    Ok(())
}

/// The requests of the dashboard, and commands of `mqadmin`.
pub(crate) fn tools() -> anyhow::Result<()> {
    let cluster = Cluster::start()?;
    let servers = &*cluster.servers;
    let member = &*cluster.member;
    ends_well(JavaProgram::compile("Dashboard", &rocketmq_jars())?.start(&[servers])?)?;
    cluster.create_topic()?;
    cluster.mqadmin(&["topicList", "-n", servers], "numbers")?;
    cluster.mqadmin(&["topicRoute", "-n", servers, "-t", "numbers"], SET)?;
    cluster.mqadmin(&["getControllerMetaData", "-a", member], "ControllerLeaderAddress")?;
    cluster.mqadmin(&["getSyncStateSet", "-a", member, "-b", SET], "InSyncReplica")?;
    let slave = if wait_for_both(member)?["masterBrokerId"] == 1 { 2 } else { 1 };
    cluster
        .mqadmin(&["electMaster", "-a", member, "-b", &slave.to_string(), "-bn", SET, "-c", "C1"], "#MasterEpoch")?;
    ensure!(wait_for_both(member)?["masterBrokerId"] == slave, "broker {slave} is not the master");
    Ok(())
}

/// The client of 4.9 loses no message when the master is killed.
pub(crate) fn old_client() -> anyhow::Result<()> {
    let mut cluster = Cluster::start()?;
    let program = JavaProgram::compile("Messages", &told("CONCLAVE_ROCKETMQ_OLD_CLIENT")?)?;
    let mut messages = program.start(&[&cluster.servers, "numbers"])?;
    wait_for_messages(&mut messages)?;
    cluster.brokers.lose_master(&cluster.member, Signal::KILL)?;
    wait_for_messages(&mut messages)?;
    messages.write_line("enough")?;
    messages.wait_for_line("the end without a lost message", |line| line == "all well")?;
    Ok(())
}

/// The gRPC proxy finds the brokers through the members.
pub(crate) fn grpc_proxy() -> anyhow::Result<()> {
    let cluster = Cluster::start()?;
    cluster.mqadmin(&["updateSubGroup", "-n", &cluster.servers, "-c", "C1", "-g", "readers"], "success")?;
    cluster.create_topic()?;
    let [address] = free_addresses();
    let folder = cluster.folder.path().join("proxy");
    let _proxy = proxy(&told("CONCLAVE_ROCKETMQ_PROXY")?, &folder, &address, &cluster.servers)?;
    ends_well(JavaProgram::compile("Proxied", &told("CONCLAVE_ROCKETMQ_GRPC_CLIENT")?)?.start(&[&address, "numbers"])?)
}

/// Sends ten messages with a Go client, each once.
fn send_by(client: &str, servers: &str) -> anyhow::Result<()> {
    output_of(Command::new(go_client(client)?).args([servers, "numbers"]), "").map(drop)
}

/// The Go clients tell a master from its slave. The client 2.1.1 needs broker IDs without quotes for that.
pub(crate) fn go_clients() -> anyhow::Result<()> {
    let ensemble = Ensemble::start(3)?;
    let folder = tempfile::tempdir()?;
    let _brokers = classic::master_and_slave(folder.path(), &ensemble.rocketmq())?;
    for member in ensemble.members() {
        wait_for_set(&member.rocketmq, 2)?;
    }
    send_by("rocketmq-go-2.1.1", &ensemble.rocketmq())?;
    send_by("rocketmq-go-2.1.2", &ensemble.rocketmq())
}

/// Brokers of 4.9 elect their masters by DLedger and compress their registrations. Routes follow when the master is killed.
pub(crate) fn dledger() -> anyhow::Result<()> {
    let ensemble = Ensemble::start(3)?;
    let folder = tempfile::tempdir()?;
    let servers = ensemble.rocketmq();
    let mut brokers = classic::dledger(&told("CONCLAVE_ROCKETMQ_OLD_BROKER")?, folder.path(), &servers)?;
    for count in [3, 2] {
        let mut master = String::new();
        for member in ensemble.members() {
            master = wait_for_set(&member.rocketmq, count)?;
        }
        send_by("rocketmq-go-2.1.1", &servers)?;
        ensure!(brokers.remove(&master).is_some(), "the master {master} is no living broker");
    }
    Ok(())
}

/// All topics of a broker that registers them in parts get routes, and so does a topic with a negative number of queues.
pub(crate) fn split_registration() -> anyhow::Result<()> {
    let ensemble = Ensemble::start(3)?;
    let folder = tempfile::tempdir()?;
    let servers = ensemble.rocketmq();
    let member = &ensemble.members()[0].rocketmq;
    let topics: Vec<String> = (0..3000).map(|number| format!("topic-{number}")).collect();
    let _broker = classic::splitting(folder.path(), &servers, &topics)?;
    classic::wait_for_topics(member, &topics)?;
    mqadmin(folder.path(), &["updateTopic", "-n", member, "-c", "C1", "-t", "odd", "-r", "4", "-w", "-1"])?;
    wait_for_route(member, "odd", |route| route["queueDatas"][0]["writeQueueNums"] == -1)?;
    Ok(())
}
