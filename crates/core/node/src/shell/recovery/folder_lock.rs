//! Waiting for the lock of a folder, when a member restarts within one process.
//!
//! A thread of the previous run may still hold the lock. Any thread can outlast the timeout of the stop on a slow disk.
//! Those that verify files and write snapshots have a low priority, so a busy machine is enough for them.

use std::time::{Duration, Instant};

use log::{Folder, FolderError};
use tracing::info;

/// How long a start waits for the lock.
const LOCK_TIMEOUT: Duration = Duration::from_secs(120);

/// The pause between two attempts.
const PAUSE: Duration = Duration::from_millis(20);

/// Opens a folder, and waits while this process holds its lock. No member of this process may be running on it.
pub(crate) fn once_unlocked(mut open: impl FnMut() -> Result<Folder, FolderError>) -> Result<Folder, FolderError> {
    let own = format!("process {}", std::process::id());
    let begin = Instant::now();
    let mut is_logged = false;
    loop {
        match open() {
            Err(FolderError::Locked { holder: Some(holder), path })
                if holder == own && begin.elapsed() < LOCK_TIMEOUT =>
            {
                if !std::mem::replace(&mut is_logged, true) {
                    info!("the restart waits for a thread that still uses {}", path.display());
                }
                std::thread::sleep(PAUSE);
            }
            opened => return opened,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Folder, FolderError, once_unlocked};

    #[test]
    fn a_start_waits_only_for_a_lock_of_its_own_process() {
        let folder = tempfile::tempdir().expect("a folder");
        let mut former = Some(Folder::open(folder.path()).expect("the folder is unlocked"));
        let opened = once_unlocked(|| Folder::open(folder.path()).inspect_err(|_| former = None));
        assert!(opened.is_ok() && former.is_none());

        let mut attempts = 0;
        let refused = once_unlocked(|| {
            attempts += 1;
            Err(FolderError::Locked { path: folder.path().to_owned(), holder: Some("process 0".into()) })
        });
        assert!(refused.is_err() && attempts == 1);
    }
}
