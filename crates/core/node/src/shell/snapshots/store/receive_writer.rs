//! Writes and syncs an incoming snapshot, while a state is built from its earlier pieces.
//!
//! So disk and CPU work in parallel. Frequent syncs bound the dirty data, which would otherwise delay the log's syncs.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::sync::{Arc, Mutex};

use log::{Folder, Storage, crash_site};
use tokio::task::{JoinHandle, spawn_blocking};

use super::locked;
use crate::shell::snapshots::folder::IncomingSnapshot;

/// Bytes between two syncs. This is more than for a local snapshot, because a member that needs a snapshot writes
/// little log.
const SYNC_EVERY: u64 = 4 << 20;

type Target = Arc<Mutex<IncomingSnapshot<<Folder as Storage>::File>>>;

/// The writes and syncs of one file, one of each at a time.
pub(super) struct ReceiveWriter {
    target: Target,
    file: Arc<File>,
    /// The file's length in bytes when the last sync began.
    begun_at: u64,
    sync: Option<JoinHandle<()>>,
}

impl ReceiveWriter {
    /// Continues a file of `begun_at` bytes. The next sync covers those bytes too.
    pub(super) fn new(target: Target, file: File, begun_at: u64) -> ReceiveWriter {
        ReceiveWriter { target, file: Arc::new(file), begun_at, sync: None }
    }

    /// Writes a piece at offset `at`, and returns its buffer for reuse.
    pub(super) async fn write(&self, piece: Vec<u8>, at: u64) -> io::Result<Vec<u8>> {
        let file = self.file.clone();
        let work = move || {
            file.write_all_at(&piece, at)?;
            crash_site("transfer.receive.after-piece");
            Ok(piece)
        };
        spawn_blocking(work).await.map_err(io::Error::other)?
    }

    /// Notes that the file has `bytes` now. If a sync is due, it waits for the previous one and starts the next.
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
                // Written bytes may be lost, and a later sync would not report that.
                locked(&target).refuse(problem);
            }
            crash_site("transfer.receive.after-early-sync");
        }));
    }

    /// Waits for the running sync. Only afterwards does `target` show whether a sync has failed.
    pub(super) async fn end(&mut self) {
        if let Some(sync) = self.sync.take()
            && let Err(problem) = sync.await
        {
            locked(&self.target).refuse(problem.into());
        }
    }
}
