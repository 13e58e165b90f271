//! Lists the *spans* of an archive: the ranges without a gap, in which every revision can be restored. It lists all
//! objects, but reads only a few, and none if they are encrypted.

use std::io;

use raft::Body;
use state::{Delta, Edit};

use super::entries::read_entries;
use super::{Object, ObjectStore, RestorePoint, named};
use crate::BackupOptions;

/// The most objects that are read to find one end of a span. One is usually enough, unless its entries change no data,
/// like the no-ops of new leaders.
const READS_MAX: usize = 16;

/// A part of an archive without a gap.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ArchiveSpan {
    /// The ensemble's ID.
    pub ensemble_id: u64,
    /// The first snapshot. For a snapshot of the empty state, the time is that of the first change, or 0 without one.
    pub start: RestorePoint,
    /// The last change. For an encrypted archive, it is the last one known from a snapshot's name or the running
    /// member.
    pub end: RestorePoint,
    /// The number of its snapshots.
    pub snapshots: u64,
    /// The error from reading an object at one end of the span. Objects in between are not checked.
    pub problem: Option<String>,
}

/// The newest spans of an archive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ArchiveSpans {
    /// The spans, oldest first.
    pub spans: Vec<ArchiveSpan>,
    /// The number of older spans that the limit excludes.
    pub left_out: usize,
    /// See [`ObjectStore::listed_bytes`].
    pub listed_bytes: u64,
}

/// A span derived from object names alone. It ends at its last snapshot until the entries are read.
struct Run<'a> {
    span: ArchiveSpan,
    /// The last entry that follows without a gap.
    reach: u64,
    entries: Vec<&'a Object>,
}

/// The newest `limit` spans of the archive that a member with these options writes.
///
/// # Errors
/// The archive cannot be listed.
pub fn spans(options: &BackupOptions, limit: usize) -> io::Result<ArchiveSpans> {
    let saved = options.progress.saved();
    let mut store = options.place.read()?;
    let mut objects: Vec<Object> = store.list()?.iter().filter_map(|name| Object::parse(name)).collect();
    objects.sort_unstable();
    let mut runs = runs(&objects);
    // A restored ensemble has higher revisions than the one that it comes from.
    runs.sort_by_key(|run| (run.span.start.revision, run.span.start.unix_milliseconds));
    let left_out = runs.len().saturating_sub(limit);
    let listed_bytes = store.listed_bytes();
    let is_encrypted = options.place.keys().is_some();
    let runs = runs.into_iter().skip(left_out);
    let spans = runs.map(|run| if is_encrypted { run.ending_at(saved) } else { run.read_ends(&mut *store) }).collect();
    Ok(ArchiveSpans { spans, left_out, listed_bytes })
}

/// Groups the sorted objects into spans. It takes linear time, because a week of backups has over 100,000 objects.
fn runs(objects: &[Object]) -> Vec<Run<'_>> {
    let mut entries = objects.iter().peekable();
    let mut runs: Vec<Run<'_>> = Vec::new();
    for object in objects {
        let Object::Snapshot { ensemble, index, revision, time_milliseconds } = *object else { break };
        let point = RestorePoint { index, revision, unix_milliseconds: time_milliseconds };
        if let Some(run) = runs.last_mut().filter(|run| run.span.ensemble_id == ensemble && index <= run.reach) {
            run.span.end = point;
            run.span.snapshots += 1;
            continue;
        }

        let span = ArchiveSpan { ensemble_id: ensemble, start: point, end: point, snapshots: 1, problem: None };
        let mut run = Run { span, reach: index, entries: Vec::new() };
        let following = |reach: u64| Object::Entries { ensemble, first: reach.saturating_add(1), last: u64::MAX };
        while let Some(next) = entries.next_if(|next| **next <= following(run.reach)) {
            if let Object::Entries { ensemble: of, last, .. } = *next
                && of == ensemble
                && last > run.reach
            {
                run.reach = last;
                run.entries.push(next);
            }
        }
        runs.push(run);
    }
    runs
}

impl Run<'_> {
    /// Finds the span's end without reading an object. `saved` is the ensemble's ID and a restore point that the
    /// running member reports. That point counts only if it lies between the span's last snapshot and its last entry.
    fn ending_at(self, saved: Option<(u64, RestorePoint)>) -> ArchiveSpan {
        let Run { span, reach, .. } = self;
        let own =
            saved.filter(|(of, point)| *of == span.ensemble_id && (span.end.index..=reach).contains(&point.index));
        ArchiveSpan { end: own.map_or(span.end, |(_, point)| point), ..span }
    }

    /// Reads entries to find the span's last change, and the time of its first change if the first snapshot has none.
    fn read_ends(self, store: &mut dyn ObjectStore) -> ArchiveSpan {
        let Run { mut span, entries, .. } = self;
        let mut read = |object: &&Object| {
            changes(store, **object).unwrap_or_else(|error| {
                span.problem = Some(error.to_string());
                None
            })
        };
        if let Some((_, last)) = entries.iter().rev().take(READS_MAX).find_map(&mut read)
            && last.index > span.end.index
        {
            span.end = last;
        }
        if span.start.unix_milliseconds == 0
            && let Some((first, _)) = entries.iter().take(READS_MAX).find_map(&mut read)
        {
            span.start.unix_milliseconds = first.unix_milliseconds;
        }
        span
    }
}

/// The restore points after the first and the last change in an `entries` object.
fn changes(store: &mut dyn ObjectStore, object: Object) -> io::Result<Option<(RestorePoint, RestorePoint)>> {
    let Object::Entries { first, last, .. } = object else { return Ok(None) };
    let mut found = None;
    for (index, entry) in (first..=last).zip(read_entries(store, object)?) {
        let Body::Command(batch) = &entry.body else { continue };
        for bytes in &batch.deltas() {
            let delta = Delta::decode(bytes).map_err(|problem| named(&object.name(), &problem))?;
            let revision = match delta.edits().next() {
                Some(Ok(Edit::Advance { revision })) => revision,
                _ => delta.prepared_on().saturating_add(delta.claims_revision().into()),
            };
            let point = RestorePoint { index, revision, unix_milliseconds: delta.time_milliseconds() };
            found = Some((found.map_or(point, |(first, _)| first), point));
        }
    }
    Ok(found)
}
