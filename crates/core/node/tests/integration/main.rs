//! Tests of running members, on real sockets and disks.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod corruption;
mod cutoff;
mod departure;
mod encryption;
mod hand_over;
mod memory;
mod names;
