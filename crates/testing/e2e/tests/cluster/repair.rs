//! Damage on the disks of real members. `cargo xtask recovery` runs all such cases in the simulator, and these are a sample.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use conclave_e2e::admin;
use conclave_e2e::ensemble::{Ensemble, Member};
use conclave_e2e::process::{output_of, send};
use rustix::process::Signal;
use serde_json::{Value, json};
use test_kit::{Random, wait_until};

use crate::disks::{SMALL_SEGMENTS, files, fill};
use crate::storage::{conclave, flip, text, wait_for_words, well};

const ALL: [&str; 3] = ["m1", "m2", "m3"];

fn value_of(key: &str) -> String {
    format!("the value of <{key}>")
}

fn call(member: &Member, path: &str, request: &Value) -> Value {
    wait_until(path, || {
        let (code, body) = admin::post(&member.etcd, path, &request.to_string())?;
        anyhow::ensure!(code == 200, "{body}");
        Ok(serde_json::from_str(&body)?)
    })
}

fn put(member: &Member, key: &str) {
    let [key, value] = [key.to_owned(), value_of(key)].map(|text| BASE64_STANDARD.encode(text));
    call(member, "/v3/kv/put", &json!({"key": key, "value": value}));
}

fn has(member: &Member, key: &str) -> bool {
    let found = call(member, "/v3/kv/range", &json!({"key": BASE64_STANDARD.encode(key)}));
    found["kvs"][0]["value"] == BASE64_STANDARD.encode(value_of(key))
}

/// The places of a key's value in the files of a log with this ending.
fn places(member: &Member, key: &str, ending: &str) -> Vec<(PathBuf, u64)> {
    places_of(member, &value_of(key), ending)
}

fn places_of(member: &Member, value: &str, ending: &str) -> Vec<(PathBuf, u64)> {
    let value = value.as_bytes();
    let mut found = Vec::new();
    for file in files(member, "log", ending) {
        let content = fs::read(&file).unwrap_or_default();
        let starts = (0..content.len()).filter(|at| content[*at] == value[0] && content[*at..].starts_with(value));
        found.extend(starts.map(|offset| (file.clone(), offset as u64)));
    }
    found
}

/// Writes five keys, each in a record of its own, and kills all members. Each bit of `case` damages one of the first four on one member.
fn write_and_damage(ensemble: &mut Ensemble, case: u64) -> Vec<String> {
    let keys: Vec<String> = (0..5).map(|entry| format!("case {case:03x}, entry {entry}")).collect();
    for key in &keys {
        put(ensemble.member("m1"), key);
        wait_until("the record", || {
            ensemble.members().iter().all(|member| !places(member, key, ".segment").is_empty())
        });
    }
    ALL.into_iter().for_each(|name| ensemble.kill(name).unwrap());
    for bit in (0..12).filter(|bit| case >> bit & 1 == 1) {
        places(&ensemble.members()[bit / 4], &keys[bit % 4], ".segment").iter().for_each(|(file, at)| flip(file, *at));
    }
    keys
}

fn status(member: &Member) -> String {
    conclave(&["status", "--config", text(&member.config)]).output
}

#[test]
fn each_entry_with_one_intact_copy_comes_back_without_an_operator() {
    let mut ensemble = Ensemble::start_with(3, &SMALL_SEGMENTS).unwrap();
    let mut random = Random::new(72);
    // No member is intact, and no entry is damaged on all three.
    let is_hard = |case: &u64| case & case >> 4 & case >> 8 == 0 && (0..3).all(|member| case >> (4 * member) & 15 != 0);
    let sample: Vec<u64> = std::iter::repeat_with(|| random.below(1 << 12)).filter(is_hard).take(5).collect();
    for case in sample.into_iter().chain([0x421]) {
        let keys = write_and_damage(&mut ensemble, case);
        ensemble.restart_together(&ALL).unwrap();
        for member in ensemble.members() {
            assert!(keys.iter().all(|key| has(member, key)), "case {case:03x} on {}", member.name);
            wait_until("the end of the repair", || files(member, "log", ".aside").is_empty());
        }
    }
}

#[test]
fn an_entry_without_an_intact_copy_is_named_and_all_folders_give_the_entries_before_it() {
    let mut ensemble = Ensemble::start_with(3, &SMALL_SEGMENTS).unwrap();
    // The third entry is damaged everywhere. Only m2 has the first one, and only m3 the second one.
    let keys = write_and_damage(&mut ensemble, 0x567);
    ensemble.restart_together(&ALL).unwrap();
    let [first, second, third] = ALL.map(|name| ensemble.member(name).clone());
    wait_for_words(
        "the status",
        || status(&first),
        &["no connected member has an intact copy of log entry ", "SET ASIDE"],
    );
    admin::ask_until(&first.admin, "the size", |status| status["disk"]["set_aside_bytes"].as_u64() > Some(0)).unwrap();
    ALL.into_iter().for_each(|name| ensemble.kill(name).unwrap());
    assert!(well(&["log", "dump", "--data", text(&first.data)]).contains(&keys[3]));
    assert!(well(&["log", "dump", "--json", "--values", "--data", text(&first.data)]).contains(&value_of(&keys[3])));

    let others = [&second, &third].map(|member| ["--survivor", text(&member.data)]).concat();
    let recover = ["member", "recover-majority", "--fence", "--yes", "--config", text(&first.config)];
    let told = well(&[&recover, &others[..]].concat());
    // An election between two kills adds entries, so their number varies.
    assert!(told.contains("no folder continues the log") && !told.contains(". 0 of them are intact"), "{told}");
    assert_eq!(places(&second, &keys[3], ".aside").len(), 1, "the other folders stay as they are");
    ensemble.restart("m1").unwrap();
    assert_eq!(keys.iter().map(|key| has(&first, key)).collect::<Vec<_>>(), [true, true, false, false, false]);
}

#[test]
fn recovery_takes_a_folder_whose_log_has_lost_the_cluster_id() {
    let mut ensemble = Ensemble::start_with(3, &SMALL_SEGMENTS).unwrap();
    let first = ensemble.member("m1").clone();
    let second = ensemble.member("m2").clone();
    let noted = second.data.join("peers/cluster");
    wait_until("the file with the cluster ID", || noted.exists());
    // Only m2 keeps the first entry.
    let keys = write_and_damage(&mut ensemble, 0x001);
    // The list of members has the cluster ID.
    places_of(&second, &second.etcd, ".segment").iter().for_each(|(file, at)| flip(file, *at));
    let recover = ["member", "recover-majority", "--fence", "--yes", "--config", text(&first.config), "--survivor"];
    let recover = [&recover[..], &[text(&second.data)]].concat();
    let content = fs::read(&noted).unwrap();
    fs::remove_file(&noted).unwrap();
    let refused = conclave(&recover);
    assert!(!refused.success && refused.errors.contains("has no cluster ID"), "{refused:?}");
    fs::write(&noted, content).unwrap();
    well(&recover);
    ensemble.restart("m1").unwrap();
    assert!(keys.iter().all(|key| has(&first, key)));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deleted_log_file_that_a_snapshot_covers_costs_no_write() {
    for names in [&ALL[..], &ALL[..1]] {
        let settings = [&SMALL_SEGMENTS[..], &["limits.snapshot_log_bytes=2MiB"]].concat();
        let mut ensemble = Ensemble::start_with(names.len(), &settings).unwrap();
        fill(&ensemble.member("m1").etcd, 300, 10_000).await;
        let is_saved =
            |member: &Member| files(member, "snapshots", "snapshot-").iter().any(|file| file.extension().is_none());
        wait_until("a snapshot on each member", || ensemble.members().iter().all(is_saved));
        put(ensemble.member("m1"), "behind the snapshot");
        for name in names {
            ensemble.kill(name).unwrap();
            fs::remove_file(&files(ensemble.member(name), "log", ".segment")[0]).unwrap();
        }
        ensemble.restart_together(names).unwrap();
        for member in ensemble.members() {
            assert!(has(member, "behind the snapshot"));
            assert!(member.log().contains("no acknowledged entry is lost"), "{}", member.log());
        }
    }
}

#[test]
fn damage_in_the_newest_log_file_is_found_and_removed_while_the_member_runs() {
    let settings = [&SMALL_SEGMENTS[..], &["limits.scrub_interval=200ms"]].concat();
    let ensemble = Ensemble::start_with(1, &settings).unwrap();
    let member = ensemble.member("m1");
    ["early", "late"].into_iter().for_each(|key| put(member, key));
    let (file, offset) = places(member, "early", ".segment").remove(0);
    flip(&file, offset);
    admin::ask_until(&member.admin, "the repair", |status| status["scrub"]["healed"] == 1).unwrap();
    well(&["log", "verify", "--data", text(&member.data)]);
    assert!(!file.exists() && has(member, "early"));
}

#[test]
fn a_running_member_replaces_its_deleted_log_file_and_its_deleted_snapshot() {
    let mut ensemble =
        Ensemble::start_with(1, &[&SMALL_SEGMENTS[..], &["limits.scrub_interval=200ms"]].concat()).unwrap();
    let member = ensemble.member("m1").clone();
    put(&member, "early");
    fs::remove_file(places(&member, "early", ".segment").remove(0).0).unwrap();
    admin::ask_until(&member.admin, "the repair", |status| status["scrub"]["healed"] == 1).unwrap();

    put(&member, "late");
    let snapshots = || files(&member, "snapshots", "snapshot-");
    snapshots().into_iter().for_each(|file| fs::remove_file(file).unwrap());
    admin::ask_until(&member.admin, "the finding", |status| status["scrub"]["found"].as_u64() > Some(1)).unwrap();
    wait_until("a new snapshot", || !snapshots().is_empty());

    // The folder goes at once, so the member cannot write into it meanwhile.
    fs::rename(member.data.join("snapshots"), member.data.with_extension("removed")).unwrap();
    wait_until("a new folder with a snapshot", || member.data.join("snapshots").exists() && !snapshots().is_empty());

    ensemble.kill("m1").unwrap();
    ensemble.restart("m1").unwrap();
    assert!(has(&member, "early") && has(&member, "late"));
}

#[test]
fn a_member_that_stops_replaces_the_files_and_the_folder_that_were_just_deleted() {
    let mut ensemble = Ensemble::start_with(1, &SMALL_SEGMENTS).unwrap();
    let member = ensemble.member("m1").clone();
    put(&member, "early");
    fs::remove_file(places(&member, "early", ".segment").remove(0).0).unwrap();
    fs::remove_file(member.data.join("log/identity")).unwrap();
    fs::remove_dir_all(member.data.join("snapshots")).unwrap();

    send(member.pid, Signal::TERM).unwrap();
    ensemble.forget("m1").unwrap();
    ensemble.restart("m1").unwrap();
    assert!(has(&member, "early"));
}

/// Starts m2 from an old copy, so that m2 and m3 forget two keys. m1 has them, and is stopped.
fn cluster_that_has_forgotten_writes() -> Ensemble {
    let settings = [&SMALL_SEGMENTS[..], &["limits.snapshot_log_bytes=2MiB"]].concat();
    let mut ensemble = Ensemble::start_with(3, &settings).unwrap();
    let [keeper, copied, absent] = ALL.map(|name| ensemble.member(name).clone());
    let is_finished = || admin::get(&keeper.admin, "/upgrade").unwrap().1;
    wait_for_words("the newest peer protocol", is_finished, &["\"finished\":true"]);
    put(&keeper, "before");
    assert!(has(&copied, "before") && has(&absent, "before"));
    ensemble.make_leader("m1").unwrap();
    ["m2", "m3"].into_iter().for_each(|name| ensemble.kill(name).unwrap());
    let copy = copied.data.with_extension("copy");
    output_of(Command::new("cp").args(["-a", text(&copied.data), text(&copy)]), "").unwrap();
    // A term that only m1 and m2 knew would be used again, and its entries could not be told apart.
    ensemble.restart_together(&["m2", "m3"]).unwrap();
    put(&keeper, "with all members");
    assert!(has(&absent, "with all members"));
    ensemble.make_leader("m1").unwrap();
    let term = admin::status(&keeper.admin).unwrap()["term"].clone();
    admin::ask_until(&absent.admin, "the term", |status| status["term"] == term).unwrap();
    put(&absent, "in this term");
    wait_until("the record", || !places(&absent, "in this term", ".segment").is_empty());
    ensemble.kill("m3").unwrap();
    ["forgotten", "also forgotten"].into_iter().for_each(|key| put(&keeper, key));
    ["m1", "m2"].into_iter().for_each(|name| ensemble.kill(name).unwrap());
    fs::remove_dir_all(&copied.data).unwrap();
    fs::rename(&copy, &copied.data).unwrap();
    ensemble.restart_together(&["m2", "m3"]).unwrap();
    assert!(!has(&copied, "forgotten"));
    ensemble
}

#[test]
fn a_member_keeps_and_names_the_writes_that_an_old_copy_has_made_the_cluster_forget() {
    check_that_the_writes_are_kept(cluster_that_has_forgotten_writes());
}

async fn cluster_that_has_forgotten_writes_and_purged() -> Ensemble {
    let ensemble = cluster_that_has_forgotten_writes();
    fill(&ensemble.member("m2").etcd, 900, 10_000).await;
    let has_purged = |name: &&str| places(ensemble.member(name), "in this term", ".segment").is_empty();
    wait_until("the purge", || ["m2", "m3"].iter().all(has_purged));
    ensemble
}

#[tokio::test(flavor = "multi_thread")]
async fn it_keeps_them_also_after_the_leader_has_purged_its_log() {
    check_that_the_writes_are_kept(cluster_that_has_forgotten_writes_and_purged().await);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recovery_names_them_and_a_repair_without_a_leader_keeps_them() {
    let mut ensemble = cluster_that_has_forgotten_writes_and_purged().await;
    let [keeper, copied, _] = ALL.map(|name| ensemble.member(name).clone());
    ["m2", "m3"].into_iter().for_each(|name| ensemble.kill(name).unwrap());
    let preview = preview_recovery(&keeper, &copied);
    assert!(preview.contains("m1 has committed other entries"), "{preview}");
    places(&keeper, "before", ".segment").iter().for_each(|(file, at)| flip(file, *at));
    ensemble.restart_together(&["m1", "m2"]).unwrap();
    wait_for_words("the status", || status(&keeper), &["the leader lacks acknowledged writes"]);
    assert!(!places(&keeper, "also forgotten", ".aside").is_empty());
}

/// All that `recover-majority` prints before it asks.
fn preview_recovery(member: &Member, other: &Member) -> String {
    let printed =
        conclave(&["member", "recover-majority", "--config", text(&member.config), "--survivor", text(&other.data)]);
    printed.output + &printed.errors
}

fn stop_cleanly(ensemble: &mut Ensemble, name: &str) {
    send(ensemble.member(name).pid, Signal::TERM).unwrap();
    ensemble.forget(name).unwrap();
}

#[track_caller]
fn assert_start_is_refused(member: &Member, reason: &str) {
    let refused = conclave(&["serve", "--config", text(&member.config)]);
    assert!(!refused.success && refused.errors.contains(reason), "{refused:?}");
}

#[test]
fn a_lost_last_block_is_no_torn_write_after_a_clean_stop() {
    let mut ensemble = Ensemble::start_with(1, &SMALL_SEGMENTS).unwrap();
    let member = ensemble.member("m1").clone();
    ["early", "last"].into_iter().for_each(|key| put(&member, key));
    stop_cleanly(&mut ensemble, "m1");
    let (file, offset) = places(&member, "last", ".segment").remove(0);
    let mut content = fs::read(&file).unwrap();
    content[usize::try_from(offset).unwrap()..].fill(0);
    fs::write(&file, &content).unwrap();
    assert!(!conclave(&["log", "verify", "--data", text(&member.data)]).success);
    assert_start_is_refused(&member, "votes are lost");
    assert!(fs::read(&file).unwrap() == content, "the start has changed the log");
    let preview = preview_recovery(&member, &member);
    assert!(preview.contains("it may have acknowledged more"), "{preview}");
}

#[tokio::test(flavor = "multi_thread")]
async fn snapshots_without_their_log_are_served_only_after_a_recovery_that_names_the_loss() {
    let settings = [&SMALL_SEGMENTS[..], &["limits.snapshot_log_bytes=2MiB"]].concat();
    let mut ensemble = Ensemble::start_with(1, &settings).unwrap();
    let member = ensemble.member("m1").clone();
    put(&member, "early");
    fill(&member.etcd, 300, 10_000).await;
    let saved = || files(&member, "snapshots", "snapshot-").into_iter().find(|file| file.extension().is_none());
    let snapshot = wait_until("a snapshot", saved);
    let content = fs::read(&snapshot).unwrap();
    ensemble.kill("m1").unwrap();
    fs::remove_dir_all(member.data.join("log")).unwrap();
    assert_start_is_refused(&member, "log missing");
    fs::remove_dir_all(member.data.join("log")).unwrap();
    let printed = well(&["member", "recover-majority", "--yes", "--config", text(&member.config)]);
    assert!(printed.contains("it may have acknowledged more"), "{printed}");
    ensemble.restart("m1").unwrap();
    assert!(has(&member, "early"));

    // The old cluster's snapshot must not replace the new log.
    wait_for_words(
        "the newest peer protocol",
        || admin::get(&member.admin, "/upgrade").unwrap().1,
        &["\"finished\":true"],
    );
    put(&member, "late");
    stop_cleanly(&mut ensemble, "m1");
    fs::write(&snapshot, content).unwrap();
    assert_start_is_refused(&member, "of another history");
    fs::remove_file(&snapshot).unwrap();
    ensemble.restart("m1").unwrap();
    assert!(has(&member, "late"));
}

#[test]
fn recovery_counts_no_emptied_folder_as_a_voter_and_takes_one_with_a_damaged_identity() {
    let mut ensemble = Ensemble::start_with(3, &SMALL_SEGMENTS).unwrap();
    let [first, emptied, third] = ALL.map(|name| ensemble.member(name).clone());
    write_and_damage(&mut ensemble, 0x001);
    fs::remove_dir_all(&emptied.data).unwrap();
    ensemble.restart("m2").unwrap();
    wait_until("the new folder", || emptied.data.join("log/identity").exists());
    ensemble.kill("m2").unwrap();
    let preview = preview_recovery(&first, &emptied);
    assert!(preview.contains("Missing voters: 2 of 3") && preview.contains("no folder continues"), "{preview}");
    fs::write(third.data.join("log/identity"), "damaged").unwrap();
    assert!(!conclave(&["log", "verify", "--data", text(&third.data)]).success);
    let preview = preview_recovery(&first, &third);
    assert!(
        preview.contains("`log/identity` is missing or damaged") && !preview.contains("no folder continues"),
        "{preview}"
    );
}

fn check_that_the_writes_are_kept(mut ensemble: Ensemble) {
    let [keeper, copied, _] = ALL.map(|name| ensemble.member(name).clone());
    ensemble.restart("m1").unwrap();
    wait_for_words("the status", || status(&copied), &["the leader lacks acknowledged writes", "on m1"]);
    assert_eq!(admin::status(&keeper.admin).unwrap()["can_read"], false);
    ensemble.kill("m1").unwrap();
    ensemble.restart("m1").unwrap();
    wait_for_words("the status after a restart", || status(&keeper), &["the leader lacks acknowledged writes"]);
    assert!(well(&["log", "dump", "--data", text(&keeper.data)]).contains("also forgotten"));
}

#[test]
fn a_voter_that_a_peer_refuses_is_named_and_does_not_count() {
    let mut ensemble = Ensemble::start_with(3, &SMALL_SEGMENTS).unwrap();
    let [first, second, emptied] = ALL.map(|name| ensemble.member(name).clone());
    put(&first, "key");
    let has_met_all = |status: &Value| status["members"].as_array().unwrap().iter().all(|one| one["connected"] == true);
    admin::ask_until(&second.admin, "all connections", has_met_all).unwrap();
    assert!(has(&second, "key"));
    ALL.into_iter().for_each(|name| ensemble.kill(name).unwrap());
    // Now only m2 knows the lost folder.
    fs::remove_dir_all(first.data.join("peers")).unwrap();
    fs::remove_dir_all(&emptied.data).unwrap();
    ensemble.restart_together(&["m1", "m3"]).unwrap();
    assert!(has(&emptied, "key"));
    ensemble.restart("m2").unwrap();
    assert!(has(&second, "key"));
    let told = wait_for_words("the status", || status(&first), &["knows them with another data folder: 1 (m3 by m2)"]);
    assert!(!told.contains("broken links"), "{told}");
    let overview: Value = serde_json::from_str(&well(&["status", "--json", "--config", text(&first.config)])).unwrap();
    assert_eq!(overview["failures_tolerated"], 0);
}

#[test]
fn a_second_recovery_of_one_cluster_is_refused_and_else_shows_as_a_split_brain() {
    let mut ensemble = Ensemble::start_with(3, &SMALL_SEGMENTS).unwrap();
    let [first, second, _] = ALL.map(|name| ensemble.member(name).clone());
    put(&first, "key");
    assert!(has(&second, "key"));
    let term = admin::status(&first.admin).unwrap()["term"].as_u64();
    ALL.into_iter().for_each(|name| ensemble.kill(name).unwrap());
    let recover = |member: &Member, more: &[&str]| {
        conclave(
            &[&["member", "recover-majority", "--no-fence", "--yes", "--config", text(&member.config)], more].concat(),
        )
    };
    assert!(recover(&first, &[]).success);
    ensemble.restart("m1").unwrap();
    let has_replaced = |status: &Value| status["host"]["take_over"]["replaces"][0].is_string();
    let new = admin::ask_until(&first.admin, "the replaced cluster", has_replaced).unwrap();
    assert!(new["term"].as_u64() > term.map(|term| term + 1000), "clients refuse a term that falls");
    let refused = recover(&second, &[]);
    assert!(!refused.success && refused.errors.contains("m1 has replaced this cluster already"), "{refused:?}");

    ensemble.kill("m1").unwrap();
    fs::write(second.data.join("fenced"), "\"m1\"").unwrap();
    assert!(recover(&second, &[]).errors.contains("this member is fenced"));
    assert!(recover(&second, &["--force"]).success);
    ensemble.restart_together(&["m1", "m2"]).unwrap();
    wait_for_words("the status", || status(&second), &["m2 leads", "second successor that have a quorum: 1 (m1)"]);
}

#[test]
fn recovery_refuses_two_histories_of_one_term_and_writes_into_no_other_folder() {
    let mut ensemble = Ensemble::start_with(1, &SMALL_SEGMENTS).unwrap();
    let member = ensemble.member("m1").clone();
    put(&member, "before");
    ensemble.kill("m1").unwrap();
    let [copy, other] = ["copy", "other"].map(|ending| member.data.with_extension(ending));
    output_of(Command::new("cp").args(["-a", text(&member.data), text(&copy)]), "").unwrap();
    let mut write = |key: &str| {
        ensemble.restart("m1").unwrap();
        put(&member, key);
        ensemble.kill("m1").unwrap();
    };
    write("in one history");
    fs::rename(&member.data, &other).unwrap();
    fs::rename(&copy, &member.data).unwrap();
    write("in the other one");
    fs::remove_file(other.join("log/lock")).unwrap();
    let twice = ["--survivor", text(&other), "--survivor", text(&other)];
    let refused =
        conclave(&[&["member", "recover-majority", "--yes", "--config", text(&member.config)], &twice[..]].concat());
    assert!(!refused.success && refused.errors.contains("have different histories from log entry"), "{refused:?}");
    assert!(!other.join("log/lock").exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_grown_cluster_repairs_damage_before_the_entries_that_added_its_members() {
    let mut ensemble = Ensemble::start_with(1, &SMALL_SEGMENTS).unwrap();
    put(ensemble.member("m1"), "early");
    // A new member gets many entries in one record. The two keys must not share one.
    fill(&ensemble.member("m1").etcd, 60, 10_000).await;
    put(ensemble.member("m1"), "late");
    for name in ["m2", "m3"] {
        ensemble.add(name).unwrap();
        ensemble.wait_for_role(name, "voter").unwrap();
    }
    // The note behind each log then names a commit behind the last change of the members.
    for key in ["one", "two", "three"] {
        put(ensemble.member("m1"), key);
        assert!(ensemble.members().iter().all(|member| has(member, key)));
        wait_until("the record", || ensemble.members().iter().all(|one| !places(one, key, ".segment").is_empty()));
    }
    for (name, key) in ALL.into_iter().zip(["late", "early", "early"]) {
        ensemble.kill(name).unwrap();
        places(ensemble.member(name), key, ".segment").iter().for_each(|(file, at)| flip(file, *at));
    }
    ensemble.restart_together(&ALL).unwrap();
    assert!(ensemble.members().iter().all(|member| has(member, "late") && has(member, "three")));
}
