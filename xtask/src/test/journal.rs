//! The outcomes of suites on the present source, in a file, so that `--resume` can go on after an interruption.
//!
//! The first line is a hash of all source files. Each further line is the start or the end of a suite, and the last one counts.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::io::Write as _;
use std::path::Path;
use std::time::Duration;

use anyhow::Context as _;

use super::count::Count;
use crate::git;

const FILE: &str = "target/test-journal";

/// The end of a suite.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Outcome {
    pub(super) count: Count,
    pub(super) took: Duration,
}

pub(super) struct Journal {
    file: File,
    /// The suites of earlier runs on this source. `None`: the suite was interrupted.
    earlier: BTreeMap<String, Option<Outcome>>,
}

impl Journal {
    /// Opens the journal of the present source. The outcomes of any other source are deleted.
    pub(super) fn open(root: &Path) -> anyhow::Result<Journal> {
        let mut hasher = DefaultHasher::new();
        for file in git::files(root)? {
            fs::read(root.join(&file)).with_context(|| format!("cannot read {file}"))?.hash(&mut hasher);
            file.hash(&mut hasher);
        }
        fs::create_dir_all(root.join("target"))?;
        Journal::open_at(&root.join(FILE), &format!("source {:016x}", hasher.finish()))
    }

    fn open_at(path: &Path, source: &str) -> anyhow::Result<Journal> {
        let text = fs::read_to_string(path).unwrap_or_default();
        // A crash can leave half a line.
        let mut kept = &text[..text.rfind('\n').map_or(0, |end| end + 1)];
        let head = format!("{source}\n");
        if !kept.starts_with(&head) {
            kept = &head;
        }
        fs::write(path, kept).with_context(|| format!("cannot write {}", path.display()))?;
        let earlier = kept.lines().skip(1).filter_map(parse).collect();
        Ok(Journal { file: File::options().append(true).open(path)?, earlier })
    }

    /// The outcome of a suite that has passed on this source.
    pub(super) fn passed(&self, suite: &str) -> Option<Outcome> {
        self.earlier.get(suite).copied()?.filter(|outcome| outcome.count.failed == 0)
    }

    pub(super) fn was_interrupted(&self, suite: &str) -> bool {
        self.earlier.get(suite) == Some(&None)
    }

    /// Notes the start of a suite, or its end.
    pub(super) fn note(&self, suite: &str, outcome: Option<Outcome>) -> anyhow::Result<()> {
        let line = match outcome {
            Some(Outcome { count, took }) => format!("{suite} {} {} {}\n", count.passed, count.failed, took.as_secs()),
            None => format!("{suite}\n"),
        };
        (&self.file).write_all(line.as_bytes()).with_context(|| format!("cannot write {FILE}"))
    }
}

fn parse(line: &str) -> Option<(String, Option<Outcome>)> {
    let mut words = line.split(' ');
    let suite = words.next()?.to_owned();
    let numbers: Vec<u64> = words.map_while(|word| word.parse().ok()).collect();
    let outcome = match numbers[..] {
        [passed, failed, seconds] => {
            Some(Outcome { count: Count { passed, failed }, took: Duration::from_secs(seconds) })
        }
        _ => None,
    };
    Some((suite, outcome))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::{Count, Journal, Outcome};

    fn outcome(failed: u64) -> Option<Outcome> {
        Some(Outcome { count: Count { passed: 7, failed }, took: Duration::from_secs(3) })
    }

    #[test]
    fn only_the_last_outcome_on_the_same_source_counts() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("journal");
        let journal = Journal::open_at(&path, "source 1").unwrap();
        for (suite, end) in
            [("good", None), ("good", outcome(0)), ("bad", outcome(1)), ("cut", outcome(0)), ("cut", None)]
        {
            journal.note(suite, end).unwrap();
        }
        let journal = Journal::open_at(&path, "source 1").unwrap();
        assert_eq!(["good", "bad", "cut", "new"].map(|suite| journal.passed(suite)), [outcome(0), None, None, None]);
        assert_eq!(
            ["good", "bad", "cut", "new"].map(|suite| journal.was_interrupted(suite)),
            [false, false, true, false]
        );
        assert_eq!(Journal::open_at(&path, "source 2").unwrap().passed("good"), None);
    }

    #[test]
    fn half_a_line_is_dropped() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("journal");
        std::fs::write(&path, "source 1\nhalf\nhalf 7 0 3").unwrap();
        Journal::open_at(&path, "source 1").unwrap().note("next", outcome(0)).unwrap();
        let journal = Journal::open_at(&path, "source 1").unwrap();
        assert_eq!([journal.passed("half"), journal.passed("next")], [None, outcome(0)]);
    }
}
