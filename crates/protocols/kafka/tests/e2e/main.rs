//! The port of the controllers, as brokers and others use it, on one member in this process.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod bounds;
mod client;
mod describe;
mod drain;
mod fast_fencing;
mod following;
mod guards;
mod log_lines;
mod login;
mod metrics;
mod refusals;
mod stalled;
