//! Authentication on an established connection. ACL checks happen elsewhere.

use std::net::IpAddr;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use tracing::info;

use super::client::Client;
use super::shared::Shared;
use crate::auth::{self, Exchange, Step};
use crate::error::Code;
use crate::wire::{AuthRequest, Identity, Reader, Writer};

/// The scheme by which a client says which ensemble it looks for.
const ENSEMBLE: &str = "ensemble";

impl Client {
    /// Answers at once: what follows on the connection is asked in the new identity's name already.
    pub(super) fn authenticate(&mut self, xid: i32, body: &[u8]) {
        let Ok(AuthRequest { scheme, credentials }) = AuthRequest::read(&mut Reader::new(body)) else {
            return self.close("an authentication that is malformed");
        };
        let proven = match scheme.as_ref() {
            auth::DIGEST => auth::digest_identity(credentials),
            // The address is known anyway, and so is a certificate.
            auth::IP => return self.answer(xid, 0, Code::Ok, &[]),
            auth::X509 if self.identities.iter().any(|identity| identity.scheme == auth::X509) => {
                return self.answer(xid, 0, Code::Ok, &[]);
            }
            ENSEMBLE => return self.check_ensemble_name(xid, credentials),
            _ => return self.refuse_identity(xid, "unknown authentication scheme"),
        };
        if self.adopt(&proven) {
            self.answer(xid, 0, Code::Ok, &[]);
        } else {
            self.refuse_identity(xid, "too many identities on one connection");
        }
    }

    /// From now on the client is this one, too. Says whether there was room for it.
    fn adopt(&mut self, proven: &Identity) -> bool {
        let mut identities = self.identities.to_vec();
        for identity in self.shared.identities_of(proven.clone()) {
            if !identities.contains(&identity) {
                identities.push(identity);
            }
        }
        let fits = identities.iter().map(Identity::bytes).sum::<usize>() <= auth::IDENTITIES_BYTES_MAX;
        if fits {
            self.client_info().note_user(proven);
            self.identities = identities.into();
        }
        fits
    }

    /// A step of SASL. Answered at once, as `auth` is.
    pub(super) fn authenticate_by_sasl(&mut self, xid: i32, body: &[u8]) {
        let Ok(token) = Reader::new(body).buffer() else {
            return self.close("an authentication that is malformed");
        };
        let shared = self.shared.clone();
        if shared.options.sasl_users.is_empty() {
            return self.refuse_sasl(xid, "SASL is off: set zookeeper.sasl_users");
        }
        let mut exchange = self.exchange.take().unwrap_or_else(|| Exchange::new(shared.random_nonce()));
        let answer = match exchange.step(&shared.options.sasl_users, token.unwrap_or_default()) {
            Step::Challenge(challenge) => {
                self.exchange = Some(exchange);
                challenge
            }
            Step::Proven(identity, proof) => {
                if !self.adopt(&identity) {
                    return self.refuse_sasl(xid, "too many identities on one connection");
                }
                proof
            }
            Step::Refused(reason) => return self.refuse_sasl(xid, reason),
        };
        self.answer(xid, 0, Code::Ok, &sasl_record(Some(&answer)));
    }

    /// Tells a client that it failed, in both of the ways in which clients hear it: some go by the code, the Java client by
    /// the token that is missing. One that hears neither asks again without end.
    fn refuse_sasl(&mut self, xid: i32, reason: &str) {
        self.shared.counters.auth_failed.fetch_add(1, Ordering::Relaxed);
        info!(session = %self.binding.session, peer = %self.client_info().peer, "SASL authentication failed: {reason}");
        let is_required = self.shared.options.required_schemes.contains(auth::SASL);
        let code = if is_required { Code::SessionClosedRequireSaslAuth } else { Code::AuthFailed };
        self.answer(xid, 0, code, &sasl_record(None));
        self.close("SASL authentication failed");
    }

    fn refuse_identity(&mut self, xid: i32, reason: &str) {
        self.shared.counters.auth_failed.fetch_add(1, Ordering::Relaxed);
        self.answer(xid, 0, Code::AuthFailed, &[]);
        self.close(reason);
    }

    /// A client that looks for another ensemble is at the wrong address: it is to try its other ones, which it does
    /// when the connection ends, but not when it is refused.
    fn check_ensemble_name(&mut self, xid: i32, name: &[u8]) {
        let is_known = |names: &String| names.split(',').any(|known| known.trim().as_bytes() == name);
        if name.is_empty() || self.shared.options.ensemble_names.as_ref().is_none_or(is_known) {
            return self.answer(xid, 0, Code::Ok, &[]);
        }
        let name = String::from_utf8_lossy(name).into_owned();
        info!(session = %self.binding.session, peer = %self.client_info().peer, name, "client refused: it expects another ensemble (zookeeper.ensemble_names)");
        self.close("the client expects another ensemble");
    }

    /// Whether the client has proven to be somebody, by one of the schemes that are asked for here.
    pub(super) fn has_required_identity(&self) -> bool {
        self.shared.accepts(&self.identities)
    }
}

impl Shared {
    /// The identities of a client that has proven nothing yet.
    pub(crate) fn first_identities(&self, address: IpAddr) -> Vec<Identity> {
        let mut identities = vec![Identity::new(auth::IP, &address.to_canonical().to_string())];
        if self.options.skip_access_lists {
            identities.push(Identity::new(auth::SUPER, ""));
        }
        identities
    }

    /// Whether these identities satisfy `zookeeper.required_schemes`.
    pub(crate) fn accepts(&self, identities: &[Identity]) -> bool {
        let options = &self.options;
        // Every password gives a digest, so only a list of users tells a right one from an invented one.
        let is_listed = |digest: &String| {
            options.digest_users.as_ref().is_none_or(|users| users.contains(digest))
                || options.super_digest.as_ref() == Some(digest)
        };
        let counts = |Identity { scheme, id }: &Identity| {
            options.required_schemes.contains(scheme) && (scheme != auth::DIGEST || is_listed(id))
        };
        options.required_schemes.is_empty() || identities.iter().any(counts)
    }
}

/// What every answer to a step of SASL holds: the server's token, if there is one.
fn sasl_record(token: Option<&[u8]>) -> Bytes {
    let mut record = Writer::new();
    record.buffer(token);
    record.finish()
}
