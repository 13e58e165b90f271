//! The tree beside `BTreeMap` (which has no snapshots) and `imbl::OrdMap` (which has), in one run.
//!
//! The maps alternate after each slice of the keys, so that other load affects them equally. A ratio is the median over
//! the slices; above 1 the tree is faster. Times are the thread's CPU time.

use std::collections::BTreeMap;
use std::hint::black_box;
use std::ops::Bound;
use std::sync::Arc;

use conclave_state::tree::Tree;
use rustix::time::{ClockId, clock_gettime};

use crate::keys::Keys;
use crate::maps::{Key, Map, Row, row};

/// The number of writes between two *published roots*: clones of the map, as a member makes them for its readers.
const BATCH: usize = 256;
/// The number of slices in one measurement.
const SLICES: usize = 24;
/// The maximum number of keys in a sampled measurement.
const SAMPLE: usize = 200_000;

/// One map, its last published root, and how long each slice of the current measurement took.
struct Contender<M> {
    map: M,
    root: Option<M>,
    nanoseconds: Vec<f64>,
    sum: u64,
}

impl<M: Map> Contender<M> {
    fn new() -> Self {
        Contender { map: M::default(), root: None, nanoseconds: Vec::new(), sum: 0 }
    }

    fn time(&mut self, count: usize, work: impl FnOnce(&mut Self)) {
        let start = processor_time();
        work(self);
        self.nanoseconds.push((processor_time() - start) / count as f64);
    }

    fn publish(&mut self) {
        black_box(std::mem::replace(&mut self.root, self.map.publish()));
    }

    fn put(&mut self, keys: &[&[u8]]) {
        self.write(keys, M::put);
    }

    fn add(&mut self, keys: &[&[u8]]) {
        self.write(keys, M::add);
    }

    fn write(&mut self, keys: &[&[u8]], write: impl Fn(&mut M, &[u8], Row)) {
        let rows: Vec<Row> = (0..keys.len()).map(row).collect();
        let mut rows = rows.into_iter();
        self.time(keys.len(), |this| {
            for batch in keys.chunks(BATCH) {
                batch.iter().zip(&mut rows).for_each(|(key, row)| write(&mut this.map, key, row));
                this.publish();
            }
        });
    }

    fn remove_and_put(&mut self, keys: &[&[u8]]) {
        let rows: Vec<Row> = (0..keys.len()).map(row).collect();
        let mut rows = rows.into_iter();
        self.time(2 * keys.len(), |this| {
            for batch in keys.chunks(BATCH) {
                batch.iter().for_each(|key| this.map.take(key));
                this.publish();
                batch.iter().zip(&mut rows).for_each(|(key, row)| this.map.add(key, row));
                this.publish();
            }
        });
    }

    fn get(&mut self, keys: &[&[u8]]) {
        self.time(keys.len(), |this| {
            for key in keys {
                this.sum += u64::from(this.map.get(key)[0]);
            }
        });
    }

    fn pages(&mut self, starts: &[&[u8]], limit: usize) {
        self.time(starts.len() * limit, |this| {
            for start in starts {
                this.map.page(start, limit, &mut this.sum);
            }
        });
    }
}

/// The three maps. `B` and `I` are the key types of `BTreeMap` and `imbl::OrdMap`.
struct Contest<B: Key, I: Key> {
    tree: Contender<Tree<Row>>,
    standard: Contender<BTreeMap<B, Row>>,
    imbl: Contender<imbl::OrdMap<I, Row>>,
}

/// Runs the same work on each map for each slice of the items, and prints the result.
macro_rules! figure {
    ($contest:ident, $name:literal, $items:expr, |$one:ident, $slice:ident| $work:expr) => {{
        let items = $items;
        for $slice in items.chunks(items.len().div_ceil(SLICES)) {
            {
                let $one = &mut $contest.tree;
                $work;
            }
            {
                let $one = &mut $contest.standard;
                $work;
            }
            {
                let $one = &mut $contest.imbl;
                $work;
            }
        }
        $contest.report($name);
    }};
}

impl<B: Key, I: Key> Contest<B, I> {
    fn report(&mut self, name: &str) {
        let tree = std::mem::take(&mut self.tree.nanoseconds);
        let standard = std::mem::take(&mut self.standard.nanoseconds);
        let imbl = std::mem::take(&mut self.imbl.nanoseconds);
        let ratio = |other: &[f64]| median(other.iter().zip(&tree).map(|(other, tree)| other / tree));
        println!(
            "{name:44} {:9.0} {:9.0} {:9.0} {:12.2} {:9.2}",
            median(tree.iter().copied()),
            median(standard.iter().copied()),
            median(imbl.iter().copied()),
            ratio(&standard),
            ratio(&imbl)
        );
    }
}

fn median(numbers: impl Iterator<Item = f64>) -> f64 {
    let mut numbers: Vec<f64> = numbers.collect();
    numbers.sort_by(f64::total_cmp);
    numbers[numbers.len() / 2]
}

/// Measures all figures with these keys. The other maps own them in vectors, as most do.
pub(crate) fn compare(shape: &str, keys: &Keys) {
    println!("\n{} keys {shape}, {BATCH} writes to a published root", keys.len());
    contest::<Vec<u8>, Vec<u8>>(keys);
}

/// Like [`compare`], with the best key types: boxed for `BTreeMap`, and reference-counted for `imbl`, which clones
/// keys.
pub(crate) fn compare_lean(shape: &str, keys: &Keys) {
    println!(
        "\n{} keys {shape}, {BATCH} writes to a published root, Box<[u8]> in BTreeMap, Arc<[u8]> in imbl",
        keys.len()
    );
    contest::<Box<[u8]>, Arc<[u8]>>(keys);
}

fn contest<B: Key, I: Key>(keys: &Keys) {
    println!("{:44} {:>9} {:>9} {:>9} {:>12} {:>9}", "ns a key", "tree", "BTreeMap", "imbl", "to BTreeMap", "to imbl");
    let mut contest = Contest::<B, I> { tree: Contender::new(), standard: Contender::new(), imbl: Contender::new() };
    figure!(contest, "insert", keys.all(), |one, slice| one.add(slice));

    let others = keys.shuffled(3);
    let others = others.all();
    let sample = &others[..others.len().min(SAMPLE)];
    figure!(contest, "overwrite", sample, |one, slice| one.put(slice));
    figure!(contest, "remove and insert", sample, |one, slice| one.remove_and_put(slice));
    figure!(contest, "point read", &others, |one, slice| one.get(slice));

    let mut sorted = others.clone();
    sorted.sort_unstable();
    figure!(contest, "ordered scan", &sorted, |one, slice| one.pages(&slice[..1], slice.len()));
    figure!(contest, "page of 20 from a key", sample, |one, slice| one.pages(slice, 20));
    black_box((contest.tree.sum, contest.standard.sum, contest.imbl.sum));
    let Contest { tree: Contender { map: tree, root, .. }, standard, imbl } = contest;
    drop((root, standard, imbl));
    alone(keys, &sorted, tree);
}

/// Measures memory, and the operations that only the tree has.
fn alone(keys: &Keys, sorted: &[&[u8]], mut tree: Tree<Row>) {
    let count = keys.len() as f64;
    let nodes = tree.footprint() as f64 / count;
    let text = keys.bytes() as f64 / count;
    println!("bytes a key: {nodes:.1} for the nodes, {:.1} beyond the key's own {text:.1}", nodes - text);

    let rows: Vec<_> = sorted.iter().map(|key| tree.get(key).expect("it is there").clone()).collect();
    let loading = timed(keys.len(), || {
        let loaded = Tree::from_sorted(sorted.iter().zip(rows)).expect("they are sorted");
        assert_eq!(loaded.len(), keys.len());
        black_box(&loaded);
    });
    let pairs: Vec<_> = (1..keys.len().min(100_000)).map(|second| (keys.get(second - 1), keys.get(second))).collect();
    let counting = timed(pairs.len(), || {
        for (from, to) in &pairs {
            black_box(tree.count(Bound::Included(from), Bound::Excluded(to)));
        }
    });
    let snapshots = 1_000_000;
    let snapshot = timed(snapshots, || {
        for _ in 0..snapshots {
            black_box(tree.clone());
        }
    });
    let old = tree.clone();
    for index in 0..BATCH {
        tree.insert(keys.get(index), row(keys.len()));
    }
    let differing = timed(1, || {
        let mut differences = tree.diff(&old);
        assert_eq!(std::iter::from_fn(|| differences.next().map(|_| ())).count(), BATCH);
    });
    println!(
        "snapshot: {snapshot:.0} ns; count of a range: {counting:.0} ns; difference of {BATCH} writes: {:.0} µs; load in bulk: \
         {loading:.0} ns a key",
        differing / 1000.0
    );
    drop(old);
    // When a state is replaced, the core thread drops its clone first, and a background thread drops the last one.
    let elsewhere = tree.clone();
    let letting_go = timed(1, || drop(tree));
    let dropping = std::thread::spawn(|| timed(1, || drop(elsewhere))).join().expect("dropping does not panic");
    println!("letting go of a root: {letting_go:.0} ns; dropping the last one, elsewhere: {:.0} ms", dropping / 1e6);
}

/// The CPU time of this thread, in nanoseconds.
fn processor_time() -> f64 {
    let time = clock_gettime(ClockId::ThreadCPUTime);
    time.tv_sec as f64 * 1e9 + time.tv_nsec as f64
}

fn timed(count: usize, work: impl FnOnce()) -> f64 {
    let start = processor_time();
    work();
    (processor_time() - start) / count as f64
}
