//! Reports of missing and damaged snapshots, and the verification of a snapshot after a failed transfer.
//!
//! The peer may have refused the file because it is damaged. Without this check, the leader would resend it until the
//! periodic check of all files finds the damage.

use std::io;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use tracing::warn;

use super::{PAUSE_MAX, Store};
use crate::shell::snapshots::folder::Snapshots;
use member::{Corruption, Event};

/// Minimum time between two checks of an intact file. Transfers also fail just because the peer is unreachable.
const RECHECK_INTERVAL: Duration = Duration::from_secs(600);

/// The name of the last snapshot that passed this check, and the time.
pub(in crate::shell) type LastRecheck = Arc<Mutex<Option<(String, Instant)>>>;

impl Store {
    /// Verifies the newest snapshot. A damaged or unreadable one is set aside and reported. This call blocks on the
    /// disk.
    pub(in crate::shell) fn recheck_newest(&self) {
        if let Err(problem) = self.read_newest_again() {
            warn!("cannot check the snapshot that failed to transfer: {problem}");
        }
    }

    fn read_newest_again(&self) -> io::Result<()> {
        let mut last_recheck = self.last_recheck.lock().expect("no holder of the name panics");
        let Some(name) = self.with_snapshots(Snapshots::names)?.pop() else { return Ok(()) };
        if last_recheck.as_ref().is_some_and(|(known, since)| *known == name && since.elapsed() < RECHECK_INTERVAL) {
            return Ok(());
        }
        *last_recheck = None;
        match self.read_again(&name).or_else(|_| self.read_again(&name)) {
            Ok(()) => *last_recheck = Some((name, Instant::now())),
            // The error is ignored if a newer snapshot has replaced the file meanwhile.
            Err(problem) if self.with_snapshots(Snapshots::names)?.contains(&name) => {
                self.set_aside(name, problem);
            }
            Err(_) => {}
        }
        Ok(())
    }

    /// Verifies a file. After each block it pauses for as long as the block took, to leave the disk to the log.
    fn read_again(&self, name: &str) -> io::Result<()> {
        let (file, mut checking) = self.with_snapshots(|snapshots| snapshots.begin_checking(name))?;
        loop {
            let began = Instant::now();
            if !self.with_snapshots(|snapshots| snapshots.check_step(&file, &mut checking))? {
                return Ok(());
            }
            std::thread::sleep(began.elapsed().min(PAUSE_MAX));
        }
    }

    /// Reports the snapshots that another program has removed, and returns whether there are any. This call blocks on the disk.
    pub(in crate::shell) fn report_missing(&self) -> bool {
        // The scrub reports an unreadable folder.
        let missing = self.with_snapshots(Snapshots::take_missing).unwrap_or_default();
        let has_missing = !missing.is_empty();
        for file in missing {
            let what = format!("{file} is missing");
            self.shared.inbox.post(Event::CorruptionFound(Corruption::Snapshot { file, what }));
        }
        has_missing
    }

    /// See [`Snapshots::recreate_if_removed`]. This call blocks on the disk.
    pub(in crate::shell) fn recreate_folder(&self) {
        if let Err(problem) = self.with_snapshots(Snapshots::recreate_if_removed) {
            warn!("cannot create the removed folder of snapshots again: {problem}");
        }
    }

    /// Sets an unusable snapshot aside, and reports it to the member.
    pub(in crate::shell) fn set_aside(&self, file: String, problem: io::Error) {
        let what = format!("{file}: {problem}");
        match self.with_snapshots(|snapshots| snapshots.set_aside(&file, problem)) {
            Ok(()) => self.shared.inbox.post(Event::CorruptionFound(Corruption::Snapshot { file, what })),
            Err(problem) => warn!("cannot rename the damaged snapshot {file}: {problem}"),
        }
    }
}
