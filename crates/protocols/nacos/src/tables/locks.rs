//! Rows of locks, by their keys. Each held lock has one row and one lease. Decides nothing.

use prost::Message;
use state::{History, LeaseId, State, TableId, TableSpec};

pub(crate) const LOCKS: TableId = TableId(0xc9);
pub(crate) const SPEC: TableSpec = TableSpec { id: LOCKS, name: "nacos_locks", history: History::EventsOnly };

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Lock {
    /// The ID of the holder's connection.
    #[prost(string, tag = "1")]
    pub(crate) owner: String,
    /// The holder's IP address.
    #[prost(string, tag = "2")]
    pub(crate) address: String,
    #[prost(uint64, tag = "3")]
    pub(crate) duration_milliseconds: u64,
    /// The fencing token: the revision of the acquisition. Each later holder has a greater one.
    #[prost(uint64, tag = "4")]
    pub(crate) token: u64,
}

/// The lock with this key and its lease, while a client holds it.
pub(crate) fn get(state: &State, key: &str) -> Option<(Lock, LeaseId)> {
    let row = state.get(LOCKS, key.as_bytes())?;
    Some((Lock::decode(row.value()).expect("only this protocol writes the rows of locks"), row.lease()))
}
