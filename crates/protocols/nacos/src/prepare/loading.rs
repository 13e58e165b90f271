//! Rules of `conclave snapshot load` for configurations, accounts and locks.

use std::ops::Bound;

use frontend::migration::live::load::LoadRules;
use frontend::view::browser::BrowseResult;
use frontend::view::browser::restore::{ItemFormat, SavedPage, SavedQuery};
use state::{LeaseId, State, TableId};

use crate::tables::accounts::{ACCOUNTS, ADMINISTRATOR, user_key};
use crate::tables::bridge::{BRIDGE, END};
use crate::tables::{COUNTERS, PROTOCOL};

/// The rules for Nacos. Fencing tokens need none: they are revisions, which a load only raises.
pub(crate) struct Loading;

impl LoadRules for Loading {
    /// Ends all locks. Their connections are gone, and newer holders have had greater fencing tokens. A bridge is not loaded.
    fn adapt(&self, backup: &mut State) {
        if backup.get(COUNTERS, BRIDGE).is_some() {
            let mut transaction = backup.begin(backup.time_milliseconds());
            transaction.delete_range(COUNTERS, Bound::Included(BRIDGE), Bound::Excluded(END));
            transaction.finish();
        }
        let leases = backup.leases().filter(|(_, lease)| lease.owner == PROTOCOL.0);
        for lease in leases.map(|(id, _)| id).collect::<Vec<LeaseId>>() {
            let mut transaction = backup.begin(backup.time_milliseconds());
            transaction.revoke(lease);
            transaction.finish();
        }
    }

    fn merges(&self, table: TableId, _: &[u8]) -> bool {
        matches!(table, COUNTERS | ACCOUNTS)
    }

    /// No ID is given twice, because scripts delete by IDs. The administrator stays if the backup has none: else any client
    /// could take its place.
    fn merge(&self, table: TableId, key: &[u8], present: &[u8], loaded: Option<&[u8]>) -> Option<Vec<u8>> {
        let stays = match table {
            // The bytes of a counter are big-endian, so they compare as its number does.
            COUNTERS => loaded.is_none_or(|loaded| loaded < present),
            ACCOUNTS => loaded.is_none() && key == user_key(ADMINISTRATOR),
            _ => false,
        };
        stays.then(|| present.to_vec())
    }

    fn item_format(&self) -> Option<&'static dyn ItemFormat> {
        Some(&crate::browser::file::ConfigFormat)
    }

    fn saved(&self, backup: &State, query: &SavedQuery) -> BrowseResult<SavedPage> {
        Ok(crate::browser::restore::from_backup(backup, query))
    }

    fn consequences(&self) -> &'static str {
        "Nacos clients are disconnected, and all locks end. Users are those of the backup; the administrator stays if it has none."
    }
}

#[cfg(test)]
mod tests {
    use node::{Context, NodeId};

    use super::*;
    use crate::prepare::locks::{self, LockCommand, Operation};
    use crate::tables::locks::LOCKS;
    use crate::tables::{CONFIGS, SPECS};

    #[test]
    fn a_load_lowers_no_id_and_leaves_no_cluster_without_its_administrator() {
        let low = 255_u64.to_be_bytes();
        let high = 256_u64.to_be_bytes();
        assert_eq!(Loading.merge(COUNTERS, b"id", &high, Some(&low)), Some(high.to_vec()));
        assert_eq!(Loading.merge(COUNTERS, b"id", &high, None), Some(high.to_vec()));
        assert_eq!(Loading.merge(COUNTERS, b"id", &low, Some(&high)), None);
        let administrator = user_key(ADMINISTRATOR);
        assert_eq!(Loading.merge(ACCOUNTS, &administrator, b"present", None), Some(b"present".to_vec()));
        assert_eq!(Loading.merge(ACCOUNTS, &administrator, b"present", Some(b"loaded")), None);
        assert_eq!(Loading.merge(ACCOUNTS, &user_key("app"), b"present", None), None);
        assert_eq!(Loading.merge(CONFIGS, &administrator, b"present", None), None);
    }

    #[test]
    fn the_locks_of_a_backup_are_not_loaded() {
        let mut backup = State::new(&SPECS);
        let mut transaction = backup.begin(0);
        let operation = Some(Operation::Acquire(1000));
        let command = LockCommand { key: "job".to_owned(), max_locks: 1, operation, ..LockCommand::default() };
        locks::prepare(&Context { random: 0, origin: NodeId(1), term: 1, expiry: None }, &mut transaction, command);
        transaction.finish();
        assert_eq!(backup.len(LOCKS), 1);
        Loading.adapt(&mut backup);
        assert_eq!((backup.len(LOCKS), backup.lease_count()), (0, 0));
    }
}
