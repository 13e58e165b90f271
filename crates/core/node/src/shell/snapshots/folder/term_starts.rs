//! The file with the first entry of each term. A snapshot names only its last entry, so a member sends this list before
//! it. The receiver can then see whether its own commits are of the same history.
//!
//! Layout: term and index of each entry (8, 8), then CRC-32C of all before (4).

use std::io;

use log::{Storage, replace};
use member::codec::{Reader, Writer};
use raft::LogId;

use super::Snapshots;

pub(super) const FILE: &str = "term-starts";
/// The limit for reading the file. Valid files are far smaller.
const FILE_BYTES_MAX: u64 = 64 << 10;

impl<S: Storage> Snapshots<S> {
    /// Replaces the file durably.
    ///
    /// # Errors
    /// The storage fails. The previous file stays then.
    pub fn save_term_starts(&mut self, starts: &[LogId]) -> io::Result<()> {
        let mut writer = Writer::default();
        starts.iter().for_each(|start| writer.log_id(*start));
        let mut bytes = writer.finish().concat();
        bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
        replace::replace(&mut self.storage, FILE, &bytes).map_err(io::Error::other)
    }

    /// The saved entries. A file that is lost or damaged gives none: no data depend on it.
    pub fn term_starts(&mut self) -> Vec<LogId> {
        let bytes = replace::read(&mut self.storage, FILE, FILE_BYTES_MAX).ok().flatten().unwrap_or_default();
        let Some((list, checksum)) = bytes.split_last_chunk() else { return Vec::new() };
        if crc32c::crc32c(list).to_le_bytes() != *checksum {
            return Vec::new();
        }
        let mut reader = Reader::new(list.to_vec().into());
        std::iter::from_fn(|| reader.log_id()).collect()
    }
}
