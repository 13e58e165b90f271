//! The typed view for the admin address: figures, problems and this member's clients. Changes nothing.

use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use frontend::view::{Browser, Client, Page, Summary};
use frontend::{MetricsPage, ProtocolView};
use state::{LeaseId, State};

use crate::browser::ZooKeeperBrowser;
use crate::labels::{REACHED_QUOTAS, WATCH_MEMORY};
use crate::metrics;
use crate::serve::{ClientInfo, Shared};
use crate::tables::{Kind, NODES, Node, QUOTAS, Tree};

/// The summary checks the first quotas only: at most this many, with at most this many bytes of paths.
const CHECKED_QUOTAS_MAX: usize = 10_000;
const CHECKED_PATH_BYTES_MAX: usize = 4 << 20;

/// The view of one member.
pub(crate) struct ZooKeeperView(pub(crate) Arc<Shared>);

impl ProtocolView for ZooKeeperView {
    fn summary(&self) -> Summary {
        let view = self.0.handle.view();
        let near_limit = self.0.watch_memory.addresses_near_limit(self.0.options.watch_bytes);
        Summary::default()
            .figure("znodes", view.len(NODES))
            .figure("sessions", view.lease_count_of(crate::PROTOCOL.0))
            .figure("quotas", view.len(QUOTAS))
            .problem(REACHED_QUOTAS.warning().with_count(reached_quotas(&view.state)))
            .problem(WATCH_MEMORY.warning().with_count(near_limit as u64).local())
            .problem(self.0.kerberos.problem(std::time::Instant::now()))
            .problem(self.0.newer_clients.problem(std::time::Instant::now()))
    }

    fn metrics(&self, page: &mut MetricsPage) {
        metrics::write(&self.0, page);
    }

    fn clients(&self, page: &mut Page<Client>) {
        for (id, client_info) in self.0.clients_from(split_cursor(page.start()).0) {
            if page.offer(&id.to_be_bytes(), || client(&client_info)).is_break() {
                break;
            }
        }
    }

    fn browser(&self) -> Option<Arc<dyn Browser>> {
        Some(Arc::new(ZooKeeperBrowser(Arc::clone(&self.0))))
    }
}

fn reached_quotas(state: &State) -> u64 {
    let mut rows = state.range(QUOTAS, Bound::Unbounded, Bound::Unbounded);
    let mut reached = 0;
    let mut checked = 0;
    let mut bytes = 0;
    while checked < CHECKED_QUOTAS_MAX
        && bytes < CHECKED_PATH_BYTES_MAX
        && let Some((key, _)) = rows.next()
    {
        checked += 1;
        bytes += key.len();
        reached += u64::from(Tree(state).has_reached_quota(&String::from_utf8_lossy(key)));
    }
    reached
}

/// The kind of a node, in the words of `zkCli.sh create`.
pub(crate) fn mode(node: &Node<'_>) -> &'static str {
    match node.value.kind {
        Kind::Plain if node.owner() != LeaseId::NONE => "ephemeral",
        Kind::Plain => "persistent",
        Kind::Container => "container",
        Kind::Ttl(_) => "ttl",
    }
}

/// The connection and the path of a cursor. Missing bytes of the connection count as 0, so no list is read from its beginning.
pub(crate) fn split_cursor(cursor: &[u8]) -> (u64, String) {
    let id = u64::from_be_bytes(std::array::from_fn(|byte| cursor.get(byte).copied().unwrap_or(0)));
    (id, String::from_utf8_lossy(cursor.get(8..).unwrap_or_default()).into_owned())
}

fn client(client_info: &ClientInfo) -> Client {
    let session = Some(client_info.session.load(Ordering::Relaxed)).filter(|session| *session != 0);
    let watched_paths = client_info.watches().len();
    Client::new(client_info.peer)
        .user(client_info.user.get().cloned())
        .field("port", client_info.port)
        .field("session", session.map(hexadecimal))
        .field("timeout_milliseconds", session.map(|_| client_info.timeout.load(Ordering::Relaxed)))
        .field("connected_unix_milliseconds", client_info.established)
        .field("requests", client_info.stats.received.load(Ordering::Relaxed))
        .field("queued_requests", client_info.queued.load(Ordering::Relaxed))
        .field("watched_paths", watched_paths)
}

/// A zxid or a session ID as clients print it.
pub(crate) fn hexadecimal(number: i64) -> String {
    format!("{number:#x}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_short_cursor_keeps_its_position() {
        assert_eq!(split_cursor(b""), (0, String::new()));
        assert_eq!(split_cursor(b"\xff"), (0xff << 56, String::new()));
        assert_eq!(split_cursor(b"\0\0\0\0\0\0\0\x07/a"), (7, "/a".to_owned()));
    }
}
