//! The soak test: random operations on the tree and its oracles, for a given time.
//!
//! `cargo xtask soak state [-- <first seed> <minutes>]`; a walk that fails prints its seed, and `<seed> 0` replays it.
#![expect(clippy::print_stdout, reason = "what a soak has done is its output")]

mod walk;

use std::time::{Duration, Instant};

/// The number of operations in one *walk*, the run of one seed.
const STEPS: u64 = 200_000;

fn main() {
    let numbers: Vec<u64> = std::env::args().filter_map(|argument| argument.parse().ok()).collect();
    let first = numbers.first().copied().unwrap_or(1);
    let minutes = numbers.get(1).copied().unwrap_or(15);
    let start = Instant::now();
    let mut all = walk::Counts::default();
    let mut seed = first;
    loop {
        println!("seed {seed}: replay it with `cargo xtask soak state -- {seed} 0`");
        let keys = [300, 3_000, 30_000][usize::try_from(seed % 3).expect("it is below three")];
        all.add(&walk::walk(seed, STEPS, keys));
        seed += 1;
        if start.elapsed() >= Duration::from_secs(60 * minutes) {
            break;
        }
    }
    println!("seeds={} steps={} seconds={} {all}", seed - first, (seed - first) * STEPS, start.elapsed().as_secs());
}
