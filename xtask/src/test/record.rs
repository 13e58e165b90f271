//! The committed record of the full forms: one line for the latest run of each. Git keeps the earlier ones.

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;

use anyhow::{Context as _, bail, ensure};

use super::suite::full_jobs;
use crate::git;

pub(super) const FILE: &str = "xtask/long-runs.txt";

/// The version of this tree.
pub(super) const VERSION: &str = env!("CARGO_PKG_VERSION");

const HEAD: &str = "\
# The latest run of each full form. `cargo xtask long-runs` writes this file.
# suite                  start (UTC)       commit    version  seconds        seed  result
";

/// A full form that takes longer should be split into parts.
const AIM_SECONDS: u64 = 45 * 60;

/// The latest run of a suite.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Run {
    /// A time such as `2027-01-02T16:30`, so that the order of texts is that of times.
    pub(super) start: String,
    pub(super) commit: String,
    /// The version of that commit.
    pub(super) version: String,
    /// The duration, with builds and installations, but without the build of the package.
    pub(super) seconds: u64,
    /// The first seed, if the suite is a random one.
    pub(super) seed: u64,
    pub(super) has_passed: bool,
}

/// The runs by the names of their suites.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Record(pub(super) BTreeMap<&'static str, Run>);

impl Record {
    pub(super) fn read(root: &Path) -> anyhow::Result<Record> {
        Record::parse(&std::fs::read_to_string(root.join(FILE)).with_context(|| format!("cannot read {FILE}"))?)
    }

    /// Replaces the file in one step, so that an interruption drops no failure.
    pub(super) fn write(&self, root: &Path) -> anyhow::Result<()> {
        let unfinished = root.join(FILE).with_extension("new");
        let written = std::fs::write(&unfinished, self.to_string());
        written
            .and_then(|()| std::fs::rename(unfinished, root.join(FILE)))
            .with_context(|| format!("cannot write {FILE}"))
    }

    pub(super) fn parse(text: &str) -> anyhow::Result<Record> {
        let mut record = Record::default();
        for (number, line) in (1..).zip(text.trim_start_matches('\u{feff}').lines().map(str::trim)) {
            if line.is_empty() || line.starts_with('#') {
                continue;
            }
            let (suite, run) = parse_line(line).with_context(|| format!("{FILE}:{number}"))?;
            ensure!(record.0.insert(suite, run).is_none(), "{FILE}:{number}: {suite} has two lines");
        }
        Ok(record)
    }

    /// A row for each full form, with the age of its run in commits.
    pub(super) fn report(&self, root: &Path) -> String {
        let mut lines =
            vec![format!("  {:<24} {:<8} {:>11} {:>8}  result", "suite", "version", "commits ago", "seconds")];
        for name in full_jobs().map(|job| job.name) {
            let Some(run) = self.0.get(name) else {
                lines.push(format!("  {name:<54}  never run"));
                continue;
            };
            // A rebase or a shallow clone can lack the commit.
            let age = git::commits_since(root, &run.commit).map_or("unknown".to_owned(), |count| count.to_string());
            let result = match run.gap(VERSION) {
                Some(gap) => gap,
                None if run.seconds > AIM_SECONDS => "passed, but took over 45 minutes: split it",
                None => "passed",
            };
            lines.push(format!("  {name:<24} {:<8} {age:>11} {:>8}  {result}", run.version, run.seconds));
        }
        lines.join("\n")
    }

    /// Fails unless the latest run of each full form has passed under the minor version of `version`.
    pub(super) fn check_complete(&self, version: &str) -> anyhow::Result<()> {
        self.check()?;
        let has_gap = |name: &&str| self.0.get(name).is_none_or(|run| run.gap(version).is_some());
        let gaps: Vec<&str> = full_jobs().map(|job| job.name).filter(has_gap).collect();
        ensure!(
            gaps.is_empty(),
            "not every full form has passed under version {}. Run `cargo xtask long-runs {}`, and commit {FILE}",
            minor(version),
            gaps.join(" ")
        );
        Ok(())
    }

    /// Fails while the latest run of any suite has failed.
    pub(super) fn check(&self) -> anyhow::Result<()> {
        let failed: Vec<&str> = self.0.iter().filter(|(_, run)| !run.has_passed).map(|(suite, _)| *suite).collect();
        ensure!(
            failed.is_empty(),
            "a failure of a long suite is open. Fix its cause, and run `cargo xtask long-runs {}`",
            failed.join(" ")
        );
        Ok(())
    }
}

impl Run {
    /// The reason why it does not count for a release of this version.
    fn gap(&self, version: &str) -> Option<&'static str> {
        if !self.has_passed {
            return Some("FAILED");
        }
        (minor(&self.version) != minor(version)).then_some("passed under another minor version")
    }
}

/// `0.4` for `0.4.1`, and for `0.4.0-rc.1`.
fn minor(version: &str) -> &str {
    version.match_indices('.').nth(1).map_or(version, |(end, _)| &version[..end])
}

fn parse_line(line: &str) -> anyhow::Result<(&'static str, Run)> {
    let [suite, start, commit, version, seconds, seed, result @ ("passed" | "FAILED")] =
        line.split_whitespace().collect::<Vec<_>>()[..]
    else {
        bail!("expected a suite, a start, a commit, a version, seconds, a seed, and `passed` or `FAILED`");
    };
    let number = |word: &str| word.parse::<u64>().with_context(|| format!("{word} is no number"));
    let run = Run {
        start: start.to_owned(),
        commit: commit.to_owned(),
        version: version.to_owned(),
        seconds: number(seconds)?,
        seed: number(seed)?,
        has_passed: result == "passed",
    };
    let job = full_jobs().find(|job| job.name == suite).with_context(|| format!("{suite} is no full form"))?;
    Ok((job.name, run))
}

impl fmt::Display for Record {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(HEAD)?;
        for (suite, Run { start, commit, version, seconds, seed, has_passed }) in &self.0 {
            let result = if *has_passed { "passed" } else { "FAILED" };
            writeln!(formatter, "{suite:<24} {start}  {commit:<9} {version:<7} {seconds:>8} {seed:>11}  {result}")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::{Record, full_jobs};

    const PASSED: &str = "simulation 2027-01-02T16:30 1f8c53f7 0.3.0 60 7 passed\r\n";

    /// A record in which each full form has passed under 0.4.0.
    fn complete() -> Record {
        let lines: Vec<String> = full_jobs().map(|job| format!("{} t c 0.4.0 1 1 passed", job.name)).collect();
        Record::parse(&lines.join("\n")).unwrap()
    }

    fn refusal(record: &Record) -> String {
        record.check_complete("0.4.0").unwrap_err().to_string()
    }

    #[test]
    fn the_committed_record_names_only_full_forms() {
        Record::read(&crate::root()).unwrap();
    }

    #[test]
    fn a_patch_release_needs_no_new_run_but_a_minor_one_does() {
        for version in ["0.4.0", "0.4.12", "0.4.1-rc.1"] {
            complete().check_complete(version).unwrap();
        }
        for version in ["0.5.0", "0.40.0", "1.4.0"] {
            complete().check_complete(version).unwrap_err();
        }
    }

    #[test]
    fn the_gate_refuses_a_missing_run() {
        let mut record = complete();
        record.0.remove("faults-etcd");
        assert!(refusal(&record).contains("version 0.4. Run `cargo xtask long-runs faults-etcd`"));
    }

    #[test]
    fn the_gate_refuses_a_run_of_an_older_version() {
        let mut record = complete();
        record.0.get_mut("soak").unwrap().version = "0.3.9".to_owned();
        assert!(refusal(&record).contains("version 0.4. Run `cargo xtask long-runs soak`"));
    }

    #[test]
    fn the_gate_refuses_a_failed_run() {
        let mut record = complete();
        record.0.get_mut("soak").unwrap().has_passed = false;
        assert!(refusal(&record).ends_with("Fix its cause, and run `cargo xtask long-runs soak`"));
    }

    #[test]
    fn a_failure_survives_the_file_and_is_refused() {
        Record::parse(PASSED).unwrap().check().unwrap();
        let record = Record::parse(&format!("{PASSED}soak 2027-01-03T01:00 1f8c53f7 0.3.0 5 8 FAILED")).unwrap();
        assert_eq!(Record::parse(&record.to_string()).unwrap(), record);
        assert!(record.check().unwrap_err().to_string().ends_with("`cargo xtask long-runs soak`"));
    }

    #[test]
    fn a_bad_line_is_named() {
        let bad = ["soak t c v 1 1 faild", "soak t c v x 1 passed", "soak t c 1 1 passed", "unit t c v 1 1 passed"];
        for line in [PASSED, "<<<<<<< HEAD"].into_iter().chain(bad) {
            let error = Record::parse(&format!("{PASSED}{line}")).unwrap_err().to_string();
            assert!(error.starts_with("xtask/long-runs.txt:2"), "{error}");
        }
    }
}
