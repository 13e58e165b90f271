//! A simple reference model of the state, for comparison in tests. It keeps all row versions and changes in lists.
//!
//! In the model, a compaction removes no data. It only raises the *compaction point*, below which reads must fail.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Bound, RangeBounds};

use crate::history::OldVersions;
use crate::{Change, ChangeKind, Changes, History, HistoryError, LeaseId, Row, State, TableId};

use super::script::{Bounds, EVENTS, KEPT};

pub(super) const TABLES: [TableId; 2] = [KEPT, EVENTS];

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ModelRow {
    created: u64,
    modified: u64,
    version: u64,
    pub(super) lease: i64,
    value: Vec<u8>,
}

impl ModelRow {
    fn of(row: &Row) -> ModelRow {
        ModelRow {
            created: row.created(),
            modified: row.modified(),
            version: row.version(),
            lease: row.lease().0,
            value: row.value().to_vec(),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Event {
    revision: u64,
    table: TableId,
    key: Vec<u8>,
    before: Option<ModelRow>,
    after: Option<ModelRow>,
}

type Versions = Vec<(u64, Option<ModelRow>)>;

#[derive(Clone, Debug, Default)]
pub(super) struct Model {
    pub(super) revision: u64,
    /// The compaction points, in the order of [`TABLES`].
    pub(super) compacted: [u64; 2],
    /// The compaction point that all protocols share.
    pub(super) shared_point: u64,
    versions: BTreeMap<(TableId, Vec<u8>), Versions>,
    /// TTL, remaining TTL and owner, by lease ID.
    pub(super) leases: BTreeMap<i64, (u64, u64, u8)>,
    events: Vec<Event>,
    times: Vec<(u64, u64)>,
}

impl Model {
    pub(super) fn new() -> Model {
        Model { revision: 1, ..Model::default() }
    }

    pub(super) fn row(&self, table: TableId, key: &[u8]) -> Option<&ModelRow> {
        self.row_at(table, key, self.revision)
    }

    fn row_at(&self, table: TableId, key: &[u8], revision: u64) -> Option<&ModelRow> {
        let versions = self.versions.get(&(table, key.to_vec()))?;
        versions.iter().rev().find(|(of, _)| *of <= revision)?.1.as_ref()
    }

    pub(super) fn put(&mut self, table: TableId, key: &[u8], value: &[u8], lease: i64) {
        let before = self.row(table, key).cloned();
        let row = ModelRow {
            created: before.as_ref().map_or(self.revision, |row| row.created),
            modified: self.revision,
            version: before.as_ref().map_or(1, |row| row.version + 1),
            lease,
            value: value.to_vec(),
        };
        self.record(table, key, before, Some(row));
    }

    pub(super) fn delete(&mut self, table: TableId, key: &[u8]) {
        if let Some(before) = self.row(table, key).cloned() {
            self.record(table, key, Some(before), None);
        }
    }

    fn record(&mut self, table: TableId, key: &[u8], before: Option<ModelRow>, after: Option<ModelRow>) {
        let revision = self.revision;
        self.versions.entry((table, key.to_vec())).or_default().push((revision, after.clone()));
        let before = before.filter(|_| table == KEPT);
        self.events.push(Event { revision, table, key: key.to_vec(), before, after });
    }

    pub(super) fn attached(&self, lease: i64) -> Vec<(TableId, Vec<u8>)> {
        let attached = |(table, key): &&(TableId, Vec<u8>)| self.row(*table, key).is_some_and(|row| row.lease == lease);
        self.versions.keys().filter(attached).cloned().collect()
    }

    pub(super) fn revoke(&mut self, lease: i64) {
        for (table, key) in self.attached(lease) {
            self.delete(table, &key);
        }
        self.leases.remove(&lease);
    }

    pub(super) fn changed_since(&self, before: &Model) -> bool {
        self.events.len() > before.events.len()
    }

    /// Records the time of the current revision, at the end of its transaction.
    pub(super) fn sealed(&mut self, time: u64) {
        self.times.push((self.revision, time));
    }

    pub(super) fn rows_at(&self, table: TableId, from: Bound<&[u8]>, to: Bound<&[u8]>, revision: u64) -> Rows {
        let keys = self.versions.keys().filter(|(of, key)| *of == table && inside(key, from, to));
        keys.filter_map(|(_, key)| Some((key.clone(), self.row_at(table, key, revision)?.clone()))).collect()
    }

    /// Asserts that a state matches this model at every revision that is not compacted.
    pub(super) fn assert_shown_by(&self, state: &State, bounds: &[Bounds]) {
        assert_eq!((state.revision(), TABLES.map(|table| state.compacted_of(table))), (self.revision, self.compacted));
        state.check();
        for table in TABLES {
            self.assert_table(state, table, bounds);
        }
        self.assert_leases(state);
        self.assert_feed(state);
        for (from, to) in bounds {
            self.assert_past(state, from.as_ref().map(Vec::as_slice), to.as_ref().map(Vec::as_slice));
        }
    }

    fn assert_table(&self, state: &State, table: TableId, bounds: &[Bounds]) {
        let all = self.rows_at(table, Bound::Unbounded, Bound::Unbounded, self.revision);
        assert_eq!(state.len(table), all.len());
        let mut bytes = 0;
        for (key, row) in &all {
            let found = state.get(table, key).expect("the model has this row");
            assert_eq!(ModelRow::of(found), *row);
            assert_eq!(found.value_bytes(), row.value);
            bytes += (key.len() + found.encoded().len()) as u64;
        }
        assert_eq!(state.table_bytes(table), bytes);
        for (from, to) in bounds {
            let from = from.as_ref().map(Vec::as_slice);
            let to = to.as_ref().map(Vec::as_slice);
            let expected = self.rows_at(table, from, to, self.revision);
            let mut range = state.range(table, from, to);
            let mut found = Vec::new();
            while let Some((key, row)) = range.next() {
                found.push((key.to_vec(), ModelRow::of(row)));
            }
            assert_eq!(found, expected);
            assert_eq!(state.count(table, from, to), expected.len());
        }
    }

    fn assert_past(&self, state: &State, from: Bound<&[u8]>, to: Bound<&[u8]>) {
        let [point, _] = self.compacted;
        for revision in point..=self.revision {
            let expected = self.rows_at(KEPT, from, to, revision);
            let mut range = state.range_at(KEPT, from, to, revision).expect("not compacted");
            let mut found = Vec::new();
            while let Some((key, row)) = range.next() {
                found.push((key.to_vec(), ModelRow::of(row)));
            }
            assert_eq!(found, expected, "at revision {revision} of {}", self.revision);
            assert_eq!(state.count_at(KEPT, from, to, revision), Ok(expected.len()));
            let later = self.events.iter().filter(|event| event.table == KEPT && event.revision > revision);
            let changed = later
                .filter(|event| RangeBounds::<[u8]>::contains(&(from, to), &event.key[..]))
                .map(|event| event.revision)
                .min();
            assert_eq!(state.first_change_after(KEPT, from, to, revision), Ok(changed), "after revision {revision}");
            for (_, key) in self.versions.keys().filter(|(table, _)| *table == KEPT) {
                let row = state.get_at(KEPT, key, revision).expect("not compacted");
                assert_eq!(row.map(ModelRow::of).as_ref(), self.row_at(KEPT, key, revision));
            }
        }
        let future = Err(HistoryError::Future { revision: self.revision });
        assert_eq!(state.get_at(KEPT, b"", self.revision + 1), future);
        if point > 0 {
            let compacted = HistoryError::Compacted { compacted: point };
            assert_eq!(state.get_at(KEPT, b"", point - 1), Err(compacted));
            assert_eq!(state.range_at(KEPT, from, to, point - 1).err(), Some(compacted));
            assert_eq!(state.count_at(KEPT, from, to, point - 1), Err(compacted));
        }
    }

    fn assert_feed(&self, state: &State) {
        let events = |changes: Changes<'_>| changes.map(|change| event_of(&change)).collect::<Vec<Event>>();
        let mut sorted = self.events.clone();
        sorted.sort_by_key(|event| (event.revision, event.table));
        for from in 0..=self.revision + 1 {
            let expected = |tables: &[TableId], compacted: u64| {
                let matching = sorted.iter().filter(|event| event.revision >= from && tables.contains(&event.table));
                if from < compacted {
                    Err(HistoryError::Compacted { compacted })
                } else {
                    Ok(matching.cloned().collect())
                }
            };
            let highest = self.compacted[0].max(self.compacted[1]);
            assert_eq!(state.changes(from).map(events), expected(&TABLES, highest), "changes from {from}");
            for (table, point) in TABLES.into_iter().zip(self.compacted) {
                assert_eq!(state.changes_of(table, from).map(events), expected(&[table], point), "{table} from {from}");
            }
        }
        assert_eq!(state.histories().count(), 2);
        for (index, (table, point)) in TABLES.into_iter().zip(self.compacted).enumerate() {
            self.assert_retained(state, index, table, point);
        }
    }

    /// Asserts that the state's history at `index` holds the changes of `table` above `point`.
    fn assert_retained(&self, state: &State, index: usize, table: TableId, point: u64) {
        let history = state.histories().nth(index).expect("the history exists");
        let above = self.events.iter().filter(|event| event.revision > point && event.table == table);
        let changed: BTreeSet<(u64, TableId)> = above.map(|event| (event.revision, event.table)).collect();
        assert_eq!((history.revisions(), history.bytes() == 0), (changed.len(), changed.is_empty()));
        let is_within = |revision: u64, bytes: u64, revisions: usize| {
            let mut copy = state.clone();
            let mut transaction = copy.begin(0);
            if revision > point {
                transaction.compact_tables(history.table(), revision).expect("within the history");
            }
            transaction.finish();
            let left = copy.histories().nth(index).expect("the history exists");
            left.bytes() <= bytes && left.revisions() <= revisions
        };
        for (bytes, revisions) in [(0, 9), (300, 9), (1_000, 9), (3_000, 9), (u64::MAX, 2), (u64::MAX, usize::MAX)] {
            let target = history.revision_leaving(bytes, revisions);
            assert!(target >= point && is_within(target, bytes, revisions));
            assert!(target == point || !is_within(target - 1, bytes, revisions), "the target is not minimal");
        }
        for &(_, time) in &self.times {
            let is_before = |revision: &u64| self.times.iter().any(|(of, at)| of == revision && *at < time);
            let expected = changed.iter().map(|(revision, _)| *revision).rfind(is_before);
            assert_eq!(history.revision_before(time), expected, "before time {time}");
        }
    }

    fn assert_leases(&self, state: &State) {
        let found: Vec<_> = state
            .leases()
            .map(|(id, lease)| (id.0, (lease.ttl_milliseconds, lease.remaining_milliseconds, lease.owner)))
            .collect();
        let expected: Vec<_> = self.leases.iter().map(|(id, lease)| (*id, *lease)).collect();
        assert_eq!(found, expected);
        assert_eq!(state.lease_count(), expected.len());
        let mut attached = 0;
        for &id in self.leases.keys() {
            let mut rows = state.lease_rows(LeaseId(id));
            let mut found = Vec::new();
            while let Some((table, key)) = rows.next() {
                found.push((table, key.to_vec()));
            }
            attached += found.len();
            assert_eq!(found, self.attached(id));
        }
        assert_eq!(state.lease_store().attached_len(), attached);
    }
}

type Rows = Vec<(Vec<u8>, ModelRow)>;

fn event_of(change: &Change) -> Event {
    assert_eq!(change.kind == ChangeKind::Delete, change.after.is_none());
    Event {
        revision: change.revision,
        table: change.table,
        key: change.key.to_vec(),
        before: change.before.as_ref().map(ModelRow::of),
        after: change.after.as_ref().map(ModelRow::of),
    }
}

fn inside(key: &[u8], from: Bound<&[u8]>, to: Bound<&[u8]>) -> bool {
    let start_fits = match from {
        Bound::Included(from) => from <= key,
        Bound::Excluded(from) => from < key,
        Bound::Unbounded => true,
    };
    start_fits
        && match to {
            Bound::Included(to) => key <= to,
            Bound::Excluded(to) => key < to,
            Bound::Unbounded => true,
        }
}

/// Asserts that two states look the same to readers, and hold the same old versions once compacted ones are freed.
pub(super) fn assert_same(left: &State, right: &State) {
    assert_eq!(left.hash(), right.hash());
    assert_eq!(left.bytes(), right.bytes());
    assert_eq!(left.time_milliseconds(), right.time_milliseconds());
    assert_eq!(left.history_bytes(), right.history_bytes());
    let changes =
        |state: &State| -> Vec<Change> { state.changes(state.compacted()).expect("the compaction point").collect() };
    assert_eq!(changes(left), changes(right));
    let mut left = left.clone();
    let mut right = right.clone();
    assert_eq!((left.reclaim(usize::MAX), right.reclaim(usize::MAX)), (0, 0));
    for (position, spec) in left.specs().iter().enumerate() {
        assert_eq!(spec.history == History::Kept, left.tables()[position].past.is_some());
        let old_versions = |state: &State| state.tables()[position].past.as_ref().map(OldVersions::dump);
        assert_eq!(old_versions(&left), old_versions(&right), "old versions of {}", spec.name);
    }
}
