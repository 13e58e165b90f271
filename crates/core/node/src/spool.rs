//! The pipe from a backup's old state to its reader, whose pace is unknown.
//!
//! A backup must finish, and writes must not wait for a slow reader. So once the member needs the memory of that state,
//! the rest of the backup is *spooled*: written to a file without a name, at the pace of the disk.

use std::fs::File;
use std::io::{self, Read as _, Seek as _, Write};
use std::path::PathBuf;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};

use bytes::Bytes;
use state::State;
use tracing::info;

use crate::old_states::{INTERVAL, Saver};
use crate::{Handle, Reason};

/// The least size of a piece, except for the last one.
const PIECE_BYTES: usize = 64 << 10;
/// The pieces that may wait for the reader.
const PIECES_AHEAD: usize = 4;
/// Bytes of the file between two syncs. A control group counts unwritten pages, and cannot free them.
const SYNC_EVERY_BYTES: usize = 2 << 20;

enum Part {
    Piece(Bytes),
    /// The rest of the backup.
    Spooled(File),
    End,
}

/// The pieces of a backup. An error is the last item, and means that the backup is incomplete. Each call may block.
pub struct BackupPieces {
    /// `None` after the last part.
    parts: Option<Receiver<io::Result<Part>>>,
    /// Each message lets the writer send one more piece.
    credits: Sender<()>,
    spooled: Option<File>,
}

/// The writing end of the pipe.
struct Pipe {
    saver: Saver,
    folder: PathBuf,
    parts: Sender<io::Result<Part>>,
    credits: Receiver<()>,
    piece: Vec<u8>,
    /// The file, and its bytes since the last sync.
    spooled: Option<(File, usize)>,
}

impl Handle {
    /// Runs `write` on a new thread, and returns its output. `write` owns a clone of `state`.
    ///
    /// # Errors
    /// The member has dropped its state, or the thread cannot be started.
    pub fn backup(
        &self,
        state: &State,
        write: impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static,
    ) -> io::Result<BackupPieces> {
        if state.is_dropped() {
            return Err(io::Error::other(Reason::Behind.to_string()));
        }

        let (sender, parts) = channel();
        let (credits, received) = channel();
        for _ in 0..PIECES_AHEAD {
            credits.send(()).expect("the receiver is here");
        }

        let mut pipe = Pipe {
            saver: Saver::new(self.shared(), state),
            folder: self.shared().data_folder.clone(),
            parts: sender,
            credits: received,
            piece: Vec::new(),
            spooled: None,
        };
        std::thread::Builder::new().name("backup-pipe".into()).spawn(move || {
            let last = write(&mut pipe).and_then(|()| pipe.finish());
            // The reader may have left.
            let _ = pipe.parts.send(last);
        })?;
        Ok(BackupPieces { parts: Some(parts), credits, spooled: None })
    }
}

impl Pipe {
    /// Waits until the reader takes another piece. Returns false if the member needs the memory first.
    fn wait_for_reader(&self) -> io::Result<bool> {
        while !self.saver.is_awaited() {
            match self.credits.recv_timeout(INTERVAL) {
                Ok(()) => return Ok(true),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return Err(io::ErrorKind::BrokenPipe.into()),
            }
        }
        Ok(false)
    }

    fn finish(&mut self) -> io::Result<Part> {
        self.flush()?;
        let Some((mut file, _)) = self.spooled.take() else { return Ok(Part::End) };
        file.rewind()?;
        Ok(Part::Spooled(file))
    }
}

impl Write for Pipe {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.piece.extend_from_slice(bytes);
        if self.piece.len() >= PIECE_BYTES {
            self.flush()?;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        let piece = std::mem::take(&mut self.piece);
        if piece.is_empty() {
            return Ok(());
        }

        if self.spooled.is_none() && !self.wait_for_reader()? {
            info!("memory is short: the rest of a backup waits on the disk");
            self.spooled = Some((tempfile::tempfile_in(&self.folder)?, 0));
        }
        let Some((file, unsynced)) = &mut self.spooled else {
            return self.parts.send(Ok(Part::Piece(piece.into()))).map_err(|_| io::ErrorKind::BrokenPipe.into());
        };

        file.write_all(&piece)?;
        *unsynced += piece.len();
        if *unsynced >= SYNC_EVERY_BYTES {
            *unsynced = 0;
            file.sync_data()?;
        }
        Ok(())
    }
}

impl BackupPieces {
    fn next_piece(&mut self) -> io::Result<Option<Bytes>> {
        if let Some(parts) = self.parts.take() {
            match parts.recv().map_err(|_| io::Error::other("the backup's thread has failed"))?? {
                Part::Piece(piece) => {
                    self.parts = Some(parts);
                    // The writer may have sent its last part.
                    let _ = self.credits.send(());
                    return Ok(Some(piece));
                }
                Part::Spooled(file) => self.spooled = Some(file),
                Part::End => {}
            }
        }

        let Some(file) = self.spooled.take() else { return Ok(None) };
        let mut piece = Vec::with_capacity(PIECE_BYTES);
        if (&file).take(PIECE_BYTES as u64).read_to_end(&mut piece)? == 0 {
            return Ok(None);
        }
        self.spooled = Some(file);
        Ok(Some(piece.into()))
    }
}

impl Iterator for BackupPieces {
    type Item = io::Result<Bytes>;

    fn next(&mut self) -> Option<io::Result<Bytes>> {
        self.next_piece().transpose()
    }
}
