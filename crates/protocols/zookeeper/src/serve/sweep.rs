//! Finds containers whose children have gone, and nodes whose time to live is over. The member that leads looks for
//! them now and then, and asks itself to delete what it found: a decision like any other, which fails if anything
//! happened to the node meanwhile.

use std::ops::Bound;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use node::{Handle, StreamId};
use state::{State, Work};
use tokio::time::{Instant, MissedTickBehavior};
use tracing::debug;

use crate::command::Command;
use crate::prepare::PROTOCOL;
use crate::tables::{EXPIRING, Kind, Tree};

/// Nodes that are deleted in one round; the others wait for the next.
const DELETIONS_PER_ROUND: usize = 10_000;

/// The work and the bytes of paths after which the search lets connections have their turn.
const COST_PER_STEP: u64 = 8192;
const PATH_BYTES_PER_STEP: usize = 512 * 1024;

/// Looks at regular intervals, for ever. One member at a time should.
pub(super) async fn run(handle: &Handle, interval: Duration) {
    let mut rounds = tokio::time::interval_at(Instant::now() + interval, interval);
    rounds.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        rounds.tick().await;
        round(handle).await;
    }
}

async fn round(handle: &Handle) {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_millis());
    let mut after = Some(Vec::new());
    let mut left = DELETIONS_PER_ROUND;
    while let Some(from) = after
        && left > 0
    {
        let view = handle.view();
        let (due, next) = find(&view.state, u64::try_from(now).unwrap_or(u64::MAX), &from);
        let revision = view.revision();
        drop(view);
        for path in due.into_iter().take(left) {
            left -= 1;
            // Refused or failed: whatever is still due then is found again in the next round.
            if let Err(failure) =
                handle.submit(PROTOCOL, StreamId::NONE, Command::Sweep { path, revision }.encode()).await
            {
                return debug!(%failure, "sweeping stopped");
            }
        }
        after = next;
        tokio::task::yield_now().await;
    }
}

/// One step of the search behind the path `after`: nodes that may go, in order of their paths, and where the next step goes on.
fn find(state: &State, now: u64, after: &[u8]) -> (Vec<String>, Option<Vec<u8>>) {
    let tree = Tree(state);
    let began = Work::so_far();
    let mut due = Vec::new();
    let mut bytes = 0;
    let mut rows = state.range(EXPIRING, Bound::Excluded(after), Bound::Unbounded);
    while let Some((key, _)) = rows.next() {
        let path = String::from_utf8_lossy(key);
        if is_due(tree, &path, now) {
            due.push(path.into_owned());
        }
        bytes += key.len();
        if Work::since(began).cost() >= COST_PER_STEP || bytes >= PATH_BYTES_PER_STEP {
            return (due, Some(key.to_vec()));
        }
    }
    (due, None)
}

fn is_due(tree: Tree<'_>, path: &str, now: u64) -> bool {
    let Some(node) = tree.node(path) else { return false };
    let children = tree.children(path);
    match node.value.kind {
        _ if children.count > 0 => false,
        Kind::Plain => false,
        // A container that never had a child may still be waiting for its first.
        Kind::Container => children.creations > 0,
        Kind::Ttl(span) => now.saturating_sub(node.value.modified_time) > span,
    }
}

#[cfg(test)]
mod tests {
    use state::LeaseId;

    use super::*;
    use crate::tables::path;
    use crate::tables::{CHILDREN, Children, NODES, NodeValue, SPECS};

    #[test]
    fn what_is_empty_and_old_enough_is_found() {
        let mut state = State::new(&SPECS);
        let mut transaction = state.begin(0);
        let mut put = |path: &str, kind: Kind, modified_time: u64, children: Option<Children>| {
            let value = NodeValue { created_time: 1000, modified_time, kind, data: None }.head();
            transaction.put(NODES, &path::node_key(path).unwrap(), &value, LeaseId::NONE);
            if kind != Kind::Plain {
                transaction.put(EXPIRING, path.as_bytes(), &[], LeaseId::NONE);
            }
            if let Some(children) = children {
                transaction.put(CHILDREN, path.as_bytes(), &children.encode(), LeaseId::NONE);
            }
        };
        let had = Some(Children { creations: 2, count: 0 });
        let has = Some(Children { creations: 2, count: 1 });
        put("/container-new", Kind::Container, 1000, None);
        put("/container-left", Kind::Container, 1000, had);
        put("/container-used", Kind::Container, 1000, has);
        put("/plain", Kind::Plain, 1000, had);
        put("/ttl-old", Kind::Ttl(500), 1000, None);
        put("/ttl-touched", Kind::Ttl(500), 1500, None);
        put("/ttl-used", Kind::Ttl(500), 1000, has);
        transaction.finish();
        assert_eq!(find(&state, 1500, b"").0, ["/container-left"]);
        assert_eq!(find(&state, 1501, b"").0, ["/container-left", "/ttl-old"]);
        assert_eq!(find(&state, 2001, b"").0, ["/container-left", "/ttl-old", "/ttl-touched"]);
    }

    #[test]
    fn many_nodes_are_searched_in_steps_and_each_is_found_once() {
        let mut state = State::new(&SPECS);
        let mut transaction = state.begin(0);
        let paths: Vec<String> = (0..10_000).map(|number| format!("/{number:05}")).collect();
        for path in &paths {
            let value = NodeValue { created_time: 1, modified_time: 1, kind: Kind::Ttl(1), data: None }.head();
            transaction.put(NODES, &path::node_key(path).unwrap(), &value, LeaseId::NONE);
            transaction.put(EXPIRING, path.as_bytes(), &[], LeaseId::NONE);
        }
        transaction.finish();
        let mut found = Vec::new();
        let mut after = Some(Vec::new());
        while let Some(from) = after {
            let ((due, next), work) = Work::of(|| find(&state, 1000, &from));
            assert!(work.cost() < COST_PER_STEP + 10, "{work:?}");
            found.extend(due);
            after = next;
        }
        assert_eq!(found, paths);
    }
}
