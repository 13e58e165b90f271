//! The outcomes of suites, so that `--resume` can go on after an interruption.
//!
//! Each state of the source has a folder of its own, named by a hash of all files. A line of its journal is the start or the end of a
//! suite, and the last one counts.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context as _;

use super::count::Count;
use crate::git;

const FOLDER: &str = "target/test-journals";

/// The end of a suite.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Outcome {
    pub(super) count: Count,
    pub(super) took: Duration,
}

pub(super) struct Journal {
    root: PathBuf,
    /// The folder of the source at the start of this run.
    pub(super) folder: PathBuf,
    /// The suites of earlier runs on this source. `None`: the suite was interrupted.
    earlier: BTreeMap<String, Option<Outcome>>,
}

impl Journal {
    /// Reads the journal of the present source. It fails outside a repository.
    pub(super) fn open(root: &Path) -> anyhow::Result<Journal> {
        let folder = folder_of_source(root)?;
        let earlier = fs::read_to_string(folder.join("journal")).unwrap_or_default().lines().map(parse).collect();
        Ok(Journal { root: root.to_owned(), folder, earlier })
    }

    /// The outcome of a suite that has passed on this source.
    pub(super) fn passed(&self, suite: &str) -> Option<Outcome> {
        self.earlier.get(suite).copied()?.filter(|outcome| outcome.count.failed == 0)
    }

    pub(super) fn was_interrupted(&self, suite: &str) -> bool {
        self.earlier.get(suite) == Some(&None)
    }

    pub(super) fn note_start(&self, suite: &str) -> anyhow::Result<()> {
        self.append(suite)
    }

    /// After an edit, nothing is noted: the suite may have been built from either source.
    pub(super) fn note_end(&self, suite: &str, Outcome { count, took }: Outcome) -> anyhow::Result<()> {
        if folder_of_source(&self.root).ok().as_ref() != Some(&self.folder) {
            return Ok(());
        }
        self.append(&format!("{suite} {} {} {}", count.passed, count.failed, took.as_secs()))
    }

    /// The line break comes first, because a crash can leave half a line.
    fn append(&self, line: &str) -> anyhow::Result<()> {
        let append = || {
            fs::create_dir_all(&self.folder)?;
            let mut file = File::options().create(true).append(true).open(self.folder.join("journal"))?;
            file.write_all(format!("\n{line}").as_bytes())
        };
        append().with_context(|| format!("cannot write to {}", self.folder.display()))
    }
}

fn folder_of_source(root: &Path) -> anyhow::Result<PathBuf> {
    let mut hasher = DefaultHasher::new();
    for file in git::files(root)? {
        fs::read(root.join(&file)).with_context(|| format!("cannot read {file}"))?.hash(&mut hasher);
        file.hash(&mut hasher);
    }
    Ok(root.join(FOLDER).join(format!("{:016x}", hasher.finish())))
}

fn parse(line: &str) -> (String, Option<Outcome>) {
    let (suite, numbers) = line.split_once(' ').unwrap_or((line, ""));
    let numbers: Vec<u64> = numbers.split(' ').map_while(|word| word.parse().ok()).collect();
    let outcome = match numbers[..] {
        [passed, failed, seconds] => {
            Some(Outcome { count: Count { passed, failed }, took: Duration::from_secs(seconds) })
        }
        _ => None,
    };
    (suite.to_owned(), outcome)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tempfile::TempDir;

    use super::{Count, Journal, Outcome, git};

    const PASSED: Outcome = Outcome { count: Count { passed: 7, failed: 0 }, took: Duration::from_secs(3) };
    const FAILED: Outcome = Outcome { count: Count { passed: 7, failed: 1 }, ..PASSED };

    fn repository() -> TempDir {
        let root = tempfile::tempdir().unwrap();
        git::output(root.path(), &["init"]).unwrap();
        std::fs::write(root.path().join(".gitignore"), "/target").unwrap();
        root
    }

    #[test]
    fn the_last_whole_line_of_a_suite_counts() {
        let root = repository();
        let journal = Journal::open(root.path()).unwrap();
        journal.append("half 7 0").unwrap();
        journal.note_end("good", PASSED).unwrap();
        journal.note_end("bad", FAILED).unwrap();
        journal.note_end("cut", PASSED).unwrap();
        journal.note_start("cut").unwrap();

        let journal = Journal::open(root.path()).unwrap();
        let suites = ["half", "good", "bad", "cut", "new"];
        assert_eq!(suites.map(|suite| journal.passed(suite)), [None, Some(PASSED), None, None, None]);
        assert_eq!(suites.map(|suite| journal.was_interrupted(suite)), [true, false, false, true, false]);
    }

    #[test]
    fn an_outcome_counts_only_for_the_source_that_it_ran_on() {
        let root = repository();
        let passed = || ["before", "during"].map(|suite| Journal::open(root.path()).unwrap().passed(suite));
        let journal = Journal::open(root.path()).unwrap();
        journal.note_end("before", PASSED).unwrap();
        std::fs::write(root.path().join("new.rs"), "").unwrap();
        journal.note_end("during", PASSED).unwrap();
        assert_eq!(passed(), [None, None]);
        std::fs::remove_file(root.path().join("new.rs")).unwrap();
        assert_eq!(passed(), [Some(PASSED), None]);
    }
}
