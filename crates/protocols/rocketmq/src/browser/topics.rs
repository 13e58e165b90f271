//! Topics for the console, each with the queues of all its broker sets. The table is ordered by set, so a list merges the sets.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::ops::Bound::{Excluded, Included};

use frontend::view::browser::{Entry, Listing, Query, Row, Scan, Table};
use state::{Range, State};

use super::{SEEK_BYTES, SETS, SETS_TITLE, brokers};
use crate::tables::{self, Queues, READ, TOPICS, WRITE};

/// The next topic of a set: its name, the set's place in the list of sets, and its read and write queues.
type Head = Reverse<(Vec<u8>, usize, i32, i32)>;

/// The queues of one topic on all sets.
#[derive(Default)]
struct Totals {
    sets: usize,
    read: i64,
    write: i64,
}

impl Totals {
    fn add(&mut self, read: i32, write: i32) {
        self.sets += 1;
        self.read += i64::from(read);
        self.write += i64::from(write);
    }

    fn describe(&self, row: Row) -> Row {
        row.field("broker_sets", self.sets).field("read_queues", self.read).field("write_queues", self.write)
    }
}

/// One page of the topics in the order of their names. Like a route lookup, it begins with one seek for each set.
pub(super) fn list(state: &State, query: &Query) -> Listing {
    let mut scan = Scan::new(query);
    let start = scan.start();
    let range = |set: &String| state.range(TOPICS, Included(&tables::key(set, &start)), Excluded(&tables::end_of(set)));
    let mut ranges: Vec<_> = tables::sets(state).iter().map(range).collect();
    let mut heads: BinaryHeap<Head> = ranges.iter_mut().enumerate().filter_map(|(set, rows)| head(set, rows)).collect();
    while let Some(Reverse((name, ..))) = heads.peek().cloned()
        && name.starts_with(scan.prefix())
    {
        let mut totals = Totals::default();
        while heads.peek().is_some_and(|Reverse((next, ..))| *next == name)
            && let Some(Reverse((_, set, read, write))) = heads.pop()
        {
            totals.add(read, write);
            heads.extend(head(set, &mut ranges[set]));
        }
        if scan.offer_at(&name, &name, &[], |row| totals.describe(row)).is_break() {
            break;
        }
        scan.charge(totals.sets * (SEEK_BYTES + name.len()));
    }
    scan.finish()
}

fn head(set: usize, rows: &mut Range<'_, state::Row>) -> Option<Head> {
    let (key, row) = rows.next()?;
    let queues: Queues = tables::decode(row.value());
    Some(Reverse((tables::parts(key).1.to_vec(), set, queues.read, queues.write)))
}

/// One page of the topics, once for each set.
pub(super) fn list_routes(state: &State, query: &Query) -> Listing {
    let mut scan = Scan::new(query);
    scan.table_by_key(state, TOPICS, |key, stored| {
        let (set, topic) = tables::parts(key);
        Some(route_row(Row::new(topic), set, stored))
    });
    scan.finish()
}

/// Adds the queues of a topic on one set.
pub(super) fn route_row(row: Row, set: &str, stored: &state::Row) -> Row {
    let queues: Queues = tables::decode(stored.value());
    row.field("set", set)
        .field("read_queues", queues.read)
        .field("write_queues", queues.write)
        .field("readable", queues.permissions & READ != 0)
        .field("writable", queues.permissions & WRITE != 0)
}

/// A topic with its route.
pub(super) fn read(state: &State, name: &str) -> Option<Entry> {
    if !tables::is_name(name) {
        return None;
    }
    let mut totals = Totals::default();
    let mut routes = Vec::new();
    for set in tables::sets(state) {
        if let Some(stored) = state.get(TOPICS, &tables::key(&set, name.as_bytes())) {
            let queues: Queues = tables::decode(stored.value());
            totals.add(queues.read, queues.write);
            routes.push((set, stored));
        }
    }
    let rows = routes.iter().map(|(set, stored)| {
        let row = route_row(Row::new(set), set, stored);
        row.severity(brokers::severity(state, set)).link(SETS, set)
    });
    (totals.sets > 0).then(|| Entry::of(totals.describe(Row::new(name))).table(Table::new(SETS, SETS_TITLE, rows)))
}
