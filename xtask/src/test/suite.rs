//! Suites and their tiers, and the rule by which each test belongs to one suite. `suites` has the list.
//!
//! A test has a path: that of its module's file without the ending, then its inner modules and its name. So the test
//! `auth::jwt::tests::signs` of etcd is `crates/protocols/etcd/src/auth/jwt/tests/signs`. It belongs to the suite that lists the
//! longest prefix of that path.

use std::fmt;

use anyhow::Context as _;

use super::Build;
use super::suites::SUITES;
use crate::pinned::Tool;

/// The occasion on which a suite runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Tier {
    /// `cargo xtask test`. It needs only Rust and a C compiler.
    Quick,
    /// `.ci/run`, for every change.
    Ci,
    /// `--changed`, if a change touches one of the suite's paths.
    Changed,
    /// `cargo xtask release`, on the program of the packages.
    Release,
    /// `cargo xtask long-runs`, when the suite has waited longest.
    Long,
}

impl fmt::Display for Tier {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.pad(&format!("{self:?}").to_lowercase())
    }
}

/// The work of a suite.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Work {
    /// The tests whose paths have these prefixes.
    Tests(&'static [&'static str]),
    /// A command of `cargo xtask`. Below the tier `Long`, it uses the builds of the tests.
    Command(&'static str),
    /// This number of seeds in the simulator.
    Simulation(u32),
    /// The examples in comments.
    DocumentationTests,
    /// rustfmt's check.
    Format,
    /// No warning of the compiler or of Clippy in the suite's builds.
    Clippy,
}

/// Tests that run together, and have one row in the results.
pub(crate) struct Suite {
    pub(crate) name: &'static str,
    pub(crate) tier: Tier,
    pub(crate) work: Work,
    pub(super) builds: &'static [Build],
    /// The servers and clients to install first. A command installs its own.
    pub(super) tools: &'static [Tool],
    /// Programs that the machine must have, beside those that install the tools.
    pub(super) programs: &'static [&'static str],
    /// Prefixes of the files whose change chooses the suite. The files of its own tests do so too.
    /// In the tier `Release`: the pages that the suite follows.
    pub(super) paths: &'static [&'static str],
    pub(super) needs_root: bool,
    /// It runs after the others, because it uses both cores or measures time.
    pub(super) is_alone: bool,
}

impl Suite {
    pub(super) const fn new(tier: Tier, name: &'static str, work: Work) -> Suite {
        let builds: &[Build] = match work {
            Work::Tests(_) | Work::Simulation(_) => &[Build::Plain],
            _ => &[],
        };
        let is_alone = matches!(tier, Tier::Long);
        Suite { name, tier, work, builds, tools: &[], programs: &[], paths: &[], needs_root: false, is_alone }
    }

    pub(super) const fn builds(self, builds: &'static [Build]) -> Suite {
        Suite { builds, ..self }
    }

    pub(super) const fn tools(self, tools: &'static [Tool]) -> Suite {
        Suite { tools, ..self }
    }

    pub(super) const fn programs(self, programs: &'static [&'static str]) -> Suite {
        Suite { programs, ..self }
    }

    pub(super) const fn paths(self, paths: &'static [&'static str]) -> Suite {
        Suite { paths, ..self }
    }

    pub(super) const fn with_root(self) -> Suite {
        Suite { needs_root: true, ..self }
    }

    pub(super) const fn alone(self) -> Suite {
        Suite { is_alone: true, ..self }
    }

    /// The prefixes of its tests' paths.
    pub(super) fn prefixes(&self) -> &'static [&'static str] {
        match self.work {
            Work::Tests(prefixes) => prefixes,
            _ => &[],
        }
    }
}

/// The suite of this name.
pub(super) fn named(name: &str) -> anyhow::Result<&'static Suite> {
    let suite = SUITES.iter().find(|suite| suite.name == name);
    suite.with_context(|| format!("unknown suite {name}: see `cargo xtask test --all --list`"))
}

/// The prefix of the paths of the tests in a Rust file.
pub(crate) fn module_path(file: &str) -> String {
    let stem = file.strip_suffix(".rs").unwrap_or(file);
    let folder = ["/mod", "/lib", "/main"].iter().find_map(|name| stem.strip_suffix(name));
    format!("{}/", folder.unwrap_or(stem))
}

/// The path of a test, from the root file of its program and its name there.
pub(super) fn test_path(source: &str, name: &str) -> String {
    module_path(source) + &name.replace("::", "/")
}

/// The suite of a test, and the prefix by which it belongs there.
pub(crate) fn suite_of(test: &str) -> Option<(&'static Suite, &'static str)> {
    let listed = SUITES.iter().flat_map(|suite| suite.prefixes().iter().map(move |prefix| (suite, *prefix)));
    listed.filter(|(_, prefix)| test.starts_with(prefix)).max_by_key(|(_, prefix)| prefix.len())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::{SUITES, Tier, suite_of, test_path};
    use crate::test::Build;

    fn suite(source: &str, name: &str) -> Option<&'static str> {
        suite_of(&test_path(source, name)).map(|(suite, _)| suite.name)
    }

    #[test]
    fn the_longest_prefix_decides() {
        let integration = "crates/conclave/tests/integration/main.rs";
        assert_eq!(suite(integration, "healing::heals"), Some("unit"));
        assert_eq!(suite(integration, "kit::garbage"), Some("kit"));
        assert_eq!(suite(integration, "kit::failover::each"), Some("leader-killed"));
        assert_eq!(suite("crates/base/tls/tests/openssl.rs", "taken"), Some("openssl"));
        assert_eq!(suite("crates/testing/e2e/tests/cluster/main.rs", "other::redis::locks"), Some("clients"));
        assert_eq!(suite("crates/testing/long-runs/src/main.rs", "tests::any"), None);
    }

    #[test]
    fn no_name_and_no_prefix_is_listed_twice() {
        let mut seen = BTreeSet::new();
        for word in SUITES.iter().flat_map(|suite| suite.prefixes().iter().chain([&suite.name])) {
            assert!(seen.insert(word), "{word}");
        }
    }

    #[test]
    fn the_quick_tier_needs_only_rust() {
        for suite in SUITES.iter().filter(|suite| suite.tier == Tier::Quick) {
            let is_plain = suite.builds.iter().all(|build| *build == Build::Plain);
            assert!(
                is_plain && suite.tools.is_empty() && suite.programs.is_empty() && !suite.needs_root,
                "{}",
                suite.name
            );
        }
    }
}
