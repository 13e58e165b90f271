//! Commands that make a member's folder, killed between two of their steps: whoever gives the command again comes to the
//! end, and nothing is lost on the way.

use std::path::Path;

use super::ensemble::{Ensemble, assert_died, run};
use super::load::Load;
use super::{FOUNDING, SURVIVING, text};

/// Runs a command that dies at this site.
fn dies(arguments: &[&str], site: &str) {
    let died = run(arguments, Some(site));
    assert_died(died.status, &String::from_utf8_lossy(&died.stderr), site);
}

/// Runs a command, and what it says if it fails.
fn works(arguments: &[&str], site: &str) {
    let done = run(arguments, None);
    assert!(done.status.success(), "{site}, {arguments:?} again: {}", String::from_utf8_lossy(&done.stderr));
}

#[test]
fn a_backup_is_restored_though_the_command_died_at_every_step() {
    let mut ensemble = Ensemble::plan(1);
    ensemble.restart(0);
    ensemble.leader();
    let endpoint = ensemble.members()[0].etcd.clone();
    let admin = ensemble.members()[0].admin.clone();
    let mut load = Load::start(std::slice::from_ref(&endpoint));
    load.wait_for_writes();
    load.pause();
    let file = ensemble.folder().join("backup");
    works(&["snapshot", "save", "--admin", &admin, text(&file)], "no site");
    ensemble.kill(0);
    let config = ensemble.members()[0].config.clone();
    let data = ensemble.members()[0].data.clone();
    let restore = ["snapshot", "restore", text(&file), "--config", text(&config)];
    for site in FOUNDING {
        std::fs::remove_dir_all(&data).expect("it has a folder");
        dies(&restore, site);
        let again = run(&restore, None);
        let told = String::from_utf8_lossy(&again.stderr);
        assert!(!again.status.success() && told.contains("is not empty"), "{site}: {told}");
        std::fs::remove_dir_all(&data).expect("it has a folder");
        works(&restore, site);
        ensemble.restart(0);
        ensemble.leader();
        load.check(&endpoint, site);
        ensemble.kill(0);
    }
}

/// Copies a folder of files and folders.
fn copy(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).expect("it can be made");
    for entry in std::fs::read_dir(from).expect("it can be listed") {
        let (from, to) = entry.map(|entry| (entry.path(), to.join(entry.file_name()))).expect("it can be listed");
        if from.is_dir() {
            copy(&from, &to);
        } else {
            std::fs::copy(&from, &to).expect("it can be copied");
        }
    }
}

#[test]
fn a_survivor_becomes_an_ensemble_though_the_command_died_at_every_step() {
    let mut ensemble = Ensemble::plan(3);
    (0..3).for_each(|place| ensemble.launch(place, None));
    ensemble.leader();
    let endpoints: Vec<String> = ensemble.members().iter().map(|member| member.etcd.clone()).collect();
    let mut load = Load::start(&endpoints);
    load.wait_for_writes();
    load.pause();
    ensemble.assert_equal("before the majority is lost");
    (0..3).for_each(|place| ensemble.kill(place));
    let config = ensemble.members()[0].config.clone();
    let data = ensemble.members()[0].data.clone();
    let saved = ensemble.folder().join("saved");
    copy(&data, &saved);
    let recover = ["member", "recover-majority", "--fence", "--yes", "--config", text(&config)];
    for site in SURVIVING {
        dies(&recover, site);
        if ["survivor.between-renames", "survivor.before-new-log"].contains(&site) {
            // A start in between must not pass for the first start of a new member.
            let served = run(&["serve", "--config", text(&config)], Some("identity.before-claim"));
            let told = String::from_utf8_lossy(&served.stderr);
            assert!(told.contains("conclave member recover-majority"), "{site}: {told}");
        }
        if site != "survivor.after-renames" {
            works(&recover, site);
        }
        ensemble.restart(0);
        ensemble.leader();
        load.check(&endpoints[0], site);
        ensemble.kill(0);
        let left = std::fs::read_dir(&data).expect("it can be listed").map(|entry| entry.expect("it can be listed"));
        let left: Vec<String> = left.map(|entry| entry.file_name().to_string_lossy().into_owned()).collect();
        let before: Vec<&String> = left.iter().filter(|name| name.starts_with("before-")).collect();
        assert_eq!(before.len(), 1, "{site}: {left:?}");
        for folder in ["log", "snapshots", "peers", "diary"] {
            assert!(data.join(before[0]).join(folder).exists(), "{site}: {folder} was not set aside");
        }
        std::fs::remove_dir_all(&data).expect("it can be removed");
        copy(&saved, &data);
    }
}
