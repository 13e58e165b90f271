//! Decisions on locks: acquisition, release and expiry. Uses no connection or clock.
//!
//! **Invariant.** Only the holder releases a lock. It is known by its connection, or by its fencing token. So a client whose lock
//! has expired cannot release the lock of the next holder.

use bytes::Bytes;
use frontend::Decision;
use node::Context;
use prost::{Message, Oneof};
use state::{LeaseId, Transaction};

use crate::tables::locks::{self, LOCKS, Lock};
use crate::tables::{DECISIONS, PROTOCOL};

#[derive(Clone, PartialEq, Message)]
pub(crate) struct LockCommand {
    #[prost(string, tag = "1")]
    pub(crate) key: String,
    /// The ID of the client's connection.
    #[prost(string, tag = "2")]
    pub(crate) owner: String,
    #[prost(string, tag = "3")]
    pub(crate) address: String,
    #[prost(uint64, tag = "4")]
    pub(crate) max_locks: u64,
    /// `None` for an operation that only a newer version knows.
    #[prost(oneof = "Operation", tags = "5, 6")]
    pub(crate) operation: Option<Operation>,
}

#[derive(Clone, Copy, PartialEq, Oneof)]
pub(crate) enum Operation {
    /// For this number of milliseconds.
    #[prost(uint64, tag = "5")]
    Acquire(u64),
    /// With this fencing token, or 0 for none.
    #[prost(uint64, tag = "6")]
    Release(u64),
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct LockReply {
    /// The token of the lock that was acquired or released. 0 if the client does not hold the lock.
    #[prost(uint64, optional, tag = "1")]
    pub(crate) token: Option<u64>,
    /// The reason, if there is no token. Empty for an operation that the leader does not know.
    #[prost(string, tag = "2")]
    pub(crate) refusal: String,
}

/// The reply is a [`LockReply`].
pub(crate) fn prepare(context: &Context, transaction: &mut Transaction<'_>, command: LockCommand) -> Bytes {
    let reply = match decide(context, transaction, command) {
        Ok(token) => LockReply { token: Some(token), refusal: String::new() },
        Err(refusal) => LockReply { token: None, refusal },
    };
    reply.encode_to_vec().into()
}

fn decide(context: &Context, transaction: &mut Transaction<'_>, command: LockCommand) -> Result<u64, String> {
    let LockCommand { key, owner, address, max_locks, operation } = command;
    let operation = operation.ok_or_else(String::new)?;
    match (operation, locks::get(transaction.state(), &key)) {
        (Operation::Acquire(_), None) if transaction.state().len(LOCKS) as u64 >= max_locks => {
            Err(format!("too many locks: the limit is nacos.max_locks = {max_locks}"))
        }
        (Operation::Acquire(duration_milliseconds), None) => {
            let lease = transaction.state().unused_lease(context.random);
            transaction.grant(lease, duration_milliseconds, PROTOCOL.0);
            let lock = Lock { owner, address, duration_milliseconds, token: transaction.revision() };
            transaction.put(LOCKS, key.as_bytes(), &lock.encode_to_vec(), lease);
            Ok(lock.token)
        }
        (Operation::Release(token), Some((lock, lease)))
            if token == lock.token || (token == 0 && owner == lock.owner) =>
        {
            transaction.revoke(lease);
            Ok(lock.token)
        }
        _ => Ok(0),
    }
}

/// Ends a lease. Takes the evidence first: the end of the lease deletes its lock.
pub(crate) fn expire(context: &Context, transaction: &mut Transaction<'_>, lease: LeaseId) {
    let state = transaction.state();
    let key = state.lease_rows(lease).next().map(|(_, key)| String::from_utf8_lossy(key).into_owned());
    if let Some(key) = key
        && let Some((Lock { owner, duration_milliseconds, token, .. }, _)) = locks::get(state, &key)
    {
        let subject = format!("lock/{key}");
        let evidence = format!("connection {owner}, duration {duration_milliseconds} ms, fencing token {token}");
        let action = "expired";
        let cause = "no release within the duration";
        let decision = Decision { subject: &subject, action, cause, evidence: &evidence, is_routine: false };
        DECISIONS.record(context, transaction, decision);
    }
    transaction.revoke(lease);
}

#[cfg(test)]
mod tests {
    use node::NodeId;
    use state::State;

    use super::Operation::{Acquire, Release};
    use super::*;

    const CONTEXT: Context = Context { random: 0, origin: NodeId(1), term: 1, expiry: None };

    fn ask(state: &mut State, owner: &str, key: &str, operation: Operation) -> Result<u64, String> {
        let key = key.to_owned();
        let owner = owner.to_owned();
        let operation = Some(operation);
        let mut transaction = state.begin(0);
        let command = LockCommand { key, owner, address: String::new(), max_locks: 1, operation };
        let decided = decide(&CONTEXT, &mut transaction, command);
        transaction.finish();
        decided
    }

    #[test]
    fn a_client_whose_lock_expired_cannot_release_that_of_the_next_holder() {
        let mut state = State::new(&crate::tables::SPECS);
        let first = ask(&mut state, "a", "job", Acquire(1000)).unwrap();
        assert_ne!(first, 0);
        assert_eq!(ask(&mut state, "b", "job", Acquire(1000)), Ok(0));
        assert_eq!(ask(&mut state, "a", "job", Acquire(1000)), Ok(0));
        let (_, lease) = locks::get(&state, "job").unwrap();
        let mut transaction = state.begin(0);
        expire(&CONTEXT, &mut transaction, lease);
        transaction.finish();
        let second = ask(&mut state, "b", "job", Acquire(1000)).unwrap();
        assert!(second > first);
        assert_eq!(ask(&mut state, "a", "job", Release(0)), Ok(0));
        assert_eq!(ask(&mut state, "b", "job", Release(first)), Ok(0));
        assert_eq!(ask(&mut state, "b", "job", Release(0)), Ok(second));
        assert_eq!((state.len(LOCKS), state.lease_count()), (0, 0));
    }

    #[test]
    fn the_fencing_token_releases_a_lock_from_another_connection() {
        let mut state = State::new(&crate::tables::SPECS);
        let token = ask(&mut state, "a", "job", Acquire(1000)).unwrap();
        assert!(ask(&mut state, "a", "other", Acquire(1000)).unwrap_err().ends_with("nacos.max_locks = 1"));
        assert_eq!(ask(&mut state, "reconnected", "job", Release(token)), Ok(token));
    }
}
