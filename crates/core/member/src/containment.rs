//! Contains calls into a protocol's code, so that a panic or an expensive call does not stop the member.

use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind};

use state::{OverBudget, Work};

use crate::ProtocolId;

thread_local! {
    static DECIDING: Cell<Option<ProtocolId>> = const { Cell::new(None) };
}

/// The protocol whose code this thread runs for the member. A panic hook lets such a panic unwind.
#[must_use]
pub fn deciding_protocol() -> Option<ProtocolId> {
    DECIDING.get()
}

/// Why a call did not return.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Interruption {
    /// The call exceeded its cost limit.
    OverBudget,
    /// The call panicked with this message.
    Panic(String),
}

/// Runs a protocol's code up to a [cost](Work::cost). After an error, the caller drops the state that `call` was
/// changing.
pub(crate) fn contain<T>(protocol: ProtocolId, cost: u64, call: impl FnOnce() -> T) -> Result<T, Interruption> {
    let outer = DECIDING.replace(Some(protocol));
    let ended = catch_unwind(AssertUnwindSafe(|| Work::limited(cost, call)));
    DECIDING.set(outer);
    ended.map_err(|payload| {
        if payload.is::<OverBudget>() {
            return Interruption::OverBudget;
        }
        let text = payload.downcast_ref::<String>().map(String::as_str).or(payload.downcast_ref::<&str>().copied());
        Interruption::Panic(text.unwrap_or("no message").chars().take(200).collect())
    })
}

/// Evaluates a predicate of a protocol. A panic counts as `false`.
pub(crate) fn holds(protocol: ProtocolId, predicate: impl FnOnce() -> bool) -> bool {
    contain(protocol, u64::MAX, predicate).unwrap_or(false)
}
