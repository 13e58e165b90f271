//! The compact encoding of one revision's changes in the *feed*, the list of changes for watchers. Most changes are
//! never read again, so readers decode them on demand. The encoded bytes are called the *text*. Its integers have a
//! variable length, and a *counted* field starts with its length:
//!
//! ```text
//! integer   number of changes
//! then each of them:
//!   byte      which rows there are: 1 the row before, 2 the row after; 4: the key is long
//!   byte      table
//! and unless the key is long:
//!   integer   how many bytes the key has in common with the last key in the text
//!   counted   the rest of the key
//! ```
//!
//! Rows and long keys are stored outside the text, in the same order. Rows are shared with the tables, and long keys
//! with readers and other changes.

use std::borrow::Cow;
use std::slice;
use std::sync::Arc;

use super::{Change, ChangeKind};
use crate::codec::{DecodeError, Input, put_counted, put_integer};
use crate::key::Key;
use crate::row::Row;
use crate::table::TableId;
use crate::tree::Shared;

const BEFORE: u8 = 1;
const AFTER: u8 = 2;
const LONG_KEY: u8 = 4;

/// A key of this length or more is *long*: it is shared, never copied. A [`Packed`] has at most 4096 changes, so its
/// other keys take less than 16 MiB.
pub(crate) const LONG_KEY_BYTES: usize = 4096;

/// The maximum number of a revision's changes that are searched for a long key. Nearly every revision has fewer.
const SEARCHED_CHANGES: usize = 128;

/// The maximum length of an encoded change without its key.
const CHANGE_BYTES: usize = 6;

/// The longest text that is built on the stack.
const SMALL_TEXT_BYTES: usize = 192;

/// The most rows of a revision that are prefetched into the CPU cache. Nearly every revision has no more.
const FETCHED_ROWS: usize = 4;

/// Changes in order. Clone is a few reference counts.
#[derive(Clone)]
pub(crate) struct Packed {
    text: Shared,
    rows: Rows,
}

/// The rows of the changes, in order. Nearly every revision has one or two, which need no allocation.
#[derive(Clone)]
enum Rows {
    None,
    One([Row; 1]),
    Two([Row; 2]),
    Many(Arc<[Row]>),
    WithLongKeys(Arc<(Rows, Vec<Key>)>),
}

impl Rows {
    fn new(changes: Vec<Change>) -> Rows {
        let changes = match <[Change; 1]>::try_from(changes) {
            Ok([Change { before: Some(before), after: Some(after), .. }]) => return Rows::Two([before, after]),
            Ok([only]) => return only.before.or(only.after).map_or(Rows::None, |row| Rows::One([row])),
            Err(changes) => changes,
        };
        let mut rows = changes.into_iter().flat_map(|change| [change.before, change.after]).flatten();
        match (rows.next(), rows.next(), rows.next()) {
            (None, ..) => Rows::None,
            (Some(one), None, _) => Rows::One([one]),
            (Some(one), Some(other), None) => Rows::Two([one, other]),
            (Some(one), Some(other), Some(third)) => Rows::Many([one, other, third].into_iter().chain(rows).collect()),
        }
    }

    fn as_slice(&self) -> &[Row] {
        match self {
            Rows::None => &[],
            Rows::One(rows) => rows,
            Rows::Two(rows) => rows,
            Rows::Many(rows) => rows,
            Rows::WithLongKeys(both) => both.0.as_slice(),
        }
    }

    fn long_keys(&self) -> &[Key] {
        if let Rows::WithLongKeys(both) = self { both.1.as_slice() } else { &[] }
    }
}

impl Packed {
    pub(crate) fn new(changes: Vec<Change>) -> Packed {
        let mut long_keys = Vec::new();
        let text = text_of_few(&changes).unwrap_or_else(|| text_of_many(&changes, &mut long_keys));
        let rows = Rows::new(changes);
        Packed { text, rows: if long_keys.is_empty() { rows } else { Rows::WithLongKeys(Arc::new((rows, long_keys))) } }
    }

    /// The long key of the change that put this row, if that change is among the first [`SEARCHED_CHANGES`].
    pub(super) fn long_key_of(&self, row: &Row) -> Option<Key> {
        let mut changes = self.unpack();
        for _ in 0..SEARCHED_CHANGES {
            let change = changes.next()?;
            if change.after.is_some_and(|after| after.is_same(row)) {
                return change.long_key.cloned();
            }
        }
        None
    }

    /// How many changes there are.
    pub(crate) fn len(&self) -> usize {
        self.unpack().left
    }

    /// Prefetches the text.
    pub(super) fn fetch_text(&self) {
        self.text.fetch_lines(1);
    }

    /// Prefetches the text and the reference counts of the first rows.
    pub(super) fn fetch(&self) {
        self.fetch_text();
        self.rows.as_slice().iter().take(FETCHED_ROWS).for_each(Row::fetch_header);
    }

    /// A cursor over all changes.
    #[inline]
    pub(crate) fn unpack(&self) -> Unpacking<'_> {
        Unpacking { long_keys: self.rows.long_keys().iter(), ..Unpacking::new(&self.text, &[], self.rows.as_slice()) }
    }

    /// The length of the text, and the rows. `None` if there are long keys.
    pub(super) fn parts(&self) -> Option<(usize, &[Row])> {
        self.rows.long_keys().is_empty().then(|| (self.text.len(), self.rows.as_slice()))
    }

    /// Appends the text, with its first key prefix-compressed against `last`. There must be no long keys.
    pub(super) fn append_text(&self, last: &[u8], text: &mut Vec<u8>) {
        let mut changes = self.unpack();
        put_integer(text, changes.left as u64);
        if !changes.is_done() {
            let (rows, table) = changes.read().expect("packed changes are whole");
            put_change(text, [rows, table.0], &changes.key, last);
            text.extend_from_slice(&self.text[self.text.len() - changes.text.len()..]);
        }
    }
}

/// The flags [`BEFORE`] and [`AFTER`] of a change.
fn rows_of(change: &Change) -> u8 {
    let before = if change.before.is_some() { BEFORE } else { 0 };
    let after = if change.after.is_some() { AFTER } else { 0 };
    before | after
}

/// Encodes a few changes with short keys on the stack, which covers nearly every revision. `None` if they do not fit.
fn text_of_few(changes: &[Change]) -> Option<Shared> {
    // A number below 128 takes one byte.
    let byte = |number: usize| u8::try_from(number).ok().filter(|number| *number < 0x80);
    let mut text = [0; SMALL_TEXT_BYTES];
    let mut end = 1;
    let mut last = &[][..];
    text[0] = byte(changes.len())?;
    for change in changes {
        let shared = shared_bytes(&change.key, last);
        let rest = &change.key[shared..];
        let (head, tail) = text.get_mut(end..end + 4 + rest.len())?.split_at_mut(4);
        head.copy_from_slice(&[rows_of(change), change.table.0, byte(shared)?, byte(rest.len())?]);
        tail.copy_from_slice(rest);
        end = end + 4 + rest.len();
        last = &change.key;
    }
    Some(Shared::from(&text[..end]))
}

fn shared_bytes(key: &[u8], last: &[u8]) -> usize {
    key.iter().zip(last).take_while(|(one, other)| one == other).count()
}

/// The text of any changes. Their long keys are added to `long_keys`.
fn text_of_many(changes: &[Change], long_keys: &mut Vec<Key>) -> Shared {
    let keys: usize = changes.iter().map(|change| change.key.len().min(LONG_KEY_BYTES) + CHANGE_BYTES).sum();
    let mut text = Vec::with_capacity(size_of::<u64>() + keys);
    put_integer(&mut text, changes.len() as u64);
    let mut last: &[u8] = &[];
    for change in changes {
        if change.key.len() >= LONG_KEY_BYTES {
            text.extend_from_slice(&[rows_of(change) | LONG_KEY, change.table.0]);
            long_keys.push(change.key.clone());
            continue;
        }
        put_change(&mut text, [rows_of(change), change.table.0], &change.key, last);
        last = &change.key;
    }
    Shared::from(&text[..])
}

/// Appends a change whose key is not long, and follows the key `last`.
fn put_change(text: &mut Vec<u8>, rows_and_table: [u8; 2], key: &[u8], last: &[u8]) {
    text.extend_from_slice(&rows_and_table);
    let shared = shared_bytes(key, last);
    put_integer(text, shared as u64);
    put_counted(text, &[&key[shared..]]);
}

/// A change that is borrowed from the feed.
pub struct ChangeRef<'a> {
    /// The table.
    pub table: TableId,
    /// The row's key.
    pub key: &'a [u8],
    /// See [`Change::before`].
    pub before: Option<&'a Row>,
    /// See [`Change::after`].
    pub after: Option<&'a Row>,
    /// The same key, if it is long.
    long_key: Option<&'a Key>,
}

impl ChangeRef<'_> {
    /// An owned copy of the change.
    pub fn to_change(&self, revision: u64) -> Change {
        Change {
            revision,
            table: self.table,
            kind: if self.after.is_some() { ChangeKind::Put } else { ChangeKind::Delete },
            key: self.long_key.cloned().unwrap_or_else(|| Key::from(self.key)),
            before: self.before.cloned(),
            after: self.after.cloned(),
        }
    }
}

/// Goes through packed changes. A lending cursor: a key lives until the next call.
#[derive(Default)]
pub(crate) struct Unpacking<'a> {
    /// The number of unread changes.
    left: usize,
    text: Input<'a>,
    rows: slice::Iter<'a, Row>,
    long_keys: slice::Iter<'a, Key>,
    /// The last key read. It is copied only if the next key shares a prefix with it.
    key: Cow<'a, [u8]>,
}

impl<'a> Unpacking<'a> {
    /// Reads a text without long keys, whose first key is prefix-compressed against `last`.
    #[inline]
    pub(super) fn new(text: &'a [u8], last: &'a [u8], rows: &'a [Row]) -> Unpacking<'a> {
        let text = Input::new(text);
        let rows = rows.iter();
        let key = Cow::Borrowed(last);
        let mut unpacking = Unpacking { text, rows, key, ..Unpacking::default() };
        unpacking.left = unpacking.length().expect("packed changes begin with their number");
        unpacking
    }

    /// How many changes are still to come.
    pub(super) fn len(&self) -> usize {
        self.left
    }

    pub(crate) fn is_done(&self) -> bool {
        self.left == 0
    }

    pub(crate) fn next(&mut self) -> Option<ChangeRef<'_>> {
        self.left = self.left.checked_sub(1)?;
        let (rows, table) = self.read().expect("packed changes are whole");
        let before = if rows & BEFORE == 0 { None } else { self.rows.next() };
        let after = if rows & AFTER == 0 { None } else { self.rows.next() };
        let long_key = if rows & LONG_KEY == 0 { None } else { self.long_keys.next() };
        let key: &[u8] = long_key.map_or(&self.key[..], |key| &key[..]);
        Some(ChangeRef { table, key, before, after, long_key })
    }

    /// The row before the first change of this key, among the next `searched` changes.
    pub(super) fn replaced_row(mut self, table: TableId, key: &[u8], searched: usize) -> Option<&'a Row> {
        for _ in 0..searched {
            // The change borrows this cursor, but the result must outlive it.
            let next_row = self.rows.as_slice().first();
            let change = self.next()?;
            if change.table == table && change.key == key {
                return if change.before.is_some() { next_row } else { None };
            }
        }
        None
    }

    /// Decodes the next change's flags and table. Unless its key is long, the key goes into `self.key`.
    fn read(&mut self) -> Result<(u8, TableId), DecodeError> {
        let rows = self.text.byte()?;
        let table = TableId(self.text.byte()?);
        if rows & LONG_KEY != 0 {
            return Ok((rows, table));
        }
        let shared = self.length()?;
        let rest = self.text.counted()?;
        if shared == 0 {
            self.key = Cow::Borrowed(rest);
        } else {
            let key = self.key.to_mut();
            key.truncate(shared);
            key.extend_from_slice(rest);
        }
        Ok((rows, table))
    }

    fn length(&mut self) -> Result<usize, DecodeError> {
        usize::try_from(self.text.integer()?).map_err(|_| DecodeError::Integer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lease::LeaseId;
    use crate::row::Header;

    fn row(revision: u64) -> Row {
        Row::build(Header { created: 1, modified: revision, version: 1, lease: LeaseId::NONE }, &[b"value"])
    }

    #[test]
    fn packed_changes_round_trip() {
        let change = |table: u8, key: &[u8], before: Option<Row>, after: Option<Row>| Change {
            revision: 7,
            table: TableId(table),
            kind: if after.is_some() { ChangeKind::Put } else { ChangeKind::Delete },
            key: Key::from(key),
            before,
            after,
        };
        let long = [&[b'k'; 300][..], b"end"].concat();
        let changes = vec![
            change(0x10, b"key/1", None, Some(row(7))),
            change(0x10, &[b'k'; LONG_KEY_BYTES], Some(row(2)), Some(row(7))),
            change(0x10, &[b'l'; LONG_KEY_BYTES], Some(row(2)), None),
            change(0x10, b"key/12", Some(row(3)), Some(row(7))),
            change(0x11, b"key/1", Some(row(4)), None),
            change(0x11, &[b'k'; LONG_KEY_BYTES - 1], None, Some(row(7))),
            change(0x11, b"", None, None),
            change(0x11, &long, None, Some(row(7))),
            change(0x11, &long, Some(row(7)), None),
        ];
        let unpacked = |changes: &[Change]| {
            let packed = Packed::new(changes.to_vec());
            assert_eq!(packed.len(), changes.len());
            let mut unpacking = packed.unpack();
            let found: Vec<Change> = std::iter::from_fn(|| unpacking.next().map(|seen| seen.to_change(7))).collect();
            assert!(unpacking.is_done());
            found
        };
        let found = unpacked(&changes);
        assert_eq!(found, changes);
        for change in changes.chunks(1).chain(changes.chunks(2)) {
            assert_eq!(unpacked(change), change);
        }
        let rows = |changes: &[Change]| -> Vec<Row> {
            changes.iter().flat_map(|change| [change.before.clone(), change.after.clone()]).flatten().collect()
        };
        let shared = rows(&found).iter().zip(&rows(&changes)).all(|(one, other)| one.is_same(other));
        assert!(shared, "rows are not copied");
        assert_eq!(Packed::new(Vec::new()).unpack().next().map(|seen| seen.table), None);
    }

    #[test]
    fn keys_that_begin_alike_cost_little() {
        let change = |number: u32| Change {
            revision: 7,
            table: TableId(0x10),
            kind: ChangeKind::Put,
            key: Key::from(format!("a/long/beginning/{number:012}").as_bytes()),
            before: None,
            after: Some(row(7)),
        };
        let packed = Packed::new((0..1000).map(change).collect());
        assert!(packed.text.len() <= 7 * 1000, "{} bytes", packed.text.len());
    }
}
