//! Operations on locks, with the checks of keys and rights.

use std::time::Duration;

use prost::Message as _;

use super::{Caller, Shared};
use crate::auth::{Action, Resource, authorize};
use crate::command::Kind;
use crate::error::Error;
use crate::prepare::locks::{LockCommand, LockReply, Operation};

const KEY_BYTES_MAX: usize = 512;

/// Acquires a lock for `owner`, and returns its fencing token. `None` if it is held, also by the same owner.
pub(crate) async fn acquire(
    shared: &Shared,
    caller: &Caller,
    owner: &str,
    key: &str,
    duration: Option<Duration>,
) -> Result<Option<u64>, Error> {
    let settings = &shared.settings.auth;
    let duration = duration.unwrap_or(settings.lock_duration).min(settings.max_lock_duration);
    let milliseconds = u64::try_from(duration.as_millis()).expect("the longest duration is a day");
    submit(shared, caller, owner, key, Operation::Acquire(milliseconds.max(1))).await
}

/// Releases the lock with this fencing token, or without one that of `owner`. Returns the token, or `None` for any other lock.
pub(crate) async fn release(
    shared: &Shared,
    caller: &Caller,
    owner: &str,
    key: &str,
    token: Option<u64>,
) -> Result<Option<u64>, Error> {
    submit(shared, caller, owner, key, Operation::Release(token.unwrap_or_default())).await
}

async fn submit(
    shared: &Shared,
    caller: &Caller,
    owner: &str,
    key: &str,
    operation: Operation,
) -> Result<Option<u64>, Error> {
    if key.is_empty() || key.len() > KEY_BYTES_MAX || key.contains(char::is_control) {
        return Err(Error::Invalid(format!("invalid lock key: use 1 to {KEY_BYTES_MAX} bytes of printable text")));
    }
    authorize(shared, caller, Action::Write, Resource::Lock { key })?;

    let command = LockCommand {
        key: key.to_owned(),
        owner: owner.to_owned(),
        address: caller.address.to_string(),
        max_locks: shared.settings.auth.max_locks,
        operation: Some(operation),
    };
    let reply = caller.submit(Kind::Lock(command)).await?;

    match LockReply::decode(reply.bytes)? {
        LockReply { token: Some(token), .. } => Ok(Some(token).filter(|token| *token != 0)),
        LockReply { refusal, .. } if refusal.is_empty() => {
            Err(Error::Unavailable("the leader does not know this request: it runs another version".to_owned()))
        }
        LockReply { refusal, .. } => Err(Error::OverLimit(refusal).by_limit("nacos.max_locks")),
    }
}
