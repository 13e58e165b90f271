//! The local part of the repair of a damaged log, at the start. The running member fetches the rest from its peers.
//!
//! A new log begins after the newest snapshot. The old segments are *set aside* (renamed), and their intact entries are
//! appended again, up to the first gap. So damage that the snapshot covers loses nothing, and the entries after a gap
//! wait until it is filled.
//!
//! Invariants:
//! - **No segment is removed before the log holds its entries again**, or a leader's entries reach as far.
//! - **A member never forgets a vote or an acknowledgement.** The new log begins with the ballot (term and vote), and
//!   marks the last acknowledged entry as *missing*. Until the log reaches that entry, the member does not campaign,
//!   and votes only for candidates whose log reaches it.
//!
//! Every record holds the ballot, and so does the *end note*, a summary that follows the last record. If the log's end
//! is lost with its note, the member cannot know its *promises*: its vote and its acknowledgements. Its start is
//! refused, and it must join as a new member.

use std::path::Path;

use log::aside::{SegmentFile, segment_files};
use log::salvage::KnownEnd;
use log::{Append, AppendError, Salvage, Sequence, Storage, salvage};
use raft::{Entries, Fetch, Index, LogId, NodeId, Reader, Recovered, SnapshotMeta, Ticket, Write};

use super::error::{RecoveryError, check_history, not_understood};
use crate::shell::log::intact_entries::IntactEntries;
use crate::shell::log::writer::LogWriter;
use crate::{Batch, Options};
use member::wire::GROUP;
use member::{DurableMark, Logged, decode_logged, encode_missing, encode_records};

/// Advice for a member without peers.
const ALONE: &str = "The cluster has no other member to copy from: check the log with `conclave log verify`, or restore \
                     a backup with `conclave snapshot restore` into an empty data folder. `conclave member recover-majority` \
                     goes on with the writes before the damage";
/// Advice for a member whose votes are lost.
pub(super) const JOIN_AS_NEW: &str = "The member's votes are lost, so it must not rejoin as it is: remove the member and add \
                                      it again with an empty data folder. If it is the only member, or the others have no \
                                      quorum, keep this folder for `conclave member recover-majority`, or restore a backup";

/// Bytes of entries that are copied with one sync.
const COPY_BYTES: usize = 1 << 20;

/// The input of a repair.
pub(super) struct Damage<'a> {
    /// A description of the damage, with file and offset.
    pub(super) description: &'a str,
    /// The newest intact snapshot.
    pub(super) snapshot: Option<&'a SnapshotMeta>,
}

/// The folder and the options of the log to repair.
pub(super) struct LogRepair<'a> {
    pub(super) folder: &'a Path,
    pub(super) options: &'a Options,
    pub(super) log_options: &'a log::LogOptions,
}

/// The vote and the acknowledgements that a possibly damaged log records.
pub struct Promises {
    /// The log's newest ballot, the last entry that the member acknowledged, and the newest commit.
    pub mark: DurableMark,
    /// Whether the end of the log was found. Otherwise the member may have promised more than `mark`.
    pub is_complete: bool,
    /// The sequence number of the first record of an unknown format.
    pub unsupported: Option<Sequence>,
    /// The result of the scan of the segments, which is needed to replace the log.
    salvage: Salvage,
}

impl Promises {
    /// Reads a log, and changes nothing.
    ///
    /// # Errors
    /// The storage fails.
    pub fn read<S: Storage>(log: &mut S) -> Result<Promises, log::OpenError> {
        let mut mark = DurableMark::default();
        let mut lost = LogId::default();
        let mut unsupported = None;
        let salvage = salvage(log, |record| match decode_logged(record.bytes) {
            Some(Logged::Write(write)) => mark.add(&write),
            Some(Logged::Missing(missing)) => lost = lost.max(missing),
            None => unsupported = unsupported.or(Some(record.sequence)),
        })?;
        let note = DurableMark::decode(salvage.note.clone());
        let known = match salvage.end {
            KnownEnd::Read => Some(DurableMark { committed: note.unwrap_or_default().committed, ..mark }),
            KnownEnd::Noted => note,
            KnownEnd::Unknown => None,
        };
        let mark = known.unwrap_or(mark);
        let mark = DurableMark { last: mark.last.max(lost), ..mark };
        Ok(Promises { mark, is_complete: known.is_some(), unsupported, salvage })
    }
}

impl LogRepair<'_> {
    /// Sets the log aside, and begins a new one with the snapshot and this member's promises.
    ///
    /// # Errors
    /// The log cannot be repaired safely, so the member must not start. Nothing was changed, unless the storage failed.
    pub(super) fn replace_log<S: Storage>(&self, storage: &mut S, damage: &Damage<'_>) -> Result<(), RecoveryError> {
        let Promises { mark, is_complete, unsupported, salvage } =
            Promises::read(storage).map_err(|source| self.unreadable(source))?;
        if let Some(sequence) = unsupported {
            return Err(not_understood(self.folder, sequence, "unknown format".into()));
        }
        if !is_complete {
            return Err(self.refused(damage, JOIN_AS_NEW));
        }
        check_history(&self.options.data, damage.snapshot, mark.committed)?;

        let covered = damage.snapshot.map_or_else(LogId::default, |meta| meta.last);
        let intact = self.index(storage, |_| true)?;
        if intact.spans.reach(covered, mark.last) < mark.last && self.is_alone(intact, damage.snapshot) {
            return Err(self.refused(damage, ALONE));
        }

        let write = Write {
            ticket: Ticket::NONE,
            ballot: Some(mark.ballot),
            cut: None,
            base: damage.snapshot.cloned(),
            previous: covered,
            append: Entries::none(),
        };
        let mut records = vec![encode_one(write)];
        if covered < mark.last {
            records.push(encode_missing(mark.last));
        }

        let parts: Vec<[&[u8]; 1]> = records.iter().map(|record| [record.as_slice()]).collect();
        let appends: Vec<Append<'_>> = parts.iter().map(|parts| Append { group: GROUP, parts }).collect();
        let note = DurableMark { last: mark.last.max(covered), ..mark }.encode();
        salvage.replace_log(storage, self.log_options, &appends, &note).map_err(|source| self.unreadable(source))
    }

    /// The intact entries of the chosen segments.
    pub(super) fn index<S: Storage>(
        &self,
        storage: &mut S,
        is_chosen: fn(&SegmentFile) -> bool,
    ) -> Result<IntactEntries, RecoveryError> {
        let files = segment_files(storage).map(|files| files.into_iter().filter(is_chosen).collect());
        files.and_then(|files| IntactEntries::index(storage, files)).map_err(|source| self.unreadable(source.into()))
    }

    /// Whether the newest membership on this disk has no other member. Learners count, because they have entries too.
    fn is_alone(&self, intact: IntactEntries, snapshot: Option<&SnapshotMeta>) -> bool {
        let known = intact.membership.into_iter().chain(snapshot.map(|meta| (meta.last, meta.membership.clone())));
        let newest = known.max_by_key(|(id, _)| *id).map(|(_, membership)| membership);
        newest.unwrap_or_else(|| self.options.initial_membership()).members().into_iter().eq([self.options.id])
    }

    fn refused(&self, damage: &Damage<'_>, advice: &'static str) -> RecoveryError {
        RecoveryError::Damaged { folder: self.folder.to_owned(), damage: damage.description.to_owned(), advice }
    }

    fn unreadable(&self, source: log::OpenError) -> RecoveryError {
        RecoveryError::Log { folder: self.folder.to_owned(), source: Box::new(source.into()) }
    }
}

/// Appends the entries that were set aside, up to the first gap. A failed read or a full disk leaves the rest to the
/// running member.
pub(super) fn append_intact_entries<S: Storage>(
    writer: &mut LogWriter<S>,
    log: &Recovered<Batch>,
) -> Result<(), AppendError> {
    let mut end = log.last();
    let target = log.missing.unwrap_or_default();
    while let Some(span) = log.set_aside.next_held(end, target) {
        let first = span.first();
        let last = span.last.index;
        let fetch = Fetch { reader: Reader::SetAside(NodeId(0)), first, last, weight: COPY_BYTES };
        let Ok(append) = writer.read(&fetch) else { break };
        let previous = end;
        end = LogId::new(first.term, Index(previous.index.0 + append.len() as u64));
        writer.take([Write { ticket: Ticket::NONE, ballot: None, cut: None, base: None, previous, append }]);
        writer.flush()?;
        if writer.shortage().is_some_and(|shortage| shortage.waits) {
            break;
        }
    }
    Ok(())
}

/// Describes the damage and the lost entries, for the diary.
pub(super) fn report(description: &str, log: &Recovered<Batch>) -> String {
    match log.missing {
        None => format!("{description}; no acknowledged entry is lost"),
        Some(lost) => format!(
            "{description}; entries up to {lost} were acknowledged, and the log now ends at {}. The member keeps the other intact \
             entries, copies the rest from its peers, and cannot become leader until then",
            log.last()
        ),
    }
}

fn encode_one(write: Write<Batch>) -> Vec<u8> {
    let records = encode_records(write, usize::MAX);
    records.into_iter().flat_map(|(_, parts)| parts).flatten().collect()
}
