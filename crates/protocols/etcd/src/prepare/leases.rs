//! Decides on leases: grant, revoke, expire. The member keeps the remaining time of a lease.

use node::Context;
use state::{LeaseId, Transaction};

use super::header;
use super::records::{self, Requester};
use crate::error::Refusal;
use crate::tables::{PROTOCOL, lease};
use crate::wire::etcdserverpb::{LeaseGrantRequest, LeaseGrantResponse, LeaseRevokeRequest, LeaseRevokeResponse};

/// The longest time to live that can be asked for, in seconds.
const MAX_TTL_SECONDS: i64 = 9_000_000_000;

/// Grants a lease under the wanted id, or one picked from `random`. The revision stays.
pub(super) fn grant(
    transaction: &mut Transaction<'_>,
    request: &LeaseGrantRequest,
    min_ttl_seconds: i64,
    random: u64,
) -> Result<LeaseGrantResponse, Refusal> {
    if request.ttl > MAX_TTL_SECONDS {
        return Err(Refusal::LeaseTtlTooLarge);
    }
    let id = match request.id {
        0 => transaction.state().unused_lease(random).0,
        id if transaction.state().lease(LeaseId(id)).is_some() => return Err(Refusal::LeaseExists),
        id => id,
    };
    let ttl = request.ttl.max(min_ttl_seconds).max(1);
    transaction.grant(LeaseId(id), ttl.unsigned_abs() * 1000, PROTOCOL.0);
    Ok(LeaseGrantResponse { header: header(transaction.state().revision()), id, ttl, error: String::new() })
}

/// Revokes a lease and deletes its keys; without keys the revision stays.
pub(super) fn revoke(
    requester: Requester<'_>,
    transaction: &mut Transaction<'_>,
    request: &LeaseRevokeRequest,
    max_deleted_keys: usize,
) -> Result<LeaseRevokeResponse, Refusal> {
    lease(transaction.state(), request.id).ok_or(Refusal::LeaseNotFound)?;
    records::revoked(requester, transaction, LeaseId(request.id));
    end(transaction, LeaseId(request.id), max_deleted_keys);
    Ok(LeaseRevokeResponse { header: header(transaction.state().revision()) })
}

/// A lease ran out. One that was revoked in the meantime is no error.
pub(super) fn expire(context: &Context, transaction: &mut Transaction<'_>, id: LeaseId, max_deleted_keys: usize) {
    if transaction.state().lease(id).is_some_and(|lease| lease.owner == PROTOCOL.0) {
        records::expired(context, transaction, id);
        end(transaction, id, max_deleted_keys);
    }
}

/// Ends a lease with its keys, all in one revision, unless they are more than may be deleted by one. Then it loses so many of
/// them now and is left no time: no client finds it from here on, no leader lets it live, and the rest goes as it runs out.
fn end(transaction: &mut Transaction<'_>, id: LeaseId, max_deleted_keys: usize) {
    transaction.allow_postponing();
    if transaction.state().lease_row_count(id) <= max_deleted_keys {
        transaction.revoke(id);
    } else {
        transaction.grant(id, 0, PROTOCOL.0);
        transaction.delete_attached(id, max_deleted_keys);
    }
}
