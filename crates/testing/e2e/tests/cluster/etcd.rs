//! etcd's clients beyond everyday use: accounts, operations, certificates, and plain HTTP.

use std::process::Command;

use conclave_e2e::WAIT_TIMEOUT;
use conclave_e2e::clients::{etcdctl, etcdctl_going_on};
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::etcd::wire::etcdserverpb as pb;
use conclave_e2e::etcd::wire::etcdserverpb::kv_client::KvClient;
use conclave_e2e::etcd::wire::etcdserverpb::lease_client::LeaseClient;
use conclave_e2e::etcd::wire::etcdserverpb::watch_client::WatchClient;
use conclave_e2e::etcd::wire::etcdserverpb::watch_request::RequestUnion;
use conclave_e2e::process::{Process, run};
use serde_json::{Value, json};
use test_kit::wait_until;
use tokio_stream::StreamExt as _;
use tonic::transport::Channel;

use crate::storage::wait_for_words;

/// Runs etcdctl as a user and returns what it printed, or the error it reported.
fn as_user(endpoint: &str, user: &str, arguments: &[&str]) -> Result<String, String> {
    etcdctl(endpoint, &[&["--user", user], arguments].concat(), "").map_err(|error| error.to_string())
}

fn refused(outcome: Result<String, String>, reason: &str) {
    let error = outcome.expect_err("it should be refused");
    assert!(error.contains(reason), "{error}");
}

#[test]
fn etcdctl_administers_users_and_roles() {
    let ensemble = Ensemble::start(3).unwrap();
    let [one, two, three] = ensemble.members() else { panic!("three members were started") };
    let one = &one.etcd;
    let two = &two.etcd;
    let three = &three.etcd;
    let call = |endpoint: &str, arguments: &[&str]| etcdctl(endpoint, arguments, "").unwrap();
    assert_eq!(call(one, &["user", "add", "root:r"]), "User root created\n");
    assert_eq!(call(two, &["user", "add", "alice:a"]), "User alice created\n");
    assert_eq!(call(three, &["role", "add", "reader"]), "Role reader created\n");
    assert_eq!(
        call(one, &["role", "grant-permission", "reader", "readwrite", "a/", "--prefix"]),
        "Role reader updated\n"
    );
    assert_eq!(call(two, &["user", "grant-role", "alice", "reader"]), "Role reader is granted to user alice\n");
    // It makes the role of root and grants it.
    assert_eq!(call(three, &["auth", "enable"]), "Authentication Enabled\n");
    refused(etcdctl(one, &["get", "a/1"], "").map_err(|error| error.to_string()), "user name is empty");
    refused(as_user(one, "alice:wrong", &["get", "a/1"]), "authentication failed, invalid user ID or password");

    for endpoint in [one, two, three] {
        assert_eq!(as_user(endpoint, "alice:a", &["put", "a/1", endpoint]), Ok("OK\n".to_owned()));
        assert_eq!(as_user(endpoint, "alice:a", &["get", "a/1"]), Ok(format!("a/1\n{endpoint}\n")));
        refused(as_user(endpoint, "alice:a", &["put", "b", ""]), "permission denied");
        refused(as_user(endpoint, "alice:a", &["get", "", "--prefix"]), "permission denied");
        refused(as_user(endpoint, "alice:a", &["user", "list"]), "permission denied");
    }
    assert_eq!(as_user(two, "root:r", &["user", "list"]), Ok("alice\nroot\n".to_owned()));
    assert_eq!(as_user(two, "root:r", &["role", "list"]), Ok("reader\nroot\n".to_owned()));
    assert_eq!(as_user(two, "alice:a", &["user", "get", "alice"]), Ok("User: alice\nRoles: reader\n".to_owned()));
    let role = as_user(three, "alice:a", &["role", "get", "reader"]).unwrap();
    assert!(role.contains("[a/, a0) (prefix a/)"), "{role}");

    // What is taken at one member is taken at all of them, from the next request on.
    as_user(one, "root:r", &["role", "revoke-permission", "reader", "a/", "--prefix"]).unwrap();
    for endpoint in [two, three] {
        refused(as_user(endpoint, "alice:a", &["get", "a/1"]), "permission denied");
    }
    etcdctl(one, &["--user", "root:r", "user", "passwd", "alice", "--interactive=false"], "new\n").unwrap();
    refused(as_user(three, "alice:a", &["user", "get", "alice"]), "authentication failed");
    as_user(three, "alice:new", &["user", "get", "alice"]).unwrap();
    as_user(two, "root:r", &["user", "revoke-role", "alice", "reader"]).unwrap();
    as_user(two, "root:r", &["role", "delete", "reader"]).unwrap();
    as_user(two, "root:r", &["user", "delete", "alice"]).unwrap();
    assert_eq!(as_user(three, "root:r", &["auth", "disable"]), Ok("Authentication Disabled\n".to_owned()));
    assert_eq!(call(one, &["get", "a/1"]), format!("a/1\n{three}\n"));
    ensemble.stop().unwrap();
}

/// The members as etcdctl lists them. It asks any of them, whose list may be a moment old, so it is asked until `wanted` is there.
fn listed<T>(endpoints: &str, wanted: impl Fn(&[Value]) -> Option<T>) -> T {
    wait_until("the list of members", || {
        let told = etcdctl(endpoints, &["member", "list", "-w", "json"], "").unwrap();
        let list: Value = serde_json::from_str(&told).unwrap();
        wanted(list["members"].as_array().unwrap()).ok_or(told)
    })
}

/// The number of the member that is a learner.
fn learner(members: &[Value]) -> Option<String> {
    let learner = members.iter().find(|one| one["isLearner"] == true)?;
    Some(format!("{:x}", learner["ID"].as_u64()?))
}

#[test]
fn etcdctl_operates_an_ensemble() {
    let mut ensemble = Ensemble::start(3).unwrap();
    let all = ensemble.etcd().join(",");
    let call = |arguments: &[&str]| etcdctl(&all, arguments, "").unwrap();
    let read =
        |arguments: &[&str]| -> Value { serde_json::from_str(&call(&[arguments, &["-w", "json"]].concat())).unwrap() };
    call(&["put", "key", "value"]);
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("snapshot");
    etcdctl(&ensemble.members()[0].etcd, &["snapshot", "save", file.to_str().unwrap()], "").unwrap();
    let length = std::fs::metadata(&file).unwrap().len();
    assert_eq!(length % 512, 32, "{length} bytes: whole units and a checksum");

    assert_eq!(call(&["alarm", "list"]), "");
    call(&["alarm", "disarm"]);
    assert_eq!(call(&["defrag"]).lines().count(), 3);
    assert_eq!(call(&["endpoint", "status", "--cluster"]).lines().count(), 3);
    // A read makes each member catch up with the others.
    for endpoint in ensemble.etcd() {
        etcdctl(&endpoint, &["get", "key"], "").unwrap();
    }
    let hashes = read(&["endpoint", "hashkv", "--cluster"]);
    let hashes: Vec<&Value> = hashes.as_array().unwrap().iter().map(|one| &one["HashKV"]["hash"]).collect();
    assert!(hashes.len() == 3 && hashes.iter().all(|hash| *hash == hashes[0]), "{hashes:?}");

    let status = read(&["endpoint", "status"]);
    let leader = status[0]["Status"]["leader"].as_u64().unwrap();
    let member = |one: &Value| one["Status"]["header"]["member_id"].as_u64().unwrap();
    let other = status.as_array().unwrap().iter().map(member).find(|id| *id != leader).unwrap();
    assert!(call(&["move-leader", &format!("{other:x}")]).contains("Leadership transferred"));

    let added = call(&["member", "add", "fourth", "--learner", "--peer-urls=http://127.0.0.1:1"]);
    assert!(added.contains("added to cluster"), "{added}");
    let again = etcdctl(&all, &["member", "add", "x", "--peer-urls=http://127.0.0.1:1"], "").unwrap_err().to_string();
    assert!(again.contains("Peer URLs already exists"), "{again}");
    let fourth = listed(&all, learner);
    let early = etcdctl(&all, &["member", "promote", &fourth], "").unwrap_err().to_string();
    assert!(early.contains("can only promote a learner member which is in sync with leader"), "{early}");
    call(&["member", "update", &fourth, "--peer-urls=http://127.0.0.1:2"]);
    listed(&all, |members| members.iter().any(|one| one["peerURLs"][0] == "http://127.0.0.1:2").then_some(()));
    call(&["member", "remove", &fourth]);
    listed(&all, |members| (members.len() == 3).then_some(()));
    let gone = etcdctl(&all, &["member", "remove", &fourth], "").unwrap_err().to_string();
    assert!(gone.to_lowercase().contains("member not found"), "{gone}");

    ensemble.start_new("m4", &["--learner"]).unwrap();
    let m4 = listed(&all, learner);
    wait_until("the promotion", || {
        etcdctl(&all, &["member", "promote", &m4], "")
            .inspect_err(|refused| assert!(refused.to_string().contains("in sync with leader"), "{refused}"))
    });
    listed(&all, |members| (members.len() == 4 && learner(members).is_none()).then_some(()));
    ensemble.stop().unwrap();
}

#[test]
fn etcdctl_locks_elects_and_mirrors() {
    let ensemble = Ensemble::start(3).unwrap();
    let [one, two, three] = ensemble.members() else { panic!("three members were started") };
    let printed = etcdctl(&one.etcd, &["lock", "name", "echo", "held"], "").unwrap();
    assert_eq!(printed, "held\n");
    let mut holder = etcdctl_going_on(&one.etcd, &["lock", "name"]).unwrap();
    let key = holder.wait_for_line("its key", |_| true).unwrap();
    assert!(key.starts_with("name/"), "{key}");
    let mut waiting = etcdctl_going_on(&two.etcd, &["lock", "name"]).unwrap();
    drop(holder);
    etcdctl(&three.etcd, &["del", &key], "").unwrap();
    let next = waiting.wait_for_line("its key", |_| true).unwrap();
    assert_ne!(next, key);

    let mut candidate = etcdctl_going_on(&two.etcd, &["elect", "e", "me"]).unwrap();
    candidate.wait_for_line("the leader", |line| line == "me").unwrap();
    let mut observer = etcdctl_going_on(&three.etcd, &["elect", "-l", "e"]).unwrap();
    observer.wait_for_line("the leader", |line| line == "me").unwrap();

    let other = Ensemble::start(1).unwrap();
    etcdctl(&one.etcd, &["put", "m/1", "before"], "").unwrap();
    let target = &other.members()[0].etcd;
    let mut changes = etcdctl_going_on(target, &["watch", "m/", "--prefix", "--rev=2"]).unwrap();
    let arguments = ["make-mirror", "--prefix=m/", "--dest-prefix=m/", target.as_str()];
    let _mirror = etcdctl_going_on(&two.etcd, &arguments).unwrap();
    changes.wait_for_line("what was there before", |line| line == "before").unwrap();
    etcdctl(&three.etcd, &["put", "m/2", "after"], "").unwrap();
    changes.wait_for_line("what came after", |line| line == "after").unwrap();
}

/// A client's request with the metadata by which it says that it has no use for a member without a leader.
fn insisting<T>(message: T) -> tonic::Request<T> {
    let mut request = tonic::Request::new(message);
    request.metadata_mut().insert("hasleader", "true".parse().unwrap());
    request
}

#[tokio::test(flavor = "multi_thread")]
async fn who_insists_on_a_leader_is_told_when_there_is_none() {
    let mut ensemble = Ensemble::start_with_deadlines(3, &[]).unwrap();
    let address = format!("http://{}", ensemble.member("m1").etcd);
    let channel = Channel::from_shared(address).unwrap().connect().await.unwrap();
    let create = pb::WatchCreateRequest { key: b"a".to_vec(), ..Default::default() };
    let create = pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    // A stream that is never written to again, but stays open.
    let create = || tokio_stream::once(create.clone()).chain(tokio_stream::pending());
    let mut client = WatchClient::new(channel.clone());
    let mut insists = client.watch(insisting(create())).await.unwrap().into_inner();
    let mut content = client.watch(create()).await.unwrap().into_inner();
    let renewal = tokio_stream::once(pb::LeaseKeepAliveRequest { id: 7 }).chain(tokio_stream::pending());
    let mut kept = LeaseClient::new(channel.clone()).lease_keep_alive(insisting(renewal)).await.unwrap().into_inner();
    for stream in [&mut insists, &mut content] {
        assert!(stream.message().await.unwrap().unwrap().created);
    }
    assert_eq!(kept.message().await.unwrap().unwrap().ttl, 0);

    ensemble.kill("m2").unwrap();
    ensemble.kill("m3").unwrap();
    let told = |status: tonic::Status| assert_eq!((status.code(), status.message()), NO_LEADER);
    told(tokio::time::timeout(WAIT_TIMEOUT, insists.message()).await.unwrap().unwrap_err());
    told(tokio::time::timeout(WAIT_TIMEOUT, kept.message()).await.unwrap().unwrap_err());
    let get = pb::RangeRequest { key: b"a".to_vec(), serializable: true, ..Default::default() };
    told(KvClient::new(channel.clone()).range(insisting(get.clone())).await.unwrap_err());
    told(client.watch(insisting(create())).await.unwrap_err());
    KvClient::new(channel.clone()).range(get).await.unwrap();

    // Who did not insist is told what happens when there is one again.
    ensemble.restart("m2").unwrap();
    ensemble.leader_known_by("m1").unwrap();
    let put = pb::PutRequest { key: b"a".to_vec(), ..Default::default() };
    KvClient::new(channel.clone()).put(insisting(put)).await.unwrap();
    let event = tokio::time::timeout(WAIT_TIMEOUT, content.message()).await.unwrap().unwrap().unwrap();
    assert_eq!(event.events.len(), 1);
    ensemble.stop().unwrap();
}

const NO_LEADER: (tonic::Code, &str) = (tonic::Code::Unavailable, "etcdserver: no leader");

/// Posts JSON, or gets if there is none; returns the status and the body.
fn curl(url: &str, body: Option<&Value>, options: &[&str]) -> (String, String) {
    let mut command = Command::new("curl");
    command.args(["-s", "-S", "--max-time", "20", "-w", "\n%{http_code}"]).args(options).arg(url);
    if let Some(body) = body {
        command.args(["-d", &body.to_string()]);
    }
    let printed = run(&mut command, "").unwrap();
    assert!(printed.success, "{}", printed.errors);
    let (body, status) = printed.output.rsplit_once('\n').unwrap();
    (status.to_owned(), body.to_owned())
}

#[test]
fn curl_speaks_to_the_gateway() {
    let ensemble = Ensemble::start(1).unwrap();
    let base = format!("http://{}", ensemble.members()[0].etcd);
    let post = |path: &str, body: Value| -> Value {
        let (status, body) = curl(&format!("{base}/v3{path}"), Some(&body), &[]);
        assert_eq!(status, "200", "{body}");
        serde_json::from_str(&body).unwrap()
    };
    assert_eq!(post("/kv/put", json!({"key": "YQ==", "value": "MQ=="}))["header"]["revision"], "2");
    assert_eq!(post("/kv/range", json!({"key": "YQ=="}))["kvs"][0]["value"], "MQ==");
    let compare = json!({"key": "YQ==", "target": "VALUE", "result": "EQUAL", "value": "MQ=="});
    let put = json!({"requestPut": {"key": "YQ==", "value": "Mg=="}});
    assert_eq!(post("/kv/txn", json!({"compare": [compare], "success": [put]}))["succeeded"], true);
    let lease = post("/lease/grant", json!({"TTL": 60}));
    assert_eq!(post("/lease/timetolive", json!({"ID": lease["ID"]}))["grantedTTL"], "60");
    let kept = post("/lease/keepalive", json!({"ID": lease["ID"]}));
    assert_eq!(kept["result"]["TTL"], "60");
    assert_eq!(post("/cluster/member/list", json!({}))["members"].as_array().unwrap().len(), 1);
    assert_eq!(
        post("/lock/lock", json!({"name": "bA==", "lease": lease["ID"]}))["key"].as_str().map(str::len),
        Some(24)
    );
    assert_eq!(post("/auth/status", json!({}))["authRevision"], "1");
    let snapshot = curl(&format!("{base}/v3/maintenance/snapshot"), Some(&json!({})), &[]).1;
    assert!(snapshot.contains("\"blob\""), "{snapshot}");

    let (status, body) = curl(&format!("{base}/v3/kv/range"), Some(&json!({"key": ""})), &[]);
    assert_eq!(status, "400");
    assert_eq!(serde_json::from_str::<Value>(&body).unwrap()["message"], "etcdserver: key is not provided");
    // A watch streams a line for each response.
    let watch = json!({"create_request": {"key": "YQ==", "start_revision": "2"}});
    let mut watching = Command::new("curl");
    watching.args(["-s", "-N", &format!("{base}/v3/watch"), "-d", &watch.to_string()]);
    let mut watching = Process::start("curl", &mut watching).unwrap();
    let mut response =
        || -> Value { serde_json::from_str(&watching.wait_for_line("a response", |_| true).unwrap()).unwrap() };
    assert_eq!(response()["result"]["created"], true);
    assert_eq!(response()["result"]["events"].as_array().unwrap().len(), 2);

    let page = |page: &str, code: &str, expected: &str| {
        let (status, body) = curl(&format!("{base}{page}"), None, &[]);
        assert!(status == code && body.contains(expected), "{page}: {status} {body}");
    };
    page("/health", "200", "\"health\":\"true\"");
    page("/version", "200", "etcdserver");
    page("/livez", "200", "ok");
    page("/readyz", "200", "ok");
    page("/readyz?verbose", "200", "[+]linearizable_read ok");
    page("/readyz/non_learner", "200", "ok");
    page("/livez/bogus", "404", "not found");
    // With an alarm that stands, some are not well, unless they are told to look away.
    let alarm = |action: &str, alarm: &str| post("/maintenance/alarm", json!({"action": action, "alarm": alarm}));
    alarm("ACTIVATE", "NOSPACE");
    page("/health", "503", "ALARM NOSPACE");
    page("/health?exclude=NOSPACE", "200", "\"health\":\"true\"");
    page("/health?serializable=true", "503", "ALARM NOSPACE");
    alarm("DEACTIVATE", "NOSPACE");
    alarm("ACTIVATE", "CORRUPT");
    page("/readyz", "503", "[-]data_corruption failed: alarm activated: CORRUPT");
    page("/readyz?exclude=data_corruption", "200", "ok");
    page("/livez", "200", "ok");
    alarm("DEACTIVATE", "CORRUPT");
    page("/readyz", "200", "ok");
    ensemble.stop().unwrap();
}

#[test]
fn a_certificate_is_needed_and_names_its_user() {
    let folder = tempfile::tempdir().unwrap();
    let ensemble = crate::etcd_clients::certified_member(folder.path());
    let path = |name: &str| folder.path().join(name).to_str().unwrap().to_owned();
    let endpoint = format!("https://{}", ensemble.members()[0].etcd);
    let call = |name: &str, arguments: &[&str]| {
        let certificate = path(&format!("{name}.crt"));
        let key = path(&format!("{name}.key"));
        let authority = path("ca.crt");
        let certified = ["--cert", &certificate, "--key", &key, "--cacert", &authority];
        etcdctl(&endpoint, &[&certified, arguments].concat(), "").map_err(|error| error.to_string())
    };
    call("alice", &["put", "a", "1"]).unwrap();
    let authority = path("ca.crt");
    let bare =
        Command::new("curl").args(["-s", "--cacert", &authority, &format!("{endpoint}/health")]).output().unwrap();
    assert!(!bare.status.success(), "a client without a certificate was served");
    let log = || ensemble.members()[0].log();
    wait_for_words("the log", log, &["WARN", "client certificate rejected", "client=127.0.0.1:"]);
    assert!(call("alice", &["member", "list"]).unwrap().contains("https://"));

    call("root", &["user", "add", "root:r"]).unwrap();
    call("root", &["user", "add", "alice", "--no-password"]).unwrap();
    call("root", &["role", "add", "role"]).unwrap();
    call("root", &["role", "grant-permission", "role", "read", "a"]).unwrap();
    call("root", &["user", "grant-role", "alice", "role"]).unwrap();
    call("root", &["auth", "enable"]).unwrap();
    assert_eq!(call("alice", &["get", "a"]), Ok("a\n1\n".to_owned()));
    refused(call("alice", &["put", "a", "2"]), "permission denied");
    refused(call("server", &["get", "a"]), "permission denied");
    assert_eq!(call("root", &["put", "a", "2"]), Ok("OK\n".to_owned()));
    // A token says more than a certificate does.
    assert_eq!(call("alice", &["--user", "root:r", "put", "a", "3"]), Ok("OK\n".to_owned()));
    // The gateway does not take the certificate of whoever brings the request for its user.
    let certificate = path("root.crt");
    let key = path("root.key");
    let options = ["--cacert", &authority, "--cert", &certificate, "--key", &key];
    let (status, body) = curl(&format!("{endpoint}/v3/kv/range"), Some(&json!({"key": "YQ=="})), &options);
    assert_eq!(status, "400", "{body}");
    assert!(body.contains("user name is empty"), "{body}");
    ensemble.stop().unwrap();
}
