//! Reading of one inbound lane: bytes in, events for the member out. It may not know how connections are made.

use std::io;
use std::time::Duration;

use bytes::BytesMut;
use member::wire::decode_frame;
use member::{Event, PeerMessage};
use raft::{Body, Entry, Envelope, Lane, Message};
use tls::MaybeTls;
use tokio::io::AsyncReadExt;
use tokio::time::{Instant, timeout};

use super::{Peer, SILENCE_MAX, Transport};

/// While the bytes of an incomplete message arrive, the member hears of them this often.
const RECEIVING_EVERY: Duration = Duration::from_millis(100);
/// The largest frame that is accepted from a peer, in bytes: an append of several entries of bounded size.
const FRAME_MAX: usize = 64 * 1024 * 1024;

/// Other messages of this weight make a lane copy the entries of the next appends.
const MIXED_BYTES: usize = 64 * 1024;

/// Entries are slices of the lane's buffer, and stay long. Between large answers, each small entry would pin one of those.
#[derive(Default)]
struct Mixture {
    /// Bytes by which other messages have lately exceeded four times the appends.
    excess: usize,
}

impl Mixture {
    /// Gives entries memory of their own while other messages fill most of the buffer.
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

impl Transport {
    pub(super) async fn read_frames(
        &self,
        peer: &Peer,
        lane: Lane,
        generation: u64,
        stream: &mut MaybeTls,
    ) -> io::Result<()> {
        let from = peer.id;
        let mut received = BytesMut::with_capacity(64 * 1024);
        let flow = self.shared.traffic.with(from);
        let stands = || *peer.generation.borrow() == generation;
        let mut has_way_back = false;
        let mut partial_since = None;
        let mut mixture = Mixture::default();
        loop {
            while let Some(mut message) = decode_frame(&mut received, FRAME_MAX).map_err(io::Error::other)? {
                if !std::mem::replace(&mut has_way_back, true) {
                    timeout(SILENCE_MAX, peer.until_connected()).await?;
                }
                let (weight, questions) = (message.weight(), &self.shared.questions);
                mixture.separate(&mut message, weight);
                match message {
                    PeerMessage::Question { topic, number, question } => questions.asked(from, topic, number, question),
                    PeerMessage::Answer { topic, number, answer } => questions.answered(from, topic, number, answer),
                    message => self.shared.inbox.post_peer(Event::Peer { from, message }, weight, stands).await,
                }
            }
            if received.is_empty() || lane == Lane::Control {
                partial_since = None;
            } else if partial_since.get_or_insert_with(Instant::now).elapsed() >= RECEIVING_EVERY {
                partial_since = Some(Instant::now());
                self.shared.inbox.post(Event::Receiving(from));
            }
            let read = timeout(SILENCE_MAX, stream.read_buf(&mut received)).await;
            match read.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))?? {
                0 => return Err(io::ErrorKind::ConnectionReset.into()),
                bytes => flow.count_received(bytes),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use member::Batch;
    use raft::{Index, LogId, NodeId, Term};

    use super::*;

    #[test]
    fn an_entry_is_copied_only_between_large_answers() {
        for (answer_bytes, is_copied) in [(200, false), (100_000, true)] {
            let batch = Batch::seal(&[]);
            let entries = vec![Entry { term: Term(1), body: Body::Command(batch.clone()) }].into();
            let message = Message::AppendEntries { previous: LogId::default(), entries, commit: Index::ZERO };
            let mut append = PeerMessage::Raft(Envelope { from: NodeId(1), to: NodeId(2), term: Term(1), message });
            let mut mixture = Mixture::default();
            mixture.separate(&mut PeerMessage::BulkPing, answer_bytes);
            mixture.separate(&mut append, 100);
            assert_eq!(batch.bytes().is_unique(), is_copied);
        }
    }
}
