//! A store with etcd's revisions and transactions, and a leader that watches it.

use std::collections::{BTreeMap, BTreeSet};

use serde::de::DeserializeOwned;

use crate::group::{Compare, Group, KeyValue, Limits, Outcome, Transaction};
use crate::keys::Key;
use crate::values;

pub(super) const GROUP: &str = "g";

#[derive(Clone, Debug)]
pub(super) struct Row {
    pub(super) value: String,
    pub(super) create_revision: u64,
    pub(super) mod_revision: u64,
    has_lease: bool,
}

fn key_value<'a>(key: &'a str, row: &'a Row) -> KeyValue<'a> {
    let Row { create_revision, mod_revision, has_lease, .. } = *row;
    KeyValue { key: key.as_bytes(), value: row.value.as_bytes(), create_revision, mod_revision, has_lease }
}

#[derive(Default)]
pub(super) struct Store {
    pub(super) rows: BTreeMap<String, Row>,
    pub(super) revision: u64,
    events: Vec<(u64, String, Option<Row>)>,
}

impl Store {
    pub(super) fn row(&self, key: Key<'_>) -> Option<&Row> {
        self.rows.get(&key.path(GROUP))
    }

    pub(super) fn read<T: DeserializeOwned>(&self, key: Key<'_>) -> Option<T> {
        values::decode(self.row(key)?.value.as_bytes())
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = KeyValue<'_>> {
        self.rows.iter().map(|(key, row)| key_value(key, row))
    }

    /// The worker and the shard of each assignment.
    pub(super) fn assignments(&self) -> Vec<(String, String)> {
        let pair = |key: &String| match Key::parse(key.as_bytes()) {
            Some((_, Key::Assignment { worker, shard })) => Some((worker.to_owned(), shard.to_owned())),
            _ => None,
        };
        self.rows.keys().filter_map(pair).collect()
    }

    /// Puts a key. A worker's key gets a lease.
    pub(super) fn put(&mut self, key: Key<'_>, value: &str) {
        self.put_with_lease(key, value, matches!(key, Key::Worker(_)));
    }

    pub(super) fn put_with_lease(&mut self, key: Key<'_>, value: &str, has_lease: bool) {
        self.revision += 1;
        self.write(key.path(GROUP), value.to_owned(), has_lease);
    }

    pub(super) fn delete(&mut self, key: Key<'_>) {
        self.commit(&Transaction { deletes: vec![key.path(GROUP)], ..Transaction::default() });
    }

    fn write(&mut self, key: String, value: String, has_lease: bool) {
        let create_revision = self.rows.get(&key).map_or(self.revision, |row| row.create_revision);
        let row = Row { value, create_revision, mod_revision: self.revision, has_lease };
        self.events.push((self.revision, key.clone(), Some(row.clone())));
        self.rows.insert(key, row);
    }

    pub(super) fn commit(&mut self, transaction: &Transaction) -> Outcome {
        let Transaction { compares, puts, deletes } = transaction;
        let keys: BTreeSet<&String> = puts.iter().map(|(key, _)| key).chain(deletes).collect();
        assert_eq!(keys.len(), puts.len() + deletes.len(), "a key is written twice: {transaction:?}");
        let holds = |compare: &Compare| match compare {
            Compare::ModRevision { key, revision } => self.rows.get(key).map_or(0, |it| it.mod_revision) == *revision,
            Compare::CreateRevision { key, revision } => {
                self.rows.get(key).map_or(0, |row| row.create_revision) == *revision
            }
        };
        if !compares.iter().all(holds) {
            return Outcome::Conflict;
        }
        self.revision += 1;
        puts.iter().for_each(|(key, value)| self.write(key.clone(), value.clone(), false));
        for key in deletes.iter().filter(|key| self.rows.remove(*key).is_some()) {
            self.events.push((self.revision, key.clone(), None));
        }
        Outcome::Committed { revision: self.revision }
    }
}

/// A group with its place in the store's history.
pub(super) struct Leader {
    pub(super) group: Group,
    seen_events: usize,
}

impl Leader {
    pub(super) fn new(store: &Store, limits: Limits, now: u64) -> Leader {
        let mut group = Group::new(GROUP, limits);
        store.keys().for_each(|key| group.put(key));
        group.advance(store.revision, now);
        Leader { group, seen_events: store.events.len() }
    }

    /// Takes the changes up to `revision`. Like a watch, it tells nothing of revisions without a change.
    pub(super) fn watch(&mut self, store: &Store, revision: u64, now: u64) {
        let mut last = None;
        for (revision, key, row) in store.events[self.seen_events..].iter().take_while(|event| event.0 <= revision) {
            match row {
                Some(row) => self.group.put(key_value(key, row)),
                None => self.group.delete(key.as_bytes(), *revision),
            }
            self.seen_events += 1;
            last = Some(*revision);
        }
        if let Some(revision) = last {
            self.group.advance(revision, now);
        }
    }
}
