//! The view of etcd for the admin address: summary, problems, resources and clients. It shows no value of a key and no password.

use std::ops::Bound::{Excluded, Included, Unbounded};
use std::ops::ControlFlow;
use std::sync::Arc;

use frontend::MetricsPage;
use frontend::view::{Browser, Client, Page, ProtocolView, Resource, ResourceKind, Summary};
use state::{LeaseId, LeaseIter, State};

use crate::auth::accounts::{self, ROLE, StoredUser, USER};
use crate::browser::EtcdBrowser;
use crate::browser::labels::{ALARMS, STREAM_MEMORY};
use crate::explain::{alarm_subject, lease_name, lease_subject};
use crate::metrics;
use crate::prepare::alarms;
use crate::serve::Shared;
use crate::tables::{AUTH, KEYS, PROTOCOL, is_visible};
use crate::watch::{Watcher, Watchers};
use crate::wire::authpb::{Permission, Role};
use crate::wire::etcdserverpb::AlarmType;

const KINDS: &[ResourceKind] = &[
    ResourceKind { name: "keys", about: "keys with their revisions, sizes and leases" },
    ResourceKind { name: "leases", about: "leases with their TTLs and numbers of keys" },
    ResourceKind { name: "users", about: "users with their roles" },
    ResourceKind { name: "roles", about: "roles with their permissions" },
    ResourceKind { name: "watchers", about: "open watches on this member, with their ranges and clients" },
];

/// Bytes of a key in a text field. The frame cuts such texts anyway.
const KEY_BYTES: usize = 1024;

/// Makes the order of a lease's cursor that of its signed ID.
const SIGN: u64 = 1 << 63;

/// The view of one member.
pub(crate) struct EtcdView(pub(crate) Shared);

impl ProtocolView for EtcdView {
    fn summary(&self) -> Summary {
        let state = self.0.handle.view();
        let mut problem = ALARMS.critical();
        for kind in [AlarmType::Corrupt, AlarmType::Nospace] {
            if alarms::is_activated(&state, kind) {
                problem.add(|| alarm_subject(kind));
            }
        }
        let accounts = self.0.clients.entries_from(0).map(|(_, client)| Arc::clone(&client.account));
        let near_limit = self.0.budget.count_near_limit(accounts);
        Summary::default()
            .figure("keys", state.len(KEYS))
            .figure("leases", state.lease_count_of(PROTOCOL.0))
            .figure("users", state.count(AUTH, Included(&[USER]), Excluded(&[USER + 1])))
            .figure("revision", state.revision())
            .problem(problem)
            .problem(STREAM_MEMORY.warning().with_count(near_limit as u64).local())
    }

    fn metrics(&self, page: &mut MetricsPage) {
        metrics::write(page, &self.0);
    }

    fn kinds(&self) -> &'static [ResourceKind] {
        KINDS
    }

    fn resources(&self, kind: &str, page: &mut Page<Resource>) {
        let state = self.0.handle.view();
        // A break only says that the page is full.
        let _ = match kind {
            "keys" => keys(&state, page),
            "leases" => leases(&state, page),
            "users" => list_accounts(&state, USER, page, user),
            "roles" => list_accounts(&state, ROLE, page, role),
            "watchers" => watchers(&self.0, page),
            _ => return,
        };
    }

    fn browser(&self) -> Option<Arc<dyn Browser>> {
        Some(Arc::new(EtcdBrowser(self.0.clone())))
    }

    fn clients(&self, page: &mut Page<Client>) {
        let _ = self.0.clients.entries_from(number_at(page.start(), 0)).try_for_each(|(number, client)| {
            page.offer(&number.to_be_bytes(), || {
                Client::new(client.address)
                    .user(client.name.0.clone())
                    .field("connection", client.id.0)
                    .field("port", client.port)
                    .field("connected_seconds", client.connected.elapsed().as_secs())
                    .field("sent_bytes", client.account.sent_bytes())
                    .field("held_bytes", client.account.resident_bytes())
                    .field("streams", client.account.streams())
            })
        });
    }
}

fn keys(state: &State, page: &mut Page<Resource>) -> ControlFlow<()> {
    let start = page.start().to_vec();
    let mut rows = state.range(KEYS, Included(&start), Unbounded);
    while let Some((key, row)) = rows.next() {
        page.offer(key, || {
            let lease = Some(row.lease()).filter(|lease| *lease != LeaseId::NONE);
            Resource::new(key)
                .field("create_revision", row.created())
                .field("mod_revision", row.modified())
                .field("version", row.version())
                .field("value_bytes", row.value().len())
                .field("lease", lease.map(lease_name))
        })?;
    }
    ControlFlow::Continue(())
}

/// The cursor of a lease in a list.
pub(crate) fn lease_cursor(id: LeaseId) -> [u8; 8] {
    (id.0.cast_unsigned() ^ SIGN).to_be_bytes()
}

/// The leases of all protocols, from a cursor on.
pub(crate) fn leases_from<'a>(state: &'a State, start: &[u8]) -> LeaseIter<'a> {
    state.leases_after(number_at(start, 0).checked_sub(1).map(|number| LeaseId((number ^ SIGN).cast_signed())))
}

fn leases(state: &State, page: &mut Page<Resource>) -> ControlFlow<()> {
    leases_from(state, page.start()).try_for_each(|(id, lease)| {
        let cursor = lease_cursor(id);
        if !is_visible(lease) {
            return page.skip(&cursor);
        }
        page.offer(&cursor, || {
            Resource::new(lease_name(id))
                .field("ttl_seconds", lease.ttl_milliseconds / 1000)
                .field("keys", state.lease_row_count(id))
                .subject(lease_subject(id))
        })
    })
}

/// Lists the users or the roles. `describe` adds the fields of a row's value.
fn list_accounts(
    state: &State,
    kind: u8,
    page: &mut Page<Resource>,
    describe: fn(Resource, &[u8]) -> Resource,
) -> ControlFlow<()> {
    let (start, end) = ([&[kind], page.start()].concat(), [kind + 1]);
    let mut rows = state.range(AUTH, Included(&start), Excluded(&end));
    while let Some((key, row)) = rows.next() {
        let name = &key[1..];
        page.offer(name, || describe(Resource::new(name), row.value()))?;
    }
    ControlFlow::Continue(())
}

pub(crate) fn user(resource: Resource, value: &[u8]) -> Resource {
    let user: StoredUser = accounts::decode(value);
    resource.field("roles", user.roles).field("has_password", !user.no_password)
}

pub(crate) fn role(resource: Resource, value: &[u8]) -> Resource {
    let role: Role = accounts::decode(value);
    let describe = |permission: &Permission| {
        let (access, key) = (permission.perm_type().as_str_name(), escaped(&permission.key));
        match &permission.range_end[..] {
            [] => format!("{access} {key}"),
            [0] => format!("{access} from {key}"),
            end => format!("{access} [{key}, {})", escaped(end)),
        }
    };
    resource.field("permissions", role.key_permission.iter().map(describe).collect::<Vec<_>>())
}

fn watchers(shared: &Shared, page: &mut Page<Resource>) -> ControlFlow<()> {
    let start = page.start().to_vec();
    each_watcher(shared, &start, |cursor, stream, watcher| {
        let Some(watcher) = watcher else { return page.skip(&cursor) };
        page.offer(&cursor, || describe_watcher(Resource::new(watcher.range.key_and_range_end().0), stream, watcher))
    })
}

/// Visits each stream from a cursor on: first without a watch, then with each of its watches. The cursor is the number of the
/// stream, and the token of the watch.
pub(crate) fn each_watcher(
    shared: &Shared,
    start: &[u8],
    mut visit: impl FnMut([u8; 16], &Watchers, Option<&Watcher>) -> ControlFlow<()>,
) -> ControlFlow<()> {
    let (first_stream, first_token) = (number_at(start, 0), number_at(start, 1));
    for (number, stream) in shared.watch_streams.entries_from(first_stream) {
        let cursor = |token: u64| ((u128::from(number) << 64) | u128::from(token)).to_be_bytes();
        let first = if number == first_stream { first_token } else { 0 };
        visit(cursor(first), &stream, None)?;
        for (token, watcher) in stream.entries_from(first) {
            visit(cursor(token), &stream, Some(&watcher))?;
        }
    }
    ControlFlow::Continue(())
}

pub(crate) fn describe_watcher(resource: Resource, stream: &Watchers, watcher: &Watcher) -> Resource {
    let (_, range_end) = watcher.range.key_and_range_end();
    resource
        .field("range_end", (!range_end.is_empty()).then(|| escaped(&range_end)))
        .field("client", stream.client.address.to_string())
        .field("connection", stream.client.id.0)
        .field("user", Some(watcher.caller.user.as_str()).filter(|user| !user.is_empty()))
}

/// One of the big-endian numbers of a cursor. Missing bytes count as 0.
fn number_at(cursor: &[u8], index: usize) -> u64 {
    u64::from_be_bytes(std::array::from_fn(|byte| cursor.get(8 * index + byte).copied().unwrap_or(0)))
}

pub(crate) fn escaped(key: &[u8]) -> String {
    key[..key.len().min(KEY_BYTES)].escape_ascii().to_string()
}
