//! Sending of the newest snapshot to a peer, with retries. The head of `shell::snapshots` describes the protocol.

use std::collections::BTreeSet;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use log::{Folder, Storage, crash_site};
use member::{Event, SnapshotTransferStep};
use raft::{LogId, NodeId};
use tls::MaybeTls;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tracing::warn;

use super::handshake::HandshakeError;
use super::transport::Transport;
use crate::handle::Shared;
use crate::shell::snapshots::folder::{SnapshotFile, Snapshots};
use crate::shell::snapshots::store::{KEPT, PIECE_BYTES, PIECE_TIMEOUT, Store, within};
use crate::shell::snapshots::transfer_retry::TransferAttempts;
use crate::shell::system::rate_limit::RateLimiter;

/// Timeout for the receiver's confirmation, after the last piece.
const KEPT_TIMEOUT: Duration = Duration::from_secs(300);
/// The pause after a failed attempt, before the retry or the report to the member.
const PAUSE: Duration = Duration::from_secs(1);

type SourceFile = SnapshotFile<<Folder as Storage>::File>;

/// Sends snapshots, at most one at a time to each peer.
#[derive(Clone)]
pub(in crate::shell) struct SnapshotSender {
    store: Store,
    transport: Arc<Transport>,
    shared: Arc<Shared>,
    /// The peers with a transfer in progress.
    sending: Arc<Mutex<BTreeSet<NodeId>>>,
}

impl SnapshotSender {
    pub(in crate::shell) fn new(store: Store, transport: Arc<Transport>, shared: Arc<Shared>) -> SnapshotSender {
        SnapshotSender { store, transport, shared, sending: Arc::default() }
    }

    /// Sends the newest snapshot to a peer, and posts the result. If a transfer to that peer is running, this call does
    /// nothing.
    pub(in crate::shell) async fn send(self, to: NodeId) {
        if !self.sending().insert(to) {
            return;
        }
        let counted = self.shared.traffic.with(to).begin_sending();
        let (at, sent) = match self.store.with(Snapshots::newest_file).await {
            Ok(Some(file)) => (file.meta.last, self.send_file(to, file).await),
            Ok(None) => (LogId::default(), Err(HandshakeError::Broken(io::Error::other("there is no snapshot yet")))),
            Err(problem) => (LogId::default(), Err(problem.into())),
        };
        match &sent {
            Ok(()) => counted.succeeded(),
            Err(problem) => {
                drop(counted);
                warn!("cannot send a snapshot to member {}: {problem}", self.transport.name(to));
                self.store.report(to, true, SnapshotTransferStep::Failed { why: problem.to_string() });
                let store = self.store.clone();
                let recheck = spawn_blocking(move || store.recheck_newest());
                let _ = tokio::join!(recheck, sleep(PAUSE));
            }
        }
        self.sending().remove(&to);
        self.shared.inbox.post(Event::SnapshotSent { to, at, delivered: sent.is_ok() });
    }

    /// Sends a file, with retries. It does not switch to a newer snapshot, so that each retry can resume.
    async fn send_file(&self, to: NodeId, file: SourceFile) -> Result<(), HandshakeError> {
        let file = Arc::new(file);
        self.store.report(to, true, SnapshotTransferStep::Began { total: file.length });
        let mut attempts = TransferAttempts::default();
        loop {
            let mut at = 0;
            let Err(problem) = self.send_rest(to, &file, &mut at).await else {
                self.store.report(to, true, SnapshotTransferStep::Done);
                return Ok(());
            };
            if !attempts.record_failure(at) {
                return Err(problem);
            }
            self.store.report(to, true, SnapshotTransferStep::Broke { at, why: problem.to_string() });
            sleep(PAUSE).await;
        }
    }

    /// One attempt: connects, and sends the bytes that the peer lacks. `at` gets the offset that the attempt reached.
    async fn send_rest(&self, to: NodeId, file: &Arc<SourceFile>, at: &mut u64) -> Result<(), HandshakeError> {
        let mut stream = self.transport.dial_for_snapshot(to).await?;
        crash_site("transfer.send.before-length");
        stream.write_u64_le(file.length).await?;
        stream.write_u64_le(file.mark).await?;
        stream.flush().await?;
        let from = within(PIECE_TIMEOUT, stream.read_u64_le()).await?;
        if from > file.length {
            return Err(HandshakeError::Refused(format!("it says it has {from} bytes of {}", file.length)));
        }
        *at = from;
        self.send_pieces(&mut stream, to, file, at).await?;
        within(PIECE_TIMEOUT, stream.flush()).await?;
        let answer = within(KEPT_TIMEOUT, stream.read_u8()).await?;
        crash_site("transfer.send.after-answer");
        match answer {
            KEPT => Ok(()),
            _ => Err(HandshakeError::Refused("it could not keep the snapshot".into())),
        }
    }

    /// Sends the file from offset `at`, and advances `at`. Each piece is read while the previous one is sent.
    async fn send_pieces(
        &self,
        stream: &mut MaybeTls,
        to: NodeId,
        file: &Arc<SourceFile>,
        at: &mut u64,
    ) -> Result<(), HandshakeError> {
        let mut pace = RateLimiter::new(self.shared.limits.transfer_bytes_per_second);
        let began = Instant::now();
        let mut reported_at = Instant::now();
        let read = async |at: u64| {
            let source = file.clone();
            spawn_blocking(move || source.read(at, PIECE_BYTES)).await.map_err(io::Error::other)?
        };

        let mut piece = read(*at).await?;
        while !piece.is_empty() {
            let piece_end = *at + piece.len() as u64;
            let (sent, next) = tokio::join!(within(PIECE_TIMEOUT, stream.write_all(&piece)), read(piece_end));
            sent?;
            *at = piece_end;
            crash_site("transfer.send.after-piece");

            self.store.report_progress(to, true, *at, &mut reported_at);
            let ahead = pace.worked(piece.len(), began.elapsed());
            // Even a sleep of no length lasts until the runtime's next tick.
            if !ahead.is_zero() {
                sleep(ahead).await;
            }
            piece = next?;
        }
        Ok(())
    }

    fn sending(&self) -> MutexGuard<'_, BTreeSet<NodeId>> {
        self.sending.lock().expect("no holder of the list panics")
    }
}
