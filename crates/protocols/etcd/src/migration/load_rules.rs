//! Rules of `conclave snapshot load` for etcd's rows.

use std::ops::Bound;

use frontend::migration::live::load::LoadRules;
use frontend::view::browser::BrowseResult;
use frontend::view::browser::restore::{ItemFormat, SavedPage, SavedQuery};
use prost::Message as _;
use state::{State, TableId, TableSpec};

use crate::auth::accounts::{SETTINGS, Settings};
use crate::tables::{ALARMS, AUTH, KEYS};

/// The rules for etcd.
pub(crate) struct EtcdLoadRules;

impl LoadRules for EtcdLoadRules {
    /// Keys, users or roles.
    fn holds_data(&self, state: &State, _: &[TableSpec]) -> bool {
        !state.is_empty(KEYS) || state.len(AUTH) > usize::from(state.get(AUTH, SETTINGS).is_some())
    }

    /// Alarms are about the members that the backup comes from.
    fn adapt(&self, backup: &mut State) {
        let mut transaction = backup.begin(0);
        transaction.delete_range(ALARMS, Bound::Unbounded, Bound::Unbounded);
        transaction.finish();
    }

    fn merges(&self, table: TableId, key: &[u8]) -> bool {
        table == AUTH && key == SETTINGS
    }

    /// The revision of authentication rises, so that no signed token of the old users is valid for the new ones.
    fn merge(&self, table: TableId, key: &[u8], present: &[u8], loaded: Option<&[u8]>) -> Option<Vec<u8>> {
        if table != AUTH || key != SETTINGS {
            return None;
        }
        let present = Settings::decode(present).ok()?;
        let loaded = Settings::decode(loaded.unwrap_or_default()).ok()?;
        let revision = present.revision.max(loaded.revision).saturating_add(1);
        Some(Settings { revision, ..loaded }.encode_to_vec())
    }

    fn item_format(&self) -> Option<&'static dyn ItemFormat> {
        Some(&crate::browser::restore::KeyFormat)
    }

    fn saved(&self, backup: &State, query: &SavedQuery) -> BrowseResult<SavedPage> {
        Ok(crate::browser::restore::from_backup(backup, query))
    }

    fn consequences(&self) -> &'static str {
        "etcd clients are disconnected, and their watches end as compacted. A backup without authentication turns it off."
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_revision_of_authentication_rises_and_the_rest_is_that_of_the_backup() {
        let present = Settings { enabled: true, revision: 9, secret: b"present".to_vec() }.encode_to_vec();
        let loaded = Settings { enabled: true, revision: 4, secret: b"loaded".to_vec() };
        let merged =
            |loaded| Settings::decode(&EtcdLoadRules.merge(AUTH, SETTINGS, &present, loaded).unwrap()[..]).unwrap();
        let encoded = loaded.encode_to_vec();
        assert!(merged(Some(&encoded)) == Settings { revision: 10, ..loaded });
        assert!(merged(None) == Settings { revision: 10, ..Settings::default() });
        assert_eq!(EtcdLoadRules.merge(KEYS, SETTINGS, &present, None), None);
    }
}
