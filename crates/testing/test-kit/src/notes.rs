//! A protocol for tests of whole members.

use std::sync::Arc;

use bytes::Bytes;
use node::{Context, Limits, Protocol, ProtocolId};
use state::{History, LeaseId, TableId, TableSpec, Transaction};

/// The table of the notes.
pub const TABLE: TableId = TableId(0x70);
/// The ID of the protocol.
pub const NOTES: ProtocolId = ProtocolId(7);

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

/// Limits with segments of 1 MiB, for notes of less than 64 KiB.
#[must_use]
pub fn small_limits() -> Limits {
    Limits { segment_bytes: 1 << 20, entry_bytes: 64 << 10, change_bytes: 64 << 10, ..crate::patient_limits() }
}

/// This protocol alone.
#[must_use]
pub fn protocols() -> Vec<Arc<dyn Protocol>> {
    vec![Arc::new(Notes)]
}
