//! Clients and programs in front of them that ask for what etcdctl and zkCli.sh never ask for. What takes longer to install
//! is tried by `cargo xtask clients`.

use std::fs;
use std::io::{Read as _, Write as _};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::Command;

use conclave_e2e::clients::{etcdctl, script};
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::free_addresses;
use conclave_e2e::process::Process;
use test_kit::wait_until;

use crate::etcd_clients::succeeds_against_three_members;

#[test]
fn a_c_core_client_calls_with_several_addresses_and_compressed() {
    succeeds_against_three_members("etcd_addresses.py");
}

#[test]
fn kazoo_creates_its_own_nodes_reads_long_lists_and_meets_a_full_server() {
    let ensemble = Ensemble::start_with(3, &["quota.hard_bytes=24MiB"]).unwrap();
    let mut python = script("kazoo_limits.py", &[&ensemble.zookeeper(), "/kazoo"]).unwrap();
    python.wait_for_line("success", |line| line == "all well").unwrap();
    ensemble.stop().unwrap();
}

#[test]
fn haproxy_finds_every_member_healthy_by_its_plain_check() {
    let ensemble = Ensemble::start(3).unwrap();
    let folder = tempfile::tempdir().unwrap();
    let [address] = free_addresses();
    let socket = folder.path().join("socket");
    let mut configuration = format!(
        "global\n  stats socket {}\ndefaults\n  mode tcp\n  timeout connect 60s\n  timeout client 60s\n  timeout server 60s\n\
         listen etcd\n  bind {address}\n  option httpchk\n  timeout check 60s\n  default-server check inter 100ms\n",
        socket.display()
    );
    for member in ensemble.members() {
        configuration.push_str(&format!("  server {} {}\n", member.name, member.etcd));
    }
    let file = folder.path().join("haproxy.cfg");
    fs::write(&file, configuration).unwrap();
    let mut command = Command::new(conclave_e2e::tool("bin/haproxy"));
    let haproxy = Process::start("haproxy", command.arg("-db").arg("-f").arg(&file)).unwrap();
    wait_for_checks(&socket, ensemble.members().len());
    assert_eq!(etcdctl(&address, &["put", "through", "haproxy"], "").unwrap(), "OK\n");
    drop(haproxy);
    ensemble.stop().unwrap();
}

/// Waits until so many servers have answered a check with success. One that answers anything else is a failure.
fn wait_for_checks(socket: &Path, servers: usize) {
    wait_until("a check of each server", || {
        let table = statistics(socket).unwrap_or_default();
        assert!(!table.contains(",L7STS,"), "a check was answered with an error:\n{table}");
        if table.matches(",L7OK,").count() == servers { Ok(()) } else { Err(table) }
    });
}

fn statistics(socket: &Path) -> std::io::Result<String> {
    let mut stream = UnixStream::connect(socket)?;
    stream.write_all(b"show stat\n")?;
    let mut table = String::new();
    stream.read_to_string(&mut table)?;
    Ok(table)
}
