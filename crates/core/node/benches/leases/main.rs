//! Benchmark of a million leases with keepalives: `cargo xtask bench leases`.
//!
//! A single member runs without a disk, on a simulated clock. All results are CPU time of the thread.
#![expect(clippy::print_stdout, reason = "a benchmark's output is its purpose")]

mod lone;

use std::time::Duration;

use lone::Lone;
use rustix::time::{ClockId, clock_gettime};
use state::LeaseId;

/// The default number of leases.
const LEASES: i64 = 1_000_000;
const TIME_TO_LIVE: Duration = Duration::from_secs(45);
/// The interval of each lease's keepalives.
const ROUND: Duration = Duration::from_secs(30);
/// One step of the simulated clock.
const STEP: Duration = Duration::from_millis(50);
/// Leases that one request grants.
const GRANTED_AT_ONCE: i64 = 1000;

/// The counts of keepalives and ticks, and their CPU time in nanoseconds.
#[derive(Default)]
struct Cost {
    keepalives: u64,
    keeping: f64,
    ticks: u64,
    ticking: f64,
    longest_tick: f64,
}

fn main() {
    let leases = std::env::args().filter_map(|argument| argument.parse().ok()).next().unwrap_or(LEASES);
    let mut member = Lone::new();
    let before = resident();
    let granting = timed(|| {
        for first in (1..=leases).step_by(usize::try_from(GRANTED_AT_ONCE).expect("it is small")) {
            member.grant(first, GRANTED_AT_ONCE.min(leases + 1 - first), TIME_TO_LIVE);
        }
    });
    let bytes = resident().saturating_sub(before);
    println!(
        "{leases} leases granted: {:.0} ns and {:.0} bytes of memory each, the log that is not purged yet included",
        granting / leases as f64,
        bytes as f64 / leases as f64
    );

    let all: Vec<LeaseId> = shuffled(leases);
    let entries = member.entries;
    let expired = member.expired();
    let cost = keep(&mut member, &all, 3);
    print_cost("all are kept alive", &cost);
    println!("  entries made: {}; expired: {}", member.entries - entries, member.expired() - expired);
    assert_eq!((member.entries, member.expired()), (entries, expired), "keepalives cost no entry, and keep alive");

    let silent = all.len() / 100;
    let cost = keep(&mut member, &all[silent..], 2);
    print_cost("all but a hundredth", &cost);
    println!("  entries made: {}; expired: {}", member.entries - entries, member.expired() - expired);
    assert_eq!(member.expired() - expired, silent as u64, "exactly the leases without keepalives expire");
}

/// Sends one keepalive for each lease in each round, spread evenly over the round.
fn keep(member: &mut Lone, leases: &[LeaseId], rounds: usize) -> Cost {
    let steps = usize::try_from(ROUND.as_nanos() / STEP.as_nanos()).expect("some hundreds");
    let mut cost = Cost::default();
    for _ in 0..rounds {
        for renewed in leases.chunks(leases.len().div_ceil(steps)) {
            let renewed = renewed.to_vec();
            cost.keepalives += renewed.len() as u64;
            cost.keeping += timed(|| member.touch(renewed));
            let tick = timed(|| member.advance(STEP));
            cost.ticks += 1;
            cost.ticking += tick;
            cost.longest_tick = cost.longest_tick.max(tick);
        }
    }
    cost
}

fn print_cost(label: &str, cost: &Cost) {
    println!(
        "{label}: {:.0} ns a keepalive; {:.1} µs for what else there is to do each {} ms, {:.0} µs at the most",
        cost.keeping / cost.keepalives as f64,
        cost.ticking / cost.ticks as f64 / 1000.0,
        STEP.as_millis(),
        cost.longest_tick / 1000.0
    );
}

/// All leases in a pseudo-random order, which defeats the CPU's caches.
fn shuffled(leases: i64) -> Vec<LeaseId> {
    let mut all: Vec<LeaseId> = (1..=leases).map(LeaseId).collect();
    all.sort_by_key(|lease| lease.0.cast_unsigned().wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(32));
    all
}

/// The CPU time of `work` in nanoseconds.
fn timed(work: impl FnOnce()) -> f64 {
    let now = || {
        let time = clock_gettime(ClockId::ThreadCPUTime);
        time.tv_sec as f64 * 1e9 + time.tv_nsec as f64
    };
    let start = now();
    work();
    now() - start
}

/// The resident memory of this process in bytes.
fn resident() -> usize {
    const PAGE: usize = 4096;
    let text = std::fs::read_to_string("/proc/self/statm").expect("/proc is mounted");
    let pages = text.split(' ').nth(1).and_then(|pages| pages.parse::<usize>().ok());
    pages.expect("the second number is pages") * PAGE
}
