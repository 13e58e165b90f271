//! Builds the tests, and names the programs that came of it. Clippy's driver is the compiler of our crates, so the same pass
//! finds the lints: a separate `cargo clippy` would check all dependencies again.

use std::path::{Path, PathBuf};

use anyhow::ensure;
use serde_json::Value;

use super::count::Count;
use super::step::{self, Step};
use crate::long::PACKAGE as LONG_RUNS;
use crate::screen::{complain, say};

/// A program of tests.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Program {
    /// The names of its crate's folder and of its target, as `CRATE/TARGET`.
    pub(super) name: String,
    /// The folder of its crate, where it runs.
    pub(super) folder: PathBuf,
    pub(super) path: PathBuf,
}

/// A line of cargo's messages.
#[derive(Debug, PartialEq, Eq)]
enum Message {
    Program(Program),
    /// A warning or an error, as the compiler shows it.
    Diagnostic(String),
}

/// It has only slow tests, and dependencies of its own.
const MODEL: &str = "conclave-model";

/// The packages of the ordinary tests. Cargo unites the features of all selected packages, so another selection builds most crates again.
const ORDINARY: [&str; 6] = ["--workspace", "--all-features", "--exclude", MODEL, "--exclude", LONG_RUNS];

/// What to build.
#[derive(Clone, Copy)]
pub(super) enum Targets {
    /// The server and the tests with real clients. They run while the others are built.
    Cluster,
    /// All ordinary tests, and their programs.
    Ordinary,
    /// Also the long runs, benchmarks and examples. The long runs add no feature to any dependency.
    Everything,
    /// The model check.
    Model,
}

/// A call of Cargo. All of them share one build.
fn cargo(command: &str) -> Step {
    let cargo =
        step::cargo(&[command, "--quiet", "--profile", "test"]).with("RUSTC_WORKSPACE_WRAPPER", "clippy-driver");
    // Incremental compilation makes the first build a tenth slower. A plain `cargo test` has other files, and keeps it.
    let cargo = cargo.with("CARGO_INCREMENTAL", "0").with("CARGO_PROFILE_TEST_CODEGEN_UNITS", "1");
    // With huge pages in its allocator, the compiler takes a tenth less time.
    cargo.with("MALLOC_CONF", "thp:always,metadata_thp:always")
}

/// The examples in comments.
pub(super) fn documentation_tests() -> Step {
    cargo("test").and(&ORDINARY).and(&["--doc"]).counted()
}

/// Builds these targets, and returns the programs of tests. The count has a failure if there is any warning.
pub(super) async fn built(root: &Path, targets: Targets) -> anyhow::Result<(Vec<Program>, Count)> {
    let build = cargo("build").and(&["--message-format=json", "--timings"]);
    let build = match targets {
        Targets::Cluster => build.and(&ORDINARY).and(&["--bin", "conclave", "--test", "cluster"]),
        Targets::Ordinary => build.and(&ORDINARY).and(&["--tests"]).low_priority(),
        Targets::Everything => build.and(&["--workspace", "--all-features", "--exclude", MODEL]).and(&[
            "--tests",
            "--benches",
            "--examples",
            "--bin",
            LONG_RUNS,
        ]),
        Targets::Model => build.and(&["--package", MODEL, "--all-targets"]),
    };
    say(&format!("\nbuild and lint: {}", build.shown()));
    let (mut programs, mut diagnostics) = (Vec::new(), Vec::new());
    let built = build.run_to(root, |line| match message(line) {
        Some(Message::Program(program)) => programs.push(program),
        // A library and its tests have the same ones.
        Some(Message::Diagnostic(text)) if !diagnostics.contains(&text) => {
            complain(&text);
            diagnostics.push(text);
        }
        _ => {}
    });
    ensure!(built.await?, "the tests cannot be built");
    Ok((programs, Count::default().settled(diagnostics.is_empty(), false)))
}

fn message(line: &str) -> Option<Message> {
    let message: Value = serde_json::from_str(line).ok()?;
    if let Some(text) = message["message"]["rendered"].as_str() {
        return Some(Message::Diagnostic(text.to_owned()));
    }
    // Benchmarks are only built.
    if message["profile"]["test"] != true || message["target"]["test"] != true {
        return None;
    }
    let folder = Path::new(message["manifest_path"].as_str()?).parent()?;
    Some(Message::Program(Program {
        name: format!("{}/{}", folder.file_name()?.display(), message["target"]["name"].as_str()?),
        folder: folder.to_owned(),
        path: message["executable"].as_str()?.into(),
    }))
}

#[cfg(test)]
mod tests {
    use super::{Message, Program, message};

    #[test]
    fn programs_of_tests_are_told_from_others() {
        let line = |has_tests: bool, is_test: bool| {
            format!(
                r#"{{"reason":"compiler-artifact","manifest_path":"/r/crates/protocols/etcd/Cargo.toml",
                    "target":{{"name":"live","test":{has_tests}}},"profile":{{"opt_level":"1","test":{is_test}}},
                    "executable":"/r/target/debug/deps/live-1"}}"#
            )
        };
        let live = Program {
            name: "etcd/live".into(),
            folder: "/r/crates/protocols/etcd".into(),
            path: "/r/target/debug/deps/live-1".into(),
        };
        assert_eq!(message(&line(true, true)), Some(Message::Program(live)));
        assert_eq!(message(&line(true, false)), None);
        assert_eq!(message(&line(false, true)), None);
        assert_eq!(message(r#"{"reason":"build-finished","success":true}"#), None);
    }

    #[test]
    fn a_warning_is_found() {
        let line = r#"{"reason":"compiler-message","message":{"level":"warning","rendered":"warning: unused"}}"#;
        assert_eq!(message(line), Some(Message::Diagnostic("warning: unused".into())));
    }
}
