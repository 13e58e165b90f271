//! The size of the pages in which the system gives this process memory. It may not know what the memory is for.
//!
//! Large ones (2 MB) are quicker for whoever needs much at once, such as a state that is read in. But each is cleared in one go,
//! and who asked for a few bytes waits for that: on a virtual machine 1 to 5 ms. So a member that answers clients takes small ones.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};

/// How many hold [`LargePages`].
static HOLDERS: Mutex<usize> = Mutex::new(0);

static FORBIDDEN: AtomicBool = AtomicBool::new(false);

/// From now on this process gets only small pages. A large page is resident as a whole, however little of it is used.
pub fn forbid_large_pages() {
    FORBIDDEN.store(true, Ordering::Relaxed);
    count(|holders| holders);
}

/// While somebody holds one of these, new memory may come in large pages; when the last is gone it does not.
pub(super) struct LargePages(());

impl LargePages {
    pub(super) fn allow() -> LargePages {
        count(|holders| holders + 1);
        LargePages(())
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
    let _ = rustix::thread::disable_transparent_huge_pages(*holders == 0 || FORBIDDEN.load(Ordering::Relaxed));
}

#[cfg(test)]
mod tests {
    use super::LargePages;

    #[test]
    fn they_are_allowed_as_long_as_somebody_holds_them() {
        let one = LargePages::allow();
        let two = LargePages::allow();
        drop(one);
        let refused = rustix::thread::transparent_huge_pages_are_disabled();
        assert!(!refused.expect("Linux tells"), "one is still held");
        drop(two);
    }
}
