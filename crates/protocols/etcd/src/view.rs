//! The view of etcd for the admin address: summary, problems and clients. It shows no value of a key and no password.

use std::ops::Bound::{Excluded, Included};
use std::sync::Arc;

use frontend::MetricsPage;
use frontend::view::{Browser, Client, Page, ProtocolView, Summary};

use crate::auth::accounts::USER;
use crate::browser::EtcdBrowser;
use crate::browser::labels::{ALARMS, STREAM_MEMORY};
use crate::explain::alarm_subject;
use crate::metrics;
use crate::prepare::alarms;
use crate::serve::Shared;
use crate::tables::{AUTH, KEYS, PROTOCOL};
use crate::wire::etcdserverpb::AlarmType;

/// Bytes of a key in a text field. The frame cuts such texts anyway.
const KEY_BYTES: usize = 1024;

/// The view of one member.
pub(crate) struct EtcdView(pub(crate) Shared);

impl ProtocolView for EtcdView {
    fn summary(&self) -> Summary {
        let state = self.0.handle.view();
        let mut problem = ALARMS.critical().of_cluster();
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

/// One of the big-endian numbers of a cursor. Missing bytes count as 0.
pub(crate) fn number_at(cursor: &[u8], index: usize) -> u64 {
    u64::from_be_bytes(std::array::from_fn(|byte| cursor.get(8 * index + byte).copied().unwrap_or(0)))
}

pub(crate) fn escaped(key: &[u8]) -> String {
    key[..key.len().min(KEY_BYTES)].escape_ascii().to_string()
}
