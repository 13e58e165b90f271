//! Subscriptions to key ranges: an AVL tree ordered by (start, end). Each node records the furthest end in its subtree.
//!
//! A search for a key skips each subtree that ends at or before the key, or starts after it. The tree stays balanced,
//! so the recursion is at most about forty levels deep.
//!
//! There may be very many nodes with one subscriber each, so nodes are small. They refer to each other by 32-bit
//! indexes into one vector. Both ends of a range share an allocation, and the furthest end is stored as a node's index.

use std::cmp::Ordering;

use super::subscribers::Subscribers;

#[derive(Clone, Debug)]
pub(super) struct Intervals<W> {
    /// All nodes. `vacant` lists the unused indexes.
    nodes: Vec<Node<W>>,
    vacant: Vec<u32>,
    root: u32,
}

/// No node.
const NONE: u32 = u32::MAX;

#[derive(Clone, Debug)]
struct Node<W> {
    bounds: Bounds,
    /// Which node of this subtree has the furthest end.
    furthest: u32,
    left: u32,
    right: u32,
    /// The height of this subtree.
    height: u8,
    /// Empty only in an unused node.
    subscribers: Subscribers<W>,
}

/// Both ends of a range.
#[derive(Clone, Debug, Default)]
struct Bounds {
    /// The start key, followed by the end key.
    bytes: Box<[u8]>,
    start_length: u32,
    /// Whether the range reaches to the end of the table.
    open: bool,
}

impl Bounds {
    fn new(start: &[u8], end: Option<&[u8]>) -> Bounds {
        let start_length = u32::try_from(start.len()).expect("a key is far shorter than 4 GiB");
        Bounds { bytes: [start, end.unwrap_or_default()].concat().into(), start_length, open: end.is_none() }
    }

    fn start(&self) -> &[u8] {
        &self.bytes[..self.start_length as usize]
    }

    fn end(&self) -> Option<&[u8]> {
        (!self.open).then(|| &self.bytes[self.start_length as usize..])
    }

    fn compare(&self, start: &[u8], end: Option<&[u8]>) -> Ordering {
        self.start().cmp(start).then_with(|| compare_ends(self.end(), end))
    }
}

/// Compares two range ends. An open end (`None`) is the greatest.
fn compare_ends(left: Option<&[u8]>, right: Option<&[u8]>) -> Ordering {
    match (left, right) {
        (None, None) => Ordering::Equal,
        (None, Some(_)) => Ordering::Greater,
        (Some(_), None) => Ordering::Less,
        (Some(left), Some(right)) => left.cmp(right),
    }
}

impl<W: Ord> Intervals<W> {
    pub(super) fn new() -> Intervals<W> {
        Intervals { nodes: Vec::new(), vacant: Vec::new(), root: NONE }
    }

    pub(super) fn insert(&mut self, start: &[u8], end: Option<&[u8]>, subscriber: W) -> bool {
        if let Some(at) = self.find(start, end) {
            return self.node_mut(at).subscribers.add(subscriber);
        }
        let at = self.allocate(Node {
            bounds: Bounds::new(start, end),
            furthest: NONE,
            left: NONE,
            right: NONE,
            height: 1,
            subscribers: Subscribers::One(subscriber),
        });
        self.node_mut(at).furthest = at;
        self.root = self.insert_below(self.root, at);
        true
    }

    pub(super) fn remove(&mut self, start: &[u8], end: Option<&[u8]>, subscriber: &W) -> bool {
        let Some(at) = self.find(start, end) else {
            return false;
        };
        let subscribers = &mut self.node_mut(at).subscribers;
        if !subscribers.take(subscriber) {
            return false;
        }
        if subscribers.is_empty() {
            self.root = self.remove_below(self.root, start, end);
            self.node_mut(at).bounds = Bounds::default();
            self.vacant.push(at);
        }
        true
    }

    /// Visits the subscribers of all ranges that contain `key`, in order of (start, end).
    pub(super) fn matching<'a>(&'a self, key: &[u8], visit: &mut impl FnMut(&'a W)) {
        self.matching_below(self.root, key, visit);
    }

    fn matching_below<'a>(&'a self, at: u32, key: &[u8], visit: &mut impl FnMut(&'a W)) {
        if at == NONE {
            return;
        }
        let node = self.node(at);
        if self.node(node.furthest).bounds.end().is_some_and(|furthest| furthest <= key) {
            return;
        }
        self.matching_below(node.left, key, visit);
        if node.bounds.start() > key {
            return;
        }
        if node.bounds.end().is_none_or(|end| key < end) {
            node.subscribers.as_slice().iter().for_each(&mut *visit);
        }
        self.matching_below(node.right, key, visit);
    }

    fn find(&self, start: &[u8], end: Option<&[u8]>) -> Option<u32> {
        let mut at = self.root;
        while at != NONE {
            let node = self.node(at);
            at = match node.bounds.compare(start, end) {
                Ordering::Equal => return Some(at),
                Ordering::Greater => node.left,
                Ordering::Less => node.right,
            };
        }
        None
    }
}

/// Tree maintenance. A method that changes a subtree returns its new root.
impl<W> Intervals<W> {
    fn insert_below(&mut self, at: u32, new: u32) -> u32 {
        if at == NONE {
            return new;
        }
        let bounds = &self.node(new).bounds;
        if self.node(at).bounds.compare(bounds.start(), bounds.end()).is_gt() {
            self.node_mut(at).left = self.insert_below(self.node(at).left, new);
        } else {
            self.node_mut(at).right = self.insert_below(self.node(at).right, new);
        }
        self.balance(at)
    }

    /// Takes the node with these bounds, which must exist, out of the subtree.
    fn remove_below(&mut self, at: u32, start: &[u8], end: Option<&[u8]>) -> u32 {
        assert!(at != NONE, "the range was found before");
        let &Node { left, right, .. } = self.node(at);
        match self.node(at).bounds.compare(start, end) {
            Ordering::Greater => self.node_mut(at).left = self.remove_below(left, start, end),
            Ordering::Less => self.node_mut(at).right = self.remove_below(right, start, end),
            Ordering::Equal if right == NONE => return left,
            Ordering::Equal => {
                let (right, next) = self.remove_first(right);
                let next_node = self.node_mut(next);
                next_node.left = left;
                next_node.right = right;
                return self.balance(next);
            }
        }
        self.balance(at)
    }

    /// Removes the first node of a subtree. Returns the new root and the removed node.
    fn remove_first(&mut self, at: u32) -> (u32, u32) {
        let &Node { left, right, .. } = self.node(at);
        if left == NONE {
            return (right, at);
        }
        let (left, first) = self.remove_first(left);
        self.node_mut(at).left = left;
        (self.balance(at), first)
    }

    /// Rebalances a node after the height of one child changed by one.
    fn balance(&mut self, at: u32) -> u32 {
        let &Node { left, right, .. } = self.node(at);
        let left_height = self.height(left);
        let right_height = self.height(right);
        if left_height > right_height + 1 {
            let &Node { left: outer, right: inner, .. } = self.node(left);
            if self.height(inner) > self.height(outer) {
                self.node_mut(at).left = self.rotate_left(left);
            }
            return self.rotate_right(at);
        }
        if right_height > left_height + 1 {
            let &Node { left: inner, right: outer, .. } = self.node(right);
            if self.height(inner) > self.height(outer) {
                self.node_mut(at).right = self.rotate_right(right);
            }
            return self.rotate_left(at);
        }
        self.refresh(at);
        at
    }

    fn rotate_right(&mut self, at: u32) -> u32 {
        let upper = self.node(at).left;
        self.node_mut(at).left = self.node(upper).right;
        self.node_mut(upper).right = at;
        self.refresh(at);
        self.refresh(upper);
        upper
    }

    fn rotate_left(&mut self, at: u32) -> u32 {
        let upper = self.node(at).right;
        self.node_mut(at).right = self.node(upper).left;
        self.node_mut(upper).left = at;
        self.refresh(at);
        self.refresh(upper);
        upper
    }

    /// Recomputes a node's height and furthest end from its children.
    fn refresh(&mut self, at: u32) {
        let &Node { left, right, .. } = self.node(at);
        let mut furthest = at;
        for side in [left, right] {
            if side != NONE {
                let candidate = self.node(side).furthest;
                if compare_ends(self.node(candidate).bounds.end(), self.node(furthest).bounds.end()).is_gt() {
                    furthest = candidate;
                }
            }
        }
        let height = 1 + self.height(left).max(self.height(right));
        let node = self.node_mut(at);
        node.furthest = furthest;
        node.height = height;
    }

    fn height(&self, at: u32) -> u8 {
        if at == NONE { 0 } else { self.node(at).height }
    }

    fn allocate(&mut self, node: Node<W>) -> u32 {
        if let Some(at) = self.vacant.pop() {
            *self.node_mut(at) = node;
            return at;
        }
        let at = u32::try_from(self.nodes.len()).expect("subscriptions are bounded far below 2^32");
        self.nodes.push(node);
        at
    }

    fn node(&self, at: u32) -> &Node<W> {
        &self.nodes[at as usize]
    }

    fn node_mut(&mut self, at: u32) -> &mut Node<W> {
        &mut self.nodes[at as usize]
    }

    /// Asserts order, balance and furthest ends, and that every node is reachable or vacant.
    #[cfg(test)]
    pub(super) fn check(&self) {
        let mut order = Vec::new();
        self.check_below(self.root, &mut order);
        assert!(order.is_sorted_by(|&one, &other| {
            let next = &self.node(other).bounds;
            self.node(one).bounds.compare(next.start(), next.end()).is_lt()
        }));
        assert_eq!(order.len() + self.vacant.len(), self.nodes.len());
    }

    #[cfg(test)]
    fn check_below(&self, at: u32, order: &mut Vec<u32>) {
        if at == NONE {
            return;
        }
        let node = self.node(at);
        assert!(!node.subscribers.is_empty());
        let left_height = self.height(node.left);
        let right_height = self.height(node.right);
        assert!(left_height.abs_diff(right_height) <= 1);
        assert_eq!(node.height, 1 + left_height.max(right_height));
        let from = order.len();
        self.check_below(node.left, order);
        order.push(at);
        self.check_below(node.right, order);
        let ends = order[from..].iter().map(|&below| self.node(below).bounds.end());
        let furthest = ends.max_by(|one, other| compare_ends(*one, *other));
        assert_eq!(Some(self.node(node.furthest).bounds.end()), furthest);
    }
}
