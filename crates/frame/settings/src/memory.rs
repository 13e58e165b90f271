//! Keys that bound memory: how their defaults follow from `limits.memory_bytes`.

use crate::MIB;

/// The least that `limits.memory_bytes` may be.
pub const LEAST_MEMORY_BYTES: u64 = 256 * MIB;

/// A key whose value is a size or a count, and bounds some of a member's memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryKey {
    /// The dotted name.
    pub name: &'static str,
    /// Its default with [`LEAST_MEMORY_BYTES`].
    pub least: u64,
    /// The memory that a member of an unfinished upgrade reserves for each unit of the value.
    pub unit_bytes: u64,
    /// If a file sets one of these keys, the default stays as it is, because a lower one would override that key.
    pub unless: &'static [&'static str],
}

impl MemoryKey {
    /// A key with this default in the least memory.
    #[must_use]
    pub const fn new(name: &'static str, least: u64) -> MemoryKey {
        MemoryKey { name, least, unit_bytes: 0, unless: &[] }
    }

    /// The same key with [`MemoryKey::unit_bytes`].
    #[must_use]
    pub const fn costing(self, unit_bytes: u64) -> MemoryKey {
        MemoryKey { unit_bytes, ..self }
    }

    /// The same key, which keeps its usual default in a file that sets one of `others`.
    #[must_use]
    pub const fn unless(self, others: &'static [&'static str]) -> MemoryKey {
        MemoryKey { unless: others, ..self }
    }
}
