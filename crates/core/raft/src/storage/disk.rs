//! Persistent state (thesis §3.8), and the one function that applies a write to it.
//!
//! Recovery and the simulated disks both replay writes with [`Recovered::absorb`]. The writes come from files, so an
//! inconsistency is an error and never a panic.
//!
//! The [crate's head](crate) defines the terms core, driver, ballot, base, evicted and fetch.

use std::fmt::{self, Display, Formatter};

use crate::interface::effects::{Fetch, Write};
use crate::storage::evicted::Evicted;
use crate::types::basic::{Ballot, Body, Entry, Index, LogId, Payload, SnapshotMeta};
use crate::types::entries::{Entries, fitting};
use crate::types::membership::Membership;
use crate::types::spans::Spans;

/// The durable part of a member.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Recovered<P> {
    /// The newest term and vote.
    pub ballot: Ballot,
    /// The last compacted entry, and the membership at that entry.
    pub base: SnapshotMeta,
    /// The first entries after the base. They are not loaded into memory.
    pub evicted: Evicted,
    /// The memberships among the evicted entries, by index.
    pub evicted_memberships: Vec<(Index, Membership)>,
    /// The entries after the evicted ones.
    pub entries: Vec<Entry<P>>,
    /// The snapshot from which the driver loaded its state. The core applies the entries after it. It may end beyond
    /// the log, but not before the base. The driver sets it.
    pub loaded: Option<SnapshotMeta>,
    /// The last acknowledged entry that a damaged disk lost. Until the log is repaired, the member does not campaign,
    /// and compares candidates with this entry. Recovery sets it.
    pub missing: Option<LogId>,
    /// The intact entries in the files of a damaged log. Recovery sets it, for the driver.
    pub set_aside: Spans,
    /// The newest membership in those files, if it is committed. Recovery sets it, for the driver.
    pub set_aside_membership: Option<Membership>,
    /// An entry that was committed while its own term was current, or `0@0` if none is known. Recovery sets it, for the
    /// driver.
    pub committed: LogId,
    /// The first committed entry of each of the last terms, as far as they were saved. Recovery sets it, for the
    /// driver.
    pub term_starts: Vec<LogId>,
}

/// A record that cannot follow the earlier ones, because records are missing or out of order.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Inconsistent {
    /// The entries of the record do not follow the end of the log.
    Gap {
        /// The end of the log.
        end: LogId,
        /// The entry that the record claims to follow.
        expected: LogId,
    },
    /// The entry at this index has a lower term than its predecessor, or an invalid membership.
    UnsoundEntry(Index),
    /// The ballot goes back, or changes its vote within a term.
    BallotWentBack {
        /// The ballot before the record.
        from: Ballot,
        /// The ballot in the record.
        to: Ballot,
    },
    /// The base goes back.
    BaseWentBack {
        /// The base before the record.
        from: LogId,
        /// The base in the record.
        to: LogId,
    },
    /// The record truncates at or before the base, where all entries are committed.
    CutBelowBase {
        /// The base.
        base: LogId,
        /// The first truncated index.
        cut: Index,
    },
}

impl<P> Recovered<P> {
    /// The state of an empty disk, with the founding membership `initial`.
    #[must_use]
    pub fn empty(initial: Membership) -> Self {
        Self {
            ballot: Ballot::default(),
            base: SnapshotMeta { last: LogId::default(), membership: initial },
            evicted: Evicted::default(),
            evicted_memberships: Vec::new(),
            entries: Vec::new(),
            loaded: None,
            missing: None,
            set_aside: Spans::default(),
            set_aside_membership: None,
            committed: LogId::default(),
            term_starts: Vec::new(),
        }
    }
}

impl<P: Payload> Recovered<P> {
    /// The last entry.
    #[must_use]
    pub fn last(&self) -> LogId {
        let start = self.held_from();
        let index = Index(start.index.0 + self.entries.len() as u64);
        LogId::new(self.entries.last().map_or(start.term, |entry| entry.term), index)
    }

    /// Evicts the oldest entries, as long as at least `kept` bytes stay in memory.
    pub fn evict(&mut self, kept: usize) {
        let mut left: usize = self.entries.iter().map(Entry::weight).sum();
        let evicted = self.entries.iter().take_while(|entry| {
            left -= entry.weight();
            left >= kept
        });
        let count = evicted.count();
        for (entry_index, entry) in (self.held_from().index.0 + 1..).zip(self.entries.drain(..count)) {
            self.evicted.push(LogId::new(entry.term, Index(entry_index)));
            if let Body::Membership(membership) = entry.body {
                self.evicted_memberships.push((Index(entry_index), *membership));
            }
        }
    }

    /// Serves a fetch, for a driver that uses this value as its disk. The result is empty if `entries` lacks the first
    /// entry.
    #[must_use]
    pub fn read(&self, fetch: &Fetch) -> Entries<P> {
        if fetch.first.index <= self.held_from().index {
            return Entries::none();
        }
        let wanted = &self.entries[self.count_to(fetch.first.index.previous())..self.count_to(fetch.last)];
        wanted[..fitting(wanted.iter(), fetch.weight).0].iter().cloned().collect()
    }

    /// The membership in force at the end of the log.
    #[must_use]
    pub fn membership(&self) -> &Membership {
        let of_entry = |entry: &'_ Entry<P>| matches!(entry.body, Body::Membership(_));
        match self.entries.iter().rev().find(|entry| of_entry(entry)).map(|entry| &entry.body) {
            Some(Body::Membership(membership)) => membership,
            _ => self.evicted_memberships.last().map_or(&self.base.membership, |(_, membership)| membership),
        }
    }

    /// Applies one write.
    ///
    /// # Errors
    /// The write cannot follow the earlier ones. The state is then unchanged.
    pub fn absorb(&mut self, write: Write<P>) -> Result<(), Inconsistent> {
        self.fits(&write)?;
        if let Some(ballot) = write.ballot {
            self.ballot = ballot;
        }
        if write.cut.is_some() || write.base.is_some() {
            // Before the append, the log must end at `write.previous`. If no entry remains, that is the new base.
            let base = write.base.as_ref().unwrap_or(&self.base).last.index;
            let last = write.previous.index;
            self.entries.truncate(self.count_to(last));
            self.entries.drain(..self.count_to(base));
            self.evicted.keep(base, last);
            self.evicted_memberships.retain(|(entry_index, _)| base < *entry_index && *entry_index <= last);
        }
        if let Some(base) = write.base {
            self.base = base;
        }
        self.entries.extend_from_slice(&write.append);
        Ok(())
    }

    fn fits(&self, write: &Write<P>) -> Result<(), Inconsistent> {
        if let Some(to) = write.ballot {
            let from = self.ballot;
            let changed_vote = to.term == from.term && from.vote.is_some() && to.vote != from.vote;
            if to.term < from.term || changed_vote {
                return Err(Inconsistent::BallotWentBack { from, to });
            }
        }

        if let Some(cut) = write.cut.filter(|&cut| cut <= self.base.last.index) {
            return Err(Inconsistent::CutBelowBase { base: self.base.last, cut });
        }

        let mut end = write.cut.map_or(self.last(), |cut| self.id_upto(cut.previous()));
        if let Some(base) = &write.base {
            if base.last.index < self.base.last.index {
                return Err(Inconsistent::BaseWentBack { from: self.base.last, to: base.last });
            }
            if self.id_upto(base.last.index.min(end.index)) != base.last {
                end = base.last;
            }
        }
        if end != write.previous {
            return Err(Inconsistent::Gap { end, expected: write.previous });
        }

        let mut last = end;
        for entry in &write.append {
            let sound = !matches!(&entry.body, Body::Membership(membership) if membership.validate().is_err());
            let id = LogId::new(entry.term, last.index.next());
            if !sound || id.term < last.term {
                return Err(Inconsistent::UnsoundEntry(id.index));
            }
            last = id;
        }
        Ok(())
    }

    /// The entry before `entries`.
    fn held_from(&self) -> LogId {
        self.evicted.last().unwrap_or(self.base.last)
    }

    /// The number of `entries` at or before `index`.
    fn count_to(&self, index: Index) -> usize {
        usize::try_from(index.ahead_of(self.held_from().index)).unwrap_or(usize::MAX).min(self.entries.len())
    }

    /// The id of the last entry at `index` or before, or of the base.
    fn id_upto(&self, index: Index) -> LogId {
        let index = index.min(self.last().index);
        if index <= self.base.last.index {
            return self.base.last;
        }
        let evicted = self.evicted.end_of_term(index);
        LogId::new(evicted.map_or_else(|| self.entries[self.count_to(index) - 1].term, |end| end.term), index)
    }
}

impl<P> Default for Recovered<P> {
    fn default() -> Self {
        Self::empty(Membership::default())
    }
}

impl Display for Inconsistent {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Gap { end, expected } => {
                write!(f, "the log ends at {end}, the record follows {expected}")
            }
            Self::UnsoundEntry(index) => {
                write!(f, "no correct leader appended the entry at {index}")
            }
            Self::BallotWentBack { from, to } => {
                write!(f, "the ballot goes back from {from} to {to}")
            }
            Self::BaseWentBack { from, to } => {
                write!(f, "the start of the log goes back from {from} to {to}")
            }
            Self::CutBelowBase { base, cut } => {
                write!(f, "a cut at {cut} below the start of the log at {base}")
            }
        }
    }
}

impl std::error::Error for Inconsistent {}

#[cfg(test)]
mod tests;
