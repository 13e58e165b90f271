//! Detection of a leader that lacks committed entries. It may not know files.
//!
//! Raft elects no such leader, unless a voter was started from an old copy of its data folder. That voter has forgotten what it
//! acknowledged. This member may then hold the only copy of acknowledged writes, and Raft would cut them off its log.
//!
//! Invariant: **a member never replaces an entry that it knows to be committed.** It leaves consensus, serves no client, keeps its
//! data, and names the entries in its status.

use raft::{Envelope, Index, Input, LogId, Message, NodeId, Recovered, Term};

use super::Member;
use crate::release::REPAIR_VERSION;
use crate::{Batch, DataLoss, DiaryKind, PeerMessage, Reason, RepairMessage};

/// The number of terms whose first entry a member remembers.
const TERM_STARTS_MAX: usize = 256;

/// The newest commit that every later leader must have.
#[derive(Default)]
pub(super) struct CommitGuard {
    /// An entry that was committed in its own term. Other entries may be missing from a leader that is only out of date.
    committed: LogId,
    conflict: Option<DataLoss>,
    /// The first committed entry of each term, the oldest first. The log forgets them with a purge.
    term_starts: Vec<LogId>,
    has_unsaved_starts: bool,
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
}

impl Member {
    /// An entry of the log is applied.
    pub(super) fn note_commit(&mut self, id: LogId) {
        self.integrity.guard.note_term_start(id);
        if id.term == self.soft_state.term && id > self.integrity.guard.committed {
            self.integrity.guard.committed = id;
            self.effects.committed = Some(id).filter(|_| self.membership.level().version >= REPAIR_VERSION);
        }
    }

    /// Whether a peer's message must not reach this member, because the two have different histories.
    pub(super) fn conflicts_with(&mut self, from: NodeId, message: &PeerMessage) -> bool {
        if self.integrity.guard.conflict.is_some() {
            return !matches!(
                message,
                PeerMessage::Ping { .. } | PeerMessage::Pong { .. } | PeerMessage::Forward { .. }
            );
        }
        let found = match message {
            PeerMessage::Raft(envelope) => self.contradiction_in(envelope).map(|other| (envelope.term, other)),
            PeerMessage::Repair(RepairMessage::TermStarts(starts)) => {
                let other = starts.iter().find(|start| self.raft.excludes(**start, self.integrity.guard.committed));
                other.map(|other| (other.term, *other))
            }
            _ => None,
        };
        found.map(|(term, other)| self.enter_conflict(from, term, other)).is_some()
    }

    /// Takes the starts of the terms that a peer's snapshot covers. This member may send that snapshot on.
    pub(super) fn adopt_term_starts(&mut self, starts: &[LogId]) {
        starts.iter().for_each(|start| self.integrity.guard.note_term_start(*start));
        self.save_term_starts();
    }

    /// Is called before a snapshot takes the place of entries.
    pub(super) fn save_term_starts(&mut self) {
        let guard = &mut self.integrity.guard;
        if std::mem::take(&mut guard.has_unsaved_starts) {
            self.effects.save_term_starts = Some(guard.term_starts.clone());
        }
    }

    /// Lets a peer check its commits before it takes this member's snapshot.
    pub(super) fn send_term_starts(&mut self, to: NodeId) {
        if self.speaks_repair(to) {
            let starts = self.integrity.guard.term_starts.clone();
            self.effects.send.push((to, PeerMessage::Repair(RepairMessage::TermStarts(starts))));
        }
    }

    /// The same for a peer's snapshot, which is of committed entries.
    pub(super) fn conflicts_with_snapshot(&mut self, last: LogId) -> bool {
        let guard = &self.integrity.guard;
        if guard.conflict.is_none() && self.raft.excludes(last, guard.committed) {
            self.enter_conflict(self.soft_state.leader.unwrap_or(self.options.id), last.term, last);
        }
        self.integrity.guard.conflict.is_some()
    }

    /// An entry of a leader's log that shows that it lacks the committed entry.
    fn contradiction_in(&self, envelope: &Envelope<Batch>) -> Option<LogId> {
        let committed = self.integrity.guard.committed;
        if envelope.term < committed.term {
            return None;
        }
        let shown = match &envelope.message {
            Message::Heartbeat { commit, .. } | Message::Commit { commit } => *commit,
            // The entry nearest to the committed one tells the most.
            Message::AppendEntries { previous, entries, .. } => {
                let count = usize::try_from(committed.index.ahead_of(previous.index)).unwrap_or(usize::MAX);
                let before = &entries[..count.min(entries.len())];
                let index = Index(previous.index.0 + before.len() as u64);
                before.last().map_or(*previous, |entry| LogId::new(entry.term, index))
            }
            _ => return None,
        };
        (self.raft.excludes(shown, committed) && envelope.is_valid()).then_some(shown)
    }

    fn enter_conflict(&mut self, from: NodeId, term: Term, other: LogId) {
        let last = self.integrity.guard.committed.index.0;
        let conflict = DataLoss::Overwritten { last };
        self.integrity.guard.conflict = Some(conflict);
        let name = self.diary.name(from);
        self.diary.note(DiaryKind::Divergence, format!("{name} has the entry {other}: {conflict}"));
        // A former leader steps down.
        self.raft.step(Input::Received(Envelope { from, to: self.options.id, term, message: Message::StaleTerm }));
        self.forwarder.stop(&Reason::Diverged);
        self.schedule.status_due = true;
    }
}
