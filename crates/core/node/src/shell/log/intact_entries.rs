//! An index of the intact entries in damaged segments, which a log repair reads.
//!
//! Each record holds the ID of the entry before its first one. So a record is usable without its neighbours, and in any
//! order.

use std::ops::ControlFlow;

use log::aside::SegmentFile;
use log::{Storage, StorageError};
use member::{Batch, DurableMark, Logged, decode_logged};
use raft::{Body, Entries, Fetch, Index, LogId, Membership, Span, Spans, Write};

use super::collector::Collector;

/// Bytes of log between two indexed records. A read scans up to this much before its first entry.
pub(super) const INDEX_INTERVAL_BYTES: u64 = 64 << 10;

/// The intact entries of some segments of one folder. The index has one item for each 64 KiB, term and gap.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct IntactEntries {
    files: Vec<IndexedFile>,
    /// The terms and indexes of all intact entries, as ranges.
    pub spans: Spans,
    /// The newest membership, with the ID of the entry or snapshot that holds it.
    pub membership: Option<(LogId, Membership)>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct IndexedFile {
    file: SegmentFile,
    /// Entries, with the offset of the record that holds the first of them.
    places: Vec<(Span, u64)>,
    /// The last entry of the log when the segment was closed. `None` if its closing record was not found.
    last: Option<LogId>,
    /// The live log has reached `last` again, so the file can be removed.
    is_superseded: bool,
}

impl IntactEntries {
    /// Reads these segments from their first byte to their last.
    ///
    /// # Errors
    /// The storage fails.
    pub fn index<S: Storage>(storage: &mut S, files: Vec<SegmentFile>) -> Result<IntactEntries, StorageError> {
        let mut all = IntactEntries::default();
        for file in files {
            let mut places = Vec::new();
            let mut end = None::<DurableMark>;
            let is_sealed = file.scan(storage, 0, &mut |place, record| {
                if let Some(Logged::Write(write)) = decode_logged(record.bytes) {
                    all.add(&write, place.offset, &mut places);
                    end.get_or_insert_default().add(&write);
                }
                ControlFlow::Continue(())
            })?;
            let last = if is_sealed { end.map(|end| end.last) } else { None };
            all.files.push(IndexedFile { file, places, last, is_superseded: false });
        }
        Ok(all)
    }

    fn add(&mut self, write: &Write<Batch>, offset: u64, places: &mut Vec<(Span, u64)>) {
        if let Some(base) = &write.base {
            self.add_membership(base.last, &base.membership);
        }
        let mut previous = write.previous;
        for entry in &write.append {
            let span = Span { previous, last: LogId::new(entry.term, previous.index.next()) };
            match places.last_mut() {
                Some((near, at))
                    if near.last == previous && previous.term == entry.term && offset < *at + INDEX_INTERVAL_BYTES =>
                {
                    near.last = span.last;
                }
                _ => places.push((span, offset)),
            }
            if let Body::Membership(membership) = &entry.body {
                self.add_membership(span.last, membership);
            }
            self.spans.add(span);
            previous = span.last;
        }
    }

    fn add_membership(&mut self, id: LogId, membership: &Membership) {
        if self.membership.as_ref().is_none_or(|(newest, _)| *newest < id) {
            self.membership = Some((id, membership.clone()));
        }
    }

    /// The files and offsets from which an entry can be read. There are several if it was truncated and written again,
    /// or if the log was damaged twice.
    pub(in crate::shell) fn find(&self, id: LogId) -> Vec<(SegmentFile, u64)> {
        let places = self.files.iter().flat_map(|file| file.places.iter().map(move |place| (file, place)));
        places.filter(|(_, (span, _))| span.holds(id)).map(|(file, (_, offset))| (file.file.clone(), *offset)).collect()
    }

    /// Reads the first entry of `fetch`, and some of those that follow it.
    ///
    /// # Errors
    /// No segment gives the first entry.
    pub fn read<S: Storage>(&self, storage: &mut S, fetch: &Fetch) -> Result<Entries<Batch>, String> {
        read_at(storage, &self.find(fetch.first), fetch)
    }

    /// Notes a write to the live log. A segment is superseded once the log holds its last entry, or a snapshot covers
    /// that index. Each other entry of the segment precedes that entry, or a leader has truncated it.
    pub(in crate::shell) fn note_written(&mut self, write: &Write<Batch>) {
        let covered = write.base.as_ref().map_or(Index::ZERO, |base| base.last.index);
        for file in &mut self.files {
            let Some(last) = file.last else { continue };
            let position = last.index.0.checked_sub(write.previous.index.0 + 1);
            let entry = position.and_then(|position| write.append.get(usize::try_from(position).ok()?));
            file.is_superseded |= last.index <= covered || entry.is_some_and(|entry| entry.term == last.term);
        }
    }

    /// Takes the superseded segments out of the index. With `is_whole` the live log misses no entry, and all are taken.
    pub(in crate::shell) fn take_unneeded(&mut self, is_whole: bool) -> Vec<SegmentFile> {
        self.files.extract_if(.., |file| is_whole || file.is_superseded).map(|file| file.file).collect()
    }
}

/// Tries each file and offset, until one yields the first entry of `fetch`.
pub(in crate::shell) fn read_at<S: Storage>(
    storage: &mut S,
    places: &[(SegmentFile, u64)],
    fetch: &Fetch,
) -> Result<Entries<Batch>, String> {
    let mut problem = "no log file holds it".to_owned();
    for (file, offset) in places {
        let mut collector = Collector::new(fetch);
        let read = file.scan(storage, *offset, &mut |_, record| collector.add(record));
        if let Some(entries) = collector.finish() {
            return Ok(entries);
        }
        problem = read.map_or_else(|failure| failure.to_string(), |_| problem);
    }
    Err(problem)
}
