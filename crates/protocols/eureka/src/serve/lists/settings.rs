//! The keys of lists in the section `[eureka]`. Reads no file.

use settings::{KIB, Kind, MIB, Number, Presence, SettingKey, key};

use crate::settings::Settings;

/// Limits of the caches and of the pending registrations.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ListSettings {
    pub(crate) list_cache_bytes: usize,
    pub(crate) lookup_cache_bytes: usize,
    pub(crate) pending_bytes: usize,
}

impl Default for ListSettings {
    fn default() -> ListSettings {
        // The first holds about 20,000 instances in one format.
        ListSettings { list_cache_bytes: 24 << 20, lookup_cache_bytes: 4 << 20, pending_bytes: 4 << 20 }
    }
}

pub(crate) const KEYS: &[SettingKey<Settings>] = &[
    key(
        "eureka.list_cache_bytes",
        Kind::Bytes(Number::Word(|s| &mut s.lists.list_cache_bytes), KIB, 1024 * MIB),
        Presence::Default,
        "Memory for uncompressed answers. Beyond it, an answer is decompressed for each client that does not accept gzip.",
    ),
    key(
        "eureka.lookup_cache_bytes",
        Kind::Bytes(Number::Word(|s| &mut s.lists.lookup_cache_bytes), KIB, 1024 * MIB),
        Presence::Default,
        "Memory for the compressed answers about one application, virtual address or instance. At the limit, they are rendered again.",
    ),
    key(
        "eureka.pending_bytes",
        Kind::Bytes(Number::Word(|s| &mut s.lists.pending_bytes), KIB, 64 * MIB),
        Presence::Default,
        "Memory for the registrations that a member lists without a quorum. Each counts 4 KiB more than its size. Further ones are not listed.",
    ),
];
