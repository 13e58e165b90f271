//! Restore points: the positions in an ensemble's history that an archive can restore, derived from its object names.
//!
//! The [parent module](super) defines the terms archive and object.

use super::Object;

/// The target of a restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Until {
    /// The newest state in the archive.
    Newest,
    /// The last state with this revision.
    Revision(u64),
    /// The state with all changes up to this time, in milliseconds since 1970 by the leaders' clocks.
    UnixMilliseconds(u64),
}

/// A point in an ensemble's history that can be restored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RestorePoint {
    /// The index of the last applied entry.
    pub index: u64,
    /// The revision of the state after that entry.
    pub revision: u64,
    /// The leader's time of the last change up to that entry, in milliseconds since 1970.
    pub unix_milliseconds: u64,
}

/// The restore points of the snapshots of the ensemble `of`.
pub(super) fn points(objects: &[Object], of: u64) -> impl Iterator<Item = RestorePoint> {
    objects.iter().filter_map(move |object| match *object {
        Object::Snapshot { ensemble, index, revision, time_milliseconds } if ensemble == of => {
            Some(RestorePoint { index, revision, unix_milliseconds: time_milliseconds })
        }
        _ => None,
    })
}

/// The index up to which entries of the ensemble `of` follow the index `from` without a gap. `objects` are sorted.
pub(super) fn reach(objects: &[Object], of: u64, from: u64) -> u64 {
    let mut reached = from;
    for object in objects {
        if let Object::Entries { ensemble, first, last } = *object
            && ensemble == of
            && first <= reached.saturating_add(1)
        {
            reached = reached.max(last);
        }
    }
    reached
}
