//! The checks of what `archives/clients.py` has written through each protocol, and new writes.

use serde_json::{Value, json};
use test_kit::wait_until;

use super::cluster::Cluster;
use super::wire::{self, contains};

/// The old release has written the same data twice, under these names: before its last snapshot, and behind it.
const PARTS: [&str; 2] = ["snapshot", "log"];

/// The requests of RocketMQ.
const PUT_KV_CONFIG: i32 = 100;
const GET_KV_CONFIG: i32 = 101;

/// `conclave data` at one member. No word of a line has a space.
#[derive(Clone, Copy)]
struct Client<'a> {
    cluster: &'a Cluster,
    member: usize,
}

impl Client<'_> {
    fn run(self, line: &str) -> Result<Vec<Value>, String> {
        let words: Vec<&str> = ["data"].into_iter().chain(line.split(' ')).collect();
        let output = self.cluster.command(self.member, &words);
        if !output.status.success() {
            return Err(String::from_utf8_lossy(&output.stderr).into_owned());
        }
        let values = serde_json::Deserializer::from_slice(&output.stdout).into_iter();
        Ok(values.map(|value| value.expect("it is JSON")).collect())
    }

    fn lines(self, line: &str) -> Vec<Value> {
        self.run(line).unwrap_or_else(|error| panic!("{line}: {error}"))
    }

    fn get(self, arguments: &str) -> Value {
        self.lines(&format!("get {arguments}")).remove(0)
    }

    /// All values of an item, the newest first.
    fn history(self, arguments: &str) -> Value {
        self.lines(&format!("history {arguments}")).iter().map(|version| version["value"].clone()).collect()
    }

    #[track_caller]
    fn is_refused(self, arguments: &str, reason: &str) {
        let error = self.run(&format!("get {arguments}")).expect_err(arguments);
        assert!(error.contains(reason), "{arguments}: {error}");
    }

    fn address(&self, port: &str) -> &str {
        self.cluster.address(self.member, port)
    }
}

/// Checks all old data that a backup has too.
pub(super) fn check_old(cluster: &Cluster, member: usize) {
    let client = Client { cluster, member };
    assert_eq!(client.get("etcd/last --user root:secret")["value"], "missed by m3");

    for part in PARTS {
        check_etcd(client, part);
        check_zookeeper(client, part);
        if cluster.serves("kafka") {
            check_kafka(client, part);
            check_rocketmq(client, part);
        }
        if cluster.serves("nacos") {
            check_registries(client, part);
            check_redis(client, part);
            check_placement(client, part);
        }
    }
}

/// Checks what a restore does not keep: the history, and the epochs of placement.
pub(super) fn check_history(cluster: &Cluster, member: usize) {
    let client = Client { cluster, member };
    let compacted = cluster.facts["compacted"].as_u64().expect("it is a number");
    client.is_refused(&format!("etcd/filler --version {} --user root:secret", compacted - 1), "compacted");

    for part in PARTS {
        let facts = &cluster.facts[part];
        let then = client.get(&format!("etcd/{part}/deleted --version {} --user root:secret", facts["revision"]));
        assert_eq!(then["value"], "gone");
        assert_eq!(client.history(&format!("etcd/{part}/key --user root:secret")), json!(["second", "first"]));
        assert_eq!(client.history(&format!("etcd/{part}/deleted --user root:secret")), json!([null, "gone"]));
        assert_eq!(client.history(&format!("zookeeper/{part}")), json!(["second", "first"]));
        if cluster.serves("nacos") {
            assert_eq!(assignment(client, part)["epoch"], facts["epoch"]);
        }
    }
}

fn check_etcd(client: Client<'_>, part: &str) {
    let login = format!("--user {part}:secret");
    let keys = client.lines(&format!("ls etcd/{part}/ {login}"));
    let names: Value = keys.iter().map(|key| key["name"].clone()).collect();
    assert_eq!(names, json!([format!("{part}/key"), format!("{part}/leased")]));
    assert_eq!(client.get(&format!("etcd/{part}/key {login}"))["value"], "second");
    client.is_refused(&format!("etcd/last {login}"), "permission denied");

    let lease = client.cluster.facts[part]["lease"].as_str().expect("it is text");
    let lease = format!("{:x}", lease.parse::<u64>().expect("it is a number"));
    let leased = client.get(&format!("etcd/{part}/leased {login}"));
    let shown = leased["fields"]["lease"].as_str().expect("the key has a lease");
    assert_eq!(shown.trim_start_matches('0'), lease);
    let lease = client.get(&format!("etcd/{shown} --collection leases --user root:secret"));
    assert_eq!(lease["fields"]["ttl_seconds"], 1_000_000);
}

fn check_zookeeper(client: Client<'_>, part: &str) {
    let node = client.get(&format!("zookeeper/{part}"));
    assert_eq!((&node["value"], &node["fields"]["version"]), (&json!("second"), &json!(1)));
    assert_eq!(client.get(&format!("zookeeper/{part}/private --user {part}:secret"))["value"], "hidden");
    client.is_refused(&format!("zookeeper/{part}/private"), "NoAuth");

    let facts = &client.cluster.facts[part];
    let session = facts["session"].as_i64().expect("it is a number");
    let password: Vec<u8> = serde_json::from_value(facts["session_password"].clone()).expect("these are bytes");
    assert_eq!(client.get(&format!("zookeeper/{part}/ephemeral"))["fields"]["session"], format!("{session:#x}"));
    assert!(wire::resumes_session(client.address("zookeeper"), session, &password), "the session has ended");
}

fn check_kafka(client: Client<'_>, part: &str) {
    let topic = client.get(&format!("kafka/{part}"));
    assert_eq!((&topic["value"], &topic["fields"]["partitions"]), (&json!("retention.ms=1234567\n"), &json!(2)));
    assert!(contains(&wire::kafka_acls(client.address("kafka")), &format!("User:{part}")), "the ACL is missing");

    // The controller becomes active some time after its member leads.
    wait_until("the SCRAM user in the metadata", || {
        let metadata = wire::kafka_metadata(client.cluster.address(client.cluster.leader(), "kafka"));
        contains(&metadata, &format!("{part}\x01\x05salt"))
    });
}

/// The route of the broker is not checked, because it ends once its broker stays silent.
fn check_rocketmq(client: Client<'_>, part: &str) {
    check_rocketmq_setting(client, part);
    assert_eq!(client.get(&format!("rocketmq/{part}"))["fields"]["replicas"], json!([1]));
}

fn check_rocketmq_setting(client: Client<'_>, name: &str) {
    let fields = json!({"namespace": "settings", "key": name});
    let response = wire::rocketmq(client.address("rocketmq"), GET_KV_CONFIG, &fields);
    assert!(contains(&response, &format!("value-of-{name}")), "{}", String::from_utf8_lossy(&response));
}

fn check_registries(client: Client<'_>, part: &str) {
    let login = format!("--user {part}:secret");
    assert_eq!(client.get(&format!("nacos/{part}/group/key {login}"))["value"], "second");
    assert_eq!(client.history(&format!("nacos/{part}/group/key {login}")), json!(["second", "first"]));
    client.is_refused(&format!("nacos/public/group/key {login}"), "lacks the permission");
    let service = client.get(&format!("nacos/{part}/DEFAULT_GROUP/service --collection services {login}"));
    assert_eq!(service["fields"]["instances"], 1);

    let instance = client.get(&format!("eureka/{}/instance-of-{part} --user eureka:secret", part.to_uppercase()));
    assert_eq!(instance["fields"]["override"], "OUT_OF_SERVICE");
}

fn check_redis(client: Client<'_>, part: &str) {
    let lock = client.get(&format!("redis/{part}"));
    assert!(lock["value"] == "held" && lock["fields"]["remaining_milliseconds"].is_u64(), "{lock}");
    assert_eq!(client.get(&format!("sentinel/{part}"))["fields"]["down_after_milliseconds"], 3_600_000);
}

fn check_placement(client: Client<'_>, part: &str) {
    assert_eq!(assignment(client, part)["role"], "primary");
    assert_eq!(client.get(&format!("placement/{part} --user root:secret"))["fields"]["workers"], 1);
}

fn assignment(client: Client<'_>, part: &str) -> Value {
    let key = client.get(&format!("etcd//conclave/placement/{part}/assignments/a/item-0 --user root:secret"));
    serde_json::from_str(key["value"].as_str().expect("it is text")).expect("it is JSON")
}

/// Writes items of this name through each protocol of the release.
pub(super) fn write(cluster: &Cluster, member: usize, name: &str) {
    let client = Client { cluster, member };
    client.lines(&format!("put etcd/{name} {name} --user root:secret"));
    client.lines(&format!("put zookeeper/{name} {name}"));

    if cluster.serves("kafka") {
        const NOT_CONTROLLER: i16 = 41;
        let code = wait_until("an active controller", || {
            let code = wire::create_kafka_acl(cluster.address(cluster.leader(), "kafka"), name);
            (code != NOT_CONTROLLER).then_some(code)
        });
        assert_eq!(code, 0);

        let fields = json!({"namespace": "settings", "key": name, "value": format!("value-of-{name}")});
        let response = wire::rocketmq(client.address("rocketmq"), PUT_KV_CONFIG, &fields);
        assert!(contains(&response, "\"code\":0"), "{}", String::from_utf8_lossy(&response));
    }

    if cluster.serves("nacos") {
        client.lines(&format!("put nacos/log/group/{name} {name} --user nacos:secret"));
        assert_eq!(wire::first_line(client.address("redis"), &format!("SET {name} {name}\r\n")), "+OK");
        let option = format!("SENTINEL SET log auth-user {name}\r\n");
        assert_eq!(wire::first_line(client.address("sentinel"), &option), "+OK");

        let eureka = client.address("eureka");
        let headers = format!("Host: {eureka}\r\nAuthorization: Basic ZXVyZWthOnNlY3JldA==\r\nContent-Length: 0");
        let request = format!("PUT /eureka/apps/LOG/instance-of-log/metadata?{name}=set HTTP/1.1\r\n{headers}\r\n\r\n");
        assert_eq!(wire::first_line(eureka, &request), "HTTP/1.1 200 OK");
    }
}

/// Checks the items of [`write`]. Sentinel's option is left out, because each write replaces it.
pub(super) fn check_written(cluster: &Cluster, member: usize, name: &str) {
    let client = Client { cluster, member };
    // This read waits for all acknowledged writes, so the member has them for the plain requests too.
    assert_eq!(client.get(&format!("etcd/{name} --user root:secret"))["value"], name);
    assert_eq!(client.get(&format!("zookeeper/{name}"))["value"], name);

    if cluster.serves("kafka") {
        assert!(contains(&wire::kafka_acls(client.address("kafka")), &format!("User:{name}\0")), "the ACL is missing");
        check_rocketmq_setting(client, name);
    }

    if cluster.serves("nacos") {
        assert_eq!(client.get(&format!("nacos/log/group/{name} --user log:secret"))["value"], name);
        assert_eq!(client.get(&format!("redis/{name}"))["value"], name);
        let instance = client.get("eureka/LOG/instance-of-log --user eureka:secret");
        assert!(
            instance["value"].as_str().is_some_and(|metadata| metadata.contains(&format!("\"{name}\""))),
            "{instance}"
        );
    }
}
