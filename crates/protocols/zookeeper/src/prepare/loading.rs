//! Rules of `conclave snapshot load` for ZooKeeper's rows.

use frontend::migration::live::load::LoadRules;
use frontend::view::browser::BrowseResult;
use frontend::view::browser::restore::{ItemFormat, SavedPage, SavedQuery};
use state::{LeaseId, State, TableSpec};

use super::{PROTOCOL, session};
use crate::tables::{ACCESS, NODES, Tree, path};

/// The rules for ZooKeeper.
pub(crate) struct Loading;

impl LoadRules for Loading {
    /// The first session brings the built-in nodes, and the access list of one of them.
    fn holds_data(&self, state: &State, _: &[TableSpec]) -> bool {
        let has_data = |path: &&str| Tree(state).node(path).is_some_and(|node| node.version() != 0);
        state.len(NODES) > path::BUILT_IN.len()
            || state.len(ACCESS) > 1
            || path::BUILT_IN.iter().filter(|path| **path != path::CONFIG).any(has_data)
    }

    /// Ends all sessions. A client would otherwise resume its session in another history, and rely on locks that are gone.
    fn adapt(&self, backup: &mut State) {
        let sessions = backup.leases().filter(|(_, lease)| lease.owner == PROTOCOL.0);
        for id in sessions.map(|(id, _)| id).collect::<Vec<LeaseId>>() {
            while backup.lease(id).is_some() {
                let mut transaction = backup.begin(backup.time_milliseconds());
                session::close(&mut transaction, id);
                transaction.finish();
            }
        }
    }

    fn item_format(&self) -> Option<&'static dyn ItemFormat> {
        Some(&crate::browser::file::NodeFormat)
    }

    fn saved(&self, backup: &State, query: &SavedQuery) -> BrowseResult<SavedPage> {
        crate::browser::saved::from_backup(backup, query)
    }

    fn consequences(&self) -> &'static str {
        "All ZooKeeper sessions end, and ephemeral nodes are not loaded."
    }
}
