//! A client that makes nodes of every kind, and reads every node that a server has.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};

use super::connection::{Connection, Frame, Session};
use super::request::{NodePath, Request};

/// Long enough that a session outlives every restart.
const TIMEOUT_MILLISECONDS: i32 = 40_000;
const ANYONE: (i32, &str, &str) = (31, "world", "anyone");

/// The nodes that a server has: for each path the data and the access list, both with all numbers, as they go over the wire.
pub type Nodes = BTreeMap<String, [Vec<u8>; 2]>;

/// A client that asks one thing after another, as the super user.
pub struct NodeClient {
    connection: Connection,
    /// Its session.
    pub session: Session,
}

impl NodeClient {
    /// Connects with a new session, or with this one.
    ///
    /// # Errors
    /// The server does not answer, or does not know the super user.
    pub fn open(address: &str, session: Session) -> anyhow::Result<NodeClient> {
        let (connection, session) = Connection::open(address, session, TIMEOUT_MILLISECONDS)?;
        let mut client = NodeClient { connection, session };
        client.ask(&Request::Authenticate { scheme: "digest", credentials: b"super:admin" })?;
        Ok(client)
    }

    /// Sends a request and returns the reply.
    ///
    /// # Errors
    /// The server refuses the request.
    pub fn ask(&mut self, request: &Request) -> anyhow::Result<Frame> {
        self.connection.ask(request)
    }

    /// All nodes, without the list of servers: it is each server's own.
    ///
    /// # Errors
    /// The server refuses a request.
    pub fn nodes(&mut self) -> anyhow::Result<Nodes> {
        let mut nodes = Nodes::new();
        let mut open = vec!["/".to_owned()];
        while let Some(path) = open.pop() {
            let place = || NodePath::Exactly(path.clone());
            let data = self.ask(&Request::Read { opcode: 4, place: place(), watch: false })?.body;
            let access = self.ask(&Request::Plain { opcode: 6, place: place() })?.body;
            let children = self.ask(&Request::Read { opcode: 8, place: place(), watch: false })?.body;
            let parent = path.trim_end_matches('/');
            open.extend(names(&children)?.into_iter().map(|name| format!("{parent}/{name}")));
            nodes.insert(path, [data, access]);
        }
        nodes.remove("/zookeeper/config");
        Ok(nodes)
    }

    /// Makes nodes of every kind below `root`, with changes that their numbers remember. Servers before 3.5 know no containers and no
    /// times to live.
    ///
    /// # Errors
    /// The server refuses a request.
    pub fn fill(&mut self, root: &str, is_old: bool) -> anyhow::Result<()> {
        let path = |rest: &str| format!("{root}{rest}");
        self.ask(&create(1, root, Some(b"one"), 0, 0))?;
        self.ask(&create(1, &path("/empty"), Some(b""), 0, 0))?;
        self.ask(&create(1, &path("/none"), None, 0, 0))?;
        for _ in 0..3 {
            self.ask(&create(1, &path("/number-"), Some(b"sequential"), 2, 0))?;
        }
        let gone = NodePath::Exactly(path("/number-0000000003"));
        self.ask(&Request::Versioned { opcode: 2, place: gone, version: -1 })?;
        self.ask(&create(1, &path("/ephemeral-"), Some(b"lock"), 3, 0))?;
        if !is_old {
            self.ask(&create(15, &path("/ephemeral"), Some(b"lock"), 1, 0))?;
            self.ask(&create(19, &path("/container"), Some(b""), 4, 0))?;
            self.ask(&create(1, &path("/container/child"), Some(b""), 0, 0))?;
            self.ask(&create(21, &path("/ttl"), Some(b""), 5, 3_600_000))?;
        }
        self.ask(&create(1, &path("/large"), Some(&[b'l'; 1_000_000]), 0, 0))?;
        self.ask(&set(root, b"two"))?;
        self.ask(&set(root, b"three"))?;
        let access = vec![(31, "digest", "user:hash"), (1, "ip", "127.0.0.1")];
        self.ask(&Request::SetAccess { place: NodePath::Exactly(path("/empty")), access, version: -1 })?;
        let parts =
            vec![create(1, &path("/several"), Some(b"1"), 0, 0), set(&path("/several"), b"2"), set("/", b"root")];
        self.ask(&Request::Many { opcode: 14, parts })?;
        Ok(())
    }

    /// Limits a subtree.
    ///
    /// # Errors
    /// The server refuses a request.
    pub fn limit(&mut self, subtree: &str) -> anyhow::Result<()> {
        let quota = format!("/zookeeper/quota{subtree}");
        self.ask(&create(1, &quota, Some(b""), 0, 0))?;
        self.ask(&create(1, &format!("{quota}/zookeeper_limits"), Some(b"count=100,bytes=-1"), 0, 0))?;
        Ok(())
    }

    /// Changes nodes until the server has begun three more snapshots, so that they hold parts of later changes.
    ///
    /// # Errors
    /// The server refuses a request, or takes no snapshots.
    pub fn change_during_snapshots(&mut self, folder: &Path) -> anyhow::Result<()> {
        self.ask(&create(1, "/load", None, 0, 0))?;
        let enough = snapshots(folder)?.len() + 3;
        let path = |number: u32| format!("/load/{number}");
        for number in 0..100_000 {
            self.ask(&create(1, &path(number), Some(&[7; 1000]), 0, 0))?;
            self.ask(&set(&path(number / 2), b"changed"))?;
            self.ask(&set("/load", &number.to_be_bytes()))?;
            if number % 5 == 4 {
                self.ask(&Request::Versioned { opcode: 2, place: NodePath::Exactly(path(number)), version: -1 })?;
                self.ask(&create(1, &path(number), None, 0, 0))?;
            }
            if snapshots(folder)?.len() >= enough {
                return Ok(());
            }
        }
        anyhow::bail!("the server takes no snapshots")
    }
}

/// A creation that lets everybody do anything.
#[must_use]
pub fn create(opcode: i32, path: &str, data: Option<&[u8]>, flags: i32, ttl: i64) -> Request {
    let place = NodePath::Exactly(path.to_owned());
    let data = data.map(<[u8]>::to_vec);
    Request::Create { opcode, place, data, access: vec![ANYONE], flags, ttl }
}

fn set(path: &str, data: &[u8]) -> Request {
    Request::SetData { place: NodePath::Exactly(path.to_owned()), data: Some(data.to_vec()), version: -1 }
}

/// The snapshots in a server's folder, the newest last.
///
/// # Errors
/// The folder cannot be read.
pub fn snapshots(folder: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let zxid = |path: &Path| {
        let name = path.file_name()?.to_str()?.strip_prefix("snapshot.")?;
        u64::from_str_radix(name.split('.').next()?, 16).ok()
    };
    let mut snapshots = Vec::new();
    for entry in fs::read_dir(folder.join("version-2"))? {
        let path = entry?.path();
        snapshots.extend(zxid(&path).map(|zxid| (zxid, path)));
    }
    snapshots.sort();
    Ok(snapshots.into_iter().map(|(_, path)| path).collect())
}

/// Finds the first node that differs.
///
/// # Errors
/// There is one.
pub fn require_same(found: &Nodes, expected: &Nodes) -> anyhow::Result<()> {
    for path in found.keys().chain(expected.keys()) {
        let shown = |nodes: &Nodes| {
            let parts = nodes.get(path)?.each_ref();
            Some(parts.map(|part| part.escape_ascii().to_string().chars().take(500).collect::<String>()))
        };
        ensure!(found.get(path) == expected.get(path), "{path}: {:?}, expected {:?}", shown(found), shown(expected));
    }
    Ok(())
}

/// The texts of a list.
fn names(mut bytes: &[u8]) -> anyhow::Result<Vec<String>> {
    let number = |bytes: &mut &[u8]| {
        let (number, rest) = bytes.split_first_chunk().context("the list breaks off")?;
        *bytes = rest;
        anyhow::Ok(usize::try_from(i32::from_be_bytes(*number))?)
    };
    let mut names = Vec::new();
    for _ in 0..number(&mut bytes)? {
        let length = number(&mut bytes)?;
        let (name, rest) = bytes.split_at_checked(length).context("the list breaks off")?;
        bytes = rest;
        names.push(String::from_utf8(name.to_vec())?);
    }
    Ok(names)
}
