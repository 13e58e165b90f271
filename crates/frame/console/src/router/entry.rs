//! Entry of every request: the page is the part of the path after the last `/console/`. So a proxy may add any prefix.

use std::sync::Arc;

use admin::{Mount, Unavailable};
use axum::Router;
use axum::extract::{Request, State};
use axum::http::request::Parts;
use axum::http::{HeaderName, HeaderValue, Method, StatusCode, Uri, header};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse as _, Redirect, Response};
use frontend::isolation::scoped_runtime::ScopedRuntime;
use tokio::task::JoinSet;

use super::{Client, Routes, redirect, site};
use crate::pages::data::commands;
use crate::query::{Link, Query};
use crate::{Console, LINK_PATH, Mode, login, preferences};

const FOLDER: &str = "/console/";

/// The headers of every answer.
const HEADERS: [(&str, &str); 4] = [
    (
        "content-security-policy",
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
         form-action 'self'; frame-ancestors 'none'; base-uri 'none'",
    ),
    ("x-content-type-options", "nosniff"),
    // With `no-referrer`, a browser sends `Origin: null` with the console's own forms.
    ("referrer-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
];

/// The console on the admin address.
struct Mounted {
    console: Arc<Console>,
    pages: Router,
    commands: Router,
}

/// The state of [`enter`]. No task of the runtime holds it, so the runtime ends with the last listener.
struct Entry {
    console: Arc<Console>,
    runtime: ScopedRuntime,
}

/// These routes, which run on `runtime`.
pub(crate) fn mount(console: Arc<Console>, routes: &Routes, runtime: ScopedRuntime) -> Arc<dyn Mount> {
    let entry = Arc::new(Entry { console: Arc::clone(&console), runtime });
    let commands = commands::route(&console).route_layer(from_fn_with_state(Arc::clone(&entry), enter_command));
    let pages = Router::new().fallback_service(routes.router(&console)).layer(from_fn_with_state(entry, enter));
    Arc::new(Mounted { console, pages, commands })
}

impl Mount for Mounted {
    fn takes(&self, head: &Parts) -> bool {
        let accepted = head.headers.get(header::ACCEPT).and_then(|accepted| accepted.to_str().ok());
        match head.uri.path() {
            // curl keeps the index of the admin address.
            "/" => accepted.is_some_and(|accepted| accepted.contains("text/html")),
            path => path.contains(FOLDER) || lacks_slash(path),
        }
    }

    /// A client that may change nothing must not hold the memory that the protocols wait for.
    fn body_limit(&self, head: &Parts) -> usize {
        let Console { settings, proxies, .. } = &*self.console;
        let session = || self.console.session(&Client::of(head, proxies), head);
        let may_change = head.method == Method::POST
            && settings.mode == Mode::Change
            && session().is_some_and(|session| session.is_verified());
        let route = head.uri.path().rsplit('/').next().unwrap_or_default();
        if may_change { settings.form_bytes(route) } else { 0 }
    }

    fn pages(&self) -> Router {
        self.pages.clone()
    }

    fn operator_routes(&self) -> Router {
        login::link_route(&self.console)
    }

    fn command_routes(&self) -> Router {
        self.commands.clone()
    }

    fn index(&self) -> &'static [(&'static str, &'static str)] {
        &[
            (FOLDER, "web console"),
            (LINK_PATH, "POST makes a link that opens the console as an operator, like `conclave console`"),
            (crate::data::PATH, "POST reads and changes the data of a protocol, for `conclave data`"),
        ]
    }
}

fn lacks_slash(path: &str) -> bool {
    path.ends_with(FOLDER.trim_end_matches('/'))
}

async fn enter(State(entry): State<Arc<Entry>>, request: Request, next: Next) -> Response {
    let query = Query::parse(request.uri().query().unwrap_or_default().as_bytes());
    let mut response = match site::objection(&entry.console.admin, request.method(), request.headers()) {
        Some(why) => (StatusCode::FORBIDDEN, format!("request refused: {why}\n")).into_response(),
        None => route(&entry, request, &query, next).await,
    };
    let headers = response.headers_mut();
    preferences::remember(&query, headers);
    for (name, value) in HEADERS {
        headers.insert(HeaderName::from_static(name), HeaderValue::from_static(value));
    }
    headers.entry(header::CACHE_CONTROL).or_insert(HeaderValue::from_static("no-store"));
    response
}

async fn enter_command(State(entry): State<Arc<Entry>>, request: Request, next: Next) -> Response {
    run(&entry.runtime, request, next).await
}

async fn route(entry: &Entry, mut request: Request, query: &Query, next: Next) -> Response {
    let path = request.uri().path();
    if path == "/" || lacks_slash(path) {
        return Redirect::to(FOLDER.trim_start_matches('/')).into_response();
    }
    // In a folder below the console, the relative links of an error page would lead nowhere.
    let name = path.rsplit_once(FOLDER).map(|(_, name)| name).filter(|name| !name.contains('/'));
    if name == Some("") {
        return redirect(&Link::of(Link::default().page(), query.clone()));
    }
    let encoded = request.uri().query().map(|encoded| format!("?{encoded}")).unwrap_or_default();
    let Some(uri) = name.and_then(|name| format!("/{name}{encoded}").parse::<Uri>().ok()) else {
        return (StatusCode::NOT_FOUND, format!("not found: the console is at {FOLDER}\n")).into_response();
    };
    *request.uri_mut() = uri;
    run(&entry.runtime, request, next).await
}

/// Makes the answer on the console's thread. A read ends when its client leaves. A change goes on, so that it reaches the
/// audit log, but it waits for no new leader.
async fn run(runtime: &ScopedRuntime, request: Request, next: Next) -> Response {
    let answer = if request.method() == Method::POST {
        node::spawn_for_client(runtime.handle(), next.run(request)).await
    } else {
        let mut task = JoinSet::new();
        task.spawn_on(next.run(request), runtime.handle());
        task.join_next().await.expect("the set has a task")
    };
    answer.unwrap_or_else(|error| Unavailable::from(error).into_response())
}
