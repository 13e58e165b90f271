//! Recovery at the start: rebuilds Raft's log and the state from the data folder.
//!
//! # Problem
//!
//! Raft assumes that a member never forgets a vote or an acknowledged entry. But a crash can tear the last write, and a
//! disk can damage any file. A member that just dropped unreadable entries could elect a leader that lacks commits.
//!
//! # Rule
//!
//! A member starts only if it knows its vote and the last entry that it has acknowledged. The steps are:
//!
//! 1. Check that the folder belongs to this member, and open the log. A torn last write was never acknowledged, and is
//!    truncated.
//! 2. Load the newest intact snapshot.
//! 3. If the log is damaged, or begins after that snapshot, rebuild it from its intact records (see [`log_repair`]).
//! 4. Replay (*fold*) the records into Raft's initial state. The running member applies the entries later.
//!
//! A real member reads its log and its newest snapshot at the same time, on different threads. That changes no file of
//! the snapshots.
//!
//! # Example
//!
//! The snapshot covers entry 50, the log ends at 100, and the record of entry 70 is damaged. The new log gets entries
//! 51 to 69, and marks the entries up to 100 as missing. The old segments keep 71 to 100. The member fetches entry 70
//! from a peer, and does not campaign before its log is complete. A member without peers refuses to start.

pub(super) mod dry_run;
pub(super) mod error;
pub(super) mod folder_lock;
pub(super) mod log_repair;

use std::fs::File;
use std::io;
use std::ops::ControlFlow;
use std::path::Path;
use std::sync::Arc;
use std::thread;

use log::identity::{Identity, IdentityError, LogRefused, open_log, read_identity};
use log::{Folder, Log, OpenError, Place, Record, Sequence, Storage};
use raft::{Index, Recovered, SnapshotMeta};
use state::{State, TableSpec};
use tracing::{info, warn};

use self::error::{RecoveryError, check_history, not_understood};
use self::folder_lock::once_unlocked;
use self::log_repair::Damage;
use crate::shell::data_folder::{LOG_FOLDER, PEERS_FOLDER, SNAPSHOT_FOLDER, unfinished_recovery};
use crate::shell::log::layout::Layout;
use crate::shell::log::writer::LogWriter;
use crate::shell::peers::identity::PeerIdentities;
use crate::shell::snapshots::ahead;
use crate::shell::snapshots::folder::{Snapshots, complete, needs_log, room_for_next};
use crate::{Batch, LogReplay, Options, Protocol};
use member::wire::GROUP;
use member::{DurableMark, Logged, decode_logged};

/// Advice for a snapshot that cannot be read.
const READ_AGAIN: &str = "Restart the member once the disk is readable. If the file is lost, move it out of the folder: the member \
                          then copies the data from its peers. Restore a single member from a backup";
/// Advice for a snapshot in an unsupported format.
const OTHER_VERSION: &str = "Start the version that wrote it";

/// The result of recovery.
pub struct Recovery<S: Storage> {
    /// The writer, positioned at the end of the log.
    pub writer: LogWriter<S>,
    /// The snapshots.
    pub snapshots: Snapshots<S>,
    /// Raft's initial term, vote and log.
    pub consensus: Recovered<Batch>,
    /// The state of the loaded snapshot, or an empty state.
    pub state: State,
    /// Descriptions of the damage that was found and repaired, for the diary.
    pub findings: Vec<String>,
}

/// Fails if `recover-majority` has moved the old log away, but has not installed the new one.
fn check_founded(data: &Path) -> Result<(), RecoveryError> {
    if !data.join(LOG_FOLDER).exists() && unfinished_recovery(data).join(LOG_FOLDER).exists() {
        return Err(RecoveryError::HalfFounded { folder: data.to_owned() });
    }
    Ok(())
}

/// Whether a log with this error may be replaced by its intact records.
fn is_damage(error: &IdentityError) -> bool {
    matches!(
        error,
        IdentityError::Log(OpenError::Damaged { .. } | OpenError::MissingSegment { .. } | OpenError::NotOurs { .. })
    )
}

/// Opens the folders of a member and reads them.
pub(super) fn recover(
    options: &Options,
    name: &str,
    protocols: &[Arc<dyn Protocol>],
    salt: u32,
) -> Result<Recovery<Folder>, RecoveryError> {
    check_founded(&options.data)?;
    let log = Folder::open(&options.data.join(LOG_FOLDER))?;
    let folder = options.data.join(SNAPSHOT_FOLDER);
    let mut snapshots = once_unlocked(|| Folder::open(&folder))?;
    // After any error, the usual way reads the snapshots again, and reports it.
    let newest = complete(&mut snapshots).unwrap_or_default().pop();
    let newest = newest.and_then(|name| File::open(folder.join(name)).ok());
    recover_with(log, snapshots, newest, options, name, protocols, salt)
}

/// Recovers a member from the storages of its log and snapshots. `options.data` is used only in error messages.
///
/// A damaged log is rebuilt from the newest snapshot and the intact records. If acknowledged entries are lost and the
/// member has peers, it begins with [`Recovered::missing`].
///
/// # Errors
/// See [`RecoveryError`].
pub fn recover_from<S: Storage>(
    log: S,
    snapshots: S,
    options: &Options,
    name: &str,
    protocols: &[Arc<dyn Protocol>],
    salt: u32,
) -> Result<Recovery<S>, RecoveryError> {
    recover_with(log, snapshots, None, options, name, protocols, salt)
}

/// [`recover_from`], which starts threads if it gets the file of the newest snapshot.
fn recover_with<S: Storage>(
    mut log: S,
    mut snapshots: S,
    newest_file: Option<File>,
    options: &Options,
    name: &str,
    protocols: &[Arc<dyn Protocol>],
    salt: u32,
) -> Result<Recovery<S>, RecoveryError> {
    let folder = options.data.join(LOG_FOLDER);
    let specs: Vec<TableSpec> = protocols.iter().flat_map(|protocol| protocol.tables()).copied().collect();
    let mut start = Start::new(&folder, options, name, salt);
    start.log_options.keep_free = room_for_next(&mut snapshots);
    start.check_log_exists(Some(&mut log), &mut snapshots)?;

    let fold = |(log, report): log::Opened<S>| (start.fold(log), report);
    let read_log = || start.open(log).map(fold);
    let (read, loaded) = match newest_file {
        Some(file) => beside(read_log, || ahead::load(file, &specs).ok()),
        None => (read_log(), None),
    };
    if let Err(LogRefused { error, storage: None }) = read {
        return Err(start.refused(error));
    }

    let snapshot_folder = options.data.join(SNAPSHOT_FOLDER);
    let (mut snapshots, newest, mut findings) = open_snapshots(snapshots, &snapshot_folder, &specs, loaded)?;
    let mut damage = None;
    let (folded, report) = match read {
        Ok(read) => read,
        Err(refused) => fold(start.replace_damaged_log(refused, &snapshots, &newest, &mut damage)?),
    };
    log_findings(&report, &mut findings);
    let folded = start.keep_or_replace_log(folded?, &snapshots, &newest, &mut damage)?;
    let (mut consensus, layout, log) = start.append_intact_entries(folded)?;
    check_history(&options.data, newest.as_ref().map(|(meta, _)| meta), consensus.committed)?;
    findings.extend(damage.map(|description| log_repair::report(&description, &consensus)));
    consensus.term_starts = snapshots.term_starts();
    let base = consensus.base.last.index;
    let state = match newest {
        Some((meta, state)) if meta.last.index >= base => {
            consensus.loaded = Some(meta);
            state
        }
        _ => State::new(&specs),
    };
    let mut writer = LogWriter::new(log, layout, options.limits.segment_bytes);
    writer.remove_set_aside();
    Ok(Recovery { writer, snapshots, consensus, state, findings })
}

/// Runs `other` on a second thread, and `own` on this one.
fn beside<A: Send, B>(other: impl FnOnce() -> A + Send, own: impl FnOnce() -> B) -> (A, B) {
    thread::scope(|scope| {
        let other = scope.spawn(other);
        let own = own();
        (other.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)), own)
    })
}

/// Loads the IDs of the peers' data folders. The string describes damage to their file.
pub(super) fn peers_folder(
    options: &Options,
    asks_to_join: bool,
) -> Result<(PeerIdentities<Folder>, Option<String>), RecoveryError> {
    let folder = options.data.join(PEERS_FOLDER);
    let opened = PeerIdentities::open(Folder::open(&folder)?);
    let (mut identities, problem) = opened.map_err(|source| RecoveryError::Peers { folder, source })?;
    if asks_to_join {
        // A known peer may have been restored from a backup since, with the same number and a new folder.
        identities.forget();
    }
    Ok((identities, problem))
}

/// The newest intact snapshot, if there is one.
type Found = Option<(SnapshotMeta, State)>;
/// The result of a replay: Raft's initial state, the positions of the records, and the open log.
type Folded<S> = (Recovered<Batch>, Layout, Log<S>);

/// `loaded` is the newest snapshot, if it was read already.
fn open_snapshots<S: Storage>(
    storage: S,
    path: &Path,
    specs: &[TableSpec],
    loaded: Found,
) -> Result<(Snapshots<S>, Found, Vec<String>), RecoveryError> {
    let refused = |source| RecoveryError::Snapshots { folder: path.to_owned(), source };
    let mut snapshots = Snapshots::open(storage, specs.to_vec()).map_err(refused)?;
    let (newest, problems) =
        if loaded.is_some() { (loaded, Vec::new()) } else { snapshots.newest().map_err(refused)? };
    let findings: Vec<String> =
        problems.into_iter().map(|problem| format!("skipped damaged snapshot: {problem}")).collect();
    findings.iter().for_each(|finding| warn!("{finding}"));
    if let Some((meta, _)) = &newest {
        info!("newest snapshot: entry {}", meta.last);
    }
    Ok((snapshots, newest, findings))
}

/// The inputs that all steps of recovery share.
struct Start<'a> {
    folder: &'a Path,
    options: &'a Options,
    name: &'a str,
    log_options: log::LogOptions,
}

impl<'a> Start<'a> {
    fn new(folder: &'a Path, options: &'a Options, name: &'a str, salt: u32) -> Start<'a> {
        let segment_size = options.limits.segment_bytes;
        let reserve = options.limits.reserve_segments;
        let log_options = log::LogOptions { segment_size, reserve, salt, ..log::LogOptions::default() };
        Start { folder, options, name, log_options }
    }

    fn open<S: Storage>(&self, log: S) -> Result<log::Opened<S>, LogRefused<S>> {
        let Options { ensemble, id, .. } = self.options;
        let identity = Identity { ensemble: ensemble.clone(), member: id.0, name: self.name.into() };
        open_log(log, &identity, self.log_options.clone())
    }

    /// Refuses snapshots without a log and an identity file. Such a folder would count as new, and serve old data.
    fn check_log_exists<S: Storage>(&self, log: Option<&mut S>, snapshots: &mut S) -> Result<(), RecoveryError> {
        let folder = self.options.data.join(SNAPSHOT_FOLDER);
        let names = snapshots.list().map_err(|source| RecoveryError::Snapshots { folder, source })?;
        let is_lost =
            |log: &mut S| matches!(read_identity(log), Ok(None)) && matches!(log::verify(log), Err(OpenError::Lost));
        if names.iter().any(|name| needs_log(name)) && log.is_none_or(is_lost) {
            return Err(self.refused(OpenError::Lost.into()));
        }
        Ok(())
    }

    fn refused(&self, error: IdentityError) -> RecoveryError {
        let folder = self.folder.to_owned();
        match error {
            IdentityError::Log(lost @ OpenError::Lost) => {
                RecoveryError::Damaged { folder, damage: lost.to_string(), advice: log_repair::JOIN_AS_NEW }
            }
            error => RecoveryError::Log { folder, source: error.into() },
        }
    }

    /// Refuses to replace the log while a snapshot is unreadable. The error may be temporary, and a repair without that
    /// snapshot would give up entries needlessly.
    fn check_read<S: Storage>(&self, snapshots: &Snapshots<S>) -> Result<(), RecoveryError> {
        let Some((file, problem)) = snapshots.unread() else { return Ok(()) };
        let other_version = problem.kind() == io::ErrorKind::Unsupported;
        Err(RecoveryError::Unread {
            folder: self.options.data.join(SNAPSHOT_FOLDER),
            file: file.to_owned(),
            problem: problem.to_string(),
            advice: if other_version { OTHER_VERSION } else { READ_AGAIN },
        })
    }

    fn repair(&self) -> log_repair::LogRepair<'_> {
        log_repair::LogRepair { folder: self.folder, options: self.options, log_options: &self.log_options }
    }

    /// Replaces a log that was refused for its damage, and opens the new one. `found` gets a description of the damage.
    fn replace_damaged_log<S: Storage>(
        &self,
        refused: LogRefused<S>,
        snapshots: &Snapshots<S>,
        newest: &Found,
        found: &mut Option<String>,
    ) -> Result<log::Opened<S>, RecoveryError> {
        let LogRefused { error, storage: Some(storage) } = refused else { return Err(self.refused(refused.error)) };
        if !is_damage(&error) {
            return Err(self.refused(error));
        }
        self.check_read(snapshots)?;
        self.replace_log(storage, found.insert(error.to_string()), newest)
    }

    fn replace_log<S: Storage>(
        &self,
        mut log: S,
        description: &str,
        newest: &Found,
    ) -> Result<log::Opened<S>, RecoveryError> {
        self.repair()
            .replace_log(&mut log, &Damage { description, snapshot: newest.as_ref().map(|(meta, _)| meta) })?;
        self.open(log).map_err(|refused| self.refused(refused.error))
    }

    /// Replaces a replayed log if no intact snapshot reaches its beginning, and replays the new one.
    fn keep_or_replace_log<S: Storage>(
        &self,
        (consensus, layout, log): Folded<S>,
        snapshots: &Snapshots<S>,
        newest: &Found,
        found: &mut Option<String>,
    ) -> Result<Folded<S>, RecoveryError> {
        let base = consensus.base.last;
        let reached = newest.as_ref().map_or(Index::ZERO, |(meta, _)| meta.last.index);
        if base.index <= reached {
            return Ok((consensus, layout, log));
        }
        self.check_read(snapshots)?;
        let description =
            format!("the log starts after entry {base}, and no intact snapshot covers the entries before");
        let storage = log.close().map_err(|failure| self.failed(failure))?;
        self.fold(self.replace_log(storage, found.insert(description), newest)?.0)
    }

    /// Continues a repair with the entries that this member has itself.
    fn append_intact_entries<S: Storage>(&self, folded: Folded<S>) -> Result<Folded<S>, RecoveryError> {
        let (consensus, layout, log) = folded;
        if consensus.missing.is_none() {
            return Ok((consensus, layout, log));
        }
        let mut writer = LogWriter::new(log, layout, self.options.limits.segment_bytes);
        // Removing the segments that the snapshot covers frees space for the copies.
        writer.remove_set_aside();
        log_repair::append_intact_entries(&mut writer, &consensus).map_err(|failure| self.failed(failure))?;
        self.fold(writer.into_log())
    }

    /// Replays the records into Raft's initial state, and indexes their positions. Only the newest entries stay in
    /// memory.
    fn fold<S: Storage>(&self, mut log: Log<S>) -> Result<Folded<S>, RecoveryError> {
        let mut fold = LogReplay::new(self.options.initial_membership()).keeping(self.options.limits.log_memory_bytes);
        let mut layout = Layout::default();
        let mut sequence = Sequence(0);
        let set_aside = self.repair().index(log.storage(), |file| file.is_aside)?;
        let spans = set_aside.spans.clone();
        let membership = set_aside.membership.clone();
        layout.index.lock().set_aside = set_aside;
        let read = log.replay(|place, record| {
            sequence = place.sequence;
            fold_record(&mut fold, &mut layout, place, record).map_or_else(ControlFlow::Break, ControlFlow::Continue)
        });
        let folded = match read.map_err(|problem| self.refused(problem.into()))? {
            Some(reason) => Err(reason),
            None => fold.finish().map_err(|unfoldable| unfoldable.to_string()),
        };
        let folded = folded.map_err(|reason| not_understood(self.folder, sequence, reason))?;
        let committed = DurableMark::decode(log.last_note().to_vec().into()).unwrap_or_default().committed;
        layout.mark.committed = committed;
        let set_aside_membership = membership.filter(|(id, _)| *id <= committed).map(|(_, membership)| membership);
        let missing = layout.missing();
        Ok((Recovered { missing, set_aside: spans, set_aside_membership, committed, ..folded }, layout, log))
    }

    fn failed(&self, error: log::AppendError) -> RecoveryError {
        let failure = match error {
            log::AppendError::Failed(failure) | log::AppendError::Full { failure, .. } => failure,
            // The entry was written with a larger `limits.segment_bytes`.
            large @ log::AppendError::TooLarge { .. } => {
                let folder = self.folder.to_owned();
                let advice = "Raise limits.segment_bytes";
                return RecoveryError::Damaged { folder, damage: large.to_string(), advice };
            }
        };
        self.refused(OpenError::from(failure).into())
    }
}

fn log_findings(report: &log::RecoveryReport, findings: &mut Vec<String>) {
    if let Some(cut) = &report.cut {
        let file = &cut.file;
        let offset = cut.offset;
        let records = cut.records;
        info!("truncated the log after a crash: {records} unacknowledged records, {file} from byte {offset}");
    }
    if report.identity_repaired {
        let finding = "repaired the corrupt `identity` file: the rest of it matches this member";
        warn!("{finding}");
        findings.push(finding.to_owned());
    }
    for file in &report.repaired_headers {
        let finding = format!("repaired the header of {file} from its copy");
        warn!("{finding}");
        findings.push(finding);
    }
    info!("log opened: {} segments, newest record {}", report.segments, report.last);
}

/// Replays one record. The error describes why it is invalid.
pub(super) fn fold_record(
    fold: &mut LogReplay,
    layout: &mut Layout,
    place: Place,
    record: Record,
) -> Result<(), String> {
    if record.group != GROUP {
        return Err(format!("unknown group {}", record.group));
    }
    match decode_logged(record.bytes).ok_or("unknown format")? {
        Logged::Missing(lost) => layout.add_missing(place.sequence, lost),
        Logged::Write(write) => {
            layout.add(place, &write);
            fold.add(write).map_err(|unfoldable| unfoldable.to_string())?;
        }
    }
    Ok(())
}
