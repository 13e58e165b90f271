//! The event loop of an established connection, which moves bytes between a socket and a [`Client`].

use std::pin::pin;
use std::task::Poll;

use frontend::is_stopping;
use node::{Delivery, Mailbox};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::watch::Receiver;
use tokio::time::Instant;

use super::queue::Answer;
use super::{CLOSE_TIMEOUT, Client};
use crate::serve::memory::{Granted, MemoryWait};
use crate::serve::{sleep_until, wait_if_any};
use crate::wire::Frames;

pub(in crate::serve) async fn serve_session(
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
        client.charge_output();

        if client.closing.is_some() && client.out.is_empty() {
            break;
        }
        if is_leaving && client.queue.is_empty() && client.out.is_empty() {
            break;
        }

        let is_open = client.closing.is_none();
        let may_answer = is_open && !client.is_full();
        // A notification that is sent while a reply is due could report a change from after that reply.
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
            eviction = eviction.is_none().then(|| client.shared.handle.slow_reader());
        }

        tokio::select! {
            biased;
            granted = memory(&mut client.memory_wait) => client.take_memory(granted),
            answer = client.queue.answer_for_head(), if may_answer => complete_all(&mut client, answer).await,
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
        client.charge_output();
        if client.closing.is_some() || client.is_full() {
            return;
        }
        let next = std::future::poll_fn(|context| Poll::Ready(pin!(client.queue.answer_for_head()).poll(context)));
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

/// The delivery that was held back, or the next one. Safe to drop and to ask again.
async fn next_delivery(held: &mut Option<Delivery>, mailbox: &Mailbox) -> Delivery {
    match held.take() {
        Some(delivery) => delivery,
        None => mailbox.recv().await,
    }
}
