//! A connection that reads requests and sends answers within the limits of memory and time. The protocol finds the length of a request,
//! names its cost, and keeps the order of its answers.
//!
//! Beyond a small buffer, a request is charged before it is read. An answer is charged once the client leaves it unread.

use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::task::Poll;
use std::time::Duration;

use bytes::{Buf, BufMut as _, Bytes, BytesMut};
use node::{Charge, Reason, Share};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::{Instant, timeout, timeout_at};

use crate::{BoxFuture, Connection};

/// The size of one read. A request up to this size needs no charge before it is read.
pub const READ_BYTES: usize = 8 << 10;

/// A client's connection with the bytes that it has sent.
pub struct FramedConnection {
    /// The socket and its counters.
    pub connection: Connection,
    share: Share,
    /// The protocol's name, and its key `receive_timeout`.
    section: &'static str,
    timeout: Duration,
    input: BytesMut,
    large: Large,
    /// The time by which the request that has begun must be whole.
    whole_at: Option<Instant>,
}

/// The memory for the next request, with its length if that is known.
#[derive(Default)]
enum Large {
    #[default]
    None,
    /// Nothing is read until the budget has room.
    Waiting(Option<usize>, BoxFuture<'static, Charge>),
    Reading(Option<usize>, Charge),
}

/// The reason why a connection ends.
#[derive(Debug, thiserror::Error)]
pub enum Closed {
    /// The client has left, or the network has failed.
    #[error(transparent)]
    Lost(#[from] io::Error),
    /// The client has passed a limit. The text is for the log.
    #[error("{0}")]
    Limit(String),
}

impl FramedConnection {
    /// `timeout` is the value of `SECTION.receive_timeout`.
    #[must_use]
    pub fn new(connection: Connection, share: Share, section: &'static str, timeout: Duration) -> FramedConnection {
        FramedConnection {
            connection,
            share,
            section,
            timeout,
            input: BytesMut::new(),
            large: Large::None,
            whole_at: None,
        }
    }

    /// The bytes that are read and not yet taken.
    #[must_use]
    pub fn input(&self) -> &[u8] {
        &self.input
    }

    /// The next request is larger than [`READ_BYTES`], and costs `memory_bytes`. Only the first call for a request counts, because a task
    /// must not wait for a second charge. So without its `length`, the cost must be that of the largest request.
    pub fn expect_large(&mut self, length: Option<usize>, memory_bytes: usize) {
        if matches!(self.large, Large::None) {
            let share = self.share.clone();
            self.large = Large::Waiting(length, Box::pin(async move { share.reserve(memory_bytes).await }));
        }
    }

    /// Whether the next request waits for memory.
    #[must_use]
    pub fn is_waiting(&self) -> bool {
        matches!(self.large, Large::Waiting(..))
    }

    /// The next `length` bytes as a request, if they are there. A large one has its charge. A small one shares the buffer: copy the
    /// parts that stay.
    pub fn take(&mut self, length: usize) -> Option<(Bytes, Option<Charge>)> {
        if self.is_waiting() || self.input.len() < length {
            return None;
        }
        self.whole_at = None;
        let bytes = self.input.split_to(length).freeze();
        let Large::Reading(_, charge) = std::mem::take(&mut self.large) else { return Some((bytes, None)) };
        // The rest must not keep the request's allocation.
        self.input = BytesMut::from(&self.input[..]);
        Some((bytes, Some(charge)))
    }

    /// Frees a request that is half read. It may hold memory that an answer waits for.
    pub fn discard_input(&mut self) {
        (self.input, self.large, self.whole_at) = Default::default();
    }

    /// Reads more, or waits for the memory to do so. Nothing is lost if the future is dropped.
    ///
    /// # Errors
    /// The client has left, or a request is not whole within the timeout.
    pub async fn read(&mut self) -> Result<(), Closed> {
        if self.input.is_empty() {
            return Ok(self.fill().await?);
        }
        let deadline = *self.whole_at.get_or_insert_with(|| Instant::now() + self.timeout);
        // The read is tried first, so bytes that came while the member stood still are in time.
        match timeout_at(deadline, self.fill()).await {
            Ok(filled) => Ok(filled?),
            Err(_) if self.is_waiting() => {
                self.connection.meter.note_limit("limits.client_memory_bytes");
                Err(self.late("limits.client_memory_bytes had no room for a request"))
            }
            // Port scanners and dead clients end here too, so no refusal is noted.
            Err(_) => Err(self.late("the client did not send its whole request")),
        }
    }

    /// Reads ahead while the last request waits, and resolves when the client has left. Behind [`READ_BYTES`] of further requests,
    /// it notices nothing. Nothing is lost if the future is dropped.
    pub async fn until_left(&mut self) -> io::Error {
        while self.input.len() < READ_BYTES {
            if let Err(error) = self.fill().await {
                return error;
            }
        }
        std::future::pending().await
    }

    async fn fill(&mut self) -> io::Result<()> {
        let room = match &mut self.large {
            Large::Waiting(length, reserved) => {
                let length = *length;
                let charge = reserved.await;
                let mut whole = BytesMut::with_capacity(length.unwrap_or(0).max(self.input.len()));
                whole.extend_from_slice(&self.input);
                // The wait for memory is not the client's time.
                self.input = whole;
                self.large = Large::Reading(length, charge);
                self.whole_at = None;
                return Ok(());
            }
            Large::Reading(Some(length), _) => length.saturating_sub(self.input.len()).max(1),
            Large::Reading(None, _) | Large::None => READ_BYTES,
        };
        self.input.reserve(room);
        match self.connection.read_buf(&mut (&mut self.input).limit(room)).await? {
            0 => Err(io::ErrorKind::UnexpectedEof.into()),
            _ => Ok(()),
        }
    }

    /// Sends answers. If the system does not take them at once, the result of `charge` is held until it has.
    ///
    /// # Errors
    /// The client has left, or does not read within the timeout. Or the budget has no room for the unread bytes.
    pub async fn send<C>(
        &mut self,
        mut bytes: impl Buf,
        charge: impl FnOnce(&Share) -> Result<C, Reason>,
    ) -> Result<(), Closed> {
        let sent = {
            let mut written = pin!(async {
                self.connection.write_all_buf(&mut bytes).await?;
                // TLS keeps the end of a large answer while the socket is full.
                self.connection.flush().await
            });
            if let Some(result) = poll_once(written.as_mut()).await {
                return Ok(result?);
            }
            match charge(&self.share) {
                Ok(_charge) => Ok(timeout(self.timeout, written).await),
                Err(reason) => Err(reason),
            }
        };

        match sent {
            Ok(Ok(result)) => Ok(result?),
            Ok(Err(_)) => {
                self.connection.meter.note_limit(&format!("{}.receive_timeout", self.section));
                Err(self.late("the client did not read its answer"))
            }
            Err(reason) => {
                self.connection.meter.note_limit("limits.client_memory_bytes");
                Err(Closed::Limit(format!("the client does not read its answers: {reason}")))
            }
        }
    }

    fn late(&self, cause: &str) -> Closed {
        Closed::Limit(format!("{cause} within {}.receive_timeout", self.section))
    }
}

/// The result of a future that needs no wait.
pub async fn poll_once<F: Future>(mut future: Pin<&mut F>) -> Option<F::Output> {
    // Without this, a task that has run for long would seem to have a full socket.
    let polled = tokio::task::unconstrained(poll_fn(|context| Poll::Ready(future.as_mut().poll(context)))).await;
    if let Poll::Ready(result) = polled { Some(result) } else { None }
}
