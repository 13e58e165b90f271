//! Calls of a front end: requests to the leader, and watches of all changes. Decides nothing.

use std::sync::Arc;

use bytes::Bytes;
use node::{Failure, Handle, Interest, Mailbox, StreamId, View};
use prost::Message as _;

use crate::command::{Action, Command, Limits};
use crate::model::Address;
use crate::reply::{self, Outcome, Refusal};
use crate::tables::{PROTOCOL, TABLES};

/// A change that is committed.
#[derive(Clone)]
pub struct Done {
    /// A state that has the change.
    pub view: Arc<View>,
    /// The addresses that the action's description names.
    pub affected: Vec<Address>,
    /// Whether a [`Publish`](crate::Publish) opened its session. If the connection has published before, those instances expired.
    pub opened_session: bool,
}

/// The reason why a change is not known to be committed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The leader changed nothing.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// No reply came. A repeated request does no harm.
    #[error(transparent)]
    Failed(#[from] Failure),
}

/// Hands a change to the leader. It is queued before this returns, and dropping the future does not take it back.
///
/// # Errors
/// The future resolves to the leader's refusal or to the member's failure.
pub fn submit<A: Into<Action>>(
    member: &Handle,
    stream: StreamId,
    limits: Limits,
    action: A,
) -> impl Future<Output = Result<Done, Error>> + Send + use<A> {
    let request = Command { limits, action: Some(action.into()) }.encode_to_vec();
    let pending = member.submit(PROTOCOL, stream, request.into());
    async move {
        let decided = pending.await?;
        let Outcome { affected, opened_session } = reply::decode(&decided.bytes)?;
        Ok(Done { view: decided.view, affected, opened_session })
    }
}

/// Watches all changes. The token of each watch is the place of its table in [`TABLES`].
pub fn watch_all(mailbox: &Mailbox) {
    for token in 0..TABLES.len() as u64 {
        watch_again(mailbox, token);
    }
}

/// Renews one watch of [`watch_all`] after `Delivery::Lost`. Any service may have changed meanwhile.
pub fn watch_again(mailbox: &Mailbox, token: u64) {
    if let Some(table) = usize::try_from(token).ok().and_then(|place| TABLES.get(place)) {
        mailbox.watch(*table, Interest::Prefix(Bytes::new()), token);
    }
}
