//! Login page, the login with a password, and the logout. A protocol checks the passwords of its users.

use std::sync::Arc;
use std::time::Instant;

use admin::{Account, Role};
use axum::http::{Method, StatusCode, header};
use axum::response::Response;
use frontend::security::audit::{Kind, Outcome};
use frontend::view::browser::{BrowseErrorKind, Login, secure_console_url};
use maud::{Markup, html};
use tracing::{info, warn};

use super::{Session, Staff, lock, open};
use crate::html::{self, Page, Section, Tone};
use crate::query::{Link, Query};
use crate::router::check_token;
use crate::words::login as words;
use crate::{Answer, Context, Refusal, preferences, redirect};

/// The choice in the form for named operators and readers.
const ACCOUNTS: &str = "conclave";

/// The longest user name or password.
const TEXT_BYTES_MAX: usize = 1024;

pub(super) async fn show(mut context: Context) -> Answer {
    let protocols = Vec::from_iter(context.session.iter().flat_map(|session| session.logins.keys().cloned()));
    for protocol in protocols {
        if is_refused(&context, &protocol).await {
            end_login(&mut context, &protocol);
        }
    }
    context.show(page(&context, None).await)
}

/// Whether a protocol no longer takes the login that it has verified.
async fn is_refused(context: &Context, protocol: &str) -> bool {
    let caller = context.login_caller(protocol);
    let asked = context.admin().call(protocol, move |view| {
        let browser = view.browser()?;
        browser.folder(&caller, browser.collections().first()?.name, b"").err().map(|error| error.kind)
    });
    context.has_login_to(protocol) && asked.await == Ok(Some(BrowseErrorKind::LoginNeeded))
}

fn end_login(context: &mut Context, protocol: &str) {
    if let Some(session) = &mut context.session {
        lock(&context.console.logins.sessions).end_login(session, protocol);
        *session = Arc::new(session.without_login(protocol));
    }
}

/// The login form in place of a page that needs a login to `protocol`, or any login. `None` unless such a login has ended.
pub(crate) async fn ended(refused: &Context, protocol: Option<&str>) -> Option<Response> {
    let mut context = Context { form: Query::default(), ..refused.clone() };
    if let Some(protocol) = protocol
        && context.has_login_to(protocol)
    {
        end_login(&mut context, protocol);
    }
    let ended = context.session.as_ref()?.ended_login.clone()?;
    if protocol.is_some_and(|needed| needed != ended) {
        return None;
    }

    context.query = refused.login_link(Some(&ended)).query().clone();
    context.page = "login";
    context.method = Method::GET;
    let page = page(&context, None).await.append(refused.typed_texts());
    Some(page.status(StatusCode::FORBIDDEN).respond(&context.viewer()))
}

pub(super) async fn log_in(context: Context) -> Answer {
    let protocol = context.form.text("protocol").unwrap_or_default();
    let before = context.session.as_deref();
    let ends = Instant::now() + context.console.settings.session_timeout;
    let checked = match protocol {
        ACCOUNTS => check_account(&context)
            .await
            .map(|account| (account.name.clone(), Session::of_staff(before, account.into(), ends))),
        _ => (check_password(&context, protocol).await)
            .map(|login| (login.user.clone(), Session::with_login(before, protocol, login, ends))),
    };
    let (user, session) = match checked {
        Ok(checked) => checked,
        Err(Refusal::Failed { status, sentence }) => {
            return context.show(page(&context, Some(&sentence)).await.status(status));
        }
        Err(other) => return Err(other),
    };

    info!(user = html::visible(&user), client = %context.client.address.ip(), protocol, "console login");
    context.audit(Kind::Login).user(&user).operation("login").subject(protocol).end(Outcome::Ok);

    let mut next = next_page(&context.query);
    // The user of a protocol comes for its data.
    if protocol != ACCOUNTS && next.page() == Link::default().page() {
        next = Link::to("data").with("protocol", protocol);
    }
    let mut response = open(&context, session, &next)?;
    preferences::remember_login(protocol, &context.form, response.headers_mut());
    Ok(response)
}

pub(super) async fn log_out(context: Context) -> Answer {
    let logins = &context.console.logins;
    let mut response = redirect(&Link::default());
    if let Some(session) = &context.session {
        check_token(&context, &context.form)?;
        lock(&logins.sessions).close(session);
    }
    logins.set_cookie(&context.client, None, &mut response);
    Ok(response)
}

/// The session of one request of `conclave data`. It has the role of the link that its caller could ask for, or of its account.
/// A user and a password in the form add a login to the protocol.
pub(crate) async fn session_of_command(
    context: &Context,
    caller: &admin::Caller,
    protocol: &str,
) -> Result<Option<Arc<Session>>, Refusal> {
    let ends = Instant::now() + context.console.settings.session_timeout;
    let account = caller.account.clone().filter(|account| account.role == caller.role).map(Staff::from);
    let staff = account.or_else(|| (caller.role == Role::Operator).then(Staff::operator));
    let session = staff.map(|staff| Arc::new(Session::of_staff(None, staff, ends)));
    if context.form.bytes("user").is_none() {
        return Ok(session);
    }

    let login = check_password(&Context { session: session.clone(), ..context.clone() }, protocol).await?;
    // A restore logs in for each batch. An operator has no need to guess: a backup shows all data.
    if !login.is_verified && caller.role == Role::Operator {
        give_back_attempt(context);
    }
    Ok(Some(Arc::new(Session::with_login(session.as_deref(), protocol, login, ends))))
}

/// The user and the password of the form.
fn credentials(context: &Context) -> Result<(String, String), Refusal> {
    if !context.client.is_confidential {
        return Err(Refusal::new(StatusCode::FORBIDDEN, context.language.of(words::NOT_ENCRYPTED)));
    }
    let text = |name: &str| context.form.text(name).map(str::to_owned).ok_or_else(|| Refusal::Missing(name.to_owned()));
    let user = text("user")?;
    let password = text("password")?;
    if user.len().max(password.len()) > TEXT_BYTES_MAX {
        return Err(Refusal::invalid(words::too_long(context.language, TEXT_BYTES_MAX)));
    }
    Ok((user, password))
}

/// Counts a guess of a password against `console.login_attempts`, and waits for its turn.
pub(crate) async fn take_attempt(context: &Context) -> Result<(), Refusal> {
    context.console.logins.guesses.take(context.client.address.ip()).await.map_err(|wait| {
        Refusal::new(StatusCode::TOO_MANY_REQUESTS, words::too_many_attempts(context.language, wait.as_secs() + 1))
    })
}

/// The attempt was no wrong guess.
pub(crate) fn give_back_attempt(context: &Context) {
    context.console.logins.guesses.give_back(context.client.address.ip());
}

/// A protocol does not tell whether its user exists, so the line names only accounts.
fn note_failure(context: &Context, protocol: &str, known_user: Option<&str>) {
    context
        .audit(Kind::Refusal)
        .user(known_user.unwrap_or_default())
        .operation("login")
        .subject(protocol)
        .end(Outcome::Denied);
}

async fn check_account(context: &Context) -> Result<Account, Refusal> {
    let (user, password) = credentials(context)?;
    let accounts = context.admin().accounts();
    take_attempt(context).await?;
    let Some(account) = accounts.find(&user, &password) else {
        note_failure(context, ACCOUNTS, accounts.known(&user));
        return Err(Refusal::new(StatusCode::FORBIDDEN, context.language.of(words::WRONG_ACCOUNT)));
    };
    give_back_attempt(context);
    Ok(account)
}

async fn check_password(context: &Context, protocol: &str) -> Result<Login, Refusal> {
    let language = context.language;
    let client = context.client.address.ip();
    let (user, password) = credentials(context)?;
    let browser = context.admin().browser(protocol)?;
    let browser = browser.ok_or_else(|| Refusal::not_found(language.of(words::NO_LOGINS)))?;

    take_attempt(context).await?;
    let caller = context.login_caller(protocol);
    match context.admin().run(protocol, async move { browser.login(&caller, &user, &password).await }).await? {
        Ok(login) if login.is_verified => {
            give_back_attempt(context);
            Ok(login)
        }
        // The attempt stays counted: the data that it opens tell whether the guess was right.
        Ok(login) if context.caller(protocol).is_ok() => Ok(login),
        Ok(_) => {
            warn!(%client, protocol, error = "no such account", "console login failed");
            note_failure(context, protocol, None);
            Err(Refusal::new(StatusCode::FORBIDDEN, language.of(words::UNVERIFIED)))
        }
        Err(error) => {
            let status = match error.kind {
                BrowseErrorKind::LoginNeeded | BrowseErrorKind::NotAllowed => StatusCode::FORBIDDEN,
                BrowseErrorKind::Invalid | BrowseErrorKind::TooLarge => StatusCode::BAD_REQUEST,
                _ => StatusCode::SERVICE_UNAVAILABLE,
            };
            if status == StatusCode::SERVICE_UNAVAILABLE {
                // The password was not judged. Retries during an outage must not slow the user down afterwards.
                give_back_attempt(context);
            } else {
                warn!(%client, protocol, error = html::visible(&error.message), "console login failed");
                note_failure(context, protocol, None);
            }
            Err(Refusal::new(status, error.message))
        }
    }
}

/// The page after the login. A [`Link`] cannot leave the console, whatever the parameter holds.
fn next_page(query: &Query) -> Link {
    let next = query.text("next").unwrap_or_default();
    match next.split_once('?').unwrap_or((next, "")) {
        ("" | "login" | super::link::ENTER, _) => Link::default(),
        (page, query) => Link::of(page, Query::parse(query.as_bytes())),
    }
}

/// The names and titles of the accounts, and of the protocols that take a login now.
async fn protocols(context: &Context) -> Vec<(&'static str, &'static str)> {
    let served: Vec<_> = context.admin().protocols().map(|protocol| protocol.front_end).collect();
    let mut found =
        Vec::from_iter(context.admin().accounts().exist().then(|| (ACCOUNTS, context.language.of(words::ACCOUNTS))));
    for front_end in served {
        let asked = context.admin().call(front_end.name, |view| view.browser().is_some_and(|one| one.has_login()));
        if asked.await == Ok(true) {
            found.push((front_end.name, front_end.title));
        }
    }
    found
}

async fn page(context: &Context, error: Option<&str>) -> Page {
    let protocols = protocols(context).await;
    let language = context.language;
    let as_user = if protocols.is_empty() {
        html::empty(language.of(words::NO_LOGINS))
    } else if context.client.is_confidential {
        html! { p { (language.of(words::AS_USER_ABOUT)) } (form(context, &protocols)) }
    } else if let Some(url) = secure_url(context) {
        let target = format!("{url}{}", Link::of("login", context.query.clone()));
        let sentence = html! { (language.of(words::LOG_IN_THERE)) " " a id="secure-login" href=(target) { (url) } };
        html::notice(Tone::Warning, sentence)
    } else {
        html::notice(Tone::Warning, html! { (language.of(words::NOT_ENCRYPTED)) })
    };

    let as_operator = html! {
        p { (language.of(words::AS_OPERATOR_ABOUT)) }
        (html::command(language, "conclave console --config /etc/conclave/conclave.toml"))
    };

    let body = html! {
        (html::heading(language.of(words::LOG_IN), html! {}))
        @if let Some(error) = error {
            div #error role="alert" { (html::notice(Tone::Failure, html::text(error))) }
        } @else if let Some(protocol) = context.session.as_ref().and_then(|session| session.ended_login.as_ref()) {
            (html::notice(Tone::Warning, html! { p #login-ended role="alert" { (words::ended(language, protocol)) } }))
        } @else if context.is_logged_in() {
            (html::notice(Tone::Well, logged_in(context)))
        }
        div.columns {
            (html::section("as-user", language.of(words::AS_USER), as_user))
            (html::section("as-operator", language.of(words::AS_OPERATOR), as_operator))
        }
    };
    Page::new(Section::Other, language.of(words::LOG_IN), body)
}

/// The URL of this console with TLS.
fn secure_url(context: &Context) -> Option<String> {
    secure_console_url(context.console.settings.secure_addresses(), context.headers.get(header::HOST)?.to_str().ok()?)
}

/// A browser sends no cookie with a link from another site. So a user with a session may arrive here from a refusal.
fn logged_in(context: &Context) -> Markup {
    let language = context.language;
    html! {
        (language.of(words::LOGGED_IN)) " " a id="go-on" href=(next_page(&context.query)) { (language.of(words::GO_BACK)) }
    }
}

fn form(context: &Context, protocols: &[(&str, &str)]) -> Markup {
    let language = context.language;
    let chosen = context.form.text("protocol").or_else(|| context.query.text("protocol"));
    let chosen = chosen.or_else(|| preferences::last_login(&context.headers));
    let user =
        context.form.text("user").filter(|user| user.len() <= TEXT_BYTES_MAX && !user.contains(char::is_control));

    let protocol = html! {
        select #login-protocol name="protocol" {
            @for (name, title) in protocols {
                option value=(name) selected[chosen == Some(name)] { (title) }
            }
        }
    };
    let user =
        html! { input #login-user name="user" value=[user] autocomplete="username" autocapitalize="none" required; };
    let password = html! { input #login-password name="password" type="password" autocomplete="current-password"; };

    let fields = html! {
        (html::field(language.of(words::PROTOCOL), protocol))
        (html::field(language.of(words::USER), user))
        (html::field(language.of(words::PASSWORD), password))
        // The script fills in the browser's offset.
        input id="login-zone" type="hidden" name=(preferences::LOGIN_ZONE);
        (html::button(language.of(words::LOG_IN)))
    };
    html::form(&context.viewer(), &Link::to("login").with("next", next_page(&context.query).to_string()), fields)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_after_a_login_is_always_one_of_the_console() {
        let after = |next: &str| next_page(Link::to("login").with("next", next).query()).to_string();
        assert_eq!(after("data?at=%FF%26&in=a"), "data?at=%FF%26&in=a");
        assert_eq!([after(""), after("login?next=why"), after("enter?code=1")], ["overview"; 3]);
        for foreign in
            ["//example.org", "https://example.org/", "../status", "\\\\example.org", "javascript:1", "a\r\nb"]
        {
            assert!(!after(foreign).contains(['/', '\\', ':', '.', '\n']), "{foreign}");
        }
    }
}
