//! Object store of an archive, and its implementation as a folder. An object is put once, as a whole, and never changed.
//! A listing has only whole objects. Nothing here knows what an object holds.

use std::io::{self, IoSlice, Read};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, Weak};

use bytes::Bytes;
use log::{Folder, FolderError, Storage, crash_site};

use super::UNPOISONED;

/// A place for objects with names.
pub trait ObjectStore: Send {
    /// The names of all objects directly in this place, in order.
    ///
    /// # Errors
    /// The place's own.
    fn list(&mut self) -> io::Result<Vec<String>>;

    /// Shows the same names one by one, in any order. A store with long listings does so without holding them all.
    ///
    /// # Errors
    /// The place's own.
    fn visit(&mut self, show: &mut dyn FnMut(&str)) -> io::Result<()> {
        self.list()?.iter().for_each(|name| show(name));
        Ok(())
    }

    /// Puts an object there, durably, in place of one of the same name, and gives its length in bytes. After an error it
    /// may or may not be there, as a whole.
    ///
    /// # Errors
    /// The place's own.
    fn put(&mut self, name: &str, pieces: &mut dyn Iterator<Item = Bytes>) -> io::Result<u64>;

    /// An object, to be read from its first byte on.
    ///
    /// # Errors
    /// The place's own; also that there is none of this name.
    fn open(&mut self, name: &str) -> io::Result<Box<dyn Read + '_>>;

    /// Removes an object.
    ///
    /// # Errors
    /// The place's own.
    fn remove(&mut self, name: &str) -> io::Result<()>;

    /// The names of the folders directly below, in order. `list` has none of their objects.
    ///
    /// # Errors
    /// The place's own.
    fn folders(&mut self) -> io::Result<Vec<String>> {
        Ok(Vec::new())
    }

    /// The size of the objects of the last `list`; 0 if a listing does not tell it.
    fn listed_bytes(&self) -> u64 {
        0
    }
}

/// What is not whole yet bears this behind its name.
const UNFINISHED: &str = ".unfinished";
/// Bytes after which what was written is synced.
const SYNC_EVERY: u64 = 4 << 20;

/// A folder of files. Several stores can share it: each holds the mutex only for one step.
pub struct FolderStore<S: Storage = Folder>(Arc<Mutex<S>>);

impl FolderStore {
    /// Opens the folder for one writer, creating it if need be.
    ///
    /// # Errors
    /// Somebody else writes there, or the system refuses.
    pub fn open(path: &Path) -> io::Result<FolderStore> {
        FolderStore::over(Folder::open(path).map_err(io::Error::other)?)
    }

    /// The same, but it shares the folder with the stores of `held` while one of them is left.
    pub(super) fn shared(path: &Path, held: &mut Weak<Mutex<Folder>>) -> io::Result<FolderStore> {
        let store = held.upgrade().map_or_else(|| FolderStore::open(path), |folder| Ok(FolderStore(folder)))?;
        *held = Arc::downgrade(&store.0);
        Ok(store)
    }

    /// Opens the folder to read, whoever writes there.
    ///
    /// # Errors
    /// There is none, or the system refuses.
    pub fn look(path: &Path) -> io::Result<FolderStore> {
        let folder = Folder::inspect(path).map_err(|error| match &error {
            FolderError::NotOpened { source, .. } => io::Error::new(source.kind(), error),
            FolderError::Locked { .. } => io::Error::other(error),
        })?;
        Ok(FolderStore(Arc::new(Mutex::new(folder))))
    }
}

impl<S: Storage> FolderStore<S> {
    /// Over a folder that nobody else writes to.
    ///
    /// # Errors
    /// What is left of an object that was not finished cannot be removed.
    pub(crate) fn over(mut folder: S) -> io::Result<FolderStore<S>> {
        for name in folder.list()?.iter().filter(|name| name.ends_with(UNFINISHED)) {
            folder.remove(name)?;
        }
        Ok(FolderStore(Arc::new(Mutex::new(folder))))
    }

    fn folder(&self) -> MutexGuard<'_, S> {
        self.0.lock().expect(UNPOISONED)
    }

    /// Writes an object under the one name, and gives it the other when it is whole and durable.
    fn write(&mut self, unfinished: &str, name: &str, pieces: &mut dyn Iterator<Item = Bytes>) -> io::Result<u64> {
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

    fn put(&mut self, name: &str, pieces: &mut dyn Iterator<Item = Bytes>) -> io::Result<u64> {
        let unfinished = format!("{name}{UNFINISHED}");
        let put = self.write(&unfinished, name, pieces);
        if put.is_err() {
            // It may fill the disk. What cannot be removed now is removed when the folder is opened again.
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
