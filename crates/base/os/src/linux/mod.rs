//! Linux's calls. Each function is one call or two, and leaves retries to its caller.

mod poller;
#[cfg(test)]
#[path = "../tests.rs"]
mod tests;

use std::fs::File;
use std::io;
use std::num::NonZeroU64;
use std::os::fd::{AsFd, OwnedFd};
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixListener};
use std::path::Path;
use std::time::Duration;

use rustix::event::{EventfdFlags, eventfd};
use rustix::fs::{Advice, FallocateFlags, Mode, OFlags};
use rustix::process::{Resource, Rlimit, Signal, getrlimit, setrlimit};
use socket2::SockRef;

pub use self::poller::{Events, Poller};

/// Makes a file's content and length durable.
pub fn sync_data(file: impl AsFd) -> rustix::io::Result<()> {
    rustix::fs::fdatasync(file)
}

/// Makes a folder's names durable.
pub fn sync_folder(folder: impl AsFd) -> rustix::io::Result<()> {
    rustix::fs::fsync(folder)
}

/// Reserves disk space for the first `bytes` of a file, which grows to that length. `OPNOTSUPP` or `NOSYS`: the file system cannot.
pub fn allocate(file: impl AsFd, bytes: u64) -> rustix::io::Result<()> {
    rustix::fs::fallocate(file, FallocateFlags::empty(), 0, bytes)
}

/// Drops the first `bytes` of a file from the page cache.
pub fn drop_cache(file: impl AsFd, bytes: NonZeroU64) -> rustix::io::Result<()> {
    rustix::fs::fadvise(file, 0, Some(bytes), Advice::DontNeed)
}

/// A new file for writing on the disk of `folder`. It has no name, so the system removes it when it is closed.
pub fn unnamed_file(folder: &Path) -> io::Result<File> {
    let flags = OFlags::TMPFILE | OFlags::WRONLY | OFlags::CLOEXEC;
    Ok(File::from(rustix::fs::open(folder, flags, Mode::RUSR | Mode::WUSR)?))
}

/// The magic number of a path's file system, as `statfs(2)` lists them.
pub fn file_system_kind(path: &Path) -> rustix::io::Result<u64> {
    rustix::fs::statfs(path).map(|facts| u64::try_from(facts.f_type).unwrap_or(0))
}

/// A file that needs no reader: each write of a number of eight bytes is an edge for a poller.
pub fn event_counter() -> io::Result<OwnedFd> {
    Ok(eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK)?)
}

/// Ends a TCP connection whose far side takes no sent byte for this long.
pub fn set_unread_timeout(socket: &impl AsFd, timeout: Duration) -> io::Result<()> {
    SockRef::from(socket).set_tcp_user_timeout(Some(timeout))
}

/// The address of a Unix socket that has no file.
pub fn abstract_address(name: &[u8]) -> io::Result<SocketAddr> {
    SocketAddr::from_abstract_name(name)
}

/// Holds a name against other processes until the result is closed. `None`: the name is taken.
pub fn hold_name(name: &str) -> Option<OwnedFd> {
    Some(UnixListener::bind_addr(&abstract_address(name.as_bytes()).ok()?).ok()?.into())
}

/// Whether no other process listens at the address.
pub fn is_free(address: std::net::SocketAddr) -> bool {
    std::net::TcpListener::bind(address).is_ok()
}

/// Kills this process when the thread that started it ends. The caller must then check that its parent has not ended before.
pub fn end_with_parent() -> io::Result<()> {
    Ok(rustix::process::set_parent_process_death_signal(Some(Signal::KILL))?)
}

/// Raises the limit on open files as far as the system allows it to this user.
pub fn raise_open_files_limit() -> io::Result<()> {
    let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
    Ok(setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum })?)
}

/// Sets the niceness of the calling thread alone.
pub fn set_thread_niceness(niceness: i32) -> io::Result<()> {
    Ok(rustix::process::setpriority_process(Some(rustix::thread::gettid()), niceness)?)
}

/// Forbids or allows transparent huge pages for new memory of this process.
pub fn disable_large_pages(are_disabled: bool) -> io::Result<()> {
    Ok(rustix::thread::disable_transparent_huge_pages(are_disabled)?)
}

/// The setting of [`disable_large_pages`].
pub fn are_large_pages_disabled() -> io::Result<bool> {
    Ok(rustix::thread::transparent_huge_pages_are_disabled()?)
}
