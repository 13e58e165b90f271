//! The list of this member's connections, for the typed view. Knows no request.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Instant;

use frontend::Connection;
use frontend::view::{Client, Page};

/// The facts about one connection.
pub(super) struct ClientInfo {
    id: u64,
    address: SocketAddr,
    opened: Instant,
    pub(super) requests: AtomicU64,
    /// The address of the first broker that used the connection.
    pub(super) broker: OnceLock<String>,
}

/// The open connections, by their IDs.
#[derive(Default)]
pub(crate) struct ClientList(Mutex<BTreeMap<u64, Arc<ClientInfo>>>);

/// Keeps a connection in the list until it is dropped.
pub(super) struct Listed<'a> {
    list: &'a ClientList,
    pub(super) info: Arc<ClientInfo>,
}

impl ClientList {
    pub(super) fn add(&self, connection: &Connection) -> Listed<'_> {
        let (id, address) = (connection.id.0, connection.client);
        let info =
            ClientInfo { id, address, opened: Instant::now(), requests: AtomicU64::new(0), broker: OnceLock::new() };
        let info = Arc::new(info);
        self.lock().insert(id, Arc::clone(&info));
        Listed { list: self, info }
    }

    /// Fills a page. The lock is held for one connection at a time.
    pub(crate) fn list(&self, page: &mut Page<Client>) {
        let mut first = page.start().first_chunk().map_or(0, |id| u64::from_be_bytes(*id));
        let next = |first: u64| self.lock().range(first..).next().map(|(_, info)| Arc::clone(info));
        while let Some(info) = next(first) {
            let client = || {
                Client::new(info.address)
                    .field("broker", info.broker.get().map(String::as_str))
                    .field("connected_seconds", info.opened.elapsed().as_secs())
                    .field("requests", info.requests.load(Ordering::Relaxed))
            };
            if page.offer(&info.id.to_be_bytes(), client).is_break() {
                break;
            }
            first = info.id + 1;
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, Arc<ClientInfo>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Listed<'_> {
    fn drop(&mut self) {
        self.list.lock().remove(&self.info.id);
    }
}
