//! Calls of a front end: requests to the leader, and watches of all changes. Decides nothing.

use std::sync::Arc;

use bytes::Bytes;
use frontend::security::audit::{self, Audit};
use node::{Failure, Handle, Interest, Mailbox, Operation, StreamId, View};
use prost::Message as _;

use crate::command::{Action, Command, Limits};
use crate::model::Address;
use crate::presence::PRESENCE_VERSION;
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

/// Hands a change to the leader. It is queued before this returns. Dropping the future [abandons](node::Pending) it.
///
/// # Errors
/// The future resolves to the leader's refusal or to the member's failure.
pub fn submit<A: Into<Action>>(
    member: &Handle,
    stream: StreamId,
    limits: Limits,
    action: A,
) -> impl Future<Output = Result<Done, Error>> + Send + use<A> {
    let action = action.into();
    let operation = operation(&action);
    let limits = Limits { hold_milliseconds: hold_milliseconds(member, limits), ..limits };
    let request = Command { limits, action: Some(action) }.encode_to_vec();
    let pending = member.submit(PROTOCOL, stream, request.into()).named(operation);
    async move {
        let decided = pending.await?;
        let Outcome { affected, opened_session } = reply::decode(&decided.bytes)?;
        Ok(Done { view: decided.view, affected, opened_session })
    }
}

/// The same for a client's request. `audit` is its line, with the client's user.
///
/// # Errors
/// As [`submit`].
pub async fn submit_audited(
    member: &Handle,
    stream: StreamId,
    limits: Limits,
    action: Action,
    audit: Audit,
) -> Result<Done, Error> {
    let audit = match action {
        // Signs of life would drown the changes.
        Action::Renew(_) | Action::Confirm(_) => {
            audit.discard();
            Audit::default()
        }
        _ => audit.named(&operation(&action)),
    };
    let decided = submit(member, stream, limits, action).await;
    match &decided {
        Ok(done) => audit.revision(done.view.revision()).end(audit::Outcome::Ok),
        Err(Error::Refused(_)) => audit.end(audit::Outcome::Failed),
        Err(Error::Failed(failure)) => audit.end(failure.into()),
    }
    decided
}

/// The hold time that is in force: 0 while a leader of commit f4b347c1 runs a cluster whose members ignore holds.
#[must_use]
pub fn hold_milliseconds(member: &Handle, limits: Limits) -> u64 {
    if member.status().peer_version >= PRESENCE_VERSION { limits.hold_milliseconds } else { 0 }
}

/// The name and subject of an action for the list of slow requests.
fn operation(action: &Action) -> Operation {
    let of_instance = |name, application: &str, id: &str| Operation::new(name).on(application).on("/").on(id);
    let (name, service) = match action {
        Action::Publish(action) => ("Publish", &action.service),
        Action::Register(action) => ("Register", &action.service),
        Action::Deregister(action) => ("Deregister", &action.service),
        Action::Revive(action) => ("Revive", &action.service),
        Action::SetHealth(action) => ("SetHealth", &action.service),
        Action::SetOverride(action) => ("SetOverride", &action.service),
        Action::CreateService(action) => ("CreateService", &action.service),
        Action::UpdateService(action) => ("UpdateService", &action.service),
        Action::SetCluster(action) => ("SetCluster", &action.service),
        Action::DeleteService(action) => ("DeleteService", &action.service),
        Action::Confirm(action) => ("Confirm", &action.service),
        Action::EndSession(_) => return Operation::new("EndSession"),
        Action::SetPresence(_) => return Operation::new("SetPresence"),
        Action::EndHold(_) => return Operation::new("EndHold"),
        Action::Renew(action) => return of_instance("Renew", &action.target.application, &action.target.id),
        Action::RegisterById(action) => {
            return of_instance("Register", &action.registration.application, &action.registration.id);
        }
        Action::Cancel(action) => return of_instance("Cancel", &action.target.application, &action.target.id),
        Action::SetStatus(action) => return of_instance("SetStatus", &action.target.application, &action.target.id),
        Action::MergeMetadata(action) => {
            return of_instance("MergeMetadata", &action.target.application, &action.target.id);
        }
    };

    Operation::new(name).on(&service.namespace).on("/").on(&service.group).on("/").on(&service.name)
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
