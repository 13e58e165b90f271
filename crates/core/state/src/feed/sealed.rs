//! The compact form of a full page of small feed entries. An *entry* holds the row changes of one revision. All entries
//! share one *text* (their encoded keys, see `packed`) and one list of rows.
//!
//! Most revisions have one change. In an unsealed page, each takes a slot of 72 bytes and an allocation for its key.
//! Here it takes 16 bytes, the suffix of its key, and a pointer for each row.

use super::FeedEntry;
use super::packed::{Packed, Unpacking};
use crate::row::Row;

/// A page with more rows is not sealed, because its overhead is small compared with its changes.
const ROWS_MAX: usize = 256;

/// A read-only page with at least one entry. Each entry fits one [`Packed`], and has all its keys in the text.
pub(crate) struct SealedPage {
    /// The revision of the first entry. The next two fields also describe that entry.
    revision: u64,
    time_milliseconds: u64,
    /// The estimated bytes of all the feed's changes, up to and including that entry.
    weight_through: u64,
    heads: Box<[Head]>,
    /// The first key of the page, followed by each entry's text, prefix-compressed against that key.
    text: Box<[u8]>,
    first_key_bytes: u16,
    rows: Box<[Row]>,
}

/// An entry's numbers relative to the first entry, and the end offsets of its text and rows.
struct Head {
    revision: u32,
    /// Signed, because the clock of a new leader may be behind.
    time_milliseconds: i32,
    weight_through: u32,
    text_end: u16,
    rows_end: u16,
}

impl SealedPage {
    /// `None` if there is no entry, or one is too large or too far from the first.
    pub(super) fn new<'a>(entries: impl ExactSizeIterator<Item = (u64, &'a FeedEntry)> + Clone) -> Option<SealedPage> {
        let mut text_bytes = 0;
        let mut row_count = 0;
        for (_, entry) in entries.clone() {
            if entry.others.is_some() {
                return None;
            }
            let (text, rows) = entry.first.parts()?;
            text_bytes += text;
            row_count += rows.len();
        }
        if row_count > ROWS_MAX || text_bytes > usize::from(u16::MAX) {
            return None;
        }

        let (first_revision, first) = entries.clone().next()?;
        let mut first_changes = first.first.unpack();
        let first_key = first_changes.next().map_or(&[][..], |change| change.key);
        let mut heads = Vec::with_capacity(entries.len());
        let mut rows = Vec::with_capacity(row_count);
        let mut text = Vec::with_capacity(first_key.len() + text_bytes);
        text.extend_from_slice(first_key);

        for (revision, entry) in entries {
            entry.first.append_text(first_key, &mut text);
            rows.extend_from_slice(entry.first.parts()?.1);
            heads.push(Head {
                revision: (revision - first_revision).try_into().ok()?,
                time_milliseconds: entry
                    .time_milliseconds
                    .checked_signed_diff(first.time_milliseconds)?
                    .try_into()
                    .ok()?,
                weight_through: (entry.weight_through - first.weight_through).try_into().ok()?,
                text_end: text.len().try_into().ok()?,
                rows_end: rows.len().try_into().ok()?,
            });
        }

        Some(SealedPage {
            revision: first_revision,
            time_milliseconds: first.time_milliseconds,
            weight_through: first.weight_through,
            heads: heads.into(),
            // A copy, because an allocator may keep the whole room of a buffer that shrinks.
            text: text.as_slice().into(),
            first_key_bytes: first_key.len().try_into().ok()?,
            rows: rows.into(),
        })
    }

    pub(super) fn revision(&self, index: usize) -> u64 {
        self.revision + u64::from(self.heads[index].revision)
    }

    pub(super) fn time_milliseconds(&self, index: usize) -> u64 {
        self.time_milliseconds.wrapping_add_signed(self.heads[index].time_milliseconds.into())
    }

    pub(super) fn weight_through(&self, index: usize) -> u64 {
        self.weight_through + u64::from(self.heads[index].weight_through)
    }

    /// The changes of the entry at this index.
    #[inline]
    pub(super) fn unpack(&self, index: usize) -> Unpacking<'_> {
        let ends = |head: &Head| (usize::from(head.text_end), usize::from(head.rows_end));
        let key_end = usize::from(self.first_key_bytes);
        let (text_start, rows_start) = index.checked_sub(1).map_or((key_end, 0), |before| ends(&self.heads[before]));
        let (text_end, rows_end) = ends(&self.heads[index]);
        Unpacking::new(&self.text[text_start..text_end], &self.text[..key_end], &self.rows[rows_start..rows_end])
    }

    /// The entry at this index, as an open page holds it.
    pub(super) fn to_entry(&self, index: usize) -> FeedEntry {
        let revision = self.revision(index);
        let mut changes = self.unpack(index);
        let changes = std::iter::from_fn(|| changes.next().map(|change| change.to_change(revision)));
        let time_milliseconds = self.time_milliseconds(index);
        let weight_through = self.weight_through(index);
        FeedEntry { time_milliseconds, weight_through, first: Packed::new(changes.collect()), others: None }
    }

    /// Prefetches the headers and reference counts of all rows, so that their cache misses overlap.
    pub(super) fn fetch_rows(&self) {
        self.rows.iter().for_each(Row::fetch_header);
    }
}

impl Drop for SealedPage {
    fn drop(&mut self) {
        self.fetch_rows();
    }
}
