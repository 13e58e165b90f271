//! Login in the console. Each login adds identities to those of the caller, as `addauth digest` does on a connection.

use std::sync::atomic::Ordering;

use frontend::view::browser::{BrowseError, BrowseErrorKind, BrowseResult, Caller, Login};

use crate::auth::{self, DIGEST, IDENTITIES_BYTES_MAX, SASL, X509, digest_identity};
use crate::serve::Shared;
use crate::wire::{Identity, Reader, Writer};

/// Adds the digest of the password. The password of a user in `zookeeper.sasl_users` also adds that user.
pub(super) fn log_in(shared: &Shared, caller: &Caller, user: &str, password: &str) -> BrowseResult<Login> {
    let mut added = vec![digest_identity(format!("{user}:{password}").as_bytes())];
    if shared.options.sasl_users.accepts(user, password) {
        added.push(Identity::new(SASL, user));
    }
    let mut proven = proven(caller);
    let is_verified = |identity: &Identity| has_account(shared, identity);
    let is_refused = shared.options.digest_users.is_some() && !added.iter().any(is_verified);
    added.retain(|identity| !proven.contains(identity));
    proven.extend(added);
    if user.is_empty()
        || user.contains(':')
        || is_refused
        || !is_accepted(shared, caller, &all(shared, caller, &proven))
    {
        shared.counters.auth_failed.fetch_add(1, Ordering::Relaxed);
        return Err(BrowseError::new(BrowseErrorKind::LoginNeeded, "authentication failed: wrong user or password"));
    }
    if proven.iter().map(Identity::bytes).sum::<usize>() > IDENTITIES_BYTES_MAX {
        let message =
            format!("the identities of this login take more than {IDENTITIES_BYTES_MAX} bytes: log out first");
        return Err(BrowseError::new(BrowseErrorKind::TooLarge, message));
    }

    let mut token = Writer::new();
    token.length(proven.len());
    for identity in &proven {
        identity.write(&mut token);
    }
    // Any name has a digest. So a verified login shows only the names of accounts.
    let has_verified = proven.iter().any(is_verified);
    let shown = proven.iter().filter(|identity| !has_verified || is_verified(identity));
    let mut names: Vec<&str> = shown.map(auth::shown_name).collect();
    names.sort_unstable();
    names.dedup();
    Ok(Login { user: names.join(", "), token: token.finish().to_vec(), is_verified: has_verified })
}

/// The identities of the caller, if the client port would serve a client that has them.
pub(super) fn identities(shared: &Shared, caller: &Caller) -> BrowseResult<Vec<Identity>> {
    if caller.sees_all {
        return Ok(vec![Identity::new(auth::SUPER, "")]);
    }
    caller.check_certificate(shared.options.listener.demands_certificates())?;
    let identities = all(shared, caller, &proven(caller));
    if !is_accepted(shared, caller, &identities) {
        let message = "authentication is required by zookeeper.required_schemes: log in to ZooKeeper";
        return Err(BrowseError::new(BrowseErrorKind::LoginNeeded, message));
    }
    Ok(identities)
}

/// The identities of the caller's earlier logins.
fn proven(caller: &Caller) -> Vec<Identity> {
    let read = |login: &Login| Reader::new(&login.token).vector(Identity::MIN_BYTES, Identity::read).ok();
    caller.login.as_ref().and_then(read).unwrap_or_default()
}

fn all(shared: &Shared, caller: &Caller, proven: &[Identity]) -> Vec<Identity> {
    let mut identities = shared.first_identities(caller.address.ip());
    identities.extend(proven.iter().flat_map(|identity| shared.identities_of(identity.clone())));
    identities
}

/// The role `operator` replaces a client certificate, but matches no ACL.
fn is_accepted(shared: &Shared, caller: &Caller, identities: &[Identity]) -> bool {
    shared.accepts(identities) || (caller.is_operator && shared.options.required_schemes.contains(X509))
}

/// Whether the configuration knows the password of an identity.
fn has_account(shared: &Shared, Identity { scheme, id }: &Identity) -> bool {
    let options = &shared.options;
    let is_listed = options.digest_users.as_ref().is_some_and(|users| users.get().contains(id));
    scheme == SASL || (scheme == DIGEST && (is_listed || options.super_digest.as_ref() == Some(id)))
}
