//! Roles of the admin address. A client with a certificate of the members is an operator, and an account has the role of its file.
//! Others have the configured role.

use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::middleware::{Next, from_fn, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Router};
use frontend::Pages;
use frontend::security::audit::{Audit, Kind, Outcome};

use super::host_check::{self, Hosts};
use crate::Caller;

/// The rights of a client. Each role includes the ones before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// Reads health, metrics, status and counts.
    Monitor,
    /// Also reads the names of users' data, the clients, and explanations.
    Reader,
    /// Also changes the cluster and saves backups, which hold all values and password hashes.
    Operator,
}

impl Role {
    /// All roles, the weakest first.
    pub const ALL: [Role; 3] = [Role::Monitor, Role::Reader, Role::Operator];

    /// Its name in the configuration and in errors.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Role::Monitor => "monitor",
            Role::Reader => "reader",
            Role::Operator => "operator",
        }
    }
}

/// These routes, for clients that have the role and use one of the member's host names.
pub(crate) fn require<S: Clone + Send + Sync + 'static>(role: Role, hosts: &Hosts, routes: Router<S>) -> Router<S> {
    if !routes.has_routes() {
        return routes;
    }
    routes
        .route_layer(from_fn_with_state(role, guard))
        .route_layer(from_fn_with_state(hosts.clone(), host_check::guard))
}

/// The pages of a protocol, each behind its role.
pub(crate) fn restrict(pages: Pages, hosts: &Hosts) -> Router {
    let Pages { anywhere, guarded, private, changing } = pages;
    let changing = if changing.has_routes() { changing.route_layer(from_fn(audit)) } else { changing };
    let by_role = [(Role::Monitor, guarded), (Role::Reader, private), (Role::Operator, changing)];
    by_role.into_iter().fold(anywhere, |all, (role, routes)| all.merge(require(role, hosts, routes)))
}

/// Writes the audit log's line for an operator's request. Routes with a subject write their own.
pub(crate) async fn audit(request: Request, next: Next) -> Response {
    let line = line_of(Kind::Admin, &request);
    let response = next.run(request).await;
    line.end(outcome_of(response.status()));
    response
}

fn line_of(kind: Kind, request: &Request) -> Audit {
    let audit = request.extensions().get::<Caller>().map(|caller| caller.audit(kind));
    audit.unwrap_or_default().operation(&format!("{} {}", request.method(), request.uri().path()))
}

pub(crate) fn outcome_of(status: StatusCode) -> Outcome {
    if status.is_server_error() { Outcome::Unknown } else { Outcome::of(status.is_success()) }
}

async fn guard(State(needed): State<Role>, Extension(role): Extension<Role>, request: Request, next: Next) -> Response {
    if role >= needed {
        return next.run(request).await;
    }
    line_of(Kind::Refusal, &request).end(Outcome::Denied);
    let why = match request.extensions().get::<Caller>().and_then(|caller| caller.account.as_ref()) {
        Some(account) => {
            format!("the request needs the role {}, and {} has {}\n", needed.name(), account.name, role.name())
        }
        None => format!(
            "client certificate required, or an account: use `--config FILE` on the machine of a member, `--credentials FILE` with a line \
             of its admin.operators_file (and `--admin-ca FILE` if it has TLS), or HTTPS with its peers.tls_certificate. \
             The request needs the role {}, and admin.anonymous_role gives {}\n",
            needed.name(),
            role.name()
        ),
    };
    (StatusCode::FORBIDDEN, why).into_response()
}
