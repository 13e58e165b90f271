//! The requests of this member's clients: forwards them to the leader, and routes the leader's responses back.
//!
//! The leader's own requests take the same path as those of other members. [`forwarding`] explains retries and order.
//!
//! This module may import `common`, `peers`, `apply` and `consensus`.

mod forwarding;
mod in_doubt;
mod numbered;
mod tracer;
mod window;

use raft::NodeId;
use state::LeaseId;

use self::forwarding::{Forwarder, NUMBER_BITS};
use self::in_doubt::Destination;
use crate::clock::{Duration, Monotonic};
use crate::member::apply::StateMachine;
use crate::member::common::environment::Environment;
use crate::member::common::event::RequestTag;
use crate::member::common::request::{Requester, Response};
use crate::member::consensus::Consensus;
use crate::member::peers::Connections;
use crate::message::{Decline, LeaderRequest, LeaderResponse};
use crate::{Now, PeerMessage, Reason, StreamId};

/// A request on its way to the leader.
pub(super) struct Outgoing {
    pub(super) number: u64,
    pub(super) leader_request: LeaderRequest,
    pub(super) is_urgent: bool,
}

/// The routing of requests and responses between members.
pub(super) struct Requests {
    /// The pending requests.
    pub(super) forwarder: Forwarder,
    /// After a refusal by the leader, forwarding waits until this time, or until the soft state changes.
    forward_again_at: Monotonic,
    /// A renewal or an urgent request came since the last drain.
    has_keepalive: bool,
    /// The number of read barriers that clients have requested.
    barriers: u64,
}

/// The reasons for which this member's state may be too old to serve a request.
#[derive(Clone, Copy)]
pub(super) struct Staleness {
    /// The member applies nothing until a long snapshot transfer ends.
    pub(super) is_far_behind: bool,
    /// The member has lacked a committed entry for longer than a request may wait.
    pub(super) is_lag_overdue: bool,
}

impl Requests {
    /// The numbers of the requests start at `random`, because responses to those from before a restart may still arrive.
    pub(super) fn new(environment: &Environment, random: u64) -> Requests {
        let first_number = random >> (u64::BITS - NUMBER_BITS + 1);
        let limits = &environment.options.limits;
        let mut forwarder = Forwarder::new(first_number, environment.request_timeout(), limits.protocol_window_bytes());
        forwarder.tracer.threshold = Duration::from_nanos(crate::trace::threshold(limits));
        Requests { forwarder, forward_again_at: Monotonic::START, has_keepalive: false, barriers: 0 }
    }

    pub(super) fn barriers(&self) -> u64 {
        self.barriers
    }

    /// The duration from which a request leaves a trace.
    pub(super) fn trace_threshold(&self) -> Duration {
        self.forwarder.tracer.threshold
    }

    /// Sets the time that traces record.
    pub(super) fn set_now(&mut self, now: Now) {
        self.forwarder.tracer.now = now.monotonic();
    }

    /// Queues a client's request for the leader, or refuses it if this member's state is too old.
    pub(super) fn post(
        &mut self,
        environment: &Environment,
        now: Now,
        tag: RequestTag,
        stream: StreamId,
        leader_request: LeaderRequest,
        staleness: Staleness,
    ) {
        // The leader alone answers for leases, so this member's state does not matter to them.
        if staleness.is_far_behind && !matches!(leader_request, LeaderRequest::Lease { .. }) {
            return self.forwarder.refuse(tag, stream, Reason::Behind);
        }
        let is_urgent = environment.is_urgent(&leader_request);
        let needs_state = matches!(leader_request, LeaderRequest::Decide { .. } | LeaderRequest::Barrier);
        if needs_state && !is_urgent && staleness.is_lag_overdue {
            return self.forwarder.refuse(tag, stream, Reason::NoLeader);
        }
        self.has_keepalive |= is_urgent || matches!(leader_request, LeaderRequest::Lease { renew: true, .. });
        self.forwarder.post(now.monotonic(), tag, stream, leader_request, is_urgent);
    }

    pub(super) fn count_barrier(&mut self) {
        self.barriers += 1;
    }

    /// Whether a renewal or an urgent request was posted since the last call.
    pub(super) fn take_keepalive(&mut self) -> bool {
        std::mem::take(&mut self.has_keepalive)
    }

    /// Ends the pause that follows a refusal by the leader.
    pub(super) fn retry_now(&mut self) {
        self.forward_again_at = Monotonic::START;
    }

    /// The leader, if requests should be sent to it now.
    pub(super) fn due_leader(&self, consensus: &Consensus, now: Now) -> Option<NodeId> {
        if !self.forwarder.has_unsent() || now.monotonic() < self.forward_again_at {
            return None;
        }
        consensus.soft_state().leader
    }

    /// Takes the unsent requests when this member is the leader.
    pub(super) fn take_local(&mut self, consensus: &Consensus) -> Vec<Outgoing> {
        assert!(self.forwarder.has_unsent(), "requests are taken only when some are due");
        self.forwarder.send(destination(consensus), false)
    }

    /// Sends the unsent requests to the leader, if it is a connected peer.
    pub(super) fn forward(
        &mut self,
        environment: &mut Environment,
        consensus: &Consensus,
        connections: &Connections,
        leader: NodeId,
    ) {
        assert!(consensus.soft_state().leader == Some(leader), "requests go only to the current leader");
        if !connections.is_connected(leader) {
            return self.forwarder.wait_for_leader();
        }
        for Outgoing { number, mut leader_request, .. } in self.forwarder.send(destination(consensus), true) {
            if let LeaderRequest::Decide { client, stream, .. } = &mut leader_request
                && *stream != StreamId::NONE
            {
                // A stream already identifies its connection.
                *client = 0;
            }
            let term = consensus.soft_state().term.0;
            environment.effects.send.push((leader, PeerMessage::Forward { number, term, leader_request }));
        }
    }

    /// Handles the response to a request of this member.
    pub(super) fn handle_response(
        &mut self,
        environment: &mut Environment,
        consensus: &Consensus,
        machine: &StateMachine,
        now: Now,
        from: NodeId,
        (number, outcome): (u64, LeaderResponse),
    ) {
        let declined = outcome == LeaderResponse::Declined(Decline::NotLeader);
        if declined && consensus.soft_state().leader == Some(from) && self.forwarder.awaits(number) {
            // Pause before the retry: either a new leader appears soon, or the leadership transfer fails.
            self.forward_again_at = now.monotonic().saturating_add(environment.options.timeouts().heartbeat);
        }
        self.forwarder.handle_response(number, outcome, machine.applied().0);
    }

    /// Delivers this leader's responses, to its own clients or to the peers that forwarded the requests.
    pub(super) fn respond_from(
        &mut self,
        environment: &mut Environment,
        consensus: &Consensus,
        machine: &StateMachine,
        now: Now,
        responses: impl IntoIterator<Item = Response>,
    ) {
        for (requester, outcome) in responses {
            if let LeaderResponse::Decided { index, .. } = &outcome {
                debug_assert!(*index <= consensus.raft().positions().commit.0, "a reply leaves only after its commit");
            }

            if requester.member == environment.options.id {
                self.handle_response(
                    environment,
                    consensus,
                    machine,
                    now,
                    requester.member,
                    (requester.number, outcome),
                );
            } else {
                send_response(environment, requester, outcome);
            }
        }
    }

    /// Moves the finished answers and their traces into the effects.
    pub(super) fn flush(&mut self, environment: &mut Environment) {
        environment.effects.answers = self.forwarder.take_answers();
        environment.effects.request_traces = std::mem::take(&mut self.forwarder.tracer.traces);
    }
}

/// Forwards lease keepalives that need no response to the leader.
pub(super) fn forward_touch(
    environment: &mut Environment,
    consensus: &Consensus,
    connections: &Connections,
    leases: Vec<LeaseId>,
) {
    match consensus.soft_state().leader {
        Some(leader) if connections.is_connected(leader) => {
            environment.effects.send.push((leader, PeerMessage::Touch { leases }));
        }
        // The keepalives are dropped. The grace period that a new leader gives to leases covers them.
        _ => {}
    }
}

/// The present leader, as the destination of requests.
fn destination(consensus: &Consensus) -> Destination {
    let soft_state = consensus.soft_state();
    let leader = soft_state.leader.expect("requests are sent only to a known leader");
    Destination::new(leader, soft_state.term, consensus.raft().last())
}

/// Sends a response to the peer that asked.
pub(super) fn send_response(environment: &mut Environment, requester: Requester, outcome: LeaderResponse) {
    let response = PeerMessage::ForwardResponse { number: requester.number, outcome };
    environment.effects.send.push((requester.member, response));
}
