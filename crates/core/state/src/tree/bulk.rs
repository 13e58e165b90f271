//! Building a tree from keys that arrive in order, each node once and at its final size.
//!
//! A branch has one *slot* for each child. The *terminal* is the leaf of the key that ends at the branch. A *run* is a
//! group of leaves with the same next key byte. A *label* is the key bytes of an edge.

use std::sync::Arc;

use super::Tree;
use super::build::KeyedSlots;
use super::edge::{Target, edge};
use super::label::{Label, common};
use super::link::StoredValue;
use super::node::{LEAF_LABEL_BYTES, Slot};
use super::prefetch::Value;
use super::split::{HALF, build_branch};
use super::version::{ShortStamp, Stamp, Version};

/// The most leaves that become a run in the parent, rather than a branch of their own.
const RUN: usize = HALF;
/// The version number of all loaded nodes. A loaded tree shares no node with an earlier tree.
const STAMP: Stamp = Stamp::FIRST;

/// Builds a tree from keys that arrive in ascending order, one at a time.
///
/// Only the branches on the path to the last key are still open; everything to their left is finished.
pub struct Loader<V> {
    last: Option<Vec<u8>>,
    /// The open branches, from the root down, each deeper than the one before.
    open: Vec<Open<V>>,
    /// The subtree that holds the last key and is not in an open branch yet; none at the very beginning.
    pending: Option<Pending<V>>,
}

/// A branch that may get more slots.
struct Open<V> {
    /// The length of the key prefix that leads to this branch.
    depth: usize,
    terminal: Option<(StoredValue<V>, ShortStamp)>,
    slots: KeyedSlots<V>,
}

struct Pending<V> {
    subtree: Subtree<V>,
    /// The length of the key prefix that leads to this subtree.
    depth: usize,
}

enum Subtree<V> {
    Built(Target<V>),
    /// The terminal and a few leaves with short labels, which may become a run in the parent.
    Few(Option<(StoredValue<V>, ShortStamp)>, KeyedSlots<V>),
}

/// A key was loaded that is not greater than the key before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("keys to load must ascend strictly, and one did not")]
pub struct OutOfOrder;

impl<V: Value> Loader<V> {
    /// An empty loader.
    #[must_use]
    pub fn new() -> Self {
        Loader { last: None, open: Vec::new(), pending: None }
    }

    /// Adds the next entry.
    ///
    /// # Errors
    /// [`OutOfOrder`] if the key is not greater than the one before it; nothing is added then.
    pub fn push(&mut self, key: &[u8], value: V) -> Result<(), OutOfOrder> {
        if let Some(mut last) = self.last.take() {
            if key <= last.as_slice() {
                self.last = Some(last);
                return Err(OutOfOrder);
            }
            let shared = common(&last, key);
            self.close(&last, shared);
            last.truncate(shared);
            last.extend_from_slice(&key[shared..]);
            self.last = Some(last);
        } else {
            self.last = Some(key.to_vec());
        }
        let leaf = Target::Leaf(StoredValue::new(value), STAMP.to_short());
        self.pending = Some(Pending { subtree: Subtree::Built(leaf), depth: key.len() });
        Ok(())
    }

    /// Returns the tree of all pushed entries.
    #[must_use]
    pub fn finish(mut self) -> Tree<V> {
        self.take(V::touch)
    }
}

impl<V> Loader<V> {
    /// Returns the tree of all pushed entries, and leaves the loader empty.
    fn take(&mut self, touch: fn(&V) -> usize) -> Tree<V> {
        let Some(last) = self.last.take() else {
            return Tree::default();
        };
        while let Some(open) = self.open.pop() {
            self.attach(&last, open);
        }
        let pending = self.pending.take().expect("a last key was pushed");
        let root = edge(STAMP, &last[..pending.depth], pending.subtree.build());
        Tree { root, version: Some(Arc::new(Version::first(touch))) }
    }

    /// Finishes all branches deeper than `shared`, the length of the prefix that the next key shares with `last`. Opens
    /// a branch at that depth if there is none.
    fn close(&mut self, last: &[u8], shared: usize) {
        while let Some(open) = self.open.pop_if(|open| open.depth > shared) {
            self.attach(last, open);
        }
        let mut open = self.open.pop_if(|open| open.depth == shared).unwrap_or(Open {
            depth: shared,
            terminal: None,
            slots: Vec::new(),
        });
        self.add_pending(last, &mut open);
        self.open.push(open);
    }

    /// Adds the pending subtree as the last slot of `open`, which then becomes the pending subtree.
    fn attach(&mut self, last: &[u8], mut open: Open<V>) {
        self.add_pending(last, &mut open);
        let few = open.slots.len() < RUN && open.slots.iter().all(|(_, slot)| matches!(slot, Slot::Leaf { .. }));
        let subtree = Subtree::Few(open.terminal, open.slots);
        self.pending =
            Some(Pending { subtree: if few { subtree } else { Subtree::Built(subtree.build()) }, depth: open.depth });
    }

    fn add_pending(&mut self, last: &[u8], open: &mut Open<V>) {
        let pending = self.pending.take().expect("a last key was pushed");
        let Some((&byte, label)) = last[open.depth..pending.depth].split_first() else {
            match pending.subtree {
                Subtree::Built(Target::Leaf(value, created)) => open.terminal = Some((value, created)),
                _ => unreachable!("a child branch is deeper than its parent"),
            }
            return;
        };
        match pending.subtree {
            Subtree::Few(terminal, slots) if fits(label, &slots) => {
                open.slots.extend(run(byte, label, terminal, slots));
            }
            subtree => open.slots.push((byte, edge(STAMP, label, subtree.build()))),
        }
    }
}

impl<V> Subtree<V> {
    fn build(self) -> Target<V> {
        match self {
            Subtree::Built(target) => target,
            Subtree::Few(terminal, slots) => {
                let terminal = terminal.map(|(value, created)| edge(STAMP, &[], Target::Leaf(value, created)));
                Target::Branch(build_branch(STAMP, terminal, slots))
            }
        }
    }
}

/// Whether the leaves still fit into their slots with `label` and their key byte prepended.
fn fits<V>(label: &[u8], slots: &KeyedSlots<V>) -> bool {
    slots.iter().all(|(_, slot)| match slot {
        Slot::Leaf { label: own, .. } => label.len() + 1 + own.len() <= LEAF_LABEL_BYTES,
        _ => false,
    })
}

/// The leaves of a branch as a run in the branch above.
fn run<V>(
    byte: u8,
    label: &[u8],
    terminal: Option<(StoredValue<V>, ShortStamp)>,
    slots: KeyedSlots<V>,
) -> KeyedSlots<V> {
    let terminal = terminal.map(|(value, created)| (byte, edge(STAMP, label, Target::Leaf(value, created))));
    let leaves = slots.into_iter().map(|(below, slot)| match slot {
        Slot::Leaf { label: own, created, value } => {
            let label = Label::new(&[label, &[below], own.as_slice()].concat());
            (byte, Slot::Leaf { label, created, value })
        }
        _ => unreachable!("a run holds only leaves"),
    });
    terminal.into_iter().chain(leaves).collect()
}

/// Builds the tree and drops it, because slots do not free their contents.
impl<V> Drop for Loader<V> {
    fn drop(&mut self) {
        drop(self.take(|_| 0));
    }
}

impl<V: Value> Default for Loader<V> {
    fn default() -> Self {
        Loader::new()
    }
}

impl<V> std::fmt::Debug for Loader<V> {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter
            .debug_struct("Loader")
            .field("last", &self.last)
            .field("open", &self.open.len())
            .finish_non_exhaustive()
    }
}
