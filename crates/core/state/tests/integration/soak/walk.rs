//! A long random walk over the tree, beside its oracles: `BTreeMap` for the present, `imbl::OrdMap` for every snapshot.
//!
//! Snapshots are dropped in any order and on other threads, restored, and written to, so that versions branch. Keys
//! cover the hard cases: empty, long common prefixes, all 256 bytes, 0x00 and 0xff. In the end, each value must have
//! been dropped exactly once.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread::JoinHandle;

use conclave_state::tree::{Tree, Value};
use test_kit::Random;

/// How many snapshots are held at most.
const HELD: usize = 24;
/// How many dropped snapshots wait at most for the thread that drops them.
const WAITING: usize = 8;

/// A value that counts its live instances.
pub(crate) struct Counted {
    number: u64,
    alive: Arc<AtomicI64>,
}

impl Counted {
    fn new(number: u64, alive: &Arc<AtomicI64>) -> Self {
        alive.fetch_add(1, Ordering::Relaxed);
        Counted { number, alive: Arc::clone(alive) }
    }
}

impl Clone for Counted {
    fn clone(&self) -> Self {
        Counted::new(self.number, &self.alive)
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.alive.fetch_sub(1, Ordering::Relaxed);
    }
}

impl PartialEq for Counted {
    fn eq(&self, other: &Self) -> bool {
        self.number == other.number
    }
}

impl Value for Counted {}

/// The numbers of operations in a walk.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Counts {
    pub(crate) inserts: u64,
    pub(crate) removals: u64,
    pub(crate) snapshots: u64,
    pub(crate) returns: u64,
    pub(crate) branches: u64,
    pub(crate) ranges: u64,
    pub(crate) differences: u64,
    pub(crate) comparisons: u64,
    pub(crate) most_keys: usize,
}

impl Counts {
    /// Adds the counts of another walk.
    pub(crate) fn add(&mut self, other: &Counts) {
        self.inserts += other.inserts;
        self.removals += other.removals;
        self.snapshots += other.snapshots;
        self.returns += other.returns;
        self.branches += other.branches;
        self.ranges += other.ranges;
        self.differences += other.differences;
        self.comparisons += other.comparisons;
        self.most_keys = self.most_keys.max(other.most_keys);
    }
}

impl fmt::Display for Counts {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            formatter,
            "inserts={} removals={} snapshots={} returns={} branches={} ranges={} differences={} whole_comparisons={} \
             most_keys={}",
            self.inserts,
            self.removals,
            self.snapshots,
            self.returns,
            self.branches,
            self.ranges,
            self.differences,
            self.comparisons,
            self.most_keys
        )
    }
}

type Oracle = imbl::OrdMap<Vec<u8>, u64>;
type Held = (Tree<Counted>, Oracle);

/// One walk.
struct Walk {
    random: Random,
    /// Selects the kind of key that this walk uses most.
    preferred_kind: u64,
    tree: Tree<Counted>,
    present: BTreeMap<Vec<u8>, u64>,
    oracle: Oracle,
    held: Vec<Held>,
    alive: Arc<AtomicI64>,
    dropper: SyncSender<Tree<Counted>>,
    counts: Counts,
}

/// Runs `steps` random operations on about `keys` keys. Panics if the tree and its oracles differ.
pub(crate) fn walk(seed: u64, steps: u64, keys: usize) -> Counts {
    let alive = Arc::new(AtomicI64::new(0));
    let (dropper, dropped) = sync_channel::<Tree<Counted>>(WAITING);
    let thread: JoinHandle<()> = std::thread::spawn(move || dropped.into_iter().for_each(drop));
    let mut walk = Walk {
        random: Random::new(seed),
        preferred_kind: 0,
        tree: Tree::new(),
        present: BTreeMap::new(),
        oracle: Oracle::new(),
        held: Vec::new(),
        alive: Arc::clone(&alive),
        dropper,
        counts: Counts::default(),
    };
    walk.preferred_kind = walk.random.number();
    for step in 0..steps {
        // Phases of growth and shrinking alternate. Both have insertions and removals.
        let growing = (step / (2 * keys as u64)).is_multiple_of(2) && walk.present.len() < keys;
        walk.step(growing);
    }
    walk.compare_all();
    let counts = walk.counts;
    drop(walk);
    thread.join().expect("dropping trees does not panic");
    assert_eq!(alive.load(Ordering::SeqCst), 0, "values leaked, or were dropped twice");
    counts
}

impl Walk {
    fn key(&mut self) -> Vec<u8> {
        const FEW: [u8; 6] = [0, 1, b'a', b'b', 0xfe, 0xff];
        let few =
            |walk: &mut Walk, length: usize| -> Vec<u8> { (0..length).map(|_| FEW[walk.random.index(6)]).collect() };
        let any = |walk: &mut Walk, length: usize| -> Vec<u8> {
            (0..length).map(|_| u8::try_from(walk.random.index(256)).expect("it is a byte")).collect()
        };
        // Half of the keys are of the walk's preferred kind.
        let kind = if self.random.index(2) == 0 { self.preferred_kind } else { self.random.number() };
        match kind % 6 {
            0 => {
                let length = self.random.index(9);
                few(self, length)
            }
            1 => {
                let length = self.random.index(4);
                any(self, length)
            }
            2 => {
                let length = [0, 12, 15, 17, 23, 24, 40, 206, 208, 215, 430][self.random.index(11)];
                let end = self.random.index(4);
                [vec![b'p'; length], few(self, end)].concat()
            }
            3 => {
                let start = self.random.index(3);
                let length = self.random.index(300);
                [any(self, start), vec![0xff; length]].concat()
            }
            4 => any(self, 16),
            _ => {
                format!("/registry/pods/team-{:02}/web-{}", self.random.index(40), self.random.index(5000)).into_bytes()
            }
        }
    }

    /// A key that is there, near a random one.
    fn known(&mut self) -> Option<Vec<u8>> {
        let near = self.key();
        let after = self.present.range(near..).next().map(|(key, _)| key.clone());
        after.or_else(|| self.present.last_key_value().map(|(key, _)| key.clone()))
    }

    fn step(&mut self, growing: bool) {
        match self.random.index(200) {
            0..=1 => self.hold(),
            2..=3 => self.drop_snapshot(),
            4 => self.roll_back(),
            5 => self.branch(),
            6..=8 => self.range(),
            9 if self.random.index(20) == 0 => self.compare_all(),
            choice if (choice < 130) == growing => {
                let key = self.key();
                self.insert(key);
            }
            // Overwrite or remove an existing key.
            _ => {
                let Some(key) = self.known() else { return };
                if self.random.index(3) == 0 { self.insert(key) } else { self.remove(&key) }
            }
        }
        self.counts.most_keys = self.counts.most_keys.max(self.present.len());
    }

    fn insert(&mut self, key: Vec<u8>) {
        self.counts.inserts += 1;
        let number = self.random.number();
        let before = self.tree.insert(&key, Counted::new(number, &self.alive)).map(|value| value.number);
        self.oracle.insert(key.clone(), number);
        assert_eq!(before, self.present.insert(key, number));
    }

    fn remove(&mut self, key: &[u8]) {
        self.counts.removals += 1;
        let before = self.tree.remove(key).map(|value| value.number);
        self.oracle.remove(key);
        assert_eq!(before, self.present.remove(key));
        assert!(self.tree.get(key).is_none());
    }

    fn hold(&mut self) {
        self.counts.snapshots += 1;
        self.held.push((self.tree.clone(), self.oracle.clone()));
        if self.held.len() > HELD {
            self.drop_snapshot();
        }
    }

    /// Drops a snapshot, here or on another thread.
    fn drop_snapshot(&mut self) {
        if self.held.is_empty() {
            return;
        }
        let index = self.random.index(self.held.len());
        let (tree, oracle) = self.held.swap_remove(index);
        assert_eq!(tree.len(), oracle.len());
        if self.random.index(2) == 0 {
            self.dropper.send(tree).expect("the thread drops until this walk ends");
        }
    }

    /// Sometimes rolls back to a snapshot.
    fn roll_back(&mut self) {
        if self.held.is_empty() || self.random.index(4) != 0 {
            return;
        }
        self.counts.returns += 1;
        let index = self.random.index(self.held.len());
        let (tree, oracle) = self.held[index].clone();
        self.difference(&tree, &oracle);
        self.present = oracle.iter().map(|(key, number)| (key.clone(), *number)).collect();
        self.tree = tree;
        self.oracle = oracle;
    }

    /// Writes to a snapshot, so that the versions branch.
    fn branch(&mut self) {
        if self.held.is_empty() {
            return;
        }
        self.counts.branches += 1;
        let index = self.random.index(self.held.len());
        let (mut tree, mut oracle) = self.held.swap_remove(index);
        for _ in 0..self.random.index(20) {
            let key = self.key();
            let number = self.random.number();
            if self.random.index(3) == 0 {
                assert_eq!(tree.remove(&key).map(|value| value.number), oracle.remove(&key));
            } else {
                let before = tree.insert(&key, Counted::new(number, &self.alive));
                assert_eq!(before.map(|value| value.number), oracle.insert(key, number));
            }
        }
        self.held.push((tree, oracle));
    }

    fn range(&mut self) {
        self.counts.ranges += 1;
        let from = self.key();
        let to = self.key();
        let (from, to) = if from <= to { (from, to) } else { (to, from) };
        let bounds = (Bound::Included(from.as_slice()), Bound::Excluded(to.as_slice()));
        let mut found = self.tree.range(bounds.0, bounds.1);
        let mut expected = self.present.range::<[u8], _>(bounds);
        for _ in 0..200 {
            let expected = expected.next();
            let found = found.next().map(|(key, value)| (key, value.number));
            assert_eq!(found, expected.map(|(key, number)| (key.as_slice(), *number)));
            if expected.is_none() {
                break;
            }
        }
        let last = self.present.range::<[u8], _>(bounds).next_back().map(|(key, _)| key.as_slice());
        assert_eq!(self.tree.range(bounds.0, bounds.1).next_back().map(|(key, _)| key), last);
        if self.counts.ranges.is_multiple_of(16) {
            assert_eq!(self.tree.count(bounds.0, bounds.1), self.present.range::<[u8], _>(bounds).count());
        }
    }

    /// Checks the `diff` between the current tree and a snapshot.
    fn difference(&mut self, tree: &Tree<Counted>, oracle: &Oracle) {
        self.counts.differences += 1;
        let mut found = tree.diff(&self.tree);
        let mut count = 0;
        while let Some(difference) = found.next() {
            let before = self.present.get(difference.key);
            let after = oracle.get(difference.key);
            assert_ne!(before, after);
            assert_eq!(difference.before.map(|value| value.number), before.copied());
            assert_eq!(difference.after.map(|value| value.number), after.copied());
            count += 1;
        }
        let changed = oracle.iter().filter(|(key, number)| self.present.get(*key) != Some(number)).count();
        let gone = self.present.keys().filter(|key| !oracle.contains_key(*key)).count();
        assert_eq!(count, changed + gone);
    }

    /// Compares the tree and all snapshots with their oracles, and checks their invariants.
    fn compare_all(&mut self) {
        self.counts.comparisons += 1;
        let present = (&self.tree, &self.oracle);
        for (tree, oracle) in self.held.iter().map(|(tree, oracle)| (tree, oracle)).chain([present]) {
            tree.check();
            let mut entries = tree.iter();
            for (key, number) in oracle {
                let (found, value) = entries.next().expect("a key is missing");
                assert_eq!((found, value.number), (key.as_slice(), *number));
            }
            assert!(entries.next().is_none(), "there is a key too many");
        }
        assert!(self.present.iter().eq(self.oracle.iter()), "the oracles differ");
    }
}
