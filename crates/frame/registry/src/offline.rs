//! Decisions without a member, for imports that build their rows in a state of their own.

use node::{Context, NodeId, Protocol as _};
use prost::Message as _;
use state::State;

use crate::command::{Action, Command, Limits};
use crate::prepare::Registry;
use crate::reply::{self, Refusal};

/// Makes a change as a leader would, without limits. The state must have the registry's tables.
///
/// # Errors
/// The leader's refusal. Nothing is changed then.
pub fn decide(state: &mut State, time_milliseconds: u64, action: impl Into<Action>) -> Result<(), Refusal> {
    let request = Command { limits: Limits::default(), action: Some(action.into()) }.encode_to_vec();
    let context = Context { random: state.revision(), origin: NodeId(1), term: 1, expiry: None };
    let mut transaction = state.begin(time_milliseconds);
    let reply = Registry.prepare(&context, &mut transaction, &request);
    transaction.finish();
    reply::decode(&reply).map(drop)
}
