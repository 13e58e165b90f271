//! Results of the *scrub*, which rereads this member's files in the background to find corruption.
//!
//! Disk damage does not affect the state in memory, whose entries and rows were verified on arrival. So a fresh,
//! verified snapshot replaces the damaged data. The log is compacted up to that snapshot, which removes a damaged
//! segment. A damaged snapshot is replaced too, and no compaction may rely on it.

use std::collections::BTreeMap;

use raft::Index;

use crate::member::common::environment::Environment;
use crate::member::common::event::Corruption;
use crate::{DiaryKind, Now, ScrubStatus};

/// The scrub's counters and findings since the member started.
#[derive(Clone, Debug, Default)]
pub(in crate::member) struct ScrubState {
    totals: ScrubStatus,
    /// The description of each damaged segment that is still part of the log, by file name.
    damaged: BTreeMap<String, String>,
    /// The newest entry whose read failed, and the error.
    unreadable: Option<(Index, String)>,
    /// The description of the last damaged snapshot.
    snapshot: Option<String>,
}

impl ScrubState {
    /// The scrub's status. Unreadable entries up to `base` are omitted, because they are compacted. A damaged snapshot counts until
    /// the member has an intact one again.
    pub(in crate::member) fn status(&self, base: Index, has_snapshot: bool) -> ScrubStatus {
        let unreadable = self.unreadable.iter().filter(|(index, _)| *index > base).map(|(_, description)| description);
        let snapshot = if has_snapshot { None } else { self.snapshot.as_ref() };
        let damaged = self.damaged.values().chain(unreadable).chain(snapshot).cloned().collect();
        ScrubStatus { damaged, ..self.totals.clone() }
    }

    /// Records a completed round of the scrub.
    pub(in crate::member) fn scrubbed(&mut self, environment: &mut Environment, now: Now, files: u64, bytes: u64) {
        let totals = &mut self.totals;
        totals.rounds += 1;
        totals.bytes += bytes;
        totals.files = files;
        totals.last_unix_milliseconds = now.unix_milliseconds;
        environment.status_due = true;
    }

    pub(super) fn corruption_found(&mut self, environment: &mut Environment, corruption: &Corruption) {
        environment.status_due = true;
        match corruption {
            Corruption::Segment { file, what } => {
                if self.damaged.insert(file.clone(), what.clone()).is_none() {
                    self.totals.found += 1;
                    let follows = "a fresh snapshot replaces this part of the log";
                    environment.diary.note(DiaryKind::Damage, format!("damaged file: {what}; {follows}"));
                }
            }
            Corruption::Snapshot { what, .. } => {
                self.totals.found += 1;
                self.snapshot = Some(what.clone());
                let follows = "a fresh snapshot replaces it";
                environment.diary.note(DiaryKind::Damage, format!("damaged file: {what}; {follows}"));
            }
        }
    }

    /// Counts a failed read as a finding, because the segment is purged before a scrub can reach it.
    pub(super) fn note_unreadable_entry(&mut self, environment: &mut Environment, index: Index, description: String) {
        environment.status_due = true;
        self.totals.found += 1;
        environment
            .diary
            .note(DiaryKind::Damage, format!("{description}; a fresh snapshot replaces this part of the log"));
        let unreadable = &mut self.unreadable;
        *unreadable = unreadable.take().max(Some((index, description)));
    }

    /// Records that a damaged segment has left the log.
    pub(in crate::member) fn corruption_gone(&mut self, environment: &mut Environment, file: &str) {
        if let Some(description) = self.damaged.remove(file) {
            self.totals.healed += 1;
            environment.status_due = true;
            let line = format!("damaged file removed ({description}): a checked snapshot replaces it");
            environment.diary.note(DiaryKind::Repaired, line);
        }
    }
}
