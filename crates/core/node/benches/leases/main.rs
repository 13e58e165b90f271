//! Benchmark of a million leases that are kept alive: `cargo xtask bench leases`.
//!
//! One member that leads itself, as the shell drives it but without a disk: entries are durable at once. Its clock is
//! moved by hand, so that a minute of leases takes as long as its work does. Times are what the thread had of a processor.
#![expect(clippy::print_stdout, reason = "a benchmark's output is its purpose")]

mod lone;

use std::time::Duration;

use lone::Lone;
use rustix::time::{ClockId, clock_gettime};
use state::LeaseId;

/// How many leases there are if nothing else is said.
const LEASES: i64 = 1_000_000;
/// For how long each is granted.
const TIME_TO_LIVE: Duration = Duration::from_secs(45);
/// How often the owner of each is heard.
const ROUND: Duration = Duration::from_secs(30);
/// How long the member's clock moves at once.
const STEP: Duration = Duration::from_millis(50);
/// Leases that one request grants.
const GRANTED_AT_ONCE: i64 = 1000;

/// What some rounds of keepalives took, in nanoseconds.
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

    let all: Vec<LeaseId> = in_disorder(leases);
    let entries = member.entries;
    let expired = member.expired();
    let cost = keep(&mut member, &all, 3);
    tell("all are kept alive", &cost);
    println!("  entries made: {}; expired: {}", member.entries - entries, member.expired() - expired);
    assert_eq!((member.entries, member.expired()), (entries, expired), "keepalives cost no entry, and keep alive");

    let silent = all.len() / 100;
    let cost = keep(&mut member, &all[silent..], 2);
    tell("all but a hundredth", &cost);
    println!("  entries made: {}; expired: {}", member.entries - entries, member.expired() - expired);
    assert_eq!(member.expired() - expired, silent as u64, "who was silent is gone, and nobody else");
}

/// Lets the owners of the leases be heard once in each round, evenly over its time.
fn keep(member: &mut Lone, leases: &[LeaseId], rounds: usize) -> Cost {
    let steps = usize::try_from(ROUND.as_nanos() / STEP.as_nanos()).expect("some hundreds");
    let mut cost = Cost::default();
    for _ in 0..rounds {
        for heard in leases.chunks(leases.len().div_ceil(steps)) {
            let heard = heard.to_vec();
            cost.keepalives += heard.len() as u64;
            cost.keeping += timed(|| member.touch(heard));
            let tick = timed(|| member.pass(STEP));
            cost.ticks += 1;
            cost.ticking += tick;
            cost.longest_tick = cost.longest_tick.max(tick);
        }
    }
    cost
}

fn tell(what: &str, cost: &Cost) {
    println!(
        "{what}: {:.0} ns a keepalive; {:.1} µs for what else there is to do each {} ms, {:.0} µs at the most",
        cost.keeping / cost.keepalives as f64,
        cost.ticking / cost.ticks as f64 / 1000.0,
        STEP.as_millis(),
        cost.longest_tick / 1000.0
    );
}

/// All leases, in an order that no memory likes.
fn in_disorder(leases: i64) -> Vec<LeaseId> {
    let mut all: Vec<LeaseId> = (1..=leases).map(LeaseId).collect();
    all.sort_by_key(|lease| lease.0.cast_unsigned().wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(32));
    all
}

/// Nanoseconds of a processor that the work took.
fn timed(work: impl FnOnce()) -> f64 {
    let now = || {
        let time = clock_gettime(ClockId::ThreadCPUTime);
        time.tv_sec as f64 * 1e9 + time.tv_nsec as f64
    };
    let start = now();
    work();
    now() - start
}

/// Bytes of memory that this process has.
fn resident() -> usize {
    const PAGE: usize = 4096;
    let text = std::fs::read_to_string("/proc/self/statm").expect("the kernel tells it");
    let pages = text.split(' ').nth(1).and_then(|pages| pages.parse::<usize>().ok());
    pages.expect("the second number is pages") * PAGE
}
