//! The tail check: finds the end of the log, and distinguishes a torn write from corruption. Recovery acts on the
//! verdict, and the inspector reports it. The [crate's head](crate) defines the terms chain, sequence, mark and seal.
//!
//! # The problem
//!
//! Both faults break the chain of records. A torn write was never acknowledged, so truncating it is safe. Truncating at
//! a corrupt record would silently drop acknowledged votes and entries.
//!
//! # The rule
//!
//! Follow the chain until it breaks where record `n` is expected, then search the rest of the log. Each intact record
//! header, mark and segment header proves some sequence durable, and so does the file `last-stop`.
//!
//! - If `n` or a later record is proven durable, the log is damaged.
//! - It is also damaged if a crash cannot explain the rest: an unreadable block, or a later segment that was used.
//! - Otherwise `n` belongs to a batch whose sync had not returned, and the log ends before `n`.
//!
//! # Example
//!
//! ```text
//! [7] [8 broken] [9 durable=7]                   torn: 8 and 9 are one batch, and its sync is not proven
//! [7] [8 broken] [9 durable=8]                   damaged: 9 was written after the sync of 8
//! [7] [8 broken] [9 durable=7] [mark durable=9]  damaged: the mark was written after the sync of both
//! ```
//!
//! # Limits
//!
//! Only the mark proves the last batch durable. It survives the death of the process, but reaches the disk only with
//! the kernel's write-back. Until then, a power loss together with damage to that batch looks like a torn tail. So does
//! a zeroed block that held the mark and the last records, unless [`Log::stop`](crate::Log::stop) recorded them.

use crate::error::{OpenError, StorageError};
use crate::format::{Fault, SegmentHeader, segment_name};
use crate::record::Sequence;
use crate::walk::{Cursor, Evidence, Link, Stop, purged_before};
use crate::window::Content;

/// The facts about one segment that the verdict needs.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Outline {
    pub(crate) header: SegmentHeader,
    /// The byte offset at which the chain ends.
    pub(crate) position: usize,
    /// The sequence expected at that offset.
    pub(crate) next: u64,
    /// The checksum of the last header in the chain.
    pub(crate) chain: u32,
    /// The reason why the chain ends.
    pub(crate) stop: Stop,
    /// The intact headers after the end. The space after a seal is not searched.
    pub(crate) evidence: Evidence,
    /// The offset from which the file holds only zeros. It is 0 for a sealed segment.
    pub(crate) written: usize,
    /// The highest sequence that a header in this segment proves durable.
    durable: u64,
    /// The oldest live generation, according to this segment's header and purge records.
    oldest: u64,
}

impl Outline {
    /// Reads a whole segment, and calls `visit` with each record of its chain. If an unreadable block follows a break,
    /// the fault is [`Fault::Lost`], because that block may hold records.
    pub(crate) fn read(
        content: &mut dyn Content,
        header: SegmentHeader,
        visit: &mut dyn FnMut(&Link<'_>),
    ) -> Result<Outline, StorageError> {
        let mut durable = header.durable();
        let mut oldest = header.oldest;
        let mut cursor = Cursor::new(&header);
        let stop = cursor.follow(content, &header, &mut |link| {
            durable = durable.max(link.header.durable);
            oldest = oldest.max(purged_before(link).unwrap_or(0));
            visit(link);
            true
        })?;
        let Cursor { position, next, chain } = cursor;
        let stop = stop.expect("a walk ends with a reason");

        let (evidence, written) = match stop {
            Stop::Sealed => (Evidence::default(), 0),
            Stop::Marked | Stop::Broken(_) => Evidence::at_or_after(content, &header, position)?,
        };
        let stop = match (stop, content.lost().from(position)) {
            (Stop::Broken(_), Some(from)) => Stop::Broken(Fault::Lost { from: from as u64 }),
            (stop, _) => stop,
        };

        let durable = durable.max(evidence.durable);
        Ok(Outline { header, position, next, chain, stop, evidence, written, durable, oldest })
    }

    pub(crate) fn durable(&self) -> u64 {
        self.durable
    }

    pub(crate) fn oldest(&self) -> u64 {
        self.oldest
    }

    /// Whether a record was ever appended to the segment.
    pub(crate) fn is_used(&self) -> bool {
        self.next > self.header.first || self.evidence.records > 0
    }
}

/// A segment file as it was read: its outline, or why it has none.
#[derive(Clone, Debug)]
pub(crate) struct SegmentScan {
    pub(crate) file: String,
    pub(crate) generation: u64,
    pub(crate) outline: Result<Outline, Fault>,
}

/// The live segments, as indexes into the list of scans.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Extent {
    /// The first live segment. Earlier ones are purged, or belong to a damaged log that a salvage has replaced.
    pub(crate) begin: usize,
    /// The last live segment. At most one empty segment follows.
    pub(crate) end: usize,
}

/// Finds the live segments among `scans`, which ascend by generation, or returns the damage. The caller knows that
/// generations before `purged` are purged, and that records up to `durable` are acknowledged.
pub(crate) fn verdict(scans: &[&SegmentScan], purged: u64, durable: u64) -> Result<Extent, OpenError> {
    let oldest = scans.iter().filter_map(|scan| scan.outline.as_ref().ok()).map(|outline| outline.oldest).max();
    let oldest = oldest.unwrap_or(1).max(purged);
    let begin = scans.iter().take_while(|scan| scan.generation < oldest).count();
    let live = &scans[begin..];
    let outlines = readable(live)?;
    let end = find_end(live, &outlines, oldest).map_err(|error| match error {
        // Damage at the end can hide purge records, so purged segments seem to be missing. Report the cause.
        OpenError::MissingSegment { .. } => damage_at_end(live, &outlines).unwrap_or(error),
        error => error,
    })?;
    check_tail(&live[end].file, outlines[end], &outlines[end + 1..], durable)?;
    Ok(Extent { begin, end: begin + end })
}

fn readable<'a>(live: &[&'a SegmentScan]) -> Result<Vec<&'a Outline>, OpenError> {
    let mut outlines: Vec<&Outline> = Vec::with_capacity(live.len());
    for scan in live {
        match &scan.outline {
            Ok(outline) => outlines.push(outline),
            Err(fault) => {
                let expected = outlines.last().map(|before| before.next);
                return Err(damaged(&scan.file, 0, expected, *fault, None));
            }
        }
    }
    Ok(outlines)
}

/// The segment in which the log ends: the first whose chain does not end with a seal.
fn find_end(live: &[&SegmentScan], outlines: &[&Outline], oldest: u64) -> Result<usize, OpenError> {
    // The first sequence and the seal checksum that the next header must have. They are unknown for the oldest live
    // segment if its predecessor is purged.
    let mut link = (oldest == 1).then_some((1, 0));
    let mut expected = oldest;
    for (position, (scan, outline)) in live.iter().zip(outlines).enumerate() {
        let header = outline.header;
        if header.generation != expected {
            return Err(OpenError::MissingSegment { file: segment_name(expected) });
        }
        if let Some((first, previous)) = link
            && (header.first, header.previous) != (first, previous)
        {
            return Err(damaged(&scan.file, 0, Some(first), Fault::Unlinked, None));
        }
        if outline.stop != Stop::Sealed {
            return Ok(position);
        }
        link = Some((outline.next, outline.chain));
        expected += 1;
    }
    Err(OpenError::MissingSegment { file: segment_name(expected) })
}

/// Returns an error if the first unsealed segment is damaged, or if all segments are sealed.
fn damage_at_end(live: &[&SegmentScan], outlines: &[&Outline]) -> Option<OpenError> {
    let Some(end) = outlines.iter().position(|outline| outline.stop != Stop::Sealed) else {
        return Some(OpenError::MissingSegment { file: segment_name(outlines.last()?.header.generation + 1) });
    };
    check_tail(&live[end].file, outlines[end], &outlines[end + 1..], 0).err()
}

/// Applies the rule in this file's head to the segment `end`. `successors` are the segments after it.
fn check_tail(file: &str, end: &Outline, successors: &[&Outline], durable: u64) -> Result<(), OpenError> {
    let durable = successors.iter().map(|outline| outline.durable).fold(end.evidence.durable.max(durable), u64::max);
    let acknowledged = durable >= end.next;
    let lost = matches!(end.stop, Stop::Broken(Fault::Lost { .. }));
    // An interrupted roll leaves at most one successor, which is empty. A crash leaves no unreadable block.
    if !acknowledged && !lost && successors.len() <= 1 && !successors.iter().any(|outline| outline.is_used()) {
        return Ok(());
    }
    let fault = match end.stop {
        Stop::Broken(fault) => fault,
        Stop::Marked | Stop::Sealed => Fault::NoRecord,
    };
    let intact = end.evidence.intact.or(successors.first().map(|outline| outline.header.first));
    let expected = (acknowledged || !lost).then_some(end.next);
    Err(damaged(file, end.position as u64, expected, fault, intact))
}

fn damaged(file: &str, offset: u64, sequence: Option<u64>, fault: Fault, intact: Option<u64>) -> OpenError {
    let sequence = sequence.map(Sequence);
    let intact = intact.map(Sequence);
    OpenError::Damaged { file: file.to_owned(), offset, sequence, fault, intact }
}
