//! Tells the task of a connection which of its calls to look at. Knows nothing of what they do.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Wake, Waker};

/// Bytes of requests that a connection need not hear of at once when they are taken. The client may send many more meanwhile.
const TAKEN_QUIETLY: usize = 16 * 1024;

/// What happened to the calls of one connection since its task looked.
#[derive(Default)]
pub(super) struct Ready(Mutex<News>);

/// See [`Ready`].
#[derive(Default)]
pub(super) struct News {
    /// Calls that can go on.
    pub(super) calls: Vec<u32>,
    /// Bytes of requests that were taken, by their streams.
    pub(super) taken: Vec<(u32, usize)>,
    /// Streams whose services read on, and need a window for that.
    pub(super) admitted: Vec<u32>,
    taken_bytes: usize,
    /// The task, while it waits.
    task: Option<Waker>,
}

impl Ready {
    /// What happened since the last call. The task is woken once something happens from now on.
    pub(super) fn news(&self, task: &Waker) -> News {
        let mut news = self.lock();
        let task = news.task.take().filter(|known| known.will_wake(task)).unwrap_or_else(|| task.clone());
        std::mem::replace(&mut news, News { task: Some(task), ..News::default() })
    }

    /// A call can go on.
    fn note_call(&self, stream: u32) {
        let mut news = self.lock();
        news.calls.push(stream);
        wake(news);
    }

    /// A service reads on behind the prefix of its request.
    pub(super) fn note_admitted(&self, stream: u32) {
        let mut news = self.lock();
        news.admitted.push(stream);
        wake(news);
    }

    /// So many bytes of a request were taken.
    pub(super) fn note_taken(&self, stream: u32, bytes: usize) {
        let mut news = self.lock();
        news.taken.push((stream, bytes));
        news.taken_bytes += bytes;
        if news.taken_bytes > TAKEN_QUIETLY {
            wake(news);
        }
    }

    fn lock(&self) -> MutexGuard<'_, News> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Wakes the task, outside the lock: it may run at once.
fn wake(mut news: MutexGuard<'_, News>) {
    let task = news.task.take();
    drop(news);
    if let Some(task) = task {
        task.wake();
    }
}

/// Wakes one call.
pub(super) struct Alarm {
    stream: u32,
    /// The connection knows already.
    is_noted: AtomicBool,
    ready: Arc<Ready>,
}

impl Alarm {
    pub(super) fn new(stream: u32, ready: &Arc<Ready>) -> Arc<Alarm> {
        Arc::new(Alarm { stream, is_noted: AtomicBool::new(false), ready: Arc::clone(ready) })
    }

    /// The call is about to be polled: what happens from now on is news.
    pub(super) fn rearm(&self) {
        self.is_noted.store(false, Ordering::Release);
    }
}

impl Wake for Alarm {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if !self.is_noted.swap(true, Ordering::AcqRel) {
            self.ready.note_call(self.stream);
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
        let (ready, woken) = (Arc::new(Ready::default()), Arc::new(Woken::default()));
        let (task, alarms) = (Waker::from(Arc::clone(&woken)), [1, 3].map(|stream| Alarm::new(stream, &ready)));
        assert!(ready.news(&task).calls.is_empty());
        for alarm in alarms.iter().chain(&alarms) {
            alarm.wake_by_ref();
        }
        assert_eq!((woken.0.load(Ordering::Relaxed), ready.news(&task).calls), (1, vec![1, 3]));
        alarms[1].wake_by_ref();
        assert!(ready.news(&task).calls.is_empty(), "it was not polled since");
        alarms[1].rearm();
        alarms[1].wake_by_ref();
        assert_eq!((woken.0.load(Ordering::Relaxed), ready.news(&task).calls), (2, vec![3]));
    }

    #[test]
    fn small_pieces_that_are_taken_wake_nobody() {
        let (ready, woken) = (Ready::default(), Arc::new(Woken::default()));
        let task = Waker::from(Arc::clone(&woken));
        ready.news(&task);
        ready.note_taken(1, TAKEN_QUIETLY);
        assert_eq!(woken.0.load(Ordering::Relaxed), 0);
        ready.note_taken(3, 1);
        assert_eq!((woken.0.load(Ordering::Relaxed), ready.news(&task).taken), (1, vec![(1, TAKEN_QUIETLY), (3, 1)]));
    }
}
