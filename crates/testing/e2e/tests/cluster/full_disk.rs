//! A disk that is full, and one that refuses a write: real ones, and what becomes of real members on them.

use std::time::{SystemTime, UNIX_EPOCH};

use conclave_e2e::clients::etcdctl;
use conclave_e2e::ensemble::{Ensemble, Member};
use conclave_e2e::load::Load;
use conclave_e2e::small_disk::SmallDisk;
use conclave_e2e::{admin, process};
use etcd_client::{Client, DeleteOptions, GetOptions};
use serde_json::Value;
use test_kit::{Random, eventually, wait_until};

use crate::storage::{diary, wait_for_same_state, wait_for_words};

/// Little files, so that few bytes fill a log, and a reserve of two of them.
const SETTINGS: [&str; 7] = [
    "limits.segment_bytes=1MiB",
    "limits.reserve_segments=2",
    "limits.snapshot_log_bytes=1MiB",
    "limits.entry_bytes=64KiB",
    "limits.change_bytes=64KiB",
    "limits.request_bytes=64KiB",
    "etcd.max_request_bytes=60KiB",
];
const VALUE_BYTES: usize = 20_000;

/// A value that no two keys share, and that nothing makes shorter.
fn value(number: u64) -> Vec<u8> {
    Random::new(number).bytes(VALUE_BYTES)
}

/// Puts one value after the other, until that is refused for want of space.
struct Writer {
    client: Client,
    next: u64,
}

impl Writer {
    async fn to(addresses: &[String]) -> Writer {
        Writer { client: Client::connect(addresses, None).await.unwrap(), next: 0 }
    }

    /// Puts the next value. False if there is no space for it; what fails otherwise, while leadership changes, is put again.
    async fn put(&mut self) -> bool {
        let put = async || match self.client.put(key(self.next), value(self.next), None).await {
            Err(problem) if problem.to_string().contains("database space exceeded") => Ok(false),
            outcome => outcome.map(|_| true),
        };
        let is_written = eventually("the answer to a put", put).await;
        self.next += u64::from(is_written);
        is_written
    }

    /// Looks whether all that was put is there. A read that met a member that is gone is tried again: the client takes the
    /// members in turn.
    async fn check(&mut self) {
        for number in 0..self.next {
            let found = eventually("a read", async || self.client.get(key(number), None).await).await;
            assert!(found.kvs()[0].value() == value(number), "key {number} of {}", self.next);
        }
    }
}

fn key(number: u64) -> String {
    format!("fill/{number:06}")
}

fn unix_milliseconds() -> u64 {
    u64::try_from(SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis()).unwrap()
}

fn shortage(member: &Member) -> Value {
    admin::status(&member.admin).unwrap()["shortage"].clone()
}

fn alarms(member: &Member) -> String {
    etcdctl(&member.etcd, &["alarm", "list"], "").unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_on_a_full_disk_hands_over_and_goes_on_by_itself_when_there_is_room() {
    let mut ensemble = Ensemble::start_with(3, &SETTINGS).unwrap();
    let name = ensemble.leader_known_by("m1").unwrap();
    ensemble.kill(&name).unwrap();
    let disk = SmallDisk::over(&ensemble.member(&name).data, 32 << 20).unwrap();
    ensemble.restart(&name).unwrap();
    ensemble.wait_for_role(&name, "voter").unwrap();
    ensemble.make_leader(&name).unwrap();
    let full = ensemble.member(&name).clone();
    let mut writer = Writer::to(&ensemble.etcd()).await;

    disk.fill(0).unwrap();
    while shortage(&full).is_null() {
        assert!(writer.put().await, "two others have room");
    }
    let next = ensemble.leader_other_than(&full.name, &full.name).unwrap();
    let other = ensemble.member(&next).clone();
    let told = ["disk full (", "No space left on device", "transfers leadership to", "because its own disk is full"];
    wait_for_words("the diary", || diary(&full), &told);
    for member in [&full, &other] {
        wait_for_words("the list of alarms", || alarms(member), &["NOSPACE"]);
    }
    let (_, metrics) = admin::get(&full.admin, "/metrics").unwrap();
    assert!(metrics.contains("conclave_disk_full 1"), "{metrics}");

    // It serves all the same, until there is no room for anything, and then as well.
    let mut through_full = Client::connect([&full.etcd], None).await.unwrap();
    while shortage(&full)["waits"] != true {
        assert!(writer.put().await, "two others have room");
        disk.fill(0).unwrap();
    }
    through_full.put("through", "the full one", None).await.unwrap();
    assert_eq!(through_full.get("through", None).await.unwrap().kvs()[0].value(), b"the full one");
    let deleted = through_full.delete(key(0), Some(DeleteOptions::new())).await.unwrap();
    assert_eq!(deleted.deleted(), 1);
    let revision = deleted.header().unwrap().revision();
    through_full.compact(revision, None).await.unwrap();
    through_full.put(key(0), value(0), None).await.unwrap();
    assert_eq!(ensemble.leader_known_by(&full.name).unwrap(), next, "nobody hands leadership back");
    wait_for_words("the diary", || diary(&full), &["disk full and reserve used up"]);

    disk.empty().unwrap();
    admin::ask_until(&full.admin, "room", |report| report["shortage"].is_null()).unwrap();
    wait_for_words("the diary", || diary(&full), &["waiting writes are done", "disk has space again"]);
    wait_until("the end of the alarm", || alarms(&other).trim().is_empty());
    for _ in 0..10 {
        assert!(writer.put().await);
    }
    for member in ensemble.members() {
        wait_for_same_state(member, &other);
    }
    assert_eq!(admin::status(&full.admin).unwrap()["pid"], full.pid, "it was never gone");
    ensemble.make_leader(&full.name).unwrap();
    writer.check().await;
    // The file system is in use until the member is gone.
    ensemble.kill(&full.name).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_single_member_on_a_full_disk_refuses_growth_until_something_is_deleted() {
    const LEFT: u64 = 256 << 10;
    let mount = tempfile::tempdir().unwrap();
    let disk = SmallDisk::over(mount.path(), 48 << 20).unwrap();
    // Its log in words lies there too.
    let ensemble = Ensemble::start_in(tempfile::tempdir_in(mount.path()).unwrap(), 1, &SETTINGS).unwrap();
    let own = ensemble.members()[0].clone();
    let mut writer = Writer::to(&ensemble.etcd()).await;
    for _ in 0..200 {
        assert!(writer.put().await);
    }
    // Snapshots make room for a while: what they give back is taken, until one finds no room at all, and none later.
    let report = loop {
        disk.fill(LEFT).unwrap();
        let taken = writer.put().await;
        let report = admin::status(&own.admin).unwrap();
        let since = report["shortage"]["since_unix_milliseconds"].as_u64().unwrap_or(u64::MAX);
        if !taken && unix_milliseconds().saturating_sub(since) > 5_000 {
            break report;
        }
    };
    assert!(report["shortage"]["why"].as_str().unwrap().contains("No space left on device"), "{report}");
    assert!(report["can_read"] == true && report["can_commit"] == true, "{report}");
    assert!(!report["shortage"]["why"].as_str().unwrap().contains("unfinished"), "{report}");
    for (part, field) in [("disk", "log_bytes"), ("disk", "snapshot_bytes"), ("memory", "resident_bytes")] {
        assert!(report[part][field].as_u64().unwrap() > 0, "{report}");
    }
    assert!(alarms(&own).contains("NOSPACE"));
    writer.check().await;

    // Half of it goes, and its history: what there is left to write down is smaller than what was written before.
    let from = key(0);
    let until = key(writer.next / 2);
    let options = DeleteOptions::new().with_range(until.clone());
    let deleted = writer.client.delete(from.clone(), Some(options)).await.unwrap();
    assert_eq!(deleted.deleted(), i64::try_from(writer.next / 2).unwrap());
    let range = GetOptions::new().with_range(key(writer.next)).with_count_only();
    let left = writer.client.get(from, Some(range)).await.unwrap().count();
    assert_eq!(left, i64::try_from(writer.next - writer.next / 2).unwrap());
    // The rest, but for one. The member gives up their history by itself.
    let options = DeleteOptions::new().with_range(key(writer.next - 1));
    writer.client.delete(until, Some(options)).await.unwrap();
    admin::ask_until(&own.admin, "room", |report| report["shortage"].is_null()).unwrap();
    wait_for_words("the diary", || diary(&own), &["disk has space again"]);
    assert!(alarms(&own).trim().is_empty());
    let kept = writer.client.get(key(writer.next - 1), None).await.unwrap();
    assert!(kept.kvs()[0].value() == value(writer.next - 1));
    assert!(writer.put().await, "writes go on by themselves");
    assert_eq!(admin::status(&own.admin).unwrap()["pid"], own.pid, "it was never gone");
    drop(ensemble);
}

#[tokio::test(flavor = "multi_thread")]
async fn one_key_that_is_written_again_and_again_does_not_fill_a_small_disk() {
    let mount = tempfile::tempdir().unwrap();
    let _disk = SmallDisk::over(mount.path(), 16 << 20).unwrap();
    let settings: Vec<_> = SETTINGS.into_iter().filter(|setting| !setting.contains("snapshot_log_bytes")).collect();
    let ensemble = Ensemble::start_in(tempfile::tempdir_in(mount.path()).unwrap(), 1, &settings).unwrap();
    let own = ensemble.members()[0].clone();
    let mut client = Client::connect(ensemble.etcd(), None).await.unwrap();
    // A put is refused for a moment if the machine gives a snapshot no time.
    for number in 0..1_000 {
        eventually("a put", async || client.put("key", value(number), None).await).await;
    }
    let history = admin::status(&own.admin).unwrap()["protocol_history_bytes"]["etcd"].as_u64().unwrap();
    assert!(history < 2 << 20, "{history}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_that_fails_stops_the_member_with_its_file_and_offset_and_nothing_is_lost() {
    let mut ensemble = Ensemble::start_with(3, &SETTINGS).unwrap();
    let mut load = Load::start(&ensemble.etcd(), &ensemble.zookeeper(), 1).await.unwrap();
    load.advance(20).await.unwrap();
    let name = ensemble.leader_known_by("m1").unwrap();
    process::limit_file_size(ensemble.member(&name).pid, 100_000).unwrap();
    let mut writer = Writer::to(&ensemble.etcd()).await;
    let gone = ensemble.member(&name).pid;
    eventually("the end of the member at the limit", async || {
        assert!(writer.put().await);
        !process::is_there(gone).unwrap()
    })
    .await;
    ensemble.forget(&name).unwrap();
    let log = ensemble.member(&name).log();
    let told =
        log.lines().find(|line| line.contains("the log failed: ")).unwrap_or_else(|| panic!("it says so: {log}"));
    assert!(told.contains(".segment at offset ") && told.contains("File too large"), "{told}");
    assert!(!log.contains("panicked"), "{log}");
    load.advance(20).await.unwrap();
    let promised = load.stop().await.unwrap();
    writer.check().await;

    ensemble.restart(&name).unwrap();
    let member = ensemble.member(&name).clone();
    let other = ensemble.members().iter().find(|other| other.name != name).unwrap().clone();
    wait_for_words("the diary", || diary(&member), &["File too large"]);
    ensemble.leader_known_by(&name).unwrap();
    wait_for_same_state(&member, &other);
    promised.check(&member.name, &member.etcd, &member.zookeeper).await.unwrap();
}
