//! Repair of a log that has lost acknowledged entries, without a leader.
//!
//! Raft assumes that durable entries are never lost (thesis §3.8). A member with a damaged log must not campaign, so
//! damage on several members could prevent every election, although each entry survives on some disk. See Alagappan et
//! al., "Protocol-Aware Recovery for Consensus-Based Storage", FAST 2018.
//!
//! The member knows the ID of the last entry that it acknowledged. By Log Matching (§3.5), that ID determines its whole
//! former log: see `types::spans`. So it can copy each entry from any disk, without a vote or a commit index. The
//! driver finds and transfers the entries.
//!
//! For example, n1 acknowledged 6@1, but its log now ends at 2@1. A damaged n2 still has 3@1 and 4@1, and n1's own
//! damaged files have 5@1 and 6@1. n1 appends both spans, and may campaign again.
//!
//! Invariant: **a repair only appends entries of the member's own former log.** It truncates and acknowledges nothing.
//! The member ends up as it was before the damage, so Raft's safety argument holds again.
//!
//! A *span* is a range of consecutive entries of one term. The [crate's head](crate) defines driver, base and evicted.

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

    /// The IDs of all entries in the log, evicted or not.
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

    /// Whether the entry `id` is in the log, or is its base.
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

    /// Appends `entries`, a prefix of `span`. Ignores them unless they are valid, were lost, and directly follow the
    /// log.
    pub(super) fn repair(&mut self, span: Span, entries: &Entries<P>) {
        let is_needed = self.storage.missing().is_some_and(|missing| span.last <= missing)
            && span.previous == self.storage.log().last();
        let is_valid = |entry: &Entry<P>| {
            entry.term == span.last.term && !matches!(&entry.body, Body::Membership(new) if new.validate().is_err())
        };
        let end = Index(span.previous.index.0.saturating_add(entries.len() as u64));
        let fits = span.is_valid() && end <= span.last.index && span.last.term <= self.storage.term();
        if !is_needed || !fits || !entries.iter().all(is_valid) {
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
