//! The state on which Raft's safety rests: term and vote, the log, its durable part, and the commit and applied index.
//!
//! The protocol can read all of this state, but changes it only through methods that keep these invariants:
//! - The term never decreases, and a vote never changes within a term. Each new ballot is part of the next write.
//! - `base <= applied <= commit <= last`, and only `last` ever decreases.
//! - No committed entry is truncated, and no entry has a later term than the ballot.
//! - An entry that replaces a truncated one counts as durable only after its own write.
//! - Only durable entries are evicted from memory.
//! - Lost entries count as missing until the log is as up to date as it was before the damage.
//!
//! The [crate's head](crate) defines the terms driver, ballot, base and ticket.

use crate::interface::effects::Write;
use crate::storage::disk::Recovered;
use crate::storage::durable::Durable;
use crate::storage::log::{Log, Spliced};
use crate::types::basic::{Ballot, Entry, Index, LogId, Payload, SnapshotMeta, Term, Ticket};
use crate::types::entries::Entries;
use crate::types::membership::Membership;

/// A member's view of its persistent state. The driver does the I/O.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Storage<P> {
    ballot: Ballot,
    /// Whether the next write must include the ballot.
    ballot_changed: bool,
    log: Log<P>,
    durable: Durable,
    missing: Option<LogId>,
    commit: Index,
    applied: Index,
}

impl<P: Payload> Storage<P> {
    /// Continues from the recovered state. Only entries that a snapshot covers are known to be committed.
    pub(crate) fn restore(mut recovered: Recovered<P>) -> Self {
        let ballot = recovered.ballot;
        let loaded = recovered.loaded.take();
        let missing = recovered.missing;
        let mut log = Log::restore(recovered);
        let mut durable = Durable::restore(ballot, log.last().index);

        let mut commit = log.base().index;
        if let Some(loaded) = loaded.filter(|loaded| loaded.last.index > commit) {
            commit = loaded.last.index;
            if !log.holds(loaded.last) {
                // The member crashed after it saved a peer's snapshot, but before it wrote the new base to the log.
                durable.cut(log.base().index);
                log.rebase(loaded);
            }
        }

        let term = ballot.term.max(log.last().term);
        Self {
            ballot: if term > ballot.term { Ballot::unvoted(term) } else { ballot },
            ballot_changed: term > ballot.term,
            log,
            durable,
            missing,
            commit,
            applied: commit,
        }
    }

    /// The current term and vote, durable or not.
    pub(crate) fn ballot(&self) -> Ballot {
        self.ballot
    }

    /// The current term.
    pub(crate) fn term(&self) -> Term {
        self.ballot.term
    }

    /// The log, including entries that are not durable yet.
    pub(crate) fn log(&self) -> &Log<P> {
        &self.log
    }

    /// The progress of the writes to the disk.
    pub(crate) fn durable(&self) -> &Durable {
        &self.durable
    }

    /// The last acknowledged entry that a damaged disk lost, until the log is repaired.
    pub(crate) fn missing(&self) -> Option<LogId> {
        self.missing
    }

    /// The last index that this member knows to be committed.
    pub(crate) fn commit(&self) -> Index {
        self.commit
    }

    /// The last index that was handed to the driver to apply.
    pub(crate) fn applied(&self) -> Index {
        self.applied
    }

    /// The last committed entry.
    pub(crate) fn commit_id(&self) -> LogId {
        self.log.id_at(self.commit).expect("the commit index is within the log")
    }

    /// The membership whose majorities elect and commit: the newest in the log, committed or not.
    pub(crate) fn deciding_membership(&self) -> &Membership {
        self.log.membership()
    }

    /// Whether an entry of the current term is committed. Only then is a leader's commit index up to date.
    pub(crate) fn has_committed_in_term(&self) -> bool {
        self.log.term_at(self.commit) == Some(self.ballot.term)
    }

    /// Whether the current membership is joint or uncommitted.
    pub(crate) fn is_changing(&self) -> bool {
        self.log.membership().is_joint() || self.log.membership_index() > self.commit
    }

    /// Enters a later term, or records a vote.
    pub(crate) fn set_ballot(&mut self, ballot: Ballot) {
        let same_term = ballot.term == self.ballot.term;
        assert!(ballot.term >= self.ballot.term, "the ballot would go back from {}", self.ballot);
        assert!(!same_term || self.ballot.vote.is_none() || self.ballot.vote == ballot.vote, "a second vote in a term");
        self.ballot = ballot;
        self.ballot_changed = true;
    }

    /// Appends an entry that this member created as the leader.
    pub(crate) fn append(&mut self, entry: Entry<P>) -> LogId {
        assert!(entry.term == self.ballot.term, "a leader appends only entries of its own term");
        self.log.append(entry)
    }

    /// Adds received entries after `previous`, and truncates the log at the first conflict.
    pub(crate) fn splice(&mut self, previous: LogId, entries: &Entries<P>) -> Spliced {
        let spliced = self.log.splice(previous, entries);
        assert!(self.log.last().term <= self.ballot.term, "an entry has a later term than the ballot");
        assert!(spliced.cut.is_none_or(|cut| cut > self.commit), "a committed entry was truncated");
        if let Some(cut) = spliced.cut {
            self.durable.cut(cut.previous());
        }
        spliced
    }

    /// Advances the commit index.
    pub(crate) fn commit_to(&mut self, index: Index) {
        assert!(index >= self.commit, "the commit index would go back from {} to {index}", self.commit);
        assert!(index <= self.log.last().index, "{index} is beyond the log's end {}", self.log.last());
        self.commit = index;
    }

    /// Records that the entries up to `index` were handed to the driver to apply.
    pub(crate) fn apply_to(&mut self, index: Index) {
        assert!(index >= self.applied, "the applied index would go back from {} to {index}", self.applied);
        assert!(index <= self.commit, "{index} is applied, but only {} is committed", self.commit);
        self.applied = index;
    }

    /// Discards the entries up to `index`, which a snapshot covers. Ignores an index that is compacted or not applied.
    pub(crate) fn compact(&mut self, index: Index) {
        if index > self.log.base().index && index <= self.applied {
            self.log.compact(index);
        }
    }

    /// Starts the log after a snapshot. All entries that the snapshot covers count as committed and applied.
    pub(crate) fn install(&mut self, meta: SnapshotMeta) {
        let last = meta.last;
        assert!(last.term <= self.ballot.term, "the snapshot at {last} has a later term than the ballot");
        if !self.log.holds(last) {
            self.durable.cut(self.log.base().index);
        }
        self.log.rebase(meta);
        self.commit_to(last.index);
        self.apply_to(last.index);
    }

    /// Evicts the entries up to `index` from memory.
    pub(crate) fn evict(&mut self, index: Index) {
        assert!(index <= self.durable.to(), "{index} is evicted before it is durable");
        self.log.forget(index);
    }

    /// Clears and returns `missing` if the log has reached that entry again.
    pub(crate) fn finish_repair(&mut self) -> Option<LogId> {
        self.missing.take_if(|missing| self.log.last() >= *missing)
    }

    /// Closes the batch of new entries, so that the write and all messages share one copy of it.
    pub(crate) fn seal(&mut self) {
        self.log.seal();
    }

    /// Returns one write with all changes of ballot and log since the last call.
    pub(crate) fn take_write(&mut self) -> Option<Write<P>> {
        let log = self.log.take_write();
        let changes_log = log.is_some();
        let ballot = std::mem::take(&mut self.ballot_changed).then_some(self.ballot);
        if ballot.is_none() && !changes_log {
            return None;
        }
        let last = self.log.last();
        let ticket = self.durable.issue(self.ballot, last.index, changes_log);
        let mut write =
            log.unwrap_or(Write { ticket, ballot, cut: None, base: None, previous: last, append: Entries::none() });
        write.ticket = ticket;
        write.ballot = ballot;
        Some(write)
    }

    /// Records that this write and all earlier ones are durable.
    pub(crate) fn written(&mut self, ticket: Ticket) {
        self.durable.written(ticket);
    }

    /// Subtracts `done`, the newest finished write, from all tickets, so that equivalent states compare equal.
    #[cfg(any(test, feature = "testing"))]
    pub(crate) fn renumber(&mut self, done: Ticket) {
        self.durable.renumber(done);
    }

    /// Asserts the invariants of the log, and the order of all indexes and terms.
    pub(crate) fn check(&self) {
        self.log.check();
        let base = self.log.base();
        let last = self.log.last();
        assert!(base.index <= self.applied, "the base {base} is beyond the applied index {}", self.applied);
        assert!(self.applied <= self.commit, "applied {} beyond committed {}", self.applied, self.commit);
        assert!(self.commit <= last.index, "committed {} beyond the log's end {last}", self.commit);
        assert!(last.term <= self.ballot.term, "the log's end {last} is of a later term than {}", self.ballot.term);
        assert!(self.durable.to() <= last.index, "durable to {} beyond the log's end {last}", self.durable.to());
        assert!(self.durable.ballot().term <= self.ballot.term, "the durable ballot is ahead");
    }
}
