//! A cluster with ACLs, SCRAM users and `min.insync.replicas=2` moves to a member by the steps of `docs/kafka-migration.md`. The same
//! requests are refused before and after it, and no acknowledged record is lost.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context as _, ensure};
use conclave_e2e::ensemble::serve;
use conclave_e2e::kafka::{
    CLUSTER_ID, JAVA, SERVES, Tools, ask, controller_addresses, format_storage, jars, program, server,
};
use conclave_e2e::process::{CommandOutput, Process, run};
use conclave_e2e::{binary, free_addresses};
use rustix::process::Signal;
use tempfile::TempDir;
use test_kit::MemberProcess;

/// Which nodes the cluster has beside broker 2.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Layout {
    /// Node 1 is broker and controller, formatted with `--standalone`. Topics cannot be deleted.
    Combined,
    /// Broker 1, and controller 9 in `controller.quorum.voters`. Eligible replicas are off until the move is over.
    StaticVoter,
}

/// What all nodes have. Brokers reach the controller by PLAIN, and each other and the administrator without a login.
const GUARDS: &str = "\
    controller.listener.names=CONTROLLER\n\
    inter.broker.listener.name=PLAINTEXT\n\
    listener.security.protocol.map=CONTROLLER:SASL_PLAINTEXT,PLAINTEXT:PLAINTEXT,USERS:SASL_PLAINTEXT\n\
    sasl.mechanism.controller.protocol=PLAIN\n\
    sasl.enabled.mechanisms=SCRAM-SHA-256\n\
    listener.name.controller.sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256\n\
    listener.name.controller.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \\\n\
    \x20   username=\"broker\" password=\"its-own\" user_broker=\"its-own\";\n\
    listener.name.controller.scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;\n\
    listener.name.users.scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;\n\
    authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n\
    super.users=User:ANONYMOUS;User:broker\n\
    min.insync.replicas=2\n\
    default.replication.factor=2\n\
    offsets.topic.num.partitions=1\n\
    offsets.topic.replication.factor=2\n\
    group.initial.rebalance.delay.ms=0\n";

struct Cluster {
    layout: Layout,
    jars: String,
    /// The address of the controller, and later of the member.
    controller: String,
    /// The addresses of brokers 1 and 2, without a login and for users.
    plain: [String; 2],
    users: [String; 2],
    nodes: BTreeMap<usize, Process>,
    folder: TempDir,
}

/// Runs the move.
///
/// # Errors
/// Fails if a step of the manual fails, a guard does not hold, or a record is lost.
pub(crate) fn move_with_guards(layout: Layout) -> anyhow::Result<()> {
    let mut cluster = Cluster::start(layout)?;
    let classes = cluster.file("classes");
    let mut tools = Tools::start(&cluster.jars, &classes)?;
    let mut client = program("Client", &cluster.jars, &classes)?;
    let errors = File::create(cluster.file("client.log"))?;
    let mut client = Process::start("Client", client.arg(cluster.plain.join(",")).stderr(errors))?;
    cluster.fill(&mut tools)?;
    cluster.check_guards(&mut tools, "alice-before")?;
    ask(&mut client, "start numbers")?;
    ask(&mut client, "advance 300")?;

    let _member = cluster.move_to_member()?;
    let log = cluster.file("m1.log");
    let checked = cluster.check_after_move(&mut tools, &mut client);
    checked.with_context(|| format!("the member's log:\n{}", fs::read_to_string(log).unwrap_or_default()))
}

impl Cluster {
    fn start(layout: Layout) -> anyhow::Result<Cluster> {
        let [controller] = controller_addresses();
        let plain = free_addresses();
        let users = free_addresses();
        let folder = tempfile::tempdir()?;
        let mut cluster = Cluster { layout, jars: jars(), controller, plain, users, nodes: BTreeMap::new(), folder };
        let (ids, options): (&[usize], &[&str]) = match layout {
            Layout::Combined => (&[1, 2], &["--standalone"]),
            Layout::StaticVoter => (&[9, 1, 2], &["--feature", "eligible.leader.replicas.version=0"]),
        };
        for &id in ids {
            let properties = cluster.configure(id, false)?;
            if id == cluster.controller_id() {
                format_storage(&cluster.jars, &properties, options)?;
            } else {
                fs::create_dir(cluster.file(&format!("data{id}")))?;
                let identity = format!("version=1\ncluster.id={CLUSTER_ID}\nnode.id={id}\n");
                fs::write(cluster.file(&format!("data{id}/meta.properties")), identity)?;
            }
        }
        cluster.run(ids)?;
        Ok(cluster)
    }

    fn file(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn controller_id(&self) -> usize {
        if self.layout == Layout::Combined { 1 } else { 9 }
    }

    /// Writes the properties of a node, as they are before the move or as the manual says for afterwards.
    fn configure(&self, id: usize, has_moved: bool) -> anyhow::Result<PathBuf> {
        let mut roles = Vec::new();
        let mut listeners = Vec::new();
        if let (Some(plain), Some(users)) = (self.plain.get(id - 1), self.users.get(id - 1)) {
            roles.push("broker");
            listeners.push(format!("PLAINTEXT://{plain},USERS://{users}"));
        }
        if id == self.controller_id() && !has_moved {
            roles.push("controller");
            listeners.push(format!("CONTROLLER://{}", self.controller));
        }
        let is_static = self.layout == Layout::StaticVoter && !has_moved;
        let text = format!(
            "process.roles={}\nnode.id={id}\nlisteners={}\nlog.dirs={}\ncontroller.quorum.{}{}\ndelete.topic.enable={}\n{GUARDS}",
            roles.join(","),
            listeners.join(","),
            self.file(&format!("data{id}")).display(),
            if is_static { "voters=9@" } else { "bootstrap.servers=" },
            self.controller,
            self.layout != Layout::Combined,
        );
        let file = self.file(&format!("node{id}.properties"));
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
            self.nodes
                .get_mut(id)
                .context("it was started")?
                .wait_for_line("its start", |line| line.contains(SERVES))?;
        }
        Ok(())
    }

    fn stop(&mut self, id: usize) -> anyhow::Result<()> {
        let mut node = self.nodes.remove(&id).with_context(|| format!("node {id} is down"))?;
        node.signal(Signal::TERM)?;
        node.ended().map(drop)
    }

    /// Runs a command line of the manual.
    fn try_conclave(&self, line: &str) -> anyhow::Result<CommandOutput> {
        run(Command::new(binary().canonicalize()?).args(line.split(' ')).current_dir(self.folder.path()), "")
    }

    fn conclave(&self, line: &str) -> anyhow::Result<String> {
        let CommandOutput { success, output, errors, .. } = self.try_conclave(line)?;
        ensure!(success, "conclave {line}:\n{output}{errors}");
        Ok(output)
    }

    /// The steps of the manual.
    fn move_to_member(&mut self) -> anyhow::Result<MemberProcess> {
        let id = self.controller_id();
        let translated = self.conclave(&format!("config from-kafka node{id}.properties --users-file kafka.users"))?;
        ensure!(!translated.contains("its-own"), "the translation has a password:\n{translated}");
        fs::write(self.file("m1.toml"), translated.replace("\"/var/lib/conclave\"", "\"member\""))?;
        self.conclave("config check --config m1.toml")?;

        let import = format!("import kafka data{id}/__cluster_metadata-0 --output kafka.backup");
        let CommandOutput { success, errors, .. } = self.try_conclave(&import)?;
        ensure!(
            !success && errors.contains("Kafka still runs"),
            "the import from a running controller says {errors:?}"
        );
        self.stop(id)?;
        let report = self.conclave(&import)?;
        let is_combined = self.layout == Layout::Combined;
        let is_right = report.contains("has every acknowledged change")
            && report.contains("kafka.authorization = true")
            && report.contains("broker and controller: 1.") == is_combined;
        ensure!(is_right, "the import says:\n{report}");

        self.conclave("snapshot restore --config m1.toml kafka.backup")?;
        let member = serve(&self.file("m1.toml"));
        for broker in [1, 2] {
            self.configure(broker, true)?;
        }
        if is_combined {
            fs::rename(self.file("data1/__cluster_metadata-0"), self.file("old-metadata"))?;
            self.run(&[1])?;
        }
        Ok(member)
    }

    /// A topic, and the user `alice`. She may look at everything, and change only topics that begin with her name.
    fn fill(&self, tools: &mut Tools) -> anyhow::Result<()> {
        let acl = "--add --allow-principal User:alice";
        for (tool, line) in [
            ("kafka-topics", "--create --topic numbers".to_owned()),
            (
                "kafka-configs",
                "--entity-type users --entity-name alice --alter --add-config SCRAM-SHA-256=[password=hers]".to_owned(),
            ),
            ("kafka-acls", format!("{acl} --operation Describe --operation DescribeConfigs --cluster --topic *")),
            ("kafka-acls", format!("{acl} --operation All --resource-pattern-type prefixed --topic alice")),
        ] {
            tools.run(tool, &words(&format!("--bootstrap-server {} {line}", self.plain[0])))?;
        }
        for broker in &self.plain {
            tools.comes_to_say("name=alice", "kafka-acls", &["--bootstrap-server", broker, "--list"])?;
        }
        Ok(())
    }

    /// The option by which a tool logs in.
    fn login(&self, mechanism: &str, user: &str, password: &str) -> anyhow::Result<String> {
        let module = if mechanism == "PLAIN" { "plain.PlainLoginModule" } else { "scram.ScramLoginModule" };
        let file = self.file(&format!("{mechanism}-{user}-{password}.properties"));
        let text = format!(
            "security.protocol=SASL_PLAINTEXT\nsasl.mechanism={mechanism}\nsasl.jaas.config=\
             org.apache.kafka.common.security.{module} required username=\"{user}\" password=\"{password}\";\n"
        );
        fs::write(&file, text)?;
        Ok(format!("--command-config {}", file.display()))
    }

    /// What Kafka's controller and the member both allow and refuse.
    fn check_guards(&self, tools: &mut Tools, topic: &str) -> anyhow::Result<()> {
        let hers = self.login("SCRAM-SHA-256", "alice", "hers")?;
        let wrong = self.login("SCRAM-SHA-256", "alice", "guess")?;
        let broker = format!("--bootstrap-server {}", self.users.join(","));
        let controller = format!("--bootstrap-controller {}", self.controller);
        tools.says("Created topic", "kafka-topics", &words(&format!("{broker} {hers} --create --topic {topic}")))?;
        let its = self.login("PLAIN", "broker", "its-own")?;
        tools.says("metadata.version", "kafka-features", &words(&format!("{controller} {its} describe")))?;
        let (deleter, deletion) = match self.layout {
            Layout::Combined => (format!("--bootstrap-server {}", self.plain[1]), "Topic deletion is disabled"),
            Layout::StaticVoter => (format!("{broker} {hers}"), "uthoriz"),
        };
        let password = "--entity-type users --entity-name broker --alter --add-config SCRAM-SHA-256=[password=new]";
        let guessed = self.login("PLAIN", "broker", "guess")?;
        let other = self.login("SCRAM-SHA-512", "alice", "hers")?;
        for (wanted, tool, line) in [
            (deletion, "kafka-topics", format!("{deleter} --delete --topic numbers")),
            ("uthoriz", "kafka-topics", format!("{broker} {hers} --create --topic other")),
            ("uthoriz", "kafka-configs", format!("{broker} {hers} {password}")),
            (
                "uthoriz",
                "kafka-acls",
                format!("{broker} {hers} --add --allow-principal User:alice --operation All --cluster"),
            ),
            // She has logged in, and lacks the right.
            ("ClusterAuthorization", "kafka-features", format!("{controller} {hers} describe")),
            ("uthentication failed", "kafka-topics", format!("{broker} {wrong} --list")),
            ("uthentication failed", "kafka-features", format!("{controller} {wrong} describe")),
            ("uthentication failed", "kafka-features", format!("{controller} {guessed} describe")),
            ("not enabled", "kafka-features", format!("{controller} {other} describe")),
        ] {
            tools.refuses(wanted, tool, &words(&line))?;
        }
        Ok(())
    }

    fn check_after_move(&mut self, tools: &mut Tools, client: &mut Process) -> anyhow::Result<()> {
        let first = format!("--bootstrap-server {}", self.plain[0]);
        let describe = format!("{first} --describe --topic numbers");
        ask(client, "advance 300")?;
        self.check_guards(tools, "alice-after")?;
        if self.layout == Layout::StaticVoter {
            // From now on, the brokers' own min.insync.replicas no longer counts.
            tools.run(
                "kafka-features",
                &words(&format!("{first} upgrade --feature eligible.leader.replicas.version=1")),
            )?;
        }
        // The broker that ran through the move hands over in order, which takes a controller.
        self.stop(2)?;
        tools.comes_to_say("Isr: 1\t", "kafka-topics", &words(&describe))?;
        let answer = ask(client, "once numbers")?;
        ensure!(answer == "NotEnoughReplicasException", "a write with one copy and acks=all: {answer}");
        self.run(&[2])?;
        ask(client, "advance 300")?;
        super::read_all(client)
    }
}

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}
