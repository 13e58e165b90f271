//! Tests on simulated ensembles.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod checkers;
mod drill;
mod joining;
mod neighbours;
mod placement;
mod recovery;
mod small_disk;
mod worlds;
