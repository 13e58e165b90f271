//! Rows of users and roles. A key is one byte for the kind, and the name. Decides nothing.

use prost::Message;
use state::{History, State, TableId, TableSpec};

pub(crate) const ACCOUNTS: TableId = TableId(0xc8);
pub(crate) const SPEC: TableSpec = TableSpec { id: ACCOUNTS, name: "nacos_accounts", history: History::Unversioned };

/// The name of the administrator. No other user has [`ADMINISTRATOR_ROLE`], and this one never loses it.
pub(crate) const ADMINISTRATOR: &str = "nacos";
pub(crate) const ADMINISTRATOR_ROLE: &str = "ROLE_ADMIN";

const USER: u8 = b'u';
const ROLE: u8 = b'r';

/// A user's secrets. Both change together, so a new password ends all tokens of the user.
#[derive(Clone, PartialEq, Message)]
#[prost(skip_debug)]
pub(crate) struct Secrets {
    /// In bcrypt's text form.
    #[prost(string, tag = "1")]
    pub(crate) password_hash: String,
    /// Signs the tokens of this user.
    #[prost(bytes = "vec", tag = "2")]
    pub(crate) token_key: Vec<u8>,
}

impl std::fmt::Debug for Secrets {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("Secrets")
    }
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct User {
    #[prost(message, required, tag = "1")]
    pub(crate) secrets: Secrets,
    #[prost(string, repeated, tag = "2")]
    pub(crate) roles: Vec<String>,
}

/// A role has a row only while it has permissions.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Role {
    #[prost(message, repeated, tag = "1")]
    pub(crate) permissions: Vec<Permission>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Permission {
    /// `NAMESPACE:GROUP:KIND/NAME`, where `*` stands for any text.
    #[prost(string, tag = "1")]
    pub(crate) resource: String,
    /// `r`, `w` or `rw`.
    #[prost(string, tag = "2")]
    pub(crate) action: String,
}

pub(crate) fn user_key(name: &str) -> Vec<u8> {
    [&[USER], name.as_bytes()].concat()
}

pub(crate) fn role_key(name: &str) -> Vec<u8> {
    [&[ROLE], name.as_bytes()].concat()
}

pub(crate) fn has_administrator(state: &State) -> bool {
    !state.is_empty(ACCOUNTS) && state.get(ACCOUNTS, &user_key(ADMINISTRATOR)).is_some()
}

pub(crate) fn user(state: &State, name: &str) -> Option<User> {
    state.get(ACCOUNTS, &user_key(name)).map(|row| decode(row.value()))
}

/// An unknown role has no permissions.
pub(crate) fn role(state: &State, name: &str) -> Role {
    state.get(ACCOUNTS, &role_key(name)).map(|row| decode(row.value())).unwrap_or_default()
}

/// All users, in the order of their names.
pub(crate) fn users(state: &State) -> impl Iterator<Item = (String, User)> {
    all(state, &[USER])
}

/// All roles with permissions, in the order of their names.
pub(crate) fn roles(state: &State) -> impl Iterator<Item = (String, Role)> {
    all(state, &[ROLE])
}

fn all<T: Message + Default>(state: &State, kind: &'static [u8]) -> impl Iterator<Item = (String, T)> {
    let mut rows = state.prefix(ACCOUNTS, kind);
    std::iter::from_fn(move || {
        let (key, row) = rows.next()?;
        Some((String::from_utf8_lossy(&key[1..]).into_owned(), decode(row.value())))
    })
}

fn decode<T: Message + Default>(value: &[u8]) -> T {
    T::decode(value).expect("only this protocol writes the rows of accounts")
}
