//! Disaster recovery: a majority that is lost for good, and a restore to an earlier time.

use std::fs::OpenOptions;
use std::io::Write as _;
use std::process::Command;
use std::time::Duration;

use conclave_e2e::clients::{etcdctl, script};
use conclave_e2e::ensemble::{Ensemble, serve};
use conclave_e2e::load::Load;
use conclave_e2e::process::run;
use conclave_e2e::{admin, binary};
use rustix::process::Signal;
use serde_json::Value;
use test_kit::Wait;

use crate::storage::{conclave, diary, revision, text, wait_for_same_state, wait_for_words, well};

#[tokio::test(flavor = "multi_thread")]
async fn one_survivor_becomes_a_new_ensemble_and_the_lost_are_refused() {
    let mut ensemble = Ensemble::start(3).unwrap();
    let mut load = Load::start(&ensemble.etcd(), &ensemble.zookeeper(), 1).await.unwrap();
    load.advance(30).await.unwrap();
    let promised = load.stop().await.unwrap();
    let [survivor, lost, other] = [0, 1, 2].map(|at: usize| ensemble.members()[at].clone());
    wait_for_same_state(&survivor, &lost);
    wait_for_same_state(&survivor, &other);
    let before = revision(&survivor);
    let running = conclave(&["member", "recover-majority", "--yes", "--config", text(&survivor.config)]);
    assert!(!running.success && running.errors.contains("is locked by"), "{}", running.errors);
    for member in ["m1", "m2", "m3"] {
        ensemble.kill(member).unwrap();
    }

    let mut asked = Command::new(binary());
    asked.args(["member", "recover-majority", "--config", text(&survivor.config)]);
    let declined = run(&mut asked, "no\n").unwrap();
    assert!(!declined.success && declined.errors.contains("nothing was changed"), "{declined:?}");
    let shown = ["member m1 (id 1)", "Missing voters: 2 of 3 (m2, m3)", "are lost"];
    shown.iter().for_each(|words| assert!(declined.output.contains(words), "{words}: {}", declined.output));
    // A client that had gone may have closed its session since.
    let number = declined.output.split("revision ").nth(1).and_then(|rest| rest.split(',').next());
    let found: u64 = number.and_then(|number| number.parse().ok()).unwrap_or_else(|| panic!("{}", declined.output));
    assert!(found >= before, "{before}: {}", declined.output);
    let done = well(&["member", "recover-majority", "--no-fence", "--yes", "--config", text(&survivor.config)]);
    assert!(done.contains("m1 is a cluster of its own now"), "{done}");

    ensemble.restart("m1").unwrap();
    ensemble.leader_known_by("m1").unwrap();
    assert!(revision(&survivor) > before);
    promised.check("m1", &survivor.etcd, &survivor.zookeeper).await.unwrap();
    wait_for_words(
        "the diary",
        || diary(&survivor),
        &["was made a cluster of its own", "no longer members are m2, m3"],
    );
    // One that was lost comes back with all that it had: it is nobody here.
    ensemble.restart("m2").unwrap();
    let log = || survivor.log();
    wait_for_words("the survivor", log, &["peer refused", "cluster ID mismatch"]);
    assert_eq!(admin::status(&lost.admin).unwrap()["can_commit"], false);
    etcdctl(&survivor.etcd, &["put", "after", "all"], "").unwrap();
    ensemble.kill("m2").unwrap();
    ensemble.add("m4").unwrap();
    wait_for_same_state(ensemble.member("m4"), &survivor);
}

/// The present, as RFC 3339 has it.
fn now() -> String {
    let printed = run(Command::new("date").args(["-u", "+%FT%T.%3NZ"]), "").unwrap();
    printed.output.trim().to_owned()
}

#[test]
fn any_moment_comes_back_from_the_continuous_backup() {
    let mut old = Ensemble::start(1).unwrap();
    let source = old.members()[0].clone();
    old.kill("m1").unwrap();
    let mut config = OpenOptions::new().append(true).open(&source.config).unwrap();
    let keys = "\n[backup]\nfolder = \"backup\"\nflush_interval = \"100ms\"\nsnapshot_interval = \"1s\"\n";
    config.write_all(keys.as_bytes()).unwrap();
    old.restart("m1").unwrap();
    old.leader_known_by("m1").unwrap();
    let mut moments = Vec::new();
    for round in 0..4 {
        let value = format!("value {round}");
        etcdctl(&source.etcd, &["put", "key", &value], "").unwrap();
        moments.push((value, revision(&source).to_string(), now()));
        // The next put is of another second, so that a state comes between.
        std::thread::sleep(std::time::Duration::from_millis(700));
    }
    let applied = |report: &Value| report["applied"].as_u64();
    let goal = applied(&admin::status(&source.admin).unwrap());
    let there = |report: &Value| report["backup"]["reached"].as_u64() >= goal && report["backup"]["failures"] == 0;
    admin::ask_until(&source.admin, "the backup", there).unwrap();
    let folder = old.data().join("backup");
    let listed = well(&["restore", "--from", text(&folder), "--list"]);
    assert!(listed.lines().count() >= 2 && listed.contains(&format!("to entry {}", goal.unwrap())), "{listed}");
    // Its folder, the backup included, goes with the ensemble itself.
    old.kill("m1").unwrap();

    let mut new = Ensemble::start(1).unwrap();
    let target = new.members()[0].clone();
    let restore =
        |at: &str| conclave(&["restore", "--from", text(&folder), "--at", at, "--config", text(&target.config)]);
    new.kill("m1").unwrap();
    assert!(!restore(&moments[0].1).success, "a folder that holds a member is not written over");
    for (value, revision, time) in &moments[1..3] {
        for at in [revision, time] {
            std::fs::remove_dir_all(&target.data).unwrap();
            let restored = restore(at);
            assert!(
                restored.success && restored.output.contains(&format!("restored revision {revision} to ")),
                "{restored:?}"
            );
            new.restart("m1").unwrap();
            new.leader_known_by("m1").unwrap();
            let found = etcdctl(&target.etcd, &["get", "key", "--print-value-only"], "").unwrap();
            assert_eq!(found.trim(), value, "at {at}");
            new.kill("m1").unwrap();
        }
    }
    std::fs::remove_dir_all(&target.data).unwrap();
    let beyond = restore("1000000");
    assert!(!beyond.success && beyond.errors.contains("is not in the backup"), "{}", beyond.errors);
    let later = restore(&now());
    assert!(!later.success && later.errors.contains("later writes may be missing. Use --at "), "{}", later.errors);
    let beside = new.data().join("beside");
    let newest = well(&["restore", "--from", text(&folder), "--config", text(&target.config), "--data", text(&beside)]);
    assert!(newest.contains("warning: the backup ends at ") && beside.exists() && !target.data.exists(), "{newest}");
    let nonsense = restore("yesterday");
    assert!(!nonsense.success && nonsense.errors.contains("invalid --at yesterday"), "{}", nonsense.errors);
}

#[test]
fn members_with_one_file_back_up_side_by_side_and_one_of_them_is_restored_alone() {
    let mut ensemble = Ensemble::start(3).unwrap();
    let members = ensemble.members().to_vec();
    for member in &members {
        ensemble.kill(&member.name).unwrap();
        let mut config = OpenOptions::new().append(true).open(&member.config).unwrap();
        config.write_all(b"\n[backup]\nfolder = \"copies/{member}\"\nflush_interval = \"100ms\"\n").unwrap();
    }
    ensemble.restart_together(&["m1", "m2", "m3"]).unwrap();
    ensemble.leader_known_by("m3").unwrap();
    ensemble.make_leader("m3").unwrap();
    admin::ask_until(&members[0].admin, "a backup", |report| report["backup"]["snapshots"].as_u64() > Some(0)).unwrap();
    ensemble.kill("m1").unwrap();
    etcdctl(&members[2].etcd, &["put", "key", "value"], "").unwrap();
    let goal = admin::status(&members[2].admin).unwrap()["applied"].as_u64();
    for member in &members[1..] {
        let there =
            |report: &Value| report["backup"]["reached"].as_u64() >= goal && report["backup"]["lag_milliseconds"] == 0;
        admin::ask_until(&member.admin, "the backup", there).unwrap();
    }
    ["m2", "m3"].iter().for_each(|name| ensemble.kill(name).unwrap());
    let first = &members[0];
    let config = text(&members[0].config);
    std::fs::remove_dir_all(&first.data).unwrap();
    assert_eq!(well(&["restore", "--config", config, "--list"]).matches("copies/m").count(), 3);
    let checked = well(&["restore", "--config", config, "--check"]);
    assert!(checked.contains(": OK, revision 2 ") && !first.data.exists(), "{checked}");
    well(&["restore", "--config", config, "--alone"]);
    ensemble.restart("m1").unwrap();
    ensemble.leader_known_by("m1").unwrap();
    assert_eq!(etcdctl(&first.etcd, &["get", "key", "--print-value-only"], "").unwrap().trim(), "value");
}

#[test]
fn a_member_without_data_starts_no_empty_cluster_beside_its_backup_folder() {
    let mut ensemble = Ensemble::start(1).unwrap();
    let member = ensemble.member("m1").clone();
    let mut config = OpenOptions::new().append(true).open(&member.config).unwrap();
    config.write_all(b"\n[backup]\nfolder = \"copies/{member}\"\n").unwrap();
    let mut start_empty = || {
        ensemble.kill("m1").unwrap();
        std::fs::remove_dir_all(&member.data).unwrap();
        ensemble.restart_together(&["m1"]).unwrap();
    };

    // The folder does not exist yet.
    start_empty();
    admin::ask_until(&member.admin, "a backup", |report| report["backup"]["snapshots"].as_u64() > Some(0)).unwrap();

    start_empty();
    let is_decided = |report: &Value| report["can_commit"] == true || report.to_string().contains("conclave restore");
    assert_eq!(admin::ask_until(&member.admin, "the check of the backup", is_decided).unwrap()["term"], 0);

    config.write_all(b"[bootstrap]\nignore_backup = true\n").unwrap();
    start_empty();
    ensemble.leader_known_by("m1").unwrap();
}

#[test]
fn the_backup_of_one_member_keeps_all_from_starting_an_empty_cluster() {
    const ALL: [&str; 3] = ["m1", "m2", "m3"];
    let mut ensemble = Ensemble::start(3).unwrap();
    let members = ensemble.members().to_vec();
    let mut config = OpenOptions::new().append(true).open(&members[0].config).unwrap();
    config.write_all(b"\n[backup]\nfolder = \"copies\"\n").unwrap();
    ensemble.kill("m1").unwrap();
    ensemble.restart_together(&["m1"]).unwrap();
    admin::ask_until(&members[0].admin, "a backup", |report| report["backup"]["snapshots"].as_u64() > Some(0)).unwrap();

    for member in &members {
        ensemble.kill(&member.name).unwrap();
        std::fs::remove_dir_all(&member.data).unwrap();
    }
    ensemble.restart_together(&ALL).unwrap();
    let is_decided = |report: &Value| report["can_commit"] == true || report.to_string().contains("holds a backup");
    for member in &members[1..] {
        assert_eq!(admin::ask_until(&member.admin, "the veto of m1", is_decided).unwrap()["term"], 0);
    }
}

#[test]
fn a_backup_folder_that_hangs_keeps_no_member_from_starting_or_ending() {
    // Longer than a member waits for its threads, and shorter than the system lets the file be held.
    const ENDS_WITHIN: Duration = Duration::from_secs(30);
    let mut ensemble = Ensemble::start(1).unwrap();
    let member = ensemble.members()[0].clone();
    ensemble.kill("m1").unwrap();
    let folder = ensemble.data().join("backup");
    std::fs::create_dir(&folder).unwrap();
    let mut config = OpenOptions::new().append(true).open(&member.config).unwrap();
    config.write_all(b"\n[backup]\nfolder = \"backup\"\nflush_interval = \"100ms\"\n").unwrap();
    let mut holder = script("hold.py", &[text(&folder.join("lock"))]).unwrap();
    holder.wait_for_line("hold of the file", |line| line == "held").unwrap();
    let mut process = serve(&member.config);
    let serves = |report: &Value| report["pid"] == process.id() && report["can_commit"] == true;
    admin::wait_until(&member.admin, "a member that commits", serves).unwrap();
    holder.wait_for_line("a member that hangs", |line| line == "somebody waits").unwrap();
    conclave_e2e::process::send(process.id(), Signal::TERM).unwrap();
    Wait::new("the end of the member").timeout(ENDS_WITHIN).until(|| process.exit_status()).unwrap();
}
