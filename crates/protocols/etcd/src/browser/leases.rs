//! Leases for the console: their list, one lease with its keys and its time left, and its revocation.

use std::net::SocketAddr;
use std::sync::mpsc;
use std::time::Duration;

use frontend::view::Text;
use frontend::view::browser::{Action, BrowseError, BrowseResult, Entry, Listing, Query, Row, Scan, Table};
use state::{Lease, LeaseId, LeaseIter, State};

use super::{LEASES, Reader, error, keys, labels};
use crate::auth::permit::{self, Access};
use crate::error::Refusal;
use crate::explain::{lease_name, lease_subject, parse_lease};
use crate::metrics::Metrics;
use crate::serve::{Credentials, Shared};
use crate::tables::{self, KEYS, PROTOCOL, is_visible};
use crate::view::number_at;
use crate::wire::etcdserverpb::LeaseRevokeRequest;

/// The longest wait for the leader's answer about a lease's time. The page then leaves the time out.
const REMAINING_TIMEOUT: Duration = Duration::from_millis(100);
/// The cost of checking the permission for one key, in bytes of a scan's budget.
const CHECK_BYTES: usize = 1024;
/// Makes the order of a lease's cursor that of its signed ID.
const SIGN: u64 = 1 << 63;

const REVOKE: Action = Action::new(
    "revoke",
    Text::new("Revoke", "撤销"),
    Text::new("The lease ends now, and all its keys are deleted.", "租约立即结束，其所有键都会被删除。"),
);

/// The cursor of a lease in a list.
fn lease_cursor(id: LeaseId) -> [u8; 8] {
    (id.0.cast_unsigned() ^ SIGN).to_be_bytes()
}

/// The leases of all protocols, from a cursor on.
fn leases_from<'a>(state: &'a State, start: &[u8]) -> LeaseIter<'a> {
    state.leases_after(number_at(start, 0).checked_sub(1).map(|number| LeaseId((number ^ SIGN).cast_signed())))
}

/// Lists the leases whose keys the caller may all read.
pub(super) fn list(reader: &Reader<'_>, query: &Query) -> Listing {
    let state = &reader.state;
    let is_root = reader.is_root;
    let mut scan = Scan::new(query);
    // A break only says that the page is complete.
    let _ = leases_from(state, &query.start).try_for_each(|(id, lease)| {
        let cursor = lease_cursor(id);
        if !is_visible(lease) {
            return scan.skip(&cursor);
        }
        if !is_root {
            scan.charge(state.lease_row_count(id).saturating_mul(CHECK_BYTES));
            if permit::lease_keys(state, &reader.caller, id.0, Access::Read).is_err() {
                return scan.skip(&cursor);
            }
        }
        scan.offer_at(&cursor, lease_name(id).as_bytes(), &[], |row| describe(state, row, id, lease))
    });
    let total = (is_root && scan.prefix().is_empty()).then(|| state.lease_count_of(PROTOCOL.0) as u64);
    Listing { total, ..scan.finish() }
}

fn describe(state: &State, row: Row, id: LeaseId, lease: &Lease) -> Row {
    row.field("ttl_seconds", lease.ttl_milliseconds / 1000)
        .field("keys", state.lease_row_count(id))
        .subject(lease_subject(id))
}

/// The row of a lease, with its time left. `None` if the lease has ended.
fn with_remaining(reader: &Reader<'_>, id: LeaseId) -> Option<Row> {
    let row = describe(&reader.state, Row::new(lease_name(id)), id, tables::lease(&reader.state, id.0)?);
    Some(row.field("remaining_seconds", remaining_seconds(reader.shared, id)))
}

/// Only the leader knows it. `None` without a quick answer.
fn remaining_seconds(shared: &Shared, id: LeaseId) -> Option<u64> {
    shared.handle.status().leader?;
    let runtime = tokio::runtime::Handle::try_current().ok()?;
    let pending = shared.handle.remaining(id);
    let (sender, answer) = mpsc::channel();
    runtime.spawn(async move {
        // The page may have stopped waiting.
        let _ = sender.send(pending.await);
    });
    Some(answer.recv_timeout(REMAINING_TIMEOUT).ok()?.ok()??.ttl_milliseconds / 1000)
}

/// The lease of a key, as a table of that key.
pub(super) fn table(reader: &Reader<'_>, id: LeaseId) -> Option<Table> {
    let row = with_remaining(reader, id)?.link(LEASES, lease_name(id));
    Some(Table::new("lease", labels::LEASE, [row]))
}

pub(super) fn read(reader: &Reader<'_>, name: &[u8]) -> BrowseResult<Entry> {
    let state = &reader.state;
    let id = parse(name)?;
    tables::lease(state, id.0).ok_or(Refusal::LeaseNotFound)?;
    permit::lease_keys(state, &reader.caller, id.0, Access::Read)?;
    let may_revoke = permit::lease_keys(state, &reader.caller, id.0, Access::Write).is_ok();
    let mut attached = state.lease_rows(id);
    let rows = std::iter::from_fn(|| {
        let (_, key) = attached.next()?;
        Some(keys::describe(state, Row::new(key), state.get(KEYS, key)?).link(super::KEYS, key))
    });
    Ok(Entry {
        tables: vec![Table::new("keys", labels::KEYS, rows)],
        actions: if may_revoke { vec![REVOKE] } else { Vec::new() },
        ..Entry::of(with_remaining(reader, id).ok_or(Refusal::LeaseNotFound)?)
    })
}

/// The decision log records `client` as the cause of a revocation.
pub(super) async fn act(
    shared: &Shared,
    credentials: &Credentials,
    client: SocketAddr,
    name: &[u8],
    action: &str,
) -> BrowseResult<()> {
    if action != REVOKE.name {
        return Err(BrowseError::not_found("action"));
    }
    let caller = shared.identify(credentials)?;
    let request = LeaseRevokeRequest { id: parse(name)?.0 };
    Metrics::add(&shared.metrics.leases_revoked);
    shared.submit_from(&caller, &request, client).await.map(drop).map_err(|status| error::of_change(&status))
}

fn parse(name: &[u8]) -> Result<LeaseId, Refusal> {
    std::str::from_utf8(name).ok().and_then(parse_lease).ok_or(Refusal::LeaseNotFound)
}
