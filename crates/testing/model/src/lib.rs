//! A bounded model check of the production Raft implementation.
//!
//! `stateright` explores a graph. A node is a [`ModelState`]: three real Raft cores, their disks with pending writes,
//! and the unordered messages in flight. An edge is one [`Action`], such as a delivery, a completed write, a timeout, a
//! crash or a client request. Every safety property must hold in every state.
//!
//! Only a small scenario can be explored exhaustively. So there are several, called *worlds* ([`configurations`]). Each
//! has one subject, and a [`Budget`] that limits its actions. Each also lists outcomes that must be reachable, so that
//! it cannot pass vacuously.
//!
//! # Limits
//!
//! The model has no clock and no randomness. It does not check liveness: Raft's random walks and the simulator do. An
//! undelivered message is equivalent to a lost one, so a drop action matters only to stay within the bound on messages
//! in flight.

mod configuration;
mod initial_states;
mod properties;
mod report;
mod transitions;

pub use configuration::{Budget, Configuration, configurations};
pub use initial_states::led;
pub use report::{Report, Verdict};
pub use transitions::{Action, ModelState};

use std::num::NonZeroUsize;
use std::time::Instant;

use stateright::{Checker, HasDiscoveries, Model as _};

/// The most transitions in the search for a shorter counterexample.
const SHORTER: NonZeroUsize = NonZeroUsize::MIN.saturating_add(300_000 - 1);

/// Explores one world, up to `most` transitions.
///
/// The search is depth-first, which needs little memory. After a violation, a breadth-first search looks for a shorter
/// counterexample.
#[must_use]
pub fn explore(world: &Configuration, most: NonZeroUsize) -> Report {
    let began = Instant::now();
    let checker = || world.clone().checker().finish_when(HasDiscoveries::AnyFailures);
    let deep = checker().target_state_count(most.get()).spawn_dfs().join();
    let report = Report::of(world, &deep, began.elapsed(), most);
    if !matches!(report.verdict, Verdict::Broken { .. }) {
        return report;
    }
    let wide = checker().target_state_count(SHORTER.get()).spawn_bfs().join();
    let shorter = Report::of(world, &wide, began.elapsed(), SHORTER);
    if matches!(shorter.verdict, Verdict::Broken { .. }) { shorter } else { report }
}
