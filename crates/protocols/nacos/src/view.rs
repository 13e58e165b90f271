//! The typed view of Nacos for the admin address: figures, problems and clients. It shows no content, and changes nothing.

use std::sync::Arc;

use frontend::view::{Browser, Client, Page, Summary};
use frontend::{MetricsPage, ProtocolView};

use crate::browser::{CONNECTION_LIMIT, HEALTH_CHECKS_LATE, INSTANCES_HELD};
use crate::browser::{LISTENERS_REFUSED, LOCKS_UNSUPPORTED, TOKENS_REFUSED};
use crate::front_end::HOLDS;
use crate::serve::{Shared, now_milliseconds};
use crate::tables::locks::LOCKS;
use crate::tables::{CONFIGS, HISTORY, NAMESPACES};

impl ProtocolView for Shared {
    fn summary(&self) -> Summary {
        let view = self.member.view();
        let counts = registry::counts(&view);
        let limit = self.settings.listener.connections;
        let full = CONNECTION_LIMIT.warning();

        let mut tokens = self.auth.foreign_tokens.report(now_milliseconds(), TOKENS_REFUSED.warning());
        // `conclave status` offers `conclave why` for a subject, and that explains no address.
        tokens.subjects.clear();
        let mut locks = self.unsupported_locks.report(now_milliseconds(), LOCKS_UNSUPPORTED.warning());
        locks.subjects.clear();

        crate::bridge::summarize(&view, Summary::default())
            .figure("configurations", view.len(CONFIGS))
            // The public namespace has no row.
            .figure("namespaces", view.len(NAMESPACES) + 1)
            .figure("services", counts.services)
            .figure("instances", counts.instances)
            .figure("locks", view.len(LOCKS))
            .figure("old_versions", view.len(HISTORY))
            .figure("old_versions_bytes", crate::prepare::history::bytes(&view))
            .problem(INSTANCES_HELD.critical().with_count(registry::held_count(&view, HOLDS.clients)))
            .problem(self.configs.refused_listeners.report(now_milliseconds(), LISTENERS_REFUSED.warning()))
            .problem(HEALTH_CHECKS_LATE.warning().with_count(self.naming.late_checks.count()).local())
            .problem(tokens)
            .problem(locks)
            .problem(full.with_count(u64::from(limit > 0 && self.sessions.len() >= limit)).local())
    }

    fn metrics(&self, page: &mut MetricsPage) {
        crate::metrics::write(self, page);
    }

    fn clients(&self, page: &mut Page<Client>) {
        for session in self.sessions.all() {
            let client = || {
                Client::new(session.peer)
                    .field("connection", session.name.as_str())
                    .field("module", session.label("module"))
                    .field("application", session.label("AppName"))
                    .field("version", session.client_version.as_str())
                    .field("waiting_pushes", session.waiting_pushes())
            };
            if page.offer(&session.id.0.to_be_bytes(), client).is_break() {
                break;
            }
        }
    }

    fn explain_local(&self, subject: &str) -> Vec<String> {
        crate::explain::explain_local(self, subject)
    }

    fn browser(&self) -> Option<Arc<dyn Browser>> {
        Some(self.this.upgrade()?)
    }
}
