//! Kafka in the lab: three brokers that each lead one partition, producers with `acks=all`, and changes of the metadata.

use std::fs::{self, File};
use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{ChildStdin, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::thread::{sleep, spawn};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use conclave_e2e::java::QUICK_START;
use conclave_e2e::kafka::stand_in::ControllerClient;
use conclave_e2e::kafka::{CLUSTER_ID, KafkaControllers, Setup, broker_role, jars, meta_properties, program};
use kafka_protocol::messages::AlterClientQuotasRequest;
use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use test_kit::WAIT_TIMEOUT;

use crate::faults::lab::Lab;
use crate::faults::meter::Service;
use crate::faults::network::{CLIENTS, Cut, Host, MEMBERS, run};
use crate::faults::scenario::Scenario;
use crate::faults::system::{Coordinators, Engines, Losses, Side, System, Workload};

const PORT: u16 = 9093;
const BROKER_PORT: u16 = 9092;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
/// The time between two changes of the metadata, over all brokers.
const CHANGE_INTERVAL: Duration = Duration::from_millis(700);
/// A broker waits 30 s for a silent controller before it forwards to another one (`controller.socket.timeout.ms`).
const BEYOND_SOCKET_TIMEOUT_SECONDS: u64 = 40;
/// A controller that lacks more records has not caught up.
const LAG_RECORDS_MAX: i64 = 5;

pub(super) const SYSTEM: System = System {
    name: "kafka",
    port: PORT,
    // The ID is `CLUSTER_ID`. The metadata log reaches its limit early in a soak.
    settings: "kafka.cluster_id = \"hYv6ErMhQUC93bEqWBO0Sw\"\nkafka.log_bytes = \"1MiB\"",
    original: Some(Coordinators { start, leader }),
    workload,
    engines: Engines::Synchronous,
    hold: Duration::from_secs(20),
    scenarios: &[
        Scenario::new("leader-paused", |lab, at| lab.pause(at.members[0])).hold(BEYOND_SOCKET_TIMEOUT_SECONDS),
        Scenario::new("engines-cut-from-leader", |lab, at| lab.cut(&at.engines, &at.members[..1], Cut::Whole))
            .hold(BEYOND_SOCKET_TIMEOUT_SECONDS)
            .must_serve(),
    ],
};

/// Starts a broker or a controller. It formats an empty disk, which gets a new directory ID.
fn install(lab: &mut Lab, host: Host, id: usize, properties: &str) -> anyhow::Result<()> {
    let setup = Setup::small()?;
    let file = lab.file(host, "properties");
    let meta = lab.file(host, "meta");
    fs::write(&file, format!("{properties}{}log.dirs={}\n", setup.properties, lab.disk(host).display()))?;
    fs::write(&meta, meta_properties(CLUSTER_ID, id))?;
    let mut server = Command::new("sh");
    server.args(["-c", r#"[ -e "$1" ] || cp "$0" "$1"; shift; exec java "$@""#]);
    server.arg(meta).arg(lab.disk(host).join("meta.properties")).args(QUICK_START).arg(format!("-Xmx{}m", setup.heap));
    server.args(["-XX:-UsePerfData", "-Dorg.apache.logging.log4j.level=INFO", "-cp", &setup.jars, "kafka.Kafka"]);
    lab.install(host, server.arg(file))
}

fn start(lab: &mut Lab) -> anyhow::Result<()> {
    let formatted = KafkaControllers::formatted(&MEMBERS.map(|host| host.address(PORT)))?;
    for ((host, id), properties) in MEMBERS.into_iter().zip(3001..).zip(formatted.properties()) {
        run(Command::new("cp").arg("-rT").arg(formatted.metadata(id).join("..")).arg(lab.disk(host)), "")?;
        install(lab, host, id, &fs::read_to_string(properties)?)?;
    }
    Ok(())
}

fn leader(_: &Lab) -> anyhow::Result<Host> {
    let mut leader = None;
    for host in MEMBERS {
        if let Some(log) = ControllerClient::open(&host.address(PORT), REQUEST_TIMEOUT)?.describe_quorum()? {
            let least = (log.high_watermark - LAG_RECORDS_MAX).max(1);
            ensure!(log.current_voters.iter().all(|voter| voter.log_end_offset >= least), "a controller is behind");
            leader = Some(host);
        }
    }
    leader.context("no active controller")
}

fn workload(lab: &mut Lab, _: Side) -> anyhow::Result<Box<dyn Workload>> {
    let brokers = [lab.add_host()?, lab.add_host()?, lab.add_host()?];
    let controllers = MEMBERS.map(|host| host.address(PORT)).join(",");
    let changes = lab.meter.service("kafka metadata");
    for (id, host) in (1..).zip(brokers) {
        let properties = format!(
            "{}listeners=PLAINTEXT://{}\nauto.create.topics.enable=false\n",
            broker_role(id, &controllers),
            host.address(BROKER_PORT)
        );
        install(lab, host, id, &properties)?;
        let changes = changes.clone();
        spawn(move || change_metadata(host, &changes));
        sleep(CHANGE_INTERVAL);
    }
    let mut command = program("Faults", &jars(), &lab.file(CLIENTS, "kafka"))?;
    command.arg(brokers.map(|host| host.address(BROKER_PORT)).join(",")).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut client = command.stderr(File::create(lab.file(CLIENTS, "kafka.log"))?).spawn()?;
    let (commands, output) = client.stdin.take().zip(client.stdout.take()).context("the client has pipes")?;
    let writes = [0, 1, 2].map(|partition| lab.meter.service(&format!("kafka writes to partition {partition}")));
    let (answer, answers) = channel();
    spawn(move || {
        for line in BufReader::new(output).lines().map_while(Result::ok) {
            match line.parse::<usize>() {
                Ok(partition) => writes[partition].served(),
                Err(_) if line.starts_with("ok ") || line.starts_with("failed ") => _ = answer.send(line),
                // The JVM prints its warnings here too.
                Err(_) => {}
            }
        }
        client.wait()
    });
    Ok(Box::new(Clients { brokers, commands, answers }))
}

/// Changes a quota through one broker, again and again. The long name makes a record that needs large packets.
fn change_metadata(broker: Host, service: &Service) {
    let name = broker.to_string() + &"x".repeat(2000);
    let entity = EntityData::default().with_entity_type("client-id".into()).with_entity_name(Some(name.into()));
    for rate in 1..u32::MAX {
        let change = OpData::default().with_key("producer_byte_rate".into()).with_value(rate.into());
        let entry = EntryData::default().with_entity(vec![entity.clone()]).with_ops(vec![change]);
        let request = AlterClientQuotasRequest::default().with_entries(vec![entry]);
        let client = ControllerClient::open(&broker.address(BROKER_PORT), REQUEST_TIMEOUT);
        let answer = client.and_then(|mut client| client.ask(&request, 1));
        service.note(answer.is_ok_and(|answer| answer.entries.first().is_some_and(|entry| entry.error_code == 0)));
        sleep(3 * CHANGE_INTERVAL);
    }
}

/// The process of `scripts/kafka/Faults.java`.
struct Clients {
    brokers: [Host; 3],
    commands: ChildStdin,
    answers: Receiver<String>,
}

impl Clients {
    fn ask(&mut self, command: &str) -> anyhow::Result<String> {
        writeln!(self.commands, "{command}")?;
        let answer = self.answers.recv_timeout(WAIT_TIMEOUT).context("Kafka's client does not answer")?;
        answer.strip_prefix("ok ").map(str::to_owned).with_context(|| format!("kafka {command}: {answer}"))
    }
}

impl Workload for Clients {
    fn settled(&mut self) -> anyhow::Result<Vec<Host>> {
        // A broker that has just died is still in sync.
        for broker in self.brokers {
            ControllerClient::open(&broker.address(BROKER_PORT), REQUEST_TIMEOUT)?;
        }
        self.ask("settled").map(|_| self.brokers.to_vec())
    }

    fn audit(&mut self) -> anyhow::Result<Losses> {
        let answer = self.ask("audit")?;
        let (checked, lost) = answer.split_once(' ').context("an audit has two numbers")?;
        Ok(Losses { checked: checked.parse()?, lost_writes: lost.parse()?, ..Losses::default() })
    }
}
