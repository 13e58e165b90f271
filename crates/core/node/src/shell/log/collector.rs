//! Extraction of the entries that a [`Fetch`] requests from a sequence of log records.

use std::ops::ControlFlow;

use log::Record;
use member::{Batch, Logged, decode_logged};
use raft::{Entries, Entry, Fetch, Index};

/// Maximum entries of one read. A tiny entry takes several times its encoded size in memory.
const ENTRIES_MAX: usize = 4096;

/// Picks the entries of a read from records.
pub(super) struct Collector<'a> {
    fetch: &'a Fetch,
    entries: Vec<Entry<Batch>>,
    /// The approximate bytes of `entries`.
    weight: usize,
    next: Index,
}

impl Collector<'_> {
    pub(super) fn new(fetch: &Fetch) -> Collector<'_> {
        Collector { fetch, entries: Vec::new(), weight: 0, next: fetch.first.index }
    }

    /// Takes the matching entries of a record. Returns `Break` when the read is complete.
    pub(super) fn add(&mut self, record: Record) -> ControlFlow<()> {
        let Collector { fetch, entries, weight, next } = self;
        if let Some(Logged::Write(write)) = decode_logged(record.bytes) {
            for (index, entry) in (write.previous.index.0 + 1..=fetch.last.0).zip(&write.append) {
                if index == next.0 && entry.term == fetch.first.term {
                    *weight += entry.weight();
                    *next = next.next();
                    entries.push(entry.clone());
                }
            }
        }
        let is_complete = *next > fetch.last || *weight >= fetch.weight.max(1) || entries.len() >= ENTRIES_MAX;
        if is_complete { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }

    /// `None` if no record had the first entry.
    pub(super) fn finish(self) -> Option<Entries<Batch>> {
        (!self.entries.is_empty()).then(|| self.entries.into())
    }
}
