//! The committed record of the long suites: one line for the latest run of each. Git keeps the earlier ones.

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;

use anyhow::{Context as _, bail, ensure};

use super::suite::{Suite, Tier};
use super::suites::SUITES;

pub(super) const FILE: &str = "xtask/long-runs.txt";

const HEAD: &str = "\
# The latest run of each long suite. `cargo xtask long-runs` writes this file.
# suite                  start (UTC)       commit     seconds        seed  result
";

/// The latest run of a suite.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Run {
    /// A time such as `2027-01-02T16:30`, so that the order of texts is that of times.
    pub(super) start: String,
    pub(super) commit: String,
    /// The duration, with builds and installations.
    pub(super) seconds: u64,
    /// The first seed, if the suite is a random one.
    pub(super) seed: u64,
    pub(super) has_passed: bool,
}

/// The runs by the names of their suites.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Record(pub(super) BTreeMap<&'static str, Run>);

/// The suites that neither `.ci/run` nor the gate runs.
pub(super) fn long_suites() -> impl Iterator<Item = &'static Suite> {
    SUITES.iter().filter(|suite| matches!(suite.tier, Tier::Changed | Tier::Long))
}

/// The long suite of this name.
pub(super) fn long_suite(name: &str) -> anyhow::Result<&'static Suite> {
    long_suites().find(|suite| suite.name == name).with_context(|| format!("{name} is no long suite"))
}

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

    /// The record, and the suites that it lacks.
    pub(super) fn report(&self) -> String {
        let missing: Vec<_> = long_suites().map(|suite| suite.name).filter(|name| !self.0.contains_key(name)).collect();
        if missing.is_empty() {
            return self.to_string();
        }
        format!("{self}\nNo run is recorded of: {}\n", missing.join(", "))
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

fn parse_line(line: &str) -> anyhow::Result<(&'static str, Run)> {
    let [suite, start, commit, seconds, seed, result @ ("passed" | "FAILED")] =
        line.split_whitespace().collect::<Vec<_>>()[..]
    else {
        bail!("expected a suite, a start, a commit, seconds, a seed, and `passed` or `FAILED`");
    };
    let number = |word: &str| word.parse::<u64>().with_context(|| format!("{word} is no number"));
    let run = Run {
        start: start.to_owned(),
        commit: commit.to_owned(),
        seconds: number(seconds)?,
        seed: number(seed)?,
        has_passed: result == "passed",
    };
    Ok((long_suite(suite)?.name, run))
}

impl fmt::Display for Record {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(HEAD)?;
        for (suite, Run { start, commit, seconds, seed, has_passed }) in &self.0 {
            let result = if *has_passed { "passed" } else { "FAILED" };
            writeln!(formatter, "{suite:<24} {start}  {commit:<9} {seconds:>8} {seed:>11}  {result}")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::Record;

    const PASSED: &str = "sim 2027-01-02T16:30 1f8c53f7 60 7 passed\r\n";

    #[test]
    fn the_committed_record_names_only_long_suites() {
        Record::read(&crate::root()).unwrap();
    }

    #[test]
    fn a_failure_survives_the_file_and_is_refused() {
        Record::parse(PASSED).unwrap().check().unwrap();
        let record = Record::parse(&format!("{PASSED}soak 2027-01-03T01:00 1f8c53f7 5 8 FAILED")).unwrap();
        assert_eq!(Record::parse(&record.to_string()).unwrap(), record);
        assert!(record.check().unwrap_err().to_string().ends_with("`cargo xtask long-runs soak`"));
    }

    #[test]
    fn a_bad_line_is_named() {
        for line in [PASSED, "<<<<<<< HEAD", "soak t c 1 1 faild", "soak t c x 1 passed", "unit t c 1 1 passed"] {
            let error = Record::parse(&format!("{PASSED}{line}")).unwrap_err().to_string();
            assert!(error.starts_with("xtask/long-runs.txt:2"), "{error}");
        }
    }
}
