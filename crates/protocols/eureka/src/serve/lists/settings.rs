//! The keys of lists in the section `[eureka]`. Reads no file.

use settings::{KIB, MIB};

use crate::settings::Settings;

settings::section! {
    /// Limits of the caches and of the pending registrations.
    #[derive(Clone, Copy, Debug)]
    pub(crate) struct ListSettings {}
    pub(crate) const KEYS: "eureka" in Settings[lists] {
        // The default holds about 20,000 instances in one format.
        /// Memory for uncompressed answers. Beyond it, an answer is decompressed for each client that does not accept gzip.
        list_cache_bytes: usize = 24 << 20 => Bytes(KIB, 1024 * MIB) [Tuning];
        /// Memory for the compressed answers about one application, virtual address or instance. At the limit, they are rendered again.
        lookup_cache_bytes: usize = 4 << 20 => Bytes(KIB, 1024 * MIB) [Tuning];
        /// Memory for the registrations that a member lists without a quorum. Each counts 4 KiB more than its size.
        /// Further ones are not listed.
        pending_bytes: usize = 4 << 20 => Bytes(KIB, 64 * MIB) [Tuning];
    }
}
