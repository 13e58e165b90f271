//! The identities of a connection. They only grow, up to a limit, and an admitted client stays admitted.

use std::net::IpAddr;
use std::sync::Arc;

use super::shared::{ClientInfo, Shared};
use crate::auth::{self, Exchange};
use crate::wire::Identity;

/// A login by SASL that waits for the client's next token.
pub(super) enum SaslLogin {
    Digest(Exchange),
    /// With the identity that the client gets at its end.
    Kerberos(Box<(Identity, kerberos::Handshake)>),
}

pub(super) struct Credentials {
    identities: Arc<[Identity]>,
    /// It has satisfied `zookeeper.required_schemes`. That stays so if its password leaves the file.
    is_admitted: bool,
    /// Its name in the audit log: the last identity that it has proven, or else the first that it has claimed.
    audited_user: String,
    /// A proof of identity that is under way.
    exchange: Option<SaslLogin>,
}

impl Credentials {
    /// The credentials of a new connection: its address, and its certificate if it has one.
    pub(super) fn new(shared: &Shared, client_info: &ClientInfo, peer: Option<&tls::Peer>) -> Credentials {
        let mut identities = shared.first_identities(client_info.peer.ip());
        if let Some(tls::Peer { subject, .. }) = peer {
            let proven = Identity::new(auth::X509, subject);
            client_info.note_user(&proven);
            identities.extend(shared.identities_of(proven));
        }
        Credentials {
            is_admitted: shared.accepts(&identities),
            audited_user: peer.map(|peer| Identity::new(auth::X509, &peer.subject).user()).unwrap_or_default(),
            identities: identities.into(),
            exchange: None,
        }
    }

    pub(super) fn identities(&self) -> &Arc<[Identity]> {
        &self.identities
    }

    pub(super) fn is_admitted(&self) -> bool {
        self.is_admitted
    }

    pub(super) fn audited_user(&self) -> &str {
        &self.audited_user
    }

    pub(super) fn note_proven(&mut self, identity: &Identity) {
        self.audited_user = identity.user();
    }

    /// An unverified name never replaces another name in the audit log.
    pub(super) fn note_claimed(&mut self, user: String) {
        if self.audited_user.is_empty() {
            self.audited_user = user;
        }
    }

    /// Keeps a SASL login until the client's next token.
    pub(super) fn suspend_sasl(&mut self, login: SaslLogin) {
        self.exchange = Some(login);
    }

    pub(super) fn resume_sasl(&mut self) -> Option<SaslLogin> {
        self.exchange.take()
    }

    /// From now on the client is this one, too. Says whether there was room for it.
    pub(super) fn adopt(&mut self, shared: &Shared, client_info: &ClientInfo, proven: &Identity) -> bool {
        let mut identities = self.identities.to_vec();
        for identity in shared.identities_of(proven.clone()) {
            if !identities.contains(&identity) {
                identities.push(identity);
            }
        }
        let fits = identities.iter().map(Identity::bytes).sum::<usize>() <= auth::IDENTITIES_BYTES_MAX;
        if fits {
            self.is_admitted |= shared.accepts(&identities);
            self.identities = identities.into();
        } else {
            client_info.meter.note_limit("the fixed limit of 16 KiB of identities");
        }
        fits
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
            options.digest_users.as_ref().is_none_or(|users| users.get().contains(digest))
                || options.super_digest.as_ref() == Some(digest)
        };
        let counts = |Identity { scheme, id }: &Identity| {
            options.required_schemes.contains(scheme) && (scheme != auth::DIGEST || is_listed(id))
        };
        options.required_schemes.is_empty() || identities.iter().any(counts)
    }
}
