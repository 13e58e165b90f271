//! An unbounded cursor that moves through the tree in key order, and rebuilds the key as it moves. Ranges and diffs are
//! built on it. The head of `tree::node` defines slot, label, branch and partition.

use std::ptr;

use super::label::common;
use super::node::{Branch, SearchResult, Slot};
use super::prefetch::{Value, touch};

/// Initial capacities, so that most walks allocate their frames and their key once.
const USUAL_FRAMES: usize = 12;
const USUAL_KEY_BYTES: usize = 96;

/// A branch on the path from the root, and the index of the slot that the path takes.
struct Frame<'a, V> {
    node: &'a Branch<V>,
    index: usize,
    /// How many bytes of the key lead to the branch.
    depth: usize,
}

/// A cursor at one slot of the tree. After it has moved past either end, it is *nowhere*.
pub(super) struct Walk<'a, V> {
    root: &'a Slot<V>,
    frames: Vec<Frame<'a, V>>,
    /// The key bytes from the root through the edge of the current slot.
    key: Vec<u8>,
    here: Option<Here<'a, V>>,
}

/// The subtree at the cursor.
pub(super) enum Here<'a, V> {
    /// A leaf: its slot, whose address identifies it, and its value.
    Leaf(&'a Slot<V>, &'a V),
    Branch(&'a Branch<V>),
}

impl<V> Clone for Here<'_, V> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<V> Copy for Here<'_, V> {}

impl<'a, V: Value> Walk<'a, V> {
    /// A cursor at the root, or nowhere if the tree is empty.
    pub(super) fn new(root: &'a Slot<V>) -> Self {
        let mut walk = Walk { root, frames: Vec::new(), key: Vec::new(), here: None };
        if root.branch().is_some() {
            walk.frames = Vec::with_capacity(USUAL_FRAMES);
            walk.key = Vec::with_capacity(USUAL_KEY_BYTES);
        }
        walk.restart();
        walk
    }

    /// A copy of the position without its path. The copy must not move.
    pub(super) fn marker(&self) -> Self {
        Walk { root: self.root, frames: Vec::new(), key: self.key.clone(), here: self.here }
    }

    pub(super) fn here(&self) -> Option<Here<'a, V>> {
        self.here
    }

    /// The current value, if the cursor is at a leaf.
    pub(super) fn leaf(&self) -> Option<&'a V> {
        match self.here {
            Some(Here::Leaf(_, value)) => Some(value),
            _ => None,
        }
    }

    /// Whether both cursors are at the same leaf of the same tree.
    pub(super) fn meets(&self, other: &Self) -> bool {
        match (self.here, other.here) {
            (Some(Here::Leaf(here, _)), Some(Here::Leaf(there, _))) => ptr::eq(here, there),
            _ => false,
        }
    }

    /// The key of the current leaf, or the common prefix of the current branch.
    pub(super) fn key(&self) -> &[u8] {
        &self.key
    }

    /// Moves to the first leaf of the current subtree.
    pub(super) fn first(&mut self) {
        while let Some(Here::Branch(node)) = self.here {
            self.enter(node, 0);
        }
    }

    /// Moves to the last leaf of the current subtree.
    pub(super) fn last(&mut self) {
        while let Some(Here::Branch(node)) = self.here {
            self.enter(node, node.slots().len() - 1);
        }
    }

    /// Moves to the first slot of the current branch.
    pub(super) fn descend(&mut self) {
        if let Some(Here::Branch(node)) = self.here {
            self.enter(node, 0);
        }
    }

    /// Moves to the subtree after the current one, or nowhere.
    pub(super) fn skip(&mut self) {
        while let Some(frame) = self.frames.last_mut() {
            if frame.index + 1 < frame.node.slots().len() {
                frame.index += 1;
                return self.enter_frame_slot();
            }
            self.frames.pop();
        }
        self.here = None;
    }

    /// Moves to the subtree before the current one, or nowhere.
    fn skip_back(&mut self) {
        while let Some(frame) = self.frames.last_mut() {
            if frame.index > 0 {
                frame.index -= 1;
                return self.enter_frame_slot();
            }
            self.frames.pop();
        }
        self.here = None;
    }

    /// Moves to the leaf with the zero-based index `before` in the current subtree, or nowhere.
    pub(super) fn nth(&mut self, mut before: usize) {
        while let Some(Here::Branch(node)) = self.here {
            let is_match = |slot: &Slot<V>| {
                let skipped = before >= slot.count();
                before -= if skipped { slot.count() } else { 0 };
                !skipped
            };
            match node.slots().iter().position(is_match) {
                Some(index) => self.enter(node, index),
                None => self.here = None,
            }
        }
        if before > 0 {
            self.here = None;
        }
    }

    /// Moves to the next leaf, and prefetches the children of each branch that it enters.
    pub(super) fn next(&mut self) {
        if let Some(frame) = self.frames.last_mut()
            && let Some(slot @ Slot::Leaf { label, value, .. }) = frame.node.slots().get(frame.index + 1)
        {
            frame.index += 1;
            self.key.truncate(frame.depth);
            self.key.extend(frame.node.byte(frame.index));
            label.append_to(&mut self.key);
            self.here = Some(Here::Leaf(slot, value));
            return;
        }
        self.skip();
        while let Some(Here::Branch(node)) = self.here {
            touch(node.slots());
            self.enter(node, 0);
        }
    }

    /// Goes from a leaf to the one before.
    pub(super) fn previous(&mut self) {
        self.skip_back();
        self.last();
    }

    /// Moves to the first leaf after `key` (or at `key`, if `inclusive`), or nowhere. The search starts at the deepest
    /// branch that the current path shares with `key`.
    pub(super) fn seek(&mut self, key: &[u8], inclusive: bool) {
        let shared = common(&self.key, key);
        while self.frames.last().is_some_and(|frame| frame.depth > shared) {
            self.frames.pop();
        }
        match self.frames.pop() {
            Some(mut frame) => {
                // A partitioned branch has the same depth as its partitions, and the key may be in another partition.
                if let Some(partitioned) = self.frames.pop_if(|above| above.depth == frame.depth) {
                    frame = partitioned;
                }
                self.key.truncate(frame.depth);
                self.here = Some(Here::Branch(frame.node));
            }
            None => self.restart(),
        }

        let mut shared = self.key.len().min(shared);
        loop {
            let at = self.key.len();
            shared += common(&self.key[shared..], &key[shared..]);
            match self.here {
                None => return,
                _ if shared < at => {
                    let beyond = shared == key.len() || self.key[shared] > key[shared];
                    return if beyond { self.first() } else { self.next() };
                }
                Some(Here::Leaf(..)) => {
                    if at < key.len() || !inclusive {
                        self.next();
                    }
                    return;
                }
                Some(Here::Branch(node)) => match node.search(&key[at..]) {
                    SearchResult::Found(index) => self.enter(node, index),
                    SearchResult::Missing(index) if index < node.slots().len() => {
                        self.enter(node, index);
                        return self.first();
                    }
                    SearchResult::Missing(_) => return self.next(),
                },
            }
        }
    }

    /// Moves to the last leaf before `key` (or at `key`, if `inclusive`), or nowhere.
    pub(super) fn seek_before(&mut self, key: &[u8], inclusive: bool) {
        self.seek(key, !inclusive);
        if self.here.is_some() {
            self.previous();
        } else {
            self.restart();
            self.last();
        }
    }

    /// Goes to the root.
    fn restart(&mut self) {
        self.frames.clear();
        self.key.clear();
        self.set_current(self.root);
    }

    /// Moves into a slot of the current branch.
    fn enter(&mut self, node: &'a Branch<V>, index: usize) {
        self.frames.push(Frame { node, index, depth: self.key.len() });
        self.enter_frame_slot();
    }

    /// Goes into the slot that the last frame names.
    fn enter_frame_slot(&mut self) {
        let Some(frame) = self.frames.last() else {
            return;
        };
        self.key.truncate(frame.depth);
        if !frame.node.head.is_partitioned() {
            self.key.extend(frame.node.byte(frame.index));
        }
        self.set_current(&frame.node.slots()[frame.index]);
    }

    /// Makes `slot` the current slot, and appends its label to the key.
    fn set_current(&mut self, slot: &'a Slot<V>) {
        match slot {
            Slot::Vacant | Slot::ByteList(_) => {}
            Slot::Leaf { label, .. } => label.append_to(&mut self.key),
            Slot::Branch { label, .. } => label.append_to(&mut self.key),
            Slot::LongLeaf { label, .. } | Slot::LongBranch { label, .. } => {
                self.key.extend_from_slice(label.as_slice());
            }
        }
        self.here = match slot {
            Slot::Vacant | Slot::ByteList(_) => None,
            Slot::Leaf { value, .. } | Slot::LongLeaf { value, .. } => Some(Here::Leaf(slot, value)),
            Slot::Branch { branch, .. } | Slot::LongBranch { branch, .. } => Some(Here::Branch(branch)),
        };
    }
}
