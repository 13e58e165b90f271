//! The features of the newest Kafka with real brokers: dead letters, cordoned directories and ranges of addresses.

use anyhow::ensure;
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::kafka::{Brokers, Controllers, KafkaControllers, Setup, Tools, ask, controller_addresses};
use conclave_e2e::process::Process;

use super::{SETTINGS, conclave, restored};

const RELEASE: &str = "4.4";

/// The internal topic of share groups fits two brokers.
const SMALL_SHARE_STATE: &str = "share.coordinator.state.topic.replication.factor=2\n\
                                 share.coordinator.state.topic.num.partitions=2\n";

/// Two brokers, and their tools.
struct Cluster {
    brokers: Brokers,
    tools: Tools,
    /// The topics that were tried on both brokers.
    attempts: usize,
}

impl Cluster {
    fn under(controllers: &Controllers, has_users: bool) -> anyhow::Result<Cluster> {
        let mut setup = Setup { has_users, ..Setup::small()? };
        setup.properties += SMALL_SHARE_STATE;
        let brokers = Brokers::start_under(controllers, 2, setup)?;
        Ok(Cluster { tools: brokers.tools()?, brokers, attempts: 0 })
    }

    /// Runs a tool with arguments that are separated by spaces.
    fn tool<T>(&mut self, line: &str, run: impl FnOnce(&mut Tools, &str, &[&str]) -> T) -> T {
        let addresses = self.brokers.addresses();
        let mut words = line.split(' ');
        let name = words.next().unwrap_or_default();
        let arguments: Vec<&str> = ["--bootstrap-server", &addresses].into_iter().chain(words).collect();
        run(&mut self.tools, name, &arguments)
    }

    fn run(&mut self, line: &str) -> anyhow::Result<String> {
        self.tool(line, Tools::run)
    }

    fn comes_to_say(&mut self, wanted: &str, line: &str) -> anyhow::Result<()> {
        self.tool(line, |tools, name, arguments| tools.comes_to_say(wanted, name, arguments))
    }

    /// The name and the levels of each feature.
    fn levels(&mut self) -> anyhow::Result<Vec<String>> {
        let described = self.run("kafka-features describe")?;
        let without_epoch = |line: &str| line.split("Epoch:").next().unwrap_or_default().trim().to_owned();
        Ok(described.lines().map(without_epoch).collect())
    }

    /// Gives a share group a dead-letter queue, and starts a consumer that rejects each record.
    fn use_dead_letters(&mut self) -> anyhow::Result<Process> {
        let create = "kafka-topics --create --partitions 1 --replication-factor 2 --topic";
        self.run(&format!("{create} jobs"))?;
        self.run(&format!("{create} dlq.jobs --config errors.deadletterqueue.group.enable=true"))?;
        self.run(
            "kafka-configs --alter --entity-type groups --entity-name workers --add-config share.auto.offset.reset=earliest,\
             errors.deadletterqueue.topic.name=dlq.jobs,errors.deadletterqueue.copy.record.enable=true",
        )?;
        self.brokers.program("DeadLetters")
    }

    /// Cordons the only directory of broker 2, or opens it again. Returns once the controller knows.
    fn cordon(&mut self, is_cordoned: bool) -> anyhow::Result<()> {
        let change = if is_cordoned { "--add-config cordoned.log.dirs=*" } else { "--delete-config cordoned.log.dirs" };
        self.run(&format!("kafka-configs --alter --entity-type brokers --entity-name 2 {change}"))?;
        self.expect_cordon(is_cordoned)
    }

    fn expect_cordon(&mut self, is_cordoned: bool) -> anyhow::Result<()> {
        test_kit::Wait::new("the controller knows the cordon").until(|| {
            self.attempts += 1;
            let line = format!("kafka-topics --create --replica-assignment 1:2 --topic wide-{}", self.attempts);
            match is_cordoned {
                true => self.tool(&line, |tools, name, arguments| tools.refuses("cordoned", name, arguments)),
                false => self.run(&line).map(drop),
            }
        })
    }
}

fn reject(consumer: &mut Process, job: &str) -> anyhow::Result<()> {
    let answer = ask(consumer, job)?;
    ensure!(answer == format!("dead letter {job}"), "the consumer says {answer:?}");
    Ok(())
}

/// A cluster of the default release upgrades, and then has all three features.
pub(crate) fn upgrade() -> anyhow::Result<()> {
    let ensemble = Ensemble::start_with(1, &SETTINGS)?;
    let mut cluster = Cluster::under(&Controllers::of(&ensemble)?, true)?;
    cluster.run(&format!("kafka-features upgrade --release-version {RELEASE}"))?;
    cluster.comes_to_say(&format!("FinalizedVersionLevel: {RELEASE}"), "kafka-features describe")?;

    reject(&mut cluster.use_dead_letters()?, "first")?;
    cluster.cordon(true)?;
    cluster.cordon(false)?;
    cluster
        .run("kafka-acls --add --allow-principal User:alice --allow-host 10.0.0.0/8 --operation Read --topic jobs")?;
    cluster.comes_to_say("host=10.0.0.0/8", "kafka-acls --list")?;
    drop(cluster);
    ensemble.stop()
}

/// A cluster with all default features moves in, while it uses dead letters and a cordon.
pub(crate) fn move_in() -> anyhow::Result<()> {
    let mut kafka = KafkaControllers::formatted(&controller_addresses::<1>())?;
    kafka.run()?;
    let mut cluster = Cluster::under(&kafka.controllers, false)?;
    let mut consumer = cluster.use_dead_letters()?;
    reject(&mut consumer, "before")?;
    cluster.cordon(true)?;
    let levels = cluster.levels()?;
    ensure!(levels.iter().any(|level| level.contains(RELEASE)), "Kafka's controller has {levels:?}");

    kafka.kill();
    let folder = tempfile::tempdir()?;
    let backup = folder.path().join("moving");
    conclave(&["import", "kafka"], &[&kafka.metadata(3001)], &["--output"], &backup)?;
    let _members = restored(&backup, &kafka)?;

    // The brokers have read the members' metadata once they know a new topic.
    cluster.comes_to_say("moved", "kafka-topics --create --replica-assignment 1 --topic moved")?;
    cluster.comes_to_say("Leader: 1", "kafka-topics --describe --topic moved")?;
    let moved = cluster.levels()?;
    ensure!(moved == levels, "the features were {levels:?}, and are {moved:?}");
    reject(&mut consumer, "after")?;
    cluster.expect_cordon(true)?;
    cluster.cordon(false)
}
