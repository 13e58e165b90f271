//! Kafka's tools, and clients that are not in Java, with brokers of one release; and the move of a cluster to an ensemble and back.

pub(super) mod guarded;
pub(super) mod newest;
pub(super) mod rolling;

use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, ensure};
use conclave_e2e::binary;
use conclave_e2e::clients::script_by;
use conclave_e2e::ensemble::{Ensemble, serve};
use conclave_e2e::kafka::{
    Brokers, Controllers, KafkaControllers, Setup, Tools, administer, ask, controller_addresses, wait_for_replicas,
};
use conclave_e2e::process::{Process, output_of};
use test_kit::MemberProcess;

use super::{go_client, told};

/// ACLs apply, and brokers need none.
const SETTINGS: [&str; 2] = ["kafka.authorization=true", "kafka.super_users=User:ANONYMOUS"];

/// With the brokers whose jars the variable names.
pub(crate) fn tools_and_clients(jars: &str) -> anyhow::Result<()> {
    let ensemble = Ensemble::start_with(3, &SETTINGS)?;
    let controllers = Controllers::of(&ensemble)?;
    let setup = Setup { jars: format!("{}/*", told(jars)?), has_users: true, ..Setup::usual() };
    let brokers = Brokers::start_under(&controllers, 2, setup)?;
    administer(&brokers, &controllers.addresses)?;

    let user = [&*brokers.user_addresses(), "alice", "hers"];
    let librdkafka = script_by(told("CONCLAVE_LIBRDKAFKA")?.as_ref(), "kafka_user.py", &user)?;
    let franz = Process::start("franz-go", Command::new(go_client("franz")?).args(user))?;
    for mut client in [librdkafka, franz] {
        let last = client.wait_for_line("its end", |line| !line.is_empty())?;
        ensure!(last == "all well", "{last}");
    }
    drop(brokers);
    ensemble.stop()
}

/// The class path of Kafka 3.9. Its log4j takes the level from a file, which is written to this folder.
fn jars_of_3_9(folder: &Path) -> anyhow::Result<String> {
    let settings = "log4j.rootLogger=WARN,out\nlog4j.logger.kafka.server.KafkaRaftServer=INFO\n\
                    log4j.appender.out=org.apache.log4j.ConsoleAppender\nlog4j.appender.out.layout=org.apache.log4j.TTCCLayout\n";
    std::fs::write(folder.join("log4j.properties"), settings)?;
    Ok(format!("{}:{}/*", folder.display(), told("CONCLAVE_KAFKA_3")?))
}

/// A new cluster with brokers of 3.9: their tools, transactions, and a restart under load.
pub(crate) fn new_cluster_of_3_9() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let ensemble = Ensemble::start_with(1, &[&SETTINGS[..], &["kafka.first_release=3.9"]].concat())?;
    let controllers = Controllers::of(&ensemble)?;
    let setup = Setup { jars: jars_of_3_9(folder.path())?, has_users: true, ..Setup::small()? };
    let mut brokers = Brokers::start_under(&controllers, 2, setup)?;
    administer(&brokers, &controllers.addresses)?;
    let mut client = brokers.client()?;
    for command in ["create numbers 2 2 1", "start numbers 10", "transactions numbers 4"] {
        ask(&mut client, command)?;
    }
    brokers.stop(1)?;
    ask(&mut client, "advance 100")?;
    brokers.restart(&[1])?;
    read_all(&mut client)?;
    drop(brokers);
    ensemble.stop()
}

/// Stops the writes to the topic `numbers`, and finds each acknowledged record in it.
fn read_all(client: &mut Process) -> anyhow::Result<()> {
    let wrote = ask(client, "stop")?;
    let count = wrote.strip_prefix("wrote ").with_context(|| format!("the client says {wrote:?}"))?;
    let read = ask(client, "read numbers")?;
    ensure!(read == format!("read {count}, missing 0, aborted 0"), "after {wrote:?} the client says {read:?}");
    Ok(())
}

/// A running cluster goes from Kafka's own controllers to an ensemble, and back, while a client writes. The members get the addresses of
/// the controllers, so the brokers find them without a restart.
pub(crate) fn there_and_back() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let addresses = controller_addresses::<3>();
    let [moving, saved, exported] = ["moving", "saved", "exported"].map(|name| folder.path().join(name));
    let mut kafka = KafkaControllers::formatted(&addresses)?;
    kafka.run()?;
    let mut brokers = Brokers::start_under(&kafka.controllers, 3, Setup::usual())?;
    let mut client = brokers.client()?;
    let mut tools = brokers.tools()?;
    let server = brokers.addresses();
    let quota =
        ["--alter", "--add-config", "producer_byte_rate=1000000", "--entity-type", "users", "--entity-name", "bob"];
    tools.run("kafka-configs", &[&["--bootstrap-server", &server], &quota[..]].concat())?;
    ask(&mut client, "create numbers 6 3 2")?;
    ask(&mut client, "start numbers")?;
    ask(&mut client, "advance 300")?;

    kafka.kill();
    ask(&mut client, "advance 300")?;
    let folders = [3001, 3002, 3003].map(|id| kafka.metadata(id));
    conclave(&["import", "kafka"], &folders.each_ref().map(|folder| &**folder), &["--output"], &moving)?;
    let members = restored(&moving, &kafka)?;
    check(&mut brokers, &mut client, &mut tools, "there")?;

    // The backup is older than the last changes, as backups are.
    let (host, _) = addresses[0].rsplit_once(':').context("an address has a port")?;
    conclave(&["snapshot", "save", "--admin", &format!("{host}:7281")], &[], &[], &saved)?;
    ask(&mut client, "create late 3 3 2")?;
    drop(members);
    let initial = ["--initial-controllers", &*kafka.initial, "--output"];
    conclave(&["export", "kafka"], &[&saved], &initial, &exported)?;
    let mut kafka = KafkaControllers::formatted(&addresses)?;
    kafka.replace_metadata(&exported)?;
    kafka.run()?;
    check(&mut brokers, &mut client, &mut tools, "back")
}

/// Runs a command of the binary with these arguments, files and further arguments, and a last file. Returns its output.
fn conclave(command: &[&str], files: &[&Path], arguments: &[&str], last: &Path) -> anyhow::Result<String> {
    output_of(Command::new(binary()).args(command).args(files).args(arguments).arg(last), "")
}

/// A member for each controller, from its translated file and this backup.
fn restored(backup: &Path, kafka: &KafkaControllers) -> anyhow::Result<Vec<MemberProcess>> {
    let mut members = Vec::new();
    for (id, properties) in (1..).zip(kafka.properties()) {
        let translated = conclave(&["config", "from-kafka"], &[], &[], properties)?;
        let config = backup.with_file_name(format!("m{id}.toml"));
        std::fs::write(&config, translated.replace("\"/var/lib/conclave\"", &format!("\"m{id}\"")))?;
        conclave(&["snapshot", "restore"], &[backup], &["--config"], &config)?;
        members.push(serve(&config));
    }
    Ok(members)
}

/// The new controllers decide, the brokers can be restarted one after the other, and every record and setting is there.
fn check(brokers: &mut Brokers, client: &mut Process, tools: &mut Tools, topic: &str) -> anyhow::Result<()> {
    ask(client, &format!("create {topic} 3 3 2"))?;
    for id in 1..=3 {
        brokers.stop(id)?;
        brokers.restart(&[id])?;
        wait_for_replicas(client, "numbers")?;
    }
    ask(client, "advance 300")?;
    ask(client, "transactions numbers 4")?;
    read_all(client)?;
    let describe = ["--bootstrap-server", &*brokers.addresses(), "--describe", "--entity-type", "users"];
    let quotas = tools.run("kafka-configs", &describe)?;
    ensure!(quotas.contains("producer_byte_rate=1000000"), "the quota is gone:\n{quotas}");
    ask(client, "start numbers")?;
    Ok(())
}
