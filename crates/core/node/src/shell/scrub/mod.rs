//! Scrubbing: reads the segments and snapshots again, slowly, and reports corruption to the member. It has a thread of low priority.
//! `scrub_round` decides which files are read and what a result means. This file has the folders, the rate limit and the pauses.

pub(super) mod round;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use log::Folder;
use tracing::warn;

use self::round::{DamagedSegments, ScrubRound, ScrubStep};
use crate::Limits;
use crate::handle::Shared;
use crate::shell::data_folder::{LOG_FOLDER, SNAPSHOT_FOLDER};
use crate::shell::log::layout::LogIndex;
use crate::shell::snapshots::store::Store;
use crate::shell::system::rate_limit::RateLimiter;
use crate::shell::system::threads::lower_priority;

/// How often a damaged segment is looked for, to see whether it is gone.
const LOOK_AGAIN: Duration = Duration::from_secs(1);

/// What the scrub's thread works with.
pub(super) struct Scrubber {
    log: PathBuf,
    snapshots: PathBuf,
    index: LogIndex,
    store: Store,
    shared: Arc<Shared>,
    /// Ends the thread when its other end is dropped.
    stopped: Receiver<()>,
}

/// The member stops.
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
        // The first round begins after a while, not beside a restart.
        while self.rest(scrub_interval).is_ok() && self.round().is_ok() {}
    }

    fn rest(&self, time: Duration) -> Result<(), Stopped> {
        match self.stopped.recv_timeout(time) {
            Err(RecvTimeoutError::Timeout) => Ok(()),
            Ok(()) | Err(RecvTimeoutError::Disconnected) => Err(Stopped),
        }
    }

    /// Reads everything once, and does not end before what was damaged is gone.
    fn round(&self) -> Result<(), Stopped> {
        let (Some(log), Some(snapshots)) = (look(&self.log), look(&self.snapshots)) else { return Ok(()) };
        let mut pace = RateLimiter::new(self.shared.limits.scrub_bytes_per_second);
        let began = Instant::now();
        let mut round = ScrubRound::begin(log, self.index.clone(), snapshots);
        let damaged = loop {
            match round.step() {
                ScrubStep::Read(bytes) => self.rest(pace.worked(bytes, began.elapsed()))?,
                ScrubStep::Snapshot { file, problem } => self.store.set_aside(file, problem),
                ScrubStep::Over(told, damaged) => {
                    self.shared.inbox.post(told);
                    break damaged;
                }
            }
        };
        self.see_gone(damaged)
    }

    /// Tells the member of damaged segments until they are gone.
    fn see_gone(&self, mut damaged: DamagedSegments) -> Result<(), Stopped> {
        while !damaged.is_empty() {
            damaged.due_events().into_iter().for_each(|event| self.shared.inbox.post(event));
            self.rest(LOOK_AGAIN)?;
            let Some(mut folder) = look(&self.log) else { continue };
            match damaged.look(&mut folder) {
                Ok(gone) => gone.into_iter().for_each(|event| self.shared.inbox.post(event)),
                Err(problem) => warn!("cannot read the log folder: {problem}"),
            }
        }
        Ok(())
    }
}

fn look(folder: &Path) -> Option<Folder> {
    Folder::inspect(folder).inspect_err(|problem| warn!("file check failed: {problem}")).ok()
}
