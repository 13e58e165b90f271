//! Deleted nodes of a subtree, from the change feed. Changes nothing.
//!
//! A node's deletion is a run of changes in one revision: its own row, its counter, its ACL, and its parent's new counter.

use std::ops::ControlFlow;

use frontend::view::browser::deleted::{DeletedScan, Part, Position};
use frontend::view::browser::restore::SavedQuery;
use frontend::view::browser::{BrowseError, BrowseErrorKind, BrowseResult};
use state::{ChangeRef, LeaseId, Row};

use super::rights::Rights;
use super::saved::{Subtree, parent_of, saved};
use crate::tables::{ACCESS, CHILDREN, Children, Kind, NODES, NodeValue, path};

/// The rows of one deleted node.
struct Deletion {
    position: Position,
    path: String,
    /// Missing if the node was deleted before peer protocol 13.
    row: Option<Row>,
    access: Option<Row>,
    creations: Option<u32>,
    parent_creations: u32,
}

pub(super) fn offer_all(rights: &Rights<'_>, query: &SavedQuery, scan: &mut DeletedScan) -> BrowseResult<()> {
    let subtree = Subtree::of(query)?;
    let mut open: Option<Deletion> = None;
    scan.walk_feed(rights.state, NODES, &query.start, |scan, position, change| {
        let has_ended = |open: &mut Deletion| change.table == NODES || position.revision != open.position.revision;
        if let Some(ended) = open.take_if(has_ended)
            && ended.offer(rights, &subtree, scan)?.is_break()
        {
            return Ok(ControlFlow::Break(()));
        }

        if let Some(open) = &mut open {
            open.add(change);
        } else if change.table == NODES && change.after.is_none() && subtree.has(change.key) {
            let path = path::from_node_key(change.key);
            let row = change.before.cloned();
            open = Some(Deletion { position, path, row, access: None, creations: None, parent_creations: 0 });
        }
        Ok(ControlFlow::Continue(()))
    })?;
    open.map_or(Ok(()), |last| last.offer(rights, &subtree, scan).map(drop))
}

impl Deletion {
    fn add(&mut self, change: &ChangeRef<'_>) {
        let creations = |row: &Row| Children::parse(row.value()).creations;
        match (change.table, change.after) {
            (ACCESS, None) if change.key == self.path.as_bytes() => self.access = change.before.cloned(),
            (CHILDREN, None) if change.key == self.path.as_bytes() => self.creations = change.before.map(creations),
            (CHILDREN, Some(row)) if change.key == parent_of(&self.path).as_bytes() => {
                self.parent_creations = creations(row);
            }
            _ => {}
        }
    }

    /// Whether the leader would have deleted it by itself.
    fn has_expired(&self, row: &Row) -> bool {
        let NodeValue { kind, modified_time, .. } = NodeValue::parse(row.value());
        match kind {
            Kind::Plain => false,
            Kind::Container => self.creations.is_some(),
            Kind::Ttl(milliseconds) => self.position.unix_milliseconds >= modified_time + milliseconds,
        }
    }

    /// `None` if no undo has a use for it.
    fn part(&self, rights: &Rights<'_>, subtree: &Subtree<'_>) -> Option<Part> {
        let row = self.row.as_ref();
        if !subtree.selects(&self.path) || row.is_some_and(|row| self.has_expired(row)) {
            self.creations.map(|_| Part::Parent)
        } else if row.is_some_and(|row| row.lease() != LeaseId::NONE) {
            Some(Part::Leased)
        } else if rights.tree().node(&self.path).is_some() {
            Some(Part::Present)
        } else {
            Some(Part::Missing)
        }
    }

    fn offer(
        &self,
        rights: &Rights<'_>,
        subtree: &Subtree<'_>,
        scan: &mut DeletedScan,
    ) -> BrowseResult<ControlFlow<()>> {
        let Some(part) = self.part(rights, subtree).filter(|part| scan.wants(self.position, *part)) else {
            return Ok(ControlFlow::Continue(()));
        };
        match subtree.check_rights(rights, &self.path, self.access.as_ref(), self.position.revision) {
            Ok(()) => {}
            // The caller need not be allowed to read the parents of its nodes, or the nodes that stay out.
            Err(_) if matches!(part, Part::Parent | Part::Leased) => return Ok(ControlFlow::Continue(())),
            Err(error) => return Err(error),
        }

        scan.offer(self.position, self.path.as_bytes(), part, || {
            let row = self.row.as_ref().ok_or_else(|| {
                let message = format!(
                    "the history does not have the data of {}, because it was deleted before the upgrade was finished. Try \
                     `conclave data restore --at` with a moment before the deletion",
                    self.path
                );
                BrowseError::new(BrowseErrorKind::Compacted, message)
            })?;
            Ok(saved(&self.path, row, self.access.as_ref(), self.creations.unwrap_or(0), self.parent_creations))
        })
    }
}
