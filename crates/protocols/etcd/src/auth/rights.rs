//! The rights of each user, prepared once for each change of the accounts.

use std::sync::Arc;

use frontend::security::credentials::PreparedRights;
use state::{State, Work};

use super::accounts::{self, Settings, StoredUser};
use super::key_set::KeySet;
use super::permit::{Access, allows};
use crate::range::key_range::KeyRange;
use crate::tables::AUTH;
use crate::wire::authpb::Permission;

/// The accounts of one state.
pub(super) struct Accounts {
    pub(super) settings: Settings,
    prepared: PreparedRights<Rights>,
}

/// All that a permission check needs of one user.
pub(super) struct Rights {
    /// See [`StoredUser::generation`].
    pub(super) generation: u64,
    pub(super) is_root: bool,
    readable: KeySet,
    writable: KeySet,
}

impl Accounts {
    pub(super) fn of(state: &State) -> &Accounts {
        state.derived(AUTH, || Accounts {
            settings: accounts::stored_settings(state),
            prepared: PreparedRights::default(),
        })
    }
}

impl Rights {
    /// `None` if no user has this name.
    pub(super) fn of(state: &State, name: &str) -> Option<Arc<Rights>> {
        Accounts::of(state).prepared.get(name, || Some(Rights::prepare(state, &accounts::user(state, name)?)))
    }

    /// Also returns about their bytes.
    fn prepare(state: &State, user: &StoredUser) -> (Rights, usize) {
        let roles = user.roles.iter().filter_map(|name| accounts::role(state, name));
        let permissions: Vec<Permission> = roles.flat_map(|role| role.key_permission).collect();
        Work::add(permissions.len() as u64);

        let [readable, writable] = [Access::Read, Access::Write].map(|access| {
            let granted = permissions.iter().filter(|permission| allows(permission, access));
            KeySet::of(granted.map(|permission| KeyRange::new(permission.key.clone(), permission.range_end.clone())))
        });

        // Most permissions allow both, and the two sets then share their memory.
        let (writable, own_bytes) = match writable.bytes() {
            _ if writable == readable => (readable.clone(), 0),
            bytes => (writable, bytes),
        };
        let bytes = readable.bytes() + own_bytes;
        (Rights { generation: user.generation, is_root: user.is_root(), readable, writable }, bytes)
    }

    /// The keys that the user's permissions name. Root may touch all others too.
    pub(super) fn keys(&self, access: Access) -> &KeySet {
        match access {
            Access::Read => &self.readable,
            Access::Write => &self.writable,
        }
    }
}
