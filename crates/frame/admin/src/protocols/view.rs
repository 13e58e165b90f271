//! `/view` and `/metrics/NAME`: the typed views of the protocols, as JSON and as metrics. They need no quorum.

use std::sync::Arc;
use std::time::Duration;

use axum::Extension;
use axum::extract::{Path, Query, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Json, Response};
use data_encoding::{HEXLOWER, HEXLOWER_PERMISSIVE};
use frontend::liveness::failure_detector::leader_cannot_reach;
use frontend::migration::live::{Stage, import_status};
use frontend::view::{Item, Page, Problem, ResourceKind, Summary};
use frontend::{MetricsPage, ProtocolView, security::audit, security::credentials};
use node::Handle;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::problems::{MIXED_VERSIONS, member_problems, mixed_versions};
use crate::protocols::{ProtocolSlot, Server, Unavailable};
use crate::security::access::Role;
use crate::security::ports::{OPEN_PORTS, PortAccess, WIDE_ACCESS, open_beside_guarded, wide_access};
use crate::{Admin, Report, Shared, starting};

/// `/view` waits this long for the summaries.
const SUMMARY_TIMEOUT: Duration = Duration::from_secs(5);
/// The items of a page without `limit`, and the most.
const ITEMS_DEFAULT: usize = 200;
const ITEMS_MAX: usize = 1000;
/// The kind of the problem that a restarted member shows an old state.
pub(crate) const NOT_CAUGHT_UP: &str = "not_caught_up";

/// The answer of `/view`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewReport {
    /// The member that answers.
    pub member: String,
    /// Open problems that belong to no protocol.
    pub problems: Vec<Problem>,
    /// The protocols for which the member has an address, and the services that are in use.
    pub protocols: Vec<ProtocolReport>,
    /// Its ports, with the rights of a stranger.
    pub ports: Vec<PortAccess>,
}

/// One protocol on one member: the answer of `/view/NAME`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProtocolReport {
    /// Its name in keys and paths.
    pub name: String,
    /// Its name for people.
    pub title: String,
    /// The state of its server.
    pub state: ProtocolState,
    /// Its open connections to this member.
    pub connections: u64,
    /// Its figures and problems.
    #[serde(flatten)]
    pub summary: Summary,
    /// The kinds of its resources.
    #[serde(skip_deserializing)]
    pub kinds: &'static [ResourceKind],
}

/// The state of a protocol's server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ProtocolState {
    /// Its ports are open.
    Serving,
    /// Its ports open with `conclave import open`.
    AwaitingImport,
    /// Its ports are closed for a load or a restart, or cannot be opened.
    Closed,
}

impl ViewReport {
    /// The report on all that the member serves. A service with an empty summary is not in use, and is left out.
    pub(crate) async fn of_all(admin: &Admin, member: &Handle, wait: Duration) -> ViewReport {
        let mut report = ViewReport::of(admin, member, admin.served().collect(), wait).await;
        let is_protocol = |name: &str| admin.front_ends().any(|front_end| front_end.name == name);
        report.protocols.retain(|one| is_protocol(&one.name) || one.summary != Summary::default());
        report
    }

    /// Waits at most `wait` for the summaries of these protocols and services.
    async fn of(admin: &Admin, member: &Handle, slots: Vec<&Arc<ProtocolSlot>>, wait: Duration) -> ViewReport {
        let deadline = Instant::now() + wait;
        let has_caught_up = member.has_caught_up();
        let mut requested = Vec::new();
        for slot in slots {
            requested.push((slot, slot.server().ok().map(|server| (server.kinds, server.summary()))));
        }

        let mut protocols = Vec::new();
        for (slot, server) in requested {
            let (state, kinds, mut summary) = match server {
                Some((kinds, summary)) => {
                    (ProtocolState::Serving, kinds, summary.until(deadline).await.unwrap_or_else(no_summary))
                }
                // The protocol that holds its data reports the reason.
                None if slot.protocol.is_none() => (ProtocolState::Closed, &[][..], Summary::default()),
                None => match cleared(member, slot) {
                    Some(name) => (ProtocolState::Closed, &[][..], unfinished_load(name)),
                    None if awaits_import(member, slot) => (ProtocolState::AwaitingImport, &[][..], Summary::default()),
                    None => (ProtocolState::Closed, &[][..], closed()),
                },
            };

            if let Some(protocol) = &slot.protocol {
                summary = summary.problem(leader_cannot_reach(member, protocol.id)).problem(slot.scope.paths.problem());
                summary.problems.extend(crate::problems::refusals::problems(member, protocol, admin.is_key));
            }

            let name = slot.name().to_owned();
            let title = slot.component.title.to_owned();
            let connections = slot.scope.connections.open() as u64;
            protocols.push(ProtocolReport { name, title, state, connections, summary, kinds });
        }

        let status = member.status();
        let mut problems = member_problems(&admin.report_of(member));
        problems.extend(mixed_versions(&status));
        if !has_caught_up && status.loss.is_none() && status.term > 0 {
            problems.push(not_caught_up());
        }

        // The last snapshot may lack the users that switch a login on.
        let ports = match &admin.access.ports {
            Some(list) if has_caught_up => list(&member.view()),
            _ => Vec::new(),
        };
        let of_access =
            [open_beside_guarded(&ports), wide_access(&ports), audit::problem(), credentials::files_without_users()];
        problems
            .extend(of_access.into_iter().chain(credentials::reload_problems()).filter(|problem| problem.count > 0));

        ViewReport { member: status.name.clone(), problems, protocols, ports }
    }

    /// The same with the problems of a newer status of its member.
    #[must_use]
    pub fn with_problems_of(mut self, report: &Report) -> ViewReport {
        let kept = [
            &[MIXED_VERSIONS, NOT_CAUGHT_UP, OPEN_PORTS, WIDE_ACCESS, audit::FAILING, credentials::NO_USERS][..],
            &credentials::NOT_RELOADED,
        ]
        .concat();
        self.problems.retain(|problem| kept.contains(&problem.kind.as_str()));
        self.problems.splice(..0, member_problems(report));
        self
    }

    /// The subjects of a protocol's problems are names of users' data, or clients.
    #[must_use]
    pub fn for_role(mut self, role: Role) -> ViewReport {
        if role < Role::Reader {
            for problem in self.protocols.iter_mut().flat_map(|protocol| &mut protocol.summary.problems) {
                problem.subjects.clear();
            }
        }
        self
    }
}

fn awaits_import(member: &Handle, slot: &ProtocolSlot) -> bool {
    let is_over = |id| import_status(&member.view(), id).is_some_and(|import| import.stage == Stage::Open);
    slot.protocol.as_ref().is_some_and(|protocol| protocol.awaits_import && !is_over(protocol.id))
}

/// The dataset of this protocol that a load has cleared, if there is one.
fn cleared(member: &Handle, slot: &ProtocolSlot) -> Option<&'static str> {
    let datasets = frontend::datasets(&[slot.protocol.as_ref()?.front_end]);
    let view = member.view();
    datasets
        .iter()
        .find(|data| frontend::migration::live::load::is_cleared(&view, data.protocol.id()))
        .map(|data| data.name)
}

fn unfinished_load(name: &str) -> Summary {
    let advice = format!(
        "If `conclave snapshot load` has ended, repeat it. To return to the old data, run `conclave snapshot load FILE --protocol \
         {name} --allow-empty` with the file of --clear-first."
    );
    let problem =
        Problem::critical("load_unfinished", "members on which an unfinished load has cleared the data", &advice);
    Summary::default().problem(problem.with_count(1).local())
}

fn no_summary() -> Summary {
    let text = "members on which the summary fails or takes too long";
    let problem = Problem::warning("summary_unavailable", text, "Look for a panic in the member's log.");
    Summary::default().problem(problem.with_count(1).local())
}

fn closed() -> Summary {
    let advice = "Wait for the end of a load, or read the member's log.";
    let problem = Problem::warning("ports_closed", "members on which the ports are closed", advice);
    Summary::default().problem(problem.with_count(1).local())
}

fn not_caught_up() -> Problem {
    let text = "restarted members that show only their last snapshot";
    let advice = "Their logs hold the newer writes, which appear once they reach a leader.";
    Problem::warning(NOT_CAUGHT_UP, text, advice).with_count(1).local()
}

/// A request that is not answered.
pub(crate) enum Refusal {
    NotFound(String),
    Invalid(String),
    Unavailable(Unavailable),
}

impl From<Unavailable> for Refusal {
    fn from(reason: Unavailable) -> Refusal {
        Refusal::Unavailable(reason)
    }
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        match self {
            Refusal::NotFound(why) => (StatusCode::NOT_FOUND, format!("{why}\n")).into_response(),
            Refusal::Invalid(why) => (StatusCode::BAD_REQUEST, format!("{why}\n")).into_response(),
            Refusal::Unavailable(reason) => reason.into_response(),
        }
    }
}

fn find<'a>(admin: &'a Admin, name: &str) -> Result<&'a Arc<ProtocolSlot>, Refusal> {
    admin.served().find(|slot| slot.name() == name).ok_or_else(|| {
        let names: Vec<&str> = admin.served().map(|slot| slot.name()).collect();
        Refusal::NotFound(format!("unknown protocol {name:?}: this member serves {}", names.join(", ")))
    })
}

pub(crate) async fn overview(State(shared): State<Arc<Shared>>, Extension(role): Extension<Role>) -> Response {
    let Some(member) = shared.admin.handle.get() else { return starting(&shared.admin) };
    Json(ViewReport::of_all(&shared.admin, member, SUMMARY_TIMEOUT).await.for_role(role)).into_response()
}

pub(crate) async fn protocol(
    State(shared): State<Arc<Shared>>,
    Extension(role): Extension<Role>,
    Path(name): Path<String>,
) -> Result<Response, Refusal> {
    let slot = find(&shared.admin, &name)?;
    let Some(member) = shared.admin.handle.get() else { return Ok(starting(&shared.admin)) };
    let report = ViewReport::of(&shared.admin, member, vec![slot], SUMMARY_TIMEOUT).await.for_role(role);
    Ok(Json(&report.protocols[0]).into_response())
}

pub(crate) async fn metrics(State(shared): State<Arc<Shared>>, Path(name): Path<String>) -> Result<Response, Refusal> {
    let write = |view: &dyn ProtocolView| {
        let mut page = MetricsPage::default();
        view.metrics(&mut page);
        page.into_text()
    };
    let text = find(&shared.admin, &name)?.server()?.call(write).await?;
    Ok(([(header::CONTENT_TYPE, frontend::view::metrics::CONTENT_TYPE)], text).into_response())
}

pub(crate) async fn clients(
    State(shared): State<Arc<Shared>>,
    Path(name): Path<String>,
    Query(query): Query<PageQuery>,
) -> Result<Response, Refusal> {
    let server = find(&shared.admin, &name)?.server()?;
    list(&server, &query, |view, page| view.clients(page)).await
}

pub(crate) async fn resources(
    State(shared): State<Arc<Shared>>,
    Path((name, kind)): Path<(String, String)>,
    Query(query): Query<PageQuery>,
) -> Result<Response, Refusal> {
    let server = find(&shared.admin, &name)?.server()?;
    if !server.kinds.iter().any(|known| known.name == kind) {
        let kinds: Vec<&str> = server.kinds.iter().map(|known| known.name).collect();
        return Err(Refusal::NotFound(format!("unknown kind of resource {kind:?}: {name} has {}", kinds.join(", "))));
    }
    let Some(member) = shared.admin.handle.get() else { return Ok(starting(&shared.admin)) };
    // After a start, the state is that of the last snapshot. Its list would look like lost data.
    if let Err(unconfirmed) = member.caught_up_soon().await {
        return Ok((StatusCode::SERVICE_UNAVAILABLE, format!("{unconfirmed}\n")).into_response());
    }
    list(&server, &query, move |view, page| view.resources(&kind, page)).await
}

/// The query of a list.
#[derive(Deserialize)]
pub(crate) struct PageQuery {
    limit: Option<usize>,
    /// The `next` of the page before.
    #[serde(default)]
    start: String,
}

/// One page of a list.
#[derive(Serialize)]
struct PageReport<'a, T> {
    items: &'a [T],
    /// The cursor of the next page, in hexadecimal.
    next: Option<String>,
}

async fn list<T: Item + Send + 'static>(
    server: &Server,
    query: &PageQuery,
    fill: impl FnOnce(&dyn ProtocolView, &mut Page<T>) + Send + 'static,
) -> Result<Response, Refusal> {
    let limit = query.limit.unwrap_or(ITEMS_DEFAULT);
    if !(1..=ITEMS_MAX).contains(&limit) {
        return Err(Refusal::Invalid(format!("invalid limit {limit}: use 1 to {ITEMS_MAX}")));
    }
    let invalid = || Refusal::Invalid("invalid start: use `next` of the page before".to_owned());
    let mut page = Page::new(HEXLOWER_PERMISSIVE.decode(query.start.as_bytes()).map_err(|_| invalid())?, limit);
    let answer = move |view: &dyn ProtocolView| {
        fill(view, &mut page);
        Json(PageReport { items: page.items(), next: page.next().map(|next| HEXLOWER.encode(next)) }).into_response()
    };
    Ok(server.call(answer).await?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_survives_json_and_a_monitor_gets_no_subjects() {
        let mut problem = Problem::critical("lost", "lost things", "Look.");
        problem.add(|| "secret".to_owned());
        let protocol = ProtocolReport {
            name: "one".to_owned(),
            title: "One".to_owned(),
            state: ProtocolState::Serving,
            connections: 2,
            summary: Summary::default().figure("z", 1_u64).figure("a", None::<bool>).problem(problem),
            kinds: &[],
        };
        let report =
            ViewReport { member: "m1".to_owned(), problems: Vec::new(), protocols: vec![protocol], ports: Vec::new() };
        let json = |role| serde_json::to_string(&report.clone().for_role(role)).unwrap();
        assert!(json(Role::Reader).contains(r#""figures":{"z":1,"a":null}"#), "{}", json(Role::Reader));
        assert_eq!(serde_json::from_str::<ViewReport>(&json(Role::Reader)).unwrap(), report);
        assert_eq!(json(Role::Monitor), json(Role::Reader).replace("\"secret\"", ""));
    }
}
