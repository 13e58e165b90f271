//! A request at the leader, the member that sent it, and the response to it.

use std::hash::Hash;

use bytes::Bytes;
use raft::NodeId;

use crate::clock::Monotonic;
use crate::message::{Decline, LeaderResponse};
use crate::{ProtocolId, StreamId};

/// The member that sent a request, which may be the leader itself, and its number for that request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::member) struct Requester {
    pub(in crate::member) member: NodeId,
    pub(in crate::member) number: u64,
}

/// A response with its recipient.
pub(in crate::member) type Response = (Requester, LeaderResponse);

/// The response of a member that no longer leads. The requester retries with the next leader, unless the request
/// `is_begun`: a step of it may have taken effect, so its outcome is unknown.
pub(in crate::member) fn not_leader(requester: Requester, is_begun: bool) -> Response {
    (requester, LeaderResponse::Declined(Decline::NotLeader).after_steps(is_begun))
}

/// The base cost of each request, in units of [`state::Work::cost`]. A connection is charged for a decision's work only
/// if that work exceeds the base cost.
pub(super) const REQUEST_COST: u64 = 32;
/// The number of request bytes that count as one unit of cost.
const BYTES_PER_COST: u64 = 256;

/// A request that waits to be decided.
#[derive(Clone)]
pub(in crate::member) struct Request {
    pub(in crate::member) requester: Requester,
    pub(in crate::member) protocol: ProtocolId,
    pub(in crate::member) flow: Flow,
    pub(in crate::member) bytes: Bytes,
    /// When the request arrived.
    pub(in crate::member) arrived: Monotonic,
    /// When the leader first called its protocol.
    pub(in crate::member) began: Option<Monotonic>,
    /// The position at which the protocol continues a request of several steps. Empty before the first step.
    pub(in crate::member) cursor: Bytes,
    /// See [`crate::Protocol::is_urgent`].
    pub(in crate::member) is_urgent: bool,
}

impl Request {
    pub(in crate::member) fn new(
        requester: Requester,
        protocol: ProtocolId,
        client: u64,
        stream: StreamId,
        bytes: Bytes,
        arrived: Monotonic,
    ) -> Request {
        let flow = Flow::of(client, stream);
        Request { requester, protocol, flow, bytes, arrived, began: None, cursor: Bytes::new(), is_urgent: false }
    }

    /// Whether a step of the request was decided. Such a request must not be retried.
    pub(in crate::member) fn is_begun(&self) -> bool {
        !self.cursor.is_empty()
    }

    pub(in crate::member) fn source(&self) -> Source {
        (self.requester.member, self.flow)
    }

    pub(in crate::member) fn cost(&self) -> u64 {
        REQUEST_COST + self.bytes.len() as u64 / BYTES_PER_COST
    }
}

/// The unit of fair queuing, whose requests keep their order: a stream, or else a connection.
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
