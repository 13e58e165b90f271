//! The threads of the continuous backup. They receive the member's applied entries, and upload them every few seconds.
//!
//! The member never waits for them: pending entries stay in its log, and a full copy (a snapshot) replaces purged ones.
//! Failed uploads of entries are retried at each flush, and full copies with exponential backoff.
//!
//! The main thread never calls the store, so it can end while the store hangs. A second thread uploads the entries. A
//! third uploads a full copy, so that a slow copy causes no gap.
//!
//! A share may be mounted or unmounted at any time. So each flush looks for the latest uploads by the folder's path. If
//! they are missing, it opens the folder again, and starts over.

use std::io;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread::JoinHandle;
use std::time::{Duration, Instant, SystemTime};

use raft::NodeId;
use tracing::{info, warn};

use super::outline::Outline;
use super::writer::{ArchiveWriter, FullCopy, Position};
use super::{Object, ObjectError, ObjectStore, RestorePoint, UNPOISONED, expiry, guard};
use crate::BackupOptions;
use member::Archived;
use node::{AppliedEntries, Handle, lower_priority};

/// The longest backoff after a failed full copy.
const BACKOFF_MAX: Duration = Duration::from_secs(600);
/// How long a stopping member waits for an upload.
const STOP_TIMEOUT: Duration = Duration::from_secs(2);
/// How often the worker polls while it waits for an upload.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// If applied entries do not arrive within this time, the member must have received them in a snapshot.
const OVERDUE: Duration = Duration::from_secs(5);
/// How often the store is listed, to detect objects that another program has deleted.
const VERIFY_EVERY: Duration = Duration::from_secs(3600);

/// The state of the backup's main thread.
pub(crate) struct ArchiveWorker {
    uploader: Arc<Mutex<Uploader>>,
    options: BackupOptions,
    member: Handle,
    /// The member's applied entries that the writer has not received yet.
    waiting: AppliedEntries,
    /// Dropping this sender stops the [`guard`] thread, which looks for an existing backup before a bootstrap.
    _checking: Sender<()>,
}

/// The state that the threads share. The lock is held while entries are uploaded.
struct Uploader {
    writer: ArchiveWriter,
    options: BackupOptions,
    /// Reopened after every failure, because another file system may be mounted at the path by then.
    store: Option<Box<dyn ObjectStore>>,
    /// No full copy starts before this time. Each failing attempt may fill the disk for a while.
    next_copy_at: Instant,
    /// The current backoff of full copies; zero after a success.
    backoff: Duration,
    /// The time of the first failed full copy since the last success.
    copies_fail_since: Option<Instant>,
    /// The last put of entries failed.
    is_failing: bool,
    /// The last logged failure, until the backup works again.
    problem: Option<String>,
    /// A thread is deleting expired objects.
    is_deleting: bool,
    /// The time of the last check for objects that another program has deleted.
    verified: Instant,
    /// The last received index and the start of the wait, while the member has applied entries that have not arrived.
    stalled_at: Option<(u64, Instant)>,
    member: Handle,
}

fn spawn(name: &str, body: impl FnOnce() + Send + 'static) -> io::Result<JoinHandle<()>> {
    std::thread::Builder::new().name(name.into()).spawn(body)
}

fn lock(uploader: &Mutex<Uploader>) -> MutexGuard<'_, Uploader> {
    uploader.lock().expect(UNPOISONED)
}

impl ArchiveWorker {
    /// Runs the continuous backup of this member on a thread of its own, which ends after the member has stopped.
    ///
    /// # Errors
    /// The thread cannot be started.
    pub(crate) fn start(
        own: NodeId,
        options: BackupOptions,
        waiting: AppliedEntries,
        member: Handle,
    ) -> io::Result<JoinHandle<()>> {
        let (checking, stopped) = channel();
        if let Some(place) = options.checked_before_bootstrap.clone() {
            let member = member.clone();
            spawn("backup-check", move || guard::run(&place, &member, &stopped))?;
        }

        let uploader = Uploader {
            writer: ArchiveWriter::new(own, options.clone()),
            options: options.clone(),
            store: None,
            next_copy_at: Instant::now(),
            backoff: Duration::ZERO,
            copies_fail_since: None,
            is_failing: false,
            problem: None,
            is_deleting: false,
            verified: Instant::now(),
            stalled_at: None,
            member: member.clone(),
        };

        let worker =
            ArchiveWorker { uploader: Arc::new(Mutex::new(uploader)), options, member, waiting, _checking: checking };
        spawn("backup", move || worker.run())
    }

    /// Runs until the member stops, then flushes the remaining entries.
    fn run(mut self) {
        // The threads that this one spawns inherit the priority.
        lower_priority();
        let mut due = Instant::now() + self.options.flush_interval;
        loop {
            let ends = self.take(due.saturating_duration_since(Instant::now()));
            if ends || lock(&self.uploader).should_flush_early() || Instant::now() >= due {
                if !self.flush() {
                    return;
                }
                due = Instant::now() + self.options.flush_interval;
            }
            if ends {
                break;
            }
        }
        // Wait briefly for a running full copy, if the newest entries cannot be restored without it.
        let began = Instant::now();
        while lock(&self.uploader).writer.awaits_copy() && began.elapsed() < STOP_TIMEOUT {
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Waits up to `timeout` for the next entry. Returns true if the member has stopped, and the writer can receive no
    /// further entry.
    fn take(&mut self, timeout: Duration) -> bool {
        let uploader = lock(&self.uploader);
        let is_blocked = uploader.is_failing && uploader.writer.is_full();
        let taken = uploader.writer.taken();
        drop(uploader);
        if is_blocked {
            // Further entries wait in the log.
            return self.waiting.stops_within(timeout);
        }
        self.waiting.skip_to(taken);
        let applied = match self.waiting.next(timeout) {
            Ok(applied) => applied,
            Err(error) => return error == RecvTimeoutError::Disconnected,
        };
        let mut uploader = lock(&self.uploader);
        uploader.writer.take(applied);
        if uploader.options.progress.lags_since().is_none() {
            uploader.observe();
        }
        false
    }

    /// Uploads the pending entries on another thread, and waits. Returns false if the member has stopped and the upload
    /// hangs.
    fn flush(&self) -> bool {
        let timeout = if lock(&self.uploader).is_failing { POLL_INTERVAL } else { STOP_TIMEOUT };
        let saved = lock(&self.uploader).writer.saved();
        let uploader = Arc::clone(&self.uploader);
        let (working, done) = channel::<()>();
        let thread = spawn("backup-put", move || {
            bring_up_to_date(&uploader);
            drop(working);
        });
        if let Err(error) = thread {
            let mut uploader = lock(&self.uploader);
            uploader.is_failing = true;
            uploader.fail(&error);
        }

        let began = Instant::now();
        let mut stall = None;
        while done.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
            if began.elapsed() >= self.options.stall_timeout {
                stall.get_or_insert_with(|| self.report_stall());
                observe(&self.member, &self.options, saved);
            }
            if self.waiting.stops_within(Duration::ZERO) {
                let is_done = done.recv_timeout(timeout) != Err(RecvTimeoutError::Timeout);
                if !is_done {
                    warn!("the store of the backup does not answer: the member stops without its newest changes there");
                }
                return is_done;
            }
        }

        if stall.is_some() {
            // The next flush that succeeds ends the failure.
            let mut uploader = lock(&self.uploader);
            uploader.is_failing = true;
            uploader.problem = stall;
        }
        true
    }

    /// Reports a flush that hangs, and returns the reason. The flush holds the lock, so it cannot do that itself.
    fn report_stall(&self) -> String {
        let why = format!("{} does not answer within {:?}", self.options.place, self.options.stall_timeout);
        warn!("backup failing: {why}");
        self.member.archived(Archived::Failed { why: why.clone() });
        why
    }
}

/// Uploads the pending entries, and starts a full copy if one is due.
fn bring_up_to_date(shared: &Arc<Mutex<Uploader>>) {
    let mut uploader = lock(shared);
    // The member publishes its view before it sends the entries here, so the view includes all pending entries.
    let view = uploader.member.view();
    if view.is_dropped() {
        // The entries wait in the log, as they do while the store fails.
        uploader.is_failing = true;
        return;
    }
    let published = Position::of(&view);
    drop(view);

    uploader.detect_skipped_entries(published);
    uploader.observe();
    let result = uploader.put_entries(published);
    let was_failing = uploader.is_failing;
    uploader.is_failing = result.is_err();
    uploader.report();
    if let Err(failure) = result {
        uploader.store = None;
        return uploader.fail(&failure);
    }

    if !uploader.writer.is_copy_due(published) {
        if was_failing && uploader.writer.is_restorable() {
            // An idle cluster has no entries to upload. This empty report clears the failure from its status.
            uploader.member.archived(Archived::Entries { last: uploader.writer.saved(), bytes: 0 });
        }
        if !uploader.writer.is_copying() {
            uploader.recover();
        }
    } else if Instant::now() >= uploader.next_copy_at {
        start_copy(shared, &mut uploader);
    }
}

/// Starts the thread that uploads a full copy. A member that has dropped its state tries again at a later flush.
fn start_copy(shared: &Arc<Mutex<Uploader>>, uploader: &mut Uploader) {
    let view = uploader.member.view();
    if view.is_dropped() {
        return;
    }

    let copy = uploader.writer.begin_copy(&view);
    let object = copy.object;
    let shared = Arc::clone(shared);
    let options = uploader.options.clone();
    let copy = copy.piped(&uploader.member, &view);
    if let Err(error) = copy.and_then(|copy| spawn("backup-copy", move || put_copy(&shared, &options, copy))) {
        uploader.finish_copy(object, &Err(error));
    }
}

/// Uploads a full copy, then deletes expired objects. It deletes after a failed upload too, which may free space.
fn put_copy(shared: &Mutex<Uploader>, options: &BackupOptions, copy: FullCopy) {
    let object = copy.object;
    let now_milliseconds = copy.time_milliseconds;
    let mut store = match options.place.write() {
        Ok(store) => store,
        Err(error) => return lock(shared).finish_copy(object, &Err(error)),
    };
    let result = copy.put(&mut *store);
    lock(shared).finish_copy(object, &result);

    if std::mem::replace(&mut lock(shared).is_deleting, true) {
        return;
    }

    let failing_for = lock(shared).copies_fail_since.map_or(Duration::ZERO, |since| since.elapsed());
    let deleted = Outline::read(&mut *store).and_then(|Outline { objects, keys, .. }| {
        let noted = if result.is_ok() { expiry::note_keys(&mut *store, &keys, options) } else { Ok(()) };
        let now =
            expiry::trusted_time(&objects, object.ensemble(), now_milliseconds, options.snapshot_interval, failing_for);
        let is_expired = expiry::expiry(&objects, object.ensemble(), now, options.keep);
        is_expired.map_or(Ok(()), |is_expired| expiry::remove_expired(&mut *store, is_expired)).and(noted)
    });
    if let Err(why) = deleted {
        // This does not count as a backup failure, because a bucket with object lock refuses deletes.
        warn!("cannot delete expired objects of the backup, retrying after the next full copy: {why}");
    }
    lock(shared).is_deleting = false;
}

impl Uploader {
    /// Whether to flush early: the pending entries fill an object, or the archive needs a full copy to continue. Always
    /// false after a failed flush.
    fn should_flush_early(&self) -> bool {
        let needs_copy = self.writer.needs_copy_to_continue() && Instant::now() >= self.next_copy_at;
        !self.is_failing && (self.writer.is_full() || needs_copy)
    }

    fn put_entries(&mut self, published: Position) -> io::Result<()> {
        let is_displaced = self.writer.is_displaced()?;
        if is_displaced {
            self.store = None;
        }
        let store = match &mut self.store {
            Some(store) => store,
            closed => closed.insert(self.options.place.write()?),
        };
        // A folder that cannot be opened changes nothing, so a share that returns continues without a gap.
        if is_displaced {
            warn!("{} lacks the latest files of the backup, starting over. Check its mount", self.options.place);
            self.writer.start_over();
        }

        self.writer.put_entries(&mut **store, published)?;
        if self.verified.elapsed() >= VERIFY_EVERY && !self.is_deleting {
            self.verified = Instant::now();
            self.writer.verify(&mut **store)?;
        }
        Ok(())
    }

    /// Requests a full copy if applied entries have not arrived for [`OVERDUE`].
    fn detect_skipped_entries(&mut self, published: Position) {
        let taken = self.writer.taken();
        if published.index <= taken.max(self.writer.saved()) || self.writer.is_full() {
            self.stalled_at = None;
        } else if let Some((_, since)) = self.stalled_at.filter(|(last, _)| *last == taken) {
            if since.elapsed() >= OVERDUE {
                self.writer.expect_no_entries();
            }
        } else {
            self.stalled_at = Some((taken, Instant::now()));
        }
    }

    fn finish_copy(&mut self, object: Object, result: &io::Result<u64>) {
        self.writer.finish_copy(object, result);
        self.backoff =
            if result.is_ok() { Duration::ZERO } else { next_backoff(self.backoff, self.options.flush_interval) };
        self.next_copy_at = Instant::now() + self.backoff;
        self.copies_fail_since = result.is_err().then(|| self.copies_fail_since.unwrap_or_else(Instant::now));
        self.report();
        if let Err(failure) = result {
            self.fail(failure);
        }
    }

    /// Updates the lag, then reports the finished uploads to the member.
    fn report(&mut self) {
        self.observe();
        self.writer.take_reports().into_iter().for_each(|archived| self.member.archived(archived));
    }

    fn observe(&self) {
        observe(&self.member, &self.options, self.writer.saved());
    }

    fn fail(&mut self, failure: &io::Error) {
        let why = failure.to_string();
        // Compare without the object's name, which changes between attempts, so that one cause is logged once.
        let reason = match failure.get_ref().and_then(|inner| inner.downcast_ref::<ObjectError>()) {
            Some(ObjectError { name, cause }) if Object::parse(name).is_some() => cause.as_str(),
            _ => why.as_str(),
        };
        if self.problem.as_deref() != Some(reason) {
            warn!("backup failing: {why}");
        }
        self.problem = Some(reason.to_owned());
        self.member.archived(Archived::Failed { why });
    }

    /// Logs the end of a failure, if there was one.
    fn recover(&mut self) {
        if self.problem.take().is_some() {
            info!("backup working again");
        }
    }
}

/// Updates the backup's lag from the member's current state. `saved` is the newest entry that can be restored.
fn observe(member: &Handle, options: &BackupOptions, saved: u64) {
    let view = member.view();
    if view.members.ensemble_id == 0 || view.is_dropped() {
        return;
    }
    let revision = view.state.revision();
    let unix_milliseconds = view.state.time_milliseconds();
    let now = SystemTime::UNIX_EPOCH.elapsed().map_or(0, |now| u64::try_from(now.as_millis()).unwrap_or(u64::MAX));
    let applied = RestorePoint { index: view.index, revision, unix_milliseconds };
    options.progress.observe(view.members.ensemble_id, applied, saved, now);
}

/// Doubles the backoff of full copies, starting at the flush interval.
fn next_backoff(backoff: Duration, flush_interval: Duration) -> Duration {
    (backoff * 2).clamp(flush_interval, flush_interval.max(BACKOFF_MAX))
}
