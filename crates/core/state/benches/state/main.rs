//! Benchmarks of the state: `cargo xtask bench state`, or `cargo bench -p conclave-state --bench state [-- keys]`.
//!
//! The arguments `watchers`, `paths` and `random` select benchmarks; the default is all. With `lean`, the other maps
//! use their best key type instead of vectors. Ten million keys take 8.5 GB of memory.
//!
//! Compare only the ratios within one run, not the times of different runs.
#![expect(clippy::print_stdout, reason = "a benchmark's output is its purpose")]

mod keys;
mod maps;
mod tree;
mod watchers;

/// One fast allocator for all maps, so that allocation does not dominate the times.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() {
    let arguments: Vec<String> = std::env::args().collect();
    let has_argument = |word: &str| arguments.iter().any(|argument| argument == word);
    let all = !["watchers", "paths", "random"].into_iter().any(has_argument);
    let counts: Vec<usize> = arguments.iter().filter_map(|argument| argument.parse().ok()).collect();
    let compare = if has_argument("lean") { tree::compare_lean } else { tree::compare };
    if all || has_argument("watchers") {
        watchers::measure();
    }
    for count in if counts.is_empty() { vec![1_000_000] } else { counts } {
        if all || has_argument("paths") {
            compare("/registry/<kind>/<namespace>/<name>", &keys::paths(count));
        }
        if all || has_argument("random") {
            compare("of 16 random bytes", &keys::random(count));
        }
    }
}
