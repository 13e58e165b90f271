//! The index of one table's old versions. [The folder's head](super) says which versions it holds.
//!
//! A version is stored under its key and the revision that wrote it. A deletion is stored at once, as a
//! tombstone (`None`). Live rows stay in the table.
//!
//! Stored keys sort by (key, revision). They consist of the key with each `00` written as `00 ff`, then `00 00`, then
//! the revision in eight big-endian bytes. This preserves common prefixes, which the tree stores once.
//!
//! After a compaction, the compacted changes in the change feed identify the versions to remove.

use std::ops::Bound;

use super::Version;
use crate::row::Row;
use crate::tree::{Range, Tree};

/// The indexed versions of one table's rows. Clone is a pointer.
#[derive(Clone, Default)]
pub(crate) struct OldVersions {
    stored: Tree<Option<Row>>,
    /// The newest revision at which a key was deleted.
    last_deletion: u64,
    /// Compacted versions from before an import. Reads ignore them, and they wait to be reclaimed.
    hidden: Tree<Option<Row>>,
    /// The revision up to which versions were hidden.
    hidden_until: u64,
    /// The compaction point at which rows were last imported, or removed without an entry here. The table's content at
    /// that revision and before is unknown.
    pub(crate) replaced_at: u64,
}

impl OldVersions {
    /// Stores the row that a put at `revision` replaced. A row of the same revision is skipped, since no read can see
    /// it.
    pub(crate) fn superseded_by_put(&mut self, key: &[u8], before: Option<&Row>, revision: u64) {
        match before {
            Some(before) if before.modified() < revision => {
                self.store(key, before.modified(), Some(before.clone()));
            }
            Some(_) => {}
            // If this revision deleted the key earlier, the put cancels that tombstone.
            None if self.last_deletion == revision => {
                self.stored.remove(&version_key(key, revision));
            }
            None => {}
        }
    }

    /// Stores the row that was deleted at `revision`, and a tombstone.
    pub(crate) fn superseded_by_delete(&mut self, key: &[u8], before: &Row, revision: u64) {
        let mut stored = version_key(key, before.modified());
        if before.modified() < revision {
            self.stored.insert(&stored, Some(before.clone()));
        }
        let at = stored.len() - REVISION_BYTES;
        stored[at..].copy_from_slice(&revision.to_be_bytes());
        self.stored.insert(&stored, None);
        self.last_deletion = revision;
    }

    fn store(&mut self, key: &[u8], revision: u64, version: Option<Row>) {
        self.stored.insert(&version_key(key, revision), version);
    }

    /// Hides all versions, which must be compacted up to `revision`. Imported rows have revisions of another history,
    /// so a read would mistake these versions for older versions of the imported rows.
    pub(crate) fn hide_all(&mut self, revision: u64) {
        self.replaced_at = revision;
        if !self.stored.is_empty() {
            self.hidden = std::mem::take(&mut self.stored);
            self.hidden_until = revision;
        }
    }

    /// Removes the version that the change at `revision` superseded, and its tombstone. That revision must be
    /// compacted.
    pub(crate) fn forget(&mut self, key: &[u8], before: Option<&Row>, deleted: bool, revision: u64) {
        let stored = if revision <= self.hidden_until { &mut self.hidden } else { &mut self.stored };
        if let Some(before) = before
            && before.modified() < revision
        {
            stored.remove(&version_key(key, before.modified()));
        }
        if deleted {
            let tombstone = version_key(key, revision);
            // If the same revision put the key again, this entry is a row version and must stay.
            if matches!(stored.get(&tombstone), Some(None)) {
                stored.remove(&tombstone);
            }
        }
    }

    /// Sets a key's version at `revision`. In a snapshot, a later change of the same revision overrides an earlier
    /// one.
    pub(crate) fn restore(&mut self, key: &[u8], revision: u64, version: Restored) {
        match version {
            Restored::Version(row) => self.store(key, revision, Some(row)),
            Restored::Tombstone => self.store(key, revision, None),
            Restored::Nothing => {
                self.stored.remove(&version_key(key, revision));
            }
        }
    }

    /// See [`Tree::flush`].
    pub(crate) fn flush(&self) {
        self.stored.flush();
        self.hidden.flush();
    }

    /// Whether both histories are known to hold the same versions.
    pub(crate) fn is_unchanged(&self, other: &OldVersions) -> bool {
        self.stored.is_unchanged(&other.stored)
    }

    /// The revision of a key's oldest stored version after `revision`.
    pub(super) fn first_after(&self, key: &[u8], revision: u64) -> Option<u64> {
        let first = version_key(key, revision);
        let last = version_key(key, u64::MAX);
        let mut versions = self.stored.range(Bound::Excluded(&first), Bound::Included(&last));
        Some(u64::from_be_bytes(*versions.next()?.0.last_chunk()?))
    }

    /// A key's newest stored version at or before `revision`.
    pub(crate) fn last_through(&self, key: &[u8], revision: u64) -> Option<Version<'_>> {
        let first = version_key(key, 0);
        let last = version_key(key, revision);
        let mut versions = self.stored.range(Bound::Included(&first), Bound::Included(&last));
        let (stored, version) = versions.next_back()?;
        Some((u64::from_be_bytes(*stored.last_chunk()?), version.as_ref()))
    }

    /// The first key from `from` on that has a stored version.
    pub(crate) fn first_key(&self, from: &[u8]) -> Option<Vec<u8>> {
        OldVersionKeys::new(self, Bound::Included(from), Bound::Unbounded).next
    }

    /// The number of stored versions of the keys between two bounds.
    pub(crate) fn count(&self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> usize {
        let (from, to) = version_bounds(from, to);
        self.stored.count(as_slice(&from), as_slice(&to))
    }

    /// How many versions are stored.
    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        self.stored.len() + self.hidden.len()
    }

    /// All stored versions, in order.
    #[cfg(test)]
    pub(crate) fn dump(&self) -> Vec<(Vec<u8>, Option<Row>)> {
        let mut stored = self.stored.iter();
        let mut dump = Vec::new();
        while let Some((key, version)) = stored.next() {
            dump.push((key.to_vec(), version.clone()));
        }
        dump
    }
}

/// A key's version at the end of a revision, according to a snapshot.
pub(crate) enum Restored {
    /// A version that was superseded since.
    Version(Row),
    /// The key was deleted.
    Tombstone,
    /// Nothing to store: the version is live or needs no index, or the deletion is compacted.
    Nothing,
}

/// Walks the distinct keys that have stored versions.
pub(super) struct OldVersionKeys<'a> {
    stored: Range<'a, Option<Row>>,
    pub(super) next: Option<Vec<u8>>,
}

impl<'a> OldVersionKeys<'a> {
    pub(super) fn new(past: &'a OldVersions, from: Bound<&[u8]>, to: Bound<&[u8]>) -> OldVersionKeys<'a> {
        let (from, to) = version_bounds(from, to);
        let from = as_slice(&from);
        let to = as_slice(&to);
        let mut stored = past.stored.range(from, to);
        let next = stored.next().map(|(stored, _)| decode_key(stored));
        OldVersionKeys { stored, next }
    }

    /// Returns the peeked key, and skips its versions to peek at the next key.
    pub(super) fn advance(&mut self) -> Option<Vec<u8>> {
        let key = self.next.take()?;
        self.stored.seek(&version_key(&key, u64::MAX));
        self.next = self.stored.next().map(|(stored, _)| decode_key(stored));
        Some(key)
    }
}

/// Bounds that enclose all versions of the keys between two bounds.
fn version_bounds(from: Bound<&[u8]>, to: Bound<&[u8]>) -> (Bound<Vec<u8>>, Bound<Vec<u8>>) {
    let from = match from {
        Bound::Included(key) => Bound::Included(version_key(key, 0)),
        Bound::Excluded(key) => Bound::Excluded(version_key(key, u64::MAX)),
        Bound::Unbounded => Bound::Unbounded,
    };
    let to = match to {
        Bound::Included(key) => Bound::Included(version_key(key, u64::MAX)),
        Bound::Excluded(key) => Bound::Excluded(version_key(key, 0)),
        Bound::Unbounded => Bound::Unbounded,
    };
    (from, to)
}

fn as_slice(bound: &Bound<Vec<u8>>) -> Bound<&[u8]> {
    bound.as_ref().map(Vec::as_slice)
}

/// The length of the revision at the end of a stored key.
const REVISION_BYTES: usize = 8;

/// (key, revision) in bytes that sort as the pair does.
fn version_key(key: &[u8], revision: u64) -> Vec<u8> {
    let mut stored = Vec::with_capacity(key.len() + 10);
    if key.contains(&0) {
        for &byte in key {
            stored.push(byte);
            if byte == 0 {
                stored.push(0xff);
            }
        }
    } else {
        stored.extend_from_slice(key);
    }
    stored.extend_from_slice(&[0, 0]);
    stored.extend_from_slice(&revision.to_be_bytes());
    stored
}

fn decode_key(stored: &[u8]) -> Vec<u8> {
    let escaped = &stored[..stored.len() - 10];
    let mut key = Vec::with_capacity(escaped.len());
    let mut bytes = escaped.iter();
    while let Some(&byte) = bytes.next() {
        key.push(byte);
        if byte == 0 {
            let mark = bytes.next();
            assert_eq!(mark, Some(&0xff), "a zero inside a stored key is followed by its mark");
        }
    }
    key
}
