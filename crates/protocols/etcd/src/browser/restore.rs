//! Restore of a prefix: its keys at a revision, in a backup or at their deletion, and their puts in transactions with comparisons.

use std::ops::Bound::{Excluded, Included, Unbounded};
use std::ops::ControlFlow;

use bytes::Bytes;
use frontend::view::Binary;
use frontend::view::browser::deleted::{DeletedScan, Part};
use frontend::view::browser::restore::{ItemFormat, Moment, Present, Properties, Saved, SavedPage, SavedQuery};
use frontend::view::browser::{BrowseError, BrowseErrorKind, BrowseResult};
use state::{LeaseId, Row, State};

use super::{Reader, changes, error};
use crate::auth::permit::{self, Access};
use crate::local::prefix_end;
use crate::range::key_range::after_prefix;
use crate::serve::{Credentials, Shared};
use crate::tables::KEYS;
use crate::wire::etcdserverpb::request_op::Request;
use crate::wire::etcdserverpb::{PutRequest, RequestOp, TxnRequest};

/// The bytes of one transaction, unless its first key is larger.
const TRANSACTION_BYTES: usize = 256 << 10;

/// A key in a file has only its value.
pub(crate) struct KeyFormat;

impl ItemFormat for KeyFormat {
    fn parse(&self, name: Binary, value: Option<Binary>, _: &mut Properties) -> Result<Saved, String> {
        if name.is_empty() {
            return Err("the key is empty".to_owned());
        }
        Ok(Saved { name, value: value.ok_or("the value of a key cannot be null")?, ..Saved::default() })
    }
}

/// The caller must be allowed to read the whole prefix, or the one key.
fn permit_reading(reader: &Reader<'_>, query: &SavedQuery) -> BrowseResult<()> {
    // No key is empty, and so no permission covers that one.
    let first = query.prefix.as_slice().max(b"\0");
    let end = prefix_end(&query.prefix);
    let end: &[u8] = if query.selection.is_exact { &[] } else { &end };
    Ok(permit::keys(&reader.state, &reader.caller, first, end, Access::Read)?)
}

fn is_selected(query: &SavedQuery, key: &[u8]) -> bool {
    key.starts_with(&query.prefix) && query.selection.has(key, key == query.prefix)
}

fn saved(key: &[u8], row: &Row) -> Saved {
    Saved { name: key.into(), value: row.value().into(), ..Saved::default() }
}

pub(super) fn current(reader: &Reader<'_>, query: &SavedQuery) -> BrowseResult<SavedPage> {
    permit_reading(reader, query)?;
    Ok(from_backup(&reader.state, query))
}

pub(super) fn deleted(reader: &Reader<'_>, query: &SavedQuery, scan: &mut DeletedScan) -> BrowseResult<()> {
    permit_reading(reader, query)?;
    let state = &reader.state;
    scan.walk_feed(state, KEYS, &query.start, |scan, position, change| {
        let (KEYS, Some(row), None) = (change.table, change.before, change.after) else {
            return Ok(ControlFlow::Continue(()));
        };
        if !is_selected(query, change.key) {
            return Ok(ControlFlow::Continue(()));
        }

        let part = match (row.lease(), state.get(KEYS, change.key)) {
            (LeaseId::NONE, None) => Part::Missing,
            (LeaseId::NONE, Some(_)) => Part::Present,
            _ => Part::Leased,
        };
        scan.offer(position, change.key, part, || Ok(saved(change.key, row)))
    })
}

/// The keys of a moment that have changed since.
pub(super) fn from_history(reader: &Reader<'_>, moment: Moment, query: &SavedQuery) -> BrowseResult<SavedPage> {
    permit_reading(reader, query)?;
    let state = &reader.state;
    let revision = moment.revision(state, KEYS)?;
    let has_changed = |key: &[u8], row: &Row| state.get(KEYS, key).is_none_or(|now| now.modified() != row.modified());
    Ok(page(state, revision, query, has_changed))
}

pub(crate) fn from_backup(backup: &State, query: &SavedQuery) -> SavedPage {
    page(backup, backup.revision(), query, |_, _| true)
}

fn page(state: &State, revision: u64, query: &SavedQuery, is_wanted: impl Fn(&[u8], &Row) -> bool) -> SavedPage {
    let start = query.prefix.as_slice().max(&query.start);
    let end = if query.selection.is_exact {
        Some(Bytes::from([&query.prefix[..], &[0]].concat()))
    } else {
        after_prefix(&query.prefix)
    };
    let rows = state.range_at(KEYS, Included(start), end.as_deref().map_or(Unbounded, Excluded), revision);
    let mut rows = rows.expect("the history has the revision");

    let mut page = SavedPage::default();
    while let Some((key, row)) = rows.next()
        && page.reach(key).is_continue()
    {
        match (is_selected(query, key) && is_wanted(key, row), row.lease()) {
            (true, LeaseId::NONE) => page.push(saved(key, row)),
            (true, _) => page.leased += 1,
            (false, _) => {}
        }
    }
    page
}

/// Also checks the right to write, so that a restore is refused before its first key.
pub(super) fn compare(reader: &Reader<'_>, item: &Saved) -> BrowseResult<Present> {
    for access in [Access::Read, Access::Write] {
        permit::keys(&reader.state, &reader.caller, &item.name, &[], access)?;
    }
    Ok(match reader.state.get(KEYS, &item.name) {
        None => Present::Missing,
        Some(row) if row.value() == &item.value[..] => Present::Same,
        Some(row) => Present::Differs(row.modified().to_string()),
    })
}

/// An overwritten key loses its lease, because the saved one had none.
pub(super) async fn write(shared: &Shared, credentials: &Credentials, items: &[Saved]) -> BrowseResult<usize> {
    let mut request = TxnRequest::default();
    let mut bytes = 0;
    for item in items.iter().take(shared.options.max_txn_operations) {
        bytes += item.name.len() + item.bytes();
        if bytes > TRANSACTION_BYTES && !request.success.is_empty() {
            break;
        }
        let key = Bytes::copy_from_slice(&item.name);
        request.compare.push(changes::has_version(&key, item.expected.as_deref())?);
        let value = Bytes::copy_from_slice(&item.value);
        let put = PutRequest { key, value, ..PutRequest::default() };
        request.success.push(RequestOp { request: Some(Request::RequestPut(put)) });
    }

    let count = request.success.len();
    let response = shared.transaction_for(credentials, request).await.map_err(|status| error::of_change(&status))?;
    if !response.get_ref().succeeded {
        return Err(BrowseError::new(BrowseErrorKind::Conflict, changes::KEY_CHANGED));
    }
    Ok(count)
}
