//! Control of transparent huge pages for this process.
//!
//! Large pages (2 MiB) speed up bulk allocation, such as loading a state. But the kernel zeroes a whole page at once,
//! which stalls a small allocation for 1 to 5 ms on a virtual machine. So a member serves clients with small pages.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};

/// Minimum state size for large pages. They raise the peak memory of a start by tens of MiB, and a smaller state loads
/// quickly without them.
const LARGE_STATE_BYTES: u64 = 32 << 20;

/// The number of live [`LargePages`] guards.
static HOLDERS: Mutex<usize> = Mutex::new(0);

static FORBIDDEN: AtomicBool = AtomicBool::new(false);

/// From now on this process gets small pages, except while it reads a large state. A large page is resident as a whole,
/// however little of it is used.
pub fn use_small_pages() {
    count(|holders| holders);
}

/// Disables large pages for this process, also while it loads a large state.
pub fn forbid_large_pages() {
    FORBIDDEN.store(true, Ordering::Relaxed);
    use_small_pages();
}

/// A guard. Large pages are allowed while at least one exists.
pub(in crate::shell) struct LargePages(());

impl LargePages {
    /// Returns a guard if a state of `bytes` is large enough. Otherwise it disables large pages, unless another guard
    /// exists.
    pub(in crate::shell) fn for_state(bytes: u64) -> Option<LargePages> {
        if bytes < LARGE_STATE_BYTES {
            use_small_pages();
            return None;
        }
        count(|holders| holders + 1);
        Some(LargePages(()))
    }

    /// [`LargePages::for_state`] for the largest file in a folder of snapshots.
    pub(in crate::shell) fn for_snapshots(folder: &Path) -> Option<LargePages> {
        let files = std::fs::read_dir(folder).into_iter().flatten();
        LargePages::for_state(files.filter_map(|file| Some(file.ok()?.metadata().ok()?.len())).max().unwrap_or(0))
    }
}

impl Drop for LargePages {
    fn drop(&mut self) {
        count(|holders| holders - 1);
    }
}

/// Applies `change` to the number of guards, and then allows or disables large pages accordingly.
fn count(change: impl FnOnce(usize) -> usize) {
    let mut holders = HOLDERS.lock().unwrap_or_else(PoisonError::into_inner);
    *holders = change(*holders);
    // A system without this setting keeps its default.
    let _ = os::disable_large_pages(*holders == 0 || FORBIDDEN.load(Ordering::Relaxed));
}

#[cfg(test)]
mod tests {
    use super::{LARGE_STATE_BYTES, LargePages};

    #[test]
    fn only_a_large_snapshot_gets_large_pages() {
        let folder = tempfile::tempdir().unwrap();
        assert!(LargePages::for_snapshots(&folder.path().join("missing")).is_none());
        for bytes in [1, LARGE_STATE_BYTES - 1, LARGE_STATE_BYTES] {
            std::fs::File::create(folder.path().join(bytes.to_string())).unwrap().set_len(bytes).unwrap();
            assert_eq!(LargePages::for_snapshots(folder.path()).is_some(), bytes == LARGE_STATE_BYTES);
        }
    }

    #[test]
    fn large_pages_are_allowed_while_a_guard_exists() {
        let one = LargePages::for_state(LARGE_STATE_BYTES);
        let two = LargePages::for_state(LARGE_STATE_BYTES);
        drop(one);
        let refused = os::are_large_pages_disabled();
        assert!(!refused.expect("Linux reports the setting"), "one guard still exists");
        drop(two);
    }
}
