//! Shapes of the persistent tree that random keys rarely make: as wide and as deep as keys allow, and shared by
//! threads.

use std::cell::Cell;
use std::collections::{BTreeMap, HashMap};
use std::ops::Bound;
use std::sync::mpsc::channel;
use std::sync::{Arc, Mutex};
use std::thread::{self, ThreadId};

use conclave_state::tree::{Tree, Value};
use test_kit::Random;

/// The depth of the deep tree, which branches at every byte of its longest key.
const DEEP: usize = 8 * 1024;
/// A stack size in bytes that is too small for one frame per level.
const SHALLOW_STACK: usize = 16 * DEEP;

/// Every prefix of a long key is a key, and at every byte another key diverges from it.
fn deep(depth: usize) -> Tree<usize> {
    let mut tree = Tree::new();
    let mut key = Vec::new();
    for depth in 0..depth {
        tree.insert(&key, depth);
        key.push(b'a');
        let last = key.len() - 1;
        key[last] = b'b';
        tree.insert(&key, depth);
        key[last] = b'a';
    }
    tree
}

#[test]
fn a_tree_as_deep_as_its_keys_are_long_needs_no_deep_stack() {
    std::thread::Builder::new()
        .stack_size(SHALLOW_STACK)
        .spawn(|| {
            let mut tree = deep(DEEP);
            assert_eq!(tree.len(), 2 * DEEP);
            let key = vec![b'a'; DEEP - 1];
            assert_eq!(tree.get(&key), Some(&(DEEP - 1)));
            assert_eq!(tree.count(Bound::Unbounded, Bound::Excluded(&key)), DEEP - 1);
            let mut range = tree.iter();
            let mut seen = 0;
            while range.next().is_some() {
                seen += 1;
            }
            assert_eq!(seen, 2 * DEEP);

            let snapshot = tree.clone();
            assert_eq!(tree.remove(&key), Some(DEEP - 1));
            assert_eq!(tree.insert(b"b", 7), Some(0));
            let mut differences = tree.diff(&snapshot);
            assert!(differences.next().is_some_and(|found| found.key == key));
            assert!(differences.next().is_some_and(|found| found.key == b"b"));
            assert!(differences.next().is_none());
            drop(differences);
            drop(snapshot);
            drop(tree);
        })
        .expect("a thread can be started")
        .join()
        .expect("no stack overflowed and no assertion failed");
}

#[test]
fn a_deep_tree_keeps_its_invariants_during_removals() {
    let depth = DEEP / 8;
    let mut tree = deep(depth);
    tree.check();
    for length in (0..depth).step_by(3) {
        assert_eq!(tree.remove(&vec![b'a'; length]), Some(length));
        tree.check();
    }
    assert_eq!(tree.len(), 2 * depth - depth.div_ceil(3));
}

#[test]
fn a_single_long_key_is_an_edge() {
    let mut tree = Tree::new();
    let key = vec![b'x'; 64 * 1024];
    let half = &key[..key.len() / 2];
    tree.insert(&key, 1);
    tree.check();
    tree.insert(half, 2);
    tree.check();
    assert!(tree.footprint() < key.len() * 5 / 4, "text is stored densely");
    assert_eq!(tree.remove(half), Some(2));
    tree.check();
    assert_eq!(tree.get(&key), Some(&1));
    assert_eq!(tree.len(), 1);
}

/// Inserts and removes all 256 children of one branch, in a scrambled order.
#[test]
fn branches_of_every_width_up_to_all_bytes() {
    let bytes: Vec<u8> = (0..=255u8).map(|step| step.wrapping_mul(91)).collect();
    let mut tree = Tree::new();
    for (added, byte) in bytes.iter().enumerate() {
        assert_eq!(tree.insert(&[b'k', *byte], added), None);
        assert_eq!(tree.len(), added + 1);
        tree.check();
    }
    assert_eq!(tree.insert(b"k", 1000), None);
    tree.check();
    let full = tree.clone();
    let mut entries = tree.iter();
    assert_eq!(entries.next(), Some((b"k".as_slice(), &1000)));
    for byte in 0..=255u8 {
        assert!(entries.next().is_some_and(|(key, _)| key == [b'k', byte]));
    }
    for (removed, byte) in bytes.iter().enumerate() {
        assert_eq!(tree.remove(&[b'k', *byte]), Some(removed));
        assert_eq!(tree.count_prefix(b"k"), 256 - removed);
        tree.check();
    }
    assert_eq!(tree.remove(b"k"), Some(1000));
    assert!(tree.is_empty());
    full.check();
    assert_eq!(full.len(), 257);
}

#[test]
fn values_live_exactly_as_long_as_a_tree_holds_them() {
    let value = Arc::new(());
    let mut tree = Tree::new();
    for key in 0..1000u32 {
        tree.insert(&key.to_be_bytes(), Arc::clone(&value));
    }
    assert_eq!(Arc::strong_count(&value), 1001);
    let snapshot = tree.clone();
    for key in 0..500u32 {
        tree.remove(&key.to_be_bytes());
    }
    drop(snapshot);
    // Replaced values are freed only once the tree is cloned, or has replaced a few thousand.
    drop(tree.clone());
    assert_eq!(Arc::strong_count(&value), 501);
    for key in 0..1000u32 {
        tree.insert(&key.to_be_bytes(), Arc::clone(&value));
    }
    drop(tree.clone());
    assert_eq!(Arc::strong_count(&value), 1001);
    drop(tree);
    assert_eq!(Arc::strong_count(&value), 1);
}

#[test]
fn unshared_nodes_are_changed_in_place_and_clones_share() {
    let mut tree = Tree::new();
    for key in 0..10_000u32 {
        tree.insert(&key.to_be_bytes(), Arc::new(key));
    }
    let snapshot = tree.clone();
    assert!(tree.same(&snapshot));
    tree.insert(&5u32.to_be_bytes(), Arc::new(0));
    assert!(!tree.same(&snapshot));
    // One node on each level was copied. So only the values in the changed value's node have new addresses.
    let copied = (0..10_000u32)
        .filter(|key| {
            let value = tree.get(&key.to_be_bytes()).expect("the key exists");
            !std::ptr::eq(value, snapshot.get(&key.to_be_bytes()).expect("the key exists"))
        })
        .count();
    assert!((1..=64).contains(&copied), "copied {copied} values");
}

/// Readers on other threads hold snapshots during writes. Any thread may drop the last reference.
#[test]
fn snapshots_are_read_and_dropped_on_other_threads() {
    let mut tree = Tree::new();
    for key in 0..2_000u64 {
        tree.insert(&key.to_be_bytes(), 0u64);
    }
    std::thread::scope(|scope| {
        for round in 1..=50u64 {
            for key in (0..2_000u64).step_by(7) {
                tree.insert(&key.to_be_bytes(), round);
            }
            let snapshot = tree.clone();
            scope.spawn(move || {
                let mut entries = snapshot.iter();
                let mut number = 0u64;
                while let Some((key, value)) = entries.next() {
                    assert_eq!(key, number.to_be_bytes());
                    assert_eq!(*value, if number.is_multiple_of(7) { round } else { 0 });
                    number += 1;
                }
                assert_eq!(number, 2_000);
            });
        }
    });
}

/// Covers branch widths and run lengths around each limit. Each tree is bulk-loaded, also built by insertions, and
/// emptied.
#[test]
fn bulk_loading_equals_inserting_at_every_width() {
    let mut trees = 0;
    for fan_out in [1, 2, 15, 16, 17, 18, 63, 64, 65, 255, 256] {
        for (run, terminal) in [1, 2, 7, 8, 9, 16, 17].into_iter().flat_map(|run| [(run, false), (run, true)]) {
            let leaf = |number: usize| {
                let byte = number / run;
                let end = number % run;
                [b"k".as_slice(), &[u8::try_from(byte).unwrap()], &b"abcdefghijklmnopq"[end..=end]].concat()
            };
            let mut keys: Vec<Vec<u8>> = terminal.then(|| b"k".to_vec()).into_iter().collect();
            keys.extend((0..fan_out * run).map(leaf));
            let mut loaded = Tree::from_sorted(keys.iter().map(|key| (key, key.len()))).unwrap();
            loaded.check();
            let mut grown = Tree::new();
            // 7919 is coprime to the number of keys, so this order visits each key once.
            let scrambled = (0..keys.len()).map(|step| &keys[step * 7919 % keys.len()]);
            for key in scrambled.clone() {
                assert_eq!(grown.insert(key, key.len()), None);
            }
            grown.check();
            let mut of_loaded = loaded.iter();
            let mut of_grown = grown.iter();
            for key in &keys {
                let expected = Some((key.as_slice(), &key.len()));
                assert_eq!((of_loaded.next(), of_grown.next()), (expected, expected));
            }
            for (step, key) in scrambled.enumerate() {
                assert_eq!((loaded.remove(key), grown.remove(key)), (Some(key.len()), Some(key.len())));
                if step % keys.len().div_ceil(40) == 0 {
                    loaded.check();
                    grown.check();
                }
            }
            assert!(loaded.is_empty() && grown.is_empty());
            trees += 1;
        }
    }
    assert_eq!(trees, 154);
}

/// Inserts and removes many short keys, so that partitioned branches fill up, are rebuilt, and become single nodes
/// again.
#[test]
fn branches_split_and_merge_under_random_writes() {
    for (seed, bytes, longest) in [(1u64, 256, 2), (2, 256, 3), (3, 40, 4), (4, 3, 12), (5, 256, 1)] {
        let mut random = Random::new(seed);
        let mut below = |limit: usize| random.index(limit);
        let mut tree = Tree::new();
        let mut oracle = BTreeMap::new();
        for step in 0..30_000 {
            let length = below(longest + 1);
            let mut key: Vec<u8> = (0..length).map(|_| u8::try_from(below(bytes)).expect("it is a byte")).collect();
            // Mix in suffixes that are too long for a slot.
            if below(16) == 0 {
                key.extend([0; 30]);
            }
            // The tree grows for a while, then shrinks.
            if below(10_000) > step % 10_000 {
                assert_eq!(tree.insert(&key, step), oracle.insert(key, step));
            } else if let Some((found, _)) = oracle.range(key..).next() {
                let found = found.clone();
                assert_eq!(tree.remove(&found), oracle.remove(&found));
            }
            if step % 97 == 0 {
                tree.check();
            }
        }
        let mut entries = tree.iter();
        for (key, value) in &oracle {
            assert_eq!(entries.next(), Some((key.as_slice(), value)));
            assert_eq!(tree.get(key), Some(value));
        }
        assert_eq!(entries.next(), None);
    }
}

/// One seek skips all descendants of a child.
#[test]
fn the_children_of_a_directory_are_listed_by_seeking_from_one_to_the_next() {
    const DESCENDANTS: u32 = 2_000;
    let mut tree = Tree::new();
    let children = ["alpha", "beta", "gamma", "omega"];
    for child in children {
        tree.insert(format!("/dir/{child}").as_bytes(), 0);
        for number in 0..DESCENDANTS {
            tree.insert(format!("/dir/{child}/deep/{number:05}").as_bytes(), number);
        }
    }
    tree.insert(b"/dis", 0);
    let mut found = Vec::new();
    let mut entries = tree.prefix(b"/dir/");
    let mut taken = 0;
    while let Some((key, _)) = entries.next() {
        taken += 1;
        let name = String::from_utf8(key[b"/dir/".len()..].to_vec()).expect("names are text");
        let behind = [key, b"0"].concat();
        found.push(name);
        // "0" is the byte after "/".
        entries.seek(&behind);
    }
    assert_eq!((found.as_slice(), taken), (children.map(String::from).as_slice(), children.len()));
    assert_eq!(tree.count_prefix(b"/dir/beta/"), DESCENDANTS as usize);
}

thread_local! {
    static COMPARED: Cell<usize> = const { Cell::new(0) };
}

/// A value that counts comparisons.
#[derive(Clone)]
struct Compared(u32);

impl PartialEq for Compared {
    fn eq(&self, other: &Self) -> bool {
        COMPARED.set(COMPARED.get() + 1);
        self.0 == other.0
    }
}

impl Value for Compared {}

#[test]
fn a_difference_looks_only_at_nodes_that_are_not_shared() {
    const KEYS: u32 = 50_000;
    const CHANGED: [u32; 3] = [7, 20_000, 49_999];
    let mut tree = Tree::new();
    for key in 0..KEYS {
        tree.insert(&key.to_be_bytes(), Compared(key));
    }
    let old = tree.clone();
    for key in CHANGED {
        tree.insert(&key.to_be_bytes(), Compared(KEYS));
    }
    let mut differences = tree.diff(&old);
    for key in CHANGED {
        assert!(differences.next().is_some_and(|found| found.key == key.to_be_bytes()));
    }
    assert!(differences.next().is_none());
    let compared = COMPARED.get();
    assert!((CHANGED.len()..=20 * CHANGED.len()).contains(&compared), "compared {compared} of {KEYS} values");
}

/// A value that records the thread that drops it.
#[derive(Clone)]
struct DropRecorder(Arc<Mutex<HashMap<ThreadId, usize>>>);

impl Drop for DropRecorder {
    fn drop(&mut self) {
        *self.0.lock().expect("no thread panics").entry(thread::current().id()).or_default() += 1;
    }
}

impl Value for DropRecorder {}

/// Dropping a shared root is cheap, so a serving thread can leave the freeing to another thread.
#[test]
fn all_is_freed_by_the_thread_that_has_the_last_reference() {
    const KEYS: u32 = 20_000;
    let drops = Arc::new(Mutex::new(HashMap::new()));
    let mut tree = Tree::new();
    for key in 0..KEYS {
        tree.insert(&key.to_be_bytes(), DropRecorder(Arc::clone(&drops)));
    }
    let published = tree.clone();
    let elsewhere = tree.clone();
    let (go, gone) = channel::<()>();
    let freer = thread::spawn(move || {
        gone.recv().expect("the main thread sends");
        drop(elsewhere);
        thread::current().id()
    });
    drop(tree);
    drop(published);
    assert!(drops.lock().expect("no thread panics").is_empty(), "dropping a shared root frees nothing");
    go.send(()).expect("the thread waits");
    let freer = freer.join().expect("dropping does not panic");
    assert_eq!(*drops.lock().expect("no thread panics"), HashMap::from([(freer, KEYS as usize)]));
}
