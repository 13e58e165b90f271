//! The checks `filesystem`, `room` and `sync`: whether the disk suits the data folder. What it writes has no name in the folder,
//! so the system removes it in any case.

use std::fs;
use std::io;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::Path;
use std::time::{Duration, Instant};

use node::{LOG_FOLDER, SNAPSHOT_FOLDER};
use plumbing::human::size;
use rustix::fs::statvfs;

use super::finding::{Check, Finding};
use super::folder::existing;
use crate::config::{Configuration, Need};

/// File systems that may lose synced data, by the number that `statfs` gives, with the reason.
const UNSAFE: [(u64, &str, &str); 7] = [
    (0x0102_1994, "tmpfs", "a reboot deletes it"),
    (0x8584_58f6, "ramfs", "a reboot deletes it"),
    (0x794c_7630, "overlay", "the end of the container deletes it"),
    (0x6969, "NFS", "synced data can be lost"),
    (0xfe53_4d42, "SMB", "synced data can be lost"),
    (0xff53_4d42, "SMB", "synced data can be lost"),
    (0x0102_1997, "9P", "synced data can be lost"),
];

pub(super) fn check(configuration: &Configuration) -> Vec<Finding> {
    let data = configuration.data_folder();
    let existing = existing(&data);
    let kind = os::file_system_kind(&existing).map(|kind| judge_kind(&data, kind));
    let room = statvfs(&existing).map(|facts| {
        let free = facts.f_bavail.saturating_mul(facts.f_frsize);
        judge_room(&data, free.saturating_add(used(&data)), &configuration.need())
    });
    let told = |check, found: rustix::io::Result<Option<Finding>>| {
        let unknown =
            |problem| Some(Finding::skipped(check, format!("cannot examine {}: {problem}", existing.display())));
        found.unwrap_or_else(unknown)
    };
    told(Check::Filesystem, kind).into_iter().chain(told(Check::Room, room)).collect()
}

fn judge_kind(data: &Path, kind: u64) -> Option<Finding> {
    let (_, name, reason) = UNSAFE.iter().find(|(number, ..)| *number == kind)?;
    let message = format!("data folder {} is on {name}: {reason}. Use a local disk with ext4 or XFS", data.display());
    Some(Finding::warning(Check::Filesystem, message))
}

/// Bytes that the member's own files take.
fn used(data: &Path) -> u64 {
    let folders = [LOG_FOLDER, SNAPSHOT_FOLDER].map(|folder| fs::read_dir(data.join(folder)));
    let files = folders.into_iter().flatten().flatten().flatten();
    files.filter_map(|file| file.metadata().ok()).map(|metadata| metadata.blocks() * 512).sum()
}

fn judge_room(data: &Path, room: u64, need: &Need) -> Option<Finding> {
    let log = need.log_bytes;
    let all = need.disk_bytes;
    let data = data.display();
    let free = size(room);
    if room < log {
        let need = size(log);
        let message =
            format!("{free} are free for {data}, and the log alone needs {need}: free space, or use another disk");
        Some(Finding::error(Check::Room, message))
    } else if room < all {
        let message = format!(
            "{free} are free for {data}; with all data that quota.hard_bytes allows, three snapshots and the log need {}: free \
             space, or lower limits.memory_bytes or quota.hard_bytes",
            size(all)
        );
        Some(Finding::warning(Check::Room, message))
    } else {
        None
    }
}

/// Syncs that are measured, within the time below.
const SYNCS: u64 = 200;
/// The longest measurement, but for its last sync.
const MEASURED_WITHIN: Duration = Duration::from_secs(3);
/// Bytes of each write.
const BLOCK: usize = 4096;

pub(super) fn check_sync(configuration: &Configuration) -> Vec<Finding> {
    let folder = existing(&configuration.data_folder());
    match measure(&folder) {
        Ok(syncs) => judge_syncs(syncs, configuration.timing.election_min).into_iter().collect(),
        Err(problem) => {
            vec![Finding::skipped(Check::Sync, format!("cannot write a test file to {}: {problem}", folder.display()))]
        }
    }
}

/// The time of each sync in this folder.
fn measure(folder: &Path) -> io::Result<Vec<Duration>> {
    let file = os::unnamed_file(folder)?;
    // As the log's files are. Where the file system cannot do this, the log has to do without as well.
    let _ = os::allocate(&file, SYNCS * BLOCK as u64);
    let begin = Instant::now();
    let mut syncs = Vec::new();
    for place in 0..SYNCS {
        let start = Instant::now();
        file.write_all_at(&[0; BLOCK], place * BLOCK as u64)?;
        file.sync_data()?;
        syncs.push(start.elapsed());
        if begin.elapsed() > MEASURED_WITHIN {
            break;
        }
    }
    Ok(syncs)
}

fn judge_syncs(mut syncs: Vec<Duration>, election_min: Duration) -> Option<Finding> {
    syncs.sort_unstable();
    let slow = *syncs.get(syncs.len() * 99 / 100)?;
    if slow <= election_min / 4 {
        return None;
    }

    let message = format!(
        "1 of 100 syncs takes {} ms, and timing.election_min is {} ms: expect elections. Use a faster disk, or raise \
         timing.election_min and timing.election_max on all members",
        slow.as_millis(),
        election_min.as_millis()
    );
    Some(Finding::warning(Check::Sync, message))
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    #[test]
    fn unsafe_file_systems_are_told() {
        let judged = |kind| judge_kind(Path::new("d"), kind).map(|finding| finding.message);
        let expected = "data folder d is on tmpfs: a reboot deletes it. Use a local disk with ext4 or XFS";
        assert_eq!(judged(0x0102_1994).as_deref(), Some(expected));
        assert_eq!(judged(0xef53), None, "ext4");
    }

    #[test]
    fn too_little_room_for_the_log_is_an_error_and_for_the_quota_a_warning() {
        let limits = node::Limits { quota_hard_bytes: 1024 * MIB, ..node::Limits::default() };
        let need = Configuration { limits, ..Configuration::default() }.need();
        let judged = |room| judge_room(Path::new("d"), room, &need);
        let error = "767 MiB are free for d, and the log alone needs 768 MiB: free space, or use another disk";
        assert_eq!(judged(767 * MIB), Some(Finding::error(Check::Room, error)));
        let warning = judged(768 * MIB).unwrap();
        assert_eq!(warning.severity, super::super::Severity::Warning);
        assert!(warning.message.contains("the log need 7.3 GiB"), "{}", warning.message);
        assert_eq!(judged(need.disk_bytes), None);
    }

    #[test]
    fn the_slowest_syncs_are_compared_with_the_election_timeout() {
        let judged = |slow: usize| {
            let syncs = (0..200).map(|place| Duration::from_millis(if place < slow { 80 } else { 1 })).collect();
            judge_syncs(syncs, Duration::from_millis(300)).map(|finding| finding.message)
        };
        assert_eq!(judged(1), None);
        let told = judged(2).unwrap();
        assert!(told.starts_with("1 of 100 syncs takes 80 ms, and timing.election_min is 300 ms"), "{told}");
        assert_eq!(judge_syncs(Vec::new(), Duration::ZERO), None);
    }

    #[test]
    fn a_measurement_leaves_nothing_behind() {
        let folder = tempfile::tempdir().unwrap();
        assert!(!measure(folder.path()).unwrap().is_empty());
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0);
    }
}
