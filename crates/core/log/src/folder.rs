//! [`Storage`] on a folder of the real file system, with a lock that excludes a second writer.

use std::fs;
use std::io::{self, IoSlice};
use std::num::NonZeroU64;
use std::os::fd::OwnedFd;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use rustix::fs::{AtFlags, Dir, FileType, FlockOperation, Mode, OFlags};
use rustix::io::{Errno, retry_on_intr};

use crate::storage::Storage;

/// The lock file. It holds the ID of the locking process, for error messages.
const LOCK: &str = "lock";
/// The most slices in one vectored write (`IOV_MAX`).
const PARTS_MAX: usize = 1024;

/// A folder of the file system, held by one opener at a time.
///
/// Folders it creates have mode 0700, files 0600. Symbolic links within the folder are not followed.
#[derive(Debug)]
pub struct Folder {
    path: PathBuf,
    folder: OwnedFd,
    /// The locked file. Closing it releases the lock. `None` if the folder was opened without a lock.
    _lock: Option<OwnedFd>,
    is_writable: bool,
}

/// Why a folder cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum FolderError {
    /// Another process (or another opener in this one) holds the folder's lock.
    #[error("folder {} is locked by {}: stop that process", .path.display(), .holder.as_deref().unwrap_or("another process"))]
    Locked {
        /// The folder.
        path: PathBuf,
        /// The holder of the lock, if known: "process 4711".
        holder: Option<String>,
    },
    /// A system call failed.
    #[error("cannot {action} {}: {source}", .path.display())]
    NotOpened {
        /// The action that failed, such as "create the folder", "open" or "lock".
        action: &'static str,
        /// The file or folder of that action.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
}

fn refused<E: Into<io::Error>>(action: &'static str, path: &Path) -> impl FnOnce(E) -> FolderError {
    move |error| FolderError::NotOpened { action, path: path.to_owned(), source: error.into() }
}

impl Folder {
    /// Opens the folder, creating it (and those above it) if need be, and locks it.
    pub fn open(path: &Path) -> Result<Folder, FolderError> {
        create_folders(path)?;
        let folder = open_folder(path)?;
        let lock = lock(&folder, path)?;
        Ok(Folder { path: path.to_owned(), folder, _lock: Some(lock), is_writable: true })
    }

    /// Whether another program has removed the folder. Its path may name a new one by now.
    #[must_use]
    pub fn is_removed(&self) -> bool {
        match (rustix::fs::fstat(&self.folder), rustix::fs::stat(&self.path)) {
            (Ok(open), Ok(named)) => (open.st_dev, open.st_ino) != (named.st_dev, named.st_ino),
            (_, named) => named.is_err_and(|error| error == rustix::io::Errno::NOENT),
        }
    }

    /// Opens an existing folder read-only and without the lock, so its member may be running. Every write fails.
    pub fn inspect(path: &Path) -> Result<Folder, FolderError> {
        Ok(Folder { path: path.to_owned(), folder: open_folder(path)?, _lock: None, is_writable: false })
    }

    /// Opens an existing folder read-only, and locks it without a write. A folder without a lock file is not in use,
    /// and stays unlocked.
    pub fn inspect_locked(path: &Path) -> Result<Folder, FolderError> {
        let inspected = Folder::inspect(path)?;
        let flags = OFlags::RDONLY | OFlags::CLOEXEC | OFlags::NOFOLLOW;
        let file = match rustix::fs::openat(&inspected.folder, LOCK, flags, Mode::empty()) {
            Err(Errno::NOENT) => return Ok(inspected),
            opened => opened.map_err(refused("open", &path.join(LOCK)))?,
        };
        take_lock(&file, path)?;
        Ok(Folder { _lock: Some(file), ..inspected })
    }

    /// The folder's path.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    fn writable(&self) -> io::Result<()> {
        if self.is_writable { Ok(()) } else { Err(io::ErrorKind::ReadOnlyFilesystem.into()) }
    }
}

/// Creates the folder and its missing ancestors, and syncs the parent of each.
fn create_folders(path: &Path) -> Result<(), FolderError> {
    let missing: Vec<&Path> =
        path.ancestors().take_while(|folder| !folder.as_os_str().is_empty() && !folder.exists()).collect();
    for folder in missing.into_iter().rev() {
        match fs::DirBuilder::new().mode(0o700).create(folder) {
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => {
                return Err(refused("create the folder", folder)(error));
            }
            _ => {}
        }
        let parent = folder.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
        os::sync_folder(open_folder(parent)?).map_err(refused("sync", parent))?;
    }
    Ok(())
}

fn open_folder(path: &Path) -> Result<OwnedFd, FolderError> {
    rustix::fs::open(path, OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC, Mode::empty())
        .map_err(refused("open the folder", path))
}

fn lock(folder: &OwnedFd, path: &Path) -> Result<OwnedFd, FolderError> {
    let flags = OFlags::RDWR | OFlags::CREATE | OFlags::CLOEXEC | OFlags::NOFOLLOW;
    let file_path = path.join(LOCK);
    let file = rustix::fs::openat(folder, LOCK, flags, Mode::RUSR | Mode::WUSR)
        .map_err(refused("write to the folder: opening the lock file", &file_path))?;
    take_lock(&file, path)?;
    let process = format!("{}\n", std::process::id());
    match rustix::fs::ftruncate(&file, 0).and_then(|()| rustix::io::pwrite(&file, process.as_bytes(), 0)) {
        // The lock works without the process ID, and a member must be able to start on a full disk.
        Ok(_) | Err(Errno::NOSPC | Errno::DQUOT) => Ok(file),
        Err(error) => Err(refused("write to", &file_path)(error)),
    }
}

fn take_lock(file: &OwnedFd, path: &Path) -> Result<(), FolderError> {
    match rustix::fs::flock(file, FlockOperation::NonBlockingLockExclusive) {
        Err(Errno::WOULDBLOCK) => Err(FolderError::Locked { path: path.to_owned(), holder: holder(file) }),
        locked => locked.map_err(refused("lock", &path.join(LOCK))),
    }
}

fn holder(lock: &OwnedFd) -> Option<String> {
    let mut bytes = [0; 20];
    let length = rustix::io::pread(lock, &mut bytes, 0).ok()?;
    let process: u32 = std::str::from_utf8(&bytes[..length]).ok()?.trim().parse().ok()?;
    Some(format!("process {process}"))
}

impl Storage for Folder {
    type File = OwnedFd;

    fn list(&mut self) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in Dir::read_from(&self.folder)? {
            let entry = entry?;
            let name = entry.file_name().to_string_lossy().into_owned();
            let kind = match entry.file_type() {
                FileType::Unknown => {
                    let stat = rustix::fs::statat(&self.folder, entry.file_name(), AtFlags::SYMLINK_NOFOLLOW)?;
                    FileType::from_raw_mode(stat.st_mode)
                }
                kind => kind,
            };
            match name.as_str() {
                "." | ".." | LOCK => {}
                _ if kind == FileType::Directory => names.push(format!("{name}/")),
                _ => names.push(name),
            }
        }
        names.sort_unstable();
        Ok(names)
    }

    fn create(&mut self, name: &str) -> io::Result<OwnedFd> {
        self.writable()?;
        let flags = OFlags::RDWR | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC | OFlags::NOFOLLOW;
        Ok(rustix::fs::openat(&self.folder, name, flags, Mode::RUSR | Mode::WUSR)?)
    }

    fn open(&mut self, name: &str) -> io::Result<OwnedFd> {
        let access = if self.is_writable { OFlags::RDWR } else { OFlags::RDONLY };
        Ok(rustix::fs::openat(&self.folder, name, access | OFlags::CLOEXEC | OFlags::NOFOLLOW, Mode::empty())?)
    }

    fn length(&mut self, file: &OwnedFd) -> io::Result<u64> {
        u64::try_from(rustix::fs::fstat(file)?.st_size).map_err(io::Error::other)
    }

    fn allocate(&mut self, file: &OwnedFd, length: u64) -> io::Result<()> {
        match retry_on_intr(|| os::allocate(file, length)) {
            // The file system cannot preallocate, so writing zeros reserves the space.
            Err(Errno::OPNOTSUPP | Errno::NOSYS) => fill(file, self.length(file)?, length),
            result => Ok(result?),
        }
    }

    fn truncate(&mut self, file: &OwnedFd, length: u64) -> io::Result<()> {
        Ok(retry_on_intr(|| rustix::fs::ftruncate(file, length))?)
    }

    fn room(&mut self) -> io::Result<u64> {
        let stat = rustix::fs::fstatvfs(&self.folder)?;
        Ok(stat.f_bavail.saturating_mul(stat.f_frsize))
    }

    fn read_at(&mut self, file: &OwnedFd, mut offset: u64, mut buffer: &mut [u8]) -> io::Result<()> {
        while !buffer.is_empty() {
            let read = retry_on_intr(|| rustix::io::pread(file, &mut *buffer, offset))?;
            if read == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            buffer = &mut buffer[read..];
            offset += read as u64;
        }
        Ok(())
    }

    fn write_at(&mut self, file: &OwnedFd, mut offset: u64, parts: &[IoSlice<'_>]) -> io::Result<()> {
        let mut parts = parts.to_vec();
        let mut left = &mut parts[..];
        IoSlice::advance_slices(&mut left, 0);
        while !left.is_empty() {
            let chunk = &left[..left.len().min(PARTS_MAX)];
            let written = retry_on_intr(|| rustix::io::pwritev(file, chunk, offset))?;
            if written == 0 {
                return Err(io::ErrorKind::WriteZero.into());
            }
            offset += written as u64;
            IoSlice::advance_slices(&mut left, written);
        }
        Ok(())
    }

    fn sync(&mut self, file: &OwnedFd) -> io::Result<()> {
        Ok(retry_on_intr(|| os::sync_data(file))?)
    }

    fn drop_cache(&mut self, file: &OwnedFd, end: u64) -> io::Result<()> {
        // The kernel reads a length of 0 as the whole file, and rejects a length above `i64::MAX`.
        let Some(end) = NonZeroU64::new(end.min(i64::MAX.unsigned_abs())) else { return Ok(()) };
        match os::drop_cache(file, end) {
            // Not every file system has such a cache.
            Err(Errno::OPNOTSUPP | Errno::NOSYS | Errno::INVAL) => Ok(()),
            result => Ok(result?),
        }
    }

    fn rename(&mut self, from: &str, to: &str) -> io::Result<()> {
        self.writable()?;
        Ok(rustix::fs::renameat(&self.folder, from, &self.folder, to)?)
    }

    fn remove(&mut self, name: &str) -> io::Result<()> {
        self.writable()?;
        Ok(rustix::fs::unlinkat(&self.folder, name, AtFlags::empty())?)
    }

    fn sync_folder(&mut self) -> io::Result<()> {
        Ok(retry_on_intr(|| os::sync_folder(&self.folder))?)
    }
}

/// Writes zeros from `offset` until the file is `length` bytes long.
fn fill(file: &OwnedFd, mut offset: u64, length: u64) -> io::Result<()> {
    let zeros = vec![0; 1 << 20];
    while offset < length {
        let chunk = usize::try_from(length - offset).unwrap_or(usize::MAX).min(zeros.len());
        offset += retry_on_intr(|| rustix::io::pwrite(file, &zeros[..chunk], offset))? as u64;
    }
    Ok(())
}
