//! `/snapshot`: a backup of the committed state, streamed at the pace of its reader. Each reader holds a thread and a version of
//! the state, so their number and their pauses are limited.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::extract::{Query, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, mpsc};
use tokio_stream::wrappers::ReceiverStream;

use crate::{Admin, Shared};

/// Backups that are read at a time; whoever wants one more is sent away.
const READERS: usize = 2;

/// Pieces that wait for a reader.
const PIECES: usize = 8;

/// How long a reader may take none of them. Then his backup is broken off.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Places for those who read.
pub(crate) fn permits() -> Arc<Semaphore> {
    Arc::new(Semaphore::new(READERS))
}

/// The query of `/snapshot`.
#[derive(serde::Deserialize)]
pub(crate) struct SnapshotQuery {
    /// The member's own state will do, without a word of its leader.
    #[serde(default)]
    stale: bool,
}

/// The state with all writes that were acknowledged so far; writes go on meanwhile.
pub(crate) async fn send(State(shared): State<Arc<Shared>>, Query(query): Query<SnapshotQuery>) -> Response {
    match shared.admin.snapshot(query.stale).await {
        Ok((_, body)) => ([(header::CONTENT_TYPE, "application/octet-stream")], body).into_response(),
        Err(why) => (StatusCode::SERVICE_UNAVAILABLE, format!("{why}\n")).into_response(),
    }
}

impl Admin {
    /// The revision and the bytes of a backup. With `stale`, no leader confirms that it has all acknowledged writes.
    ///
    /// # Errors
    /// The reason why this member gives none at present.
    pub async fn snapshot(&self, stale: bool) -> Result<(u64, Body), String> {
        let handle = self.handle().ok_or_else(|| format!("starting: {} is reading its log", self.member))?;
        if handle.status().diverged {
            return Err("this member's state diverged and is being repaired: use another member".to_owned());
        }
        let Ok(permit) = Arc::clone(&self.snapshots).try_acquire_owned() else {
            return Err(format!("too many concurrent backups (limit {READERS}): retry later, or use another member"));
        };

        let view = if stale { handle.caught_up().await.map(|()| handle.view()) } else { handle.confirmed_view().await };
        let view = view.map_err(|unconfirmed| format!("no backup: {unconfirmed}"))?;
        let revision = view.revision();

        let own = handle.status().id;
        let (pieces, reader) = mpsc::channel(PIECES);
        let mut blocks = backup::backup_pieces(&view, own);
        let piped = handle.backup(&view, move |pipe| blocks.try_for_each(|block| pipe.write_all(&block)));
        let piped = piped.map_err(|error| format!("no backup: {error}"))?;
        tokio::task::spawn_blocking(move || {
            let _permit = permit;
            pass_on(piped, pieces, TIMEOUT);
        });
        Ok((revision, Body::from_stream(ReceiverStream::new(reader))))
    }
}

/// Gives the reader one piece after another, until it is gone or takes none for too long. Blocks its thread meanwhile.
fn pass_on(pieces: impl Iterator<Item = io::Result<Bytes>>, reader: mpsc::Sender<io::Result<Bytes>>, limit: Duration) {
    let runtime = Handle::current();
    for piece in pieces {
        let piece = piece.inspect_err(|error| tracing::warn!("backup failed: {error}"));
        let is_sent = runtime.block_on(reader.send_timeout(piece, limit)).is_ok();
        if !is_sent {
            // A reader that goes on must not take the part for the whole. That holds no thread and no state.
            runtime.spawn(async move { reader.send(Err(io::ErrorKind::TimedOut.into())).await });
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_reader_that_hangs_holds_nothing_and_does_not_take_a_part_for_the_whole() {
        let (pieces, mut reader) = mpsc::channel(1);
        let all = ["one", "two", "three"].map(Bytes::from);
        let sender =
            tokio::task::spawn_blocking(move || pass_on(all.into_iter().map(Ok), pieces, Duration::from_millis(1)));
        sender.await.unwrap();
        assert_eq!(reader.recv().await.unwrap().unwrap(), "one");
        assert_eq!(reader.recv().await.unwrap().unwrap_err().kind(), io::ErrorKind::TimedOut);
        assert!(reader.recv().await.is_none());
    }
}
