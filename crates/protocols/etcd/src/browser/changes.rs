//! Changes of keys from the console. Each is one transaction with a comparison, on the path of a client's transaction.

use std::ops::Bound::{Excluded, Included};

use bytes::Bytes;
use frontend::view::browser::{BrowseError, BrowseErrorKind, BrowseResult, Change};
use state::State;

use super::{SEPARATOR, error};
use crate::auth::Caller;
use crate::auth::permit::{self, Access};
use crate::range::key_range::after_prefix;
use crate::serve::{Credentials, Shared};
use crate::tables::{KEYS, signed};
use crate::wire::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use crate::wire::etcdserverpb::request_op::Request;
use crate::wire::etcdserverpb::{Compare, DeleteRangeRequest, PutRequest, RequestOp, TxnRequest};

pub(super) const KEY_CHANGED: &str = "the key has changed since you read it";

pub(super) async fn change_keys(shared: &Shared, credentials: &Credentials, change: Change) -> BrowseResult<()> {
    let (compare, operation, conflict) = match change {
        Change::Put { name, value, expected } => {
            let key = Bytes::from(name);
            let exists = expected.is_some();
            let compare = has_version(&key, expected.as_deref())?;
            let put = PutRequest { key, value: value.into(), ignore_lease: exists, ..PutRequest::default() };
            (compare, Request::RequestPut(put), if exists { KEY_CHANGED } else { "the key already exists" })
        }
        Change::Delete { name, expected } => {
            let key = Bytes::from(name);
            let compare = has_version(&key, Some(&expected))?;
            let delete = DeleteRangeRequest { key, ..DeleteRangeRequest::default() };
            (compare, Request::RequestDeleteRange(delete), KEY_CHANGED)
        }
        Change::DeleteFolder { folder, count } => {
            let (compare, delete) = folder_deletion(shared, credentials, &folder, count).await?;
            (compare, Request::RequestDeleteRange(delete), "the folder has a new key: count its keys again")
        }
        Change::Act { .. } => return Err(BrowseError::not_found("action")),
    };

    let success = vec![RequestOp { request: Some(operation) }];
    let request = TxnRequest { compare: vec![compare], success, failure: Vec::new() };
    let response = shared.transaction_for(credentials, request).await.map_err(|status| error::of_change(&status))?;
    if response.get_ref().succeeded { Ok(()) } else { Err(BrowseError::new(BrowseErrorKind::Conflict, conflict)) }
}

/// A missing key has the mod revision 0, which is no version's token.
pub(super) fn has_version(key: &Bytes, expected: Option<&str>) -> BrowseResult<Compare> {
    let parse = |token: &str| token.parse::<i64>().ok().filter(|revision| *revision > 0);
    let revision =
        expected.map_or(Some(0), parse).ok_or_else(|| BrowseError::new(BrowseErrorKind::Conflict, KEY_CHANGED))?;
    Ok(Compare {
        result: CompareResult::Equal.into(),
        target: CompareTarget::Mod.into(),
        key: key.clone(),
        target_union: Some(TargetUnion::ModRevision(revision)),
        range_end: Bytes::new(),
    })
}

/// A transaction cannot compare a count. So the count is checked in the newest state, and the comparison refuses younger keys.
async fn folder_deletion(
    shared: &Shared,
    credentials: &Credentials,
    folder: &[u8],
    expected: u64,
) -> BrowseResult<(Compare, DeleteRangeRequest)> {
    let (key, range_end) = range_of(folder)?;
    let state = shared.view(false).await.map_err(|status| error::of_read(&status))?;
    let found = count(&state, &shared.identify(credentials)?, folder)?;
    if found != expected {
        let message = format!("the number of keys in the folder is {found}, not {expected}");
        return Err(BrowseError::new(BrowseErrorKind::Conflict, message));
    }
    let compare = Compare {
        result: CompareResult::Less.into(),
        target: CompareTarget::Create.into(),
        key: key.clone(),
        target_union: Some(TargetUnion::CreateRevision(signed(state.revision() + 1))),
        range_end: range_end.clone(),
    };
    Ok((compare, DeleteRangeRequest { key, range_end, prev_kv: false }))
}

/// The keys at any depth below a folder, for a caller that may delete them all.
pub(super) fn count(state: &State, caller: &Caller, folder: &[u8]) -> BrowseResult<u64> {
    let (key, range_end) = range_of(folder)?;
    for access in [Access::Read, Access::Write] {
        permit::keys(state, caller, &key, &range_end, access)?;
    }
    Ok(state.count(KEYS, Included(&key[..]), Excluded(&range_end[..])) as u64)
}

/// The top is no folder, so no request deletes all keys by an empty name.
fn range_of(folder: &[u8]) -> BrowseResult<(Bytes, Bytes)> {
    match after_prefix(folder) {
        Some(end) if folder.last() == Some(&SEPARATOR) => Ok((Bytes::copy_from_slice(folder), end)),
        _ => Err(BrowseError::new(BrowseErrorKind::Invalid, "the name of a folder must end with /")),
    }
}
