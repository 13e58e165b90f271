//! Login in the console with a user of SASL, and the principal of a caller.
//!
//! The token of a user of the cluster is the stored key of its SCRAM credential. So a new password or a deletion ends the login.
//! The token of a user in `kafka.sasl_users` is its password, which the file must still have.

use frontend::view::browser::{BrowseError, BrowseErrorKind, BrowseResult, Caller, Login, readable_state};

use crate::auth::sasl::{Hash, MECHANISMS, Mechanism};
use crate::prepare::Rights;
use crate::records::UserScramCredentialRecord;
use crate::serve::Shared;
use crate::tables::{SCRAM, Tables, read_row, scram_key};

/// Checks a password. It takes milliseconds. As on the port, a user of the file hides a user of the cluster.
pub(super) fn log_in(shared: &Shared, user: String, password: &str) -> BrowseResult<Login> {
    let users = shared.auth.users.as_ref().ok_or_else(|| BrowseError::unsupported("login"))?;
    let token = match users.get().verify(&user, password) {
        Some(is_right) => is_right.then(|| password.into()),
        None => {
            let view = readable_state(&shared.member)?;
            let known = credentials(shared, Tables(&view), &user);
            let found = known.into_iter().find(|(hash, credential)| hash.verify(credential, password));
            found.map(|(_, credential)| credential.stored_key)
        }
    };
    let token = token.ok_or_else(|| login_needed("authentication failed: wrong user or password"))?;
    Ok(Login { user, token, is_verified: true })
}

/// The rights of the caller, if the port would serve it.
pub(super) fn rights<'s>(shared: &'s Shared, tables: Tables<'s>, caller: &Caller) -> BrowseResult<Rights<'s>> {
    if caller.sees_all {
        return Ok(Rights::unlimited());
    }

    let settings = &shared.settings;
    let user = if settings.has_sasl() {
        let is_valid = |login: &&Login| {
            let known = || credentials(shared, tables, &login.user);
            let in_file = shared
                .auth
                .users
                .as_ref()
                .and_then(|users| users.get().verify(&login.user, &String::from_utf8_lossy(&login.token)));
            in_file.unwrap_or_else(|| known().iter().any(|(_, credential)| credential.stored_key == login.token))
        };
        let login = caller.login.as_ref().filter(is_valid);
        login.ok_or_else(|| login_needed("the port requires SASL: log in as a user of Kafka"))?.user.as_str()
    } else if caller.is_operator && settings.listener.tls.client_authorities.is_some() {
        // Principals come from certificates, and the role replaces the certificate.
        return Ok(Rights::unlimited());
    } else {
        caller.check_certificate(settings.listener.demands_certificates())?;
        "ANONYMOUS"
    };

    Ok(Rights::of(tables, &settings.rules, format!("User:{user}"), caller.address.ip().to_string()))
}

/// The credentials of a user of the cluster, for the mechanisms that the port takes.
fn credentials(shared: &Shared, tables: Tables<'_>, user: &str) -> Vec<(Hash, UserScramCredentialRecord)> {
    let enabled = MECHANISMS.into_iter().filter(|(name, _)| shared.settings.has_mechanism(name));
    let found = enabled.filter_map(|(_, mechanism)| {
        let Mechanism::Scram(hash) = mechanism else { return None };
        tables.0.get(SCRAM, &scram_key(user, hash as i8)).map(|row| (hash, read_row(row.value())))
    });
    found.collect()
}

fn login_needed(message: &str) -> BrowseError {
    BrowseError::new(BrowseErrorKind::LoginNeeded, message)
}
