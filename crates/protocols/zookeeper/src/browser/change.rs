//! Changes from the console. Each is one `multi` request in a session of its own, so the leader checks it like a client's.

use std::sync::Arc;

use bytes::Bytes;
use frontend::view::browser::BrowseErrorKind::{
    Conflict, Invalid, NoLeader, NotFound, OutcomeUnknown, TooLarge, Unavailable,
};
use frontend::view::browser::{BrowseError, BrowseResult, Caller, Change, readable_state};
use node::{Failure, StreamId};

use super::rights::{Rights, denied};
use super::{folder, login, parse_zxid};
use crate::command::{AttachedSession, Command, CommandReply};
use crate::error::Code;
use crate::prepare::PROTOCOL;
use crate::serve::Shared;
use crate::tables::{ACCESS, AccessList, path, quota};
use crate::wire::{Access, Identity, MultiReply, OpCode, Reader, RequestHeader, Stat, permission};

/// The timeout that a session asks for. It ends a session that the console could not close.
const SESSION_TIMEOUT_MILLISECONDS: i32 = 30_000;

/// The version in a request that every node has.
pub(super) const ANY_VERSION: i32 = -1;
/// The flags of a persistent node.
const PERSISTENT: i32 = 0;

/// The numbers in `checkStat` that every node has.
pub(super) const ANY_STAT: Stat = Stat {
    created_zxid: -1,
    modified_zxid: -1,
    created_time: -1,
    modified_time: -1,
    version: -1,
    children_version: -1,
    access_version: -1,
    ephemeral_owner: -1,
    data_length: -1,
    children: -1,
    children_zxid: -1,
};

/// The operations of a `multi` request. They have the same headers as the results in its reply.
pub(super) type Multi = MultiReply;

/// The kind of a change, for the text of a refusal.
#[derive(Clone, Copy)]
pub(super) enum Kind {
    Create,
    SetData,
    Delete,
    DeleteFolder,
}

/// The way to make a change.
enum Plan {
    /// The body of one `multi` request.
    Request(Kind, Bytes),
    /// One request cannot delete all nodes below this path.
    Batches(String),
}

/// Makes a change.
pub(super) async fn change(shared: &Arc<Shared>, caller: &Caller, change: Change) -> BrowseResult<()> {
    let identities = login::identities(shared, caller)?;
    let view = readable_state(&shared.handle)?;
    let limit = shared.options.listener.max_request_bytes;
    let planner = caller.clone();
    let planner_identities = identities.clone();
    let planner_view = Arc::clone(&view);
    // A folder may have many nodes to check.
    let planned = tokio::task::spawn_blocking(move || {
        plan(&Rights::new(&planner_view.state, &planner, &planner_identities), &change, limit)
    });
    match planned.await.map_err(|error| BrowseError::new(Unavailable, error))?? {
        Plan::Request(kind, body) => {
            drop(view);
            send(shared, caller, &identities, kind, &body).await
        }
        Plan::Batches(path) => folder::delete_in_batches(shared, caller, &identities, &view.state, &path).await,
    }
}

/// Has the leader decide one `multi` request.
pub(super) async fn send(
    shared: &Shared,
    caller: &Caller,
    identities: &[Identity],
    kind: Kind,
    body: &[u8],
) -> BrowseResult<()> {
    let code = submit(shared, caller, identities, OpCode::Multi.number(), body).await?;
    if code == Code::QuotaExceeded.number() {
        shared.counters.note_quota_error(quota::namespace(OpCode::Multi, body).as_deref().unwrap_or_default());
    }
    if code == Code::Ok.number() { Ok(()) } else { Err(refusal(caller, kind, code)) }
}

/// The request for a change. `limit` is the largest request in bytes.
fn plan(rights: &Rights<'_>, change: &Change, limit: usize) -> BrowseResult<Plan> {
    let mut multi = Multi::new();
    let kind = match change {
        Change::Put { name, value, expected: None } => {
            let path = valid_path(name)?;
            let record = multi.result(OpCode::Create).string(path).buffer(Some(value.as_slice()));
            Access::write_list(&first_access(rights, path)?, record);
            record.int(PERSISTENT);
            Kind::Create
        }
        Change::Put { name, value, expected: Some(expected) } => {
            let path = check_version(&mut multi, name, expected)?;
            multi.result(OpCode::SetData).string(path).buffer(Some(value.as_slice())).int(ANY_VERSION);
            Kind::SetData
        }
        Change::Delete { name, expected } => {
            let path = check_version(&mut multi, name, expected)?;
            multi.result(OpCode::Delete).string(path).int(ANY_VERSION);
            Kind::Delete
        }
        Change::DeleteFolder { folder, count } => {
            let path = folder::path_of(folder)?;
            if folder::count(rights, path)? != *count {
                return Err(changed());
            }

            if let Some(body) = folder::whole_request(rights, path, limit)? {
                return Ok(Plan::Request(Kind::DeleteFolder, body));
            }
            folder::require_delete(rights, path)?;
            return Ok(Plan::Batches(path.to_owned()));
        }
        Change::Act { .. } => return Err(BrowseError::not_found("action")),
    };

    let body = multi.finish();
    check_size(body.len(), limit)?;
    Ok(Plan::Request(kind, body))
}

/// The refusal that the leader would give for a new value of a node, or for a new node.
pub(super) fn check_put(rights: &Rights<'_>, caller: &Caller, name: &[u8]) -> BrowseResult<()> {
    let path = valid_path(name)?;
    let refuse = |kind, code: Code| Err(refusal(caller, kind, code.number()));
    if rights.tree().node(path).is_some() {
        return if rights.may(path, permission::WRITE) { Ok(()) } else { refuse(Kind::SetData, Code::NoAuth) };
    }

    first_access(rights, path)?;
    if !rights.may_at_parent(path, permission::CREATE) {
        return refuse(Kind::Create, Code::NoAuth);
    }
    let parent = path::split(path).and_then(|(parent, _)| rights.tree().node(parent));
    if parent.is_some_and(|parent| parent.owner() != state::LeaseId::NONE) {
        return refuse(Kind::Create, Code::NoChildrenForEphemerals);
    }
    Ok(())
}

pub(super) fn check_size(body_bytes: usize, limit: usize) -> BrowseResult<()> {
    let bytes = RequestHeader::BYTES + body_bytes;
    if bytes > limit {
        let message = format!("the request has at least {bytes} bytes: zookeeper.max_request_bytes is {limit}");
        return Err(BrowseError::new(TooLarge, message));
    }
    Ok(())
}

pub(super) fn valid_path(name: &[u8]) -> BrowseResult<&str> {
    let invalid = |reason: &str| BrowseError::new(Invalid, format_args!("invalid path: {reason}"));
    let path = str::from_utf8(name).map_err(|_| invalid("a path is UTF-8"))?;
    path::validate(path).map(|()| path).map_err(invalid)
}

/// The ACL of a new node: its former ACL if the caller could read the deleted node, or else the ACL of its parent.
/// So neither a restore nor a new node in a protected subtree is open to all clients.
fn first_access(rights: &Rights<'_>, path: &str) -> BrowseResult<Vec<Access>> {
    let state = rights.state;
    let key = path.as_bytes();
    let (parent, _) = path::split(path).expect("a valid path has a slash");
    // The first session creates the root.
    if !parent.is_empty() && rights.tree().node(parent).is_none() {
        return Err(missing_parent());
    }
    let former = match state.version_at(ACCESS, key, state.revision()) {
        Ok(Some((deleted_at, None))) => state.get_at(ACCESS, key, deleted_at.saturating_sub(1)).ok().flatten(),
        _ => None,
    };
    let row = if former.is_some() && rights.is_granted(former, permission::READ) {
        former
    } else {
        rights.tree().access_row(parent)
    };
    let list = row.map(|row| AccessList::parse(row.value()).list).filter(|list| !list.is_empty());
    Ok(list.unwrap_or_else(|| AccessList::open().list))
}

/// Adds the condition that the node has this version token. Returns its path.
pub(super) fn check_version<'a>(multi: &mut Multi, name: &'a [u8], expected: &str) -> BrowseResult<&'a str> {
    let path = valid_path(name)?;
    let modified_zxid = parse_zxid(expected).ok_or_else(changed)?;
    check_stat(multi, path, &Stat { modified_zxid, ..ANY_STAT });
    Ok(path)
}

pub(super) fn check_stat(multi: &mut Multi, path: &str, stat: &Stat) {
    stat.write(multi.result(OpCode::CheckStat).string(path).int(ANY_VERSION));
}

/// Opens a session, has the leader decide the request, and closes the session. Returns the code of the operation that failed, or 0.
pub(super) async fn submit(
    shared: &Shared,
    caller: &Caller,
    identities: &[Identity],
    opcode: i32,
    body: &[u8],
) -> BrowseResult<i32> {
    let handle = shared.handle.connection(PROTOCOL);
    let decide = |request: Bytes| {
        let pending = handle.submit(PROTOCOL, StreamId::NONE, request);
        async move {
            pending.await.map(|reply| CommandReply::decode(&reply.bytes).expect("the leader answers with a decision"))
        }
    };
    let timeout_milliseconds = shared.options.negotiate(SESSION_TIMEOUT_MILLISECONDS);
    let open = Command::Open { timeout_milliseconds, password: shared.random_password(), client: Some(caller.address) };
    let opened = decide(open.encode()).await.map_err(not_sent)?;
    let Ok(AttachedSession { binding, .. }) = AttachedSession::decode(&opened.body) else { return Ok(opened.code) };
    shared.initialize_config_node().await;

    let decided = decide(Command::encode_operation(binding, opcode, identities, body)).await;
    let closed = decide(Command::encode_operation(binding, OpCode::CloseSession.number(), &[], &[]));
    // The request to close is queued already. After a failure it may wait for a leader, which the caller need not do.
    let reply = decided?;
    _ = closed.await;
    Ok(first_failure(&reply.body).unwrap_or(reply.code))
}

/// The error for a session that did not open. The change itself was never sent, so its outcome is known.
fn not_sent(failure: Failure) -> BrowseError {
    let message = format!("cannot open a session, so nothing has changed: {}", failure.reason());
    match BrowseError::from(failure).kind {
        OutcomeUnknown | NoLeader => BrowseError::new(NoLeader, message),
        kind => BrowseError::new(kind, message),
    }
}

/// The code of the operation that made a `multi` fail. The results before it have the code 0.
fn first_failure(results: &[u8]) -> Option<i32> {
    let mut reader = Reader::new(results);
    let next = || {
        let opcode = reader.int().ok()?;
        let is_done = reader.boolean().ok()?;
        let code = reader.int().ok()?;
        (opcode == -1 && !is_done && reader.int().is_ok()).then_some(code)
    };
    std::iter::from_fn(next).find(|code| *code != Code::Ok.number())
}

pub(super) fn refusal(caller: &Caller, kind: Kind, number: i32) -> BrowseError {
    let is = |code: Code| code.number() == number;
    let (error, message) = match kind {
        Kind::Create if is(Code::NoAuth) => return denied(caller, "CREATE on the parent"),
        Kind::SetData if is(Code::NoAuth) => return denied(caller, "READ and WRITE on the node"),
        _ if is(Code::NoAuth) => return denied(caller, "READ on the node and DELETE on each parent"),
        Kind::Create if is(Code::NoNode) => return missing_parent(),
        Kind::Delete if is(Code::NotEmpty) => (Invalid, "NotEmpty: the node has children. Delete them first"),
        _ if is(Code::BadVersion) || is(Code::NoNode) || is(Code::NotEmpty) => return changed(),
        _ if is(Code::NodeExists) => (Conflict, "NodeExists: the node exists already"),
        _ if is(Code::NoChildrenForEphemerals) => (Invalid, "NoChildrenForEphemerals: the parent is ephemeral"),
        _ if is(Code::InvalidAcl) => (Invalid, "InvalidACL: the ACL cannot be copied. Create the node with zkCli.sh"),
        _ if is(Code::QuotaExceeded) => (TooLarge, "QuotaExceeded: delete nodes, or raise the quota with setquota"),
        _ if is(Code::BadArguments) => (Invalid, "BadArguments: the node is built in, or the change is too large"),
        _ if is(Code::SessionExpired) => (Unavailable, "SessionExpired: nothing has changed. Try again"),
        _ => return BrowseError::new(Unavailable, format_args!("the request failed with the error code {number}")),
    };
    BrowseError::new(error, message)
}

pub(super) fn changed() -> BrowseError {
    BrowseError::new(Conflict, "BadVersion: another client has changed or deleted the node since it was read")
}

fn missing_parent() -> BrowseError {
    BrowseError::new(NotFound, "NoNode: the parent does not exist. Create it first")
}
