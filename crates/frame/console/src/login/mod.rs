//! Sessions, and the ways to open one. They live in the memory of one member, and end with its process.
//!
//! | module | job |
//! |---|---|
//! | `sessions` | the open sessions and their rights |
//! | `open_sessions` | their list for an operator, and the end of one |
//! | `link` | the link of `conclave console`, which opens an operator's session |
//! | `page` | the login with a password, and the logout |
//! | `guesses` | the limit on wrong passwords |
//! | `proxy` | the user that a trusted proxy names |
//! | `secret` | random secrets and their digests |

mod guesses;
mod link;
mod open_sessions;
mod page;
mod proxy;
mod secret;
mod sessions;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use admin::Admin;
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::Response;

pub(crate) use link::link_route;
pub use link::{LINK_PATH, LINK_SECONDS_MAX, LinkOrder, LinkReport};
pub(crate) use open_sessions::OpenSession;
pub(crate) use page::{ended, give_back_attempt, session_of_command, take_attempt};
pub(crate) use proxy::check as check_proxy_login;
pub(crate) use sessions::{Session, Staff};

use self::guesses::Guesses;
use self::link::Codes;
use self::sessions::Sessions;
use crate::query::Link;
use crate::router::Client;
use crate::words::login as words;
use crate::{Answer, Console, Context, Need, Refusal, Routes, Settings, redirect};

pub(crate) fn routes(routes: &mut Routes) {
    routes.page("login", Need::Nothing, page::show);
    routes.login("login", page::log_in);
    routes.login("logout", page::log_out);
    routes.page(link::ENTER, Need::Nothing, link::enter);
}

/// The state of all logins.
pub(crate) struct Logins {
    /// The ports of one host share their cookies, so each member has a name of its own.
    cookie: String,
    sessions: Mutex<Sessions>,
    codes: Mutex<Codes>,
    guesses: Guesses,
    /// The form token of a user of a proxy follows from this secret.
    proxy_secret: String,
}

impl Logins {
    pub(crate) fn new(admin: &Admin, settings: &Settings) -> Logins {
        Logins {
            cookie: format!("conclave-{}", secret::short_name(&format!("{}\n{}", admin.ensemble(), admin.member()))),
            sessions: Mutex::new(Sessions::new(settings.sessions)),
            codes: Mutex::default(),
            proxy_secret: secret::generate(),
            guesses: Guesses::new(settings),
        }
    }

    /// A browser lets no page over plain HTTP set a cookie with this prefix.
    fn cookie_name(&self, client: &Client) -> String {
        format!("{}{}", if client.is_secure { "__Secure-" } else { "" }, self.cookie)
    }

    /// The session of a request's cookie.
    fn stored(&self, client: &Client, headers: &HeaderMap, now: Instant) -> Option<Arc<Session>> {
        let start = format!("{}=", self.cookie_name(client));
        let lines = headers.get_all(header::COOKIE).into_iter();
        let cookies = lines.flat_map(|line| line.as_bytes().split(|byte| *byte == b';'));
        // A browser sends one for each path under which it has reached the console.
        let mut secrets = cookies.filter_map(|cookie| cookie.trim_ascii().strip_prefix(start.as_bytes()));
        secrets.find_map(|secret| lock(&self.sessions).find(secret, now))
    }

    /// The cookie has no `Path`, so the browser takes the console's folder, behind any proxy.
    fn set_cookie(&self, client: &Client, secret: Option<&str>, response: &mut Response) {
        let name = self.cookie_name(client);
        let secure = if client.is_secure { "; Secure" } else { "" };
        let cookie = format!("{name}={}; HttpOnly; SameSite=Strict{secure}", secret.unwrap_or("; Max-Age=0"));
        response.headers_mut().append(header::SET_COOKIE, HeaderValue::try_from(cookie).expect("it is all ASCII"));
    }
}

impl Console {
    /// The user that a trusted proxy names, also one without a role.
    pub(crate) fn proxy_user(&self, head: &Parts) -> Option<String> {
        proxy::name(&self.settings, &self.proxies, head)
    }

    /// The session of a request: that of its cookie, with the role that a proxy gives its user.
    pub(crate) fn session(&self, client: &Client, head: &Parts) -> Option<Arc<Session>> {
        let logins = &self.logins;
        let now = Instant::now();
        let mut stored = logins.stored(client, &head.headers, now);
        let is_revoked =
            |staff: &Staff| staff.account.as_ref().is_some_and(|account| !self.admin.accounts().is_valid(account));
        if let Some(revoked) = stored.take_if(|session| session.staff.as_ref().is_some_and(is_revoked)) {
            lock(&logins.sessions).close(&revoked);
        }
        // The next user of a browser must not get the logins of the one before.
        let proxy_user = self.proxy_user(head);
        if let Some(foreign) = stored.take_if(|session| proxy_user.is_some() && session.proxy_user != proxy_user) {
            lock(&logins.sessions).close(&foreign);
        }
        let named = proxy::user(&self.settings, &self.proxies, head);
        let Some((name, role)) = named.filter(|(_, role)| stored.as_ref().is_none_or(|stored| stored.role() < *role))
        else {
            return stored;
        };
        let form_token = secret::derive(&logins.proxy_secret, &name);
        let ends = now + self.settings.session_timeout;
        let staff = Staff { name, role, account: None, is_authenticated: true };
        Some(Arc::new(Session::by_proxy(stored.as_deref(), staff, form_token, ends)))
    }
}

/// Opens `session` in place of the request's, and sends the browser to `next`. A secret from before the login is worthless then.
fn open(context: &Context, mut session: Session, next: &Link) -> Answer {
    session.address = Some(context.client.address.ip());
    session.proxy_user.clone_from(&context.proxy_user);
    let logins = &context.console.logins;
    let limit = context.console.settings.sessions;
    let secret = lock(&logins.sessions).open(session, context.session.as_ref(), Instant::now());
    let full = || Refusal::new(StatusCode::SERVICE_UNAVAILABLE, words::too_many_sessions(context.language, limit));
    let mut response = redirect(next);
    context.note_act();
    logins.set_cookie(&context.client, Some(&secret.ok_or_else(full)?), &mut response);
    Ok(response)
}

/// A password for a line in a file of accounts, or another random text.
pub(crate) fn random_password() -> String {
    secret::generate()
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
