//! Scrubbing: verifies the checksums of a segment while the log is in use. It only reads, one piece per step, so the
//! caller controls the rate.
//!
//! A segment may be purged and reused during the scrub. So the caller must confirm damage by opening the segment again
//! by its name.
//!
//! The [crate's head](crate) defines the terms generation, chain, seal and mark.

use crate::disk::{Disk, Named};
use crate::error::StorageError;
use crate::format::{
    Fault, FileKind, HEADER_BLOCK, HEADER_BLOCK_LENGTH, RECORD_HEADER_LENGTH, RecordHeader, SegmentHeader, record_size,
    segment_name,
};
use crate::load::{Unreadable, load_header};
use crate::record::Sequence;
use crate::storage::Storage;
use crate::walk::{Stop, Walk};

/// Bytes that are read at a time.
const PIECE: usize = 256 << 10;

/// The live segments, by their generations, the oldest first.
///
/// # Errors
/// The storage fails.
pub fn segments<S: Storage>(storage: &mut S) -> Result<Vec<u64>, StorageError> {
    let mut generations = Vec::new();
    for name in (Disk { storage }).list()? {
        if let FileKind::Segment(generation) = FileKind::of(&name) {
            generations.push(generation);
        }
    }
    generations.sort_unstable();
    Ok(generations)
}

/// The result of one step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// This number of bytes was read without finding damage. More steps follow.
    Read(usize),
    /// The segment is intact up to its seal, or up to the last durable record.
    Whole,
    /// The segment is corrupt.
    Damaged {
        /// The byte offset of the damage.
        offset: u64,
        /// The kind of damage.
        fault: Fault,
    },
}

/// A segment that is being read.
pub struct Scrub<F> {
    file: Named<F>,
    durable: Sequence,
    progress: Result<Progress, Step>,
}

/// The position of a scrub in a segment whose header block is intact.
struct Progress {
    header: SegmentHeader,
    /// The start of a record that is not completely read yet. `begin` is its offset in the file.
    rest: Vec<u8>,
    begin: u64,
    next: u64,
    chain: u32,
}

impl<F> Scrub<F> {
    /// Opens a segment and drops its page cache. The scrub stops at the record `durable`, because the log may be
    /// writing later ones.
    ///
    /// # Errors
    /// The storage fails, or the file no longer exists.
    pub fn open<S: Storage<File = F>>(
        storage: &mut S,
        generation: u64,
        durable: Sequence,
    ) -> Result<Scrub<F>, StorageError> {
        let mut disk = Disk { storage };
        let file = disk.open(segment_name(generation))?;
        disk.drop_cache(&file)?;
        let length = disk.length(&file)?;
        let progress = match load_header(&mut disk, &file, generation, length)? {
            Err(Unreadable::Fault(fault)) => Err(Step::Damaged { offset: 0, fault }),
            Err(_) => Err(Step::Damaged { offset: 0, fault: Fault::SegmentHeader }),
            Ok(head) => begin(&mut disk, &file, head.header, length)?,
        };
        Ok(Scrub { file, durable, progress })
    }

    /// The name of the file.
    pub fn name(&self) -> &str {
        &self.file.name
    }

    /// Reads a piece and follows the chain through it.
    ///
    /// # Errors
    /// The storage fails. The caller should treat an unreadable segment as damaged.
    pub fn step<S: Storage<File = F>>(&mut self, storage: &mut S) -> Result<Step, StorageError> {
        let progress = match &mut self.progress {
            Err(step) => return Ok(*step),
            Ok(progress) => progress,
        };
        let Progress { header, rest, begin, next, chain } = progress;

        let from = rest.len();
        let end = *begin + from as u64;
        let count = usize::try_from(header.size.saturating_sub(end)).unwrap_or(usize::MAX).min(PIECE);
        rest.resize(from + count, 0);
        Disk { storage }.read_at(&self.file, end, &mut rest[from..])?;

        let mut walk = Walk::resume(rest, *header, *next, *chain);
        while count == 0 || holds_whole(&rest[walk.position..], header) {
            if walk.next > self.durable.0 || walk.next().is_none() {
                break;
            }
        }

        let position = walk.position;
        let stop = walk.stop;
        *next = walk.next;
        *chain = walk.chain;
        rest.drain(..position);
        *begin += position as u64;

        Ok(match stop {
            None if *next > self.durable.0 => Step::Whole,
            None => Step::Read(count),
            Some(Stop::Sealed) => Step::Whole,
            // A mark is valid only at the end of the log, but a durable record is expected here.
            Some(Stop::Marked) => Step::Damaged { offset: *begin, fault: Fault::NoRecord },
            Some(Stop::Broken(fault)) => Step::Damaged { offset: *begin, fault },
        })
    }
}

/// Checks the file's length, and compares its first block with the encoding of `header`.
fn begin<S: Storage>(
    disk: &mut Disk<S>,
    file: &Named<S::File>,
    header: SegmentHeader,
    length: u64,
) -> Result<Result<Progress, Step>, StorageError> {
    if header.size != length || length < HEADER_BLOCK {
        return Ok(Err(Step::Damaged { offset: 0, fault: Fault::Length { found: length } }));
    }
    let mut block = [0; HEADER_BLOCK_LENGTH];
    disk.read_at(file, 0, &mut block)?;
    if let Some(offset) = header.block().iter().zip(&block).position(|(written, found)| written != found) {
        return Ok(Err(Step::Damaged { offset: offset as u64, fault: Fault::SegmentHeader }));
    }
    let next = header.first;
    let chain = header.chain();
    Ok(Ok(Progress { header, rest: Vec::new(), begin: HEADER_BLOCK, next, chain }))
}

/// Whether `bytes` are enough for a decision: they start with a complete record or with an invalid header.
fn holds_whole(bytes: &[u8], header: &SegmentHeader) -> bool {
    if bytes.len() < RECORD_HEADER_LENGTH {
        return false;
    }
    match RecordHeader::decode(bytes, 0, header.generation, header.salt) {
        None => true,
        Some((record, _)) => bytes.len() as u64 >= record_size(u64::from(record.length)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory::MemoryStorage;
    use crate::{Append, Log, LogOptions};

    /// The last sequence in the log of `written`: 40 data records and 3 seals.
    const DURABLE: Sequence = Sequence(43);

    /// A log of several segments, closed.
    fn written() -> MemoryStorage {
        let options = LogOptions { segment_size: LogOptions::SEGMENT_SIZE_MIN, salt: 7, ..LogOptions::default() };
        let (mut log, ..) = Log::open(MemoryStorage::default(), options).expect("opens");
        for number in 0..40_u8 {
            log.append(&[Append { group: 0, parts: &[&vec![number; 1000 + usize::from(number)]] }]).expect("appends");
        }
        assert_eq!(log.status().last, DURABLE);
        log.close().expect("closes")
    }

    fn read(storage: &mut MemoryStorage, generation: u64) -> Step {
        let mut scrub = Scrub::open(storage, generation, DURABLE).expect("opens");
        loop {
            match scrub.step(storage).expect("reads") {
                Step::Read(_) => {}
                end => return end,
            }
        }
    }

    #[test]
    fn every_flipped_byte_of_a_sealed_segment_is_found_where_its_record_begins() {
        let mut storage = written();
        let generations = segments(&mut storage).expect("lists");
        assert!(generations.len() >= 2, "{generations:?}");
        for &generation in &generations {
            assert_eq!(read(&mut storage, generation), Step::Whole, "{generation}");
        }
        let name = segment_name(generations[1]);
        let length = storage.content(&name).expect("is there").len();
        let mut found = 0;
        for at in 0..length {
            storage.edit(&name, |bytes| bytes[at] ^= 0x20);
            match read(&mut storage, generations[1]) {
                Step::Damaged { offset, .. } => {
                    let distance = at as u64 - offset;
                    assert!(distance < 1100, "byte {at} was found at {offset}");
                    found += 1;
                }
                // The space after the seal is unused.
                step => assert!(step == Step::Whole && at > length - 2000, "byte {at}: {step:?}"),
            }
            storage.edit(&name, |bytes| bytes[at] ^= 0x20);
        }
        assert!(found > length * 3 / 4, "{found} of {length}");
    }

    #[test]
    fn the_written_part_of_the_newest_segment_is_read() {
        let mut storage = written();
        let newest = segments(&mut storage).expect("lists").pop().expect("there are several");
        storage.edit(&segment_name(newest), |bytes| bytes[HEADER_BLOCK_LENGTH + 100] ^= 1);
        assert_eq!(read(&mut storage, newest), Step::Damaged { offset: HEADER_BLOCK, fault: Fault::Body });
    }

    #[test]
    fn a_segment_that_was_cut_is_damaged() {
        let mut storage = written();
        let generation = segments(&mut storage).expect("lists")[0];
        for length in [9000, 5000, 100, 0] {
            storage.edit(&segment_name(generation), |bytes| bytes.truncate(length));
            assert!(matches!(read(&mut storage, generation), Step::Damaged { offset: 0, .. }), "{length}");
        }
    }
}
