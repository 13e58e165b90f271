//! The saved copy of a *diverged* state: its rows differed from the majority's, so a repair has replaced it.
//!
//! It is a backup file, so `conclave snapshot restore` reads it. There is at most one, and only an operator removes it.
//! If the disk has no room for the state, the file stays empty, so the status still reports the repair.

use std::io::{self, IoSlice};

use log::Storage;
use member::SnapshotRequest;

use super::{SYNC_EVERY_MAX, Snapshots, UNFINISHED, snapshot_pieces};
use crate::shell::data_folder::DIVERGED_FILE;

impl<S: Storage> Snapshots<S> {
    /// Saves the state durably, unless the file holds an earlier one. A failed write leaves only the empty file.
    pub(crate) fn keep_diverged(&mut self, request: &SnapshotRequest) -> io::Result<()> {
        let exists = self.storage.list()?.iter().any(|name| name == DIVERGED_FILE);
        let file = if exists { self.storage.open(DIVERGED_FILE)? } else { self.storage.create(DIVERGED_FILE)? };
        self.storage.sync_folder()?;
        if self.storage.length(&file)? > 0 {
            return Err(io::Error::other(format!("{DIVERGED_FILE} holds an earlier one")));
        }
        if request.alone {
            return Err(io::Error::other("the disk is too small for a further copy of the state"));
        }
        let unfinished = format!("{DIVERGED_FILE}{UNFINISHED}");
        // If the removal fails, the next start removes the file.
        self.write_unchecked(&unfinished, request).inspect_err(|_| drop(self.storage.remove(&unfinished)))?;
        self.storage.rename(&unfinished, DIVERGED_FILE)?;
        self.storage.sync_folder()
    }

    fn write_unchecked(&mut self, name: &str, request: &SnapshotRequest) -> io::Result<()> {
        let file = self.storage.create(name)?;
        let mut written = 0;
        let mut synced = 0;
        for piece in snapshot_pieces(&request.meta, &request.state) {
            self.storage.write_at(&file, written, &[IoSlice::new(&piece)])?;
            written += piece.len() as u64;
            if written - synced >= SYNC_EVERY_MAX {
                self.storage.sync(&file)?;
                synced = written;
            }
        }
        self.storage.sync(&file)
    }
}
