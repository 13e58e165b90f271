//! `conclave import follow nacos` on real members, with a second cluster as the old servers.

use conclave_e2e::ensemble::{Ensemble, Member};
use conclave_e2e::nacos::http::Client;
use conclave_e2e::relay::Relay;
use test_kit::{free_address, wait_until};

use crate::backups::refused;
use crate::storage::{conclave, text, wait_for_words, well};

const PASSWORD: &str = "password-of-the-old-servers";
const LOGINS: &[&str] = &["nacos.authentication=true", "nacos.password_cost=4", "nacos.health_checks=false"];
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
    let (source, mut target) = (Ensemble::start_with(1, LOGINS).unwrap(), Ensemble::start_with(3, LOGINS).unwrap());
    let (old, member) = (Side::of(&source.members()[0]), target.member("m2").clone());
    let (new, link) = (Side::of(&member), Relay::start(source.members()[0].nacos.clone()).unwrap());
    old.ask("POST", "/v1/console/namespaces?customNamespaceId=dev&namespaceName=Development");
    for (name, content) in [("a", "first"), ("a", "second"), ("gone", "soon")] {
        old.ask("POST", &format!("{CONFIG}{name}&content={content}"));
    }
    old.ask("POST", &format!("{INSTANCE}web&port=1"));
    old.ask("POST", &format!("{INSTANCE}store&port=5&ephemeral=false"));
    new.ask("POST", &format!("{CONFIG}own&content=mine"));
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
    assert!(refused(&follow(&member, &["--finish"])).contains("applications still register at the old servers"));

    link.switch_to(&free_address());
    wait_for_words("status", status, &["bridges to the old servers that are broken: 1"]);
    assert_eq!([old.ports("web"), new.ports("web")], [[1, 2], [1, 2]]);
    assert!(new.call("POST", &format!("{CONFIG}a&content=lost")).unwrap_err().to_string().contains("503"));
    let shown =
        status() + &well(&follow(&member, &["--status"])) + &well(&["why", "nacos/bridge", "--admin", &member.admin]);
    old.ask("POST", &format!("{CONFIG}a&content=fourth"));
    old.ask("DELETE", &format!("{INSTANCE}web&port=1"));
    link.switch_to(&source.members()[0].nacos);
    new.wait_for_config("a", "fourth");
    new.wait_for_ports("web", &[2]);
    wait_for_words("the bridge", || well(&follow(&member, &["--status"])), &["works"]);

    well(&follow(&member, &["--finish"]));
    new.ask("POST", &format!("{CONFIG}a&content=fifth"));
    assert_eq!([&old, &new].map(|side| side.ask("GET", &format!("{CONFIG}a"))), ["fourth", "fifth"]);
    assert_eq!((new.ask("GET", &format!("{CONFIG}own")).as_str(), new.ports("store")), ("mine", vec![5]));
    wait_until("the audit line", || target.members().iter().any(|one| one.log().contains("EndBridge")));
    assert!(!target.members().iter().map(Member::log).chain([shown]).any(|text| text.contains(PASSWORD)));
}

#[test]
fn an_abandoned_bridge_keeps_the_configurations_and_drops_the_copies() {
    let (source, target) = (Ensemble::start(1).unwrap(), Ensemble::start(1).unwrap());
    let (address, member) = (source.members()[0].nacos.as_str(), &target.members()[0]);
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
    let report = well(&follow(member, &[&empty.members()[0].nacos, "--namespace", "dev"]));
    assert!(report.contains("the old servers lack 3 of 3"), "{report}");
    well(&follow(member, &["--abandon"]));
    new.wait_for_ports("web", &[]);
    assert_eq!(new.ask("GET", &format!("{CONFIG}a")), "one");
}
