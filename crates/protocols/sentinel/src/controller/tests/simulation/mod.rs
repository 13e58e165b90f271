//! The simulation: the real controller and the real `prepare` on three real members, with model servers and a writer. One seed gives one run.
//!
//! | invariant | holds |
//! |---|---|
//! | The set ends with one master. The row names it, the writer uses it, and all other servers replicate it. | always |
//! | No command takes the role of the row's master, unless the row has a failover that changes roles. | always |
//! | The master has every acknowledged write. | while no master fails |
//! | The same. | if masters restart from their disks while no replica is linked, or only the leader is cut from them |
//! | No replica copies an empty master. | while the members have a quorum |
//! | No server gets a change of role. | with only broken connections, slow commands and faults of members |
//!
//! `CONCLAVE_FUZZ_SEED` is the first seed, and `CONCLAVE_FUZZ_ROUNDS` the number of seeds.

mod driver;
mod random;
mod run;
mod steps;

use std::ops::Range;

/// The seeds of a test that has `rounds` of them by default.
fn seeds(rounds: u64) -> Range<u64> {
    let number = |name: &str, default: u64| std::env::var(name).map_or(default, |text| text.parse().unwrap());
    let first = number("CONCLAVE_FUZZ_SEED", 1);
    first..first + number("CONCLAVE_FUZZ_ROUNDS", rounds)
}
