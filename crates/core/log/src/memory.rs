//! In-memory [`Storage`] that simulates crashes. It loses unsynced changes in every way that the trait allows.
//!
//! Deterministic: the same calls and the same seeds give the same bytes. Tests and the simulator use it.

mod bit_rot;

use std::collections::BTreeMap;
use std::io::{self, IoSlice};
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use plumbing::random::Random;

use self::bit_rot::DelayedWrite;
pub use self::bit_rot::MisdirectedWrite;
use crate::error::Operation;
use crate::storage::Storage;

/// The size of a sector in bytes. A crash keeps, loses or tears each unsynced sector independently.
const SECTOR: usize = 512;

/// A handle to a folder in memory; clones share the folder.
///
/// A handle belongs to one incarnation of the process, from a start to its death. After [`kill`](MemoryStorage::kill)
/// or [`crash`](MemoryStorage::crash), every operation through an older handle fails.
#[derive(Clone, Debug)]
pub struct MemoryStorage {
    disk: Arc<Mutex<Disk>>,
    incarnation: u64,
}

/// An open file of a [`MemoryStorage`].
#[derive(Clone, Copy, Debug)]
pub struct MemoryFile {
    inode: u64,
}

#[derive(Clone, Debug, Default)]
struct Disk {
    incarnation: u64,
    inodes: BTreeMap<u64, Inode>,
    inodes_made: u64,
    names: BTreeMap<String, u64>,
    durable_names: BTreeMap<String, u64>,
    unsynced_names: Vec<NameChange>,
    /// The number of mutating operations that still succeed.
    operations_left: Option<u64>,
    /// The next operation of this kind fails with this error.
    failing: Option<(Operation, io::ErrorKind)>,
    /// Bytes that all files together may have.
    capacity: Option<u64>,
    /// A fault that waits for a matching write.
    misdirection: Option<MisdirectedWrite>,
    /// A misdirected write that takes effect when the next write to its file is synced.
    late: Option<DelayedWrite>,
}

#[derive(Clone, Debug, Default)]
struct Inode {
    /// The content in the page cache, which reads return.
    cached: Vec<u8>,
    /// The content on the device, which survives a power loss.
    durable: Vec<u8>,
    /// The changes since the last sync, in order.
    unsynced: Vec<Change>,
    /// The offset and the correct value of each corrupted durable byte.
    corrupted: BTreeMap<usize, u8>,
    /// The end of the nonzero bytes that became durable since the file was created or recycled. Later bytes are unused
    /// or stale.
    used_end: usize,
    /// Bytes that cannot be read.
    unreadable: Option<Range<usize>>,
}

#[derive(Clone, Debug)]
enum Change {
    Write { offset: usize, bytes: Vec<u8> },
    Length(usize),
}

#[derive(Clone, Debug)]
enum NameChange {
    Created { name: String, inode: u64 },
    Renamed { from: String, to: String, inode: u64 },
    Removed { name: String },
}

impl MemoryStorage {
    /// An empty folder.
    #[must_use]
    pub fn new() -> MemoryStorage {
        MemoryStorage { disk: Arc::default(), incarnation: 0 }
    }

    /// Simulates the death of the process. Unsynced changes stay in the page cache. Returns the next incarnation's
    /// handle.
    #[must_use]
    pub fn kill(&self) -> MemoryStorage {
        let mut disk = self.locked();
        disk.incarnation += 1;
        disk.operations_left = None;
        disk.failing = None;
        disk.misdirection = None;
        MemoryStorage { disk: Arc::clone(&self.disk), incarnation: disk.incarnation }
    }

    /// Simulates a power loss. The seed decides independently whether each unsynced sector, length change and name
    /// change survives. Some sectors are torn. Returns the next incarnation's handle.
    #[must_use]
    pub fn crash(&self, seed: u64) -> MemoryStorage {
        let next = self.kill();
        self.locked().lose_power(&mut Random(seed));
        next
    }

    /// An independent copy of the folder, including its unsynced changes.
    #[must_use]
    pub fn fork(&self) -> MemoryStorage {
        let disk = self.locked().clone();
        let incarnation = disk.incarnation;
        MemoryStorage { disk: Arc::new(Mutex::new(disk)), incarnation }
    }

    /// Lets `operations` more mutating operations succeed. All later ones fail, as if the process had been killed.
    pub fn halt_after(&self, operations: u64) {
        self.locked().operations_left = Some(operations);
    }

    /// Makes the next such operation fail once. A failed sync writes nothing but marks the pages clean, as Linux does.
    pub fn fail_next(&self, operation: Operation, error: io::ErrorKind) {
        self.locked().failing = Some((operation, error));
    }

    /// Cancels [`fail_next`](MemoryStorage::fail_next).
    pub fn fail_nothing(&self) {
        self.locked().failing = None;
    }

    /// Limits the total size of all files. An operation that would exceed the limit fails with `StorageFull`.
    pub fn set_capacity(&self, bytes: Option<u64>) {
        self.locked().capacity = bytes;
    }

    /// The names of all files, sorted.
    #[must_use]
    pub fn names(&self) -> Vec<String> {
        self.locked().names.keys().cloned().collect()
    }

    /// The file's content in the page cache.
    #[must_use]
    pub fn content(&self, name: &str) -> Option<Vec<u8>> {
        let disk = self.locked();
        disk.names.get(name).map(|inode| disk.inodes[inode].cached.clone())
    }

    /// Changes a file from outside, as corruption or an operator would. The whole file becomes durable. A missing file
    /// is created.
    pub fn edit(&self, name: &str, change: impl FnOnce(&mut Vec<u8>)) {
        let mut disk = self.locked();
        if !disk.names.contains_key(name) {
            let inode = disk.new_inode();
            disk.names.insert(name.to_owned(), inode);
            disk.durable_names.insert(name.to_owned(), inode);
        }
        let inode = disk.names[name];
        let inode = disk.inodes.entry(inode).or_default();
        change(&mut inode.cached);
        inode.durable.clone_from(&inode.cached);
        inode.unsynced.clear();
    }

    /// Durably deletes a file from outside.
    pub fn lose(&self, name: &str) {
        let mut disk = self.locked();
        disk.names.remove(name);
        disk.durable_names.remove(name);
    }

    fn locked(&self) -> MutexGuard<'_, Disk> {
        self.disk.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Locks the disk for an operation. Fails if the handle is stale or an injected fault applies.
    fn enter(&self, operation: Operation) -> io::Result<MutexGuard<'_, Disk>> {
        let mut disk = self.locked();
        if disk.incarnation != self.incarnation {
            return Err(io::Error::other("the process that held this handle is gone"));
        }
        let changing = !matches!(operation, Operation::List | Operation::Open | Operation::Measure | Operation::Read);
        if changing && let Some(left) = &mut disk.operations_left {
            if *left == 0 {
                return Err(io::Error::other("halted here"));
            }
            *left -= 1;
        }
        if let Some((failing, error)) = disk.failing
            && failing == operation
            && operation != Operation::Sync
        {
            disk.failing = None;
            return Err(error.into());
        }
        Ok(disk)
    }
}

impl Default for MemoryStorage {
    fn default() -> Self {
        MemoryStorage::new()
    }
}

impl Disk {
    fn new_inode(&mut self) -> u64 {
        self.inodes_made += 1;
        self.inodes.insert(self.inodes_made, Inode::default());
        self.inodes_made
    }

    fn inode(&mut self, file: &MemoryFile) -> io::Result<&mut Inode> {
        self.inodes.get_mut(&file.inode).ok_or_else(|| io::Error::other("the file was lost in a crash"))
    }

    /// Checks that the capacity lets the file grow to `length` bytes.
    fn check_space(&self, file: &MemoryFile, length: usize) -> io::Result<()> {
        let Some(capacity) = self.capacity else {
            return Ok(());
        };
        let others = self.names.values().filter(|&&inode| inode != file.inode);
        let used: usize = others.map(|inode| self.inodes[inode].cached.len()).sum();
        if (used + length) as u64 > capacity { Err(io::ErrorKind::StorageFull.into()) } else { Ok(()) }
    }

    fn lose_power(&mut self, rng: &mut Random) {
        // Crashes that keep almost all or almost no changes find other bugs than an even mix does.
        let keep_percent = [0, 10, 50, 90, 100][rng.below(5)];
        self.late = None;
        for inode in self.inodes.values_mut() {
            for change in std::mem::take(&mut inode.unsynced) {
                change.apply_partly(inode, keep_percent, rng);
            }
            inode.cached.clone_from(&inode.durable);
        }
        for change in std::mem::take(&mut self.unsynced_names) {
            if rng.percent(keep_percent) {
                change.apply(&mut self.durable_names);
            }
        }
        self.names.clone_from(&self.durable_names);
        let named: Vec<u64> = self.names.values().copied().collect();
        self.inodes.retain(|inode, _| named.contains(inode));
    }
}

impl Inode {
    fn change(&mut self, change: Change) {
        change.apply(&mut self.cached);
        self.unsynced.push(change);
    }

    /// Writes to the device. Overwriting repairs corrupted bytes and bad sectors.
    fn put_durable(&mut self, offset: usize, bytes: &[u8]) {
        put(&mut self.durable, offset, bytes);
        let end = offset + bytes.len();
        if let Some(used_end) = bit_rot::used_length(bytes) {
            self.used_end = self.used_end.max(offset + used_end);
        }
        self.corrupted.retain(|at, _| *at < offset || *at >= end);
        self.unreadable.take_if(|range| range.start < end && offset < range.end);
    }

    fn resize_durable(&mut self, length: usize) {
        self.durable.resize(length, 0);
        self.corrupted.retain(|at, _| *at < length);
    }
}

impl Change {
    fn apply(&self, content: &mut Vec<u8>) {
        match self {
            Change::Write { offset, bytes } => put(content, *offset, bytes),
            Change::Length(length) => content.resize(*length, 0),
        }
    }

    fn apply_durably(&self, inode: &mut Inode) {
        match self {
            Change::Write { offset, bytes } => inode.put_durable(*offset, bytes),
            Change::Length(length) => inode.resize_durable(*length),
        }
    }

    fn apply_partly(&self, inode: &mut Inode, keep_percent: u64, rng: &mut Random) {
        match self {
            Change::Length(_) if rng.percent(keep_percent) => self.apply_durably(inode),
            Change::Length(_) => {}
            Change::Write { offset, bytes } => {
                let mut begin = 0;
                while begin < bytes.len() {
                    let end = bytes.len().min(begin + SECTOR - (offset + begin) % SECTOR);
                    let torn = rng.percent(5);
                    let kept_end = if torn { begin + rng.below(end - begin + 1) } else { end };
                    if rng.percent(keep_percent) {
                        inode.put_durable(offset + begin, &bytes[begin..kept_end]);
                    }
                    begin = end;
                }
            }
        }
    }
}

fn put(content: &mut Vec<u8>, offset: usize, bytes: &[u8]) {
    let end = offset + bytes.len();
    if content.len() < end {
        content.resize(end, 0);
    }
    content[offset..end].copy_from_slice(bytes);
}

impl NameChange {
    fn apply(&self, names: &mut BTreeMap<String, u64>) {
        match self {
            NameChange::Created { name, inode } => {
                names.insert(name.clone(), *inode);
            }
            NameChange::Renamed { from, to, inode } => {
                names.remove(from);
                names.insert(to.clone(), *inode);
            }
            NameChange::Removed { name } => {
                names.remove(name);
            }
        }
    }
}

fn index(value: u64) -> io::Result<usize> {
    usize::try_from(value).map_err(|_| io::ErrorKind::InvalidInput.into())
}

impl Storage for MemoryStorage {
    type File = MemoryFile;

    fn list(&mut self) -> io::Result<Vec<String>> {
        Ok(self.enter(Operation::List)?.names.keys().cloned().collect())
    }

    fn create(&mut self, name: &str) -> io::Result<MemoryFile> {
        let mut disk = self.enter(Operation::Create)?;
        if disk.names.contains_key(name) {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        let inode = disk.new_inode();
        disk.names.insert(name.to_owned(), inode);
        disk.unsynced_names.push(NameChange::Created { name: name.to_owned(), inode });
        Ok(MemoryFile { inode })
    }

    fn open(&mut self, name: &str) -> io::Result<MemoryFile> {
        let disk = self.enter(Operation::Open)?;
        disk.names.get(name).map(|&inode| MemoryFile { inode }).ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    fn length(&mut self, file: &MemoryFile) -> io::Result<u64> {
        Ok(self.enter(Operation::Measure)?.inode(file)?.cached.len() as u64)
    }

    fn allocate(&mut self, file: &MemoryFile, length: u64) -> io::Result<()> {
        let mut disk = self.enter(Operation::Allocate)?;
        let length = index(length)?;
        disk.check_space(file, length)?;
        disk.inode(file)?.change(Change::Length(length));
        Ok(())
    }

    fn truncate(&mut self, file: &MemoryFile, length: u64) -> io::Result<()> {
        let mut disk = self.enter(Operation::Write)?;
        disk.inode(file)?.change(Change::Length(index(length)?));
        Ok(())
    }

    fn room(&mut self) -> io::Result<u64> {
        let disk = self.enter(Operation::Measure)?;
        let used: usize = disk.names.values().map(|inode| disk.inodes[inode].cached.len()).sum();
        Ok(disk.capacity.map_or(u64::MAX, |capacity| capacity.saturating_sub(used as u64)))
    }

    fn read_at(&mut self, file: &MemoryFile, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        let mut disk = self.enter(Operation::Read)?;
        let offset = index(offset)?;
        let end = offset.checked_add(buffer.len()).ok_or(io::ErrorKind::InvalidInput)?;
        let inode = disk.inode(file)?;
        if inode.unreadable.as_ref().is_some_and(|range| range.start < end && offset < range.end) {
            return Err(io::Error::other("input/output error: a bad sector"));
        }
        let bytes = inode.cached.get(offset..end).ok_or(io::ErrorKind::UnexpectedEof)?;
        buffer.copy_from_slice(bytes);
        Ok(())
    }

    fn write_at(&mut self, file: &MemoryFile, offset: u64, parts: &[IoSlice<'_>]) -> io::Result<()> {
        let mut disk = self.enter(Operation::Write)?;
        let offset = index(offset)?;
        let bytes: Vec<u8> = parts.iter().flat_map(|part| part.iter().copied()).collect();
        let end = offset.checked_add(bytes.len()).ok_or(io::ErrorKind::InvalidInput)?;
        if end > disk.inode(file)?.cached.len() {
            disk.check_space(file, end)?;
        }
        disk.inode(file)?.change(Change::Write { offset, bytes });
        Ok(())
    }

    fn sync(&mut self, file: &MemoryFile) -> io::Result<()> {
        let mut disk = self.enter(Operation::Sync)?;
        if let Some((Operation::Sync, error)) = disk.failing {
            disk.failing = None;
            disk.inode(file)?.unsynced.clear();
            return Err(error.into());
        }
        disk.inode(file)?;
        disk.write_back(file.inode);
        Ok(())
    }

    fn drop_cache(&mut self, file: &MemoryFile, end: u64) -> io::Result<()> {
        let mut disk = self.enter(Operation::Read)?;
        let inode = disk.inode(file)?;
        let mut reloaded = inode.durable.clone();
        for change in &inode.unsynced {
            change.apply(&mut reloaded);
        }
        match usize::try_from(end) {
            Ok(end) if end < inode.cached.len() => {
                let end = end.min(reloaded.len());
                inode.cached[..end].copy_from_slice(&reloaded[..end]);
            }
            _ => inode.cached = reloaded,
        }
        Ok(())
    }

    fn rename(&mut self, from: &str, to: &str) -> io::Result<()> {
        let mut disk = self.enter(Operation::Rename)?;
        let inode = disk.names.remove(from).ok_or(io::ErrorKind::NotFound)?;
        if to.ends_with(".spare") {
            disk.inodes.entry(inode).or_default().mark_unused();
        }
        disk.names.insert(to.to_owned(), inode);
        disk.unsynced_names.push(NameChange::Renamed { from: from.to_owned(), to: to.to_owned(), inode });
        Ok(())
    }

    fn remove(&mut self, name: &str) -> io::Result<()> {
        let mut disk = self.enter(Operation::Remove)?;
        disk.names.remove(name).ok_or(io::ErrorKind::NotFound)?;
        disk.unsynced_names.push(NameChange::Removed { name: name.to_owned() });
        Ok(())
    }

    fn sync_folder(&mut self) -> io::Result<()> {
        let mut disk = self.enter(Operation::SyncFolder)?;
        disk.unsynced_names.clear();
        disk.durable_names = disk.names.clone();
        Ok(())
    }
}
