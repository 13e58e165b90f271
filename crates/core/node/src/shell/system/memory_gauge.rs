//! Measurement of the process's memory, for the budget of clients and for the member. `member::memory` has the marks.

use std::io;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use member::Event;

use super::threads::spawn;
use crate::handle::Shared;

/// The longest pause between two measurements, and between two reports to the member.
const INTERVAL_MAX: Duration = Duration::from_millis(500);
const INTERVAL_MIN: Duration = Duration::from_millis(10);
/// The process grows no faster than this. So no pause lets it pass a mark by much.
const GROWTH_BYTES_PER_MILLISECOND: u64 = 1 << 20;

/// Starts a thread that measures until the member is dropped, if the member's memory is known.
pub(in crate::shell) fn start(shared: &Arc<Shared>) -> io::Result<()> {
    if shared.limits.memory_bytes.is_none() {
        return Ok(());
    }
    let shared = Arc::downgrade(shared);
    spawn("memory", move || run(&shared)).map(drop)
}

fn run(shared: &Weak<Shared>) {
    let mut reported = (0, false);
    let mut reported_at = Instant::now();
    while let Some(shared) = shared.upgrade() {
        let limits = &shared.limits;
        let held_bytes = held_bytes();
        shared.memory.measured(limits, held_bytes);

        // Each report wakes the event loop, so only a change near the marks is reported at once.
        let excess_mebibytes = held_bytes.saturating_sub(limits.short_memory_bytes()).div_ceil(1 << 20);
        let holds_writes = shared.holds_writes();
        if (excess_mebibytes, holds_writes) != reported || reported_at.elapsed() >= INTERVAL_MAX {
            shared.inbox.post(Event::MemoryMeasured { held_bytes, holds_writes });
            reported = (excess_mebibytes, holds_writes);
            reported_at = Instant::now();
        }

        let until_short = limits.short_memory_bytes().saturating_sub(held_bytes) / GROWTH_BYTES_PER_MILLISECOND;
        drop(shared);
        std::thread::sleep(Duration::from_millis(until_short).clamp(INTERVAL_MIN, INTERVAL_MAX));
    }
}

/// The resident memory of this process in bytes, if the system reports it.
#[must_use]
pub fn resident_bytes() -> Option<u64> {
    status_bytes("VmRSS:")
}

/// The resident memory of this process without its mapped files, or 0 if the system does not report it.
#[must_use]
pub fn held_bytes() -> u64 {
    status_bytes("RssAnon:").unwrap_or(0)
}

fn status_bytes(name: &str) -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix(name))?;
    line.split_whitespace().next()?.parse::<u64>().ok()?.checked_mul(1024)
}
