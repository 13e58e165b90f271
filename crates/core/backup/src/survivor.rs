//! Recovery from the loss of a majority. Reads the *survivors*, the remaining data folders of stopped members, without
//! changing them. Then starts a new ensemble from their combined [`History`].
//!
//! The new ensemble has a new ID, so it refuses lost members that come back. Its revisions start above any that the
//! old ensemble can have used.

pub(crate) mod folder_swap;
mod history;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use log::aside::segment_files;
use log::identity::{Identity, IdentityError, read_identity};
use log::{Folder, Storage};
use member::DurableMark;
use node::{
    DiaryEntry, DiaryKind, Facts, IntactEntries, LOG_FOLDER, Members, Options, Promises, Protocol, SNAPSHOT_FOLDER,
    Snapshots, copy_diary,
};
use raft::{LogId, SnapshotMeta};

pub use self::folder_swap::check_former_folders;
pub use self::history::{History, LostEntries};
use crate::beginning::specs;

/// The data folder of a stopped member. This value holds only a summary: entries and state are read on demand.
pub struct Survivor<S: Storage = Folder> {
    /// The folder's owner. If the identity file is lost, the member number is 0 and the names are empty.
    pub identity: Identity,
    /// The ID of its ensemble; 0 if no intact snapshot or entry has it.
    pub ensemble_id: u64,
    /// Its newest term.
    pub term: u64,
    /// The term and the index of the last entry that it acknowledged, whether or not that is intact.
    pub last: (u64, u64),
    /// All entries up to this index are certainly committed.
    pub surely_committed: u64,
    /// Whether the end of the log is known. Otherwise the member may have acknowledged more than `last`.
    pub is_end_known: bool,
    /// A description of each damage that was found.
    pub problems: Vec<String>,
    log: S,
    entries: IntactEntries,
    /// The term, the vote, and the last and the committed entry, as far as the log still proves them.
    mark: DurableMark,
    snapshots: Snapshots<S>,
    /// The newest intact snapshot.
    snapshot: Option<SnapshotMeta>,
}

/// Reads the data folder of a stopped member. The result holds the folder's lock, so the member cannot start.
///
/// # Errors
/// The folder is in use, is not a member's, or cannot be read.
pub fn read_survivor(data: &Path, protocols: &[Arc<dyn Protocol>]) -> io::Result<Survivor> {
    let foreign = || io::Error::other(format!("{} is not the data folder of a member", data.display()));
    // A missing subfolder counts as damage. The other subfolder is opened instead. It has no files of the missing kind,
    // so the log or the snapshots read as empty.
    let existing = |names: [&str; 2]| {
        names.map(|name| data.join(name)).into_iter().find(|path| !matches!(path.try_exists(), Ok(false)))
    };
    let log = Folder::inspect_locked(&existing([LOG_FOLDER, SNAPSHOT_FOLDER]).ok_or_else(foreign)?)
        .map_err(io::Error::other)?;
    let snapshots = existing([SNAPSHOT_FOLDER, LOG_FOLDER]).ok_or_else(foreign)?;
    Survivor::read(log, Folder::inspect(&snapshots).map_err(io::Error::other)?, protocols)?.ok_or_else(foreign)
}

impl<S: Storage> Survivor<S> {
    /// Reads a member's log and snapshot folders. Returns `None` if they hold neither an identity nor data.
    ///
    /// # Errors
    /// The storage fails, or a record is of a newer version.
    pub fn read(mut log: S, snapshots: S, protocols: &[Arc<dyn Protocol>]) -> io::Result<Option<Survivor<S>>> {
        let identity = match read_identity(&mut log) {
            Err(IdentityError::Damaged { .. }) => None,
            // A bad block in this file costs no write. Other failures, such as missing rights, may hit the log too.
            Err(IdentityError::Failed(failure)) if failure.operation == log::Operation::Read => None,
            read => read.map_err(io::Error::other)?,
        };

        let mut snapshots = Snapshots::read_only(snapshots, specs(protocols));
        let (newest, damaged) = snapshots.find_newest()?;
        let snapshot = newest.map(|(meta, _)| meta);
        let mut problems: Vec<String> = damaged.iter().map(|(file, problem)| format!("{file}: {problem}")).collect();

        problems.extend(log::verify(&mut log).err().map(|refusal| refusal.to_string()));
        let Promises { mark, is_complete, unsupported, .. } = Promises::read(&mut log).map_err(io::Error::other)?;
        if let Some(sequence) = unsupported {
            return Err(io::Error::other(format!("unsupported log record {sequence}. Use a newer version")));
        }

        let files = segment_files(&mut log).map_err(io::Error::other)?;
        let is_complete = is_complete && files.iter().any(|file| !file.is_aside);
        if files.iter().any(|file| file.is_aside) {
            problems.push("the repair of its log is not finished".into());
        }
        let entries = IntactEntries::index(&mut log, files).map_err(io::Error::other)?;

        let covered = snapshot.as_ref().map_or_else(LogId::default, |meta| meta.last);
        let memberships = entries.membership.iter().map(|(_, newest)| newest);
        let memberships = memberships.chain(snapshot.iter().map(|meta| &meta.membership));
        let unknown_end = if is_complete { None } else { entries.spans.last() };
        let last = mark.last.max(covered).max(unknown_end.unwrap_or_default());

        if identity.is_none() {
            if last == LogId::default() {
                return Ok(None);
            }
            problems.push("the file `log/identity` is missing or damaged".to_owned());
        }

        Ok(Some(Survivor {
            identity: identity.unwrap_or(Identity { ensemble: String::new(), member: 0, name: String::new() }),
            ensemble_id: memberships.map(|membership| Members::of(membership).ensemble_id).max().unwrap_or(0),
            term: mark.ballot.term.max(last.term).0,
            last: (last.term.0, last.index.0),
            surely_committed: covered.index.max(mark.committed.index).0,
            is_end_known: is_complete,
            problems,
            log,
            entries,
            mark,
            snapshots,
            snapshot,
        }))
    }
}

/// Turns the member of `options` into a new single-member ensemble. Returns the folder that keeps its old data.
///
/// # Errors
/// Files cannot be written or renamed. The old data are then unchanged, or partly moved aside: see
/// [`finish_new_ensemble`].
pub fn force_new_ensemble(
    options: &Options,
    protocols: &[Arc<dyn Protocol>],
    history: History,
    unix_milliseconds: u64,
) -> io::Result<PathBuf> {
    let own = history.own_address(options)?.name;
    let lost = history.members.list.iter().map(|entry| entry.address.name.as_str());
    let lost: Vec<&str> = lost.filter(|name| *name != own).collect();
    let text = format!(
        "was made a cluster of its own, because the majority was lost: it goes on from entry {} of term {}, revision {}; \
         no longer members are {}",
        history.last.1,
        history.last.0,
        history.state.revision(),
        if lost.is_empty() { "none".to_owned() } else { lost.join(", ") }
    );

    let beginning = history.into_beginning(options, unix_milliseconds)?;
    let unfinished = folder_swap::prepare(options)?;
    let term = beginning.term.0;
    let kind = DiaryKind::Membership;
    beginning.create(&unfinished, protocols)?;

    let diary_entry = DiaryEntry { unix_milliseconds, member: own, term, kind, text, facts: Facts::default() };
    copy_diary(&options.data, &unfinished.data, &diary_entry)?;

    folder_swap::exchange(&options.data, unix_milliseconds / 1000)
}

/// Completes a [`force_new_ensemble`] that was interrupted after it moved the old log aside. The new folders are
/// complete by then, and only need renaming. Returns false if there was no such interruption.
///
/// # Errors
/// Folders cannot be renamed.
pub fn finish_new_ensemble(options: &Options) -> io::Result<bool> {
    folder_swap::finish(&options.data)
}
