//! State of all members, for the pages. A page reads the last answers, so a silent member delays none.
//!
//! | module | job |
//! |---|---|
//! | `polling` | asks the members, only while somebody looks |
//! | `timeline` | keeps their diaries, and finds the time of each leader |
//! | `samples` | keeps this member's figures of the last hour |

#[cfg(test)]
pub(crate) mod example;
mod polling;
mod samples;
#[cfg(test)]
mod tests;
mod timeline;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use admin::overview::{Answer, Overview};
use admin::source::Source;
use admin::why::{MemberDiary, Origin};
use admin::{Admin, Report, ViewReport, time_format};
use frontend::FrontEnd;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout};

use self::samples::Samples;
pub(crate) use self::samples::{Percentiles, SAMPLE_MILLISECONDS, Sample};
use self::timeline::Diaries;
pub(crate) use self::timeline::{Leadership, Timeline};

/// The members are asked for this time after the last page.
const WATCH_TIME: Duration = Duration::from_secs(10);
/// The first page after a pause waits this long for the answers.
const FIRST_WAIT: Duration = Duration::from_millis(100);
/// An older status says nothing about the present.
const CURRENT_MILLISECONDS: u64 = 4_000;

/// The last answers of all members.
pub(crate) struct Cluster {
    admin: Arc<Admin>,
    state: Mutex<State>,
    /// Only blocking threads lock it: a merge takes milliseconds.
    diaries: Mutex<Diaries>,
    /// Starts the polling after a pause.
    wake: Notify,
    /// The members were asked since the last pause.
    is_polling: watch::Sender<bool>,
    /// See [`Cluster::changes`].
    changed: watch::Sender<()>,
}

#[derive(Default)]
struct State {
    watched_until: Option<Instant>,
    members: BTreeMap<String, MemberState>,
    timeline: Arc<Timeline>,
    samples: Samples,
}

/// The state of the cluster at one moment.
pub(crate) struct Snapshot {
    /// That moment, in milliseconds since 1970.
    pub(crate) now: u64,
    /// This member's name.
    pub(crate) own: String,
    /// All members that have an admin address.
    pub(crate) members: Vec<MemberState>,
    /// `None` while this member reads its log, and no other answers.
    pub(crate) overview: Option<Overview>,
    pub(crate) timeline: Arc<Timeline>,
    /// This member's last hour, the oldest first.
    pub(crate) samples: Vec<Sample>,
}

/// The last answers of one member.
#[derive(Clone, Debug, Default)]
pub(crate) struct MemberState {
    pub(crate) name: String,
    /// Its last `/status`. It is kept while the member is silent.
    pub(crate) report: Option<Report>,
    /// The time of `report`, in milliseconds since 1970.
    pub(crate) answered: u64,
    /// Its last `/view`, with the subjects of problems. `None` after a failure.
    pub(crate) view: Option<ViewReport>,
    /// The error of the last request for its status.
    pub(crate) silence: Option<String>,
    /// It answers, but still reads its log.
    pub(crate) is_starting: bool,
    /// The error of the last request for its diary.
    pub(crate) diary_error: Option<String>,
    /// The end of that request, in milliseconds since 1970.
    pub(crate) diary_asked: u64,
    /// The time since which this member has no connection to it, in milliseconds since 1970.
    pub(crate) disconnected_since: Option<u64>,
}

impl MemberState {
    /// Its status, unless that is outdated.
    pub(crate) fn current(&self, now: u64) -> Option<&Report> {
        if self.silence.is_some() || now.abs_diff(self.answered) > CURRENT_MILLISECONDS {
            return None;
        }
        self.report.as_ref()
    }

    /// Whether the last request for its diary has ended recently, with or without success.
    pub(crate) fn is_diary_asked(&self, now: u64) -> bool {
        now.abs_diff(self.diary_asked) <= CURRENT_MILLISECONDS
    }

    fn answer(&self, now: u64) -> Answer {
        let report = self.current(now).cloned().ok_or_else(|| self.silence.clone().unwrap_or_default());
        // The view is asked less often than the status.
        let view = report.as_ref().ok().zip(self.view.clone()).map(|(report, view)| view.with_problems_of(report));
        Answer {
            source: Source { name: self.name.clone(), ..Source::default() },
            report,
            view: view.ok_or_else(String::new),
        }
    }
}

impl Cluster {
    pub(crate) fn new(admin: Arc<Admin>) -> Arc<Cluster> {
        let state = Mutex::default();
        let diaries = Mutex::default();
        let is_polling = watch::Sender::new(false);
        Arc::new(Cluster { admin, state, diaries, wake: Notify::new(), is_polling, changed: watch::Sender::new(()) })
    }

    /// Takes samples, and asks the members while somebody looks. Ends at the shutdown.
    pub(crate) async fn run(self: Arc<Self>, mut shutdown: watch::Receiver<bool>) {
        tokio::select! {
            _ = shutdown.wait_for(|stop| *stop) => {}
            never = samples::run(&self) => match never {},
            never = polling::run(&self) => match never {},
        }
    }

    /// The newest state. The members are asked for [`WATCH_TIME`] from now.
    pub(crate) async fn look(&self) -> Snapshot {
        self.state().watched_until = Some(Instant::now() + WATCH_TIME);
        self.wake.notify_one();
        let mut is_polling = self.is_polling.subscribe();
        // After that time, the page shows the answers that have come.
        drop(timeout(FIRST_WAIT, is_polling.wait_for(|is_polling| *is_polling)).await);

        let now = time_format::now();
        let own = self.admin.member().to_owned();
        let sources = self.sources();
        let mut own_report = self.admin.report();
        let state = self.state();
        let known = |source: Source| {
            let mut member = state.members.get(&source.name).cloned().unwrap_or_default();
            if source.name == own {
                member.report = own_report.take();
                member.answered = now;
                member.is_starting = member.report.is_none();
            }
            MemberState {
                disconnected_since: state.samples.disconnected_since(&source.name),
                name: source.name,
                ..member
            }
        };
        let members = sources.into_iter().map(known).collect();
        let timeline = Arc::clone(&state.timeline);
        let samples = state.samples.all();
        drop(state);
        let front_ends: Vec<_> = self.admin.front_ends().collect();
        Snapshot { timeline, samples, ..Snapshot::new(now, own, members, &front_ends) }
    }

    /// The same for a page that is seldom updated. After a pause, it waits up to a second for the diaries.
    pub(crate) async fn look_with_diaries(&self) -> Snapshot {
        let deadline = Instant::now() + 10 * FIRST_WAIT;
        loop {
            let snapshot = self.look().await;
            let is_settled = |member: &MemberState| member.is_diary_asked(snapshot.now) || member.diary_error.is_some();
            if snapshot.members.iter().all(is_settled) || Instant::now() >= deadline {
                return snapshot;
            }
            tokio::time::sleep(FIRST_WAIT).await;
        }
    }

    /// Wakes a live page at a change of leadership, and at a new entry of a diary.
    pub(crate) fn changes(&self) -> watch::Receiver<()> {
        self.changed.subscribe()
    }

    /// All members, this one included. They come from the configuration until the member has read its log.
    fn sources(&self) -> Vec<Source> {
        let mut sources = self.admin.sources();
        if sources.is_empty() {
            sources = self.admin.configured_members().to_vec();
        }
        // The list of a member that waits to be added, or was removed, may lack it.
        if sources.iter().all(|source| source.name != self.admin.member()) {
            sources.push(Source { name: self.admin.member().to_owned(), ..Source::default() });
        }
        sources
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Snapshot {
    /// A snapshot without diaries and samples.
    fn new(now: u64, own: String, members: Vec<MemberState>, front_ends: &[&FrontEnd]) -> Snapshot {
        let answers: Vec<Answer> = members.iter().map(|member| member.answer(now)).collect();
        let overview = Overview::of(&answers, front_ends);
        Snapshot { now, own, members, overview, timeline: Arc::default(), samples: Vec::new() }
    }

    pub(crate) fn member(&self, name: &str) -> Option<&MemberState> {
        self.members.iter().find(|member| member.name == name)
    }

    /// The status of the most current member.
    pub(crate) fn current(&self) -> Option<&Report> {
        self.member(&self.overview.as_ref()?.reported_by)?.report.as_ref()
    }

    /// The committed entries that a member lacks, as far as the leader or its own last status tells.
    pub(crate) fn entries_behind(&self, name: &str) -> Option<u64> {
        let current = self.current()?;
        // A new leader has 0 for each member that has not answered it yet.
        let matched = current.members.iter().find(|member| member.name == name)?.matched.filter(|matched| *matched > 0);
        let has = matched.or_else(|| Some(self.member(name)?.report.as_ref()?.commit))?;
        Some(current.commit.saturating_sub(has))
    }

    /// The status of each member that answers.
    pub(crate) fn reports(&self) -> impl Iterator<Item = &Report> {
        self.members.iter().filter_map(|member| member.current(self.now))
    }

    /// The members for [`admin::why::statements`]. Each has only its last entry: all others are in the timeline.
    pub(crate) fn diaries(&self) -> Vec<MemberDiary> {
        let diary = |member: &MemberState| {
            let last = self.timeline.entries.iter().rfind(|entry| entry.member == member.name);
            MemberDiary {
                name: member.name.clone(),
                origin: if last.is_some() { Origin::Answer } else { Origin::Nothing },
                problem: member.silence.clone(),
                report: member.current(self.now).cloned(),
                entries: last.into_iter().cloned().collect(),
            }
        };
        self.members.iter().map(diary).collect()
    }
}
