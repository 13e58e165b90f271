//! Tests of a running member whose store hangs, fails or refuses deletes, and of the check before a bootstrap.

use std::collections::BTreeMap;
use std::io::{self, Cursor, Read};
use std::path::Path;
use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use conclave_backup::{BackupOptions, ObjectStore, Place, Until, bootstrap_from, check_target, restore_archive, start};
use node::{Handle, Options, Running, Status};
use test_kit::notes::{NOTES, protocols, small_limits};
use test_kit::{eventually, free_address, member_address, member_options, wait_for_status};

/// A bucket in memory that refuses all deletes.
#[derive(Default)]
struct Bucket {
    objects: BTreeMap<String, Vec<u8>>,
    /// Puts of names with this ending hang.
    hangs: Option<&'static str>,
    hanging: usize,
    is_absent: bool,
    refused_deletes: usize,
}

#[derive(Clone, Default)]
struct Store {
    bucket: Arc<(Mutex<Bucket>, Condvar)>,
    prefix: String,
}

impl Store {
    fn lock(&self) -> MutexGuard<'_, Bucket> {
        self.bucket.0.lock().unwrap()
    }

    fn hang(&self, ending: Option<&'static str>) {
        self.lock().hangs = ending;
        self.bucket.1.notify_all();
    }

    fn names(&self) -> io::Result<Vec<String>> {
        let bucket = self.lock();
        let names = bucket.objects.keys().filter_map(|name| Some(name.strip_prefix(&self.prefix)?.to_owned()));
        if bucket.is_absent { Err(io::ErrorKind::ConnectionRefused.into()) } else { Ok(names.collect()) }
    }

    fn root(&self) -> Place {
        let store = self.clone();
        Place::new("s3://bucket", move |folder| {
            let prefix = if folder.is_empty() { String::new() } else { format!("{folder}/") };
            Box::new(Store { prefix, ..store.clone() })
        })
    }

    fn options(&self) -> BackupOptions {
        let place = self.root().below("m1");
        let flush_interval = Duration::from_millis(20);
        BackupOptions { place, flush_interval, checked_before_bootstrap: Some(self.root()), ..BackupOptions::default() }
    }
}

impl ObjectStore for Store {
    fn list(&mut self) -> io::Result<Vec<String>> {
        Ok(self.names()?.into_iter().filter(|name| !name.contains('/')).collect())
    }

    fn folders(&mut self) -> io::Result<Vec<String>> {
        let mut folders: Vec<String> =
            self.names()?.iter().filter_map(|name| Some(name.split_once('/')?.0.into())).collect();
        folders.dedup();
        Ok(folders)
    }

    fn put(&mut self, name: &str, pieces: &mut dyn Iterator<Item = io::Result<Bytes>>) -> io::Result<u64> {
        let mut bucket = self.lock();
        bucket.hanging += 1;
        let hangs = |bucket: &mut Bucket| bucket.hangs.is_some_and(|ending| name.ends_with(ending));
        let mut bucket = self.bucket.1.wait_while(bucket, hangs).unwrap();
        bucket.hanging -= 1;
        bucket.objects.insert(format!("{}{name}", self.prefix), pieces.collect::<io::Result<Vec<Bytes>>>()?.concat());
        Ok(1)
    }

    fn open(&mut self, name: &str) -> io::Result<Box<dyn Read + '_>> {
        let bytes = self.lock().objects.get(&format!("{}{name}", self.prefix)).cloned();
        Ok(Box::new(Cursor::new(bytes.ok_or(io::ErrorKind::NotFound)?)))
    }

    fn remove(&mut self, _: &str) -> io::Result<()> {
        self.lock().refused_deletes += 1;
        Err(io::ErrorKind::PermissionDenied.into())
    }
}

fn options(data: &Path) -> Options {
    Options { limits: small_limits(), ..member_options(1, data, &[member_address(1, &free_address())]) }
}

async fn leading(options: &Options, backup: BackupOptions) -> Running {
    let running = start(options.clone(), protocols(), Some(backup)).await.unwrap();
    wait_for_status(&running.handle(), "a leader", |status| status.can_commit).await;
    running.handle().barrier().await.unwrap();
    running
}

/// Puts a row, and returns the resulting revision and hash.
async fn put(handle: &Handle, number: u32) -> (u64, u128) {
    handle.submit(NOTES, handle.stream(), [number.to_be_bytes(); 2].concat().into()).await.unwrap();
    (handle.view().state.revision(), handle.view().state.hash())
}

async fn wait_for_backup(handle: &Handle) {
    let goal = handle.view().index;
    wait_for_status(handle, "the backup", |status| status.backup.as_ref().unwrap().reached >= goal).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn entries_overtake_a_hung_full_copy_and_a_hung_store_blocks_neither_clients_nor_shutdown() {
    let folder = tempfile::tempdir().unwrap();
    let store = Store::default();
    store.hang(Some(".snapshot"));
    let backup = store.options();
    let running = leading(&options(folder.path()), backup.clone()).await;
    let lags = || backup.progress.lags_since().is_some();
    let handle = running.handle();
    eventually("the full copy", async || store.lock().hanging > 0).await;
    let mut moments = Vec::new();
    for number in 0..3 {
        moments.push(put(&handle, number).await);
        let ending = format!("{:020}.entries", handle.view().index);
        eventually("the entry", async || store.lock().objects.keys().any(|name| name.ends_with(&ending))).await;
    }
    assert!(lags());
    assert_eq!(handle.status().backup.as_ref().unwrap().reached, 0, "nothing can be restored yet");
    store.hang(None);
    wait_for_backup(&handle).await;
    eventually("no lag", async || !lags()).await;
    for (revision, hash) in moments {
        let restored = restore_archive(&store.root(), &protocols(), None, Until::Revision(revision)).unwrap();
        assert_eq!(restored.state.hash(), hash);
    }

    store.hang(Some(".entries"));
    put(&handle, 3).await;
    eventually("a put that hangs", async || store.lock().hanging > 0 && lags()).await;
    put(&handle, 4).await;
    // This call would hang if the worker waited for the store.
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_store_that_hangs_is_a_failure_until_it_answers() {
    let folder = tempfile::tempdir().unwrap();
    let store = Store::default();
    let backup = BackupOptions { stall_timeout: Duration::ZERO, ..store.options() };
    let running = leading(&options(folder.path()), backup).await;
    let handle = running.handle();
    let failure = |status: &Status| status.backup.as_ref().unwrap().failing.clone();
    put(&handle, 1).await;
    wait_for_backup(&handle).await;

    store.hang(Some(".entries"));
    put(&handle, 2).await;
    let status = wait_for_status(&handle, "the failure", |status| failure(status).is_some()).await;
    assert_eq!(failure(&status).unwrap(), "s3://bucket/m1 does not answer within 0ns");

    store.hang(None);
    wait_for_backup(&handle).await;
    wait_for_status(&handle, "the end of the failure", |status| failure(status).is_none()).await;
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_upload_that_hangs_keeps_no_old_state() {
    let folder = tempfile::tempdir().unwrap();
    let store = Store::default();
    let running = leading(&options(folder.path()), store.options()).await;
    let handle = running.handle();
    put(&handle, 1).await;
    wait_for_backup(&handle).await;

    store.hang(Some(".entries"));
    put(&handle, 2).await;
    let uploaded = Arc::downgrade(&handle.view());
    eventually("a put that hangs", async || store.lock().hanging > 0).await;
    put(&handle, 2).await;
    eventually("the release of the old state", async || uploaded.strong_count() == 0).await;

    store.hang(None);
    running.stop().await;
}

/// Lets the path `link` lead to another folder, as a mount does.
fn mount(folder: &Path, link: &Path) {
    let next = link.with_extension("next");
    std::os::unix::fs::symlink(folder, &next).unwrap();
    std::fs::rename(next, link).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_backup_follows_its_path_when_a_share_comes_late_goes_and_returns() {
    let folder = tempfile::tempdir().unwrap();
    let [local, share, link] = ["local", "share", "link"].map(|name| folder.path().join(name));
    std::fs::create_dir(&local).unwrap();
    std::fs::create_dir(&share).unwrap();
    mount(&local, &link);
    let flush_interval = Duration::from_millis(20);
    let backup = BackupOptions { place: Place::folder(&link.join("m1")), flush_interval, ..BackupOptions::default() };
    let running = leading(&options(&folder.path().join("data")), backup).await;
    let handle = running.handle();
    let arrives = async |mounted: &Path, hash: u128| {
        let place = Place::folder(&mounted.join("m1"));
        let restored = || restore_archive(&place, &protocols(), None, Until::Newest);
        eventually("the backup", async || restored().is_ok_and(|restored| restored.state.hash() == hash)).await;
    };

    // Each folder gets the state without a further write, and then the writes that follow.
    let (_, mut hash) = put(&handle, 0).await;
    for (number, mounted) in (1..).zip([&local, &share, &local, &share]) {
        mount(mounted, &link);
        arrives(mounted, hash).await;
        (_, hash) = put(&handle, number).await;
        arrives(mounted, hash).await;
    }

    // A mount point that the member cannot write to is a failure, and leaves no gap.
    mount(&folder.path().join("nowhere"), &link);
    wait_for_status(&handle, "the failure", |status| status.backup.as_ref().unwrap().failing.is_some()).await;
    let (revision, missed) = put(&handle, 5).await;
    (_, hash) = put(&handle, 6).await;
    mount(&share, &link);
    arrives(&share, hash).await;
    let restored = restore_archive(&Place::folder(&share.join("m1")), &protocols(), None, Until::Revision(revision));
    assert_eq!(restored.unwrap().state.hash(), missed);
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refused_delete_is_no_failure() {
    let folder = tempfile::tempdir().unwrap();
    let store = Store::default();
    let soon = Duration::from_millis(1);
    let backup = BackupOptions { snapshot_interval: soon, keep: soon, ..store.options() };
    let running = leading(&options(folder.path()), backup).await;
    let handle = running.handle();
    eventually("refused deletes", async || {
        put(&handle, 1).await;
        store.lock().refused_deletes > 20
    })
    .await;
    wait_for_backup(&handle).await;
    assert_eq!(handle.status().backup.as_ref().unwrap().failures, 0);
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_existing_backup_blocks_a_bootstrap_and_can_be_restored_to_the_blocked_member() {
    let folder = tempfile::tempdir().unwrap();
    let store = Store::default();
    let first = options(&folder.path().join("first"));
    let second = options(&folder.path().join("second"));
    let says =
        |words| move |status: &Status| status.obstacle.as_ref().is_some_and(|reason: &String| reason.contains(words));
    store.lock().is_absent = true;
    let running = start(first.clone(), protocols(), Some(store.options())).await.unwrap();
    wait_for_status(&running.handle(), "the reason", says("cannot check s3://bucket for a backup")).await;
    store.lock().is_absent = false;
    wait_for_status(&running.handle(), "a leader", |status| status.can_commit).await;
    let (_, hash) = put(&running.handle(), 1).await;
    wait_for_backup(&running.handle()).await;
    running.stop().await;
    assert!(check_target(&first, &protocols()).is_err(), "a folder with data is refused");

    let running = start(second.clone(), protocols(), Some(store.options())).await.unwrap();
    wait_for_status(&running.handle(), "the reason", says("s3://bucket holds a backup")).await;
    assert!(check_target(&second, &protocols()).is_err(), "a running member's folder is refused");
    running.stop().await;
    let restored = restore_archive(&store.root(), &protocols(), None, Until::Newest).unwrap();
    assert_eq!(restored.state.hash(), hash);
    let bytes = restored.state.bytes();
    bootstrap_from(&second, &protocols(), restored.state, 1_000_000_000).unwrap();

    // Members with data do not need the store.
    store.lock().is_absent = true;
    for options in [first, second] {
        let running = leading(&options, store.options()).await;
        assert_eq!(running.handle().view().state.bytes(), bytes);
        running.stop().await;
    }
}
