//! A transaction log: records with a checksum each, behind them zeros. A server that was killed leaves half a record at the end, and goes
//! on in another file.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use crate::error::{DataError, invalid, unknown};
use crate::transaction::Transaction;

/// `ZKLG`, and the version.
const HEAD: [u8; 8] = *b"ZKLG\0\0\0\x02";
/// The beginning of a compressed file. Servers compress only snapshots.
const GZIP: [u8; 2] = [0x1f, 0x8b];
/// Magic, version and a number that nobody uses.
const HEAD_BYTES: u64 = 16;
const CHECKSUM_BYTES: usize = 8;
/// Checksum and length.
const RECORD_HEAD_BYTES: usize = CHECKSUM_BYTES + 4;
/// Stands behind each record.
const RECORD_END: u8 = b'B';
/// The longest record. Servers refuse requests far below it (`jute.maxbuffer`).
const RECORD_BYTES_MAX: u32 = 256 * 1024 * 1024;
/// Bytes that are searched at once.
const WINDOW_BYTES: usize = 64 * 1024;

/// A log that is read from the front.
pub(crate) struct LogReader {
    path: PathBuf,
    file: File,
    length: u64,
    offset: u64,
}

/// What stands at a place of a log.
enum Found {
    Whole {
        bytes: Vec<u8>,
        next: u64,
    },
    /// Zeros, half a record, or the end of the file.
    Nothing,
}

impl LogReader {
    pub(crate) fn open(path: &Path) -> Result<LogReader, DataError> {
        let open = || {
            let file = File::open(path)?;
            let length = file.metadata()?.len();
            Ok(LogReader { path: path.to_owned(), file, length, offset: HEAD_BYTES })
        };
        let mut reader = open().map_err(|reason| DataError::at(path, 0, reason))?;
        let mut begin = [0; GZIP.len()];
        if reader.file.read_exact_at(&mut begin, 0).is_ok() && begin == GZIP {
            return Err(DataError::Packed(path.to_owned()));
        }
        reader.begin().map_err(|reason| DataError::at(path, 0, reason))?;
        Ok(reader)
    }

    /// Checks the head. A server that was killed early leaves an empty one.
    fn begin(&mut self) -> io::Result<()> {
        let mut head = [0; HEAD.len()];
        let count = HEAD.len().min(usize::try_from(self.length).unwrap_or(usize::MAX));
        self.file.read_exact_at(&mut head[..count], 0)?;
        if head == HEAD {
            return Ok(());
        }
        if head == [0; HEAD.len()] || count < HEAD.len() {
            return self.require_end(0);
        }
        let (known, version) = head.split_at(HEAD.len() - 1);
        if HEAD.starts_with(known) && (3..=9).contains(&version[0]) {
            return Err(unknown(format!("the log has version {}", version[0])));
        }
        Err(invalid("the file does not begin as a transaction log of ZooKeeper"))
    }

    /// The next transaction, and where it stands. `None` at the end.
    pub(crate) fn next(&mut self) -> Result<Option<(u64, Transaction)>, DataError> {
        let at = self.offset;
        let damaged = |reason| DataError::at(&self.path, at, reason);
        let Found::Whole { bytes, next } = self.record(at).map_err(damaged)? else {
            self.require_end(at).map_err(damaged)?;
            return Ok(None);
        };
        let transaction = Transaction::read(&bytes).map_err(|reason| match reason.kind() {
            io::ErrorKind::Unsupported => damaged(reason),
            // The record is whole, so this is no end of the file.
            _ => damaged(invalid(format!("the transaction cannot be read: {reason}"))),
        })?;
        self.offset = next;
        Ok(Some((at, transaction)))
    }

    fn record(&self, at: u64) -> io::Result<Found> {
        let behind_head = at + RECORD_HEAD_BYTES as u64;
        if behind_head > self.length {
            return Ok(Found::Nothing);
        }
        let mut head = [0; RECORD_HEAD_BYTES];
        self.file.read_exact_at(&mut head, at)?;
        let (checksum, length) = head.split_at(CHECKSUM_BYTES);
        let length = u32::from_be_bytes(length.try_into().expect("four bytes are left"));
        let next = behind_head + u64::from(length) + 1;
        if length == 0 || length > RECORD_BYTES_MAX || next > self.length {
            return Ok(Found::Nothing);
        }
        let mut bytes = vec![0; length as usize + 1];
        self.file.read_exact_at(&mut bytes, behind_head)?;
        if bytes.pop() != Some(RECORD_END) {
            return Ok(Found::Nothing);
        }
        if u64::from(adler2::adler32_slice(&bytes)).to_be_bytes() != checksum {
            return Err(invalid("the checksum of a transaction is wrong"));
        }
        Ok(Found::Whole { bytes, next })
    }

    /// Whether the log may end here: no whole record follows. Else this place is damaged, and what follows would be lost.
    fn require_end(&self, at: u64) -> io::Result<()> {
        let mut window = vec![0; WINDOW_BYTES];
        let zeros = vec![0; WINDOW_BYTES];
        let mut begin = at;
        while begin + CHECKSUM_BYTES as u64 <= self.length {
            let count = usize::try_from(self.length - begin).unwrap_or(usize::MAX).min(WINDOW_BYTES);
            self.file.read_exact_at(&mut window[..count], begin)?;
            // ZooKeeper fills a log with 64 MiB of zeros in advance.
            let searched = if window[..count] == zeros[..count] { 0 } else { count };
            for (position, checksum) in window[..searched].windows(CHECKSUM_BYTES).enumerate() {
                // A checksum fills the lower half, and is never zero.
                let (upper, lower) = checksum.split_at(CHECKSUM_BYTES / 2);
                let next = begin + position as u64;
                let may_begin = upper == [0; CHECKSUM_BYTES / 2] && lower != upper;
                if may_begin && matches!(self.record(next), Ok(Found::Whole { .. })) {
                    return Err(invalid(format!("the record is damaged, and whole ones follow from byte {next} on")));
                }
            }
            begin += (count + 1 - CHECKSUM_BYTES) as u64;
        }
        Ok(())
    }
}
