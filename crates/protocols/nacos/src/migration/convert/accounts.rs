//! Conversion of users, roles and permissions.

use std::collections::BTreeMap;

use super::Findings;
use crate::auth::accounts::{check_name, check_permission, user_of_hash};
use crate::error::Error;
use crate::migration::answers;
use crate::settings::Settings;
use crate::tables::accounts::{ADMINISTRATOR, ADMINISTRATOR_ROLE, Permission, Role, User};

/// The role of the old servers' further administrators. It may read and write all data.
const ALL_DATA_ROLE: &str = "ROLE_ALL_DATA";

/// The rows of users and roles, by their names. Each user has a new key for its tokens.
#[derive(Default)]
pub(crate) struct Accounts {
    pub(crate) users: BTreeMap<String, User>,
    pub(crate) roles: BTreeMap<String, Role>,
}

/// No user gets a right that it lacked.
pub(crate) fn accounts(source: answers::Accounts, settings: &Settings, findings: &mut Findings) -> Accounts {
    let (mut accounts, mut bound) = (Accounts::default(), BTreeMap::<String, Vec<String>>::new());
    for answers::Account { username, role, .. } in source.bindings {
        if findings.take(&format!("role/{role}"), check_name("role", &role)).is_some() {
            bound.entry(username).or_default().push(role);
        }
    }
    let has_room = |count: usize, key: &str, limit: u64| match count as u64 {
        count if count > limit => Err(Error::OverLimit(format!("the limit is nacos.{key} = {limit}"))),
        _ => Ok(()),
    };
    let (max_accounts, max_grants) = (settings.auth.max_accounts, settings.auth.max_grants);
    for answers::Account { username, hash, .. } in source.users {
        let mut roles = bound.remove(&username).unwrap_or_default();
        let administrator = roles.iter_mut().find(|role| *role == ADMINISTRATOR_ROLE);
        // A member shows a mask.
        let is_hidden = hash.trim_matches('*').is_empty();
        if is_hidden || (username == ADMINISTRATOR && administrator.is_none()) {
            let cause = if is_hidden { "the server shows no password hash" } else { "it is no administrator" };
            findings.notes.push(format!("user {username:?} is not copied: {cause}"));
            continue;
        }
        if let Some(role) = administrator.filter(|_| username != ADMINISTRATOR) {
            ALL_DATA_ROLE.clone_into(role);
            let all = Permission { resource: "*".to_owned(), action: "rw".to_owned() };
            accounts.roles.insert(ALL_DATA_ROLE.to_owned(), Role { permissions: vec![all] });
            findings.notes.push(format!("user {username:?} may change all data, but no user and no namespace"));
        }
        let checked = check_name("username", &username)
            .and_then(|()| has_room(accounts.users.len() + 1, "max_accounts", max_accounts))
            .and_then(|()| has_room(roles.len(), "max_grants", max_grants))
            .and_then(|()| user_of_hash(&hash, roles));
        if let Some(user) = findings.take(&format!("user/{username}"), checked) {
            accounts.users.insert(username, user);
        }
    }
    for answers::Account { role, resource, action, .. } in source.permissions {
        let (subject, permission) = (format!("permission/{role}/{resource}"), Permission { resource, action });
        let granted = accounts.roles.get(&role).map_or(0, |role| role.permissions.len());
        let checked = check_name("role", &role)
            .and_then(|()| check_permission(&permission))
            .and_then(|()| check_pattern(&permission.resource))
            .and_then(|()| has_room(granted + 1, "max_grants", max_grants));
        if role != ADMINISTRATOR_ROLE && findings.take(&subject, checked).is_some() {
            accounts.roles.entry(role).or_default().permissions.push(permission);
        }
    }
    accounts
}

/// Nacos reads a resource as a regular expression. Members know only `*`.
fn check_pattern(resource: &str) -> Result<(), Error> {
    let has_signs = resource.contains(['[', '(', '{', '|', '+', '?', '^', '$', '\\']);
    if has_signs || resource.split([':', '/']).any(|part| part.starts_with(".*")) {
        return Err(Error::Invalid(
            "it is a regular expression: use only *, and one permission for each choice".to_owned(),
        ));
    }
    Ok(())
}
