//! Raft messages that wait for this member's disk: a vote or an acknowledgement leaves only after its write is durable.

use std::collections::VecDeque;

use raft::{Envelope, Message, NodeId, Outgoing, Ticket};

use crate::{Batch, PeerMessage};

/// Outgoing messages in order, each with the write that it waits for.
#[derive(Default)]
pub(super) struct DurabilityGate {
    /// This write and all before it are durable.
    written: Ticket,
    waiting: VecDeque<(Ticket, Envelope<Batch>)>,
}

impl DurabilityGate {
    /// Keeps a message until its write is durable. Of two acknowledgements that wait for the same write, only the
    /// higher one is kept: while a disk stalls, the leader asks for another at every heartbeat.
    pub(super) fn push(&mut self, outgoing: Outgoing<Batch>) {
        let Outgoing { after, envelope } = outgoing;
        if let Message::AppendAccepted { matched: newer } = envelope.message {
            let queued = self.waiting.iter_mut().rev();
            let earlier = queued.filter(|(waits_for, _)| *waits_for == after).find_map(|(_, waiting)| match waiting {
                Envelope { to, term, message: Message::AppendAccepted { matched }, .. }
                    if (*to, *term) == (envelope.to, envelope.term) =>
                {
                    Some(matched)
                }
                _ => None,
            });
            if let Some(matched) = earlier {
                *matched = newer.max(*matched);
                return;
            }
        }
        self.waiting.push_back((after, envelope));
    }

    /// The write with this ticket and all before it are durable.
    pub(super) fn written(&mut self, ticket: Ticket) {
        self.written = ticket;
    }

    /// Moves the messages whose writes are durable to `send`.
    pub(super) fn open(&mut self, send: &mut Vec<(NodeId, PeerMessage)>) {
        let mut waiting = VecDeque::with_capacity(self.waiting.len());
        for (after, envelope) in self.waiting.drain(..) {
            if after <= self.written {
                send.push((envelope.to, PeerMessage::Raft(envelope)));
            } else {
                waiting.push_back((after, envelope));
            }
        }
        self.waiting = waiting;
    }

    #[cfg(test)]
    pub(super) fn len(&self) -> usize {
        self.waiting.len()
    }
}
