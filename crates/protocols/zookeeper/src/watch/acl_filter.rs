//! ACL check for watch events: a client needs READ on the node. A recursive watch would otherwise reveal hidden nodes.

use std::collections::BTreeMap;

use state::{Change, HistoryError, Row, State, TableId};

use super::change::{NodeEvent, interpret};
use crate::auth;
use crate::tables::{ACCESS, AccessList, CHILDREN, NODES, path};
use crate::wire::{Event, EventKind, Identity, permission};

/// The access lists that count for the events of one revision: those that the nodes had when it happened, in the middle of
/// the transaction. So what came and went in one transaction, or changed its list there, is told to whom the real server
/// tells it.
pub(crate) struct AclFilter<'a> {
    state: &'a State,
    revision: u64,
    /// The revision's changes by table and key; empty if it changes no access list.
    changes: BTreeMap<TableId, BTreeMap<Vec<u8>, Vec<IndexedChange>>>,
}

/// A change, and its place among all of its revision.
type IndexedChange = (usize, Change);

impl<'a> AclFilter<'a> {
    /// What counts for the events of this revision.
    ///
    /// # Errors
    /// If the revision is forgotten already.
    pub(crate) fn new(state: &'a State, revision: u64) -> Result<AclFilter<'a>, HistoryError> {
        let of_revision = || Ok(state.changes_of(NODES, revision)?.take_while(|change| change.revision == revision));
        let mut changes = BTreeMap::<_, BTreeMap<Vec<u8>, Vec<_>>>::new();
        if of_revision()?.any(|change| change.table == ACCESS) {
            for (index, change) in of_revision()?.enumerate() {
                let of_table = changes.entry(change.table).or_default();
                of_table.entry(change.key.to_vec()).or_default().push((index, change));
            }
        }
        Ok(AclFilter { state, revision, changes })
    }

    /// Whether somebody may hear of an event of the revision.
    ///
    /// # Errors
    /// If the access lists of that time are forgotten already.
    pub(crate) fn is_readable(&self, event: &Event, identities: &[Identity]) -> Result<bool, HistoryError> {
        let list = self.list(event)?.map(|row| AccessList::parse(row.value()).list);
        Ok(list.is_none_or(|list| auth::is_granted(&list, permission::READ, identities)))
    }

    fn list(&self, event: &Event) -> Result<Option<&Row>, HistoryError> {
        let key = path::canonical(&event.path).as_bytes();
        let of_list = self.of(ACCESS, key);
        let happened = self.index(event);
        let before = |index: usize| happened.is_some_and(|happened| index < happened);
        match (of_list.iter().rfind(|(index, _)| before(*index)), of_list.first()) {
            (Some((_, change)), _) => Ok(change.after.as_ref()),
            (None, Some((_, change))) => Ok(change.before.as_ref()),
            (None, None) => self.state.get_at(ACCESS, key, self.revision),
        }
    }

    /// Where among the revision's changes the event happened.
    fn index(&self, event: &Event) -> Option<usize> {
        let happened = |change: &Change| interpret(change).is_some_and(|NodeEvent { kind, .. }| kind == event.kind);
        let candidates = match event.kind {
            EventKind::ChildrenChanged => self.of(CHILDREN, path::canonical(&event.path).as_bytes()),
            _ => self.of(NODES, &path::node_key(&event.path)?),
        };
        candidates.iter().find(|(_, change)| happened(change)).map(|(index, _)| *index)
    }

    fn of(&self, table: TableId, key: &[u8]) -> &[IndexedChange] {
        self.changes.get(&table).and_then(|of_table| of_table.get(key)).map_or(&[], Vec::as_slice)
    }
}
