//! A snapshot that comes from a peer: written down a piece at a time, and read behind that, so that its state is there soon
//! after its last byte. It is kept only once all of it was synced and read again from the device. This file may not know
//! connections, nor who writes and syncs the file before its end is there.

use std::io::{self, IoSlice};

use log::{Storage, crash_site};
use raft::SnapshotMeta;
use state::State;

use super::{Checking, KEEP, Loading, Snapshots, UNFINISHED, name_of};

/// Bytes that are read at a time, about: several pieces, to catch up after a broken connection, and soon over for whoever
/// else needs the folder.
const READ_AT_ONCE: usize = 1 << 20;

/// A snapshot that is being received.
pub struct IncomingSnapshot<F> {
    file: F,
    written: u64,
    stage: Stage,
    /// The disk is full, so no other snapshot stays beside it.
    pub(in crate::shell) alone: bool,
}

enum Stage {
    /// The rest is still to come, or to be read. Not begun at first, and after a broken connection.
    Loading(Option<Box<Loading>>),
    /// All of it was read and is whole; now it is read from the device.
    Checking(Box<(Checking, SnapshotMeta, State)>),
    /// It is no snapshot, not that of these tables, or not on the disk.
    Refused(io::Error),
    /// It is kept.
    Over,
}

impl<F> IncomingSnapshot<F> {
    /// The file, to write and sync what comes of it.
    pub(in crate::shell) fn file(&self) -> &F {
        &self.file
    }

    /// What came will not become a snapshot, for this reason.
    pub(in crate::shell) fn refuse(&mut self, problem: io::Error) {
        self.stage = Stage::Refused(problem);
    }

    /// Whether what came so far cannot become a snapshot: the rest need not come.
    pub fn is_refused(&self) -> bool {
        matches!(self.stage, Stage::Refused(_))
    }

    /// Lets go of what was read: nobody knows when the rest will come, and a state takes much memory. It is read anew then.
    pub fn pause(&mut self) {
        if matches!(self.stage, Stage::Loading(_)) {
            self.stage = Stage::Loading(None);
        }
    }
}

impl<S: Storage> Snapshots<S> {
    /// Begins to write down a snapshot that comes from a peer.
    ///
    /// # Errors
    /// The storage's own.
    pub fn begin_receiving(&mut self) -> io::Result<IncomingSnapshot<S::File>> {
        let file = self.create(&received_name())?;
        crash_site("transfer.receive.after-create");
        Ok(IncomingSnapshot { file, written: 0, stage: Stage::Loading(None), alone: false })
    }

    /// Writes down the next piece of it and reads on. What is found wrong by that is told when all is across.
    ///
    /// # Errors
    /// The storage's own, when it writes.
    pub fn receive(&mut self, receiving: &mut IncomingSnapshot<S::File>, piece: &[u8]) -> io::Result<()> {
        self.storage.write_at(&receiving.file, receiving.written, &[IoSlice::new(piece)])?;
        self.read_written(receiving, receiving.written + piece.len() as u64);
        Ok(())
    }

    /// So many bytes of it are written down: reads on. What is found wrong by that is told when all is across.
    pub(in crate::shell) fn read_written(&mut self, receiving: &mut IncomingSnapshot<S::File>, written: u64) {
        receiving.written = written;
        match self.read_on(receiving) {
            // The rest of a block comes with the next piece.
            Err(problem) if problem.kind() != io::ErrorKind::UnexpectedEof => receiving.stage = Stage::Refused(problem),
            _ => {}
        }
    }

    /// What was received so far is given up, if there is anything.
    ///
    /// # Errors
    /// The storage's own.
    pub fn give_up_receiving(&mut self) -> io::Result<()> {
        let name = received_name();
        if self.storage.list()?.contains(&name) { self.storage.remove(&name) } else { Ok(()) }
    }

    /// Checks what was received from the first to the last byte and keeps it.
    ///
    /// # Errors
    /// The storage's own, or that what was read is no whole snapshot.
    pub fn finish_receiving(
        &mut self,
        mut receiving: IncomingSnapshot<S::File>,
        length: u64,
    ) -> io::Result<(SnapshotMeta, State)> {
        loop {
            if let Some(kept) = self.finish_a_piece(&mut receiving, length)? {
                return Ok(kept);
            }
        }
    }

    /// Goes on with that for a moment. Gives what is kept, at the end.
    pub(crate) fn finish_a_piece(
        &mut self,
        receiving: &mut IncomingSnapshot<S::File>,
        length: u64,
    ) -> io::Result<Option<(SnapshotMeta, State)>> {
        match std::mem::replace(&mut receiving.stage, Stage::Over) {
            Stage::Refused(problem) => Err(problem),
            Stage::Loading(loading) => {
                if receiving.written != length {
                    let found = receiving.written;
                    return Err(io::Error::other(format!("it has {found} bytes, announced were {length}")));
                }
                receiving.stage = Stage::Loading(loading);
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
                let (_, meta, state) = *under_way;
                let keep = if receiving.alone { 1 } else { KEEP };
                self.finish(&receiving.file, &received_name(), &name_of(meta.last.index), keep)?;
                Ok(Some((meta, state)))
            }
            Stage::Over => Err(io::Error::other("it was kept or refused already")),
        }
    }

    /// Reads what is there, but no more than a few pieces. True at the end of what is there.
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

    /// All of it was read: what the cache holds is whole, now comes what the disk holds.
    fn begin_check(&mut self, receiving: &mut IncomingSnapshot<S::File>) -> io::Result<()> {
        let Stage::Loading(Some(loading)) = std::mem::replace(&mut receiving.stage, Stage::Over) else { return Ok(()) };
        let (meta, state) = loading.finish()?;
        crash_site("transfer.receive.before-check");
        self.storage.truncate(&receiving.file, receiving.written)?;
        self.storage.sync(&receiving.file)?;
        let checking = Checking::begin(&mut self.storage, &receiving.file)?;
        receiving.stage = Stage::Checking(Box::new((checking, meta, state)));
        Ok(())
    }
}

fn received_name() -> String {
    format!("received{UNFINISHED}")
}
