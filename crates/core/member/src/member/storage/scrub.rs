//! Results of scrubbing: the corruption found on this member's disk, and its repair. It may not know files but by name.
//!
//! The state in memory is whole, whatever the disk forgot: entries and rows were checked when they came. So a fresh
//! snapshot, read again before it counts, takes the place of what was lost: the log is let go up to it, and the damaged
//! segment with it. A damaged snapshot is no base for anything, and is written anew.

use std::collections::BTreeMap;

use raft::Index;

use crate::member::common::environment::Environment;
use crate::member::common::event::Corruption;
use crate::{DiaryKind, Now, ScrubStatus};

/// What was read and what was found since the start.
#[derive(Clone, Debug, Default)]
pub(in crate::member) struct ScrubState {
    told: ScrubStatus,
    /// Segments that are damaged and still part of the log, by file.
    damaged: BTreeMap<String, String>,
    /// The newest entry that a read could not give, and why.
    unreadable: Option<(Index, String)>,
}

impl ScrubState {
    /// For people. The log begins behind `base`.
    pub(in crate::member) fn status(&self, base: Index) -> ScrubStatus {
        let unreadable = self.unreadable.iter().filter(|(index, _)| *index > base).map(|(_, what)| what);
        ScrubStatus { damaged: self.damaged.values().chain(unreadable).cloned().collect(), ..self.told.clone() }
    }

    /// A round of the scrub is over.
    pub(in crate::member) fn scrubbed(&mut self, environment: &mut Environment, now: Now, files: u64, bytes: u64) {
        let told = &mut self.told;
        told.rounds += 1;
        told.bytes += bytes;
        told.files = files;
        told.last_unix_milliseconds = now.unix_milliseconds;
        environment.status_due = true;
    }

    pub(super) fn corruption_found(&mut self, environment: &mut Environment, corruption: &Corruption) {
        environment.status_due = true;
        match corruption {
            Corruption::Segment { file, what } => {
                if self.damaged.insert(file.clone(), what.clone()).is_none() {
                    self.told.found += 1;
                    let follows = "a fresh snapshot replaces this part of the log";
                    environment.diary.note(DiaryKind::Damage, format!("damaged file: {what}; {follows}"));
                }
            }
            Corruption::Snapshot { what, .. } => {
                self.told.found += 1;
                let follows = "a fresh snapshot replaces it";
                environment.diary.note(DiaryKind::Damage, format!("damaged file: {what}; {follows}"));
            }
        }
    }

    /// The file is purged before a round can find it, so it counts here.
    pub(super) fn read_met_damage(&mut self, environment: &mut Environment, index: Index, what: String) {
        environment.status_due = true;
        self.told.found += 1;
        environment.diary.note(DiaryKind::Damage, format!("{what}; a fresh snapshot replaces this part of the log"));
        let unreadable = &mut self.unreadable;
        *unreadable = unreadable.take().max(Some((index, what)));
    }

    pub(in crate::member) fn corruption_gone(&mut self, environment: &mut Environment, file: &str) {
        if let Some(what) = self.damaged.remove(file) {
            self.told.healed += 1;
            environment.status_due = true;
            let line = format!("damaged file removed ({what}): a checked snapshot replaces it");
            environment.diary.note(DiaryKind::Repaired, line);
        }
    }
}
