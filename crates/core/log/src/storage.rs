//! The storage interface, which is the log's only access to the file system: one flat folder of files.
//!
//! The log relies only on the crash guarantees that are documented here.

use std::io::{self, IoSlice};

/// A folder of files, addressed by plain names (no separators).
///
/// A crash affects unsynced changes as follows:
/// - Any parts of the writes since the file's last [`sync`](Storage::sync) may survive, regardless of their order.
/// - Each creation, rename and removal since the last [`sync_folder`](Storage::sync_folder) may survive or not. A
///   rename is atomic: its target is the old or the new file, and is never missing.
pub trait Storage: Send {
    /// An open file. It stays valid when the file is renamed, and is closed when dropped.
    type File: Send;

    /// The names of all files, sorted. Folders within the folder are named with a slash at the end; the
    /// implementation's own lock is left out.
    fn list(&mut self) -> io::Result<Vec<String>>;

    /// Creates an empty file for reading and writing; fails with `AlreadyExists` if the name is taken.
    fn create(&mut self, name: &str) -> io::Result<Self::File>;

    /// Opens an existing file for reading and writing (for reading only, if the storage is read-only).
    fn open(&mut self, name: &str) -> io::Result<Self::File>;

    /// The file's length in bytes.
    fn length(&mut self, file: &Self::File) -> io::Result<u64>;

    /// Makes the file `length` bytes long and reserves the space, so that later writes within it cannot find the disk
    /// full. New bytes read as zeros.
    fn allocate(&mut self, file: &Self::File, length: u64) -> io::Result<()>;

    /// Truncates the file to `length` bytes.
    fn truncate(&mut self, file: &Self::File, length: u64) -> io::Result<()>;

    /// An estimate of the free space, in bytes. A later allocation may still fail.
    fn room(&mut self) -> io::Result<u64>;

    /// Fills the whole buffer from `offset`; fails with `UnexpectedEof` if the file ends before.
    fn read_at(&mut self, file: &Self::File, offset: u64, buffer: &mut [u8]) -> io::Result<()>;

    /// Writes the parts contiguously from `offset`. After an error, any of the bytes may have been written.
    fn write_at(&mut self, file: &Self::File, offset: u64, parts: &[IoSlice<'_>]) -> io::Result<()>;

    /// Returns when all that was written to the file, and its length, would survive a loss of power.
    fn sync(&mut self, file: &Self::File) -> io::Result<()>;

    /// Drops the cached pages that lie wholly before the offset `end`, so that later reads come from the device. After
    /// a failed sync, even in an earlier process, the cache may differ from the device. Call [`sync`](Storage::sync)
    /// first.
    fn drop_cache(&mut self, file: &Self::File, end: u64) -> io::Result<()>;

    /// Renames the file, and replaces any file named `to`.
    fn rename(&mut self, from: &str, to: &str) -> io::Result<()>;

    /// Removes the file.
    fn remove(&mut self, name: &str) -> io::Result<()>;

    /// Returns when all creations, renames and removals so far would survive a loss of power.
    fn sync_folder(&mut self) -> io::Result<()>;
}

impl<S: Storage> Storage for &mut S {
    type File = S::File;

    fn list(&mut self) -> io::Result<Vec<String>> {
        (**self).list()
    }

    fn create(&mut self, name: &str) -> io::Result<Self::File> {
        (**self).create(name)
    }

    fn open(&mut self, name: &str) -> io::Result<Self::File> {
        (**self).open(name)
    }

    fn length(&mut self, file: &Self::File) -> io::Result<u64> {
        (**self).length(file)
    }

    fn allocate(&mut self, file: &Self::File, length: u64) -> io::Result<()> {
        (**self).allocate(file, length)
    }

    fn truncate(&mut self, file: &Self::File, length: u64) -> io::Result<()> {
        (**self).truncate(file, length)
    }

    fn room(&mut self) -> io::Result<u64> {
        (**self).room()
    }

    fn read_at(&mut self, file: &Self::File, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        (**self).read_at(file, offset, buffer)
    }

    fn write_at(&mut self, file: &Self::File, offset: u64, parts: &[IoSlice<'_>]) -> io::Result<()> {
        (**self).write_at(file, offset, parts)
    }

    fn sync(&mut self, file: &Self::File) -> io::Result<()> {
        (**self).sync(file)
    }

    fn drop_cache(&mut self, file: &Self::File, end: u64) -> io::Result<()> {
        (**self).drop_cache(file, end)
    }

    fn rename(&mut self, from: &str, to: &str) -> io::Result<()> {
        (**self).rename(from, to)
    }

    fn remove(&mut self, name: &str) -> io::Result<()> {
        (**self).remove(name)
    }

    fn sync_folder(&mut self) -> io::Result<()> {
        (**self).sync_folder()
    }
}
