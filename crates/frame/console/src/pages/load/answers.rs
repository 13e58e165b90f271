//! Answers of all members to one query. Members are asked in the background, so a silent one delays no page.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use admin::Admin;
use admin::activity::{SlowReport, TalkersReport};
use admin::client::HttpError;
use admin::source::Source;
use anyhow::{Context as _, ensure};
use axum::http::StatusCode;
use maud::{Markup, html};
use serde::de::DeserializeOwned;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use crate::html::{Tone, ago, notice, text};
use crate::words::{Language, clients as words};
use crate::{Context, Refusal};

/// A page waits this long for other members, unless they have failed before.
const OTHERS_WAIT: Duration = Duration::from_millis(100);
/// A page waits this long for its own member.
const OWN_WAIT: Duration = Duration::from_secs(2);
/// A member gets one query at most this often, however many people look.
const ASK_INTERVAL: Duration = Duration::from_millis(500);
/// An older answer, or an older failure, says nothing about the present.
const CURRENT_AGE_MAX: Duration = super::REFRESH.saturating_mul(3);
/// An older report is not shown.
const REPORT_AGE_MAX: Duration = Duration::from_secs(3600);
/// The most pairs of member and query that are kept.
const SLOTS_MAX: usize = 128;

/// The JSON of a route of the admin address.
pub(crate) trait Report: DeserializeOwned + Send + Sync + 'static {
    /// The member that made it.
    fn member(&self) -> &str;
}

impl Report for TalkersReport {
    fn member(&self) -> &str {
        &self.member
    }
}

impl Report for SlowReport {
    fn member(&self) -> &str {
        &self.member
    }
}

/// The reason why a member gave no report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Failure {
    NotYet,
    /// It does not give this member the role reader.
    Forbidden,
    Silent(String),
}

impl Failure {
    fn of(error: &anyhow::Error) -> Failure {
        match error.downcast_ref::<HttpError>().map(|answer| answer.status) {
            Some(StatusCode::FORBIDDEN) => Failure::Forbidden,
            _ => Failure::Silent(format!("{error:#}")),
        }
    }
}

/// One member's part of a page.
pub(crate) struct MemberAnswer<T> {
    pub(crate) member: String,
    /// Its last report, with the age of that.
    pub(crate) report: Option<(Arc<T>, Duration)>,
    /// The last query failed, so the report is old.
    pub(crate) failure: Option<Failure>,
}

/// One query to one member.
struct Slot<T> {
    report: Option<(Arc<T>, Instant)>,
    failure: Option<Failure>,
    asked: Option<Instant>,
    is_asking: bool,
}

type SharedSlot<T> = Arc<watch::Sender<Slot<T>>>;

/// By member and path.
pub(crate) struct Answers<T>(Mutex<BTreeMap<(String, String), SharedSlot<T>>>);

impl<T> Default for Answers<T> {
    fn default() -> Answers<T> {
        Answers(Mutex::default())
    }
}

impl<T: Report> Answers<T> {
    /// The reports at `path` of all members. `own` makes that of this member.
    pub(crate) async fn of_all(
        &self,
        context: &Context,
        path: &str,
        own: impl Future<Output = Option<T>> + Send + 'static,
    ) -> Result<Vec<MemberAnswer<T>>, Refusal> {
        let admin = context.admin();
        admin.handle().ok_or(Refusal::Starting)?;

        let busy = || Refusal::new(StatusCode::SERVICE_UNAVAILABLE, context.language.of(words::TOO_MANY_QUERIES));
        let own = async move { own.await.context("the member is stopping") };
        let mut slots = vec![(admin.member().to_owned(), self.ask(admin.member(), path, own).ok_or_else(busy)?)];
        for source in admin.sources().into_iter().filter(|source| !source.is_named) {
            let name = source.name.clone();
            let slot = self.ask(&name, path, ask_other(Arc::clone(admin), source, path.to_owned()));
            slots.push((name, slot.ok_or_else(busy)?));
        }

        let began = Instant::now();
        let mut answers = Vec::new();
        for (member, slot) in slots {
            let wait = if member == admin.member() { OWN_WAIT } else { OTHERS_WAIT };
            answers.push(answer_by(member, &slot, began + wait).await);
        }
        answers.sort_by(|one, other| one.member.cmp(&other.member));
        Ok(answers)
    }

    /// Runs `query` in the background, unless the same one is running or has just run. `None`: too many queries are running.
    fn ask(
        &self,
        member: &str,
        path: &str,
        query: impl Future<Output = anyhow::Result<T>> + Send + 'static,
    ) -> Option<SharedSlot<T>> {
        let mut slots = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let key = (member.to_owned(), path.to_owned());
        if slots.len() >= SLOTS_MAX && !slots.contains_key(&key) {
            let idle = slots.iter().filter(|(_, slot)| !slot.borrow().is_asking);
            let oldest = idle.min_by_key(|(_, slot)| slot.borrow().asked)?.0.clone();
            slots.remove(&oldest);
        }

        let empty =
            || Arc::new(watch::Sender::new(Slot { report: None, failure: None, asked: None, is_asking: false }));
        let slot = Arc::clone(slots.entry(key).or_insert_with(empty));

        let is_due = slot.send_if_modified(|slot| {
            let is_due = !slot.is_asking && slot.asked.is_none_or(|asked| asked.elapsed() >= ASK_INTERVAL);
            if is_due {
                // A page does not wait for a member that has failed, so it would show a failure from before a pause.
                slot.failure.take_if(|_| slot.asked.is_some_and(|asked| asked.elapsed() > CURRENT_AGE_MAX));
                slot.is_asking = true;
                slot.asked = Some(Instant::now());
            }
            is_due
        });
        if is_due {
            tokio::spawn(fill(Arc::clone(&slot), query));
        }
        Some(slot)
    }
}

async fn fill<T>(slot: SharedSlot<T>, query: impl Future<Output = anyhow::Result<T>>) {
    let answer = query.await;
    slot.send_modify(|slot| {
        slot.is_asking = false;
        slot.failure = answer.as_ref().err().map(Failure::of);
        if let Ok(report) = answer {
            slot.report = Some((Arc::new(report), Instant::now()));
        }
    });
}

async fn ask_other<T: Report>(admin: Arc<Admin>, source: Source, path: String) -> anyhow::Result<T> {
    let report: T = admin.ask(&source.admin, &path).await?;
    ensure!(report.member() == source.name, "address mismatch: {} belongs to member {}", source.admin, report.member());
    Ok(report)
}

async fn answer_by<T>(member: String, slot: &SharedSlot<T>, deadline: Instant) -> MemberAnswer<T> {
    let mut changes = slot.subscribe();
    let settled = async { changes.wait_for(|slot| !slot.is_asking || slot.failure.is_some()).await.is_ok() };
    let is_late = timeout_at(deadline, settled).await.is_err();
    let slot = slot.borrow();
    let report = slot.report.as_ref().map(|(report, time)| (Arc::clone(report), time.elapsed()));
    let report = report.filter(|(_, age)| *age < REPORT_AGE_MAX);
    // A distant member is always late, and its report from the last refresh is good enough.
    let is_missing = is_late && report.as_ref().is_none_or(|(_, age)| *age > CURRENT_AGE_MAX);
    MemberAnswer { member, report, failure: slot.failure.clone().or(is_missing.then_some(Failure::NotYet)) }
}

/// A notice for each member without a current report.
pub(crate) fn failures<T>(language: Language, answers: &[MemberAnswer<T>]) -> Markup {
    let sentence = |member: &str, failure: &Failure| match failure {
        Failure::NotYet => words::not_yet(language, member),
        Failure::Forbidden => words::forbidden(language, member),
        Failure::Silent(reason) => words::silent(language, member, reason),
    };
    html! {
        @for answer in answers {
            @if let Some(failure) = &answer.failure {
                (notice(Tone::Unknown, html! {
                    p data-member=(answer.member) {
                        (text(sentence(&answer.member, failure)))
                        @if let Some((_, age)) = &answer.report {
                            " " span.quiet { (language.of(words::LAST_ANSWER)) " " (ago(language, *age)) }
                        }
                    }
                }))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use super::*;

    /// Skips the wait between two queries.
    fn make_due(slot: &SharedSlot<SlowReport>) {
        slot.send_modify(|slot| slot.asked = None);
    }

    async fn settled(slot: &SharedSlot<SlowReport>) -> MemberAnswer<SlowReport> {
        slot.subscribe().wait_for(|slot| !slot.is_asking).await.unwrap();
        answer_by("m2".to_owned(), slot, Instant::now()).await
    }

    #[tokio::test]
    async fn a_member_that_never_answers_is_asked_once_and_named() {
        let answers = Answers::<SlowReport>::default();
        answers.ask("m2", "/slow", pending()).unwrap();
        let slot = answers.ask("m2", "/slow", ready(Ok(SlowReport::default()))).unwrap();
        tokio::task::yield_now().await;
        let answer = answer_by("m2".to_owned(), &slot, Instant::now()).await;
        assert_eq!((answer.report.is_some(), answer.failure), (false, Some(Failure::NotYet)));
    }

    #[tokio::test]
    async fn a_member_that_fails_keeps_its_last_report() {
        let answers = Answers::default();
        let slot = answers.ask("m2", "/slow", ready(Ok(SlowReport::default()))).unwrap();
        assert_eq!(settled(&slot).await.failure, None);

        make_due(&slot);
        let error = HttpError { address: "m2:1".to_owned(), status: StatusCode::FORBIDDEN, reason: String::new() };
        answers.ask("m2", "/slow", ready(Err(error.into()))).unwrap();
        let answer = settled(&slot).await;
        assert_eq!((answer.report.is_some(), answer.failure), (true, Some(Failure::Forbidden)));
    }

    #[tokio::test]
    async fn a_failure_from_before_a_pause_is_not_shown() {
        let answers = Answers::<SlowReport>::default();
        let slot = answers.ask("m2", "/slow", ready(Err(anyhow::anyhow!("refused")))).unwrap();
        assert_eq!(settled(&slot).await.failure, Some(Failure::Silent("refused".to_owned())));
        slot.send_modify(|slot| slot.asked = Some(Instant::now() - 2 * CURRENT_AGE_MAX));
        answers.ask("m2", "/slow", pending()).unwrap();
        assert_eq!(answer_by("m2".to_owned(), &slot, Instant::now()).await.failure, Some(Failure::NotYet));
    }

    #[tokio::test]
    async fn running_queries_are_bounded_and_finished_ones_make_room() {
        let answers = Answers::default();
        settled(&answers.ask("m2", "/first", ready(Ok(SlowReport::default()))).unwrap()).await;
        let admitted = (0..2 * SLOTS_MAX).filter_map(|number| answers.ask("m2", &format!("/{number}"), pending()));
        assert_eq!(admitted.count(), SLOTS_MAX);
    }
}
