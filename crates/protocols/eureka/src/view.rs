//! The typed view of Eureka for the admin address: figures, problems and clients. It shows no metadata, and changes nothing.

use std::sync::Arc;

use frontend::view::{Browser, Client, Page, Summary};
use frontend::{MetricsPage, ProtocolView};
use registry::eureka;

use crate::browser::{CONNECTION_LIMIT, INSTANCES_HELD, PENDING_LIMIT};
use crate::front_end::{HOLDS, PROTOCOL};
use crate::serve::Shared;

impl ProtocolView for Shared {
    fn summary(&self) -> Summary {
        let view = self.member.view();
        let scope = &self.scope;
        let limit = self.settings.listener.connections;
        let (services, _) = registry::service_page(&view, &scope.namespace, &scope.group, 0, 0);
        let is_full = limit > 0 && self.member.connection_count(PROTOCOL) >= limit;
        let full = CONNECTION_LIMIT.warning();
        let summary = Summary::default()
            .figure("services", services)
            .figure("registered_instances", eureka::registered_count(&view, scope))
            .problem(INSTANCES_HELD.critical().with_count(registry::held_count(&view, HOLDS.clients)))
            .problem(full.with_count(u64::from(is_full)).local())
            .problem(PENDING_LIMIT.warning().with_count(self.has_pending_overflowed().into()).local());
        self.with_peers(summary)
    }

    fn metrics(&self, page: &mut MetricsPage) {
        crate::metrics::write(self, page);
    }

    fn browser(&self) -> Option<Arc<dyn Browser>> {
        Some(self.this.upgrade()?)
    }

    fn clients(&self, page: &mut Page<Client>) {
        page.offer_connections(&self.member, PROTOCOL, |_, client| Some(client));
    }
}
