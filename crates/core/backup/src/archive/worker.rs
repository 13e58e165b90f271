//! Keeps an archive up to date: takes the entries that were committed here, and has them put there every few seconds. It has a
//! thread of its own, and nobody waits for it: entries wait in the log, and a state takes the place of purged ones. Where
//! they cannot be put it tries again: with entries every few seconds, with states after pauses that grow.

use std::io;
use std::sync::mpsc::RecvTimeoutError;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use raft::NodeId;
use tracing::{info, warn};

use super::writer::ArchiveWriter;
use super::{FolderStore, ObjectStore};
use crate::BackupOptions;
use member::Archived;
use node::{AppliedEntries, Handle, View, lower_priority};

/// The longest that states rest after one that failed.
const REST_MAX: Duration = Duration::from_secs(600);

/// Opens the place of an archive. That may take long, or for ever.
pub(crate) type Open = Box<dyn FnMut() -> io::Result<Box<dyn ObjectStore>> + Send>;

/// What the thread works with.
pub(crate) struct ArchiveWorker {
    writer: ArchiveWriter,
    open: Open,
    /// Opened anew after every failure: what lies there may be another file system by then.
    store: Option<Box<dyn ObjectStore>>,
    flush_interval: Duration,
    /// No state is begun before this moment: one that fails may have filled the disk before it did.
    states_from: Instant,
    /// How long they rested after the last failure.
    rest: Duration,
    /// What stands against it since the last time that all was well.
    problem: Option<String>,
    waiting: AppliedEntries,
    member: Handle,
}

impl ArchiveWorker {
    /// Keeps the continuous backup of this member on a thread of its own, which ends after the member has stopped. The folder is
    /// opened there: it may lie on a machine that is down, and nobody else waits for that.
    ///
    /// # Errors
    /// The thread cannot be started.
    pub(crate) fn start(
        own: NodeId,
        options: BackupOptions,
        entries: AppliedEntries,
        member: Handle,
    ) -> io::Result<JoinHandle<()>> {
        let folder = options.folder.clone();
        let open = move || Ok(Box::new(FolderStore::open(&folder)?) as Box<dyn ObjectStore>);
        let worker = ArchiveWorker::new(own, options, Box::new(open), entries, member);
        std::thread::Builder::new().name("backup".into()).spawn(move || worker.run())
    }

    pub(crate) fn new(
        own: NodeId,
        options: BackupOptions,
        open: Open,
        waiting: AppliedEntries,
        member: Handle,
    ) -> ArchiveWorker {
        ArchiveWorker {
            flush_interval: options.flush_interval,
            writer: ArchiveWriter::new(own, options),
            open,
            store: None,
            states_from: Instant::now(),
            rest: Duration::ZERO,
            problem: None,
            waiting,
            member,
        }
    }

    /// Works until the member stops, and puts the rest there then.
    pub(crate) fn run(mut self) {
        lower_priority();
        let mut due = Instant::now() + self.flush_interval;
        loop {
            // While the archive fails, further entries wait in the log.
            if self.problem.is_some() && self.writer.is_full() {
                let ends = self.waiting.stops_within(due.saturating_duration_since(Instant::now()));
                self.bring_up_to_date();
                due = Instant::now() + self.flush_interval;
                if ends && self.writer.is_full() {
                    return;
                }
                continue;
            }
            self.waiting.skip_to(self.writer.taken());
            let taken = self.waiting.next(due.saturating_duration_since(Instant::now()));
            let ends = matches!(taken, Err(RecvTimeoutError::Disconnected));
            if let Ok(applied) = taken {
                self.writer.take(applied);
            }
            // Nothing is pressing where the last attempt failed: entries wait, and states rest.
            let presses = self.problem.is_none() && self.writer.is_pressing();
            if ends || presses || Instant::now() >= due {
                self.bring_up_to_date();
                due = Instant::now() + self.flush_interval;
            }
            if ends {
                return;
            }
        }
    }

    /// Puts there what is to be there, and tells what became of it.
    fn bring_up_to_date(&mut self) {
        // Published before the entries came here, so it is at least as new as they are.
        let view = self.member.view();
        let result = self.put_there(&view);
        self.writer.news().into_iter().for_each(|archived| self.tell(archived));
        match result {
            Err(failure) => {
                self.store = None;
                let why = failure.to_string();
                if self.problem.as_ref() != Some(&why) {
                    warn!("backup failing: {why}");
                }
                self.problem = Some(why.clone());
                self.tell(Archived::Failed { why });
            }
            Ok(()) if self.problem.is_some() && !self.writer.lacks_state(&view) => {
                info!("backup working again");
                self.problem = None;
            }
            Ok(()) => {}
        }
    }

    fn put_there(&mut self, view: &View) -> io::Result<()> {
        let store = match &mut self.store {
            Some(store) => store,
            closed => closed.insert((self.open)()?),
        };
        self.writer.put_entries(&mut **store, view)?;
        if !self.writer.lacks_state(view) || Instant::now() < self.states_from {
            return Ok(());
        }
        let result = self.writer.put_state(&mut **store, view);
        self.rest = if result.is_ok() { Duration::ZERO } else { longer(self.rest, self.flush_interval) };
        self.states_from = Instant::now() + self.rest;
        result
    }

    fn tell(&self, archived: Archived) {
        self.member.archived(archived);
    }
}

/// How long states rest after another failure: at first until the next entries are due.
fn longer(rest: Duration, flush_interval: Duration) -> Duration {
    (rest * 2).clamp(flush_interval, flush_interval.max(REST_MAX))
}
