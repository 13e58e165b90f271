//! The file `last-stop`, which holds the sequence of the newest record at the last clean stop.
//!
//! After each sync, the log writes a *mark*: a header that proves the last records durable. But the mark shares a disk
//! block with them. If that block is lost, the records look like a torn write. This file is a second proof, in another
//! block. It stays true while the log grows, so it is never removed.
//!
//! Layout: the sequence (8 bytes), then its CRC-32C (4).

use crate::error::AppendError;
use crate::log::Log;
use crate::replace;
use crate::storage::Storage;

const FILE: &str = "last-stop";
const FILE_BYTES: u64 = 12;

impl<S: Storage> Log<S> {
    /// Closes the log, and writes the sequence of its newest record to `last-stop`.
    ///
    /// # Errors
    /// The storage fails, or has no room for that file.
    pub fn stop(self) -> Result<S, AppendError> {
        let last = self.status().last.0;
        let mut storage = self.close()?;
        if last > 0 {
            let sequence = last.to_le_bytes();
            replace::replace(&mut storage, FILE, &[&sequence[..], &crc32c::crc32c(&sequence).to_le_bytes()].concat())?;
        }
        Ok(storage)
    }
}

/// The sequence that the log must reach. `names` are the files of its folder. A lost or damaged file gives 0.
pub(crate) fn durable<S: Storage>(storage: &mut S, names: &[String]) -> u64 {
    if names.iter().all(|name| name != FILE) {
        return 0;
    }
    let bytes = replace::read(storage, FILE, FILE_BYTES).ok().flatten().unwrap_or_default();
    match bytes.split_first_chunk::<8>() {
        Some((sequence, checksum)) if checksum == crc32c::crc32c(sequence).to_le_bytes() => {
            u64::from_le_bytes(*sequence)
        }
        _ => 0,
    }
}
