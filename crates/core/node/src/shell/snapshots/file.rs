//! The format of a snapshot file, and readers that verify or load it block by block.
//!
//! Layout, with sizes in bytes: magic (4), format (1), length of the head (4), head, CRC-32C of all before it (4). The
//! blocks of the state follow, each with its own checksum.
//!
//! The *head* holds the snapshot's last log entry (term and index) and its membership.

use std::io::{self, Read};

use log::Storage;
use raft::SnapshotMeta;
use state::snapshot::{Check, Corrupt, HEADER_BYTES, Restore, TableSize, block_bytes};
use state::{State, TableSpec};

use member::codec::{Reader, Writer};

const MAGIC: [u8; 4] = *b"CSNP";
const FORMAT: u8 = 1;
/// Maximum size of a head. It holds only a log ID and a membership, so valid heads are far smaller.
const HEAD_BYTES_MAX: usize = 64 * 1024;
const FIXED_BYTES: usize = 9;
const CHECKSUM_BYTES: usize = 4;

/// Encodes the part of the file before the first block.
pub(super) fn encode_head(meta: &SnapshotMeta) -> Vec<u8> {
    let mut writer = Writer::default();
    writer.snapshot_meta(meta);
    let length = u32::try_from(writer.length()).expect("a membership is far below 4 GiB");
    let mut bytes = MAGIC.to_vec();
    bytes.push(FORMAT);
    bytes.extend_from_slice(&length.to_le_bytes());
    bytes.extend(writer.finish().concat());
    let checksum = crc32c::crc32c(&bytes);
    bytes.extend_from_slice(&checksum.to_le_bytes());
    bytes
}

/// A cursor over the blocks of a snapshot, in a file or a stream.
pub(super) struct Blocks {
    /// The snapshot's last entry and membership.
    pub(super) meta: SnapshotMeta,
    at: u64,
    /// The end offset of the last block whose header was read.
    block_end: u64,
    block: Vec<u8>,
}

impl Blocks {
    /// Reads the head of a file of `end` bytes.
    pub(super) fn open<S: Storage>(storage: &mut S, file: &S::File, end: u64) -> io::Result<Blocks> {
        Blocks::begin(&mut FileReader { storage, file, at: 0, end })
    }

    /// The offset and the unverified bytes of the next block, or `None` at the end. After `UnexpectedEof`, the call may
    /// be repeated once the file has grown.
    pub(super) fn next<S: Storage>(
        &mut self,
        storage: &mut S,
        file: &S::File,
        end: u64,
    ) -> io::Result<Option<(u64, &[u8])>> {
        let at = self.at;
        if end < self.block_end {
            // Fail early, or each received piece of a long block would cause a read of all earlier pieces.
            return Err(of_kind(at, &io::ErrorKind::UnexpectedEof.into()));
        }
        self.follow(&mut FileReader { storage, file, at, end })
    }

    /// Reads the head of a stream.
    pub(super) fn begin(source: &mut dyn Read) -> io::Result<Blocks> {
        let mut fixed = [0; FIXED_BYTES];
        source.read_exact(&mut fixed)?;
        let [a, b, c, d, format, length @ ..] = fixed;
        if [a, b, c, d] != MAGIC {
            return Err(damaged("not a snapshot file"));
        }

        let length = u32::from_le_bytes(length) as usize;
        if length > HEAD_BYTES_MAX {
            return Err(damaged(&format!("header too large: {length} bytes, the limit is {HEAD_BYTES_MAX}")));
        }
        let mut rest = vec![0; length + CHECKSUM_BYTES];
        source.read_exact(&mut rest)?;
        let checksum = rest.split_off(length);
        if checksum != crc32c::crc32c_append(crc32c::crc32c(&fixed), &rest).to_le_bytes() {
            return Err(damaged("checksum mismatch of the header"));
        }

        // The checksum comes first, so that a damaged byte does not count as another format. All formats frame the head
        // alike.
        if format != FORMAT {
            return Err(unknown(&format!("unsupported format {format} (supported: {FORMAT})")));
        }

        let mut reader = Reader::new(rest.into());
        let meta = reader.snapshot_meta().and_then(|meta| reader.end(meta));
        let meta = meta.ok_or_else(|| unknown("its head is whole, and says what this version does not know"))?;
        Ok(Blocks { meta, at: (FIXED_BYTES + length + CHECKSUM_BYTES) as u64, block_end: 0, block: Vec::new() })
    }

    /// The next block of the stream.
    pub(super) fn follow(&mut self, source: &mut dyn Read) -> io::Result<Option<(u64, &[u8])>> {
        let begin = self.at;
        self.block.resize(HEADER_BYTES, 0);
        if source.read(&mut self.block[..1]).map_err(|problem| of_kind(begin, &problem))? == 0 {
            return Ok(None);
        }
        source.read_exact(&mut self.block[1..]).map_err(|problem| of_kind(begin, &problem))?;
        let header = self.block.first_chunk().expect("the buffer has the length of a header");
        let bytes = block_bytes(header).map_err(|problem| at(begin, &problem))?;
        self.block_end = begin + bytes as u64;
        self.block.resize(bytes, 0);
        source.read_exact(&mut self.block[HEADER_BYTES..]).map_err(|problem| of_kind(begin, &problem))?;
        self.at += bytes as u64;
        Ok(Some((begin, &self.block)))
    }
}

/// Reads the bytes of a file from offset `at` to `end`.
struct FileReader<'a, S: Storage> {
    storage: &'a mut S,
    file: &'a S::File,
    at: u64,
    end: u64,
}

impl<S: Storage> Read for FileReader<'_, S> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let left = self.end.saturating_sub(self.at);
        let count = buffer.len().min(usize::try_from(left).unwrap_or(usize::MAX));
        self.storage.read_at(self.file, self.at, &mut buffer[..count])?;
        self.at += count as u64;
        Ok(count)
    }
}

/// Verification of a snapshot file, without building a state.
pub(in crate::shell) struct Checking {
    blocks: Blocks,
    end: u64,
    check: Check,
}

impl Checking {
    /// Drops the file from the page cache, so that the device is checked, and reads the head.
    pub(in crate::shell) fn begin<S: Storage>(storage: &mut S, file: &S::File) -> io::Result<Checking> {
        storage.drop_cache(file, u64::MAX)?;
        let end = storage.length(file)?;
        Ok(Checking { blocks: Blocks::open(storage, file, end)?, end, check: Check::default() })
    }

    /// Verifies one block, and returns its size in bytes. `None` means that the whole file is verified.
    pub(in crate::shell) fn step<S: Storage>(&mut self, storage: &mut S, file: &S::File) -> io::Result<Option<usize>> {
        let Some((begin, block)) = self.blocks.next(storage, file, self.end)? else {
            self.check.finish().map_err(refused)?;
            return Ok(None);
        };
        self.check.push(block).map_err(|problem| at(begin, &problem))?;
        Ok(Some(block.len()))
    }

    /// The snapshot's last entry and membership.
    pub(super) fn into_meta(self) -> SnapshotMeta {
        self.blocks.meta
    }

    /// The sizes of the tables that are read so far.
    pub(super) fn sizes(&self) -> &[TableSize] {
        self.check.sizes()
    }

    /// Verifies blocks of at least `bytes` in total. Returns false once the whole file is verified.
    pub(super) fn read_on<S: Storage>(&mut self, storage: &mut S, file: &S::File, bytes: usize) -> io::Result<bool> {
        let mut read = 0;
        while read < bytes {
            match self.step(storage, file)? {
                Some(more) => read += more,
                None => return Ok(false),
            }
        }
        Ok(true)
    }
}

/// Construction of a state from a snapshot file.
pub(super) struct Loading {
    blocks: Blocks,
    restore: Restore,
}

impl Loading {
    /// Reads the head of a file that has `end` bytes so far.
    pub(super) fn begin<S: Storage>(
        storage: &mut S,
        file: &S::File,
        end: u64,
        specs: &[TableSpec],
    ) -> io::Result<Loading> {
        Ok(Loading { blocks: Blocks::open(storage, file, end)?, restore: Restore::new(specs) })
    }

    /// Loads one block, and returns its size in bytes, or `None` at the end. After `UnexpectedEof`, the call may be
    /// repeated once the file has grown.
    pub(super) fn step<S: Storage>(&mut self, storage: &mut S, file: &S::File, end: u64) -> io::Result<Option<usize>> {
        let Some((begin, block)) = self.blocks.next(storage, file, end)? else { return Ok(None) };
        self.restore.push(block).map_err(|problem| at(begin, &problem))?;
        Ok(Some(block.len()))
    }

    /// Checks that the snapshot is complete, and returns its content.
    pub(super) fn finish(self) -> io::Result<(SnapshotMeta, State)> {
        Ok((self.blocks.meta, self.restore.finish().map_err(refused)?))
    }
}

/// Adds the offset to an I/O error, and keeps its kind.
fn of_kind(offset: u64, problem: &io::Error) -> io::Error {
    io::Error::new(problem.kind(), format!("{problem}, at byte {offset}"))
}

/// The error for a corrupt block at `offset`.
pub(super) fn at(offset: u64, problem: &Corrupt) -> io::Error {
    io::Error::new(kind_of(problem), format!("{problem}, at byte {offset}"))
}

/// The error for a snapshot that fails its final check.
pub(super) fn refused(problem: Corrupt) -> io::Error {
    io::Error::new(kind_of(&problem), problem)
}

/// Whether the error proves that the file is corrupt. After an I/O error or an unsupported format, it may be intact.
pub(super) fn is_damage(problem: &io::Error) -> bool {
    matches!(problem.kind(), io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof)
}

/// Whether the checksums are valid, but the rows do not match the state's hash. Then the rows were corrupted in memory.
pub(super) fn is_memory_corruption(problem: &io::Error) -> bool {
    let corrupt = problem.get_ref().and_then(|inner| inner.downcast_ref());
    matches!(corrupt, Some(Corrupt::Hash { .. }))
}

fn kind_of(problem: &Corrupt) -> io::ErrorKind {
    match problem {
        Corrupt::Version(_) | Corrupt::Table(_) => io::ErrorKind::Unsupported,
        _ => io::ErrorKind::InvalidData,
    }
}

fn damaged(description: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, description)
}

fn unknown(description: &str) -> io::Error {
    io::Error::new(io::ErrorKind::Unsupported, description)
}
