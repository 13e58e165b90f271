//! Deterministic simulation of a whole ensemble (development only).
//!
//! A [`World`] runs three or five real members (`node::Member`, with real logs on in-memory disks) with a simulated
//! network, clocks and clients, all in one thread. The same seed gives the same run. A run has three phases:
//!
//! 1. Random faults are injected under load. The [`invariants`] must hold after every step.
//! 2. All faults end. The ensemble must converge and serve requests.
//! 3. The checkers in [`check`] verify the clients' history.
//!
//! [`campaign`] runs many seeds: see `cargo xtask sim --help`. [`joining`], [`neighbours`], [`recovery`],
//! [`small_disk`] and [`ensemble`] are smaller simulations, each for one topic.
//!
//! # Limits
//! A run must not use a socket, a file or the machine's clock. [`registers`] replaces the real protocols. The simulator
//! also replaces the threads and the transport of `node`, so it cannot find their bugs.

pub mod campaign;
pub mod check;
pub mod clock;
pub mod coverage;
pub mod disk;
pub mod drill;
pub mod ensemble;
pub mod fault;
mod handshake;
pub mod invariants;
pub mod joining;
pub mod neighbours;
pub mod network;
pub mod plan;
pub mod recovery;
pub mod registers;
pub mod rng;
pub mod sabotage;
pub mod small_disk;
mod world;

pub use coverage::Coverage;
pub use fault::Fault;
pub use invariants::{Invariant, Violation};
pub use plan::Settings;
pub use sabotage::Sabotage;
pub use world::{Report, Trace, World};

/// Runs the simulation of a seed to its end.
///
/// # Errors
/// The first violated invariant.
pub fn run(seed: u64, settings: Settings) -> Result<Report, Violation> {
    World::new(seed, settings, None).run()
}
