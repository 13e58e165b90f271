//! A thread that writes numbered items, and the check that each member has all acknowledged ones.

use std::sync::mpsc::{RecvTimeoutError, SyncSender, sync_channel};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use conclave_e2e::ensemble::Member;
use test_kit::Wait;

/// Between two attempts, unless a check waits for them. Each check reads all writes, so they are few.
const PAUSE: Duration = Duration::from_secs(1);

/// Makes the write with this number, through this member unless it has a connection. The same number may come again.
pub(super) type Write = Box<dyn FnMut(&Member, u64) -> anyhow::Result<()> + Send>;

/// Fails unless this member has that many writes, and what was written at the start.
pub(super) type Check = Box<dyn Fn(&Member, u64) -> anyhow::Result<()>>;

#[derive(Default)]
struct Progress {
    acknowledged: u64,
    last_error: String,
}

/// One writer at work.
pub(super) struct Writer {
    title: &'static str,
    check: Check,
    progress: Arc<Mutex<Progress>>,
    /// Ends a pause. The thread ends when this is dropped.
    wake: SyncSender<()>,
    thread: JoinHandle<()>,
}

fn lock(progress: &Mutex<Progress>) -> MutexGuard<'_, Progress> {
    progress.lock().expect("no thread panics with this lock")
}

impl Writer {
    /// Writes through one member after the other. As a client does, it repeats a write until that is acknowledged.
    pub(super) fn start(title: &'static str, members: &[Member], (mut write, check): (Write, Check)) -> Writer {
        let (wake, woken) = sync_channel(1);
        let progress = Arc::<Mutex<Progress>>::default();
        let members = members.to_vec();
        let shared = Arc::clone(&progress);
        let thread = std::thread::spawn(move || {
            for member in members.iter().cycle() {
                let number = lock(&shared).acknowledged;
                let outcome = write(member, number);
                match outcome {
                    Ok(()) => lock(&shared).acknowledged += 1,
                    Err(error) => lock(&shared).last_error = format!("write {number} at {}: {error:#}", member.name),
                }
                if woken.recv_timeout(PAUSE) == Err(RecvTimeoutError::Disconnected) {
                    return;
                }
            }
        });
        Writer { title, check, progress, wake, thread }
    }

    /// The number of acknowledged writes.
    pub(super) fn acknowledged(&self) -> u64 {
        lock(&self.progress).acknowledged
    }

    /// Waits for that many writes, and until each member has them. No acknowledged write is repeated, so a lost one stays lost.
    pub(super) fn check(&self, members: &[Member], least: u64) -> anyhow::Result<()> {
        let count = Wait::new(&format!("{least} writes of {}", self.title)).interval(PAUSE / 20).until(|| {
            // A full channel wakes it too.
            let _ = self.wake.try_send(());
            let progress = lock(&self.progress);
            ensure!(progress.acknowledged >= least, "{}", progress.last_error);
            Ok(progress.acknowledged)
        })?;
        for member in members {
            Wait::new(&format!("the data of {} at {}", self.title, member.name))
                .until(|| (self.check)(member, count))?;
        }
        Ok(())
    }

    /// Ends the writes. Returns the title with their number.
    pub(super) fn stop(self) -> anyhow::Result<String> {
        drop(self.wake);
        self.thread.join().ok().with_context(|| format!("the writer of {} has panicked", self.title))?;
        Ok(format!("{} {}", self.title, lock(&self.progress).acknowledged))
    }
}
