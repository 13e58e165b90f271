//! Chooses the ensemble to restore if the user names none. An archive can hold several, because each restore starts a
//! new ensemble with a new ID. The *origin* of such an ensemble is the one whose backup it started from.

use std::collections::BTreeMap;
use std::io;

use raft::Body;
use state::Delta;

use super::entries::read_entries;
use super::listing::Listing;
use super::points::{Until, points};
use super::{Object, ObjectStore, may_descend, named};

/// A summary of one ensemble in the archive. Sorts by the time of the last change.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Ensemble {
    /// The time of its last change, in milliseconds since 1970.
    changed: u64,
    /// The revision of its newest snapshot.
    revision: u64,
    id: u64,
}

/// Returns the ID of the ensemble to restore, and the ID and last change time of each other one.
pub(super) fn wanted(listings: &[Listing], until: Until) -> io::Result<(u64, Vec<(u64, u64)>)> {
    let all = ensembles(listings)?;
    let Some((mut chosen, mut earlier)) = all.split_last() else {
        let advice = "use backup.folder or backup.url, and unpack compressed files";
        return Err(io::Error::other(format!("no snapshot in the backup: {advice}")));
    };

    // A subfolder of a member's archive may belong to an unrelated ensemble.
    if listings.len() > 1 && !listings[0].objects.is_empty() {
        let own = ensembles(&listings[..1])?.last().map_or(0, |own| own.id);
        let newest = chosen.id;
        if own != newest {
            return Err(io::Error::other(format!(
                "it holds the cluster {own:016x}, and a folder below it the newer cluster {newest:016x}. Select one by --ensemble"
            )));
        }
    }

    while let Some((before, rest)) = earlier.split_last() {
        let began = first_change(listings, chosen.id);
        // Two ensembles that ran at the same time are ambiguous. The exception is a test restore: an ensemble that was
        // restored from the chosen one, and stopped before it.
        let is_rival = |other: &&Ensemble| {
            began.is_some_and(|began| other.changed > began) && !may_descend(other.revision, chosen.revision)
        };
        if let Some(rival) = earlier.iter().find(is_rival) {
            return Err(io::Error::other(format!(
                "the clusters {:016x} and {:016x} ran at the same time, so the newer change may be that of a copy. Select one by --ensemble",
                rival.id, chosen.id
            )));
        }

        // A restored ensemble starts at the time of its backup, and lacks the later changes of its origin.
        let Until::UnixMilliseconds(time) = until else { break };
        let snapshots = listings.iter().flat_map(|listing| points(&listing.objects, chosen.id));
        let start = snapshots.map(|point| point.unix_milliseconds).min().unwrap_or(0);
        if time >= began.unwrap_or(start) || (time >= start && before.changed <= start) {
            break;
        }
        chosen = before;
        earlier = rest;
    }

    Ok((chosen.id, all.iter().filter(|other| *other != chosen).map(|other| (other.id, other.changed)).collect()))
}

/// All ensembles, sorted by their last change. Snapshot times are not enough, because a restored ensemble starts with
/// an old snapshot.
fn ensembles(listings: &[Listing]) -> io::Result<Vec<Ensemble>> {
    let mut found: BTreeMap<u64, Ensemble> = BTreeMap::new();
    for listing in listings {
        for object in listing.objects.iter().chain(&listing.lost) {
            let known = found.entry(object.ensemble()).or_default();
            known.id = object.ensemble();
            if let Object::Snapshot { revision, time_milliseconds, .. } = *object {
                known.changed = known.changed.max(time_milliseconds);
                known.revision = known.revision.max(revision);
            }
        }

        // The object `newest` records the time of the last change. That time counts even if all objects of its ensemble
        // are gone.
        if let Ok(noted) = &listing.newest {
            for object in noted.objects() {
                found
                    .entry(object.ensemble())
                    .and_modify(|known| known.changed = known.changed.max(noted.time_milliseconds));
            }
        }
    }

    let mut all: Vec<Ensemble> = found.into_values().collect();
    if all.len() > 1 {
        for known in &mut all {
            let Some(listing) = listings.iter().max_by_key(|listing| listing.reach(known.id)) else { continue };
            let changed = last_change(&mut *listing.place.read()?, listing, known.id);
            known.changed = changed.map_err(|problem| listing.failure(problem))?.max(known.changed);
        }
    }

    all.sort_unstable();
    Ok(all)
}

/// The time of the last change in the entries of an ensemble; 0 if there is none.
fn last_change(store: &mut dyn ObjectStore, listing: &Listing, of: u64) -> io::Result<u64> {
    for object in entries(listing, of).rev() {
        let times = times(store, object)
            .map_err(|problem| io::Error::other(format!("{problem}. --ensemble selects another cluster")))?;
        if let Some(last) = times.last() {
            return Ok(*last);
        }
    }
    Ok(0)
}

/// The time of the first change in the entries of an ensemble. An object that cannot be read fails only a restore that
/// needs it.
fn first_change(listings: &[Listing], of: u64) -> Option<u64> {
    let first = |listing: &Listing| {
        let mut store = listing.place.read().ok()?;
        entries(listing, of).map_while(|object| times(&mut *store, object).ok()).flatten().next()
    };
    listings.iter().filter_map(first).min()
}

fn entries(listing: &Listing, of: u64) -> impl DoubleEndedIterator<Item = Object> {
    listing
        .objects
        .iter()
        .copied()
        .filter(move |object| matches!(object, Object::Entries { ensemble, .. } if *ensemble == of))
}

/// The times of the changes in an object of entries.
fn times(store: &mut dyn ObjectStore, object: Object) -> io::Result<Vec<u64>> {
    let mut times = Vec::new();
    for entry in read_entries(store, object)? {
        let Body::Command(batch) = &entry.body else { continue };
        for bytes in &batch.deltas() {
            times.push(Delta::decode(bytes).map_err(|problem| named(&object.name(), &problem))?.time_milliseconds());
        }
    }
    Ok(times)
}
