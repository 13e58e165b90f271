//! Tests of the log by its public interface.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod crashing;
mod damage;
mod folder;
mod identity;
mod reading;
mod reserve;
mod running;
mod salvage;
mod watched;
