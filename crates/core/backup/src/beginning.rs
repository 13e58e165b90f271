//! Writes the first snapshot and the first log record of an ensemble that starts with data. Its initial members are
//! called *founders*.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::sync::Arc;

use log::identity::Identity;
use log::{Append, Folder, Storage, crash_site};
use member::initial_revision::mark;
use member::release::{FeatureLevel, NEWEST_VERSION};
use member::roster::Roster;
use member::wire::GROUP;
use member::{DurableMark, SnapshotRequest, encode_records, restored};
use node::{LOG_FOLDER, Options, Protocol, SNAPSHOT_FOLDER, Snapshots, random};
use raft::{Ballot, Entries, Index, LogId, Membership, SnapshotMeta, Term, Ticket, Write};
use state::{State, TableId, TableSpec};

/// The last entry of the first snapshot. The log starts after it.
pub(crate) const FIRST: LogId = LogId { term: Term(1), index: Index(1) };

/// The initial content of a founder's data folder.
pub struct Beginning {
    pub(crate) membership: Membership,
    pub(crate) state: State,
    /// The distance from the revision of the state to the first one of the new ensemble.
    pub(crate) revisions_ahead: u64,
    /// The term before the first election. It may differ between founders.
    pub(crate) term: Term,
}

impl Beginning {
    /// The initial data of an ensemble with the members of `options` and the state of a backup.
    #[must_use]
    pub fn restored(options: &Options, state: State, revisions_ahead: u64, unix_milliseconds: u64) -> Beginning {
        // This number identifies the backup. A founder refuses peers that started from another backup or without one,
        // and members of the old ensemble.
        let content = u64::try_from(state.hash() >> 64).expect("64 bits are left");
        let number = state.revision().saturating_add(revisions_ahead) ^ content;
        let membership = restored::mark(marked(Roster::founding(&options.members), number));
        Beginning { membership, state, revisions_ahead, term: restored::first_term(unix_milliseconds) }
    }

    /// Writes the snapshot and the log into the empty data folder of `options`.
    pub(crate) fn create(self, options: &Options, protocols: &[Arc<dyn Protocol>]) -> io::Result<()> {
        check_empty(&options.data)?;
        let salt = u32::try_from(random() >> 32).expect("32 bits are left");
        self.write(options, protocols, salt, |folder| {
            Folder::open(&options.data.join(folder)).map_err(io::Error::other)
        })
    }

    /// Writes the snapshot and the log of the member of `options`. `open` returns the empty subfolder with a given
    /// name.
    ///
    /// # Errors
    /// The storage fails, or the options do not list their own member.
    pub fn write<S: Storage>(
        self,
        options: &Options,
        protocols: &[Arc<dyn Protocol>],
        salt: u32,
        open: impl Fn(&str) -> io::Result<S>,
    ) -> io::Result<()> {
        let Beginning { membership, mut state, revisions_ahead, term } = self;
        let name = options.own().ok_or_else(|| io::Error::other("the member is not in [[members]]"))?.name.clone();

        state.begin_new_history(revisions_ahead);
        if revisions_ahead < restored::EVIDENT_JUMP && restored::is_marked(&Roster::of(&membership)) {
            // The time stays, because the first leader derives the state's lead from it.
            let mut transaction = state.begin(state.time_milliseconds());
            protocols.iter().for_each(|protocol| protocol.note_restore(&mut transaction));
            transaction.finish();
        }

        let meta = SnapshotMeta { last: FIRST, membership: using_tables_of(&state, protocols, membership) };
        let request = SnapshotRequest { meta: meta.clone(), state, alone: true };
        Snapshots::open(open(SNAPSHOT_FOLDER)?, specs(protocols))?.save(&request)?;
        crash_site("found.after-snapshot");
        let identity = Identity { ensemble: options.ensemble.clone(), member: options.id.0, name };
        let log_options =
            log::LogOptions { segment_size: options.limits.segment_bytes, salt, ..log::LogOptions::default() };
        let opened = log::identity::open_log(open(LOG_FOLDER)?, &identity, log_options);
        let (mut log, ..) = opened.map_err(|refused| io::Error::other(refused.error))?;
        crash_site("found.after-claim");
        let ballot = Ballot::unvoted(term);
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
        let note = DurableMark { ballot, last: FIRST, ..DurableMark::default() }.encode();
        log.append_noted(&[Append { group: GROUP, parts: &[&record] }], &note).map_err(io::Error::other)?;
        log.close().map_err(io::Error::other)?;
        Ok(())
    }
}

/// Tags the membership with a number that identifies the founders' initial data: see [`member::initial_revision`].
pub(crate) fn marked(membership: Membership, beginning: u64) -> Membership {
    let roster = Roster { identity: mark(beginning), ..Roster::of(&membership) };
    Membership { notes: roster.encode(), ..membership }
}

/// Sets the membership's feature level for this state, so that releases that cannot read it are refused.
///
/// The level lists the *optional* tables in use: those that not every release knows. If one of a protocol's optional
/// tables has rows, all of them are listed.
fn using_tables_of(state: &State, protocols: &[Arc<dyn Protocol>], membership: Membership) -> Membership {
    let optional = |protocol: &Arc<dyn Protocol>| -> Vec<TableId> {
        protocol.tables().iter().map(|spec| spec.id).filter(|table| table.is_optional()).collect()
    };
    let used = protocols.iter().map(optional).filter(|tables| tables.iter().any(|table| !state.is_empty(*table)));
    let tables: BTreeSet<TableId> = used.flatten().collect();
    let level = FeatureLevel { version: NEWEST_VERSION, tables };
    let roster = Roster { level, ..Roster::of(&membership) };
    Membership { notes: roster.encode(), ..membership }
}

pub(crate) fn check_empty(folder: &Path) -> io::Result<()> {
    let entries = match std::fs::read_dir(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        entries => entries?,
    };
    for entry in entries {
        let found = entry?.file_name();
        // The root of a file system has `lost+found`.
        if found != "lost+found" {
            let folder = folder.display();
            let found = found.display();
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
    use bytes::Bytes;
    use node::{Context, ProtocolId};
    use state::{History, LeaseId, TableSpec, Transaction};

    use super::*;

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
}
