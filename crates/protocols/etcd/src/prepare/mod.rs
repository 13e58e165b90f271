//! The leader's half: decides a request against the working state and writes what it decided. Uses no clock, socket or randomness of
//! its own, and cannot tell whether its writes will be committed.
//!
//! Every decision is made before the first write, so a refusal writes nothing.

mod accounts;
pub(crate) mod alarms;
mod cost;
mod keys;
mod leases;
mod records;
pub(crate) mod reply;
mod transaction;
mod update;
pub(crate) mod validation;

use bytes::Bytes;
use node::{Context, LeaseRenewal, Protocol, ProtocolId};
use state::{LeaseId, TableSpec, Transaction};

pub(crate) use cost::Cost;
pub(crate) use transaction::{is_read_only, is_serializable, newest_revision, outline, read, working_bytes};

use self::records::Requester;
use self::update::Update;
use crate::auth::authorize;
use crate::command::{Request, allowed_reply_bytes, encode_refusal, encode_reply};
use crate::error::Refusal;
use crate::settings::EtcdOptions;
use crate::tables::{PROTOCOL, TABLES, signed};
use crate::wire::etcdserverpb::ResponseHeader;

/// Bytes of keys and values in the reply to a write. The leader sends it to the client's member in one message, of 64 MiB at most.
const REPLY_BYTES_MAX: usize = 62 << 20;

/// The decisions of the etcd protocol.
#[derive(Clone, Debug)]
pub struct Etcd {
    max_txn_operations: usize,
    lease_min_ttl_seconds: i64,
    max_answer_bytes: usize,
    /// What the asking member has reserved for the reply to the request that is decided.
    allowed_reply_bytes: usize,
    max_read_keys: usize,
    max_deleted_keys: usize,
}

impl Etcd {
    /// Decides under these limits.
    #[must_use]
    pub fn new(options: &EtcdOptions) -> Etcd {
        Etcd {
            max_txn_operations: options.max_txn_operations,
            lease_min_ttl_seconds: options.lease_min_ttl_seconds,
            max_answer_bytes: options.max_txn_answer_bytes.min(REPLY_BYTES_MAX),
            allowed_reply_bytes: usize::MAX,
            max_read_keys: options.max_txn_keys,
            max_deleted_keys: options.max_deleted_keys,
        }
    }
}

impl Protocol for Etcd {
    fn id(&self) -> ProtocolId {
        PROTOCOL
    }

    fn tables(&self) -> &'static [TableSpec] {
        TABLES
    }

    fn serves_old_revisions(&self) -> bool {
        true
    }

    fn lease_renewal(&self) -> LeaseRenewal {
        LeaseRenewal::Confirmed
    }

    fn prepare(&self, context: &Context, transaction: &mut Transaction<'_>, encoded: &[u8]) -> Bytes {
        let reply = Update::parse(encoded).and_then(|update| update.decide(transaction, self));
        reply.unwrap_or_else(|| self.decode_and_decide(context, transaction, encoded))
    }

    fn expire(&self, context: &Context, transaction: &mut Transaction<'_>, lease: LeaseId) {
        leases::expire(context, transaction, lease, self.max_deleted_keys);
    }
}

impl Etcd {
    /// The general path, for any request.
    fn decode_and_decide(&self, context: &Context, transaction: &mut Transaction<'_>, encoded: &[u8]) -> Bytes {
        let limits = Etcd { allowed_reply_bytes: allowed_reply_bytes(encoded), ..*self };
        let (caller, request) = match Request::decode(encoded) {
            Ok(request) => request,
            Err(refusal) => return encode_refusal(refusal),
        };
        let allowed = self
            .check(&request)
            .and_then(|()| alarms::admit(transaction.state(), &request))
            .and_then(|()| authorize::request(transaction.state(), &caller, &request));
        match allowed {
            Ok(()) => limits.decide(Requester { context, caller: &caller, encoded }, transaction, &request),
            Err(refusal) => encode_refusal(refusal),
        }
    }

    /// What can be said against a request without looking at the state: asked again here, because the leader answers
    /// for what enters the log.
    fn check(&self, request: &Request) -> Result<(), Refusal> {
        match request {
            Request::Put(request) => validation::put(request),
            Request::DeleteRange(request) => validation::delete_range(request),
            Request::Txn(request) => validation::transaction(request, self.max_txn_operations),
            _ => Ok(()),
        }
    }

    /// Refuses a reply of `bytes` that fits no message between members, or not the memory that the asking member has reserved.
    fn verify_reply(&self, bytes: usize) -> Result<(), Refusal> {
        match bytes {
            _ if bytes > REPLY_BYTES_MAX => Err(Refusal::AnswerTooLarge),
            _ if bytes > self.allowed_reply_bytes => Err(Refusal::ReplyNotAllowed),
            _ => Ok(()),
        }
    }

    fn decide(&self, requester: Requester<'_>, transaction: &mut Transaction<'_>, request: &Request) -> Bytes {
        match request {
            Request::Put(request) => encode_reply(&keys::put(transaction, request, self)),
            Request::DeleteRange(request) => encode_reply(&keys::checked_delete_range(transaction, request, self)),
            Request::Txn(request) => encode_reply(&transaction::write(transaction, request, self)),
            Request::Compact(request) => encode_reply(&keys::compact(transaction, request)),
            Request::LeaseGrant(request) => {
                encode_reply(&leases::grant(transaction, request, self.lease_min_ttl_seconds, requester.context.random))
            }
            Request::LeaseRevoke(request) => {
                encode_reply(&leases::revoke(requester, transaction, request, self.max_deleted_keys))
            }
            Request::AuthEnable(request) => encode_reply(&accounts::enable(transaction, request)),
            Request::AuthDisable(_) => encode_reply(&Ok(accounts::disable(transaction))),
            Request::UserAdd(request) => encode_reply(&accounts::user_add(transaction, request)),
            Request::UserDelete(request) => encode_reply(&accounts::user_delete(transaction, request)),
            Request::UserChangePassword(request) => encode_reply(&accounts::user_change_password(transaction, request)),
            Request::UserGrantRole(request) => encode_reply(&accounts::user_grant_role(transaction, request)),
            Request::UserRevokeRole(request) => encode_reply(&accounts::user_revoke_role(transaction, request)),
            Request::RoleAdd(request) => encode_reply(&accounts::role_add(transaction, request)),
            Request::RoleDelete(request) => encode_reply(&accounts::role_delete(transaction, request)),
            Request::RoleGrantPermission(request) => {
                encode_reply(&accounts::role_grant_permission(transaction, request))
            }
            Request::RoleRevokePermission(request) => {
                encode_reply(&accounts::role_revoke_permission(transaction, request))
            }
            Request::Alarm(request) => encode_reply(&Ok(alarms::set(requester, transaction, request))),
        }
    }
}

/// A header that says only the revision. The member that answers the client adds who it is.
fn header(revision: u64) -> Option<ResponseHeader> {
    Some(ResponseHeader { revision: signed(revision), ..ResponseHeader::default() })
}

#[cfg(test)]
pub(crate) mod tests;
