//! The lines of etcd in the audit log: the names of requests, their subjects and their outcomes.

use std::any::type_name;

use bytes::Bytes;
use frontend::security::audit::{Audit, Kind, Outcome};
use node::{Failure, Reply};

use super::call;
use crate::auth::Caller;
use crate::command::{Command, HasHeader as _, Request, decode_reply};
use crate::error::Refusal;
use crate::wire::etcdserverpb::request_op::Request::{RequestDeleteRange, RequestPut, RequestTxn};
use crate::wire::etcdserverpb::{RequestOp, TxnRequest};

/// The line of the present call, with its own user: one connection can have several.
pub(super) fn of(kind: Kind, user: &str) -> Audit {
    if user.is_empty() { call::audit(kind) } else { call::audit(kind).user(user) }
}

/// The same with the name of the call's message, as in `MemberRemove`.
pub(super) fn of_message<T>(kind: Kind, user: &str) -> Audit {
    let name = type_name::<T>().rsplit(':').next().unwrap_or_default();
    of(kind, user).operation(name.trim_end_matches("Request"))
}

/// Writes a line if a caller may not read a key.
pub(super) fn read<T>(caller: &Caller, operation: &str, key: &[u8], result: Result<T, Refusal>) -> Result<T, Refusal> {
    if result.as_ref().is_err_and(|refusal| is_denial(*refusal)) {
        of(Kind::Refusal, &caller.user).operation(operation).subject(key).end(Outcome::Denied);
    }
    result
}

fn is_denial(refusal: Refusal) -> bool {
    matches!(refusal, Refusal::PermissionDenied | Refusal::UserEmpty)
}

/// The line of a request to the leader.
pub(super) fn begin<S: Command>(caller: &Caller, request: &S) -> Audit {
    // The commands from `AuthEnable` on are about users, roles and alarms.
    let kind = if S::KIND >= crate::command::EnableAuth::KIND { Kind::Admin } else { Kind::Write };
    describe(of(kind, &caller.user), request)
}

/// Writes that line. A denied write gets one at every level.
pub(super) fn end<S: Command>(audit: Audit, caller: &Caller, request: &S, decided: &Result<Reply, Failure>) {
    let reply = match decided {
        Ok(reply)
            if audit.is_on()
                || reply.bytes.first().and_then(|byte| Refusal::from_number(*byte)).is_some_and(is_denial) =>
        {
            reply
        }
        Ok(_) => return,
        Err(failure) => return audit.end(failure.into()),
    };
    match decode_reply::<S>(reply.bytes.clone()) {
        Ok(mut response) => {
            let revision = response.header_mut().as_ref().and_then(|header| u64::try_from(header.revision).ok());
            end_applied(audit.revision(revision.unwrap_or(reply.view.revision())), request, &reply.bytes);
        }
        Err(Refusal::ReplyNotAllowed) => audit.discard(),
        Err(refusal) if !is_denial(refusal) => audit.end(Outcome::Failed),
        Err(_) if audit.is_on() => audit.end(Outcome::Denied),
        Err(_) => describe(of(Kind::Refusal, &caller.user), request).end(Outcome::Denied),
    }
}

/// A transaction has the keys of the branch that ran. One that only read has failed.
fn end_applied<S: Command>(audit: Audit, request: &S, reply: &Bytes) {
    let Request::Txn(transaction) = request.to_request() else {
        return audit.end(Outcome::Ok);
    };
    let has_succeeded = decode_reply::<TxnRequest>(reply.clone()).is_ok_and(|response| response.succeeded);
    match written_keys(if has_succeeded { &transaction.success } else { &transaction.failure }) {
        none if none.is_empty() => audit.end(Outcome::Failed),
        keys => audit.without_subjects().subjects(keys).end(Outcome::Ok),
    }
}

fn describe<S: Command>(audit: Audit, request: &S) -> Audit {
    if !audit.is_on() {
        return audit;
    }

    let audit = audit.operation(&request.operation().name());
    match request.to_request() {
        Request::Put(put) => audit.subject(put.key),
        Request::DeleteRange(delete) => audit.subjects([delete.key, delete.range_end]),
        Request::Txn(both) => audit.subjects(written_keys(&both.success)).subjects(written_keys(&both.failure)),
        Request::LeaseRevoke(revoke) => audit.subject(format!("{:x}", revoke.id)),
        Request::UserAdd(user) => audit.subject(user.name),
        Request::UserDelete(user) => audit.subject(user.name),
        Request::UserChangePassword(user) => audit.subject(user.name),
        Request::UserGrantRole(grant) => audit.subjects([grant.user, grant.role]),
        Request::UserRevokeRole(revoke) => audit.subjects([revoke.name, revoke.role]),
        Request::RoleAdd(role) => audit.subject(role.name),
        Request::RoleDelete(role) => audit.subject(role.role),
        Request::RoleGrantPermission(grant) => {
            let right = grant.perm.unwrap_or_default();
            audit.subject(grant.name).subject(right.perm_type().as_str_name()).subjects([right.key, right.range_end])
        }
        Request::RoleRevokePermission(revoke) => audit.subject(revoke.role).subjects([revoke.key, revoke.range_end]),
        Request::Compact(_)
        | Request::LeaseGrant(_)
        | Request::AuthEnable(_)
        | Request::AuthDisable(_)
        | Request::Alarm(_) => audit,
    }
}

fn written_keys(operations: &[RequestOp]) -> Vec<&[u8]> {
    let keys = operations.iter().flat_map(|operation| match &operation.request {
        Some(RequestPut(put)) => vec![&put.key[..]],
        Some(RequestDeleteRange(delete)) => vec![&delete.key[..]],
        Some(RequestTxn(nested)) => [written_keys(&nested.success), written_keys(&nested.failure)].concat(),
        _ => Vec::new(),
    });
    keys.collect()
}
