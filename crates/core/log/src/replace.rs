//! Atomic replacement of small files. After a crash, the file has either all of its old or all of its new content.

use std::io::{self, IoSlice};

use crate::disk::Disk;
use crate::error::{Operation, StorageError};
use crate::sites::crash_site;
use crate::storage::Storage;

/// The suffix of the temporary file. A leftover file with this suffix can be removed.
pub const SUFFIX: &str = ".replacing";

/// Durably replaces the file's content: writes and syncs a temporary file, renames it, and syncs the folder.
pub fn replace<S: Storage>(storage: &mut S, name: &str, content: &[u8]) -> Result<(), StorageError> {
    let mut disk = Disk { storage };
    let temporary = format!("{name}{SUFFIX}");
    match disk.remove(&temporary) {
        Err(failure) if failure.source.kind() != io::ErrorKind::NotFound => return Err(failure),
        _ => {}
    }
    let file = disk.create(temporary)?;
    crash_site("replace.before-write");
    disk.write_at(&file, 0, &[IoSlice::new(content)])?;
    crash_site("replace.before-sync");
    disk.sync(&file)?;
    crash_site("replace.before-rename");
    disk.rename(&file.name, name)?;
    crash_site("replace.after-rename");
    disk.sync_folder()?;
    crash_site("replace.after-folder-sync");
    Ok(())
}

/// Reads the whole file, or returns `None` if it is missing. A file over `limit` bytes fails with `FileTooLarge`.
pub fn read<S: Storage>(storage: &mut S, name: &str, limit: u64) -> Result<Option<Vec<u8>>, StorageError> {
    let mut disk = Disk { storage };
    let file = match disk.open(name.to_owned()) {
        Err(failure) if failure.source.kind() == io::ErrorKind::NotFound => return Ok(None),
        result => result?,
    };
    let length = disk.length(&file)?;
    let Some(length) = usize::try_from(length).ok().filter(|_| length <= limit) else {
        let error = io::Error::new(
            io::ErrorKind::FileTooLarge,
            format!("file too large: {length} bytes, the limit is {limit}"),
        );
        return Err(StorageError { operation: Operation::Read, file: file.name, offset: None, source: error.into() });
    };
    let mut content = vec![0; length];
    disk.read_at(&file, 0, &mut content)?;
    Ok(Some(content))
}
