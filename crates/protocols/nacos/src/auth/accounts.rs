//! Operations on users, roles and permissions, with the checks of names and rights.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use frontend::security::credentials::{Login, is_equal};
use plumbing::pattern::matches;
use prost::Message as _;

use super::passwords::{PASSWORD_BYTES_MAX, check_hash, secret};
use super::{Action, Resource, authorize, has_administrator, newest_view};
use crate::command::Kind;
use crate::error::Error;
use crate::prepare::accounts::{AccountCommand, AccountReply, Change};
use crate::serve::{Caller, Shared};
use crate::tables::accounts::{self as rows, ADMINISTRATOR, Permission, Secrets, User};

/// The widths of the columns in Nacos's database, in characters.
const NAME_MAX: usize = 50;
const RESOURCE_MAX: usize = 255;

/// A choice of names for a list. An empty text chooses all.
#[derive(Clone, Copy)]
pub(crate) struct Filter<'a> {
    pub(crate) text: &'a str,
    /// Whether `*` stands for any text, and a part of a name is enough.
    pub(crate) is_blurred: bool,
}

impl Filter<'_> {
    fn admits(self, name: &str) -> bool {
        let is_part = || self.text.len() <= 4 * NAME_MAX && matches(&format!("*{}*", self.text), name);
        self.text.is_empty() || self.text == name || (self.is_blurred && is_part())
    }
}

/// Creates the administrator, and returns its password: a random one if `password` is empty. `None` if it exists already.
pub(crate) async fn create_administrator(
    shared: &Shared,
    caller: &Caller,
    password: &str,
) -> Result<Option<String>, Error> {
    if has_administrator(shared) {
        return Ok(None);
    }
    // The administrator would turn authentication on, so any client could lock all others out.
    if shared.auth.first_password.is_none() && shared.settings.auth.authentication.is_none() {
        return Err(Error::Denied(
            "cannot create the administrator: authentication is off. Set nacos.admin_password_file on the members"
                .to_owned(),
        ));
    }

    let login = Login::begin(caller.member.meter().map(AsRef::as_ref), caller.forwarded(), None).await;
    if shared.auth.first_password.as_ref().is_some_and(|first| !is_equal(first.as_bytes(), password.as_bytes())) {
        login.fail(Some(ADMINISTRATOR)).await;
        return Err(Error::Denied("wrong password: use the one in nacos.admin_password_file".to_owned()));
    }

    let password =
        if password.trim().is_empty() { URL_SAFE_NO_PAD.encode(&secret()?[..18]) } else { password.to_owned() };
    let secrets = secrets(shared, &password).await?;
    match submit(shared, caller, ADMINISTRATOR, Change::CreateAdministrator(secrets)).await {
        Ok(()) => Ok(Some(password)),
        Err(Error::Invalid(_)) => Ok(None),
        Err(error) => Err(error),
    }
}

pub(crate) async fn create_user(shared: &Shared, caller: &Caller, name: &str, password: &str) -> Result<(), Error> {
    check_change(shared, caller, "username", name)?;
    let secrets = secrets(shared, password).await?;
    submit(shared, caller, name, Change::CreateUser(secrets)).await
}

/// A user may change its own password. All tokens of the user end, unless the password is the same: scripts set it at each run,
/// and most clients log in again only shortly before their token expires. With `keeps_tokens` they stay, as in Nacos.
pub(crate) async fn set_password(
    shared: &Shared,
    caller: &Caller,
    name: &str,
    password: &str,
    keeps_tokens: bool,
) -> Result<(), Error> {
    if caller.user.as_deref() != Some(name) {
        check_change(shared, caller, "username", name)?;
    }
    let present = rows::user(&*newest_view(shared).await, name).map(|user| user.secrets);
    let secrets = match present {
        Some(present) if shared.auth.passwords.matches(password, Some(&present.password_hash)).await? => present,
        Some(Secrets { token_key, .. }) if keeps_tokens => Secrets { token_key, ..secrets(shared, password).await? },
        _ => secrets(shared, password).await?,
    };
    submit(shared, caller, name, Change::SetPassword(secrets)).await
}

pub(crate) async fn delete_user(shared: &Shared, caller: &Caller, name: &str) -> Result<(), Error> {
    check_change(shared, caller, "username", name)?;
    submit(shared, caller, name, Change::DeleteUser(())).await
}

pub(crate) async fn bind(shared: &Shared, caller: &Caller, role: &str, user: &str) -> Result<(), Error> {
    check_change(shared, caller, "role", role)?;
    check_text("username", user, NAME_MAX)?;
    submit(shared, caller, role, Change::Bind(user.to_owned())).await
}

/// Without a user, the role is deleted with its permissions.
pub(crate) async fn unbind(shared: &Shared, caller: &Caller, role: &str, user: Option<&str>) -> Result<(), Error> {
    check_change(shared, caller, "role", role)?;
    if let Some(user) = user {
        check_text("username", user, NAME_MAX)?;
    }
    submit(shared, caller, role, Change::Unbind(user.unwrap_or_default().to_owned())).await
}

pub(crate) async fn grant(shared: &Shared, caller: &Caller, role: &str, permission: Permission) -> Result<(), Error> {
    check_change(shared, caller, "role", role)?;
    check_permission(&permission)?;
    submit(shared, caller, role, Change::Grant(permission)).await
}

pub(crate) async fn revoke(shared: &Shared, caller: &Caller, role: &str, permission: Permission) -> Result<(), Error> {
    check_change(shared, caller, "role", role)?;
    check_permission(&permission)?;
    submit(shared, caller, role, Change::Revoke(permission)).await
}

/// The names of users.
pub(crate) async fn users(shared: &Shared, caller: &Caller, user: Filter<'_>) -> Result<Vec<String>, Error> {
    authorize(shared, caller, Action::Read, Resource::Admin)?;
    let view = newest_view(shared).await;
    Ok(rows::users(&view).map(|(name, _)| name).filter(|name| user.admits(name)).collect())
}

/// Pairs of a role and a user.
pub(crate) async fn bindings(
    shared: &Shared,
    caller: &Caller,
    role: Filter<'_>,
    user: Filter<'_>,
) -> Result<Vec<(String, String)>, Error> {
    authorize(shared, caller, Action::Read, Resource::Admin)?;
    let view = newest_view(shared).await;
    let users = rows::users(&view).filter(|(name, _)| user.admits(name));
    let pairs = users.flat_map(|(name, row)| row.roles.into_iter().map(move |bound| (bound, name.clone())));
    Ok(pairs.filter(|(bound, _)| role.admits(bound)).collect())
}

/// Pairs of a role and a permission.
pub(crate) async fn permissions(
    shared: &Shared,
    caller: &Caller,
    role: Filter<'_>,
) -> Result<Vec<(String, Permission)>, Error> {
    authorize(shared, caller, Action::Read, Resource::Admin)?;
    let view = newest_view(shared).await;
    let roles = rows::roles(&view).filter(|(name, _)| role.admits(name));
    Ok(roles.flat_map(|(name, row)| row.permissions.into_iter().map(move |granted| (name.clone(), granted))).collect())
}

fn check_change(shared: &Shared, caller: &Caller, parameter: &str, name: &str) -> Result<(), Error> {
    authorize(shared, caller, Action::Write, Resource::Admin)?;
    check_name(parameter, name)
}

/// Checks the name of a user or a role.
pub(crate) fn check_name(parameter: &str, name: &str) -> Result<(), Error> {
    check_text(parameter, name, NAME_MAX)
}

/// The row of a user whose password has this hash of bcrypt, as Nacos stores it. Its key for tokens is new.
pub(crate) fn user_of_hash(hash: &str, roles: Vec<String>) -> Result<User, Error> {
    check_hash(hash)?;
    roles.iter().try_for_each(|role| check_name("role", role))?;
    Ok(User { secrets: Secrets { password_hash: hash.to_owned(), token_key: secret()?.to_vec() }, roles })
}

fn check_text(parameter: &str, text: &str, most: usize) -> Result<(), Error> {
    if text.trim().is_empty() || text.chars().count() > most || text.contains(char::is_control) {
        return Err(Error::Invalid(format!("invalid {parameter}: use 1 to {most} printable characters")));
    }
    Ok(())
}

pub(crate) fn check_permission(Permission { resource, action }: &Permission) -> Result<(), Error> {
    check_text("resource", resource, RESOURCE_MAX)?;
    if resource != "*" && !resource.ends_with(":*") && resource.matches(':').count() < 2 {
        return Err(Error::Invalid("invalid resource: use NAMESPACE:GROUP:KIND/NAME, such as dev:*:*".to_owned()));
    }
    if !["r", "w", "rw"].contains(&action.as_str()) {
        return Err(Error::Invalid("invalid action: use r, w or rw".to_owned()));
    }
    Ok(())
}

async fn secrets(shared: &Shared, password: &str) -> Result<Secrets, Error> {
    if password.trim().is_empty() || password.len() > PASSWORD_BYTES_MAX {
        return Err(Error::Invalid(format!("invalid password: use 1 to {PASSWORD_BYTES_MAX} bytes")));
    }
    Ok(Secrets { password_hash: shared.auth.passwords.hash(password).await?, token_key: secret()?.to_vec() })
}

/// A refusal of the leader is [`Error::Invalid`].
async fn submit(shared: &Shared, caller: &Caller, name: &str, change: Change) -> Result<(), Error> {
    let max_accounts = shared.settings.auth.max_accounts;
    let max_grants = shared.settings.auth.max_grants;
    let command = AccountCommand { name: name.to_owned(), max_accounts, max_grants, change: Some(change) };
    let reply = caller.submit(Kind::Account(command)).await?;
    match AccountReply::decode(reply.bytes)? {
        AccountReply { is_done: true, .. } => Ok(()),
        AccountReply { refusal, .. } if refusal.is_empty() => {
            Err(Error::Unavailable("the leader does not know this request: it runs another version".to_owned()))
        }
        AccountReply { refusal, limit, .. } => {
            if let Some(key) = limit {
                caller.member.note_limit(&key);
            }
            Err(Error::Invalid(refusal))
        }
    }
}
