//! The size of the pages in which the system gives this process memory. It may not know what the memory is for.
//!
//! Large ones (2 MB) are quicker for whoever needs much at once, such as a state that is read in. But each is cleared in one go,
//! and who asked for a few bytes waits for that: on a virtual machine 1 to 5 ms. So a member that answers clients takes small ones.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};

/// Large pages raise the peak of a start by tens of MiB. A state below this size is read in quickly without them.
const LARGE_STATE_BYTES: u64 = 32 << 20;

/// How many hold [`LargePages`].
static HOLDERS: Mutex<usize> = Mutex::new(0);

static FORBIDDEN: AtomicBool = AtomicBool::new(false);

/// From now on this process gets small pages, except while it reads a large state. A large page is resident as a whole, however little
/// of it is used.
pub fn use_small_pages() {
    count(|holders| holders);
}

/// The same without that exception.
pub fn forbid_large_pages() {
    FORBIDDEN.store(true, Ordering::Relaxed);
    use_small_pages();
}

/// While somebody holds one of these, new memory may come in large pages; when the last is gone it does not.
pub(in crate::shell) struct LargePages(());

impl LargePages {
    /// Allows them if a state of this size is worth it. Otherwise the process gets small pages, unless they have another holder.
    pub(in crate::shell) fn for_state(bytes: u64) -> Option<LargePages> {
        if bytes < LARGE_STATE_BYTES {
            use_small_pages();
            return None;
        }
        count(|holders| holders + 1);
        Some(LargePages(()))
    }

    /// The same for the largest file in a folder of snapshots.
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

fn count(change: impl FnOnce(usize) -> usize) {
    let mut holders = HOLDERS.lock().unwrap_or_else(PoisonError::into_inner);
    *holders = change(*holders);
    // Where the system does not know of this, its pages are as it likes.
    let _ = os::disable_large_pages(*holders == 0 || FORBIDDEN.load(Ordering::Relaxed));
}

#[cfg(test)]
mod tests {
    use super::{LARGE_STATE_BYTES, LargePages};

    #[test]
    fn only_a_large_snapshot_gets_them() {
        let folder = tempfile::tempdir().unwrap();
        assert!(LargePages::for_snapshots(&folder.path().join("missing")).is_none());
        for bytes in [1, LARGE_STATE_BYTES - 1, LARGE_STATE_BYTES] {
            std::fs::File::create(folder.path().join(bytes.to_string())).unwrap().set_len(bytes).unwrap();
            assert_eq!(LargePages::for_snapshots(folder.path()).is_some(), bytes == LARGE_STATE_BYTES);
        }
    }

    #[test]
    fn they_are_allowed_as_long_as_somebody_holds_them() {
        let one = LargePages::for_state(LARGE_STATE_BYTES);
        let two = LargePages::for_state(LARGE_STATE_BYTES);
        drop(one);
        let refused = os::are_large_pages_disabled();
        assert!(!refused.expect("Linux tells"), "one is still held");
        drop(two);
    }
}
