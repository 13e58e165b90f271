//! Backup files: taken from a running member, verified, and restored as the first state of a new ensemble. It may not know where
//! the file comes from or goes to.
//!
//! The file is a snapshot as members write it (`docs/formats.md`). What it says of the log and the members of the
//! ensemble it was taken from is for people; a new ensemble begins with members, log and history of its own. Its revision
//! is far beyond any that the old one can have given since, and everything before it is compacted: a watcher that comes
//! with a place in the old history is told so, and never continues in the wrong one.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use log::identity::Identity;
use log::{Append, Folder, crash_site};
use raft::{Ballot, Entries, Index, LogId, Membership, SnapshotMeta, Term, Ticket, Write};
use state::snapshot::TableSize;
use state::{State, TableId, TableSpec};

use crate::survivor::{Survivor, folder_swap, read_survivor};
use member::SnapshotRequest;
use member::initial_revision::mark;
use member::release::{FeatureLevel, NEWEST_VERSION};
use member::roster::Roster;
use member::wire::GROUP;
use member::{DurableMark, encode_records};
use node::{
    LOG_FOLDER, NodeId, Options, Protocol, SNAPSHOT_FOLDER, Snapshots, View, random, snapshot_head, snapshot_pieces,
};

/// How far the revision of a restored ensemble is at least ahead of the backup, by default. It passes 99 loads without
/// the help of [the clock](member::restored).
pub const REVISIONS_AHEAD: u64 = 100_000_000_000;
/// The entry that a restored ensemble's log begins behind.
const FIRST: LogId = LogId { term: Term(1), index: Index(1) };

/// The pieces of a backup of what is published on this member, to be written one behind the other.
pub fn backup_pieces(view: &View, taken_on: NodeId) -> impl Iterator<Item = Bytes> + Send + use<> {
    let last = LogId::new(Term(view.term), Index(view.index));
    let meta = SnapshotMeta { last, membership: Membership::of_voters([taken_on]) };
    snapshot_pieces(&meta, &view.state)
}

/// The first piece of a backup that no ensemble made. The blocks of a state follow.
#[must_use]
pub fn backup_head() -> Bytes {
    snapshot_head(&SnapshotMeta { last: FIRST, membership: Membership::of_voters([NodeId(1)]) })
}

/// Checks a backup, as [`read_backup`] does, in little memory. Returns the sizes of its tables.
///
/// # Errors
/// It cannot be read, or is not whole.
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

/// A backup that was read and is whole.
pub struct Backup {
    /// The entry of the log after which it was taken, and the term.
    pub taken_at: (u64, u64),
    /// The state.
    pub state: State,
}

/// Reads a backup, or a snapshot in a member's folder, from the first to the last byte.
///
/// # Errors
/// It cannot be read, is not whole, or is from before the first entry.
pub fn read_backup(file: &Path, protocols: &[Arc<dyn Protocol>]) -> io::Result<Backup> {
    // A file that was never there is not one that a member deleted.
    std::fs::metadata(file)?;
    let (folder, name) = place(file)?;
    let read = Snapshots::read_only(folder, specs(protocols)).read_whole(name);
    let (meta, state) = read.map_err(|problem| match file.exists() {
        true => problem,
        // A running member writes its next snapshot over an old one.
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

fn backup_of(meta: &SnapshotMeta, state: State) -> io::Result<Backup> {
    // Every leader commits an entry before it serves.
    if meta.last.index == Index::ZERO {
        return Err(io::Error::other(
            "it is empty: its member had no quorum and had not applied its log. Use another backup",
        ));
    }
    Ok(Backup { taken_at: (meta.last.index.0, meta.last.term.0), state })
}

/// Makes the empty data folder of one member of a new ensemble that begins with this state. To be done for every member
/// with the same state, `revisions_ahead` and list of members: all of them are its voters, also those that joined the old ensemble
/// ([`Options::join`]).
///
/// # Errors
/// [`check_target`] refuses the folder, or it cannot be written.
pub fn bootstrap_from(
    options: &Options,
    protocols: &[Arc<dyn Protocol>],
    state: State,
    revisions_ahead: u64,
) -> io::Result<()> {
    // By the mark, members refuse those with another backup, with none, and of the old ensemble.
    let content = u64::try_from(state.hash() >> 64).expect("64 bits are left");
    let membership =
        marked(Roster::founding(&options.members), state.revision().saturating_add(revisions_ahead) ^ content);
    let membership = member::restored::mark(membership);
    if !has_only_waited(options, protocols) {
        return found(options, membership, protocols, state, revisions_ahead);
    }
    let beginning = Options { data: node::unfinished_recovery(&options.data), ..options.clone() };
    if beginning.data.exists() {
        std::fs::remove_dir_all(&beginning.data)?;
    }
    found(&beginning, membership, protocols, state, revisions_ahead)?;
    let now = std::time::SystemTime::UNIX_EPOCH.elapsed().map_or(0, |now| now.as_secs());
    folder_swap::exchange(&options.data, now).map(drop)
}

/// Whether a backup can be restored to this data folder. It is empty, or its member is stopped and has only waited for a cluster.
///
/// # Errors
/// It holds something else.
pub fn check_target(options: &Options, protocols: &[Arc<dyn Protocol>]) -> io::Result<()> {
    if has_only_waited(options, protocols) { Ok(()) } else { check_empty(&options.data) }
}

fn has_only_waited(options: &Options, protocols: &[Arc<dyn Protocol>]) -> bool {
    let is_blank = |held: Survivor| {
        let is_whole = held.problems.is_empty() && held.missing.is_none();
        is_whole && held.members.ensemble_id == 0 && held.last.1 <= FIRST.index.0 && held.state.bytes() == 0
    };
    read_survivor(&options.data, options, protocols).is_ok_and(is_blank)
}

/// The membership of founders that begin with what this number stands for: see [`member::initial_revision`].
pub(crate) fn marked(membership: Membership, beginning: u64) -> Membership {
    let roster = Roster { identity: mark(beginning), ..Roster::of(&membership) };
    Membership { notes: roster.encode(), ..membership }
}

/// The same, with another membership than the one of these options, and so many revisions ahead of the state.
pub(crate) fn found(
    options: &Options,
    membership: Membership,
    protocols: &[Arc<dyn Protocol>],
    mut state: State,
    revisions_ahead: u64,
) -> io::Result<()> {
    let membership = using_tables_of(&state, protocols, membership);
    let own = options.members.iter().find(|member| member.id == options.id);
    let name = own.ok_or_else(|| io::Error::other("the member is not in [[members]]"))?.name.clone();
    check_empty(&options.data)?;
    state.begin_new_history(revisions_ahead);
    let meta = SnapshotMeta { last: FIRST, membership };
    let order = SnapshotRequest { meta: meta.clone(), state, alone: true };
    let snapshots = Folder::open(&options.data.join(SNAPSHOT_FOLDER)).map_err(io::Error::other)?;
    Snapshots::open(snapshots, specs(protocols))?.save(&order)?;
    crash_site("found.after-snapshot");
    let log = Folder::open(&options.data.join(LOG_FOLDER)).map_err(io::Error::other)?;
    let identity = Identity { ensemble: options.ensemble.clone(), member: options.id.0, name };
    let salt = u32::try_from(random() >> 32).expect("32 bits are left");
    let log_options =
        log::LogOptions { segment_size: options.limits.segment_bytes, salt, ..log::LogOptions::default() };
    let opened = log::identity::open_log(log, &identity, log_options);
    let (mut log, ..) = opened.map_err(|refused| io::Error::other(refused.error))?;
    crash_site("found.after-claim");
    let ballot = Ballot { term: FIRST.term, vote: None };
    let write = Write {
        ticket: Ticket::NONE,
        ballot: Some(ballot),
        cut: None,
        base: Some(meta),
        previous: FIRST,
        append: Entries::none(),
    };
    let record: Vec<u8> =
        encode_records(write, usize::MAX).into_iter().flat_map(|(_, parts)| parts).flatten().collect();
    let note = DurableMark { ballot, last: FIRST }.encode();
    log.append_noted(&[Append { group: GROUP, parts: &[&record] }], &note).map_err(io::Error::other)?;
    log.close().map_err(io::Error::other)?;
    Ok(())
}

/// The membership of an ensemble that uses the optional tables of each protocol with rows: releases without them are not let in.
/// Its empty tables count too, or the protocol would wait for all members before it is served. Recorded decisions need the
/// newest version as well.
fn using_tables_of(state: &State, protocols: &[Arc<dyn Protocol>], membership: Membership) -> Membership {
    let optional = |protocol: &Arc<dyn Protocol>| -> Vec<TableId> {
        protocol.tables().iter().map(|spec| spec.id).filter(|table| table.is_optional()).collect()
    };
    let used = protocols.iter().map(optional).filter(|tables| tables.iter().any(|table| !state.is_empty(*table)));
    let tables: BTreeSet<TableId> = used.flatten().collect();
    if tables.is_empty() && state.decision_bytes() == 0 {
        return membership;
    }
    let level = FeatureLevel { version: NEWEST_VERSION, tables };
    let roster = Roster { level, ..Roster::of(&membership) };
    Membership { notes: roster.encode(), ..membership }
}

fn check_empty(folder: &Path) -> io::Result<()> {
    let entries = match std::fs::read_dir(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        entries => entries?,
    };
    for entry in entries {
        let found = entry?.file_name();
        // The root of a file system has a folder of its own.
        if found != "lost+found" {
            let (folder, found) = (folder.display(), found.display());
            return Err(io::Error::other(format!("the data folder {folder} is not empty: found {found}")));
        }
    }
    Ok(())
}

pub(crate) fn specs(protocols: &[Arc<dyn Protocol>]) -> Vec<TableSpec> {
    protocols.iter().flat_map(|protocol| protocol.tables()).copied().collect()
}

#[cfg(test)]
mod tests {
    use node::{Context, ProtocolId};
    use state::{DecisionQueue, Formats, History, LeaseId, Transaction};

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

    struct Tables(&'static [TableSpec]);

    impl Protocol for Tables {
        fn id(&self) -> ProtocolId {
            ProtocolId(self.0[0].id.0)
        }

        fn tables(&self) -> &'static [TableSpec] {
            self.0
        }

        fn prepare(&self, _: &Context, _: &mut Transaction<'_>, _: &[u8]) -> Bytes {
            Bytes::new()
        }

        fn expire(&self, _: &Context, _: &mut Transaction<'_>, _: LeaseId) {}
    }

    #[test]
    fn a_restored_protocol_has_all_its_tables_in_use() {
        const fn spec(id: u8, name: &'static str) -> TableSpec {
            TableSpec { id: TableId(id), name, history: History::Kept }
        }
        static SPECS: [TableSpec; 3] = [spec(0x80, "full"), spec(0x81, "empty"), spec(0x90, "other")];
        let protocols: [Arc<dyn Protocol>; 2] = [Arc::new(Tables(&SPECS[..2])), Arc::new(Tables(&SPECS[2..]))];
        let mut state = State::new(&SPECS);
        let mut transaction = state.begin(0);
        transaction.put(TableId(0x80), b"key", b"", LeaseId::NONE);
        transaction.finish();
        let membership = using_tables_of(&state, &protocols, Roster::founding(&[]));
        assert_eq!(Roster::of(&membership).level.tables, [TableId(0x80), TableId(0x81)].into());
    }

    #[test]
    fn a_restored_state_with_decisions_needs_the_newest_version() {
        static SPECS: [TableSpec; 1] = [TableSpec { id: TableId(0x70), name: "notes", history: History::Kept }];
        let protocols: [Arc<dyn Protocol>; 1] = [Arc::new(Tables(&SPECS))];
        let version =
            |state: &State| Roster::of(&using_tables_of(state, &protocols, Roster::founding(&[]))).level.version;
        let mut state = State::new(&SPECS);
        assert!(version(&state) < NEWEST_VERSION);
        state.write_as(Formats::Fifth);
        let mut transaction = state.begin(0);
        transaction.append_decision(SPECS[0].id, DecisionQueue::Notable, b"expired");
        transaction.finish();
        assert_eq!(version(&state), NEWEST_VERSION);
    }
}
