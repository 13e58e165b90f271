//! Reads of keys for the console: lists with folders and deleted keys, one key, and its history. Changes nothing.

use std::ops::Bound::{Excluded, Included, Unbounded};
use std::ops::ControlFlow::{self, Break, Continue};

use bytes::Bytes;
use frontend::view::Text;
use frontend::view::browser::{
    BrowseError, BrowseResult, Entry, History, HistoryQuery, Listing, Query, Row, RowKind, Scan, Step, Version,
};
use state::{HistoryError, LeaseId, State};

use super::{Reader, SEPARATOR, accounts, leases, watchers};
use crate::auth::permit::{self, Access};
use crate::error::Refusal;
use crate::explain::{lease_name, lease_subject};
use crate::tables::KEYS;

/// The cost of a search from the root of a tree, in bytes of a scan's budget.
const SEEK_BYTES: usize = 1024;

const COMPACTED: Text = Text::new(
    "Older versions may be compacted, by a client or by limits.history_age, limits.history_bytes or limits.history_revisions.",
    "更早的版本可能已被客户端压缩，或已按 limits.history_age、limits.history_bytes、limits.history_revisions 压缩。",
);

/// Walks only the ranges that the caller may read, so no folder, count or cursor tells of other keys.
pub(super) fn list(reader: &Reader<'_>, query: &Query) -> BrowseResult<Listing> {
    let state = &reader.state;
    let mut scan = Scan::new(query);
    let ranges = permit::readable(state, &reader.caller, scan.prefix())?;
    let mut from = scan.start();
    'ranges: for (start, end) in &ranges {
        from = from.max(start.to_vec());
        while end.as_ref().is_none_or(|end| from[..] < end[..]) {
            match offer_range(state, &mut scan, &from, end.as_deref(), query.with_deleted) {
                Break(Step::Seek(key)) => from = key,
                Break(_) => break 'ranges,
                Continue(()) => break,
            }
        }
    }
    let count = |(start, end): &permit::Interval| {
        state.count(KEYS, Included(&start[..]), end.as_deref().map_or(Unbounded, Excluded)) as u64
    };
    Ok(Listing { total: Some(ranges.iter().map(count).sum()), ..scan.finish() })
}

/// The keys of all ranges, for `/view`.
pub(super) fn list_all(state: &State, query: &Query) -> Listing {
    let mut scan = Scan::new(query);
    scan.table(state, KEYS, None, |row, stored| {
        describe(state, row, stored).field("create_revision", stored.created())
    });
    scan.finish()
}

/// Offers the keys from `from` up to `end` in their order, until the scan seeks or stops.
fn offer_range(
    state: &State,
    scan: &mut Scan<'_>,
    from: &[u8],
    end: Option<&[u8]>,
    with_deleted: bool,
) -> ControlFlow<Step> {
    let superseded_after = |key: &[u8]| state.first_superseded_key(KEYS, &[key, &b"\0"[..]].concat());
    let mut superseded = if with_deleted { state.first_superseded_key(KEYS, from) } else { None };
    let mut rows = state.range(KEYS, Included(from), end.map_or(Unbounded, Excluded));

    loop {
        let next = rows.next();
        let until = next.map(|(key, _)| key).or(end);
        while let Some(key) = superseded.take_if(|key| until.is_none_or(|until| key[..] < *until)) {
            scan.charge(2 * SEEK_BYTES + key.len());
            offer_deleted(state, scan, &key)?;
            superseded = superseded_after(&key);
        }

        let Some((key, stored)) = next else { return Continue(()) };
        if superseded.as_deref() == Some(key) {
            scan.charge(SEEK_BYTES + key.len());
            superseded = superseded_after(key);
        }
        proceed(scan.offer(key, stored.value(), Some(SEPARATOR), |row| describe(state, row, stored)))?;
    }
}

/// Offers a key that has no row now, unless its deletion is compacted.
fn offer_deleted(state: &State, scan: &mut Scan<'_>, key: &[u8]) -> ControlFlow<Step> {
    let Ok(Some((revision, None))) = state.version_at(KEYS, key, state.revision()) else {
        return scan.skip(key).map_break(|()| Step::Stop);
    };
    proceed(scan.offer(key, &[], Some(SEPARATOR), |row| {
        let row = row.kind(RowKind::Deleted).field("mod_revision", revision);
        row.field("changed_unix_milliseconds", state.time_of(KEYS, revision))
    }))
}

fn proceed(step: Step) -> ControlFlow<Step> {
    if step == Step::Next { Continue(()) } else { Break(step) }
}

/// Adds the columns of a key.
pub(super) fn describe(state: &State, row: Row, stored: &state::Row) -> Row {
    row.field("value_bytes", stored.value().len())
        .field("version", stored.version())
        .field("mod_revision", stored.modified())
        .field("changed_unix_milliseconds", state.time_of(KEYS, stored.modified()))
        .field("lease", lease_of(stored).map(lease_name))
}

fn lease_of(stored: &state::Row) -> Option<LeaseId> {
    Some(stored.lease()).filter(|lease| *lease != LeaseId::NONE)
}

fn check(reader: &Reader<'_>, key: &[u8], access: Access) -> Result<(), Refusal> {
    permit::keys(&reader.state, &reader.caller, &Bytes::copy_from_slice(key), &Bytes::new(), access)
}

/// The version token is the key's mod revision.
pub(super) fn read(reader: &Reader<'_>, key: &[u8]) -> BrowseResult<Entry> {
    check(reader, key, Access::Read)?;
    let state = &reader.state;
    let stored = state.get(KEYS, key).ok_or(Refusal::KeyNotFound)?;
    let may_write = check(reader, key, Access::Write).is_ok();
    let lease = lease_of(stored);
    let row = describe(state, Row::new(key), stored)
        .field("create_revision", stored.created())
        .field("created_unix_milliseconds", state.time_of(KEYS, stored.created()));
    let owner = lease.and_then(|lease| leases::table(reader, lease));
    Ok(Entry {
        value: Some(stored.value().to_vec()),
        version: stored.modified().to_string(),
        can_put: may_write,
        can_delete: may_write,
        subject: lease.map(lease_subject),
        is_subject_hidden: !reader.is_root
            && lease.is_some_and(|lease| permit::lease_keys(state, &reader.caller, lease.0, Access::Read).is_err()),
        tables: owner.into_iter().chain([watchers::table(reader, key)]).chain(accounts::table(reader, key)).collect(),
        ..Entry::of(row)
    })
}

/// The ID of a version is its revision. The history goes on through deletions, to earlier keys of this name.
pub(super) fn history(reader: &Reader<'_>, query: &HistoryQuery) -> BrowseResult<History> {
    check(reader, &query.name, Access::Read)?;

    let state = &reader.state;
    let wanted = query.start.as_deref().map(str::parse::<u64>).transpose();
    let wanted = wanted.map_err(|_| BrowseError::not_found("version"))?;
    // The version that is current at the compaction point is kept, and has an older revision.
    let compacted = state.compacted_of(KEYS);
    let newest = wanted.map_or(state.revision(), |wanted| wanted.max(compacted));
    let mut next = state.version_at(KEYS, &query.name, newest).map_err(|error| match error {
        HistoryError::Compacted { .. } => Refusal::Compacted,
        HistoryError::Future { .. } => Refusal::FutureRevision,
    })?;
    match (wanted, next) {
        (None, None) => return Err(Refusal::KeyNotFound.into()),
        (Some(wanted), found) if found.is_none_or(|(revision, _)| revision != wanted) => {
            return Err(if wanted <= compacted {
                Refusal::Compacted.into()
            } else {
                BrowseError::not_found("version")
            });
        }
        _ => {}
    }

    let mut history = History::default();
    while let Some((revision, stored)) = next {
        let value = stored.map(|stored| stored.value().to_vec());
        let version = Version::new(revision.to_string(), state.time_of(KEYS, revision), value)
            .field("version", stored.map(state::Row::version))
            .field("lease", stored.and_then(lease_of).map(lease_name));
        if !history.offer(query, version) {
            return Ok(history);
        }
        // An error says that the revision before is compacted.
        next = revision.checked_sub(1).and_then(|before| state.version_at(KEYS, &query.name, before).ok()).flatten();
    }
    Ok(History { compacted: (compacted > 0).then_some(COMPACTED), ..history })
}
