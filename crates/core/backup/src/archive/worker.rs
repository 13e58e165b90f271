//! Keeps an archive up to date: takes the entries that were committed here, and has them put there every few seconds. Nobody
//! waits for it: entries wait in the log, and a state takes the place of purged ones. Where they cannot be put it tries again:
//! with entries every few seconds, with states after pauses that grow.
//!
//! The worker's own thread never touches the store, so it can end while the store hangs. One more thread puts the entries, and
//! another one a full copy, so that a slow copy makes no gap.

use std::io;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread::JoinHandle;
use std::time::{Duration, Instant, SystemTime};

use raft::NodeId;
use tracing::{info, warn};

use super::outline::Outline;
use super::writer::{ArchiveWriter, FullCopy};
use super::{Object, ObjectStore, RestorePoint, UNPOISONED, expiry, guard};
use crate::BackupOptions;
use member::Archived;
use node::{AppliedEntries, Handle, View, lower_priority};

/// The longest that states rest after one that failed.
const REST_MAX: Duration = Duration::from_secs(600);
/// How long a stopping member waits for a put.
const STOP_TIMEOUT: Duration = Duration::from_secs(2);
/// During a put, the worker looks this often whether the member has stopped.
const LOOK_AGAIN: Duration = Duration::from_millis(50);
/// Applied entries that have not come after this time will not come: the member got them in a snapshot.
const OVERDUE: Duration = Duration::from_secs(5);
/// The store is listed this often, to notice objects that something else has deleted.
const VERIFY_EVERY: Duration = Duration::from_secs(3600);

/// What the worker's own thread works with.
pub(crate) struct ArchiveWorker {
    keeper: Arc<Mutex<Keeper>>,
    flush_interval: Duration,
    waiting: AppliedEntries,
    /// Ends the check before a bootstrap when it is dropped.
    _checking: Sender<()>,
}

/// What its threads share. The thread that puts entries holds the lock meanwhile.
struct Keeper {
    writer: ArchiveWriter,
    options: BackupOptions,
    /// Opened anew after every failure: what lies there may be another file system by then.
    store: Option<Box<dyn ObjectStore>>,
    /// No state is begun before this moment: one that fails may have filled the disk before it did.
    states_from: Instant,
    /// How long they rested after the last failure.
    rest: Duration,
    /// The last put of entries failed.
    is_failing: bool,
    /// The last failure, until all is well again.
    problem: Option<String>,
    is_deleting: bool,
    verified: Instant,
    /// Since when no entry has followed this one, although the member has applied more.
    silent: Option<(u64, Instant)>,
    member: Handle,
}

fn spawn(name: &str, body: impl FnOnce() + Send + 'static) -> io::Result<JoinHandle<()>> {
    std::thread::Builder::new().name(name.into()).spawn(body)
}

fn lock(keeper: &Mutex<Keeper>) -> MutexGuard<'_, Keeper> {
    keeper.lock().expect(UNPOISONED)
}

impl ArchiveWorker {
    /// Keeps the continuous backup of this member on a thread of its own, which ends after the member has stopped.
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
        let flush_interval = options.flush_interval;
        let keeper = Keeper {
            writer: ArchiveWriter::new(own, options.clone()),
            options,
            store: None,
            states_from: Instant::now(),
            rest: Duration::ZERO,
            is_failing: false,
            problem: None,
            is_deleting: false,
            verified: Instant::now(),
            silent: None,
            member,
        };
        let worker =
            ArchiveWorker { keeper: Arc::new(Mutex::new(keeper)), flush_interval, waiting, _checking: checking };
        spawn("backup", move || worker.run())
    }

    /// Works until the member stops, and puts the rest there then.
    fn run(mut self) {
        // The other threads inherit it.
        lower_priority();
        let mut due = Instant::now() + self.flush_interval;
        loop {
            let ends = self.take(due.saturating_duration_since(Instant::now()));
            if ends || lock(&self.keeper).is_pressing() || Instant::now() >= due {
                if !self.flush() {
                    return;
                }
                due = Instant::now() + self.flush_interval;
            }
            if ends {
                break;
            }
        }
        // Without this copy, the newest entries cannot be restored.
        let began = Instant::now();
        while lock(&self.keeper).writer.awaits_copy() && began.elapsed() < STOP_TIMEOUT {
            std::thread::sleep(LOOK_AGAIN);
        }
    }

    /// Waits this long for the next entry. True if the member has stopped, and no entry is left to take.
    fn take(&mut self, timeout: Duration) -> bool {
        let keeper = lock(&self.keeper);
        let is_blocked = keeper.is_failing && keeper.writer.is_full();
        let taken = keeper.writer.taken();
        drop(keeper);
        if is_blocked {
            // Further entries wait in the log.
            return self.waiting.stops_within(timeout);
        }
        self.waiting.skip_to(taken);
        let applied = match self.waiting.next(timeout) {
            Ok(applied) => applied,
            Err(error) => return error == RecvTimeoutError::Disconnected,
        };
        let mut keeper = lock(&self.keeper);
        keeper.writer.take(applied);
        if keeper.options.progress.lags_since().is_none() {
            keeper.observe();
        }
        false
    }

    /// Has the entries put there. False if the member has stopped, and the store is given up.
    fn flush(&self) -> bool {
        let patience = if lock(&self.keeper).is_failing { LOOK_AGAIN } else { STOP_TIMEOUT };
        let keeper = Arc::clone(&self.keeper);
        let (working, done) = channel::<()>();
        let thread = spawn("backup-put", move || {
            bring_up_to_date(&keeper);
            drop(working);
        });
        if let Err(error) = thread {
            let mut keeper = lock(&self.keeper);
            keeper.is_failing = true;
            keeper.fail(&error);
        }
        while done.recv_timeout(LOOK_AGAIN) == Err(RecvTimeoutError::Timeout) {
            if self.waiting.stops_within(Duration::ZERO) {
                let is_done = done.recv_timeout(patience) != Err(RecvTimeoutError::Timeout);
                if !is_done {
                    warn!("the store of the backup does not answer: the member stops without its newest changes there");
                }
                return is_done;
            }
        }
        true
    }
}

/// Puts the entries there, and begins a full copy if one is due.
fn bring_up_to_date(shared: &Arc<Mutex<Keeper>>) {
    let mut keeper = lock(shared);
    // Published before the entries came here, so it is at least as new as they are.
    let view = keeper.member.view();
    keeper.notice_silence(&view);
    keeper.observe();
    let result = keeper.put_entries(&view);
    let was_failing = keeper.is_failing;
    keeper.is_failing = result.is_err();
    keeper.report();
    if let Err(failure) = result {
        keeper.store = None;
        return keeper.fail(&failure);
    }
    if !keeper.writer.lacks_state(&view) {
        if was_failing && keeper.writer.is_restorable() {
            // An idle cluster has nothing to put, and its status must not keep the failure.
            keeper.member.archived(Archived::Entries { last: keeper.writer.saved(), bytes: 0 });
        }
        if !keeper.writer.is_copying() {
            keeper.recover();
        }
    } else if Instant::now() >= keeper.states_from {
        let copy = keeper.writer.begin_copy(&view);
        let object = copy.object;
        let shared = Arc::clone(shared);
        let options = keeper.options.clone();
        if let Err(error) = spawn("backup-copy", move || put_copy(&shared, &options, copy)) {
            keeper.finish_copy(object, &Err(error));
        }
    }
}

/// Puts a full copy there, and deletes expired objects. It deletes also after a failure, for that may make room.
fn put_copy(shared: &Mutex<Keeper>, options: &BackupOptions, copy: FullCopy) {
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
    let deleted = Outline::read(&mut *store).and_then(|Outline { objects, keys, .. }| {
        let noted = if result.is_ok() { expiry::note_keys(&mut *store, &keys, options) } else { Ok(()) };
        let now = match result {
            Ok(_) => expiry::trusted_time(&objects, object.ensemble(), now_milliseconds, options.snapshot_interval),
            Err(_) => now_milliseconds,
        };
        let is_expired = expiry::expiry(&objects, object.ensemble(), now, options.keep);
        is_expired.map_or(Ok(()), |is_expired| expiry::remove_expired(&mut *store, is_expired)).and(noted)
    });
    if let Err(why) = deleted {
        // No failure of the backup: a bucket with object lock refuses deletes.
        warn!("cannot delete expired objects of the backup, retrying after the next full copy: {why}");
    }
    lock(shared).is_deleting = false;
}

impl Keeper {
    /// Whether something should be put there before its time: much waits, or no moment until then could be restored. Nothing
    /// is pressing where the last attempt failed.
    fn is_pressing(&self) -> bool {
        let needs_state = self.writer.is_broken_off() && Instant::now() >= self.states_from;
        !self.is_failing && (self.writer.is_full() || needs_state)
    }

    fn put_entries(&mut self, view: &View) -> io::Result<()> {
        let store = match &mut self.store {
            Some(store) => store,
            closed => closed.insert(self.options.place.write()?),
        };
        self.writer.put_entries(&mut **store, view)?;
        if self.verified.elapsed() >= VERIFY_EVERY && !self.is_deleting {
            self.verified = Instant::now();
            self.writer.verify(&mut **store)?;
        }
        Ok(())
    }

    fn notice_silence(&mut self, view: &View) {
        let taken = self.writer.taken();
        if view.index <= taken.max(self.writer.saved()) || self.writer.is_full() {
            self.silent = None;
        } else if let Some((_, since)) = self.silent.filter(|(last, _)| *last == taken) {
            if since.elapsed() >= OVERDUE {
                self.writer.expect_no_entries();
            }
        } else {
            self.silent = Some((taken, Instant::now()));
        }
    }

    fn finish_copy(&mut self, object: Object, result: &io::Result<u64>) {
        self.writer.finish_copy(object, result);
        self.rest = if result.is_ok() { Duration::ZERO } else { longer(self.rest, self.options.flush_interval) };
        self.states_from = Instant::now() + self.rest;
        self.report();
        if let Err(failure) = result {
            self.fail(failure);
        }
    }

    /// Tells the member what was put there. The lag is up to date by then.
    fn report(&mut self) {
        self.observe();
        self.writer.news().into_iter().for_each(|archived| self.member.archived(archived));
    }

    fn observe(&self) {
        let view = self.member.view();
        if view.members.ensemble_id == 0 {
            return;
        }
        let revision = view.state.revision();
        let unix_milliseconds = view.state.time_milliseconds();
        let now = SystemTime::UNIX_EPOCH.elapsed().map_or(0, |now| u64::try_from(now.as_millis()).unwrap_or(u64::MAX));
        let applied = RestorePoint { index: view.index, revision, unix_milliseconds };
        self.options.progress.observe(view.members.ensemble_id, applied, self.writer.saved(), now);
    }

    fn fail(&mut self, failure: &io::Error) {
        let why = failure.to_string();
        // Each attempt may have another object.
        let reason =
            why.split_once(": ").filter(|(name, _)| Object::parse(name).is_some()).map_or(&*why, |(_, rest)| rest);
        if self.problem.as_deref() != Some(reason) {
            warn!("backup failing: {why}");
        }
        self.problem = Some(reason.to_owned());
        self.member.archived(Archived::Failed { why });
    }

    fn recover(&mut self) {
        if self.problem.take().is_some() {
            info!("backup working again");
        }
    }
}

/// How long states rest after another failure: at first until the next entries are due.
fn longer(rest: Duration, flush_interval: Duration) -> Duration {
    (rest * 2).clamp(flush_interval, flush_interval.max(REST_MAX))
}
