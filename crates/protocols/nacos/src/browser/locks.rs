//! Held locks in the console. Changes nothing.

use frontend::view::browser::{BrowseError, BrowseResult, Entry, Listing, Query, Row, Scan};
use state::State;

use crate::auth::{Action, Resource, authorize};
use crate::serve::{Caller, Shared};
use crate::tables::decode;
use crate::tables::locks::{self, LOCKS, Lock};

/// The list needs the right to read all locks.
pub(super) fn list(shared: &Shared, caller: &Caller, query: &Query) -> BrowseResult<Listing> {
    authorize(shared, caller, Action::Read, Resource::Lock { key: "" })?;
    Ok(list_all(&caller.member.view(), query))
}

pub(super) fn list_all(state: &State, query: &Query) -> Listing {
    let mut scan = Scan::new(query);
    scan.table(state, LOCKS, None, |row, stored| describe(row, decode(stored)));
    scan.finish()
}

pub(super) fn read(shared: &Shared, caller: &Caller, name: &[u8]) -> BrowseResult<Entry> {
    let key = std::str::from_utf8(name).map_err(|_| BrowseError::not_found("lock"))?;
    authorize(shared, caller, Action::Read, Resource::Lock { key })?;
    let (lock, _) = locks::get(&caller.member.view(), key).ok_or_else(|| BrowseError::not_found("lock"))?;
    Ok(Entry::of(describe(Row::new(name), lock)))
}

fn describe(row: Row, lock: Lock) -> Row {
    let subject = format!("lock/{}", String::from_utf8_lossy(&row.name));
    row.subject(subject)
        .field("owner", lock.owner)
        .field("address", lock.address)
        .field("duration_milliseconds", lock.duration_milliseconds)
        .field("fencing_token", lock.token)
}
