//! Drawing the blocks of a snapshot from a state.
//!
//! The writer holds a clone of the state and remembers only the last key it wrote: each block finds its place anew,
//! which costs one descent for some 64 KiB.

use std::ops::Bound;

use bytes::Bytes;

use super::chain::ChainWriter;
use super::parts::{Begin, End, TableClaim, put_begin, put_end, put_lease, put_row};
use super::{
    AFTER_DELETED, AFTER_HERE, AFTER_LIVE, BEFORE_EARLIER, BEFORE_HERE, BEFORE_NONE, BEGIN, CHANGE, END, FEED,
    HEADER_BYTES, LEASES, MOMENT, PAYLOAD_BYTES, ROWS,
};
use crate::codec::{put_counted, put_integer};
use crate::feed::{ChangeRef, Changes, Feed};
use crate::lease::LeaseId;
use crate::state::State;
use crate::table::{Table, TableSpec};

/// Or once it has so many changes: each is looked up among the live rows, and whoever draws a block may want to rest behind it.
const CHANGES: usize = 512;

/// The blocks of a snapshot, in order.
pub struct Blocks {
    state: State,
    place: Place,
    seals: ChainWriter,
    /// The block before. Its memory is taken again if nobody else holds it any more.
    last: Bytes,
}

/// What comes next.
enum Place {
    Begin,
    /// Rows of the table at this position behind this key.
    Rows {
        position: usize,
        after: Option<Vec<u8>>,
    },
    Leases {
        after: Option<LeaseId>,
    },
    /// Changes from this one of this revision on.
    Feed {
        revision: u64,
        change: usize,
    },
    End,
    Done,
}

impl Blocks {
    pub(super) fn new(state: State) -> Blocks {
        Blocks { state, place: Place::Begin, seals: ChainWriter::default(), last: Bytes::new() }
    }

    /// One block, or nothing if the section that comes next is empty or at its end.
    fn step(&mut self) -> Option<Bytes> {
        let mut block = self.memory();
        block.resize(HEADER_BYTES, 0);
        let kind = match std::mem::replace(&mut self.place, Place::Done) {
            Place::Begin => self.begin(&mut block),
            Place::Rows { position, after } => self.rows(&mut block, position, after.as_deref()),
            Place::Leases { after } => self.leases(&mut block, after),
            Place::Feed { revision, change } => self.feed(&mut block, revision, change),
            Place::End => self.end(&mut block),
            Place::Done => return None,
        };
        (block.len() > HEADER_BYTES).then(|| self.close(block, kind))
    }

    /// An empty block.
    fn memory(&mut self) -> Vec<u8> {
        match std::mem::take(&mut self.last).try_into_mut() {
            Ok(mut last) => {
                last.clear();
                last.into()
            }
            Err(_) => Vec::new(),
        }
    }

    fn close(&mut self, mut block: Vec<u8>, kind: u8) -> Bytes {
        self.seals.close(&mut block, kind);
        self.last = Bytes::from(block);
        self.last.clone()
    }

    fn begin(&mut self, block: &mut Vec<u8>) -> u8 {
        // A release without an optional table reads the snapshot as long as there is nothing in that table.
        let tables = self.state.specs().iter().zip(self.state.tables());
        let named = tables.filter(|(spec, table)| !spec.id.is_optional() || !table.rows.is_empty());
        let claim = |(spec, table): (&TableSpec, &Table)| TableClaim::new(spec, table.rows.len() as u64);
        let revision = self.state.revision();
        let compacted = self.state.shared_compaction_point();
        let time_milliseconds = self.state.time_milliseconds();
        let own_points = self.state.own_points().collect();
        let begin = Begin { revision, compacted, time_milliseconds, tables: named.map(claim).collect(), own_points };
        put_begin(block, self.state.formats(), &begin);
        self.place = Place::Rows { position: 0, after: None };
        BEGIN
    }

    fn rows(&mut self, block: &mut Vec<u8>, position: usize, after: Option<&[u8]>) -> u8 {
        let Some(table) = self.state.tables().get(position) else {
            self.place = Place::Leases { after: None };
            return ROWS;
        };
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        let mut rows = table.rows.range(from, Bound::Unbounded);
        let mut last: Vec<u8> = Vec::new();
        self.place = Place::Rows { position: position + 1, after: None };
        while let Some((key, row)) = rows.next() {
            if block.len() == HEADER_BYTES {
                block.push(self.state.catalog().specs()[position].id.0);
            }
            put_row(block, &mut last, key, row.encoded());
            if block.len() >= PAYLOAD_BYTES {
                self.place = Place::Rows { position, after: Some(last) };
                break;
            }
        }
        ROWS
    }

    fn leases(&mut self, block: &mut Vec<u8>, after: Option<LeaseId>) -> u8 {
        self.place = Place::Feed { revision: self.state.shared_compaction_point(), change: 0 };
        for (id, lease) in self.state.lease_store().after(after) {
            put_lease(block, id, lease);
            if block.len() >= PAYLOAD_BYTES {
                self.place = Place::Leases { after: Some(id) };
                break;
            }
        }
        LEASES
    }

    fn feed(&mut self, block: &mut Vec<u8>, from_revision: u64, mut skipped: usize) -> u8 {
        self.place = Place::End;
        let mut changes = Changes::new(self.state.feeds(), |feed| feed.compacted().max(from_revision));
        let mut written = 0;
        while let Some(summary) = changes.summary() {
            let revision = summary.revision;
            if skipped == 0 {
                block.push(MOMENT);
                put_integer(block, revision);
                put_integer(block, summary.time_milliseconds);
                put_integer(block, summary.changes as u64);
            } else {
                changes.skip_within(revision, skipped);
            }
            for change in std::mem::take(&mut skipped) + 1..=summary.changes {
                self.change(block, revision, &changes.look().expect("the summary counted it").1);
                written += 1;
                if block.len() >= PAYLOAD_BYTES || written >= CHANGES {
                    let (revision, change) =
                        if change < summary.changes { (revision, change) } else { (revision + 1, 0) };
                    self.place = Place::Feed { revision, change };
                    return FEED;
                }
            }
        }
        FEED
    }

    fn change(&self, block: &mut Vec<u8>, revision: u64, change: &ChangeRef<'_>) {
        let live = self.state.get(change.table, change.key);
        let after = match change.after {
            None => AFTER_DELETED,
            Some(after) if live.is_some_and(|live| live.is_same(after)) => AFTER_LIVE,
            Some(_) => AFTER_HERE,
        };
        let earlier = self.state.compacted_of(change.table)..revision;
        let before = match change.before {
            None => BEFORE_NONE,
            Some(before) if earlier.contains(&before.modified()) => BEFORE_EARLIER,
            Some(_) => BEFORE_HERE,
        };
        block.extend_from_slice(&[CHANGE, after | before, change.table.0]);
        put_counted(block, &[change.key]);
        if let (BEFORE_HERE, Some(row)) = (before, change.before) {
            put_counted(block, &[row.encoded()]);
        }
        if let (AFTER_HERE, Some(row)) = (after, change.after) {
            put_counted(block, &[row.encoded()]);
        }
    }

    fn end(&mut self, block: &mut Vec<u8>) -> u8 {
        let changes = self.state.feeds().iter().map(Feed::count_changes).sum::<usize>() as u64;
        put_end(block, &End { hash: self.state.hash(), leases: self.state.lease_store().len() as u64, changes });
        END
    }
}

impl Iterator for Blocks {
    type Item = Bytes;

    fn next(&mut self) -> Option<Bytes> {
        while !matches!(self.place, Place::Done) {
            if let Some(block) = self.step() {
                return Some(block);
            }
        }
        None
    }
}
