//! One turn of the event loop: passes the inbox's events to the member, and carries out the member's effects.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::Sender;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use os::Poller;
use raft::{Fetch, Write};
use state::State;
use tokio::sync::watch;
use tracing::{error, info, warn};

use crate::NodeId;
use crate::activity::Progress;
use crate::diary::DiarySender;
use crate::handle::Shared;
use crate::inbox::{Class, Taken};
use crate::pending::{Answered, Completion};
use crate::shell::log::applied::AppliedQueue;
use crate::shell::log::layout::LogIndex;
use crate::shell::log::writer::SyncTimes;
use crate::shell::peers::snapshot_sender::SnapshotSender;
use crate::shell::peers::transport::Transport;
use crate::shell::snapshots::store::Store;
use crate::shell::system::large_pages::LargePages;
use crate::{Batch, Failure, Now, Reason, View};
use member::{Answer, DiaryEntry, Event, Job, Member, MemberEffects, NumberMap, Published, RequestTag, RequestTrace};

/// Why a member stopped by itself.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Fatal {
    /// The member has failed. A restart may help.
    #[error("fatal error, shutting down: {0}")]
    Failed(String),
    /// The member was removed from the cluster, and can never rejoin with this data folder.
    #[error("{0}")]
    Removed(String),
    /// The ensemble has assigned a new member number. The caller stops the member, calls
    /// [`Options::take_number`](crate::Options::take_number), and starts it again.
    #[error("the cluster assigned member number {}: restarting with it", .0.0)]
    Numbered(NodeId),
}

/// The machine's clocks, read once per turn.
pub(in crate::shell) struct Clock {
    started: Instant,
}

impl Clock {
    pub(in crate::shell) fn start() -> Clock {
        Clock { started: Instant::now() }
    }

    pub(in crate::shell) fn now(&self) -> Now {
        self.at(Instant::now())
    }

    /// Converts an instant that was just read, and adds the wall-clock time.
    fn at(&self, instant: Instant) -> Now {
        let unix = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or(Duration::ZERO);
        Now {
            nanoseconds: self.nanoseconds(instant),
            unix_milliseconds: u64::try_from(unix.as_millis()).unwrap_or(u64::MAX),
            microseconds: (unix.subsec_micros() % 1000) as u16,
        }
    }

    /// Converts a request's trace to instants. The reply went to the client's task at `completed`.
    fn progress(&self, trace: RequestTrace, completed: Instant) -> Progress {
        let instant = |nanoseconds| self.started + Duration::from_nanos(nanoseconds);
        let entry = (trace.index != 0).then_some((trace.index, trace.number));
        Progress { entry, sent: trace.sent.map(instant), responded: trace.responded.map(instant), completed }
    }

    fn nanoseconds(&self, instant: Instant) -> u64 {
        u64::try_from(instant.duration_since(self.started).as_nanos()).unwrap_or(u64::MAX)
    }
}

/// The clients that wait for a reply, by the tag of their request.
type Waiting = NumberMap<RequestTag, Waiter>;

enum Waiter {
    /// One request, and its bytes in the inbox's accounting.
    Request((Completion, Class), usize),
    /// Linearizable reads that share one read index request.
    Reads(Vec<(Completion, Class)>),
}

impl Waiter {
    /// The class and the bytes with which each request counts against the inbox's limits.
    fn weights(&self) -> impl Iterator<Item = (Class, usize)> {
        let (requests, weight) = match self {
            Waiter::Request(request, weight) => (std::slice::from_ref(request), *weight),
            Waiter::Reads(reads) => (reads.as_slice(), 0),
        };
        requests.iter().map(move |(_, class)| (*class, weight))
    }

    /// Sends the reply. A client that has stopped waiting is ignored.
    fn complete(self, answer: Answered, progress: Option<Progress>) {
        let send = |completion: Completion, answer| drop(completion.send((answer, progress.map(Box::new))));
        match self {
            Waiter::Request((completion, _), _) => send(completion, answer),
            Waiter::Reads(reads) => reads.into_iter().for_each(|(completion, _)| send(completion, answer.clone())),
        }
    }
}

/// State that lasts from one turn to the next.
#[derive(Default)]
pub(in crate::shell) struct Turns {
    /// The input that a turn takes from the inbox.
    taken: Taken,
    waiting: Waiting,
    /// The expiry of the poller's timer, in nanoseconds of [`Clock`].
    timer: u64,
}

/// The member, and the receivers of its effects. Only the thread that runs the turn has access.
pub(in crate::shell) struct Core {
    pub(in crate::shell) member: Member,
    pub(in crate::shell) clock: Clock,
    pub(in crate::shell) shared: Arc<Shared>,
    pub(in crate::shell) turns: Turns,
    /// Writes for the log. The event loop takes them after each turn.
    pub(in crate::shell) writes: Vec<Write<Batch>>,
    /// Requests to the thread that reads old entries from the log.
    pub(in crate::shell) fetches: Sender<Fetch>,
    pub(in crate::shell) log_index: LogIndex,
    pub(in crate::shell) transport: Arc<Transport>,
    /// The snapshot files.
    pub(in crate::shell) store: Store,
    pub(in crate::shell) snapshot_sender: SnapshotSender,
    /// The queue of the continuous backup, if one is configured.
    pub(in crate::shell) archive: Option<AppliedQueue>,
    pub(in crate::shell) diary: DiarySender,
    pub(in crate::shell) sync_times: Arc<SyncTimes>,
    pub(in crate::shell) runtime: tokio::runtime::Handle,
    /// The newest view, for the task that delivers changes to watchers.
    pub(in crate::shell) published: watch::Sender<Arc<View>>,
    /// The last log index at the start, until the state has reached it. The state grows fast during this replay, so
    /// transparent huge pages are allowed. If a leader truncates that log, the replay lasts until new entries reach the
    /// index.
    pub(in crate::shell) replaying: Option<(u64, Option<LargePages>)>,
    /// Set once, when the member stops by itself.
    pub(in crate::shell) fatal: watch::Sender<Option<Fatal>>,
    /// The longest time between two turns. Lease keepalives wake no thread, and rely on this bound.
    pub(in crate::shell) max_wait: Duration,
}

impl Core {
    /// Runs the turn that `Inbox::begin_turn` has granted. Returns false if the member must stop.
    pub(in crate::shell) fn turn(&mut self) -> bool {
        let Turns { taken, waiting, .. } = &mut self.turns;
        self.shared.inbox.take(taken);
        let began = Instant::now();
        let now = self.clock.at(began);
        let mut keeps_running = true;

        if let Some((newest, worst)) = self.sync_times.take() {
            self.member.step(now, Event::Synced { newest, worst });
        }

        for posted in taken.posted.drain(..) {
            if let Some((tag, completion)) = posted.completion {
                waiting.insert(tag, Waiter::Request((completion, posted.class), posted.weight));
            }
            match posted.event {
                Event::Connected(peer) => self.transport.open(peer),
                Event::Abandon { tag } if !waiting.contains_key(&tag) => continue,
                _ => {}
            }
            keeps_running &= !matches!(posted.event, Event::Stop | Event::LogFailed { .. });
            self.member.step(now, posted.event);
        }

        if !taken.reads.is_empty() {
            let tag = self.shared.tag();
            waiting.insert(tag, Waiter::Reads(std::mem::take(&mut taken.reads)));
            self.member.step(now, Event::Barrier { tag });
        }
        if !taken.touched.is_empty() {
            let leases = std::mem::take(&mut taken.touched).into_iter().collect();
            self.member.step(now, Event::Touched { leases });
        }

        if now.nanoseconds >= self.member.deadline() {
            self.member.step(now, Event::Tick);
        }

        let mut effects = self.member.drain(now);
        self.shared.activity.note_entries(began, std::mem::take(&mut effects.entry_traces));
        self.publish_confirmation(now, began);
        keeps_running &= self.carry_out(effects);

        let ended = Instant::now();
        self.member.turn_ended(self.clock.nanoseconds(ended));
        self.shared.timings.turns.note(ended.duration_since(began));
        keeps_running
    }

    /// Returns whether the next turn is due at once, and otherwise sets the timer for it. A timer that expires too
    /// early is left alone, because setting it costs a system call.
    pub(in crate::shell) fn schedule(&mut self, poller: &Poller) -> bool {
        let now = self.clock.nanoseconds(Instant::now());
        let wait = Duration::from_nanos(self.member.deadline().saturating_sub(now)).min(self.max_wait);
        let due = now.saturating_add(u64::try_from(wait.as_nanos()).unwrap_or(u64::MAX));
        if !wait.is_zero() && (self.turns.timer <= now || due < self.turns.timer) {
            poller.set_timer(wait);
            self.turns.timer = due;
        }
        wait.is_zero()
    }

    /// Refuses new requests, and fails the waiting ones with an unknown outcome.
    pub(in crate::shell) fn stop(self) {
        self.shared.confirmed_until.store(0, Ordering::Release);
        self.shared.inbox.close();
        for waiter in self.turns.waiting.into_values() {
            waiter.complete(Err(Failure::Unknown(Reason::Stopping)), None);
        }
    }

    /// Publishes until when this member may act as leader, and when a leader last heard it. `began` is the same moment as `now`.
    fn publish_confirmation(&self, now: Now, began: Instant) {
        let began = u64::try_from(began.duration_since(self.shared.started).as_nanos()).unwrap_or(u64::MAX);
        let left = self.member.confirmed_until().checked_sub(now.nanoseconds);
        self.shared.confirmed_until.store(left.map_or(0, |left| began.saturating_add(left)), Ordering::Release);

        let heard_at = self.member.heard_at().saturating_add(began).saturating_sub(now.nanoseconds);
        self.shared.heard_at.store(heard_at, Ordering::Release);
    }

    /// Prepares a long request on a thread of its own. A leader has one such job at a time. Returns false if the thread
    /// cannot be started.
    fn run_job(&self, job: Job) -> bool {
        let shared = Arc::clone(&self.shared);
        let thread = std::thread::Builder::new().name("decision".into()).spawn(move || shared.inbox.post(job.run()));
        let failed = |error| self.fatal.send_replace(Some(Fatal::Failed(format!("cannot start a thread: {error}"))));
        thread.map_err(failed).is_ok()
    }

    /// Passes reads to the log reader. Returns false if its thread has ended.
    fn fetch(&self, fetches: &[Fetch]) -> bool {
        let failed = |_| self.fatal.send_replace(Some(Fatal::Failed("the thread that reads the log is gone".into())));
        fetches.iter().try_for_each(|fetch| self.fetches.send(*fetch)).map_err(failed).is_ok()
    }

    /// Carries out the effects of one turn. The member relies on this order. Returns false if the member must stop.
    fn carry_out(&mut self, effects: MemberEffects) -> bool {
        for entry in effects.diary {
            log_line(&entry);
            self.diary.write(entry);
        }

        if let Some(reason) = effects.fatal {
            self.diary.flush();
            // The other effects are dropped, because the member's output can no longer be trusted.
            error!("shutting down: {reason}");
            self.fatal.send_replace(Some(Fatal::Failed(reason)));
            return false;
        }

        self.transport.send(&effects.send);
        // The peers change after the messages are sent, so that a removed member learns of its removal.
        if let Some(peers) = effects.peers {
            self.transport.follow(&self.runtime, &peers);
        }

        self.writes.extend(effects.write);
        effects.committed.into_iter().for_each(|committed| self.log_index.note_commit(committed));
        effects.log_files_bytes.into_iter().for_each(|bytes| self.log_index.limit_files(bytes));
        if !self.fetch(&effects.fetch) || !effects.jobs.into_iter().all(|job| self.run_job(job)) {
            return false;
        }

        if let Some(starts) = effects.save_term_starts {
            self.runtime.spawn(self.store.clone().save_term_starts(starts));
        }
        if let Some(request) = effects.save_snapshot {
            self.store.clone().save(request);
        }
        if let Some(request) = effects.keep_diverged {
            self.runtime.spawn(self.store.clone().keep_diverged(request));
        }
        for peer in effects.send_snapshot {
            self.runtime.spawn(self.snapshot_sender.clone().send(peer));
        }

        let mut published = None;
        // The old views of readers and of the watch hub. Either may hold the last reference to discarded rows.
        let mut before = None;
        let mut replaced = None;
        if let Some(Published { state, index, term, members }) = effects.publish {
            self.replaying.take_if(|(newest, _)| *newest <= index);
            if let Some((_, pages @ None)) = &mut self.replaying {
                *pages = LargePages::for_state(state.bytes());
            }
            debug_assert!(index >= self.shared.view.load().index, "clients never get an older state");
            let view = Arc::new(View { state, index, term, members });
            before = Some(self.shared.cutoffs.publish(&self.shared.view, view.clone()));
            published = Some(view);
        }

        if let Some(archive) = &self.archive {
            archive.push(effects.applied);
        }
        if !effects.answers.is_empty() {
            self.answer(effects.answers, effects.request_traces);
        }

        // Watchers come after replies: an event of a later revision must not overtake the reply of an earlier one.
        if let Some(view) = published {
            let needs_task = !self.shared.hub.dispatch_if_quick(&view);
            if needs_task {
                self.shared.hub.retain_undispatched(&self.published.borrow(), &view);
            }
            replaced = Some(replace_view(&self.published, view, needs_task));
        }

        if let Some(last) = effects.load_snapshot {
            self.store.clone().load(last, effects.discarded.iter().map(State::lineage).collect());
        }
        if !effects.discarded.is_empty() {
            drop_in_background(&self.runtime, (before, replaced, effects.discarded));
        }

        if let Some(status) = effects.status {
            self.shared.publish_status(status);
        }

        if let Some(reason) = effects.retired {
            self.diary.flush();
            error!("shutting down: {reason}");
            self.fatal.send_replace(Some(Fatal::Removed(reason)));
            return false;
        }
        if let Some(number) = effects.numbered {
            self.diary.flush();
            self.fatal.send_replace(Some(Fatal::Numbered(number)));
            return false;
        }
        true
    }

    /// Completes the waiting requests, with the state that was just published.
    fn answer(&mut self, answers: Vec<(RequestTag, Result<Answer, Failure>)>, traces: Vec<(RequestTag, RequestTrace)>) {
        let mut traces: NumberMap<RequestTag, RequestTrace> = traces.into_iter().collect();
        let view = self.shared.view.load_full();
        let mut completed = Vec::with_capacity(answers.len());
        for (tag, answer) in answers {
            if matches!(answer, Ok(Answer::Barrier | Answer::Decided(_)))
                && !self.shared.caught_up.load(Ordering::Relaxed)
            {
                self.shared.caught_up.store(true, Ordering::Release);
            }
            if let Some(waiter) = self.turns.waiting.remove(&tag) {
                completed.push((waiter, answer, traces.remove(&tag)));
            }
        }
        // Free the inbox's capacity first, because a client with a reply may send its next request at once.
        self.shared.inbox.answered(completed.iter().flat_map(|(waiter, ..)| waiter.weights()));
        for (waiter, answer, trace) in completed {
            let progress = trace.map(|trace| self.clock.progress(trace, Instant::now()));
            waiter.complete(answer.map(|answer| (answer, view.clone())), progress);
        }
    }
}

fn log_line(entry: &DiaryEntry) {
    if entry.is_warning() {
        warn!("{}", entry.text);
    } else {
        info!("{}", entry.text);
    }
}

/// Replaces the view that the watch hub follows, and returns the old view. It does so without `wake` too, because the
/// old view would keep outdated rows in memory.
fn replace_view<T>(published: &watch::Sender<Arc<T>>, newest: Arc<T>, wake: bool) -> Arc<T> {
    let mut held = newest;
    published.send_if_modified(|shown| {
        std::mem::swap(shown, &mut held);
        wake
    });
    held
}

/// Drops a value on a blocking thread. Freeing the last reference to many rows takes as long as reading them.
fn drop_in_background(runtime: &tokio::runtime::Handle, value: impl Send + 'static) {
    runtime.spawn_blocking(move || drop(value));
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::mpsc::{Sender, channel};
    use std::thread::{self, ThreadId};

    use tokio::runtime::Runtime;
    use tokio::sync::watch;

    use super::{drop_in_background, replace_view};

    /// Reports the thread that drops it.
    struct DropReporter(Sender<ThreadId>);

    impl Drop for DropReporter {
        fn drop(&mut self) {
            self.0.send(thread::current().id()).expect("the test holds the receiver");
        }
    }

    #[test]
    fn a_view_is_replaced_even_without_a_wake_up() {
        let (published, mut follow) = watch::channel(Arc::new(1));
        for (newest, wake) in [(2, false), (3, true), (4, false)] {
            let before = replace_view(&published, Arc::new(newest), wake);
            assert_eq!((*before, Arc::strong_count(&before)), (newest - 1, 1), "the old view is released");
            assert_eq!(follow.has_changed().expect("the sender exists"), wake);
            assert_eq!(**follow.borrow_and_update(), newest);
        }
    }

    #[test]
    fn a_background_drop_runs_on_another_thread() {
        let runtime = Runtime::new().expect("threads can be started");
        let (sender, receiver) = channel();
        drop_in_background(runtime.handle(), DropReporter(sender));
        assert_ne!(receiver.recv().expect("the value is dropped"), thread::current().id());
    }
}
