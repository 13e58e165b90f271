//! Data for the admin address and `conclave status`: figures, problems, metrics and clients. Shows no value.

use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use frontend::view::{Browser, Client, Page, Summary};
use frontend::{MetricsPage, ProtocolView};
use state::State;

use crate::browser::{CONNECTION_LIMIT, RedisBrowser, WAITER_LIMIT};
use crate::serve::{NAME, Shared};
use crate::tables::{Entry, PROTOCOL, SCRIPTS, key_count};

impl ProtocolView for Shared {
    fn summary(&self) -> Summary {
        let view = self.member.view();
        let limit = self.settings.listener.connections;
        let is_full = limit > 0 && self.server.client_count() >= limit;
        let summary = Summary::default()
            .figure("keys", key_count(&view))
            .figure("expiring_keys", view.lease_count_of(PROTOCOL.0))
            .figure("scripts", view.len(SCRIPTS))
            .problem(CONNECTION_LIMIT.warning().with_count(is_full.into()).local())
            .problem(WAITER_LIMIT.warning().with_count(self.waiters.is_full().into()).local());
        self.unsupported.problems().fold(summary, Summary::problem)
    }

    fn metrics(&self, page: &mut MetricsPage) {
        let view = self.member.view();
        page.gauge("redis_keys", "Keys of all databases.", key_count(&view));
        page.gauge("redis_expiring_keys", "Keys with a TTL, such as locks.", view.lease_count_of(PROTOCOL.0));
        page.gauge("redis_scripts", "Cached scripts.", view.len(SCRIPTS));
        page.gauge("redis_waiters", "Clients of this member that wait for a list.", self.waiters.count());
        self.server.write_metrics(NAME, page);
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

/// The TTL of a key, by this member's clock.
pub(crate) fn remaining_milliseconds(state: &State, entry: &Entry<'_>) -> Option<u64> {
    entry.remaining_milliseconds(state, now_unix_milliseconds())
}

/// This member's wall clock.
pub(crate) fn now_unix_milliseconds() -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(now.as_millis()).unwrap_or(u64::MAX)
}
