//! The folder of snapshot files: saving, loading and retention. It uses no threads, so the simulator runs it too.
//!
//! A file is written under a temporary name, synced, verified and renamed. Then the folder is synced. The two newest
//! snapshots are kept, or only one if disk space is short. If a new file does not fit, the newest snapshot is verified
//! and the older ones are removed first.
//!
//! The log's syncs wait while a file system removes a large file. So an obsolete snapshot becomes the *spare*, which
//! the next snapshot overwrites. Files are synced in small steps for the same reason.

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
use state::snapshot::{Check, Outline, Restore, TableSize, Visit};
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
/// The name of an obsolete snapshot that the next one overwrites.
const SPARE: &str = "snapshot.spare";
/// How many complete snapshots are kept.
const KEEP: usize = 2;
/// Minimum and maximum bytes between two syncs. A large sync delays the log's syncs.
const SYNC_EVERY: u64 = 128 << 10;
const SYNC_EVERY_MAX: u64 = 1 << 20;
/// Bytes of the spare that are zeroed before reuse. They cover the head and the start of the first block.
const BEGINNING_BYTES: usize = 128 << 10;
/// The size of a file's *mark*: its last bytes. They identify the file, because the last checksum depends on all
/// blocks.
const MARK_BYTES: usize = 8;

/// The snapshots of one member.
pub struct Snapshots<S: Storage> {
    storage: S,
    specs: Vec<TableSpec>,
    /// Files that are unreadable or of an unsupported format, with their errors. They may be intact, so they stay until
    /// a newer snapshot is saved.
    unread: BTreeMap<String, io::Error>,
    /// The complete snapshots that must exist.
    expected: Vec<String>,
    /// Each open [`SnapshotFile`] holds a clone, so the reference count shows whether a transfer is running.
    sent: Arc<()>,
}

/// The newest intact snapshot, and a description of each newer file that was skipped.
pub(crate) type Newest = (Option<(SnapshotMeta, State)>, Vec<String>);

/// The newest intact snapshot, and the name and error of each newer file.
pub(crate) type Found = (Option<(SnapshotMeta, State)>, Vec<(String, io::Error)>);

/// A snapshot file that is open for a transfer.
pub struct SnapshotFile<F> {
    file: F,
    /// Its length in bytes.
    pub length: u64,
    /// Its last entry and membership.
    pub meta: SnapshotMeta,
    /// Its last eight bytes, which distinguish it from other snapshots of the same length.
    pub mark: u64,
    /// While this exists, no snapshot becomes the spare.
    _sent: Arc<()>,
}

/// A snapshot that is being written, a piece at a time.
pub(crate) struct Saving<F> {
    request: SnapshotRequest,
    file: F,
    stage: Stage,
    /// Older snapshots were removed for this one already, so a second failure is final.
    made_room: bool,
}

enum Stage {
    Writing { pieces: Box<dyn Iterator<Item = Bytes> + Send>, written: u64, synced: u64, sync_after: u64 },
    Checking(Box<Checking>),
}

impl<F> SnapshotFile<F> {
    /// A buffer for up to `most` bytes from offset `at`. It is empty at the end of the file.
    fn piece(&self, at: u64, most: usize) -> Vec<u8> {
        let rest = usize::try_from(self.length.saturating_sub(at)).unwrap_or(usize::MAX);
        vec![0; rest.min(most)]
    }
}

impl SnapshotFile<OwnedFd> {
    /// [`Snapshots::read`] without the folder's lock, which a snapshot's writer holds during each sync.
    pub(in crate::shell) fn read(&self, at: u64, most: usize) -> io::Result<Vec<u8>> {
        let mut piece = self.piece(at, most);
        File::from(self.file.try_clone()?).read_exact_at(&mut piece, at)?;
        Ok(piece)
    }
}

impl Snapshots<log::Folder> {
    /// Creates the folder again if another program has removed it. Its snapshots then count as missing.
    pub(in crate::shell) fn recreate_if_removed(&mut self) -> io::Result<()> {
        if self.storage.is_removed() {
            self.storage = log::Folder::open(self.storage.path()).map_err(io::Error::other)?;
        }
        Ok(())
    }
}

impl<S: Storage> Snapshots<S> {
    /// Opens the folder, removes unfinished files, and syncs the folder.
    ///
    /// The previous process may have died between a rename and its sync. That snapshot must be durable before the log
    /// is purged up to it.
    ///
    /// # Errors
    /// The storage fails.
    pub fn open(mut storage: S, specs: Vec<TableSpec>) -> io::Result<Snapshots<S>> {
        for name in storage.list()? {
            if name.ends_with(UNFINISHED) {
                storage.remove(&name)?;
                crash_site("snapshot.unfinished.after-remove");
            }
        }
        storage.sync_folder()?;
        let expected = complete(&mut storage)?;
        Ok(Snapshots { expected, ..Snapshots::read_only(storage, specs) })
    }

    /// Opens the folder for inspection, without removing or syncing anything.
    #[must_use]
    pub fn read_only(storage: S, specs: Vec<TableSpec>) -> Snapshots<S> {
        Snapshots { storage, specs, unread: BTreeMap::new(), expected: Vec::new(), sent: Arc::default() }
    }

    /// Loads the snapshot with this file name.
    ///
    /// # Errors
    /// The storage fails, or the snapshot is corrupt.
    pub fn read_whole(&mut self, name: &str) -> io::Result<(SnapshotMeta, State)> {
        let file = self.storage.open(name)?;
        self.load(&file)
    }

    /// Writes a snapshot durably, reads it again, and removes all but the newest ones.
    ///
    /// # Errors
    /// The storage fails, or the snapshot is corrupt.
    pub fn save(&mut self, request: &SnapshotRequest) -> io::Result<()> {
        let mut saving = self.begin_saving(request)?;
        while self.save_step(&mut saving)? {}
        Ok(())
    }

    /// Begins to write a snapshot.
    pub(crate) fn begin_saving(&mut self, request: &SnapshotRequest) -> io::Result<Saving<S::File>> {
        let file = self.create(&unfinished_name(request))?;
        crash_site("snapshot.after-create");
        Ok(Saving { request: request.clone(), file, stage: Stage::first(request), made_room: false })
    }

    /// Writes or verifies one piece. Returns false once the snapshot is saved. After an error, its file is removed.
    pub(crate) fn save_step(&mut self, saving: &mut Saving<S::File>) -> io::Result<bool> {
        let problem = match self.save_piece(saving) {
            Err(problem) => problem,
            saved => return saved,
        };
        // If the removal fails, the next start removes the file.
        let _ = self.storage.remove(&unfinished_name(&saving.request));
        if !(saving.request.alone && log::is_full(&problem) && !saving.made_room && self.make_room()?) {
            return Err(problem);
        }
        saving.made_room = true;
        saving.file = self.create(&unfinished_name(&saving.request))?;
        saving.stage = Stage::first(&saving.request);
        Ok(true)
    }

    /// Removes the damaged files and, if the newest snapshot is intact, all other snapshots. Returns whether it removed
    /// any.
    fn make_room(&mut self) -> io::Result<bool> {
        let mut obsolete = self.damaged_names()?;
        let newest = self.names()?.pop();
        let mut others = complete(&mut self.storage)?;
        others.retain(|name| Some(name) != newest.as_ref());
        if let Some(newest) = newest
            && !others.is_empty()
            && self.is_intact(&newest)
        {
            obsolete.append(&mut others);
        }
        self.expected.retain(|name| !obsolete.contains(name));
        for name in &obsolete {
            self.storage.remove(name)?;
        }
        self.storage.sync_folder()?;
        Ok(!obsolete.is_empty())
    }

    fn is_intact(&mut self, name: &str) -> bool {
        self.check(name).is_ok()
    }

    /// Verifies a file with memory for one block, and returns the sizes of its tables.
    ///
    /// # Errors
    /// The storage fails, or the snapshot is corrupt.
    pub fn check(&mut self, name: &str) -> io::Result<Vec<TableSize>> {
        let (file, mut checking) = self.begin_checking(name)?;
        while self.check_step(&file, &mut checking)? {}
        Ok(checking.sizes().to_vec())
    }

    /// Opens a file for verification.
    pub(in crate::shell) fn begin_checking(&mut self, name: &str) -> io::Result<(S::File, Checking)> {
        let file = self.storage.open(name)?;
        let checking = Checking::begin(&mut self.storage, &file)?;
        Ok((file, checking))
    }

    /// Verifies one block. Returns false once the whole file is verified.
    pub(in crate::shell) fn check_step(&mut self, file: &S::File, checking: &mut Checking) -> io::Result<bool> {
        Ok(checking.step(&mut self.storage, file)?.is_some())
    }

    fn save_piece(&mut self, saving: &mut Saving<S::File>) -> io::Result<bool> {
        let Saving { request, file, stage, .. } = saving;
        match stage {
            Stage::Writing { pieces, written, synced, sync_after } => match pieces.next() {
                Some(piece) => {
                    self.storage.write_at(file, *written, &[IoSlice::new(&piece)])?;
                    *written += piece.len() as u64;
                    crash_site("snapshot.after-piece");

                    if *written - *synced >= *sync_after {
                        self.storage.sync(file)?;
                        // Verification must read from the device. Dropping a large file's cache at once would occupy a
                        // CPU for long.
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
                    let keep = if request.alone { 1 } else { KEEP };
                    self.finish(file, &unfinished_name(request), &name_of(request.meta.last.index), keep)?;
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }

    /// Loads the newest intact snapshot. Newer files that fail to load are set aside and described.
    ///
    /// # Errors
    /// The folder cannot be listed or changed. An unreadable file is no error.
    pub fn newest(&mut self) -> io::Result<Newest> {
        let (found, problems) = self.find_newest()?;
        let descriptions = problems.iter().map(|(name, problem)| format!("{name}: {problem}")).collect();
        for (name, problem) in problems {
            self.set_aside(&name, problem)?;
        }
        Ok((found, descriptions))
    }

    /// [`Snapshots::newest`] without setting any file aside.
    ///
    /// # Errors
    /// The folder cannot be read.
    pub fn find_newest(&mut self) -> io::Result<Found> {
        let mut problems = Vec::new();
        for name in self.names()?.into_iter().rev() {
            // The error may be transient, or in the page cache. So the second attempt reads from the device.
            match self.read_whole(&name).or_else(|_| self.read_from_device(&name)) {
                Ok(found) => return Ok((Some(found), problems)),
                Err(problem) => problems.push((name, problem)),
            }
        }
        Ok((None, problems))
    }

    /// The newest intact snapshot, or the empty initial state if there are no snapshots.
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

    /// Excludes a file from transfers and from recovery.
    ///
    /// A damaged file is renamed to `*.damaged` for inspection. The next saved snapshot removes all such files but the
    /// newest. An unreadable or unsupported file may be intact, and the log may depend on it. So it keeps its name
    /// until the next snapshot is saved.
    ///
    /// # Errors
    /// The storage fails.
    pub fn set_aside(&mut self, name: &str, problem: io::Error) -> io::Result<()> {
        if !is_damage(&problem) {
            self.unread.insert(name.to_owned(), problem);
            return Ok(());
        }
        self.expected.retain(|expected| expected != name);
        crash_site("snapshot.set-aside.before-rename");
        self.storage.rename(name, &format!("{name}{DAMAGED}"))?;
        crash_site("snapshot.set-aside.after-rename");
        self.storage.sync_folder()
    }

    /// The snapshots that another program has removed. Each is returned once.
    pub(in crate::shell) fn take_missing(&mut self) -> io::Result<Vec<String>> {
        let present = complete(&mut self.storage)?;
        Ok(self.expected.extract_if(.., |name| !present.contains(name)).collect())
    }

    /// The names of the `*.damaged` files, the newest last.
    fn damaged_names(&mut self) -> io::Result<Vec<String>> {
        let mut names = self.storage.list()?;
        names.retain(|name| name.ends_with(DAMAGED));
        Ok(names)
    }

    /// The newest unreadable or unsupported file, with its error.
    pub(in crate::shell) fn unread(&self) -> Option<(&str, &io::Error)> {
        self.unread.last_key_value().map(|(name, problem)| (name.as_str(), problem))
    }

    /// Opens the newest snapshot for a transfer. Only its head is verified, because the receiver verifies the blocks.
    ///
    /// # Errors
    /// The storage fails, or the snapshot is corrupt.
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
    /// The storage fails, or the snapshot is corrupt.
    pub fn read(&mut self, snapshot: &SnapshotFile<S::File>, at: u64, most: usize) -> io::Result<Vec<u8>> {
        let mut piece = snapshot.piece(at, most);
        self.storage.read_at(&snapshot.file, at, &mut piece)?;
        Ok(piece)
    }

    /// Creates a file, or reuses the spare. Removing a large file would block the log's syncs for 0.1 s or more.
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
        // After a crash, the new content must not appear under the file's old name.
        self.storage.sync_folder()?;
        crash_site("snapshot.spare.after-folder-sync");
        let file = self.storage.open(name)?;
        // If the disk loses the coming writes, the old content must not verify as the new snapshot. Zeroing its start
        // is enough, because each block's checksum depends on the earlier blocks.
        let beginning = usize::try_from(self.storage.length(&file)?).unwrap_or(usize::MAX).min(BEGINNING_BYTES);
        self.storage.write_at(&file, 0, &[IoSlice::new(&vec![0; beginning])])?;
        crash_site("snapshot.spare.before-sync");
        self.storage.sync(&file)?;
        Ok(file)
    }

    /// Gives a verified file its final `name` durably, and keeps only the newest `keep` snapshots.
    fn finish(&mut self, file: &S::File, unfinished: &str, name: &str, keep: usize) -> io::Result<()> {
        self.storage.sync(file)?;
        crash_site("snapshot.before-rename");
        self.storage.rename(unfinished, name)?;
        crash_site("snapshot.after-rename");
        self.storage.sync_folder()?;
        crash_site("snapshot.before-dropping-the-oldest");

        self.unread.remove(name);
        let mut kept = self.names()?;
        // During a transfer no file becomes the spare, because the sender may still read it.
        let oldest = kept.drain(..kept.len().saturating_sub(keep)).next_back();
        self.expected.clone_from(&kept);
        if let Some(oldest) = oldest
            && keep == KEEP
            && Arc::strong_count(&self.sent) == 1
        {
            self.storage.rename(&oldest, SPARE)?;
            crash_site("snapshot.after-dropping-the-oldest");
        }

        let mut obsolete = complete(&mut self.storage)?;
        obsolete.retain(|name| !kept.contains(name));
        let mut damaged = self.damaged_names()?;
        damaged.pop();
        for old in obsolete.iter().chain(&damaged) {
            self.storage.remove(old)?;
        }
        self.unread.clear();

        self.storage.sync_folder()?;
        crash_site("snapshot.kept");
        Ok(())
    }

    /// The names of the complete snapshots that are not set aside, the newest last.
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
/// The read fails, or the snapshot is corrupt.
pub fn load_stream(source: &mut dyn io::Read, specs: &[TableSpec]) -> io::Result<(SnapshotMeta, State)> {
    let mut blocks = Blocks::begin(source)?;
    let mut restore = Restore::new(specs);
    while let Some((begin, block)) = blocks.follow(source)? {
        restore.push(block).map_err(|problem| at(begin, &problem))?;
    }
    Ok((blocks.meta, restore.finish().map_err(refused)?))
}

/// Checks a snapshot in a stream, with memory for one block, and shows its live rows to `visit`.
///
/// # Errors
/// The read fails, or the snapshot is corrupt.
pub fn check_stream(
    source: &mut dyn io::Read,
    specs: &[TableSpec],
    visit: Visit<'_>,
) -> io::Result<(SnapshotMeta, Outline)> {
    let mut blocks = Blocks::begin(source)?;
    let mut check = Check::default();
    while let Some((begin, block)) = blocks.follow(source)? {
        check.push_visiting(block, visit).map_err(|problem| at(begin, &problem))?;
    }
    Ok((blocks.meta, check.outline(specs).map_err(refused)?))
}

/// Encodes a snapshot file, piece by piece.
pub fn snapshot_pieces(meta: &SnapshotMeta, state: &State) -> impl Iterator<Item = Bytes> + Send + use<> {
    std::iter::once(snapshot_head(meta)).chain(state.snapshot())
}

/// The first piece of a snapshot's file. The blocks of the state follow.
pub fn snapshot_head(meta: &SnapshotMeta) -> Bytes {
    Bytes::from(encode_head(meta))
}

impl<F> Saving<F> {
    /// Adapts the size of syncs to the duration of the last step, if that was a sync: [`SYNC_EVERY`] bytes for each
    /// millisecond. On a disk with slow syncs, many small ones would take so long that the log grows meanwhile.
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
    fn first(request: &SnapshotRequest) -> Stage {
        let pieces = Box::new(snapshot_pieces(&request.meta, &request.state));
        Stage::Writing { pieces, written: 0, synced: 0, sync_after: SYNC_EVERY }
    }
}

/// Whether only a member with a log can have written this file.
pub(in crate::shell) fn needs_log(name: &str) -> bool {
    name.starts_with(PREFIX) || name == term_starts::FILE
}

/// The free bytes that the next snapshot needs, if it is as large as the largest and replaces the others.
pub(in crate::shell) fn room_for_next<S: Storage>(storage: &mut S) -> u64 {
    // The caller reports an unreadable folder or file when it loads the snapshots.
    let names = complete(storage).unwrap_or_default();
    let length = |name: &String| storage.open(name).and_then(|file| storage.length(&file)).ok();
    let lengths: Vec<u64> = names.iter().filter_map(length).collect();
    lengths.iter().max().map_or(0, |largest| (2 * largest).saturating_sub(lengths.iter().sum()))
}

fn unfinished_name(request: &SnapshotRequest) -> String {
    format!("{}{UNFINISHED}", name_of(request.meta.last.index))
}

fn name_of(index: Index) -> String {
    format!("{PREFIX}{:020}", index.0)
}
