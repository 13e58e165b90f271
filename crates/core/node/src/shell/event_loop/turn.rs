//! A turn: feeds the member what the inbox holds and carries out what it wants. It decides nothing.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::Sender;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use os::Poller;
use raft::{Fetch, Write};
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
    /// It cannot go on; started again, it may.
    #[error("fatal error, shutting down: {0}")]
    Failed(String),
    /// It belongs to the ensemble no more, and never will again with this data folder.
    #[error("{0}")]
    Removed(String),
    /// The ensemble gave it a number of its own. It is to be stopped, to take it ([`Options::take_number`](crate::Options::take_number)), and to start
    /// again.
    #[error("the ensemble assigned member number {}: restarting with it", .0.0)]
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

    /// The time of an instant that was read just now.
    fn at(&self, instant: Instant) -> Now {
        let unix = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or(Duration::ZERO);
        Now {
            nanoseconds: self.nanoseconds(instant),
            unix_milliseconds: u64::try_from(unix.as_millis()).unwrap_or(u64::MAX),
        }
    }

    /// The trace of a request whose answer is handed over at `completed`.
    fn progress(&self, trace: RequestTrace, completed: Instant) -> Progress {
        let instant = |nanoseconds| self.started + Duration::from_nanos(nanoseconds);
        let entry = (trace.index != 0).then_some((trace.index, trace.number));
        Progress { entry, sent: trace.sent.map(instant), responded: trace.responded.map(instant), completed }
    }

    fn nanoseconds(&self, instant: Instant) -> u64 {
        u64::try_from(instant.duration_since(self.started).as_nanos()).unwrap_or(u64::MAX)
    }
}

/// Who waits for which answer.
type Waiting = NumberMap<RequestTag, Waiter>;

enum Waiter {
    /// A request, with the bytes that it counts for in the inbox.
    Request((Completion, Class), usize),
    /// Reads that share one question.
    Reads(Vec<(Completion, Class)>),
}

impl Waiter {
    /// What its requests count for in the inbox.
    fn places(&self) -> impl Iterator<Item = (Class, usize)> {
        let (requests, weight) = match self {
            Waiter::Request(request, weight) => (std::slice::from_ref(request), *weight),
            Waiter::Reads(reads) => (reads.as_slice(), 0),
        };
        requests.iter().map(move |(_, class)| (*class, weight))
    }

    /// A client that does not wait any more needs no answer.
    fn complete(self, answer: Answered, progress: Option<Progress>) {
        let send = |completion: Completion, answer| drop(completion.send((answer, progress.map(Box::new))));
        match self {
            Waiter::Request((completion, _), _) => send(completion, answer),
            Waiter::Reads(reads) => reads.into_iter().for_each(|(completion, _)| send(completion, answer.clone())),
        }
    }
}

/// What the turns keep between them.
#[derive(Default)]
pub(in crate::shell) struct Turns {
    taken: Taken,
    waiting: Waiting,
    /// When the poller's timer expires, by [`Clock`].
    timer: u64,
}

/// What a turn works with.
pub(in crate::shell) struct Core {
    pub(in crate::shell) member: Member,
    pub(in crate::shell) clock: Clock,
    pub(in crate::shell) shared: Arc<Shared>,
    pub(in crate::shell) turns: Turns,
    /// For the log. The event loop takes them after each turn.
    pub(in crate::shell) writes: Vec<Write<Batch>>,
    pub(in crate::shell) fetches: Sender<Fetch>,
    pub(in crate::shell) log_index: LogIndex,
    pub(in crate::shell) transport: Arc<Transport>,
    pub(in crate::shell) store: Store,
    pub(in crate::shell) snapshot_sender: SnapshotSender,
    /// To the continuous backup, if there is one.
    pub(in crate::shell) archive: Option<AppliedQueue>,
    pub(in crate::shell) diary: DiarySender,
    pub(in crate::shell) sync_times: Arc<SyncTimes>,
    pub(in crate::shell) runtime: tokio::runtime::Handle,
    pub(in crate::shell) published: watch::Sender<Arc<View>>,
    /// How far the log went that was found at the start. Until the state is there it grows fast. Where a leader cuts some of
    /// that log off, as many new entries have to come first.
    pub(in crate::shell) reading_in: Option<(u64, Option<LargePages>)>,
    /// Told once, when the member had to stop by itself.
    pub(in crate::shell) fatal: watch::Sender<Option<Fatal>>,
    /// No turn is further away than this, so that signs of life are passed on in time.
    pub(in crate::shell) max_wait: Duration,
}

impl Core {
    /// Runs the turn that has begun in the inbox. False if the member is told to stop, or has to.
    pub(in crate::shell) fn turn(&mut self) -> bool {
        let Turns { taken, waiting, .. } = &mut self.turns;
        self.shared.inbox.take(taken);
        let began = Instant::now();
        let now = self.clock.at(began);
        let mut goes_on = true;
        if let Some((newest, worst)) = self.sync_times.take() {
            self.member.step(now, Event::Synced { newest, worst });
        }
        for posted in taken.posted.drain(..) {
            if let Some((tag, completion)) = posted.completion {
                waiting.insert(tag, Waiter::Request((completion, posted.class), posted.weight));
            }
            if let Event::Connected(peer) = posted.event {
                self.transport.open(peer);
            }
            goes_on &= !matches!(posted.event, Event::Stop | Event::LogFailed { .. });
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
        self.show_confirmation(now, began);
        goes_on &= self.carry_out(effects);
        let ended = Instant::now();
        self.member.turn_ended(self.clock.nanoseconds(ended));
        self.shared.timings.turns.note(ended.duration_since(began));
        goes_on
    }

    /// Says whether the next turn is due at once. If not, the timer expires in time for it. Setting it is a system call, so a timer
    /// that is too early stays.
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

    /// Refuses requests from now on, and answers those that wait.
    pub(in crate::shell) fn stop(self) {
        self.shared.confirmed_until.store(0, Ordering::Release);
        self.shared.inbox.close();
        for waiter in self.turns.waiting.into_values() {
            waiter.complete(Err(Failure::Unknown(Reason::Stopping)), None);
        }
    }

    /// Tells other threads until when this member may act as leader. `began` is `now` by their clock.
    fn show_confirmation(&self, now: Now, began: Instant) {
        let began = u64::try_from(began.duration_since(self.shared.started).as_nanos()).unwrap_or(u64::MAX);
        let left = self.member.confirmed_until().checked_sub(now.nanoseconds);
        self.shared.confirmed_until.store(left.map_or(0, |left| began.saturating_add(left)), Ordering::Release);
    }

    /// Runs a decision that takes long on a thread of its own. A leader has one at a time. False if no thread can be started.
    fn run_job(&self, job: Job) -> bool {
        let shared = Arc::clone(&self.shared);
        let thread = std::thread::Builder::new().name("decision".into()).spawn(move || shared.inbox.post(job.run()));
        let failed = |error| self.fatal.send_replace(Some(Fatal::Failed(format!("cannot start a thread: {error}"))));
        thread.map_err(failed).is_ok()
    }

    /// Orders reads of the log. False if their thread is gone.
    fn fetch(&self, fetches: &[Fetch]) -> bool {
        let failed = |_| self.fatal.send_replace(Some(Fatal::Failed("the thread that reads the log is gone".into())));
        fetches.iter().try_for_each(|fetch| self.fetches.send(*fetch)).map_err(failed).is_ok()
    }

    /// Carries out one drain, in the order that the member relies on. False if the member has to stop.
    fn carry_out(&mut self, effects: MemberEffects) -> bool {
        for entry in effects.diary {
            log_line(&entry);
            self.diary.write(entry);
        }
        if let Some(why) = effects.fatal {
            self.diary.flush();
            // Nothing of this drain leaves: what the member would say can no longer be relied on.
            error!("shutting down: {why}");
            self.fatal.send_replace(Some(Fatal::Failed(why)));
            return false;
        }
        self.transport.send(&effects.send);
        // Only after what was said: whoever leaves is told of it.
        if let Some(peers) = effects.peers {
            self.transport.follow(&self.runtime, &peers);
        }
        self.writes.extend(effects.write);
        effects.committed.into_iter().for_each(|committed| self.log_index.note_commit(committed));
        if !self.fetch(&effects.fetch) || !effects.jobs.into_iter().all(|job| self.run_job(job)) {
            return false;
        }
        if let Some(starts) = effects.save_term_starts {
            self.runtime.spawn(self.store.clone().save_term_starts(starts));
        }
        if let Some(order) = effects.save_snapshot {
            self.store.clone().save(order);
        }
        if let Some(order) = effects.keep_diverged {
            self.runtime.spawn(self.store.clone().keep_diverged(order));
        }
        for peer in effects.send_snapshot {
            self.runtime.spawn(self.snapshot_sender.clone().send(peer));
        }
        let mut published = None;
        let mut before = None;
        let mut passed_on = None;
        if let Some(Published { state, index, term, members }) = effects.publish {
            self.reading_in.take_if(|(newest, _)| *newest <= index);
            if let Some((_, pages @ None)) = &mut self.reading_in {
                *pages = LargePages::for_state(state.bytes());
            }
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
        // Only now the watchers: an event of a later revision must not overtake an answer of an earlier one.
        if let Some(view) = published {
            let is_watched = !self.shared.hub.pass(&view);
            if is_watched {
                self.shared.hub.bridge(&self.published.borrow(), &view);
            }
            passed_on = Some(pass_on(&self.published, view, is_watched));
        }
        if !effects.discarded.is_empty() {
            let_go(&self.runtime, (before, passed_on, effects.discarded));
        }
        if let Some(status) = effects.status {
            self.shared.publish_status(status);
        }
        if let Some(why) = effects.retired {
            self.diary.flush();
            error!("shutting down: {why}");
            self.fatal.send_replace(Some(Fatal::Removed(why)));
            return false;
        }
        if let Some(number) = effects.numbered {
            self.diary.flush();
            self.fatal.send_replace(Some(Fatal::Numbered(number)));
            return false;
        }
        true
    }

    /// Gives answers to those who wait for them, with the state that was just published.
    fn answer(&mut self, answers: Vec<(RequestTag, Result<Answer, Failure>)>, traces: Vec<(RequestTag, RequestTrace)>) {
        let mut traces: NumberMap<RequestTag, RequestTrace> = traces.into_iter().collect();
        let view = self.shared.view.load_full();
        let mut heard = Vec::with_capacity(answers.len());
        for (tag, answer) in answers {
            if matches!(answer, Ok(Answer::Barrier | Answer::Decided(_)))
                && !self.shared.caught_up.load(Ordering::Relaxed)
            {
                self.shared.caught_up.store(true, Ordering::Release);
            }
            if let Some(waiter) = self.turns.waiting.remove(&tag) {
                heard.push((waiter, answer, traces.remove(&tag)));
            }
        }
        // First their places are free: a client that has its answer may ask again at once.
        self.shared.inbox.answered(heard.iter().flat_map(|(waiter, ..)| waiter.places()));
        for (waiter, answer, trace) in heard {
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

/// Puts a newer view in the place of the one that the watchers follow, and gives that one. Also where nobody is to be woken:
/// else it would stay there, and everything that it alone can still see.
fn pass_on<T>(published: &watch::Sender<Arc<T>>, newest: Arc<T>, wake: bool) -> Arc<T> {
    let mut held = newest;
    published.send_if_modified(|shown| {
        std::mem::swap(shown, &mut held);
        wake
    });
    held
}

/// Lets go of what may be the last reference to a great many rows: that takes as long as reading them all, so it is done on
/// a thread for which nobody waits.
fn let_go(runtime: &tokio::runtime::Handle, what: impl Send + 'static) {
    runtime.spawn_blocking(move || drop(what));
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::mpsc::{Sender, channel};
    use std::thread::{self, ThreadId};

    use tokio::runtime::Runtime;
    use tokio::sync::watch;

    use super::{let_go, pass_on};

    /// Tells on which thread it goes.
    struct Told(Sender<ThreadId>);

    impl Drop for Told {
        fn drop(&mut self) {
            self.0.send(thread::current().id()).expect("somebody waits");
        }
    }

    #[test]
    fn a_view_that_wakes_nobody_takes_the_place_of_the_one_before_all_the_same() {
        let (published, mut follow) = watch::channel(Arc::new(1));
        for (newest, wake) in [(2, false), (3, true), (4, false)] {
            let before = pass_on(&published, Arc::new(newest), wake);
            assert_eq!((*before, Arc::strong_count(&before)), (newest - 1, 1), "nobody else holds it");
            assert_eq!(follow.has_changed().expect("it is followed"), wake);
            assert_eq!(**follow.borrow_and_update(), newest);
        }
    }

    #[test]
    fn what_is_let_go_of_goes_on_another_thread() {
        let runtime = Runtime::new().expect("threads can be started");
        let (tell, told) = channel();
        let_go(runtime.handle(), Told(tell));
        assert_ne!(told.recv().expect("it goes"), thread::current().id());
    }
}
