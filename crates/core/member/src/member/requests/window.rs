//! Flow control of forwarding: a window of unanswered bytes for each protocol. Further requests wait in a queue that is
//! fair between connections. So one protocol fills neither the connection to the leader nor the leader's memory.

use std::collections::{BTreeMap, BTreeSet};

use crate::ProtocolId;
use crate::member::common::fair_queue::FairQueue;
use crate::member::common::request::Flow;
use crate::message::LeaderRequest;

/// The overhead that is charged for each request, so that the number of small requests is bounded too.
const REQUEST_BYTES: usize = 256;

/// The windows of all protocols. Invariant: the requests of one stream enter the window in their order.
#[derive(Clone, Debug)]
pub(super) struct Window {
    /// The size of each protocol's window, in bytes.
    limit: usize,
    protocols: BTreeMap<ProtocolId, Open>,
    /// The numbers of the requests that wait.
    held: BTreeSet<u64>,
}

/// The window of one protocol.
#[derive(Clone, Debug, Default)]
struct Open {
    /// Bytes of the requests in the window.
    bytes: usize,
    /// The number and the bytes of each waiting request. Requests that fail while they wait are skipped later.
    waiting: FairQueue<Flow, (u64, usize)>,
}

impl Window {
    pub(super) fn new(limit: usize) -> Window {
        Window { limit, protocols: BTreeMap::new(), held: BTreeSet::new() }
    }

    /// Adds a request, and returns whether it may be sent now. If not, [`Window::leave`] releases it later.
    pub(super) fn enter(&mut self, number: u64, leader_request: &LeaderRequest, is_urgent: bool) -> bool {
        let LeaderRequest::Decide { protocol, client, stream, request } = leader_request else { return true };
        let flow = Flow::of(*client, *stream);
        let bytes = request.len() + REQUEST_BYTES;
        let open = self.protocols.entry(*protocol).or_default();
        let has_capacity = open.bytes < self.limit && open.waiting.is_empty();
        if has_capacity || (is_urgent && !open.waiting.contains(flow)) {
            open.bytes += bytes;
            return true;
        }
        open.waiting.push(flow, (number, bytes), false);
        self.held.insert(number);
        false
    }

    /// Removes a finished request. The waiting requests that now fit the window join `unsent`.
    pub(super) fn leave(&mut self, number: u64, leader_request: &LeaderRequest, unsent: &mut BTreeSet<u64>) {
        let LeaderRequest::Decide { protocol, request, .. } = leader_request else { return };
        if self.held.remove(&number) {
            return;
        }
        let open = self.protocols.get_mut(protocol).expect("a request that leaves has entered");
        open.bytes -= request.len() + REQUEST_BYTES;
        while open.bytes < self.limit
            && let Some((next, bytes)) = open.waiting.pop(|(_, bytes)| *bytes as u64)
        {
            if self.held.remove(&next) {
                open.bytes += bytes;
                unsent.insert(next);
            }
        }
    }

    /// Whether a request waits for room in the window.
    pub(super) fn holds(&self, number: u64) -> bool {
        self.held.contains(&number)
    }

    /// Forgets all requests.
    pub(super) fn clear(&mut self) {
        *self = Window::new(self.limit);
    }
}
