//! The object store of an archive, and its implementation as a folder. Each put is atomic, so a listing has only
//! complete objects.

use std::io::{self, IoSlice, Read};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, Weak};

use bytes::Bytes;
use log::{Folder, FolderError, Storage, crash_site};

use super::UNPOISONED;

/// A store of named objects with opaque content.
pub trait ObjectStore: Send {
    /// The sorted names of all objects, without those in subfolders.
    ///
    /// # Errors
    /// The store fails.
    fn list(&mut self) -> io::Result<Vec<String>>;

    /// Calls `visit` with each name of `list`, in any order. A store with long listings streams them to save memory.
    ///
    /// # Errors
    /// The store fails.
    fn visit(&mut self, visit: &mut dyn FnMut(&str)) -> io::Result<()> {
        self.list()?.iter().for_each(|name| visit(name));
        Ok(())
    }

    /// Durably writes an object, replacing one of the same name, and returns its length in bytes. After an error, the
    /// write has taken effect completely or not at all.
    ///
    /// # Errors
    /// The store fails, or a piece does.
    fn put(&mut self, name: &str, pieces: &mut dyn Iterator<Item = io::Result<Bytes>>) -> io::Result<u64>;

    /// Opens an object for sequential reading.
    ///
    /// # Errors
    /// The store fails, or the object does not exist.
    fn open(&mut self, name: &str) -> io::Result<Box<dyn Read + '_>>;

    /// Removes an object.
    ///
    /// # Errors
    /// The store fails.
    fn remove(&mut self, name: &str) -> io::Result<()>;

    /// The names of the folders directly below, in order. `list` has none of their objects.
    ///
    /// # Errors
    /// The store fails.
    fn folders(&mut self) -> io::Result<Vec<String>> {
        Ok(Vec::new())
    }

    /// The total bytes of the objects of the last `list`; 0 if the store's listings have no sizes.
    fn listed_bytes(&self) -> u64 {
        0
    }
}

/// The name suffix of a file that is still being written.
const UNFINISHED: &str = ".unfinished";
/// A put syncs its file each time it has written this many bytes.
const SYNC_EVERY: u64 = 4 << 20;

/// A folder of files. Several stores can share it: each holds the mutex only for one file operation.
pub struct FolderStore<S: Storage = Folder>(Arc<Mutex<S>>);

impl FolderStore {
    /// Opens the folder for one writer, creating it if need be.
    ///
    /// # Errors
    /// Another writer holds the lock, or a system call fails.
    pub fn open(path: &Path) -> io::Result<FolderStore> {
        FolderStore::over(Folder::open(path).map_err(io::Error::other)?)
    }

    /// Like `open`, but shares the folder and its lock with the stores that earlier calls with the same `held`
    /// returned, if one is still open.
    pub(super) fn shared(path: &Path, held: &mut Weak<Mutex<Folder>>) -> io::Result<FolderStore> {
        let store = held.upgrade().map_or_else(|| FolderStore::open(path), |folder| Ok(FolderStore(folder)))?;
        *held = Arc::downgrade(&store.0);
        Ok(store)
    }

    /// Opens the folder read-only, without the lock.
    ///
    /// # Errors
    /// The folder does not exist, or a system call fails.
    pub fn open_existing(path: &Path) -> io::Result<FolderStore> {
        let folder = Folder::inspect(path).map_err(|error| match &error {
            FolderError::NotOpened { source, .. } => io::Error::new(source.kind(), error),
            FolderError::Locked { .. } => io::Error::other(error),
        })?;
        Ok(FolderStore(Arc::new(Mutex::new(folder))))
    }
}

impl<S: Storage> FolderStore<S> {
    /// Wraps a folder that has no other writer, and removes its unfinished objects.
    ///
    /// # Errors
    /// The folder cannot be listed, or an unfinished object cannot be removed.
    pub(crate) fn over(mut folder: S) -> io::Result<FolderStore<S>> {
        for name in folder.list()?.iter().filter(|name| name.ends_with(UNFINISHED)) {
            folder.remove(name)?;
        }
        Ok(FolderStore(Arc::new(Mutex::new(folder))))
    }

    fn folder(&self) -> MutexGuard<'_, S> {
        self.0.lock().expect(UNPOISONED)
    }

    /// Writes and syncs the file `unfinished`, then renames it to `name`.
    fn write(
        &mut self,
        unfinished: &str,
        name: &str,
        pieces: &mut dyn Iterator<Item = io::Result<Bytes>>,
    ) -> io::Result<u64> {
        let created = self.folder().create(unfinished);
        let file = match created {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                self.folder().remove(unfinished)?;
                self.folder().create(unfinished)?
            }
            created => created?,
        };
        crash_site("backup.after-create");

        let mut written = 0;
        let mut synced = 0;
        for piece in pieces {
            let piece = piece?;
            self.folder().write_at(&file, written, &[IoSlice::new(&piece)])?;
            written += piece.len() as u64;
            crash_site("backup.after-piece");
            if written - synced >= SYNC_EVERY {
                self.folder().sync(&file)?;
                synced = written;
            }
        }

        crash_site("backup.before-sync");
        self.folder().sync(&file)?;
        crash_site("backup.before-rename");
        self.folder().rename(unfinished, name)?;
        crash_site("backup.after-rename");
        self.folder().sync_folder()?;
        crash_site("backup.after-folder-sync");
        Ok(written)
    }
}

impl<S: Storage> ObjectStore for FolderStore<S> {
    fn list(&mut self) -> io::Result<Vec<String>> {
        let mut names = self.folder().list()?;
        names.retain(|name| !name.ends_with(UNFINISHED) && !name.ends_with('/'));
        Ok(names)
    }

    fn put(&mut self, name: &str, pieces: &mut dyn Iterator<Item = io::Result<Bytes>>) -> io::Result<u64> {
        let unfinished = format!("{name}{UNFINISHED}");
        let put = self.write(&unfinished, name, pieces);
        if put.is_err() {
            // The partial file may fill the disk. If this removal fails, the next open removes the file.
            let _ = self.folder().remove(&unfinished);
        }
        put
    }

    fn open(&mut self, name: &str) -> io::Result<Box<dyn Read + '_>> {
        let file = self.folder().open(name)?;
        let end = self.folder().length(&file)?;
        Ok(Box::new(Reading { store: self, file, at: 0, end }))
    }

    fn remove(&mut self, name: &str) -> io::Result<()> {
        crash_site("backup.before-remove");
        self.folder().remove(name)?;
        crash_site("backup.after-remove");
        self.folder().sync_folder()
    }

    fn folders(&mut self) -> io::Result<Vec<String>> {
        let names = self.folder().list()?;
        Ok(names.iter().filter_map(|name| Some(name.strip_suffix('/')?.to_owned())).collect())
    }
}

/// A file that is read from its first to its last byte.
struct Reading<'s, S: Storage> {
    store: &'s FolderStore<S>,
    file: S::File,
    at: u64,
    end: u64,
}

impl<S: Storage> Read for Reading<'_, S> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let left = usize::try_from(self.end - self.at).unwrap_or(usize::MAX);
        let count = buffer.len().min(left);
        self.store.folder().read_at(&self.file, self.at, &mut buffer[..count])?;
        self.at += count as u64;
        Ok(count)
    }
}
