//! Writer of an archive: appends entries in order, adds a snapshot where one is missing, and deletes expired objects. It may not
//! know threads, clocks or where objects lie. After an error everything still waits that was not put there, and it may be asked
//! again.

use std::io;
use std::time::Duration;

use raft::{Entry, NodeId};

use super::restore::reach;
use super::{Object, ObjectStore, encode_entries};
use crate::BackupOptions;
use crate::backup_file::backup_pieces;
use member::Archived;
use node::{AppliedEntry as Applied, Batch, View};

/// Bytes that make an object worth putting before its time.
const OBJECT_BYTES: usize = 4 << 20;
/// Bytes that wait at most; what comes then is left out.
const WAITING_BYTES_MAX: usize = 2 * OBJECT_BYTES;

/// Puts together what goes into an archive.
pub(super) struct ArchiveWriter {
    own: NodeId,
    options: BackupOptions,
    /// Unknown until the archive was looked at, and if it holds nothing of this ensemble.
    progress: Option<Progress>,
    /// The newest entry that was taken in or left out; 0 before the first.
    taken: u64,
    /// What is not there yet: entries that follow each other, from `first` on.
    waiting: Vec<Entry<Batch>>,
    first: u64,
    waiting_bytes: usize,
    /// Entries are missing behind those that wait: only a state can go on from here.
    left_out: bool,
    news: Vec<Archived>,
}

/// How far an archive of one ensemble is.
struct Progress {
    ensemble: u64,
    /// What follows this entry is to be put there next.
    reached: u64,
    /// The leader's time of the newest state in it; 0 if that is of a time before the first change.
    newest_snapshot: u64,
}

impl ArchiveWriter {
    pub(super) fn new(own: NodeId, options: BackupOptions) -> ArchiveWriter {
        ArchiveWriter {
            own,
            options,
            progress: None,
            taken: 0,
            waiting: Vec::new(),
            first: 0,
            waiting_bytes: 0,
            left_out: false,
            news: Vec::new(),
        }
    }

    /// Whether something should be put there before its time: much waits, or every moment until then is one that cannot be
    /// restored.
    pub(super) fn is_pressing(&self) -> bool {
        self.is_full() || self.left_out || self.progress.is_none()
    }

    /// Entries up to this one are of no use any more.
    pub(super) fn taken(&self) -> u64 {
        self.taken
    }

    /// Whether the entries that wait fill an object.
    pub(super) fn is_full(&self) -> bool {
        self.waiting_bytes >= OBJECT_BYTES
    }

    /// What was put there since this was last asked.
    pub(super) fn news(&mut self) -> Vec<Archived> {
        std::mem::take(&mut self.news)
    }

    /// Takes in the next entry, or leaves it out if entries are missing before it or too much waits.
    pub(super) fn take(&mut self, (index, entry): Applied) {
        if index <= self.taken {
            return;
        }
        let follows = self.taken == 0 || index == self.taken + 1;
        self.taken = index;
        if !follows || self.left_out || self.waiting_bytes >= WAITING_BYTES_MAX {
            self.left_out = true;
            return;
        }
        if self.waiting.is_empty() {
            self.first = index;
        }
        self.waiting_bytes += entry.weight();
        self.waiting.push(entry);
    }

    /// Puts the entries there that wait. `view` is at least as new as every entry that was taken in.
    ///
    /// # Errors
    /// The archive's own.
    pub(super) fn put_entries(&mut self, store: &mut dyn ObjectStore, view: &View) -> io::Result<()> {
        let ensemble = view.members.ensemble_id;
        if ensemble == 0 || self.taken == 0 {
            // Its number comes with one of the first entries.
            return Ok(());
        }
        if self.progress.as_ref().is_none_or(|progress| progress.ensemble != ensemble) {
            self.progress = self.found(store, ensemble)?;
            self.compare(view);
        }
        let Some(progress) = self.progress.as_mut().filter(|_| !self.waiting.is_empty()) else { return Ok(()) };
        let (first, last) = (self.first, self.first + self.waiting.len() as u64 - 1);
        let name = Object::Entries { ensemble, first, last }.name();
        let bytes = store.put(&name, &mut std::iter::once(encode_entries(first - 1, &self.waiting)))?;
        progress.reached = last;
        if progress.newest_snapshot == 0 {
            // The interval begins with the first change.
            progress.newest_snapshot = view.state.time_milliseconds();
        }
        self.forget_waiting();
        self.news.push(Archived::Entries { last, bytes });
        Ok(())
    }

    /// How far the archive of this ensemble reaches already.
    fn found(&self, store: &mut dyn ObjectStore, ensemble: u64) -> io::Result<Option<Progress>> {
        let objects = objects(store, ensemble)?;
        let newest = objects.iter().rev().find_map(|object| match *object {
            Object::Snapshot { index, time_milliseconds, .. } => Some((index, time_milliseconds)),
            Object::Entries { .. } => None,
        });
        let Some((index, newest_snapshot)) = newest else { return Ok(None) };
        let reached = reach(&objects, ensemble, index);
        let ends = objects.iter().filter_map(|object| match *object {
            Object::Entries { last, .. } => Some(last),
            Object::Snapshot { .. } => None,
        });
        // The newest state may have been put there ahead of entries before it, and those may come again.
        let follows = ends.max().filter(|&end| !self.waiting.is_empty() && self.first <= end + 1);
        let reached = follows.map_or(reached, |end| end.min(reached));
        Ok(Some(Progress { ensemble, reached, newest_snapshot }))
    }

    /// Forgets what waits and is there already, or is of no use because something is missing before it.
    fn compare(&mut self, view: &View) {
        let Some(reached) = self.progress.as_ref().map(|progress| progress.reached) else { return };
        let there = usize::try_from((reached + 1).saturating_sub(self.first)).unwrap_or(usize::MAX);
        let is_gap = !self.waiting.is_empty() && self.first > reached + 1;
        if is_gap || there >= self.waiting.len() {
            self.forget_waiting();
        } else {
            self.waiting_bytes -= self.waiting.drain(..there).map(|entry| entry.weight()).sum::<usize>();
            self.first += there as u64;
        }
        // Whatever was left out is part of the view.
        self.left_out = (self.left_out || is_gap) && view.index > reached;
        self.taken = self.taken.max(reached);
    }

    fn forget_waiting(&mut self) {
        self.waiting.clear();
        self.waiting_bytes = 0;
    }

    /// Whether a whole state is to be put there: nothing can follow what is there, or it is time for one.
    pub(super) fn lacks_state(&self, view: &View) -> bool {
        if view.members.ensemble_id == 0 || self.taken == 0 {
            return false;
        }
        let Some(progress) = self.progress.as_ref().filter(|_| !self.left_out) else { return true };
        let interval = u64::try_from(self.options.snapshot_interval.as_millis()).unwrap_or(u64::MAX);
        let due = progress.newest_snapshot.saturating_add(interval);
        progress.newest_snapshot != 0 && view.state.time_milliseconds() >= due && view.index >= progress.reached
    }

    /// Puts the present state there, and removes what is too old. To be called behind [`put_entries`](ArchiveWriter::put_entries).
    ///
    /// # Errors
    /// The archive's own.
    pub(super) fn put_state(&mut self, store: &mut dyn ObjectStore, view: &View) -> io::Result<()> {
        let (ensemble, time_milliseconds) = (view.members.ensemble_id, view.state.time_milliseconds());
        // First, for that may be what makes room.
        let removed = self.remove_old(store, ensemble, time_milliseconds);
        let revision = view.state.revision();
        let name = Object::Snapshot { ensemble, index: view.index, revision, time_milliseconds }.name();
        let bytes = store.put(&name, &mut backup_pieces(view, self.own))?;
        let before = self.progress.as_ref().filter(|_| !self.left_out).map(|progress| progress.reached);
        // It may be ahead of entries that are still to come. They are put there all the same: they are the way to every
        // moment between.
        let reached = before.unwrap_or(view.index);
        self.progress = Some(Progress { ensemble, reached, newest_snapshot: time_milliseconds });
        if before.is_none() {
            self.forget_waiting();
            self.left_out = false;
            self.taken = self.taken.max(reached);
        }
        self.news.push(Archived::State { index: view.index, revision, reached, bytes });
        removed
    }

    /// Removes what is not needed to restore any moment of the time that is to be kept.
    fn remove_old(&self, store: &mut dyn ObjectStore, ensemble: u64, now_milliseconds: u64) -> io::Result<()> {
        if self.options.keep == Duration::ZERO {
            return Ok(());
        }
        let keep = u64::try_from(self.options.keep.as_millis()).unwrap_or(u64::MAX);
        let Some(oldest) = now_milliseconds.checked_sub(keep) else { return Ok(()) };
        let objects = objects(store, ensemble)?;
        let begin = objects.iter().rev().find_map(|object| match *object {
            Object::Snapshot { index, time_milliseconds, .. } if time_milliseconds <= oldest => Some(index),
            _ => None,
        });
        let Some(begin) = begin else { return Ok(()) };
        for object in objects {
            let needed = match object {
                Object::Snapshot { index, .. } => index >= begin,
                Object::Entries { last, .. } => last > begin,
            };
            if !needed {
                store.remove(&object.name())?;
            }
        }
        Ok(())
    }
}

/// The objects of one ensemble, in the order of its log.
fn objects(store: &mut dyn ObjectStore, of: u64) -> io::Result<Vec<Object>> {
    let mut objects: Vec<Object> = store.list()?.iter().filter_map(|name| Object::parse(name)).collect();
    objects.retain(|object| match *object {
        Object::Snapshot { ensemble, .. } | Object::Entries { ensemble, .. } => ensemble == of,
    });
    objects.sort_by_key(|object| match *object {
        Object::Snapshot { index, .. } => index,
        Object::Entries { first, .. } => first,
    });
    Ok(objects)
}
