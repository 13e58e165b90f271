//! Versions of a tree: who can see which nodes, and hence when what was replaced can be freed.
//!
//! Knows what was made and replaced by which version, and nothing of keys.
//!
//! A clone of a tree has the same *version* as the original. The first write to either of them begins a new one, made of
//! the one before; further writes go on in it. So the versions of all trees that come from one are a *lineage*: a tree of
//! versions, usually a chain. Nodes, long texts and values carry the stamp of the version that made them, and stamps ascend along the
//! lineage. Something made by version *m* and replaced by version *r* is seen by the versions from *m* to just before *r*.
//!
//! A version *ends* with its last tree. Then
//! - if no version was made of it, what it made itself is freed (what is reachable from its root and younger than its
//!   parent), and what it replaced is left to its parent;
//! - if one was, both become one: what the child replaced and only this one could see is freed;
//! - if several were, it stays as the place where they part until all but one of them have ended.
//!
//! What a version replaces it notes by itself, without a lock, and hands over to the lineage when its tree is cloned or
//! goes, or when the notes grow: so what was replaced is freed with the last tree that saw it, if the tree that replaced it
//! was cloned meanwhile, and soon after if not.

use std::collections::BTreeMap;
use std::hint::black_box;
use std::mem;
use std::sync::atomic::{AtomicBool, Ordering, fence};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::free_list::{Blank, FreeList};
use super::link::{Kept, NodeLink, TextLink};
use super::node::{Branch, Slot};
use super::prefetch::Value;

/// When a version made something. Ascends along a lineage; 0 is before all versions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Stamp(u64);

/// The same in as few bytes as will ever be needed: a lineage that begins a version each microsecond gets on for nine years
/// with them.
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

    pub(super) fn to_born(self) -> ShortStamp {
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

/// What a version no longer uses and did not make itself, and when that was made: to sort it later nothing far away is looked at.
pub(super) enum Retired<V> {
    Node(NodeLink<V>, ShortStamp),
    Text(TextLink, ShortStamp),
    Value(Kept<V>, ShortStamp),
}

impl<V> Retired<V> {
    fn born(&self) -> Stamp {
        let (Retired::Node(_, born) | Retired::Text(_, born) | Retired::Value(_, born)) = self;
        born.stamp()
    }

    fn free(self) {
        match self {
            Retired::Node(node, _) => drop(node.reclaim()),
            Retired::Text(text, _) => text.free(),
            Retired::Value(value, _) => drop(value.into_inner()),
        }
    }
}

/// Retired together, with the stamps between which they were made.
struct Batch<V> {
    oldest: Stamp,
    newest: Stamp,
    retired: Vec<Retired<V>>,
}

impl<V> Batch<V> {
    fn new(retired: Vec<Retired<V>>) -> Option<Self> {
        let oldest = retired.iter().map(Retired::born).min()?;
        let newest = retired.iter().map(Retired::born).max()?;
        Some(Batch { oldest, newest, retired })
    }
}

/// One version, while it has trees. Each of its trees holds a reference.
pub(super) struct Version<V> {
    stamp: Stamp,
    lineage: Arc<Lineage<V>>,
    /// Whether a version was made of it. Nothing changes in it from then on.
    continued: AtomicBool,
    /// Never waited for: it is locked when a tree is cloned or gone, and written to by whoever has the only tree.
    notes: Mutex<Notes<V>>,
}

/// What a version keeps to itself until it is cloned.
struct Notes<V> {
    /// What it replaced and older versions may still see, as far as it was not handed over yet.
    replaced: Vec<Retired<V>>,
    /// Nodes for its next copies.
    spares: FreeList<V>,
}

/// How many replaced things a version hands over at once at most.
const HANDED_OVER: usize = 4096;
/// Among how many things that nobody sees any more nodes for copies are looked for at once.
const LOOKED_AT: usize = 2 * HANDED_OVER;
/// How many retired things are fetched from memory at once before they are freed.
const FREED_TOGETHER: usize = 32;

impl<V> Version<V> {
    /// The first version of a lineage of its own.
    pub(super) fn first(touch: fn(&V) -> usize) -> Self {
        let record = Record { parent: Stamp::BEFORE_ALL, children: Vec::new(), ended: false, replaced: Vec::new() };
        let versions = BTreeMap::from([(Stamp::FIRST, record)]);
        let records = Records { newest: Stamp::FIRST, versions, spares: FreeList::default() };
        Version::new(Stamp::FIRST, FreeList::default(), Arc::new(Lineage { records: Mutex::new(records), touch }))
    }

    fn new(stamp: Stamp, spares: FreeList<V>, lineage: Arc<Lineage<V>>) -> Self {
        let notes = Mutex::new(Notes { replaced: Vec::new(), spares });
        Version { stamp, lineage, continued: AtomicBool::new(false), notes }
    }

    /// The version in which a tree can be changed: its own if it alone has it, else one that is made of it.
    pub(super) fn to_write(version: &mut Option<Arc<Self>>) -> &mut Self
    where
        V: Value,
    {
        match version {
            None => *version = Some(Arc::new(Version::first(V::touch))),
            Some(current) => {
                // As `Arc::get_mut` would, but without a locked operation, of which this happens for each write: that waits
                // for all that was written before, which may be far away. Nobody has weak references.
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

    /// A version made of this one.
    fn continued(&self) -> Self {
        let mut records = lock(&self.lineage.records);
        let stamp = records.begin(self.stamp);
        let spares = mem::take(&mut records.spares);
        drop(records);
        // Ordered by the reference count: whoever finds himself alone with this version has seen all others leave it.
        self.continued.store(true, Ordering::Relaxed);
        Version::new(stamp, spares, Arc::clone(&self.lineage))
    }

    pub(super) fn stamp(&self) -> Stamp {
        self.stamp
    }

    /// The last tree of the version is gone; its root was this. Frees what nobody sees any more.
    pub(super) fn end(self, root: Slot<V>) {
        self.hand_over();
        let mut records = lock(&self.lineage.records);
        // Before the version is struck off: its nodes lead to older ones, at whose stamps this looks, and which another thread
        // may free as soon as no version is left that could see them.
        let values = records.childless(self.stamp).map(|parent| free_made(root, parent));
        let mut garbage = records.end(self.stamp);
        records.spares.absorb(mem::take(&mut lock(&self.notes).spares));
        records.keep_some(&mut garbage);
        drop(records);
        drop(values);
        self.lineage.free(garbage);
    }

    /// Hands over what it replaced, so that it can be freed by others, and the nodes that it has no use for. Frees what nobody
    /// sees any more.
    pub(super) fn hand_over(&self) {
        let mut notes = lock(&self.notes);
        if notes.replaced.is_empty() {
            return;
        }
        let mut replaced = mem::take(&mut notes.replaced);
        let spares = mem::take(&mut notes.spares);
        drop(notes);
        let mut records = lock(&self.lineage.records);
        records.spares.absorb(spares);
        let record = records.record(self.stamp);
        let parent = record.parent;
        let mut gone = vec![replaced.extract_if(.., |retired| retired.born() > parent).collect()];
        record.replaced.extend(Batch::new(replaced));
        records.keep_some(&mut gone);
        drop(records);
        self.lineage.free(gone);
    }

    /// A node of this length, if one was given back lately.
    pub(super) fn spare(&mut self, length: usize) -> Option<Blank<V>> {
        self.notes().spares.take(length)
    }

    fn notes(&mut self) -> &mut Notes<V> {
        self.notes.get_mut().unwrap_or_else(PoisonError::into_inner)
    }

    /// This version uses a branch no more.
    #[inline]
    pub(super) fn discard_branch(&mut self, branch: Branch<V>) {
        let node = branch.node;
        if node.stamp == self.stamp {
            self.notes().spares.give(node.reclaim());
        } else {
            self.retire(Retired::Node(node, node.stamp.to_born()));
        }
    }

    /// This version uses a long text no more.
    pub(super) fn discard_text(&mut self, text: TextLink) {
        let born = text.born();
        if born.stamp() == self.stamp { text.free() } else { self.retire(Retired::Text(text, born)) }
    }

    #[inline]
    fn retire(&mut self, retired: Retired<V>) {
        let replaced = &mut self.notes().replaced;
        replaced.push(retired);
        if replaced.len() >= HANDED_OVER {
            self.hand_over();
            let spares = mem::take(&mut lock(&self.lineage.records).spares);
            self.notes().spares = spares;
        }
    }
}

impl<V: Value> Version<V> {
    /// This version uses a value no more: gives it, or what is as good.
    pub(super) fn take_value(&mut self, value: Kept<V>, born: ShortStamp) -> V {
        if born.stamp() == self.stamp {
            return value.into_inner();
        }
        let same = V::clone(&value);
        self.retire(Retired::Value(value, born));
        same
    }
}

/// Frees all nodes and long texts that are reachable from a root and were made after `parent`, and gives the values. What is younger stands
/// above what is older, so it is found without looking into the older. Without recursion, however deep the tree is.
fn free_made<V>(root: Slot<V>, parent: Stamp) -> Vec<V> {
    let mut values = Vec::new();
    let mut waiting = vec![root];
    while let Some(slot) = waiting.pop() {
        if let Slot::LongLeaf { text, .. } | Slot::LongBranch { text, .. } = &slot
            && text.born().stamp() > parent
        {
            text.free();
        }
        match slot {
            Slot::Vacant | Slot::ByteList(_) => {}
            Slot::Leaf { value, born, .. } | Slot::LongLeaf { value, born, .. } => {
                if born.stamp() > parent {
                    values.push(value.into_inner());
                }
            }
            Slot::Branch { branch, .. } | Slot::LongBranch { branch, .. } => {
                if branch.stamp() > parent {
                    waiting.extend(branch.slots().iter().map(Slot::bytes));
                    drop(branch.node.reclaim());
                }
            }
        }
    }
    values
}

/// All versions of which one was made of another.
struct Lineage<V> {
    records: Mutex<Records<V>>,
    /// [`Value::touch`], for a tree that is dropped: it does not know that it holds values.
    touch: fn(&V) -> usize,
}

impl<V> Lineage<V> {
    /// Frees garbage. Each reference count waits for its memory alone, so that of several is asked for first.
    fn free(&self, garbage: Garbage<V>) {
        for batch in garbage {
            let mut left = batch.into_iter();
            while left.len() > 0 {
                for retired in left.as_slice().iter().take(FREED_TOGETHER) {
                    match retired {
                        Retired::Node(node, _) => node.fetch_start(),
                        Retired::Text(..) => {}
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
    spares: FreeList<V>,
}

/// Invariants: children are younger; an ended version has two children or more; whatever is listed as replaced was made by
/// the parent or before it.
struct Record<V> {
    /// The version it was made of, or before all.
    parent: Stamp,
    children: Vec<Stamp>,
    ended: bool,
    /// What this version, or one that became part of it, replaced.
    replaced: Vec<Batch<V>>,
}

/// What nobody sees any more.
type Garbage<V> = Vec<Vec<Retired<V>>>;

/// Nothing panics under these locks but by a broken invariant.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl<V> Records<V> {
    fn record(&mut self, stamp: Stamp) -> &mut Record<V> {
        self.versions.get_mut(&stamp).expect("a version has its record until it has ended")
    }

    /// Begins a version made of another.
    fn begin(&mut self, parent: Stamp) -> Stamp {
        self.newest = self.newest.next();
        let stamp = self.newest;
        self.record(parent).children.push(stamp);
        self.versions.insert(stamp, Record { parent, children: Vec::new(), ended: false, replaced: Vec::new() });
        stamp
    }

    /// The parent of a version of which none was made: what is reachable from its root and younger than that is seen by
    /// nobody else.
    fn childless(&mut self, stamp: Stamp) -> Option<Stamp> {
        let record = self.record(stamp);
        record.children.is_empty().then_some(record.parent)
    }

    /// Ends a version, whose own nodes are freed already if none was made of it.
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
        // What it replaced is still its parent's, so it is not freed here.
        self.versions.remove(&stamp);
        if let Some(left) = self.versions.get_mut(&parent) {
            left.children.retain(|child| *child != stamp);
            if left.ended && left.children.len() == 1 {
                self.join(parent, &mut garbage);
            }
        }
        garbage
    }

    /// Takes nodes for copies out of what nobody sees any more, as far as there is room for them. The rest is to be freed once
    /// the lineage is not locked any more: it may be a great many, and whoever writes next waits for the lock. So no more are
    /// looked at than one batch of writes replaces.
    fn keep_some(&mut self, garbage: &mut Garbage<V>) {
        let mut looks = LOOKED_AT;
        for retired in garbage {
            let rest = retired.len().saturating_sub(looks);
            looks -= retired.len() - rest;
            for one in retired.split_off(rest) {
                match one {
                    Retired::Node(node, _) if self.spares.has_room(node.places.len()) => {
                        self.spares.give(node.reclaim());
                    }
                    other => retired.push(other),
                }
            }
        }
    }

    /// Makes one of an ended version and its only child.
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
        let mut kept = sift(mem::take(&mut record.replaced), parent, garbage);
        let mut inherited = replaced;
        if kept.len() > inherited.len() {
            mem::swap(&mut kept, &mut inherited);
        }
        inherited.append(&mut kept);
        record.replaced = inherited;
    }
}

/// Keeps what the version `parent` or an older one made, and puts the rest to the garbage. Mostly whole batches go or stay.
fn sift<V>(batches: Vec<Batch<V>>, parent: Stamp, garbage: &mut Garbage<V>) -> Vec<Batch<V>> {
    let mut kept = Vec::with_capacity(batches.len());
    for mut batch in batches {
        if batch.oldest > parent {
            garbage.push(batch.retired);
        } else if batch.newest <= parent {
            kept.push(batch);
        } else {
            garbage.push(batch.retired.extract_if(.., |retired| retired.born() > parent).collect());
            kept.extend(Batch::new(batch.retired));
        }
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::super::build::blank;
    use super::*;

    #[test]
    fn what_a_long_held_version_alone_could_see_is_not_gone_through_while_others_wait() {
        let version = Version::first(u64::touch);
        let node = || NodeLink::new(blank(1), [&[Slot::Vacant], &[], &[], &[]]);
        let batch = || (0..HANDED_OVER).map(|_| Retired::Node(node(), Stamp::FIRST.to_born())).collect();
        let mut garbage: Garbage<u64> = (0..100).map(|_| batch()).collect();
        let mut records = lock(&version.lineage.records);
        records.keep_some(&mut garbage);
        assert!(records.spares.take(1).is_some(), "some are there for the next copies");
        drop(records);
        let left: usize = garbage.iter().map(Vec::len).sum();
        assert!((100 * HANDED_OVER - LOOKED_AT..100 * HANDED_OVER).contains(&left), "{left} are still to be freed");
        let untouched = garbage.iter().rev().take_while(|batch| batch.len() == HANDED_OVER).count();
        assert!(untouched >= 100 - LOOKED_AT.div_ceil(HANDED_OVER));
        garbage.into_iter().flatten().for_each(Retired::free);
    }
}
