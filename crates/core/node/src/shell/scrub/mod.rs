//! The scrub: rereads segments and snapshots slowly, and reports corruption to the member.
//!
//! [`round`] chooses the files and judges the results. This file runs it on a thread of low priority, with a rate
//! limit. It also checks that no file is missing: every few seconds, and before the member stops.

pub(super) mod round;

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use log::{Folder, identity, replace};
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
    /// The content of the log's identity file, which never changes while the member runs.
    identity: Option<Vec<u8>>,
    index: LogIndex,
    store: Store,
    shared: Arc<Shared>,
    /// A message announces a clean stop. The thread ends at once when the other end is dropped.
    stopped: Receiver<()>,
}

/// A wait was interrupted because the member stops.
#[derive(PartialEq)]
enum Stopped {
    /// It first replaces its missing files.
    Soon,
    Now,
}

impl Scrubber {
    pub(super) fn new(data: &Path, index: LogIndex, store: Store, shared: Arc<Shared>, stopped: Receiver<()>) -> Self {
        let log = data.join(LOG_FOLDER);
        let identity = fs::read(log.join(identity::FILE)).ok();
        Scrubber { log, snapshots: data.join(SNAPSHOT_FOLDER), identity, index, store, shared, stopped }
    }

    /// Works until the member stops.
    pub(super) fn run(self) {
        let Limits { scrub_interval, .. } = self.shared.limits;
        if scrub_interval.is_zero() {
            return;
        }
        lower_priority();
        let stopped = loop {
            // Wait before the first round too, so that it does not slow down a restart.
            if let Err(stopped) = self.watch_files(scrub_interval).and_then(|()| self.round()) {
                break stopped;
            }
        };

        // The next start would lose the data of a missing file.
        if stopped == Stopped::Soon && self.check_files() == Ok(true) {
            while self.rest(CHECK_EVERY).is_ok() && !self.shared.status.borrow().scrub.damaged.is_empty() {}
        }
    }

    /// Reports missing files for this time.
    fn watch_files(&self, time: Duration) -> Result<(), Stopped> {
        let began = Instant::now();
        while let Some(left) = time.checked_sub(began.elapsed()) {
            self.rest(left.min(LIST_EVERY))?;
            self.check_files()?;
        }
        Ok(())
    }

    /// Reports the missing files, and waits until the missing segments are purged. Returns whether a snapshot is missing.
    fn check_files(&self) -> Result<bool, Stopped> {
        let Ok(mut log) = Folder::inspect(&self.log) else {
            self.report_missing_folder();
            return Ok(self.store.report_missing());
        };

        // The log's folder shows that the disk is still mounted, so files may be created on it.
        self.store.recreate_folder();
        if let Err(problem) = self.restore_identity() {
            warn!("cannot write the missing `{}` file again: {problem}", identity::FILE);
        }

        let lacks_snapshot = self.store.report_missing();
        // The next round reports an unreadable folder.
        if let Ok(missing) = DamagedSegments::missing(&mut log, &self.index) {
            self.wait_until_purged(missing)?;
        }
        Ok(lacks_snapshot)
    }

    /// Writes the identity file again if it is missing. No snapshot replaces it, and no member starts without it.
    fn restore_identity(&self) -> io::Result<()> {
        let file = self.log.join(identity::FILE);
        let Some(content) = &self.identity else { return Ok(()) };
        let is_missing = file.try_exists().is_ok_and(|exists| !exists);
        if !is_missing {
            return Ok(());
        }

        let unfinished = self.log.join(format!("{}{}", identity::FILE, replace::SUFFIX));
        let mut written = File::create(&unfinished)?;
        written.write_all(content)?;
        written.sync_all()?;
        fs::rename(unfinished, &file)?;
        File::open(&self.log)?.sync_all()?;

        let what = format!("{} was missing, and is written again", file.display());
        self.shared.inbox.post(Event::DamageFound { what });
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
            Ok(()) => Err(Stopped::Soon),
            Err(RecvTimeoutError::Disconnected) => Err(Stopped::Now),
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
        let mut listed = began;
        let damaged = loop {
            if listed.elapsed() >= LIST_EVERY {
                self.check_files()?;
                listed = Instant::now();
            }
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
