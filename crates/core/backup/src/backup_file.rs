//! Backup files: encodes the state of a running member, and reads and verifies such a file.
//!
//! The file has the format of a snapshot (`contributing/encodings.md`). Its log position and membership are only informative: a
//! restored ensemble has its own members, log and history. That ensemble starts at a far higher revision, with all
//! earlier ones compacted. So a watcher with an old revision gets an error, and never continues in the wrong history.

use std::io;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use log::Folder;
use member::restored;
use raft::{Index, LogId, Membership, SnapshotMeta, Term};
use state::State;
use state::snapshot::{Outline, TableSize, Visit};

use crate::beginning::{FIRST, specs};
use node::{NodeId, Protocol, Snapshots, View, snapshot_head, snapshot_pieces};

/// The amount by which a restore raises the revision before the first leader reads the clock, unless that passes the
/// clock: see [`member::restored`]. It protects the revisions of the old ensemble if the clock is wrong.
pub const REVISIONS_AHEAD: u64 = 100_000_000_000;

/// The jump of the revision with which an ensemble's state begins a new ensemble.
pub(crate) fn revisions_ahead(state: &State) -> u64 {
    restored::jump(state.revision(), REVISIONS_AHEAD, state.time_milliseconds())
}

/// Encodes a member's published state as a backup. The file is the concatenation of the pieces.
pub fn backup_pieces(view: &View, taken_on: NodeId) -> impl Iterator<Item = Bytes> + Send + use<> {
    let last = LogId::new(Term(view.term), Index(view.index));
    let meta = SnapshotMeta { last, membership: Membership::of_voters([taken_on]) };
    snapshot_pieces(&meta, &view.state)
}

/// The header for a backup file of imported data. The caller appends the state, in the snapshot format.
#[must_use]
pub fn backup_head() -> Bytes {
    snapshot_head(&SnapshotMeta { last: FIRST, membership: Membership::of_voters([NodeId(1)]) })
}

/// Checks the integrity of a backup in little memory. Returns the sizes of its tables.
///
/// # Errors
/// The file is unreadable, truncated or corrupt.
pub fn check_backup(file: &Path) -> io::Result<Vec<TableSize>> {
    let (folder, name) = place(file)?;
    Snapshots::read_only(folder, Vec::new()).check(name)
}

/// The folder of a file, and its name there.
fn place(file: &Path) -> io::Result<(Folder, &str)> {
    let name = file.file_name().and_then(|name| name.to_str());
    let name = name.ok_or_else(|| io::Error::other("the path has no file name"))?;
    let parent = file.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    Ok((Folder::inspect(parent).map_err(io::Error::other)?, name))
}

/// A backup that was read and verified.
pub struct Backup {
    /// The index and the term of the last entry in the backup.
    pub taken_at: (u64, u64),
    /// The state.
    pub state: State,
}

impl Backup {
    /// The jump of the revision in a restore, unless the operator chooses one.
    #[must_use]
    pub fn revisions_ahead(&self) -> u64 {
        // Another system's revisions follow no clock: each election of ZooKeeper adds 2^32.
        let changed = self.state.time_milliseconds();
        let is_imported = self.taken_at == (FIRST.index.0, FIRST.term.0);
        if is_imported && restored::lead_over_clock(self.state.revision(), changed, changed) > 0 {
            return REVISIONS_AHEAD;
        }

        revisions_ahead(&self.state)
    }
}

/// Reads a backup, or a snapshot in a member's folder, from the first to the last byte.
///
/// # Errors
/// The file is unreadable, truncated or corrupt, or its member had applied no entry.
pub fn read_backup(file: &Path, protocols: &[Arc<dyn Protocol>]) -> io::Result<Backup> {
    // Fail here for a missing file, so that it is not reported as deleted during the read.
    std::fs::metadata(file)?;
    let (folder, name) = place(file)?;
    let read = Snapshots::read_only(folder, specs(protocols)).read_whole(name);
    let (meta, state) = read.map_err(|problem| match file.exists() {
        true => problem,
        // A running member renames an old snapshot's file, and reuses it for the next snapshot.
        false => io::Error::new(io::ErrorKind::NotFound, "the member deleted the file during the read"),
    })?;
    backup_of(&meta, state)
}

/// Reads a backup from a stream.
///
/// # Errors
/// As [`read_backup`].
pub fn read_backup_from(source: &mut dyn io::Read, protocols: &[Arc<dyn Protocol>]) -> io::Result<Backup> {
    let (meta, state) = node::load_stream(source, &specs(protocols))?;
    backup_of(&meta, state)
}

/// Checks a backup in a stream, in little memory. Shows its live rows to `visit`, and returns its [`Backup::taken_at`].
///
/// # Errors
/// Those of [`read_backup`].
pub fn check_backup_from(
    source: &mut dyn io::Read,
    protocols: &[Arc<dyn Protocol>],
    visit: Visit<'_>,
) -> io::Result<((u64, u64), Outline)> {
    let (meta, outline) = node::check_stream(source, &specs(protocols), visit)?;
    Ok((taken_at(&meta)?, outline))
}

fn backup_of(meta: &SnapshotMeta, state: State) -> io::Result<Backup> {
    Ok(Backup { taken_at: taken_at(meta)?, state })
}

fn taken_at(meta: &SnapshotMeta) -> io::Result<(u64, u64)> {
    // Every leader commits an entry before it serves clients, so a usable state has an index above 0.
    if meta.last.index == Index::ZERO {
        return Err(io::Error::other(
            "it is empty: its member had no quorum and had not applied its log. Use another backup",
        ));
    }
    Ok((meta.last.index.0, meta.last.term.0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_backup_and_that_of_a_member_that_had_applied_nothing_are_refused() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("backup");
        let refusal = || read_backup(&file, &[]).err().unwrap().to_string();
        assert!(refusal().starts_with("No such file"), "{}", refusal());
        let view = View { state: State::new(&[]), index: 0, term: 0, members: Arc::default() };
        std::fs::write(&file, backup_pieces(&view, NodeId(1)).flatten().collect::<Vec<u8>>()).unwrap();
        assert!(refusal().contains("its member had no quorum"), "{}", refusal());
    }
}
