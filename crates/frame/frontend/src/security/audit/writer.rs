//! The thread that writes the audit log into a file, onto standard output, or into the member's log.

use std::fs::{File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Condvar, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use tracing::warn;

use super::queue::{COUNT_INTERVAL, Queue};
use super::recent::{Recent, RecentLines};
use super::record::Record;
use super::{Kind, Level};
use crate::view::Problem;

/// The names of standard output in `audit.file`.
const STANDARD_OUTPUT: [&str; 2] = ["-", "/dev/stdout"];

/// The writer rests between two writes, so that a busy member wakes it rarely.
const REST: Duration = Duration::from_millis(5);

/// A process that ends waits this long for its last lines.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// A write that takes longer is a problem.
const STALL_TIMEOUT: Duration = Duration::from_secs(10);

/// The kind of [`problem`].
pub const FAILING: &str = "audit_failing";

/// One process is one member, and has one audit log.
pub(super) static LOG: OnceLock<Log> = OnceLock::new();

/// The keys `audit.*`.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The lines that are recorded.
    pub level: Level,
    /// The file, or `-`. Without it, the lines go into the member's log.
    pub file: Option<String>,
    /// The size at which the file gets the ending `.1`.
    pub file_bytes: u64,
}

impl Default for Settings {
    fn default() -> Settings {
        Settings { level: Level::Admin, file: None, file_bytes: 256 << 20 }
    }
}

impl Settings {
    /// The reason why the member could not open its file, if one shows without creating it.
    #[must_use]
    pub fn check_file(&self, base: &Path) -> Option<String> {
        let file =
            base.join(self.file.as_deref().filter(|file| self.level != Level::Off && !STANDARD_OUTPUT.contains(file))?);
        let has_folder = file.parent().is_some_and(|folder| folder.join(".").is_dir());
        let cause =
            if has_folder { check_regular(&file).err()?.to_string() } else { "its folder is missing".to_owned() };
        Some(format!("cannot open audit.file = {}: {cause}", file.display()))
    }
}

pub(super) struct Log {
    pub(super) level: Level,
    /// The queue, and the start of the write under way.
    state: Mutex<(Queue, Option<Instant>)>,
    recent: Mutex<Recent>,
    changed: Condvar,
    has_failed: AtomicBool,
}

/// The audit log runs. When this is dropped, the waiting lines are written.
pub struct Running(());

enum Output {
    MemberLog,
    Standard,
    File(PathBuf, u64),
}

/// Starts the audit log of the member with this name. Its file is relative to `base`.
///
/// # Errors
/// The file cannot be opened, or the system gives no thread.
pub fn start(settings: &Settings, base: &Path, member: &str) -> Result<Running, String> {
    let output = match settings.file.as_deref() {
        _ if settings.level == Level::Off => return Ok(Running(())),
        None => Output::MemberLog,
        Some(file) if STANDARD_OUTPUT.contains(&file) => Output::Standard,
        Some(file) => {
            let file = base.join(file);
            open(&file).map_err(|error| format!("cannot open audit.file = {}: {error}", file.display()))?;
            Output::File(file, settings.file_bytes)
        }
    };
    let mut queue = Queue::default();
    queue.limits_all = settings.file.is_none();
    let state = Mutex::new((queue, None));
    let member = member.to_owned();
    let level = settings.level;
    let recent = Mutex::default();
    let log = LOG.get_or_init(|| Log { level, state, recent, changed: Condvar::new(), has_failed: false.into() });
    let started = std::thread::Builder::new().name("audit".to_owned()).spawn(move || log.serve(&output, &member));
    started.map(|_| Running(())).map_err(|error| format!("cannot start the thread of the audit log: {error}"))
}

/// The problem of a file that takes no lines.
#[must_use]
pub fn problem() -> Problem {
    let is_stalled = |log: &Log| log.lock().1.is_some_and(|began| began.elapsed() > STALL_TIMEOUT);
    let is_failing = LOG.get().is_some_and(|log| log.has_failed.load(Ordering::Relaxed) || is_stalled(log));
    let advice = "Check the disk and the permissions of audit.file. Lines are dropped and counted meanwhile.";
    Problem::warning(FAILING, "members that cannot write their audit log", advice).with_count(is_failing.into()).local()
}

/// The newest administrative lines of this member. `None` if the audit log is off.
#[must_use]
pub fn recent() -> Option<RecentLines> {
    LOG.get().map(|log| log.recent.lock().unwrap_or_else(PoisonError::into_inner).lines())
}

impl Log {
    pub(super) fn push(&self, record: Record) {
        // A write of data does not wait for a reader of that memory.
        if record.kind == Kind::Admin {
            self.recent.lock().unwrap_or_else(PoisonError::into_inner).keep(&record);
        }
        let (queue, writing) = &mut *self.lock();
        queue.push(record, Instant::now());
        if writing.is_none() {
            self.changed.notify_all();
        }
    }

    fn serve(&self, output: &Output, member: &str) {
        loop {
            let records = self.next();
            let written = output.write(&records, member);
            let had_failed = self.has_failed.swap(written.is_err(), Ordering::Relaxed);
            if let Err(error) = written {
                self.lock().0.lose(&records);
                if !had_failed {
                    warn!(%error, "cannot write audit.file: lines are dropped");
                }
            }
            std::thread::sleep(REST);
        }
    }

    fn next(&self) -> Vec<Record> {
        let mut state = self.lock();
        state.1 = None;
        self.changed.notify_all();
        loop {
            let records = state.0.take(Instant::now());
            if !records.is_empty() {
                state.1 = Some(Instant::now());
                return records;
            }
            let wait = if state.0.has_dropped() { COUNT_INTERVAL } else { Duration::from_secs(3600) };
            state = self.changed.wait_timeout(state, wait).unwrap_or_else(PoisonError::into_inner).0;
        }
    }

    fn lock(&self) -> MutexGuard<'_, (Queue, Option<Instant>)> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        if let Some(log) = LOG.get() {
            drop(
                log.changed
                    .wait_timeout_while(log.lock(), FLUSH_TIMEOUT, |state| state.0.has_lines() || state.1.is_some()),
            );
        }
    }
}

impl Output {
    fn write(&self, records: &[Record], member: &str) -> io::Result<()> {
        let json = || {
            let mut lines = String::new();
            for record in records {
                record.put_json(member, &mut lines);
            }
            lines
        };
        match self {
            Output::MemberLog => records.iter().for_each(Record::log),
            Output::Standard => io::stdout().write_all(json().as_bytes())?,
            Output::File(path, limit) => append(path, *limit, json().as_bytes())?,
        }
        Ok(())
    }
}

/// Each write opens the file, so logrotate can move it without a signal.
fn append(path: &Path, limit: u64, lines: &[u8]) -> io::Result<()> {
    let mut file = open(path)?;
    let mut length = file.metadata()?.len();
    if length > 0 && length + lines.len() as u64 > limit {
        std::fs::rename(path, path.with_added_extension("1"))?;
        file = open(path)?;
        length = 0;
    }
    // A full disk must leave no half line.
    file.write_all(lines).inspect_err(|_| drop(file.set_len(length)))
}

/// A pipe would block its writer, and its reader would end when the file is closed after a write.
fn check_regular(path: &Path) -> io::Result<()> {
    let is_other = path.metadata().is_ok_and(|found| !found.is_file());
    if is_other { Err(io::Error::other("it is no regular file: use \"-\" for a pipe")) } else { Ok(()) }
}

fn open(path: &Path) -> io::Result<File> {
    check_regular(path)?;
    OpenOptions::new().append(true).create(true).mode(0o640).open(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_regular_file_in_a_folder_can_be_the_log() {
        let problem =
            |file: &str| Settings { file: Some(file.to_owned()), ..Settings::default() }.check_file(Path::new(""));
        assert_eq!(["audit.log", "-", "/dev/stdout"].map(problem), [None, None, None]);
        assert!(problem("missing/audit.log").unwrap().ends_with("its folder is missing"));
        assert!(problem("/dev/null").unwrap().contains("no regular file") && open(Path::new("/dev/null")).is_err());
    }

    #[test]
    fn a_full_file_replaces_the_one_before_it() {
        let folder = tempfile::tempdir().unwrap();
        for line in ["1\n", "2\n", "3\n", "4\n", "5\n"] {
            append(&folder.path().join("audit.log"), 4, line.as_bytes()).unwrap();
        }
        let read = |name| std::fs::read_to_string(folder.path().join(name)).unwrap();
        assert_eq!(["audit.log.1", "audit.log"].map(read), ["3\n4\n", "5\n"]);
    }
}
