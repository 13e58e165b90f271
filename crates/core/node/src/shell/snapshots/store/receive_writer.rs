//! Writer of an incoming snapshot: writes and syncs each piece, while a state is built from the earlier ones. So the disk works
//! beside the processor, and never has so much waiting for it that the log does. It may not know what is in the file.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::sync::{Arc, Mutex};

use log::{Folder, Storage, crash_site};
use tokio::task::{JoinHandle, spawn_blocking};

use super::locked;
use crate::shell::snapshots::folder::IncomingSnapshot;

/// Bytes after which what came is synced. More than of a snapshot of one's own: whoever lacks one has little else to do.
const SYNC_EVERY: u64 = 4 << 20;

type Target = Arc<Mutex<IncomingSnapshot<<Folder as Storage>::File>>>;

/// The writes and syncs of one file, one of each at a time.
pub(super) struct ReceiveWriter {
    target: Target,
    file: Arc<File>,
    /// How many bytes were written when the last sync began.
    begun_at: u64,
    sync: Option<JoinHandle<()>>,
}

impl ReceiveWriter {
    /// Goes on with a file of which so much is there; the next sync takes along what of that is not durable yet.
    pub(super) fn new(target: Target, file: File, begun_at: u64) -> ReceiveWriter {
        ReceiveWriter { target, file: Arc::new(file), begun_at, sync: None }
    }

    /// Writes a piece at its place, and gives its memory back.
    pub(super) async fn write(&self, piece: Vec<u8>, at: u64) -> io::Result<Vec<u8>> {
        let file = self.file.clone();
        let work = move || {
            file.write_all_at(&piece, at)?;
            crash_site("transfer.receive.after-piece");
            Ok(piece)
        };
        spawn_blocking(work).await.map_err(io::Error::other)?
    }

    /// So many bytes are written. Waits for the sync before, if it is time for another one.
    pub(super) async fn written(&mut self, bytes: u64) {
        if bytes - self.begun_at < SYNC_EVERY {
            return;
        }
        self.end().await;
        self.begun_at = bytes;
        let target = self.target.clone();
        let file = self.file.clone();
        self.sync = Some(spawn_blocking(move || {
            crash_site("transfer.receive.before-early-sync");
            if let Err(problem) = file.sync_data() {
                // What was written may be lost, and no later sync would say so.
                locked(&target).refuse(problem);
            }
            crash_site("transfer.receive.after-early-sync");
        }));
    }

    /// Waits for the sync that is under way: only then the file can be trusted to say what is wrong with it.
    pub(super) async fn end(&mut self) {
        if let Some(sync) = self.sync.take()
            && let Err(problem) = sync.await
        {
            locked(&self.target).refuse(problem.into());
        }
    }
}
