//! Repair of a log with corruption in acknowledged data: the member keeps its ballot and its acknowledged index, and continues
//! without the lost entries. It may not know how damage is found (see `recovery`) or how what is missing comes back (the consensus
//! core's).
//!
//! Invariant: **a member never speaks for entries or votes that it cannot show.** What was acknowledged and lost is
//! written into the log as *missing* before the damage is cut out of it, in the same step. While anything is missing the
//! member takes entries in but does not campaign, and votes only for a log that reaches as far as its own once did, so no
//! majority can come about without what it once helped to commit. Its newest ballot stands in every record and in the note
//! behind the last one, so it survives the loss of any of them. A member of which that cannot be said - its disk is empty,
//! or the end of its log is gone with the note - has forgotten promises that nobody else remembers: it is refused, and joins
//! as a new member.

use std::ops::ControlFlow;
use std::path::Path;

use log::salvage::KnownEnd;
use log::{Append, Salvage, Storage, salvage};
use raft::{Entries, LogId, Membership, SnapshotMeta, Ticket, Write};
use tracing::warn;

use super::layout::Layout;
use super::recovery::{RecoveryError, fold_record, not_understood};
use crate::{Batch, LogReplay, Options};
use member::wire::GROUP;
use member::{DurableMark, Logged, decode_logged, encode_missing, encode_records};

/// For a member that has nobody to fetch anything from.
const ALONE: &str = "The cluster has no other member to copy from: check the log with `conclave log verify`, or restore \
                     a backup with `conclave snapshot restore` into an empty data folder";
/// For a member that cannot know what it promised.
pub(super) const JOIN_AS_NEW: &str = "The member's votes are lost, so it must not rejoin as it is: remove the member and add \
                                      it again with an empty data folder";

/// Bytes of the records that continue a log, beside what grows with the number of members.
const ROOM: u64 = 1024;
/// Bytes that each member takes in a membership, generously.
const ROOM_PER_MEMBER: u64 = 64;

/// What is wrong with a log.
pub(super) struct Damage<'a> {
    /// In words, with file and offset.
    pub(super) what: String,
    /// The newest snapshot that is whole.
    pub(super) snapshot: Option<&'a SnapshotMeta>,
    /// Nothing of the log is of use: not even its beginning is covered by anything.
    pub(super) begin_anew: bool,
}

/// Whose log it is.
pub(super) struct LogRepair<'a> {
    pub(super) folder: &'a Path,
    pub(super) options: &'a Options,
    pub(super) log_options: &'a log::LogOptions,
}

/// How a log goes on where it was cut.
struct Continuation {
    /// What was read before the damage stays.
    keep: bool,
    /// The first record behind the cut.
    write: Write<Batch>,
    /// Where the log ends then, and who is a member there.
    last: LogId,
    membership: Membership,
}

impl LogRepair<'_> {
    /// Cuts the log where the damage begins and continues it with what this member promised and with what it misses.
    /// Gives the sentence for the diary.
    ///
    /// # Errors
    /// The member must not take part. Nothing was changed then, unless the storage failed.
    pub(super) fn cut_out<S: Storage>(&self, storage: &mut S, damage: &Damage<'_>) -> Result<String, RecoveryError> {
        let (left, promise, lost) = self.promised(storage)?.ok_or_else(|| self.refused(damage, JOIN_AS_NEW))?;
        let continuation = self.continuation(storage, &left, damage, promise)?;
        if continuation.membership.all_voters().into_iter().eq([self.options.id]) {
            return Err(self.refused(damage, ALONE));
        }
        let missing = Some(lost).filter(|&lost| continuation.last < lost);
        let mut records = vec![encode_one(continuation.write)];
        records.extend(missing.map(encode_missing));
        let parts: Vec<[&[u8]; 1]> = records.iter().map(|record| [record.as_slice()]).collect();
        let appends: Vec<Append<'_>> = parts.iter().map(|parts| Append { group: GROUP, parts }).collect();
        let note = DurableMark { ballot: promise.ballot, last: lost.max(continuation.last) }.encode();
        left.cut(storage, self.log_options, continuation.keep, &appends, &note)
            .map_err(|source| self.unreadable(source))?;
        let finding = match missing {
            None => format!("{}; no acknowledged entry is lost", damage.what),
            Some(lost) => format!(
                "{}; entries up to {lost} were acknowledged, and those up to {} are intact. The member copies the rest from \
                 its peers, and cannot become leader until then",
                damage.what, continuation.last
            ),
        };
        warn!("{finding}");
        Ok(finding)
    }

    /// What is left of the log, with the newest ballot and the newest entry that this member acknowledged; `None` if nothing tells.
    fn promised<S: Storage>(&self, storage: &mut S) -> Result<Option<(Salvage, DurableMark, LogId)>, RecoveryError> {
        let room = ROOM + ROOM_PER_MEMBER * self.options.members.len() as u64;
        let (mut promise, mut lost, mut unknown) = (DurableMark::default(), LogId::default(), None);
        let left = salvage(storage, room, |record| match decode_logged(record.bytes) {
            Some(Logged::Write(write)) => promise.add(&write),
            Some(Logged::Missing(missing)) => lost = lost.max(missing),
            None => unknown = unknown.or(Some(record.sequence)),
        });
        let left = left.map_err(|source| self.unreadable(source))?;
        if let Some(sequence) = unknown {
            return Err(not_understood(self.folder, sequence, "unknown format".into()));
        }
        match &left.end {
            KnownEnd::Read => {}
            KnownEnd::Unknown => return Ok(None),
            KnownEnd::Noted(note) => match DurableMark::decode(note.clone()) {
                Some(noted) => promise = noted,
                None => return Ok(None),
            },
        }
        Ok(Some((left, promise, lost.max(promise.last))))
    }

    fn continuation<S: Storage>(
        &self,
        storage: &mut S,
        left: &Salvage,
        damage: &Damage<'_>,
        promise: DurableMark,
    ) -> Result<Continuation, RecoveryError> {
        let initial = self.options.initial_membership();
        let (mut read, mut layout) = (LogReplay::new(initial.clone()).keeping(0), Layout::default());
        let unfit = left.replay(storage, |place, record| match fold_record(&mut read, &mut layout, place, record) {
            Ok(()) => ControlFlow::Continue(()),
            Err(why) => ControlFlow::Break(not_understood(self.folder, place.sequence, why)),
        });
        if let Some(unfit) = unfit.map_err(|source| self.unreadable(source))? {
            return Err(unfit);
        }
        let write = |base: Option<SnapshotMeta>, previous| Write {
            ticket: Ticket::NONE,
            ballot: Some(promise.ballot),
            cut: None,
            base,
            previous,
            append: Entries::none(),
        };
        let snapshot = damage.snapshot.cloned();
        let covered = snapshot.as_ref().map(|meta| meta.last);
        // What was read goes on, if it says where it begins or a snapshot does; or the snapshot stands alone.
        let mut ways = Vec::new();
        if left.can_keep() && !damage.begin_anew {
            if covered.is_none_or(|covered| covered <= read.last()) {
                ways.push((true, read.clone(), write(None, read.last())));
            }
            if let Some(covered) = covered {
                ways.push((true, read.clone(), write(snapshot.clone(), read.last())));
                ways.push((true, read.clone(), write(snapshot.clone(), covered)));
            }
        }
        ways.push((false, LogReplay::new(initial), write(snapshot, covered.unwrap_or_default())));
        for (keep, mut fold, write) in ways {
            if fold.add(write.clone()).is_ok()
                && let Ok(folded) = fold.finish()
            {
                let (last, membership) = (folded.last(), folded.membership().clone());
                return Ok(Continuation { keep, write, last, membership });
            }
        }
        Err(self.refused(damage, JOIN_AS_NEW))
    }

    fn refused(&self, damage: &Damage<'_>, advice: &'static str) -> RecoveryError {
        RecoveryError::Damaged { folder: self.folder.to_owned(), damage: damage.what.clone(), advice }
    }

    fn unreadable(&self, source: log::OpenError) -> RecoveryError {
        RecoveryError::Log { folder: self.folder.to_owned(), source: Box::new(source.into()) }
    }
}

fn encode_one(write: Write<Batch>) -> Vec<u8> {
    let records = encode_records(write, usize::MAX);
    records.into_iter().flat_map(|(_, parts)| parts).flatten().collect()
}
