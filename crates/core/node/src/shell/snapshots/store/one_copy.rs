//! The loading of a snapshot whose state does not fit into memory beside the member's.
//!
//! The file is received and verified first. The member then drops its state, and its servers stop. The file is read
//! only once every clone of that state is freed.

use std::io;
use std::time::{Duration, Instant};

use member::Event;
use raft::LogId;
use state::Lineage;

use super::Store;
use crate::shell::system::threads::spawn;

/// A state takes about this multiple of its file's size in memory, unless its rows are tiny.
const MEMORY_PER_FILE_BYTE: u64 = 2;

/// How often the loader looks whether the old state is freed.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// A snapshot or a backup of the old state ends within this time, unless the disk hangs.
const FREEING_TIMEOUT: Duration = Duration::from_secs(300);

impl Store {
    /// Whether the state of another `file_bytes` of a snapshot fits beside all that the process holds.
    pub(super) fn has_room_to_load(&self, file_bytes: u64) -> bool {
        let memory = &self.shared.memory;
        let needed = usize::try_from(file_bytes.saturating_mul(MEMORY_PER_FILE_BYTE)).unwrap_or(usize::MAX);
        if !memory.is_short() && memory.has_free(needed) {
            return true;
        }

        // Dropping a small state gains nothing, as on a member that joins.
        let view = self.shared.view.load();
        !view.is_dropped() && view.bytes() + view.history_bytes() < self.shared.limits.memory_margin_bytes() / 8
    }

    /// Reads the snapshot that ends at `last` once the `dropped` states are freed, and posts the result.
    pub(in crate::shell) fn load(self, last: LogId, dropped: Vec<Lineage>) {
        let shared = self.shared.clone();
        let work = move || {
            let loaded = wait_until_freed(&dropped)
                .and_then(|()| self.with_snapshots(|snapshots| snapshots.read_stored(last.index)));
            self.shared.inbox.post(match loaded {
                Ok((meta, state)) => Event::SnapshotReceived { meta, state: Box::new(state) },
                Err(problem) => Event::SnapshotUnreadable { why: problem.to_string() },
            });
        };
        if let Err(problem) = spawn("snapshot-load", work) {
            shared.inbox.post(Event::SnapshotUnreadable { why: format!("cannot start a thread: {problem}") });
        }
    }
}

fn wait_until_freed(dropped: &[Lineage]) -> io::Result<()> {
    let began = Instant::now();
    while !dropped.iter().all(Lineage::is_freed) {
        if began.elapsed() > FREEING_TIMEOUT {
            return Err(io::Error::other("the old state is still in use. Restart this member"));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(())
}
