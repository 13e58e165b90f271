//! The event loop: reads the peers' sockets, runs the member's turns and writes the log.
//!
//! A *turn* passes all events of the inbox to the member, and carries out the member's effects (see [`turn`]).
//!
//! # Problem
//!
//! With separate threads for network, Raft and disk, each write pays for several wake-ups. With a single thread, a slow
//! sync stops the heartbeats and causes an election.
//!
//! # Rule
//!
//! Two equal *core threads* wait on one poller (the leader/followers pattern). The thread that an event wakes does all
//! the work that follows from it. At most one thread runs a turn, and at most one writes the log.
//!
//! Invariant: **a stalled disk delays no turn.** Before a thread uses the disk, it releases its locks, and wakes the
//! other thread if a turn is due.
//!
//! # Example
//!
//! A write arrives at an idle leader with the core threads A and B:
//!
//! 1. The client's task queues the request in the inbox, which wakes A.
//! 2. A runs a turn, sends the new entry to the followers, and then writes and syncs it.
//! 3. A follower's acknowledgement arrives during the sync. It wakes B, which runs a turn.
//! 4. A finishes the sync and runs a turn. That turn commits the entry and wakes the client's task.
//!
//! So the write changes its thread twice: into the event loop, and out of it. If an acknowledgement completes the
//! quorum instead, the commit runs on the thread that the acknowledgement wakes, which may be B.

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

/// One thread may wait for the disk while the other runs the turns.
pub(super) const THREADS: usize = 2;
/// After a log write of this duration, the sockets are read before the next turn. The other thread may have been busy
/// too, and unread heartbeats would count as missed.
const LONG_WRITE: Duration = Duration::from_millis(5);

pub(super) struct EventLoop<S: Storage> {
    shared: Arc<Shared>,
    poller: Arc<Poller>,
    transport: Arc<Transport>,
    /// The member and its outputs, or `None` after the stop. `Inbox::begin_turn` decides which thread may run a turn.
    core: Mutex<Option<Core>>,
    log: Mutex<LogQueue<S>>,
}

struct LogQueue<S: Storage> {
    /// Pending writes, in order. The leader's limits on uncommitted and on unacknowledged entries bound them.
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

    /// The body of each core thread. It runs until the member stops. The last thread to end closes the log.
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
            // Poll even if a turn is due, or busy clients would starve the peers' messages.
            self.poll(&mut events, &mut buffer, !is_due);
        }
        self.write();
        drop(stop_on_exit);
        if let Some(writer) = Arc::into_inner(self).and_then(|last| last.log().writer.take()) {
            writer.close();
        }
    }

    /// Passes the peers' messages and an expired timer to the inbox. With `blocks`, it waits for the first event.
    fn poll(&self, events: &mut Events, buffer: &mut [u8], blocks: bool) {
        for ready in self.poller.wait(events, blocks) {
            match ready {
                Ready::Woken => {}
                Ready::Timer => self.shared.inbox.request_turn(),
                Ready::Socket { token, is_closing } => self.transport.read(token, is_closing, buffer),
            }
        }
    }

    /// Runs a turn if one is due and the other thread runs none. Returns whether this thread must run another turn.
    fn turn(&self) -> bool {
        if !self.shared.inbox.begin_turn() {
            return false;
        }
        let mut guard = self.core();
        let Some(core) = guard.as_mut() else { return false };
        let keeps_running = core.turn();
        if !core.writes.is_empty() {
            self.log().writes.append(&mut core.writes);
        }
        let is_due = keeps_running && core.schedule(&self.poller);
        drop(guard);
        if !keeps_running {
            self.stop();
        }
        self.shared.inbox.end_turn(is_due)
    }

    /// Writes all pending writes, unless the other thread has the writer. If it wrote, it returns the duration, and the
    /// caller must then run a turn.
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

    /// Fails all waiting requests, and wakes the other thread so that it ends too.
    fn stop(&self) {
        let core = self.core().take();
        if let Some(core) = core {
            core.stop();
            self.poller.wake();
        }
    }

    fn core(&self) -> MutexGuard<'_, Option<Core>> {
        // After a panic in a turn, `stop` still needs the core.
        self.core.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn log(&self) -> MutexGuard<'_, LogQueue<S>> {
        self.log.lock().expect("no holder of the log's queue panics")
    }
}
