//! ZooKeeper's pages on the admin address: the commands of its AdminServer, and metrics by its names. What they answer is the front
//! end's business.

use std::sync::{Arc, OnceLock};

use axum::Router;
use axum::extract::{Path, State};
use axum::http::{StatusCode, header};
use axum::response::{Html, IntoResponse, Response};
use axum::routing::get;
use frontend::Pages;

use crate::serve::Reports;

/// Empty until clients are served.
pub(crate) type Served = Arc<OnceLock<Reports>>;

const INDEX: &str = "\
/metrics/zookeeper   metrics with the names of ZooKeeper's Prometheus provider
/commands        commands of ZooKeeper's AdminServer as JSON: /commands/mntr and others
";

/// The pages of a front end.
pub(crate) fn pages(served: &Served) -> Pages {
    let mut public = Router::new().route("/commands", get(list)).route("/commands/", get(list));
    for name in Reports::public_names() {
        public = public.route(&format!("/commands/{name}"), get(move |served| answer(served, Path(name.to_owned()))));
    }
    // Every other name is private, so no spelling of a name avoids the check of the certificate.
    let private = Router::new().route("/commands/{name}", get(answer)).with_state(Arc::clone(served));
    let metrics = Router::new().route("/metrics/zookeeper", get(metrics)).with_state(Arc::clone(served));
    Pages { anywhere: metrics, guarded: public.with_state(Arc::clone(served)), private, index: INDEX }
}

/// Asked for before the front end was there.
#[derive(Clone, Copy)]
struct Starting;

impl IntoResponse for Starting {
    fn into_response(self) -> Response {
        (StatusCode::SERVICE_UNAVAILABLE, "starting: ZooKeeper clients are not served yet\n").into_response()
    }
}

/// Links to all commands.
async fn list(State(served): State<Served>) -> Result<Html<String>, Starting> {
    let reports = served.get().ok_or(Starting)?;
    Ok(Html(reports.commands().map(|name| format!("<a href=\"/commands/{name}\">{name}</a>\n<br/>\n")).collect()))
}

/// The answer of a command.
async fn answer(State(served): State<Served>, Path(name): Path<String>) -> Result<Response, Starting> {
    Ok(match served.get().ok_or(Starting)?.page(name).await {
        Some(page) => ([(header::CONTENT_TYPE, "application/json")], page).into_response(),
        None => StatusCode::INTERNAL_SERVER_ERROR.into_response(),
    })
}

/// All metrics, by the real server's names.
async fn metrics(State(served): State<Served>) -> Result<Response, Starting> {
    let text = served.get().ok_or(Starting)?.metrics();
    Ok(([(header::CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")], text).into_response())
}
