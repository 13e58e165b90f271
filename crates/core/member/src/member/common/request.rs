//! A request at the leader, the member that sent it, and the response to it.

use std::hash::Hash;

use bytes::Bytes;
use raft::NodeId;

use crate::message::LeaderResponse;
use crate::{ProtocolId, StreamId};

/// Who asked a question: a member (perhaps the leader itself) under its number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::member) struct Requester {
    pub(in crate::member) member: NodeId,
    pub(in crate::member) number: u64,
}

/// An answer for a member.
pub(in crate::member) type Response = (Requester, LeaderResponse);
/// What any request costs, as [`state::Work::cost`] counts. Its connection is charged for work only beyond that.
pub(super) const REQUEST_COST: u64 = 32;
/// Bytes of a request that cost as much as a row.
const BYTES_PER_COST: u64 = 256;

/// A request that waits to be decided.
#[derive(Clone)]
pub(in crate::member) struct Request {
    pub(in crate::member) asker: Requester,
    pub(in crate::member) protocol: ProtocolId,
    pub(in crate::member) flow: Flow,
    pub(in crate::member) bytes: Bytes,
    /// When it came, in nanoseconds.
    pub(in crate::member) arrived: u64,
    /// When its first step began, in nanoseconds. Only traces show it.
    pub(in crate::member) began: Option<u64>,
    /// Where its next step begins. Empty before the first.
    pub(in crate::member) cursor: Bytes,
    /// See [`crate::Protocol::is_urgent`].
    pub(in crate::member) is_urgent: bool,
}

impl Request {
    pub(in crate::member) fn new(
        asker: Requester,
        protocol: ProtocolId,
        client: u64,
        stream: StreamId,
        bytes: Bytes,
        arrived: u64,
    ) -> Request {
        let flow = Flow::of(client, stream);
        Request { asker, protocol, flow, bytes, arrived, began: None, cursor: Bytes::new(), is_urgent: false }
    }

    /// Whether a step of it was decided. Then nobody may ask for it again.
    pub(in crate::member) fn is_begun(&self) -> bool {
        !self.cursor.is_empty()
    }

    pub(in crate::member) fn source(&self) -> Source {
        (self.asker.member, self.flow)
    }

    pub(in crate::member) fn cost(&self) -> u64 {
        REQUEST_COST + self.bytes.len() as u64 / BYTES_PER_COST
    }
}

/// Requests that keep their order and share their turns: those of a stream, or else those of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(in crate::member) enum Flow {
    Stream(StreamId),
    Client(u64),
}

impl Flow {
    pub(in crate::member) fn of(client: u64, stream: StreamId) -> Flow {
        if stream == StreamId::NONE { Flow::Client(client) } else { Flow::Stream(stream) }
    }
}

/// A flow of one member.
pub(in crate::member) type Source = (NodeId, Flow);
