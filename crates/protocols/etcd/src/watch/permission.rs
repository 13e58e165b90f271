//! Permissions of a stream's watches: the user of each, and whether that user may still read its range.

use std::sync::Arc;

use bytes::Bytes;
use frontend::security::audit::{Audit, Kind, Outcome};
use node::WatchCount;
use state::Row;
use tonic::Status;

use super::watchers::{Watcher, Watchers};
use super::{NewWatch, Stream};
use crate::auth::permit::{self, Access};
use crate::auth::{Caller, accounts};
use crate::error::Refusal;
use crate::metrics::GaugeGuard;
use crate::serve::call::Client;
use crate::serve::registry::Registration;
use crate::serve::{Credentials, Shared};
use crate::wire::etcdserverpb::WatchCreateRequest;

/// The permissions of one stream.
pub(super) struct Permissions {
    credentials: Credentials,
    watchers: Arc<Watchers>,
    _registration: Registration<Watchers>,
    /// The number of watches, for the metrics.
    gauge: GaugeGuard,
    /// The same for the connection.
    count: WatchCount,
    /// The accounts as they were when all watches were found to be allowed. A later watch is admitted by these or by newer ones.
    /// So as long as the accounts are still these, no watch needs another check.
    checked: Option<Row>,
}

impl Permissions {
    pub(super) fn new(shared: &Shared, client: Arc<Client>, credentials: Credentials) -> Permissions {
        let count = client.handle.count_watches(0);
        let watchers = Arc::new(Watchers::new(client));
        let _registration = shared.watch_streams.register(Arc::clone(&watchers));
        let gauge = GaugeGuard::new(&shared.metrics, 0, |metrics| &metrics.watches);
        Permissions { credentials, watchers, _registration, gauge, count, checked: None }
    }

    /// The caller of a new watch, if it may read the range.
    pub(super) fn admit(&self, shared: &Shared, request: &WatchCreateRequest) -> Result<Caller, Refusal> {
        let caller = shared.identify(&self.credentials)?;
        self.watchers.client.meter.note_user(&caller.user);
        let key = if request.key.is_empty() { Bytes::from_static(b"\0") } else { request.key.clone() };
        permit::keys(&shared.handle.view(), &caller, &key, &request.range_end, Access::Read).inspect_err(|_| {
            let audit = Audit::of_meter(Kind::Refusal, &self.watchers.client.meter).user(&caller.user);
            audit.operation("Watch").subject(&key).end(Outcome::Denied);
        })?;
        // A signed token is of a revision. It was good when the watch was opened, and the permissions of its user are
        // what counts from then on.
        Ok(Caller { revision: 0, ..caller })
    }

    pub(super) fn opened(&mut self, watch: &NewWatch, caller: Caller) {
        let mut watchers = self.watchers.lock();
        watchers.insert(watch.token, Watcher { caller, range: watch.range.clone() });
        self.gauge.set(watchers.len());
        self.count.set(watchers.len());
    }

    pub(super) fn closed(&mut self, token: u64) {
        let mut watchers = self.watchers.lock();
        watchers.remove(&token);
        self.gauge.set(watchers.len());
        self.count.set(watchers.len());
    }

    /// The watches whose callers may not see any more what they watch, each with the reason. Costs a comparison of
    /// pointers unless accounts changed.
    pub(super) fn lost(&mut self, shared: &Shared, stream: &Stream) -> Vec<(u64, String)> {
        let view = shared.handle.view();
        let Some(now) = accounts::settings_row(&view) else { return Vec::new() };
        if self.checked.as_ref().is_some_and(|checked| checked.is_same(now)) {
            return Vec::new();
        }
        self.checked = Some(now.clone());
        let mut lost = Vec::new();
        for (token, range) in stream.ranges() {
            let (key, range_end) = range.key_and_range_end();
            let caller = match self.watchers.lock().get(&token) {
                Some(Watcher { caller, .. }) if !caller.is_anonymous() => caller.clone(),
                // Opened while authentication was off: who it is matters only now.
                _ => shared.identify(&self.credentials).unwrap_or_default(),
            };
            if let Err(refusal) = permit::keys(&view, &caller, &key, &range_end, Access::Read) {
                lost.push((token, reason(refusal)));
            }
        }
        for (token, _) in &lost {
            self.closed(*token);
        }
        lost
    }
}

/// A refusal as the reason for which a watch is cancelled: clients parse the form in which Go prints an error.
pub(super) fn reason(refusal: Refusal) -> String {
    let status = Status::from(refusal);
    let code = format!("{:?}", status.code());
    format!("rpc error: code = {code} desc = {}", status.message())
}
