//! One connection from its first byte to its last: a four-letter word, or the handshake and then a [`Client`].

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::BytesMut;
use frontend::{Connection, Metered};
use tls::MaybeTls;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::sync::watch::Receiver;
use tracing::{debug, info};

use super::client::{Client, serve_session};
use super::handshake::{FirstRequest, establish, read_first_request};
use super::shared::{Registration, Shared};
use super::{large, wait_if_any, words};
use crate::wire::Frames;

/// Serves a connection until it ends, or until the member stops and its requests are answered.
pub(super) async fn serve(shared: Arc<Shared>, connection: Connection, is_secure: bool, shutdown: Receiver<bool>) {
    let registration = shared.register(&connection, is_secure);
    let Connection { client: peer, wire, meter, permit: _permit, .. } = connection;
    let mut closing = shared.closing.subscribe();
    let client_info = Arc::clone(&registration.client_info);

    let served = async {
        match wire {
            MaybeTls::Plain(socket) => {
                let (reader, writer) = socket.into_split();
                let reader = Metered { wire: reader, meter: &meter };
                let writer = Metered { wire: writer, meter: &meter };
                serve_socket(shared, registration, None, reader, writer, shutdown).await;
            }
            encrypted @ MaybeTls::Encrypted(_) => {
                let identity = encrypted.peer();
                let (reader, writer) = tokio::io::split(Metered { wire: encrypted, meter: &meter });
                serve_socket(shared, registration, identity, reader, writer, shutdown).await;
            }
        }
    };

    tokio::select! {
        () = served => {}
        _ = closing.changed() => debug!(%peer, "connection closed: no leader"),
        () = client_info.send_away.notified() => debug!(%peer, "connection closed: no leader hears of its session"),
    }
}

async fn serve_socket(
    shared: Arc<Shared>,
    registration: Registration,
    identity: Option<tls::Peer>,
    mut reader: impl AsyncRead + Unpin,
    mut writer: impl AsyncWrite + Unpin,
    shutdown: Receiver<bool>,
) {
    let peer = registration.client_info.peer;
    let mut frames = Frames::new(shared.options.listener.max_request_bytes);
    let mut out = BytesMut::new();
    let first_request =
        tokio::time::timeout(shared.options.receive_timeout, read_first_request(&mut reader, &mut frames)).await;
    registration.client_info.meter.count_requests(1);

    let frame = match first_request {
        Ok(FirstRequest::Connect(frame)) => frame,
        Ok(FirstRequest::Word(word, argument)) => {
            let meter = Arc::clone(&registration.client_info.meter);
            let write = move |shared: &Shared| words::report(shared, &meter, word, argument);
            let report = large::report(&shared, words::is_large(word), write);
            let sent = async { writer.write_all(&report.await.unwrap_or_default()).await };
            if tokio::time::timeout(shared.options.client_deadline_max(), sent).await.is_err() {
                return info!(%peer, "connection closed: the answer to a four-letter word timed out");
            }
            let _ = writer.shutdown().await;
            return;
        }
        Ok(FirstRequest::Nothing) => return,
        Err(_) => return info!(%peer, "handshake timed out (zookeeper.receive_timeout)"),
    };

    shared.counters.connected.fetch_add(1, Ordering::Relaxed);
    let established = tokio::select! {
        biased;
        established = establish(&shared, &registration.client_info.meter, &frame, &mut out) => established,
        () = shared.wait_until_leaderless() => {
            shared.counters.refused_without_leader.fetch_add(1, Ordering::Relaxed);
            return info!(%peer, "no leader: connection closed, so that the client tries another member");
        }
    };

    match established {
        Some(established) => {
            let leader_is_back = established.is_read_only.then(|| shared.leader_is_back());
            let client = Client::new(shared, registration, established, identity.as_ref(), out);
            tokio::select! {
                () = serve_session(client, frames, reader, writer, shutdown) => {}
                () = wait_if_any(leader_is_back) => debug!(%peer, "leader elected: read-only connection closed"),
            }
        }
        None => {
            registration.client_info.meter.count_refusal();
            let _ = writer.write_all(&out).await;
            let _ = writer.shutdown().await;
        }
    }
}
