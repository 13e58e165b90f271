//! One-time link that opens an operator's session. An operator of the admin address asks for it.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use admin::{Caller, Role};
use axum::extract::State;
use axum::http::{Method, StatusCode};
use axum::response::{IntoResponse as _, Response};
use axum::routing::post;
use axum::{Extension, Json, Router};
use frontend::security::audit::{Kind, Outcome};
use serde::{Deserialize, Serialize};
use tracing::info;

use super::secret::{self, Digest};
use super::{Session, Staff, lock, open};
use crate::query::Link;
use crate::words::login as words;
use crate::{Answer, Console, Context, Refusal, html, redirect};

/// The route that makes a link. It does not begin with `/console`, so a proxy that passes that prefix does not reach it.
pub const LINK_PATH: &str = "/login-link";
/// The longest time for which a link works.
pub const LINK_SECONDS_MAX: u64 = 3600;
/// The page of a link.
pub(super) const ENTER: &str = "enter";
/// The links that wait for their use. A further one ends the oldest.
const CODES_MAX: usize = 64;

/// The request for a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinkOrder {
    /// The time for which it works: 1 to [`LINK_SECONDS_MAX`].
    pub seconds: u64,
}

/// A new link.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinkReport {
    /// The link, relative to the root of the address. It holds the secret.
    pub path: String,
    /// The first address of `console.listen`. Without one, the link is for the admin address.
    pub listen: Option<String>,
    /// That address uses TLS.
    pub is_encrypted: bool,
}

/// The unused links, the oldest first.
#[derive(Default)]
pub(super) struct Codes(VecDeque<Issued>);

struct Issued {
    digest: Digest,
    ends: Instant,
    staff: Staff,
}

impl Codes {
    fn issue(&mut self, ends: Instant, staff: Staff) -> String {
        if self.0.len() >= CODES_MAX {
            self.0.pop_front();
        }
        let code = secret::generate();
        self.0.push_back(Issued { digest: secret::digest(code.as_bytes()), ends, staff });
        code
    }

    /// The user of the code, if it was valid. It is not any more.
    fn redeem(&mut self, code: &[u8], now: Instant) -> Option<Staff> {
        let digest = secret::digest(code);
        let place = self.0.iter().position(|issued| issued.digest == digest);
        self.0.remove(place?).filter(|issued| now < issued.ends).map(|issued| issued.staff)
    }
}

pub(crate) fn link_route(console: &Arc<Console>) -> Router {
    Router::new().route(LINK_PATH, post(issue)).with_state(Arc::clone(console))
}

async fn issue(
    State(console): State<Arc<Console>>,
    caller: Option<Extension<Caller>>,
    Json(LinkOrder { seconds }): Json<LinkOrder>,
) -> Response {
    if !(1..=LINK_SECONDS_MAX).contains(&seconds) {
        return (StatusCode::BAD_REQUEST, format!("invalid seconds {seconds}: use 1 to {LINK_SECONDS_MAX}\n"))
            .into_response();
    }
    let staff = match caller {
        Some(Extension(Caller { account: Some(account), .. })) if account.role == Role::Operator => account.into(),
        // A caller with a name and without an account has shown a certificate.
        Some(Extension(Caller { account: None, name, .. })) => {
            Staff { is_authenticated: !name.is_empty(), ..Staff::operator() }
        }
        _ => Staff::operator(),
    };
    let code = lock(&console.logins.codes).issue(Instant::now() + Duration::from_secs(seconds), staff);
    let path = format!("console/{}", Link::to(ENTER).with("code", code));
    let listen = console.settings.listen.first().cloned();
    let is_encrypted = console.settings.tls.certificate.is_some();
    Json(LinkReport { path, listen, is_encrypted }).into_response()
}

pub(super) async fn enter(context: Context) -> Answer {
    let now = Instant::now();
    // A program that only checks the link must not use it up.
    let code = if context.method == Method::GET { Some(context.query.required("code")?) } else { None };
    let Some(staff) = code.and_then(|code| lock(&context.console.logins.codes).redeem(code, now)) else {
        return match &context.session {
            // The user has opened the link again, in the same browser.
            Some(session) if session.role() == Role::Operator => Ok(redirect(&Link::default())),
            _ => {
                context.audit(Kind::Refusal).operation("login by link").end(Outcome::Denied);
                Err(Refusal::LoginNeeded { protocol: None, detail: context.language.of(words::LINK_INVALID).into() })
            }
        };
    };
    info!(user = html::visible(&staff.name), client = %context.client.address.ip(), "console login");
    context.audit(Kind::Login).user(&staff.name).operation("login by link").end(Outcome::Ok);
    let session = Session::of_staff(context.session.as_deref(), staff, now + context.console.settings.session_timeout);
    open(&context, session, &Link::default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_code_works_once_until_its_end_and_only_the_newest_are_kept() {
        let mut codes = Codes::default();
        let now = Instant::now();
        let ends = now + Duration::from_secs(60);
        let issued: Vec<String> = (0..=CODES_MAX).map(|_| codes.issue(ends, Staff::operator())).collect();
        let mut redeem = |number: usize, at| codes.redeem(issued[number].as_bytes(), at).is_some();
        assert_eq!([redeem(0, now), redeem(1, now), redeem(1, now), redeem(2, ends)], [false, true, false, false]);
        assert!(codes.redeem(b"", now).is_none());
    }
}
