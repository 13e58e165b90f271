//! One rule for all moves: a repeated command goes on, a new move refuses data, and `--replace` begins from empty. A move that merges
//! overwrites and revives nothing. The old servers are real, except that a second cluster stands in for Nacos.

mod loaded;
mod merged;

use std::net::{TcpListener, TcpStream};
use std::process::Command;

use conclave_e2e::binary;
use conclave_e2e::clients::{etcdctl, zkcli};
use conclave_e2e::ensemble::{Ensemble, Member};
use conclave_e2e::etcd::server::RealServer;
use conclave_e2e::free_addresses;
use conclave_e2e::nacos::http::Client;
use conclave_e2e::process::Process;
use conclave_e2e::zookeeper::connection::Session;
use conclave_e2e::zookeeper::nodes::{NodeClient, create};
use conclave_e2e::zookeeper::server::{Purpose, classes};
use conclave_e2e::zookeeper::servers::Servers;
use test_kit::wait_until;

use crate::backups::refused;
use crate::storage::well;

const ITEMS: [&str; 4] = ["gone", "kept", "later", "trial"];

/// How the test talks to one system, at an old server or at a member.
struct System {
    protocol: &'static str,
    member_address: fn(&Member) -> &str,
    put: fn(&str, &str) -> anyhow::Result<()>,
    delete: fn(&str, &str) -> anyhow::Result<()>,
    has: fn(&str, &str) -> anyhow::Result<bool>,
    /// The words of the refusal of another installation.
    another: &'static str,
}

/// An installation of the old system.
struct Old {
    address: String,
    /// The arguments that name it for `conclave import follow`.
    source: Vec<String>,
}

struct Move<'a> {
    system: &'a System,
    member: &'a Member,
}

impl Move<'_> {
    fn is_bridge(&self) -> bool {
        self.system.protocol == "nacos"
    }

    fn command<'a>(&'a self, old: &'a Old, flags: &[&'a str]) -> Vec<&'a str> {
        let head = ["import", "follow", self.system.protocol, "--admin", &self.member.admin];
        head.into_iter().chain(old.source.iter().map(String::as_str)).chain(flags.iter().copied()).collect()
    }

    fn copy(&self, old: &Old, flags: &[&str]) {
        let arguments = self.command(old, flags);
        if self.is_bridge() {
            well(&arguments);
        } else {
            let mut follower =
                Process::start("conclave import follow", Command::new(binary()).args(arguments)).unwrap();
            follower.wait_for_line("end of the copy", |line| line.starts_with("following ")).unwrap();
        }
    }

    /// Ends the move, and leaves the old system running.
    fn end(&self) {
        if self.is_bridge() {
            well(&["import", "follow", "nacos", "--abandon", "--admin", &self.member.admin]);
        } else {
            well(&["import", "open", self.system.protocol, "--new-history", "--admin", &self.member.admin]);
        }
    }

    fn items(&self) -> Vec<&'static str> {
        let address = (self.system.member_address)(self.member);
        let answer = |item| wait_until("an answer", || (self.system.has)(address, item));
        ITEMS.into_iter().filter(|item| answer(item)).collect()
    }
}

/// An installation at whose addresses nothing runs.
fn stopped(system: &System) -> Old {
    let [address] = free_addresses();
    let source = match system.protocol {
        "etcd" => format!("--endpoints={address}"),
        "zookeeper" => format!("--quorum={address}:{}", address.rsplit(':').next().unwrap()),
        _ => address.clone(),
    };
    Old { address, source: vec![source] }
}

fn rehearse_and_move(system: &System, old: &Old, other: &Old) {
    let awaits = format!("{}.awaits_import=true", system.protocol);
    let settings: &[&str] = if system.protocol == "nacos" { &[] } else { &[&awaits] };
    let new = Ensemble::start_with(1, settings).unwrap();
    let moving = Move { system, member: &new.members()[0] };
    let put = |address: &str, item| wait_until("a write", || (system.put)(address, item));
    let assert_refused = |old, flags, words| {
        let refusal = refused(&moving.command(old, flags));
        assert!(refusal.contains(words), "{refusal}");
    };
    put(&old.address, "kept");
    put(&old.address, "gone");
    put(&other.address, "trial");

    // The rehearsal.
    moving.copy(old, &[]);
    moving.copy(old, &[]);
    assert_refused(other, &[], system.another);
    moving.end();
    put((system.member_address)(moving.member), "trial");

    // The old system goes on. No repeated command changes the members' data.
    (system.delete)(&old.address, "gone").unwrap();
    put(&old.address, "later");
    assert_refused(old, &[], "--replace");
    assert_refused(other, &[], "--replace");
    assert_refused(old, &["--replace"], "--yes");
    refused(&moving.command(&stopped(system), &["--replace", "--yes"]));
    assert_eq!(moving.items(), ["gone", "kept", "trial"]);

    // The move itself, after a start with the wrong installation.
    moving.copy(other, &["--replace", "--yes"]);
    moving.copy(old, &["--replace", "--yes"]);
    moving.copy(old, &[]);
    moving.end();
    assert_eq!(moving.items(), ["kept", "later"]);
    moving.end();
    assert_eq!(moving.items(), ["kept", "later"]);
}

#[test]
fn a_move_from_etcd_can_be_rehearsed() {
    let system = System {
        protocol: "etcd",
        member_address: |member| &member.etcd,
        put: |address, item| etcdctl(address, &["put", item, "value"], "").map(drop),
        delete: |address, item| etcdctl(address, &["del", item], "").map(drop),
        has: |address, item| Ok(!etcdctl(address, &["get", item], "")?.is_empty()),
        another: "another etcd cluster",
    };
    let folders = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let servers = folders.each_ref().map(|folder| RealServer::start(folder.path()).unwrap());
    let [old, other] = servers
        .each_ref()
        .map(|server| Old { address: server.address.clone(), source: vec![format!("--endpoints={}", server.address)] });
    rehearse_and_move(&system, &old, &other);
}

#[test]
fn a_port_that_becomes_free_stays_closed_during_the_move_after_a_rehearsal() {
    let folder = tempfile::tempdir().unwrap();
    let old = RealServer::start(folder.path()).unwrap();
    let new = Ensemble::start_with(1, &["etcd.awaits_import=true"]).unwrap();
    let member = &new.members()[0];
    let copy = |flags: &[&str]| {
        let mut command = Command::new(binary());
        command.args(["import", "follow", "etcd", "--admin", &member.admin, "--endpoints", &old.address]).args(flags);
        let mut follower = Process::start("conclave import follow", &mut command).unwrap();
        follower.wait_for_line("end of the copy", |line| line.starts_with("following ")).unwrap();
    };

    // The old server holds the member's port.
    let held = TcpListener::bind(&member.etcd).unwrap();
    copy(&[]);
    well(&["import", "open", "etcd", "--new-history", "--admin", &member.admin]);
    wait_until("an attempt to open the port", || member.log().contains("Trying again until it works"));

    copy(&["--replace", "--yes"]);
    drop(held);
    wait_until("the second wait for an import", || member.log().matches("port for etcd stays closed").count() == 2);
    assert!(TcpStream::connect(&member.etcd).is_err());
}

#[test]
fn a_bridge_asks_before_it_adds_what_only_other_addresses_show_or_overwrites_a_service() {
    let [old, clone, new] = [(); 3].map(|()| Ensemble::start(1).unwrap());
    let [old, clone, new] = [&old, &clone, &new].map(|cluster| &cluster.members()[0]);
    let post = |member: &Member, path: &str| wait_until("a write", || Client::new(&member.nacos).call("POST", path));
    let follow = |source: &Member, flags: &[&str]| {
        let mut command = Command::new(binary());
        command.args(["import", "follow", "nacos", &source.nacos, "--admin", &new.admin]).args(flags);
        let output = command.output().unwrap();
        (output.status.success(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
    };
    post(clone, "/v1/cs/configs?group=G&dataId=gone&content=value");
    post(new, "/v1/ns/service?serviceName=orders&protectThreshold=0.5");

    let (is_begun, text) = follow(old, &[]);
    assert!(!is_begun && text.contains("overwrite") && text.contains("orders"), "{text}");
    assert!(follow(old, &["--yes"]).0);

    let (is_begun, text) = follow(clone, &[]);
    assert!(!is_begun && text.contains("add: ") && text.contains("gone"), "{text}");
}

#[test]
fn a_move_from_zookeeper_can_be_rehearsed() {
    fn has(address: &str, item: &str) -> anyhow::Result<bool> {
        Ok(NodeClient::open(address, Session::default())?.nodes()?.contains_key(&format!("/{item}")))
    }
    let system = System {
        protocol: "zookeeper",
        member_address: |member| &member.zookeeper,
        put: |address, item| {
            if !has(address, item)? {
                NodeClient::open(address, Session::default())?.ask(&create(1, &format!("/{item}"), None, 0, 0))?;
            }
            Ok(())
        },
        delete: |address, item| zkcli(address, &[&format!("delete /{item}")]).map(drop),
        has,
        another: "another installation",
    };
    let addresses: [[String; 2]; 2] = [free_addresses(), free_addresses()];
    let servers = addresses.each_ref().map(|addresses| Servers::start(&classes(), addresses, Purpose::Test).unwrap());
    let [old, other] = [0, 1].map(|place| Old {
        address: addresses[place][0].clone(),
        source: vec![format!("--quorum={}", servers[place].lines.join(",")), "--fewer-members".to_owned()],
    });

    let alone = Ensemble::start_with(1, &["zookeeper.awaits_import=true"]).unwrap();
    let refusal = refused(&["import", "follow", "zookeeper", "--admin", &alone.members()[0].admin, &old.source[0]]);
    assert!(refusal.contains("has 2 servers, and the new one only 1"), "{refusal}");
    rehearse_and_move(&system, &old, &other);
}

#[test]
fn a_move_from_nacos_can_be_rehearsed() {
    fn call(address: &str, method: &str, item: &str) -> anyhow::Result<String> {
        Client::new(address).call(method, &format!("/v1/cs/configs?group=G&dataId={item}&content=value"))
    }
    let system = System {
        protocol: "nacos",
        member_address: |member| &member.nacos,
        put: |address, item| call(address, "POST", item).map(drop),
        delete: |address, item| call(address, "DELETE", item).map(drop),
        has: |address, item| match call(address, "GET", item) {
            Err(error) if error.to_string().contains("config data not exist") => Ok(false),
            answer => answer.map(|_| true),
        },
        another: "another installation",
    };
    let servers = [(); 2].map(|()| Ensemble::start(1).unwrap());
    let [old, other] = servers.each_ref().map(|server| {
        let address = server.members()[0].nacos.clone();
        Old { source: vec![address.clone()], address }
    });
    rehearse_and_move(&system, &old, &other);
}
