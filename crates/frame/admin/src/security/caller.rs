//! The caller of a request to the admin address: a member's certificate, an account, a program on this machine, or a stranger.

use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicBool, Ordering};

use axum::http::header::{AUTHORIZATION, FORWARDED};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse as _, Response};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use frontend::security::audit::{Audit, Kind, Outcome};

use crate::{ADMIN, Account, Admin, Role};

/// The caller of a request. It is in the request's extensions.
#[derive(Clone, Debug)]
pub struct Caller {
    /// The other end of the connection.
    pub address: SocketAddr,
    /// Its rights.
    pub role: Role,
    /// The name of its account, or `certificate:NAME`. Empty for others.
    pub name: String,
    /// The account whose password it has sent.
    pub account: Option<Account>,
}

impl Caller {
    /// The line of its request in the audit log.
    pub fn audit(&self, kind: Kind) -> Audit {
        Audit::new(kind, ADMIN, &self.address).user(&self.name)
    }
}

/// The facts about a connection that decide the role of its requests.
pub(crate) struct Origin {
    pub(crate) address: SocketAddr,
    /// The common name in its certificate of the members.
    pub(crate) certificate: Option<String>,
    pub(crate) is_encrypted: bool,
    /// It comes from this machine.
    pub(crate) is_local: bool,
    /// Its login has a line in the audit log.
    pub(crate) has_logged_in: AtomicBool,
}

/// Whether a client connects from the member's machine. A sidecar proxy connects from the loopback network to another address.
pub(crate) fn is_local(client: IpAddr, own: IpAddr) -> bool {
    let client = client.to_canonical();
    let own = own.to_canonical();
    client == own || (client.is_loopback() && own.is_loopback())
}

impl Admin {
    /// The caller of a request, without a look at its password.
    pub(crate) fn caller(&self, origin: &Origin, headers: &HeaderMap) -> Caller {
        let is_proxied = headers.contains_key(FORWARDED) || headers.contains_key("x-forwarded-for");
        let (role, name) = match &origin.certificate {
            Some(name) => (Role::Operator, format!("certificate:{name}")),
            None if self.access.trusts_machine && origin.is_local && !is_proxied => (Role::Operator, String::new()),
            None => (self.anonymous_role, String::new()),
        };
        Caller { address: origin.address, role, name, account: None }
    }

    /// The same with the account that the request names. Without files of accounts, the header may be meant for a proxy.
    pub(crate) async fn authenticate(&self, origin: &Origin, headers: &HeaderMap) -> Result<Caller, Response> {
        let caller = self.caller(origin, headers);
        let accounts = &self.access.accounts;
        if !accounts.exist() {
            return Ok(caller);
        }
        let Some((name, password)) = basic_credentials(headers) else { return Ok(caller) };

        if self.access.acceptor.is_some() && !origin.is_encrypted && !origin.is_local {
            caller
                .audit(Kind::Refusal)
                .user(accounts.known(&name).unwrap_or_default())
                .operation("login without TLS")
                .end(Outcome::Denied);
            let why = "password sent without TLS: use --admin-ca FILE, or HTTPS. Change that password\n";
            return Err((StatusCode::FORBIDDEN, why).into_response());
        }

        let sent = Some((name.as_bytes(), password.as_bytes()));
        self.logins.turn(origin.address.ip(), sent).await;
        let Some(account) = accounts.find(&name, &password) else {
            let audit = caller.audit(Kind::Refusal).user(accounts.known(&name).unwrap_or_default());
            self.logins.fail(origin.address.ip(), sent, audit).await;
            // No challenge: a browser would keep the password, and send it with the forms of other sites.
            let why = "wrong user or password: see admin.operators_file and admin.readers_file of this member\n";
            return Err((StatusCode::UNAUTHORIZED, why).into_response());
        };

        if !origin.has_logged_in.swap(true, Ordering::Relaxed) {
            caller.audit(Kind::Login).user(&name).operation("login").end(Outcome::Ok);
        }
        Ok(Caller { role: caller.role.max(account.role), name, account: Some(account), ..caller })
    }
}

fn basic_credentials(headers: &HeaderMap) -> Option<(String, String)> {
    let (scheme, encoded) = headers.get(AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    if !scheme.eq_ignore_ascii_case("basic") {
        return None;
    }

    let text = String::from_utf8(STANDARD.decode(encoded.trim()).ok()?).ok()?;
    let (name, password) = text.split_once(':')?;
    Some((name.to_owned(), password.to_owned()))
}
