//! Kafka's command-line tools, and what an administrator does with them.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::ensure;
use test_kit::Wait;

use super::{Brokers, program};
use crate::process::Process;

/// The tools in one process, because each would take seconds to start.
pub struct Tools(Process);

/// What ends the output of a tool.
const END: &str = "exit code ";

impl Tools {
    /// Starts the process with the jars of a release.
    ///
    /// # Errors
    /// Fails if it cannot be compiled.
    pub fn start(jars: &str, classes: &Path) -> anyhow::Result<Tools> {
        let mut command = program("Tools", jars, classes)?;
        Ok(Tools(Process::start("Kafka's tools", command.stderr(Stdio::inherit()))?))
    }

    /// Runs a tool by the name of its script, and returns what it printed.
    ///
    /// # Errors
    /// Fails if the tool reports an error.
    pub fn run(&mut self, name: &str, arguments: &[&str]) -> anyhow::Result<String> {
        let (succeeded, output) = self.try_run(name, arguments)?;
        ensure!(succeeded, "{name} {}:\n{output}", arguments.join(" "));
        Ok(output)
    }

    /// Whether a tool succeeded, and what it printed.
    fn try_run(&mut self, name: &str, arguments: &[&str]) -> anyhow::Result<(bool, String)> {
        self.0.write_line(&[&[name], arguments].concat().join("\t"))?;
        let mut output = String::new();
        let end = self.0.wait_for_line("the end of a tool", |line| {
            let ends = line.starts_with(END);
            if !ends {
                output += line;
                output.push('\n');
            }
            ends
        })?;
        Ok((end == format!("{END}0"), output))
    }

    /// Runs a tool that must print this.
    pub fn says(&mut self, wanted: &str, name: &str, arguments: &[&str]) -> anyhow::Result<()> {
        let output = self.run(name, arguments)?;
        ensure!(output.contains(wanted), "{name} {} does not say {wanted:?}:\n{output}", arguments.join(" "));
        Ok(())
    }

    /// Runs a tool that must fail with these words.
    pub fn refuses(&mut self, wanted: &str, name: &str, arguments: &[&str]) -> anyhow::Result<()> {
        let (succeeded, output) = self.try_run(name, arguments)?;
        let is_right = !succeeded && output.contains(wanted);
        ensure!(is_right, "{name} {} does not fail with {wanted:?}:\n{output}", arguments.join(" "));
        Ok(())
    }

    /// Repeats a tool until it prints this.
    pub fn comes_to_say(&mut self, wanted: &str, name: &str, arguments: &[&str]) -> anyhow::Result<()> {
        Wait::new(wanted).interval(Duration::from_millis(100)).until(|| self.says(wanted, name, arguments))
    }
}

/// Uses each tool as an administrator does, with two brokers that have users. Afterwards the user `alice` with the password `hers` may
/// do anything to topics and groups that begin with `alice`. `controllers` are the addresses of the members.
///
/// # Errors
/// Fails if a tool does not do what it does with Kafka's own controllers.
pub fn administer(brokers: &Brokers, controllers: &str) -> anyhow::Result<()> {
    let mut tools = brokers.tools()?;
    let addresses = brokers.addresses();
    let server = ["--bootstrap-server", &*addresses];
    topics_and_settings(&mut tools, server)?;
    users(&mut tools, server, brokers)?;
    partitions(&mut tools, server, brokers.folder())?;

    // The quorum and its features, through the brokers and directly.
    for server in [server, ["--bootstrap-controller", controllers]] {
        let quorum = |command: &'static [&'static str]| [&server, command].concat();
        tools.says("LeaderId:", "kafka-metadata-quorum", &quorum(&["describe", "--status"]))?;
        tools.says("Observer", "kafka-metadata-quorum", &quorum(&["describe", "--replication"]))?;
        tools.says("Feature: metadata.version", "kafka-features", &quorum(&["describe"]))?;
    }
    let feature = |command, level: &'static str| [&server[..], &[command, "--feature", level]].concat();
    if tools.run("kafka-features", &[&server[..], &["describe"]].concat())?.contains("FinalizedVersionLevel: 3.9-IV0") {
        return tools.refuses(
            "only supports versions 0 to 0",
            "kafka-features",
            &feature("upgrade", "group.version=1"),
        );
    }
    tools.run("kafka-features", &feature("downgrade", "group.version=0"))?;
    tools.run("kafka-features", &feature("upgrade", "group.version=1"))?;
    tools.refuses("group.version", "kafka-features", &feature("upgrade", "group.version=99"))
}

fn topics_and_settings(tools: &mut Tools, server: [&str; 2]) -> anyhow::Result<()> {
    let on = |arguments: &[&'static str]| [&server, arguments].concat();
    let orders = ["--create", "--topic", "orders", "--partitions", "4", "--replication-factor", "2"];
    tools.says("Created topic orders", "kafka-topics", &on(&orders))?;
    tools.refuses("already exists", "kafka-topics", &on(&orders))?;
    tools.run("kafka-topics", &on(&["--alter", "--topic", "orders", "--partitions", "6"]))?;
    tools.comes_to_say("PartitionCount: 6", "kafka-topics", &on(&["--describe", "--topic", "orders"]))?;
    let entity = ["--entity-type", "topics", "--entity-name", "orders"];
    let alter = |setting: &'static str| on(&[&entity[..], &["--alter", "--add-config", setting]].concat());
    tools.run("kafka-configs", &alter("retention.ms=7200000"))?;
    tools.refuses("retention.ms", "kafka-configs", &alter("retention.ms=soon"))?;
    let describe = on(&[&entity[..], &["--describe"]].concat());
    tools.comes_to_say("retention.ms=7200000", "kafka-configs", &describe)
}

/// A user logs in, and may do what ACLs allow.
fn users(tools: &mut Tools, server: [&str; 2], brokers: &Brokers) -> anyhow::Result<()> {
    let on = |arguments: &[&'static str]| [&server, arguments].concat();
    let alice = ["--entity-type", "users", "--entity-name", "alice", "--alter", "--add-config"];
    let password = on(&[&alice[..], &["SCRAM-SHA-256=[iterations=4096,password=hers]"]].concat());
    tools.run("kafka-configs", &password)?;
    let login = brokers.folder().join("alice.properties");
    std::fs::write(
        &login,
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256\nsasl.jaas.config=\
         org.apache.kafka.common.security.scram.ScramLoginModule required username=\"alice\" password=\"hers\";\n",
    )?;
    let login = login.display().to_string();
    let addresses = brokers.user_addresses();
    let hers = ["--bootstrap-server", &addresses, "--command-config", &login];
    let create = |topic: &'static str| [&hers[..], &["--create", "--topic", topic]].concat();
    tools.refuses("uthoriz", "kafka-topics", &create("alice-1"))?;
    let allow = ["--add", "--allow-principal", "User:alice", "--resource-pattern-type", "prefixed"];
    let what = ["--operation", "All", "--topic", "alice", "--group", "alice", "--transactional-id", "alice"];
    tools.run("kafka-acls", &on(&[&allow[..], &what].concat()))?;
    tools.comes_to_say("principal=User:alice", "kafka-acls", &on(&["--list"]))?;
    tools.says("Created topic alice-1", "kafka-topics", &create("alice-1"))?;
    tools.refuses("uthoriz", "kafka-topics", &create("bob-1"))?;
    // A topic that she may not describe does not exist for her.
    tools.refuses("orders", "kafka-topics", &[&hers[..], &["--delete", "--topic", "orders"]].concat())?;

    let guest = ["--allow-principal", "User:guest", "--operation", "Read", "--topic", "orders"];
    tools.run("kafka-acls", &on(&[&["--add"], &guest[..]].concat()))?;
    tools.run("kafka-acls", &on(&[&["--remove", "--force"], &guest[..]].concat()))?;
    let left = tools.run("kafka-acls", &on(&["--list"]))?;
    ensure!(!left.contains("guest"), "a removed ACL is listed:\n{left}");
    Ok(())
}

/// A partition moves to other brokers, and goes back to its preferred leader.
fn partitions(tools: &mut Tools, server: [&str; 2], folder: &Path) -> anyhow::Result<()> {
    let write = |name: &str, replicas: &str| {
        let file = folder.join(name);
        let plan = format!(
            "{{\"version\":1,\"partitions\":[{{\"topic\":\"orders\",\"partition\":0,\"replicas\":{replicas}}}]}}"
        );
        std::fs::write(&file, plan)?;
        anyhow::Ok(file.display().to_string())
    };
    for (name, replicas, shown) in [("one.json", "[2]", "Replicas: 2\t"), ("two.json", "[1,2]", "Replicas: 1,2\t")] {
        let plan = write(name, replicas)?;
        let with = |command| [&server[..], &["--reassignment-json-file", &plan, command]].concat();
        tools.says("uccessfully started", "kafka-reassign-partitions", &with("--execute"))?;
        tools.comes_to_say("orders-0 is completed", "kafka-reassign-partitions", &with("--verify"))?;
        tools.comes_to_say(shown, "kafka-topics", &[&server[..], &["--describe", "--topic", "orders"]].concat())?;
    }
    let elect = ["--election-type", "preferred", "--topic", "orders", "--partition", "0"];
    tools.says("orders-0", "kafka-leader-election", &[&server[..], &elect].concat())?;
    let describe = [&server[..], &["--describe", "--topic", "orders"]].concat();
    tools.comes_to_say("Partition: 0\tLeader: 1\t", "kafka-topics", &describe)
}
