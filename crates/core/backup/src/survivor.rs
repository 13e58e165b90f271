//! Recovery from the loss of a majority: reads the data folders of stopped members without changing them, and starts a new ensemble
//! from their [`History`]. It may not know who decides that, or where the folders came from.
//!
//! The new ensemble gets a number of its own, by which the members that were lost are refused if they come back, a history of its
//! own, and revisions far beyond any that the old one can have given.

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

/// The data folder of a stopped member. Its entries and its state stay on the disk.
pub struct Survivor<S: Storage = Folder> {
    /// Whose folder it is. If that is lost, it has the member 0 and empty names.
    pub identity: Identity,
    /// The number of its ensemble; 0 if nothing intact tells it.
    pub ensemble_id: u64,
    /// Its newest term.
    pub term: u64,
    /// The term and the index of the last entry that it acknowledged, whether or not that is intact.
    pub last: (u64, u64),
    /// Everything up to this entry is certainly committed.
    pub surely_committed: u64,
    /// The end of its log is known. Otherwise it may have acknowledged more than `last`.
    pub is_end_known: bool,
    /// What is damaged, in words.
    pub problems: Vec<String>,
    log: S,
    entries: IntactEntries,
    mark: DurableMark,
    snapshots: Snapshots<S>,
    /// The newest intact snapshot.
    snapshot: Option<SnapshotMeta>,
}

/// Reads the data folder of a member that is stopped. Nobody can start that member while the result lives.
///
/// # Errors
/// It is in use, is no member's, or cannot be read.
pub fn read_survivor(data: &Path, protocols: &[Arc<dyn Protocol>]) -> io::Result<Survivor> {
    let foreign = || io::Error::other(format!("{} is not the data folder of a member", data.display()));
    // A lost folder is damage like any other. The other one stands in for it, because it holds none of its files.
    let existing = |names: [&str; 2]| {
        names.map(|name| data.join(name)).into_iter().find(|path| !matches!(path.try_exists(), Ok(false)))
    };
    let log = Folder::inspect_locked(&existing([LOG_FOLDER, SNAPSHOT_FOLDER]).ok_or_else(foreign)?)
        .map_err(io::Error::other)?;
    let snapshots = existing([SNAPSHOT_FOLDER, LOG_FOLDER]).ok_or_else(foreign)?;
    Survivor::read(log, Folder::inspect(&snapshots).map_err(io::Error::other)?, protocols)?.ok_or_else(foreign)
}

impl<S: Storage> Survivor<S> {
    /// Reads the two folders of a member. `None` if they are no member's.
    ///
    /// # Errors
    /// The storage fails, or a record is of a newer version.
    pub fn read(mut log: S, snapshots: S, protocols: &[Arc<dyn Protocol>]) -> io::Result<Option<Survivor<S>>> {
        let identity = match read_identity(&mut log) {
            Err(IdentityError::Damaged { .. }) => None,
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
        problems.extend(files.iter().any(|file| file.is_aside).then(|| "the repair of its log is not finished".into()));
        let entries = IntactEntries::index(&mut log, files).map_err(io::Error::other)?;
        let covered = snapshot.as_ref().map_or_else(LogId::default, |meta| meta.last);
        let memberships = entries.membership.iter().map(|(_, newest)| newest);
        let memberships = memberships.chain(snapshot.iter().map(|meta| &meta.membership));
        let unknown_end = entries.spans.last().filter(|_| !is_complete);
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

/// Makes the member of `options` a new ensemble of itself alone. What it held stays, in the folder that is given back.
///
/// # Errors
/// Files cannot be written or renamed. What it held is where it was then, or some of it is set aside: see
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
        "was made an ensemble of its own, because the majority was lost: it goes on from entry {} of term {}, revision {}; \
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
    let told = DiaryEntry { unix_milliseconds, member: own, term, kind, text, facts: Facts::default() };
    copy_diary(&options.data, &unfinished.data, &told)?;
    folder_swap::exchange(&options.data, unix_milliseconds / 1000)
}

/// Takes the last steps of a [`force_new_ensemble`] that was interrupted when the old log was set aside already: what is new is
/// whole by then, and takes its place. False if there is nothing to be finished.
///
/// # Errors
/// Folders cannot be renamed.
pub fn finish_new_ensemble(options: &Options) -> io::Result<bool> {
    folder_swap::finish(&options.data)
}
