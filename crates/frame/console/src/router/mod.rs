//! Routes of the console, and the checks before each page. Every change passes [`admit_change`].
//!
//! | module | job |
//! |---|---|
//! | `entry` | finds the page in any path, and adds the headers of every answer |
//! | `site` | refuses requests of other sites |
//! | `once` | the answer to a form that arrives twice |
//! | `client` | the client of a request, also behind a proxy |
//! | `table` | the list of all routes |

mod client;
mod entry;
mod once;
mod site;
mod table;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::{Request, State};
use axum::http::{StatusCode, header};
use axum::middleware::from_fn_with_state;
use axum::response::{IntoResponse as _, Redirect, Response};
use axum::routing::{MethodFilter, on};
use frontend::{BoxFuture, security::audit};

pub(crate) use client::Client;
pub(crate) use entry::mount;
pub(crate) use once::SentForms;
pub(crate) use table::table;

use crate::live::{self, Streams};
use crate::query::{Link, Query};
use crate::settings::takes_files;
use crate::words::login as words;
use crate::{Answer, Console, Context, Refusal, assets, html};

/// The largest form of a login or a logout.
const LOGIN_FORM_BYTES: usize = 16 << 10;

/// The right that a route needs. [`Context`] has the table of rights.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Need {
    Nothing,
    /// The role monitor, which every client has.
    Monitor,
    /// The role reader, or an operator's session.
    Reader,
    /// The role reader, or any verified login. The page then asks for the caller of its protocol.
    Data,
    /// An operator's session.
    Operator,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Page,
    Change,
    /// A form that changes nothing, and is too large for a link. It works in read-only mode.
    Question,
    /// A form that opens or ends a session. It works in read-only mode.
    Login,
}

type Handler = Arc<dyn Fn(Context) -> BoxFuture<'static, Answer> + Send + Sync>;

#[derive(Clone)]
struct Route {
    name: &'static str,
    kind: Kind,
    need: Need,
    handler: Handler,
}

/// Routes by name. A name has no slash, so that relative links work on every page.
#[derive(Default)]
pub(crate) struct Routes(Vec<Route>);

impl Routes {
    /// Adds a route for GET and HEAD. It must change no data.
    pub(crate) fn page<F>(&mut self, name: &'static str, need: Need, handler: fn(Context) -> F)
    where
        F: Future<Output = Answer> + Send + 'static,
    {
        self.add(name, Kind::Page, need, handler);
    }

    /// Adds a route for POST. Its handler runs after [`admit_change`], and goes on to its end if the client leaves.
    pub(crate) fn change<F>(&mut self, name: &'static str, need: Need, handler: fn(Context) -> F)
    where
        F: Future<Output = Answer> + Send + 'static,
    {
        self.add(name, Kind::Change, need, handler);
    }

    /// Adds a route for POST that changes no data.
    pub(crate) fn question<F>(&mut self, name: &'static str, need: Need, handler: fn(Context) -> F)
    where
        F: Future<Output = Answer> + Send + 'static,
    {
        self.add(name, Kind::Question, need, handler);
    }

    /// Adds a route for POST that opens or ends a session.
    pub(crate) fn login<F>(&mut self, name: &'static str, handler: fn(Context) -> F)
    where
        F: Future<Output = Answer> + Send + 'static,
    {
        self.add(name, Kind::Login, Need::Nothing, handler);
    }

    fn add<F>(&mut self, name: &'static str, kind: Kind, need: Need, handler: fn(Context) -> F)
    where
        F: Future<Output = Answer> + Send + 'static,
    {
        let boxed = move |context| -> BoxFuture<'static, Answer> { Box::pin(handler(context)) };
        self.0.push(Route { name, kind, need, handler: Arc::new(boxed) });
    }

    /// The router for paths of the form `/NAME`.
    fn router(&self, console: &Arc<Console>) -> Router {
        let pages = self.0.iter().cloned().fold(Router::new(), |router, route| {
            let path = format!("/{}", route.name);
            let method = if route.kind == Kind::Page { MethodFilter::GET } else { MethodFilter::POST };
            let handler = move |State(console): State<Arc<Console>>, request: Request| answer(console, route, request);
            router.route(&path, on(method, handler))
        });
        let streams = Streams::new(console.settings.streams, console.stop.clone());
        pages
            .layer(axum::middleware::from_fn(crate::zone::apply))
            .layer(from_fn_with_state(streams, live::follow))
            .merge(assets::routes())
            .method_not_allowed_fallback(unknown)
            .fallback(unknown)
            .with_state(Arc::clone(console))
    }
}

async fn answer(console: Arc<Console>, route: Route, request: Request) -> Response {
    let (head, body) = request.into_parts();
    let mut context = Context::new(console, route.name, head);
    // A refusal shows the typed text, so the form is read first. The admin address reads only a small one without a session.
    let read = match route.kind {
        Kind::Page => Ok(()),
        _ => read_form(&context, &route, body).await.map(|form| context.form = form),
    };
    let admitted = match route.kind {
        Kind::Page | Kind::Question => admit(&context, route.need).and(read),
        Kind::Change => admit_change(&context, route.need, read),
        Kind::Login => read,
    };
    if let Err(refusal) = admitted {
        return respond(&context, &route, Err(refusal)).await;
    }

    let handled = async { respond(&context, &route, (route.handler)(context.clone()).await).await };
    match route.kind {
        Kind::Page | Kind::Question => handled.await,
        Kind::Change | Kind::Login => {
            let is_login = matches!(route.kind, Kind::Login);
            context.console.sent_forms.answer(&context, is_login, handled).await
        }
    }
}

async fn respond(context: &Context, route: &Route, answer: Answer) -> Response {
    // A login has its own line.
    let is_denied = matches!(
        answer,
        Err(Refusal::LoginNeeded { .. }
            | Refusal::NoPermission { .. }
            | Refusal::Failed { status: StatusCode::FORBIDDEN, .. })
    );
    if is_denied && route.need != Need::Nothing {
        context
            .audit(audit::Kind::Refusal)
            .operation(&format!("{} {}", context.method, route.name))
            .end(audit::Outcome::Denied);
    }
    if let Err(Refusal::LoginNeeded { protocol, .. }) = &answer
        && let Some(page) = crate::login::ended(context, protocol.as_deref()).await
    {
        return page;
    }
    answer.unwrap_or_else(|refusal| refusal.respond(context))
}

/// Also the answer to a GET of a form's route, which a browser sends when the user opens that address again.
async fn unknown(State(console): State<Arc<Console>>, request: Request) -> Response {
    let context = Context::new(console, "overview", request.into_parts().0);
    Refusal::not_found(context.language.of(words::NO_SUCH_PAGE)).respond(&context)
}

fn admit(context: &Context, need: Need) -> Result<(), Refusal> {
    if context.allows(need) {
        return Ok(());
    }
    let detail = if need == Need::Data { words::NEEDS_ANY_LOGIN } else { words::NEEDS_OPERATOR };
    let detail = context.language.of(detail).to_owned();
    if context.is_logged_in() {
        return Err(Refusal::NoPermission { protocol: None, detail });
    }
    Err(Refusal::LoginNeeded { protocol: None, detail })
}

/// Refuses a change unless the mode, the session and the form's token allow one. `read` is the result of reading the form.
fn admit_change(context: &Context, need: Need, read: Result<(), Refusal>) -> Result<(), Refusal> {
    context.check_mode()?;
    if !context.is_logged_in() {
        let detail = context.language.of(words::CHANGE_NEEDS_LOGIN).to_owned();
        return Err(Refusal::LoginNeeded { protocol: None, detail });
    }
    admit(context, need)?;
    read?;
    check_token(context, &context.form)
}

/// Refuses a form that does not come from a page of this session.
pub(crate) fn check_token(context: &Context, form: &Query) -> Result<(), Refusal> {
    let token = form.bytes(html::TOKEN_FIELD).unwrap_or_default();
    if context.session.as_ref().is_some_and(|session| session.has_form_token(token)) {
        return Ok(());
    }
    Err(Refusal::new(StatusCode::FORBIDDEN, context.language.of(words::STALE_FORM)))
}

async fn read_form(context: &Context, route: &Route, body: Body) -> Result<Query, Refusal> {
    let settings = &context.console.settings;
    let language = context.language;
    let limit = if route.kind == Kind::Login { LOGIN_FORM_BYTES } else { settings.form_bytes(route.name) };
    let too_large = |_| {
        let sentence = if takes_files(route.name) {
            let [file, value] = [settings.upload_bytes(), settings.edit_bytes].map(|bytes| html::size(bytes as u64));
            words::upload_too_large(language, file, value)
        } else {
            words::form_too_large(language, html::size(limit as u64))
        };
        Refusal::new(StatusCode::PAYLOAD_TOO_LARGE, sentence)
    };
    let bytes = to_bytes(body, limit).await.map_err(too_large)?;
    let content_type = context.headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok());
    let content_type = content_type.unwrap_or_default().to_owned();
    let form = tokio::task::spawn_blocking(move || Query::of_form(&content_type, &bytes)).await;
    Ok(form.map_err(admin::Unavailable::from)?)
}

/// Sends the browser to a page, which it opens with GET.
pub(crate) fn redirect(link: &Link) -> Response {
    Redirect::to(&link.to_string()).into_response()
}
