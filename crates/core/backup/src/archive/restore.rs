//! Point-in-time restore: loads a snapshot from an archive, and replays entries up to a target revision or time.

use std::cmp::Reverse;
use std::io::{self, BufReader};
use std::sync::Arc;

use raft::{Body, Index, LogId, Term};
use state::{Delta, State};

use super::ensembles::wanted;
use super::listing::Listing;
use super::points::{RestorePoint, Until, points, reach};
use super::read_ahead::read_ahead;
use super::{Object, ObjectStore, Place, named, open};
use crate::beginning::specs;
use node::{Protocol, load_stream};

/// Bytes that are read at a time.
const READ_AHEAD: usize = 256 << 10;

/// A restored state and its source.
pub struct Restored {
    /// The state.
    pub state: State,
    /// The term and the index of the last completely applied entry. The term is 0 if no entry followed the snapshot.
    pub last: (u64, u64),
    /// The ensemble's ID.
    pub ensemble_id: u64,
    /// The archive that the state was read from.
    pub from: Place,
    /// The other ensembles of the archive, with the time of the last change of each. Empty if the caller chose the
    /// ensemble.
    pub others: Vec<(u64, u64)>,
}

impl Restored {
    fn point(&self) -> RestorePoint {
        let revision = self.state.revision();
        let unix_milliseconds = self.state.time_milliseconds();
        RestorePoint { index: self.last.1, revision, unix_milliseconds }
    }
}

/// The reason why a restore fails.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// The archive has a gap, and the target is or may be in it.
    #[error(
        "gap in the backup from entry {} (revision {}){}: missing {missing}",
        before.index,
        before.revision,
        after.map_or(String::new(), |after| format!(" to entry {} (revision {})", after.index, after.revision))
    )]
    Gap {
        /// The last restore point before the gap.
        before: RestorePoint,
        /// The first restore point after the gap, if any.
        after: Option<RestorePoint>,
        /// The names of the objects that would fill the gap.
        missing: String,
    },
    /// The target time is after the last change. The archive cannot show whether the cluster was idle or the backup had
    /// stopped.
    #[error("the backup ends at entry {} (revision {}), before this time", end.index, end.revision)]
    Ended {
        /// The last restore point.
        end: RestorePoint,
    },
    /// The archive does not cover the target, or a needed object is damaged or missing.
    #[error(transparent)]
    Failed(#[from] io::Error),
}

/// A snapshot in an archive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ArchiveSnapshot {
    /// The ensemble's ID.
    pub ensemble_id: u64,
    /// The index of the last entry in the snapshot.
    pub index: u64,
    /// Its revision.
    pub revision: u64,
    /// The leader's time of its last change, in milliseconds since 1970.
    pub unix_milliseconds: u64,
    /// The index up to which entries follow the snapshot without a gap.
    pub reaches: u64,
}

/// All snapshots in an archive, sorted by ensemble and index.
///
/// # Errors
/// The archive cannot be listed.
pub fn states(store: &mut dyn ObjectStore) -> io::Result<Vec<ArchiveSnapshot>> {
    let objects: Vec<Object> = store.list()?.iter().filter_map(|name| Object::parse(name)).collect();
    let snapshot = |object: &Object| match *object {
        Object::Snapshot { ensemble, index, revision, time_milliseconds } => Some(ArchiveSnapshot {
            ensemble_id: ensemble,
            index,
            revision,
            unix_milliseconds: time_milliseconds,
            reaches: reach(&objects, ensemble, index),
        }),
        Object::Entries { .. } => None,
    };
    Ok(objects.iter().filter_map(snapshot).collect())
}

/// Restores the state at `until`. Without `ensemble`, it chooses the latest ensemble that covers the target. Among the
/// members' archives that cover the target, it uses the one that reaches furthest.
///
/// Invariant: **a restore never stops short of its target if an object of any member shows later entries.**
///
/// # Errors
/// The target is outside the archive or in a gap, or a needed object is damaged or missing. The error names that
/// object.
pub fn restore(
    place: &Place,
    protocols: &[Arc<dyn Protocol>],
    ensemble: Option<u64>,
    until: Until,
) -> Result<Restored, RestoreError> {
    let mut listings = Listing::read_all(place)?;
    let (ensemble, others) = ensemble.map_or_else(|| wanted(&listings, until), |named| Ok((named, Vec::new())))?;
    listings.sort_by_cached_key(|listing| Reverse(listing.reach(ensemble)));
    let mut first_gap = None;
    for listing in &listings {
        let Some(start) = choose(&listing.objects, ensemble, until) else { continue };
        let (restored, is_reached) = replay(listing, start, protocols, until)?;
        match if is_reached { Ok(()) } else { check_end(listing, &listings, &restored, until) } {
            Ok(()) => return Ok(Restored { others, ..restored }),
            // Another member's archive may cover this gap.
            Err(gap @ RestoreError::Gap { .. }) if until != Until::Newest => first_gap = first_gap.or(Some(gap)),
            Err(error) => return Err(error),
        }
    }
    Err(first_gap.unwrap_or_else(|| no_start(&listings, ensemble, until).into()))
}

/// Loads the snapshot `start`, and applies entries up to the target or the first gap. The flag is true if the target is
/// certainly reached.
fn replay(
    listing: &Listing,
    start: Object,
    protocols: &[Arc<dyn Protocol>],
    until: Until,
) -> io::Result<(Restored, bool)> {
    let ensemble_id = start.ensemble();
    let from = listing.place.clone();
    let mut state = read_snapshot(&mut *from.read()?, start, protocols).map_err(|problem| listing.failure(problem))?;
    let mut last = LogId::new(Term(0), Index(start.last()));

    let mut to_replay = Vec::new();
    let mut reached = start.last();
    for object in &listing.objects {
        // Entries after a gap need a later snapshot.
        if matches!(*object, Object::Entries { first, .. } if first <= reached.saturating_add(1))
            && object.extends_past(ensemble_id, reached)
        {
            reached = object.last();
            to_replay.push(*object);
        }
    }

    let mut is_reached = false;
    'objects: for (object, entries) in to_replay.iter().zip(read_ahead(&from, to_replay.clone())?) {
        let &Object::Entries { first, last: end, .. } = object else { continue };
        for (index, entry) in (first..=end).zip(entries.map_err(|problem| listing.failure(problem))?) {
            if index <= last.index.0 {
                continue;
            }
            if let Body::Command(batch) = &entry.body {
                let applied = apply(&mut state, &batch.deltas(), until);
                is_reached = !applied.map_err(|problem| listing.failure(named(&object.name(), &problem)))?;
                if is_reached {
                    break 'objects;
                }
            }
            // Free the compacted history. Otherwise the state would keep every old row since the snapshot.
            state.reclaim(usize::MAX);
            last = LogId::new(entry.term, Index(index));
        }
    }

    is_reached |= matches!(until, Until::Revision(wanted) if state.revision() >= wanted);
    Ok((Restored { state, last: (last.term.0, last.index.0), ensemble_id, from, others: Vec::new() }, is_reached))
}

fn read_snapshot(store: &mut dyn ObjectStore, object: Object, protocols: &[Arc<dyn Protocol>]) -> io::Result<State> {
    let name = object.name();
    let mut source = BufReader::with_capacity(READ_AHEAD, open(store, &name)?);
    let (meta, state) = load_stream(&mut source, &specs(protocols)).map_err(|problem| named(&name, &problem))?;
    if meta.last.index.0 != object.last() {
        return Err(io::Error::other(format!("{name} is of entry {}", meta.last.index.0)));
    }
    Ok(state)
}

/// The replay has run out of entries in `own`. Checks that the target is reached, and that no archive has later ones.
fn check_end(own: &Listing, all: &[Listing], restored: &Restored, until: Until) -> Result<(), RestoreError> {
    let ensemble = restored.ensemble_id;
    let end = restored.point();
    for listing in std::iter::once(own).chain(all) {
        listing.refuse_renamed(ensemble, end.index)?;
        if let Some(missing) = listing.missing_after(ensemble, end.index) {
            let snapshots = all.iter().flat_map(|listing| points(&listing.objects, ensemble));
            let after = snapshots.filter(|point| point.index > end.index).min_by_key(|point| point.index);
            return Err(RestoreError::Gap { before: end, after, missing });
        }
    }

    if let Err(problem) = &own.newest {
        let advice =
            format!("Without it, deleted objects may go unnoticed. Use --at {} for the last moment", end.revision);
        return Err(own.failure(format!("{problem}. {advice}")).into());
    }

    match until {
        Until::Revision(wanted) => Err(RestoreError::Failed(io::Error::other(format!(
            "revision {wanted} is not in the backup, which ends at revision {} (entry {})",
            end.revision, end.index
        )))),
        Until::UnixMilliseconds(wanted) if wanted > end.unix_milliseconds => Err(RestoreError::Ended { end }),
        _ => Ok(()),
    }
}

/// The newest snapshot at or before the target.
fn choose(objects: &[Object], ensemble: u64, until: Until) -> Option<Object> {
    let early_enough = points(objects, ensemble).filter(|point| match until {
        Until::Newest => true,
        Until::Revision(wanted) => point.revision <= wanted,
        Until::UnixMilliseconds(wanted) => point.unix_milliseconds <= wanted,
    });
    let RestorePoint { index, revision, unix_milliseconds } = early_enough.max_by_key(|point| point.index)?;
    Some(Object::Snapshot { ensemble, index, revision, time_milliseconds: unix_milliseconds })
}

/// The error that explains why no member has a snapshot at or before the target.
fn no_start(listings: &[Listing], ensemble: u64, until: Until) -> io::Error {
    let lost = listings.iter().find_map(|listing| Some((listing, choose(&listing.lost, ensemble, until)?)));
    if let Some((listing, object)) = lost {
        return listing.failure(format!("{}: the full copy is missing", object.name()));
    }
    let snapshots = listings.iter().flat_map(|listing| points(&listing.objects, ensemble));
    io::Error::other(match snapshots.min_by_key(|point| point.index) {
        None => format!("it has no snapshot of cluster {ensemble:016x}. --ensemble selects another cluster"),
        Some(RestorePoint { revision, unix_milliseconds, .. }) => {
            format!(
                "it begins later: with revision {revision}, at {unix_milliseconds} ms since 1970. --list shows whether another \
                 cluster has this moment, and --ensemble selects it"
            )
        }
    })
}

/// Applies the deltas up to the target. Returns false if it stopped at a delta after the target.
fn apply(state: &mut State, deltas: &[bytes::Bytes], until: Until) -> io::Result<bool> {
    for bytes in deltas {
        let delta = Delta::decode(bytes).map_err(io::Error::other)?;
        let too_late = match until {
            Until::Newest => false,
            Until::Revision(wanted) => delta.claims_revision() && delta.prepared_on() >= wanted,
            Until::UnixMilliseconds(wanted) => delta.time_milliseconds() > wanted,
        };
        if too_late {
            return Ok(false);
        }
        state.apply(bytes).map_err(io::Error::other)?;
    }
    Ok(true)
}
