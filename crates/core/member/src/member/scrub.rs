//! Results of scrubbing: the corruption found on this member's disk, and its repair. It may not know files but by name.
//!
//! The state in memory is whole, whatever the disk forgot: entries and rows were checked when they came. So a fresh
//! snapshot, read again before it counts, takes the place of what was lost: the log is let go up to it, and the damaged
//! segment with it. A damaged snapshot is no base for anything, and is written anew.

use std::collections::BTreeMap;

use raft::Index;

use super::Member;
use crate::{DiaryKind, Now, ScrubStatus};

/// Something on the disk that is not what was written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Corruption {
    /// A segment of the log.
    Segment {
        /// By which it is told of again.
        file: String,
        /// What is wrong, with file and offset.
        what: String,
    },
    /// A snapshot. It is set aside already.
    Snapshot {
        /// The file.
        file: String,
        /// What is wrong, with file and offset.
        what: String,
    },
}

/// What was read and what was found since the start.
#[derive(Clone, Debug, Default)]
pub(super) struct ScrubState {
    told: ScrubStatus,
    /// Segments that are damaged and still part of the log, by file.
    damaged: BTreeMap<String, String>,
    /// The newest entry that a read could not give, and why.
    unreadable: Option<(Index, String)>,
}

impl ScrubState {
    /// For people. The log begins behind `base`.
    pub(super) fn status(&self, base: Index) -> ScrubStatus {
        let unreadable = self.unreadable.iter().filter(|(index, _)| *index > base).map(|(_, what)| what);
        ScrubStatus { damaged: self.damaged.values().chain(unreadable).cloned().collect(), ..self.told.clone() }
    }
}

impl Member {
    /// A round of the scrub is over.
    pub(super) fn scrubbed(&mut self, now: Now, files: u64, bytes: u64) {
        let told = &mut self.storage.scrub.told;
        told.rounds += 1;
        told.bytes += bytes;
        told.files = files;
        told.last_unix_milliseconds = now.unix_milliseconds;
        self.schedule.status_due = true;
    }

    pub(super) fn corruption_found(&mut self, corruption: Corruption) {
        self.schedule.status_due = true;
        match corruption {
            Corruption::Segment { file, what } => {
                if self.storage.scrub.damaged.insert(file, what.clone()).is_none() {
                    self.storage.scrub.told.found += 1;
                    let follows = "a fresh snapshot replaces this part of the log";
                    self.diary.note(DiaryKind::Damage, format!("damaged file: {what}; {follows}"));
                }
                self.storage.snapshots.order_and_let_go();
            }
            Corruption::Snapshot { file, what } => {
                self.storage.scrub.told.found += 1;
                let follows = "a fresh snapshot replaces it";
                self.diary.note(DiaryKind::Damage, format!("damaged file: {what}; {follows}"));
                self.storage.snapshots.lost(&file);
                self.storage.catch_up.cancel_compaction();
            }
        }
    }

    /// The file is purged before a round can find it, so it counts here.
    pub(super) fn read_met_damage(&mut self, index: Index, what: String) {
        self.schedule.status_due = true;
        self.storage.scrub.told.found += 1;
        self.diary.note(DiaryKind::Damage, format!("{what}; a fresh snapshot replaces this part of the log"));
        let unreadable = &mut self.storage.scrub.unreadable;
        *unreadable = unreadable.take().max(Some((index, what)));
        self.storage.snapshots.order_and_let_go();
    }

    pub(super) fn corruption_gone(&mut self, file: &str) {
        if let Some(what) = self.storage.scrub.damaged.remove(file) {
            self.storage.scrub.told.healed += 1;
            self.schedule.status_due = true;
            let line = format!("damaged file removed ({what}): a checked snapshot replaces it");
            self.diary.note(DiaryKind::Repaired, line);
        }
    }
}
