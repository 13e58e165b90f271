//! Snapshots in files: the state after some entry, with what consensus must know of that entry.
//!
//! A file is written under a temporary name, synced, read again, renamed, and the folder synced; the one before stays
//! beside it, and the next one is written over the one before that. While there is little room on the disk only the newest
//! stays, and where that room is too little for a new file the others go first, once the newest was read and is whole.
//!
//! Large files are written over and not removed, because the log's syncs wait while a file system removes one. A file is synced
//! in small steps for the same reason.
//!
//! Layout: magic (4), format (1), length of the head (4), head, CRC-32C of all before it (4), then the blocks of the state,
//! each with its own checksum. This file may not know when a snapshot is due.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, IoSlice};
use std::os::fd::OwnedFd;
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use log::{Storage, crash_site};
use raft::{Index, LogId, Membership, SnapshotMeta};
use state::snapshot::{Check, Restore, TableSize};
use state::{State, TableSpec};

use super::file::{Blocks, Checking, Loading, at, encode_head, is_damage, refused};
use member::SnapshotRequest;

mod diverged;
mod receiving;
mod term_starts;
#[cfg(test)]
mod tests;

pub use self::receiving::IncomingSnapshot;

const PREFIX: &str = "snapshot-";
const UNFINISHED: &str = ".unfinished";
const DAMAGED: &str = ".damaged";
/// The file of a snapshot that is not needed any more, for the next one.
const SPARE: &str = "snapshot.spare";
/// How many complete snapshots are kept.
const KEEP: usize = 2;
/// Bytes after which what was written is synced, at least and at most: a sync of much at once holds up those of the log.
const SYNC_EVERY: u64 = 128 << 10;
const SYNC_EVERY_MAX: u64 = 1 << 20;
/// More than the head of a file and the beginning of its first block.
const BEGINNING_BYTES: usize = 128 << 10;
/// Bytes at the end of a file that tell it from any other: the checksum of its last block rests on all before it.
const MARK_BYTES: usize = 8;

/// The snapshots of one member.
pub struct Snapshots<S: Storage> {
    storage: S,
    specs: Vec<TableSpec>,
    /// Those that cannot be read, or not by this version, and why. They may be whole, and stay until a newer one is kept.
    unread: BTreeMap<String, io::Error>,
    /// Shared with every file that is just sent to a peer.
    sent: Arc<()>,
}

/// The newest snapshot that is whole, if there is one, and what was wrong with newer ones.
pub(crate) type Newest = (Option<(SnapshotMeta, State)>, Vec<String>);

/// The same, with the files and what is wrong with each.
pub(crate) type Found = (Option<(SnapshotMeta, State)>, Vec<(String, io::Error)>);

/// A file of a snapshot, to be read piece by piece.
pub struct SnapshotFile<F> {
    file: F,
    /// Its length in bytes.
    pub length: u64,
    /// Where it stands.
    pub meta: SnapshotMeta,
    /// By which it is told from every other file of the same length.
    pub mark: u64,
    /// Nobody writes over a file as long as there are such.
    _sent: Arc<()>,
}

/// A snapshot that is being written, a piece at a time.
pub(crate) struct Saving<F> {
    order: SnapshotRequest,
    file: F,
    stage: Stage,
    /// Older ones went to make room for it.
    made_room: bool,
}

enum Stage {
    Writing { pieces: Box<dyn Iterator<Item = Bytes> + Send>, written: u64, synced: u64, sync_after: u64 },
    Checking(Box<Checking>),
}

impl<F> SnapshotFile<F> {
    /// Memory for the piece that begins there, of at most so many bytes; none at the end.
    fn piece(&self, at: u64, most: usize) -> Vec<u8> {
        let rest = usize::try_from(self.length.saturating_sub(at)).unwrap_or(usize::MAX);
        vec![0; rest.min(most)]
    }
}

impl SnapshotFile<OwnedFd> {
    /// What [`Snapshots::read`] gives, while others have to do with the folder: whoever writes a snapshot there has it for as
    /// long as a sync takes.
    pub(in crate::shell) fn read(&self, at: u64, most: usize) -> io::Result<Vec<u8>> {
        let mut piece = self.piece(at, most);
        File::from(self.file.try_clone()?).read_exact_at(&mut piece, at)?;
        Ok(piece)
    }
}

impl<S: Storage> Snapshots<S> {
    /// Opens the folder and removes what was left unfinished. What is there from now on outlives a loss of power: a process
    /// that died between giving a snapshot its name and syncing the folder left that to the system's cache, and whoever finds
    /// it lets the log go on its word.
    ///
    /// # Errors
    /// The storage's own, or that what was read is no whole snapshot.
    pub fn open(mut storage: S, specs: Vec<TableSpec>) -> io::Result<Snapshots<S>> {
        for name in storage.list()? {
            if name.ends_with(UNFINISHED) {
                storage.remove(&name)?;
                crash_site("snapshot.unfinished.after-remove");
            }
        }
        storage.sync_folder()?;
        Ok(Snapshots::read_only(storage, specs))
    }

    /// To look at files without touching any.
    #[must_use]
    pub fn read_only(storage: S, specs: Vec<TableSpec>) -> Snapshots<S> {
        Snapshots { storage, specs, unread: BTreeMap::new(), sent: Arc::default() }
    }

    /// Reads the file of this name from its first to its last byte.
    ///
    /// # Errors
    /// The storage's own, or that what was read is no whole snapshot.
    pub fn read_whole(&mut self, name: &str) -> io::Result<(SnapshotMeta, State)> {
        let file = self.storage.open(name)?;
        self.load(&file)
    }

    /// Writes a snapshot durably, reads it again, and removes all but the newest ones.
    ///
    /// # Errors
    /// The storage's own, or that what was read is no whole snapshot.
    pub fn save(&mut self, order: &SnapshotRequest) -> io::Result<()> {
        let mut saving = self.begin_saving(order)?;
        while self.save_on(&mut saving)? {}
        Ok(())
    }

    /// Begins to write a snapshot.
    pub(crate) fn begin_saving(&mut self, order: &SnapshotRequest) -> io::Result<Saving<S::File>> {
        let file = self.create(&unfinished_name(order))?;
        crash_site("snapshot.after-create");
        Ok(Saving { order: order.clone(), file, stage: Stage::first(order), made_room: false })
    }

    /// Writes on for a moment, or reads again what was written. False once the snapshot is kept. One that comes to nothing
    /// takes no room.
    pub(crate) fn save_on(&mut self, saving: &mut Saving<S::File>) -> io::Result<bool> {
        let problem = match self.save_a_piece(saving) {
            Err(problem) => problem,
            saved => return saved,
        };
        // What cannot be removed is removed by the next start.
        let _ = self.storage.remove(&unfinished_name(&saving.order));
        if !(saving.order.alone && log::is_full(&problem) && !saving.made_room && self.make_room()?) {
            return Err(problem);
        }
        saving.made_room = true;
        saving.file = self.create(&unfinished_name(&saving.order))?;
        saving.stage = Stage::first(&saving.order);
        Ok(true)
    }

    /// Removes what is older than the newest snapshot, if that one is whole, and what is kept only to be looked at. Whether
    /// that was anything.
    fn make_room(&mut self) -> io::Result<bool> {
        let mut going = self.set_aside_before()?;
        let newest = self.names()?.pop();
        let mut others = complete(&mut self.storage)?;
        others.retain(|name| Some(name) != newest.as_ref());
        if let Some(newest) = newest.filter(|_| !others.is_empty())
            && self.is_whole(&newest)
        {
            going.append(&mut others);
        }
        for name in &going {
            self.storage.remove(name)?;
        }
        self.storage.sync_folder()?;
        Ok(!going.is_empty())
    }

    /// Whether this file is what was written, as far as can be told by reading it.
    fn is_whole(&mut self, name: &str) -> bool {
        self.check(name).is_ok()
    }

    /// Reads the file of this name to its end, a block at a time, to know whether it is what was written, and how large its tables are.
    ///
    /// # Errors
    /// The storage's own, or that what was read is no whole snapshot.
    pub fn check(&mut self, name: &str) -> io::Result<Vec<TableSize>> {
        let (file, mut checking) = self.begin_checking(name)?;
        while self.check_on(&file, &mut checking)? {}
        Ok(checking.sizes().to_vec())
    }

    /// Begins to read a file, to know whether it is what was written.
    pub(in crate::shell) fn begin_checking(&mut self, name: &str) -> io::Result<(S::File, Checking)> {
        let file = self.storage.open(name)?;
        let checking = Checking::begin(&mut self.storage, &file)?;
        Ok((file, checking))
    }

    /// Reads on for a moment. False once the whole file was read and is whole.
    pub(in crate::shell) fn check_on(&mut self, file: &S::File, checking: &mut Checking) -> io::Result<bool> {
        Ok(checking.step(&mut self.storage, file)?.is_some())
    }

    fn save_a_piece(&mut self, saving: &mut Saving<S::File>) -> io::Result<bool> {
        let Saving { order, file, stage, .. } = saving;
        match stage {
            Stage::Writing { pieces, written, synced, sync_after } => match pieces.next() {
                Some(piece) => {
                    self.storage.write_at(file, *written, &[IoSlice::new(&piece)])?;
                    *written += piece.len() as u64;
                    crash_site("snapshot.after-piece");
                    if *written - *synced >= *sync_after {
                        self.storage.sync(file)?;
                        // It is read again from the device. To forget all of a large file at once holds a processor for long.
                        self.storage.drop_cache(file, *written)?;
                        *synced = *written;
                        crash_site("snapshot.after-early-sync");
                    }
                }
                None => {
                    crash_site("snapshot.before-sync");
                    self.storage.truncate(file, *written)?;
                    self.storage.sync(file)?;
                    crash_site("snapshot.before-verify");
                    *stage = Stage::Checking(Box::new(Checking::begin(&mut self.storage, file)?));
                }
            },
            Stage::Checking(checking) => {
                if checking.step(&mut self.storage, file)?.is_none() {
                    let keep = if order.alone { 1 } else { KEEP };
                    self.finish(file, &unfinished_name(order), &name_of(order.meta.last.index), keep)?;
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }

    /// The newest snapshot that is whole, and what was wrong with newer ones, which are set aside.
    ///
    /// # Errors
    /// The storage's own, but for what it does not give of a file.
    pub fn newest(&mut self) -> io::Result<Newest> {
        let (found, problems) = self.find_newest()?;
        let told = problems.iter().map(|(name, problem)| format!("{name}: {problem}")).collect();
        for (name, problem) in problems {
            self.set_aside(&name, problem)?;
        }
        Ok((found, told))
    }

    /// The same, with all files where they are.
    ///
    /// # Errors
    /// The folder cannot be read.
    pub fn find_newest(&mut self) -> io::Result<Found> {
        let mut problems = Vec::new();
        for name in self.names()?.into_iter().rev() {
            // What was wrong on the way here, or in the system's cache, is not wrong with the file: it is asked twice.
            match self.read_whole(&name).or_else(|_| self.read_from_device(&name)) {
                Ok(found) => return Ok((Some(found), problems)),
                Err(problem) => problems.push((name, problem)),
            }
        }
        Ok((None, problems))
    }

    /// What the disk knows of the state: the newest snapshot that is whole, or the state with which everything began.
    pub(in crate::shell) fn last_known(&mut self, membership: &Membership) -> io::Result<(SnapshotMeta, State)> {
        let (found, problems) = self.find_newest()?;
        match (found, problems.into_iter().next()) {
            (Some(found), _) => Ok(found),
            (None, Some((name, problem))) => Err(io::Error::new(problem.kind(), format!("{name}: {problem}"))),
            (None, None) => {
                let beginning = SnapshotMeta { last: LogId::default(), membership: membership.clone() };
                Ok((beginning, State::new(&self.specs)))
            }
        }
    }

    fn read_from_device(&mut self, name: &str) -> io::Result<(SnapshotMeta, State)> {
        let file = self.storage.open(name)?;
        self.storage.drop_cache(&file, u64::MAX)?;
        self.load(&file)
    }

    /// A file that is of no use now: it is neither sent to a peer nor counted as one to fall back to. What is damaged gets
    /// another name, to be looked at; of several the last one stays once another snapshot is kept. What could not be read, or is
    /// another version's, may be whole and all that the log goes on from: it stays where it is until then.
    ///
    /// # Errors
    /// The storage's own.
    pub fn set_aside(&mut self, name: &str, problem: io::Error) -> io::Result<()> {
        if !is_damage(&problem) {
            self.unread.insert(name.to_owned(), problem);
            return Ok(());
        }
        crash_site("snapshot.set-aside.before-rename");
        self.storage.rename(name, &format!("{name}{DAMAGED}"))?;
        crash_site("snapshot.set-aside.after-rename");
        self.storage.sync_folder()
    }

    /// Damaged files that were set aside, the last one at the end.
    fn set_aside_before(&mut self) -> io::Result<Vec<String>> {
        let mut names = self.storage.list()?;
        names.retain(|name| name.ends_with(DAMAGED));
        Ok(names)
    }

    /// The newest file that was set aside though it may be whole, and why.
    pub(in crate::shell) fn unread(&self) -> Option<(&str, &io::Error)> {
        self.unread.last_key_value().map(|(name, problem)| (name.as_str(), problem))
    }

    /// The newest snapshot, to be sent to a peer. Its blocks are checked by whoever receives it.
    ///
    /// # Errors
    /// The storage's own, or that what was read is no whole snapshot.
    pub fn newest_file(&mut self) -> io::Result<Option<SnapshotFile<S::File>>> {
        let Some(name) = self.names()?.pop() else { return Ok(None) };
        let file = self.storage.open(&name)?;
        let length = self.storage.length(&file)?;
        let meta = Blocks::open(&mut self.storage, &file, length)?.meta;
        let mut mark = [0; MARK_BYTES];
        self.storage.read_at(&file, length.saturating_sub(MARK_BYTES as u64), &mut mark)?;
        Ok(Some(SnapshotFile { file, length, meta, mark: u64::from_le_bytes(mark), _sent: self.sent.clone() }))
    }

    /// A piece of a snapshot, at most `most` bytes; empty at the end.
    ///
    /// # Errors
    /// The storage's own, or that what was read is no whole snapshot.
    pub fn read(&mut self, snapshot: &SnapshotFile<S::File>, at: u64, most: usize) -> io::Result<Vec<u8>> {
        let mut piece = snapshot.piece(at, most);
        self.storage.read_at(&snapshot.file, at, &mut piece)?;
        Ok(piece)
    }

    /// A file to be written from its beginning: that of a snapshot which is not needed any more, if there is one. While a file
    /// system removes a large file it keeps whoever syncs a log on it waiting, 0.1 s and more.
    fn create(&mut self, name: &str) -> io::Result<S::File> {
        let existing = self.storage.list()?;
        if existing.iter().any(|existing| existing == name) {
            self.storage.remove(name)?;
        }
        if !existing.iter().any(|existing| existing == SPARE) {
            return self.storage.create(name);
        }
        self.storage.rename(SPARE, name)?;
        crash_site("snapshot.spare.after-rename");
        // What is written now must not be found under a name that it had before.
        self.storage.sync_folder()?;
        crash_site("snapshot.spare.after-folder-sync");
        let file = self.storage.open(name)?;
        // A disk may lose what is written now. What stands there instead must not pass for a snapshot: without its beginning it
        // does not, for each block rests on those before it.
        let beginning = usize::try_from(self.storage.length(&file)?).unwrap_or(usize::MAX).min(BEGINNING_BYTES);
        self.storage.write_at(&file, 0, &[IoSlice::new(&vec![0; beginning])])?;
        crash_site("snapshot.spare.before-sync");
        self.storage.sync(&file)?;
        Ok(file)
    }

    fn finish(&mut self, file: &S::File, unfinished: &str, name: &str, keep: usize) -> io::Result<()> {
        self.storage.sync(file)?;
        crash_site("snapshot.before-rename");
        self.storage.rename(unfinished, name)?;
        crash_site("snapshot.after-rename");
        self.storage.sync_folder()?;
        crash_site("snapshot.before-dropping-the-oldest");
        self.unread.remove(name);
        let mut kept = self.names()?;
        // Nobody gets a file that changes while it is sent.
        let oldest = kept.drain(..kept.len().saturating_sub(keep)).next_back();
        if let Some(oldest) = oldest.filter(|_| keep == KEEP && Arc::strong_count(&self.sent) == 1) {
            self.storage.rename(&oldest, SPARE)?;
            crash_site("snapshot.after-dropping-the-oldest");
        }
        let mut going = complete(&mut self.storage)?;
        going.retain(|name| !kept.contains(name));
        let mut damaged = self.set_aside_before()?;
        damaged.pop();
        for old in going.iter().chain(&damaged) {
            self.storage.remove(old)?;
        }
        self.unread.clear();
        self.storage.sync_folder()?;
        crash_site("snapshot.kept");
        Ok(())
    }

    /// Complete snapshots that count, the newest last.
    pub(crate) fn names(&mut self) -> io::Result<Vec<String>> {
        let mut names = complete(&mut self.storage)?;
        names.retain(|name| !self.unread.contains_key(name));
        Ok(names)
    }

    fn load(&mut self, file: &S::File) -> io::Result<(SnapshotMeta, State)> {
        let end = self.storage.length(file)?;
        let mut loading = Loading::begin(&mut self.storage, file, end, &self.specs)?;
        while loading.step(&mut self.storage, file, end)?.is_some() {}
        loading.finish()
    }
}

/// The complete snapshots in a folder, the newest last.
pub(in crate::shell) fn complete<S: Storage>(storage: &mut S) -> io::Result<Vec<String>> {
    let mut names = storage.list()?;
    names.retain(|name| name.starts_with(PREFIX) && !name.ends_with(UNFINISHED) && !name.ends_with(DAMAGED));
    names.sort();
    Ok(names)
}

/// Reads a snapshot from a stream, from its first to its last byte.
///
/// # Errors
/// It cannot be read, or is not whole.
pub fn load_stream(source: &mut dyn io::Read, specs: &[TableSpec]) -> io::Result<(SnapshotMeta, State)> {
    let mut blocks = Blocks::begin(source)?;
    let mut restore = Restore::new(specs);
    while let Some((begin, block)) = blocks.follow(source)? {
        restore.push(block).map_err(|problem| at(begin, &problem))?;
    }
    Ok((blocks.meta, restore.finish().map_err(refused)?))
}

/// Checks a snapshot in a stream, with memory for one block.
///
/// # Errors
/// It cannot be read, or is not whole.
pub fn check_stream(source: &mut dyn io::Read) -> io::Result<SnapshotMeta> {
    let mut blocks = Blocks::begin(source)?;
    let mut check = Check::default();
    while let Some((begin, block)) = blocks.follow(source)? {
        check.push(block).map_err(|problem| at(begin, &problem))?;
    }
    check.finish().map_err(refused)?;
    Ok(blocks.meta)
}

/// A snapshot as it stands in a file, piece by piece.
pub fn snapshot_pieces(meta: &SnapshotMeta, state: &State) -> impl Iterator<Item = Bytes> + Send + use<> {
    std::iter::once(snapshot_head(meta)).chain(state.snapshot())
}

/// The first piece of a snapshot's file. The blocks of the state follow.
pub fn snapshot_head(meta: &SnapshotMeta) -> Bytes {
    Bytes::from(encode_head(meta))
}

impl<F> Saving<F> {
    /// The step before took so long. If that was a sync, the next one is of as much more as this one was slower than a
    /// millisecond: where each takes long however little it is of, many small ones would let the log grow meanwhile.
    pub(crate) fn took(&mut self, time: Duration) {
        if let Stage::Writing { written, synced, sync_after, .. } = &mut self.stage
            && written == synced
        {
            let milliseconds = u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
            *sync_after = SYNC_EVERY.saturating_mul(milliseconds).clamp(SYNC_EVERY, SYNC_EVERY_MAX);
        }
    }
}

impl Stage {
    fn first(order: &SnapshotRequest) -> Stage {
        let pieces = Box::new(snapshot_pieces(&order.meta, &order.state));
        Stage::Writing { pieces, written: 0, synced: 0, sync_after: SYNC_EVERY }
    }
}

/// Whether only a member with a log can have written this file.
pub(in crate::shell) fn needs_log(name: &str) -> bool {
    name.starts_with(PREFIX) || name == term_starts::FILE
}

fn unfinished_name(order: &SnapshotRequest) -> String {
    format!("{}{UNFINISHED}", name_of(order.meta.last.index))
}

fn name_of(index: Index) -> String {
    format!("{PREFIX}{:020}", index.0)
}
