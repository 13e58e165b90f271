//! Keeps a protocol's decisions away from its tables while a load replaces them.

use std::sync::Arc;

use axum::body::Bytes;
use node::{Context, LeaseRenewal, Protocol, ProtocolId, Step};
use state::{LeaseId, State, TableId, TableSpec, Transaction};

use super::generation;

/// A protocol that decides nothing while it is closed. Its reply is empty then. No front end reads that reply, because its handle is
/// cut off by the entry that closes the protocol.
pub struct Guarded(pub Arc<dyn Protocol>);

impl Guarded {
    fn is_closed(&self, transaction: &Transaction<'_>) -> bool {
        generation(transaction.state(), self.id()).is_none()
    }
}

#[warn(clippy::missing_trait_methods, reason = "each method must reach the protocol")]
impl Protocol for Guarded {
    fn id(&self) -> ProtocolId {
        self.0.id()
    }

    fn tables(&self) -> &'static [TableSpec] {
        self.0.tables()
    }

    fn cache_tables(&self) -> &'static [TableId] {
        self.0.cache_tables()
    }

    fn old_version_tables(&self) -> &'static [TableSpec] {
        self.0.old_version_tables()
    }

    fn drop_old_versions(&self, transaction: &mut Transaction<'_>, kept_bytes: u64, floor_bytes: u64) {
        if !self.is_closed(transaction) {
            self.0.drop_old_versions(transaction, kept_bytes, floor_bytes);
        }
    }

    fn note_restore(&self, transaction: &mut Transaction<'_>) {
        self.0.note_restore(transaction);
    }

    fn serves_old_revisions(&self) -> bool {
        self.0.serves_old_revisions()
    }

    fn lease_renewal(&self) -> LeaseRenewal {
        self.0.lease_renewal()
    }

    fn fixed_end(&self, state: &State, lease: LeaseId) -> Option<u64> {
        self.0.fixed_end(state, lease)
    }

    fn prepare(&self, context: &Context, transaction: &mut Transaction<'_>, request: &[u8]) -> Bytes {
        if self.is_closed(transaction) { Bytes::new() } else { self.0.prepare(context, transaction, request) }
    }

    fn step(&self, context: &Context, transaction: &mut Transaction<'_>, request: &[u8], cursor: &[u8]) -> Step {
        if self.is_closed(transaction) {
            return Step::Done(Bytes::new());
        }
        self.0.step(context, transaction, request, cursor)
    }

    fn is_urgent(&self, request: &[u8]) -> bool {
        self.0.is_urgent(request)
    }

    fn writes_other_tables(&self) -> bool {
        self.0.writes_other_tables()
    }

    fn is_essential(&self, request: &[u8]) -> bool {
        self.0.is_essential(request)
    }

    /// While the protocol is closed, a lease without time waits: the load revokes it, or it expires after the load.
    fn expire(&self, context: &Context, transaction: &mut Transaction<'_>, lease: LeaseId) {
        if self.is_closed(transaction) {
            transaction.grant(lease, 0, self.id().0);
        } else {
            self.0.expire(context, transaction, lease);
        }
    }
}
