//! Start and priority of threads.

use std::io;
use std::thread::JoinHandle;

pub(in crate::shell) fn spawn(name: &str, body: impl FnOnce() + Send + 'static) -> io::Result<JoinHandle<()>> {
    std::thread::Builder::new().name(name.into()).spawn(body)
}

/// Lowers the CPU priority of the calling thread, for background work.
pub fn lower_priority() {
    const NICENESS: i32 = 10;
    // If the system refuses, the thread keeps its priority.
    let _ = os::set_thread_niceness(NICENESS);
}
