//! Real processes die at every crash site (`crates/core/log/src/sites.rs`), are started again, and must have all that was
//! acknowledged to clients, in states that are equal on all members.
//!
//! It lies here and not among the trials because it needs a build that can be told where to die: that of the tests. Which
//! site is tried how stands in tables below; a site in none of them fails the test, and one that is not reached as well.

#![expect(clippy::print_stderr, reason = "how long each death took is for people who look")]

mod commands;
mod ensemble;
mod load;
mod scenario;

use std::collections::BTreeSet;
use std::fs::File;
use std::path::Path;
use std::time::Instant;

use node::crash_sites::CRASH_SITES;
use test_kit::wait_until;

use crate::status;
use ensemble::{Ensemble, Member, files, flip, run};
use scenario::Scenario;

/// What every write goes through: tried on a leader and on a follower.
const WRITING: [&str; 20] = [
    "log.append.before-write",
    "log.append.before-sync",
    "log.append.after-sync",
    "log.mark.after-write",
    "log.roll.before-segment",
    "log.segment.after-create",
    "log.spare.before-header",
    "log.header.before-sync",
    "log.header.after-sync",
    "log.segment.before-rename",
    "log.segment.after-rename",
    "log.segment.after-folder-sync",
    "log.roll.before-seal",
    "log.roll.after-seal",
    "log.release.before-record",
    "log.release.after-record",
    "log.recycle.before-rename",
    "log.recycle.after-rename",
    "log.recycle.before-folder-sync",
    "log.recycle.after-folder-sync",
];

/// What goes on beside it: tried on a leader and on a follower.
const BESIDE: [&str; 24] = [
    "snapshot.spare.after-rename",
    "snapshot.spare.after-folder-sync",
    "snapshot.spare.before-sync",
    "snapshot.after-create",
    "snapshot.after-piece:2",
    "snapshot.before-sync",
    "snapshot.before-verify",
    "snapshot.before-rename",
    "snapshot.after-rename",
    "snapshot.before-dropping-the-oldest",
    "snapshot.after-dropping-the-oldest",
    "snapshot.kept",
    "diary.before-write",
    "diary.after-write",
    "diary.before-sync",
    "diary.after-sync",
    "backup.after-create",
    "backup.after-piece",
    "backup.before-sync",
    "backup.before-rename",
    "backup.after-rename",
    "backup.after-folder-sync",
    "backup.before-remove",
    "backup.after-remove",
];

/// A member that stops in order.
const STOPPING: [&str; 2] = ["log.close.before-sync", "log.close.after-sync"];

/// A member that needs a snapshot from another.
const RECEIVING: [&str; 7] = [
    "transfer.receive.after-create",
    "transfer.receive.after-piece:2",
    "transfer.receive.before-check",
    "transfer.receive.before-telling",
    "snapshot.before-rename",
    "snapshot.after-rename",
    "log.release.after-record",
];

/// The member that sends it.
const SENDING: [&str; 3] = ["transfer.send.before-length", "transfer.send.after-piece:2", "transfer.send.after-answer"];

/// How a member comes to need what its next start does.
#[derive(Clone, Copy, Debug)]
enum Before {
    Killed,
    /// It has died at that site.
    At(&'static str),
    /// It has died with segments to give back, and has as many spares as it keeps.
    ManySpares,
    /// It has died before a sync, and the power went: a part of what it wrote is not there.
    TornTail,
    /// A byte in the header of its newest segment has changed.
    DamagedHeader,
    /// A byte of a record that it acknowledged long ago has changed.
    DamagedLog,
    /// The same, and it has died between two segments: nothing was written to the newest.
    DamagedLogAndUnusedSegment,
    /// The same, but it has died in the middle of a purge: the files of purged segments are still there.
    DamagedLogDuringPurge,
    /// A byte in its newest snapshot has changed.
    DamagedSnapshot,
    /// It has forgotten whom it met.
    NoAcquaintances,
    /// The newer file of its election log is full.
    FullDiary,
}

/// A start after something went wrong.
const STARTING: [(Before, &str); 36] = [
    (Before::Killed, "recovery.before-mending"),
    (Before::At("log.roll.before-seal"), "recovery.premature.after-remove"),
    (Before::At("log.segment.after-create"), "recovery.unfinished.after-remove"),
    (Before::TornTail, "recovery.tail.before-write"),
    (Before::TornTail, "recovery.tail.before-sync"),
    (Before::TornTail, "recovery.tail.after-sync"),
    (Before::DamagedHeader, "log.header.before-sync"),
    (Before::DamagedHeader, "log.header.after-sync"),
    (Before::At("log.release.after-record"), "log.recycle.before-rename"),
    (Before::At("log.release.after-record"), "log.recycle.after-rename"),
    (Before::At("log.release.after-record"), "log.recycle.before-folder-sync"),
    (Before::ManySpares, "log.recycle.before-remove"),
    (Before::ManySpares, "log.recycle.after-remove"),
    (Before::Killed, "recovery.before-mark"),
    (Before::Killed, "log.mark.after-write"),
    (Before::Killed, "recovery.mended"),
    (Before::At("snapshot.before-rename"), "snapshot.unfinished.after-remove"),
    (Before::DamagedSnapshot, "snapshot.set-aside.before-rename"),
    (Before::DamagedSnapshot, "snapshot.set-aside.after-rename"),
    (Before::DamagedLog, "salvage.before-write"),
    (Before::DamagedLog, "salvage.before-sync"),
    (Before::DamagedLogDuringPurge, "salvage.before-rename"),
    (Before::DamagedLog, "salvage.after-rename"),
    (Before::DamagedLog, "salvage.after-folder-sync"),
    (Before::DamagedLog, "aside.after-rename"),
    (Before::DamagedLog, "aside.after-remove"),
    (Before::DamagedLogAndUnusedSegment, "salvage.after-rename"),
    (Before::DamagedLogAndUnusedSegment, "aside.after-rename"),
    (Before::NoAcquaintances, "replace.before-write"),
    (Before::NoAcquaintances, "replace.before-sync"),
    (Before::NoAcquaintances, "replace.before-rename"),
    (Before::NoAcquaintances, "replace.after-rename"),
    (Before::FullDiary, "diary.rotate.before-rename"),
    (Before::FullDiary, "diary.rotate.after-rename"),
    (Before::FullDiary, "diary.rotate.after-create"),
    (Before::FullDiary, "diary.rotate.after-folder-sync"),
];

/// The first start of a member in an empty folder.
const BEGINNING: [&str; 16] = [
    "log.segment.after-create",
    "log.header.before-sync",
    "log.header.after-sync",
    "log.segment.before-rename",
    "log.segment.after-rename",
    "log.segment.after-folder-sync",
    "log.reserve.after-create",
    "log.reserve.before-rename",
    "log.reserve.after-rename",
    "log.reserve.after-folder-sync",
    "identity.before-claim",
    "replace.before-write",
    "replace.before-sync",
    "replace.before-rename",
    "replace.after-rename",
    "replace.after-folder-sync",
];

/// A backup that becomes a member's folder.
const FOUNDING: [&str; 2] = ["found.after-snapshot", "found.after-claim"];

/// A survivor that becomes an ensemble of its own.
const SURVIVING: [&str; 4] =
    ["survivor.before-setting-aside", "survivor.between-renames", "survivor.before-new-log", "survivor.after-renames"];

/// A snapshot so large that parts of it are synced before the whole is.
const LARGE: [&str; 1] = ["snapshot.after-early-sync"];

/// The same of one that comes from another member, which is synced less often.
const LARGE_RECEIVING: [&str; 2] = ["transfer.receive.before-early-sync", "transfer.receive.after-early-sync"];

#[test]
fn every_crash_site_is_tried() {
    let plain = |site: &str| site.split(':').next().expect("a split gives one at least").to_owned();
    let running = [&WRITING[..], &BESIDE, &STOPPING, &RECEIVING, &SENDING, &LARGE, &LARGE_RECEIVING];
    let lists = running.into_iter().chain([&BEGINNING[..], &FOUNDING, &SURVIVING]);
    let mut tried: BTreeSet<String> = lists.flatten().map(|site| plain(site)).collect();
    tried.extend(STARTING.iter().map(|(_, site)| plain(site)));
    let all: BTreeSet<String> = CRASH_SITES.iter().map(|site| site.name.to_owned()).collect();
    assert_eq!(tried, all);
    assert_eq!(all.len(), CRASH_SITES.len(), "names are given once");
}

#[test]
fn every_crash_site_stands_in_the_code() {
    let crates = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let mut found: Vec<String> = Vec::new();
    let mut folders: Vec<_> =
        ["core/log/src", "core/node/src", "core/backup/src", "conclave/src"].map(|folder| crates.join(folder)).into();
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(folder).expect("it can be listed") {
            let path = entry.expect("it can be listed").path();
            if path.is_dir() {
                folders.push(path);
            } else if path.file_name() != Some("sites.rs".as_ref()) {
                let text = std::fs::read_to_string(&path).expect("it is text");
                let sites = text.split("crash_site(\"").skip(1);
                found.extend(sites.map(|rest| rest.split('"').next().expect("one at least").to_owned()));
            }
        }
    }
    found.sort();
    let mut listed: Vec<&str> = CRASH_SITES.iter().map(|site| site.name).collect();
    listed.sort_unstable();
    assert_eq!(found, listed, "each stands in the code once");
}

/// One who leads and one who follows die at the site while they run.
fn dies_leading_and_following(scenario: &mut Scenario, site: &str) {
    let begun = Instant::now();
    for leading in [true, false] {
        let place = if leading { scenario.ensemble.leader() } else { scenario.follower() };
        scenario.dies_at_work(place, site);
    }
    eprintln!("{site}: {:?}", begun.elapsed());
}

#[test]
fn what_was_acknowledged_outlives_a_death_at_every_step_of_a_write() {
    let mut scenario = Scenario::start(3, |_| {});
    for site in WRITING {
        dies_leading_and_following(&mut scenario, site);
    }
    for site in STOPPING {
        let place = scenario.follower();
        scenario.ensemble.arm(place, site);
        scenario.ensemble.ask_to_stop(place);
        scenario.ensemble.wait_for_death(place, site);
        scenario.comes_back(place, site);
    }
    scenario.end();
}

#[test]
fn what_was_acknowledged_outlives_a_death_at_every_step_beside_the_writes() {
    let mut scenario = Scenario::start(3, |ensemble| {
        for (place, member) in ensemble.members().iter().enumerate() {
            let keys = "flush_interval = \"100ms\"\nsnapshot_interval = \"1s\"\nkeep = \"1s\"\n";
            ensemble.configure(place, &format!("\n[backup]\nfolder = \"backup-{}\"\n{keys}", member.name));
        }
    });
    for site in BESIDE {
        dies_leading_and_following(&mut scenario, site);
    }
    scenario.load.pause();
    scenario.ensemble.assert_equal("the backups");
    for member in scenario.ensemble.members() {
        let applied = status(&member.admin).expect("it answers")["applied"].as_u64().expect("a number");
        wait_until("a backup of everything", || {
            let backup = status(&member.admin)?["backup"].clone();
            (backup["reached"].as_u64() >= Some(applied) && backup["failures"] == 0).then_some(())
        });
    }
    restores(&mut scenario);
}

/// The continuous backup of each member, whatever it died of in between, gives back everything that was acknowledged.
fn restores(scenario: &mut Scenario) {
    let mut new = Ensemble::plan(1);
    let folders: Vec<String> =
        scenario.ensemble.members().iter().map(|member| format!("backup-{}", member.name)).collect();
    for folder in folders {
        let from = scenario.ensemble.folder().join("ensemble").join(&folder);
        let member = &new.members()[0];
        // There is no folder yet the first time.
        let _ = std::fs::remove_dir_all(&member.data);
        let arguments = ["restore", "--from", text(&from), "--config", text(&member.config)];
        let restored = run(&arguments, None);
        assert!(restored.status.success(), "{folder}: {}", String::from_utf8_lossy(&restored.stderr));
        let endpoint = member.etcd.clone();
        new.restart(0);
        new.leader();
        scenario.load.check(&endpoint, &folder);
        new.kill(0);
    }
}

fn text(path: &Path) -> &str {
    path.to_str().expect("it is text")
}

/// The snapshots of a member, the oldest first, by the entries that they are of.
fn snapshots(member: &Member) -> Vec<u64> {
    let name = |path: &Path| path.file_name()?.to_str()?.strip_prefix("snapshot-")?.parse().ok();
    files(member, "snapshots", "").iter().filter_map(|path| name(path)).collect()
}

/// Kills a follower and waits until the others' logs do not reach back to where it is.
fn falls_behind(scenario: &mut Scenario) -> usize {
    let place = scenario.follower();
    let reached = status(&scenario.ensemble.members()[place].admin).expect("it answers")["commit"].as_u64();
    scenario.ensemble.kill(place);
    let leader = scenario.ensemble.leader();
    let leader = &scenario.ensemble.members()[leader];
    let oldest = || snapshots(leader).first().copied().filter(|&oldest| Some(oldest) > reached);
    let first = wait_until("snapshots behind its place", oldest);
    // With one more, the log is surely cut behind the first of them.
    wait_until("one more", || oldest().filter(|&oldest| oldest > first));
    place
}

#[test]
fn what_was_acknowledged_outlives_a_death_at_every_step_of_a_snapshots_way() {
    let mut scenario = Scenario::start(3, |_| {});
    for site in RECEIVING {
        let place = falls_behind(&mut scenario);
        scenario.dies_on_the_way_back(place, site);
    }
    for site in SENDING {
        let behind = falls_behind(&mut scenario);
        let leader = scenario.ensemble.leader();
        scenario.ensemble.arm(leader, site);
        scenario.ensemble.launch(behind, None);
        scenario.ensemble.wait_for_death(leader, site);
        scenario.comes_back(leader, site);
    }
    scenario.load.grow(&scenario.ensemble.members()[0].etcd, 900);
    for site in LARGE {
        let place = scenario.follower();
        scenario.dies_at_work(place, site);
    }
    for site in LARGE_RECEIVING {
        let place = falls_behind(&mut scenario);
        scenario.dies_on_the_way_back(place, site);
    }
    scenario.end();
}

/// A record of a log.
struct Record {
    file: String,
    offset: u64,
    /// It holds what was to be written; a seal or a release is the log's own.
    write: bool,
}

/// The records of a member's log, in order. A member that dies during a purge leaves older segments, which no start looks at.
fn records(member: &Member) -> Vec<Record> {
    let dumped = run(&["log", "dump", "--json", "--data", text(&member.data)], None);
    let lines = String::from_utf8_lossy(&dumped.stdout).into_owned();
    let lines = lines.lines().map(|line| serde_json::from_str::<serde_json::Value>(line).expect("it is JSON"));
    let lines: Vec<serde_json::Value> = lines.collect();
    let oldest = lines.iter().filter_map(|line| line["oldest_generation"].as_u64()).max().unwrap_or(0);
    let oldest = format!("{oldest:020}.segment");
    let records = lines.iter().filter(|line| line["sequence"].is_u64()).map(|line| {
        let file = line["file"].as_str()?.to_owned();
        Some(Record { file, offset: line["offset"].as_u64()?, write: line["what"] == "write" })
    });
    records.flatten().filter(|record| record.file >= oldest).collect()
}

/// How many spares a member keeps, the one in reserve for a full disk among them.
const SPARES: u64 = 5;

/// The header of a record; its body follows (`contributing/encodings.md`).
const HEADER_BYTES: u64 = 48;

fn prepare(scenario: &mut Scenario, place: usize, before: Before) {
    match before {
        Before::At(site) => scenario.dies(place, site),
        Before::ManySpares => {
            prepare(scenario, place, Before::At("log.release.after-record"));
            let log = scenario.ensemble.members()[place].data.join("log");
            let size = scenario.ensemble.segment_size(place);
            for number in 1..=SPARES {
                let spare = File::create(log.join(format!("{number:020}.spare"))).expect("it can be made");
                spare.set_len(size).expect("it can be as long as a segment");
            }
        }
        Before::TornTail => loop {
            prepare(scenario, place, Before::At("log.append.before-sync"));
            let member = &scenario.ensemble.members()[place];
            let last = records(member).pop().expect("it has a log");
            if last.write {
                break flip(&member.data.join("log").join(last.file), last.offset + HEADER_BYTES);
            }
            // It was a record without a body.
            scenario.ensemble.restart(place);
        },
        Before::DamagedLog | Before::DamagedLogAndUnusedSegment | Before::DamagedLogDuringPurge => loop {
            wait_for_segments(scenario, place);
            match before {
                Before::DamagedLogAndUnusedSegment => scenario.dies(place, "log.roll.after-seal"),
                Before::DamagedLogDuringPurge => scenario.dies(place, "log.release.after-record"),
                _ => scenario.ensemble.kill(place),
            }
            let member = &scenario.ensemble.members()[place];
            let mut writes = records(member);
            writes.retain(|record| record.write);
            let in_oldest = writes.partition_point(|record| record.file == writes[0].file);
            if in_oldest < writes.len() {
                let Record { file, offset, .. } = &writes[in_oldest / 2];
                break flip(&member.data.join("log").join(file), offset + HEADER_BYTES);
            }
            // A purge came before the death, and has left no segment behind the one to damage.
            scenario.ensemble.restart(place);
        },
        _ => {
            scenario.ensemble.kill(place);
            spoil(&scenario.ensemble.members()[place], before);
        }
    }
}

fn wait_for_segments(scenario: &Scenario, place: usize) {
    let segments = || files(&scenario.ensemble.members()[place], "log", ".segment").len();
    wait_until("several segments", || segments() >= 3);
}

/// What becomes of the files of a member that is down.
fn spoil(member: &Member, what: Before) {
    match what {
        Before::DamagedHeader => flip(files(member, "log", ".segment").last().expect("it has a log"), 20),
        Before::DamagedSnapshot => {
            let newest = snapshots(member).pop().expect("it has a snapshot");
            let file = member.data.join("snapshots").join(format!("snapshot-{newest:020}"));
            flip(&file, std::fs::metadata(&file).expect("it is there").len() / 2);
        }
        Before::NoAcquaintances => std::fs::remove_dir_all(member.data.join("peers")).expect("it has that folder"),
        Before::FullDiary => {
            let file = member.data.join("diary/diary.jsonl");
            let mut content = std::fs::read(&file).expect("it has a diary");
            content.resize((1 << 20) - 10, b'x');
            std::fs::write(&file, content).expect("it can be written");
        }
        // `prepare` does all that the others need.
        _ => {}
    }
}

#[test]
fn what_was_acknowledged_outlives_a_death_at_every_step_of_a_start() {
    let mut scenario = Scenario::start(3, |_| {});
    for (before, site) in STARTING {
        let place = scenario.follower();
        dies_starting(&mut scenario, place, before, site);
    }
    scenario.end();
}

fn dies_starting(scenario: &mut Scenario, place: usize, before: Before, site: &str) {
    let begun = Instant::now();
    // With one of them damaged there must be another.
    wait_until("two snapshots", || snapshots(&scenario.ensemble.members()[place]).len() >= 2);
    prepare(scenario, place, before);
    scenario.dies_on_the_way_back(place, site);
    eprintln!("{before:?}, {site}: {:?}", begun.elapsed());
}

/// Nobody gives back what such a member loses: everything has to be on its own disk.
#[test]
fn a_member_alone_has_what_it_acknowledged_whatever_step_it_died_at() {
    let mut scenario = Scenario::start(1, |_| {});
    for site in WRITING.iter().chain(&BESIDE).filter(|site| !site.starts_with("backup")) {
        scenario.dies_at_work(0, site);
    }
    // The others need peers: to be healed by, or to be met.
    let needs_peers = |before: &Before| {
        matches!(
            before,
            Before::DamagedLog
                | Before::DamagedLogAndUnusedSegment
                | Before::DamagedLogDuringPurge
                | Before::NoAcquaintances
        )
    };
    for (before, site) in STARTING.iter().filter(|(before, _)| !needs_peers(before)) {
        dies_starting(&mut scenario, 0, *before, site);
    }
    scenario.end();
}

#[test]
fn a_first_start_may_die_at_every_step_and_is_made_again() {
    let mut ensemble = Ensemble::plan(1);
    for site in BEGINNING {
        // There is no folder yet the first time.
        let _ = std::fs::remove_dir_all(&ensemble.members()[0].data);
        ensemble.launch(0, Some(site));
        ensemble.wait_for_death(0, site);
        ensemble.restart(0);
        ensemble.leader();
        let endpoint = ensemble.members()[0].etcd.clone();
        let mut load = load::Load::start(std::slice::from_ref(&endpoint));
        load.wait_for_writes();
        load.pause();
        ensemble.kill(0);
        ensemble.restart(0);
        ensemble.leader();
        load.check(&endpoint, site);
        ensemble.kill(0);
    }
}
