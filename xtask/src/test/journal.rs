//! The suites that have passed, so that a later run can leave them out.
//!
//! Each such suite has a file with the fingerprint of its inputs. Those are all source files, except in the gate of a release.
//! There they are the packaged program, the pages that the suite follows, and the source files that are no pages.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context as _;

use super::count::Count;
use super::record;
use super::suite::Job;
use crate::{fingerprint, package};

const FOLDER: &str = "target/passed-suites";

/// The end of a suite.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Outcome {
    pub(super) count: Count,
    pub(super) took: Duration,
}

/// The entries of a run, by the names of their suites.
pub(super) type Journal<'a> = BTreeMap<&'static str, Entry<'a>>;

/// The place of one suite in the journal.
pub(super) struct Entry<'a> {
    root: &'a Path,
    job: Job,
    /// The fingerprint of its inputs when the entry was opened.
    inputs: String,
}

impl<'a> Entry<'a> {
    /// Opens the entry before the suite's builds begin. It fails outside a repository.
    pub(super) fn open(root: &'a Path, job: Job) -> anyhow::Result<Entry<'a>> {
        Ok(Entry { root, job, inputs: inputs(root, job)? })
    }

    /// The outcome of the suite's last run, if that has passed on the same inputs.
    pub(super) fn passed(&self) -> Option<Outcome> {
        let line = fs::read_to_string(self.file()).ok()?;
        let (passed, seconds) = line.strip_suffix(&self.inputs)?.trim().split_once(' ')?;
        let count = Count { passed: passed.parse().ok()?, failed: 0 };
        Some(Outcome { count, took: Duration::from_secs(seconds.parse().ok()?) })
    }

    /// Notes the end of a run. After an edit it does not count: the suite may have been built from either source.
    pub(super) fn note(&self, Outcome { count, took }: Outcome) -> anyhow::Result<()> {
        let counts = count.failed == 0 && inputs(self.root, self.job).is_ok_and(|inputs| inputs == self.inputs);
        let line = if counts { format!("{} {} {}", count.passed, took.as_secs(), self.inputs) } else { String::new() };
        let written = fs::create_dir_all(self.root.join(FOLDER)).and_then(|()| fs::write(self.file(), line));
        written.with_context(|| format!("cannot write to {FOLDER}"))
    }

    fn file(&self) -> PathBuf {
        self.root.join(FOLDER).join(format!("{}.{}", self.job.name, self.job.form))
    }
}

/// Whether a file is only read by people, and by the tests of the manual.
pub(super) fn is_page(file: &str) -> bool {
    file.ends_with(".md") || file.starts_with("docs/") || file == record::FILE
}

fn inputs(root: &Path, job: Job) -> anyhow::Result<String> {
    if !job.is_packaged {
        return fingerprint::of_sources(root, |file| file != record::FILE);
    }
    let sources = fingerprint::of_sources(root, |file| !is_page(file) || job.suite.pages.contains(&file))?;
    Ok(fingerprint::of([sources, fingerprint::of_file(&root.join(package::PROGRAM))?]))
}

#[cfg(test)]
mod tests {
    use tempfile::TempDir;

    use super::{Count, Duration, Entry, Job, Outcome, fs, package, record};
    use crate::test::suite::{Tier, named};

    const PASSED: Outcome = Outcome { count: Count { passed: 7, failed: 0 }, took: Duration::from_secs(3) };
    const FAILED: Outcome = Outcome { count: Count { passed: 7, failed: 1 }, ..PASSED };

    fn repository() -> TempDir {
        let root = tempfile::tempdir().unwrap();
        crate::git::output(root.path(), &["init"]).unwrap();
        write(&root, ".gitignore", "/target");
        write(&root, package::PROGRAM, "first");
        root
    }

    fn write(root: &TempDir, file: &str, text: &str) {
        let path = root.path().join(file);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }

    fn entry<'a>(root: &'a TempDir, suite: &str) -> Entry<'a> {
        let suite = named(suite).unwrap();
        let packaged = suite.short_job(Tier::Release).map(|job| Job { is_packaged: true, ..job });
        let job = packaged.or(suite.short_job(Tier::Quick)).or(suite.short_job(Tier::Ci));
        Entry::open(root.path(), job.unwrap()).unwrap()
    }

    #[test]
    fn the_last_whole_line_of_a_suite_counts() {
        let root = repository();
        let entry = entry(&root, "unit");
        assert_eq!(entry.passed(), None);
        entry.note(PASSED).unwrap();
        assert_eq!(entry.passed(), Some(PASSED));
        entry.note(FAILED).unwrap();
        assert_eq!(entry.passed(), None);
        fs::write(entry.file(), "7 3").unwrap();
        assert_eq!(entry.passed(), None);
    }

    #[test]
    fn a_short_form_does_not_count_for_the_full_one() {
        let root = repository();
        entry(&root, "simulation").note(PASSED).unwrap();
        let full = named("simulation").unwrap().full_jobs()[0];
        assert_eq!(Entry::open(root.path(), full).unwrap().passed(), None);
    }

    #[test]
    fn an_outcome_counts_only_for_the_source_that_it_ran_on() {
        let root = repository();
        let passed = || ["unit", "kit"].map(|suite| entry(&root, suite).passed());
        entry(&root, "unit").note(PASSED).unwrap();
        let running = entry(&root, "kit");
        write(&root, "new.rs", "");
        running.note(PASSED).unwrap();
        assert_eq!(passed(), [None, None]);
        fs::remove_file(root.path().join("new.rs")).unwrap();
        assert_eq!(passed(), [Some(PASSED), None]);
    }

    #[test]
    fn an_edit_repeats_only_the_suites_that_read_the_file() {
        let root = repository();
        let suites = ["tidy", "install", "soak"];
        let repeated_after = |file: &str| {
            for suite in suites {
                entry(&root, suite).note(PASSED).unwrap();
            }
            write(&root, file, "edited");
            suites.map(|suite| entry(&root, suite).passed().is_none())
        };
        assert_eq!(repeated_after(record::FILE), [false, false, false]);
        assert_eq!(repeated_after("README.md"), [true, false, false]);
        assert_eq!(repeated_after("docs/install.md"), [true, true, false]);
        assert_eq!(repeated_after(package::PROGRAM), [false, true, true]);
        assert_eq!(repeated_after("packaging/conclave.service"), [true, true, true]);
    }
}
