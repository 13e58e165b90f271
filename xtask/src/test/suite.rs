//! Suites with their short and full forms, and the rule by which each test belongs to one suite. `suites` has the list.
//!
//! The tiers run short forms, and the turns of `cargo xtask long-runs` run full ones. A suite has one of these forms, or both.
//!
//! A test has a path: that of its module's file without the ending, then its inner modules and its name. So the test
//! `auth::jwt::tests::signs` of etcd is `crates/protocols/etcd/src/auth/jwt/tests/signs`. It belongs to the suite that lists the
//! longest prefix of that path.

use std::fmt;

use anyhow::{Context as _, ensure};

use super::Build;
use super::suites::SUITES;
use crate::pinned::Tool;

/// The occasion on which short forms run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Tier {
    /// `cargo xtask test`. It needs only Rust and a C compiler.
    Quick,
    /// `.ci/run`, for every change.
    Ci,
    /// `cargo xtask release`, on the program of the packages.
    Release,
}

/// The form in which a suite runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Form {
    Short(Tier),
    Full,
}

impl fmt::Display for Form {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Form::Short(tier) => formatter.pad(&format!("{tier:?}").to_lowercase()),
            Form::Full => formatter.pad("full"),
        }
    }
}

/// The work of a suite.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Work {
    /// The tests whose paths have these prefixes.
    Tests(&'static [&'static str]),
    /// A command of `cargo xtask`. In a short form, it uses the builds of the tests.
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

/// The full form of a suite. It should take at most 45 minutes on two cores.
#[derive(Clone, Copy)]
enum Full {
    Whole(Work),
    /// The name and the command of each part. A part takes its own turn, and has its own line in the record.
    Parts(&'static [(&'static str, &'static str)]),
}

/// Tests that look for the same faults, and need the same things.
pub(crate) struct Suite {
    pub(crate) name: &'static str,
    /// The short form for each tier, in the order of [`Tier`].
    short: [Option<Work>; 3],
    full: Option<Full>,
    builds: &'static [Build],
    /// The servers and clients to install first. A command installs its own.
    pub(super) tools: &'static [Tool],
    /// Programs that the machine must have, beside those that install the tools.
    pub(super) programs: &'static [&'static str],
    /// The pages that the suite follows. The gate repeats it after an edit of one.
    pub(super) pages: &'static [&'static str],
    pub(super) needs_root: bool,
    is_alone: bool,
    /// In its turns, its members run the program of the packages.
    pub(super) takes_package: bool,
}

impl Suite {
    /// A suite that has no form yet.
    pub(super) const fn new(name: &'static str) -> Suite {
        Suite {
            name,
            short: [None; 3],
            full: None,
            builds: &[],
            tools: &[],
            programs: &[],
            pages: &[],
            needs_root: false,
            is_alone: false,
            takes_package: false,
        }
    }

    pub(super) const fn short(mut self, tier: Tier, work: Work) -> Suite {
        self.short[tier as usize] = Some(work);
        self
    }

    pub(super) const fn full(self, work: Work) -> Suite {
        Suite { full: Some(Full::Whole(work)), ..self }
    }

    pub(super) const fn parts(self, parts: &'static [(&'static str, &'static str)]) -> Suite {
        Suite { full: Some(Full::Parts(parts)), ..self }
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

    pub(super) const fn pages(self, pages: &'static [&'static str]) -> Suite {
        Suite { pages, ..self }
    }

    pub(super) const fn with_root(self) -> Suite {
        Suite { needs_root: true, ..self }
    }

    /// It runs after the others, because it uses both cores or measures time.
    pub(super) const fn alone(self) -> Suite {
        Suite { is_alone: true, ..self }
    }

    pub(super) const fn takes_package(self, takes_package: bool) -> Suite {
        Suite { takes_package, ..self }
    }

    /// Its short form in this tier.
    pub(super) fn short_job(&'static self, tier: Tier) -> Option<Job> {
        let work = self.short[tier as usize]?;
        Some(Job { name: self.name, suite: self, form: Form::Short(tier), work, is_packaged: false })
    }

    /// Its full form, or the parts of that.
    pub(super) fn full_jobs(&'static self) -> Vec<Job> {
        let job = |name, work| Job { name, suite: self, form: Form::Full, work, is_packaged: false };
        match self.full {
            None => Vec::new(),
            Some(Full::Whole(work)) => vec![job(self.name, work)],
            Some(Full::Parts(parts)) => parts.iter().map(|(name, words)| job(name, Work::Command(words))).collect(),
        }
    }

    /// The prefixes of its tests' paths.
    pub(super) fn prefixes(&self) -> &'static [&'static str] {
        match (self.short, self.full) {
            ([Some(Work::Tests(prefixes)), ..] | [_, Some(Work::Tests(prefixes)), _], _)
            | (_, Some(Full::Whole(Work::Tests(prefixes)))) => prefixes,
            _ => &[],
        }
    }

    /// The work of all its forms.
    pub(crate) fn works(&'static self) -> impl Iterator<Item = Work> {
        self.short.into_iter().flatten().chain(self.full_jobs().into_iter().map(|job| job.work))
    }
}

/// A form of a suite, or a part of its full form. It has one row in the results.
#[derive(Clone, Copy)]
pub(super) struct Job {
    pub(super) name: &'static str,
    pub(super) suite: &'static Suite,
    pub(super) form: Form,
    pub(super) work: Work,
    /// A command's members run the program of the last package.
    pub(super) is_packaged: bool,
}

impl Job {
    /// A full command makes its own optimised builds, and uses both cores.
    fn is_long_run(&self) -> bool {
        self.form == Form::Full && matches!(self.work, Work::Command(_))
    }

    /// The builds that it waits for.
    pub(super) fn builds(&self) -> &'static [Build] {
        match self.work {
            _ if self.is_long_run() => &[],
            Work::Command(_) if self.is_packaged => &[Build::LongRuns],
            Work::Tests(_) | Work::Simulation(_) if self.suite.builds.is_empty() => &[Build::Plain],
            _ => self.suite.builds,
        }
    }

    /// Whether it runs after the others.
    pub(super) fn is_alone(&self) -> bool {
        self.suite.is_alone || self.is_long_run()
    }
}

/// The full forms and their parts, in the order of the list.
pub(super) fn full_jobs() -> impl Iterator<Item = Job> {
    SUITES.iter().flat_map(Suite::full_jobs)
}

/// The full form of the suite of this name, or the part of this name.
pub(super) fn full_jobs_named(name: &str) -> anyhow::Result<Vec<Job>> {
    let jobs: Vec<Job> = full_jobs().filter(|job| job.name == name || job.suite.name == name).collect();
    ensure!(!jobs.is_empty(), "no suite {name} has a full form: see `cargo xtask test --all --full --list`");
    Ok(jobs)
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

    use super::{SUITES, Tier, Work, full_jobs, suite_of, test_path};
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
        let parts = full_jobs().filter(|job| job.name != job.suite.name).map(|job| job.name);
        let words = SUITES.iter().flat_map(|suite| suite.prefixes().iter().copied().chain([suite.name]));
        for word in words.chain(parts) {
            assert!(seen.insert(word), "{word}");
        }
    }

    #[test]
    fn each_suite_has_a_form_and_its_pages() {
        for suite in SUITES {
            assert!(suite.works().next().is_some(), "{}", suite.name);
            assert!(suite.pages.iter().all(|page| crate::root().join(page).exists()), "{}", suite.name);
        }
    }

    #[test]
    fn the_quick_tier_needs_only_rust() {
        for job in SUITES.iter().filter_map(|suite| suite.short_job(Tier::Quick)) {
            let suite = job.suite;
            let is_plain = job.builds().iter().all(|build| *build == Build::Plain);
            assert!(
                is_plain && suite.tools.is_empty() && suite.programs.is_empty() && !suite.needs_root,
                "{}",
                suite.name
            );
        }
    }

    #[test]
    fn each_case_of_the_real_clients_is_in_one_full_form() {
        let source = crate::root().join("crates/testing/long-runs/src/clients/mod.rs");
        let source = std::fs::read_to_string(source).unwrap();
        let mut cases: Vec<&str> =
            source.lines().filter_map(|line| line.strip_prefix("    (\"")?.split('"').next()).collect();
        let mut listed = Vec::new();
        for job in full_jobs() {
            if let Work::Command(words) = job.work
                && let Some(names) = words.strip_prefix("clients ")
            {
                listed.extend(names.split(' '));
            }
        }
        cases.sort_unstable();
        listed.sort_unstable();
        assert_eq!(listed, cases, "correct xtask/src/test/suites.rs");
    }
}
