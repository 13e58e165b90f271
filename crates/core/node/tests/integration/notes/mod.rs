//! A protocol for tests of whole members. It knows no file and no connection.

use std::sync::Arc;

use bytes::Bytes;
use conclave_node::{Context, Protocol, ProtocolId};
use state::{History, LeaseId, TableId, TableSpec, Transaction};

pub(crate) const TABLE: TableId = TableId(0x70);
pub(crate) const NOTES: ProtocolId = ProtocolId(7);

/// A protocol that puts: four bytes of a key, then the value.
struct Notes;

impl Protocol for Notes {
    fn id(&self) -> ProtocolId {
        NOTES
    }

    fn tables(&self) -> &'static [TableSpec] {
        &[TableSpec { id: TABLE, name: "notes", history: History::Kept }]
    }

    fn prepare(&self, _: &Context, transaction: &mut Transaction<'_>, request: &[u8]) -> Bytes {
        transaction.put(TABLE, &request[..4], &request[4..], LeaseId::NONE);
        Bytes::new()
    }

    fn expire(&self, _: &Context, _: &mut Transaction<'_>, _: LeaseId) {}
}

pub(crate) fn protocols() -> Vec<Arc<dyn Protocol>> {
    vec![Arc::new(Notes)]
}
