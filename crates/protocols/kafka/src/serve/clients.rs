//! The list of this member's connections, for the admin address. Requests never read it.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use frontend::ConnectionId;
use frontend::view::{Client, Page};

/// The authenticated connections by their IDs. The limits on connections bound it.
#[derive(Default)]
pub(crate) struct Clients(Mutex<BTreeMap<u64, Entry>>);

struct Entry {
    address: SocketAddr,
    principal: String,
    broker: Option<i32>,
}

/// The entry of one connection, until this value is dropped.
pub(super) struct ClientGuard {
    clients: Arc<Clients>,
    id: u64,
}

impl Clients {
    pub(super) fn add(self: &Arc<Clients>, id: ConnectionId, address: SocketAddr, principal: String) -> ClientGuard {
        self.lock().insert(id.0, Entry { address, principal, broker: None });
        ClientGuard { clients: Arc::clone(self), id: id.0 }
    }

    /// Fills a page, oldest connection first.
    pub(crate) fn list(&self, page: &mut Page<Client>) {
        let first = page.start().first_chunk().map_or(0, |id| u64::from_be_bytes(*id));
        _ = self.lock().range(first..).try_for_each(|(id, entry)| {
            let client = || Client::new(entry.address).user(Some(&entry.principal)).field("broker", entry.broker);
            page.offer(&id.to_be_bytes(), client)
        });
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, Entry>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ClientGuard {
    /// The connection is one of this broker.
    pub(super) fn set_broker(&self, broker: i32) {
        self.clients.lock().entry(self.id).and_modify(|entry| entry.broker = Some(broker));
    }
}

impl Drop for ClientGuard {
    fn drop(&mut self) {
        self.clients.lock().remove(&self.id);
    }
}
