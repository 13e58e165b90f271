//! The writer of an archive: batches entries into objects, and decides when a full copy (a snapshot) is needed. It has
//! no threads or clocks. After an error the entries stay pending, and the caller can retry.
//!
//! Entries are also uploaded during a full copy. Invariant: **entries are reported as backed up only once a full copy
//! before them is stored.**

use std::io;

use bytes::Bytes;
use raft::{Entry, NodeId};
use state::State;
use tracing::warn;

use super::expiry::has_other_keys;
use super::newest::{NEWEST, Newest};
use super::outline::Outline;
use super::points::{points, reach};
use super::{Object, ObjectStore, encode_entries, named};
use crate::BackupOptions;
use crate::backup_file::backup_pieces;
use member::Archived;
use node::{AppliedEntry as Applied, Batch, Handle, View};

/// Decides which objects to write to one member's archive.
pub(super) struct ArchiveWriter {
    own: NodeId,
    options: BackupOptions,
    /// `None` until the archive is listed, and while it has no snapshot of this ensemble.
    progress: Option<Progress>,
    /// The index of the newest entry that was accepted or dropped; 0 before the first.
    taken: u64,
    /// Consecutive entries that are not uploaded yet, from the index `first` on.
    waiting: Vec<Entry<Batch>>,
    first: u64,
    waiting_bytes: usize,
    /// Entries are missing after the pending ones, so only a full copy can continue the archive.
    has_gap: bool,
    /// The member has applied entries that the writer will never receive.
    expects_no_entries: bool,
    /// The newest full copy is encrypted in another way than new objects are.
    has_other_keys: bool,
    is_copying: bool,
    /// The newest entry that can be restored.
    saved: u64,
    /// The content of the object `newest`. It names the latest uploads, so that a restore notices if they are deleted.
    newest: Newest,
    /// The object `newest` must be uploaded again.
    is_newest_due: bool,
    /// The last upload of `newest` failed, and that failure is logged.
    is_newest_refused: bool,
    reports: Vec<Archived>,
}

/// The position of the member's published state. An upload must not hold the state itself: while the store is slow, it
/// would keep every row that writes replace.
#[derive(Clone, Copy)]
pub(super) struct Position {
    ensemble: u64,
    pub(super) index: u64,
    time_milliseconds: u64,
}

impl Position {
    pub(super) fn of(view: &View) -> Position {
        Position {
            ensemble: view.members.ensemble_id,
            index: view.index,
            time_milliseconds: view.state.time_milliseconds(),
        }
    }
}

/// A snapshot that is ready for upload, on any thread.
pub(super) struct FullCopy {
    pub(super) object: Object,
    /// The leader's time of its last change.
    pub(super) time_milliseconds: u64,
    pieces: Box<dyn Iterator<Item = io::Result<Bytes>> + Send>,
}

impl FullCopy {
    /// Lets the copy release `state`, from which it is made, when the member needs that memory.
    pub(super) fn piped(self, member: &Handle, state: &State) -> io::Result<FullCopy> {
        let mut pieces = self.pieces;
        let piped = member.backup(state, move |pipe| pieces.try_for_each(|piece| pipe.write_all(&piece?)))?;
        Ok(FullCopy { pieces: Box::new(piped), ..self })
    }

    /// Uploads the copy. Pass the result to [`ArchiveWriter::finish_copy`].
    pub(super) fn put(mut self, store: &mut dyn ObjectStore) -> io::Result<u64> {
        let name = self.object.name();
        store.put(&name, &mut self.pieces).map_err(|problem| named(&name, &problem))
    }
}

/// The writer's position in the archive of one ensemble.
struct Progress {
    ensemble: u64,
    /// The next upload continues after this index.
    reached: u64,
    /// The leader time of the newest snapshot, in milliseconds since 1970; 0 if it precedes the first change.
    newest_snapshot: u64,
    /// False until the full copy that precedes the uploaded entries is stored.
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
            has_gap: false,
            expects_no_entries: false,
            has_other_keys: false,
            is_copying: false,
            saved: 0,
            newest: Newest::default(),
            is_newest_due: false,
            is_newest_refused: false,
            reports: Vec::new(),
        }
    }

    /// Whether the archive can continue only with a full copy, and none is in progress.
    pub(super) fn needs_copy_to_continue(&self) -> bool {
        !self.is_copying && (self.has_gap || self.progress.is_none())
    }

    pub(super) fn is_copying(&self) -> bool {
        self.is_copying
    }

    /// Whether the entries that were put last can be restored.
    pub(super) fn is_restorable(&self) -> bool {
        self.progress.as_ref().is_some_and(|progress| progress.is_restorable)
    }

    /// Whether the latest uploaded entries depend on a full copy that is in progress.
    pub(super) fn awaits_copy(&self) -> bool {
        self.is_copying && !self.is_restorable()
    }

    /// The newest entry that can be restored; 0 until that is known.
    pub(super) fn saved(&self) -> u64 {
        self.saved
    }

    /// Records that the member has applied entries that the writer will never receive. A full copy replaces them.
    pub(super) fn expect_no_entries(&mut self) {
        self.expects_no_entries = true;
    }

    /// The index up to which the writer needs no more entries.
    pub(super) fn taken(&self) -> u64 {
        self.taken
    }

    /// Whether the pending entries fill an object.
    pub(super) fn is_full(&self) -> bool {
        self.waiting_bytes >= self.options.object_bytes
    }

    /// Takes the reports of the uploads since the last call.
    pub(super) fn take_reports(&mut self) -> Vec<Archived> {
        std::mem::take(&mut self.reports)
    }

    /// Accepts the next entry. Drops it if it follows a gap, or if the pending entries fill two objects. A full copy
    /// then replaces it.
    pub(super) fn take(&mut self, (index, entry): Applied) {
        if index <= self.taken {
            return;
        }
        let mut follows = self.taken == 0 || index == self.taken + 1;
        if let Some(progress) = &mut self.progress
            && self.waiting.is_empty()
            && index == self.saved + 1
        {
            // A full copy covers the entries that never arrived.
            progress.reached = self.saved;
            follows = true;
        }
        self.taken = index;
        self.expects_no_entries = false;
        if !follows || self.has_gap || self.waiting_bytes >= 2 * self.options.object_bytes {
            self.has_gap = true;
            return;
        }
        if self.waiting.is_empty() {
            self.first = index;
        }
        self.waiting_bytes += entry.weight();
        self.waiting.push(entry);
    }

    /// Uploads the pending entries as one object. `published` must include every accepted entry.
    ///
    /// # Errors
    /// The store fails.
    pub(super) fn put_entries(&mut self, store: &mut dyn ObjectStore, published: Position) -> io::Result<()> {
        if !self.has_begun(published) {
            return Ok(());
        }
        let ensemble = published.ensemble;
        if self.progress.as_ref().is_none_or(|progress| progress.ensemble != ensemble) {
            self.progress = self.read_progress(store, ensemble)?;
            self.reconcile_waiting(published);
        }

        if let Some(progress) = &mut self.progress
            && !self.waiting.is_empty()
        {
            let first = self.first;
            let last = self.first + self.waiting.len() as u64 - 1;
            let object = Object::Entries { ensemble, first, last };
            let put = store.put(&object.name(), &mut std::iter::once(Ok(encode_entries(first - 1, &self.waiting))));
            let bytes = put.map_err(|problem| named(&object.name(), &problem))?;

            progress.reached = last;
            if progress.newest_snapshot == 0 {
                // The snapshot interval starts with the first change.
                progress.newest_snapshot = published.time_milliseconds;
            }
            if progress.is_restorable {
                self.saved = self.saved.max(last);
                self.reports.push(Archived::Entries { last, bytes });
            }
            self.forget_waiting();
            self.newest.add(object);
            self.is_newest_due = true;
        }
        self.put_newest(store, published);
        Ok(())
    }

    /// Lists the store, and schedules a full copy if the newest saved entry can no longer be restored. A bucket's
    /// lifecycle rule or an operator may have deleted objects.
    pub(super) fn verify(&mut self, store: &mut dyn ObjectStore) -> io::Result<()> {
        if self.is_copying || self.has_gap {
            return Ok(());
        }
        let Some(progress) = &self.progress else { return Ok(()) };

        let objects = Outline::read(store)?.objects;
        let snapshot = points(&objects, progress.ensemble).last();
        let reached = snapshot.map_or(0, |snapshot| reach(&objects, progress.ensemble, snapshot.index));
        if reached < self.saved {
            warn!(
                "objects of the backup were deleted, writing a full copy. Check the lifecycle rules, and who else writes there"
            );
            self.saved = reached;
            self.has_gap = true;
        }
        Ok(())
    }

    /// Whether the place has lost one of the latest uploads. During a full copy, the answer waits for its end.
    pub(super) fn is_displaced(&self) -> io::Result<bool> {
        if self.is_copying {
            return Ok(false);
        }
        self.newest.objects().try_fold(false, |is_lost, object| Ok(is_lost || self.options.place.lacks(object)?))
    }

    /// Forgets what the store has. The next upload lists it, and a full copy follows unless it has all applied entries.
    pub(super) fn start_over(&mut self) {
        assert!(!self.is_copying, "a full copy ends in the archive in which it began");
        self.progress = None;
        self.newest = Newest::default();
        self.saved = 0;
        self.has_gap = true;
    }

    /// Whether there is data to back up. Object names need the ensemble's ID, which one of the first entries sets.
    fn has_begun(&self, published: Position) -> bool {
        published.ensemble != 0 && (self.taken != 0 || self.expects_no_entries)
    }

    /// Writes the object `newest`. A failure is only logged, because some buckets refuse to overwrite an object.
    fn put_newest(&mut self, store: &mut dyn ObjectStore, published: Position) {
        if !std::mem::take(&mut self.is_newest_due) {
            return;
        }
        self.newest.time_milliseconds = published.time_milliseconds;
        let refusal = store.put(NEWEST, &mut std::iter::once(Ok(self.newest.encode()))).err();
        if let Some(error) = &refusal
            && !self.is_newest_refused
        {
            warn!(
                "cannot write the object `{NEWEST}` of the backup: {error}. A restore may not notice deleted objects"
            );
            // Retry once, even if no entry follows.
            self.is_newest_due = true;
        }
        self.is_newest_refused = refusal.is_some();
    }

    /// Lists the store to find where this ensemble's archive ends. An earlier member of the same name may have written
    /// it.
    fn read_progress(&mut self, store: &mut dyn ObjectStore, ensemble: u64) -> io::Result<Option<Progress>> {
        let Outline { mut objects, run_ends, keys, .. } = Outline::read(store)?;
        objects.retain(|object| object.ensemble() == ensemble);
        self.has_other_keys = has_other_keys(&keys, &self.options);

        self.newest = Newest::default();
        let real = objects.iter().filter(|object| matches!(object, Object::Snapshot { .. })).chain(&run_ends);
        real.filter(|object| object.ensemble() == ensemble).for_each(|object| self.newest.add(*object));
        let Some(Object::Snapshot { index, time_milliseconds: newest_snapshot, .. }) = self.newest.snapshot else {
            return Ok(None);
        };

        let reached = reach(&objects, ensemble, index);
        self.saved = reached;

        let ends = objects.iter().filter_map(|object| match *object {
            Object::Entries { last, .. } => Some(last),
            Object::Snapshot { .. } => None,
        });
        // The newest snapshot may be ahead of the uploaded entries. If the pending entries fill that gap, continue
        // there.
        let follows = ends.max().filter(|&end| !self.waiting.is_empty() && self.first <= end + 1);
        // Entries cannot be restored if their full copy was never stored.
        let is_restorable = |&end: &u64| {
            let snapshot =
                objects.iter().rfind(|object| matches!(object, Object::Snapshot { index, .. } if *index <= end));
            snapshot.is_some_and(|snapshot| reach(&objects, ensemble, snapshot.last()) >= end)
        };
        let reached = follows.filter(is_restorable).map_or(reached, |end| end.min(reached));
        Ok(Some(Progress { ensemble, reached, newest_snapshot, is_restorable: true }))
    }

    /// Drops the pending entries that the archive already has, or all of them if they follow a gap.
    fn reconcile_waiting(&mut self, published: Position) {
        let Some(reached) = self.progress.as_ref().map(|progress| progress.reached) else { return };
        let stored = usize::try_from((reached + 1).saturating_sub(self.first)).unwrap_or(usize::MAX);
        let is_gap = !self.waiting.is_empty() && self.first > reached + 1;
        if is_gap || stored >= self.waiting.len() {
            self.forget_waiting();
        } else {
            self.waiting_bytes -= self.waiting.drain(..stored).map(|entry| entry.weight()).sum::<usize>();
            self.first += stored as u64;
        }
        // The published state includes all dropped entries. If the archive reaches it, there is no gap.
        self.has_gap = (self.has_gap || is_gap) && published.index > reached;
        self.taken = self.taken.max(reached);
    }

    fn forget_waiting(&mut self) {
        self.waiting.clear();
        self.waiting_bytes = 0;
    }

    /// Whether a full copy is due: the archive is empty or has a gap, the interval has passed, or the keys have
    /// changed.
    pub(super) fn is_copy_due(&self, published: Position) -> bool {
        if !self.has_begun(published) || self.is_copying {
            return false;
        }
        if self.has_gap {
            return true;
        }
        let Some(progress) = &self.progress else { return true };

        let interval = u64::try_from(self.options.snapshot_interval.as_millis()).unwrap_or(u64::MAX);
        // The difference is absolute. Otherwise a copy with a time in the future would block all copies until that
        // time.
        let passed = published.time_milliseconds.abs_diff(progress.newest_snapshot);
        let is_due = progress.newest_snapshot != 0 && passed >= interval;
        ((is_due || self.has_other_keys) && published.index >= self.saved)
            || (self.expects_no_entries && published.index > self.saved)
    }

    /// Begins a full copy of `view`. Call it after [`put_entries`](ArchiveWriter::put_entries).
    pub(super) fn begin_copy(&mut self, view: &View) -> FullCopy {
        assert!(!self.is_copying, "one full copy is under way at a time");
        let ensemble = view.members.ensemble_id;
        let time_milliseconds = view.state.time_milliseconds();
        // After a gap, the archive restarts at this copy. Without a gap, entries before the copy are still uploaded, so
        // that every revision in between can be restored.
        if self.needs_copy_to_continue() {
            let reached = view.index;
            let newest_snapshot = time_milliseconds;
            self.progress = Some(Progress { ensemble, reached, newest_snapshot, is_restorable: false });
            self.forget_waiting();
            self.has_gap = false;
            self.taken = self.taken.max(reached);
        }
        self.is_copying = true;
        let object =
            Object::Snapshot { ensemble, index: view.index, revision: view.state.revision(), time_milliseconds };
        FullCopy { object, time_milliseconds, pieces: Box::new(backup_pieces(view, self.own).map(Ok)) }
    }

    /// Records the result of a full copy's upload.
    pub(super) fn finish_copy(&mut self, object: Object, result: &io::Result<u64>) {
        self.is_copying = false;
        let progress = self.progress.as_mut().expect("`begin_copy` leaves `progress` set");
        let (Ok(bytes), Object::Snapshot { index, revision, time_milliseconds, .. }) = (result, object) else {
            // Stop uploading entries that no full copy precedes, because they cannot be restored.
            self.has_gap |= !progress.is_restorable;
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
        self.reports.push(Archived::State { index, revision, reached, bytes: *bytes });
    }
}
