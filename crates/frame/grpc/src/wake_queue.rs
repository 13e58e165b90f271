//! The wake queue of a connection: it tells the connection's task which calls to poll.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Wake, Waker};

use crate::idle_waker::IdleWaker;

/// Bytes of requests that a connection need not hear of at once when they are taken. The client may send many more meanwhile.
const TAKEN_QUIETLY: usize = 16 * 1024;

/// The events of one connection's calls that its task has not taken yet. It is also the waker of the socket and the keepalive timer.
#[derive(Default)]
pub(crate) struct WakeQueue {
    events: Mutex<Events>,
    idle_waker: Option<Arc<IdleWaker>>,
}

/// See [`WakeQueue`].
#[derive(Default)]
pub(crate) struct Events {
    /// Calls that can go on.
    pub(crate) calls: Vec<u32>,
    /// Bytes of requests that were taken, by their streams.
    pub(crate) taken: Vec<(u32, usize)>,
    /// Streams whose services read on, and need a window for that.
    pub(crate) admitted: Vec<u32>,
    /// The socket may be readable, or the keepalive timer may have expired.
    pub(crate) is_woken: bool,
    taken_bytes: usize,
    /// The task, while it waits.
    task: Option<Waker>,
}

impl WakeQueue {
    pub(crate) fn new(idle_waker: Option<Arc<IdleWaker>>) -> Arc<WakeQueue> {
        Arc::new(WakeQueue { events: Mutex::default(), idle_waker })
    }

    /// Takes the events. The next one wakes the task.
    pub(crate) fn take(&self, task: &Waker) -> Events {
        let mut events = self.lock();
        let task = events.task.take().filter(|known| known.will_wake(task)).unwrap_or_else(|| task.clone());
        std::mem::replace(&mut events, Events { task: Some(task), ..Events::default() })
    }

    /// A call can go on. Most often, a thread outside the runtime has its answer.
    fn note_call(&self, stream: u32) {
        let mut events = self.lock();
        events.calls.push(stream);
        let Some(task) = events.task.take() else { return };
        drop(events);
        match &self.idle_waker {
            Some(idle_waker) => idle_waker.wake(task),
            None => task.wake(),
        }
    }

    /// A service reads on behind the prefix of its request.
    pub(crate) fn note_admitted(&self, stream: u32) {
        let mut events = self.lock();
        events.admitted.push(stream);
        wake(events);
    }

    /// So many bytes of a request were taken.
    pub(crate) fn note_taken(&self, stream: u32, bytes: usize) {
        let mut events = self.lock();
        events.taken.push((stream, bytes));
        events.taken_bytes += bytes;
        if events.taken_bytes > TAKEN_QUIETLY {
            wake(events);
        }
    }

    fn lock(&self) -> MutexGuard<'_, Events> {
        self.events.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Wake for WakeQueue {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        let mut events = self.lock();
        events.is_woken = true;
        wake(events);
    }
}

/// Wakes the task, outside the lock: it may run at once.
fn wake(mut events: MutexGuard<'_, Events>) {
    let task = events.task.take();
    drop(events);
    if let Some(task) = task {
        task.wake();
    }
}

/// Wakes one call.
pub(crate) struct CallWaker {
    stream: u32,
    /// The connection knows already.
    is_noted: AtomicBool,
    queue: Arc<WakeQueue>,
}

impl CallWaker {
    pub(crate) fn new(stream: u32, queue: &Arc<WakeQueue>) -> Arc<CallWaker> {
        Arc::new(CallWaker { stream, is_noted: AtomicBool::new(false), queue: Arc::clone(queue) })
    }

    /// The call is about to be polled: the next wake-up is queued again.
    #[inline]
    pub(crate) fn rearm(&self) {
        self.is_noted.store(false, Ordering::Release);
    }
}

impl Wake for CallWaker {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if !self.is_noted.swap(true, Ordering::AcqRel) {
            self.queue.note_call(self.stream);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicUsize;

    use super::*;

    #[derive(Default)]
    struct Woken(AtomicUsize);

    impl Wake for Woken {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    #[test]
    fn a_task_is_woken_once_for_all_that_happens_before_it_looks() {
        let queue = Arc::new(WakeQueue::default());
        let woken = Arc::new(Woken::default());
        let task = Waker::from(Arc::clone(&woken));
        let wakers = [1, 3].map(|stream| CallWaker::new(stream, &queue));
        assert!(queue.take(&task).calls.is_empty());
        for alarm in wakers.iter().chain(&wakers) {
            alarm.wake_by_ref();
        }
        assert_eq!((woken.0.load(Ordering::Relaxed), queue.take(&task).calls), (1, vec![1, 3]));
        wakers[1].wake_by_ref();
        assert!(queue.take(&task).calls.is_empty(), "it was not polled since");
        wakers[1].rearm();
        wakers[1].wake_by_ref();
        assert_eq!((woken.0.load(Ordering::Relaxed), queue.take(&task).calls), (2, vec![3]));
    }

    #[test]
    fn a_wake_up_of_the_socket_is_told_once_and_apart_from_those_of_calls() {
        let queue = WakeQueue::new(None);
        let woken = Arc::new(Woken::default());
        let task = Waker::from(Arc::clone(&woken));
        queue.take(&task);
        CallWaker::new(1, &queue).wake();
        assert!(!queue.take(&task).is_woken);
        Waker::from(Arc::clone(&queue)).wake();
        assert_eq!(woken.0.load(Ordering::Relaxed), 2);
        assert_eq!([(); 2].map(|()| queue.take(&task).is_woken), [true, false]);
    }

    #[test]
    fn small_pieces_that_are_taken_wake_nobody() {
        let queue = WakeQueue::default();
        let woken = Arc::new(Woken::default());
        let task = Waker::from(Arc::clone(&woken));
        queue.take(&task);
        queue.note_taken(1, TAKEN_QUIETLY);
        assert_eq!(woken.0.load(Ordering::Relaxed), 0);
        queue.note_taken(3, 1);
        assert_eq!((woken.0.load(Ordering::Relaxed), queue.take(&task).taken), (1, vec![(1, TAKEN_QUIETLY), (3, 1)]));
    }
}
