//! Reading of the inbound lanes: decodes frames, and posts them as events for the member.
//!
//! A peer has two *lanes*, for control messages and for bulk data, each with one connection in each direction. An
//! inbound connection's task waits for the first bytes of a message, and until all four connections are established.
//! Then it gives the socket to the event loop, and only waits for an error or a timeout.

use std::collections::BTreeMap;
use std::io::{self, Read as _};
use std::net::TcpStream;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use bytes::BytesMut;
use member::wire::{decode_frame, skip_pings};
use member::{Event, PeerMessage};
use raft::{Body, Entry, Envelope, Lane, Message};
use tls::{Decryptor, MaybeTls};
use tokio::io::AsyncReadExt;
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::{Peer, SILENCE_MAX, Transport};
use crate::handle::Shared;
use crate::traffic::Flow;

/// The most bytes of one read.
pub(in crate::shell) const READ_BYTES: usize = 64 * 1024;
/// Bytes that one lane may read before the other lanes and the member run. Unit tests use less, so that a socket's
/// buffer can hold several times this limit.
const BYTES_PER_TURN: usize = if cfg!(test) { 8 * 1024 } else { 1024 * 1024 };
/// While a large message delays the peer's later ones, `Event::Receiving` reports the progress at this interval.
const RECEIVING_EVERY: Duration = Duration::from_millis(100);
/// The largest frame that is accepted from a peer, in bytes: an append of several entries of bounded size.
const FRAME_MAX: usize = 64 * 1024 * 1024;

/// Entries are copied once [`EntryCopier::excess`] reaches this size.
const MIXED_BYTES: usize = 64 * 1024;

/// Decides when to copy entries out of the receive buffer. Entries are long-lived slices of it, so a small entry
/// between large responses would pin much memory.
#[derive(Default)]
struct EntryCopier {
    /// The recent bytes of other messages, minus four times the bytes of `AppendEntries` messages.
    excess: usize,
}

impl EntryCopier {
    /// Copies an append's entries into their own allocations, while other messages fill most of the buffer. `weight` is
    /// the message's approximate size in bytes.
    fn separate(&mut self, message: &mut PeerMessage, weight: usize) {
        let PeerMessage::Raft(Envelope { message: Message::AppendEntries { entries, .. }, .. }) = message else {
            self.excess = (self.excess + weight).min(16 * MIXED_BYTES);
            return;
        };
        self.excess = self.excess.saturating_sub(4 * weight);
        if self.excess >= MIXED_BYTES {
            let copies = entries.iter().map(|entry| match &entry.body {
                Body::Command(batch) => Entry { term: entry.term, body: Body::Command(batch.detached()) },
                Body::Noop | Body::Membership(_) => entry.clone(),
            });
            *entries = copies.collect();
        }
    }
}

/// The lanes that the event loop reads, by their tokens in the poller.
#[derive(Default)]
pub(super) struct Inbounds {
    lanes: Mutex<BTreeMap<u64, Arc<Mutex<Inbound>>>>,
    next_token: AtomicU64,
}

/// Removes a lane from the event loop when its task ends.
struct Registration<'a> {
    transport: &'a Transport,
    token: u64,
}

impl Drop for Registration<'_> {
    fn drop(&mut self) {
        let removed = lock(&self.transport.inbounds.lanes).remove(&self.token);
        if let Some(inbound) = removed {
            self.transport.shared.inbox.poller().remove(&lock(&inbound).socket);
        }
    }
}

/// One inbound connection. Its lock keeps the messages in order.
struct Inbound {
    peer: Arc<Peer>,
    lane: Lane,
    /// The peer's count of disconnections when this connection began. Once that count changes, messages are dropped.
    generation: u64,
    /// The peer's traffic counters.
    flow: Arc<Flow>,
    socket: TcpStream,
    decryptor: Option<Decryptor>,
    received: BytesMut,
    copier: EntryCopier,
    /// The start of the current [`RECEIVING_EVERY`] interval, while a bulk message is incomplete.
    partial_since: Option<Instant>,
    received_at: Instant,
    /// Sends the connection's error to its task. `None` afterwards.
    ended: Option<oneshot::Sender<io::Error>>,
}

impl Transport {
    /// The task of an inbound lane. It ends with the connection.
    pub(super) async fn read_frames(
        &self,
        peer: &Arc<Peer>,
        lane: Lane,
        generation: u64,
        mut stream: MaybeTls,
    ) -> io::Result<()> {
        let flow = self.shared.traffic.with(peer.id);
        let mut received = BytesMut::with_capacity(READ_BYTES);
        // Do not wait for a whole message: a large one must cause `Event::Receiving` while it arrives.
        while received.is_empty() {
            match timeout(SILENCE_MAX, stream.read_buf(&mut received)).await?? {
                0 => return Err(io::ErrorKind::ConnectionReset.into()),
                bytes => flow.count_received(bytes),
            }
            skip_pings(&mut received);
        }

        timeout(SILENCE_MAX, peer.until_connected()).await?;
        let (socket, decryptor) = stream.into_receiver()?;
        let (ended, mut end) = oneshot::channel();
        let inbound = Arc::new(Mutex::new(Inbound {
            peer: peer.clone(),
            lane,
            generation,
            flow,
            socket,
            decryptor,
            received,
            copier: EntryCopier::default(),
            partial_since: None,
            received_at: Instant::now(),
            ended: Some(ended),
        }));
        let _registration = self.register(&inbound)?;

        loop {
            // A lane that is being read is not silent.
            let left = inbound.try_lock().map_or(Some(SILENCE_MAX), |inbound| inbound.silence_left());
            let left = left.ok_or(io::ErrorKind::TimedOut)?;
            if let Ok(error) = timeout(left, &mut end).await {
                return Err(error.unwrap_or_else(io::Error::other));
            }
        }
    }

    fn register(&self, inbound: &Arc<Mutex<Inbound>>) -> io::Result<Registration<'_>> {
        let token = self.inbounds.next_token.fetch_add(1, Ordering::Relaxed);
        let registration = Registration { transport: self, token };
        lock(&self.inbounds.lanes).insert(token, inbound.clone());
        self.shared.inbox.poller().add(&lock(inbound).socket, token)?;
        // The poller does not report the bytes that are buffered already.
        self.read(token, false, &mut vec![0; READ_BYTES]);
        self.shared.inbox.hand_over();
        Ok(registration)
    }

    /// Queues the messages of a lane that the poller has reported. The caller must then run a turn of the event loop,
    /// or wake a thread for it. `is_closing` says that the poller has also seen the end of the connection.
    pub(in crate::shell) fn read(&self, token: u64, is_closing: bool, buffer: &mut [u8]) {
        let Some(inbound) = lock(&self.inbounds.lanes).get(&token).cloned() else { return };
        let mut inbound = lock(&inbound);
        let Some(ended) = inbound.ended.take() else { return };
        match inbound.read(&self.shared, token, is_closing, buffer) {
            Ok(()) => {
                inbound.ended = Some(ended);
                self.shared.inbox.poller().finish_read(&inbound.socket, token);
            }
            // The task may have ended for another reason.
            Err(error) => drop(ended.send(error)),
        }
    }
}

impl Inbound {
    /// Reads until the socket is empty, or for [`BYTES_PER_TURN`].
    fn read(&mut self, shared: &Shared, token: u64, is_closing: bool, buffer: &mut [u8]) -> io::Result<()> {
        let mut share = BYTES_PER_TURN;
        let mut is_empty = false;
        loop {
            self.post_messages(shared)?;
            if is_empty {
                return Ok(());
            }
            if share == 0 && self.decryptor.as_ref().is_none_or(Decryptor::is_empty) {
                return shared.inbox.poller().rearm(&self.socket, token);
            }

            // No read goes beyond the capacity: the buffer of a large message would double, and its entries would pin
            // it.
            self.received.reserve(1);
            let room = buffer.len().min(self.received.capacity() - self.received.len());
            let read = match &mut self.decryptor {
                Some(decryptor) => decryptor.read(&self.socket, &mut buffer[..room]),
                None => self.socket.read(&mut buffer[..room]),
            };
            let bytes = match read {
                Ok(0) => return Err(io::ErrorKind::ConnectionReset.into()),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(()),
                read => read?,
            };

            self.received.extend_from_slice(&buffer[..bytes]);
            self.flow.count_received(bytes);
            self.received_at = Instant::now();
            share = share.saturating_sub(bytes);
            // A short read shows that the socket is empty, which saves one system call.
            is_empty = self.decryptor.as_ref().map_or(bytes < room, Decryptor::is_drained) && !is_closing;
        }
    }

    fn post_messages(&mut self, shared: &Shared) -> io::Result<()> {
        let from = self.peer.id;
        let questions = &shared.questions;
        let is_open = || *self.peer.generation.borrow() == self.generation;
        while let Some(mut message) = decode_frame(&mut self.received, FRAME_MAX).map_err(io::Error::other)? {
            let weight = message.weight();
            self.copier.separate(&mut message, weight);
            match message {
                PeerMessage::Question { topic, number, question } => questions.asked(from, topic, number, question),
                PeerMessage::Answer { topic, number, answer } => questions.answered(from, topic, number, answer),
                message => shared.inbox.post_peer(Event::Peer { from, message }, weight, is_open),
            }
        }
        if self.received.is_empty() || self.lane == Lane::Control {
            self.partial_since = None;
        } else if self.received_at.duration_since(*self.partial_since.get_or_insert(self.received_at))
            >= RECEIVING_EVERY
        {
            self.partial_since = Some(self.received_at);
            shared.inbox.post_from_loop(Event::Receiving(from));
        }
        Ok(())
    }

    /// The time until the connection times out, or `None` if it has. Unread bytes in the socket restart the timeout.
    fn silence_left(&self) -> Option<Duration> {
        let left = SILENCE_MAX.checked_sub(self.received_at.elapsed());
        left.or_else(|| self.socket.peek(&mut [0]).is_ok().then_some(SILENCE_MAX))
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no reader of a lane panics")
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;
    use std::net::Shutdown;
    use std::os::fd::OwnedFd;
    use std::os::unix::net::UnixStream;

    use member::wire::encode_frame;
    use member::{Batch, Peers};
    use os::{Events, Ready};
    use raft::{Index, LogId, NodeId, Term};

    use super::*;
    use crate::MemberAddress;
    use crate::inbox::Taken;
    use crate::shell::peers::peer_set::PeerSet;

    const PEER: NodeId = NodeId(2);

    /// A lane whose socket holds these messages already, and the peer's end of the socket. With a Unix socket, the
    /// bytes are readable as soon as the write returns.
    fn lane_with(shared: &Shared, messages: &[PeerMessage]) -> (Inbound, UnixStream) {
        let (near, mut far) = UnixStream::pair().unwrap();
        [&near, &far].into_iter().for_each(|socket| socket.set_nonblocking(true).unwrap());
        far.write_all(&messages.iter().flat_map(encode_frame).collect::<Vec<_>>().concat()).unwrap();
        let address =
            MemberAddress { id: PEER, name: "m2".into(), peer: String::new(), client: BTreeMap::new(), priority: 0 };
        let peer_set = PeerSet::default().follow(NodeId(1), &Peers { list: [address].into(), ..Peers::default() });
        let inbound = Inbound {
            peer: peer_set.peers[&PEER].clone(),
            lane: Lane::Bulk,
            generation: 0,
            flow: shared.traffic.with(PEER),
            socket: OwnedFd::from(near).into(),
            decryptor: None,
            received: BytesMut::with_capacity(READ_BYTES),
            copier: EntryCopier::default(),
            partial_since: None,
            received_at: Instant::now(),
            ended: None,
        };
        shared.inbox.poller().add(&inbound.socket, 7).unwrap();
        (inbound, far)
    }

    /// Reads the lane once, as the event loop does. The poller must report it. Returns the messages for the member, and
    /// the result.
    fn turn(shared: &Shared, inbound: &mut Inbound) -> (Vec<PeerMessage>, io::Result<()>) {
        let poller = shared.inbox.poller();
        let ready: Vec<_> = poller.wait(&mut Events::default(), false).collect();
        let [Ready::Socket { token, is_closing }] = ready[..] else { panic!("the lane is not reported: {ready:?}") };
        let result = inbound.read(shared, token, is_closing, &mut [0; 1000]);
        poller.finish_read(&inbound.socket, token);
        let mut taken = Taken::default();
        shared.inbox.take(&mut taken);
        let messages = taken.posted.into_iter().filter_map(|posted| match posted.event {
            Event::Peer { message, .. } => Some(message),
            _ => None,
        });
        (messages.collect(), result)
    }

    fn announcement(after: u64, bytes: usize) -> PeerMessage {
        PeerMessage::Announce { after, delta: vec![1; bytes].into() }
    }

    #[test]
    fn a_lane_at_its_read_limit_is_polled_again_without_new_bytes() {
        let folder = tempfile::tempdir().unwrap();
        let shared = crate::shell::tests::shared(folder.path());
        let sent: Vec<_> = (0..16).map(|after| announcement(after, BYTES_PER_TURN / 4)).collect();
        let (mut inbound, _far) = lane_with(&shared, &sent);
        let mut received = Vec::new();
        while received.len() < sent.len() {
            let (messages, result) = turn(&shared, &mut inbound);
            result.unwrap();
            assert!((1..=5).contains(&messages.len()), "{} messages in one turn", messages.len());
            received.extend(messages);
        }
        assert_eq!(received, sent);
    }

    #[test]
    fn a_lane_that_closes_after_a_large_message_delivers_it_and_then_ends() {
        for bytes in [BYTES_PER_TURN / 2, BYTES_PER_TURN, 3 * BYTES_PER_TURN + 1, 4 * BYTES_PER_TURN] {
            let folder = tempfile::tempdir().unwrap();
            let shared = crate::shell::tests::shared(folder.path());
            let sent = [announcement(1, bytes)];
            let (mut inbound, far) = lane_with(&shared, &sent);
            let mut received = Vec::new();
            far.shutdown(Shutdown::Write).unwrap();
            let end = loop {
                let (messages, result) = turn(&shared, &mut inbound);
                received.extend(messages);
                if let Err(end) = result {
                    break end;
                }
            };
            assert!(received == sent && end.kind() == io::ErrorKind::ConnectionReset, "{bytes} bytes: {end}");
        }
    }

    #[test]
    fn an_entry_is_copied_only_between_large_answers() {
        for (answer_bytes, is_copied) in [(200, false), (100_000, true)] {
            let batch = Batch::seal(&[]);
            let entries = vec![Entry { term: Term(1), body: Body::Command(batch.clone()) }].into();
            let message = Message::AppendEntries { previous: LogId::default(), entries, commit: Index::ZERO };
            let mut append = PeerMessage::Raft(Envelope { from: NodeId(1), to: NodeId(2), term: Term(1), message });
            let mut copier = EntryCopier::default();
            copier.separate(&mut PeerMessage::BulkPing, answer_bytes);
            copier.separate(&mut append, 100);
            assert_eq!(batch.bytes().is_unique(), is_copied);
        }
    }
}
