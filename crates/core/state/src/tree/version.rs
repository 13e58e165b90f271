//! Versions of a tree, which decide when a replaced node can be freed without reference counts.
//!
//! A clone has the same *version* as its original. The first write to either starts a child version, and further writes
//! stay in it. All versions with a common ancestor form a *lineage*, which is usually a chain.
//!
//! Each *item* (a node, a long label or a value) carries the stamp of the version that made it. Stamps ascend along the
//! lineage. An item that version 2 made and version 5 replaced is visible to the versions 2 to 4.
//!
//! A version *ends* when its last tree is dropped:
//! - Without children, it frees the reachable items that are younger than its parent. The items that it replaced still
//!   belong to the parent.
//! - With one child, it merges into the child. Items that the child replaced and only this version saw are freed.
//! - With several children, its record stays until only one child remains.
//!
//! A version lists the items that it replaces without taking a lock. It *flushes* the list to the lineage when its
//! tree is cloned or dropped, or when the list is full. A replaced item can be freed only after that.

use std::collections::BTreeMap;
use std::hint::black_box;
use std::mem;
use std::sync::atomic::{AtomicBool, Ordering, fence};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::free_list::{FreeList, UninitNode};
use super::link::{LabelLink, NodeLink, StoredValue};
use super::node::{Branch, Slot};
use super::prefetch::Value;

/// The number of a version. Stamps ascend along a lineage, and 0 is before all versions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Stamp(u64);

/// A stamp in six bytes. With a new version each microsecond, these last for nine years.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ShortStamp(pub(super) [u8; 6]);

impl Stamp {
    const BEFORE_ALL: Stamp = Stamp(0);
    pub(super) const FIRST: Stamp = Stamp(1);
    const LAST: Stamp = Stamp((1 << 48) - 1);

    fn next(self) -> Stamp {
        assert!(self < Stamp::LAST, "a lineage has less than 2^48 versions");
        Stamp(self.0 + 1)
    }

    pub(super) fn to_short(self) -> ShortStamp {
        let [a, b, c, d, e, f, ..] = self.0.to_le_bytes();
        ShortStamp([a, b, c, d, e, f])
    }
}

impl ShortStamp {
    fn stamp(self) -> Stamp {
        let [a, b, c, d, e, f] = self.0;
        Stamp(u64::from_le_bytes([a, b, c, d, e, f, 0, 0]))
    }
}

/// An item that a version replaced but did not make. Its stamp is copied here, so that testing its age causes no cache
/// miss.
pub(super) enum Retired<V> {
    Node(NodeLink<V>, ShortStamp),
    Label(LabelLink, ShortStamp),
    Value(StoredValue<V>, ShortStamp),
}

impl<V> Retired<V> {
    fn created(&self) -> Stamp {
        let (Retired::Node(_, created) | Retired::Label(_, created) | Retired::Value(_, created)) = self;
        created.stamp()
    }

    fn free(self) {
        match self {
            Retired::Node(node, _) => drop(node.reclaim()),
            Retired::Label(label, _) => label.free(),
            Retired::Value(value, _) => drop(value.into_inner()),
        }
    }
}

/// Items that were flushed together, with the range of their stamps.
struct Batch<V> {
    oldest: Stamp,
    newest: Stamp,
    retired: Vec<Retired<V>>,
}

impl<V> Batch<V> {
    fn new(retired: Vec<Retired<V>>) -> Option<Self> {
        let oldest = retired.iter().map(Retired::created).min()?;
        let newest = retired.iter().map(Retired::created).max()?;
        Some(Batch { oldest, newest, retired })
    }
}

/// One version, while it has trees. Each of its trees holds a reference.
pub(super) struct Version<V> {
    stamp: Stamp,
    lineage: Arc<Lineage<V>>,
    /// Whether the version has had a child. It is immutable from then on.
    continued: AtomicBool,
    /// Locked only when a tree is cloned or dropped, or the version flushes. A writer has exclusive access and needs no
    /// lock.
    unflushed: Mutex<Unflushed<V>>,
}

/// The bookkeeping that a version has not flushed to its lineage yet.
struct Unflushed<V> {
    /// Replaced items that older versions may still see.
    replaced: Vec<Retired<V>>,
    /// Free nodes for the next copies.
    free_list: FreeList<V>,
}

/// The number of replaced items at which a version flushes them.
const FLUSH_THRESHOLD: usize = 4096;
/// The maximum number of garbage items that are searched for reusable nodes under the lock.
const MAX_SCANNED: usize = 2 * FLUSH_THRESHOLD;
/// The number of retired items that are prefetched together before they are freed.
const FREED_TOGETHER: usize = 32;

impl<V> Version<V> {
    /// Starts a new lineage, and returns its first version.
    pub(super) fn first(touch: fn(&V) -> usize) -> Self {
        let record = Record { parent: Stamp::BEFORE_ALL, children: Vec::new(), ended: false, replaced: Vec::new() };
        let versions = BTreeMap::from([(Stamp::FIRST, record)]);
        let records = Records { newest: Stamp::FIRST, versions, free_list: FreeList::default() };
        Version::new(Stamp::FIRST, FreeList::default(), Arc::new(Lineage { records: Mutex::new(records), touch }))
    }

    fn new(stamp: Stamp, free_list: FreeList<V>, lineage: Arc<Lineage<V>>) -> Self {
        let unflushed = Mutex::new(Unflushed { replaced: Vec::new(), free_list });
        Version { stamp, lineage, continued: AtomicBool::new(false), unflushed }
    }

    /// The version for a write: the current one if it has no other tree and no child, or else a new child.
    pub(super) fn to_write(version: &mut Option<Arc<Self>>) -> &mut Self
    where
        V: Value,
    {
        match version {
            None => *version = Some(Arc::new(Version::first(V::touch))),
            Some(current) => {
                // The test of `Arc::get_mut`, without its atomic read-modify-write, which would wait for all earlier
                // stores. The strong count is enough, because there are no weak references.
                let open = Arc::strong_count(current) == 1 && {
                    fence(Ordering::Acquire);
                    !current.continued.load(Ordering::Relaxed)
                };
                if !open {
                    let next = Arc::new(current.continued());
                    if let Some(ended) = Arc::into_inner(mem::replace(current, next)) {
                        ended.end(Slot::Vacant);
                    }
                }
            }
        }
        version.as_mut().and_then(Arc::get_mut).expect("a version was just made, or is this tree's alone")
    }

    /// Starts a child of this version.
    fn continued(&self) -> Self {
        let mut records = lock(&self.lineage.records);
        let stamp = records.begin(self.stamp);
        let free_list = mem::take(&mut records.free_list);
        drop(records);
        // The reference count orders this store: a thread that becomes the only holder has seen all other releases.
        self.continued.store(true, Ordering::Relaxed);
        Version::new(stamp, free_list, Arc::clone(&self.lineage))
    }

    pub(super) fn stamp(&self) -> Stamp {
        self.stamp
    }

    /// Ends the version when its last tree, with this root, is dropped. Frees the items that no version can see.
    pub(super) fn end(self, root: Slot<V>) {
        self.flush();
        let mut records = lock(&self.lineage.records);
        // Walk the nodes before the record is removed. The walk reads the stamps of older nodes, which another thread
        // may free as soon as no version can see them.
        let values = records.childless(self.stamp).map(|parent| free_made(root, parent));
        let mut garbage = records.end(self.stamp);
        records.free_list.absorb(mem::take(&mut lock(&self.unflushed).free_list));
        records.recycle_nodes(&mut garbage);
        drop(records);
        drop(values);
        self.lineage.free(garbage);
    }

    /// Flushes the replaced items and the free nodes to the lineage. Frees the items that no version can see.
    pub(super) fn flush(&self) {
        let mut unflushed = lock(&self.unflushed);
        if unflushed.replaced.is_empty() {
            return;
        }
        let mut replaced = mem::take(&mut unflushed.replaced);
        let free_list = mem::take(&mut unflushed.free_list);
        drop(unflushed);
        let mut records = lock(&self.lineage.records);
        records.free_list.absorb(free_list);
        let record = records.record(self.stamp);
        let parent = record.parent;
        let mut gone = vec![replaced.extract_if(.., |retired| retired.created() > parent).collect()];
        record.replaced.extend(Batch::new(replaced));
        records.recycle_nodes(&mut gone);
        drop(records);
        self.lineage.free(gone);
    }

    /// A free node of this length, if there is one.
    pub(super) fn take_free_node(&mut self, length: usize) -> Option<UninitNode<V>> {
        self.unflushed().free_list.take(length)
    }

    fn unflushed(&mut self) -> &mut Unflushed<V> {
        self.unflushed.get_mut().unwrap_or_else(PoisonError::into_inner)
    }

    /// Releases a branch's node: at once if this version made it, or else when no older version can see it.
    #[inline]
    pub(super) fn discard_branch(&mut self, branch: Branch<V>) {
        let node = branch.node;
        if node.stamp == self.stamp {
            self.unflushed().free_list.put(node.reclaim());
        } else {
            self.retire(Retired::Node(node, node.stamp.to_short()));
        }
    }

    /// Releases a long label, like [`Version::discard_branch`].
    pub(super) fn discard_label(&mut self, label: LabelLink) {
        let created = label.created();
        if created.stamp() == self.stamp { label.free() } else { self.retire(Retired::Label(label, created)) }
    }

    #[inline]
    fn retire(&mut self, retired: Retired<V>) {
        let replaced = &mut self.unflushed().replaced;
        replaced.push(retired);
        if replaced.len() >= FLUSH_THRESHOLD {
            self.flush();
            let free_list = mem::take(&mut lock(&self.lineage.records).free_list);
            self.unflushed().free_list = free_list;
        }
    }
}

impl<V: Value> Version<V> {
    /// Releases a value and returns it. Returns a clone if an older version may still see the value.
    pub(super) fn take_value(&mut self, value: StoredValue<V>, created: ShortStamp) -> V {
        if created.stamp() == self.stamp {
            return value.into_inner();
        }
        let same = V::clone(&value);
        self.retire(Retired::Value(value, created));
        same
    }
}

/// Frees the nodes and long labels below `root` that are younger than `parent`, and returns the values that are
/// younger, for the caller to drop. A node is never older than its children, so the walk skips old subtrees. It does
/// not recurse.
fn free_made<V>(root: Slot<V>, parent: Stamp) -> Vec<V> {
    let mut values = Vec::new();
    let mut waiting = vec![root];
    while let Some(slot) = waiting.pop() {
        if let Slot::LongLeaf { label, .. } | Slot::LongBranch { label, .. } = &slot
            && label.created().stamp() > parent
        {
            label.free();
        }

        match slot {
            Slot::Vacant | Slot::ByteList(_) => {}
            Slot::Leaf { value, created, .. } | Slot::LongLeaf { value, created, .. } => {
                if created.stamp() > parent {
                    values.push(value.into_inner());
                }
            }
            Slot::Branch { branch, .. } | Slot::LongBranch { branch, .. } => {
                if branch.stamp() > parent {
                    waiting.extend(branch.slots().iter().map(Slot::shallow_copy));
                    drop(branch.node.reclaim());
                }
            }
        }
    }
    values
}

/// The shared bookkeeping of all versions with a common ancestor.
struct Lineage<V> {
    records: Mutex<Records<V>>,
    /// [`Value::touch`]. It is stored here because the tree's `Drop` has no `Value` bound.
    touch: fn(&V) -> usize,
}

impl<V> Lineage<V> {
    /// Frees garbage. Items are prefetched in groups, so that their cache misses overlap.
    fn free(&self, garbage: Garbage<V>) {
        for batch in garbage {
            let mut left = batch.into_iter();
            while left.len() > 0 {
                for retired in left.as_slice().iter().take(FREED_TOGETHER) {
                    match retired {
                        Retired::Node(node, _) => node.fetch_start(),
                        Retired::Label(..) => {}
                        Retired::Value(value, _) => _ = black_box((self.touch)(value)),
                    }
                }
                left.by_ref().take(FREED_TOGETHER).for_each(Retired::free);
            }
        }
    }
}

struct Records<V> {
    newest: Stamp,
    versions: BTreeMap<Stamp, Record<V>>,
    /// Nodes for the copies of the next version that begins.
    free_list: FreeList<V>,
}

/// One version in its lineage. Invariants: children are younger, and an ended version has at least two. Each item in
/// `replaced` was made by the parent or earlier.
struct Record<V> {
    /// The parent version, or [`Stamp::BEFORE_ALL`].
    parent: Stamp,
    children: Vec<Stamp>,
    ended: bool,
    /// The items that this version replaced, including those of the versions merged into it.
    replaced: Vec<Batch<V>>,
}

/// Items that no version can see.
type Garbage<V> = Vec<Vec<Retired<V>>>;

/// Locks a mutex and ignores poisoning. Only a broken invariant panics under these locks.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl<V> Records<V> {
    fn record(&mut self, stamp: Stamp) -> &mut Record<V> {
        self.versions.get_mut(&stamp).expect("a version has its record until it has ended")
    }

    /// Records a new child of `parent`, and returns its stamp.
    fn begin(&mut self, parent: Stamp) -> Stamp {
        self.newest = self.newest.next();
        let stamp = self.newest;
        self.record(parent).children.push(stamp);
        self.versions.insert(stamp, Record { parent, children: Vec::new(), ended: false, replaced: Vec::new() });
        stamp
    }

    /// The parent of a version that has no children. Only that version sees its items that are younger than the parent.
    fn childless(&mut self, stamp: Stamp) -> Option<Stamp> {
        let record = self.record(stamp);
        record.children.is_empty().then_some(record.parent)
    }

    /// Ends a version. If it has no children, the caller has already freed its nodes.
    fn end(&mut self, stamp: Stamp) -> Garbage<V> {
        let mut garbage = Vec::new();
        let record = self.record(stamp);
        let parent = record.parent;
        if !record.children.is_empty() {
            record.ended = true;
            if record.children.len() == 1 {
                self.join(stamp, &mut garbage);
            }
            return garbage;
        }
        // The replaced items still belong to the parent, so they are not freed here.
        self.versions.remove(&stamp);
        if let Some(left) = self.versions.get_mut(&parent) {
            left.children.retain(|child| *child != stamp);
            if left.ended && left.children.len() == 1 {
                self.join(parent, &mut garbage);
            }
        }
        garbage
    }

    /// Moves nodes from the garbage to the free list. The next writer waits for the lock meanwhile, so at most
    /// [`MAX_SCANNED`] items are examined. The caller frees the rest after unlocking.
    fn recycle_nodes(&mut self, garbage: &mut Garbage<V>) {
        let mut budget = MAX_SCANNED;
        for retired in garbage {
            let rest = retired.len().saturating_sub(budget);
            budget -= retired.len() - rest;
            for one in retired.split_off(rest) {
                match one {
                    Retired::Node(node, _) if self.free_list.has_room(node.raw_slots.len()) => {
                        self.free_list.put(node.reclaim());
                    }
                    other => retired.push(other),
                }
            }
        }
    }

    /// Merges an ended version into its only child.
    fn join(&mut self, stamp: Stamp, garbage: &mut Garbage<V>) {
        let Record { parent, children, replaced, .. } =
            self.versions.remove(&stamp).expect("a version has its record until it has ended");
        let child = children[0];
        if let Some(above) = self.versions.get_mut(&parent) {
            above.children.retain(|other| *other != stamp);
            above.children.push(child);
        }
        let record = self.record(child);
        record.parent = parent;
        let mut kept = retain_visible(mem::take(&mut record.replaced), parent, garbage);
        let mut inherited = replaced;
        if kept.len() > inherited.len() {
            mem::swap(&mut kept, &mut inherited);
        }
        inherited.append(&mut kept);
        record.replaced = inherited;
    }
}

/// Keeps the items made by `parent` or earlier, and moves the rest to the garbage. Most batches need no splitting.
fn retain_visible<V>(batches: Vec<Batch<V>>, parent: Stamp, garbage: &mut Garbage<V>) -> Vec<Batch<V>> {
    let mut kept = Vec::with_capacity(batches.len());
    for mut batch in batches {
        if batch.oldest > parent {
            garbage.push(batch.retired);
        } else if batch.newest <= parent {
            kept.push(batch);
        } else {
            garbage.push(batch.retired.extract_if(.., |retired| retired.created() > parent).collect());
            kept.extend(Batch::new(batch.retired));
        }
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::super::build::uninit_node;
    use super::*;

    #[test]
    fn the_search_of_garbage_under_the_lock_is_bounded() {
        let version = Version::first(u64::touch);
        let node = || NodeLink::new(uninit_node(1), [&[Slot::Vacant], &[], &[], &[]]);
        let batch = || (0..FLUSH_THRESHOLD).map(|_| Retired::Node(node(), Stamp::FIRST.to_short())).collect();
        let mut garbage: Garbage<u64> = (0..100).map(|_| batch()).collect();
        let mut records = lock(&version.lineage.records);
        records.recycle_nodes(&mut garbage);
        assert!(records.free_list.take(1).is_some(), "some are there for the next copies");
        drop(records);
        let left: usize = garbage.iter().map(Vec::len).sum();
        assert!(
            (100 * FLUSH_THRESHOLD - MAX_SCANNED..100 * FLUSH_THRESHOLD).contains(&left),
            "{left} are still to be freed"
        );
        let untouched = garbage.iter().rev().take_while(|batch| batch.len() == FLUSH_THRESHOLD).count();
        assert!(untouched >= 100 - MAX_SCANNED.div_ceil(FLUSH_THRESHOLD));
        garbage.into_iter().flatten().for_each(Retired::free);
    }
}
