//! The admin address of a member: `/health`, `/metrics`, `/status`, `/diary` and `/members` by HTTP, and the pages of protocols. It
//! reads what the member tells of itself; the only thing it changes is who belongs to the ensemble, and who leads it.

mod access;
mod clients;
mod connections;
#[cfg(debug_assertions)]
mod debug;
mod diary;
mod host_check;
mod import;
mod load;
mod members;
mod metrics;
mod pages;
mod probe;
mod report;
mod snapshot;
#[cfg(test)]
mod tests;
mod upgrade;

use std::convert::Infallible;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use axum::Router;
use axum::body::{Body, Bytes};
use axum::extract::{Query, Request, State};
use axum::http::{StatusCode, header};
use axum::middleware::from_fn_with_state;
use axum::response::{IntoResponse, Json, Response};
use axum::routing::{get, post};
use frontend::Pages;
use node::{Encryption, FileBudget, Handle, Running, Slots, Status};
use tokio::net::TcpListener;
use tokio::sync::{Semaphore, mpsc, watch};
use tokio_stream::wrappers::ReceiverStream;

use clients::ClientsReport;
use host_check::Hosts;
pub(crate) use import::ImportLine;
pub(crate) use load::LoadReport;
pub(crate) use members::{MemberLine, MembersReport, Order};
use pages::ProtocolPages;
use probe::Probe;
use report::Health;
#[cfg(test)]
pub(crate) use report::ScrubReport;
pub(crate) use report::{ChangeReport, MemberReport, Report};
pub(crate) use upgrade::{UpgradeOrder, UpgradeReport, VersionLine};

use crate::config::{ADMIN, Configuration};
use crate::deferred_start;
use crate::open_files::OpenFiles;
use crate::protocols::FRONT_ENDS;
use crate::scopes::Scopes;

/// What the admin address knows of its member.
pub(crate) struct Admin {
    member: String,
    hosts: Hosts,
    /// Whether members must use TLS. Then users' data and all changes are for clients with a certificate of the members.
    needs_certificate: bool,
    /// Protocols whose ports open after a live import.
    awaiting: Vec<&'static str>,
    /// Empty until the member has recovered its log and is running.
    handle: OnceLock<Handle>,
    pages: ProtocolPages,
    scopes: Arc<Scopes>,
    connections: Arc<Slots>,
    peer_handshakes: OnceLock<Arc<Slots>>,
    /// The time that a client has for its first byte, for each head and for each body.
    timeout: Duration,
}

impl Admin {
    pub(crate) fn new(configuration: &Configuration, scopes: Arc<Scopes>) -> Admin {
        let awaiting = FRONT_ENDS.iter().filter(|front_end| deferred_start::awaits(configuration, **front_end));
        Admin {
            member: configuration.member.clone(),
            hosts: Hosts::of(configuration),
            needs_certificate: configuration.requires_peer_tls(),
            awaiting: awaiting.map(|front_end| front_end.name()).collect(),
            handle: OnceLock::new(),
            pages: ProtocolPages::default(),
            scopes,
            connections: Slots::new(ADMIN, FileBudget::of_process().admin),
            peer_handshakes: OnceLock::new(),
            timeout: configuration.clients.first_byte_timeout,
        }
    }

    /// The member is running from now on.
    pub(crate) fn attach(&self, member: &Running) {
        self.peer_handshakes.get_or_init(|| member.peer_handshakes());
        assert!(self.handle.set(member.handle()).is_ok(), "a member is started once");
    }

    /// Answers these pages of a protocol from now on, on the protocol's runtime.
    pub(crate) fn set_pages(&self, protocol: &'static str, pages: Pages, runtime: &tokio::runtime::Handle) {
        self.pages.set(protocol, pages, runtime, &self.hosts, self.needs_certificate);
    }

    fn status(&self) -> Option<Arc<Status>> {
        self.handle.get().map(Handle::status)
    }
}

/// Answers until told to stop. Where members must encrypt, orders and users' data are for those with a certificate of theirs.
pub(crate) async fn serve(
    listener: TcpListener,
    encryption: Option<Encryption>,
    admin: Arc<Admin>,
    told_to_stop: watch::Receiver<bool>,
) {
    let shared = Shared {
        admin: Arc::clone(&admin),
        told_to_stop: told_to_stop.clone(),
        probe: Probe::default(),
        snapshots: snapshot::permits(),
    };
    let router = router(&Arc::new(shared));
    connections::serve(listener, connections::Server { admin, router, encryption, stop: told_to_stop }).await;
}

struct Shared {
    admin: Arc<Admin>,
    told_to_stop: watch::Receiver<bool>,
    probe: Probe,
    /// For those who read a backup.
    snapshots: Arc<Semaphore>,
}

impl Shared {
    /// The member's health, proven by a read that is answered through it: what it believes of itself is not enough, for it
    /// may be far behind, or its leader alone.
    async fn health(&self) -> Health {
        let Some(handle) = self.admin.handle.get() else { return Health::of(None) };
        let answer = self.probe.ask(|| handle.barrier()).await;
        Health::proven(&handle.status(), &answer)
    }
}

fn router(shared: &Arc<Shared>) -> Router {
    let hosts = shared.admin.hosts.clone();
    let router = Router::new().route("/snapshot", get(snapshot::send)).route("/members", post(members::order));
    let router = router.route("/upgrade", post(upgrade::order)).route("/import", post(import::order));
    #[cfg(debug_assertions)]
    let router = router.route("/debug/damage", post(debug::damage)).route("/debug/crash", post(debug::crash));
    #[cfg(debug_assertions)]
    let router = router.route("/debug/panic", post(debug::panic));
    let guarded = router
        .route_layer(from_fn_with_state(shared.admin.needs_certificate, access::guard))
        // These need no certificate.
        .route("/diary", get(diary))
        .route("/import", get(import::show))
        .route("/load", get(load::show))
        .route("/members", get(members::list))
        .route("/status", get(status))
        .route("/status/follow", get(follow))
        .route("/upgrade", get(upgrade::show))
        .route_layer(from_fn_with_state(hosts, host_check::guard));
    Router::new()
        .route("/", get(index))
        .route("/health", get(health))
        .route("/health/alive", get(alive))
        .route("/health/read", get(can_read))
        .route("/health/commit", get(can_commit))
        .route("/metrics", get(metrics))
        .merge(guarded)
        .fallback(of_protocol)
        .with_state(Arc::clone(shared))
}

async fn index(State(shared): State<Arc<Shared>>) -> String {
    format!("{INDEX}{}", shared.admin.pages.index())
}

async fn of_protocol(State(shared): State<Arc<Shared>>, request: Request) -> Response {
    shared.admin.pages.answer(request).await
}

const INDEX: &str = "\
conclave admin address
  /health          readiness: 200 if the member serves reads and writes, else 503; tested by a read, within one second
  /health/alive    liveness: 200 while the process runs
  /health/read     200 if the member serves reads, else 503
  /health/commit   200 if the member serves writes, else 503
  /members         members as JSON; POST changes them, like `conclave member`
  /metrics         metrics (OpenMetrics)
  /diary           log of elections and failures as JSON, the newest last. ?limit=N: the newest N (1000).
                   ?after=UNIX_MILLISECONDS: the first ones after this time
  /import          live imports as JSON, with the revision that each has reached
  /load            rows and bytes of each protocol as JSON, and the room for `conclave snapshot load`
  /snapshot        backup, like `conclave snapshot save`
  /status          status as JSON
  /status/follow   status as JSON lines: now, and at each change of role, term, leader or members
  /upgrade         versions of the members as JSON; POST finishes an upgrade, like `conclave upgrade finish`
";

/// The answer to a probe: the health in full, and a status code that says whether what was asked for holds.
fn answer(health: Health, holds: bool) -> Response {
    let code = if holds { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    (code, Json(health)).into_response()
}

async fn health(State(shared): State<Arc<Shared>>) -> Response {
    let health = shared.health().await;
    let all = health.alive && health.can_read && health.can_commit;
    answer(health, all)
}

async fn alive(State(shared): State<Arc<Shared>>) -> Response {
    let health = Health::of(shared.admin.status().as_deref());
    let holds = health.alive;
    answer(health, holds)
}

async fn can_read(State(shared): State<Arc<Shared>>) -> Response {
    let health = shared.health().await;
    let holds = health.can_read;
    answer(health, holds)
}

async fn can_commit(State(shared): State<Arc<Shared>>) -> Response {
    let health = shared.health().await;
    let holds = health.can_commit;
    answer(health, holds)
}

/// While the log is being recovered there is no status to show.
fn starting(admin: &Admin) -> Response {
    let message = format!("starting: {} is reading its log\n", admin.member);
    (StatusCode::SERVICE_UNAVAILABLE, message).into_response()
}

/// The answer of `/status`.
#[derive(serde::Serialize)]
struct StatusPage {
    #[serde(flatten)]
    member: Report,
    #[serde(flatten)]
    clients: ClientsReport,
}

async fn status(State(shared): State<Arc<Shared>>) -> Response {
    let Some(handle) = shared.admin.handle.get() else { return starting(&shared.admin) };
    let (member, clients) = (Report::of(&handle.status()), ClientsReport::of(&shared.admin, handle));
    Json(StatusPage { member, clients }).into_response()
}

async fn metrics(State(shared): State<Arc<Shared>>) -> Response {
    let Some(handle) = shared.admin.handle.get() else { return starting(&shared.admin) };
    let text = metrics::text(&handle.status(), OpenFiles::now(), ClientsReport::of(&shared.admin, handle));
    ([(header::CONTENT_TYPE, metrics::CONTENT_TYPE)], text).into_response()
}

async fn diary(State(shared): State<Arc<Shared>>, Query(query): Query<diary::DiaryQuery>) -> Response {
    let Some(handle) = shared.admin.handle.get() else {
        return starting(&shared.admin);
    };
    match handle.diary().await {
        Ok(found) => {
            let damaged = [(diary::DAMAGED, found.damaged.to_string())];
            (damaged, Json(diary::select(found.entries, &query))).into_response()
        }
        Err(problem) => {
            let message = format!("cannot read the diary: {problem}\n");
            (StatusCode::INTERNAL_SERVER_ERROR, message).into_response()
        }
    }
}

/// Lines that wait for one reader; it is served from the newest status, so a slow reader misses nothing but repetition.
const FOLLOW_LINES: usize = 4;

async fn follow(State(shared): State<Arc<Shared>>) -> Response {
    let Some(handle) = shared.admin.handle.get() else {
        return starting(&shared.admin);
    };
    let (lines, reader) = mpsc::channel::<Result<Bytes, Infallible>>(FOLLOW_LINES);
    tokio::spawn(send_changes(handle.status_changes(), shared.told_to_stop.clone(), lines));
    ([(header::CONTENT_TYPE, "application/x-ndjson")], Body::from_stream(ReceiverStream::new(reader))).into_response()
}

/// Sends the status now and after every change of role, term, leader or members, until the reader or the member is gone.
async fn send_changes(
    mut changes: watch::Receiver<Arc<Status>>,
    mut told_to_stop: watch::Receiver<bool>,
    lines: mpsc::Sender<Result<Bytes, Infallible>>,
) {
    let mut sent = None;
    loop {
        let status = Arc::clone(&changes.borrow_and_update());
        let members: Vec<_> = status.members.iter().map(|member| (member.id, member.voter)).collect();
        let standing = (status.role, status.term, status.leader, status.can_commit, status.changes.len(), members);
        if sent.as_ref() != Some(&standing) {
            let mut line = serde_json::to_vec(&Report::of(&status)).expect("a report holds nothing that JSON cannot");
            line.push(b'\n');
            if lines.send(Ok(line.into())).await.is_err() {
                return;
            }
            sent = Some(standing);
        }
        tokio::select! {
            changed = changes.changed() => if changed.is_err() { return },
            _ = told_to_stop.wait_for(|stop| *stop) => return,
            () = lines.closed() => return,
        }
    }
}
