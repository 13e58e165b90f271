//! The choice of long suites from the files that a change touches.

use std::path::Path;

use anyhow::Context as _;

use super::suite::{Suite, Tier, module_path};
use super::suites::{CI_PATHS, COMMON_PATHS, SUITES};
use crate::git;
use crate::screen::say;

/// Chooses the suites for all changes since a commit, also those that are not committed yet, and prints the choice.
///
/// Without a commit, the changes count from the branch's upstream, or else from `HEAD`.
pub(super) fn choose(root: &Path, commit: Option<&str>) -> anyhow::Result<Vec<&'static Suite>> {
    let commit =
        commit.unwrap_or_else(|| if git::resolve(root, "@{upstream}").is_ok() { "@{upstream}" } else { "HEAD" });
    // Commits that only the other branch has are no changes of this one.
    let base = git::output(root, &["merge-base", "HEAD", &git::resolve(root, commit)?]);
    let base = base.with_context(|| format!("{commit} and HEAD have no common commit"))?;
    let files = git::changed_since(root, base.trim())?;
    say(&format!("Changed files since {commit}: {}", files.len()));
    let mut chosen = Vec::new();
    for suite in long_suites() {
        let causes: Vec<&String> = files.iter().filter(|file| chooses(file, suite)).collect();
        let Some((first, others)) = causes.split_first() else { continue };
        let others = if others.is_empty() { String::new() } else { format!(" and {} more", others.len()) };
        say(&format!("  {:<24} for {first}{others}", suite.name));
        chosen.push(suite);
    }
    for file in files.iter().filter(|file| !has_tier(file) && root.join(file).exists()) {
        say(&format!("  {file} belongs to no tier, so it chooses no suite"));
    }
    if chosen.is_empty() {
        say("No long suite is needed. `.ci/run` has the tests for every change.");
    }
    Ok(chosen)
}

fn long_suites() -> impl Iterator<Item = &'static Suite> {
    SUITES.iter().filter(|suite| suite.tier == Tier::Changed)
}

fn chooses(file: &str, suite: &Suite) -> bool {
    let module = module_path(file);
    let has_its_tests = |prefix: &&str| module.starts_with(prefix) || prefix.starts_with(&module) && !is_root(file);
    COMMON_PATHS.iter().chain(suite.paths).any(|path| file.starts_with(path))
        || suite.prefixes().iter().any(has_its_tests)
}

/// The root file of a program lists its modules. A new line there is no change of their tests.
fn is_root(file: &str) -> bool {
    file.ends_with("/main.rs") || file.ends_with("/lib.rs")
}

/// Whether the list of suites says which tests a change of this file needs.
pub(crate) fn has_tier(file: &str) -> bool {
    CI_PATHS.iter().any(|path| file.starts_with(path)) || long_suites().any(|suite| chooses(file, suite))
}

/// All prefixes of files that the list of suites has.
pub(crate) fn listed_paths() -> impl Iterator<Item = &'static str> {
    SUITES.iter().flat_map(|suite| suite.paths).chain(COMMON_PATHS).chain(CI_PATHS).copied()
}

#[cfg(test)]
mod tests {
    use super::{chooses, has_tier, long_suites};

    fn chosen(file: &str) -> Vec<&'static str> {
        long_suites().filter(|suite| chooses(file, suite)).map(|suite| suite.name).collect()
    }

    #[test]
    fn a_file_chooses_the_suites_that_it_can_break() {
        assert_eq!(chosen("crates/frame/console/assets/style.css"), ["console"]);
        assert_eq!(chosen("packaging/helm/conclave/values.yaml"), ["helm"]);
        assert!(chosen("crates/core/raft/src/election.rs").contains(&"model"));
        assert!(chosen("crates/core/state/src/tree/link.rs").contains(&"sanitizer"));
        assert_eq!(chosen("Cargo.lock").len(), long_suites().count());
        assert_eq!(chosen("docs/redis.md"), [""; 0]);
    }

    #[test]
    fn a_changed_test_chooses_its_own_suite() {
        let tests = "crates/testing/e2e/tests/cluster";
        assert_eq!(chosen(&format!("{tests}/browser.rs")), ["console"]);
        assert_eq!(chosen(&format!("{tests}/redis/grammar.txt")), ["redis"]);
        assert_eq!(chosen(&format!("{tests}/backups.rs")), ["backups"]);
        assert_eq!(chosen(&format!("{tests}/main.rs")), [""; 0]);
    }

    #[test]
    fn a_new_crate_has_no_tier() {
        assert!(has_tier("docs/new.md") && has_tier("crates/protocols/kafka/src/new.rs"));
        assert!(!has_tier("crates/protocols/new/src/lib.rs") && !has_tier("scripts/new.sh"));
    }
}
