//! Failovers of servers that have passwords, ACL users, renamed commands or TLS.

use anyhow::ensure;
use conclave_e2e::certificates::certificates;
use conclave_e2e::redis::{Addresses, ReplicaSet, Server, debian_server};
use test_kit::wait_until;

use super::{
    NAME, field, has_key, start_members, tell, wait_for_explanation, wait_for_failover, wait_for_field,
    wait_for_problem, write_everywhere,
};

/// The rights that Redis's documentation gives the user of Sentinels. They lack `CLIENT PAUSE`.
const DOCUMENTED_USER: &str = "user watcher on >other allchannels +multi +slaveof +ping +exec +subscribe +config|rewrite \
    +role +publish +info +client|setname +client|kill +script|kill";

fn start_set(lines: &[&str]) -> ReplicaSet {
    let addresses = [(); 3].map(|()| Addresses::same());
    ReplicaSet::start_at(&debian_server(), NAME, &addresses, |_| lines.iter().copied().map(str::to_owned).collect())
        .unwrap()
}

/// A planned failover, then an unplanned one.
fn fail_over_twice(set: &mut ReplicaSet, sentinel: &str) {
    wait_for_field(sentinel, "conclave-mode", "active");
    write_everywhere(set, 0, "before");
    tell(sentinel, "FAILOVER", &[]);
    let second = wait_for_failover(set, sentinel, 0);
    set.servers[second].kill();
    let third = wait_for_failover(set, sentinel, second);
    assert!(has_key(&set.servers[third], "before"));
    assert_eq!(field(sentinel, "config-epoch"), "2");
}

#[test]
fn a_password_and_renamed_commands_are_used_and_a_wrong_password_changes_no_master() {
    let (_ensemble, sentinel) = start_members(1, &[]);
    let mut set = start_set(&["requirepass secret", "masterauth secret", "rename-command SLAVEOF FOLLOW"]);
    set.monitor_with(&sentinel, &["auth-pass", "secret", "rename-command", "SLAVEOF", "FOLLOW"]).unwrap();
    wait_for_field(&sentinel, "conclave-mode", "active");

    tell(&sentinel, "SET", &["auth-pass", "wrong"]);
    let has_failed_logins = || {
        let failures = set.servers[0].info("errorstat_WRONGPASS")?;
        ensure!(failures.trim_start_matches("count=").parse::<u32>()? >= 3, "{failures}");
        Ok(())
    };
    wait_until("failed logins", has_failed_logins);
    assert_eq!(field(&sentinel, "flags"), "master");

    tell(&sentinel, "SET", &["auth-pass", "secret"]);
    fail_over_twice(&mut set, &sentinel);
}

#[test]
fn the_documented_acl_user_is_enough() {
    let (_ensemble, sentinel) = start_members(1, &[]);
    let mut set = start_set(&["requirepass secret", "masterauth secret", DOCUMENTED_USER]);
    set.monitor_with(&sentinel, &["auth-user", "watcher", "auth-pass", "other"]).unwrap();
    fail_over_twice(&mut set, &sentinel);
}

#[test]
fn a_forbidden_hello_channel_is_a_problem_and_stops_no_failover() {
    let (ensemble, sentinel) = start_members(1, &[]);
    let without_channel = DOCUMENTED_USER.replace("watcher", "limited").replace("allchannels", "resetchannels");
    // A user without the right to `CONFIG` at all.
    let without_channel = without_channel.replace("+config|rewrite", "");
    let mut set = start_set(&["requirepass secret", "masterauth secret", DOCUMENTED_USER, &without_channel]);
    set.monitor_with(&sentinel, &["auth-user", "limited", "auth-pass", "other"]).unwrap();
    wait_for_problem(&ensemble, "sets_without_hello_channel", true);
    wait_for_explanation(&ensemble, "cannot subscribe to __sentinel__:hello");
    fail_over_twice(&mut set, &sentinel);

    tell(&sentinel, "SET", &["auth-user", "watcher"]);
    wait_for_problem(&ensemble, "sets_without_hello_channel", false);
}

#[test]
fn a_certificate_needs_a_known_authority_and_by_default_the_name() {
    let [trusted, other] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let authorities = other.path().join("trusted.crt");
    certificates(trusted.path(), &[]).unwrap();
    certificates(other.path(), &[]).unwrap();
    let files = trusted.path().display();
    let addresses = Addresses::different();
    let lines = [
        format!("tls-port {}\ntls-auth-clients no", addresses.announced_port()),
        format!("tls-cert-file {files}/server.crt\ntls-key-file {files}/server.key"),
    ];
    let server = Server::start_at(&debian_server(), addresses, &lines).unwrap();
    let (without_tls, sentinel) = start_members(1, &[]);
    tell(&sentinel, "MONITOR", &["127.0.0.1", &server.port().to_string(), "2"]);
    tell(&sentinel, "SET", &["auth-pass", "secret", "down-after-milliseconds", "1000"]);
    wait_for_explanation(&without_tls, "set sentinel.server_tls_authorities");
    drop(without_tls);
    for verifies_names in [true, false] {
        std::fs::copy(other.path().join("ca.crt"), &authorities).unwrap();
        let file = format!("sentinel.server_tls_authorities={}", authorities.display());
        let (ensemble, sentinel) =
            start_members(1, &[&file, &format!("sentinel.server_tls_verify_names={verifies_names}")]);
        // The certificate does not have this form of 127.0.0.1.
        tell(&sentinel, "MONITOR", &["0x7f000001", &server.port().to_string(), "2"]);
        wait_for_explanation(&ensemble, "invalid peer certificate");
        wait_for_problem(&ensemble, "server_errors", true);

        std::fs::copy(trusted.path().join("ca.crt"), &authorities).unwrap();
        if verifies_names {
            wait_for_explanation(&ensemble, "not valid for name");
        } else {
            wait_for_field(&sentinel, "runid", &server.info("run_id").unwrap());
        }
    }
}

#[test]
fn servers_that_demand_client_certificates_fail_over() {
    let folder = tempfile::tempdir().unwrap();
    certificates(folder.path(), &["member"]).unwrap();
    let files = folder.path().display();
    let settings = [
        format!("sentinel.server_tls_authorities={files}/ca.crt"),
        format!("sentinel.server_tls_certificate={files}/member.crt"),
        format!("sentinel.server_tls_key={files}/member.key"),
    ];
    let (_ensemble, sentinel) = start_members(1, &settings.each_ref().map(String::as_str));
    let lines = |addresses: &Addresses| {
        vec![
            format!("tls-port {}", addresses.announced_port()),
            format!("tls-cert-file {files}/server.crt\ntls-key-file {files}/server.key"),
            format!("tls-ca-cert-file {files}/ca.crt\ntls-replication yes"),
        ]
    };
    let addresses = [(); 3].map(|()| Addresses::different());
    let mut set = ReplicaSet::start_at(&debian_server(), NAME, &addresses, lines).unwrap();
    set.monitor(&sentinel).unwrap();
    fail_over_twice(&mut set, &sentinel);
}
