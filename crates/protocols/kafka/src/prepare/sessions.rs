//! Sessions of brokers: leases that heartbeats renew. A broker without one is fenced.

use std::time::Duration;

use node::Context;
use state::{LeaseId, State, Transaction};

use crate::tables::{Fencing, PROTOCOL, SESSIONS, Session, Tables};

/// What a decision does to a session.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum SessionChange {
    /// The broker lives: it has a session from now on, with all its time.
    Begin(i32),
    /// The broker is gone: its ID is free for the next start at once.
    End(i32),
    /// The broker stops, and some of its partitions have yet to get other leaders.
    HandOver(i32),
    /// The broker waits for the others to learn of its partitions' new leaders.
    Stop(i32),
    /// The fencing has come so far. The session has no time left, so its expiry does the rest if no request does.
    Fence(i32, Fencing),
}

/// Carries out a change. `last_offset` is that of the last record.
pub(super) fn change(
    context: &Context,
    transaction: &mut Transaction<'_>,
    change: SessionChange,
    timeout: Duration,
    last_offset: i64,
) {
    let (broker, session, time) = match change {
        SessionChange::Begin(broker) => (broker, Session::Alive, timeout),
        SessionChange::HandOver(broker) => (broker, Session::HandingOver, timeout),
        SessionChange::Stop(broker) => (broker, Session::Stopping(last_offset), timeout),
        SessionChange::Fence(broker, fencing) => (broker, Session::Fencing(fencing), Duration::ZERO),
        SessionChange::End(broker) => {
            if let Some(lease) = Tables(transaction.state()).session(broker) {
                transaction.revoke(lease);
            }
            return;
        }
    };
    let lease = Tables(transaction.state()).session(broker);
    let lease = lease.unwrap_or_else(|| transaction.state().unused_lease(context.random));
    transaction.grant(lease, milliseconds(time), PROTOCOL.0);
    transaction.put(SESSIONS, &broker.to_be_bytes(), &session.encode(), lease);
}

/// A period as leases take it.
pub(super) fn milliseconds(period: Duration) -> u64 {
    u64::try_from(period.as_millis()).unwrap_or(u64::MAX)
}

/// The broker whose session this is.
pub(super) fn broker_of(state: &State, lease: LeaseId) -> Option<i32> {
    let mut rows = state.lease_rows(lease);
    let (table, key) = rows.next()?;
    debug_assert_eq!(table, SESSIONS, "nothing else is attached to leases");
    key.try_into().ok().map(i32::from_be_bytes)
}
