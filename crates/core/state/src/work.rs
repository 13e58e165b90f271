//! Counted work: the rows and bytes that a thread reads and writes, and a limit at which it is interrupted.
//!
//! The counters are thread-local, because readers hold a plain `&State` and cursors outlive their call. The counts
//! depend only on the state and the calls, so a test can assert them.

use std::cell::Cell;
use std::panic::resume_unwind;

/// Rows that can be read in the time of writing one.
const WRITE_COST: u64 = 4;
/// Bytes that can be copied or decoded in the time of reading a row.
const BYTES_PER_COST: u64 = 256;

/// Counts of reads and writes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Work {
    /// Rows, leases and versions that were looked up or visited.
    pub rows_read: u64,
    /// Bytes of those rows.
    pub bytes_read: u64,
    /// Rows and leases that were put or deleted.
    pub rows_written: u64,
    /// Bytes of the keys and values that were put.
    pub bytes_written: u64,
}

/// The panic payload with which [`Work::limited`] unwinds at its limit. No panic hook sees it.
#[derive(Debug)]
pub struct OverBudget;

struct Counts {
    rows_read: Cell<u64>,
    bytes_read: Cell<u64>,
    rows_written: Cell<u64>,
    bytes_written: Cell<u64>,
    /// The cost above which the thread unwinds, and the counts at the time when that limit was set.
    limit: Cell<Option<(u64, Work)>>,
}

thread_local! {
    static COUNTS: Counts = const {
        Counts {
            rows_read: Cell::new(0),
            bytes_read: Cell::new(0),
            rows_written: Cell::new(0),
            bytes_written: Cell::new(0),
            limit: Cell::new(None),
        }
    };
}

impl Work {
    /// All work of this thread so far. Only differences mean anything.
    #[inline]
    pub fn so_far() -> Work {
        COUNTS.with(Counts::work)
    }

    /// Runs `work` and counts it.
    pub fn of<T>(work: impl FnOnce() -> T) -> (T, Work) {
        let before = Work::so_far();
        let result = work();
        (result, Work::since(before))
    }

    /// The work of this thread since [`Work::so_far`] gave `before`.
    #[inline]
    pub fn since(before: Work) -> Work {
        Work::so_far().minus(before)
    }

    fn minus(self, before: Work) -> Work {
        Work {
            rows_read: self.rows_read.saturating_sub(before.rows_read),
            bytes_read: self.bytes_read.saturating_sub(before.bytes_read),
            rows_written: self.rows_written.saturating_sub(before.rows_written),
            bytes_written: self.bytes_written.saturating_sub(before.bytes_written),
        }
    }

    /// The work as one number, in rows read. A written row counts as four, and 256 bytes count as one.
    #[inline]
    pub fn cost(self) -> u64 {
        self.rows_read + self.rows_written * WRITE_COST + (self.bytes_read + self.bytes_written) / BYTES_PER_COST
    }

    /// Runs `work`, and unwinds with [`OverBudget`] once it costs more than `cost`. The caller catches that, and drops
    /// each state that `work` was changing.
    pub fn limited<T>(cost: u64, work: impl FnOnce() -> T) -> T {
        struct Restore(Option<(u64, Work)>);
        impl Drop for Restore {
            fn drop(&mut self) {
                COUNTS.with(|counts| counts.limit.set(self.0));
            }
        }
        let _restore = Restore(COUNTS.with(|counts| counts.limit.replace(Some((cost, counts.work())))));
        work()
    }

    /// Counts work that touches no row, such as a search in a decoded request, in the unit of [`Work::cost`].
    pub fn add(cost: u64) {
        read_rows(cost, 0);
    }
}

impl Counts {
    #[inline]
    fn work(&self) -> Work {
        Work {
            rows_read: self.rows_read.get(),
            bytes_read: self.bytes_read.get(),
            rows_written: self.rows_written.get(),
            bytes_written: self.bytes_written.get(),
        }
    }

    #[inline]
    fn check(&self) {
        if self.limit.get().is_some_and(|(cost, began)| self.work().minus(began).cost() > cost) {
            self.interrupt();
        }
    }

    #[cold]
    fn interrupt(&self) {
        // A destructor that reads a row must not unwind a second time.
        self.limit.set(None);
        if !std::thread::panicking() {
            resume_unwind(Box::new(OverBudget));
        }
    }
}

/// Runs `work`, which only reads, without counting or interrupting it.
pub(crate) fn uncounted<T>(work: impl FnOnce() -> T) -> T {
    let (before, limit) = COUNTS.with(|counts| (counts.work(), counts.limit.take()));
    let result = work();
    COUNTS.with(|counts| {
        counts.rows_read.set(before.rows_read);
        counts.bytes_read.set(before.bytes_read);
        counts.limit.set(limit);
    });
    result
}

/// Counts one row that is read.
#[inline]
pub(crate) fn read(bytes: usize) {
    read_rows(1, bytes);
}

#[inline]
fn read_rows(rows: u64, bytes: usize) {
    COUNTS.with(|counts| {
        counts.rows_read.set(counts.rows_read.get() + rows);
        counts.bytes_read.set(counts.bytes_read.get() + bytes as u64);
        counts.check();
    });
}

/// Counts rows before they are written.
#[inline]
pub(crate) fn write(rows: usize, bytes: usize) {
    COUNTS.with(|counts| {
        counts.rows_written.set(counts.rows_written.get() + rows as u64);
        counts.bytes_written.set(counts.bytes_written.get() + bytes as u64);
        counts.check();
    });
}
