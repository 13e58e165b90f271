//! A cursor over the rows of a table at an old revision.

use std::cmp::Ordering;
use std::ops::Bound;

use super::TableHistory;
use super::index::OldVersionKeys;
use crate::row::Row;
use crate::tree::{Range, Value};

/// Rows as they were at one revision, in order of their keys. A lending cursor: a key lives until the next call.
///
/// It walks the live keys and the indexed keys side by side. The index has each key that was deleted.
pub struct RangeAt<'a> {
    history: TableHistory<'a>,
    revision: u64,
    live: Peeked<'a, Row>,
    past: Option<OldVersionKeys<'a>>,
    /// The key at which the cursor stands.
    key: Vec<u8>,
}

struct Peeked<'a, V> {
    range: Range<'a, V>,
    next: Option<(Vec<u8>, &'a V)>,
}

impl<'a> RangeAt<'a> {
    pub(crate) fn new(history: TableHistory<'a>, from: Bound<&[u8]>, to: Bound<&[u8]>, revision: u64) -> RangeAt<'a> {
        let mut live = Peeked { range: history.table.rows.range(from, to), next: None };
        live.advance();
        let past = history.table.past.as_ref().map(|past| OldVersionKeys::new(past, from, to));
        RangeAt { history, revision, live, past, key: Vec::new() }
    }

    /// The next key that existed at the revision, with its row at that revision.
    #[expect(clippy::should_implement_trait, reason = "a lending cursor cannot be an Iterator")]
    pub fn next(&mut self) -> Option<(&[u8], &'a Row)> {
        loop {
            let live = self.next_key()?;
            if let Some((_, Some(row))) = self.history.search(&self.key, live, self.revision) {
                return Some((&self.key, row));
            }
        }
    }

    /// The first revision after the cursor's that changed one of the remaining keys.
    pub(crate) fn first_later_change(mut self) -> Option<u64> {
        let next_change =
            || self.next_key().map(|live| self.history.first_change_after(&self.key, live, self.revision));
        std::iter::from_fn(next_change).flatten().min()
    }

    /// Moves to the next live or indexed key, and returns its live row if it has one.
    fn next_key(&mut self) -> Option<Option<&'a Row>> {
        let past_key = self.past.as_ref().and_then(|past| past.next.as_deref());
        let order = match (&self.live.next, past_key) {
            (None, None) => return None,
            (Some(_), None) => Ordering::Less,
            (None, Some(_)) => Ordering::Greater,
            (Some((live, _)), Some(past)) => live.as_slice().cmp(past),
        };

        let mut live = None;
        if order.is_le() {
            let (key, row) = self.live.advance().expect("a live key was compared");
            self.key = key;
            live = Some(row);
        }
        if order.is_ge() {
            let past = self.past.as_mut().expect("a stored key was compared");
            self.key = past.advance().expect("a stored key was compared");
        }
        Some(live)
    }
}

impl<'a, V: Value> Peeked<'a, V> {
    /// Returns the peeked entry, and peeks at the next one.
    fn advance(&mut self) -> Option<(Vec<u8>, &'a V)> {
        let next = self.range.next().map(|(key, value)| (key.to_vec(), value));
        std::mem::replace(&mut self.next, next)
    }
}
