//! Builds all tests once, and names the programs that came of it. Clippy's driver is the compiler of our crates, so the same pass
//! finds the lints: a separate `cargo clippy` would check all dependencies again.

use std::path::{Path, PathBuf};

use anyhow::ensure;
use serde_json::Value;

use super::count::Count;
use super::step::{self, Step};
use crate::screen::{complain, say};

/// A program of tests.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Program {
    /// The name of its target: a crate, or a file of its folder `tests`.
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

/// `cargo test` with these further arguments. All such steps share one build.
pub(super) fn cargo_test(arguments: &[&str]) -> Step {
    let test = step::cargo(&["test", "--quiet", "--workspace", "--all-features"]).and(arguments);
    // Incremental compilation makes the first build a tenth slower. A plain `cargo test` has other files, and keeps it.
    test.with("RUSTC_WORKSPACE_WRAPPER", "clippy-driver").with("CARGO_INCREMENTAL", "0")
}

/// Builds all targets, and returns the programs of tests. The count has a failure if there is any warning.
pub(super) async fn built(root: &Path) -> anyhow::Result<(Vec<Program>, Count)> {
    let build = cargo_test(&["--all-targets", "--no-run", "--message-format=json"]);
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
    // Benchmarks and the programs of long runs are only built.
    if message["profile"]["test"] != true || message["target"]["test"] != true {
        return None;
    }
    Some(Message::Program(Program {
        name: message["target"]["name"].as_str()?.to_owned(),
        folder: Path::new(message["manifest_path"].as_str()?).parent()?.to_owned(),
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
            name: "live".into(),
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
