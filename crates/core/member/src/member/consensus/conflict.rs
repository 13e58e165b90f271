//! Detection of a *conflict*: a leader that lacks committed entries.
//!
//! Raft elects no such leader, unless a voter was started from an old copy of its data folder. That voter has lost
//! entries that it acknowledged. This member may then hold the only copy of acknowledged writes, and Raft would
//! truncate them.
//!
//! Invariant: **a member never replaces an entry that it knows to be committed.** It leaves consensus, serves no
//! client, keeps its data, and names the entries in its status.

use raft::{Envelope, Index, Input, LogId, Message, NodeId, Raft, Recovered, SoftState, Term};

use crate::member::common::environment::Environment;
use crate::member::peers::Connections;
use crate::{Batch, DataLoss, DiaryKind, PeerMessage, RepairMessage};

/// The number of terms whose first entry a member remembers.
const TERM_STARTS_MAX: usize = 256;

/// Checks peers' input against the newest committed entry, which every later leader must have.
#[derive(Default)]
pub(super) struct CommitGuard {
    /// The newest entry that was committed in its own term. An entry that was committed in a later term proves
    /// nothing, because the leader of a term in between may lack it.
    committed: LogId,
    conflict: Option<DataLoss>,
    /// The *term starts*: the first committed entry of each term, oldest first. They outlast log compaction, so that
    /// the receiver of a snapshot can check it for a conflict.
    term_starts: Vec<LogId>,
    has_unsaved_starts: bool,
}

/// The result of checking a peer's message or snapshot against this member's committed entries.
#[derive(Clone, Copy, PartialEq, Eq)]
#[must_use]
pub(in crate::member) enum Conflict {
    /// The input may be processed.
    None,
    /// The input must be dropped because of an earlier conflict.
    Known,
    /// The input reveals a conflict. It must be dropped, and the member must stop serving.
    New,
}

impl CommitGuard {
    pub(super) fn new(recovered: &Recovered<Batch>) -> CommitGuard {
        let term_starts = recovered.term_starts.clone();
        CommitGuard { committed: recovered.committed, term_starts, ..CommitGuard::default() }
    }

    /// Keeps a committed entry if it is the first known one of its term.
    fn note_term_start(&mut self, id: LogId) {
        let starts = &mut self.term_starts;
        match starts.binary_search_by_key(&id.term, |start| start.term) {
            Ok(position) if starts[position].index <= id.index => return,
            Ok(position) => starts[position] = id,
            Err(position) => starts.insert(position, id),
        }
        starts.drain(..starts.len().saturating_sub(TERM_STARTS_MAX));
        self.has_unsaved_starts = true;
    }

    /// The committed entries that the leader lacks.
    pub(super) fn conflict(&self) -> Option<DataLoss> {
        self.conflict
    }

    /// Records an applied entry as committed.
    pub(super) fn note_commit(&mut self, environment: &mut Environment, soft_state: &SoftState, id: LogId) {
        self.note_term_start(id);
        if id.term == soft_state.term && id > self.committed {
            self.committed = id;
            environment.effects.committed = Some(id);
        }
    }

    /// Checks whether a peer's message contradicts this member's committed entries.
    pub(super) fn conflicts_with(
        &mut self,
        environment: &mut Environment,
        raft: &mut Raft<Batch>,
        from: NodeId,
        message: &PeerMessage,
    ) -> Conflict {
        if self.conflict.is_some() {
            let is_harmless =
                matches!(message, PeerMessage::Ping { .. } | PeerMessage::Pong { .. } | PeerMessage::Forward { .. });
            return if is_harmless { Conflict::None } else { Conflict::Known };
        }
        let found = match message {
            PeerMessage::Raft(envelope) => self.contradiction_in(raft, envelope).map(|other| (envelope.term, other)),
            PeerMessage::Repair(RepairMessage::TermStarts(starts)) => {
                let other = starts.iter().find(|start| raft.excludes(**start, self.committed));
                other.map(|other| (other.term, *other))
            }
            _ => None,
        };
        let Some((term, other)) = found else { return Conflict::None };
        self.enter_conflict(environment, raft, from, term, other);
        Conflict::New
    }

    /// Checks whether a snapshot that ends at `last` contradicts this member's committed entries.
    pub(super) fn conflicts_with_snapshot(
        &mut self,
        environment: &mut Environment,
        raft: &mut Raft<Batch>,
        soft_state: &SoftState,
        last: LogId,
    ) -> Conflict {
        if self.conflict.is_some() {
            return Conflict::Known;
        }
        if raft.excludes(last, self.committed) {
            self.enter_conflict(
                environment,
                raft,
                soft_state.leader.unwrap_or(environment.options.id),
                last.term,
                last,
            );
            return Conflict::New;
        }
        Conflict::None
    }

    /// Adopts the term starts that come with a peer's snapshot, because this member may send that snapshot to others.
    pub(super) fn adopt_term_starts(&mut self, environment: &mut Environment, starts: &[LogId]) {
        starts.iter().for_each(|start| self.note_term_start(*start));
        self.save_term_starts(environment);
    }

    /// Persists new term starts. Must be called before a snapshot replaces log entries.
    pub(super) fn save_term_starts(&mut self, environment: &mut Environment) {
        if std::mem::take(&mut self.has_unsaved_starts) {
            environment.effects.save_term_starts = Some(self.term_starts.clone());
        }
    }

    /// Sends the term starts, so that the peer can check for a conflict before it installs this member's snapshot.
    pub(super) fn send_term_starts(&self, environment: &mut Environment, connections: &Connections, to: NodeId) {
        if connections.is_connected(to) {
            let starts = self.term_starts.clone();
            environment.effects.send.push((to, PeerMessage::Repair(RepairMessage::TermStarts(starts))));
        }
    }

    /// Finds an entry in a leader's message which proves that the leader lacks `self.committed`.
    fn contradiction_in(&self, raft: &Raft<Batch>, envelope: &Envelope<Batch>) -> Option<LogId> {
        let committed = self.committed;
        if envelope.term < committed.term {
            return None;
        }
        let shown = match &envelope.message {
            Message::Heartbeat { commit, .. } | Message::Commit { commit } => *commit,
            // The entry nearest to the committed one is the strongest evidence.
            Message::AppendEntries { previous, entries, .. } => {
                let count = usize::try_from(committed.index.ahead_of(previous.index)).unwrap_or(usize::MAX);
                let before = &entries[..count.min(entries.len())];
                let index = Index(previous.index.0 + before.len() as u64);
                before.last().map_or(*previous, |entry| LogId::new(entry.term, index))
            }
            _ => return None,
        };
        (raft.excludes(shown, committed) && envelope.is_valid()).then_some(shown)
    }

    /// Records the conflict. `other` is the peer's contradicting entry.
    fn enter_conflict(
        &mut self,
        environment: &mut Environment,
        raft: &mut Raft<Batch>,
        from: NodeId,
        term: Term,
        other: LogId,
    ) {
        assert!(self.conflict.is_none(), "only the first conflict is recorded");
        let last = self.committed.index.0;
        let conflict = DataLoss::Overwritten { last };
        self.conflict = Some(conflict);
        let name = environment.diary.name(from);
        environment.diary.note(DiaryKind::Divergence, format!("{name} has the entry {other}: {conflict}"));
        // If this member still leads, the peer's higher term makes it step down.
        raft.step(Input::Received(Envelope { from, to: environment.options.id, term, message: Message::StaleTerm }));
        environment.status_due = true;
    }
}
