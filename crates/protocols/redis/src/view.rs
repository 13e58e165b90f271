//! Data for the admin address and `conclave status`: figures, problems, metrics, keys and clients. Shows no value.

use std::ops::Bound;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use frontend::view::{Browser, Client, Page, Resource, ResourceKind, Summary};
use frontend::{MetricsPage, ProtocolView};
use state::{Row, State};

use crate::browser::{CONNECTION_LIMIT, RedisBrowser};
use crate::serve::{NAME, Shared};
use crate::tables::{self, Entry, KEYS, PROTOCOL, SCRIPTS};

impl ProtocolView for Shared {
    fn summary(&self) -> Summary {
        let (view, limit) = (self.member.view(), self.settings.listener.connections);
        let is_full = limit > 0 && self.server.client_count() >= limit;
        Summary::default()
            .figure("keys", view.len(KEYS))
            .figure("expiring_keys", view.lease_count_of(PROTOCOL.0))
            .figure("scripts", view.len(SCRIPTS))
            .problem(CONNECTION_LIMIT.warning().with_count(is_full.into()).local())
    }

    fn metrics(&self, page: &mut MetricsPage) {
        let view = self.member.view();
        page.gauge("redis_keys", "Keys.", view.len(KEYS));
        page.gauge("redis_expiring_keys", "Keys with a TTL, such as locks.", view.lease_count_of(PROTOCOL.0));
        page.gauge("redis_scripts", "Cached scripts.", view.len(SCRIPTS));
        self.server.write_metrics(NAME, page);
    }

    fn kinds(&self) -> &'static [ResourceKind] {
        &[ResourceKind { name: "keys", about: "keys with their types and TTLs" }]
    }

    fn resources(&self, _: &str, page: &mut Page<Resource>) {
        let view = self.member.view();
        let mut rows = view.range(KEYS, Bound::Included(page.start()), Bound::Unbounded);
        while let Some((name, row)) = rows.next() {
            if page.offer(name, || key(&view, name, row)).is_break() {
                break;
            }
        }
    }

    fn clients(&self, page: &mut Page<Client>) {
        self.server.list_clients(page);
    }

    fn browser(&self) -> Option<Arc<dyn Browser>> {
        Some(Arc::new(RedisBrowser {
            member: self.member.clone(),
            password: self.server.password().clone(),
            demands_certificates: self.settings.listener.demands_certificates(),
        }))
    }
}

/// A key without its value: the value of a lock is the token that releases it.
pub(crate) fn key(state: &State, name: &[u8], row: &Row) -> Resource {
    let entry = Entry::header_of(row);
    let resource = Resource::new(name)
        .field("type", entry.data.type_name())
        .field("value_bytes", Entry::bytes_of(row))
        .field("remaining_milliseconds", remaining_milliseconds(state, &entry));
    // A subject is text, so it would name another key.
    if name.is_empty() || str::from_utf8(name).is_err() { resource } else { resource.subject(tables::subject(name)) }
}

/// The TTL of a key, by this member's clock.
pub(crate) fn remaining_milliseconds(state: &State, entry: &Entry<'_>) -> Option<u64> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    entry.remaining_milliseconds(state, u64::try_from(now.as_millis()).unwrap_or(u64::MAX))
}
