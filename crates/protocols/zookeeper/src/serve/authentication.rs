//! Authentication on an established connection. ACL checks happen elsewhere.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use frontend::security::audit::{Audit, Kind, Outcome};
use frontend::security::credentials::{Login, Reloaded};
use tracing::info;

use super::client::Client;
use super::credentials::SaslLogin;
use super::gssapi;
use crate::auth::{self, Exchange, Step};
use crate::error::Code;
use crate::wire::{AuthRequest, Identity, OpCode, Reader, Writer};

/// The scheme by which a client says which ensemble it looks for.
const ENSEMBLE: &str = "ensemble";

/// The result of one request of a login.
pub(super) enum Verdict {
    /// It had no password to check.
    None,
    Proven(Identity),
    /// A digest that only ACLs can judge.
    Unverified(Identity),
    /// With the user, if it exists.
    Wrong(Option<String>),
}

impl Client {
    /// Answers `auth` or a step of SASL. No further request is taken until then, because it is asked in the new identity's name.
    pub(super) async fn log_in(&mut self, xid: i32, opcode: OpCode, body: Bytes) {
        let meter = Arc::clone(&self.client_info().meter);
        let sent = (opcode == OpCode::Auth).then_some((&[][..], &body[..]));
        let login = self.keep_alive_during(Login::begin(Some(&meter), None, sent)).await;

        let verdict = if opcode == OpCode::Sasl {
            self.authenticate_by_sasl(xid, &body).await
        } else {
            self.authenticate(xid, &body)
        };

        match verdict {
            Verdict::None => {}
            Verdict::Proven(identity) => {
                login.succeed(&identity.user());
                self.client_info().note_user(&identity);
                self.credentials.note_proven(&identity);
            }
            Verdict::Unverified(identity) => {
                // Without a colon, the name is the password.
                let has_name =
                    AuthRequest::read(&mut Reader::new(&body)).is_ok_and(|sent| sent.credentials.contains(&b':'));
                let user = format!("{} (unverified)", if has_name { identity.user() } else { auth::DIGEST.to_owned() });
                Audit::of_meter(Kind::Login, &meter).user(&user).operation("login").end(Outcome::Unknown);
                if has_name {
                    self.client_info().note_user(&identity);
                }
                self.credentials.note_claimed(user);
            }
            Verdict::Wrong(known) => {
                self.keep_alive_during(login.fail(known.as_deref())).await;
                // The pause is not the client's time to read the answer.
                self.restart_close_timeout();
            }
        }
    }

    fn authenticate(&mut self, xid: i32, body: &[u8]) -> Verdict {
        let Some(digest) = self.read_digest(xid, body) else { return Verdict::None };
        if !self.adopt(&digest) {
            self.refuse_identity(xid, "too many identities on one connection");
            return Verdict::None;
        }
        self.answer(xid, 0, Code::Ok, &[]);
        // As in ZooKeeper, a wrong password is adopted too: it only matches no ACL.
        let options = &self.shared().options;
        let listed = options.digest_users.as_ref().map(Reloaded::get);
        let mut known = listed.iter().flat_map(|users| users.iter()).chain(&options.super_digest);
        let user = format!("{}:", auth::shown_name(&digest));
        if known.clone().any(|known| *known == digest.id) {
            Verdict::Proven(digest)
        } else if known.any(|known| known.starts_with(&user)) {
            Verdict::Wrong(Some(digest.user()))
        } else if listed.is_some() && !self.credentials.is_admitted() {
            Verdict::Wrong(None)
        } else {
            Verdict::Unverified(digest)
        }
    }

    /// The digest of the password in a request. Other requests are answered here.
    fn read_digest(&mut self, xid: i32, body: &[u8]) -> Option<Identity> {
        let Ok(AuthRequest { scheme, credentials }) = AuthRequest::read(&mut Reader::new(body)) else {
            self.close("an authentication that is malformed");
            return None;
        };
        match scheme.as_ref() {
            auth::DIGEST => return Some(auth::digest_identity(credentials)),
            // The address is known anyway, and so is a certificate.
            auth::IP => self.answer(xid, 0, Code::Ok, &[]),
            auth::X509 if self.credentials.identities().iter().any(|identity| identity.scheme == auth::X509) => {
                self.answer(xid, 0, Code::Ok, &[]);
            }
            ENSEMBLE => self.check_ensemble_name(xid, credentials),
            _ => self.refuse_identity(xid, "unknown authentication scheme"),
        }
        None
    }

    async fn authenticate_by_sasl(&mut self, xid: i32, body: &[u8]) -> Verdict {
        let Ok(token) = Reader::new(body).buffer().map(Option::unwrap_or_default) else {
            self.close("an authentication that is malformed");
            return Verdict::None;
        };
        match self.credentials.resume_sasl() {
            Some(SaslLogin::Kerberos(login)) => self.continue_kerberos(xid, login, token),
            Some(SaslLogin::Digest(exchange)) => self.continue_digest(xid, exchange, token),
            None if token.first() == Some(&gssapi::FIRST_BYTE) => self.begin_kerberos(xid, token).await,
            None => self.continue_digest(xid, Exchange::new(self.shared().random_nonce()), token),
        }
    }

    fn continue_digest(&mut self, xid: i32, mut exchange: Exchange, token: &[u8]) -> Verdict {
        let users = self.shared().options.sasl_users.get();
        if users.is_empty() {
            self.refuse_sasl(xid, "SASL DIGEST-MD5 is off: set zookeeper.sasl_users");
            return Verdict::None;
        }
        match exchange.step(&users, token) {
            Step::Challenge(challenge) => {
                self.credentials.suspend_sasl(SaslLogin::Digest(exchange));
                self.answer_sasl(xid, Some(&challenge));
                Verdict::None
            }
            Step::Proven(identity, proof) => self.finish_sasl(xid, identity, Some(&proof)),
            Step::Refused(reason) => {
                self.refuse_sasl(xid, reason);
                Verdict::Wrong(exchange.known_user.map(|user| Identity::new(auth::SASL, &user).user()))
            }
        }
    }

    pub(super) fn finish_sasl(&mut self, xid: i32, identity: Identity, last_token: Option<&[u8]>) -> Verdict {
        if !self.adopt(&identity) {
            self.refuse_sasl(xid, "too many identities on one connection");
            return Verdict::None;
        }
        self.answer_sasl(xid, last_token);
        Verdict::Proven(identity)
    }

    pub(super) fn answer_sasl(&mut self, xid: i32, token: Option<&[u8]>) {
        self.answer(xid, 0, Code::Ok, &sasl_record(token));
    }

    /// Tells a client that it failed, in both of the ways in which clients hear it: some go by the code, the Java client by
    /// the token that is missing. One that hears neither asks again without end.
    pub(super) fn refuse_sasl(&mut self, xid: i32, reason: &str) {
        self.shared().counters.auth_failed.fetch_add(1, Ordering::Relaxed);
        info!(session = %self.session(), peer = %self.client_info().peer, "SASL authentication failed: {reason}");
        let is_required = self.shared().options.required_schemes.contains(auth::SASL);
        let code = if is_required { Code::SessionClosedRequireSaslAuth } else { Code::AuthFailed };
        self.answer(xid, 0, code, &sasl_record(None));
        self.close("SASL authentication failed");
    }

    fn refuse_identity(&mut self, xid: i32, reason: &str) {
        self.shared().counters.auth_failed.fetch_add(1, Ordering::Relaxed);
        self.answer(xid, 0, Code::AuthFailed, &[]);
        self.close(reason);
    }

    /// A client that looks for another ensemble is at the wrong address: it is to try its other ones, which it does
    /// when the connection ends, but not when it is refused.
    fn check_ensemble_name(&mut self, xid: i32, name: &[u8]) {
        let is_known = |names: &String| names.split(',').any(|known| known.trim().as_bytes() == name);
        if name.is_empty() || self.shared().options.ensemble_names.as_ref().is_none_or(is_known) {
            return self.answer(xid, 0, Code::Ok, &[]);
        }
        let name = String::from_utf8_lossy(name).into_owned();
        info!(session = %self.session(), peer = %self.client_info().peer, name, "client refused: it expects another ensemble (zookeeper.ensemble_names)");
        self.close("the client expects another ensemble");
    }
}

/// What every answer to a step of SASL holds: the server's token, if there is one.
fn sasl_record(token: Option<&[u8]>) -> Bytes {
    let mut record = Writer::new();
    record.buffer(token);
    record.finish()
}
