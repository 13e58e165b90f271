//! Snapshot transfer: from this member's state into a file, from a file to a peer, from a peer into a file. It may not know when
//! that is due, or what becomes of it.
//!
//! A snapshot travels on a connection of its own, so that it delays neither heartbeats nor entries, a piece at a time, at
//! most as fast as `limits.transfer_bytes_per_second`. After the greeting come its length and its mark (8 and 8,
//! little-endian); the receiver answers with what it has of this very file already (8), and gets the rest. It answers 1 when
//! it has checked and kept the whole. A connection that breaks is made anew, and the way goes on where it ended.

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
use crate::shell::system::large_pages::LargePages;
use crate::shell::system::threads::{lower_priority, spawn};
use member::{DataLoss, Event, SnapshotRequest, SnapshotTransferStep};

mod memory_check;
mod receive_writer;
mod recheck;
#[cfg(test)]
mod tests;

pub(in crate::shell) const PIECE_BYTES: usize = 256 * 1024;
pub(in crate::shell) const KEPT: u8 = 1;
/// A piece must get on within this time, or the other side is taken for gone.
pub(in crate::shell) const PIECE_TIMEOUT: Duration = Duration::from_secs(10);
/// A rest in the writing or reading of a snapshot lasts no longer: a disk that hangs is not made to wait as well.
const REST_MAX: Duration = Duration::from_millis(20);
/// How often the member hears how far a way is.
const TELL_EVERY: Duration = Duration::from_secs(1);

/// The beginning of a file that is received. Only whoever just writes or reads it holds its lock.
type Received = PartialSnapshot<Arc<Mutex<IncomingSnapshot<<Folder as Storage>::File>>>>;

/// The member's snapshots, for whoever has to do with them; only one at a time.
#[derive(Clone)]
pub(in crate::shell) struct Store {
    snapshots: Arc<Mutex<Snapshots<Folder>>>,
    /// What came of a snapshot whose connection broke. Held while one is received: one at a time.
    received: Arc<tokio::sync::Mutex<Option<Received>>>,
    /// The thread that writes a snapshot, or wrote the last one.
    saving: Arc<Mutex<Option<JoinHandle<()>>>>,
    /// Which one was read again lately because it did not get across.
    believed: LastRecheck,
    shared: Arc<Shared>,
}

impl Store {
    pub(in crate::shell) fn new(snapshots: Snapshots<Folder>, shared: Arc<Shared>) -> Store {
        let snapshots = Arc::new(Mutex::new(snapshots));
        let received = Arc::default();
        let saving = Arc::default();
        Store { snapshots, received, saving, believed: Arc::default(), shared }
    }

    /// Writes a state into a file, on a thread that stands back behind all others, and reports.
    pub(in crate::shell) fn save(self, order: SnapshotRequest) {
        let shared = self.shared.clone();
        let saving = self.saving.clone();
        let work = move || {
            lower_priority();
            self.shared.inbox.post(match self.save_all(&order) {
                Ok(()) => Event::SnapshotWritten { meta: order.meta },
                Err(problem) => {
                    self.check_memory(&order, &problem);
                    Event::SnapshotFailed { why: problem.to_string() }
                }
            });
        };
        match spawn("snapshot", work) {
            Ok(thread) => *saving.lock().expect("no holder of the thread panics") = Some(thread),
            Err(problem) => {
                shared.inbox.post(Event::SnapshotFailed { why: format!("cannot start a thread: {problem}") })
            }
        }
    }

    pub(in crate::shell) async fn save_term_starts(self, starts: Vec<LogId>) {
        if let Err(problem) = self.with(move |snapshots| snapshots.save_term_starts(&starts)).await {
            warn!("cannot save the first entries of the terms: {problem}");
        }
    }

    /// Sets a diverged state aside. The snapshot that replaces it waits for the folder meanwhile.
    pub(in crate::shell) async fn keep_diverged(self, order: SnapshotRequest) {
        if let Err(problem) = self.with(move |snapshots| snapshots.keep_diverged(&order)).await {
            warn!("cannot keep the diverged state: {problem}");
        }
    }

    /// The thread that writes a snapshot, for whoever stops the member: the one before may have been damaged, and then this
    /// one is all there is on the disk.
    pub(in crate::shell) fn close(&self) -> Option<JoinHandle<()>> {
        self.saving.lock().expect("no holder of the thread panics").take()
    }

    /// A moment at a time, so that whoever else needs the folder meanwhile does not wait for the whole; and after each a rest
    /// as long as the moment was. The disk is the log's as well, and what both have waiting for it at once delays who asked
    /// for a write.
    fn save_all(&self, order: &SnapshotRequest) -> io::Result<()> {
        // On a full disk what came of a snapshot whose connection broke is in the way of this one: it begins anew.
        if order.alone
            && let Ok(mut received) = self.received.try_lock()
        {
            *received = None;
            self.with_snapshots(Snapshots::give_up_receiving)?;
        }
        let ordered = Instant::now();
        let mut saving = self.with_snapshots(|snapshots| snapshots.begin_saving(order))?;
        loop {
            let began = Instant::now();
            if !self.with_snapshots(|snapshots| snapshots.save_on(&mut saving))? {
                self.shared.timings.snapshots.note(ordered.elapsed());
                return Ok(());
            }
            let took = began.elapsed();
            saving.took(took);
            std::thread::sleep(took.min(REST_MAX));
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
            0 => self.tell(from, false, SnapshotTransferStep::Began { total: length }),
            at => self.tell(from, false, SnapshotTransferStep::Resumed { at, total: length }),
        }
        if let Err(problem) = self.receive_rest(from, stream, &mut partial).await {
            self.tell(from, false, SnapshotTransferStep::Broke { at: partial.at(), why: problem.to_string() });
            if log::is_full(&problem) {
                // It begins anew when there is room; what is there of it would only stand in the way of that.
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
            self.tell(from, false, SnapshotTransferStep::Failed { why: problem.to_string() });
            if log::is_full(problem) {
                self.with(Snapshots::give_up_receiving).await?;
            }
        }
        let (meta, state) = kept?;
        self.tell(from, false, SnapshotTransferStep::Done);
        crash_site("transfer.receive.before-telling");
        self.shared.inbox.post(Event::SnapshotReceived { meta, state: Box::new(state) });
        counted.succeeded();
        stream.write_u8(KEPT).await?;
        stream.flush().await
    }

    /// The next start would use a received snapshot, in place of the commits that its sender lacks.
    fn check_no_conflict(&self) -> io::Result<()> {
        match self.shared.status.borrow().loss {
            Some(conflict @ DataLoss::Overwritten { .. }) => Err(io::Error::other(conflict.to_string())),
            _ => Ok(()),
        }
    }

    async fn receive_rest(&self, from: NodeId, stream: &mut MaybeTls, partial: &mut Received) -> io::Result<()> {
        let target = partial.file().clone();
        let file = locked(&target).file().try_clone()?;
        let mut intake = ReceiveWriter::new(target, file.into(), partial.at());
        let came = self.receive_pieces(from, stream, partial, &mut intake).await;
        intake.end().await;
        came
    }

    /// Each piece is taken from the connection while the one before is written down and a state is made of those before that.
    /// One that is no part of a snapshot is among the last.
    async fn receive_pieces(
        &self,
        from: NodeId,
        stream: &mut MaybeTls,
        partial: &mut Received,
        intake: &mut ReceiveWriter,
    ) -> io::Result<()> {
        let mut told = Instant::now();
        let mut piece = next_piece(stream, Vec::new(), partial.left()).await?;
        let mut spare = Vec::new();
        let mut refused = false;
        while !piece.is_empty() && !refused {
            let at = partial.at();
            let count = piece.len() as u64;
            let next = next_piece(stream, std::mem::take(&mut spare), partial.left() - count);
            let (written, read, next) = tokio::join!(intake.write(piece, at), self.read_received(partial), next);
            spare = written?;
            refused = read?;
            partial.received(count);
            intake.written(partial.at()).await;
            self.tell_now_and_then(from, false, partial.at(), &mut told);
            piece = next?;
        }
        self.read_received(partial).await?;
        Ok(())
    }

    /// Reads on in what is written down. True if that is no part of a snapshot.
    async fn read_received(&self, partial: &Received) -> io::Result<bool> {
        let file = partial.file().clone();
        let written = partial.at();
        self.with(move |snapshots| {
            let mut file = locked(&file);
            snapshots.read_written(&mut file, written);
            Ok(file.is_refused())
        })
        .await
    }

    /// A moment at a time, like the writing of one's own.
    async fn finish_receiving(&self, partial: Received) -> io::Result<(SnapshotMeta, State)> {
        let store = self.clone();
        let work = move || {
            let length = partial.length();
            let file = partial.into_file();
            locked(&file).alone = store.shared.status.borrow().shortage.is_some();
            loop {
                let kept = store.with_snapshots(|snapshots| snapshots.finish_a_piece(&mut locked(&file), length))?;
                if let Some(kept) = kept {
                    return Ok(kept);
                }
            }
        };
        spawn_blocking(work).await.map_err(io::Error::other)?
    }

    pub(in crate::shell) fn tell_now_and_then(&self, peer: NodeId, sending: bool, at: u64, told: &mut Instant) {
        if told.elapsed() >= TELL_EVERY {
            *told = Instant::now();
            self.tell(peer, sending, SnapshotTransferStep::At(at));
        }
    }

    pub(in crate::shell) fn tell(&self, peer: NodeId, sending: bool, step: SnapshotTransferStep) {
        self.shared.inbox.post(Event::SnapshotTransfer { peer, sending, step });
    }

    /// Does something with the snapshots, on a thread that may wait for the disk.
    fn with_snapshots<T>(&self, work: impl FnOnce(&mut Snapshots<Folder>) -> io::Result<T>) -> io::Result<T> {
        work(&mut self.snapshots.lock().expect("no holder of the snapshots panics"))
    }

    pub(in crate::shell) async fn with<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Snapshots<Folder>) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let store = self.clone();
        spawn_blocking(move || store.with_snapshots(work)).await.map_err(io::Error::other)?
    }
}

/// The next piece from a connection, with so many bytes still to come; empty if there are none.
async fn next_piece(stream: &mut MaybeTls, mut piece: Vec<u8>, left: u64) -> io::Result<Vec<u8>> {
    piece.resize(usize::try_from(left).unwrap_or(usize::MAX).min(PIECE_BYTES), 0);
    let mut count = 0;
    while count < piece.len() {
        match within(PIECE_TIMEOUT, stream.read(&mut piece[count..])).await {
            Ok(0) if count == 0 => return Err(io::ErrorKind::UnexpectedEof.into()),
            Err(problem) if count == 0 => return Err(problem),
            // What came is kept; what ended the connection shows again at the next read.
            Ok(0) | Err(_) => break,
            Ok(more) => count += more,
        }
    }
    piece.truncate(count);
    Ok(piece)
}

fn locked<T>(file: &Mutex<T>) -> MutexGuard<'_, T> {
    file.lock().expect("no holder of what is received panics")
}

pub(in crate::shell) async fn within<T>(limit: Duration, work: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    timeout(limit, work).await.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))?
}
