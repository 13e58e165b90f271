//! Reading of one inbound lane: bytes in, events for the member out. It may not know how connections are made.

use std::io;
use std::time::Duration;

use bytes::BytesMut;
use member::wire::decode_frame;
use member::{Event, PeerMessage};
use raft::Lane;
use tls::MaybeTls;
use tokio::io::AsyncReadExt;
use tokio::time::{Instant, timeout};

use super::{Peer, SILENCE_MAX, Transport};

/// While the bytes of an incomplete message arrive, the member hears of them this often.
const RECEIVING_EVERY: Duration = Duration::from_millis(100);
/// The largest frame that is accepted from a peer, in bytes: an append of several entries of bounded size.
const FRAME_MAX: usize = 64 * 1024 * 1024;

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
        loop {
            while let Some(message) = decode_frame(&mut received, FRAME_MAX).map_err(io::Error::other)? {
                if !std::mem::replace(&mut has_way_back, true) {
                    timeout(SILENCE_MAX, peer.until_connected()).await?;
                }
                let (weight, questions) = (message.weight(), &self.shared.questions);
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
