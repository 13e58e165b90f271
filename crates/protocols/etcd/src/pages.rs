//! etcd's own HTTP pages: `/health`, `/livez`, `/readyz` and `/version`.

use std::collections::BTreeSet;

use axum::Router;
use axum::extract::{Path, RawQuery, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use node::MemberRole;

use crate::metrics::Metrics;
use crate::serve::Shared;
use crate::serve::maintenance::API_VERSION;
use crate::wire::etcdserverpb::AlarmType;

/// A page that makes checks.
struct Endpoint {
    name: &'static str,
    checks: &'static [Check],
}

/// `/livez`: the process works.
const ALIVE: Endpoint = Endpoint { name: "livez", checks: &[Check::SerializableRead] };

/// `/readyz`: clients may be sent here.
const READY: Endpoint = Endpoint {
    name: "readyz",
    checks: &[Check::DataCorruption, Check::LinearizableRead, Check::NonLearner, Check::SerializableRead],
};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Check {
    DataCorruption,
    LinearizableRead,
    NonLearner,
    SerializableRead,
}

impl Check {
    fn name(self) -> &'static str {
        match self {
            Check::DataCorruption => "data_corruption",
            Check::LinearizableRead => "linearizable_read",
            Check::NonLearner => "non_learner",
            Check::SerializableRead => "serializable_read",
        }
    }

    async fn run(self, shared: &Shared) -> Result<(), String> {
        match self {
            // A member whose state differs from the others' does not serve at all, so whoever answers is sound; and
            // its own state can be read as long as it runs.
            Check::DataCorruption if !shared.alarms(AlarmType::Corrupt).is_empty() => {
                Err("alarm activated: CORRUPT".to_owned())
            }
            Check::DataCorruption | Check::SerializableRead => Ok(()),
            Check::LinearizableRead => {
                shared.view(false).await.map(|_| ()).map_err(|status| status.message().to_owned())
            }
            Check::NonLearner if shared.handle.status().role == MemberRole::Learner => {
                Err("the member is a learner".to_owned())
            }
            Check::NonLearner => Ok(()),
        }
    }
}

/// The pages.
pub(crate) fn router(shared: Shared) -> Router {
    Router::new()
        .route("/health", get(health))
        .route("/version", get(version))
        .route("/livez", get(|State(shared), RawQuery(query)| async move { all(&shared, &ALIVE, query).await }))
        .route("/readyz", get(|State(shared), RawQuery(query)| async move { all(&shared, &READY, query).await }))
        .route("/livez/{check}", get(|State(shared), Path(name)| async move { one(&shared, &ALIVE, name).await }))
        .route("/readyz/{check}", get(|State(shared), Path(name)| async move { one(&shared, &READY, name).await }))
        .with_state(shared)
}

async fn version() -> Response {
    let versions = serde_json::json!({
        "etcdserver": API_VERSION, "etcdcluster": API_VERSION, "storage": API_VERSION,
    });
    ([(header::CONTENT_TYPE, "application/json")], versions.to_string()).into_response()
}

/// Whether a read can be answered: one that a majority stands behind, unless the caller is content with less.
async fn health(State(shared): State<Shared>, RawQuery(query): RawQuery) -> Response {
    let arguments = arguments(query.as_deref());
    let serializable = arguments.contains(&("serializable", "true"));
    let alarms = shared.alarms(AlarmType::None).into_iter().map(|alarm| alarm.alarm().as_str_name());
    let reason = if let Some(alarm) = alarms.into_iter().find(|name| !arguments.contains(&("exclude", name))) {
        format!("ALARM {alarm}")
    } else if !serializable && shared.handle.status().leader.is_none() {
        "RAFT NO LEADER".to_owned()
    } else {
        match shared.view(serializable).await {
            Ok(_) => String::new(),
            Err(status) => format!("RANGE ERROR:{}", status.message()),
        }
    };
    let is_healthy = reason.is_empty();
    Metrics::add(if is_healthy { &shared.metrics.health_successes } else { &shared.metrics.health_failures });
    let body = serde_json::json!({ "health": is_healthy.to_string(), "reason": reason }).to_string();
    (if is_healthy { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE }, body).into_response()
}

async fn all(shared: &Shared, page: &Endpoint, query: Option<String>) -> Response {
    let arguments = arguments(query.as_deref());
    let wanted = page.checks.iter().filter(|check| !arguments.contains(&("exclude", check.name())));
    let verbose = arguments.iter().any(|(name, _)| *name == "verbose");
    report(shared, page.name, wanted.copied(), verbose).await
}

async fn one(shared: &Shared, page: &Endpoint, name: String) -> Response {
    match page.checks.iter().find(|check| check.name() == name) {
        Some(check) => report(shared, page.name, [*check].into_iter(), false).await,
        None => (StatusCode::NOT_FOUND, "404 page not found\n").into_response(),
    }
}

/// `ok` if all checks pass; otherwise, or if asked for, a line for each.
async fn report(shared: &Shared, page: &'static str, checks: impl Iterator<Item = Check>, verbose: bool) -> Response {
    let mut lines = String::new();
    let mut failed = false;
    for check in checks {
        let result = check.run(shared).await;
        shared.metrics.checks.note(page, check.name(), result.is_ok());
        match result {
            Ok(()) => lines += &format!("[+]{} ok\n", check.name()),
            Err(reason) => {
                failed = true;
                lines += &format!("[-]{} failed: {reason}\n", check.name());
            }
        }
    }
    if failed {
        return (StatusCode::SERVICE_UNAVAILABLE, lines).into_response();
    }
    (if verbose { lines + "ok\n" } else { "ok\n".to_owned() }).into_response()
}

/// The arguments of a query, as they stand: nothing that is asked for here needs an escape.
fn arguments(query: Option<&str>) -> BTreeSet<(&str, &str)> {
    let pairs = query.unwrap_or_default().split('&').filter(|pair| !pair.is_empty());
    pairs.map(|pair| pair.split_once('=').unwrap_or((pair, ""))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments_are_pairs_or_bare_names() {
        let found = arguments(Some("verbose&exclude=non_learner&exclude=serializable_read&"));
        assert!(found.contains(&("verbose", "")) && found.contains(&("exclude", "non_learner")));
        assert_eq!(found.len(), 3);
        assert!(arguments(None).is_empty());
    }
}
