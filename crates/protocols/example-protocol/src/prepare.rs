//! Decisions of the leader. Uses no connection, clock or file.

use std::ops::RangeInclusive;

use bytes::Bytes;
use frontend::Decision;
use node::{Context, Protocol, ProtocolId};
use prost::Message as _;
use state::{LeaseId, TableSpec, Transaction};

use crate::command::{Command, Kind};
use crate::tables::{self, DECISIONS, PROTOCOL, SPECS, TOTALS};

/// The TTL of a counter: from a second to a day.
const TTL_MILLISECONDS: RangeInclusive<u64> = 1000..=86_400_000;

/// The decisions.
pub(crate) struct Counter;

impl Protocol for Counter {
    fn id(&self) -> ProtocolId {
        PROTOCOL
    }

    fn tables(&self) -> &'static [TableSpec] {
        &SPECS
    }

    /// The reply is the line for the client.
    fn prepare(&self, context: &Context, transaction: &mut Transaction<'_>, request: &[u8]) -> Bytes {
        let Ok(Command { name, kind: Some(kind) }) = Command::decode(request) else {
            return "error: the leader does not know this request: it runs another version".into();
        };

        let (total, lease) = tables::counter(transaction.state(), &name);
        match kind {
            Kind::Add(number) => {
                let Some(total) = total.checked_add(number) else {
                    return format!("error: the total {total} cannot grow by {number}: the limit is 64 bits").into();
                };
                transaction.put(TOTALS, name.as_bytes(), &total.to_be_bytes(), lease);
                total.to_string().into()
            }
            Kind::Expire(ttl_milliseconds) if TTL_MILLISECONDS.contains(&ttl_milliseconds) => {
                let lease =
                    if lease == LeaseId::NONE { transaction.state().unused_lease(context.random) } else { lease };
                transaction.grant(lease, ttl_milliseconds, PROTOCOL.0);
                transaction.put(TOTALS, name.as_bytes(), &total.to_be_bytes(), lease);
                "ok".into()
            }
            Kind::Expire(ttl_milliseconds) => {
                let (least, most) = TTL_MILLISECONDS.into_inner();
                format!("error: invalid TTL {ttl_milliseconds}: use {least} to {most} milliseconds").into()
            }
        }
    }

    /// Takes the evidence first: the end of the lease deletes its counter.
    fn expire(&self, context: &Context, transaction: &mut Transaction<'_>, lease: LeaseId) {
        let state = transaction.state();
        let name = state.lease_rows(lease).next().map(|(_, key)| String::from_utf8_lossy(key).into_owned());
        if let (Some(name), Some(granted)) = (name, state.lease(lease)) {
            let evidence = format!("TTL {} ms, total {}", granted.ttl_milliseconds, tables::counter(state, &name).0);
            let action = "expired";
            let cause = "no renew within the TTL";
            let decision = Decision { subject: &name, action, cause, evidence: &evidence, is_routine: false };
            DECISIONS.record(context, transaction, decision);
        }
        transaction.revoke(lease);
    }
}

#[cfg(test)]
mod tests {
    use node::NodeId;
    use state::State;

    use super::*;

    fn decide(state: &mut State, request: &[u8]) -> Bytes {
        let mut transaction = state.begin(0);
        let reply = Counter.prepare(
            &Context { random: 0, origin: NodeId(1), term: 1, expiry: None },
            &mut transaction,
            request,
        );
        transaction.finish();
        reply
    }

    #[test]
    fn numbers_add_up_and_a_refusal_changes_nothing() {
        let mut state = State::new(&SPECS);
        assert_eq!(decide(&mut state, &Kind::Add(3).request("apples")), "3");
        assert_eq!(decide(&mut state, &Kind::Add(-5).request("apples")), "-2");
        let before = state.hash();
        for request in [Kind::Add(i64::MIN).request("apples"), Kind::Expire(0).request("apples"), "garbage".into()] {
            assert!(decide(&mut state, &request).starts_with(b"error: "));
        }
        assert_eq!(state.hash(), before);
    }

    #[test]
    fn each_counter_keeps_one_lease_of_its_own() {
        let mut state = State::new(&SPECS);
        for (kind, name) in
            [(Kind::Expire(1000), "a"), (Kind::Expire(1000), "b"), (Kind::Expire(2000), "a"), (Kind::Add(1), "a")]
        {
            decide(&mut state, &kind.request(name));
        }
        let ttl = |name| state.lease(tables::counter(&state, name).1).unwrap().ttl_milliseconds;
        assert_eq!((ttl("a"), ttl("b"), state.lease_count()), (2000, 1000, 2));
    }
}
