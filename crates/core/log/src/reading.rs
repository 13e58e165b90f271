//! Streams records from a log, which may be open for writing. Only records with valid checksums are returned.
//!
//! A segment may be purged and used again while it is read. Its new records carry another generation, so the read
//! fails.
//!
//! The [crate's head](crate) defines the terms sequence, generation, chain, seal and mark.

use std::ops::ControlFlow;

use bytes::Bytes;

use crate::batch::Append;
use crate::disk::Disk;
use crate::error::OpenError;
use crate::format::{Fault, HEADER_BLOCK, RECORD_HEADER_LENGTH, RecordHeader, RecordKind, record_size, segment_name};
use crate::load::{Unreadable, load_header_if_readable};
use crate::log::Log;
use crate::options::LogOptions;
use crate::record::{Record, Sequence};
use crate::storage::Storage;
use crate::walk::{Cursor, Link, Stop};
use crate::window::{Content, Window};

/// The location of a record on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Place {
    /// The generation of its segment.
    pub generation: u64,
    /// Where its header begins, in bytes.
    pub offset: u64,
    /// The record's sequence number.
    pub sequence: Sequence,
}

/// Calls `visit` with each data record from `from` up to the durable record `last`. If `visit` breaks, returns its
/// value.
///
/// # Errors
/// A record is damaged or purged, or the storage fails. The records visited before the error are intact.
pub fn read_records<S: Storage, B>(
    storage: &mut S,
    mut from: Place,
    last: Sequence,
    mut visit: impl FnMut(Place, Record) -> ControlFlow<B>,
) -> Result<Option<B>, OpenError> {
    let mut disk = Disk { storage };
    let mut break_value = None;
    while from.sequence <= last && break_value.is_none() {
        let generation = from.generation;
        let file = disk.open(segment_name(generation))?;
        let damaged =
            |offset, fault| OpenError::Damaged { file: file.name.clone(), offset, sequence: None, fault, intact: None };

        // The first records of a truncated file are still readable.
        let length = disk.length(&file)?.min(LogOptions::SEGMENT_SIZE_MAX);
        let header = match load_header_if_readable(&mut disk, &file, generation, length)? {
            Ok(head) => head.header,
            Err(Unreadable::Fault(fault)) => return Err(damaged(0, fault)),
            Err(_) => return Err(damaged(0, Fault::SegmentHeader)),
        };

        let mut window = Window::new(&mut disk, &file, header.size.min(length));
        let position = usize::try_from(from.offset).unwrap_or(usize::MAX);
        // The checksum before the first record is unknown, so only generation and sequence identify that record. Each
        // later record must continue the chain.
        let first = RecordHeader::decode(window.at(position, RECORD_HEADER_LENGTH)?, 0, generation, header.salt);
        let mut cursor =
            Cursor { position, next: from.sequence.0, chain: first.map_or(0, |(first, _)| first.previous) };

        let stop = cursor.follow(&mut window, &header, &mut |link| {
            if let Some(record) = record_of(link) {
                let place = Place { generation, offset: link.offset as u64, sequence: record.sequence };
                break_value = visit(place, record).break_value();
            }
            break_value.is_none() && link.header.sequence < last.0
        })?;
        from = Place { generation: generation + 1, offset: HEADER_BLOCK, sequence: Sequence(cursor.next) };

        let fault = match (stop, window.lost().from(cursor.position)) {
            (None | Some(Stop::Sealed), _) => continue,
            (_, Some(lost)) => Fault::Lost { from: lost as u64 },
            (Some(Stop::Marked), None) => Fault::NoRecord,
            (Some(Stop::Broken(fault)), None) => fault,
        };
        return Err(damaged(cursor.position as u64, fault));
    }
    Ok(break_value)
}

/// Copies a data record out of the read buffer, so that it does not pin the buffer. `None` for seals and purges.
pub(crate) fn record_of(link: &Link<'_>) -> Option<Record> {
    (link.header.kind == RecordKind::Data).then(|| Record {
        group: link.header.group,
        sequence: Sequence(link.header.sequence),
        bytes: Bytes::copy_from_slice(link.body),
    })
}

impl<S: Storage> Log<S> {
    /// Visits all records, as [`read_records`] does. A purge drops only whole segments, so records below its bound may
    /// be among them.
    pub fn replay<B>(&mut self, visit: impl FnMut(Place, Record) -> ControlFlow<B>) -> Result<Option<B>, OpenError> {
        let status = self.status();
        let generation = self.sealed.front().map_or(status.generation, |oldest| oldest.generation);
        let first = Place { generation, offset: HEADER_BLOCK, sequence: status.first };
        read_records(&mut self.disk.storage, first, status.last, visit)
    }

    /// Loads all records into memory. Use it only for a short log.
    pub fn records(&mut self) -> Result<Vec<Record>, OpenError> {
        let mut records = Vec::new();
        self.replay(|_, record| {
            records.push(record);
            ControlFlow::<()>::Continue(())
        })?;
        Ok(records)
    }

    /// The places of the records of the batch that was appended last.
    ///
    /// # Panics
    /// The batch is longer than a segment.
    pub fn places_of(&self, batch: &[Append<'_>]) -> impl Iterator<Item = Place> {
        let sizes = batch.iter().map(|record| record_size(record.length()));
        let generation = self.active.header.generation;
        let first = self.next - batch.len() as u64;
        assert!(first >= self.active.header.first, "the batch is within one segment");
        let mut end = self.active.position - sizes.clone().sum::<u64>();
        (first..).zip(sizes).map(move |(sequence, size)| {
            end += size;
            Place { generation, offset: end - size, sequence: Sequence(sequence) }
        })
    }
}
