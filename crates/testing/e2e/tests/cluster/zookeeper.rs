//! Less common uses of the Java client: membership changes, TLS, and reads from a member that is cut off.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use conclave_e2e::WAIT_TIMEOUT;
use conclave_e2e::certificates::certificates;
use conclave_e2e::clients::{zkcli, zkcli_read_only, zkcli_with};
use conclave_e2e::ensemble::Ensemble;
use test_kit::wait_until;

/// `user:hash` of who may do anything: `super:admin`.
const SUPER_DIGEST: &str = "zookeeper.super_digest=super:xQJmxLMiHGwaqBvst5y6rkB6HQs=";

#[test]
fn the_java_client_adds_a_member_and_removes_one() {
    let mut ensemble = Ensemble::start_with(3, &["zookeeper.reconfig=true", SUPER_DIGEST]).unwrap();
    let server = ensemble.member("m1").zookeeper.clone();
    zkcli(&server, &["create /kept value"]).unwrap();
    let peer = ensemble.start_without_add("m4", 4).unwrap();
    let port: u16 = peer.rsplit_once(':').unwrap().1.parse().unwrap();
    let client = ensemble.member("m4").zookeeper.clone();
    let line = format!("server.4={peer}:{}:participant;{client}", port + 1);

    // By somebody else than the super user: refused.
    let printed = zkcli(&server, &[&format!("reconfig -add {line}"), "get /kept"]).unwrap();
    assert!(printed.contains("Insufficient permission"), "{printed}");
    let printed = zkcli(&server, &["addauth digest super:admin", &format!("reconfig -add {line}"), "config"]).unwrap();
    assert!(printed.contains(&line), "{printed}");
    ensemble.wait_for_role("m4", "voter").unwrap();
    // Not the leader, and not the member that is asked.
    let leader = ensemble.leader_known_by("m1").unwrap();
    let (id, name) = [("2", "m2"), ("3", "m3")].into_iter().find(|(_, name)| *name != leader).unwrap();
    let printed = zkcli(&server, &["addauth digest super:admin", &format!("reconfig -remove {id}"), "config"]).unwrap();
    let shown = printed.rsplit("Committed new configuration").next().unwrap();
    assert!(shown.contains(&line) && !shown.contains(&format!("server.{id}=")), "{printed}");
    ensemble.forget(name).unwrap();

    // The new member has what was there before it, and counts: with it, two of three are left.
    let printed = zkcli(&client, &["get /kept"]).unwrap();
    assert!(printed.contains("value"), "{printed}");
    let other = if name == "m2" { "m3" } else { "m2" };
    ensemble.kill(other).unwrap();
    ensemble.leader_other_than("m4", other).unwrap();
    zkcli(&client, &["set /kept more", "get /kept"]).unwrap();
}

#[test]
fn the_java_client_speaks_tls_with_each_member() {
    let folder = tempfile::tempdir().unwrap();
    certificates(folder.path(), &["alice"]).unwrap();
    let path = |name: &str| folder.path().join(name).to_str().unwrap().to_owned();
    // Java wants key and certificate in one file that is named so.
    let [certificate, key, authority] =
        ["alice.crt", "alice.key", "ca.crt"].map(|name| std::fs::read(path(name)).unwrap());
    std::fs::write(path("alice.pem"), [key, certificate].concat()).unwrap();
    std::fs::write(path("ca.pem"), authority).unwrap();
    let tls = [
        format!("zookeeper.tls_certificate={}", path("server.crt")),
        format!("zookeeper.tls_key={}", path("server.key")),
        format!("zookeeper.tls_client_authorities={}", path("ca.crt")),
        "zookeeper.tls_on_plain_port=true".to_owned(),
    ];
    let ensemble = Ensemble::start_with(3, &tls.each_ref().map(String::as_str)).unwrap();
    let options = format!(
        "-Dzookeeper.client.secure=true -Dzookeeper.clientCnxnSocket=org.apache.zookeeper.ClientCnxnSocketNetty \
         -Dzookeeper.ssl.keyStore.location={} -Dzookeeper.ssl.trustStore.location={}",
        path("alice.pem"),
        path("ca.pem")
    );
    for member in ensemble.members() {
        let node = format!("/of-alice-{}", member.name);
        let create = format!("create {node} secret x509:CN=alice:cdrwa");
        let printed = zkcli_with(&member.zookeeper, &[&create, &format!("get {node}"), "whoami"], &options).unwrap();
        for expected in [&format!("Created {node}"), "secret", "x509: CN=alice"] {
            assert!(printed.contains(expected), "{expected:?} is missing in:\n{printed}");
        }
        let printed = zkcli(&member.zookeeper, &[&format!("get {node}"), "ls /"]).unwrap();
        assert!(printed.contains(&format!("Insufficient permission : {node}")), "{printed}");
    }
    ensemble.stop().unwrap();
}

/// What a member answers to one of the four-letter words.
fn word(address: &str, word: &str) -> String {
    let mut socket = TcpStream::connect(address).unwrap();
    socket.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
    socket.write_all(word.as_bytes()).unwrap();
    let mut report = String::new();
    socket.read_to_string(&mut report).unwrap();
    report
}

#[test]
fn the_java_client_reads_from_a_member_that_is_cut_off() {
    let mut ensemble = Ensemble::start_with(3, &["zookeeper.read_only_mode=true"]).unwrap();
    let server = ensemble.member("m1").zookeeper.clone();
    zkcli(&server, &["create /n value", "create /n/child"]).unwrap();
    assert_eq!(word(&server, "isro"), "rw");
    for gone in ["m2", "m3"] {
        ensemble.kill(gone).unwrap();
    }
    wait_until("read-only mode", || word(&server, "isro") == "ro");
    assert!(word(&server, "srvr").contains("READ-ONLY mode; serving only read-only clients"));
    let printed = zkcli_read_only(&server, &["set /n other", "create /m", "get /n", "ls /n"]).unwrap();
    for expected in ["ConnectedReadOnly", "value", "[child]"] {
        assert!(printed.contains(expected), "{expected:?} is missing in:\n{printed}");
    }
    assert_eq!(printed.matches("Not a read-only call").count(), 2, "{printed}");

    ensemble.restart("m2").unwrap();
    wait_until("the end of read-only mode", || word(&server, "isro") == "rw");
    let printed = zkcli_read_only(&server, &["set /n other", "get /n"]).unwrap();
    assert!(printed.contains("other"), "{printed}");
}
