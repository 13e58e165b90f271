//! Chunks of a large response, between the thread that encodes them and a slow client. A client that does not read loses the thread once
//! another request needs it, or memory is short.

use std::sync::Arc;
use std::time::Duration;

use node::{Eviction, Meter};
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tokio::sync::mpsc::{self, OwnedPermit};
use tonic::Status;

use super::{Shared, call};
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
    eviction: Eviction,
    runtime: Handle,
    /// The meter of the connection, if a call made this value.
    meter: Option<Arc<Meter>>,
}

/// The end at which the connection takes them out.
pub(super) type ChunkReceiver<T> = mpsc::Receiver<Result<T, Status>>;

impl Shared {
    /// Both ends of an answer, of which so many pieces may wait for the connection.
    pub(super) fn pieces<T>(&self, ahead: usize, eviction: Eviction) -> (ChunkSender<T>, ChunkReceiver<T>) {
        let options = &self.options;
        pieces(ahead, &self.large_ranges, options.max_large_ranges, options.unread_timeout, eviction)
    }
}

/// The same, for one of `place_count` places. To be called where a runtime is.
pub(super) fn pieces<T>(
    ahead: usize,
    places: &Arc<Semaphore>,
    place_count: usize,
    time_limit: Duration,
    eviction: Eviction,
) -> (ChunkSender<T>, ChunkReceiver<T>) {
    let (sender, taken) = mpsc::channel(ahead + 1);
    let last_word = sender.clone().try_reserve_owned().ok();
    let places = Arc::clone(places);
    let place_count = place_count as u64;
    let runtime = Handle::current();
    let meter = call::client().ok().map(|client| Arc::clone(&client.meter));
    (ChunkSender { sender, last_word, places, place_count, time_limit, eviction, runtime, meter }, taken)
}

impl<T> ChunkSender<T> {
    /// Waits until there is room for a piece. False if no more of them is wanted: the client has left, or it reads nothing while
    /// others wait for its place, or it is evicted.
    pub(super) fn send(&mut self, piece: T) -> bool {
        if self.last_word.is_none() {
            return false;
        }
        let sent = self.runtime.block_on(async {
            tokio::select! {
                biased;
                room = self.sender.reserve() => Ok(room.map(|room| room.send(Ok(piece))).is_ok()),
                () = outstayed(self.time_limit, &self.places) => {
                    tracing::info!("slow client: large response cancelled (etcd.unread_timeout)");
                    let limit = "etcd.max_large_ranges";
                    Err((limit, limited(Refusal::TooManyRequests, limit, self.place_count)))
                }
                () = &mut self.eviction => Err(("limits.memory_bytes", evicted())),
            }
        });
        sent.unwrap_or_else(|(limit, reason)| {
            if let Some(meter) = &self.meter {
                meter.note_limit(limit);
            }
            self.end(reason);
            false
        })
    }

    /// Whether the client has left.
    pub(super) fn is_abandoned(&self) -> bool {
        self.sender.is_closed()
    }

    /// Says why the answer ends before it is whole.
    pub(super) fn end(&mut self, reason: Status) {
        if let Some(last_word) = self.last_word.take() {
            last_word.send(Err(reason));
        }
    }
}

/// Resolves when nothing was taken for too long and no place is free.
async fn outstayed(time_limit: Duration, places: &Semaphore) {
    tokio::time::sleep(time_limit).await;
    while places.available_permits() > 0 {
        tokio::time::sleep(LOOK).await;
    }
}

/// Logs the end of a call whose old state has no room, and returns its status.
pub(super) fn evicted() -> Status {
    call::note_limit("limits.memory_bytes");
    tracing::info!("large response cancelled: memory is short, and has no room for its old state");
    Refusal::TooManyRequests.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_evicted_response_ends_with_a_refusal_once_its_client_holds_it_up() {
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let _within = runtime.enter();
        let (mut sender, mut taken) = pieces(1, &Arc::new(Semaphore::new(1)), 1, Duration::ZERO, Box::pin(async {}));
        assert_eq!([1, 2, 3].map(|piece| sender.send(piece)), [true, false, false]);
        assert_eq!(taken.try_recv().unwrap().unwrap(), 1);
        assert_eq!(taken.try_recv().unwrap().unwrap_err().message(), Refusal::TooManyRequests.text());
    }
}
