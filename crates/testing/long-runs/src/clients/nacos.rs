//! Official clients of Nacos and two frameworks while members are killed, and a member without a quorum.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use conclave_e2e::certificates::certificates;
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::nacos::failover::{self, Kills};
use conclave_e2e::nacos::grpc::Connection;
use conclave_e2e::nacos::{http, python_client, source};
use conclave_e2e::process::Process;
use conclave_e2e::{WAIT_TIMEOUT, free_addresses};
use serde_json::json;
use tempfile::TempDir;
use tokio::runtime::Runtime;

use super::java::Java;
use super::told;
use crate::wait::poll;

/// The pause before a query is repeated.
const PAUSE: Duration = Duration::from_millis(200);

/// The Java client whose class path is in this variable.
pub(crate) fn java(variable: &str) -> anyhow::Result<()> {
    let program = Java::compile(source, "Client", variable)?;
    failover::run(|| program.command(&[]), Kills::All)
}

/// The Java client 3.x over TLS and with limited rights: variants, fuzzy watches, locks, batches and persistent instances.
pub(crate) fn features() -> anyhow::Result<()> {
    const PASSWORD: &str = "password-of-the-administrator";
    /// The first three are for gRPC, the others for the login over HTTP.
    const TLS: [&str; 6] = [
        "-Dnacos.remote.client.rpc.tls.enable=true",
        "-Dnacos.remote.client.rpc.tls.trustAll=false",
        "-Dnacos.remote.client.rpc.tls.trustCollectionChainPath=file:ca.crt",
        "-Dtls.enable=true",
        "-Dtls.client.authServer=true",
        "-Dtls.client.trustCertPath=ca.crt",
    ];
    let program = Java::compile(source, "Features", "CONCLAVE_NACOS_JAVA_3")?;
    let folder = tempfile::tempdir()?;
    certificates(folder.path(), &[])?;
    std::fs::write(folder.path().join("password"), PASSWORD)?;
    let files = [("tls_certificate", "server.crt"), ("tls_key", "server.key"), ("admin_password_file", "password")];
    let [certificate, key, password] =
        files.map(|(key, file)| format!("nacos.{key}={}", folder.path().join(file).display()));
    let mut ensemble = Ensemble::start_with(3, &[&certificate, &key, &password, "nacos.tls_mode=required"])?;

    let mut command = program.command(&TLS);
    let mut client = Process::start("the client", command.arg(ensemble.nacos()).arg(PASSWORD).current_dir(&folder))?;
    client.wait_for_line("request for restarts", |line| line == "restart")?;
    for name in ["m1", "m2", "m3"] {
        ensemble.kill(name)?;
        ensemble.restart(name)?;
        ensemble.leader_known_by(name)?;
    }
    ensemble.leader_known_by("m1")?;
    client.write_line("restarted")?;
    client.wait_for_line("end", |line| line == "done")?;
    ensemble.stop()
}

/// The client in the executable that this variable names.
pub(crate) fn executable(variable: &str) -> anyhow::Result<()> {
    let program = told(variable)?;
    failover::run(|| Command::new(&program), Kills::All)
}

pub(crate) fn python() -> anyhow::Result<()> {
    failover::run(python_client, Kills::All)
}

pub(crate) fn node() -> anyhow::Result<()> {
    let script = Path::new(&told("CONCLAVE_NACOS_NODE")?).join("client.mjs");
    let client = || {
        let mut node = Command::new("node");
        // Configuration clients on one machine share one connection, unless each has its own port to find the others.
        let [address] = free_addresses();
        node.arg(&script).envs(address.rsplit_once(':').map(|(_, port)| ("NODE_CLUSTER_CLIENT_PORT", port)));
        node
    };
    failover::run(client, Kills::All)
}

/// A provider or a consumer of a framework. A consumer prints `answer TEXT` or `failed REASON` for each line that it reads.
struct Application {
    process: Process,
    _folder: TempDir,
}

impl Application {
    /// Starts the consumer, or a provider with any other name.
    fn start(program: &Java, servers: &str, name: &str) -> anyhow::Result<Application> {
        let folder = tempfile::tempdir()?;
        let [address] = free_addresses();
        let port = address.rsplit_once(':').context("an address has a port")?.1;
        let mut command = program.command(&[]);
        let mut process = Process::start(name, command.args([servers, port, name]).current_dir(folder.path()))?;
        process.wait_for_line("start", |line| line == "ready")?;
        Ok(Application { process, _folder: folder })
    }

    /// Calls until this answer comes.
    fn wait_for_answer(&mut self, wanted: &str) -> anyhow::Result<()> {
        let call = || {
            self.process.write_line("call")?;
            let is_outcome = |line: &str| line.starts_with("answer ") || line.starts_with("failed ");
            self.process.wait_for_line("outcome of a call", is_outcome)
        };
        let answer = format!("answer {wanted}");
        poll(&answer, call, |outcome| *outcome == answer).map(drop)
    }
}

/// A consumer finds its provider, and the next one after both that provider and the leader are killed.
/// With `refresh`, providers answer with a configuration, and a change of it must reach them.
pub(crate) fn framework(main: &'static str, variable: &str, refresh: bool) -> anyhow::Result<()> {
    let program = Java::compile(source, main, variable)?;
    let mut ensemble = Ensemble::start(3)?;
    let servers = ensemble.nacos();
    let leader = ensemble.leader_known_by("m1")?;
    let survivor = ensemble.members().iter().find(|member| member.name != leader).context("three members")?.clone();
    let server = http::Client::when_up(&survivor.nacos)?;
    let publish = "/v1/cs/configs?dataId=shop.properties&group=DEFAULT_GROUP&type=properties&content=greeting%3D";
    server.call("POST", &format!("{publish}hello"))?;

    let first = Application::start(&program, &servers, "first")?;
    let mut consumer = Application::start(&program, &servers, "consumer")?;
    consumer.wait_for_answer("hello from first")?;
    ensemble.kill(&leader)?;
    ensemble.leader_other_than(&survivor.name, &leader)?;
    ensemble.restart(&leader)?;
    http::Client::when_up(&ensemble.member(&leader).nacos)?;
    drop(first);
    let second = Application::start(&program, &servers, "second")?;
    consumer.wait_for_answer("hello from second")?;
    if refresh {
        server.call("POST", &format!("{publish}welcome"))?;
        consumer.wait_for_answer("welcome from second")?;
    }
    drop((second, consumer));
    ensemble.stop()
}

/// A member without a quorum answers queries and refuses changes. An instance without beats stays until the quorum is back.
pub(crate) fn without_quorum() -> anyhow::Result<()> {
    /// Longer than the 30 seconds after which an instance without beats is removed.
    const OUTAGE: Duration = Duration::from_secs(35);
    const CONFIG: &str = "/v1/cs/configs?dataId=kept&group=DEFAULT_GROUP";
    let mut ensemble = Ensemble::start_with_deadlines(3, &[])?;
    let runtime = Runtime::new()?;
    let address = ensemble.member("m1").nacos.clone();
    let server = http::Client::when_up(&address)?;
    server.call("POST", &format!("{CONFIG}&content=before"))?;
    let mut publisher = runtime.block_on(Connection::ready(&address, "naming"))?;
    runtime.block_on(publisher.register("orders", 8001))?;
    server.call("POST", "/v1/ns/instance?serviceName=orders&ip=127.0.0.1&port=8002")?;
    ensemble.kill("m2")?;
    ensemble.kill("m3")?;

    let end = Instant::now() + OUTAGE;
    while Instant::now() < end {
        ensure!(server.call("GET", CONFIG)? == "before", "the configuration has changed");
        let ports = server.healthy_ports("orders")?;
        ensure!(ports == [8001, 8002], "an instance has expired without a quorum: {ports:?}");
        std::thread::sleep(PAUSE);
    }
    let mut late = runtime.block_on(Connection::ready(&address, "config"))?;
    let query = json!({"dataId": "kept", "group": "DEFAULT_GROUP", "tenant": ""});
    let response = runtime.block_on(late.call("ConfigQueryRequest", &query))?;
    ensure!(response["content"] == "before", "a new connection gets {response}");
    let refused = server.send("POST", &format!("{CONFIG}&content=during"), &[http::FORM], "")?;
    ensure!(refused.status == 503, "a publication without a quorum gets {refused:?}");

    ensemble.restart_together(&["m2", "m3"])?;
    let deadline = Instant::now() + WAIT_TIMEOUT;
    loop {
        let ports = server.healthy_ports("orders")?;
        if ports == [8001] {
            break;
        }
        ensure!(ports == [8001, 8002] && Instant::now() < deadline, "with a quorum, the instances are {ports:?}");
        std::thread::sleep(PAUSE);
    }
    drop((publisher, late));
    ensemble.stop()
}
