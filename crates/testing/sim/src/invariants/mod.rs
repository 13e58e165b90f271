//! Invariants that are checked after every step, outside the code under test. The checks use the members' writes,
//! messages, published states and replies. They never rely on a member's own status alone.
//!
//! - [`consensus`]: the safety properties of Raft.
//! - [`durability`]: votes and acknowledged entries survive a crash.
//! - [`published`]: states are equal, and change feeds have no gap.
//! - [`clients`]: the content and the timing of replies.
//! - [`leases`]: leases expire on time.
//! - [`watches`]: watchers receive each change once.
//! - [`corruption`]: disk damage is detected and repaired.
//!
//! The [`Ledger`] holds all committed entries. The [`Observer`] follows the members and calls the checks.

pub mod clients;
pub mod consensus;
pub mod corruption;
pub mod durability;
pub mod leases;
mod ledger;
mod list;
mod observer;
pub mod published;
pub mod watches;

use std::fmt;

pub use ledger::{Decided, EntryEffect, Ledger};
pub use list::{Invariant, take_check_counts};
pub use observer::{Observer, View};

/// An invariant that does not hold.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The violated invariant.
    pub invariant: Invariant,
    /// The observed values, as text.
    pub detail: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}: {}", self.invariant.name(), self.detail)
    }
}

/// Whether an invariant holds.
pub type Verdict = Result<(), Violation>;

/// The violation of an invariant.
#[must_use]
pub fn violation(invariant: Invariant, detail: impl Into<String>) -> Violation {
    Violation { invariant, detail: detail.into() }
}

/// Counts a check of `invariant`.
///
/// # Errors
/// `holds` is false.
pub fn ensure(holds: bool, invariant: Invariant, detail: impl FnOnce() -> String) -> Verdict {
    list::count_check(invariant);
    if holds { Ok(()) } else { Err(violation(invariant, detail())) }
}

/// Counts a check of `invariant`, and returns the value of `result`.
///
/// # Errors
/// `result` is an error.
pub fn must<T, E: fmt::Display>(
    result: Result<T, E>,
    invariant: Invariant,
    subject: impl FnOnce() -> String,
) -> Result<T, Violation> {
    list::count_check(invariant);
    result.map_err(|error| violation(invariant, format!("{}: {error}", subject())))
}
