//! Table of the routes of the admin address, by the role that they need, and the index page.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::Arc;

use axum::Router;
use axum::extract::{Extension, Request, State};
use axum::http::StatusCode;
use axum::middleware::from_fn;
use axum::response::{IntoResponse as _, Response};
use axum::routing::{get, post};

use crate::backups::{archive, import, load, snapshot};
use crate::membership::{members, upgrade};
use crate::protocols::view;
use crate::security::access::{Role, audit, require};
use crate::status::{diary, metrics};
use crate::{LOCAL_SENTENCE, Shared, activity, status};

const INDEX: &str = "\
conclave admin address
  /health          readiness: 200 if the member serves reads and writes, else 503; tested by a read, within one second
  /health/alive    liveness: 200 while the process runs
  /health/read     200 if the member serves reads, else 503
  /health/commit   200 if the member serves writes, else 503
  /members         members as JSON; POST changes them, like `conclave member`
  /members/join    POST: the request of an empty member with membership.auto_join
  /accounts        names of this member's operators and readers as JSON, without passwords
                   /accounts/checksums: short checksums of their passwords and the protocols', for an operator with credentials
  /metrics         metrics (OpenMetrics)
  /clients         load of the last minute as JSON: by protocol, top talkers, connections.
                   ?by=address|user, ?order=requests|bytes|refusals|watches, ?protocol=NAME, ?talker=ADDRESS_OR_USER
                   /clients/connection?id=ID: one connection with its sessions and watches. POST /clients/end with that id ends it
  /slow            slowest requests of the last hour as JSON, with their clients and stages
  /audit           newest administrative lines of the audit log since the start, as JSON
  /diary           log of elections and failures as JSON, the newest last. ?limit=N: the newest N (1000).
                   ?after=UNIX_MILLISECONDS: the first ones after this time
  /import          live imports as JSON, with the revision that each has reached
  /load            rows and bytes of each protocol as JSON, and the room for `conclave snapshot load`
  /backup          continuous backup of this member as JSON: its folder, its size, and the spans that can be restored
  /settings        value of each key of the configuration as JSON, without secrets; empty for a monitor
  /snapshot        backup, like `conclave snapshot save`
  /status          status as JSON
  /status/follow   status as JSON lines: now, and at each change of role, term, leader or members
  /upgrade         versions of the members as JSON; POST finishes an upgrade, like `conclave upgrade finish`
  /view            open problems and the summary of each protocol as JSON, like `conclave status`
  /view/PROTOCOL   summary of one protocol, and its kinds of resources. Below it, in pages (?limit=N&start=CURSOR):
                   /view/PROTOCOL/clients and /view/PROTOCOL/resources/KIND
                   /view/PROTOCOL/largest: its largest prefixes, with their items and bytes
                   /view/PROTOCOL/item-clients?collection=NAME&name=HEX: the clients of one item, for the console
";

pub(crate) fn router(shared: &Arc<Shared>) -> Router {
    let monitor = Router::new()
        .route("/accounts/checksums", get(password_checksums))
        .route("/backup", get(archive::show))
        .route("/diary", get(diary::show))
        .route("/import", get(import::show))
        .route("/load", get(load::show))
        .route("/members", get(members::list))
        .route("/settings", get(crate::status::settings::show))
        .route("/status", get(status::show))
        .route("/status/follow", get(status::follow))
        .route("/upgrade", get(upgrade::show))
        .route("/view", get(view::overview))
        .route("/view/{protocol}", get(view::protocol));

    let reader = Router::new()
        .route("/clients", get(activity::show_clients))
        .route("/slow", get(activity::show_slow))
        .route("/view/{protocol}/clients", get(view::clients))
        .route("/view/{protocol}/item-clients", get(crate::protocols::item_clients::show))
        .route("/view/{protocol}/largest", get(crate::protocols::sizes::show))
        .route("/view/{protocol}/resources/{kind}", get(view::resources));

    let operator = Router::new()
        .route("/snapshot", get(snapshot::send))
        .route("/upgrade", post(upgrade::order))
        .route_layer(from_fn(audit))
        .route("/audit", get(crate::security::audit::show))
        .route("/accounts", get(accounts))
        .route("/clients/connection", get(activity::ending::show))
        .route("/clients/end", post(activity::ending::end))
        .route("/import", post(import::order))
        .route("/members/join", post(crate::membership::join::answer))
        .route("/members", post(members::order));
    #[cfg(debug_assertions)]
    let operator = operator
        .route("/debug/crash", post(crate::server::debug::crash))
        .route("/debug/damage", post(crate::server::debug::damage))
        .route("/debug/panic", post(crate::server::debug::panic));

    let hosts = &shared.admin.hosts;
    let mounted =
        shared.mount.as_ref().map(|mount| mount.operator_routes().route_layer(from_fn(audit))).unwrap_or_default();
    let commands = shared.mount.as_ref().map(|mount| mount.command_routes()).unwrap_or_default();

    // Probes and scrapes may use any host name.
    Router::new()
        .route("/", get(index))
        .route("/health", get(status::health))
        .route("/health/alive", get(status::alive))
        .route("/health/read", get(status::can_read))
        .route("/health/commit", get(status::can_commit))
        .route("/metrics", get(metrics::show))
        .route("/metrics/{protocol}", get(view::metrics))
        .merge(require(Role::Monitor, hosts, monitor))
        .merge(require(Role::Reader, hosts, reader))
        .merge(require(Role::Operator, hosts, operator))
        .fallback(protocol_page)
        .with_state(Arc::clone(shared))
        .merge(require(Role::Reader, hosts, explanations(shared)))
        .merge(require(Role::Operator, hosts, mounted))
        .merge(require(Role::Monitor, hosts, commands))
}

/// `/NAME/why` of every protocol and service. They read the state, so they answer also where the protocol is not served.
fn explanations(shared: &Shared) -> Router {
    shared.admin.slots.iter().fold(Router::new(), |all, slot| {
        let admin = Arc::clone(&shared.admin);
        let served = Arc::clone(slot);
        let start = format!("{LOCAL_SENTENCE}{}: ", admin.member);
        let explain_local =
            move |subject: &str| served.explain_local(subject).iter().map(|line| format!("{start}{line}")).collect();
        let route = frontend::explain::why::route(slot.component, move || admin.handle.get().cloned(), explain_local);
        all.merge(slot.in_scope(route))
    })
}

async fn accounts(State(shared): State<Arc<Shared>>) -> axum::Json<crate::AccountsReport> {
    axum::Json(shared.admin.accounts().report(&shared.admin.member))
}

/// Only an operator with credentials gets them. Other callers get an empty object: a refusal would put each `conclave status` of a
/// reader into the audit log.
async fn password_checksums(
    State(shared): State<Arc<Shared>>,
    Extension(caller): Extension<crate::Caller>,
) -> Response {
    // `admin.anonymous_role` may give the role to a reader, too.
    let role = caller.account.as_ref().map_or(caller.role, |account| account.role);
    let is_allowed = role >= Role::Operator && !caller.name.is_empty();
    axum::Json(if is_allowed { shared.admin.password_checksums() } else { BTreeMap::new() }).into_response()
}

async fn index(State(shared): State<Arc<Shared>>) -> String {
    let mut index = INDEX.to_owned();
    let mut line = |path: &str, about: &str| {
        let _ = writeln!(index, "  {path:<16} {about}");
    };
    let (path, about) = frontend::explain::why::INDEX;
    line(path, about);
    for (path, about) in shared.mount.iter().flat_map(|mount| mount.index()) {
        line(path, about);
    }
    for slot in shared.admin.served() {
        line(&format!("/metrics/{}", slot.name()), &format!("metrics of {}", slot.component.title));
        for (path, about) in slot.page_index() {
            line(path, about);
        }
    }
    index
}

async fn protocol_page(State(shared): State<Arc<Shared>>, request: Request) -> Response {
    let Some(slot) = shared.admin.served().find(|slot| slot.has_page(request.uri().path())) else {
        return StatusCode::NOT_FOUND.into_response();
    };
    slot.page(request).await
}
