//! Real Kafka brokers that an ensemble or Kafka's own controllers coordinate, and programs with the Java client.

mod controllers;
pub mod stand_in;
mod tools;

use std::fmt::Write as _;
use std::fs::File;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use rustix::process::Signal;
use tempfile::TempDir;
use test_kit::Wait;

pub use self::controllers::{CLUSTER_ID, Controllers, KafkaControllers, controller_addresses, format_storage};
pub use self::tools::{Tools, administer};
use crate::ensemble::Ensemble;
use crate::free_addresses;
use crate::java::compile_classes;
use crate::process::Process;

/// Java that starts quickly: none of these processes lives long.
pub const JAVA: [&str; 3] = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Dorg.apache.logging.log4j.level=INFO"];

/// What a server prints when it serves.
pub const SERVES: &str = "Kafka Server started";

/// Brokers with everything that belongs to them. All are killed when this is dropped.
pub struct Brokers {
    brokers: Vec<Broker>,
    setup: Setup,
    folder: TempDir,
}

/// How brokers run.
#[derive(Clone, Debug)]
pub struct Setup {
    /// The class path with the jars of a release.
    pub jars: String,
    /// Megabytes of memory for the objects of each broker.
    pub heap: u32,
    /// Further lines of the broker's properties.
    pub properties: String,
    /// Whether ACLs apply, and clients log in as users by SCRAM. The brokers themselves stay anonymous.
    pub has_users: bool,
    /// The racks of the brokers from ID 1 on. Further brokers have none.
    pub racks: &'static [&'static str],
}

impl Setup {
    /// The release that the tests use, without users.
    #[must_use]
    pub fn usual() -> Setup {
        Setup { jars: jars(), heap: 320, properties: String::new(), has_users: false, racks: &[] }
    }

    /// The same with little memory and few threads, for many brokers or long runs.
    ///
    /// # Errors
    /// Fails if the jars are not there.
    pub fn small() -> anyhow::Result<Setup> {
        let properties =
            "log.cleaner.dedupe.buffer.size=4194304\nnum.network.threads=2\nnum.io.threads=4\nbackground.threads=2\n";
        Ok(Setup { heap: 160, properties: properties.to_owned(), ..Setup::usual() })
    }
}

struct Broker {
    address: String,
    /// Where users log in.
    users: String,
    properties: PathBuf,
    data: PathBuf,
    /// `None` while it is down.
    process: Option<Process>,
    serves: bool,
}

/// The class path of the pinned release, or that of the folder `CONCLAVE_KAFKA`.
#[must_use]
pub fn jars() -> String {
    format!("{}/*", crate::chosen_tool("CONCLAVE_KAFKA", "kafka/jars").display())
}

/// A server that dies with the thread that starts it, even if that is killed outright.
pub fn server(title: &str, java: &[&str], jars: &str, properties: &Path) -> anyhow::Result<Process> {
    let mut command = Command::new("setpriv");
    command.args(["--pdeathsig", "KILL", "java"]).args(java).args(["-cp", jars, "kafka.Kafka"]).arg(properties);
    Process::start(title, command.stderr(Stdio::inherit()))
}

/// Compiles one of the programs in `scripts/kafka`, and returns the command that runs it.
pub fn program(name: &str, jars: &str, classes: &Path) -> anyhow::Result<Command> {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("scripts/kafka").join(name).with_extension("java");
    compile_classes(jars, classes, &[source])?;
    let mut command = Command::new("java");
    command.arg("-Xmx192m").args(&JAVA[..2]).args(["-cp", &format!("{jars}:{}", classes.display()), name]);
    Ok(command)
}

/// The file `meta.properties`, which makes an empty folder a formatted one.
#[must_use]
pub fn meta_properties(cluster_id: &str, id: usize) -> String {
    format!("version=1\ncluster.id={cluster_id}\nnode.id={id}\n")
}

/// The properties that make a server a broker under the controllers at these addresses.
#[must_use]
pub fn broker_role(id: usize, controllers: &str) -> String {
    format!(
        "process.roles=broker\nnode.id={id}\ninter.broker.listener.name=PLAINTEXT\n\
         controller.quorum.bootstrap.servers={controllers}\ncontroller.listener.names=CONTROLLER\n"
    )
}

impl Brokers {
    /// Starts so many brokers that have the members of the ensemble as their controllers, and waits until all serve.
    ///
    /// # Errors
    /// Fails if one does not.
    pub fn start(ensemble: &Ensemble, count: usize) -> anyhow::Result<Brokers> {
        Brokers::start_under(&Controllers::of(ensemble)?, count, Setup::usual())
    }

    /// The same under these controllers.
    ///
    /// # Errors
    /// Fails if one does not serve.
    pub fn start_under(controllers: &Controllers, count: usize, setup: Setup) -> anyhow::Result<Brokers> {
        let mut brokers = Brokers { brokers: Vec::new(), setup, folder: tempfile::tempdir()? };
        for id in 1..=count {
            let broker = brokers.prepare(id, count, controllers)?;
            brokers.brokers.push(broker);
        }
        let all: Vec<usize> = (1..=count).collect();
        brokers.restart(&all)?;
        Ok(brokers)
    }

    /// Starts one more broker, waits until it serves, and returns its ID.
    ///
    /// # Errors
    /// Fails if it does not serve.
    pub fn add(&mut self, controllers: &Controllers) -> anyhow::Result<usize> {
        let id = self.brokers.len() + 1;
        self.brokers.push(self.prepare(id, id, controllers)?);
        self.restart(&[id])?;
        Ok(id)
    }

    /// Writes the properties of a broker, and formats its folder as `kafka-storage format` does.
    fn prepare(&self, id: usize, count: usize, controllers: &Controllers) -> anyhow::Result<Broker> {
        let Controllers { addresses, cluster_id } = controllers;
        let [address, users] = free_addresses::<2>();
        let data = self.folder.path().join(format!("data{id}"));
        std::fs::create_dir(&data)?;
        std::fs::write(data.join("meta.properties"), meta_properties(cluster_id, id))?;
        let mut text = format!("{}log.dirs={}\n", broker_role(id, addresses), data.display());
        let (listener, protocol) = if self.setup.has_users {
            text += "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n\
                     super.users=User:ANONYMOUS\nlistener.name.users.sasl.enabled.mechanisms=SCRAM-SHA-256\n\
                     listener.name.users.scram-sha-256.sasl.jaas.config=\
                     org.apache.kafka.common.security.scram.ScramLoginModule required;\n";
            (format!(",USERS://{users}"), ",USERS:SASL_PLAINTEXT")
        } else {
            (String::new(), "")
        };
        writeln!(text, "listeners=PLAINTEXT://{address}{listener}")?;
        writeln!(text, "listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT{protocol}")?;
        if let Some(rack) = self.setup.racks.get(id - 1) {
            writeln!(text, "broker.rack={rack}")?;
        }
        // Small internal topics, so that a test does not wait for fifty partitions.
        for topic in ["offsets.topic", "transaction.state.log"] {
            writeln!(text, "{topic}.num.partitions=2\n{topic}.replication.factor={}", count.min(3))?;
        }
        writeln!(text, "transaction.state.log.min.isr={}\ngroup.initial.rebalance.delay.ms=0", count.min(2))?;
        let properties = self.folder.path().join(format!("broker{id}.properties"));
        std::fs::write(&properties, text + &self.setup.properties)?;
        Ok(Broker { address, users, properties, data, process: None, serves: false })
    }

    /// Starts brokers that are down, side by side, and waits until they serve.
    ///
    /// # Errors
    /// Fails if one does not.
    pub fn restart(&mut self, ids: &[usize]) -> anyhow::Result<()> {
        for &id in ids {
            self.start_again(id)?;
        }
        for &id in ids {
            if !self.brokers[id - 1].serves {
                self.broker(id)?.wait_for_line("its start", |line| line.contains(SERVES))?;
                self.brokers[id - 1].serves = true;
            }
        }
        Ok(())
    }

    /// Starts a broker that is down, and does not wait for it.
    ///
    /// # Errors
    /// Fails if it cannot be started.
    pub fn start_again(&mut self, id: usize) -> anyhow::Result<()> {
        let heap = format!("-Xmx{}m", self.setup.heap);
        let java = [&[&*heap], &JAVA[..]].concat();
        let broker = &mut self.brokers[id - 1];
        broker.process = Some(server(&format!("broker {id}"), &java, &self.setup.jars, &broker.properties)?);
        broker.serves = false;
        Ok(())
    }

    /// Appends what the brokers printed since the last call to `broker1.log` and so on in their folder. Returns the brokers that
    /// do not serve yet.
    ///
    /// # Errors
    /// Fails if a broker ended by itself, or a log cannot be written.
    pub fn keep_logs(&mut self) -> anyhow::Result<Vec<usize>> {
        let mut waiting = Vec::new();
        for (id, broker) in (1..).zip(&mut self.brokers) {
            let Some(process) = &mut broker.process else { continue };
            let is_gone = process.is_gone_within(Duration::ZERO)?;
            let file = self.folder.path().join(format!("broker{id}.log"));
            let mut log = File::options().create(true).append(true).open(&file)?;
            for line in process.rest() {
                broker.serves |= line.contains(SERVES);
                writeln!(log, "{line}")?;
            }
            ensure!(!is_gone, "broker {id} ended by itself: see {}", file.display());
            if !broker.serves {
                waiting.push(id);
            }
        }
        Ok(waiting)
    }

    fn broker(&mut self, id: usize) -> anyhow::Result<&mut Process> {
        self.brokers[id - 1].process.as_mut().with_context(|| format!("broker {id} is down"))
    }

    /// Kills a broker without warning.
    ///
    /// # Errors
    /// Fails if it is not there.
    pub fn kill(&mut self, id: usize) -> anyhow::Result<()> {
        self.broker(id)?.signal(Signal::KILL)?;
        drop(self.brokers[id - 1].process.take());
        Ok(())
    }

    /// Stops a broker in order, and waits until it is gone.
    ///
    /// # Errors
    /// Fails if it does not end.
    pub fn stop(&mut self, id: usize) -> anyhow::Result<()> {
        self.broker(id)?.signal(Signal::TERM)?;
        self.broker(id)?.ended()?;
        self.brokers[id - 1].process = None;
        Ok(())
    }

    /// The number of a broker's process.
    ///
    /// # Errors
    /// Fails if it is not there.
    pub fn number(&mut self, id: usize) -> anyhow::Result<u32> {
        Ok(self.broker(id)?.number())
    }

    /// The addresses of all brokers, separated by commas.
    #[must_use]
    pub fn addresses(&self) -> String {
        self.brokers.iter().map(|broker| &*broker.address).collect::<Vec<_>>().join(",")
    }

    /// The addresses where users log in, separated by commas.
    #[must_use]
    pub fn user_addresses(&self) -> String {
        self.brokers.iter().map(|broker| &*broker.users).collect::<Vec<_>>().join(",")
    }

    /// The data folders of all brokers, by their IDs.
    #[must_use]
    pub fn data(&self) -> Vec<&Path> {
        self.brokers.iter().map(|broker| &*broker.data).collect()
    }

    /// The folder with everything that belongs to the brokers.
    #[must_use]
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Starts our program with the Java client: see `scripts/kafka/Client.java`.
    ///
    /// # Errors
    /// Fails if it cannot be compiled.
    pub fn client(&self) -> anyhow::Result<Process> {
        self.program("Client")
    }

    /// Starts one of the programs in `scripts/kafka` with the addresses of all brokers and their data folders. Its errors go to a file
    /// in the folder of the brokers.
    ///
    /// # Errors
    /// Fails if it cannot be compiled.
    pub fn program(&self, name: &str) -> anyhow::Result<Process> {
        let mut command = program(name, &self.setup.jars, &self.folder.path().join("classes"))?;
        let errors = File::create(self.folder.path().join(name).with_extension("log"))?;
        Process::start(name, command.arg(self.addresses()).args(self.data()).stderr(errors))
    }

    /// Kafka's tools in the release of the brokers.
    ///
    /// # Errors
    /// Fails if they cannot be started.
    pub fn tools(&self) -> anyhow::Result<Tools> {
        Tools::start(&self.setup.jars, &self.folder.path().join("classes"))
    }
}

/// Waits until all replicas of a topic's partitions are in sync, on three brokers.
///
/// # Errors
/// Fails if the client does not answer, or they are not within [`test_kit::WAIT_TIMEOUT`].
pub fn wait_for_replicas(client: &mut Process, topic: &str) -> anyhow::Result<()> {
    let event = format!("all replicas of {topic} in sync");
    let command = format!("describe {topic}");
    Wait::new(&event).interval(Duration::from_millis(100)).until(|| match ask(client, &command) {
        Ok(described) if !described.split(' ').all(|partition| partition.ends_with("[1,2,3]")) => Err(described),
        result => Ok(result.map(drop)),
    })?
}

/// Tells the client something and returns its answer.
///
/// # Errors
/// Fails if it ends or does not answer.
pub fn ask(client: &mut Process, line: &str) -> anyhow::Result<String> {
    client.write_line(line)?;
    client.wait_for_line("an answer", |_| true)
}
