//! Builds of the tests, and the test programs that come of them. All builds share their libraries with `cargo run` and `cargo test`.
//! Clippy compiles the test programs (`rustc-wrapper.sh`): a separate `cargo clippy` would check all dependencies again.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use serde_json::Value;

use super::step::{self, Step};
use crate::screen::{complain, say};

/// A call of Cargo.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Build {
    /// The server of `cargo run`, the simulator, and all tests that need only Rust.
    Plain,
    /// The same with the feature `s3`, and the tests with real clients and with older data.
    Full,
    /// The tests of old data folders, which `cargo test` leaves out.
    OldFolders,
    /// The program of the long runs.
    LongRuns,
    /// The benchmarks and examples of the crates.
    Benchmarks,
    /// The model check. It has a feature of `raft` that no other build needs.
    Model,
    /// The generator of protobuf code. It would add features to the dependencies of the server.
    Protobuf,
    /// The tests of TLS with the program `openssl`, which `cargo test` leaves out.
    Openssl,
}

impl Build {
    /// The arguments that choose its packages and their features.
    fn packages(self) -> &'static str {
        match self {
            Build::Plain | Build::Benchmarks => {
                "--workspace --features conclave-sim/program --exclude conclave-model --exclude conclave-long-runs \
                 --exclude conclave-e2e --exclude conclave-backup-store --exclude conclave-protobuf"
            }
            Build::Full | Build::OldFolders => {
                "--workspace --features conclave-sim/program,conclave/s3 --exclude conclave-model --exclude conclave-long-runs \
                 --exclude conclave-protobuf"
            }
            Build::LongRuns => "--package conclave-long-runs --all-features",
            Build::Model => "--package conclave-model",
            Build::Openssl => "--package conclave-tls",
            Build::Protobuf => "--package conclave-protobuf",
        }
    }

    fn targets(self) -> &'static str {
        match self {
            Build::Plain | Build::Full | Build::Model | Build::Protobuf => "--tests",
            Build::OldFolders => "--test old_folders",
            Build::Openssl => "--test openssl",
            Build::LongRuns => "--bins",
            Build::Benchmarks => "--bench * --example *",
        }
    }

    /// The arguments of `cargo build`.
    pub(super) fn arguments(self) -> Vec<&'static str> {
        self.packages().split(' ').chain(self.targets().split(' ')).collect()
    }

    /// Builds, and prints the warnings. Tests run beside the builds that make no server, so those have a low priority.
    pub(super) async fn run(self, root: &Path) -> anyhow::Result<Built> {
        let mut build =
            cargo(root, "build").and(&self.arguments()).and(&["--message-format=json", "--timings", "--keep-going"]);
        if !matches!(self, Build::Plain | Build::Full) {
            build = build.low_priority();
        }
        say(&format!("\nbuild: {}", build.shown()));
        let built = run_cargo(root, &build).await?;
        let unchecked: Vec<&Program> = built.programs.iter().filter(|program| !program.is_linted()).collect();
        if unchecked.is_empty() {
            return Ok(built);
        }
        say(&format!("building {} test programs again with Clippy, because `cargo test` built them", unchecked.len()));
        for Program { path, .. } in unchecked {
            std::fs::remove_file(path).with_context(|| format!("cannot delete {}", path.display()))?;
        }
        run_cargo(root, &build).await
    }
}

/// The results of a build.
#[derive(Default)]
pub(super) struct Built {
    pub(super) programs: Vec<Program>,
    /// The warnings of the compiler and of Clippy.
    pub(super) warnings: Vec<String>,
}

/// A test program.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Program {
    /// The root file of its source, from the repository's root.
    pub(super) source: String,
    /// The folder of its crate, where it runs.
    pub(super) folder: PathBuf,
    pub(super) path: PathBuf,
}

impl Program {
    /// Clippy lists its own variables among the inputs of a program.
    fn is_linted(&self) -> bool {
        std::fs::read_to_string(self.path.with_extension("d")).is_ok_and(|inputs| inputs.contains("env-dep:CLIPPY"))
    }
}

fn cargo(root: &Path, command: &str) -> Step {
    step::cargo(&[command, "--quiet"]).with("RUSTC_WRAPPER", root.join("xtask/src/test/rustc-wrapper.sh"))
}

/// The command that tests the examples in comments.
pub(super) fn documentation_tests(root: &Path) -> Step {
    let packages: Vec<&str> = Build::Full.packages().split(' ').collect();
    cargo(root, "test").and(&packages).and(&["--doc"]).counted()
}

async fn run_cargo(root: &Path, build: &Step) -> anyhow::Result<Built> {
    let mut built = Built::default();
    let succeeded = build.run_to(root, |line| match message(root, line) {
        Some(Message::Program(program)) => built.programs.push(program),
        // A library and its tests have the same ones.
        Some(Message::Diagnostic(text)) if !built.warnings.contains(&text) => {
            complain(&text);
            built.warnings.push(text);
        }
        _ => {}
    });
    ensure!(succeeded.await?, "the tests cannot be built");
    // Cargo's order differs from run to run.
    built.programs.sort_by(|one, other| one.source.cmp(&other.source));
    Ok(built)
}

/// A line of Cargo's messages.
#[derive(Debug, PartialEq, Eq)]
enum Message {
    Program(Program),
    /// A warning or an error, as the compiler shows it.
    Diagnostic(String),
}

fn message(root: &Path, line: &str) -> Option<Message> {
    let message: Value = serde_json::from_str(line).ok()?;
    if let Some(text) = message["message"]["rendered"].as_str() {
        return Some(Message::Diagnostic(text.to_owned()));
    }
    // Benchmarks are only built.
    if message["profile"]["test"] != true || message["target"]["kind"][0] == "bench" {
        return None;
    }
    let source = Path::new(message["target"]["src_path"].as_str()?);
    Some(Message::Program(Program {
        source: source.strip_prefix(root).unwrap_or(source).to_str()?.to_owned(),
        folder: Path::new(message["manifest_path"].as_str()?).parent()?.to_owned(),
        path: message["executable"].as_str()?.into(),
    }))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::{Message, Program, message};

    #[test]
    fn programs_of_tests_are_told_from_others() {
        let read = |kind: &str, is_test: bool| {
            let line = format!(
                r#"{{"reason":"compiler-artifact","manifest_path":"/r/crates/etcd/Cargo.toml",
                    "target":{{"src_path":"/r/crates/etcd/tests/live.rs","kind":["{kind}"]}},"profile":{{"test":{is_test}}},
                    "executable":"/r/target/debug/deps/live-1"}}"#
            );
            message(Path::new("/r"), &line)
        };
        let live = Program {
            source: "crates/etcd/tests/live.rs".into(),
            folder: "/r/crates/etcd".into(),
            path: "/r/target/debug/deps/live-1".into(),
        };
        assert_eq!(read("test", true), Some(Message::Program(live)));
        assert_eq!(read("test", false), None);
        assert_eq!(read("bench", true), None);
        assert_eq!(message(Path::new("/r"), r#"{"reason":"build-finished","success":true}"#), None);
    }

    #[test]
    fn a_warning_is_found() {
        let line = r#"{"reason":"compiler-message","message":{"level":"warning","rendered":"warning: unused"}}"#;
        assert_eq!(message(Path::new("/r"), line), Some(Message::Diagnostic("warning: unused".into())));
    }
}
