//! The port of the controllers, as brokers and others use it, on one member in this process.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod bounds;
mod client;
mod described;
mod following;
mod guards;
mod logged;
mod login;
mod refusals;
mod signs;
mod stalled;
