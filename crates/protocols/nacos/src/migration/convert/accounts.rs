//! Conversion of users, roles and permissions.

use std::collections::{BTreeMap, BTreeSet};

use prost::Message as _;

use super::Findings;
use crate::auth::accounts::{check_name, check_permission, user_of_hash};
use crate::auth::{OTHER_ADMINISTRATOR, names_public};
use crate::error::Error;
use crate::migration::answers;
use crate::settings::Settings;
use crate::tables::accounts::{ADMINISTRATOR, ADMINISTRATOR_ROLE, Permission, Role, User, role_key, user_key};

/// The role of the old servers' further administrators. It may read and write all data.
const ALL_DATA_ROLE: &str = "ROLE_ALL_DATA";

const NO_ADMINISTRATOR: &str =
    "it is no administrator, and the members keep this name for theirs: give its applications another user";

/// The rows of users and roles, by their names. Each user has a new key for its tokens.
#[derive(Default)]
pub(crate) struct Accounts {
    pub(crate) users: BTreeMap<String, User>,
    pub(crate) roles: BTreeMap<String, Role>,
}

impl Accounts {
    /// The row of [`OTHER_ADMINISTRATOR`], if users are copied and `nacos` is not among them.
    fn other_administrator(&self) -> Option<(Vec<u8>, Vec<u8>)> {
        let is_other = !self.users.is_empty() && !self.users.contains_key(ADMINISTRATOR);
        is_other.then(|| (OTHER_ADMINISTRATOR.to_vec(), Vec::new()))
    }

    /// The keys and values of all rows.
    pub(crate) fn rows(&self) -> BTreeMap<Vec<u8>, Vec<u8>> {
        let roles = self.roles.iter().map(|(name, role)| (role_key(name), role.encode_to_vec()));
        let users = self.users.iter().map(|(name, user)| (user_key(name), user.encode_to_vec()));
        roles.chain(users).chain(self.other_administrator()).collect()
    }
}

/// No user gets a right that it lacked.
pub(crate) fn accounts(source: answers::Accounts, settings: &Settings, findings: &mut Findings) -> Accounts {
    let mut accounts = Accounts::default();
    let mut bound = roles_of_users(source.bindings, findings);
    let has_room = |count: usize, key: &str, limit: u64| match count as u64 {
        count if count > limit => Err(Error::OverLimit(format!("the limit is nacos.{key} = {limit}"))),
        _ => Ok(()),
    };
    let max_accounts = settings.auth.max_accounts;
    let max_grants = settings.auth.max_grants;

    for answers::Account { username, hash, .. } in source.users {
        let mut roles = bound.remove(&username).unwrap_or_default();
        let administrator = roles.iter_mut().find(|role| *role == ADMINISTRATOR_ROLE);
        if username == ADMINISTRATOR && administrator.is_none() {
            findings.refuse(format!("user/{username}"), NO_ADMINISTRATOR);
            continue;
        }
        // A member shows a mask.
        if hash.trim_matches('*').is_empty() {
            findings.notes.push(format!("user {username:?} is not copied: the server shows no password hash"));
            continue;
        }

        if let Some(role) = administrator
            && username != ADMINISTRATOR
        {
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
        if role == ADMINISTRATOR_ROLE {
            continue;
        }

        let subject = format!("permission/{role}/{resource}");
        let permission = Permission { resource, action };
        let granted = accounts.roles.get(&role).map_or(0, |role| role.permissions.len());
        let checked = check_name("role", &role)
            .and_then(|()| check_permission(&permission))
            .and_then(|()| check_pattern(&permission.resource))
            .and_then(|()| has_room(granted + 1, "max_grants", max_grants))
            .and_then(|()| narrow(&permission.resource, source.version));
        let Some(narrowed) = findings.take(&subject, checked) else { continue };

        let Some(resource) = narrowed else {
            findings
                .notes
                .push(format!("{subject:?} is not copied: it grants nothing in the server's public namespace"));
            continue;
        };
        if resource != permission.resource {
            findings.notes.push(format!("{subject:?} becomes {resource:?}: the server applies it only to services"));
        }
        if resource.contains(".*") {
            findings.notes.push(format!("{subject:?} may grant less: at the members, a dot matches only a dot"));
        }

        let permission = Permission { resource, action: permission.action };
        let permissions = &mut accounts.roles.entry(role).or_default().permissions;
        if !permissions.contains(&permission) {
            permissions.push(permission);
        }
    }

    accounts
}

/// The roles of each user.
fn roles_of_users(bindings: BTreeSet<answers::Account>, findings: &mut Findings) -> BTreeMap<String, Vec<String>> {
    let is_taken = bindings.iter().any(|one| one.role == ADMINISTRATOR_ROLE && one.username != ADMINISTRATOR);
    let mut bound = BTreeMap::<String, Vec<String>>::new();
    for answers::Account { username, role, .. } in bindings {
        let checked = if is_taken && role == ALL_DATA_ROLE {
            Err(Error::Invalid("the further administrators get a role of this name: use another name".to_owned()))
        } else {
            check_name("role", &role)
        };
        if findings.take(&format!("role/{role}"), checked).is_some() {
            bound.entry(username).or_default().push(role);
        }
    }
    bound
}

/// The resource that grants as much at the members as this one does at the server. `None` if it grants nothing.
///
/// Before version 3, Nacos compares permissions with an empty name for the public namespace. The name `public` counts only for
/// services: over HTTP up to 1.4.0, and over gRPC from 2.0 to 2.2.
fn narrow(resource: &str, version: Option<[u32; 3]>) -> Result<Option<String>, Error> {
    if !names_public(resource) || version.is_some_and(|[major, ..]| major >= 3) {
        return Ok(Some(resource.to_owned()));
    }
    let unclear = || {
        let advice = "name each namespace in full, and leave the name of the public one empty";
        Error::Invalid(format!("it could grant more in the public namespace of the members: {advice}"))
    };
    let rest = resource.strip_prefix("public:").ok_or_else(unclear)?;
    if !matches!(version.ok_or_else(unclear)?, [1, 0..=3, _] | [1, 4, 0] | [2, 0..=2, _]) {
        return Ok(None);
    }
    match rest.split_once(':').unwrap_or(("*", "*")) {
        (group, "*" | "*/*") => Ok(Some(format!("public:{group}:naming/*"))),
        (_, name) if name.contains(':') => Err(unclear()),
        (_, name) if name.starts_with("naming/") => Ok(Some(resource.to_owned())),
        (_, name) if name.starts_with("config/") => Ok(None),
        _ => Err(unclear()),
    }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_public_grants_only_as_much_as_in_the_version_of_the_server() {
        let services = Some("public:*:naming/*");
        for (version, expected) in [
            ([1, 4, 0], services),
            ([1, 4, 1], None),
            ([2, 2, 3], services),
            ([2, 3, 0], None),
            ([3, 0, 0], Some("public:*")),
        ] {
            assert_eq!(narrow("public:*", Some(version)).unwrap().as_deref(), expected, "{version:?}");
        }
        assert!(narrow("public:*:*", None).is_err());
        assert!(narrow("public:*:*orders", Some([2, 2, 3])).is_err());
    }

    #[test]
    fn no_name_of_a_role_or_a_user_gives_the_rights_of_an_administrator() {
        let rows = || {
            [("boss", ADMINISTRATOR_ROLE), ("app", ALL_DATA_ROLE), ("nacos", "team")].map(|(name, role)| {
                answers::Account {
                    username: name.to_owned(),
                    role: role.to_owned(),
                    hash: "$2a$04$abcdefghijklmnopqrstuu5s2v8.iXieOjg/.AySBTTZIIVFJeBui".to_owned(),
                    ..answers::Account::default()
                }
            })
        };
        let source = answers::Accounts {
            users: rows().into(),
            bindings: rows().into(),
            permissions: BTreeSet::new(),
            version: None,
        };
        let mut findings = Findings::default();
        let copied = accounts(source, &Settings::default(), &mut findings);
        assert!(copied.users["app"].roles.is_empty());
        assert_eq!(findings.refused.into_keys().collect::<Vec<_>>(), ["role/ROLE_ALL_DATA", "user/nacos"]);
    }
}
