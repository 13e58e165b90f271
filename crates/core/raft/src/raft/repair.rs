//! Repair of a log that has lost acknowledged entries, without a leader (Alagappan et al., "Protocol-Aware Recovery for
//! Consensus-Based Storage", FAST 2018). The driver finds the entries and moves them.
//!
//! The member knows the last entry that it acknowledged. That id names its whole former log: see `spans`. So it can take each entry
//! of that log from any disk, also from a member that has holes itself. It needs no vote and no commit index for that.
//!
//! Invariant: **a repair only appends entries of the member's own former log.** It cuts nothing and acknowledges nothing. In the
//! end the member is as it was before the damage, so every argument about Raft holds for it again.

use crate::raft::Raft;
use crate::types::basic::{Body, Entry, Index, LogId, Payload, Term};
use crate::types::entries::Entries;
use crate::types::spans::{Span, Spans};

impl<P: Payload> Raft<P> {
    /// The last entry that this member acknowledged, as long as its log ends before it.
    #[must_use]
    pub fn missing(&self) -> Option<LogId> {
        self.storage.missing()
    }

    /// The entries of the log, in memory or on the disk.
    #[must_use]
    pub fn spans(&self) -> Spans {
        let mut spans = Vec::new();
        let mut last = self.storage.log().last();
        while last.index > self.storage.log().base().index {
            let previous = self.storage.log().last_of_term(last.index, Term(last.term.0.saturating_sub(1)));
            spans.push(Span { previous, last });
            last = previous;
        }
        spans.into_iter().rev().collect()
    }

    /// Whether this very entry is in the log, or is its base.
    #[must_use]
    pub fn holds(&self, id: LogId) -> bool {
        self.storage.log().holds(id)
    }

    /// Whether a log that has the entry `other` cannot have the entry `id`.
    #[must_use]
    pub fn excludes(&self, other: LogId, id: LogId) -> bool {
        if other.index >= id.index {
            return other.term < id.term || (other.index == id.index && other.term != id.term);
        }
        let differs = self.storage.log().holds(id)
            && self.storage.log().term_at(other.index).is_some_and(|term| term != other.term);
        other.term > id.term || differs
    }

    /// Appends the first entries of a span, if the log still ends before it.
    pub(super) fn repair(&mut self, span: Span, entries: &Entries<P>) {
        let is_needed = self.storage.missing().is_some_and(|missing| span.last <= missing)
            && span.previous == self.storage.log().last();
        let is_sound = |entry: &Entry<P>| {
            entry.term == span.last.term && !matches!(&entry.body, Body::Membership(new) if new.validate().is_err())
        };
        let end = Index(span.previous.index.0.saturating_add(entries.len() as u64));
        let fits = span.is_valid() && end <= span.last.index && span.last.term <= self.storage.term();
        if !is_needed || !fits || !entries.iter().all(is_sound) {
            return;
        }
        let spliced = self.storage.splice(span.previous, entries);
        assert!(spliced.cut.is_none(), "a repair cuts nothing");
        if spliced.membership_changed {
            self.membership_changed();
        }
        self.note_repair();
    }
}
