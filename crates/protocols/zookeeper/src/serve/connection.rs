//! One connection from its first byte to its last: the loop that moves bytes between a socket and a [`Client`].

use std::collections::VecDeque;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::Poll;

use bytes::BytesMut;
use frontend::{Connection, Metered, is_stopping};
use node::{Delivery, Mailbox, Reading};
use tls::MaybeTls;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::watch::Receiver;
use tokio::time::Instant;
use tracing::{debug, info};

use super::client::{Answer, CLOSE_TIMEOUT, Client, QueuedRequest, Stage};
use super::handshake::{FirstRequest, establish, read_first_request};
use super::memory::{Granted, MemoryWait};
use super::shared::{Registration, Shared};
use super::{large, sleep_until, words};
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
            let report =
                large::report(&shared, words::is_large(word), move |shared| words::report(shared, word, argument));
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

async fn serve_session(
    mut client: Client,
    mut frames: Frames,
    mut reader: impl AsyncRead + Unpin,
    mut writer: impl AsyncWrite + Unpin,
    shutdown: Receiver<bool>,
) {
    // These two outlive a round of the loop, because registering them takes a lock that all connections share.
    let mut alarm = pin!(tokio::time::sleep_until(Instant::now()));
    let mut stopping = shutdown.clone();
    let mut stopped = pin!(async move { stopping.wait_for(|stop| *stop).await.is_ok() });
    let mut is_leaving = false;
    let mut eviction = None;
    frames.read_bytes = client.uncharged(frames.read_bytes);
    loop {
        is_leaving |= is_stopping(&shutdown);
        // Requests that came together are answered together, as far as that needs no waiting.
        while !is_leaving && client.take_requests(&mut frames) {
            client.advance().await;
        }
        client.advance().await;
        client.write_on();
        client.publish_counts();
        client.output.cover(client.stream.handle.share(), client.out.len());
        if client.closing.is_some() && client.out.is_empty() {
            break;
        }
        if is_leaving && client.queue.is_empty() && client.out.is_empty() {
            break;
        }
        let is_open = client.closing.is_none();
        let may_answer = is_open && !client.is_full();
        // What is told while an answer is due might be news of something that happened only after it.
        let may_tell = may_answer && !client.awaits_answer();
        let may_read = client.reads_on(&frames);
        if may_read {
            frames.make_room();
        }
        let next_check = client.next_check(&frames);
        if let Some(at) = next_check.filter(|at| *at != alarm.deadline()) {
            alarm.as_mut().reset(at);
        }
        if client.keeps_old_state() != eviction.is_some() {
            eviction = eviction.is_none().then(|| client.shared.handle.slow_reader(Reading::Response));
        }
        tokio::select! {
            biased;
            granted = memory(&mut client.memory_wait) => client.take_memory(granted),
            answer = answer_for_head(&mut client.queue), if may_answer => complete_all(&mut client, answer).await,
            delivery = next_delivery(&mut client.held, &client.mailbox), if may_tell => client.deliver(&delivery),
            written = writer.write(&client.out), if !client.out.is_empty() => match written {
                Ok(bytes @ 1..) => client.sent(bytes, may_read),
                Ok(0) | Err(_) => break,
            },
            read = reader.read_buf(&mut frames.buffer), if may_read => match read {
                Ok(1..) => client.note_heartbeat(),
                Ok(0) | Err(_) => break,
            },
            () = &mut alarm, if next_check.is_some() => client.check(&mut frames),
            () = sleep_until(client.silent_until) => break,
            () = sleep_until(client.closing) => break,
            () = wait_if_any(eviction.as_mut()), if eviction.is_some() => break client.log_eviction(),
            _ = &mut stopped, if !is_leaving => is_leaving = true,
        }
    }
    // With TLS this writes, and a client that does not read must not keep its memory.
    drop((client, frames, eviction));
    let _ = tokio::time::timeout(CLOSE_TIMEOUT, writer.shutdown()).await;
}

/// Takes the answer for the head of the queue, and the answers behind it that are there already.
async fn complete_all(client: &mut Client, mut answer: Answer) {
    loop {
        client.complete(answer).await;
        client.output.cover(client.stream.handle.share(), client.out.len());
        if client.closing.is_some() || client.is_full() {
            return;
        }
        let next = std::future::poll_fn(|context| Poll::Ready(pin!(answer_for_head(&mut client.queue)).poll(context)));
        let Poll::Ready(next) = next.await else { return };
        answer = next;
    }
}

/// The memory that the connection waits for, if any. Safe to drop and to ask again.
async fn memory(wait: &mut Option<MemoryWait>) -> Granted {
    match wait {
        Some(wait) => wait.await,
        None => std::future::pending().await,
    }
}

/// What the request at the head of the queue waits for. Safe to drop and to ask again.
async fn answer_for_head(queue: &mut VecDeque<QueuedRequest>) -> Answer {
    match queue.front_mut().map(|waiting| &mut waiting.state) {
        Some(Stage::Decided { pending, .. }) => Answer::Decided(pending.await),
        Some(Stage::Synced { pending, .. } | Stage::AfterBarrier { pending, .. }) => Answer::Synced(pending.await),
        Some(Stage::Reconfigured { pending }) => Answer::Reconfigured(pending.await),
        Some(Stage::Read(_) | Stage::CodeOnly { .. } | Stage::Unsent { .. }) | None => std::future::pending().await,
    }
}

/// The delivery that was held back, or the next one. Safe to drop and to ask again.
async fn next_delivery(held: &mut Option<Delivery>, mailbox: &Mailbox) -> Delivery {
    match held.take() {
        Some(delivery) => delivery,
        None => mailbox.recv().await,
    }
}

/// Waits for something, or for ever.
async fn wait_if_any(awaited: Option<impl Future<Output = ()>>) {
    match awaited {
        Some(awaited) => awaited.await,
        None => std::future::pending().await,
    }
}
