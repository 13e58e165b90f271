//! Start and priority of threads.

use std::io;
use std::thread::JoinHandle;

pub(in crate::shell) fn spawn(name: &str, body: impl FnOnce() + Send + 'static) -> io::Result<JoinHandle<()>> {
    std::thread::Builder::new().name(name.into()).spawn(body)
}

/// Lets everything else on this machine go first, as far as the processor is concerned: for a thread whose work has time.
pub fn lower_priority() {
    const NICENESS: i32 = 10;
    // Where the system does not allow it the work is done all the same.
    let _ = os::set_thread_niceness(NICENESS);
}
