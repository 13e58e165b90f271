//! Held locks in the console. Changes nothing.

use frontend::view::browser::{BrowseError, BrowseResult, Entry, Listing, Query, Row, Scan};

use crate::auth::{Action, Resource, authorize};
use crate::serve::{Caller, Shared};
use crate::tables::decode;
use crate::tables::locks::{self, LOCKS, Lock};

/// The list needs the right to read all locks.
pub(super) fn list(shared: &Shared, caller: &Caller, query: &Query) -> BrowseResult<Listing> {
    authorize(shared, caller, Action::Read, Resource::Lock { key: "" })?;
    let mut scan = Scan::new(query);
    scan.table(&caller.member.view(), LOCKS, None, |row, stored| describe(row, decode(stored)));
    Ok(scan.finish())
}

pub(super) fn read(shared: &Shared, caller: &Caller, name: &[u8]) -> BrowseResult<Entry> {
    let key = std::str::from_utf8(name).map_err(|_| BrowseError::not_found("lock"))?;
    authorize(shared, caller, Action::Read, Resource::Lock { key })?;
    let (lock, _) = locks::get(&caller.member.view(), key).ok_or_else(|| BrowseError::not_found("lock"))?;
    Ok(Entry { subject: Some(format!("lock/{key}")), ..Entry::of(describe(Row::new(name), lock)) })
}

fn describe(row: Row, lock: Lock) -> Row {
    row.field("owner", lock.owner)
        .field("address", lock.address)
        .field("duration_milliseconds", lock.duration_milliseconds)
        .field("fencing_token", lock.token)
}
