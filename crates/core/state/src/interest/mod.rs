//! The index that finds the watchers (*subscribers*) of a changed key. An *interest* is an exact key, a prefix or a
//! range in one table. A *subscription* is a pair of an interest and a subscriber.
//!
//! Exact keys and prefixes share one trie, so one walk finds both. Its time depends only on the key's length and the
//! number of matches. Ranges are in an interval tree, where a search visits O(log n) nodes for each match.
//!
//! Matches come in a deterministic order: prefixes from the shortest to the longest, then the exact key, then ranges by
//! start and end. Subscribers of the same interest are sorted by their `Ord`.

mod intervals;
mod subscribers;
mod trie;

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::table::TableId;
use intervals::Intervals;
use trie::{Reach, Trie};

/// The set of keys that a subscriber watches.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Interest {
    /// One key.
    Exact(Bytes),
    /// All keys with this prefix. The empty prefix matches every key.
    Prefix(Bytes),
    /// All keys from the first, included, to the second, excluded; to the end of the table if there is no second.
    Range(Bytes, Option<Bytes>),
}

impl Interest {
    /// Whether a key is in the set.
    pub fn contains(&self, key: &[u8]) -> bool {
        match self {
            Interest::Exact(exact) => key == exact,
            Interest::Prefix(prefix) => key.starts_with(prefix),
            Interest::Range(start, end) => key >= start && end.as_ref().is_none_or(|end| key < end),
        }
    }
}

/// The subscriptions of all tables. `W` is a small value that identifies a subscriber.
#[derive(Clone, Debug)]
pub struct InterestIndex<W> {
    tables: BTreeMap<TableId, Interests<W>>,
    subscriptions: usize,
}

#[derive(Clone, Debug)]
struct Interests<W> {
    keys: Trie<W>,
    ranges: Intervals<W>,
    subscriptions: usize,
}

impl<W: Ord> InterestIndex<W> {
    /// Creates an empty index.
    pub fn new() -> InterestIndex<W> {
        InterestIndex { tables: BTreeMap::new(), subscriptions: 0 }
    }

    /// How many subscriptions there are.
    pub fn len(&self) -> usize {
        self.subscriptions
    }

    /// Whether there is no subscription.
    pub fn is_empty(&self) -> bool {
        self.subscriptions == 0
    }

    /// Whether any subscription is for keys of this table.
    pub fn has_table(&self, table: TableId) -> bool {
        self.tables.get(&table).is_some_and(|interests| interests.subscriptions > 0)
    }

    /// Adds a subscription. `false` if this subscriber has this interest already.
    pub fn insert(&mut self, table: TableId, interest: &Interest, subscriber: W) -> bool {
        let interests = self.tables.entry(table).or_insert_with(Interests::new);
        let added = match interest {
            Interest::Exact(key) => interests.keys.insert(key, Reach::Exact, subscriber),
            Interest::Prefix(key) => interests.keys.insert(key, Reach::Prefix, subscriber),
            Interest::Range(start, end) => interests.ranges.insert(start, end.as_deref(), subscriber),
        };
        interests.subscriptions += usize::from(added);
        self.subscriptions += usize::from(added);
        added
    }

    /// Removes a subscription. Returns whether it existed.
    pub fn remove(&mut self, table: TableId, interest: &Interest, subscriber: &W) -> bool {
        let Some(interests) = self.tables.get_mut(&table) else {
            return false;
        };
        let removed = match interest {
            Interest::Exact(key) => interests.keys.remove(key, Reach::Exact, subscriber),
            Interest::Prefix(key) => interests.keys.remove(key, Reach::Prefix, subscriber),
            Interest::Range(start, end) => interests.ranges.remove(start, end.as_deref(), subscriber),
        };
        interests.subscriptions -= usize::from(removed);
        self.subscriptions -= usize::from(removed);
        removed
    }

    /// Calls `visit` for each subscription that matches a key, in the order that the module describes. A subscriber is
    /// visited once for each matching interest.
    pub fn matching<'a>(&'a self, table: TableId, key: &[u8], mut visit: impl FnMut(&'a W)) {
        if let Some(interests) = self.tables.get(&table) {
            interests.keys.matching(key, &mut visit);
            interests.ranges.matching(key, &mut visit);
        }
    }
}

impl<W: Ord> Default for InterestIndex<W> {
    fn default() -> Self {
        InterestIndex::new()
    }
}

impl<W: Ord> Interests<W> {
    fn new() -> Interests<W> {
        Interests { keys: Trie::new(), ranges: Intervals::new(), subscriptions: 0 }
    }
}

/// Adds a subscriber to a sorted list. Returns whether the subscriber is new.
fn add<W: Ord>(subscribers: &mut Vec<W>, subscriber: W) -> bool {
    match subscribers.binary_search(&subscriber) {
        Ok(_) => false,
        Err(position) => {
            // Reserve no spare capacity: most keys have one subscriber, and there may be very many keys.
            if subscribers.is_empty() {
                subscribers.reserve_exact(1);
            }
            subscribers.insert(position, subscriber);
            true
        }
    }
}

/// Removes a subscriber from a sorted list, and returns whether it was present. An emptied list frees its memory.
fn take<W: Ord>(subscribers: &mut Vec<W>, subscriber: &W) -> bool {
    let Ok(position) = subscribers.binary_search(subscriber) else {
        return false;
    };
    subscribers.remove(position);
    if subscribers.is_empty() {
        *subscribers = Vec::new();
    }
    true
}

#[cfg(test)]
mod tests;
