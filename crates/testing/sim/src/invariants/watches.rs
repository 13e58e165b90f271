//! Invariants of watches: every change once, in order, and nothing else.

use super::{Invariant, Verdict, ensure};
use crate::registers::Register;

/// One change: the revision, the register and its new value.
pub type RegisterChange = (u64, Register, Option<u64>);

/// A watcher receives exactly the committed changes after its cursor, in order.
///
/// # Errors
/// The invariant is violated.
pub fn watchers_see_every_change_once(
    watcher: usize,
    received: &[RegisterChange],
    decided: &[RegisterChange],
) -> Verdict {
    ensure(received == decided, Invariant::WatchersSeeEveryChangeOnce, || {
        format!("watcher {watcher} received {received:?}, expected {decided:?}")
    })
}

/// Once a revision is dispatched, a watcher has received all its changes up to that revision. So a reply with that
/// revision cannot overtake a watch event.
///
/// # Errors
/// The invariant is violated.
pub fn watchers_miss_nothing(watcher: usize, through: u64, missed: &[RegisterChange]) -> Verdict {
    ensure(missed.is_empty(), Invariant::WatchersMissNothing, || {
        format!("revision {through} is dispatched, but watcher {watcher} has not received {missed:?}")
    })
}
