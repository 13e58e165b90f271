//! Users and roles of a running etcd. Its API tells everything but the hashes of passwords, so they are read from a snapshot.

use std::path::Path;

use anyhow::Context as _;
use etcd_bolt::Order;
use prost::Message as _;

use crate::auth::accounts::{self, Settings, StoredUser};
use crate::auth::passwords;
use crate::migration::schema::{AUTH, AUTH_ENABLED, AUTH_REVISION, AUTH_ROLES, AUTH_USERS};
use crate::migration::source::{self, Source};
use crate::wire::authpb::{Role, User};

/// The rows of the users, roles and settings in a snapshot, by their keys.
pub(super) fn rows(snapshot: &Path) -> anyhow::Result<Vec<(Vec<u8>, Vec<u8>)>> {
    let Source { file, .. } = source::open(snapshot, None)?;
    let enabled = source::value(&file, AUTH, AUTH_ENABLED)?.is_some_and(|enabled| enabled == [1]);
    let revision = source::value(&file, AUTH, AUTH_REVISION)?;
    let revision = revision.and_then(|revision| revision.first_chunk().copied()).map_or(1, u64::from_be_bytes).max(1);

    let mut rows = Vec::new();
    let mut records = file.records(AUTH_USERS.as_bytes(), Order::Ascending)?;
    while let Some((name, value)) = records.next()? {
        let name = str::from_utf8(name).context("the name of a user is not UTF-8")?;
        let user = User::decode(value).with_context(|| format!("invalid record of user {name}"))?;
        let password_hash = String::from_utf8(user.password.into());
        let password_hash = password_hash.with_context(|| format!("invalid password hash of user {name}"))?;
        let mut roles = user.roles;
        roles.sort();
        let no_password = user.options.is_some_and(|options| options.no_password);
        let user = StoredUser { password_hash, roles, no_password, generation: revision };
        rows.push((accounts::user_key(name), user.encode_to_vec()));
    }
    let mut records = file.records(AUTH_ROLES.as_bytes(), Order::Ascending)?;
    while let Some((name, value)) = records.next()? {
        let name = str::from_utf8(name).context("the name of a role is not UTF-8")?;
        let mut role = Role::decode(value).with_context(|| format!("invalid record of role {name}"))?;
        role.key_permission.sort_by(|one, other| one.key.cmp(&other.key));
        rows.push((accounts::role_key(name), role.encode_to_vec()));
    }
    // Clients log in again, because the secret of their tokens is a new one.
    let secret = if enabled { passwords::secret()?.to_vec() } else { Vec::new() };
    rows.push((accounts::SETTINGS.to_vec(), Settings { enabled, revision, secret }.encode_to_vec()));
    Ok(rows)
}
