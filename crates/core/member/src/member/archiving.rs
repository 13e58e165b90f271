//! Status of the continuous backup, for people only. It may not know where it is kept.

use super::Member;
use crate::{DiaryKind, Now};

/// What became of the continuous backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Archived {
    /// The whole state was put there.
    State {
        /// It is the state behind this entry.
        index: u64,
        /// Its revision.
        revision: u64,
        /// From the states before it on, everything is there up to this entry: it may be ahead of entries that are still to come.
        reached: u64,
        /// Bytes that were put there.
        bytes: u64,
    },
    /// Everything up to an entry was put there.
    Entries {
        /// Up to this one.
        last: u64,
        /// Bytes that were put there.
        bytes: u64,
    },
    /// Something could not be put there, and will be tried again.
    Failed {
        /// Why.
        why: String,
    },
    /// The store was asked for the backup of an earlier ensemble: see [`Limits::bootstrap_checks_backup`](crate::Limits).
    Checked {
        /// Why no new ensemble may be bootstrapped. `None`: the store holds no backup.
        obstacle: Option<String>,
    },
}

impl Member {
    pub(super) fn archived(&mut self, now: Now, archived: Archived) {
        let Some(status) = &mut self.reports.backup else { return };
        self.schedule.status_due = true;
        let line = match archived {
            Archived::Checked { obstacle } => return self.backup_checked(obstacle),
            Archived::State { index, revision, reached, bytes } => {
                status.reached = reached;
                status.bytes += bytes;
                status.unix_milliseconds = now.unix_milliseconds;
                status.failing = None;
                status.snapshots += 1;
                Some(format!("full copy at entry {index}, revision {revision}, written to the backup"))
            }
            Archived::Entries { last, bytes } => {
                status.reached = last;
                status.bytes += bytes;
                status.unix_milliseconds = now.unix_milliseconds;
                status.failing = None;
                None
            }
            Archived::Failed { why } => {
                status.failures += 1;
                let line = format!("backup failed: {why}");
                // Once, and not at every attempt.
                status.failing.replace(why).is_none().then_some(line)
            }
        };
        if let Some(line) = line {
            self.diary.note(DiaryKind::Snapshot, line);
        }
    }
}
