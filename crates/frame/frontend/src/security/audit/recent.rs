//! The newest administrative lines, in memory, for the console. Each protocol has its own bound, so none pushes out the lines of another.

use std::collections::{BTreeMap, VecDeque};
use std::time::SystemTime;

use serde::{Deserialize, Serialize};

use super::record::Record;

/// The memory of one protocol's lines. It holds about 500 usual ones.
const SOURCE_BYTES: usize = 128 << 10;
/// Further subjects of a line are only counted.
const SUBJECTS_MAX: usize = 8;

/// A line of [`super::Kind::Admin`]. Its fields are those of the audit log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AdminLine {
    /// The member's time, in milliseconds since 1970.
    pub unix_milliseconds: u64,
    /// A protocol, the admin address or the console.
    pub protocol: String,
    /// Empty for a client without a login.
    pub user: String,
    /// The client's address.
    pub address: String,
    /// The name of the operation.
    pub operation: String,
    /// The first names of users, roles, members or items.
    pub subjects: Vec<String>,
    /// The number of further names.
    pub more_subjects: u64,
    /// `ok`, `partial`, `failed` or `unknown`.
    pub outcome: String,
}

/// The lines that a member remembers since its start.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RecentLines {
    /// By protocol, and then the oldest first.
    pub lines: Vec<AdminLine>,
    /// The time of the newest evicted line of each protocol, in milliseconds since 1970.
    pub evicted_until: BTreeMap<String, u64>,
}

#[derive(Default)]
pub(super) struct Recent(BTreeMap<&'static str, Source>);

#[derive(Default)]
struct Source {
    lines: VecDeque<AdminLine>,
    /// The sum of [`AdminLine::bytes`]. It is at most [`SOURCE_BYTES`].
    bytes: usize,
    evicted_until: Option<u64>,
}

impl AdminLine {
    fn of(record: &Record) -> AdminLine {
        let (subjects, more) = record.subjects.split_at(record.subjects.len().min(SUBJECTS_MAX));
        let time = record.time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        AdminLine {
            unix_milliseconds: u64::try_from(time.as_millis()).unwrap_or(u64::MAX),
            protocol: record.protocol.to_owned(),
            user: record.user.clone(),
            address: record.address.clone(),
            operation: record.operation.clone(),
            subjects: subjects.to_vec(),
            more_subjects: record.more_subjects + more.len() as u64,
            outcome: record.words().1.to_owned(),
        }
    }

    fn bytes(&self) -> usize {
        let texts = [&self.protocol, &self.user, &self.address, &self.operation, &self.outcome];
        let subjects = self.subjects.iter().map(|subject| size_of::<String>() + subject.len());
        size_of::<AdminLine>() + texts.map(String::len).into_iter().chain(subjects).sum::<usize>()
    }
}

impl Recent {
    pub(super) fn keep(&mut self, record: &Record) {
        let source = self.0.entry(record.protocol).or_default();
        let line = AdminLine::of(record);
        source.bytes += line.bytes();
        source.lines.push_back(line);
        while source.bytes > SOURCE_BYTES {
            let oldest = source.lines.pop_front().expect("only lines take bytes");
            source.bytes -= oldest.bytes();
            source.evicted_until = source.evicted_until.max(Some(oldest.unix_milliseconds));
        }
    }

    pub(super) fn lines(&self) -> RecentLines {
        let evicted = self.0.iter().filter_map(|(name, source)| Some(((*name).to_owned(), source.evicted_until?)));
        RecentLines {
            lines: self.0.values().flat_map(|source| &source.lines).cloned().collect(),
            evicted_until: evicted.collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::security::audit::Kind;

    #[test]
    fn a_flood_evicts_only_the_lines_of_its_protocol_and_the_gap_is_known() {
        let mut recent = Recent::default();
        recent.keep(&Record::new(Kind::Admin, "quiet", String::new()));
        for time in 1..=1000 {
            let time = SystemTime::UNIX_EPOCH + Duration::from_millis(time);
            let mut record = Record { time, ..Record::new(Kind::Admin, "flooded", String::new()) };
            (0..40).for_each(|_| record.add_subject(&[0xff; 300]));
            recent.keep(&record);
        }
        let RecentLines { lines, evicted_until } = recent.lines();
        let (quiet, flood) = lines.split_last().unwrap();
        assert_eq!((&*quiet.protocol, flood.last().unwrap().unix_milliseconds), ("quiet", 1000));
        assert!(flood.iter().map(AdminLine::bytes).sum::<usize>() <= SOURCE_BYTES);
        assert_eq!((flood[0].subjects.len(), flood[0].more_subjects), (SUBJECTS_MAX, 32));
        assert_eq!(evicted_until, [("flooded".to_owned(), flood[0].unix_milliseconds - 1)].into());
    }
}
