//! Fallbacks in plain POSIX, for development on other systems. Linux's module documents what each function is for.
//!
//! A call without a counterpart fails as unsupported. Its caller handles that as it does on a Linux that refuses the call.

mod poller;
#[cfg(test)]
#[path = "../tests.rs"]
#[allow(clippy::duplicate_mod, reason = "both implementations pass the same tests")]
mod tests;

use std::fs::File;
use std::hash::{BuildHasher as _, RandomState};
use std::io;
use std::net::{TcpListener, TcpStream};
use std::num::NonZeroU64;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use rustix::fs::{FlockOperation, Mode, OFlags};
use rustix::io::Errno;
use rustix::process::{Resource, Rlimit, Signal, getpid, getppid, getrlimit, kill_process, setrlimit};

pub use self::poller::{Events, Poller};

/// A process looks this often whether its parent has ended.
const PARENT_INTERVAL: Duration = Duration::from_millis(200);

/// A listener on this machine accepts a connection within this time.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// macOS has no hard limit on open files, but may refuse a soft limit above its `OPEN_MAX`.
const OPEN_MAX: u64 = 10_240;

/// Makes a file durable. On macOS, `fsync` leaves the data in the disk's cache, but some file systems have nothing better.
pub fn sync_data(file: impl AsFd) -> rustix::io::Result<()> {
    #[cfg(target_vendor = "apple")]
    match rustix::fs::fcntl_fullfsync(&file) {
        Err(Errno::NOTSUP) => {}
        outcome => return outcome,
    }
    rustix::fs::fsync(file)
}

/// Makes a folder's names durable.
pub fn sync_folder(folder: impl AsFd) -> rustix::io::Result<()> {
    sync_data(folder)
}

/// Unsupported: the caller writes zeros.
pub fn allocate(_file: impl AsFd, _bytes: u64) -> rustix::io::Result<()> {
    Err(Errno::OPNOTSUPP)
}

/// Unsupported: the pages stay in the cache.
pub fn drop_cache(_file: impl AsFd, _bytes: NonZeroU64) -> rustix::io::Result<()> {
    Err(Errno::OPNOTSUPP)
}

/// Creates a file in `folder`, and removes its name at once.
pub fn unnamed_file(folder: &Path) -> io::Result<File> {
    let path = folder.join(format!(".unnamed-{:016x}", RandomState::new().hash_one(0)));
    let file = File::create_new(&path)?;
    std::fs::remove_file(path)?;
    Ok(file)
}

/// Unsupported: the numbers are Linux's own.
pub fn file_system_kind(_path: &Path) -> rustix::io::Result<u64> {
    Err(Errno::OPNOTSUPP)
}

/// Unsupported.
pub fn event_counter() -> io::Result<OwnedFd> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Does nothing: the connection stays until its far side closes it.
pub fn set_unread_timeout(_socket: &impl AsFd, _timeout: Duration) -> io::Result<()> {
    Ok(())
}

/// Unsupported.
pub fn abstract_address(_name: &[u8]) -> io::Result<SocketAddr> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Holds a name against the user's other processes, by the lock of an empty file in the temporary folder. The file stays.
pub fn hold_name(name: &str) -> Option<OwnedFd> {
    let path = std::env::temp_dir().join(format!("{name}.{}.lock", rustix::process::geteuid().as_raw()));
    let flags = OFlags::RDWR | OFlags::CREATE | OFlags::CLOEXEC | OFlags::NOFOLLOW;
    let file = rustix::fs::open(path, flags, Mode::RUSR | Mode::WUSR).ok()?;
    rustix::fs::flock(&file, FlockOperation::NonBlockingLockExclusive).is_ok().then_some(file)
}

/// Whether no other process listens at the address. BSD lets a bind succeed beside a listener on all addresses, so this also connects.
pub fn is_free(address: std::net::SocketAddr) -> bool {
    let can_bind = TcpListener::bind(address).is_ok();
    can_bind && TcpStream::connect_timeout(&address, CONNECT_TIMEOUT).is_err()
}

/// Starts a thread that kills this process when it gets another parent.
pub fn end_with_parent() -> io::Result<()> {
    let parent = getppid();
    let watch = move || {
        while getppid() == parent {
            std::thread::sleep(PARENT_INTERVAL);
        }
        kill_process(getpid(), Signal::KILL)
    };
    std::thread::Builder::new().name("parent".to_owned()).spawn(watch).map(drop)
}

/// Raises the limit on open files to the hard limit, or to 10,240 if there is none or the system refuses it.
pub fn raise_open_files_limit() -> io::Result<()> {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let raise = |limit| {
        let current = current.map(|current| current.max(limit));
        setrlimit(Resource::Nofile, Rlimit { current, maximum })
    };
    Ok(raise(maximum.unwrap_or(OPEN_MAX)).or_else(|_| raise(OPEN_MAX))?)
}

/// Unsupported: in POSIX, all threads of a process have one niceness.
pub fn set_thread_niceness(_niceness: i32) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Unsupported.
pub fn disable_large_pages(_are_disabled: bool) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Unsupported.
pub fn are_large_pages_disabled() -> io::Result<bool> {
    Err(io::ErrorKind::Unsupported.into())
}
