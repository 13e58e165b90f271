//! Chunks of a large response, between the thread that encodes them and a slow client. A client that does not read loses the thread once
//! another request needs it. Knows nothing of their content.

use std::sync::Arc;
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tokio::sync::mpsc::{self, OwnedPermit};
use tonic::Status;

use super::Shared;
use crate::error::{Refusal, limited};

/// How often an answer that waits for its client for too long looks whether its place is needed.
const LOOK: Duration = Duration::from_millis(100);

/// The end at which pieces are put in.
pub(super) struct ChunkSender<T> {
    sender: mpsc::Sender<Result<T, Status>>,
    /// Room for the reason why the answer is not whole, which waits for nobody; none once that was said.
    last_word: Option<OwnedPermit<Result<T, Status>>>,
    places: Arc<Semaphore>,
    place_count: u64,
    time_limit: Duration,
    runtime: Handle,
}

/// The end at which the connection takes them out.
pub(super) type ChunkReceiver<T> = mpsc::Receiver<Result<T, Status>>;

impl Shared {
    /// Both ends of an answer, of which so many pieces may wait for the connection.
    pub(super) fn pieces<T>(&self, ahead: usize) -> (ChunkSender<T>, ChunkReceiver<T>) {
        pieces(ahead, &self.large_ranges, self.options.max_large_ranges, self.options.unread_timeout)
    }
}

/// The same, for one of `place_count` places. To be called where a runtime is.
pub(super) fn pieces<T>(
    ahead: usize,
    places: &Arc<Semaphore>,
    place_count: usize,
    time_limit: Duration,
) -> (ChunkSender<T>, ChunkReceiver<T>) {
    let (sender, taken) = mpsc::channel(ahead + 1);
    let last_word = sender.clone().try_reserve_owned().ok();
    let (places, place_count) = (Arc::clone(places), place_count as u64);
    (ChunkSender { sender, last_word, places, place_count, time_limit, runtime: Handle::current() }, taken)
}

impl<T> ChunkSender<T> {
    /// Waits until there is room for a piece. False if no more of them is wanted: the client has left, or it reads nothing while
    /// others wait for its place.
    pub(super) fn send(&mut self, piece: T) -> bool {
        if self.last_word.is_none() {
            return false;
        }
        let sent = self.runtime.block_on(async {
            tokio::select! {
                biased;
                room = self.sender.reserve() => Some(room.map(|room| room.send(Ok(piece))).is_ok()),
                () = self.outstayed() => None,
            }
        });
        if sent.is_none() {
            tracing::info!("slow client: large response cancelled (etcd.unread_timeout)");
            self.end(limited(Refusal::TooManyRequests, "etcd.max_large_ranges", self.place_count));
        }
        sent.unwrap_or(false)
    }

    /// Says why the answer ends before it is whole.
    pub(super) fn end(&mut self, reason: Status) {
        if let Some(last_word) = self.last_word.take() {
            last_word.send(Err(reason));
        }
    }

    /// Resolves when nothing was taken for too long and no place is free.
    async fn outstayed(&self) {
        tokio::time::sleep(self.time_limit).await;
        while self.places.available_permits() > 0 {
            tokio::time::sleep(LOOK).await;
        }
    }
}
