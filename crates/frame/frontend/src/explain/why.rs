//! The route `/PROTOCOL/why` of the admin address, which `conclave why` reads.
//!
//! A member explains from the newest state if the leader confirms it in time. Otherwise it explains from its own state and says so,
//! because people also ask while the cluster has no quorum.

use std::fmt::Write as _;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::Query;
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Json, Response};
use axum::routing::get;
use node::{Handle, ProtocolId, View};
use plumbing::human::printable;
use serde::{Deserialize, Serialize};
use state::State;
use tokio::sync::Semaphore;

use crate::explain::decisions::{DecisionLog, EXPLAINED_RECORDS};
use crate::migration::live::load::generation;
use crate::{Component, Explanation, ProtocolEvent, UnknownSubject};

/// The path and the description of the route in the index of the admin address.
pub const INDEX: (&str, &str) =
    ("/PROTOCOL/why", "last decisions as JSON. ?of=SUBJECT: the causes of one subject, like `conclave why`");

/// The longest subject, in bytes.
pub const MAX_SUBJECT_BYTES: usize = 1024;

/// The first line of the valid forms. The route ends each error about a subject with them.
///
/// Members of all versions mark an unknown subject only by this line, so it must not change.
pub const FORMS_HEADING: &str = "Valid subjects:";

/// The wait for the leader's confirmation that the member's state is the newest.
const BARRIER_TIMEOUT: Duration = Duration::from_secs(1);

/// Explanations of one protocol that run at once. Further requests wait.
const PARALLEL_EXPLANATIONS: usize = 2;

/// The JSON of the route.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WhyResponse {
    /// The protocol's explanation, with the notes of the frame.
    #[serde(flatten)]
    pub explanation: Explanation,
    /// Whether the leader confirmed that the member's state is the newest.
    pub is_current: bool,
    /// The last log entry in that state.
    pub index: u64,
}

#[derive(Deserialize)]
struct Parameters {
    #[serde(default)]
    of: String,
}

/// Calls [`crate::ProtocolView::explain_local`] if the member serves the protocol.
type ExplainLocal = dyn Fn(&str) -> Vec<String> + Send + Sync;

/// The route of one protocol or service.
#[derive(Clone)]
struct Route {
    component: Component,
    protocol: ProtocolId,
    /// `None` for a service, and for a protocol without tables.
    log: Option<DecisionLog>,
    /// The number and the log of its shared protocol.
    shared: Option<(ProtocolId, DecisionLog)>,
    permits: Arc<Semaphore>,
    explain_local: Arc<ExplainLocal>,
}

/// The page `/NAME/why?of=SUBJECT` of a protocol or a service. Without a subject, a protocol lists the newest decisions that are not routine.
///
/// `member` returns `None` while the member starts. The page shows users' data, so mount it as a private page.
pub fn route(
    component: Component,
    member: impl Fn() -> Option<Handle> + Clone + Send + Sync + 'static,
    explain_local: impl Fn(&str) -> Vec<String> + Send + Sync + 'static,
) -> Router {
    let front_end = component.base();
    let protocol = front_end.default_protocol();
    let shared = front_end.shared.map(|shared| (shared.protocol)());
    let route = Route {
        component,
        protocol: protocol.id(),
        log: component.front_end().and(protocol.tables().first()).map(|table| DecisionLog::of(table.id)),
        shared: shared.and_then(|shared| Some((shared.id(), DecisionLog::of(shared.tables().first()?.id)))),
        permits: Arc::new(Semaphore::new(PARALLEL_EXPLANATIONS)),
        explain_local: Arc::new(explain_local),
    };
    let page = move |Query(parameters): Query<Parameters>| route.respond(member(), parameters.of);
    Router::new().route(&format!("/{}/why", component.name), get(page))
}

/// The valid forms of subjects of these protocols and services, each on a line with its meaning.
#[must_use]
pub fn subject_forms(components: &[Component]) -> String {
    let forms = components.iter().flat_map(|component| {
        let own = component.subjects.iter();
        own.map(|subject| (format!("{}/{}", component.name, subject.form), subject.meaning))
    });
    let forms: Vec<_> = forms.chain([("PROTOCOL".to_owned(), "the last decisions of a protocol")]).collect();
    let width = forms.iter().map(|(form, _)| form.len()).max().unwrap_or(0);
    forms.iter().fold(FORMS_HEADING.to_owned(), |mut text, (form, meaning)| {
        let _ = write!(text, "\n  {form:width$}  {meaning}");
        text
    })
}

impl Route {
    async fn respond(self, member: Option<Handle>, subject: String) -> Response {
        let Some(member) = member else { return unavailable("the member is starting: retry") };
        if subject.len() > MAX_SUBJECT_BYTES {
            let error = format!("the subject has {} bytes, the limit is {MAX_SUBJECT_BYTES}\n", subject.len());
            return (StatusCode::URI_TOO_LONG, error).into_response();
        }
        let current = current_view(&member).await;
        let permit = Arc::clone(&self.permits).acquire_owned().await.expect("the semaphore is never closed");
        let explained = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            self.explain(&member, current, &subject)
        });
        explained.await.unwrap_or_else(|_| {
            (StatusCode::INTERNAL_SERVER_ERROR, "the explanation failed: see the member's log\n").into_response()
        })
    }

    fn explain(&self, member: &Handle, current: Option<Arc<View>>, subject: &str) -> Response {
        let is_current = current.is_some();
        let name = self.component.name;
        let view = current.unwrap_or_else(|| member.view());
        let is_loading = |protocol| generation(&view, protocol).is_none();
        if is_loading(self.protocol) || self.shared.is_some_and(|(shared, _)| is_loading(shared)) {
            return unavailable(&format!("`conclave snapshot load` is replacing the data of {name}: retry"));
        }

        let notes = self.notes(member, &view, is_current, subject);
        let is_list = subject.is_empty() && self.component.front_end().is_some();
        let explained = if is_list { Ok(self.list(&view)) } else { (self.component.explain)(&view, subject) };
        let (status, error) = match explained {
            Ok(mut explanation) => {
                explanation.answer.extend((self.explain_local)(subject));
                explanation.answer.extend(notes);
                return Json(WhyResponse { explanation, is_current, index: view.index }).into_response();
            }
            Err(UnknownSubject::Invalid) => {
                (StatusCode::NOT_FOUND, format!("invalid subject {:?}", format!("{name}/{subject}")))
            }
            Err(UnknownSubject::NotFound(what)) => {
                let limit = member.limits().decision_records;
                let (status, reason) = if is_current && self.component.front_end().is_none() {
                    // A service has no decision log.
                    (StatusCode::NOT_FOUND, "it does not exist".to_owned())
                } else if is_current {
                    let reason = format!("it does not exist, and no record has it (limits.decision_records = {limit})");
                    (StatusCode::NOT_FOUND, reason)
                } else {
                    let reason = "this member cannot know whether it exists or has ended: retry when there is a leader";
                    (StatusCode::SERVICE_UNAVAILABLE, reason.to_owned())
                };
                let error = format!("unknown {}: {reason}.", printable(&what));
                (status, [vec![error], notes].concat().join(" "))
            }
        };

        (status, format!("{error}\n{}\n", subject_forms(&[self.component]))).into_response()
    }

    fn list(&self, state: &State) -> Explanation {
        let notable = |log: DecisionLog| log.newest(state, EXPLAINED_RECORDS, |decision| !decision.is_routine);
        let mut decisions = self.log.map(notable).unwrap_or_default();
        let title = self.component.title;
        if let Some((_, log)) = self.shared {
            decisions.extend(notable(log));
            decisions.sort_by_key(|decision| (decision.term, decision.unix_milliseconds));
            decisions.drain(..decisions.len().saturating_sub(EXPLAINED_RECORDS));
        }
        let summary = match decisions.len() {
            0 => format!("{title} has no recorded decision, routine ones aside."),
            _ => format!("The last decisions of {title}, routine ones aside."),
        };
        Explanation { answer: vec![summary], events: decisions.iter().map(ProtocolEvent::from).collect(), decisions }
    }

    /// Sentences about the reasons why an explanation may be incomplete.
    fn notes(&self, member: &Handle, view: &View, is_current: bool, subject: &str) -> Vec<String> {
        let status = member.status();
        let mut notes = Vec::new();
        if !is_current {
            notes.push(format!(
                "This answer may be outdated: no leader confirmed the state of {} (log entry {}).",
                status.name, view.index
            ));
        }
        if !subject.is_empty()
            && let Some(load) = self.log.and_then(|log| log.last_load(view))
        {
            notes.push(format!("A backup replaced the data of this protocol in term {}.", load.term));
        }
        notes
    }
}

/// The newest state, if a leader confirms it in time.
async fn current_view(member: &Handle) -> Option<Arc<View>> {
    member.status().leader?;
    tokio::time::timeout(BARRIER_TIMEOUT, member.barrier()).await.ok()?.ok()
}

fn unavailable(error: &str) -> Response {
    (StatusCode::SERVICE_UNAVAILABLE, format!("{error}\n")).into_response()
}
