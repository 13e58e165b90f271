//! Tests of a running member's background work, with real files, threads and sockets: scrubbing, the continuous backup,
//! a snapshot transfer over a connection that breaks, and recovery from the data folder of a surviving member.

use std::fs::File;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use conclave_backup::{
    BackupOptions, FolderStore, History, Place, Until, archive_states, force_new_ensemble, read_survivor,
    restore_archive, start,
};
use node::{Handle, Limits, MemberAddress, MembershipChange, Options, Running, Status};
use test_kit::notes::{NOTES, TABLE, protocols, small_limits};
use test_kit::{capture_log, eventually, free_address, member_address, member_options, wait_for_status, within};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

/// The options of the last of these members.
fn options(data: &Path, members: &[MemberAddress]) -> Options {
    let limits = Limits { scrub_interval: Duration::from_millis(50), scrub_bytes_per_second: 0, ..small_limits() };
    Options { limits, ..member_options(members.last().unwrap().id.0, data, members) }
}

/// A value of `length` bytes whose content depends on `number`.
fn value(number: u32, length: usize) -> Vec<u8> {
    (0_u32..)
        .zip(0..length)
        .map(|(mark, at)| mark.wrapping_mul(31).wrapping_add(number * 17).to_le_bytes()[at % 2])
        .collect()
}

async fn put(handle: &Handle, number: u32, length: usize) {
    let request = [&number.to_be_bytes()[..], &value(number, length)].concat();
    handle.submit(NOTES, handle.stream(), request.into()).await.unwrap();
}

async fn diary(handle: &Handle) -> String {
    let entries = handle.diary().await.unwrap().entries;
    entries.iter().map(|entry| format!("{}\n", entry.text)).collect()
}

/// Waits until the diary contains the text. The diary is written asynchronously.
async fn wait_for_diary(handle: &Handle, text: &str) {
    eventually(text, async || {
        let diary = diary(handle).await;
        if diary.contains(text) { Ok(()) } else { Err(diary) }
    })
    .await;
}

async fn wait_for_snapshots(handle: &Handle, count: usize) {
    eventually("a snapshot", async || diary(handle).await.matches("has written a snapshot").count() >= count).await;
}

fn files(folder: &Path, part: &str) -> Vec<PathBuf> {
    let paths = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let named = |path: &PathBuf| {
        let name = path.file_name().unwrap().to_str().unwrap();
        name.contains(part) && !name.contains(".unfinished") && !name.contains(".damaged")
    };
    let mut files: Vec<PathBuf> = paths.filter(named).collect();
    files.sort();
    files
}

fn flip(path: &Path, offset: u64) {
    let file = File::options().read(true).write(true).open(path).unwrap();
    let mut byte = [0];
    file.read_exact_at(&mut byte, offset).unwrap();
    file.write_all_at(&[!byte[0]], offset).unwrap();
}

async fn alone(options: &Options, backup: Option<BackupOptions>) -> Running {
    capture_log();
    let running = start(options.clone(), protocols(), backup).await.unwrap();
    wait_for_status(&running.handle(), "a leader", |status| status.can_commit).await;
    running.handle().barrier().await.unwrap();
    running
}

#[tokio::test(flavor = "multi_thread")]
async fn scrubbing_repairs_damaged_files_and_the_folder_can_start_a_new_ensemble() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("m1");
    let options = options(&data, &[member_address(1, &free_address())]);
    let running = alone(&options, None).await;
    let handle = running.handle();
    for number in 0..80 {
        put(&handle, number, 60_000).await;
    }
    let segment = files(&data.join("log"), ".segment")[1].clone();
    flip(&segment, 500_000);
    let status = wait_for_status(&handle, "the segment's repair", |status| status.scrub.healed == 1).await;
    assert_eq!((status.scrub.found, status.scrub.damaged.len()), (1, 0));
    assert!(!segment.exists(), "the segment was purged");
    let snapshot = files(&data.join("snapshots"), "snapshot-").pop().unwrap();
    flip(&snapshot, std::fs::metadata(&snapshot).unwrap().len() / 2);
    wait_for_status(&handle, "the damaged snapshot", |status| status.scrub.found == 2).await;
    put(&handle, 80, 10).await;
    for file in [&segment, &snapshot] {
        let name = file.file_name().unwrap().to_str().unwrap();
        wait_for_diary(&handle, &format!("damaged file: {name}")).await;
    }
    // The repair is complete only when a second snapshot replaces the damaged one.
    wait_for_snapshots(&handle, 2).await;
    let hash = handle.view().state.hash();
    let revision = handle.view().state.revision();
    running.stop().await;

    let running = alone(&options, None).await;
    assert_eq!(running.handle().view().state.hash(), hash, "nothing is lost");
    assert!(read_survivor(&data, &protocols()).is_err(), "a running member's folder is locked");
    running.stop().await;

    let survivor = read_survivor(&data, &protocols()).unwrap();
    assert_eq!((survivor.identity.name.as_str(), survivor.problems.len()), ("m1", 0));
    let number = survivor.ensemble_id;
    let history = History::of(&mut [survivor], &options, &protocols()).unwrap();
    assert_eq!((history.state.hash(), history.lost), (hash, None));
    let place = std::fs::metadata(&data).unwrap().ino();
    let aside = force_new_ensemble(&options, &protocols(), history, 1).unwrap();
    assert!(aside.join("log").exists());
    assert_eq!(std::fs::metadata(&data).unwrap().ino(), place, "the data folder may be a mount point, and stays");
    let running = alone(&options, None).await;
    let view = running.handle().view();
    assert!(view.state.revision() > revision && view.state.get(TABLE, &80_u32.to_be_bytes()).is_some());
    assert_ne!(view.members.ensemble_id, number, "it is another ensemble");
    wait_for_diary(&running.handle(), "was made a cluster of its own").await;
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_continuous_backup_gives_every_revision_back() {
    let folder = tempfile::tempdir().unwrap();
    let options = options(&folder.path().join("m1"), &[member_address(1, &free_address())]);
    let archive = folder.path().join("archive");
    let flush_interval = Duration::from_millis(20);
    let backup = BackupOptions { place: Place::folder(&archive), flush_interval, ..BackupOptions::default() };
    let mut hashes = Vec::new();
    for run in 0..2 {
        let running = alone(&options, Some(backup.clone())).await;
        let handle = running.handle();
        for number in 0..10 {
            put(&handle, number, 100 + run).await;
            hashes.push((handle.view().state.revision(), handle.view().state.hash()));
        }
        let goal = handle.status().applied;
        wait_for_status(&handle, "the backup", |status| status.backup.as_ref().is_some_and(|one| one.reached >= goal))
            .await;
        running.stop().await;
    }
    let mut store = FolderStore::open_existing(&archive).unwrap();
    assert_eq!(archive_states(&mut store).unwrap().len(), 1, "the restarted member continues its archive");
    let begins = archive_states(&mut store).unwrap()[0].revision;
    for (revision, hash) in hashes.into_iter().filter(|(revision, _)| *revision >= begins) {
        let restored = restore_archive(&backup.place, &protocols(), None, Until::Revision(revision)).unwrap();
        assert_eq!(restored.state.hash(), hash, "revision {revision}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_frees_the_history_that_the_member_has_compacted() {
    let folder = tempfile::tempdir().unwrap();
    let mut options = options(&folder.path().join("m1"), &[member_address(1, &free_address())]);
    options.limits.history_revisions = 10;
    let place = Place::folder(&folder.path().join("archive"));
    let flush_interval = Duration::from_millis(20);
    let backup = BackupOptions { place, flush_interval, ..BackupOptions::default() };
    let running = alone(&options, Some(backup.clone())).await;
    let handle = running.handle();
    wait_for_status(&handle, "the full copy", |status| status.backup.as_ref().is_some_and(|one| one.snapshots > 0))
        .await;
    for _ in 0..100 {
        put(&handle, 1, 100).await;
    }
    let is_saved = |status: &Status| status.backup.as_ref().is_some_and(|one| one.reached == status.applied);
    wait_for_status(&handle, "a saved compaction", |status| status.compacted > 50 && is_saved(status)).await;
    running.stop().await;
    let restored = restore_archive(&backup.place, &protocols(), None, Until::Newest).unwrap();
    assert!(restored.state.compacted() > 50 && restored.state.is_reclaimed());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_starts_without_its_backup_folder_and_opens_it_later() {
    let folder = tempfile::tempdir().unwrap();
    let options = options(&folder.path().join("m1"), &[member_address(1, &free_address())]);
    let archive = folder.path().join("archive");
    std::fs::write(&archive, "a file is no folder").unwrap();
    let flush_interval = Duration::from_millis(20);
    let backup = BackupOptions { place: Place::folder(&archive), flush_interval, ..BackupOptions::default() };
    let running = alone(&options, Some(backup.clone())).await;
    let handle = running.handle();
    put(&handle, 1, 100).await;
    let failing = |status: &Status| status.backup.as_ref().is_some_and(|backup| backup.failing.is_some());
    wait_for_status(&handle, "the backup failure", failing).await;
    wait_for_diary(&handle, "backup failed").await;
    std::fs::remove_file(&archive).unwrap();
    let goal = handle.status().applied;
    wait_for_status(&handle, "the backup", |status| status.backup.as_ref().is_some_and(|one| one.reached >= goal))
        .await;
    running.stop().await;
    let restored = restore_archive(&backup.place, &protocols(), None, Until::Newest).unwrap();
    assert_eq!(restored.state.hash(), handle.view().state.hash());
}

/// A TCP proxy that closes the first connection to pass `after` bytes.
async fn cut_once(listener: TcpListener, target: String, after: usize, cut: Arc<AtomicBool>) {
    loop {
        let (mut dialler, _) = listener.accept().await.unwrap();
        let target = target.clone();
        let cut = cut.clone();
        tokio::spawn(async move {
            let Ok(mut target) = TcpStream::connect(target).await else { return };
            let (mut from, mut to) = dialler.split();
            let (mut back_from, mut back_to) = target.split();
            let there = async {
                let mut passed = 0;
                let mut piece = vec![0; 64 * 1024];
                while let Ok(count @ 1..) = from.read(&mut piece).await {
                    if back_to.write_all(&piece[..count]).await.is_err() {
                        return;
                    }
                    passed += count;
                    if passed >= after && !cut.swap(true, Ordering::SeqCst) {
                        return;
                    }
                }
            };
            tokio::select! {
                () = there => {}
                _ = tokio::io::copy(&mut back_from, &mut to) => {}
            }
        });
    }
}

/// The bytes of log between two snapshots.
const SNAPSHOT_EVERY: u64 = 5 << 19;

/// Puts 100 values of 60,000 bytes, which causes exactly two snapshots. The log then starts at the older snapshot, so a
/// new member needs a snapshot transfer.
async fn put_until_a_snapshot_is_needed(handle: &Handle) {
    for snapshots in 1..=2_u32 {
        for number in 50 * (snapshots - 1)..50 * snapshots {
            put(handle, number, 60_000).await;
        }
        wait_for_snapshots(handle, snapshots as usize).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_transfer_resumes_where_its_connection_broke() {
    const CUT_AFTER: usize = 2_000_000;
    let folder = tempfile::tempdir().unwrap();
    let mut first = options(&folder.path().join("m1"), &[member_address(1, &free_address())]);
    first.limits.snapshot_log_bytes = SNAPSHOT_EVERY;
    // At this rate, the receiver has read most of the sent bytes when the connection breaks.
    first.limits.transfer_bytes_per_second = 2 << 20;
    let running = alone(&first, None).await;
    let source = running.handle();
    put_until_a_snapshot_is_needed(&source).await;
    let listens = free_address();
    let proxy = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let through = proxy.local_addr().unwrap().to_string();
    let cut = Arc::new(AtomicBool::new(false));
    let proxying = tokio::spawn(cut_once(proxy, listens.clone(), CUT_AFTER, cut.clone()));
    let mut second = options(&folder.path().join("m2"), &[first.members[0].clone(), member_address(2, &through)]);
    second.join = true;
    second.listen_peer = Some(listens);
    let joining = start(second, protocols(), None).await.unwrap();
    let target = joining.handle();
    let added = MembershipChange::Add { member: member_address(2, &through), learner: false };
    source.change_members(added).await.unwrap().unwrap();
    let goal = source.status().applied;
    wait_for_status(&target, "the state", |status| status.applied >= goal && status.transfers.is_empty()).await;
    assert!(cut.load(Ordering::SeqCst));
    for number in 0..100_u32 {
        let view = target.view();
        let row = view.state.get(TABLE, &number.to_be_bytes()).unwrap();
        assert!(row.value() == value(number, 60_000), "{number}");
    }
    wait_for_diary(&source, "snapshot to m2 interrupted at byte").await;
    wait_for_diary(&target, "resumed at byte").await;
    joining.stop().await;
    running.stop().await;
    proxying.abort();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_corrupt_snapshot_is_detected_when_its_transfer_fails() {
    let folder = tempfile::tempdir().unwrap();
    let mut first = options(&folder.path().join("m1"), &[member_address(1, &free_address())]);
    first.limits.snapshot_log_bytes = SNAPSHOT_EVERY;
    first.limits.scrub_interval = Duration::ZERO;
    let running = alone(&first, None).await;
    let source = running.handle();
    put_until_a_snapshot_is_needed(&source).await;
    let rotten = files(&first.data.join("snapshots"), "snapshot-").pop().unwrap();
    flip(&rotten, std::fs::metadata(&rotten).unwrap().len() / 2);

    let joins = free_address();
    let mut second = options(&folder.path().join("m2"), &[first.members[0].clone(), member_address(2, &joins)]);
    second.join = true;
    let joining = start(second, protocols(), None).await.unwrap();
    let target = joining.handle();
    source
        .change_members(MembershipChange::Add { member: member_address(2, &joins), learner: false })
        .await
        .unwrap()
        .unwrap();
    let goal = source.status().applied;
    wait_for_status(&target, "the state", |status| status.applied >= goal).await;
    assert_eq!(target.view().state.get(TABLE, &99_u32.to_be_bytes()).unwrap().value(), value(99, 60_000));
    let name = rotten.file_name().unwrap().to_str().unwrap();
    wait_for_diary(&source, &format!("damaged file: {name}: ")).await;
    wait_for_diary(&source, "a fresh snapshot replaces it").await;
    joining.stop().await;
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_single_member_with_corrupt_memory_saves_no_snapshot_and_reloads_its_state_from_disk() {
    let folder = tempfile::tempdir().unwrap();
    let mut options = options(&folder.path().join("m1"), &[member_address(1, &free_address())]);
    options.limits.snapshot_log_bytes = SNAPSHOT_EVERY;
    let running = alone(&options, None).await;
    let handle = running.handle();
    put_until_a_snapshot_is_needed(&handle).await;
    let damaged_at = handle.view().index;
    handle.corrupt_silently();
    // The next snapshot detects the corruption. The member then refuses requests until its state is repaired.
    for number in 100..150 {
        let request = [&u32::to_be_bytes(number)[..], &value(number, 60_000)].concat();
        let put = within(handle.submit(NOTES, handle.stream(), request.into())).await;
        if put.is_err() || handle.status().counters.healed > 0 {
            break;
        }
    }
    wait_for_status(&handle, "the state's repair", |status| status.counters.healed == 1 && status.can_commit).await;
    put(&handle, 1000, 10).await;
    let hash = handle.view().state.hash();
    let anew = handle.view().state.recompute_hash();
    assert_eq!(hash, anew, "the rows match the running hash");
    wait_for_diary(&handle, "memory error: data changed in RAM").await;
    wait_for_diary(&handle, "serving again").await;
    let diary_text = diary(&handle).await;
    let (_, repaired) = diary_text.split_once("from a snapshot of entry ").unwrap();
    let read_to: u64 = repaired.split(',').next().unwrap().parse().unwrap();
    assert!(read_to <= damaged_at, "the repair starts at the last good snapshot: {diary_text}");
    let is_there = |number: u32| handle.view().state.get(TABLE, &number.to_be_bytes()).is_some();
    assert!((0..=100).all(is_there), "the log after that snapshot is read from the disk");
    running.stop().await;
    let running = alone(&options, None).await;
    assert_eq!(running.handle().view().state.hash(), hash, "the corruption never reached the disk");
    running.stop().await;
}
