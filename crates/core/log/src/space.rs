//! The disk space of the open log: new segments, spares, the reserve, and the shortage. The [crate's head](crate)
//! defines these terms.
//!
//! The user can limit the size of all files together, to keep room for its own. At that limit, the log behaves as on a
//! full disk.

use std::io::{self, ErrorKind};
use std::mem;

use crate::error::{AppendError, Operation, Shortage, StorageError};
use crate::format::{SegmentHeader, reserve_generation, segment_name, spare_name};
use crate::log::Log;
use crate::options::LogOptions;
use crate::segment::{Active, Sealed, failed_for_lack_of_space, make_segment, make_spare};
use crate::sites::crash_site;
use crate::storage::Storage;

impl<S: Storage> Log<S> {
    /// Limits the size of all segments and spares together. Spares beyond the limit are removed, except for the reserve
    /// and the next segment.
    ///
    /// # Errors
    /// The storage fails. That failure is final.
    pub fn limit_files(&mut self, bytes: u64) -> Result<(), AppendError> {
        self.check_not_failed()?;
        self.files_bytes_max = bytes;
        while self.spares.len() > self.options.reserve + 1 && self.files_bytes() > bytes {
            let spare = self.spares.pop().expect("there are spares");
            let removed = unless_missing(self.disk.remove(&spare));
            self.record_failure(removed)?;
        }
        Ok(())
    }

    /// Sets the first limit from [`LogOptions::keep_free`]. Otherwise each restart would add a new reserve to a log that
    /// has used up the last one.
    pub(crate) fn keep_free(&mut self) {
        if self.options.keep_free > 0
            && self.spares.len() < self.options.reserve
            && let Ok(room) = self.disk.storage.room()
        {
            self.files_bytes_max = self.files_bytes().saturating_add(room).saturating_sub(self.options.keep_free);
        }
    }

    fn files_bytes(&self) -> u64 {
        let sealed: u64 = self.sealed.iter().map(|segment| segment.size).sum();
        sealed + self.active.header.size + self.spares.len() as u64 * self.options.segment_size
    }

    /// Fails as a full disk does if a further file would exceed the user's limit. A log without a reserve ignores the
    /// limit, because it would have no room for the record of a purge.
    fn check_limit(&self) -> Result<(), StorageError> {
        if self.options.reserve == 0 || self.files_bytes() + self.options.segment_size <= self.files_bytes_max {
            return Ok(());
        }
        let source = io::Error::new(ErrorKind::StorageFull, "the remaining space is kept for the next snapshot");
        let file = segment_name(self.active.header.generation + 1);
        Err(StorageError { operation: Operation::Allocate, file, offset: None, source: source.into() })
    }

    /// Makes the next segment. Prefers a spare beyond the reserve, then a new file. Uses the reserve only on a full
    /// disk.
    pub(crate) fn make_next(&mut self, header: SegmentHeader) -> Result<Active<S::File>, AppendError> {
        let checked = self.replace_broken_spares();
        self.record_failure(checked)?;
        if self.spares.len() <= self.options.reserve {
            match self.check_limit().and_then(|()| make_segment(&mut self.disk, header, None)) {
                Err(failure) if failed_for_lack_of_space(&failure) => {
                    self.disk_full = Some(failure.clone());
                    if self.spares.is_empty() {
                        return Err(AppendError::Full { failure, appended: 0 });
                    }
                }
                made => {
                    let next = self.record_failure(made)?;
                    self.try_end_shortage();
                    return Ok(next);
                }
            }
        }
        let spare = self.spares.pop();
        let made = make_segment(&mut self.disk, header, spare.as_deref());
        Ok(self.record_failure(made)?)
    }

    /// Replaces spares that another program has deleted or shortened. Recovery would treat a segment of the wrong size
    /// as damaged.
    fn replace_broken_spares(&mut self) -> Result<(), StorageError> {
        let before = self.spares.len();
        for name in mem::take(&mut self.spares) {
            let Some(file) = unless_missing(self.disk.open(name))? else { continue };
            if self.disk.length(&file)? == self.options.segment_size {
                self.spares.push(file.name);
            } else {
                self.disk.remove(&file.name)?;
            }
        }
        if self.spares.len() < before { self.make_reserve() } else { Ok(()) }
    }

    /// Refills the reserve as far as disk space allows. Call it periodically during a [`shortage`](Log::shortage).
    ///
    /// # Errors
    /// The storage fails for another reason than a full disk. That failure is final.
    pub fn replenish(&mut self) -> Result<(), AppendError> {
        self.check_not_failed()?;
        let made = self.make_reserve();
        Ok(self.record_failure(made)?)
    }

    pub(crate) fn make_reserve(&mut self) -> Result<(), StorageError> {
        for number in 0.. {
            if self.spares.len() >= self.options.reserve {
                break;
            }
            if self.spares.contains(&spare_name(reserve_generation(number))) {
                continue;
            }
            match self.check_limit().and_then(|()| make_spare(&mut self.disk, number, self.options.segment_size)) {
                // This spare is used last: it was never written, so its first writes are slower.
                Ok(name) => self.spares.insert(0, name),
                Err(failure) if failed_for_lack_of_space(&failure) => {
                    self.disk_full = Some(failure);
                    return Ok(());
                }
                Err(failure) => return Err(failure),
            }
        }
        self.try_end_shortage();
        Ok(())
    }

    /// Ends the shortage if the reserve is complete, and one more segment exists or fits. Without that margin, the next
    /// roll would start a new shortage.
    fn try_end_shortage(&mut self) {
        let spares = self.spares.len();
        let &LogOptions { reserve, segment_size, .. } = &self.options;
        if self.disk_full.is_none() || spares < reserve {
            return;
        }
        // If the free space is unknown, the next roll finds out whether a segment fits.
        let fits = self.check_limit().is_ok() && self.disk.storage.room().map_or(true, |room| room >= segment_size);
        if spares > reserve || fits {
            self.disk_full = None;
        }
    }

    /// The remaining reserve, if the disk has no space for another segment.
    pub fn shortage(&self) -> Option<Shortage> {
        let failure = self.disk_full.clone()?;
        let left = self.spares.len();
        let bytes_left = self.room() + left as u64 * self.options.segment_size;
        Some(Shortage { failure, left, reserve: self.options.reserve, bytes_left })
    }

    /// Turns purged segments into spares, and removes those that are not needed.
    ///
    /// A long log soon needs as many segments again as it has left. Removing them would delay its syncs, and new ones
    /// are written twice.
    pub(crate) fn recycle(&mut self, purged: &[Sealed]) -> Result<(), StorageError> {
        for segment in purged {
            let name = segment_name(segment.generation);
            let wanted = self.spares.len() < self.options.spares().max(self.options.reserve + self.sealed.len());
            if wanted && segment.size == self.options.segment_size {
                let spare = spare_name(segment.generation);
                crash_site("log.recycle.before-rename");
                let renamed = unless_missing(self.disk.rename(&name, &spare))?;
                crash_site("log.recycle.after-rename");
                self.spares.extend(renamed.map(|()| spare));
            } else {
                crash_site("log.recycle.before-remove");
                unless_missing(self.disk.remove(&name))?;
                crash_site("log.recycle.after-remove");
            }
        }
        if !purged.is_empty() {
            self.try_end_shortage();
        }
        crash_site("log.recycle.before-folder-sync");
        self.disk.sync_folder()?;
        crash_site("log.recycle.after-folder-sync");
        Ok(())
    }
}

/// Maps `NotFound` to `None`, for files that hold no needed record.
fn unless_missing<T>(result: Result<T, StorageError>) -> Result<Option<T>, StorageError> {
    match result {
        Err(failure) if failure.source.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}
