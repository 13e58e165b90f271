//! Reading of entries that were evicted from memory. The reader has its own thread and file handles, so neither a turn
//! nor a sync waits for it.
//!
//! Truncated entries remain in the segments. A read skips them, because it matches both index and term.

use std::path::PathBuf;
use std::sync::mpsc::Receiver;
use std::time::Duration;

use log::{Folder, OpenError, Storage, read_records};
use member::{Batch, Event};
use raft::{Entries, Fetch, Reader};

use super::collector::Collector;
use super::intact_entries;
use super::layout::LogIndex;
use crate::handle::Shared;

/// A failed read is repeated this often, with pauses: the process may lack a file descriptor for a moment.
const RETRIES: usize = 5;
const RETRY_AFTER: Duration = Duration::from_millis(200);

impl LogIndex {
    /// Reads from the first entry of `fetch` to the end of the record in which the entries reach `fetch.weight` bytes.
    ///
    /// # Errors
    /// The first entry is truncated, purged or damaged, or the storage fails.
    pub fn read<S: Storage>(&self, storage: &mut S, fetch: &Fetch) -> Result<Entries<Batch>, String> {
        if matches!(fetch.reader, Reader::SetAside(_)) {
            let places = self.lock().set_aside.find(fetch.first);
            return intact_entries::read_at(storage, &places, fetch);
        }
        let (from, last) = self.find(fetch.first.index).ok_or("it is purged")?;
        let mut collector = Collector::new(fetch);
        let read = read_records(storage, from, last, |_, record| collector.add(record));
        if let Err(OpenError::Damaged { file, .. }) = &read {
            log::generation_of(file).into_iter().for_each(|generation| self.note_damage(generation));
        }
        let reason = || read.map_or_else(|problem| problem.to_string(), |_| "no log file holds it".into());
        collector.finish().ok_or_else(reason)
    }

    /// Whether the file with the first entry of `fetch` was removed on purpose. Then a retry only delays other reads.
    fn is_removed(&self, fetch: &Fetch) -> bool {
        match fetch.reader {
            Reader::SetAside(_) => self.lock().set_aside.find(fetch.first).is_empty(),
            _ => self.find(fetch.first.index).is_none(),
        }
    }
}

/// The log of a running member, for reading.
#[derive(Clone)]
pub(crate) struct LogReader {
    pub(crate) folder: PathBuf,
    pub(crate) index: LogIndex,
}

impl LogReader {
    pub(crate) fn read(&self, fetch: &Fetch) -> Result<Entries<Batch>, String> {
        let mut read = self.read_once(fetch);
        for _ in 0..RETRIES {
            if read.is_ok() || self.index.is_removed(fetch) {
                break;
            }
            std::thread::sleep(RETRY_AFTER);
            read = self.read_once(fetch);
        }
        read
    }

    fn read_once(&self, fetch: &Fetch) -> Result<Entries<Batch>, String> {
        let mut folder = Folder::inspect(&self.folder).map_err(|problem| problem.to_string())?;
        self.index.read(&mut folder, fetch)
    }

    /// Serves the member until its event loop ends. At most two reads wait for each peer, and three for the member
    /// itself.
    pub(in crate::shell) fn run(&self, fetches: &Receiver<Fetch>, shared: &Shared) {
        for fetch in fetches {
            shared.inbox.post(Event::Fetched { fetch, entries: self.read(&fetch) });
        }
    }
}

#[cfg(test)]
mod tests {
    use raft::{Fetch, Index, LogId, NodeId, Reader, Term};

    use super::LogIndex;

    #[test]
    fn a_read_of_a_removed_file_is_not_repeated() {
        for reader in [Reader::Apply, Reader::SetAside(NodeId(1))] {
            let fetch = Fetch { reader, first: LogId::new(Term(1), Index(1)), last: Index(1), weight: 1 };
            assert!(LogIndex::default().is_removed(&fetch), "{reader:?}");
        }
    }
}
