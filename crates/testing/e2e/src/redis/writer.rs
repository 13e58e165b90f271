//! A client that writes numbers to the master of a set, and records the acknowledged ones.
//!
//! Like redis-py, it asks the Sentinels for the master only after an error.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{JoinHandle, sleep, spawn};
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use test_kit::Wait;

use super::{Client, master_address};

/// The pause after each write, and after each error.
const PAUSE: Duration = Duration::from_millis(2);
/// The same for an application with an ordinary load.
const ORDINARY_PAUSE: Duration = Duration::from_millis(20);
/// The key of the Redis set with the numbers.
const KEY: &str = "written";

/// The thread that writes. It ends when this value is dropped.
pub struct Writer {
    shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
}

#[derive(Default)]
struct Shared {
    pause: Duration,
    /// Each write also adds a key that expires after a second.
    adds_expiring_keys: bool,
    is_stopping: AtomicBool,
    written: Mutex<Written>,
}

/// The acknowledged numbers, each with the time of its reply.
#[derive(Clone, Debug, Default)]
pub struct Written(pub Vec<(u64, Instant)>);

impl Writer {
    /// Starts to write to the set `name`, and waits for the first acknowledgement. A reply may take `timeout`.
    ///
    /// # Errors
    /// Fails if no write succeeds.
    pub fn start(sentinels: Vec<String>, name: &str, timeout: Duration) -> anyhow::Result<Writer> {
        Writer::run(Shared { pause: PAUSE, ..Shared::default() }, sentinels, name, timeout)
    }

    /// The same with at most 50 writes a second, beside keys that expire.
    ///
    /// # Errors
    /// Fails if no write succeeds.
    pub fn start_ordinary(sentinels: Vec<String>, name: &str, timeout: Duration) -> anyhow::Result<Writer> {
        let shared = Shared { pause: ORDINARY_PAUSE, adds_expiring_keys: true, ..Shared::default() };
        Writer::run(shared, sentinels, name, timeout)
    }

    fn run(shared: Shared, sentinels: Vec<String>, name: &str, timeout: Duration) -> anyhow::Result<Writer> {
        let shared = Arc::new(shared);
        let name = name.to_owned();
        let own = Arc::clone(&shared);
        let thread = spawn(move || {
            let mut number = 0;
            for sentinel in sentinels.iter().cycle().take_while(|_| !own.is_stopping.load(Ordering::Relaxed)) {
                // Errors are expected during a failover. The next Sentinel names the master.
                let _ = own.write(sentinel, &name, timeout, &mut number);
                sleep(own.pause);
            }
        });
        let writer = Writer { shared, thread: Some(thread) };
        writer.wait_for_progress()?;
        Ok(writer)
    }

    /// Waits until a write that begins after this call is acknowledged.
    ///
    /// # Errors
    /// Fails if none is.
    pub fn wait_for_progress(&self) -> anyhow::Result<()> {
        let before = self.shared.written().0.len();
        Wait::new("an acknowledged write").until(|| -> anyhow::Result<_> {
            ensure!(self.shared.written().0.len() > before + 1, "the writer stays at {before} writes");
            Ok(())
        })
    }

    /// Stops after the write under way.
    ///
    /// # Panics
    /// If the thread did.
    #[must_use]
    pub fn stop(mut self) -> Written {
        self.shared.is_stopping.store(true, Ordering::Relaxed);
        self.thread.take().expect("only this call takes the thread").join().expect("the writer does not panic");
        self.shared.written().clone()
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.shared.is_stopping.store(true, Ordering::Relaxed);
    }
}

impl Shared {
    fn written(&self) -> MutexGuard<'_, Written> {
        self.written.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Writes on one connection, until an error.
    fn write(&self, sentinel: &str, name: &str, timeout: Duration, number: &mut u64) -> anyhow::Result<()> {
        let address = master_address(&mut Client::connect(sentinel)?.with_timeout(timeout)?, name)?;
        let mut master = Client::connect(&address)?.with_timeout(timeout)?;
        while !self.is_stopping.load(Ordering::Relaxed) {
            *number += 1;
            master.ok(&["SADD", KEY, &number.to_string()])?;
            self.written().0.push((*number, Instant::now()));
            if self.adds_expiring_keys {
                master.ok(&["SET", &format!("expiring-{number}"), "1", "PX", "1000"])?;
            }
            sleep(self.pause);
        }
        Ok(())
    }
}

impl Written {
    /// The acknowledged numbers that this server does not have.
    ///
    /// # Errors
    /// Fails if the server does not answer.
    pub fn lost_at(&self, server: &mut Client) -> anyhow::Result<Vec<u64>> {
        let mut stored = BTreeSet::<u64>::new();
        for number in server.ok(&["SMEMBERS", KEY])?.list() {
            stored.insert(number.text().context("a member is no text")?.parse()?);
        }
        Ok(self.0.iter().map(|(number, _)| *number).filter(|number| !stored.contains(number)).collect())
    }
}
