//! The status of the continuous backup, which a task outside the member writes.

use crate::member::common::environment::Environment;
use crate::member::common::event::Archived;
use crate::{BackupStatus, DiaryKind, Now};

/// The progress of the continuous backup.
pub(in crate::member) struct Backup {
    /// `None` if this member keeps no continuous backup.
    status: Option<BackupStatus>,
}

/// The result of looking for an earlier ensemble's backup in the store.
pub(in crate::member) struct BackupCheck {
    /// The reason why no new ensemble may be bootstrapped. `None` if the store holds no backup.
    pub(in crate::member) obstacle: Option<String>,
}

impl Backup {
    pub(in crate::member) fn new(is_enabled: bool) -> Backup {
        Backup { status: is_enabled.then(BackupStatus::default) }
    }

    pub(in crate::member) fn status(&self) -> Option<&BackupStatus> {
        self.status.as_ref()
    }

    /// Records a report of the backup task. Returns the result of a check, which the bootstrap needs.
    #[must_use]
    pub(in crate::member) fn archived(
        &mut self,
        environment: &mut Environment,
        now: Now,
        archived: Archived,
    ) -> Option<BackupCheck> {
        let status = self.status.as_mut()?;
        environment.status_due = true;

        let line = match archived {
            Archived::Checked { obstacle } => return Some(BackupCheck { obstacle }),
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
                // The diary gets only the first of consecutive failures.
                status.failing.replace(why).is_none().then_some(line)
            }
        };

        if let Some(line) = line {
            environment.diary.note(DiaryKind::Snapshot, line);
        }
        None
    }
}
