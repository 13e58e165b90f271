//! The file that lists the index at which each Raft term starts.
//!
//! A snapshot has only the term and index of its last entry. So a member sends this list before a snapshot, and the
//! receiver checks that its own committed entries have the same terms.
//!
//! Layout: 8 bytes of term and 8 bytes of index for each term, and then 4 bytes with the CRC-32C of the list.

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

    /// Reads the list. A missing or damaged file gives an empty list, because recovery does not need it.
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
