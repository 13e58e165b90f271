//! A persistent ordered map from byte strings to values, built as a radix tree.
//!
//! Readers and snapshots need a stable view while writes continue, and copying a table would take too long. So a clone
//! shares all nodes with its original. The rule: **a write copies the nodes on its path that a clone can see, and
//! changes the others in place.** A batch of writes therefore copies each node at most once.
//!
//! ```text
//! clone ──▶ root ──"a/"──▶ { 1, 2 }
//!             └────"b/"──▶ { 1, 2 }    shared
//!             ┌────"b/"──────┘
//! tree ───▶ root'──"a/"──▶ { 1, 2, 3 }
//! ```
//!
//! Here, inserting `a/3` after a clone has copied two nodes. Overwriting `a/1` next copies none. The path from the root
//! to a leaf spells the key, so common prefixes are stored once.
//!
//! Read `node` first: it defines the terms. Nodes have no reference counts: `version` decides when to free them, and
//! `link` has the safety rules. `build` and `split` make nodes, and `walk` is the cursor. Most other files hold one
//! operation each. There are no parent pointers, and reads take no lock. No function recurses, because clients choose
//! the keys and thus the depth.
//!
//! # Performance
//! Nearly all time goes into waiting for memory. These attempts gained nothing and were
//! taken out: fetching the end of a slot early; large pages for all memory; comparing labels without branches; slots of
//! six words; walking the whole path once before an overwrite.

mod build;
mod bulk;
mod check;
mod diff;
mod edge;
mod free_list;
mod head;
mod insert;
mod label;
mod link;
mod lookup;
mod node;
mod prefetch;
mod range;
mod rank;
mod remove;
mod split;
mod version;
mod walk;

use std::fmt;
use std::hint::black_box;
use std::mem;
use std::ops::Bound;
use std::sync::Arc;

pub use bulk::{Loader, OutOfOrder};
pub use diff::{Diff, Difference};
pub(crate) use link::Shared;
pub use prefetch::Value;
pub use range::Range;

use node::Slot;
use version::Version;
use walk::Walk;

/// A persistent ordered map from arbitrary byte keys to `V`.
///
/// Every byte string is a key, including the empty one, and keys are ordered lexicographically. Cloning a tree is O(1),
/// and writes never affect a clone. Replacing a shared value clones that value, so values should be cheap to clone. The
/// last tree that can see a node or a value frees it, on its own thread.
pub struct Tree<V> {
    root: Slot<V>,
    /// Keeps all nodes and values below the root alive. `None` before the first write.
    version: Option<Arc<Version<V>>>,
}

impl<V> Default for Tree<V> {
    fn default() -> Self {
        Tree { root: Slot::Vacant, version: None }
    }
}

impl<V> Tree<V> {
    /// Allows the nodes and values that this tree has replaced to be freed with the last clone that sees them.
    pub(crate) fn flush(&self) {
        if let Some(version) = &self.version {
            version.flush();
        }
    }
}

impl<V> Clone for Tree<V> {
    fn clone(&self) -> Self {
        self.flush();
        Tree { root: self.root.shallow_copy(), version: self.version.clone() }
    }
}

impl<V> Drop for Tree<V> {
    fn drop(&mut self) {
        if let Some(version) = self.version.take().and_then(Arc::into_inner) {
            version.end(mem::take(&mut self.root));
        }
    }
}

impl<V: Value> Tree<V> {
    /// An empty tree. Allocates nothing.
    #[must_use]
    pub fn new() -> Self {
        Tree::default()
    }

    /// Builds a tree from entries in strictly ascending order of their keys, faster and smaller than by inserting.
    ///
    /// # Errors
    /// [`OutOfOrder`] if a key is not greater than the one before it.
    pub fn from_sorted<K: AsRef<[u8]>>(entries: impl IntoIterator<Item = (K, V)>) -> Result<Self, OutOfOrder> {
        let mut loader = Loader::new();
        for (key, value) in entries {
            loader.push(key.as_ref(), value)?;
        }
        Ok(loader.finish())
    }

    /// How many keys there are. O(1).
    #[must_use]
    pub fn len(&self) -> usize {
        self.root.count()
    }

    /// Whether there is no key.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        matches!(self.root, Slot::Vacant)
    }

    /// Whether both trees share their root, which proves equal contents. Equal trees may give `false`. O(1).
    #[must_use]
    pub fn same(&self, other: &Self) -> bool {
        match (self.root.branch(), other.root.branch()) {
            (Some(branch), Some(other_branch)) => {
                branch.node.is(other_branch.node) && self.root.label() == other.root.label()
            }
            _ => self.is_empty() && other.is_empty(),
        }
    }

    /// Like [`Tree::same`], but also compares trees of one entry, which have no node to share.
    pub(crate) fn is_unchanged(&self, other: &Self) -> bool
    where
        V: PartialEq,
    {
        self.same(other) || (self.len() == 1 && other.len() == 1 && self.nth(0) == other.nth(0))
    }

    /// The value of a key.
    #[must_use]
    pub fn get(&self, key: &[u8]) -> Option<&V> {
        lookup::find(&self.root, key)
    }

    /// Whether the key has a value.
    #[must_use]
    pub fn contains(&self, key: &[u8]) -> bool {
        self.get(key).is_some()
    }

    /// Sets the value of a key, and returns the previous value.
    pub fn insert(&mut self, key: &[u8], value: V) -> Option<V> {
        self.insert_with(key, |_| value)
    }

    /// [`Tree::insert`] of a value that is made from the current one. This saves the search of [`Tree::get`].
    pub(crate) fn insert_with(&mut self, key: &[u8], make: impl FnOnce(Option<&V>) -> V) -> Option<V> {
        let version = Version::to_write(&mut self.version);
        let Some((kept, created)) = insert::own_leaf(version, &mut self.root, key) else {
            insert::add(version, &mut self.root, key, make(None));
            return None;
        };
        let value = make(Some(&**kept));
        Some(insert::replace(version, kept, created, value))
    }

    /// Adds a key that the caller knows to be absent. This saves the search of [`Tree::insert`].
    pub(crate) fn insert_absent(&mut self, key: &[u8], value: V) {
        debug_assert!(!self.contains(key), "a key that is added is absent");
        insert::add(Version::to_write(&mut self.version), &mut self.root, key, value);
    }

    /// Takes the key out and returns its value. Copies nothing if the key is absent.
    pub fn remove(&mut self, key: &[u8]) -> Option<V> {
        // Start loading the value into the cache before the nodes are copied.
        black_box(lookup::find_to_copy(&self.root, key)?.touch());
        let version = Version::to_write(&mut self.version);
        Some(remove::remove(version, &mut self.root, key))
    }

    /// The entries between two bounds, in order, from both ends. Bounds that enclose nothing give an empty range.
    #[must_use]
    pub fn range<'a>(&'a self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Range<'a, V> {
        Range::new(&self.root, from, to)
    }

    /// All entries, in order.
    #[must_use]
    pub fn iter(&self) -> Range<'_, V> {
        self.range(Bound::Unbounded, Bound::Unbounded)
    }

    /// The entries whose keys begin with `prefix` (a key equal to it included).
    #[must_use]
    pub fn prefix<'a>(&'a self, prefix: &[u8]) -> Range<'a, V> {
        match successor(prefix) {
            Some(end) => self.range(Bound::Included(prefix), Bound::Excluded(&end)),
            None => self.range(Bound::Included(prefix), Bound::Unbounded),
        }
    }

    /// How many keys lie between two bounds, without walking them: O(depth × fan-out).
    #[must_use]
    pub fn count(&self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> usize {
        rank::between(&self.root, from, to)
    }

    /// How many keys begin with `prefix`, without walking them.
    #[must_use]
    pub fn count_prefix(&self, prefix: &[u8]) -> usize {
        match successor(prefix) {
            Some(end) => self.count(Bound::Included(prefix), Bound::Excluded(&end)),
            None => self.count(Bound::Included(prefix), Bound::Unbounded),
        }
    }

    /// The entry at the zero-based index `before`, in key order: O(depth × fan-out).
    #[must_use]
    pub fn nth(&self, before: usize) -> Option<(Vec<u8>, &V)> {
        let mut walk = Walk::new(&self.root);
        walk.nth(before);
        Some((walk.key().to_vec(), walk.leaf()?))
    }

    /// The first entry whose key is `key` or greater.
    #[must_use]
    pub fn first_at_or_after(&self, key: &[u8]) -> Option<(Vec<u8>, &V)> {
        let mut walk = Walk::new(&self.root);
        walk.seek(key, true);
        Some((walk.key().to_vec(), walk.leaf()?))
    }

    /// The last entry whose key is `key` or smaller.
    #[must_use]
    pub fn last_at_or_before(&self, key: &[u8]) -> Option<(Vec<u8>, &V)> {
        let mut walk = Walk::new(&self.root);
        walk.seek_before(key, true);
        Some((walk.key().to_vec(), walk.leaf()?))
    }

    /// The differences from `old`, in key order: O(differences × depth) if the trees share nodes.
    #[must_use]
    pub fn diff<'a>(&'a self, old: &'a Self) -> Diff<'a, V>
    where
        V: PartialEq,
    {
        Diff::new(&old.root, &self.root)
    }

    /// The bytes of all nodes and long labels, each allocation rounded up to 16. Shared nodes count, but memory that
    /// values point to does not. O(n), for measurements.
    #[must_use]
    pub fn footprint(&self) -> usize {
        check::footprint(&self.root)
    }

    /// Asserts every invariant of the tree. O(n), for tests.
    ///
    /// # Panics
    /// If an invariant is broken.
    pub fn check(&self) {
        check::check(&self.root);
    }
}

impl<V: Value + fmt::Debug> fmt::Debug for Tree<V> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut output = formatter.debug_map();
        let mut entries = self.iter();
        while let Some((key, value)) = entries.next() {
            output.entry(&key.escape_ascii().to_string(), value);
        }
        output.finish()
    }
}

/// The smallest key greater than every key that begins with `prefix`; `None` if there is no such key.
#[must_use]
pub fn successor(prefix: &[u8]) -> Option<Vec<u8>> {
    let kept = prefix.iter().rposition(|&byte| byte != 0xff)?;
    let mut end = prefix[..=kept].to_vec();
    end[kept] += 1;
    Some(end)
}
