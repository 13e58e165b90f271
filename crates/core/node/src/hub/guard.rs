//! Guards of changes: rows, such as access lists, that decide which clients may see a change.
//!
//! A *notice* is a change that is queued for watchers. It carries its guard as it was at that change, in the middle of
//! the transaction. So a watcher needs no history, however late it reads its mailbox.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use state::{Change, ChangeRef, Row, State, TableId};

use super::notice::Notice;

/// The description of where a protocol stores its guards.
#[derive(Clone, Copy)]
pub struct Guards {
    /// The table of the guards. It must have [`state::History::Kept`].
    pub table: TableId,
    /// The key of a change's guard, if it needs one. The hub's task calls it, so it must not panic.
    pub key_of: fn(&Change) -> Option<Vec<u8>>,
}

/// The notices of one revision that wait for their guards.
pub(super) struct Unguarded<'a> {
    guards: Option<Guards>,
    state: &'a State,
    notices: Vec<Weak<Notice>>,
    /// This revision's changes of guards, by key. Each has the number of earlier notices, and the guard's old row.
    replaced: BTreeMap<Vec<u8>, Vec<(usize, Option<Row>)>>,
}

impl<'a> Unguarded<'a> {
    pub(super) fn new(guards: Option<Guards>, state: &'a State) -> Unguarded<'a> {
        Unguarded { guards, state, notices: Vec::new(), replaced: BTreeMap::new() }
    }

    /// Takes the next change of the revision, with the notices that were made of it.
    pub(super) fn note(&mut self, change: &ChangeRef<'_>, notices: &[Option<Arc<Notice>>]) {
        let Some(guards) = self.guards else { return };
        if change.table == guards.table && !self.notices.is_empty() {
            self.replaced.entry(change.key.to_vec()).or_default().push((self.notices.len(), change.before.cloned()));
        }
        self.notices.extend(notices.iter().flatten().map(Arc::downgrade));
    }

    /// Ends the revision: each notice that a mailbox still wants gets its guard.
    pub(super) fn finish(&mut self) {
        let Some(Guards { table, key_of }) = self.guards else { return };
        for (place, notice) in self.notices.drain(..).enumerate() {
            let Some(notice) = notice.upgrade() else { continue };
            let Some(key) = key_of(&notice) else { continue };
            let changes = self.replaced.get(&key).map_or(&[][..], Vec::as_slice);
            if let Some((_, row)) = changes.get(changes.partition_point(|(before, _)| *before <= place)) {
                notice.set_guard(row.clone());
            } else if let Ok(row) = self.state.get_unreclaimed_at(table, &key, notice.revision) {
                notice.set_guard(row.cloned());
            }
        }
        self.replaced.clear();
    }
}
