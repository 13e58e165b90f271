//! Log replication on the leader (thesis §3.5), and the commit rule (§3.6.2).
//!
//! A follower may lack entries, or have uncommitted ones from a deposed leader. So each AppendEntries names the entry
//! before the new ones, and the follower rejects it unless it has that entry. The leader probes backwards until the
//! logs match. The follower then replaces its conflicting entries.
//!
//! ```text
//! leader n1: 1@1 2@2 3@3           follower n2: 1@1 2@1 3@1
//! n1 → n2  after 2@2: 3@3          rejected, with the hint 2@1
//! n1 → n2  after 1@1: 2@2 3@3      n2 truncates from index 2, and writes both
//! n2 → n1  accepted up to 3        two of three members have 3@3: it is committed
//! ```
//!
//! The leader counts replicas only for entries of its own term. An older entry can still be overwritten although a
//! majority has it (figure 3.7). So 2@2 above is committed only together with 3@3.
//!
//! The leader sends entries while it writes them (§10.2.1). Its own copy counts once it is durable.
//!
//! `volatile::progress` defines probe, stream and window. The [crate's head](crate) defines driver, tag and evicted.

use std::collections::BTreeMap;

use crate::interface::effects::TimerReset;
use crate::interface::events::{Cause, RaftEvent};
use crate::interface::refusal::RaftRefusal;
use crate::raft::Raft;
use crate::storage::log::Log;
use crate::types::basic::{Body, Config, Entry, Index, LogId, Payload, Tag, Term};
use crate::types::entries::Entries;
use crate::types::message::{Envelope, Message};
use crate::types::node_id::NodeId;
use crate::types::quorum;
use crate::volatile::outbox::Outbox;
use crate::volatile::progress::{Progress, ProgressState};
use crate::volatile::read_queue::ReadIndexQueue;
use crate::volatile::roles::{Leader, RoleState};

impl<P: Payload> Raft<P> {
    /// Becomes the leader, and appends a no-op. Its commit also commits all entries of earlier terms.
    pub(super) fn become_leader(&mut self, cause: Cause) {
        assert!(self.storage.durable().ballot() == self.storage.ballot(), "a leader's own vote is durable");
        self.fetches.clear_unreadable();
        let uncommitted = self.storage.log().after(self.storage.commit());
        let leader = Leader {
            peers: BTreeMap::new(),
            reads: ReadIndexQueue::default(),
            transfer: None,
            has_unfinished_work: false,
            uncommitted_weight: uncommitted.map(Entry::weight).sum(),
        };
        self.set_role(RoleState::Leader(leader), cause);
        self.outbox.reset_timer(TimerReset::Election);
        self.track_members();
        self.append(Body::Noop);
    }

    /// Starts to track the progress of each new member.
    pub(super) fn track_members(&mut self) {
        let own = self.config.id;
        let last = self.storage.log().last().index;
        let members = self.storage.log().membership().members();
        if let Some(leader) = self.role_state.leading() {
            for id in members {
                if id != own {
                    leader.peers.entry(id).or_insert_with(|| Progress::new(last));
                }
            }
        }
    }

    /// Appends an entry of the present term.
    pub(super) fn append(&mut self, body: Body<P>) -> LogId {
        let changes_membership = matches!(body, Body::Membership(_));
        let entry = Entry { term: self.storage.term(), body };
        let weight = entry.weight();
        let id = self.storage.append(entry);
        let leader = self.role_state.leading().expect("only a leader appends");
        leader.uncommitted_weight += weight;
        if changes_membership {
            self.membership_changed();
            self.track_members();
        }
        id
    }

    /// Appends a command, or refuses it.
    pub(super) fn propose(&mut self, tag: Tag, payload: P) {
        if let Err(refusal) = self.accepts() {
            return self.outbox.refuse(tag, refusal);
        }
        let id = self.append(Body::Command(payload));
        self.note_proposal(id, tag);
    }

    /// Checks whether a proposal would be accepted now.
    pub(super) fn accepts(&self) -> Result<(), RaftRefusal> {
        let RoleState::Leader(leader) = &self.role_state else {
            return Err(RaftRefusal::NotLeader { hint: self.leader() });
        };
        if let Some(to) = leader.due_transfer().map(|transfer| transfer.to) {
            return Err(RaftRefusal::Transferring { to });
        }
        let waiting = leader.uncommitted_weight;
        let limit = self.config.max_uncommitted_weight;
        if waiting >= limit { Err(RaftRefusal::Busy { waiting, limit }) } else { Ok(()) }
    }

    /// Records the tag of a new entry, and reports the entry's ID to the driver.
    pub(super) fn note_proposal(&mut self, id: LogId, tag: Tag) {
        self.proposals.note(id, tag);
        self.outbox.report_proposed(tag, id);
    }

    /// Handles a peer's acknowledgement of the log up to `matched`.
    pub(super) fn handle_append_accepted(&mut self, from: NodeId, matched: Index) {
        let base = self.sendable_from();
        let last = self.storage.log().last().index;
        let Some(peer) = self.role_state.leading().and_then(|leader| leader.peers.get_mut(&from)) else {
            return;
        };
        if matched > last {
            return self.outbox.event(RaftEvent::InvalidMessage { from });
        }
        peer.heard();
        peer.appended(matched, base);
        self.advance_commit();
        self.promote_learners();
        self.push_transfer();
    }

    /// Handles a peer's rejection of the entry at `previous`. Its log can match at most up to `hint`.
    pub(super) fn handle_append_rejected(&mut self, from: NodeId, previous: Index, hint: LogId) {
        let agree = self.storage.log().last_of_term(hint.index, hint.term).index;
        if let Some(peer) = self.role_state.leading().and_then(|leader| leader.peers.get_mut(&from)) {
            peer.heard();
            peer.rejected(previous, agree);
        }
    }

    /// Records that a peer is reachable, and has confirmed the ReadIndex round `round`.
    pub(super) fn handle_heartbeat_response(&mut self, from: NodeId, round: u64) {
        let Some(leader) = self.role_state.leading() else { return };
        let Some(peer) = leader.peers.get_mut(&from) else {
            return;
        };
        if round > leader.reads.issued() {
            return self.outbox.event(RaftEvent::InvalidMessage { from });
        }
        peer.heard();
        peer.resume();
        peer.round = peer.round.max(round);
        self.answer_reads();
    }

    /// Commits the highest index that is durable on a majority, if its entry has the current term.
    pub(super) fn advance_commit(&mut self) {
        let RoleState::Leader(leader) = &self.role_state else {
            return;
        };

        // The leader sends entries before its own disk has them, so its copy counts only as far as it is durable.
        let own = self.config.id;
        let durable = self.storage.durable().to();
        let held = |id| {
            if id == own { durable } else { leader.peers.get(&id).map_or(Index::ZERO, Progress::matched) }
        };
        let agreed = quorum::agreed(self.storage.deciding_membership(), held);
        if agreed <= self.storage.commit() {
            return;
        }

        // A candidate whose last term is later than an entry's can win without that entry, even if a majority has it.
        // Only an entry of this term rules that out, for itself and for all entries before it.
        if self.storage.log().term_at(agreed) != Some(self.storage.term()) {
            return;
        }

        self.commit_to(agreed);
        self.continue_change();
    }

    /// Sends a heartbeat to each peer. A stalled stream also gets an empty append, which reveals lost messages.
    pub(super) fn broadcast_heartbeat(&mut self) {
        let commit = self.storage.commit_id();
        let RoleState::Leader(leader) = &mut self.role_state else {
            return;
        };
        let heartbeat = Message::Heartbeat { commit, round: leader.reads.issued() };
        let mut messages = Vec::new();
        for (&id, peer) in &mut leader.peers {
            messages.push((id, heartbeat.clone()));
            if peer.needs_empty_append()
                && let Some(index) = peer.sent_to()
                && let Some(previous) = self.storage.log().id_at(index)
            {
                messages
                    .push((id, Message::AppendEntries { previous, entries: Entries::none(), commit: commit.index }));
            }
        }
        for (id, message) in messages {
            self.send(id, message);
        }
        self.repeat_transfer();
    }

    /// Queues the next appends for each peer, as far as flow control allows.
    pub(super) fn queue_appends(&mut self) {
        if self.role_state.leading().is_none() {
            return;
        }
        let commit = self.storage.commit_id();
        let base = self.sendable_from();
        let Self { role_state: RoleState::Leader(leader), config, storage, outbox, .. } = self else {
            return;
        };
        let mut context =
            AppendContext { config, log: storage.log(), base, term: storage.term(), commit, outbox, newest: None };
        for (&id, peer) in &mut leader.peers {
            context.serve(id, peer);
        }
        self.untrack_removed();
    }
}

/// The parts of the leader that building appends needs, borrowed separately from the peers' progress.
struct AppendContext<'a, P> {
    config: &'a Config,
    log: &'a Log<P>,
    /// See [`Raft::sendable_from`].
    base: Index,
    term: Term,
    commit: LogId,
    outbox: &'a mut Outbox<P>,
    /// The last batch built. Peers with the same next index share it.
    newest: Option<AppendBatch<P>>,
}

/// Entries for an append.
#[derive(Clone)]
struct AppendBatch<P> {
    from: Index,
    previous: LogId,
    entries: Entries<P>,
    weight: usize,
}

impl<P: Payload> AppendContext<'_, P> {
    /// Queues a probe, a stream of appends or a snapshot request, according to the peer's progress.
    fn serve(&mut self, id: NodeId, peer: &mut Progress) {
        let base = self.base;
        let matched = peer.matched();
        match &mut peer.flow {
            ProgressState::Probe { waiting: true, .. } | ProgressState::Snapshot => {}
            ProgressState::Probe { next, waiting, again } if *again || next.previous() >= base => {
                let from = (*next).max(base.next());
                // A probe omits evicted entries: the disk is read only after the match index is known.
                let is_evicted = from <= self.log.held_from().index;
                let batch = if *again || is_evicted { self.no_entries(from) } else { self.batch(from) };
                *next = from;
                *waiting = true;
                self.send_append(id, batch);
            }
            ProgressState::Stream { next, .. } if next.previous() >= base => self.stream(id, peer),
            ProgressState::Probe { .. } | ProgressState::Stream { .. } => {
                peer.flow = ProgressState::Snapshot;
                self.outbox.request_snapshot(id, matched);
            }
        }
    }

    /// Fills the peer's window, and sends a new commit index if no append carried it. `fetch` sends evicted entries.
    fn stream(&mut self, id: NodeId, peer: &mut Progress) {
        let ProgressState::Stream { next, inflight, .. } = &mut peer.flow else {
            return;
        };
        let held = self.log.held_from().index.next()..=self.log.last().index;
        while held.contains(next) && inflight.has_room(self.config.window_weight, self.config.window_messages) {
            let batch = self.batch(*next);
            *next = Index(next.0 + batch.entries.len() as u64);
            inflight.sent(next.previous(), batch.weight);
            peer.commit_sent = self.commit.index.min(next.previous());
            self.send_append(id, batch);
        }
        if peer.commit_sent < self.commit.index && *next > self.commit.index {
            peer.commit_sent = self.commit.index;
            self.send(id, Message::Commit { commit: self.commit });
        }
    }

    /// The entries from `from` on, as many as one append may carry.
    fn batch(&mut self, from: Index) -> AppendBatch<P> {
        if let Some(newest) = self.newest.as_ref().filter(|newest| newest.from == from) {
            return newest.clone();
        }
        let (entries, weight) = self.log.slice(from, self.config.max_append_weight);
        let batch = AppendBatch { entries, weight, ..self.no_entries(from) };
        self.newest = Some(batch.clone());
        batch
    }

    /// An empty batch, which only tests whether the peer has the entry before `from`.
    fn no_entries(&self, from: Index) -> AppendBatch<P> {
        let previous = self.log.id_at(from.previous()).expect("checked against the base");
        AppendBatch { from, previous, entries: Entries::none(), weight: 0 }
    }

    fn send_append(&mut self, to: NodeId, batch: AppendBatch<P>) {
        let AppendBatch { previous, entries, .. } = batch;
        self.send(to, Message::AppendEntries { previous, entries, commit: self.commit.index });
    }

    fn send(&mut self, to: NodeId, message: Message<P>) {
        let envelope = Envelope { from: self.config.id, to, term: self.term, message };
        self.outbox.send(envelope);
    }
}
