//! ZooKeeper in the lab: nodes, an ephemeral node as a lock, and reads without `sync`. The client moves between servers by itself.

use std::io::Write as _;
use std::net::TcpStream;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use conclave_e2e::java::QUICK_START;
use conclave_e2e::load::open;
use zookeeper_client::{Client, CreateMode, Error, SessionState};

use super::store::{self, Claim, REQUEST_TIMEOUT, Store, TTL, within};
use crate::faults::lab::{Lab, installed};
use crate::faults::network::{Host, MEMBERS};
use crate::faults::scenario::FOLLOWER_LARGE_PACKETS;
use crate::faults::system::{Coordinators, Engines, System};

const PORT: u16 = 2181;

pub(super) const SYSTEM: System = System {
    name: "zookeeper",
    port: PORT,
    settings: "zookeeper.words = \"auto,cons\"",
    original: Some(Coordinators { start, leader }),
    workload: |lab, _| Ok(store::start::<ZooKeeper>(lab, "zookeeper")),
    engines: Engines::None,
    hold: Duration::from_secs(25),
    scenarios: &[FOLLOWER_LARGE_PACKETS.guard().must_serve()],
};

/// The timing is that of `zoo_sample.cfg`.
fn start(lab: &mut Lab) -> anyhow::Result<()> {
    let servers = MEMBERS.map(|host| format!("server.{}={}:2888:3888\n", host.id(), host.ip())).concat();
    for host in MEMBERS {
        let settings = format!("tickTime=2000\ninitLimit=10\nsyncLimit=5\nadmin.enableServer=false\nclientPort={PORT}");
        std::fs::write(
            lab.file(host, "cfg"),
            format!("{settings}\n4lw.commands.whitelist=*\ndataDir=./{host}\n{servers}"),
        )?;
        let mut server = Command::new("sh");
        server.args(["-c", &format!("echo {} > {host}/myid; exec java \"$@\"", host.id()), "sh", "-Xmx256m"]);
        server.args(QUICK_START).arg("-cp").arg(installed("CONCLAVE_ZOOKEEPER")?);
        server.arg("org.apache.zookeeper.server.quorum.QuorumPeerMain").arg(lab.file(host, "cfg"));
        lab.install(host, &server)?;
    }
    Ok(())
}

fn leader(_: &Lab) -> anyhow::Result<Host> {
    let mut leader = None;
    for host in MEMBERS {
        let answer = four_letter_word(host, "srvr")?;
        ensure!(answer.contains("Mode: "), "{host} does not serve");
        leader = leader.or(answer.contains("Mode: leader").then_some(host));
    }
    leader.context("no leader")
}

fn four_letter_word(host: Host, word: &str) -> anyhow::Result<String> {
    let mut socket = TcpStream::connect_timeout(&host.address(PORT).parse()?, REQUEST_TIMEOUT)?;
    socket.set_read_timeout(Some(REQUEST_TIMEOUT))?;
    socket.write_all(word.as_bytes())?;
    Ok(std::io::read_to_string(socket)?)
}

struct ZooKeeper {
    /// The member at which the first session must begin. The client shuffles its list, so that takes some attempts.
    first: Option<Host>,
    session: Option<Client>,
    /// The session that has made the lock.
    holder: Option<Client>,
    /// The newest change of the root's children that the client has seen.
    seen: i64,
}

impl ZooKeeper {
    /// The client, with a new session if the last one has ended.
    fn client(&mut self) -> anyhow::Result<Client> {
        if let Some(client) = self.session.clone().filter(|client| !client.state().is_terminated()) {
            return Ok(client);
        }
        let servers = MEMBERS.map(|host| host.address(PORT)).join(",");
        let mut attempts = 0..50;
        loop {
            let client = within(TTL, Client::connector().with_session_timeout(TTL).connect(&servers))??;
            let connections = self.first.and_then(|host| four_letter_word(host, "cons").ok());
            if connections.is_none_or(|list| list.contains(&client.session_id().to_string()))
                || attempts.next().is_none()
            {
                self.first = None;
                return Ok(self.session.insert(client).clone());
            }
        }
    }
}

/// As in Curator, the holder relies on its lock while it is connected.
fn claim(client: &Client) -> Claim {
    let client = client.clone();
    Arc::new(move || client.state() == SessionState::SyncConnected)
}

impl Store for ZooKeeper {
    fn new(members: Vec<Host>) -> ZooKeeper {
        ZooKeeper { first: Some(members[0]), session: None, holder: None, seen: 0 }
    }

    fn put(&mut self, key: &str, value: &str) -> anyhow::Result<()> {
        within(TTL, self.client()?.create(key, value.as_bytes(), &open(CreateMode::Persistent)))??;
        Ok(())
    }

    fn get(&mut self, key: &str) -> anyhow::Result<Option<Vec<u8>>> {
        let client = self.client()?;
        within(TTL, client.sync("/"))??;
        match within(TTL, client.get_data(key))? {
            Err(Error::NoNode) => Ok(None),
            found => Ok(Some(found?.0)),
        }
    }

    fn delete(&mut self, key: &str) -> anyhow::Result<()> {
        Ok(within(TTL, self.client()?.delete(key, None))??)
    }

    fn lock(&mut self, key: &str) -> anyhow::Result<Claim> {
        let client = self.client()?;
        within(TTL, client.create(key, b"", &open(CreateMode::Ephemeral)))??;
        Ok(claim(self.holder.insert(client)))
    }

    fn renew(&mut self, _: &str) -> anyhow::Result<Option<Claim>> {
        Ok(self.holder.as_ref().filter(|client| !client.state().is_terminated()).map(claim))
    }

    fn follow(&mut self) -> anyhow::Result<bool> {
        let root = within(TTL, self.client()?.check_stat("/"))??.context("the root is missing")?;
        Ok(std::mem::replace(&mut self.seen, root.pzxid) < root.pzxid)
    }
}
