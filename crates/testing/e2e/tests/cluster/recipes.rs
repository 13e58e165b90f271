//! Recipes on ZooKeeper while members are killed, and clients that authenticate.

use std::fs;

use conclave_e2e::clients::{Curator, c_client, go_program, script, zkcli_with};
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::process::Process;

/// How often the leader is killed.
const KILLS: usize = 2;

/// Locks taken, elections won and items handed out before, between and after the kills.
const FURTHER: usize = 15;

#[test]
fn recipes_keep_their_promises_while_leaders_are_killed() {
    let mut ensemble = Ensemble::start(3).unwrap();
    let mut recipes = script("recipes.py", &[&ensemble.zookeeper()]).unwrap();
    recipes.wait_for_line("the recipes in quiet", |line| line == "quiet").unwrap();
    while_leaders_are_killed(&mut ensemble, &mut recipes, ["held ", "won ", "taken "]);
    ensemble.stop().unwrap();
}

#[test]
fn go_zookeeper_keeps_its_promises_while_leaders_are_killed() {
    let mut ensemble = Ensemble::start(3).unwrap();
    let servers: Vec<String> = ensemble.members().iter().map(|member| member.zookeeper.clone()).collect();
    let mut locks = go_program("zookeeper", &servers).unwrap();
    locks.wait_for_line("everything in quiet", |line| line == "quiet").unwrap();
    while_leaders_are_killed(&mut ensemble, &mut locks, ["held ", "seen "]);
    ensemble.stop().unwrap();
}

/// Kills leaders while a program works, which counts by these words, and ends it. It must go on between the kills, and find
/// no promise broken.
pub(crate) fn while_leaders_are_killed<const COUNTS: usize>(
    ensemble: &mut Ensemble,
    program: &mut Process,
    words: [&str; COUNTS],
) {
    let mut counts = [0; COUNTS];
    let mut advance = |program: &mut Process| {
        let goals = counts.map(|count| count + FURTHER);
        program
            .wait_for_line("more of everything", |line| {
                for (count, word) in counts.iter_mut().zip(words) {
                    if let Some(number) = line.strip_prefix(word) {
                        *count = number.parse::<usize>().unwrap().max(*count);
                    }
                }
                counts.iter().zip(goals).all(|(count, goal)| *count >= goal)
            })
            .unwrap();
    };
    advance(program);
    for _ in 0..KILLS {
        let leader = ensemble.leader_known_by("m1").unwrap();
        ensemble.kill(&leader).unwrap();
        advance(program);
        ensemble.restart(&leader).unwrap();
        ensemble.leader_known_by(&leader).unwrap();
    }
    program.write_line("enough").unwrap();
    program.wait_for_line("the end without a broken promise", |line| line == "all well").unwrap();
}

#[test]
fn the_c_client_works_against_each_member() {
    let ensemble = Ensemble::start(3).unwrap();
    for member in ensemble.members() {
        let path = format!("/c-{}", member.name);
        let mut client = c_client(&member.zookeeper).unwrap();
        client.wait_for_line("a session", |line| line.starts_with("Got a new session id: ")).unwrap();
        let answers = [
            (format!("create {path}"), format!("[{path}]: rc = 0")),
            (format!("set {path} two"), format!("{path}: rc = 0")),
            (format!("get {path}"), "two".to_owned()),
            ("ls /".to_owned(), format!("\t{}", &path[1..])),
            (format!("delete {path}"), format!("{path}: rc = 0")),
            (format!("get {path}"), format!("{path}: rc = -101")),
        ];
        for (command, answer) in answers {
            client.write_line(&command).unwrap();
            client.wait_for_line(&answer, |line| line.starts_with(&answer)).unwrap();
        }
        client.write_line("quit").unwrap();
        assert!(client.ended().unwrap().0.success());
    }
    ensemble.stop().unwrap();
}

#[test]
fn curators_recipes_work_between_members() {
    // Nodes that have lived their time go soon, and clients learn the addresses of all members.
    let settings = ["zookeeper.container_check=1s", "zookeeper.advertised_addresses=members"];
    let ensemble = Ensemble::start_with(3, &settings).unwrap();
    let members = ensemble.members();
    let curator = Curator::compile().unwrap();
    for (number, member) in members.iter().enumerate() {
        let other = &members[(number + 1) % members.len()];
        curator.run([&member.zookeeper, &other.zookeeper], &format!("curator-{}", member.name)).unwrap();
    }
    ensemble.stop().unwrap();
}

#[test]
fn the_java_client_proves_itself_by_sasl() {
    let folder = tempfile::tempdir().unwrap();
    let users = folder.path().join("users");
    fs::write(&users, "bob:secret\n").unwrap();
    let ensemble = Ensemble::start_with(1, &[&format!("zookeeper.sasl_users={}", users.display())]).unwrap();
    let login = |password: &str| {
        let file = folder.path().join(format!("{password}.conf"));
        let module = "org.apache.zookeeper.server.auth.DigestLoginModule";
        fs::write(&file, format!("Client {{ {module} required username=\"bob\" password=\"{password}\"; }};\n"))
            .unwrap();
        format!("-Djava.security.auth.login.config={}", file.display())
    };
    let server = &ensemble.members()[0].zookeeper;
    let commands = ["create /bobs data sasl:bob:cdrwa", "getAcl /bobs", "whoami"];
    let printed = zkcli_with(server, &commands, &login("secret")).unwrap();
    for expected in ["Created /bobs", "'sasl,'bob", "sasl: bob"] {
        assert!(printed.contains(expected), "{expected:?} is missing in:\n{printed}");
    }
    let printed = zkcli_with(server, &["get /bobs", "ls /"], "-Dnobody=1").unwrap();
    assert!(printed.contains("Insufficient permission : /bobs"), "{printed}");
    ensemble.stop().unwrap();
}
