//! Polls rare sources only after they have woken the task.
//!
//! A task with several sources polls all of them at each wake-up. With thousands of connections, each such poll misses the cache.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};

use atomic_waker::AtomicWaker;

/// Guards sources that keep their waker from one poll to the next, as sockets and timers do.
pub struct Gate {
    signal: Arc<Signal>,
    waker: Waker,
}

struct Signal {
    is_open: AtomicBool,
    task: AtomicWaker,
}

impl Wake for Signal {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.is_open.store(true, Ordering::Release);
        self.task.wake();
    }
}

impl Default for Gate {
    /// An open gate.
    fn default() -> Gate {
        let signal = Arc::new(Signal { is_open: AtomicBool::new(true), task: AtomicWaker::new() });
        Gate { waker: Waker::from(Arc::clone(&signal)), signal }
    }
}

impl Gate {
    /// Lets the next poll through: there is a source that the last one left out.
    #[inline]
    pub fn open(&self) {
        self.signal.is_open.store(true, Ordering::Release);
    }

    /// Polls the sources, unless they were pending the last time and have not woken the task since.
    pub fn poll<T>(&self, context: &Context<'_>, sources: impl FnOnce(&mut Context<'_>) -> Poll<T>) -> Poll<T> {
        self.signal.task.register(context.waker());
        if !self.signal.is_open.swap(false, Ordering::AcqRel) {
            return Poll::Pending;
        }
        let polled = sources(&mut Context::from_waker(&self.waker));
        if polled.is_ready() {
            self.open();
        }
        polled
    }

    /// The same for a future that polls the sources.
    pub async fn before<T>(&self, sources: impl Future<Output = T>) -> T {
        let mut sources = pin!(sources);
        poll_fn(|context| self.poll(context, |context| sources.as_mut().poll(context))).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pending_source_is_polled_again_only_after_its_wake_up() {
        // Another gate stands for the task.
        let gate = Gate::default();
        let task = Gate::default();
        let is_woken = || task.signal.is_open.swap(false, Ordering::AcqRel);
        let mut wakers = Vec::new();
        let mut polls_after = |result: Poll<()>| {
            let _ = gate.poll(&Context::from_waker(&task.waker), |context| {
                wakers.push(context.waker().clone());
                result
            });
            wakers.len()
        };
        assert_eq!([Poll::Ready(()), Poll::Pending, Poll::Pending].map(&mut polls_after), [1, 2, 2]);
        is_woken();
        gate.waker.wake_by_ref();
        assert!(is_woken());
        assert_eq!([Poll::Pending, Poll::Pending].map(&mut polls_after), [3, 3]);
        gate.open();
        assert_eq!((polls_after(Poll::Pending), is_woken()), (4, false));
        assert!(wakers.iter().all(|waker| waker.will_wake(&gate.waker)));
    }
}
