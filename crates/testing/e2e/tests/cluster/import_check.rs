//! The dry run of a move asks the real servers, and the lines that it prints pass the next one.

use std::fs;
use std::path::Path;

use conclave_e2e::clients::etcdctl;
use conclave_e2e::{etcd, zookeeper};
use test_kit::Wait;

use crate::storage::{conclave, text, well};

/// The report for a file with these keys. The proposed lines then replace them.
fn report(folder: &Path, protocol: &str, servers: &str, keys: &str) -> String {
    let file = folder.join("new.toml");
    let head = format!(
        "ensemble = 'e'\nmember = 'm1'\ndata = 'd'\n[[members]]\nid = 1\nname = 'm1'\npeer = '127.0.0.1:1'\nadmin = '127.0.0.1:2'\n\
         {protocol} = '127.0.0.1:3'\n"
    );
    fs::write(&file, format!("{head}[{protocol}]\n{keys}")).unwrap();
    let command = ["import", "check", protocol, servers, "--config", text(&file)];
    let first = conclave(&command);
    assert!(!first.success, "{first:?}");
    let (_, lines) = first.output.split_once("of each member:").unwrap_or_else(|| panic!("{first:?}"));
    fs::write(&file, format!("{head}{lines}")).unwrap();
    if lines.contains("required_schemes") {
        let second = conclave(&command);
        assert!(!second.success && second.output.contains("no client can log in"), "{second:?}");
        fs::write(folder.join("users"), "bob:secret\n").unwrap();
        fs::write(&file, format!("{head}{lines}sasl_users = 'users'\n")).unwrap();
    }
    let unchecked = conclave(&command);
    assert!(!unchecked.success && unchecked.errors.contains("problems 0, but not checked"), "{unchecked:?}");
    well(&[&command[..], &["--accept-unchecked"]].concat());
    first.output
}

#[test]
fn the_dry_run_finds_the_limits_that_a_real_etcd_exceeds() {
    let folder = tempfile::tempdir().unwrap();
    let old = etcd::server::RealServer::start(folder.path()).unwrap();
    Wait::new("a write to etcd").until(|| etcdctl(&old.address, &["put", "k", &"v".repeat(70_000)], "")).unwrap();
    let keys = "max_request_bytes = '1KiB'\nquota_bytes = '64KiB'\nconnections = 2\n";
    let report = report(folder.path(), "etcd", &format!("--endpoints={}", old.address), keys);
    for part in ["the largest value has 70001 bytes", "\nquota_bytes = ", "\nconnections = "] {
        assert!(report.contains(part), "{part} is missing in\n{report}");
    }
}

#[test]
fn the_dry_run_finds_the_settings_of_a_real_zookeeper_and_its_demand_for_logins() {
    let folder = tempfile::tempdir().unwrap();
    let settings = "maxSessionTimeout=90000\nenforce.auth.enabled=true\nenforce.auth.schemes=digest\n";
    let old = zookeeper::server::RealServer::start_with(folder.path(), settings).unwrap();
    let keys = "words = 'srvr'\nconnections_per_address = 5\n";
    let report = report(folder.path(), "zookeeper", &format!("--servers={}", old.address), keys);
    for part in ["demands a login", "maxSessionTimeout=90000", "\nconnections_per_address = 0", "ruok"] {
        assert!(report.contains(part), "{part} is missing in\n{report}");
    }
}
