//! Encoding a state as the blocks of a snapshot.
//!
//! The writer holds a clone of the state, and remembers only the last key written. Each block seeks to that key again,
//! which costs one tree descent for about 64 KiB.

use std::ops::Bound;

use bytes::Bytes;

use super::chain::ChainWriter;
use super::parts::{Begin, End, TableHeader, put_begin, put_end, put_lease, put_row};
use super::{
    AFTER_DELETED, AFTER_HERE, AFTER_LIVE, BEFORE_EARLIER, BEFORE_HERE, BEFORE_NONE, BEGIN, CHANGE, END, FEED,
    HEADER_BYTES, LEASES, PAYLOAD_BYTES, REVISION, ROWS,
};
use crate::codec::{put_counted, put_integer};
use crate::feed::{ChangeRef, Changes, Feed};
use crate::lease::LeaseId;
use crate::state::State;
use crate::table::{Table, TableSpec};

/// The maximum number of changes in a block. Each change costs a lookup, and the caller can pause only between blocks.
const CHANGES_PER_BLOCK: usize = 512;

/// The blocks of a snapshot, in order.
pub struct Blocks {
    state: State,
    next: Position,
    chain: ChainWriter,
    /// The previous block. Its buffer is reused once the caller has dropped it.
    last: Bytes,
}

/// The start of the next block.
enum Position {
    Begin,
    /// The rows after the key `after`, in the table at `position`.
    Rows {
        position: usize,
        after: Option<Vec<u8>>,
    },
    Leases {
        after: Option<LeaseId>,
    },
    /// The feed, starting at the change with index `change` of `revision`.
    Feed {
        revision: u64,
        change: usize,
    },
    End,
    Done,
}

impl Blocks {
    pub(super) fn new(state: State) -> Blocks {
        Blocks { state, next: Position::Begin, chain: ChainWriter::default(), last: Bytes::new() }
    }

    /// One block, or nothing if the section that comes next is empty or at its end.
    fn step(&mut self) -> Option<Bytes> {
        let mut block = self.memory();
        block.resize(HEADER_BYTES, 0);
        let kind = match std::mem::replace(&mut self.next, Position::Done) {
            Position::Begin => self.begin(&mut block),
            Position::Rows { position, after } => self.rows(&mut block, position, after.as_deref()),
            Position::Leases { after } => self.leases(&mut block, after),
            Position::Feed { revision, change } => self.feed(&mut block, revision, change),
            Position::End => self.end(&mut block),
            Position::Done => return None,
        };
        (block.len() > HEADER_BYTES).then(|| self.close(block, kind))
    }

    /// An empty buffer. It reuses the previous block's memory if possible.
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
        self.chain.close(&mut block, kind);
        self.last = Bytes::from(block);
        self.last.clone()
    }

    fn begin(&mut self, block: &mut Vec<u8>) -> u8 {
        // Empty optional tables are left out, so that a release that lacks them can read the snapshot.
        let tables = self.state.specs().iter().zip(self.state.tables().iter());
        let named = tables.filter(|(spec, table)| !spec.id.is_optional() || !table.rows.is_empty());
        let header = |(spec, table): (&TableSpec, &Table)| TableHeader::new(spec, table.rows.len() as u64);
        let revision = self.state.revision();
        let compacted = self.state.shared_compaction_point();
        let time_milliseconds = self.state.time_milliseconds();
        let own_points = self.state.own_points().collect();
        let begin = Begin { revision, compacted, time_milliseconds, tables: named.map(header).collect(), own_points };
        put_begin(block, &begin);
        self.next = Position::Rows { position: 0, after: None };
        BEGIN
    }

    fn rows(&mut self, block: &mut Vec<u8>, position: usize, after: Option<&[u8]>) -> u8 {
        let Some(table) = self.state.tables().get(position) else {
            self.next = Position::Leases { after: None };
            return ROWS;
        };
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        let mut rows = table.rows.range(from, Bound::Unbounded);
        let mut last: Vec<u8> = Vec::new();
        self.next = Position::Rows { position: position + 1, after: None };
        while let Some((key, row)) = rows.next() {
            if block.len() == HEADER_BYTES {
                block.push(self.state.catalog().specs()[position].id.0);
            }
            put_row(block, &mut last, key, row.encoded());
            if block.len() >= PAYLOAD_BYTES {
                self.next = Position::Rows { position, after: Some(last) };
                break;
            }
        }
        ROWS
    }

    fn leases(&mut self, block: &mut Vec<u8>, after: Option<LeaseId>) -> u8 {
        self.next = Position::Feed { revision: self.state.shared_compaction_point(), change: 0 };
        for (id, lease) in self.state.lease_store().after(after) {
            put_lease(block, id, lease);
            if block.len() >= PAYLOAD_BYTES {
                self.next = Position::Leases { after: Some(id) };
                break;
            }
        }
        LEASES
    }

    fn feed(&mut self, block: &mut Vec<u8>, from_revision: u64, mut skipped: usize) -> u8 {
        self.next = Position::End;
        let mut changes = Changes::new(self.state.feeds(), |feed| feed.compacted().max(from_revision));
        let mut written = 0;
        while let Some(summary) = changes.summary() {
            let revision = summary.revision;
            if skipped == 0 {
                block.push(REVISION);
                put_integer(block, revision);
                put_integer(block, summary.time_milliseconds);
                put_integer(block, summary.changes as u64);
            } else {
                changes.skip_within(revision, skipped);
            }

            for change in std::mem::take(&mut skipped) + 1..=summary.changes {
                self.change(block, revision, &changes.next_ref().expect("the summary counted it").1);
                written += 1;
                if block.len() >= PAYLOAD_BYTES || written >= CHANGES_PER_BLOCK {
                    let (revision, change) =
                        if change < summary.changes { (revision, change) } else { (revision + 1, 0) };
                    self.next = Position::Feed { revision, change };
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
        // The reader finds an earlier row in the index of old versions.
        let has_index = || self.state.table(change.table).past.is_some();
        let before = match change.before {
            None => BEFORE_NONE,
            Some(before) if earlier.contains(&before.modified()) && has_index() => BEFORE_EARLIER,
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
        while !matches!(self.next, Position::Done) {
            if let Some(block) = self.step() {
                return Some(block);
            }
        }
        None
    }
}
