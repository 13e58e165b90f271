//! Tests of the controller, against model servers and in model time.

mod following;
mod held;
mod leader_changes;
mod loads;
mod membership;
mod partial_faults;
mod planned;
mod repair;
mod restarts;
mod server;
mod simulation;
mod stories;
mod unplanned;
mod world;

use std::time::Duration;

fn milliseconds(count: u64) -> Duration {
    Duration::from_millis(count)
}

fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}
