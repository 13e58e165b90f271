//! The facts that the program reads from the values of a section, without knowing their type.

use std::any::Any;
use std::path::Path;

use crate::MemoryKey;

/// The settings of a protocol or a service. A [`Section`](crate::Section) dereferences to them.
pub trait Values: Any + Send + Sync {
    /// The problems of values that are each within their range, in sentences that name the keys.
    fn check(&self) -> Vec<String> {
        Vec::new()
    }

    /// The problems of the files that the values name, relative to `base`, in sentences. `conclave config check` fails by them.
    fn check_files(&self, _base: &Path) -> Vec<String> {
        Vec::new()
    }

    /// Files that stand within a longer value, each with its key. A key whose whole value is a file has a [`Mark`](crate::Mark).
    fn files_in_values(&self) -> Vec<(&'static str, String)> {
        Vec::new()
    }

    /// The key that bounds a client's request, and its value. The common limits follow from it, and the program warns if one stays lower.
    fn largest_request(&self) -> Option<(&'static str, usize)> {
        None
    }

    /// The keys that bound memory, such as those of caches. Their defaults follow from `limits.memory_bytes`.
    fn memory_keys(&self) -> Vec<MemoryKey> {
        Vec::new()
    }

    /// The keys that `conclave dev` sets, with their values. They suit only a cluster whose data may be thrown away.
    fn test_cluster_keys(&self) -> &'static [(&'static str, &'static str)] {
        &[]
    }

    /// The number of threads that serve connections. `None` is one for each processor, up to `limits.threads`.
    fn threads(&self) -> Option<usize> {
        None
    }

    /// Whether the ports stay closed until `conclave import open`.
    fn awaits_import(&self) -> bool {
        false
    }
}
