//! Three nodes that are broker and controller move to an ensemble one by one, by the steps of `docs/kafka-migration.md`. Writes that
//! need two copies succeed at each step, and no acknowledged record is lost.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::PathBuf;

use anyhow::{Context as _, ensure};
use conclave_e2e::ensemble::serve;
use conclave_e2e::free_addresses;
use conclave_e2e::kafka::{
    JAVA, SERVES, Tools, ask, controller_addresses, format_storage, jars, program, server, wait_for_replicas,
};
use conclave_e2e::process::Process;
use rustix::process::Signal;
use tempfile::TempDir;
use test_kit::{MemberProcess, Wait};

use super::{conclave, jars_of_3_9, read_all};

/// The cluster before the move.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    /// The newest release, formatted with `--initial-controllers`.
    Dynamic,
    /// Kafka 3.9 with `controller.quorum.voters`. The oldest records of its topic are only in the remote tier.
    StaticAndTiered,
}

/// The part of the manual that a node's file follows.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Combined,
    Broker,
    Moved,
}

const NODES: [usize; 3] = [1, 2, 3];
const DIRECTORIES: [&str; 3] = ["JEXY6aqzQY-32P5TStzaFg", "MvDxzVmcRsaTz33bUuRU6A", "07R5amHmR32VDA6jHkGbTA"];
const METADATA: &str = "__cluster_metadata-0";

/// The timeouts are long, so a loaded machine fences no broker and deposes no controller.
const COMMON: &str = "\
    controller.listener.names=CONTROLLER\n\
    inter.broker.listener.name=PLAINTEXT\n\
    listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT\n\
    broker.session.timeout.ms=60000\n\
    controller.quorum.fetch.timeout.ms=20000\n\
    initial.broker.registration.timeout.ms=180000\n\
    min.insync.replicas=2\n\
    offsets.topic.num.partitions=1\n\
    transaction.state.log.num.partitions=1\n\
    group.initial.rebalance.delay.ms=0\n\
    log.cleaner.dedupe.buffer.size=4194304\n";

/// The remote tier is a folder that all brokers share.
const TIERED: &str = "\
    remote.log.storage.system.enable=true\n\
    remote.log.storage.manager.class.name=org.apache.kafka.server.log.remote.storage.LocalTieredStorage\n\
    remote.log.metadata.manager.listener.name=PLAINTEXT\n\
    rlmm.config.remote.log.metadata.topic.num.partitions=1\n\
    remote.log.manager.task.interval.ms=1000\n\
    log.retention.check.interval.ms=1000\n\
    log.initial.task.delay.ms=1000\n\
    rsm.config.dir=";

struct Cluster {
    origin: Origin,
    jars: String,
    brokers: [String; 3],
    /// The addresses of the controllers, and later of the members.
    controllers: [String; 3],
    nodes: BTreeMap<usize, Process>,
    folder: TempDir,
}

/// Runs the move.
///
/// # Errors
/// Fails if a step of the manual fails, writes stop, or a record is lost.
pub(crate) fn move_one_by_one(origin: Origin) -> anyhow::Result<()> {
    let mut cluster = Cluster::start(origin)?;
    let classes = cluster.file("classes");
    let mut tools = Tools::start(&cluster.jars, &classes)?;
    let mut client = program("Client", &cluster.jars, &classes)?;
    let errors = File::create(cluster.file("client.log"))?;
    let mut client = Process::start("Client", client.arg(cluster.brokers.join(",")).stderr(errors))?;
    let moved = cluster.move_and_check(&mut tools, &mut client);
    moved.with_context(|| cluster.last_lines())
}

impl Cluster {
    fn start(origin: Origin) -> anyhow::Result<Cluster> {
        let folder = tempfile::tempdir()?;
        let jars = if origin == Origin::Dynamic { jars() } else { jars_of_3_9(folder.path())? };
        let brokers = free_addresses();
        let controllers = controller_addresses();
        let mut cluster = Cluster { origin, jars, brokers, controllers, nodes: BTreeMap::new(), folder };
        fs::create_dir(cluster.file("remote"))?;
        let initial = NODES.map(|id| format!("{}:{}", cluster.voter(id), DIRECTORIES[id - 1])).join(",");
        let options: &[&str] = if origin == Origin::Dynamic { &["--initial-controllers", &initial] } else { &[] };
        for id in NODES {
            format_storage(&cluster.jars, &cluster.configure(id, Stage::Combined)?, options)?;
        }
        cluster.run(&NODES)?;
        Ok(cluster)
    }

    fn file(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn voter(&self, id: usize) -> String {
        format!("{id}@{}", self.controllers[id - 1])
    }

    fn configure(&self, id: usize, stage: Stage) -> anyhow::Result<PathBuf> {
        let broker = format!("PLAINTEXT://{}", self.brokers[id - 1]);
        let (roles, listeners) = match stage {
            Stage::Combined => ("broker,controller", format!("{broker},CONTROLLER://{}", self.controllers[id - 1])),
            Stage::Broker | Stage::Moved => ("broker", broker),
        };
        let quorum = if self.origin == Origin::Dynamic || stage == Stage::Moved {
            format!("bootstrap.servers={}", self.controllers.join(","))
        } else {
            let voters = NODES.into_iter().filter(|voter| stage == Stage::Combined || *voter != id);
            format!("voters={}", voters.map(|voter| self.voter(voter)).collect::<Vec<_>>().join(","))
        };
        let tiered = match self.origin {
            Origin::Dynamic => String::new(),
            Origin::StaticAndTiered => format!("{TIERED}{}\n", self.file("remote").display()),
        };
        let file = self.file(&format!("node{id}.properties"));
        let data = self.file(&format!("data{id}"));
        let text = format!(
            "process.roles={roles}\nnode.id={id}\nlisteners={listeners}\nlog.dirs={}\ncontroller.quorum.{quorum}\n{COMMON}{tiered}",
            data.display()
        );
        fs::write(&file, text)?;
        Ok(file)
    }

    /// Starts nodes side by side, and waits until they serve.
    fn run(&mut self, ids: &[usize]) -> anyhow::Result<()> {
        let java = [&["-Xmx320m"], &JAVA[..]].concat();
        for &id in ids {
            let properties = self.file(&format!("node{id}.properties"));
            self.nodes.insert(id, server(&format!("node {id}"), &java, &self.jars, &properties)?);
        }
        for id in ids {
            let node = self.nodes.get_mut(id).context("it was started")?;
            node.wait_for_line("its start", |line| line.contains(SERVES))?;
        }
        Ok(())
    }

    /// Stops a node in order. Writes go on without it.
    fn stop(&mut self, id: usize, client: &mut Process) -> anyhow::Result<()> {
        let mut node = self.nodes.remove(&id).with_context(|| format!("node {id} is down"))?;
        node.signal(Signal::TERM)?;
        node.ended()?;
        ask(client, "advance 300").with_context(|| format!("writes without node {id}")).map(drop)
    }

    fn start_as(&mut self, id: usize, stage: Stage, client: &mut Process) -> anyhow::Result<()> {
        self.configure(id, stage)?;
        self.run(&[id])?;
        wait_for_replicas(client, "numbers")
    }

    /// Moves the metadata of a stopped node out of its log directory, and returns the new place.
    fn set_aside(&self, id: usize) -> anyhow::Result<PathBuf> {
        let data = self.file(&format!("data{id}"));
        let aside = self.file(&format!("c{id}"));
        fs::create_dir(&aside)?;
        fs::copy(data.join("meta.properties"), aside.join("meta.properties"))?;
        fs::rename(data.join(METADATA), aside.join(METADATA))?;
        Ok(aside.join(METADATA))
    }

    /// The arguments of a tool.
    fn arguments<'a>(&'a self, broker: usize, line: &'a str) -> Vec<&'a str> {
        ["--bootstrap-server", &*self.brokers[broker - 1]].into_iter().chain(line.split(' ')).collect()
    }

    fn move_and_check(&mut self, tools: &mut Tools, client: &mut Process) -> anyhow::Result<()> {
        let is_tiered = self.origin == Origin::StaticAndTiered;
        let tiered =
            " --config remote.storage.enable=true --config local.retention.ms=1000 --config segment.bytes=1048576";
        let create = |topic: &str| {
            format!(
                "--create --topic {topic} --partitions 3 --replication-factor 3{}",
                if is_tiered { tiered } else { "" }
            )
        };
        tools.run("kafka-topics", &self.arguments(1, &create("numbers")))?;
        ask(client, "start numbers 10")?;
        ask(client, "advance 100")?;
        if is_tiered {
            self.push_to_remote_tier(client)?;
        }

        let (_members, stayed) = self.move_to_members(tools, client)?;

        tools.says("Created topic", "kafka-topics", &self.arguments(1, &create("later")))?;
        // This broker ran through the change of controllers. It hands over in order, which takes the members.
        self.stop(stayed, client)?;
        self.start_as(stayed, Stage::Moved, client)?;
        if is_tiered {
            let alter =
                |setting: &str| format!("--alter --entity-type topics --entity-name numbers --add-config {setting}");
            tools.run("kafka-configs", &self.arguments(1, &alter("retention.ms=86400000")))?;
            let off = alter("remote.storage.enable=false");
            tools.refuses("without deleting remote data", "kafka-configs", &self.arguments(1, &off))?;
            self.push_to_remote_tier(client)?;
        }
        ask(client, "transactions numbers 4")?;
        read_all(client)
    }

    /// The steps of the manual. Returns the members, and a broker that ran while they took over.
    fn move_to_members(
        &mut self,
        tools: &mut Tools,
        client: &mut Process,
    ) -> anyhow::Result<(Vec<MemberProcess>, usize)> {
        let configs = NODES.map(|id| self.file(&format!("m{id}.toml")));
        for (id, config) in (1..).zip(&configs) {
            let translated =
                conclave(&["config", "from-kafka"], &[], &[], &self.file(&format!("node{id}.properties")))?;
            fs::write(config, translated.replace("\"/var/lib/conclave\"", &format!("\"m{id}\"")))?;
        }
        let status = tools.run("kafka-metadata-quorum", &self.arguments(1, "describe --status"))?;
        let leader = status.lines().find_map(|line| line.strip_prefix("LeaderId:")?.trim().parse().ok());
        let leader: usize = leader.with_context(|| format!("no leader in:\n{status}"))?;
        let followers: Vec<usize> = NODES.into_iter().filter(|id| *id != leader).collect();
        let mut folders = Vec::new();
        for &id in &followers {
            if self.origin == Origin::Dynamic {
                let line =
                    format!("remove-controller --controller-id {id} --controller-directory-id {}", DIRECTORIES[id - 1]);
                tools.run("kafka-metadata-quorum", &self.arguments(leader, &line))?;
            }
            self.stop(id, client)?;
            folders.push(self.set_aside(id)?);
            self.start_as(id, Stage::Broker, client)?;
        }
        self.stop(leader, client)?;
        folders.push(self.set_aside(leader)?);

        let backup = self.file("kafka.backup");
        let folders: Vec<_> = folders.iter().map(PathBuf::as_path).collect();
        let report = conclave(&["import", "kafka"], &folders, &["--output"], &backup)?;
        let is_right = report.contains(&format!("c{leader}/{METADATA} has every acknowledged change"))
            && report.contains("kafka.tiered_storage") == (self.origin == Origin::StaticAndTiered);
        ensure!(is_right, "the import says:\n{report}");
        let mut members = Vec::new();
        for config in &configs {
            conclave(&["snapshot", "restore"], &[&backup], &["--config"], config)?;
            members.push(serve(config));
        }
        self.start_as(leader, Stage::Moved, client)?;
        Ok((members, followers[0]))
    }

    /// Writes three segments to each partition, and waits until no broker has the earlier segments on its disk.
    /// One is not enough: a follower's segment may end within the active segment of the leader, which is not copied.
    fn push_to_remote_tier(&self, client: &mut Process) -> anyhow::Result<()> {
        let mut segments = Vec::new();
        for replica in NODES.iter().flat_map(|id| (0..3).map(move |index| format!("data{id}/numbers-{index}"))) {
            let files = fs::read_dir(self.file(&replica))?.map(|entry| Ok(entry?.path()));
            let mut files = files.collect::<anyhow::Result<Vec<_>>>()?;
            files.retain(|file| file.extension().is_some_and(|extension| extension == "log"));
            ensure!(!files.is_empty(), "{replica} has no segment");
            segments.extend(files);
        }
        ask(client, "fill numbers 200")?;
        Wait::new("the deletion of local segments").until(|| match segments.iter().find(|file| file.exists()) {
            Some(file) => Err(format!("{} exists", file.display())),
            None => Ok(()),
        })?;
        Ok(())
    }

    /// The ends of all logs, for a failure.
    fn last_lines(&mut self) -> String {
        let files = ["m1.log", "m2.log", "m3.log", "client.log"].map(|name| {
            let text = fs::read_to_string(self.file(name)).unwrap_or_default();
            (name.to_owned(), text.lines().map(str::to_owned).collect::<Vec<_>>())
        });
        let logs = self.nodes.iter_mut().map(|(id, node)| (format!("node {id}"), node.rest())).chain(files);
        let ends =
            logs.map(|(name, lines)| format!("{name}:\n{}\n", lines[lines.len().saturating_sub(30)..].join("\n")));
        ends.collect::<Vec<_>>().concat()
    }
}
