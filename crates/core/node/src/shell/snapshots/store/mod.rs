//! The snapshots of a running member: saves and receives them in the background, and posts the results to the inbox.
//!
//! The head of `shell::snapshots` describes the transfer protocol.

use std::io;
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use log::{Folder, Storage, crash_site};
use raft::{LogId, NodeId, SnapshotMeta};
use state::State;
use tls::MaybeTls;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use tracing::warn;

use self::receive_writer::ReceiveWriter;
use self::recheck::LastRecheck;
use super::folder::{IncomingSnapshot, Snapshots};
use super::transfer_retry::PartialSnapshot;
use crate::handle::Shared;
use crate::old_states::Saver;
use crate::shell::system::large_pages::LargePages;
use crate::shell::system::threads::{lower_priority, spawn};
use member::{DataLoss, Event, SnapshotRequest, SnapshotTransferStep};

mod memory_check;
mod one_copy;
mod receive_writer;
mod recheck;
#[cfg(test)]
mod tests;

/// The most bytes of a *piece*, the unit in which a transfer reads and writes the file.
pub(in crate::shell) const PIECE_BYTES: usize = 256 * 1024;
/// The byte by which the receiver confirms that it has saved the snapshot.
pub(in crate::shell) const KEPT: u8 = 1;
/// Timeout for sending or receiving one piece.
pub(in crate::shell) const PIECE_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum pause between two steps of writing or verifying, so that a stalled step does not cause a long pause too.
const PAUSE_MAX: Duration = Duration::from_millis(20);
/// The interval of a transfer's progress reports to the member.
const REPORT_EVERY: Duration = Duration::from_secs(1);

/// A partly received file. Its lock is held for one step at a time.
type Received = PartialSnapshot<Arc<Mutex<IncomingSnapshot<<Folder as Storage>::File>>>>;

/// Shared access to the snapshot folder. Long work locks the folder for one step at a time.
#[derive(Clone)]
pub(in crate::shell) struct Store {
    snapshots: Arc<Mutex<Snapshots<Folder>>>,
    /// The file of an interrupted transfer. The receiver holds this lock throughout, so only one transfer runs at a
    /// time.
    received: Arc<tokio::sync::Mutex<Option<Received>>>,
    /// The thread that writes a snapshot, or wrote the last one.
    saving: Arc<Mutex<Option<JoinHandle<()>>>>,
    last_recheck: LastRecheck,
    shared: Arc<Shared>,
}

impl Store {
    pub(in crate::shell) fn new(snapshots: Snapshots<Folder>, shared: Arc<Shared>) -> Store {
        let snapshots = Arc::new(Mutex::new(snapshots));
        let received = Arc::default();
        let saving = Arc::default();
        Store { snapshots, received, saving, last_recheck: Arc::default(), shared }
    }

    /// Saves a snapshot on a thread of low priority, and posts the result.
    pub(in crate::shell) fn save(self, request: SnapshotRequest) {
        let shared = self.shared.clone();
        let saving = self.saving.clone();
        let saver = Saver::new(&shared, &request.state);
        let work = move || {
            lower_priority();
            self.shared.inbox.post(match self.save_all(&request, &saver) {
                Ok(()) => Event::SnapshotWritten { meta: request.meta },
                Err(problem) => {
                    self.check_memory(&request, &problem);
                    Event::SnapshotFailed { why: problem.to_string() }
                }
            });
        };
        match spawn("snapshot", work) {
            Ok(thread) => *saving.lock().expect("no holder of the thread panics") = Some(thread),
            Err(problem) => {
                shared.inbox.post(Event::SnapshotFailed { why: format!("cannot start a thread: {problem}") });
            }
        }
    }

    pub(in crate::shell) async fn save_term_starts(self, starts: Vec<LogId>) {
        if let Err(problem) = self.with(move |snapshots| snapshots.save_term_starts(&starts)).await {
            warn!("cannot save the first entries of the terms: {problem}");
        }
    }

    /// Saves a copy of a state that differs from the majority's. The snapshot that replaces it waits for the folder's
    /// lock meanwhile.
    pub(in crate::shell) async fn keep_diverged(self, request: SnapshotRequest) {
        if let Err(problem) = self.with(move |snapshots| snapshots.keep_diverged(&request)).await {
            warn!("cannot keep the diverged state: {problem}");
        }
    }

    /// Takes the writer's thread, which the stop must join. If the previous snapshot is damaged, the new one is the
    /// only copy of the state on disk.
    pub(in crate::shell) fn close(&self) -> Option<JoinHandle<()>> {
        self.saving.lock().expect("no holder of the thread panics").take()
    }

    /// Saves a snapshot in short steps, so that other users of the folder do not wait long. After each step it pauses
    /// for as long as the step took. The log shares the disk, and queued I/O would delay clients' writes. It does not
    /// pause while the member waits for its end.
    fn save_all(&self, request: &SnapshotRequest, saver: &Saver) -> io::Result<()> {
        // On a full disk, this snapshot needs the space of an interrupted transfer. That transfer starts over.
        if request.alone
            && let Ok(mut received) = self.received.try_lock()
        {
            *received = None;
            self.with_snapshots(Snapshots::give_up_receiving)?;
        }
        let started = Instant::now();
        let mut saving = self.with_snapshots(|snapshots| snapshots.begin_saving(request))?;
        loop {
            let began = Instant::now();
            if !self.with_snapshots(|snapshots| snapshots.save_step(&mut saving))? {
                self.shared.timings.snapshots.note(started.elapsed());
                return Ok(());
            }
            let took = began.elapsed();
            saving.took(took);
            if !saver.is_awaited() {
                std::thread::sleep(took.min(PAUSE_MAX));
            }
        }
    }

    /// Receives a snapshot from a peer that announced one, and hands it to the member.
    pub(in crate::shell) async fn receive(&self, from: NodeId, stream: &mut MaybeTls) -> io::Result<()> {
        let Ok(mut received) = self.received.try_lock() else {
            return Err(io::Error::other("another snapshot is just being received"));
        };
        self.check_no_conflict()?;

        let counted = self.shared.traffic.with(from).begin_receiving();
        let length = within(PIECE_TIMEOUT, stream.read_u64_le()).await?;
        let _large_pages = LargePages::for_state(length);
        let mark = within(PIECE_TIMEOUT, stream.read_u64_le()).await?;
        let mut partial = match received.take().and_then(|partial| partial.of(length, mark)) {
            Some(partial) => partial,
            None => {
                PartialSnapshot::new(length, mark, Arc::new(Mutex::new(self.with(Snapshots::begin_receiving).await?)))
            }
        };

        stream.write_u64_le(partial.at()).await?;
        stream.flush().await?;
        match partial.at() {
            0 => self.report(from, false, SnapshotTransferStep::Began { total: length }),
            at => self.report(from, false, SnapshotTransferStep::Resumed { at, total: length }),
        }

        if let Err(problem) = self.receive_rest(from, stream, &mut partial).await {
            self.report(from, false, SnapshotTransferStep::Broke { at: partial.at(), why: problem.to_string() });
            if log::is_full(&problem) {
                // Remove the partial file to free space. The transfer starts over later.
                self.with(Snapshots::give_up_receiving).await?;
            } else {
                let file = partial.file().clone();
                let pause = move || locked(&file).pause();
                spawn_blocking(pause).await.map_err(io::Error::other)?;
                *received = Some(partial);
            }
            return Err(problem);
        }

        self.check_no_conflict()?;
        let kept = self.finish_receiving(partial).await;
        if let Err(problem) = &kept {
            self.report(from, false, SnapshotTransferStep::Failed { why: problem.to_string() });
            if log::is_full(problem) {
                self.with(Snapshots::give_up_receiving).await?;
            }
        }
        let (meta, state) = kept?;

        self.report(from, false, SnapshotTransferStep::Done);
        crash_site("transfer.receive.before-telling");
        self.shared.inbox.post(match state {
            Some(state) => Event::SnapshotReceived { meta, state: Box::new(state) },
            None => Event::SnapshotStored { meta },
        });
        counted.succeeded();
        stream.write_u8(KEPT).await?;
        stream.flush().await
    }

    /// Refuses snapshots while the leader lacks commits of this member. The next start would load the snapshot, and
    /// lose those commits.
    fn check_no_conflict(&self) -> io::Result<()> {
        match self.shared.status.borrow().loss {
            Some(conflict @ DataLoss::Overwritten { .. }) => Err(io::Error::other(conflict.to_string())),
            _ => Ok(()),
        }
    }

    async fn receive_rest(&self, from: NodeId, stream: &mut MaybeTls, partial: &mut Received) -> io::Result<()> {
        let target = partial.file().clone();
        let file = locked(&target).file().try_clone()?;
        let mut writer = ReceiveWriter::new(target, file.into(), partial.at());
        let result = self.receive_pieces(from, stream, partial, &mut writer).await;
        writer.end().await;
        result
    }

    /// Runs three stages in parallel: it receives a piece, writes the previous one, and loads earlier ones into a
    /// state. It ends early at a corrupt block.
    async fn receive_pieces(
        &self,
        from: NodeId,
        stream: &mut MaybeTls,
        partial: &mut Received,
        writer: &mut ReceiveWriter,
    ) -> io::Result<()> {
        let mut reported_at = Instant::now();
        let mut piece = next_piece(stream, Vec::new(), partial.left()).await?;
        let mut spare = Vec::new();
        let mut refused = false;

        while !piece.is_empty() && !refused {
            let at = partial.at();
            let count = piece.len() as u64;
            let next = next_piece(stream, std::mem::take(&mut spare), partial.left() - count);
            let (written, read, next) = tokio::join!(writer.write(piece, at), self.read_received(partial), next);
            spare = written?;
            refused = read?;

            partial.received(count);
            writer.written(partial.at()).await;
            self.report_progress(from, false, partial.at(), &mut reported_at);
            piece = next?;
        }
        self.read_received(partial).await?;
        Ok(())
    }

    /// Loads more of the written bytes into the state. Returns true if the snapshot is refused.
    async fn read_received(&self, partial: &Received) -> io::Result<bool> {
        let file = partial.file().clone();
        let written = partial.at();
        let has_room = self.has_room_to_load(partial.left());
        self.with(move |snapshots| {
            let mut file = locked(&file);
            if !has_room {
                file.keep_only_file();
            }
            snapshots.read_written(&mut file, written);
            Ok(file.is_refused())
        })
        .await
    }

    /// Verifies and installs the received file. The folder is locked for one step at a time.
    async fn finish_receiving(&self, partial: Received) -> io::Result<(SnapshotMeta, Option<State>)> {
        let store = self.clone();
        let work = move || {
            let length = partial.length();
            let file = partial.into_file();
            locked(&file).alone = store.shared.status.borrow().shortage.is_some();
            loop {
                // After a broken connection, most of the state may be built only now.
                if !store.has_room_to_load(0) {
                    locked(&file).keep_only_file();
                }
                let kept = store.with_snapshots(|snapshots| snapshots.finish_piece(&mut locked(&file), length))?;
                if let Some(kept) = kept {
                    return Ok(kept);
                }
            }
        };
        spawn_blocking(work).await.map_err(io::Error::other)?
    }

    pub(in crate::shell) fn report_progress(&self, peer: NodeId, sending: bool, at: u64, reported_at: &mut Instant) {
        if reported_at.elapsed() >= REPORT_EVERY {
            *reported_at = Instant::now();
            self.report(peer, sending, SnapshotTransferStep::At(at));
        }
    }

    pub(in crate::shell) fn report(&self, peer: NodeId, sending: bool, step: SnapshotTransferStep) {
        self.shared.inbox.post(Event::SnapshotTransfer { peer, sending, step });
    }

    /// Runs `work` under the folder's lock. The calling thread must be allowed to block.
    fn with_snapshots<T>(&self, work: impl FnOnce(&mut Snapshots<Folder>) -> io::Result<T>) -> io::Result<T> {
        work(&mut self.snapshots.lock().expect("no holder of the snapshots panics"))
    }

    /// Runs `work` under the folder's lock, on a blocking thread.
    pub(in crate::shell) async fn with<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Snapshots<Folder>) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let store = self.clone();
        spawn_blocking(move || store.with_snapshots(work)).await.map_err(io::Error::other)?
    }
}

/// Reads the next piece, of at most `left` bytes. It is empty if `left` is 0.
async fn next_piece(stream: &mut MaybeTls, mut piece: Vec<u8>, left: u64) -> io::Result<Vec<u8>> {
    piece.resize(usize::try_from(left).unwrap_or(usize::MAX).min(PIECE_BYTES), 0);
    let mut count = 0;
    while count < piece.len() {
        match within(PIECE_TIMEOUT, stream.read(&mut piece[count..])).await {
            Ok(0) if count == 0 => return Err(io::ErrorKind::UnexpectedEof.into()),
            Err(problem) if count == 0 => return Err(problem),
            // Return the partial piece. The next read sees the end of the connection again.
            Ok(0) | Err(_) => break,
            Ok(more) => count += more,
        }
    }
    piece.truncate(count);
    Ok(piece)
}

fn locked<T>(file: &Mutex<T>) -> MutexGuard<'_, T> {
    file.lock().expect("no holder of the incoming snapshot panics")
}

pub(in crate::shell) async fn within<T>(limit: Duration, work: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    timeout(limit, work).await.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))?
}
