//! Quiet clients: each writes a little at a steady pace, and keeps a lease or session alive.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use test_kit::Wait;

/// The lifetime of a lease or session. ZooKeeper raises it to its minimum of 4 seconds.
pub(crate) const SESSION_SECONDS: u16 = 3;

const WRITE_PACE: Duration = Duration::from_millis(20);
const RENEWAL_PACE: Duration = Duration::from_millis(500);

/// How long a new cluster may refuse a client.
const START_TIMEOUT: Duration = Duration::from_secs(10);

/// Writes a new key with this number. New keys add data, so a full quota refuses them.
pub(crate) type Write = Box<dyn FnMut(u64) -> anyhow::Result<()> + Send>;

/// Sends a sign of life. False: the lease or session has ended.
pub(crate) type Renew = Box<dyn FnMut() -> anyhow::Result<bool> + Send>;

/// Work that a thread of its own repeats until it is stopped or dropped.
pub(crate) struct Repeated<T> {
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<T>>,
}

impl<T: Send + 'static> Repeated<T> {
    /// `step` runs once more after the stop.
    fn start(pace: Duration, mut value: T, mut step: impl FnMut(&mut T) + Send + 'static) -> Repeated<T> {
        let stop = Arc::new(AtomicBool::new(false));
        let stopped = Arc::clone(&stop);
        let thread = std::thread::spawn(move || {
            loop {
                let is_last = stopped.load(Ordering::Relaxed);
                step(&mut value);
                if is_last {
                    return value;
                }
                std::thread::park_timeout(pace);
            }
        });
        Repeated { stop, thread: Some(thread) }
    }

    pub(crate) fn stop(mut self) -> anyhow::Result<T> {
        self.stop.store(true, Ordering::Relaxed);
        let thread = self.thread.take().context("it is stopped once")?;
        thread.thread().unpark();
        thread.join().ok().context("a client has panicked")
    }
}

impl<T> Drop for Repeated<T> {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
    }
}

/// What became of the writes of one client.
#[derive(Default)]
pub(crate) struct Writes {
    pub(crate) done: u64,
    /// The longest time from the first attempt of a write to its success.
    pub(crate) longest: Duration,
    /// Why the last write has not succeeded.
    pub(crate) failing: Option<String>,
}

/// Writes from now on. A write that fails is tried again, and its wait goes on.
pub(crate) fn keep_writing(mut write: Write) -> Repeated<Writes> {
    let mut since = None;
    let mut attempts = 0;
    Repeated::start(WRITE_PACE, Writes::default(), move |writes| {
        let begin = *since.get_or_insert_with(Instant::now);
        attempts += 1;
        writes.failing = write(attempts).err().map(|error| format!("{error:#}"));
        writes.longest = writes.longest.max(begin.elapsed());
        if writes.failing.is_none() {
            writes.done += 1;
            since = None;
        }
    })
}

/// A lease or session that is kept alive. The value says why it is lost, if it is.
pub(crate) type KeptAlive = Repeated<Option<String>>;

/// Renews from now on.
pub(crate) fn keep_alive(mut renew: Renew) -> KeptAlive {
    let mut has_ended = false;
    Repeated::start(RENEWAL_PACE, None, move |lost| {
        if !has_ended {
            let renewed = renew();
            has_ended = matches!(renewed, Ok(false));
            *lost = renewed.err().map(|error| format!("{error:#}")).or_else(|| has_ended.then(|| "it expired".into()));
        }
    })
}

/// Repeats `attempt` until a new cluster serves it.
pub(crate) fn when_ready<T>(attempt: impl FnMut() -> anyhow::Result<T>) -> anyhow::Result<T> {
    Wait::new("a cluster that serves").timeout(START_TIMEOUT).interval(WRITE_PACE).until(attempt)
}

/// Has `request` use one connection after the other: an error ends a connection, and `connect` makes the next one.
pub(crate) fn reconnecting<C, A, T>(
    mut connect: impl FnMut() -> anyhow::Result<C>,
    mut request: impl FnMut(&mut C, A) -> anyhow::Result<T>,
) -> impl FnMut(A) -> anyhow::Result<T> {
    let mut kept = None;
    move |argument| {
        let mut connection = kept.take().map_or_else(&mut connect, Ok)?;
        let answer = request(&mut connection, argument)?;
        kept = Some(connection);
        Ok(answer)
    }
}
