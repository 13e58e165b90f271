//! Checked writes and reads that outlast lost connections and elections.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use test_kit::{WAIT_TIMEOUT, Wait};

use super::clients::{Client, Item, Protocol};

/// The limits of a batch. A larger item goes alone.
const BATCH_ITEMS: usize = 128;
const BATCH_BYTES: usize = 64 << 10;

/// Groups items of one size into those that are in flight together.
pub(super) fn batches(items: impl Iterator<Item = Item>) -> impl Iterator<Item = Vec<Item>> {
    let mut items = items.peekable();
    std::iter::from_fn(move || {
        let count = (BATCH_BYTES / items.peek()?.bytes).clamp(1, BATCH_ITEMS);
        Some(items.by_ref().take(count).collect())
    })
}

/// A client that repeats a failed request on a new connection, at its next address.
pub(super) struct Session {
    protocol: Protocol,
    addresses: Vec<String>,
    client: Option<Client>,
    /// The time for which a request is repeated.
    pub(super) timeout: Duration,
}

impl Session {
    pub(super) fn new(protocol: Protocol, addresses: Vec<String>) -> Session {
        Session { protocol, addresses, client: None, timeout: WAIT_TIMEOUT }
    }

    fn repeat<T>(&mut self, event: &str, request: impl Fn(&mut Client) -> anyhow::Result<T>) -> anyhow::Result<T> {
        let answer = Wait::new(event).timeout(self.timeout).until(|| {
            let mut client = self.client.take().map_or_else(
                || {
                    self.addresses.rotate_left(1);
                    Client::connect(self.protocol, &self.addresses[0])
                },
                Ok,
            )?;
            let answer = request(&mut client)?;
            self.client = Some(client);
            anyhow::Ok(answer)
        });
        answer.with_context(|| format!("{:?}", self.protocol))
    }

    /// Returns the acknowledged items. The others got the protocol's refusal for a lack of room.
    pub(super) fn write(&mut self, batch: &[Item]) -> anyhow::Result<Vec<Item>> {
        let taken = self.repeat("a write or its refusal", |client| client.write(batch))?;
        Ok(batch.iter().zip(taken).filter_map(|(item, is_taken)| is_taken.then_some(*item)).collect())
    }

    pub(super) fn must_write(&mut self, batch: &[Item]) -> anyhow::Result<()> {
        ensure!(self.write(batch)?.len() == batch.len(), "{:?} refuses a write for a lack of room", self.protocol);
        Ok(())
    }

    /// Waits until the member has all these items. It may lag.
    pub(super) fn read_back(&mut self, items: &[Item]) -> anyhow::Result<()> {
        batches(items.iter().copied())
            .try_for_each(|batch| self.repeat("acknowledged writes", |client| client.check(&batch)))
    }
}
