//! A reader that stops before the command fills its control group. In a member's container, the kernel might kill the member instead.

use std::io::{self, Read};

use admin::container;
use plumbing::human::size;

/// The bytes that are read between two looks at the group.
const LOOK_EVERY_BYTES: usize = 1 << 20;

/// The part of the limit that stays free for the other processes.
const FREE_PART: u64 = 8;

pub(super) struct MemoryGuard<R> {
    source: R,
    limit_bytes: Option<u64>,
    unchecked_bytes: usize,
}

impl<R> MemoryGuard<R> {
    pub(super) fn new(source: R) -> MemoryGuard<R> {
        MemoryGuard { source, limit_bytes: container::memory_limit(), unchecked_bytes: 0 }
    }
}

impl<R: Read> Read for MemoryGuard<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if let Some(limit) = self.limit_bytes
            && self.unchecked_bytes >= LOOK_EVERY_BYTES
        {
            self.unchecked_bytes = 0;
            check(&container::settings("memory", "memory.stat"), limit)?;
        }
        let bytes = self.source.read(buffer)?;
        self.unchecked_bytes += bytes;
        Ok(bytes)
    }
}

/// `statistics` has the file `memory.stat` of each group, the innermost first. Cached files do not count, because the kernel drops them.
fn check(statistics: &[String], limit: u64) -> io::Result<()> {
    let own = |line: &str| line.strip_prefix("anon ").or(line.strip_prefix("total_rss "))?.parse::<u64>().ok();
    let used = statistics.first().and_then(|text| text.lines().find_map(own)).unwrap_or(0);
    if used <= limit - limit / FREE_PART {
        return Ok(());
    }
    let text = format!(
        "a load holds the whole backup in memory, and this container has only {}. Run the command elsewhere. Nothing was changed",
        size(limit)
    );
    Err(io::Error::new(io::ErrorKind::OutOfMemory, text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_own_memory_of_the_innermost_group_counts() {
        let fits = |own: &str| check(&[own.to_owned(), "anon 9000".to_owned()], 800).is_ok();
        assert!(fits("anon 700\nfile 9000") && fits("rss 9000\ntotal_rss 700"));
        assert!(!fits("anon 701\nfile 0") && !fits("total_rss 701"));
    }
}
