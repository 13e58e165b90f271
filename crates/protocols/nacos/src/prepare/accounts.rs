//! Decisions on users, roles and permissions. The asking member has checked names and rights, and has made the secrets.

use bytes::Bytes;
use prost::{Message, Oneof};
use state::{LeaseId, Transaction};

use crate::error::Cause;
use crate::tables::accounts::{
    self, ACCOUNTS, ADMINISTRATOR, ADMINISTRATOR_ROLE, Permission, Secrets, User, role_key, user_key,
};

/// A change of one user or role.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct AccountCommand {
    /// The user, or the role for changes of roles and permissions.
    #[prost(string, tag = "1")]
    pub(crate) name: String,
    #[prost(uint64, tag = "2")]
    pub(crate) max_accounts: u64,
    #[prost(uint64, tag = "3")]
    pub(crate) max_grants: u64,
    /// `None` for a change that only a newer version knows.
    #[prost(oneof = "Change", tags = "4, 5, 6, 7, 8, 9, 10, 11")]
    pub(crate) change: Option<Change>,
}

#[derive(Clone, PartialEq, Oneof)]
pub(crate) enum Change {
    #[prost(message, tag = "4")]
    CreateAdministrator(Secrets),
    #[prost(message, tag = "5")]
    CreateUser(Secrets),
    #[prost(message, tag = "6")]
    SetPassword(Secrets),
    #[prost(message, tag = "7")]
    DeleteUser(()),
    /// Gives the role to this user.
    #[prost(string, tag = "8")]
    Bind(String),
    /// Takes the role from this user. An empty name deletes the role with its permissions.
    #[prost(string, tag = "9")]
    Unbind(String),
    #[prost(message, tag = "10")]
    Grant(Permission),
    #[prost(message, tag = "11")]
    Revoke(Permission),
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct AccountReply {
    #[prost(bool, tag = "1")]
    pub(crate) is_done: bool,
    /// The reason, if nothing was changed. Empty for a change that the leader does not know.
    #[prost(string, tag = "2")]
    pub(crate) refusal: String,
    /// The configuration key, if a limit is the reason.
    #[prost(string, optional, tag = "3")]
    pub(crate) limit: Option<String>,
}

/// The reply is an [`AccountReply`].
pub(crate) fn prepare(transaction: &mut Transaction<'_>, command: AccountCommand) -> Bytes {
    let decided = decide(transaction, command);
    let is_done = decided.is_ok();
    let Cause { text, limit } = decided.err().unwrap_or_default();
    AccountReply { is_done, refusal: text, limit: limit.map(str::to_owned) }.encode_to_vec().into()
}

fn decide(transaction: &mut Transaction<'_>, mut command: AccountCommand) -> Result<(), Cause> {
    let change = command.change.take().ok_or_else(String::new)?;
    let name = command.name.as_str();
    match change {
        Change::CreateAdministrator(_) if accounts::has_administrator(transaction.state()) => {
            return Err("the administrator exists already".to_owned().into());
        }
        Change::CreateAdministrator(secrets) => {
            put(transaction, &user_key(ADMINISTRATOR), &User { secrets, roles: vec![ADMINISTRATOR_ROLE.to_owned()] });
        }
        Change::CreateUser(_) if name == ADMINISTRATOR => {
            return Err(
                format!("user '{name}' is the administrator: create it with POST /nacos/v3/auth/user/admin").into()
            );
        }
        Change::CreateUser(_) if accounts::user(transaction.state(), name).is_some() => {
            return Err(format!("user '{name}' already exist!").into());
        }
        Change::CreateUser(secrets) => {
            check_room(transaction, &command)?;
            put(transaction, &user_key(name), &User { secrets, roles: Vec::new() });
        }
        Change::SetPassword(secrets) => {
            let user = accounts::user(transaction.state(), name).ok_or_else(|| format!("user {name} not exist!"))?;
            put(transaction, &user_key(name), &User { secrets, ..user });
        }
        Change::DeleteUser(()) if name == ADMINISTRATOR => return Err(format!("cannot delete admin: {name}").into()),
        Change::DeleteUser(()) => {
            transaction.delete(ACCOUNTS, &user_key(name));
        }
        Change::Bind(_) | Change::Unbind(_) if name == ADMINISTRATOR_ROLE => {
            return Err(format!("role '{name}' belongs to the user {ADMINISTRATOR} alone: use another role").into());
        }
        Change::Bind(user) => bind(transaction, &command, &user)?,
        Change::Unbind(user) => unbind(transaction, name, &user),
        Change::Grant(permission) => grant(transaction, &command, permission)?,
        Change::Revoke(permission) => revoke(transaction, name, &permission),
    }
    Ok(())
}

fn bind(transaction: &mut Transaction<'_>, command: &AccountCommand, name: &str) -> Result<(), Cause> {
    let mut user = accounts::user(transaction.state(), name).ok_or_else(|| format!("user '{name}' not found!"))?;
    if user.roles.contains(&command.name) {
        return Err(format!("user '{name}' already bound to the role '{}'!", command.name).into());
    }
    check_grants(user.roles.len(), command)?;
    user.roles.push(command.name.clone());
    put(transaction, &user_key(name), &user);
    Ok(())
}

fn unbind(transaction: &mut Transaction<'_>, role: &str, name: &str) {
    let state = transaction.state();
    let is_bound = |(_, user): &(String, User)| user.roles.iter().any(|bound| bound == role);
    let users: Vec<_> = if name.is_empty() {
        accounts::users(state).filter(is_bound).collect()
    } else {
        accounts::user(state, name).map(|user| (name.to_owned(), user)).filter(is_bound).into_iter().collect()
    };
    for (name, mut user) in users {
        user.roles.retain(|bound| bound != role);
        put(transaction, &user_key(&name), &user);
    }
    if name.is_empty() {
        transaction.delete(ACCOUNTS, &role_key(role));
    }
}

fn grant(transaction: &mut Transaction<'_>, command: &AccountCommand, permission: Permission) -> Result<(), Cause> {
    let name = &command.name;
    let mut role = accounts::role(transaction.state(), name);
    if role.permissions.contains(&permission) {
        return Ok(());
    }
    if role.permissions.is_empty() {
        if !accounts::users(transaction.state()).any(|(_, user)| user.roles.contains(name)) {
            return Err(format!("role {name} not found!").into());
        }
        check_room(transaction, command)?;
    }
    check_grants(role.permissions.len(), command)?;
    role.permissions.push(permission);
    put(transaction, &role_key(name), &role);
    Ok(())
}

fn revoke(transaction: &mut Transaction<'_>, name: &str, permission: &Permission) {
    let mut role = accounts::role(transaction.state(), name);
    let before = role.permissions.len();
    role.permissions.retain(|granted| granted != permission);
    if role.permissions.is_empty() {
        transaction.delete(ACCOUNTS, &role_key(name));
    } else if role.permissions.len() < before {
        put(transaction, &role_key(name), &role);
    }
}

fn check_room(transaction: &Transaction<'_>, command: &AccountCommand) -> Result<(), Cause> {
    let limit = command.max_accounts;
    if transaction.state().len(ACCOUNTS) as u64 >= limit {
        return Err(Cause::limit(
            "nacos.max_accounts",
            format!("too many users and roles: the limit is nacos.max_accounts = {limit}"),
        ));
    }
    Ok(())
}

fn check_grants(count: usize, command: &AccountCommand) -> Result<(), Cause> {
    let limit = command.max_grants;
    if count as u64 >= limit {
        return Err(Cause::limit(
            "nacos.max_grants",
            format!("too many roles or permissions of one account: the limit is nacos.max_grants = {limit}"),
        ));
    }
    Ok(())
}

fn put(transaction: &mut Transaction<'_>, key: &[u8], row: &impl Message) {
    transaction.put(ACCOUNTS, key, &row.encode_to_vec(), LeaseId::NONE);
}

#[cfg(test)]
pub(crate) mod tests {
    use state::State;

    use super::*;

    /// Makes a change, with room for four accounts and two grants.
    pub(crate) fn change(state: &mut State, name: &str, change: Change) -> Result<(), String> {
        let command = AccountCommand { name: name.to_owned(), max_accounts: 4, max_grants: 2, change: Some(change) };
        let mut transaction = state.begin(0);
        let decided = decide(&mut transaction, AccountCommand::decode(&*command.encode_to_vec()).unwrap());
        transaction.finish();
        decided.map_err(|cause| cause.text)
    }

    pub(crate) fn permission(resource: &str, action: &str) -> Permission {
        Permission { resource: resource.to_owned(), action: action.to_owned() }
    }

    /// A state with the administrator, and the user `app` in the role `team`.
    pub(crate) fn with_team() -> State {
        let mut state = State::new(&crate::tables::SPECS);
        change(&mut state, "", Change::CreateAdministrator(Secrets::default())).unwrap();
        change(&mut state, "app", Change::CreateUser(Secrets::default())).unwrap();
        change(&mut state, "team", Change::Bind("app".to_owned())).unwrap();
        state
    }

    #[test]
    fn the_administrator_is_created_once_and_cannot_be_replaced() {
        let mut state = with_team();
        let before = state.hash();
        for (name, refused) in [
            ("", Change::CreateAdministrator(Secrets::default())),
            (ADMINISTRATOR, Change::CreateUser(Secrets::default())),
            (ADMINISTRATOR, Change::DeleteUser(())),
            (ADMINISTRATOR_ROLE, Change::Bind("app".to_owned())),
            (ADMINISTRATOR_ROLE, Change::Unbind(String::new())),
        ] {
            assert!(change(&mut state, name, refused).is_err());
        }
        assert_eq!(state.hash(), before);
    }

    #[test]
    fn a_new_user_or_role_inherits_nothing_from_a_deleted_one() {
        let mut state = with_team();
        change(&mut state, "team", Change::Grant(permission(":*:*", "r"))).unwrap();
        change(&mut state, "app", Change::DeleteUser(())).unwrap();
        change(&mut state, "app", Change::CreateUser(Secrets::default())).unwrap();
        assert!(accounts::user(&state, "app").unwrap().roles.is_empty());
        change(&mut state, "team", Change::Bind("app".to_owned())).unwrap();
        change(&mut state, "team", Change::Unbind(String::new())).unwrap();
        assert!(accounts::user(&state, "app").unwrap().roles.is_empty());
        assert_eq!(accounts::roles(&state).count(), 0);
    }

    #[test]
    fn limits_of_accounts_and_grants_name_their_keys() {
        let mut state = with_team();
        change(&mut state, "team", Change::Grant(permission("a:*:*", "r"))).unwrap();
        change(&mut state, "team", Change::Grant(permission("b:*:*", "r"))).unwrap();
        let refusal = change(&mut state, "team", Change::Grant(permission("c:*:*", "r"))).unwrap_err();
        assert!(refusal.ends_with("nacos.max_grants = 2"), "{refusal}");
        change(&mut state, "fourth", Change::CreateUser(Secrets::default())).unwrap();
        let refusal = change(&mut state, "fifth", Change::CreateUser(Secrets::default())).unwrap_err();
        assert!(refusal.ends_with("nacos.max_accounts = 4"), "{refusal}");
    }
}
