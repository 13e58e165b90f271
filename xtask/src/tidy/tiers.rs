//! Each test and each command of `cargo xtask` belongs to a suite of `xtask/src/test/suites.rs`.

use std::collections::BTreeSet;

use super::File;
use crate::test::suite::{Suite, Work, module_path, suite_of};
use crate::test::suites::{NO_SUITES, SUITES};

const LIST: &str = "xtask/src/test/suites.rs";

/// Checks that a suite runs the tests of this file.
pub(super) fn check_tests(file: &File) -> Option<String> {
    let is_test = |line: &str| ["#[test]", "#[tokio::test"].iter().any(|start| line.trim_start().starts_with(start));
    // Cargo runs no tests of benchmarks and examples.
    let is_in_program = ["/src/", "/tests/"].iter().any(|folder| file.path.contains(folder))
        && !["/benches/", "/examples/"].iter().any(|folder| file.path.contains(folder));
    let has_suite = is_in_program && suite_of(&module_path(&file.path)).is_some();
    (file.path.ends_with(".rs") && file.text.lines().any(is_test) && !has_suite)
        .then(|| format!("{}: no suite runs its tests: move them, or add them to {LIST}", file.path))
}

/// Checks that a suite runs each command, such as `soak`.
pub(super) fn check_commands(commands: &BTreeSet<String>) -> Vec<String> {
    let works = SUITES.iter().flat_map(Suite::works);
    let in_suites = works.filter_map(|work| if let Work::Command(words) = work { Some(words) } else { None });
    let known: Vec<_> = in_suites.chain(NO_SUITES.iter().copied()).map(|words| words.split(' ').next()).collect();
    let missing = commands.iter().filter(|command| !known.contains(&command.split(' ').next()));
    missing.map(|command| format!("{LIST}: no suite runs `cargo xtask {command}`")).collect()
}

#[cfg(test)]
mod tests {
    use super::{File, check_commands, check_tests};

    #[test]
    fn a_test_that_no_suite_runs_is_found() {
        let is_found =
            |path: &str| check_tests(&File { path: path.to_owned(), text: "    #[test]\n".to_owned() }).is_some();
        assert!(!is_found("crates/core/log/src/new.rs") && !is_found("crates/testing/e2e/tests/cluster/new.rs"));
        assert!(is_found("crates/testing/long-runs/src/new.rs") && is_found("crates/core/state/benches/state/new.rs"));
    }

    #[test]
    fn a_command_without_a_suite_is_found() {
        let commands = ["bench", "bench redis", "soak", "soa", "editor", "fuzz"].map(str::to_owned).into();
        assert_eq!(check_commands(&commands).len(), 2);
    }
}
