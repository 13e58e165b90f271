//! Benchmarks of the state: `cargo xtask bench state`, or `cargo bench -p conclave-state --bench state [-- keys]`. With the word
//! `lean` the other maps own their keys as is best for them, and not in vectors. The words `watchers`, `paths` and `random` choose
//! what is measured; without one of them all is. Ten million keys take 8.5 GB of memory.
//!
//! Everything is measured as a ratio to what else could be used, in one run: figures of two runs are not to be compared.
#![expect(clippy::print_stdout, reason = "a benchmark's output is its purpose")]

mod keys;
mod maps;
mod tree;
mod watchers;

/// The same for all maps, and quick, so that they show what they cost themselves.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() {
    let arguments: Vec<String> = std::env::args().collect();
    let said = |word: &str| arguments.iter().any(|argument| argument == word);
    let all = !["watchers", "paths", "random"].into_iter().any(said);
    let counts: Vec<usize> = arguments.iter().filter_map(|argument| argument.parse().ok()).collect();
    let compare = if said("lean") { tree::compare_lean } else { tree::compare };
    if all || said("watchers") {
        watchers::measure();
    }
    for count in if counts.is_empty() { vec![1_000_000] } else { counts } {
        if all || said("paths") {
            compare("/registry/<kind>/<namespace>/<name>", &keys::paths(count));
        }
        if all || said("random") {
            compare("of 16 random bytes", &keys::random(count));
        }
    }
}
