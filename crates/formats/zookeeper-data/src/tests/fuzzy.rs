//! Random changes, and a snapshot that is taken meanwhile as servers take it: each node when its turn comes. The replay leads to the tree
//! that the server had.

use std::collections::BTreeMap;
use std::sync::Arc;

use test_kit::Random;

use super::{collected, list, scratch};
use crate::change::ChangingNode;
use crate::collect::Collector;
use crate::digest::{self, Digest};
use crate::transaction::{Change, NewLifetime, Transaction};
use crate::tree::{DataTree, Lifetime, Znode, parent};
use crate::{Origin, Verification};

const SEEDS: u64 = 3000;
const CHANGES: u64 = 40;
const SESSIONS: usize = 3;

/// A transaction as a server would log it: it is possible in this tree, and has absolute counters.
fn possible(random: &mut Random, tree: &DataTree, zxid: u64, is_old: bool) -> Transaction {
    // A new session has an ID that none had before.
    let drawn = random.index(1 + SESSIONS);
    let session = tree.sessions.keys().nth(drawn).copied().unwrap_or(1000 + zxid.cast_signed());
    let names = ["/a", "/b", "/a/a", "/a/b", "/b/a", "/a/a/a"];
    let path = random.pick(&names).to_owned();
    let access = list(random.pick(&["one", "two", "three"]));
    let is_session = tree.sessions.contains_key(&session);
    let has_children = tree.nodes.keys().any(|child| parent(child) == path);
    let above = tree.nodes.get(parent(&path)).filter(|above| above.numbers.owner == 0);
    let change = match (tree.nodes.get(&path), random.below(8)) {
        (_, 0) if !is_session => Change::OpenSession { timeout_milliseconds: 1000 },
        (_, 0) => {
            let is_own = |node: &Znode| node.numbers.owner == session;
            let own = tree.nodes.iter().filter(|(_, node)| is_own(node)).map(|(path, _)| path.clone());
            Change::CloseSession { paths: if is_old { Vec::new() } else { own.collect() } }
        }
        (None, kind) if above.is_some() && (kind != 1 || is_session) => {
            let lifetime = if kind == 1 { NewLifetime::Session } else { NewLifetime::Other(Lifetime::Persistent) };
            let created = above.map(|above| above.numbers.children_created + 1);
            Change::Create { path, data: None, access, lifetime, parent_children_created: created }
        }
        (Some(_), 1..=3) if !has_children => Change::Delete { path },
        (Some(node), 4 | 5) => Change::SetAccess { path, access, version: node.numbers.access_version + 1 },
        (Some(node), _) => {
            let data = Some(zxid.to_be_bytes().to_vec());
            Change::SetData { path, data, version: node.numbers.version + 1 }
        }
        _ => Change::Nothing,
    };
    Transaction { session, zxid, time: zxid.cast_signed(), change, digest: None }
}

/// Takes a node and what is below it, while time goes on.
fn take(states: &[BTreeMap<String, Znode>], now: &mut usize, random: &mut Random, path: &str, taken: &mut DataTree) {
    if random.below(2) == 0 {
        *now = (*now + 1).min(states.len() - 1);
    }
    let Some(node) = states[*now].get(path) else { return };
    let children: Vec<&String> =
        states[*now].keys().filter(|child| !child.is_empty() && parent(child) == path).collect();
    // The table of access lists is written first, and has those of that moment.
    if states[0].values().any(|known| known.access == node.access) {
        taken.insert(path.to_owned(), node.clone());
    } else {
        taken.insert_without_access(path.to_owned(), Znode { access: Arc::new([]), ..node.clone() });
    }
    for child in children {
        take(states, now, random, child, taken);
    }
}

/// The nodes of a snapshot, in files.
fn collector_of(snapshot: &DataTree) -> Collector {
    let mut collector = Collector::new(&scratch()).unwrap();
    collector.sessions.clone_from(&snapshot.sessions);
    for (path, node) in &snapshot.nodes {
        let access = Some(node.access.clone()).filter(|access| !access.is_empty());
        let node = ChangingNode { data: node.data.clone(), access, numbers: node.numbers };
        collector.found(path, node).unwrap();
    }
    collector
}

#[test]
fn the_replay_of_a_fuzzy_snapshot_leads_to_the_tree_of_the_server() {
    for seed in 0..SEEDS {
        let mut random = Random::new(seed);
        // Before 3.6, the end of a session does not name its nodes.
        let is_old = seed % 2 == 0;
        let mut server = DataTree::new();
        let mut transactions = Vec::new();
        let mut states = Vec::new();
        let begin = random.below(CHANGES);
        let mut sessions = BTreeMap::new();
        for zxid in 1..=CHANGES {
            if zxid > begin {
                states.push(server.nodes.clone());
            }
            if zxid == begin + 1 {
                sessions = server.sessions.clone();
            }
            let transaction = possible(&mut random, &server, zxid, is_old);
            server.apply(transaction.clone());
            let digest = Digest { version: digest::VERSION, sum: server.digest() };
            transactions.push(Transaction { digest: Some(digest).filter(|_| !is_old), ..transaction });
        }
        states.push(server.nodes.clone());
        let mut replayed = DataTree::with_sessions(sessions);
        take(&states, &mut 0, &mut random, "", &mut replayed);
        let mut collector = collector_of(&replayed);
        collector.begin_replay(begin, None);
        for transaction in transactions.into_iter().filter(|transaction| transaction.zxid > begin) {
            collector.apply(transaction.clone()).unwrap();
            replayed.apply(transaction);
        }
        let mut sorted = collected(collector.finish(Origin::Logs, Vec::new(), None).unwrap()).unwrap();
        assert_eq!((sorted.read.ended, &sorted.data.sessions), (0, &server.sessions), "seed {seed}");
        assert_eq!(replayed.finish(CHANGES).unwrap(), 0, "seed {seed}");
        if is_old {
            // So a parent may miss that a child went with its session, as on the server itself.
            for tree in [&mut replayed, &mut server] {
                tree.nodes.values_mut().for_each(|node| node.numbers.children_zxid = 0);
            }
            sorted.nodes.values_mut().for_each(|node| node.numbers.children_zxid = 0);
            assert_eq!(replayed.nodes, server.nodes, "seed {seed}");
            assert_eq!(sorted.nodes, server.nodes, "seed {seed}");
            continue;
        }
        assert_eq!(
            (sorted.nodes, sorted.read.verification),
            (server.nodes.clone(), Verification::Digest(CHANGES)),
            "seed {seed}"
        );
        assert_eq!(replayed.nodes, server.nodes, "seed {seed}");
        assert_eq!((replayed.digest(), &replayed.sessions), (server.digest(), &server.sessions), "seed {seed}");
    }
}
