//! Resources of the operating system: threads, page sizes, disk and memory usage, and a rate limit for I/O.

pub(super) mod large_pages;
pub(super) mod memory_gauge;
pub(super) mod rate_limit;
pub(super) mod threads;
pub(super) mod usage;
