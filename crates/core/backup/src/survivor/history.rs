//! Combines the data folders of several members into the longest possible history, and computes its final state.
//!
//! The history starts at the newest intact snapshot of any folder, and takes each later entry from any folder that has
//! it. Where logs diverge, it follows the one that would win an election. So it has every committed entry up to the
//! first that no folder holds, and may end with uncommitted ones. One state and one batch of entries are in memory.

use std::io;
use std::sync::Arc;

use log::Storage;
use member::release::{NEWEST_VERSION, Release};
use member::roster::Roster;
use member::{apply_batch, restored};
use node::{Batch, MemberAddress, Members, Options, Protocol};
use raft::{Body, Entries, Fetch, Index, LogId, Reader, SnapshotMeta, Span, Spans, Term};
use state::State;

use super::Survivor;
use crate::Beginning;
use crate::backup_file::revisions_ahead;
use crate::beginning::specs;

/// Bytes of entries that are read at a time.
const READ_BYTES: usize = 1 << 20;

/// The result of replaying the combined logs.
pub struct History {
    /// The state.
    pub state: State,
    /// The term and the index of its last entry.
    pub last: (u64, u64),
    /// The membership after the last entry.
    pub members: Members,
    /// The entries after `last` that a member acknowledged, but that cannot be replayed.
    pub lost: Option<LostEntries>,
    /// The name and the commit index of each member whose committed entries differ from this history.
    pub conflicts: Vec<(String, u64)>,
    last_id: u64,
    /// The highest term of any folder.
    term: Term,
}

/// Entries that a history lacks, because no folder holds the first of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LostEntries {
    /// The first lost index.
    pub first: u64,
    /// The last acknowledged index.
    pub last: u64,
    /// The number of intact entries after the gap. They depend on the missing ones, so they are not applied.
    pub intact: u64,
}

impl History {
    /// Combines and replays the survivors' logs. `options` may be those of any member of the ensemble.
    ///
    /// # Errors
    /// The folders are of different ensembles or of a newer version, or a storage fails.
    pub fn of<S: Storage>(
        survivors: &mut [Survivor<S>],
        options: &Options,
        protocols: &[Arc<dyn Protocol>],
    ) -> io::Result<History> {
        check_one_ensemble(survivors)?;

        let mut newest =
            survivors.iter_mut().max_by_key(|survivor| survivor.snapshot.as_ref().map(|meta| meta.last.index));
        let term_starts = newest.as_mut().map(|survivor| survivor.snapshots.term_starts()).unwrap_or_default();
        let (start, mut state) = match newest.map(|survivor| survivor.snapshots.find_newest()).transpose()? {
            Some((Some(found), _)) => found,
            _ => {
                let start = SnapshotMeta { last: LogId::default(), membership: options.initial_membership() };
                (start, State::new(&specs(protocols)))
            }
        };

        let known: Spans = survivors.iter().flat_map(|survivor| survivor.entries.spans.as_slice()).copied().collect();
        let mut ends = known.as_slice().iter().rev().map(|span| span.last);
        let target = ends.find(|end| known.next_toward(start.last, *end).is_some()).unwrap_or(start.last);

        let mut last = start.last;
        let mut membership = start.membership;
        let mut taken = Spans::default();
        while let Some(span) = known.next_held(last, target) {
            for entry in &read(survivors, span)? {
                match &entry.body {
                    Body::Command(batch) => apply_batch(&mut state, batch).map_err(io::Error::other)?,
                    Body::Membership(changed) => membership = (**changed).clone(),
                    Body::Noop => {}
                }
                last = LogId::new(entry.term, last.index.next());
            }
            state.reclaim(usize::MAX);
            taken.add(Span { last, ..span });
        }

        Roster::check(&membership, &Release::own(protocols, NEWEST_VERSION))
            .map_err(|reason| io::Error::other(format!("this version {reason}. Start a newer version")))?;

        let is_replaced = |committed: LogId| {
            let is_overwritten =
                term_starts.iter().any(|first| first.term > committed.term && first.index <= committed.index);
            let is_covered =
                committed.index <= start.last.index && committed.term <= start.last.term && !is_overwritten;
            committed < last && !is_covered && taken.holding(committed).is_none()
        };
        let conflicts = survivors.iter().filter(|survivor| is_replaced(survivor.mark.committed));

        Ok(History {
            state,
            last: (last.term.0, last.index.0),
            members: Members::of(&membership),
            lost: lost_after(last, survivors, &known),
            conflicts: conflicts.map(|other| (other.identity.name.clone(), other.mark.committed.index.0)).collect(),
            last_id: Roster::of(&membership).last_id,
            term: Term(survivors.iter().map(|survivor| survivor.term).max().unwrap_or(0)),
        })
    }

    /// The lowest revision that a new ensemble can begin with.
    #[must_use]
    pub fn new_revision(&self) -> u64 {
        self.state.revision().saturating_add(revisions_ahead(&self.state))
    }

    /// The initial data of an ensemble whose only member is that of `options`.
    ///
    /// # Errors
    /// Neither the history nor the options list that member.
    pub fn into_beginning(self, options: &Options, unix_milliseconds: u64) -> io::Result<Beginning> {
        let membership = restored::mark(Roster::founding_behind(&[self.own_address(options)?], self.last_id));
        let term = restored::first_term(unix_milliseconds).max(self.term);
        Ok(Beginning { membership, revisions_ahead: revisions_ahead(&self.state), state: self.state, term })
    }

    pub(super) fn own_address(&self, options: &Options) -> io::Result<MemberAddress> {
        let own = self.members.get(options.id).map(|entry| &entry.address).or_else(|| options.own());
        own.cloned().ok_or_else(|| io::Error::other("the member is not in [[members]]"))
    }
}

/// Checks that all folders with data belong to one ensemble, because terms and indexes are comparable only there.
fn check_one_ensemble<S: Storage>(survivors: &[Survivor<S>]) -> io::Result<()> {
    let has_data = |survivor: &&Survivor<S>| survivor.snapshot.is_some() || survivor.entries.spans.last().is_some();
    let mut with_data = survivors.iter().filter(has_data);
    let Some(one) = with_data.next() else { return Ok(()) };
    let differs = |other: &&Survivor<S>| {
        (&other.identity.ensemble, other.ensemble_id) != (&one.identity.ensemble, one.ensemble_id)
    };
    let Some(other) = with_data.find(differs) else { return Ok(()) };
    Err(io::Error::other(match [one, other].into_iter().find(|survivor| survivor.ensemble_id == 0) {
        Some(unknown) => {
            format!("{} has no cluster ID, so it may belong to another cluster. Leave it out", unknown.identity)
        }
        None => format!(
            "{} and {} belong to different clusters (IDs {:016x} and {:016x})",
            other.identity, one.identity, other.ensemble_id, one.ensemble_id
        ),
    }))
}

/// Reads the first entries of a span from all folders that hold them, and fails if they differ. A member that started
/// from an old copy of its folder can cause two leaders in one term.
fn read<S: Storage>(survivors: &mut [Survivor<S>], span: Span) -> io::Result<Entries<Batch>> {
    let first = span.first();
    let mut problem = String::new();
    let mut agreed: Option<(&str, Entries<Batch>)> = None;
    for Survivor { identity, entries, log, .. } in survivors {
        let Some(held) = entries.spans.holding(first) else { continue };
        let fetch = Fetch { reader: Reader::Driver, first, last: span.last.min(held.last).index, weight: READ_BYTES };
        let Ok(read) = entries.read(log, &fetch).inspect_err(|reason| problem.clone_from(reason)) else { continue };
        let (name, known) = agreed.get_or_insert_with(|| (&identity.name, read.clone()));
        if let Some(position) = known.iter().zip(read.iter()).position(|(one, other)| one != other) {
            return Err(io::Error::other(format!(
                "{name} and {} have different histories from log entry {} on: a member was started from an old copy of its data \
                 folder. Leave one of them out, and keep its folder: `conclave log dump --json --values` prints its writes",
                identity.name,
                first.index.0 + position as u64
            )));
        }
        *known = known.part(..known.len().min(read.len()));
    }
    let unread = || io::Error::other(format!("cannot read log entry {} again: {problem}", first.index));
    agreed.map(|(_, entries)| entries).ok_or_else(unread)
}

fn lost_after<S: Storage>(end: LogId, survivors: &[Survivor<S>], known: &Spans) -> Option<LostEntries> {
    let (term, last) = survivors.iter().map(|survivor| survivor.last).max()?;
    let later_spans = known.as_slice().iter().filter(|span| span.last > end);
    let intact = later_spans.map(|span| span.last.index.ahead_of(span.previous.index.max(end.index))).sum();
    let first = end.index.next().0.min(last);
    (LogId::new(Term(term), Index(last)) > end).then_some(LostEntries { first, last, intact })
}
