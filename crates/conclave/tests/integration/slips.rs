//! An operator's slips with the files of `conclave config init`. Each gets an error or a problem that names it, and opens no port.

use std::collections::BTreeSet;
use std::fs;
use std::io::Read as _;
use std::net::TcpListener;
use std::path::PathBuf;
use std::process::Command;

use test_kit::{MemberProcess, free_address, http_request, wait_until};

const CERTIFICATE_FILES: [&str; 6] =
    ["member.pem", "member.key", "members-ca.pem", "etcd-ca.pem", "zookeeper-ca.pem", "rocketmq-ca.pem"];
/// Each with its configuration key.
const PASSWORD_FILES: [(&str, &str); 4] = [
    ("kafka.users", "kafka.sasl_users"),
    ("eureka.password", "eureka.password_file"),
    ("sentinel.password", "sentinel.password_file"),
    ("redis.password", "redis.password_file"),
];
/// These may be empty: that revokes their last user.
const USER_FILES: [(&str, &str); 2] = [("operators", "admin.operators_file"), ("readers", "admin.readers_file")];
/// A member reads it only at its start.
const FIRST_PASSWORD: &str = "nacos.password";

const OPERATOR: &str = "--credentials clients/operator.credentials --admin-ca clients/members-ca.pem";

/// `CONCLAVE_BINARY` may name another version.
fn conclave() -> Command {
    std::env::var_os("CONCLAVE_BINARY").map_or_else(crate::conclave, Command::new)
}

/// A secure cluster of one member, on free ports.
struct SecureMember {
    _process: MemberProcess,
    configuration: toml::Table,
    folder: tempfile::TempDir,
}

impl SecureMember {
    fn start() -> SecureMember {
        SecureMember::start_with("")
    }

    /// With further lines in the section `[zookeeper]`.
    fn start_with(zookeeper: &str) -> SecureMember {
        let folder = tempfile::tempdir().expect("a folder");
        let init = "config init --hosts 127.0.0.1 --protocols all";
        assert!(conclave().args(init.split(' ')).current_dir(&folder).output().expect("it runs").status.success());
        let file = folder.path().join("m1/conclave.toml");
        let moved = |line: &str| match line.split_once(" = ") {
            Some(("data", _)) => "data = \"data\"\n".to_owned(),
            Some((key, value)) if value.contains("127.0.0.1:") => format!("{key} = {:?}\n", free_address()),
            None if line == "[zookeeper]" => {
                format!("[listen]\nnacos_grpc = {:?}\n{line}\n{zookeeper}\n", free_address())
            }
            _ => format!("{line}\n"),
        };
        let text: String = fs::read_to_string(&file).expect("it can be read").lines().map(moved).collect();
        fs::write(&file, &text).expect("it can be written");
        let process = MemberProcess::serve(&mut conclave(), &file);
        let member = SecureMember { _process: process, configuration: text.parse().expect("it is TOML"), folder };
        member.wait_until_well();
        member
    }

    fn address(&self, port: &str) -> &str {
        self.configuration["members"][0][port].as_str().expect("the port is listed")
    }

    fn file(&self, name: &str) -> PathBuf {
        self.folder.path().join("m1").join(name)
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.file(name)).expect("it can be read")
    }

    /// The member never sees half of the file.
    fn write(&self, name: &str, text: &str) {
        fs::write(self.file("next"), text).expect("it can be written");
        fs::rename(self.file("next"), self.file(name)).expect("it can be written");
    }

    /// All that a command prints.
    fn run(&self, words: &str) -> String {
        let output = conclave().args(words.split_whitespace()).current_dir(&self.folder).output().expect("it runs");
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
    }

    fn wait_for_output(&self, words: &str, parts: &[&str]) -> String {
        wait_until(&format!("{parts:?} from `{words}`"), || {
            let printed = self.run(words);
            if parts.iter().all(|part| printed.contains(part)) { Ok(printed) } else { Err(printed) }
        })
    }

    fn wait_for_status(&self, parts: &[&str]) -> String {
        self.wait_for_output(&format!("status --admin {} {OPERATOR}", self.address("admin")), parts)
    }

    /// No test takes the open steps of the setup.
    fn wait_until_well(&self) {
        wait_until("a status without a slip", || {
            let printed = self.run(&format!("status --json --admin {} {OPERATOR}", self.address("admin")));
            let status: serde_json::Value = serde_json::from_str(&printed).unwrap_or_default();
            let is_well =
                status["problems"].as_array().is_some_and(|all| all.iter().all(|one| one["kind"] == "open_steps"));
            if is_well { Ok(()) } else { Err(printed) }
        });
    }

    /// A write by the client `etcd-root`. If it gets in, it learns that its lock is lost.
    fn etcd_write(&self) -> String {
        let files = "--cacert clients/members-ca.pem --cert clients/etcd-root.pem --key clients/etcd-root.key";
        format!("etcd put k v --if-lock l --token 1 --endpoints {} {files}", self.address("etcd"))
    }

    /// `status` and `config check` name the file until its repair. The operator stays in, and strangers stay out.
    fn try_slip(&self, file: &str, subject: &str, slip: impl Fn()) {
        let good = self.read(file);
        slip();
        let status = self.wait_for_status(&["files that cannot be", subject]);
        assert!(!status.contains("cannot log in"), "{file}: {status}");
        let checked = self.run("config check --config m1/conclave.toml");
        assert!(checked.contains(subject), "{file}: {checked}");
        assert!(
            http_request(self.address("admin"), "GET /snapshot", "").expect("it answers").starts_with("HTTP/1.0 403")
        );
        let as_stranger = self.etcd_write().replace("etcd-root", "zookeeper-root");
        assert!(!self.run(&as_stranger).contains("lock lost"), "{file}");
        if self.file(file).is_dir() {
            fs::remove_dir(self.file(file)).expect("it can be removed");
        }
        self.write(file, &good);
        self.wait_until_well();
    }
}

/// The files that must not be empty, each with the name under which a problem shows it.
fn required_files() -> impl Iterator<Item = (&'static str, &'static str)> {
    CERTIFICATE_FILES.into_iter().map(|file| (file, file)).chain(PASSWORD_FILES)
}

#[test]
fn open_steps_are_a_problem_with_a_metric_and_without_an_exit_code() {
    let member = SecureMember::start();
    let status = member.wait_for_status(&["has all rights: 2 (etcd, zookeeper)", "Set an ACL"]);
    assert!(!status.contains("No open problems"), "{status}");
    // The command gives a member only 2 seconds.
    let ended = wait_until("a status that reaches the member", || {
        let ended = conclave().args(["status", "--admin", member.address("admin")]).output().unwrap();
        let has_missed = String::from_utf8_lossy(&ended.stderr).contains("no member reachable");
        (!has_missed).then_some(ended)
    });
    assert!(ended.status.success(), "{ended:?}");
    assert!(http_request(member.address("admin"), "GET /metrics", "").unwrap().contains("open_steps"));
}

#[test]
fn the_tables_have_each_file_of_a_member() {
    let member = SecureMember::start();
    let sections = member.configuration.values().filter_map(toml::Value::as_table);
    let values = sections.flat_map(toml::Table::values).filter_map(toml::Value::as_str);
    let named: BTreeSet<&str> = values.filter(|value| member.file(value).is_file()).collect();
    let tested: BTreeSet<&str> =
        required_files().chain(USER_FILES).map(|(file, _)| file).chain([FIRST_PASSWORD]).collect();
    assert_eq!(named, tested);
}

#[test]
fn a_slip_with_the_first_password_of_nacos_is_named_before_a_restart() {
    let member = SecureMember::start();
    let check = || member.wait_for_output("config check --config m1/conclave.toml", &["nacos.admin_password_file"]);
    member.write(FIRST_PASSWORD, "");
    check();
    fs::remove_file(member.file(FIRST_PASSWORD)).unwrap();
    check();
    fs::create_dir(member.file(FIRST_PASSWORD)).unwrap();
    check();
}

#[test]
fn emptied_files_of_zookeeper_users_are_named() {
    let file = "../clients/kafka.users";
    let member = SecureMember::start_with(&format!(
        "sasl_users = '{file}'\ndigest_users = '{file}'\nrequired_schemes = 'sasl,digest'"
    ));
    member.write(file, "");
    member.wait_for_status(&["without a user: 2", "zookeeper.sasl_users", "zookeeper.digest_users"]);
    member.write(file, "app:password");
    member.wait_until_well();
}

#[test]
fn each_missing_file_is_named() {
    let member = SecureMember::start();
    for (file, subject) in required_files().chain(USER_FILES) {
        member.try_slip(file, subject, || fs::remove_file(member.file(file)).unwrap());
    }
}

/// No mode keeps root from reading a file, but a folder does.
#[test]
fn each_unreadable_file_is_named() {
    let member = SecureMember::start();
    for (file, subject) in required_files().chain(USER_FILES) {
        member.try_slip(file, subject, || {
            fs::remove_file(member.file(file)).unwrap();
            fs::create_dir(member.file(file)).unwrap();
        });
    }
}

#[test]
fn each_empty_file_is_named() {
    let member = SecureMember::start();
    for (file, subject) in required_files() {
        member.try_slip(file, subject, || member.write(file, ""));
    }
    member.write("operators", "");
    member.wait_for_status(&["cannot log in", "admin.operators_file"]);
}

#[test]
fn swapped_files_are_named() {
    let member = SecureMember::start();
    for (file, other, subject) in [
        ("member.pem", "member.key", "member.pem"),
        ("member.key", "member.pem", "member.key"),
        ("member.key", "../clients/etcd-app.key", "member.pem"),
        ("member.pem", "members-ca.pem", "member.pem"),
        ("etcd-ca.pem", "../authorities/etcd-ca.key", "etcd-ca.pem"),
        ("rocketmq-ca.pem", "../authorities/rocketmq-ca.key", "rocketmq-ca.pem"),
        ("kafka.users", "redis.password", "kafka.sasl_users"),
        ("operators", "redis.password", "admin.operators_file"),
    ] {
        member.try_slip(file, subject, || member.write(file, &member.read(other)));
    }
}

#[test]
fn a_hash_in_the_file_of_operators_is_named() {
    let member = SecureMember::start();
    let lines = format!("{}hans:$2y$05${}\n", member.read("operators"), "x".repeat(53));
    member.try_slip("operators", "admin.operators_file", || member.write("operators", &lines));
}

#[test]
fn a_wide_network_of_proxies_is_named() {
    let member = SecureMember::start();
    let proxy = "[console]\nproxy_user_header = 'u'\nproxy_groups_header = 'g'\noperator_groups = 'o'\ntrusted_proxies = '0.0.0.0/0'";
    member.write("wide.toml", &member.read("conclave.toml").replace("[console]", proxy));
    let checked = member.run("config check --config m1/wide.toml");
    assert!(checked.contains("more than 256 addresses") && checked.contains("be an operator"), "{checked}");
}

#[test]
fn one_ca_for_members_and_clients_is_named() {
    let member = SecureMember::start();
    member.write("etcd-ca.pem", &member.read("members-ca.pem"));
    member.wait_for_status(&["peers.tls_authorities trusts a CA of etcd.tls_client_authorities"]);
}

#[test]
fn a_ca_that_does_not_trust_the_member_is_named_before_a_restart() {
    let member = SecureMember::start();
    let other = test_kit::Authority::default();
    member.write("members-ca.pem", &fs::read_to_string(other.file("authority.pem")).unwrap());
    member.wait_for_status(&["fails the next handshake between members", "UnknownIssuer"]);
    let checked = member.run("config check --config m1/conclave.toml");
    assert!(checked.contains("refuse this member's certificate"), "{checked}");
}

#[test]
fn expired_certificates_are_named_and_a_replaced_ca_admits_nobody() {
    let member = SecureMember::start();
    member.wait_for_output(&member.etcd_write(), &["lock lost"]);
    let key = rcgen::KeyPair::generate().unwrap();
    let mut parameters = rcgen::CertificateParams::default();
    parameters.not_after = rcgen::date_time_ymd(2001, 1, 1);
    let expired = parameters.self_signed(&key).unwrap().pem();
    member.write("etcd-ca.pem", &expired);
    member.wait_for_status(&[
        "critical  certificates that have expired: 1 (etcd.tls_client_authorities)",
        "CERTIFICATE IN USE",
        "2001-01-01",
    ]);
    assert!(!member.run(&member.etcd_write()).contains("lock lost"));
    member.write("member.key", &key.serialize_pem());
    member.write("member.pem", &expired);
    member.wait_for_status(&["(etcd.tls_client_authorities, tls.certificate)", "cannot log in"]);
}

/// `secure_cluster` in the crate `conclave-e2e` leaves out `--admin-ca`, which matters only on another machine.
#[test]
fn each_wrong_or_missing_option_is_named() {
    let member = SecureMember::start();
    member.write("empty", "");
    for (options, expected) in [
        ("", "`--admin-ca FILE`"),
        ("--admin-ca clients/members-ca.pem", "`--credentials FILE`"),
        ("--credentials missing --admin-ca clients/members-ca.pem", "--credentials = missing"),
        ("--credentials m1/empty --admin-ca clients/members-ca.pem", "m1/empty has 0 users"),
        ("--credentials clients/members-ca.pem --admin-ca clients/operator.credentials", "line 1 is invalid"),
        ("--credentials clients/operator.credentials --admin-ca missing", "--admin-ca: cannot read"),
        ("--credentials clients/operator.credentials --admin-ca m1/empty", "no certificate found"),
        ("--credentials clients/operator.credentials --admin-ca m1/etcd-ca.pem", "TLS handshake"),
    ] {
        let printed = member.run(&format!("snapshot save m1/backup --admin {} {options}", member.address("admin")));
        assert!(printed.contains(expected) && !member.file("backup").exists(), "{options}: {printed}");
    }
}

/// The port stands for one with TLS. It closes only after the client's first call, as a distant server would.
#[test]
fn a_command_for_etcd_sends_no_password_to_a_port_that_does_not_reply() {
    /// The ID of the first stream, and a gRPC message of no bytes.
    const EMPTY_MESSAGE: [u8; 9] = [0, 0, 0, 1, 0, 0, 0, 0, 0];
    const PASSWORD: &[u8] = b"hidden-password";
    let has = |bytes: &[u8], part: &[u8]| bytes.windows(part.len()).any(|window| window == part);
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let words = format!(
        "etcd put k v --if-lock l --token 1 --user root:hidden-password --endpoints {}",
        listener.local_addr().unwrap()
    );
    let command = std::thread::spawn(move || conclave().args(words.split(' ')).output().unwrap());
    let mut received = Vec::new();
    for byte in std::io::BufReader::new(listener.accept().unwrap().0).bytes() {
        received.push(byte.unwrap());
        if received.ends_with(&EMPTY_MESSAGE) || received.ends_with(PASSWORD) {
            break;
        }
    }
    assert!(!has(&received, PASSWORD));
    let output = command.join().unwrap();
    assert!(has(&output.stderr, b"If it has TLS, set --cacert FILE"), "{output:?}");
}
