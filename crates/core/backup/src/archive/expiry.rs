//! Retention: deletes the objects that no restore within `backup.keep` needs. Also maintains the `keys-` object, which
//! identifies the encryption keys of the newest full copy (snapshot).

use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use super::outline::KEYS;
use super::points::points;
use super::{Object, ObjectStore, may_descend, named};
use crate::BackupOptions;

/// The most expired `entries` objects that one pass collects, to bound memory. Further passes delete the rest.
const DELETES_MAX: usize = 50_000;
/// Deleting stops after this number of consecutive failures. A bucket with object lock would refuse thousands.
const REFUSALS_MAX: usize = 16;
/// A time step up to this long between two full copies never counts as a clock jump.
const STEP_MIN: Duration = Duration::from_secs(3600);

fn keys_name(options: &BackupOptions) -> Option<String> {
    options.place.keys().map(|keys| format!("{KEYS}{keys:08x}"))
}

/// Whether the newest full copy may be encrypted in another way than new objects are. One restore could not read both.
pub(super) fn has_other_keys(names: &[String], options: &BackupOptions) -> bool {
    !names.iter().filter(|name| name.starts_with(KEYS)).eq(&keys_name(options))
}

/// Records the keys of the full copy that was just written. `names` must include all existing `keys-` objects.
pub(super) fn note_keys(store: &mut dyn ObjectStore, names: &[String], options: &BackupOptions) -> io::Result<()> {
    let own = keys_name(options);
    if let Some(own) = own.as_ref().filter(|own| !names.contains(own)) {
        store.put(own, &mut std::iter::empty()).map_err(|problem| named(own, &problem))?;
    }
    remove(store, names.iter().filter(|name| name.starts_with(KEYS) && Some(*name) != own.as_ref()).cloned())
}

/// Deletes these objects, and continues after a failure. Returns the first error.
pub(super) fn remove(store: &mut dyn ObjectStore, names: impl Iterator<Item = String>) -> io::Result<()> {
    let mut result = Ok(());
    let mut refusals = 0;
    for name in names {
        match store.remove(&name) {
            Err(problem) if problem.kind() != io::ErrorKind::NotFound => {
                result = result.and(Err(named(&name, &problem)));
                refusals += 1;
            }
            _ => refusals = 0,
        }
        if refusals == REFUSALS_MAX {
            break;
        }
    }
    result
}

/// The current time for retention, after a full copy at `now_milliseconds`. A clock that jumps ahead must not expire
/// the whole history at once. So the result is at most two snapshot intervals after the previous copy, or [`STEP_MIN`]
/// if that is longer.
///
/// A full store accepts no new copy until old ones expire. So the bound also advances by `failing_for`, the time for
/// which full copies have failed, by the monotonic clock.
pub(super) fn trusted_time(
    objects: &[Object],
    own: u64,
    now_milliseconds: u64,
    snapshot_interval: Duration,
    failing_for: Duration,
) -> u64 {
    let before =
        points(objects, own).map(|point| point.unix_milliseconds).filter(|time| *time < now_milliseconds).max();
    let step = snapshot_interval.saturating_mul(2).max(STEP_MIN).saturating_add(failing_for);
    let step = u64::try_from(step.as_millis()).unwrap_or(u64::MAX);
    before.map_or(now_milliseconds, |before| now_milliseconds.min(before.saturating_add(step)))
}

/// Deletes the objects for which `is_expired` holds. Snapshots go first, so that no snapshot is left with only a part
/// of its entries.
pub(super) fn remove_expired(store: &mut dyn ObjectStore, is_expired: impl Fn(&Object) -> bool) -> io::Result<()> {
    loop {
        let mut expired = Vec::new();
        let mut is_all = true;
        store.visit(&mut |name| match Object::parse(name).filter(&is_expired) {
            Some(Object::Entries { .. }) if expired.len() >= DELETES_MAX => is_all = false,
            object => expired.extend(object),
        })?;
        expired.sort_unstable();
        remove(store, expired.into_iter().map(Object::name))?;
        if is_all {
            return Ok(());
        }
    }
}

/// Returns a predicate for expired objects, or `None` if no object can be expired. The newest snapshot that is older
/// than `keep` stays, with all later objects. A `keep` of zero keeps everything.
///
/// Another ensemble expires as a whole, and only if all its snapshots are older than `keep`. Their revisions must also
/// be far below those of `own`, as after a restore ([`may_descend`]).
///
/// `objects` are sorted, and include all snapshots. `now_milliseconds` is the time of the last change of the ensemble
/// `own`.
pub(super) fn expiry(
    objects: &[Object],
    own: u64,
    now_milliseconds: u64,
    keep: Duration,
) -> Option<impl Fn(&Object) -> bool + use<>> {
    let keep = u64::try_from(keep.as_millis()).unwrap_or(u64::MAX);
    if keep == 0 {
        return None;
    }
    let oldest = now_milliseconds.checked_sub(keep)?;

    let mut begin = None;
    let mut old_times = BTreeSet::new();
    let mut kept = BTreeSet::new();
    // If a snapshot with an old time follows a recent one, a clock was set back. That snapshot does not count as old.
    let mut follows_recent = false;
    for object in objects {
        let Object::Snapshot { ensemble, index, revision, time_milliseconds } = *object else { break };
        if time_milliseconds > oldest {
            kept.insert(ensemble);
            follows_recent |= ensemble == own && time_milliseconds <= now_milliseconds;
        } else if ensemble == own && !follows_recent {
            begin = Some((index, revision));
            old_times.insert(time_milliseconds);
        }
    }
    let (begin, revision) = begin?;

    // Keep each ensemble that `own` cannot have been restored from. Its backup may be the last copy of its data.
    kept.extend(objects.iter().filter_map(|object| match *object {
        Object::Snapshot { ensemble, revision: other, .. } if !may_descend(revision, other) => Some(ensemble),
        _ => None,
    }));

    // The first snapshot of a restored ensemble has the time of its backup. So only a second snapshot older than `keep`
    // proves that the ensemble has run that long.
    let outlived_others = old_times.len() > 1;
    // Only ensembles in this listing may expire. One that appears later is new.
    let others: BTreeSet<u64> =
        objects.iter().map(|object| object.ensemble()).filter(|id| !kept.contains(id)).collect();

    Some(move |object: &Object| match *object {
        _ if object.ensemble() != own => outlived_others && others.contains(&object.ensemble()),
        Object::Snapshot { index, .. } => index < begin,
        Object::Entries { last, .. } => last <= begin,
    })
}

/// The expired objects among these names, in the order of their deletion.
#[cfg(test)]
pub(super) fn expired(names: &[String], own: u64, now_milliseconds: u64, keep: Duration) -> Vec<Object> {
    let mut objects: Vec<Object> = names.iter().filter_map(|name| Object::parse(name)).collect();
    objects.sort_unstable();
    let is_expired = expiry(&objects, own, now_milliseconds, keep);
    objects.retain(|object| is_expired.as_ref().is_some_and(|is_expired| is_expired(object)));
    objects
}
