//! Requests to the members, while somebody looks. Each has its own task, so a slow answer delays no other one.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use admin::client::HttpError;
use admin::source::{Source, check_identity};
use admin::why::WHOLE_DIARY;
use admin::{Report, Role, ViewReport, time_format};
use axum::http::StatusCode;
use node::{DiaryEntry, Handle};
use tokio::task::{AbortHandle, JoinSet, spawn_blocking};
use tokio::time::{Instant, sleep, timeout};

use super::{Cluster, FIRST_WAIT, MemberState};

/// The interval at which due requests begin.
const TICK: Duration = Duration::from_millis(100);
/// After a change of leadership, status and diaries are asked more often for this time: the members write its cause one by one.
const UNSETTLED_TIME: Duration = Duration::from_secs(2);
/// The wait for the summaries of this member's protocols.
const SUMMARY_TIMEOUT: Duration = Duration::from_secs(1);
/// The end of a diary. The whole diary is asked only if this does not continue the known entries.
const DIARY_END: &str = "/diary?limit=64";

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Topic {
    Status,
    View,
    Diary,
}

impl Topic {
    const ALL: [Topic; 3] = [Topic::Status, Topic::View, Topic::Diary];

    fn interval(self, is_unsettled: bool) -> Duration {
        match self {
            Topic::Status | Topic::Diary if is_unsettled => Duration::from_millis(200),
            Topic::Status => Duration::from_secs(1),
            Topic::View | Topic::Diary => Duration::from_secs(2),
        }
    }
}

/// At most one request for each member and topic. They are cancelled when this is dropped.
#[derive(Default)]
struct Requests {
    tasks: JoinSet<()>,
    last: BTreeMap<(String, Topic), (Instant, AbortHandle)>,
}

impl Requests {
    fn begin_due(&mut self, cluster: &Arc<Cluster>, is_unsettled: bool) {
        while self.tasks.try_join_next().is_some() {}
        let sources = cluster.sources();
        let is_member = |name: &String| sources.iter().any(|source| source.name == *name);
        self.last.retain(|(name, _), _| is_member(name));
        cluster.state().members.retain(|name, _| is_member(name));
        for source in &sources {
            for topic in Topic::ALL {
                let key = (source.name.clone(), topic);
                let is_due = |(began, task): &(Instant, AbortHandle)| {
                    task.is_finished() && began.elapsed() >= topic.interval(is_unsettled)
                };
                if self.last.get(&key).is_none_or(is_due) {
                    let task = self.tasks.spawn(ask(Arc::clone(cluster), source.clone(), topic));
                    self.last.insert(key, (Instant::now(), task));
                }
            }
        }
    }
}

/// Sleeps until somebody looks, and polls until nobody does.
pub(super) async fn run(cluster: &Arc<Cluster>) -> Infallible {
    let is_watched = || cluster.state().watched_until.is_some_and(|until| Instant::now() < until);
    loop {
        cluster.wake.notified().await;
        if !is_watched() {
            continue;
        }

        let mut requests = Requests::default();
        let mut leadership = cluster.admin.handle().map(Handle::leadership_changes);
        let mut changed: Option<Instant> = None;
        requests.begin_due(cluster, false);
        let _ = timeout(FIRST_WAIT, async { while requests.tasks.join_next().await.is_some() {} }).await;
        cluster.is_polling.send_replace(true);

        while is_watched() {
            sleep(TICK).await;
            leadership = leadership.or_else(|| cluster.admin.handle().map(Handle::leadership_changes));
            if let Some(leadership) = leadership.as_mut().filter(|changes| changes.has_changed().unwrap_or(false)) {
                leadership.mark_unchanged();
                changed = Some(Instant::now());
                cluster.changed.send_replace(());
            }
            requests.begin_due(cluster, changed.is_some_and(|changed| changed.elapsed() < UNSETTLED_TIME));
        }

        cluster.is_polling.send_replace(false);
    }
}

async fn ask(cluster: Arc<Cluster>, source: Source, topic: Topic) {
    let admin = &cluster.admin;
    let is_own = source.name == cluster.admin.member();
    match topic {
        // A page reads this member's status by itself.
        Topic::Status if is_own => {}
        Topic::Status => {
            let report = admin.ask::<Report>(&source.admin, "/status").await;
            let report = report.and_then(|report| check_identity(&source, &report).map(|()| report));
            update(&cluster, &source, |member| member.note_status(report, time_format::now()));
        }
        Topic::View => {
            let view: Option<ViewReport> = if is_own {
                admin.view(Role::Reader, SUMMARY_TIMEOUT).await
            } else {
                admin.ask(&source.admin, "/view").await.ok()
            };
            update(&cluster, &source, |member| member.view = view);
        }
        Topic::Diary => {
            let error = ask_diary(&cluster, &source, is_own).await.err().map(|error| format!("{error:#}"));
            update(&cluster, &source, |member| (member.diary_error, member.diary_asked) = (error, time_format::now()));
        }
    }
}

fn update(cluster: &Cluster, source: &Source, change: impl FnOnce(&mut MemberState)) {
    change(cluster.state().members.entry(source.name.clone()).or_default());
}

impl MemberState {
    /// A failure keeps the status before.
    pub(super) fn note_status(&mut self, answer: anyhow::Result<Report>, now: u64) {
        let refusal = answer.as_ref().err().and_then(|error| error.downcast_ref::<HttpError>());
        self.is_starting = refusal.is_some_and(|refusal| refusal.status == StatusCode::SERVICE_UNAVAILABLE);
        match answer {
            Ok(report) => (self.report, self.answered, self.silence) = (Some(report), now, None),
            Err(error) => self.silence = Some(format!("{error:#}")),
        }
    }
}

async fn ask_diary(cluster: &Arc<Cluster>, source: &Source, is_own: bool) -> anyhow::Result<()> {
    let admin = &cluster.admin;
    let whole = if is_own {
        admin.diary().await?.entries
    } else {
        let end = admin.ask(&source.admin, DIARY_END).await?;
        if keep(cluster, source, end, false).await? {
            return Ok(());
        }
        // The address may belong to another ensemble by now, and entries do not name theirs.
        check_identity(source, &admin.ask(&source.admin, "/status").await?)?;
        admin.ask(&source.admin, WHOLE_DIARY).await?
    };
    keep(cluster, source, whole, true).await.map(drop)
}

/// Adds the entries to the timeline. False if they are not the whole diary, and do not continue the known entries.
async fn keep(
    cluster: &Arc<Cluster>,
    source: &Source,
    entries: Vec<DiaryEntry>,
    is_whole: bool,
) -> anyhow::Result<bool> {
    let cluster = Arc::clone(cluster);
    let name = source.name.clone();
    let merge = move || {
        let mut diaries = cluster.diaries.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(is_changed) = diaries.update(&name, entries, is_whole) else { return false };
        if is_changed {
            let sources = cluster.sources();
            diaries.retain(|name| sources.iter().any(|source| source.name == name));
            let timeline = Arc::new(diaries.timeline());
            // The old timeline is freed here, after the lock is released.
            let _old = std::mem::replace(&mut cluster.state().timeline, timeline);
            cluster.changed.send_replace(());
        }
        true
    };
    Ok(spawn_blocking(merge).await?)
}
