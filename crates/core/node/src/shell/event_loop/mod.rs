//! The member's event loop: it reads the peers' sockets, runs the member's turns and writes the log. It decides nothing.
//!
//! Two equal threads run it (the leader/followers pattern). The one that an event wakes does all the work that follows from it,
//! so a lone write changes no thread. At most one runs a turn, and at most one writes the log.
//!
//! Invariant: **a stalled disk delays no turn.** A thread hands a due turn to the other one before it uses the disk, and holds no
//! lock meanwhile.

pub(super) mod turn;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use log::Storage;
use os::{Events, Poller, Ready};
use raft::Write;

use self::turn::Core;
use crate::Batch;
use crate::handle::Shared;
use crate::shell::log::writer::LogWriter;
use crate::shell::peers::transport::{READ_BYTES, Transport};
use member::Event;

/// One to wait for the disk, and one for everything else meanwhile.
pub(super) const THREADS: usize = 2;
/// After such a write the sockets are read before the next turn. The other thread may have been busy too, and unread heartbeats would
/// count as silence.
const LONG_WRITE: Duration = Duration::from_millis(5);

pub(super) struct EventLoop<S: Storage> {
    shared: Arc<Shared>,
    poller: Arc<Poller>,
    transport: Arc<Transport>,
    /// `None` once the member has stopped. The inbox says who may run a turn.
    core: Mutex<Option<Core>>,
    log: Mutex<LogQueue<S>>,
}

struct LogQueue<S: Storage> {
    /// In the order of the turns. The member bounds them: a leader's uncommitted entries, a follower's window.
    writes: Vec<Write<Batch>>,
    /// `None` while a thread writes, and after a failure.
    writer: Option<Box<LogWriter<S>>>,
}

/// Stops the member when a thread leaves the loop, also by a panic.
struct StopOnExit<'a, S: Storage>(&'a EventLoop<S>);

impl<S: Storage> Drop for StopOnExit<'_, S> {
    fn drop(&mut self) {
        self.0.stop();
    }
}

impl<S: Storage> EventLoop<S> {
    pub(super) fn new(core: Core, writer: LogWriter<S>) -> Arc<EventLoop<S>> {
        core.shared.inbox.serve(core.member.protocols());
        Arc::new(EventLoop {
            shared: core.shared.clone(),
            poller: core.shared.inbox.poller().clone(),
            transport: core.transport.clone(),
            core: Mutex::new(Some(core)),
            log: Mutex::new(LogQueue { writes: Vec::new(), writer: Some(Box::new(writer)) }),
        })
    }

    /// One of the [`THREADS`]. It runs until the member stops. The last one closes the log.
    pub(super) fn run(self: Arc<Self>) {
        let stop_on_exit = StopOnExit(&self);
        let mut events = Events::default();
        let mut buffer = vec![0; READ_BYTES];
        loop {
            let mut is_due = self.turn();
            while let Some(took) = self.write() {
                if took >= LONG_WRITE {
                    self.poll(&mut events, &mut buffer, false);
                }
                is_due = self.turn();
            }
            if self.shared.inbox.is_closed() {
                break;
            }
            // Also between two turns, or busy clients would keep the peers from being heard.
            self.poll(&mut events, &mut buffer, !is_due);
        }
        self.write();
        drop(stop_on_exit);
        if let Some(writer) = Arc::into_inner(self).and_then(|last| last.log().writer.take()) {
            writer.close();
        }
    }

    /// Brings what has happened into the inbox. With `blocks`, it waits for the first event.
    fn poll(&self, events: &mut Events, buffer: &mut [u8], blocks: bool) {
        for ready in self.poller.wait(events, blocks) {
            match ready {
                Ready::Woken => {}
                Ready::Timer => self.shared.inbox.request_turn(),
                Ready::Socket { token, is_closing } => self.transport.read(token, is_closing, buffer),
            }
        }
    }

    /// Runs a turn if one is due and the other thread runs none. Says whether this thread owes another one.
    fn turn(&self) -> bool {
        if !self.shared.inbox.begin_turn() {
            return false;
        }
        let mut guard = self.core();
        let Some(core) = guard.as_mut() else { return false };
        let goes_on = core.turn();
        if !core.writes.is_empty() {
            self.log().writes.append(&mut core.writes);
        }
        let is_due = goes_on && core.schedule(&self.poller);
        drop(guard);
        if !goes_on {
            self.stop();
        }
        self.shared.inbox.end_turn(is_due)
    }

    /// Writes the log until nothing waits for it, unless the other thread does. If it wrote, it gives the time, and owes a turn.
    fn write(&self) -> Option<Duration> {
        let mut queue = self.log();
        let has_writes = !queue.writes.is_empty();
        let mut writer = queue.writer.take_if(|writer| has_writes || writer.is_due())?;
        let began = Instant::now();
        loop {
            let writes = std::mem::take(&mut queue.writes);
            drop(queue);
            self.shared.inbox.hand_over();
            writer.take(writes);
            if let Err(failure) = writer.work(&self.shared) {
                self.shared.inbox.post(Event::LogFailed { why: failure.to_string() });
                return Some(began.elapsed());
            }
            queue = self.log();
            if queue.writes.is_empty() {
                queue.writer = Some(writer);
                return Some(began.elapsed());
            }
        }
    }

    /// Answers all who wait, and ends the other thread's wait.
    fn stop(&self) {
        let core = self.core().take();
        if let Some(core) = core {
            core.stop();
            self.poller.wake();
        }
    }

    fn core(&self) -> MutexGuard<'_, Option<Core>> {
        // A turn that panicked is followed only by the stop.
        self.core.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn log(&self) -> MutexGuard<'_, LogQueue<S>> {
        self.log.lock().expect("no holder of the log's queue panics")
    }
}
