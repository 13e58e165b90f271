//! Authentication and authorization: the user of a request, and its rights.
//!
//! Both read the member's own state, so they work without a quorum. No header, address or built-in key replaces a login.

pub(crate) mod accounts;
mod passwords;
mod patterns;
mod permissions;
mod previous_key;
mod settings;
mod tokens;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use frontend::FrontEndError;
use frontend::security::audit::{self, Outcome};
use frontend::security::credentials::{self, is_equal};
use node::{Handle, View};

use self::passwords::{PASSWORD_BYTES_MAX, Passwords};
pub(crate) use self::patterns::names_public;
use self::permissions::Rights;
pub(crate) use self::permissions::{Action, ReadRights, Resource};
use self::previous_key::PreviousKey;
pub(crate) use self::previous_key::is_published;
pub(crate) use self::settings::{AuthSettings, KEYS};
use self::tokens::{Claims, Token};
use crate::error::Error;
use crate::serve::config::newest_view;
use crate::serve::{Caller, Refusals, Shared, now_milliseconds};
use crate::tables::accounts::{self as rows, ACCOUNTS, ADMINISTRATOR, User};

/// The answer to an unknown user while authentication is off. It is short-lived, so that clients have real tokens soon after their
/// users are created.
const TOKEN_WITHOUT_RIGHTS: &str = "authentication-is-off";
const TOKEN_WITHOUT_RIGHTS_SECONDS: u64 = 60;

/// Clients compare these texts.
const INVALID: &str = "token invalid!";
const EXPIRED: &str = "token expired!";

/// The time after which a watch that has lost its right is checked again.
pub(crate) const RECHECK: Duration = Duration::from_secs(2);

/// The key of an empty row among the accounts. It says that `nacos` is no administrator of the old servers, so their tokens for it are refused.
pub(crate) const OTHER_ADMINISTRATOR: &[u8] = b"anacos";

/// A member's state for logins.
pub(crate) struct Auth {
    passwords: Passwords,
    /// The content of `nacos.admin_password_file`.
    first_password: Option<String>,
    /// The content of `nacos.previous_token_key_file`, and its end in seconds since 1970.
    previous_key: Option<(PreviousKey, u64)>,
    /// Refused tokens of Nacos's servers. Their clients stay locked out.
    pub(crate) foreign_tokens: Refusals,
    other_tokens: Refusals,
}

impl Auth {
    /// Reads the files, which are relative to `base`.
    pub(crate) fn open(settings: &AuthSettings, base: &Path) -> Result<Auth, FrontEndError> {
        let first_password = settings.admin_password_file.as_ref().map(|file| {
            let file = base.join(file);
            read_password(&file).map_err(|cause| format!("nacos.admin_password_file = {}: {cause}", file.display()))
        });
        let passwords = Passwords::new(settings.password_cost, settings.logins_waiting);
        // After its end, the file may be gone.
        let end = settings.previous_key_end().filter(|end| now_milliseconds() / 1000 < *end);
        let previous_key = settings.previous_token_key_file.as_ref().zip(end).map(|(file, end)| {
            let file = base.join(file);
            let key = ::settings::text::read(&file).and_then(|text| PreviousKey::new(&text));
            key.map(|key| (key, end))
                .map_err(|cause| format!("nacos.previous_token_key_file = {}: {cause}", file.display()))
        });
        Ok(Auth {
            passwords,
            first_password: first_password.transpose()?,
            previous_key: previous_key.transpose()?,
            foreign_tokens: Refusals::default(),
            other_tokens: Refusals::default(),
        })
    }

    fn previous_key(&self, now_milliseconds: u64) -> Option<&PreviousKey> {
        self.previous_key.as_ref().filter(|(_, end)| now_milliseconds / 1000 < *end).map(|(key, _)| key)
    }
}

/// The password in a file of one line, without outer blanks.
pub(crate) fn read_password(file: &Path) -> Result<String, String> {
    let text = ::settings::text::read(file)?;
    let password = text.trim();
    if password.is_empty() || password.len() > PASSWORD_BYTES_MAX || password.contains(['\n', '\r']) {
        return Err(format!("the file must have one line with a password of 1 to {PASSWORD_BYTES_MAX} bytes"));
    }
    Ok(password.to_owned())
}

/// The credentials of one request. A token wins over a password.
#[derive(Clone, Copy, Default)]
pub(crate) struct Credentials<'a> {
    /// With or without `Bearer `.
    pub(crate) token: Option<&'a str>,
    pub(crate) username: Option<&'a str>,
    pub(crate) password: Option<&'a str>,
}

/// The result of a login.
pub(crate) struct Login {
    pub(crate) token: String,
    pub(crate) ttl_seconds: u64,
    pub(crate) is_administrator: bool,
}

/// Whether clients must log in.
pub(crate) fn is_enabled(shared: &Shared) -> bool {
    let by_default = || shared.auth.first_password.is_some() || has_administrator(shared);
    shared.settings.auth.authentication.unwrap_or_else(by_default)
}

/// Whether this member and Nacos's servers accept each other's tokens.
pub(crate) fn has_previous_key(shared: &Shared) -> bool {
    shared.auth.previous_key(now_milliseconds()).is_some()
}

/// Whether the members have a key for the tokens of Nacos servers, and it has not signed this one.
pub(crate) fn has_wrong_previous_key(shared: &Shared, token: &str) -> bool {
    let key = shared.auth.previous_key(now_milliseconds());
    key.zip(Token::read(token)).is_some_and(|(key, token)| !key.has_signed(&token))
}

pub(crate) fn has_administrator(shared: &Shared) -> bool {
    rows::has_administrator(&shared.member.view())
}

/// The user of a request. `None` without credentials, or while authentication is off.
pub(crate) async fn authenticate(
    shared: &Shared,
    caller: &Caller,
    credentials: Credentials<'_>,
) -> Result<Option<String>, Error> {
    let token = credentials.token.map(|token| token.strip_prefix("Bearer ").unwrap_or(token).trim());
    match (token.filter(|token| !token.is_empty()), credentials.username.zip(credentials.password)) {
        (None, None) => Ok(None),
        _ if !is_enabled(shared) => Ok(None),
        (Some(token), _) => user_of_token(shared, caller, token).await.map(Some).inspect_err(|_| {
            crate::audit::of(caller, audit::Kind::Refusal).operation("token").end(Outcome::Denied);
        }),
        (None, Some((name, password))) => {
            let view = with_administrator(shared, caller, shared.member.view(), name, password).await?;
            check_password(shared, caller, view, name, password).await.map(|_| Some(name.to_owned()))
        }
    }
}

/// Refuses a caller without the right to this action, unless authentication is off.
pub(crate) fn authorize(shared: &Shared, caller: &Caller, action: Action, resource: Resource<'_>) -> Result<(), Error> {
    if !is_enabled(shared) {
        return Ok(());
    }
    check_rights(shared, caller, action, resource).inspect_err(|_| {
        let subjects = resource.parts().map(|parts| parts.join(":"));
        let audit = crate::audit::of(caller, audit::Kind::Refusal).subjects(subjects);
        audit.operation(if matches!(action, Action::Read) { "read" } else { "write" }).end(Outcome::Denied);
    })
}

fn check_rights(shared: &Shared, caller: &Caller, action: Action, resource: Resource<'_>) -> Result<(), Error> {
    let Some(user) = caller.user.as_deref() else {
        return Err(denied("user not found! Log in with a user name and a password"));
    };

    let view = shared.member.view();
    if permissions::allows(&view, user, action, resource) {
        let Some(other) = permissions::forbidden_spelling(&view, user, action, resource) else { return Ok(()) };
        return Err(Error::Denied(format!(
            "authorization failed! The user {user} lacks the permission w on the service {other}, whose name differs only in case"
        )));
    }

    let needed = match (resource.parts(), action) {
        (Some(parts), Action::Read) => format!("the permission r on {}", parts.join(":")),
        (Some(parts), Action::Write) => format!("the permission w on {}", parts.join(":")),
        (None, _) => format!("the role {}", rows::ADMINISTRATOR_ROLE),
    };
    Err(Error::Denied(format!("authorization failed! The user {user} lacks {needed}")))
}

/// Whether the user of a watch still has its right. A watch without a user began while authentication was off, and goes on.
pub(crate) fn may_still_read(view: &View, user: Option<&str>, resource: Resource<'_>) -> bool {
    user.is_none_or(|user| permissions::allows(view, user, Action::Read, resource))
}

/// Waits for a view in which [`may_still_read`] holds. The watch must not end, because its client would never start it again.
pub(crate) async fn until_readable(member: &Handle, user: Option<&str>, resource: Resource<'_>) -> Arc<View> {
    loop {
        let view = member.view();
        if may_still_read(&view, user, resource) {
            return view;
        }
        drop(view);
        tokio::time::sleep(RECHECK).await;
    }
}

/// Checks a password and issues a token.
pub(crate) async fn log_in(shared: &Shared, caller: &Caller, name: &str, password: &str) -> Result<Login, Error> {
    let view = with_administrator(shared, caller, newest_view(shared).await, name, password).await?;
    if !is_enabled(shared) && rows::user(&view, name).is_none() {
        // Applications have a user in their files although authentication is off, and some fail without a token.
        return Ok(Login {
            token: TOKEN_WITHOUT_RIGHTS.to_owned(),
            ttl_seconds: TOKEN_WITHOUT_RIGHTS_SECONDS,
            is_administrator: false,
        });
    }
    let revision = view.revision();
    let user = check_password(shared, caller, view, name, password).await?;
    let ttl_seconds = shared.settings.auth.token_ttl.as_secs();
    let expiry_seconds = now_milliseconds().div_ceil(1000) + ttl_seconds;
    let claims = Claims { user: name.to_owned(), expiry_seconds, revision: Some(revision) };
    let token = tokens::issue(
        &claims,
        &user.secrets.token_key,
        shared.auth.previous_key(now_milliseconds()).map(PreviousKey::bytes),
    );
    Ok(Login { token, ttl_seconds, is_administrator: name == ADMINISTRATOR })
}

/// Creates the administrator at the first use of the file's password. Node's client never logs in: each request has the password.
async fn with_administrator(
    shared: &Shared,
    caller: &Caller,
    view: Arc<View>,
    name: &str,
    password: &str,
) -> Result<Arc<View>, Error> {
    let is_first = |first: &String| is_equal(first.as_bytes(), password.as_bytes());
    if name == ADMINISTRATOR
        && !rows::has_administrator(&view)
        && shared.auth.first_password.as_ref().is_some_and(is_first)
    {
        // Boxed, so that the future of each request stays small.
        Box::pin(accounts::create_administrator(shared, caller, password)).await?;
        return Ok(newest_view(shared).await);
    }
    Ok(view)
}

async fn check_password(
    shared: &Shared,
    caller: &Caller,
    view: Arc<View>,
    name: &str,
    password: &str,
) -> Result<User, Error> {
    let user = rows::user(&view, name);
    // A login that waits must not keep an old state.
    drop(view);

    let login = credentials::Login::begin(
        caller.member.meter().map(Arc::as_ref),
        caller.forwarded(),
        Some((name.as_bytes(), password.as_bytes())),
    )
    .await;
    let hash = user.as_ref().map(|user| user.secrets.password_hash.as_str());
    let is_correct = shared.auth.passwords.matches(password, hash).await?;

    match user {
        Some(user) if is_correct => {
            login.succeed(name);
            Ok(user)
        }
        known => {
            login.fail(known.map(|_| name)).await;
            // Clients compare this text. It is the same for an unknown user and a wrong password.
            Err(denied("user not found!"))
        }
    }
}

async fn user_of_token(shared: &Shared, caller: &Caller, text: &str) -> Result<String, Error> {
    let note = |refusals: &Refusals, user: &str, cause: &str| {
        if refusals.note(now_milliseconds(), || caller.address.to_string()) {
            tracing::warn!(client = %caller.address, ?user, "token refused: {cause}. The client may stay locked out until it restarts");
        }
    };

    let Some(token) = Token::read(text) else {
        note(&shared.auth.other_tokens, "", "it is no token of a member or of Nacos");
        return Err(denied(INVALID));
    };

    // The old servers accept each token with their signature, whatever has issued it. So do the members.
    let is_shared = shared.auth.previous_key(now_milliseconds()).is_some_and(|key| key.has_signed(&token))
        && !is_namesake(shared, &token);
    let (refusals, cause) = match token.claims.revision {
        Some(revision) if !is_shared => (&shared.auth.other_tokens, own_flaw(shared, &token, revision).await),
        // Boxed, so that the future of each request stays small.
        _ => (&shared.auth.foreign_tokens, Box::pin(foreign_flaw(shared, caller, &token)).await?),
    };

    let user = token.claims.user.clone();
    if let Some(cause) = cause {
        note(refusals, &user, cause);
        return Err(denied(INVALID));
    }
    user_unless_expired(token).inspect_err(|_| note(&shared.auth.other_tokens, &user, "it has expired"))
}

/// Whether the token names the members' administrator, while that name is another user at the old servers.
fn is_namesake(shared: &Shared, token: &Token<'_>) -> bool {
    token.claims.user == ADMINISTRATOR && shared.member.view().get(ACCOUNTS, OTHER_ADMINISTRATOR).is_some()
}

/// The cause for which a token of a member is invalid.
async fn own_flaw(shared: &Shared, token: &Token<'_>, revision: u64) -> Option<&'static str> {
    let view = shared.member.view();
    // Changes of accounts take no revision, so a member at the token's own revision may be behind, too.
    let is_valid =
        is_signed(&view, token) || (view.revision() <= revision && is_signed(&*newest_view(shared).await, token));
    (!is_valid).then_some("its user has a new password or is deleted, or another cluster has issued it")
}

/// The cause for which a token of a Nacos server is invalid.
async fn foreign_flaw(shared: &Shared, caller: &Caller, token: &Token<'_>) -> Result<Option<&'static str>, Error> {
    let Some(key) = shared.auth.previous_key(now_milliseconds()) else {
        return Ok(Some(match shared.settings.auth.previous_token_key_file {
            Some(_) => "a Nacos server has issued it, and nacos.previous_token_key_until is over",
            None => "a Nacos server has issued it, and nacos.previous_token_key_file is not set",
        }));
    };
    if !key.has_signed(token) {
        return Ok(Some("a Nacos server has signed it with another key than that in nacos.previous_token_key_file"));
    }
    if is_namesake(shared, token) {
        return Ok(Some("a Nacos server has issued it to the user nacos, which is no administrator there"));
    }
    let name = token.claims.user.as_str();
    if rows::user(&shared.member.view(), name).is_some() {
        return Ok(None);
    }
    // Clients with such a token do not log in, so the first of them creates the administrator.
    let password = shared.auth.first_password.as_deref().unwrap_or_default();
    let view = with_administrator(shared, caller, newest_view(shared).await, name, password).await?;
    Ok(rows::user(&view, name)
        .is_none()
        .then_some("a Nacos server has issued it to a user that the members do not have"))
}

/// The user of a token that this member has issued. Its state has the user's key, so it asks no leader.
pub(crate) fn user_of_own_token(shared: &Shared, text: &str) -> Result<String, Error> {
    let token = Token::read(text).filter(|token| is_signed(&shared.member.view(), token));
    user_unless_expired(token.ok_or_else(|| denied(INVALID))?)
}

fn is_signed(view: &View, token: &Token<'_>) -> bool {
    Rights::of(view, &token.claims.user).is_some_and(|rights| token.is_issued_with(&rights.token_key))
}

fn user_unless_expired(token: Token<'_>) -> Result<String, Error> {
    if token.claims.expiry_seconds <= now_milliseconds() / 1000 {
        return Err(denied(EXPIRED));
    }
    Ok(token.claims.user)
}

fn denied(message: &str) -> Error {
    Error::Denied(message.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_previous_key_needs_an_end_and_ends_while_the_member_runs() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("key"), "0123".repeat(12)).unwrap();
        let mut settings = AuthSettings { previous_token_key_file: Some("key".to_owned()), ..AuthSettings::default() };
        assert!(settings.check().unwrap().contains("nacos.previous_token_key_until"));
        settings.previous_token_key_until = Some("9000-01-01".to_owned());
        let auth = Auth::open(&settings, folder.path()).unwrap();
        let end = settings.previous_key_end().unwrap() * 1000;
        assert!(settings.check().is_none() && auth.previous_key(end - 1).is_some() && auth.previous_key(end).is_none());
    }
}
