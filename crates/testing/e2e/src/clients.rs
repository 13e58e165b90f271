//! The programs that people use: etcdctl, zkCli.sh, and our programs in Python, Go and Java with the clients
//! of both.

use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::ensure;
use tempfile::TempDir;

use crate::java::{QUICK_START, compile_classes};
use crate::process::{CommandOutput, Process, run};
use crate::zookeeper::server::debian_classes;
use crate::{python, tool};

/// Runs etcdctl against these endpoints and returns what it printed. `input` goes to its standard input.
///
/// # Errors
/// Fails if it reports an error.
pub fn etcdctl(endpoints: &str, arguments: &[&str], input: &str) -> anyhow::Result<String> {
    etcdctl_at(&tool("bin/etcdctl"), endpoints, arguments, input)
}

/// The same by the etcdctl at this path.
///
/// # Errors
/// Fails if it reports an error.
pub fn etcdctl_at(program: &Path, endpoints: &str, arguments: &[&str], input: &str) -> anyhow::Result<String> {
    let CommandOutput { success, output, errors, .. } =
        run(etcdctl_command(program, endpoints).args(arguments), input)?;
    ensure!(success, "etcdctl {arguments:?} against {endpoints}:\n{output}{errors}");
    Ok(output)
}

/// Starts an etcdctl that goes on, as `watch` does.
///
/// # Errors
/// Fails if it cannot be started.
pub fn etcdctl_going_on(endpoints: &str, arguments: &[&str]) -> anyhow::Result<Process> {
    Process::start("etcdctl", etcdctl_command(&tool("bin/etcdctl"), endpoints).args(arguments))
}

fn etcdctl_command(program: &Path, endpoints: &str) -> Command {
    let mut command = Command::new(program);
    // A log-in counts as dialling.
    let time_limit = ["--dial-timeout", "20s", "--command-timeout", "20s"];
    command.env("ETCDCTL_API", "3").args(["--endpoints", endpoints]).args(time_limit);
    command
}

/// Runs zkCli.sh against one server, with these commands one after another, and returns all that it printed.
///
/// # Errors
/// Fails if it reports an error.
pub fn zkcli(server: &str, commands: &[&str]) -> anyhow::Result<String> {
    zkcli_with(server, commands, "")
}

/// The same, with further options for Java.
///
/// # Errors
/// Fails if it reports an error.
pub fn zkcli_with(server: &str, commands: &[&str], options: &str) -> anyhow::Result<String> {
    run_zkcli(&["-server", server, "-waitforconnection"], commands, options)
}

/// The same as [`zkcli`], by a client that takes a server which can only be read.
///
/// # Errors
/// Fails if it reports an error.
pub fn zkcli_read_only(server: &str, commands: &[&str]) -> anyhow::Result<String> {
    // That it would wait for a connection, it would wait for one that can be written to.
    run_zkcli(&["-server", server, "-r"], commands, "")
}

fn run_zkcli(arguments: &[&str], commands: &[&str], options: &str) -> anyhow::Result<String> {
    let mut command = Command::new(tool("bin/zkCli.sh"));
    let options = format!("-Xmx64m {} {options}", QUICK_START.join(" "));
    command.args(arguments).env("JVMFLAGS", options);
    let CommandOutput { success, output, errors, .. } = run(&mut command, &format!("{}\nquit\n", commands.join("\n")))?;
    ensure!(success, "zkCli.sh {arguments:?}:\n{output}\n{errors}");
    Ok(format!("{output}\n{errors}"))
}

/// Starts the command line of the C client (Debian's zookeeper-bin), which prints everything on its standard error; here it
/// is heard on its standard output.
///
/// # Errors
/// Fails if it cannot be started.
pub fn c_client(server: &str) -> anyhow::Result<Process> {
    let mut command = Command::new("sh");
    command.args(["-c", "exec \"$0\" \"$1\" 2>&1"]).arg(tool("bin/cli_mt")).arg(server);
    Process::start("cli_mt", &mut command)
}

/// Starts one of our Python scripts.
///
/// # Errors
/// Fails if it cannot be started.
pub fn script(name: &str, arguments: &[&str]) -> anyhow::Result<Process> {
    script_by(&python(), name, arguments)
}

/// The same by the Python interpreter at this path.
///
/// # Errors
/// Fails if it cannot be started.
pub fn script_by(python: &Path, name: &str, arguments: &[&str]) -> anyhow::Result<Process> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("scripts").join(name);
    let mut command = Command::new(python);
    command.arg("-u").arg(path).args(arguments).stderr(Stdio::inherit());
    Process::start(name, &mut command)
}

/// Starts one of our Go programs. Its errors are heard as its output.
///
/// # Errors
/// Fails if it cannot be started.
pub fn go_program(name: &str, arguments: &[String]) -> anyhow::Result<Process> {
    let mut command = Command::new("sh");
    command.args(["-c", "exec \"$0\" \"$@\" 2>&1"]).arg(crate::go_program(name)).args(arguments);
    Process::start(name, &mut command)
}

/// The jars of Curator, and those that it needs beside ZooKeeper's.
const CURATOR: [&str; 6] =
    ["curator-client", "curator-framework", "curator-recipes", "curator-x-discovery", "guava", "slf4j-nop"];

/// Our Java program that goes through Curator's recipes.
pub struct Curator {
    classes: TempDir,
    jars: String,
}

impl Curator {
    /// Compiles it.
    ///
    /// # Errors
    /// Fails if there is no compiler, or it finds fault.
    pub fn compile() -> anyhow::Result<Curator> {
        let classes = tempfile::tempdir()?;
        let jar = |name| format!("{}/{name}.jar", tool("debian/zookeeper/usr/share/java").display());
        let jars = format!("{}:{}", CURATOR.map(jar).join(":"), debian_classes());
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("scripts/curator");
        let sources = std::fs::read_dir(folder)?.map(|entry| Ok(entry?.path())).collect::<anyhow::Result<Vec<_>>>()?;
        compile_classes(&jars, classes.path(), &sources)?;
        Ok(Curator { classes, jars })
    }

    /// Runs it between two members, below a node of this name.
    ///
    /// # Errors
    /// Fails if something was not as Curator promises.
    pub fn run(&self, members: [&str; 2], below: &str) -> anyhow::Result<()> {
        let path = format!("{}:{}", self.jars, self.classes.path().display());
        let mut command = Command::new("sh");
        command.args(["-c", "exec java \"$0\" \"$@\" 2>&1", "-Xmx128m"]).args(QUICK_START);
        command.args(["-cp", &path, "Recipes"]);
        let mut recipes = Process::start("Curator", command.args(members).arg(below))?;
        // It has a line for each of its parts, and each may take its time.
        while recipes.wait_for_line("its next part", |line| line == "well" || line.starts_with("visited "))? != "well" {
        }
        Ok(())
    }
}
