//! Tests on simulated ensembles, and the model check.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod checkers;
mod drill;
mod model;
mod neighbours;
mod placement;
mod worlds;
