//! A snapshot's file as it is read: its head, then block by block, checked as far as it was read. It may not know what
//! becomes of the blocks, or which file it is.

use std::io::{self, Read};

use log::Storage;
use raft::SnapshotMeta;
use state::snapshot::{Check, Corrupt, HEADER_BYTES, Restore, TableSize, block_bytes};
use state::{State, TableSpec};

use member::codec::{Reader, Writer};

const MAGIC: [u8; 4] = *b"CSNP";
const FORMAT: u8 = 1;
/// A head holds a log id and a membership; nothing sensible comes near this.
const HEAD_BYTES_MAX: usize = 64 * 1024;
const FIXED_BYTES: usize = 9;
const CHECKSUM_BYTES: usize = 4;

/// The head of a snapshot's file: where it stands.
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

/// A snapshot that is read from its first block on, out of a file or a stream.
pub(super) struct Blocks {
    /// Where the snapshot stands.
    pub(super) meta: SnapshotMeta,
    at: u64,
    /// Where the last block ends whose header was read.
    block_end: u64,
    block: Vec<u8>,
}

impl Blocks {
    /// Reads the head of a file that has so many bytes.
    pub(super) fn open<S: Storage>(storage: &mut S, file: &S::File, end: u64) -> io::Result<Blocks> {
        Blocks::begin(&mut FileReader { storage, file, at: 0, end })
    }

    /// The next block of the file, of the length that it says it has, and where it begins; `None` at the end. After an
    /// `UnexpectedEof` it may be tried again, when the file is longer.
    pub(super) fn next<S: Storage>(
        &mut self,
        storage: &mut S,
        file: &S::File,
        end: u64,
    ) -> io::Result<Option<(u64, &[u8])>> {
        let at = self.at;
        if end < self.block_end {
            // Otherwise each piece of a long block would have all before it read again.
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
        // Only now: the heads of all formats are framed alike, and a damaged byte is no other version.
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
        let header = self.block.first_chunk().expect("it was just given this length");
        let bytes = block_bytes(header).map_err(|problem| at(begin, &problem))?;
        self.block_end = begin + bytes as u64;
        self.block.resize(bytes, 0);
        source.read_exact(&mut self.block[HEADER_BYTES..]).map_err(|problem| of_kind(begin, &problem))?;
        self.at += bytes as u64;
        Ok(Some((begin, &self.block)))
    }
}

/// The bytes of a file from a place on.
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

/// A file that is read only to know whether it is whole.
pub(in crate::shell) struct Checking {
    blocks: Blocks,
    end: u64,
    check: Check,
}

impl Checking {
    /// Begins to read the file, from the device.
    pub(in crate::shell) fn begin<S: Storage>(storage: &mut S, file: &S::File) -> io::Result<Checking> {
        storage.drop_cache(file, u64::MAX)?;
        let end = storage.length(file)?;
        Ok(Checking { blocks: Blocks::open(storage, file, end)?, end, check: Check::default() })
    }

    /// Reads a block and says how many bytes that were; `None` once the whole file was read and is whole.
    pub(in crate::shell) fn step<S: Storage>(&mut self, storage: &mut S, file: &S::File) -> io::Result<Option<usize>> {
        let Some((begin, block)) = self.blocks.next(storage, file, self.end)? else {
            self.check.finish().map_err(refused)?;
            return Ok(None);
        };
        self.check.push(block).map_err(|problem| at(begin, &problem))?;
        Ok(Some(block.len()))
    }

    /// The tables, as far as they were read.
    pub(super) fn sizes(&self) -> &[TableSize] {
        self.check.sizes()
    }

    /// Reads so many bytes, or the block more that it takes; false once the whole file was read and is whole.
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

/// A file from which a state is made.
pub(super) struct Loading {
    blocks: Blocks,
    restore: Restore,
}

impl Loading {
    /// Begins with a file of which so many bytes are there.
    pub(super) fn begin<S: Storage>(
        storage: &mut S,
        file: &S::File,
        end: u64,
        specs: &[TableSpec],
    ) -> io::Result<Loading> {
        Ok(Loading { blocks: Blocks::open(storage, file, end)?, restore: Restore::new(specs) })
    }

    /// Takes a block and says how many bytes that were; `None` at the end of the file. After an `UnexpectedEof` it may be
    /// tried again, when more of the file is there.
    pub(super) fn step<S: Storage>(&mut self, storage: &mut S, file: &S::File, end: u64) -> io::Result<Option<usize>> {
        let Some((begin, block)) = self.blocks.next(storage, file, end)? else { return Ok(None) };
        self.restore.push(block).map_err(|problem| at(begin, &problem))?;
        Ok(Some(block.len()))
    }

    /// What the whole file holds.
    pub(super) fn finish(self) -> io::Result<(SnapshotMeta, State)> {
        Ok((self.blocks.meta, self.restore.finish().map_err(refused)?))
    }
}

/// A problem of the storage with its place.
fn of_kind(offset: u64, problem: &io::Error) -> io::Error {
    io::Error::new(problem.kind(), format!("{problem}, at byte {offset}"))
}

/// What is wrong with a block, and its place.
pub(super) fn at(offset: u64, problem: &Corrupt) -> io::Error {
    io::Error::new(kind_of(problem), format!("{problem}, at byte {offset}"))
}

/// What is wrong with the whole.
pub(super) fn refused(problem: Corrupt) -> io::Error {
    io::Error::new(kind_of(&problem), problem)
}

/// Whether a file is not what was written, whoever reads it and however often. What the storage did not give, or what another
/// version wrote, may be whole.
pub(super) fn is_damage(problem: &io::Error) -> bool {
    matches!(problem.kind(), io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof)
}

/// Whether a file holds just what was written, and that was no state: its rows were changed in memory, before or while they were
/// written.
pub(super) fn is_decay(problem: &io::Error) -> bool {
    let corrupt = problem.get_ref().and_then(|inner| inner.downcast_ref());
    matches!(corrupt, Some(Corrupt::Hash { .. }))
}

fn kind_of(problem: &Corrupt) -> io::ErrorKind {
    match problem {
        Corrupt::Version(_) | Corrupt::Table(_) => io::ErrorKind::Unsupported,
        _ => io::ErrorKind::InvalidData,
    }
}

fn damaged(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what)
}

fn unknown(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::Unsupported, what)
}
