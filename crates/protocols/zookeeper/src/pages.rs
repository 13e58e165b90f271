//! The commands of ZooKeeper's AdminServer on the admin address, each with the role that it needs.

use axum::Router;
use axum::extract::{Path, State};
use axum::http::{StatusCode, header};
use axum::response::{Html, IntoResponse, Response};
use axum::routing::get;
use frontend::Pages;

use crate::serve::{Exposure, Reports};

/// The paths of [`pages`], for the index.
pub(crate) const INDEX: &[(&str, &str)] =
    &[("/commands", "commands of ZooKeeper's AdminServer as JSON: /commands/mntr and others")];

/// The pages of a front end.
pub(crate) fn pages(reports: &Reports) -> Pages {
    let routes = |exposure| {
        Reports::names(exposure).fold(Router::new(), |router, name| {
            router.route(&format!("/commands/{name}"), get(move |reports| answer(reports, Path(name.to_owned()))))
        })
    };
    let guarded = routes(Exposure::Public).route("/commands", get(list)).route("/commands/", get(list));
    // Every other name needs the highest role, so no spelling of a name avoids a check.
    let changing = Router::new().route("/commands/{name}", get(answer));
    Pages {
        guarded: guarded.with_state(reports.clone()),
        private: routes(Exposure::Private).with_state(reports.clone()),
        changing: changing.with_state(reports.clone()),
        ..Pages::default()
    }
}

/// Links to all commands.
async fn list(State(reports): State<Reports>) -> Html<String> {
    Html(reports.commands().map(|name| format!("<a href=\"/commands/{name}\">{name}</a>\n<br/>\n")).collect())
}

/// The answer of a command.
async fn answer(State(reports): State<Reports>, Path(name): Path<String>) -> Response {
    match reports.page(name).await {
        Some(page) => ([(header::CONTENT_TYPE, "application/json")], page).into_response(),
        None => StatusCode::INTERNAL_SERVER_ERROR.into_response(),
    }
}
