//! The long runs: what takes minutes or hours. Each builds what it needs and passes on its output.
//!
//! All runs take the profile `release`. `CONCLAVE_PROFILE` chooses another one. If
//! `CONCLAVE_BINARY` names a server, that one is tried, and only measurements optimise the program beside it.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use anyhow::Context as _;

use crate::pinned::Tool;
use crate::screen::say;
use crate::test::{self, Build};
use crate::{cargo, fingerprint, old_server, pinned, seed};

/// The package and the program of the long runs.
pub(crate) const PACKAGE: &str = "conclave-long-runs";

/// The variable that chooses Cargo's profile.
pub(crate) const PROFILE: &str = "CONCLAVE_PROFILE";

/// `cargo xtask clickhouse`: real ClickHouses on three members as their Keeper.
pub(crate) fn clickhouse(root: &Path) -> anyhow::Result<ExitCode> {
    let [python, server] = pinned::clickhouse(root)?;
    run(root, built(root, "clickhouse")?.env("CONCLAVE_CLICKHOUSE", python).env("CONCLAVE_CLICKHOUSE_SERVER", server))
}

/// `cargo xtask kubernetes`: an API server with its data in Conclave, and then the chart on real kubelets.
pub(crate) fn kubernetes(root: &Path, without_chart: bool) -> anyhow::Result<ExitCode> {
    let code = trial(root, "kubernetes", &[])?;
    if without_chart || code != ExitCode::SUCCESS {
        return Ok(code);
    }
    if !rustix::process::geteuid().is_root() {
        say("The chart is not tested, because its kubelets need root. Run `cargo xtask chart` as root.");
        return Ok(code);
    }
    trial(root, "chart", &[])
}

/// `cargo xtask kubernetes --newest`: the newest API server with its data in Conclave.
pub(crate) fn newest_kubernetes(root: &Path) -> anyhow::Result<ExitCode> {
    run(root, built(root, "kubernetes")?.env("CONCLAVE_KUBERNETES", pinned::kubernetes::newest(root)?))
}

/// `cargo xtask systems`: the runner in `systems`, which calls this program again to install packages.
pub(crate) fn systems(root: &Path, arguments: &[OsString]) -> anyhow::Result<ExitCode> {
    let mut runner = Command::new("python3");
    runner.args(["-m", "runner"]).args(arguments).env("PYTHONPATH", root.join("systems"));
    runner
        .env("CONCLAVE_XTASK", std::env::current_exe()?)
        .env("PATH", pinned::search_path(root)?)
        .env_remove(cargo::ALLOCATOR_OPTIONS);
    let has_any = |options: &[&str]| options.iter().any(|option| arguments.iter().any(|argument| argument == option));
    if has_any(&["-h", "--help", "--page"]) {
        return run(root, &mut runner);
    }
    Tool::Utilities.install(root)?;
    if let Some(server) = std::env::var_os("CONCLAVE_BINARY") {
        runner.env("CONCLAVE_BINARY", std::path::absolute(server)?);
    } else if !has_any(&["--original"]) {
        let profile = std::env::var(PROFILE).unwrap_or_else(|_| "release".to_owned());
        build(root, &profile, &["--package", "conclave"])?;
        runner.env("CONCLAVE_BINARY", cargo::programs(root, &profile)?.join("conclave"));
    }
    run(root, &mut runner)
}

/// `cargo xtask clients`: clients that take minutes to install, or that the tests have in another version.
pub(crate) fn clients(root: &Path, names: &[OsString]) -> anyhow::Result<ExitCode> {
    let mut run_it = built(root, "clients")?;
    let wanted = |case: &str| names.is_empty() || names.iter().any(|name| name == case);
    run_it.envs(pinned::nacos::clients(root, wanted)?).envs(pinned::eureka::clients(root, wanted)?);
    run_it.envs(pinned::redis::clients(root, names)?);
    if ["kafka-3.9", "kafka-rolling", "kafka-rolling-3.9"].into_iter().any(wanted) {
        run_it.env("CONCLAVE_KAFKA", pinned::kafka(root)?).env("CONCLAVE_KAFKA_3", pinned::kafka_3(root)?);
    }
    let prefixes = ["kafka-3.9", "kafka-rolling", "nacos-", "eureka-", "sentinel-", "locks-"];
    let is_installed = |name: &[u8]| prefixes.iter().any(|prefix| name.starts_with(prefix.as_bytes()));
    if !names.is_empty() && names.iter().all(|name| is_installed(name.as_encoded_bytes())) {
        return run(root, run_it.args(names));
    }
    // The other cases run without Node.js.
    if names.is_empty() || names.iter().any(|name| name.as_encoded_bytes().starts_with(b"grpc-js")) {
        run_it.env("CONCLAVE_NODE_ETCD", pinned::node_etcd(root)?);
    }
    run_it.env("CONCLAVE_GO_CLIENTS", pinned::go_clients(root)?).env("CONCLAVE_KAZOO", pinned::kazoo(root)?);
    run_it.env("CONCLAVE_OLD_ZOOKEEPERS", pinned::old_zookeepers(root)?);
    run_it.env("CONCLAVE_JARS", pinned::jars(root)?).env("CONCLAVE_KAFKA", pinned::kafka(root)?);
    run_it.env("CONCLAVE_KAFKA_OLDEST", pinned::kafka_oldest(root)?);
    pinned::rocketmq_servers(root)?;
    run_it.envs(pinned::rocketmq(root)?);
    run(root, run_it.env("CONCLAVE_LIBRDKAFKA", pinned::librdkafka(root)?).args(names))
}

/// `cargo xtask upgrade`: members of this commit are replaced by those of this tree.
pub(crate) fn upgrade(root: &Path, commit: &str, arguments: &[OsString]) -> anyhow::Result<ExitCode> {
    let old = old_server::built(root, commit, "dev")?;
    must_succeed(built(root, "upgrade")?.env("CONCLAVE_OLD_BINARY", old).args(arguments).current_dir(root))?;
    Ok(ExitCode::SUCCESS)
}

/// `cargo xtask compare`: members beside the real servers, beside members of another commit, or beside both.
pub(crate) fn compare(root: &Path, commit: Option<&str>, arguments: &[OsString]) -> anyhow::Result<ExitCode> {
    let Some(commit) = commit else { return trial(root, "compare", arguments) };
    let needs_peers = arguments.iter().any(|argument| argument == "--original");
    let mut run_it = if needs_peers { with_peers(root, "compare")? } else { built(root, "compare")? };
    let profile = std::env::var(PROFILE).unwrap_or_else(|_| "release".to_owned());
    run(root, run_it.env("CONCLAVE_OLD_BINARY", old_server::built(root, commit, &profile)?).args(arguments))
}

pub(crate) fn must_succeed(command: &mut Command) -> anyhow::Result<()> {
    let status = command.status().with_context(|| shown(command))?;
    anyhow::ensure!(status.success(), "{} failed", shown(command));
    Ok(())
}

/// The command with the variables that it sets, except the long `PATH`.
fn shown(command: &Command) -> String {
    let variables = command.get_envs().filter(|(name, _)| *name != "PATH");
    let variables = variables.filter_map(|(name, value)| Some(format!("{}={:?}", name.display(), value?)));
    let words = std::iter::once(command.get_program()).chain(command.get_args()).map(|word| format!("{word:?}"));
    variables.chain(words).collect::<Vec<_>>().join(" ")
}

/// The servers and clients that a long run finds by their paths. Variables name the others.
fn tools_of(program: &str) -> &'static [Tool] {
    match program {
        "bench redis" | "faults restarts" | "replay sentinel" | "upgrade" => &[Tool::Redis],
        "train" => &[Tool::Redis, Tool::Utilities],
        "faults" | "soak" => &[Tool::Etcd, Tool::Postgresql, Tool::Redis, Tool::Utilities],
        "operations" => &[Tool::Etcd, Tool::Kafka, Tool::Redis, Tool::RocketMq, Tool::Utilities],
        "chart" | "kubernetes" => &[Tool::Utilities],
        "clients" => &[Tool::Etcd, Tool::Utilities, Tool::ZooKeeper],
        "bench growth" => &[Tool::Etcd, Tool::ZooKeeper],
        "bench workers" => &[Tool::Etcd, Tool::GoWorkers],
        "bench console" | "screenshots" => &[Tool::Chromium],
        _ => &[],
    }
}

/// `cargo xtask failover`, `oracle …`, `storm …`, most of `bench …` and others: a command of [`PACKAGE`], with the real servers that
/// it needs.
pub(crate) fn trial(root: &Path, program: &str, arguments: &[OsString]) -> anyhow::Result<ExitCode> {
    let needs_peers = program != "bench footprint" || arguments.iter().all(|argument| argument != "--guards");
    let mut run_it = if needs_peers { with_peers(root, program)? } else { built(root, program)? };
    run(root, run_it.args(arguments))
}

/// The command of a long run, with the variables that name its real servers. These are installed.
pub(crate) fn with_peers(root: &Path, program: &str) -> anyhow::Result<Command> {
    let mut run_it = built(root, program)?;
    match program {
        "oracle etcd" => run_it.env("CONCLAVE_ETCD", pinned::etcd(root)?),
        "oracle zookeeper" => run_it.env("CONCLAVE_ZOOKEEPER", pinned::jars(root)?),
        "compare" | "bench footprint" => {
            run_it.env("CONCLAVE_ETCD", pinned::etcd(root)?).env("CONCLAVE_ZOOKEEPER", pinned::jars(root)?)
        }
        "bench workers" => run_it.env("CONCLAVE_PYTHON", pinned::placement::python(root)?),
        "bench nacos" => run_it.env("CONCLAVE_RNACOS", pinned::nacos::rnacos(root)?),
        "oracle eureka" | "bench eureka" => run_it.env("CONCLAVE_EUREKA_SERVER", pinned::eureka_server(root)?),
        "screenshots" => run_it.env("CONCLAVE_AXE", pinned::axe(root)?),
        "faults restarts" | "replay sentinel" => {
            run_it.env("CONCLAVE_VALKEY", pinned::redis::server(root, pinned::redis::VALKEY)?)
        }
        "h2spec" => run_it.env("CONCLAVE_H2SPEC", pinned::h2spec(root)?),
        "kubernetes" => run_it.env("CONCLAVE_KUBERNETES", pinned::kubernetes::oldest(root)?),
        "chart" => {
            run_it
                .env("CONCLAVE_KUBERNETES", pinned::kubernetes::oldest(root)?)
                .env("CONCLAVE_HELM", pinned::helm(root, 4)?);
            run_it.env("CONCLAVE_KUBERNETES_NODE", pinned::kubernetes::node(root)?);
            run_it.env("CONCLAVE_CONTAINERD", pinned::debian::CONTAINERD.unpack(root)?.join("usr/bin"));
            run_it.env("CONCLAVE_WEED", pinned::seaweedfs(root)?)
        }
        "bench rocketmq" => run_it.env("CONCLAVE_ROCKETMQ", pinned::rocketmq_servers(root)?),
        "oracle kafka" => run_it.env("CONCLAVE_KAFKA", pinned::kafka(root)?.join("*")),
        "storm kafka" | "bench kafka" => run_it.env("CONCLAVE_KAFKA", pinned::kafka(root)?),
        _ => &mut run_it,
    };
    Ok(run_it)
}

/// `cargo xtask stories`: tests of Sentinel's controller with larger numbers. Only that crate is optimised.
pub(crate) fn stories(root: &Path, length: u32, random: u32) -> anyhow::Result<ExitCode> {
    let mut test = cargo::command();
    test.args(["test", "--package", "conclave-sentinel", "--lib", "stories::no_"]);
    test.args(["--config", "profile.dev.package.conclave-sentinel.opt-level=2"]);
    test.env("CONCLAVE_FUZZ_SEED", std::env::var_os("CONCLAVE_FUZZ_SEED").unwrap_or_else(seed::first));
    run(root, test.env("CONCLAVE_STORY_LENGTH", length.to_string()).env("CONCLAVE_FUZZ_ROUNDS", random.to_string()))
}

/// `cargo xtask replay …`: recorded requests to a member, whose responses are compared with the recorded ones.
pub(crate) fn replay(root: &Path, protocol: &str, folder: Option<PathBuf>) -> anyhow::Result<ExitCode> {
    let folder = folder.unwrap_or_else(|| root.join("crates/protocols").join(protocol).join("tests/recorded"));
    let folder = folder.canonicalize().with_context(|| format!("cannot open the folder {}", folder.display()))?;
    trial(root, &format!("replay {protocol}"), &[folder.into_os_string()])
}

/// The command of a long run, such as `oracle etcd`. Its program and the server are built, and its tools installed.
fn built(root: &Path, program: &str) -> anyhow::Result<Command> {
    with_server(root, program, std::env::var_os("CONCLAVE_BINARY").map(PathBuf::from))
}

/// The same with a server that is built already, if one is given.
pub(crate) fn with_server(root: &Path, program: &str, server: Option<PathBuf>) -> anyhow::Result<Command> {
    tools_of(program).iter().try_for_each(|tool| tool.install(root))?;
    let usual = profile_of(program, server.is_some());
    let profile = std::env::var(PROFILE).unwrap_or_else(|_| usual.to_owned());
    if profile == "test" {
        if server.is_none() {
            test::build(root, Build::Full)?;
        }
        test::build(root, Build::LongRuns)?;
    } else if program == "oracle kafka" {
        // The decisions alone are compared, so no server is built.
        build(root, &profile, &["--package", PACKAGE, "--features", "kafka-oracle"])?;
    } else {
        // Two builds, so that the clients add no features to the server's dependencies.
        if server.is_none() {
            // Both runs of `cargo xtask kubernetes` share one build.
            let features = if matches!(program, "chart" | "kubernetes") { &cargo::WITH_S3[..] } else { &[] };
            build(root, &profile, &[&["--package", "conclave"], features].concat())?;
        }
        build(root, &profile, &["--package", PACKAGE])?;
    }
    let programs = cargo::programs(root, &profile)?;
    let mut command = Command::new(programs.join(PACKAGE));
    command.args(program.split(' ')).env("CONCLAVE_BINARY", server.unwrap_or_else(|| programs.join("conclave")));
    command.env("PATH", pinned::search_path(root)?).env_remove(cargo::ALLOCATOR_OPTIONS);
    Ok(command)
}

/// An unoptimised client would lower a measurement's rates, even those of a server that is built already.
fn profile_of(program: &str, is_server_built: bool) -> &'static str {
    let measures = matches!(program.split(' ').next(), Some("bench" | "compare" | "failover" | "storm"));
    if is_server_built && !measures { "dev" } else { "release" }
}

/// The files that decide the outcomes of the originals in the fault lab: its scenarios, its clients and the pinned versions.
const LAB: [&str; 4] =
    ["crates/testing/long-runs/src/faults/", "crates/testing/e2e/src/", pinned::SCRIPTS, "xtask/src/pinned/"];

/// `cargo xtask faults`: the fault lab, with the server of this tree or of a commit.
pub(crate) fn faults(root: &Path, commit: Option<&str>, arguments: &[OsString]) -> anyhow::Result<ExitCode> {
    if let Some((first, rest)) = arguments.split_first()
        && first == "restarts"
    {
        let server = commit.map(|commit| old_server::built(root, commit, "dev")).transpose()?;
        return run(
            root,
            with_peers(root, "faults restarts")?.envs(server.map(|path| ("CONCLAVE_BINARY", path))).args(rest),
        );
    }

    let mut run_it = with_brokers(root, "faults")?;
    let lab = fingerprint::of_sources(root, |file| LAB.iter().any(|prefix| file.starts_with(prefix)))?;
    run_it.env("CONCLAVE_LAB_FINGERPRINT", lab);
    if let Some(commit) = commit {
        run_it.env("CONCLAVE_BINARY", old_server::built(root, commit, "dev")?);
    }
    run_it.env("CONCLAVE_PYTHON", pinned::placement::python(root)?);
    run_it.env("CONCLAVE_ETCD", pinned::etcd(root)?).env("CONCLAVE_ZOOKEEPER", pinned::jars(root)?);
    run(root, run_it.env("CONCLAVE_EUREKA_SERVER", pinned::eureka_server(root)?).args(arguments))
}

fn with_brokers(root: &Path, program: &str) -> anyhow::Result<Command> {
    let mut run_it = built(root, program)?;
    run_it.env("CONCLAVE_KAFKA", pinned::kafka(root)?).env("CONCLAVE_ROCKETMQ", pinned::rocketmq_servers(root)?);
    Ok(run_it)
}

/// `cargo xtask soak`: all protocols under random faults. With the name of a crate in `crates/core`, its own soak test runs. That is
/// built as a benchmark, so that it is optimised.
pub(crate) fn soak(root: &Path, arguments: &[OsString]) -> anyhow::Result<ExitCode> {
    let Some(name) = arguments.first().and_then(|name| name.to_str()).filter(|name| !name.starts_with('-')) else {
        return run(root, with_brokers(root, "soak")?.args(seed::added("--seed", arguments)));
    };
    let package = soak_package(root, name)?;
    let mut arguments: Vec<OsString> = arguments[1..].iter().filter(|word| *word != "--").cloned().collect();
    if arguments.is_empty() {
        arguments.push(seed::first());
    }
    run(root, cargo::command().args(["bench", "--package", &package, "--bench", "soak", "--"]).args(arguments))
}

/// The package of the crate `name`, if it has a soak test.
fn soak_package(root: &Path, name: &str) -> anyhow::Result<String> {
    let source = root.join("crates/core").join(name).join("tests/integration/soak");
    anyhow::ensure!(source.exists(), "{name} has no soak test: {} is missing", source.display());
    Ok(format!("conclave-{name}"))
}

/// `cargo xtask sim …` and `model …`: the program of this package, with whatever it is told.
pub(crate) fn simulation(root: &Path, package: &str, arguments: &[OsString]) -> anyhow::Result<ExitCode> {
    let mut simulation = cargo::command();
    simulation.args(["run", "--profile", "sim", "--package", package, "--all-features", "--"]);
    run(root, simulation.args(arguments))
}

/// Profilers and `compare --counts` need the symbols.
pub(crate) fn build(root: &Path, profile: &str, arguments: &[&str]) -> anyhow::Result<()> {
    let mut build = cargo::command();
    must_succeed(
        build.args(["build", "--profile", profile]).args(cargo::WITH_SYMBOLS).args(arguments).current_dir(root),
    )
}

pub(crate) fn run(root: &Path, command: &mut Command) -> anyhow::Result<ExitCode> {
    say(&shown(command));
    let status = command.current_dir(root).status().with_context(|| shown(command))?;
    Ok(if status.success() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

#[cfg(test)]
mod tests {
    use super::{profile_of, soak_package};

    #[test]
    fn a_measurement_of_a_given_server_has_an_optimised_client() {
        assert_eq!(
            ["bench redis", "compare", "faults"].map(|run| profile_of(run, true)),
            ["release", "release", "dev"]
        );
    }

    #[test]
    fn the_soak_test_of_the_manual_is_found() {
        assert_eq!(soak_package(&crate::root(), "state").unwrap(), "conclave-state");
        let error = soak_package(&crate::root(), "unknown").unwrap_err().to_string();
        assert!(error.starts_with("unknown has no soak test"), "{error}");
    }
}
