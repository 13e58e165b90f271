//! Object store of an archive, and its implementation as a folder. An object is put once, as a whole, and never changed.
//! A listing has only whole objects. Nothing here knows what an object holds.

use std::io::{self, IoSlice, Read};
use std::path::Path;

use bytes::Bytes;
use log::{Folder, Storage, crash_site};

/// A place for objects with names.
pub trait ObjectStore: Send {
    /// The names of all objects, in order.
    ///
    /// # Errors
    /// The place's own.
    fn list(&mut self) -> io::Result<Vec<String>>;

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
}

/// What is not whole yet bears this behind its name.
const UNFINISHED: &str = ".unfinished";
/// Bytes after which what was written is synced.
const SYNC_EVERY: u64 = 4 << 20;

/// A folder of files.
pub struct FolderStore<S: Storage = Folder>(S);

impl FolderStore {
    /// Opens the folder for one writer, creating it if need be.
    ///
    /// # Errors
    /// Somebody else writes there, or the system refuses.
    pub fn open(path: &Path) -> io::Result<FolderStore> {
        FolderStore::over(Folder::open(path).map_err(io::Error::other)?)
    }

    /// Opens the folder to read, whoever writes there.
    ///
    /// # Errors
    /// There is none, or the system refuses.
    pub fn look(path: &Path) -> io::Result<FolderStore> {
        Ok(FolderStore(Folder::inspect(path).map_err(io::Error::other)?))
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
        Ok(FolderStore(folder))
    }

    /// Writes an object under the one name, and gives it the other when it is whole and durable.
    fn write(&mut self, unfinished: &str, name: &str, pieces: &mut dyn Iterator<Item = Bytes>) -> io::Result<u64> {
        let file = self.0.create(unfinished)?;
        crash_site("backup.after-create");
        let (mut written, mut synced) = (0, 0);
        for piece in pieces {
            self.0.write_at(&file, written, &[IoSlice::new(&piece)])?;
            written += piece.len() as u64;
            crash_site("backup.after-piece");
            if written - synced >= SYNC_EVERY {
                self.0.sync(&file)?;
                synced = written;
            }
        }
        crash_site("backup.before-sync");
        self.0.sync(&file)?;
        crash_site("backup.before-rename");
        self.0.rename(unfinished, name)?;
        crash_site("backup.after-rename");
        self.0.sync_folder()?;
        crash_site("backup.after-folder-sync");
        Ok(written)
    }
}

impl<S: Storage> ObjectStore for FolderStore<S> {
    fn list(&mut self) -> io::Result<Vec<String>> {
        let mut names = self.0.list()?;
        names.retain(|name| !name.ends_with(UNFINISHED) && !name.ends_with('/'));
        Ok(names)
    }

    fn put(&mut self, name: &str, pieces: &mut dyn Iterator<Item = Bytes>) -> io::Result<u64> {
        let unfinished = format!("{name}{UNFINISHED}");
        if self.0.list()?.contains(&unfinished) {
            self.0.remove(&unfinished)?;
        }
        let put = self.write(&unfinished, name, pieces);
        if put.is_err() {
            // It may fill the disk. What cannot be removed now is removed when the folder is opened again.
            let _ = self.0.remove(&unfinished);
        }
        put
    }

    fn open(&mut self, name: &str) -> io::Result<Box<dyn Read + '_>> {
        let file = self.0.open(name)?;
        let end = self.0.length(&file)?;
        Ok(Box::new(Reading { folder: &mut self.0, file, at: 0, end }))
    }

    fn remove(&mut self, name: &str) -> io::Result<()> {
        crash_site("backup.before-remove");
        self.0.remove(name)?;
        crash_site("backup.after-remove");
        self.0.sync_folder()
    }
}

/// A file that is read from its first to its last byte.
struct Reading<'s, S: Storage> {
    folder: &'s mut S,
    file: S::File,
    at: u64,
    end: u64,
}

impl<S: Storage> Read for Reading<'_, S> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let left = usize::try_from(self.end - self.at).unwrap_or(usize::MAX);
        let count = buffer.len().min(left);
        self.folder.read_at(&self.file, self.at, &mut buffer[..count])?;
        self.at += count as u64;
        Ok(count)
    }
}
