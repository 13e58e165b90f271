//! The socket of a connection with its unsent replies.

use std::pin::{Pin, pin};
use std::time::Duration;

use frontend::{Connection, FramedConnection};
use node::{Charge, Handle, Share};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::timeout;

use super::{End, Server, count};
use crate::{Value, Version};

/// Replies leave once they have this size, and whenever the connection waits.
const WRITE_BYTES: usize = 16 << 10;
/// A buffer above this size is given back once it is empty.
const KEPT_BYTES: usize = 32 << 10;
/// How long a connection that ends discards its input. A close with unread input would destroy the last replies.
const LINGER: Duration = Duration::from_secs(1);

pub(super) struct Output<'a> {
    server: &'a Server,
    pub(super) framed: FramedConnection,
    share: Share,
    bytes: Vec<u8>,
}

impl<'a> Output<'a> {
    pub(super) fn new(server: &'a Server, connection: Connection, share: Share) -> Output<'a> {
        let options = &server.options;
        let framed = FramedConnection::new(connection, share.clone(), options.name, options.settings.receive_timeout);
        Output { server, framed, share, bytes: Vec::new() }
    }

    /// Adds a reply or a message.
    pub(super) async fn put(&mut self, value: Value, version: Version) -> Result<(), End> {
        if value.is_error() {
            count(&self.server.counters.errors);
            self.framed.connection.meter.count_refusal();
        }
        value.write(version, &mut self.bytes);
        drop(value);
        if self.bytes.len() >= WRITE_BYTES { self.flush().await } else { Ok(()) }
    }

    /// Sends a reply that has its memory. A new charge would fail whenever other connections wait for the budget.
    pub(super) async fn put_reserved(&mut self, value: Value, version: Version, mut charge: Charge) -> Result<(), End> {
        value.write(version, &mut self.bytes);
        drop(value);
        charge.resize(self.bytes.capacity());
        self.send(Some(charge)).await
    }

    /// Sends all replies. Bytes that the system does not take at once are charged.
    pub(super) async fn flush(&mut self) -> Result<(), End> {
        self.send(None).await
    }

    /// Sends all replies, and waits for the next one. Its write is abandoned if the client gives up meanwhile.
    pub(super) async fn flush_during<F: Future>(
        &mut self,
        mut answered: Pin<&mut F>,
        member: &Handle,
    ) -> Result<F::Output, End> {
        // Both at once, so that a client that does not read keeps no lock of the service.
        let flushed = {
            let mut flush = pin!(self.flush());
            tokio::select! {
                biased;
                flushed = &mut flush => flushed,
                answer = &mut answered => return flush.await.map(|()| answer),
            }
        };

        let answer = self.framed.connection.watch_during(answered, member).await;
        flushed.map(|()| answer)
    }

    async fn send(&mut self, reserved: Option<Charge>) -> Result<(), End> {
        if self.bytes.is_empty() {
            return Ok(());
        }
        let held = self.bytes.capacity();
        self.framed.send(&self.bytes[..], |share| reserved.map_or_else(|| share.try_reserve(held), Ok)).await?;
        self.bytes.clear();
        if held > self.share.uncharged(KEPT_BYTES) {
            self.bytes = Vec::new();
        }
        Ok(())
    }

    /// Sends all replies, and waits a moment for the client to close its side.
    pub(super) async fn close(&mut self) -> Result<(), End> {
        self.flush().await?;
        let discarded = async {
            self.framed.connection.shutdown().await?;
            let mut unread = vec![0; WRITE_BYTES];
            while self.framed.connection.read(&mut unread).await? > 0 {}
            Ok(())
        };
        timeout(LINGER, discarded).await.unwrap_or(Ok(()))
    }
}
