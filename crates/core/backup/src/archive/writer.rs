//! Writer of an archive: appends entries in order, and begins a full copy where one is missing. It may not
//! know threads, clocks or where objects lie. After an error everything still waits that was not put there, and it may be asked
//! again.
//!
//! Entries go on while a full copy is under way. Invariant: **entries are reported only once a full copy before them is there.**

use std::io;

use bytes::Bytes;
use raft::{Entry, NodeId};
use tracing::warn;

use super::expiry::has_other_keys;
use super::newest::{NEWEST, Newest};
use super::outline::Outline;
use super::points::{points, reach};
use super::{Object, ObjectStore, encode_entries, named};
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
    /// The member has applied entries that do not come here.
    expects_no_entries: bool,
    /// The newest full copy is encrypted in another way than new objects are.
    has_other_keys: bool,
    is_copying: bool,
    /// The newest entry that can be restored.
    saved: u64,
    /// The content of the object `newest`, and whether it is still to be put.
    newest: Newest,
    is_newest_due: bool,
    is_newest_refused: bool,
    news: Vec<Archived>,
}

/// A full copy that was begun. Any thread can put it.
pub(super) struct FullCopy {
    pub(super) object: Object,
    /// The leader's time of its last change.
    pub(super) time_milliseconds: u64,
    pieces: Box<dyn Iterator<Item = Bytes> + Send>,
}

impl FullCopy {
    /// The result is for [`ArchiveWriter::finish_copy`].
    pub(super) fn put(mut self, store: &mut dyn ObjectStore) -> io::Result<u64> {
        let name = self.object.name();
        store.put(&name, &mut self.pieces).map_err(|problem| named(&name, &problem))
    }
}

/// How far an archive of one ensemble is.
struct Progress {
    ensemble: u64,
    /// What follows this entry is to be put there next.
    reached: u64,
    /// The leader's time of the newest state in it; 0 if that is of a time before the first change.
    newest_snapshot: u64,
    /// False until the full copy that these entries follow is there.
    is_restorable: bool,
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
            expects_no_entries: false,
            has_other_keys: false,
            is_copying: false,
            saved: 0,
            newest: Newest::default(),
            is_newest_due: false,
            is_newest_refused: false,
            news: Vec::new(),
        }
    }

    /// Whether no further entry can be put there before a full copy is begun, and none is under way.
    pub(super) fn is_broken_off(&self) -> bool {
        !self.is_copying && (self.left_out || self.progress.is_none())
    }

    pub(super) fn is_copying(&self) -> bool {
        self.is_copying
    }

    /// Whether the entries that were put last can be restored.
    pub(super) fn is_restorable(&self) -> bool {
        self.progress.as_ref().is_some_and(|progress| progress.is_restorable)
    }

    /// Whether they depend on a full copy that is under way.
    pub(super) fn awaits_copy(&self) -> bool {
        self.is_copying && !self.is_restorable()
    }

    /// The newest entry that can be restored; 0 until that is known.
    pub(super) fn saved(&self) -> u64 {
        self.saved
    }

    /// The member has applied entries that will not come here. A full copy takes their place.
    pub(super) fn expect_no_entries(&mut self) {
        self.expects_no_entries = true;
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
        let mut follows = self.taken == 0 || index == self.taken + 1;
        if let Some(progress) = self.progress.as_mut().filter(|_| self.waiting.is_empty() && index == self.saved + 1) {
            // A full copy has the entries that did not come.
            progress.reached = self.saved;
            follows = true;
        }
        self.taken = index;
        self.expects_no_entries = false;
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
        if !self.has_begun(view) {
            return Ok(());
        }
        let ensemble = view.members.ensemble_id;
        if self.progress.as_ref().is_none_or(|progress| progress.ensemble != ensemble) {
            self.progress = self.found(store, ensemble)?;
            self.compare(view);
        }
        if let Some(progress) = self.progress.as_mut().filter(|_| !self.waiting.is_empty()) {
            let first = self.first;
            let last = self.first + self.waiting.len() as u64 - 1;
            let object = Object::Entries { ensemble, first, last };
            let put = store.put(&object.name(), &mut std::iter::once(encode_entries(first - 1, &self.waiting)));
            let bytes = put.map_err(|problem| named(&object.name(), &problem))?;
            progress.reached = last;
            if progress.newest_snapshot == 0 {
                // The interval begins with the first change.
                progress.newest_snapshot = view.state.time_milliseconds();
            }
            if progress.is_restorable {
                self.saved = self.saved.max(last);
                self.news.push(Archived::Entries { last, bytes });
            }
            self.forget_waiting();
            self.newest.add(object);
            self.is_newest_due = true;
        }
        self.put_newest(store, view);
        Ok(())
    }

    /// Asks for a full copy if the newest moment can no longer be restored, as after a lifecycle rule or an emptied bucket.
    pub(super) fn verify(&mut self, store: &mut dyn ObjectStore) -> io::Result<()> {
        let Some(progress) = self.progress.as_ref().filter(|_| !self.is_copying && !self.left_out) else {
            return Ok(());
        };
        let objects = Outline::read(store)?.objects;
        let state = points(&objects, progress.ensemble).last();
        let reached = state.map_or(0, |state| reach(&objects, progress.ensemble, state.index));
        if reached < self.saved {
            warn!(
                "objects of the backup were deleted, writing a full copy. Check the lifecycle rules, and who else writes there"
            );
            self.saved = reached;
            self.left_out = true;
        }
        Ok(())
    }

    /// The number of the ensemble comes with one of the first entries.
    fn has_begun(&self, view: &View) -> bool {
        view.members.ensemble_id != 0 && (self.taken != 0 || self.expects_no_entries)
    }

    /// Its failure is none of the backup: some buckets refuse to overwrite an object.
    fn put_newest(&mut self, store: &mut dyn ObjectStore, view: &View) {
        if !std::mem::take(&mut self.is_newest_due) {
            return;
        }
        self.newest.time_milliseconds = view.state.time_milliseconds();
        let refusal = store.put(NEWEST, &mut std::iter::once(self.newest.encode())).err();
        if let Some(why) = refusal.as_ref().filter(|_| !self.is_newest_refused) {
            warn!("cannot write the object `{NEWEST}` of the backup: {why}. A restore may not notice deleted objects");
            // Once more, also if no entry follows.
            self.is_newest_due = true;
        }
        self.is_newest_refused = refusal.is_some();
    }

    /// How far the archive of this ensemble reaches already. Another member of the same name may have written it.
    fn found(&mut self, store: &mut dyn ObjectStore, ensemble: u64) -> io::Result<Option<Progress>> {
        let Outline { mut objects, run_ends, keys, .. } = Outline::read(store)?;
        objects.retain(|object| object.ensemble() == ensemble);
        self.has_other_keys = has_other_keys(&keys, &self.options);
        self.newest = Newest::default();
        let real = objects.iter().filter(|object| matches!(object, Object::Snapshot { .. })).chain(&run_ends);
        real.filter(|object| object.ensemble() == ensemble).for_each(|object| self.newest.add(*object));
        let Some(Object::Snapshot { index, time_milliseconds: newest_snapshot, .. }) = self.newest.state else {
            return Ok(None);
        };
        let reached = reach(&objects, ensemble, index);
        self.saved = reached;
        let ends = objects.iter().filter_map(|object| match *object {
            Object::Entries { last, .. } => Some(last),
            Object::Snapshot { .. } => None,
        });
        // The newest state may have been put there ahead of entries before it, and those may come again.
        let follows = ends.max().filter(|&end| !self.waiting.is_empty() && self.first <= end + 1);
        // Entries whose full copy never arrived lead nowhere.
        let is_restorable = |&end: &u64| {
            let state =
                objects.iter().rfind(|object| matches!(object, Object::Snapshot { index, .. } if *index <= end));
            state.is_some_and(|state| reach(&objects, ensemble, state.last()) >= end)
        };
        let reached = follows.filter(is_restorable).map_or(reached, |end| end.min(reached));
        Ok(Some(Progress { ensemble, reached, newest_snapshot, is_restorable: true }))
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
        if !self.has_begun(view) || self.is_copying {
            return false;
        }
        let Some(progress) = self.progress.as_ref().filter(|_| !self.left_out) else { return true };
        let interval = u64::try_from(self.options.snapshot_interval.as_millis()).unwrap_or(u64::MAX);
        // Also backwards: after a copy by a clock that was ahead, no further one would be due until that time.
        let passed = view.state.time_milliseconds().abs_diff(progress.newest_snapshot);
        let is_due = progress.newest_snapshot != 0 && passed >= interval;
        ((is_due || self.has_other_keys) && view.index >= self.saved)
            || (self.expects_no_entries && view.index > self.saved)
    }

    /// Begins a full copy of the present state. To be called behind [`put_entries`](ArchiveWriter::put_entries).
    pub(super) fn begin_copy(&mut self, view: &View) -> FullCopy {
        assert!(!self.is_copying, "one full copy is under way at a time");
        let ensemble = view.members.ensemble_id;
        let time_milliseconds = view.state.time_milliseconds();
        // Otherwise it may be ahead of entries that are still to come. They are put there all the same: they are the way to
        // every moment between.
        if self.is_broken_off() {
            let reached = view.index;
            let newest_snapshot = time_milliseconds;
            self.progress = Some(Progress { ensemble, reached, newest_snapshot, is_restorable: false });
            self.forget_waiting();
            self.left_out = false;
            self.taken = self.taken.max(reached);
        }
        self.is_copying = true;
        let object =
            Object::Snapshot { ensemble, index: view.index, revision: view.state.revision(), time_milliseconds };
        FullCopy { object, time_milliseconds, pieces: Box::new(backup_pieces(view, self.own)) }
    }

    /// The put of the full copy has ended.
    pub(super) fn finish_copy(&mut self, object: Object, result: &io::Result<u64>) {
        self.is_copying = false;
        let progress = self.progress.as_mut().expect("a full copy begins with a progress");
        let (Ok(bytes), Object::Snapshot { index, revision, time_milliseconds, .. }) = (result, object) else {
            // Entries without a full copy before them only take room.
            self.left_out |= !progress.is_restorable;
            return;
        };
        progress.is_restorable = true;
        if time_milliseconds != 0 {
            progress.newest_snapshot = time_milliseconds;
        }
        self.saved = self.saved.max(progress.reached).max(index);
        let reached = if std::mem::take(&mut self.expects_no_entries) { self.saved } else { progress.reached };
        self.newest.add(object);
        self.is_newest_due = true;
        self.has_other_keys = false;
        self.news.push(Archived::State { index, revision, reached, bytes: *bytes });
    }
}
