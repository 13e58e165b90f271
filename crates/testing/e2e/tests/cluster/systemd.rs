//! A member as a service: its units, its messages to systemd, and `CONCLAVE_CONFIG`. A socket of the test stands for systemd.

use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::path::Path;
use std::process::Command;

use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::process::{CommandOutput, run};
use conclave_e2e::{admin, binary};
use test_kit::{MemberProcess, WAIT_TIMEOUT, wait_until};

const UNIT: &str = include_str!("../../../../../packaging/conclave.service");
const TEMPLATE: &str = include_str!("../../../../../packaging/conclave@.service");

const STARTED: &str = "READY=1\nSTATUS=started";

fn settings(unit: &str) -> Vec<&str> {
    unit.lines().filter(|line| line.contains('=') && !line.starts_with('#')).collect()
}

#[test]
fn an_instance_differs_from_the_unit_only_by_its_folders() {
    let named =
        UNIT.replace("Directory=conclave\n", "Directory=conclave-%i\n").replace("/etc/conclave/", "/etc/conclave/%i/");
    let named = named.replace("a coordination cluster", "the coordination cluster %i");
    assert_eq!(settings(TEMPLATE), settings(&named));
    for needed in
        ["Type=notify", "TimeoutStartSec=infinity", "RuntimeDirectory=conclave", "RuntimeDirectoryPreserve=restart"]
    {
        assert!(settings(UNIT).contains(&needed), "{needed}");
    }
}

/// Starts a member as its unit does. `socket` is a path, or `@` and an abstract name.
fn start(config: &Path, socket: &str, runtime: &Path) -> (MemberProcess, impl Fn() -> String + use<>) {
    let address =
        socket.strip_prefix('@').map_or_else(|| SocketAddr::from_pathname(socket), SocketAddr::from_abstract_name);
    let systemd = UnixDatagram::bind_addr(&address.unwrap()).unwrap();
    systemd.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
    let mut program = Command::new(binary());
    program.env("NOTIFY_SOCKET", socket).env("RUNTIME_DIRECTORY", runtime);
    (MemberProcess::serve_as_written(&mut program, config), move || {
        let mut message = [0; 256];
        let length = systemd.recv(&mut message).unwrap();
        String::from_utf8(message[..length].to_vec()).unwrap()
    })
}

#[test]
fn a_restart_ends_only_with_a_quorum_and_a_start_also_without() {
    let mut ensemble = Ensemble::start_as_shipped(3, &[]).unwrap();
    let member = ensemble.member("m1").clone();
    let runtime = tempfile::tempdir().unwrap();
    let socket = runtime.path().join("notify").display().to_string();
    for name in ["m1", "m2", "m3"] {
        ensemble.kill(name).unwrap();
    }

    let (mut process, next) = start(&member.config, &socket, runtime.path());
    assert!(next().starts_with("READY=1\nSTATUS=started without a leader"));
    std::net::TcpStream::connect(&member.etcd).unwrap();
    ensemble.restart("m2").unwrap();
    assert_eq!(next(), STARTED);

    ensemble.kill("m2").unwrap();
    assert!(process.stop().success());
    let (process, next) = start(&member.config, &format!("@{socket}"), runtime.path());
    assert!(next().starts_with("STATUS=no leader: the restart waits for a quorum"));
    ensemble.restart("m2").unwrap();
    assert_eq!(next(), STARTED);

    // A crash.
    drop(process);
    ensemble.kill("m2").unwrap();
    let (_process, next) = start(&member.config, &format!("{socket}-again"), runtime.path());
    assert!(next().starts_with("READY=1\nSTATUS=started without a leader"));
}

#[test]
fn a_member_serves_although_systemd_cannot_be_told() {
    let mut ensemble = Ensemble::start(1).unwrap();
    let member = ensemble.member("m1").clone();
    ensemble.kill("m1").unwrap();
    let mut program = Command::new(binary());
    let mut process = MemberProcess::serve(program.env("NOTIFY_SOCKET", member.data.join("missing")), &member.config);
    wait_until("the warning", || process.log().contains("cannot notify systemd"));
    wait_until("a ready member", || admin::get(&member.admin, "/health").unwrap().0 == 200);
    assert!(process.stop().success());
}

fn conclave(folder: &Path, variable: &Path, words: &str) -> CommandOutput {
    let mut command = Command::new(binary().canonicalize().unwrap());
    run(command.args(words.split(' ')).current_dir(folder).env("CONCLAVE_CONFIG", variable), "").unwrap()
}

#[test]
fn the_variable_stands_for_the_option_unless_another_option_names_the_cluster() {
    let ensemble = Ensemble::start(1).unwrap();
    let folder = tempfile::tempdir().unwrap();
    let member = ensemble.member("m1");
    let folder = folder.path();
    let missing = folder.join("missing.toml");
    let invalid = folder.join("invalid.toml");
    std::fs::write(&invalid, "invalid").unwrap();
    let works = |variable: &Path, words: &str| {
        let done = conclave(folder, variable, words);
        assert!(done.success, "{words}: {done:?}");
    };
    let fails = |variable: &Path, words: &str, reason: &str| {
        let done = conclave(folder, variable, words);
        assert!(!done.success && done.errors.contains(reason), "{words}: {done:?}");
    };
    for words in [
        "status",
        "member list",
        "config check",
        "health --alive",
        "snapshot save backup",
        "snapshot restore --data new backup",
    ] {
        fails(&missing, words, "missing.toml");
        works(&member.config, words);
    }
    for words in ["serve", "preflight", "member recover-majority", "upgrade status", "why", "console"] {
        fails(&invalid, words, "invalid.toml");
    }
    fails(Path::new(""), "status", "missing cluster");
    fails(Path::new(""), "serve", "--config <FILE>");

    let admin = &member.admin;
    let config = member.config.display();
    let data = ensemble.data();
    works(&invalid, &format!("config check --config {config}"));
    works(&invalid, &format!("member --config {config} list"));
    works(&invalid, &format!("member --admin {admin} list"));
    works(&invalid, &format!("status --admin {admin}"));
    works(&invalid, &format!("status --data {}", data.display()));
    // `conclave dev` in an image without a configuration file.
    std::os::unix::fs::symlink(data, folder.join("conclave-data")).unwrap();
    works(&missing, "status");
    fails(&invalid, "status", "invalid.toml");
}
