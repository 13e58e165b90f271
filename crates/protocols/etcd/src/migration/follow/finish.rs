//! The end of a live import: both sides are compared, etcd stands still, and its last changes are taken.

use std::time::{Duration, Instant};

use anyhow::{Error, ensure};
use frontend::migration::live::{Batch, WriteOutcome};
use prost::Message as _;

use super::Follower;
use super::rows::Step;
use super::source::{Source, Watch};
use crate::tables::{KEYS, PROTOCOL};

/// Comparisons of all keys before the differences are taken for a fault.
const COMPARISONS: usize = 3;

/// All keys are compared once more while etcd stands still, if that takes no longer.
const STANDSTILL: Duration = Duration::from_secs(3);

impl Follower {
    /// Ends with a report once both sides are equal and etcd takes no writes.
    pub(super) async fn finish(&mut self, source: &Source, watch: &mut Watch) -> anyhow::Result<String> {
        self.import_writer.print("comparing all keys; etcd still takes writes");
        let mut comparisons = 0;
        let spent = loop {
            let begun = Instant::now();
            let found = self.compare(source, watch).await?;
            if found.changed == 0 {
                break begun.elapsed();
            }
            comparisons += 1;
            self.import_writer.print(&format!("{} differences were corrected, first {}", found.changed, found.first));
            ensure!(comparisons < COMPARISONS, "differences come back: {}", found.first);
        };

        self.import_writer.print("etcd refuses writes from now on (alarm CORRUPT). `etcdctl alarm disarm` ends that");
        source.freeze(true).await?;
        let ended = self.take_last(source, watch, spent <= STANDSTILL).await;
        if ended.is_err() {
            match source.freeze(false).await {
                Ok(()) => self.import_writer.print("etcd takes writes again"),
                Err(error) => {
                    self.import_writer
                        .print(&format!("etcd may still refuse writes, see `etcdctl alarm list`: {error}"));
                }
            }
        }
        ended
    }

    /// Compares all keys with the copy while both change, and takes what differs.
    async fn compare(&mut self, source: &Source, watch: &mut Watch) -> anyhow::Result<WriteOutcome> {
        let mut from = Vec::new();
        let mut found = WriteOutcome::default();
        loop {
            self.take_waiting(source, watch).await?;
            let Some(page) = self.take_page(source, watch, (&from, Step::Compare)).await? else { continue };
            self.tell();
            found.add(page.placed);
            match page.next {
                Some(next) => from = next,
                None => return Ok(found),
            }
        }
    }

    /// Takes what came before etcd stood still, and has the ensemble note that nothing is missing.
    async fn take_last(&mut self, source: &Source, watch: &mut Watch, compare: bool) -> anyhow::Result<String> {
        let head = source.head().await?;
        while self.position.revision < head.revision {
            let events = watch.next().await?;
            self.take(source, events).await?;
        }
        if compare {
            let found = self.compare(source, watch).await?;
            ensure!(found.changed == 0, "the copy differs from etcd: {}", found.first);
        }
        let leases = self.take_leases(source).await?;
        // The alarm does not stop changes of users. The digest comes before their copy, so each later change differs from it.
        self.position.accounts_digest = Some(source.accounts_digest().await?);
        let accounts = source.accounts().await?;
        if !self.accounts.as_ref().is_some_and(|known| accounts.are_surely(known)) {
            self.take_accounts(source).await?;
        }
        ensure!(source.head().await? == head, "etcd still takes writes: stop its clients, and finish again");

        let mut batch = Batch::new(PROTOCOL);
        batch.count(KEYS, head.keys);
        let position = self.position.encode_to_vec();
        let placed = self.import_writer.write(&batch, head.revision, &position, true).await.map_err(Error::msg)?;
        ensure!(placed.changed == 0, "the copy differs from etcd: {}", placed.first);
        Ok(format!(
            "equal at revision {}: keys {}, leases {leases}\n\
             Stop etcd and run `conclave import open etcd`. To go back to etcd instead, run `etcdctl alarm disarm`. \
             After that, a switch needs --finish again\n",
            head.revision, head.keys
        ))
    }
}
