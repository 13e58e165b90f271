//! `conclave import follow nacos` on real members, with a second cluster as the old servers.

use std::collections::BTreeSet;
use std::io::{BufRead as _, BufReader, ErrorKind, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

use conclave_e2e::admin;
use conclave_e2e::ensemble::{Ensemble, Member};
use conclave_e2e::nacos::http::Client;
use serde_json::{Value, json};
use test_kit::Relay;
use test_kit::{free_address, wait_until};

use crate::backups::refused;
use crate::storage::{conclave, text, wait_for_words, well};

const PASSWORD: &str = "password-of-the-old-servers";
const LOGINS: &[&str] = &["nacos.authentication=true", "nacos.health_checks=false"];
const CONFIG: &str = "/v1/cs/configs?tenant=dev&group=G&dataId=";
/// These instances need no beat for an hour.
const INSTANCE: &str = "/v1/ns/instance?ip=127.0.0.1&metadata=\
    preserved.heart.beat.timeout%3D3600000,preserved.ip.delete.timeout%3D3600000&serviceName=";

/// A member, and the token of its administrator.
struct Side(Client, String);

impl Side {
    fn of(member: &Member) -> Side {
        let client = Client::new(&member.nacos);
        let token = wait_until("a login", || {
            client.call("POST", &format!("/v1/auth/users/admin?password={PASSWORD}")).ok();
            client.login(PASSWORD)
        });
        Side(client, token)
    }

    fn call(&self, method: &str, path: &str) -> anyhow::Result<String> {
        self.0.call(method, &format!("{path}&accessToken={}", self.1))
    }

    fn ask(&self, method: &str, path: &str) -> String {
        wait_until(path, || self.call(method, path))
    }

    fn ports(&self, service: &str) -> Vec<u64> {
        wait_until(service, || self.0.healthy_ports(&format!("{service}&accessToken={}", self.1)))
    }

    fn wait_for_ports(&self, service: &str, ports: &[u64]) {
        wait_until(&format!("the ports {ports:?}"), || self.ports(service) == ports);
    }

    fn wait_for_config(&self, name: &str, words: &str) {
        let read = || self.call("GET", &format!("{CONFIG}{name}")).unwrap_or_else(|error| error.to_string());
        wait_for_words(name, read, &[words]);
    }
}

fn follow<'a>(member: &'a Member, arguments: &[&'a str]) -> Vec<&'a str> {
    [&["import", "follow", "nacos", "--admin", &member.admin], arguments].concat()
}

#[test]
fn a_bridge_shares_instances_and_configurations_through_a_dead_leader_and_a_cut_link() {
    let source = Ensemble::start_with(1, LOGINS).unwrap();
    let mut target = Ensemble::start_with(3, LOGINS).unwrap();
    let old = Side::of(&source.members()[0]);
    let member = target.member("m2").clone();
    let new = Side::of(&member);
    let link = Relay::start(source.members()[0].nacos.clone()).unwrap();
    old.ask("POST", "/v1/console/namespaces?customNamespaceId=dev&namespaceName=Development");
    for (name, content) in [("a", "first"), ("a", "second"), ("gone", "soon")] {
        old.ask("POST", &format!("{CONFIG}{name}&content={content}"));
    }
    old.ask("POST", &format!("{INSTANCE}web&port=1"));
    old.ask("POST", &format!("{INSTANCE}store&port=5&ephemeral=false"));
    let file = target.data().join("password");
    std::fs::write(&file, PASSWORD).unwrap();
    let begin = [link.address.as_str(), "--username", "nacos", "--password-file", text(&file)];
    assert!(well(&follow(&member, &[&begin[..], &["--dry-run"]].concat())).contains("2 configurations"));
    assert!(well(&follow(&member, &["--status"])).starts_with("There is no bridge"));
    target.make_leader("m1").unwrap();
    assert!(well(&follow(&member, &begin)).contains("on the old servers: public/DEFAULT_GROUP/web\n"));
    assert_eq!((new.ports("web"), new.ports("store")), (vec![1], vec![5]));
    assert!(new.ask("GET", "/v1/cs/history?tenant=dev&group=G&dataId=a&search=accurate").contains("\"totalCount\":3"));
    let status = || conclave(&["status", "--admin", &member.admin]).output;
    wait_for_words("status", status, &["register at the old servers: 1 (service/public/DEFAULT_GROUP/web)"]);

    new.ask("POST", &format!("{INSTANCE}web&port=2"));
    old.wait_for_ports("web", &[1, 2]);
    target.kill("m1").unwrap();
    old.ask("DELETE", &format!("{CONFIG}gone"));
    new.wait_for_config("gone", "404");
    assert_eq!([old.ports("web"), new.ports("web")], [[1, 2], [1, 2]]);
    new.ask("POST", &format!("{CONFIG}a&content=third"));
    assert_eq!([&old, &new].map(|side| side.ask("GET", &format!("{CONFIG}a"))), ["third", "third"]);
    let stale = new.call("POST", &format!("{CONFIG}a&content=other&casMd5={}", "0".repeat(32)));
    assert!(stale.unwrap_err().to_string().contains("Cas publish fail"));
    assert!(refused(&follow(&member, &["--finish"])).contains("applications still register at the old servers"));

    link.switch_to(&free_address());
    wait_for_words("status", status, &["bridges to the old servers that are broken: 1"]);
    assert_eq!([old.ports("web"), new.ports("web")], [[1, 2], [1, 2]]);
    assert!(new.call("POST", &format!("{CONFIG}a&content=lost")).unwrap_err().to_string().contains("503"));
    let shown =
        status() + &well(&follow(&member, &["--status"])) + &well(&["why", "nacos/bridge", "--admin", &member.admin]);
    link.switch_to(&member.nacos);
    wait_for_words("the circle", || well(&follow(&member, &["--status"])), &["this address leads to the members"]);
    old.ask("POST", &format!("{CONFIG}a&content=fourth"));
    old.ask("DELETE", &format!("{INSTANCE}web&port=1"));
    link.switch_to(&source.members()[0].nacos);
    new.wait_for_config("a", "fourth");
    new.wait_for_ports("web", &[2]);
    wait_for_words("the bridge", || well(&follow(&member, &["--status"])), &["works"]);

    well(&follow(&member, &["--finish"]));
    new.ask("POST", &format!("{CONFIG}a&content=fifth"));
    assert_eq!([&old, &new].map(|side| side.ask("GET", &format!("{CONFIG}a"))), ["fourth", "fifth"]);
    assert_eq!(new.ports("store"), [5]);
    wait_until("the audit line", || target.members().iter().any(|one| one.log().contains("EndBridge")));
    assert!(!target.members().iter().map(Member::log).chain([shown]).any(|text| text.contains(PASSWORD)));
}

#[test]
fn a_bridge_notices_a_wrong_key_for_tokens_and_a_new_password_of_its_user() {
    let source = Ensemble::start_with(1, LOGINS).unwrap();
    let old = Side::of(&source.members()[0]);
    let [password, key] = ["old.password", "old.key"].map(|name| source.data().join(name));
    std::fs::write(&password, PASSWORD).unwrap();
    std::fs::write(&key, "TheKeyOfAnotherInstallationTheKeyOfAnotherI=").unwrap();
    let begin = [source.members()[0].nacos.as_str(), "--username", "nacos", "--password-file", text(&password)];
    let start = |settings: &[&str]| {
        let target = Ensemble::start_with(1, &[LOGINS, settings].concat()).unwrap();
        Side::of(&target.members()[0]);
        target
    };

    let with_key = format!("nacos.previous_token_key_file={}", key.display());
    let target = start(&[&with_key, "nacos.previous_token_key_until=9000-01-01"]);
    let refusal = refused(&follow(&target.members()[0], &begin));
    assert!(refusal.contains("sign tokens with another key"), "{refusal}");

    let target = start(&[]);
    let member = &target.members()[0];
    well(&follow(member, &begin));
    old.call("PUT", "/v1/auth/users?username=nacos&newPassword=another-password").unwrap();
    // A member, unlike Nacos, ends the tokens of the old password at once.
    wait_for_words("the bridge", || well(&follow(member, &["--status"])), &["password"]);
}

#[test]
fn an_abandoned_bridge_keeps_the_configurations_and_drops_the_copies() {
    let source = Ensemble::start(1).unwrap();
    let target = Ensemble::start(1).unwrap();
    let link = Relay::start(source.members()[0].nacos.clone()).unwrap();
    let address = link.address.as_str();
    let member = &target.members()[0];
    let [old, new] = [address, &member.nacos].map(|address| Side(Client::new(address), String::new()));
    old.ask("POST", &format!("{INSTANCE}web&port=1"));
    for name in ["a", "b", "c"] {
        old.ask("POST", &format!("{CONFIG}{name}&content=one"));
    }
    assert!(well(&["import", "nacos", address, "--namespace", "dev", "--dry-run"]).contains("3 configurations"));
    well(&follow(member, &[address, "--namespace", "dev"]));
    assert_eq!(new.ports("web"), [1]);

    // A server that has lost its database deletes nothing.
    let empty = Ensemble::start(1).unwrap();
    let lost = Side(Client::new(&empty.members()[0].nacos), String::new());
    lost.ask("POST", &format!("{INSTANCE}web&port=1"));
    link.switch_to(&empty.members()[0].nacos);
    let report = well(&follow(member, &[address, "--namespace", "dev"]));
    assert!(report.contains("the old servers lack 3 of 3"), "{report}");
    well(&follow(member, &["--abandon"]));
    new.wait_for_ports("web", &[]);
    assert_eq!(new.ask("GET", &format!("{CONFIG}a")), "one");
}

#[test]
fn a_restored_cluster_leaves_the_old_servers_alone_until_its_operator_begins_the_bridge() {
    let source = Ensemble::start(1).unwrap();
    let mut target = Ensemble::start(1).unwrap();
    let address = source.members()[0].nacos.as_str();
    let member = &target.members()[0].clone();
    let [old, new] = [address, &member.nacos].map(|address| Side(Client::new(address), String::new()));
    old.ask("POST", &format!("{CONFIG}a&content=one"));
    well(&follow(member, &[address, "--namespace", "dev"]));
    let backup = target.data().join("backup");
    well(&["snapshot", "save", "--admin", &member.admin, text(&backup)]);
    target.kill(&member.name).unwrap();
    std::fs::remove_dir_all(&member.data).unwrap();
    well(&["snapshot", "restore", text(&backup), "--config", text(&member.config)]);
    target.restart(&member.name).unwrap();
    let status = || conclave(&follow(member, &["--status"])).output;
    wait_for_words("the bridge", status, &["is from a backup of another cluster"]);
    assert!(new.call("POST", &format!("{CONFIG}a&content=trial")).is_err());
    assert_eq!(old.ask("GET", &format!("{CONFIG}a")), "one");
    well(&follow(member, &[address, "--namespace", "dev"]));
    new.ask("POST", &format!("{CONFIG}a&content=two"));
    assert_eq!(old.ask("GET", &format!("{CONFIG}a")), "two");
}

/// The stages of a stand-in for Nacos 2.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
enum Stage {
    /// It demands no login.
    Open,
    First,
    /// It answers no registration. A list that is requested while one hangs begins the next stage.
    Hanging,
    /// Its service has a new instance.
    Deployed,
    /// It has a beta variant, labels and a user.
    Changed,
    /// One server lists the configuration, and another one lacks it.
    Split,
    WithoutDatabase,
}

fn answer_of_nacos(stage: Stage, target: &str) -> Option<Value> {
    let (path, query) = target.strip_prefix("/nacos/v1/")?.split_once('?')?;
    let page = |items: &[Value]| json!({"totalCount": items.len(), "pageItems": items});
    let has = |words| query.contains(words);
    let is_changed = stage >= Stage::Changed;
    // The password is U*U.
    let user = json!({"username": "app", "password": "$2a$05$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW"});
    let port = if matches!(stage, Stage::Deployed | Stage::WithoutDatabase) { 2 } else { 1 };
    let host = json!({"ip": "127.0.0.1", "port": port,
        "clusterName": "DEFAULT", "weight": 1.0, "healthy": true, "enabled": true, "ephemeral": true});
    Some(match path {
        "ns/catalog/services" if has("=public") => page(&[json!({"name": "web", "groupName": "DEFAULT_GROUP"})]),
        "ns/catalog/services" => page(&[]),
        "ns/catalog/service" => json!({"service": {}, "clusters": [{"name": "DEFAULT"}]}),
        "ns/catalog/instances" => page(&[host]),
        "ns/instance/list" => json!({"hosts": [host]}),
        _ if stage == Stage::WithoutDatabase => return None,
        "console/namespaces" => json!({"data": [{"namespace": ""}, {"namespace": "dev"}]}),
        "cs/configs" if has("beta=true") => {
            json!({"data": is_changed.then(|| json!({"content": "trial", "betaIps": "127.0.0.9"}))})
        }
        "cs/configs" if has("show=all") && stage == Stage::Split => Value::Null,
        "cs/configs" if has("show=all") => json!({"content": "one", "configTags": is_changed.then_some("label")}),
        "cs/configs" if has("tenant=dev") => page(&[json!({"group": "G", "dataId": "a", "content": "one"})]),
        "auth/users" if is_changed => page(&[user]),
        _ => page(&[]),
    })
}

fn is_open(stream: &TcpStream) -> bool {
    stream.set_nonblocking(true).is_ok()
        && stream.peek(&mut [0]).is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
}

/// Serves until the test ends.
fn stand_in(stage: Arc<Mutex<Stage>>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    std::thread::spawn(move || {
        let mut hung: Option<TcpStream> = None;
        for mut stream in listener.incoming().flatten() {
            let mut reader = BufReader::new(&stream);
            let head: Vec<String> =
                reader.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
            let header = |name| head.iter().find_map(|line| line.strip_prefix(name));
            let length = header("content-length: ").map_or(0, |length| length.parse().unwrap());
            let _ = reader.read_exact(&mut vec![0; length]);
            let target = head.first().and_then(|line| line.split(' ').nth(1)).unwrap_or_default();
            if target.contains("withInstances=true") && hung.as_ref().is_some_and(is_open) {
                *stage.lock().unwrap() = Stage::Deployed;
            }
            let stage = *stage.lock().unwrap();
            if matches!(stage, Stage::Hanging | Stage::Deployed) && target.ends_with("/ns/instance") {
                hung = Some(stream);
                continue;
            }
            let (code, body) = match answer_of_nacos(stage, target) {
                _ if target.ends_with("/login") => (200, json!({"accessToken": "token"}).to_string()),
                _ if stage != Stage::Open && header("authorization: ").is_none() => (403, String::new()),
                Some(Value::Null) => (200, String::new()),
                Some(body) => (200, body.to_string()),
                None => (500, String::new()),
            };
            let _ = write!(
                stream,
                "HTTP/1.1 {code} X\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}",
                body.len()
            );
        }
    });
    address
}

#[test]
fn a_bridge_follows_users_and_betas_and_outlasts_the_database_of_the_old_servers() {
    let target = Ensemble::start_with(1, LOGINS).unwrap();
    let stage = Arc::new(Mutex::new(Stage::First));
    let member = &target.members()[0];
    let file = target.data().join("password");
    let new = Side::of(member);
    std::fs::write(&file, "only-the-old-servers-know-it").unwrap();
    well(&follow(member, &[&stand_in(Arc::clone(&stage)), "--username", "boss", "--password-file", text(&file)]));
    *stage.lock().unwrap() = Stage::Changed;
    new.wait_for_config("a&beta=true", "trial");
    new.wait_for_config("a&show=all", "label");
    wait_until("the user's login", || new.0.call("POST", "/v1/auth/users/login?username=app&password=U*U"));

    *stage.lock().unwrap() = Stage::Split;
    let status = || well(&follow(member, &["--status"]));
    wait_for_words("the refusal", status, &["list it, but do not show it"]);
    assert_eq!(new.ask("GET", &format!("{CONFIG}a")), "one");

    *stage.lock().unwrap() = Stage::WithoutDatabase;
    new.wait_for_ports("web", &[2]);
    wait_for_words("the failure", status, &["is broken", "500"]);
    assert!(!well(&["log", "dump", "--json", "--data", text(&member.data)]).contains("only-the-old-servers-know-it"));
}

#[test]
fn a_hung_write_does_not_hold_back_the_new_instance_of_another_service() {
    let target = Ensemble::start_with(1, LOGINS).unwrap();
    let stage = Arc::new(Mutex::new(Stage::Hanging));
    let member = &target.members()[0];
    let file = target.data().join("password");
    let new = Side::of(member);
    std::fs::write(&file, PASSWORD).unwrap();
    let address = stand_in(stage);
    let begin = follow(member, &[&address, "--username", "boss", "--password-file", text(&file)]);
    // A stall breaks the bridge for a moment, which fails the command.
    wait_until("the first copy", || conclave(&begin).success);
    assert_eq!(new.ports("web"), [1]);
    new.ask("POST", &format!("{INSTANCE}moved&port=7&ephemeral=false"));
    wait_until("the new instance", || new.ports("web").contains(&2));
}

#[test]
fn a_new_bridge_names_the_users_and_configurations_of_the_members_and_deletes_them_only_on_demand() {
    let target = Ensemble::start_with(1, LOGINS).unwrap();
    let address = stand_in(Arc::new(Mutex::new(Stage::Changed)));
    let member = &target.members()[0];
    let file = target.data().join("password");
    let new = Side::of(member);
    for (config, user) in [("a", "app"), ("own", "own")] {
        new.ask("POST", &format!("{CONFIG}{config}&content=mine"));
        new.ask("POST", &format!("/v1/auth/users?username={user}&password={PASSWORD}"));
    }
    std::fs::write(&file, PASSWORD).unwrap();
    let begin = [address.as_str(), "--username", "boss", "--password-file", text(&file)];
    let with = |flags: &[&'static str]| follow(member, &[&begin[..], flags].concat());
    let named = |report: String, label: &str| -> Vec<String> {
        report.lines().filter_map(|line| Some(line.strip_prefix(label)?.trim_matches('"').to_owned())).collect()
    };

    let all = ["config/dev/G/a", "config/dev/G/own", "user/app", "user/own"];
    assert_eq!(named(refused(&with(&[])), "at the members: "), all);
    assert_eq!(named(well(&with(&["--replace", "--dry-run"])), "delete: "), all);
    assert_eq!(new.ask("GET", &format!("{CONFIG}a")), "mine");

    well(&with(&["--replace", "--yes"]));
    assert_eq!(new.ask("GET", &format!("{CONFIG}a")), "one");
    assert!(new.0.call("POST", &format!("/v1/auth/users/login?username=own&password={PASSWORD}")).is_err());
}

#[test]
fn no_view_and_no_console_page_shows_the_password_of_the_old_servers() {
    let target = Ensemble::start(1).unwrap();
    let stage = Arc::new(Mutex::new(Stage::Open));
    let member = &target.members()[0];
    let file = target.data().join("password");
    let address = stand_in(Arc::clone(&stage));
    std::fs::write(&file, PASSWORD).unwrap();
    well(&follow(member, &[&address, "--username", "boss", "--password-file", text(&file)]));
    *stage.lock().unwrap() = Stage::WithoutDatabase;
    let why = || well(&["why", "nacos/bridge", "--admin", &member.admin]);
    wait_for_words("the failure", why, &["is broken"]);
    assert!(!why().contains(PASSWORD));
    let views =
        ["/status", "/metrics", "/view", "/view/nacos", "/view/nacos/clients", "/nacos/bridge", "/nacos/bridge/own"];
    for path in views {
        let (code, body) = admin::get(&member.admin, path).unwrap();
        assert!(code == 200 && !body.contains(PASSWORD), "{path}: {code} {body}");
    }
    // All pages that links lead to, but those of other protocols.
    let mut waiting = vec!["overview".to_owned()];
    let mut seen = BTreeSet::new();
    let mut shows_bridge = false;
    while let Some(page) = waiting.pop() {
        let body = admin::get(&member.admin, &format!("/console/{page}")).unwrap().1;
        assert!(!body.contains(PASSWORD), "{page}: {body}");
        shows_bridge |= body.contains("to the old servers that are broken");
        for rest in body.split("<a ").skip(1).filter_map(|tag| tag.split("href=\"").nth(1)) {
            let link = rest.split(['"', '#']).next().unwrap().trim_start_matches("/console/").replace("&amp;", "&");
            let is_wanted = !link.contains('?') || link.contains("nacos");
            if is_wanted
                && !["://", "next=", "lang=", "theme="].iter().any(|part| link.contains(part))
                && seen.insert(link.clone())
            {
                waiting.push(link);
            }
        }
        assert!(seen.len() < 300, "{seen:?}");
    }
    assert!(shows_bridge, "{seen:?}");
}
