//! Measurement of the data folder, for the member's budget and status. It decides nothing.

use std::io;
use std::path::Path;
use std::sync::{Arc, Weak};
use std::time::Duration;

use member::{DiskUsage, Event};

use super::{LOG_FOLDER, SNAPSHOT_FOLDER, StartError, spawn};
use crate::handle::Shared;

const INTERVAL: Duration = Duration::from_millis(500);

/// Measures until the member is gone. Nobody waits for that thread, because the disk may hang.
pub(super) fn start(data: &Path, shared: &Arc<Shared>) -> Result<(), StartError> {
    let (data, shared) = (data.to_owned(), Arc::downgrade(shared));
    spawn("disk", move || run(&data, &shared)).map(drop)
}

fn run(data: &Path, shared: &Weak<Shared>) {
    loop {
        let measured = measure(data);
        match (shared.upgrade(), measured) {
            (None, _) => return,
            (Some(shared), Ok(usage)) => shared.inbox.post(Event::DiskMeasured(usage)),
            // The last budget stays, and the log still finds a full disk.
            (Some(_), Err(_)) => {}
        }
        std::thread::sleep(INTERVAL);
    }
}

fn measure(data: &Path) -> io::Result<DiskUsage> {
    let (log, snapshots) = (data.join(LOG_FOLDER), data.join(SNAPSHOT_FOLDER));
    let (log_bytes, reserve_bytes) = used_and_spare_bytes(&log)?;
    let (used, spare) = used_and_spare_bytes(&snapshots)?;
    let free_bytes = free_bytes(&log)?.min(free_bytes(&snapshots)?);
    Ok(DiskUsage { log_bytes, reserve_bytes, snapshot_bytes: used + spare, free_bytes })
}

fn free_bytes(folder: &Path) -> io::Result<u64> {
    let disk = rustix::fs::statvfs(folder)?;
    // Some file systems tell no size.
    if disk.f_blocks == 0 {
        return Err(io::ErrorKind::Unsupported.into());
    }
    Ok(disk.f_bavail.saturating_mul(disk.f_frsize))
}

fn used_and_spare_bytes(folder: &Path) -> io::Result<(u64, u64)> {
    let (mut used, mut spare) = (0, 0);
    for file in std::fs::read_dir(folder)? {
        let file = file?;
        let sum = if file.path().extension().is_some_and(|end| end == "spare") { &mut spare } else { &mut used };
        *sum += file.metadata()?.len();
    }
    Ok((used, spare))
}
