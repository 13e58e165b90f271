//! Storage of the diary: a member's local record of elections, faults and repairs.
//!
//! There are two files of bounded size. When the newer file is full, it replaces the older one. Each entry is one line
//! of JSON, whose last field is a checksum of the rest: `{"unix_milliseconds":…,"check":"1a2b3c4d"}`. Readers skip and
//! count lines with a wrong checksum.
//!
//! A thread of its own writes the files. Lines that cannot be written, for example on a full disk, wait in a bounded
//! buffer, where readers see them too.

use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::path::Path;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use log::{Folder, Storage, crash_site};
use tracing::warn;

use member::{Diary, DiaryEntry};

#[cfg(test)]
mod tests;

/// The folder of the diary within the data folder.
pub const DIARY_FOLDER: &str = "diary";
const NEWER: &str = "diary.jsonl";
const OLDER: &str = "diary-older.jsonl";
/// Maximum size of one file.
const FILE_BYTES_MAX: u64 = 1024 * 1024;
/// Maximum size of one line. A larger entry is dropped.
const LINE_BYTES_MAX: usize = 64 * 1024;
/// Maximum number of entries in the writer's queue. Further entries are dropped.
const WAITING_MAX: usize = 1024;
/// Maximum size of the lines that wait after a failed write. Beyond it, the oldest lines are dropped.
const UNWRITTEN_BYTES_MAX: usize = 256 * 1024;
/// Idle time before a sync. An immediate sync would delay the log's syncs during an election.
const SYNC_AFTER: Duration = Duration::from_secs(1);
/// Timeout for writing the queued entries, before a read or a fatal stop.
const FLUSH_TIMEOUT: Duration = Duration::from_millis(500);
const CHECK: &str = ",\"check\":\"";
/// The length of a line's end: [`CHECK`], eight hexadecimal digits, a quote and a brace.
const CHECK_BYTES: usize = CHECK.len() + 10;

/// Reads the diary in a data folder, also while its member runs. A missing diary counts as empty.
///
/// # Errors
/// The folder or a file cannot be read.
pub fn read_diary(data: &Path) -> io::Result<Diary> {
    let folder = data.join(DIARY_FOLDER);
    if !folder.exists() {
        return Ok(Diary::default());
    }
    read(&mut Folder::inspect(&folder).map_err(io::Error::other)?)
}

fn read(storage: &mut impl Storage) -> io::Result<Diary> {
    let mut diary = Diary::default();
    for name in [OLDER, NEWER] {
        let file = match storage.open(name) {
            Err(missing) if missing.kind() == io::ErrorKind::NotFound => continue,
            opened => opened?,
        };
        let length = usize::try_from(storage.length(&file)?.min(FILE_BYTES_MAX)).map_err(io::Error::other)?;
        let mut content = vec![0; length];
        storage.read_at(&file, 0, &mut content)?;
        for line in content.split(|&byte| byte == b'\n').filter(|line| !line.is_empty()) {
            match decode(line) {
                Some(entry) => diary.entries.push(entry),
                None => diary.damaged += 1,
            }
        }
    }
    Ok(diary)
}

/// Copies the diary to another data folder and appends `entry`, for a member that continues in that folder.
///
/// # Errors
/// A file cannot be read or written.
pub fn copy_diary(from: &Path, to: &Path, entry: &DiaryEntry) -> io::Result<()> {
    let mut files = Files::new(Folder::open(&to.join(DIARY_FOLDER)).map_err(io::Error::other)?);
    let before = read_diary(from)?;
    for entry in before.entries.iter().chain([entry]) {
        if let Some(line) = encode(entry) {
            files.write(&line)?;
        }
    }
    files.sync()?;
    files.storage.sync_folder()
}

fn encode(entry: &DiaryEntry) -> Option<Vec<u8>> {
    let mut line = serde_json::to_vec(entry).ok()?;
    let closing = line.pop();
    assert!(closing == Some(b'}'), "an entry is an object");
    let check = crc32c::crc32c(&line);
    line.extend_from_slice(format!("{CHECK}{check:08x}\"}}\n").as_bytes());
    (line.len() <= LINE_BYTES_MAX).then_some(line)
}

fn decode(line: &[u8]) -> Option<DiaryEntry> {
    let (content, check) = line.split_at_checked(line.len().checked_sub(CHECK_BYTES)?)?;
    if check != format!("{CHECK}{:08x}\"}}", crc32c::crc32c(content)).as_bytes() {
        return None;
    }
    serde_json::from_slice(line).ok()
}

/// The files, open for writing.
struct Files<S: Storage> {
    storage: S,
    /// The newer file, and the offset of the next line.
    file: Option<(S::File, u64)>,
    unsynced: bool,
    /// Whole lines that could not be written yet, oldest first.
    unwritten: VecDeque<Vec<u8>>,
}

impl<S: Storage> Files<S> {
    fn new(storage: S) -> Files<S> {
        Files { storage, file: None, unsynced: false, unwritten: VecDeque::new() }
    }

    /// Queues a line, and tries to write all queued lines. Returns the number of lines that the buffer dropped, and the
    /// result of the write.
    fn add(&mut self, line: Vec<u8>) -> (u64, io::Result<()>) {
        self.unwritten.push_back(line);
        let written = self.catch_up();
        let mut lost = 0;
        while self.unwritten.iter().map(Vec::len).sum::<usize>() > UNWRITTEN_BYTES_MAX {
            self.unwritten.pop_front();
            lost += 1;
        }
        (lost, written)
    }

    /// Writes the queued lines, up to the first error.
    fn catch_up(&mut self) -> io::Result<()> {
        while let Some(line) = self.unwritten.pop_front() {
            if let Err(problem) = self.write(&line) {
                self.unwritten.push_front(line);
                return Err(problem);
            }
        }
        Ok(())
    }

    /// Reads the files, followed by the unwritten lines.
    fn read(&mut self) -> io::Result<Diary> {
        let mut diary = read(&mut self.storage)?;
        diary.entries.extend(self.unwritten.iter().filter_map(|line| decode(line.trim_ascii_end())));
        Ok(diary)
    }

    fn write(&mut self, line: &[u8]) -> io::Result<()> {
        let (file, at) = match self.file.take() {
            Some((file, at)) if at + line.len() as u64 <= FILE_BYTES_MAX => (file, at),
            Some(_) => self.rotate()?,
            None => self.open(line.len() as u64)?,
        };
        crash_site("diary.before-write");
        let written = self.storage.write_at(&file, at, &[IoSlice::new(line)]);
        crash_site("diary.after-write");
        // After an error, the next write overwrites the partial line.
        let next = if written.is_ok() { at + line.len() as u64 } else { at };
        self.unsynced |= written.is_ok();
        self.file = Some((file, next));
        written
    }

    /// Opens the newer file for `needed` more bytes. A torn last line gets a line break first.
    fn open(&mut self, needed: u64) -> io::Result<(S::File, u64)> {
        let file = match self.storage.open(NEWER) {
            Err(missing) if missing.kind() == io::ErrorKind::NotFound => return Ok((self.storage.create(NEWER)?, 0)),
            opened => opened?,
        };
        let length = self.storage.length(&file)?;
        if length + 1 + needed > FILE_BYTES_MAX {
            drop(file);
            return self.rotate();
        }
        let mut last = [b'\n'];
        if length > 0 {
            self.storage.read_at(&file, length - 1, &mut last)?;
        }
        if last == [b'\n'] {
            return Ok((file, length));
        }
        self.storage.write_at(&file, length, &[IoSlice::new(b"\n")])?;
        Ok((file, length + 1))
    }

    fn rotate(&mut self) -> io::Result<(S::File, u64)> {
        crash_site("diary.rotate.before-rename");
        self.storage.rename(NEWER, OLDER)?;
        crash_site("diary.rotate.after-rename");
        let file = self.storage.create(NEWER)?;
        crash_site("diary.rotate.after-create");
        self.storage.sync_folder()?;
        crash_site("diary.rotate.after-folder-sync");
        Ok((file, 0))
    }

    fn sync(&mut self) -> io::Result<()> {
        match &self.file {
            Some((file, _)) if std::mem::take(&mut self.unsynced) => {
                crash_site("diary.before-sync");
                self.storage.sync(file)?;
                crash_site("diary.after-sync");
                Ok(())
            }
            _ => Ok(()),
        }
    }
}

/// The diary's files, shared by the readers and the writer's thread.
#[derive(Clone)]
pub(crate) struct DiaryStore {
    /// `None` if the folder could not be opened.
    files: Option<Arc<Mutex<Files<Folder>>>>,
    commands: SyncSender<Command>,
}

/// The event loop's end of the queue of entries.
pub(crate) struct DiarySender {
    commands: SyncSender<Command>,
}

enum Command {
    Entry(Box<DiaryEntry>),
    /// Signal when all earlier entries are written.
    Flush(SyncSender<()>),
    /// End the writer's thread.
    End,
}

/// The writer's end of the queue.
pub(crate) struct Commands(Receiver<Command>);

/// Opens the diary in this data folder. If that fails, the member runs without a diary.
pub(crate) fn open(data: &Path) -> (DiaryStore, DiarySender, Commands) {
    let folder = Folder::open(&data.join(DIARY_FOLDER));
    if let Err(problem) = &folder {
        warn!("cannot open the election log: {problem}");
    }
    let files = folder.ok().map(|folder| Arc::new(Mutex::new(Files::new(folder))));
    let (commands, receiver) = sync_channel(WAITING_MAX);
    (DiaryStore { files, commands: commands.clone() }, DiarySender { commands }, Commands(receiver))
}

impl DiarySender {
    /// Queues an entry without blocking. The entry is dropped if the queue is full.
    pub(crate) fn write(&self, entry: DiaryEntry) {
        if self.commands.try_send(Command::Entry(entry.into())).is_err() {
            warn!("entry of the election log dropped: {WAITING_MAX} entries wait for the disk");
        }
    }

    /// See [`flush`].
    pub(crate) fn flush(&self) {
        flush(&self.commands);
    }
}

impl Drop for DiarySender {
    fn drop(&mut self) {
        // The writer's thread may have ended already.
        let _ = self.commands.send(Command::End);
    }
}

/// Waits until all queued entries are written, for at most [`FLUSH_TIMEOUT`].
fn flush(commands: &SyncSender<Command>) {
    let (done, wait) = sync_channel(1);
    if commands.try_send(Command::Flush(done)).is_ok() {
        // After a timeout, the caller continues with the entries that are written so far.
        let _ = wait.recv_timeout(FLUSH_TIMEOUT);
    }
}

impl DiaryStore {
    /// The writer's thread: writes entries until the [`DiarySender`] is dropped.
    pub(crate) fn run_writer(&self, commands: &Commands) {
        let Some(files) = &self.files else { return };
        run_writer(files, commands, SYNC_AFTER);
    }

    /// Reads the whole diary, up to this moment. Waits for the disk.
    pub(crate) fn read(&self) -> io::Result<Diary> {
        flush(&self.commands);
        self.files.as_ref().map_or_else(|| Ok(Diary::default()), |files| lock(files).read())
    }
}

fn lock<S: Storage>(files: &Mutex<Files<S>>) -> MutexGuard<'_, Files<S>> {
    files.lock().expect("no holder of the diary's files panics")
}

fn run_writer<S: Storage>(files: &Mutex<Files<S>>, commands: &Commands, sync_after: Duration) {
    let mut failures = FailureLog::default();
    loop {
        match commands.0.recv_timeout(sync_after) {
            Ok(Command::Entry(entry)) => {
                let Some(line) = encode(&entry) else {
                    warn!("entry of the election log dropped: it exceeds {LINE_BYTES_MAX} bytes");
                    continue;
                };
                let (lost, written) = lock(files).add(line);
                failures.lost += lost;
                failures.note(written);
            }
            Ok(Command::Flush(done)) => {
                // The caller may have timed out.
                let _ = done.try_send(());
            }
            Err(RecvTimeoutError::Timeout) => failures.note(catch_up_and_sync(files)),
            Ok(Command::End) | Err(RecvTimeoutError::Disconnected) => return failures.note(catch_up_and_sync(files)),
        }
    }
}

fn catch_up_and_sync<S: Storage>(files: &Mutex<Files<S>>) -> io::Result<()> {
    let mut files = lock(files);
    files.catch_up()?;
    files.sync()
}

/// Logs one warning when writes begin to fail, and one when they succeed again.
#[derive(Default)]
struct FailureLog {
    is_failing: bool,
    lost: u64,
}

impl FailureLog {
    fn note(&mut self, outcome: io::Result<()>) {
        match outcome {
            Ok(()) if self.is_failing => {
                warn!("election log writable again; {} entries dropped", self.lost);
                *self = FailureLog::default();
            }
            Err(problem) if !self.is_failing => {
                warn!("cannot write the election log: {problem}. The newest entries are only in memory");
                self.is_failing = true;
            }
            _ => {}
        }
    }
}
