//! Decisions of the leader. Knows no connection, clock or file.

use bytes::Bytes;
use node::{Context, Protocol, ProtocolId};
use state::{History, LeaseId, State, TableId, TableSpec, Transaction};

/// The protocol's number. The log holds it, so it never changes, and no other protocol gets it.
pub(crate) const PROTOCOL: ProtocolId = ProtocolId(0xf0);

/// One row for each counter: its name, and its total in eight bytes. This number is in the log and in snapshots as well.
pub(crate) const TOTALS: TableId = TableId(0xf0);

/// The total of a counter. One that nobody has added to is 0.
pub(crate) fn total(state: &State, name: &str) -> i64 {
    state.get(TOTALS, name.as_bytes()).map_or(0, |row| decode(row.value()))
}

/// A total as its row has it.
pub(crate) fn decode(value: &[u8]) -> i64 {
    i64::from_be_bytes(value.try_into().expect("only this file writes rows, with eight bytes each"))
}

/// The request to add a number to a counter.
pub(crate) fn addition(name: &str, number: i64) -> Bytes {
    [&number.to_be_bytes(), name.as_bytes()].concat().into()
}

/// The decisions.
pub(crate) struct Counter;

impl Protocol for Counter {
    fn id(&self) -> ProtocolId {
        PROTOCOL
    }

    fn tables(&self) -> &'static [TableSpec] {
        // Nobody reads old totals: watchers need the changes alone.
        &[TableSpec { id: TOTALS, name: "totals", history: History::EventsOnly }]
    }

    /// The reply is the line for the client.
    fn prepare(&self, _: &Context, transaction: &mut Transaction<'_>, request: &[u8]) -> Bytes {
        let Some((number, name)) = request.split_first_chunk() else {
            return Bytes::from_static(b"error: invalid request");
        };
        let before = transaction.state().get(TOTALS, name).map_or(0, |row| decode(row.value()));
        let Some(total) = before.checked_add(i64::from_be_bytes(*number)) else {
            return format!("error: the total {before} cannot grow by this number: the limit is 64 bits").into();
        };
        transaction.put(TOTALS, name, &total.to_be_bytes(), LeaseId::NONE);
        total.to_string().into()
    }

    /// Counters are attached to no lease. A protocol with sessions deletes here what a client leaves behind.
    fn expire(&self, _: &Context, transaction: &mut Transaction<'_>, lease: LeaseId) {
        transaction.revoke(lease);
    }
}

#[cfg(test)]
mod tests {
    use node::NodeId;

    use super::*;

    fn add(state: &mut State, number: i64) -> Bytes {
        let mut transaction = state.begin(0);
        let context = Context { random: 0, origin: NodeId(1), term: 1 };
        let reply = Counter.prepare(&context, &mut transaction, &addition("apples", number));
        transaction.finish();
        reply
    }

    #[test]
    fn numbers_add_up_and_a_refusal_changes_nothing() {
        let mut state = State::new(Counter.tables());
        assert_eq!(add(&mut state, 3), "3");
        assert_eq!(add(&mut state, -5), "-2");
        assert!(add(&mut state, i64::MIN).starts_with(b"error: the total -2 cannot"));
        assert_eq!((total(&state, "apples"), total(&state, "pears")), (-2, 0));
    }
}
