//! With the fewest keys and one login, a client on another machine gets no protected value and changes nothing. Needs root.
//!
//! The client first stores a value in each protocol of a member without logins, which proves that its requests work. Then the member
//! restarts with one login after the other, and the same requests must fail. At last the logins are off, and all values are unchanged.

use std::fs::{self, File};
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::os::fd::AsFd as _;
use std::path::PathBuf;
use std::process::Command;

use conclave_e2e::clients::etcdctl;
use conclave_e2e::kafka::stand_in::ControllerClient;
use conclave_e2e::load::open;
use conclave_e2e::process::{CommandOutput, Process, output_of, run};
use conclave_e2e::{WAIT_TIMEOUT, admin, binary, eureka, nacos, redis, rocketmq};
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::{DescribeConfigsRequest, IncrementalAlterConfigsRequest};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use serde_json::json;
use test_kit::{Authority, MemberProcess, wait_until};
use zookeeper_client::{Acls, CreateMode};

const PEER: &str = "10.0.0.1:7271";
const ADMIN: &str = "10.0.0.1:7281";
const ETCD: &str = "10.0.0.1:2379";
const ZOOKEEPER: &str = "10.0.0.1:2181";
const KAFKA: &str = "10.0.0.1:9093";
const ROCKETMQ: &str = "10.0.0.1:9876";
const NACOS: &str = "10.0.0.1:8848";
const EUREKA: &str = "10.0.0.1:8761";
const SENTINEL: &str = "10.0.0.1:26379";
const REDIS: &str = "10.0.0.1:6379";

/// The remedy for the peer port of a single member.
const CLOSED_PEER_PORT: &str = "listen.peer = '127.0.0.1:7271'";

const NACOS_LOGIN: &str = "nacos.admin_password_file = 'password'";
const EUREKA_LOGIN: &str = "eureka.user = 'app'\neureka.password_file = 'password'";

/// The value that the stranger tries to store. All values are numbers, which each protocol takes.
const CHANGED: &str = "918273645";

/// A protocol, and its anonymous client.
struct Protocol {
    name: &'static str,
    address: &'static str,
    secret: &'static str,
    /// The keys of its login.
    login: &'static [&'static str],
    /// Reads the value, and then stores this one, if there is one. Returns all that the member has answered.
    exchange: fn(Option<&str>) -> anyhow::Result<String>,
}

/// etcd comes last, because its login is in the data.
const PROTOCOLS: [Protocol; 8] = [
    Protocol {
        name: "zookeeper",
        address: ZOOKEEPER,
        secret: "731942861",
        login: &["zookeeper.required_schemes = 'sasl'", "zookeeper.sasl_users = 'users'"],
        exchange: ask_zookeeper,
    },
    Protocol {
        name: "kafka",
        address: KAFKA,
        secret: "731942862",
        login: &["kafka.sasl_users = 'users'"],
        exchange: ask_kafka,
    },
    Protocol {
        name: "rocketmq",
        address: ROCKETMQ,
        secret: "731942863",
        login: &[
            "rocketmq.tls_certificate = 'm1.pem'",
            "rocketmq.tls_key = 'm1.key'",
            "rocketmq.tls_client_authorities = 'authority.pem'",
            "rocketmq.tls_mode = 'required'",
        ],
        exchange: ask_rocketmq,
    },
    Protocol { name: "nacos", address: NACOS, secret: "731942864", login: &[NACOS_LOGIN], exchange: ask_nacos },
    Protocol { name: "eureka", address: EUREKA, secret: "731942865", login: &[EUREKA_LOGIN], exchange: ask_eureka },
    Protocol {
        name: "sentinel",
        address: SENTINEL,
        secret: "731942866",
        login: &["sentinel.password_file = 'password'"],
        exchange: ask_sentinel,
    },
    Protocol {
        name: "redis",
        address: REDIS,
        secret: "731942867",
        login: &["redis.password_file = 'password'"],
        exchange: ask_redis,
    },
    Protocol { name: "etcd", address: ETCD, secret: "731942868", login: &[], exchange: ask_etcd },
];

fn ask_etcd(value: Option<&str>) -> anyhow::Result<String> {
    let read = etcdctl(ETCD, &["get", "key"], "");
    Ok(format!("{read:?} {:?}", value.map(|value| etcdctl(ETCD, &["put", "key", value], ""))))
}

fn with_zookeeper<T>(work: impl AsyncFnOnce(zookeeper_client::Client) -> T) -> anyhow::Result<T> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let connector = zookeeper_client::Client::connector().with_session_timeout(WAIT_TIMEOUT).with_fail_eagerly();
    runtime.block_on(async { Ok(work(connector.connect(ZOOKEEPER).await?).await) })
}

fn ask_zookeeper(value: Option<&str>) -> anyhow::Result<String> {
    // A refusal ends the session, so each request has its own.
    let read = with_zookeeper(async |client| client.get_data("/key").await.map(|(data, _)| String::from_utf8(data)));
    let written = value.map(|value| {
        let created = with_zookeeper(async |client| client.create("/key", &[], &open(CreateMode::Persistent)).await);
        (created, with_zookeeper(async |client| client.set_data("/key", value.as_bytes(), None).await))
    });
    Ok(format!("{read:?} {written:?}"))
}

fn ask_kafka(value: Option<&str>) -> anyhow::Result<String> {
    const BROKERS: i8 = 4;
    let resource = DescribeConfigsResource::default().with_resource_type(BROKERS).with_configuration_keys(None);
    let request = DescribeConfigsRequest::default().with_resources(vec![resource]);
    let read = ControllerClient::open(KAFKA, WAIT_TIMEOUT)?.ask(&request, 4);
    let Some(value) = value else { return Ok(format!("{read:?}")) };

    let setting =
        AlterableConfig::default().with_name("log.retention.ms".into()).with_value(Some(value.to_owned().into()));
    let resource = AlterConfigsResource::default().with_resource_type(BROKERS).with_configs(vec![setting]);
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
    // The first fetch begins the metadata log.
    let _ = ControllerClient::open(KAFKA, WAIT_TIMEOUT)?.ask(&kafka_protocol::messages::FetchRequest::default(), 17);
    Ok(format!("{read:?} {:?}", ControllerClient::open(KAFKA, WAIT_TIMEOUT)?.ask(&request, 1)))
}

fn ask_rocketmq(value: Option<&str>) -> anyhow::Result<String> {
    const PUT_KV_CONFIG: u32 = 100;
    const GET_KV_CONFIG: u32 = 101;
    let ask = |code| {
        let frame =
            rocketmq::frame(code, &json!({"namespace": "app", "key": "key", "value": value.unwrap_or_default()}), "");
        let (header, _) = rocketmq::exchange(&mut TcpStream::connect(ROCKETMQ)?, &frame)?;
        anyhow::Ok(String::from_utf8(header)?)
    };
    Ok(format!("{:?} {:?}", ask(GET_KV_CONFIG), value.map(|_| ask(PUT_KV_CONFIG))))
}

fn ask_nacos(value: Option<&str>) -> anyhow::Result<String> {
    let client = nacos::http::Client::new(NACOS);
    let path = "/v1/cs/configs?dataId=key&group=app";
    let read = client.call("GET", path);
    Ok(format!("{read:?} {:?}", value.map(|value| client.call("POST", &format!("{path}&content={value}")))))
}

fn ask_eureka(value: Option<&str>) -> anyhow::Result<String> {
    let mut client = eureka::http::Client::new(EUREKA);
    let read = client.json("/instances/one");
    let Some(value) = value else { return Ok(format!("{read:?}")) };

    let mut registration = eureka::registration("app", "one", 1);
    registration["instance"]["leaseInfo"]["durationInSecs"] = 3600.into();
    registration["instance"]["metadata"]["key"] = value.into();
    Ok(format!("{read:?} {:?}", client.register(&registration)))
}

fn ask_sentinel(value: Option<&str>) -> anyhow::Result<String> {
    let mut client = redis::Client::connect(SENTINEL)?;
    let read = client.call(&["SENTINEL", "MASTER", "set"])?;
    if let Some(value) = value {
        client.call(&["SENTINEL", "MONITOR", "set", "127.0.0.1", "1", "1"])?;
        client.call(&["SENTINEL", "SET", "set", "failover-timeout", value])?;
    }
    Ok(format!("{:?}", read.field("failover-timeout")))
}

fn ask_redis(value: Option<&str>) -> anyhow::Result<String> {
    let mut client = redis::Client::connect(REDIS)?;
    let read = client.call(&["GET", "key"])?;
    if let Some(value) = value {
        client.call(&["SET", "key", value])?;
    }
    Ok(format!("{:?}", read.text()))
}

/// The member's machine at 10.0.0.1, and the stranger's at 10.0.0.2. The test's thread and its programs run on the stranger's.
struct Site {
    member: Option<MemberProcess>,
    /// Each holds a network namespace.
    machines: [Process; 2],
    /// Its folder has all files.
    authority: Authority,
}

impl Site {
    fn new() -> Site {
        let machines = [(); 2].map(|()| {
            let mut holder =
                Process::start("a machine", Command::new("unshare").args(["--net", "sh", "-c", "echo ready; cat"]))
                    .unwrap();
            holder.wait_for_line("a namespace, which takes the rights of root", |line| line == "ready").unwrap();
            holder
        });
        let site = Site { member: None, machines, authority: Authority::default() };
        let cable = format!("link add wire type veth peer name wire netns {}\n", site.machines[1].number());
        for (machine, first) in [(0, cable.as_str()), (1, "")] {
            site.enter(machine);
            let lines =
                format!("{first}address add 10.0.0.{}/24 dev wire\nlink set wire up\nlink set lo up\n", machine + 1);
            output_of(Command::new("ip").args(["-batch", "-"]), &lines).unwrap();
        }

        site.authority.sign("m1", "10.0.0.1", None);
        fs::write(site.file("password"), "a-long-password\n").unwrap();
        fs::write(site.file("users"), "app:a-long-password\n").unwrap();
        site
    }

    fn enter(&self, machine: usize) {
        let namespace = File::open(format!("/proc/{}/ns/net", self.machines[machine].number())).unwrap();
        move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network)).unwrap();
    }

    fn on_the_members_machine<T>(&self, work: impl FnOnce() -> T) -> T {
        self.enter(0);
        let result = work();
        self.enter(1);
        result
    }

    fn file(&self, name: &str) -> PathBuf {
        self.authority.folder().join(name)
    }

    fn conclave(&self, words: &str) -> CommandOutput {
        run(Command::new(binary()).args(words.split(' ')).current_dir(self.authority.folder()), "").unwrap()
    }

    fn configure(&self, keys: &[&str]) {
        let mut text = format!("ensemble = 'e'\nmember = 'm1'\ndata = 'data'\n{}\n", keys.join("\n"));
        text += &format!("[[members]]\nid = 1\nname = 'm1'\npeer = '{PEER}'\nadmin = '{ADMIN}'\n");
        text.extend(PROTOCOLS.iter().map(|protocol| format!("{} = '{}'\n", protocol.name, protocol.address)));
        fs::write(self.file("m1.toml"), text).unwrap();
    }

    /// The check and the start refuse these keys, and name the line that accepts the risk, the other remedy, and the upgrade step.
    fn assert_refused(&self, keys: &[&str], remedies: [&str; 2]) {
        self.configure(keys);
        for command in ["config check --config m1.toml", "serve --config m1.toml"] {
            let refused = self.conclave(command);
            let names_all = remedies.iter().chain(&["CHANGELOG.md"]).all(|words| refused.errors.contains(words));
            assert!(!refused.success && names_all, "{command} with {keys:?}: {refused:?}");
        }
    }

    fn restart(&mut self, keys: &[&str]) {
        self.member = None;
        self.configure(keys);
        let member =
            self.on_the_members_machine(|| MemberProcess::serve(&mut Command::new(binary()), &self.file("m1.toml")));
        wait_until("a member that serves", || {
            let is_healthy = admin::get(ADMIN, "/health").is_ok_and(|(status, _)| status == 200);
            let listens = PROTOCOLS.iter().all(|protocol| TcpStream::connect(protocol.address).is_ok());
            if is_healthy && listens { Ok(()) } else { Err(member.log()) }
        });
        self.member = Some(member);
    }

    /// Tries the protocol's own port, and each way around it.
    fn assert_protected(&self, protocol: &Protocol) {
        let name = protocol.name;
        for command in [
            "snapshot save taken".to_owned(),
            format!("snapshot load --protocol {name} --replace --allow-empty --yes empty"),
            "member add m2 --set peer=10.0.0.2:7271 --set admin=10.0.0.2:7281".to_owned(),
            "console".to_owned(),
        ] {
            let refused = self.conclave(&format!("{command} --admin {ADMIN}"));
            assert!(!refused.success && refused.errors.contains("needs the role"), "{name}: {command}: {refused:?}");
        }
        assert!(TcpStream::connect(PEER).is_err(), "{name}: the peer port is open");

        let mut answers = vec![(protocol.exchange)(Some(CHANGED)).unwrap()];
        let others = PROTOCOLS.iter().filter(|other| other.name != name);
        answers.extend(others.map(|other| (other.exchange)(None).unwrap()));
        answers.push(format!("{:?}", self.conclave(&format!("data get {name}/key --admin {ADMIN}"))));
        let pages = ["/status", "/view", "/metrics", "/diary", "/slow", "/audit", "/settings", "/console/timeline"];
        let own_pages = [format!("/view/{name}"), format!("/console/data?protocol={name}")];
        let pages = pages.into_iter().chain(own_pages.iter().map(String::as_str));
        answers.extend(pages.map(|page| admin::get(ADMIN, page).unwrap().1));
        for answer in answers {
            assert!(!answer.contains(protocol.secret), "{name}: {answer}");
        }
    }
}

fn assert_values_are_stored() {
    for protocol in &PROTOCOLS {
        wait_until(&format!("the value of {}", protocol.name), || {
            let answer = (protocol.exchange)(None).unwrap();
            if answer.contains(protocol.secret) { Ok(()) } else { Err(answer) }
        });
    }
}

/// Anybody can do this on a port without certificates.
fn become_root_of_etcd() -> anyhow::Result<String> {
    // The user may exist.
    let _ = etcdctl(ETCD, &["user", "add", "root:own"], "");
    etcdctl(ETCD, &["user", "grant-role", "root", "root"], "")?;
    etcdctl(ETCD, &["auth", "enable"], "")
}

fn as_root(words: &[&str]) -> anyhow::Result<String> {
    etcdctl(ETCD, &[&["--user=root:own"], words].concat(), "")
}

/// The test runs on a thread of its own, so that no later test finds itself in its network.
fn on_a_site(test: impl FnOnce(&mut Site) + Send + 'static) {
    std::thread::spawn(|| test(&mut Site::new())).join().unwrap();
}

#[test]
fn no_port_bypasses_the_login_of_another() {
    on_a_site(|site| {
        site.restart(&[]);
        let saved = site.on_the_members_machine(|| site.conclave("snapshot save empty --config m1.toml"));
        assert!(saved.success, "a program on the member's machine is an operator: {saved:?}");
        // A healthy member may still refuse a write: Kafka's controller first begins its epoch.
        for protocol in &PROTOCOLS {
            wait_until(&format!("a write to {}", protocol.name), || {
                let answer = (protocol.exchange)(Some(protocol.secret)).unwrap();
                if answer.contains(protocol.secret) { Ok(()) } else { Err(answer) }
            });
        }
        assert_values_are_stored();

        let (etcd, others) = PROTOCOLS.split_last().unwrap();
        for protocol in others {
            site.assert_refused(protocol.login, ["tls_optional = true", "peers.tls_certificate"]);
            let mut keys = [protocol.login, &[CLOSED_PEER_PORT]].concat();
            if ["nacos", "eureka"].contains(&protocol.name) {
                site.assert_refused(&keys, ["login_optional = true", "set a password file"]);
                keys = vec![NACOS_LOGIN, EUREKA_LOGIN, CLOSED_PEER_PORT];
            }
            site.restart(&keys);
            site.assert_protected(protocol);
        }

        // A new member would get the data of Redis.
        become_root_of_etcd().unwrap();
        let refusal = as_root(&["member", "add", "m2", "--learner", "--peer-urls=http://10.0.0.2:7271"]).unwrap_err();
        assert!(refusal.to_string().contains("another protocol has a login"), "{refusal}");

        site.restart(&[CLOSED_PEER_PORT]);
        site.assert_protected(etcd);

        as_root(&["auth", "disable"]).unwrap();
        site.restart(&["nacos.authentication = false"]);
        assert_values_are_stored();
    });
}

#[test]
fn an_open_peer_port_stops_a_new_login_of_etcd_and_is_named_beside_a_login_in_the_data() {
    on_a_site(|site| {
        let warns = |site: &Site, protocols: &str| {
            let (_, view) = admin::get(ADMIN, "/view").unwrap();
            let status = site.conclave(&format!("status --admin {ADMIN}")).output;
            assert_eq!(view.contains("wide_access"), status.contains("the peer port has no TLS"), "{status}");
            view.contains(&format!("bypass the login of {protocols}"))
        };
        site.restart(&[]);
        let refusal = become_root_of_etcd().unwrap_err().to_string();
        assert!(refusal.contains("tls_optional = true") && refusal.contains("peers.tls_certificate"), "{refusal}");
        assert!(!warns(site, ""));

        let closed = CreateMode::Persistent.with_acls(Acls::anyone_read());
        with_zookeeper(async |client| client.create("/closed", &[], &closed).await).unwrap().unwrap();
        assert!(warns(site, "zookeeper:"));
        let mut socket = TcpStream::connect(ZOOKEEPER).unwrap();
        socket.write_all(b"dump").unwrap();
        let mut dump = String::new();
        socket.read_to_string(&mut dump).unwrap();
        assert!(dump.contains("not in the whitelist"), "{dump}");

        site.restart(&["peers.tls_optional = true"]);
        become_root_of_etcd().unwrap();
        assert!(!warns(site, ""));
        site.restart(&[]);
        assert!(warns(site, "etcd, zookeeper:"));
    });
}
