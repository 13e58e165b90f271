//! The prepared rights of the users that have sent a request, within a limit of memory.

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError, RwLock};

/// Beyond this memory all rights are dropped, and each user's next request prepares them again.
const BYTES_MAX: usize = 8 << 20;

/// The memory of a user beside the name and the rights.
const USER_BYTES: usize = 192;

/// Rights by the name of their user.
///
/// A protocol makes this the [derived value](state::State::derived) of its table of accounts. So each state answers with the rights of
/// its own rows, and a withdrawn right is gone from the first state that lacks it.
pub struct PreparedRights<R>(RwLock<Users<R>>);

struct Users<R> {
    by_name: BTreeMap<String, Arc<R>>,
    bytes: usize,
}

impl<R> Default for PreparedRights<R> {
    fn default() -> Self {
        PreparedRights(RwLock::new(Users { by_name: BTreeMap::new(), bytes: 0 }))
    }
}

impl<R> PreparedRights<R> {
    /// The rights of a user. If they are missing, `prepare` gives them with about their bytes, or `None` for an unknown user.
    pub fn get(&self, name: &str, prepare: impl FnOnce() -> Option<(R, usize)>) -> Option<Arc<R>> {
        if let Some(rights) = self.0.read().unwrap_or_else(PoisonError::into_inner).by_name.get(name) {
            return Some(Arc::clone(rights));
        }

        // No lock is held meanwhile, so a user with large roles delays no other.
        let (rights, bytes) = prepare()?;
        let rights = Arc::new(rights);
        let bytes = USER_BYTES + name.len() + bytes;

        let mut users = self.0.write().unwrap_or_else(PoisonError::into_inner);
        if users.bytes + bytes > BYTES_MAX {
            users.by_name.clear();
            users.bytes = 0;
        }
        if users.by_name.insert(name.to_owned(), Arc::clone(&rights)).is_none() {
            users.bytes += bytes;
        }
        Some(rights)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rights_are_prepared_once_until_their_memory_is_full() {
        let prepared = PreparedRights::default();
        let get = |name, rights| *prepared.get(name, || Some((rights, BYTES_MAX * 2 / 5))).unwrap();
        assert_eq!([get("alice", 1), get("bob", 2), get("alice", 3)], [1, 2, 1]);
        assert_eq!([get("carol", 4), get("alice", 5), get("carol", 6)], [4, 5, 4]);
        assert!(prepared.get("unknown", || None).is_none());
    }
}
