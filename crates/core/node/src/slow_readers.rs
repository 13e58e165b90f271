//! Slow readers: clients that keep an old state alive while a response waits for them.
//!
//! Each can cost a copy of the data, and `limits.memory_bytes` has room for one. States share most of their rows, so
//! only the resident memory shows the cost. Under memory pressure, only one reader continues: the oldest backup, or
//! else the oldest reader.

use std::collections::BTreeSet;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use crate::Handle;
use crate::handle::Shared;

/// The time between two checks of a reader, and before its first one.
const INTERVAL: Duration = Duration::from_millis(50);

/// The purpose of a slow reader. Backups are evicted last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reading {
    /// A copy of all data.
    Backup,
    /// Any other response.
    Response,
}

/// Resolves when its reader must drop its state. The reader is registered until then, or until this value is dropped.
pub type Eviction = Pin<Box<dyn Future<Output = ()> + Send>>;

/// The purpose and the serial number of a reader. The reader with the lowest rank is never evicted.
type Rank = (Reading, u64);

/// The slow readers of one member.
#[derive(Default)]
pub(crate) struct SlowReaders {
    ranks: BTreeSet<Rank>,
    count: u64,
    /// The last result of [`held_bytes`], and its time.
    measured: Option<(u64, Instant)>,
}

impl SlowReaders {
    fn add(&mut self, reading: Reading) -> Rank {
        self.count += 1;
        self.ranks.insert((reading, self.count));
        (reading, self.count)
    }

    /// Whether the reader with this rank must end. The data alone can fill the memory if they were written before the
    /// limit was set. So readers count as the cause only beyond twice the data's size.
    fn evicts(&self, rank: Rank, held_bytes: u64, memory_bytes: u64, data_bytes: u64) -> bool {
        self.ranks.first() != Some(&rank) && held_bytes > (memory_bytes / 8 * 5).max(2 * data_bytes)
    }

    fn measure(&mut self) -> u64 {
        self.measured.take_if(|(_, at)| at.elapsed() > INTERVAL / 4);
        self.measured.get_or_insert_with(|| (held_bytes(), Instant::now())).0
    }
}

/// The resident memory of this process without its mapped files, or 0 if the system does not report it.
#[must_use]
pub fn held_bytes() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let held =
        status.lines().find_map(|line| line.strip_prefix("RssAnon:")?.trim().strip_suffix(" kB")?.parse::<u64>().ok());
    held.unwrap_or(0) * 1024
}

fn lock(readers: &Mutex<SlowReaders>) -> MutexGuard<'_, SlowReaders> {
    readers.lock().unwrap_or_else(PoisonError::into_inner)
}

struct Reader {
    shared: Arc<Shared>,
    rank: Rank,
}

impl Reader {
    /// Resolves when the reader must end. `index` is the applied index of its state, which costs nothing while it is
    /// the newest.
    async fn evicted(self, memory_bytes: u64, index: u64) {
        loop {
            tokio::time::sleep(INTERVAL).await;
            let view = self.shared.view.load_full();
            if view.index == index {
                continue;
            }
            let data_bytes = self.shared.limits.counted_bytes(&view);
            let mut readers = lock(&self.shared.slow_readers);
            let held_bytes = readers.measure();
            if readers.evicts(self.rank, held_bytes, memory_bytes, data_bytes) {
                return;
            }
        }
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        lock(&self.shared.slow_readers).ranks.remove(&self.rank);
    }
}

impl Handle {
    /// Counts a reader that keeps a state at the pace of its client. Without `limits.memory_bytes`, the result never
    /// resolves.
    #[must_use]
    pub fn slow_reader(&self, reading: Reading) -> Eviction {
        let Some(memory_bytes) = self.shared().limits.memory_bytes else { return Box::pin(std::future::pending()) };
        let rank = lock(&self.shared().slow_readers).add(reading);
        Box::pin(Reader { shared: Arc::clone(self.shared()), rank }.evicted(memory_bytes, self.view().index))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_pressure_ends_all_slow_readers_but_the_oldest_backup() {
        let mut readers = SlowReaders::default();
        let ranks = [Reading::Response, Reading::Backup, Reading::Backup].map(|reading| readers.add(reading));
        let evicted = |held, data| ranks.map(|rank| readers.evicts(rank, held, 256, data));
        assert_eq!(evicted(160, 20), [false; 3]);
        assert_eq!(evicted(161, 20), [true, false, true]);
        assert_eq!(evicted(400, 300), [false; 3]);
    }
}
