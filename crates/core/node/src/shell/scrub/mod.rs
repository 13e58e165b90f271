//! The scrub: rereads segments and snapshots slowly, and reports corruption to the member.
//!
//! [`round`] chooses the files and judges the results. This file runs it on a thread of low priority, with a rate
//! limit. Between the rounds, it checks that no file is missing.

pub(super) mod round;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use log::Folder;
use member::{Corruption, Event};
use tracing::warn;

use self::round::{DamagedSegments, ScrubRound, ScrubStep};
use crate::Limits;
use crate::handle::Shared;
use crate::shell::data_folder::{LOG_FOLDER, SNAPSHOT_FOLDER};
use crate::shell::log::layout::LogIndex;
use crate::shell::snapshots::store::Store;
use crate::shell::system::rate_limit::RateLimiter;
use crate::shell::system::threads::lower_priority;

/// The interval of the checks whether a damaged segment is purged.
const CHECK_EVERY: Duration = Duration::from_secs(1);

/// The interval of the checks for missing files. They read no file, and a restart would lose the missing data.
const LIST_EVERY: Duration = Duration::from_secs(5);

/// The state of the scrub's thread.
pub(super) struct Scrubber {
    log: PathBuf,
    snapshots: PathBuf,
    index: LogIndex,
    store: Store,
    shared: Arc<Shared>,
    /// Ends the thread when its other end is dropped.
    stopped: Receiver<()>,
}

/// A wait was interrupted because the member stops.
struct Stopped;

impl Scrubber {
    pub(super) fn new(data: &Path, index: LogIndex, store: Store, shared: Arc<Shared>, stopped: Receiver<()>) -> Self {
        Scrubber { log: data.join(LOG_FOLDER), snapshots: data.join(SNAPSHOT_FOLDER), index, store, shared, stopped }
    }

    /// Works until the member stops.
    pub(super) fn run(self) {
        let Limits { scrub_interval, .. } = self.shared.limits;
        if scrub_interval.is_zero() {
            return;
        }
        lower_priority();
        // Wait before the first round too, so that it does not slow down a restart.
        while self.watch_files(scrub_interval).is_ok() && self.round().is_ok() {}
    }

    /// Reports missing files for this time.
    fn watch_files(&self, time: Duration) -> Result<(), Stopped> {
        let began = Instant::now();
        while let Some(left) = time.checked_sub(began.elapsed()) {
            self.rest(left.min(LIST_EVERY))?;
            self.store.report_missing();

            let Ok(mut log) = Folder::inspect(&self.log) else {
                self.report_missing_folder();
                continue;
            };
            // The next round reports an unreadable folder.
            if let Ok(missing) = DamagedSegments::missing(&mut log, &self.index) {
                self.wait_until_purged(missing)?;
            }
        }
        Ok(())
    }

    /// The member then saves its state in a snapshot. It stops when its log needs the next file.
    fn report_missing_folder(&self) {
        if self.log.try_exists().is_ok_and(|exists| !exists) {
            let what = format!("the folder {} is missing", self.log.display());
            self.shared.inbox.post(Event::CorruptionFound(Corruption::Segment { file: LOG_FOLDER.to_owned(), what }));
        }
    }

    fn rest(&self, time: Duration) -> Result<(), Stopped> {
        match self.stopped.recv_timeout(time) {
            Err(RecvTimeoutError::Timeout) => Ok(()),
            Ok(()) | Err(RecvTimeoutError::Disconnected) => Err(Stopped),
        }
    }

    /// Reads all files once, and then waits until the damaged segments are purged.
    fn round(&self) -> Result<(), Stopped> {
        let (Some(log), Some(snapshots)) = (open_read_only(&self.log), open_read_only(&self.snapshots)) else {
            return Ok(());
        };
        let mut pace = RateLimiter::new(self.shared.limits.scrub_bytes_per_second);
        let began = Instant::now();
        let mut round = ScrubRound::begin(log, self.index.clone(), snapshots);
        let damaged = loop {
            match round.step() {
                ScrubStep::Read(bytes) => self.rest(pace.worked(bytes, began.elapsed()))?,
                ScrubStep::Snapshot { file, problem } => self.store.set_aside(file, problem),
                ScrubStep::Over(report, damaged) => {
                    self.shared.inbox.post(report);
                    break damaged;
                }
            }
        };
        self.wait_until_purged(damaged)
    }

    /// Reports damaged segments to the member until they are purged.
    fn wait_until_purged(&self, mut damaged: DamagedSegments) -> Result<(), Stopped> {
        while !damaged.is_empty() {
            damaged.due_events().into_iter().for_each(|event| self.shared.inbox.post(event));
            self.rest(CHECK_EVERY)?;
            let Some(mut folder) = open_read_only(&self.log) else { continue };
            match damaged.remove_purged(&mut folder, &self.index) {
                Ok(gone) => gone.into_iter().for_each(|event| self.shared.inbox.post(event)),
                Err(problem) => warn!("cannot read the log folder: {problem}"),
            }
        }
        Ok(())
    }
}

fn open_read_only(folder: &Path) -> Option<Folder> {
    Folder::inspect(folder).inspect_err(|problem| warn!("file check failed: {problem}")).ok()
}
