//! `conclave why` after a change of the leader, answered by the members and from their files.

pub(crate) mod subjects;

use std::path::Path;
use std::process::Command;

use conclave_e2e::admin::{get, status};
use conclave_e2e::binary;
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::process::Process;
use serde_json::Value;
use test_kit::wait_until;

use crate::storage::wait_for_words;

/// What `conclave why` prints of the ensemble in this folder.
pub(crate) fn why(data: &Path, arguments: &[&str]) -> String {
    let output = Command::new(binary()).arg("why").arg("--data").arg(data).args(arguments).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

/// The story as JSON: its point, and the entries of the diaries.
fn story(data: &Path) -> (String, Vec<Value>) {
    let story: Value = serde_json::from_str(&why(data, &["--json", "--last", "100000"])).unwrap();
    let lines: Vec<&str> = story["answer"].as_array().unwrap().iter().map(|line| line.as_str().unwrap()).collect();
    (lines.join(" "), story["entries"].as_array().unwrap().clone())
}

#[test]
fn a_killed_leader_is_named_as_the_cause_and_restarts_forget_nothing() {
    let mut ensemble = Ensemble::start(3).unwrap();
    let killed = ensemble.leader_known_by("m1").unwrap();
    let names: Vec<String> = ensemble.members().iter().map(|member| member.name.clone()).collect();
    let survivor = names.iter().find(|name| **name != killed).unwrap();
    ensemble.kill(&killed).unwrap();
    let successor = ensemble.leader_other_than(survivor, &killed).unwrap();

    let expected = [format!("{successor} leads since "), format!("Cause: the connection to {killed} broke")];
    wait_for_words("why", || why(&ensemble.data(), &[]), &expected.each_ref().map(String::as_str));
    let text = why(&ensemble.data(), &[]);
    let point = text.lines().nth(1).unwrap().trim();
    assert!(point.starts_with(&expected[0]) && point.contains(&expected[1]), "{text}");
    let (answer, entries) = story(&ensemble.data());
    assert!(answer.contains(&successor) && answer.contains(&killed), "{answer}");
    let election = election_of(&entries, &successor);
    assert!(election["term"].as_u64().unwrap() > 1, "{election}");

    // The same entries by HTTP, of one member.
    let (code, diary) = get(&ensemble.member(&successor).admin, "/diary?limit=100000").unwrap();
    assert_eq!(code, 200);
    let diary: Vec<Value> = serde_json::from_str(&diary).unwrap();
    assert!(diary.contains(&election), "{diary:?}");

    // Everybody is killed: the files tell as much. Everybody is back: the diaries go on behind what they held.
    for name in names.iter().filter(|name| **name != killed) {
        ensemble.kill(name).unwrap();
    }
    let (answer, entries) = story(&ensemble.data());
    assert!(answer.contains(&format!("{successor} was elected last")), "{answer}");
    assert!(entries.contains(&election), "{answer}");
    for name in &names {
        ensemble.restart(name).unwrap();
    }
    for name in &names {
        ensemble.leader_known_by(name).unwrap();
    }
    let (_, entries) = story(&ensemble.data());
    assert!(entries.contains(&election), "{entries:?}");
    ensemble.stop().unwrap();
}

#[test]
fn a_leader_whose_disk_hangs_hands_over_and_says_so() {
    // The tracer itself may hold the leader up for a while: not for long enough that others miss it.
    let ensemble = Ensemble::start(3).unwrap();
    let leader = ensemble.leader_known_by("m1").unwrap();
    let other = ensemble.members().iter().find(|member| member.name != leader).unwrap();
    // Every sync of the leader takes ten seconds from now on: several election timeouts.
    let mut tracer = Command::new("strace");
    tracer.args([
        "-f",
        "-qq",
        "-e",
        "trace=fdatasync",
        "-e",
        "inject=fdatasync:delay_enter=10000000",
        "-o",
        "/dev/null",
    ]);
    let pid = ensemble.member(&leader).pid.to_string();
    let tracer = Process::start("strace", tracer.args(["-p", &pid])).unwrap();
    // A change of the membership is a write like any other; the first ones may come before the tracer is there. What
    // becomes of each is not the question here.
    wait_until("the hand-over", || {
        let _ = ensemble.member_command(&["update", &other.name, "--set", "priority=0"]);
        status(&other.admin).unwrap()["leader"] != leader.as_str()
    });
    let successor = ensemble.leader_other_than(&other.name, &leader).unwrap();
    drop(tracer);
    let expected = [&format!("{successor} leads since "), "slow disk: the log finishes no write"];
    wait_for_words("why", || story(&ensemble.data()).0, &expected);
}

#[test]
fn a_leader_whose_disk_hangs_answers_at_its_admin_address_while_it_meets_a_new_peer() {
    let mut ensemble = Ensemble::start(3).unwrap();
    let leader = ensemble.member(&ensemble.leader_known_by("m1").unwrap()).clone();
    let peer = ensemble.members().iter().find(|member| member.name != leader.name).unwrap().name.clone();
    // Without this file, each peer is new to it.
    [&leader.name, &peer].into_iter().for_each(|name| ensemble.kill(name).unwrap());
    std::fs::remove_file(leader.data.join("peers/known")).unwrap();
    ensemble.restart(&leader.name).unwrap();
    ensemble.leader_known_by(&leader.name).unwrap();
    let pid = ensemble.member(&leader.name).pid.to_string();
    let calls = leader.data.with_extension("trace");
    let mut tracer = Command::new("strace");
    tracer.args(["-f", "-y", "-e", "trace=fdatasync,fsync", "-e", "inject=fdatasync,fsync:delay_enter=600000000"]);
    let _tracer = Process::start("strace", tracer.args(["-p", &pid, "-o"]).arg(&calls)).unwrap();
    let tracer_of = || std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    wait_until("the tracer", || !tracer_of().contains("TracerPid:\t0"));
    ensemble.restart(&peer).unwrap();
    wait_for_words("the hanging sync", || std::fs::read_to_string(&calls).unwrap_or_default(), &["known.replacing"]);
    wait_for_words("the refusal", || ensemble.member(&peer).log(), &["handshake timed out"]);
    assert_eq!(status(&leader.admin).unwrap()["name"], leader.name.as_str());
}

/// The entry that tells of this member's election.
fn election_of(entries: &[Value], member: &str) -> Value {
    let found = entries.iter().rev().find(|entry| entry["kind"] == "leader" && entry["member"] == member);
    found.unwrap_or_else(|| panic!("no entry tells of the election of {member}: {entries:?}")).clone()
}
