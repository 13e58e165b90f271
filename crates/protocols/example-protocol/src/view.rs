//! Data for the admin address and `conclave status`: figures, problems, metrics and clients. Changes nothing.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use frontend::view::{Browser, Client, Page, Summary};
use frontend::{MetricsPage, ProtocolView};

use crate::browser::CONNECTION_LIMIT;
use crate::serve::Shared;
use crate::tables::{PROTOCOL, TOTALS};

impl ProtocolView for Shared {
    fn summary(&self) -> Summary {
        let limit = self.settings.listener.connections;
        let is_full = limit > 0 && self.member.connection_count(PROTOCOL) >= limit;
        Summary::default()
            .figure("counters", self.member.view().len(TOTALS))
            .problem(CONNECTION_LIMIT.warning().with_count(is_full.into()).local())
    }

    fn metrics(&self, page: &mut MetricsPage) {
        page.gauge("counter_counters", "Counters in the state.", self.member.view().len(TOTALS));
        page.counter("counter_requests_total", "Lines of clients.", self.requests.load(Ordering::Relaxed));
    }

    fn browser(&self) -> Option<Arc<dyn Browser>> {
        Some(self.this.upgrade()?)
    }

    fn clients(&self, page: &mut Page<Client>) {
        page.offer_connections(&self.member, PROTOCOL, |_, client| Some(client));
    }
}
