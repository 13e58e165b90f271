//! Several clusters on the same machines, as in `docs/many-clusters.md`, and the guards in the files of a new cluster.

use std::process::Command;

use conclave_e2e::clients::etcdctl;
use conclave_e2e::ensemble::serve;
use conclave_e2e::process::run;
use conclave_e2e::{admin, binary, free_addresses};
use test_kit::wait_until;

use crate::machines::Machines;
use crate::manual::blocks;

const PAGE: &str = include_str!("../../../../../docs/many-clusters.md");
const EXAMPLE: &str = include_str!("../../../../../packaging/conclave.toml");

const FIRST_CLUSTER: &str = "conclave config init --hosts 10.0.0.1,10.0.0.2,10.0.0.3 --protocols etcd --output main
    for number in 1 2 3; do ssh root@10.0.0.$number sh < main/m$number.sh; done";

/// `ask CLUSTER PORT WORDS` runs etcdctl with the credentials of a cluster.
const ASK: &str = r#"clients=$1/clients port=$2
shift 2
ETCDCTL_API=3 exec etcdctl --dial-timeout 60s --command-timeout 60s --endpoints "https://10.0.0.3:$port" --cacert "$clients/members-ca.pem" \
    --cert "$clients/etcd-root.pem" --key "$clients/etcd-root.key" "$@""#;

mod slow {
    use super::*;

    #[test]
    fn a_second_cluster_runs_on_the_same_machines() {
        let machines = Machines::start();
        machines.install("ask", ASK);
        machines.succeeds(FIRST_CLUSTER);
        let printed = machines.succeeds(&blocks(PAGE)[0].commands);
        assert!(printed.contains("staging: ") && printed.contains("10.0.0.3:7381"), "{printed}");
        machines.succeeds("ask main 2379 put key first; ask staging 2479 put key second");
        let values =
            machines.succeeds("ask main 2379 get key --print-value-only; ask staging 2479 get key --print-value-only");
        assert_eq!(values, "first\nsecond\n");
        machines.succeeds("ssh root@10.0.0.1 test -d /var/lib/conclave-staging/log");
        let renewed = machines
            .succeeds("conclave config init --output staging --renew members; ssh root@10.0.0.1 sh < staging/m1.sh");
        assert!(renewed.contains("/etc/conclave/staging/member.pem: installed"), "{renewed}");
        let foreign = machines.shell(
            "conclave snapshot save --admin 10.0.0.3:7381 --admin-ca staging/clients/members-ca.pem \\
            --credentials main/clients/operator.credentials backup",
            "",
        );
        assert!(!foreign.success && foreign.errors.contains("wrong user or password"), "{foreign:?}");
    }
}

#[test]
fn a_further_cluster_gets_neither_the_ports_nor_the_folder_of_the_first() {
    let folder = tempfile::tempdir().unwrap();
    let init = |options: &str| {
        let mut command = Command::new(binary());
        command.args(["config", "init", "--hosts", "10.0.0.1", "--protocols", "all", "--output"]).arg(folder.path());
        run(command.args(options.split(' ')), "").unwrap()
    };
    for (options, reason) in [
        ("--port-offset 10", "the port peer to 7281, the usual port admin"),
        ("--port-offset 1000", "the port nacos to 9848, the usual port nacos_grpc"),
        ("--port-offset 65535", "6000"),
        ("--instance ../b", "letters, digits"),
        ("--instance b --data /var/lib/conclave/b", "belongs to the unit conclave"),
    ] {
        let refused = init(options);
        assert!(!refused.success && refused.errors.contains(reason), "{options}: {refused:?}");
    }
    assert!(init("--instance b --port-offset 6000").success);
    let file = std::fs::read_to_string(folder.path().join("m1/conclave.toml")).unwrap();
    for line in
        ["ensemble = \"b\"", "data = \"/var/lib/conclave-b\"", "sentinel = \"10.0.0.1:32379\"", "\"10.0.0.1:13282\""]
    {
        assert!(file.contains(line), "{line} is missing in\n{file}");
    }
}

#[test]
fn two_empty_members_of_the_example_wait_for_the_third() {
    let folder = tempfile::tempdir().unwrap();
    // The second port of Nacos would not be reserved.
    let mut text = EXAMPLE.lines().filter(|line| !line.starts_with("nacos = ")).collect::<Vec<_>>().join("\n");
    let mut first_admin = String::new();
    for address in EXAMPLE.split('"').filter(|quoted| quoted.starts_with("10.0.0.")) {
        let [free] = free_addresses();
        text = text.replace(address, &free);
        if address == "10.0.0.1:7281" {
            first_admin = free;
        }
    }
    let _members = ["m1", "m2"].map(|name| {
        let file = folder.path().join(format!("{name}.toml"));
        let own = text.replace("member = \"m1\"", &format!("member = {name:?}")).replace("/var/lib/conclave", name);
        std::fs::write(&file, own).unwrap();
        serve(&file)
    });
    let waits = |report: &serde_json::Value| report.to_string().contains("waits for m3 (bootstrap.require_all)");
    admin::ask_until(&first_admin, "the wait for the third member", waits).unwrap();
}

#[test]
fn an_open_admin_address_is_a_problem_once_etcd_demands_logins() {
    let folder = tempfile::tempdir().unwrap();
    let [peer, etcd, address] = free_addresses();
    let file = folder.path().join("m1.toml");
    let member = format!("id = 1, name = \"m1\", peer = {peer:?}, etcd = {etcd:?}, admin = {address:?}");
    let everywhere = address.replace("127.0.0.1", "0.0.0.0");
    let keys =
        format!("listen.admin = {everywhere:?}\nadmin.anonymous_role = \"operator\"\nmembers = [{{ {member} }}]");
    std::fs::write(&file, format!("ensemble = \"open\"\nmember = \"m1\"\ndata = \"data\"\n{keys}\n")).unwrap();
    let _member = serve(&file);
    wait_until("a ready member", || admin::get(&address, "/health").is_ok_and(|(code, _)| code == 200));
    let status = || run(Command::new(binary()).args(["status", "--admin", &address]), "").unwrap().output;
    assert!(!status().contains("open ports"));
    for words in ["user add root:secret", "user grant-role root root", "auth enable"] {
        etcdctl(&etcd, &words.split(' ').collect::<Vec<_>>(), "").unwrap();
    }
    wait_until("the problem", || {
        let status = status();
        if status.contains("open ports beside guarded ones: 1 (admin)") { Ok(()) } else { Err(status) }
    });
}
