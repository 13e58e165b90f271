//! Restore points: the positions in the history of an ensemble that the object names of an archive show.

use super::Object;

/// Which moment is wanted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Until {
    /// The newest that there is.
    Newest,
    /// The last at which the state had this revision.
    Revision(u64),
    /// This one, by the leaders' clocks, in milliseconds since 1970: everything that was decided up to then.
    UnixMilliseconds(u64),
}

/// A moment that an archive gives back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RestorePoint {
    /// The entry behind which it is.
    pub index: u64,
    /// Its revision.
    pub revision: u64,
    /// The leader's time of the last change before it, in milliseconds since 1970.
    pub unix_milliseconds: u64,
}

/// The moments of an ensemble's snapshots.
pub(super) fn points(objects: &[Object], of: u64) -> impl Iterator<Item = RestorePoint> {
    objects.iter().filter_map(move |object| match *object {
        Object::Snapshot { ensemble, index, revision, time_milliseconds } if ensemble == of => {
            Some(RestorePoint { index, revision, unix_milliseconds: time_milliseconds })
        }
        _ => None,
    })
}

/// Up to which entry the entries of an ensemble follow this one without a hole. The objects come in the order of their names.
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
