//! Reception of a peer's snapshot into the folder.
//!
//! The state is built while the pieces arrive, so it is ready soon after the last byte. The file gets its final name
//! only after it is synced and verified from the device. Without memory for that state, only the file is kept.

use std::io::{self, IoSlice};

use log::{Storage, crash_site};
use raft::{Index, SnapshotMeta};
use state::State;

use super::{Checking, KEEP, Loading, Snapshots, UNFINISHED, name_of};

/// Approximate bytes that one step reads. That is several pieces, so that loading catches up after a reconnect, but it
/// holds the folder's lock only briefly.
const READ_AT_ONCE: usize = 1 << 20;

/// A snapshot that is being received.
pub struct IncomingSnapshot<F> {
    file: F,
    written: u64,
    stage: Stage,
    /// The disk is full, so all other snapshots are removed once this one is saved.
    pub(in crate::shell) alone: bool,
}

enum Stage {
    /// The state is being built. `None` before the head is read, and after [`IncomingSnapshot::pause`].
    Loading(Option<Box<Loading>>),
    /// Only the file is written.
    Storing,
    /// The file is being verified from the device. The state is complete, if one was built.
    Checking(Box<(Checking, Option<State>)>),
    /// The file is corrupt, has unknown tables, or could not be synced.
    Refused(io::Error),
    /// The result was returned.
    Over,
}

impl<F> IncomingSnapshot<F> {
    /// The file, for a caller that writes and syncs the pieces itself.
    pub(in crate::shell) fn file(&self) -> &F {
        &self.file
    }

    /// Marks the snapshot as failed.
    pub(in crate::shell) fn refuse(&mut self, problem: io::Error) {
        self.stage = Stage::Refused(problem);
    }

    /// Whether the snapshot has failed already, so that the transfer can end early.
    pub fn is_refused(&self) -> bool {
        matches!(self.stage, Stage::Refused(_))
    }

    /// Frees the partial state, and builds no other.
    pub fn keep_only_file(&mut self) {
        if matches!(self.stage, Stage::Loading(_)) {
            self.stage = Stage::Storing;
        }
    }

    /// Frees the partial state when the connection breaks, because the sender may never return. A resumed transfer
    /// rebuilds the state from the file.
    pub fn pause(&mut self) {
        if matches!(self.stage, Stage::Loading(_)) {
            self.stage = Stage::Loading(None);
        }
    }
}

impl<S: Storage> Snapshots<S> {
    /// Creates the file for a peer's snapshot.
    ///
    /// # Errors
    /// The storage fails.
    pub fn begin_receiving(&mut self) -> io::Result<IncomingSnapshot<S::File>> {
        let file = self.create(&received_name())?;
        crash_site("transfer.receive.after-create");
        Ok(IncomingSnapshot { file, written: 0, stage: Stage::Loading(None), alone: false })
    }

    /// Appends a piece, and loads more blocks. [`Snapshots::finish_receiving`] reports corruption.
    ///
    /// # Errors
    /// The write fails.
    pub fn receive(&mut self, receiving: &mut IncomingSnapshot<S::File>, piece: &[u8]) -> io::Result<()> {
        self.storage.write_at(&receiving.file, receiving.written, &[IoSlice::new(piece)])?;
        self.read_written(receiving, receiving.written + piece.len() as u64);
        Ok(())
    }

    /// Notes that the file has `written` bytes, and loads more blocks. An error marks the snapshot as refused.
    pub(in crate::shell) fn read_written(&mut self, receiving: &mut IncomingSnapshot<S::File>, written: u64) {
        receiving.written = written;
        match self.read_on(receiving) {
            // The rest of a block comes with the next piece.
            Err(problem) if problem.kind() != io::ErrorKind::UnexpectedEof => receiving.stage = Stage::Refused(problem),
            _ => {}
        }
    }

    /// Removes the partly received file, if there is one.
    ///
    /// # Errors
    /// The storage fails.
    pub fn give_up_receiving(&mut self) -> io::Result<()> {
        let name = received_name();
        if self.storage.list()?.contains(&name) { self.storage.remove(&name) } else { Ok(()) }
    }

    /// Verifies the received file, gives it its final name, and returns its content. The state is missing after
    /// [`IncomingSnapshot::keep_only_file`].
    ///
    /// # Errors
    /// The storage fails, or the snapshot is corrupt.
    pub fn finish_receiving(
        &mut self,
        mut receiving: IncomingSnapshot<S::File>,
        length: u64,
    ) -> io::Result<(SnapshotMeta, Option<State>)> {
        loop {
            if let Some(kept) = self.finish_piece(&mut receiving, length)? {
                return Ok(kept);
            }
        }
    }

    /// Loads the snapshot that ends at this entry.
    ///
    /// # Errors
    /// The storage fails, or the snapshot is corrupt or no longer there.
    pub fn read_stored(&mut self, last: Index) -> io::Result<(SnapshotMeta, State)> {
        self.read_whole(&name_of(last))
    }

    /// One step of [`Snapshots::finish_receiving`]. The last step returns the content.
    pub(crate) fn finish_piece(
        &mut self,
        receiving: &mut IncomingSnapshot<S::File>,
        length: u64,
    ) -> io::Result<Option<(SnapshotMeta, Option<State>)>> {
        match std::mem::replace(&mut receiving.stage, Stage::Over) {
            Stage::Refused(problem) => Err(problem),
            stage @ (Stage::Loading(_) | Stage::Storing) => {
                if receiving.written != length {
                    let found = receiving.written;
                    return Err(io::Error::other(format!("it has {found} bytes, announced were {length}")));
                }

                receiving.stage = stage;
                if self.read_on(receiving)? {
                    self.begin_check(receiving)?;
                }
                Ok(None)
            }
            Stage::Checking(mut under_way) => {
                let (checking, ..) = &mut *under_way;
                if checking.read_on(&mut self.storage, &receiving.file, READ_AT_ONCE)? {
                    receiving.stage = Stage::Checking(under_way);
                    return Ok(None);
                }

                let (checking, state) = *under_way;
                let meta = checking.into_meta();
                let keep = if receiving.alone { 1 } else { KEEP };
                self.finish(&receiving.file, &received_name(), &name_of(meta.last.index), keep)?;
                Ok(Some((meta, state)))
            }
            Stage::Over => Err(io::Error::other("it was kept or refused already")),
        }
    }

    /// Loads about [`READ_AT_ONCE`] bytes. Returns true if no written block is left.
    fn read_on(&mut self, receiving: &mut IncomingSnapshot<S::File>) -> io::Result<bool> {
        let IncomingSnapshot { file, written, stage: Stage::Loading(loading), .. } = receiving else { return Ok(true) };
        let loading = match loading {
            Some(loading) => loading,
            None => loading.insert(Box::new(Loading::begin(&mut self.storage, file, *written, &self.specs)?)),
        };
        let mut read = 0;
        while read < READ_AT_ONCE {
            match loading.step(&mut self.storage, file, *written)? {
                Some(bytes) => read += bytes,
                None => return Ok(true),
            }
        }
        Ok(false)
    }

    /// Syncs the file, and begins to verify it from the device. Loading has read only the page cache.
    fn begin_check(&mut self, receiving: &mut IncomingSnapshot<S::File>) -> io::Result<()> {
        let state = match std::mem::replace(&mut receiving.stage, Stage::Over) {
            Stage::Loading(Some(loading)) => Some(loading.finish()?.1),
            _ => None,
        };
        crash_site("transfer.receive.before-check");
        self.storage.truncate(&receiving.file, receiving.written)?;
        self.storage.sync(&receiving.file)?;
        let checking = Checking::begin(&mut self.storage, &receiving.file)?;
        receiving.stage = Stage::Checking(Box::new((checking, state)));
        Ok(())
    }
}

fn received_name() -> String {
    format!("received{UNFINISHED}")
}
