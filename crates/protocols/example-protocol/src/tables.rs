//! The rows, and the numbers that the log and the snapshots hold. These numbers never change. Decides nothing.

use frontend::DecisionLog;
use node::ProtocolId;
use state::{History, LeaseId, State, TableId, TableSpec};

pub(crate) const PROTOCOL: ProtocolId = ProtocolId(0xf0);

/// One row for each counter: its name, and its total in eight bytes. A counter that expires has a lease of its own.
pub(crate) const TOTALS: TableId = TableId(0xf0);

/// No client reads old totals: watchers need only the changes.
pub(crate) const SPECS: [TableSpec; 1] = [TableSpec { id: TOTALS, name: "totals", history: History::EventsOnly }];

/// The record of decisions, for `conclave why`.
pub(crate) const DECISIONS: DecisionLog = DecisionLog::of(TOTALS);

/// The total of a counter and its lease. An unknown counter has 0 and [`LeaseId::NONE`].
pub(crate) fn counter(state: &State, name: &str) -> (i64, LeaseId) {
    state.get(TOTALS, name.as_bytes()).map_or((0, LeaseId::NONE), |row| (decode(row.value()), row.lease()))
}

/// The total in a row.
pub(crate) fn decode(value: &[u8]) -> i64 {
    i64::from_be_bytes(value.try_into().expect("only this protocol writes its rows, with eight bytes each"))
}
