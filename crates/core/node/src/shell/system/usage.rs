//! Measurement of the data folder, for the member's disk budget and status.

use std::io;
use std::path::Path;
use std::sync::{Arc, Weak};
use std::time::Duration;

use member::{DiskUsage, Event};

use super::threads::spawn;
use crate::handle::Shared;
use crate::shell::data_folder::{DIVERGED_FILE, LOG_FOLDER, SNAPSHOT_FOLDER, former_folders};

const INTERVAL: Duration = Duration::from_millis(500);

/// Starts a thread that measures until the member is dropped. Shutdown does not join it, because the disk may hang.
pub(in crate::shell) fn start(data: &Path, shared: &Arc<Shared>) -> io::Result<()> {
    let data = data.to_owned();
    let shared = Arc::downgrade(shared);
    spawn("disk", move || run(&data, &shared)).map(drop)
}

fn run(data: &Path, shared: &Weak<Shared>) {
    loop {
        let measured = measure(data);
        let Some(shared) = shared.upgrade() else { return };
        // After an error the member keeps the last measurement. The log detects a full disk by its own writes.
        if let Ok(usage) = measured {
            shared.inbox.post(Event::DiskMeasured(usage));
        }
        drop(shared);
        std::thread::sleep(INTERVAL);
    }
}

fn measure(data: &Path) -> io::Result<DiskUsage> {
    let log_folder = data.join(LOG_FOLDER);
    let snapshot_folder = data.join(SNAPSHOT_FOLDER);
    let log = Sizes::of(&log_folder)?;
    let snapshots = Sizes::of(&snapshot_folder)?;
    let mut set_aside_bytes = log.set_aside + snapshots.set_aside;
    for former in former_folders(data)? {
        // An operator may be deleting these folders, so errors are ignored.
        let sizes = [LOG_FOLDER, SNAPSHOT_FOLDER].into_iter().filter_map(|part| Sizes::of(&former.join(part)).ok());
        set_aside_bytes += sizes.map(|sizes| sizes.used + sizes.spare + sizes.set_aside).sum::<u64>();
    }
    Ok(DiskUsage {
        log_bytes: log.used,
        reserve_bytes: log.spare,
        snapshot_bytes: snapshots.used + snapshots.spare,
        largest_snapshot_bytes: snapshots.largest_used,
        set_aside_bytes,
        has_diverged_state: snapshot_folder.join(DIVERGED_FILE).exists(),
        free_bytes: free_bytes(&log_folder)?.min(free_bytes(&snapshot_folder)?),
    })
}

fn free_bytes(folder: &Path) -> io::Result<u64> {
    let disk = rustix::fs::statvfs(folder)?;
    // Some file systems report no size.
    if disk.f_blocks == 0 {
        return Err(io::ErrorKind::Unsupported.into());
    }
    Ok(disk.f_bavail.saturating_mul(disk.f_frsize))
}

/// Bytes of one folder's files: in use, kept for reuse (`spare`), and kept by a repair (`set_aside`).
#[derive(Default)]
struct Sizes {
    used: u64,
    largest_used: u64,
    spare: u64,
    set_aside: u64,
}

impl Sizes {
    fn of(folder: &Path) -> io::Result<Sizes> {
        let mut sizes = Sizes::default();
        for file in std::fs::read_dir(folder)? {
            let file = file?;
            let bytes = file.metadata()?.len();
            match file.path().extension().and_then(|end| end.to_str()) {
                Some("spare") => sizes.spare += bytes,
                Some("aside" | "damaged") => sizes.set_aside += bytes,
                _ => {
                    sizes.used += bytes;
                    sizes.largest_used = sizes.largest_used.max(bytes);
                }
            }
        }
        Ok(sizes)
    }
}
