//! The requests that wait for a leader's decision, in the order in which they came. It may not know what they ask for.

use std::collections::{BTreeSet, VecDeque};

use bytes::Bytes;
use raft::NodeId;

use super::asking::Asker;
use crate::{ProtocolId, StreamId};

/// A stream of which a request was dropped is remembered for so many times the patience of whoever asks. The asker ends
/// the stream within one; the rest is for what is still on its way, and a way on which nothing arrives for so long is
/// closed.
const REMEMBERED: u64 = 10;

/// A request that waits to be decided.
pub(super) struct Request {
    pub(super) asker: Asker,
    pub(super) protocol: ProtocolId,
    pub(super) stream: StreamId,
    pub(super) bytes: Bytes,
    /// When it came, in nanoseconds.
    pub(super) arrived: u64,
}

/// What is to be done with the next request.
pub(super) enum Next {
    /// It is its turn.
    Decide(Request),
    /// An earlier one of its stream was dropped, so it may not be decided any more.
    Refuse(Asker),
}

/// Requests in the order in which they came.
///
/// Invariants:
/// - whoever asked gives up after its patience, so what is older is dropped: the backlog is bounded by what the members
///   may ask in that time;
/// - **a stream keeps its order or ends**: once one of its requests was dropped, no later one is decided.
#[derive(Default)]
pub(super) struct Backlog {
    waiting: VecDeque<Request>,
    /// Of the requests that wait.
    bytes: usize,
    /// Streams of which a request was dropped, and until when each is remembered, in that order.
    ended: BTreeSet<(NodeId, StreamId)>,
    forget: VecDeque<(u64, (NodeId, StreamId))>,
}

impl Backlog {
    /// Takes a request, and drops what is older than `patience` (nanoseconds) by now.
    pub(super) fn push(&mut self, request: Request, patience: u64) {
        let now = request.arrived;
        while let Some((_, stream)) = self.forget.pop_front_if(|(until, _)| *until < now) {
            self.ended.remove(&stream);
        }
        let given_up = now.saturating_sub(patience);
        while let Some(oldest) = self.waiting.pop_front_if(|oldest| oldest.arrived < given_up) {
            self.bytes -= oldest.bytes.len();
            let stream = (oldest.asker.member, oldest.stream);
            if oldest.stream != StreamId::NONE && self.ended.insert(stream) {
                self.forget.push_back((now.saturating_add(patience.saturating_mul(REMEMBERED)), stream));
            }
        }
        self.bytes += request.bytes.len();
        self.waiting.push_back(request);
    }

    /// The next request.
    pub(super) fn pop(&mut self) -> Option<Next> {
        let request = self.waiting.pop_front()?;
        self.bytes -= request.bytes.len();
        let ended = self.ended.contains(&(request.asker.member, request.stream));
        Some(if ended { Next::Refuse(request.asker) } else { Next::Decide(request) })
    }

    pub(super) fn len(&self) -> usize {
        self.waiting.len()
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Whoever asked what still waits.
    pub(super) fn into_askers(self) -> impl Iterator<Item = Asker> {
        self.waiting.into_iter().map(|request| request.asker)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PATIENCE: u64 = 1_000;

    fn request(number: u64, stream: u64, arrived: u64) -> Request {
        let asker = Asker { member: NodeId(2), number };
        Request { asker, protocol: ProtocolId(1), stream: StreamId(stream), bytes: Bytes::new(), arrived }
    }

    /// What becomes of the requests that wait: a number, negative if it is refused.
    fn rest(backlog: &mut Backlog) -> Vec<i64> {
        let mut rest = Vec::new();
        while let Some(next) = backlog.pop() {
            rest.push(match next {
                Next::Decide(request) => request.asker.number.cast_signed(),
                Next::Refuse(asker) => -asker.number.cast_signed(),
            });
        }
        rest
    }

    #[test]
    fn once_a_request_was_dropped_no_later_one_of_its_stream_is_decided() {
        let mut backlog = Backlog::default();
        backlog.push(request(1, 7, 0), PATIENCE);
        backlog.push(request(2, 8, 500), PATIENCE);
        backlog.push(request(3, 7, 600), PATIENCE);
        backlog.push(request(4, 0, 700), PATIENCE);
        // The first one is too old, and the third is of its stream.
        backlog.push(request(5, 8, 1_001), PATIENCE);
        assert_eq!(rest(&mut backlog), [2, -3, 4, 5]);
        // One that was long on its way is refused as well.
        backlog.push(request(6, 7, 5_000), PATIENCE);
        assert_eq!(rest(&mut backlog), [-6]);
        backlog.push(request(7, 7, 5_000 + PATIENCE * REMEMBERED), PATIENCE);
        assert_eq!(rest(&mut backlog), [7], "it is not remembered for ever");
        assert!(backlog.ended.is_empty() && backlog.forget.is_empty());
    }

    #[test]
    fn requests_without_a_stream_end_nothing() {
        let mut backlog = Backlog::default();
        backlog.push(request(1, 0, 0), PATIENCE);
        backlog.push(request(2, 0, 600), PATIENCE);
        backlog.push(request(3, 0, 1_100), PATIENCE);
        assert_eq!(rest(&mut backlog), [2, 3]);
    }
}
