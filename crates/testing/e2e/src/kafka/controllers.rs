//! Controllers of brokers: the members of an ensemble, or Kafka's own.

use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;

use super::{JAVA, SERVES, jars, server};
use crate::ensemble::Ensemble;
use crate::free_addresses;
use crate::process::{Process, output_of};

/// The options with which `kafka-server-start.sh` runs a server.
const AS_SHIPPED: [&str; 8] = [
    "-Xmx1G",
    "-Xms1G",
    "-server",
    "-XX:+UseG1GC",
    "-XX:MaxGCPauseMillis=20",
    "-XX:InitiatingHeapOccupancyPercent=35",
    "-XX:+ExplicitGCInvokesConcurrent",
    "-Dorg.apache.logging.log4j.level=INFO",
];

/// Any IDs do.
pub const CLUSTER_ID: &str = "hYv6ErMhQUC93bEqWBO0Sw";
const DIRECTORIES: [&str; 3] = ["JEXY6aqzQY-32P5TStzaFg", "MvDxzVmcRsaTz33bUuRU6A", "07R5amHmR32VDA6jHkGbTA"];

/// A quorum of controllers, as brokers are told of it.
#[derive(Clone, Debug)]
pub struct Controllers {
    /// Addresses, separated by commas.
    pub addresses: String,
    /// The cluster ID.
    pub cluster_id: String,
}

impl Controllers {
    /// The members of an ensemble.
    ///
    /// # Errors
    /// Fails if they do not serve brokers.
    pub fn of(ensemble: &Ensemble) -> anyhow::Result<Controllers> {
        let addresses: Vec<&str> = ensemble.members().iter().map(|member| &*member.kafka).collect();
        let cluster_id = ensemble.fact("kafka_cluster_id")?.to_owned();
        Ok(Controllers { addresses: addresses.join(","), cluster_id })
    }
}

/// Free addresses on a loopback host of this process alone. A translation gives members the standard ports of their controller's host.
#[must_use]
pub fn controller_addresses<const N: usize>() -> [String; N] {
    let [_, high, middle, low] = (std::process::id() | 0x40_0000).to_be_bytes();
    free_addresses().map(|free| format!("127.{high}.{middle}.{low}:{}", free.rsplit(':').next().unwrap_or_default()))
}

/// Runs `kafka-storage format` for the node with these properties.
pub fn format_storage(jars: &str, properties: &Path, options: &[&str]) -> anyhow::Result<()> {
    let mut format = Command::new("java");
    format.args(&JAVA[..2]).args(["-cp", jars, "kafka.tools.StorageTool", "format", "-t", CLUSTER_ID]);
    output_of(format.args(options).arg("-c").arg(properties), "").map(drop)
}

/// Kafka's own controllers, usually three, with the IDs from 3001 on. All are killed when this is dropped.
pub struct KafkaControllers {
    /// What brokers are told.
    pub controllers: Controllers,
    /// The same for `--initial-controllers`.
    pub initial: String,
    properties: Vec<PathBuf>,
    processes: Vec<Process>,
    folder: TempDir,
}

impl KafkaControllers {
    /// Formats their folders and starts them.
    ///
    /// # Errors
    /// Fails if one does not start.
    pub fn start() -> anyhow::Result<KafkaControllers> {
        let mut controllers = KafkaControllers::formatted(&free_addresses::<3>())?;
        controllers.run()?;
        Ok(controllers)
    }

    /// Starts a single controller with this further line of properties, and does not wait for it. It logs no line for each partition,
    /// and has memory for very many.
    ///
    /// # Errors
    /// Fails if it cannot be started.
    pub fn start_alone(property: &str) -> anyhow::Result<KafkaControllers> {
        let mut alone = KafkaControllers::formatted(&free_addresses::<1>())?;
        let properties = &alone.properties[0];
        std::fs::write(properties, std::fs::read_to_string(properties)? + property)?;
        let java = [&AS_SHIPPED[..], &["-Xmx2G", "-Dorg.apache.logging.log4j.level=ERROR"]].concat();
        alone.processes.push(server("controller 3001", &java, &jars(), properties)?);
        Ok(alone)
    }

    /// Formats their folders.
    ///
    /// # Errors
    /// Fails if Kafka's tool reports an error.
    pub fn formatted(addresses: &[String]) -> anyhow::Result<KafkaControllers> {
        let folder = tempfile::tempdir()?;
        let jars = jars();
        let listed = addresses.join(",");
        let initial = addresses.iter().zip(DIRECTORIES).zip(3001..);
        let initial = initial.map(|((address, directory), id)| format!("{id}@{address}:{directory}"));
        let initial = initial.collect::<Vec<_>>().join(",");
        let mut all = Vec::new();
        for (id, address) in (3001..).zip(addresses) {
            let properties = folder.path().join(format!("controller{id}.properties"));
            let text = format!(
                "process.roles=controller\nnode.id={id}\nlisteners=CONTROLLER://{address}\nlog.dirs={}\n\
                 controller.quorum.bootstrap.servers={listed}\ncontroller.listener.names=CONTROLLER\n\
                 listener.security.protocol.map=CONTROLLER:PLAINTEXT\n",
                folder.path().join(format!("data{id}")).display()
            );
            std::fs::write(&properties, text)?;
            format_storage(&jars, &properties, &["--initial-controllers", &initial])?;
            all.push(properties);
        }
        let controllers = Controllers { addresses: listed, cluster_id: CLUSTER_ID.to_owned() };
        Ok(KafkaControllers { controllers, initial, properties: all, processes: Vec::new(), folder })
    }

    /// Starts all, and waits until they serve.
    ///
    /// # Errors
    /// Fails if one does not.
    pub fn run(&mut self) -> anyhow::Result<()> {
        let jars = jars();
        for (id, properties) in (3001..).zip(&self.properties) {
            self.processes.push(server(&format!("controller {id}"), &AS_SHIPPED, &jars, properties)?);
        }
        for process in &mut self.processes {
            process.wait_for_line("its start", |line| line.contains(SERVES))?;
        }
        Ok(())
    }

    /// Kills all. Their folders stay.
    pub fn kill(&mut self) {
        self.processes.clear();
    }

    /// Their files, in the order of their IDs.
    #[must_use]
    pub fn properties(&self) -> &[PathBuf] {
        &self.properties
    }

    /// The metadata log of the controller with this ID.
    #[must_use]
    pub fn metadata(&self, id: usize) -> PathBuf {
        self.folder.path().join(format!("data{id}/__cluster_metadata-0"))
    }

    /// Gives each controller this metadata log in the place of its own.
    ///
    /// # Errors
    /// Fails if it cannot be copied.
    pub fn replace_metadata(&self, by: &Path) -> anyhow::Result<()> {
        for id in 3001..=3003 {
            let folder = self.metadata(id);
            std::fs::remove_dir_all(&folder)?;
            std::fs::create_dir(&folder)?;
            for entry in std::fs::read_dir(by)? {
                let file = entry?;
                std::fs::copy(file.path(), folder.join(file.file_name()))?;
            }
        }
        Ok(())
    }

    /// The numbers of their processes, in the order of their IDs.
    #[must_use]
    pub fn numbers(&self) -> Vec<u32> {
        self.processes.iter().map(Process::number).collect()
    }
}
