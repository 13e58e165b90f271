//! The effects that accumulate until the *driver*, the caller of this crate, takes them in a *drain*.
//!
//! Invariant: **a vote or an acknowledgement leaves only after the write that it depends on is durable** (thesis §3.8).
//! The outbox derives that write from the kind of the message, so no sender can omit it.

use crate::interface::effects::{Committed, Effects, Fetch, Outgoing, TimerReset, Write};
use crate::interface::events::{RaftEvent, SoftState};
use crate::interface::refusal::RaftRefusal;
use crate::storage::durable::Durable;
use crate::types::basic::{Index, LogId, Tag, Ticket};
use crate::types::message::{Envelope, Message};
use crate::types::node_id::NodeId;

/// Effects that the driver has not taken yet.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Outbox<P> {
    /// Queued messages. They may depend on the write of the next drain, so `take` assigns their tickets.
    messages: Vec<Envelope<P>>,
    effects: Effects<P>,
}

impl<P> Default for Outbox<P> {
    fn default() -> Self {
        Self { messages: Vec::new(), effects: Effects::default() }
    }
}

impl<P> Outbox<P> {
    /// Queues a message.
    pub(crate) fn send(&mut self, envelope: Envelope<P>) {
        self.messages.push(envelope);
    }

    /// Records an event for the diary.
    pub(crate) fn event(&mut self, event: RaftEvent) {
        self.effects.events.push(event);
    }

    /// Refuses a request.
    pub(crate) fn refuse(&mut self, tag: Tag, refusal: RaftRefusal) {
        self.effects.refused.push((tag, refusal));
    }

    /// Restarts the election timer. The last call before a drain wins.
    pub(crate) fn reset_timer(&mut self, reset: TimerReset) {
        self.effects.timer = Some(reset);
    }

    /// Reports a new role, term or leader to the driver and the diary.
    pub(crate) fn announce(&mut self, soft_state: SoftState) {
        self.event(RaftEvent::RoleChanged(soft_state.clone()));
        self.effects.soft_state = Some(soft_state);
    }

    /// Reports the entry that was appended for a proposal.
    pub(crate) fn report_proposed(&mut self, tag: Tag, id: LogId) {
        self.effects.proposed.push((tag, id.index, id.term));
    }

    /// Allows these reads once the state has applied `index`.
    pub(crate) fn confirm_reads(&mut self, tags: Vec<Tag>, index: Index) {
        self.effects.reads.extend(tags.into_iter().map(|tag| (tag, index)));
    }

    /// Reports a successful leadership transfer.
    pub(crate) fn report_transfer(&mut self, tag: Tag, to: NodeId) {
        self.effects.handed_over.push((tag, to));
    }

    /// Reports that the snapshot that ends at `last` replaces the state.
    pub(crate) fn report_installed(&mut self, last: LogId) {
        self.effects.installed = Some(last);
        self.event(RaftEvent::SnapshotInstalled(last));
    }

    /// Asks the driver to read evicted entries.
    pub(crate) fn request_fetch(&mut self, fetch: Fetch) {
        self.effects.fetch.push(fetch);
    }

    /// Asks the driver to send a snapshot to a peer with the match index `matched`.
    pub(crate) fn request_snapshot(&mut self, peer: NodeId, matched: Index) {
        self.effects.snapshots.push(peer);
        self.event(RaftEvent::SnapshotNeeded { by: peer, matched });
    }

    /// Empties the outbox. `write` must be the newest write that `durable` has issued.
    pub(crate) fn take(&mut self, write: Option<Write<P>>, apply: Vec<Committed<P>>, durable: &Durable) -> Effects<P> {
        assert!(write.as_ref().is_none_or(|write| write.ticket == durable.issued()), "the write is not the newest");
        let send = std::mem::take(&mut self.messages)
            .into_iter()
            .map(|envelope| Outgoing { after: required_write(&envelope.message, durable), envelope })
            .collect();
        Effects { write, send, apply, ..std::mem::take(&mut self.effects) }
    }
}

/// The write that must be durable before `message` is sent.
fn required_write<P>(message: &Message<P>, durable: &Durable) -> Ticket {
    match message {
        // The candidate must still have the advertised log after a crash. Its ballot is written in parallel.
        Message::RequestVote { .. } => durable.issued_for_log(),
        Message::RequestVoteResponse { refusal: None, .. } | Message::AppendAccepted { .. } => durable.issued(),
        Message::RequestVoteResponse { refusal: Some(_), .. }
        | Message::PreVote { .. }
        | Message::PreVoteResponse { .. }
        | Message::AppendEntries { .. }
        | Message::AppendRejected { .. }
        | Message::Heartbeat { .. }
        | Message::HeartbeatResponse { .. }
        | Message::Commit { .. }
        | Message::StaleTerm
        | Message::TimeoutNow => Ticket::NONE,
    }
}
