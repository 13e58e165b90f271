//! Decisions without a member, for imports that build their rows in a state of their own.

use node::{Context, NodeId};
use state::State;

use crate::command::{Action, Limits};
use crate::prepare;
use crate::reply::Refusal;

/// Makes a change as a leader would, without limits and without marks for the delta. The state must have the registry's tables.
///
/// # Errors
/// The leader's refusal. Nothing is changed then.
pub fn decide(state: &mut State, time_milliseconds: u64, action: impl Into<Action>) -> Result<(), Refusal> {
    let context = Context { random: state.revision(), origin: NodeId(1), term: 1, expiry: None };
    let mut transaction = state.begin(time_milliseconds);
    let result = prepare::decide(&context, &mut transaction, Limits::default(), action.into(), false);
    transaction.finish();
    result.map(drop)
}
