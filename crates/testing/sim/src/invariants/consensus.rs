//! Safety invariants of Raft. A *ballot* is a member's term and its vote in that term.

use std::collections::BTreeMap;

use node::{Batch, NodeId};
use raft::{Ballot, Entry, Index, LogId, Term, Write};

use super::ledger::digest;
use super::{Invariant, Ledger, Verdict, View, ensure, must};

/// The record of an entry that any member has written.
#[derive(Clone, Copy, Debug)]
pub struct Seen {
    /// A hash of the entry's content.
    pub(super) digest: u64,
    previous: LogId,
    /// The time of the first write, in simulated nanoseconds.
    pub at: u64,
}

/// All entries that were ever written.
pub type Entries = BTreeMap<LogId, Seen>;

/// At most one member leads in a term.
///
/// # Errors
/// The invariant is violated.
pub fn one_leader_per_term(leaders: &mut BTreeMap<Term, NodeId>, term: Term, id: NodeId) -> Verdict {
    let leader = *leaders.entry(term).or_insert(id);
    ensure(leader == id, Invariant::OneLeaderPerTerm, || format!("{leader} and {id} both lead term {term}"))
}

/// Raft's log matching property: entries with the same index and term have the same content and the same predecessor.
///
/// # Errors
/// The invariant is violated.
pub fn logs_match(entries: &mut Entries, now: u64, writer: NodeId, previous: LogId, entry: &Entry<Batch>) -> Verdict {
    let id = LogId::new(entry.term, previous.index.next());
    let found = Seen { digest: digest(&entry.body), previous, at: now };
    let known = entries.entry(id).or_insert(found);
    ensure((known.digest, known.previous) == (found.digest, found.previous), Invariant::LogsMatch, || {
        format!(
            "{writer} writes entry {id} after {previous}, but another log has a different one after {}",
            known.previous
        )
    })
}

/// A member's term never decreases, and its vote never changes within a term.
///
/// # Errors
/// The invariant is violated.
pub fn terms_and_votes_never_regress(id: NodeId, before: Ballot, after: Ballot) -> Verdict {
    let forward =
        after.term > before.term || (after.term == before.term && (before.vote.is_none() || before.vote == after.vote));
    ensure(forward, Invariant::TermsAndVotesNeverRegress, || format!("{id} goes from {before} to {after}"))
}

/// A leader never truncates its own log.
///
/// # Errors
/// The invariant is violated.
pub fn leaders_only_append(id: NodeId, led: Option<Term>, write: &Write<Batch>) -> Verdict {
    let Some(term) = led else { return Ok(()) };
    ensure(write.cut.is_none(), Invariant::LeadersOnlyAppend, || {
        format!("{id} leads term {term} and truncates its log at {:?}", write.cut)
    })
}

/// No member truncates a committed entry, unless the same write installs a snapshot that covers the entry.
///
/// # Errors
/// The invariant is violated.
pub fn committed_entries_are_never_truncated(id: NodeId, commit: Index, write: &Write<Batch>) -> Verdict {
    let covered = write.base.as_ref().is_some_and(|base| base.last.index >= commit);
    let cut = write.cut.filter(|&cut| cut <= commit && !covered);
    ensure(cut.is_none(), Invariant::CommittedEntriesAreNeverTruncated, || {
        format!("{id} truncates its log at {cut:?}, but its commit index is {commit}")
    })
}

/// Applies `write` to the view, and checks that it continues the log without a gap.
///
/// # Errors
/// The invariant is violated.
pub fn logs_have_no_gap(id: NodeId, view: &mut View, write: Write<Batch>) -> Verdict {
    must(view.log.absorb(write), Invariant::LogsHaveNoGap, || id.to_string())
}

/// A leader's log holds all entries that were committed in earlier terms.
///
/// # Errors
/// The invariant is violated.
pub fn leaders_hold_all_committed_entries(id: NodeId, term: Term, view: &View, ledger: &Ledger) -> Verdict {
    // By log matching, it is enough to check the last such entry.
    let Some(due) = ledger.decided().iter().rev().find(|decided| decided.known_in < term) else { return Ok(()) };
    let held = view.held_at(due.id.index);
    ensure(held == Some(due.id.term) || view.covers(due.id.index), Invariant::LeadersHoldAllCommittedEntries, || {
        format!("{id} leads term {term} without the committed entry {}; it has {held:?} there", due.id)
    })
}

/// All members commit the same entry at each index.
///
/// # Errors
/// The invariant is violated.
pub fn committed_entries_never_change(id: NodeId, entry: &Entry<Batch>, index: Index, ledger: &Ledger) -> Verdict {
    let Some(decided) = ledger.at(index) else { return Ok(()) };
    let same = decided.id.term == entry.term && decided.digest == digest(&entry.body);
    ensure(same, Invariant::CommittedEntriesNeverChange, || {
        format!(
            "{id} commits {}, but a different entry {} is already committed",
            LogId::new(entry.term, index),
            decided.id
        )
    })
}

/// Log base <= applied index <= commit index <= last index. The middle two never decrease while a process runs.
///
/// # Errors
/// The invariant is violated.
pub fn log_indexes_are_ordered(id: NodeId, view: &View, positions: &raft::LogPositions) -> Verdict {
    let ordered = positions.base.index <= positions.applied
        && positions.applied <= positions.commit
        && positions.commit <= positions.last.index
        && view.commit <= positions.commit
        && view.applied <= positions.applied;
    ensure(ordered, Invariant::LogIndexesAreOrdered, || {
        let base = positions.base;
        let applied = positions.applied;
        let commit = positions.commit;
        let last = positions.last;
        format!("{id}: base {base}, applied {applied}, commit {commit}, last {last}; before: commit {}", view.commit)
    })
}
