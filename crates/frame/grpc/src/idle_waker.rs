//! Wakes tasks of an idle runtime through its I/O driver.
//!
//! A task that another thread wakes goes into the runtime's global queue. The worker that finds it there wakes a second worker, which finds
//! nothing. That costs three system calls and a context switch. A task that the I/O driver wakes runs on the driver's thread, and wakes no other.

use std::io;
use std::os::fd::OwnedFd;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Waker;

use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::runtime::{Handle, RuntimeMetrics};
use tokio::task::JoinSet;

/// Invariant: if `tasks` is not empty, a signal follows the last time that they were taken.
pub(crate) struct IdleWaker {
    /// The driver reports each write, so the counter is never read.
    signal: AsyncFd<OwnedFd>,
    /// A connection gives its waker away at most once for each poll, and that bounds the list.
    tasks: Mutex<Vec<Waker>>,
    runtime: RuntimeMetrics,
}

impl IdleWaker {
    /// Adds its task to `tasks`, which must outlive those that it wakes. `None` if there is no second worker, or no event counter.
    pub(crate) fn start(tasks: &mut JoinSet<io::Result<()>>) -> Option<Arc<IdleWaker>> {
        let runtime = Some(Handle::current().metrics()).filter(|runtime| runtime.num_workers() > 1)?;
        let counter = os::event_counter().ok()?;
        #[allow(deprecated, reason = "its successor is `unsafe`, and an `OwnedFd` stays open as both require")]
        let signal = AsyncFd::with_interest(counter, Interest::READABLE).ok()?;
        let idle_waker = Arc::new(IdleWaker { signal, tasks: Mutex::default(), runtime });
        tasks.spawn(Arc::clone(&idle_waker).run());
        Some(idle_waker)
    }

    /// Wakes a task. A busy runtime polls its driver rarely, so it gets the task directly.
    pub(crate) fn wake(&self, task: Waker) {
        if !self.is_idle() {
            return task.wake();
        }
        let mut tasks = self.lock();
        tasks.push(task);
        let is_first = tasks.len() == 1;
        drop(tasks);
        if is_first && rustix::io::write(self.signal.get_ref(), &1_u64.to_ne_bytes()).is_err() {
            self.wake_all();
        }
    }

    /// Whether all workers are parked. One of them then waits in the driver.
    fn is_idle(&self) -> bool {
        (0..self.runtime.num_workers()).all(|worker| self.runtime.worker_park_unpark_count(worker) % 2 == 1)
    }

    /// Fails only when the runtime shuts down.
    async fn run(self: Arc<Self>) -> io::Result<()> {
        loop {
            self.signal.readable().await?.clear_ready();
            self.wake_all();
        }
    }

    fn wake_all(&self) {
        let tasks = std::mem::take(&mut *self.lock());
        tasks.into_iter().for_each(Waker::wake);
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Waker>> {
        self.tasks.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::{Receiver, Sender, channel};
    use std::task::Wake;
    use std::thread::{self, ThreadId};
    use std::time::Duration;

    use tokio::runtime::{Builder, Runtime};

    use super::*;

    /// Tells on which thread it is woken.
    struct Woken(Sender<ThreadId>);

    impl Wake for Woken {
        fn wake(self: Arc<Self>) {
            self.0.send(thread::current().id()).unwrap();
        }
    }

    fn start(tasks: &mut JoinSet<io::Result<()>>) -> (Runtime, Arc<IdleWaker>) {
        let runtime = Builder::new_multi_thread().worker_threads(2).enable_io().build().unwrap();
        let idle_waker = runtime.block_on(async { IdleWaker::start(tasks) }).unwrap();
        (runtime, idle_waker)
    }

    fn wake(idle_waker: &IdleWaker) -> Receiver<ThreadId> {
        let (sender, woken) = channel();
        idle_waker.wake(Waker::from(Arc::new(Woken(sender))));
        woken
    }

    #[test]
    fn no_wake_up_is_lost_although_the_counter_is_never_read() {
        let mut tasks = JoinSet::new();
        let (_runtime, idle_waker) = start(&mut tasks);
        let mut through_driver = 0;
        while through_driver < 100 {
            while !idle_waker.is_idle() {
                thread::yield_now();
            }
            for woken in [(); 3].map(|()| wake(&idle_waker)) {
                let thread = woken.recv_timeout(Duration::from_secs(60)).unwrap();
                through_driver += usize::from(thread != thread::current().id());
            }
        }
    }

    #[test]
    fn a_busy_runtime_gets_its_task_directly() {
        let mut tasks = JoinSet::new();
        let (runtime, idle_waker) = start(&mut tasks);
        let is_direct = runtime.spawn(async move { wake(&idle_waker).try_recv() == Ok(thread::current().id()) });
        assert!(runtime.block_on(is_direct).unwrap());
    }
}
