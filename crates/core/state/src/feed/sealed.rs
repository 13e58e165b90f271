//! A full page of small moments in its compact form: all of them share one text and one list of rows. It does not know its neighbours.
//!
//! Most revisions have one change. In an open page each takes a place of 72 bytes and an allocation for its key. Here it takes 16 bytes,
//! the end of its key, and a pointer for each row.

use super::FeedEntry;
use super::packed::{Packed, Unpacking};
use crate::row::Row;

/// A page with more rows stays as it is. Its moments cost little beside their changes.
const ROWS_MAX: usize = 256;

/// At least one moment, each with one part and no long key.
pub(crate) struct SealedPage {
    /// The numbers of the first moment.
    revision: u64,
    time_milliseconds: u64,
    weight_through: u64,
    heads: Box<[Head]>,
    /// The first key of the page, and then the text of each moment as it is behind that key.
    text: Box<[u8]>,
    first_key_bytes: u16,
    rows: Box<[Row]>,
}

/// The numbers of a moment, less those of the first one, and the ends of its text and its rows.
struct Head {
    revision: u32,
    /// Signed, because the clock of a new leader may be behind.
    time_milliseconds: i32,
    weight_through: u32,
    text_end: u16,
    rows_end: u16,
}

impl SealedPage {
    /// `None` if there is no moment, or one is too large or too far from the first.
    pub(super) fn new<'a>(moments: impl ExactSizeIterator<Item = (u64, &'a FeedEntry)> + Clone) -> Option<SealedPage> {
        let mut text_bytes = 0;
        let mut row_count = 0;
        for (_, moment) in moments.clone() {
            let (text, rows) = moment.first.parts().filter(|_| moment.others.is_none())?;
            text_bytes += text;
            row_count += rows.len();
        }
        if row_count > ROWS_MAX || text_bytes > usize::from(u16::MAX) {
            return None;
        }
        let (first_revision, first) = moments.clone().next()?;
        let mut first_changes = first.first.unpack();
        let first_key = first_changes.next().map_or(&[][..], |change| change.key);
        let mut heads = Vec::with_capacity(moments.len());
        let mut rows = Vec::with_capacity(row_count);
        let mut text = Vec::with_capacity(first_key.len() + text_bytes);
        text.extend_from_slice(first_key);
        for (revision, moment) in moments {
            moment.first.append_text(first_key, &mut text);
            rows.extend_from_slice(moment.first.parts()?.1);
            heads.push(Head {
                revision: (revision - first_revision).try_into().ok()?,
                time_milliseconds: moment
                    .time_milliseconds
                    .checked_signed_diff(first.time_milliseconds)?
                    .try_into()
                    .ok()?,
                weight_through: (moment.weight_through - first.weight_through).try_into().ok()?,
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

    pub(super) fn revision(&self, place: usize) -> u64 {
        self.revision + u64::from(self.heads[place].revision)
    }

    pub(super) fn time_milliseconds(&self, place: usize) -> u64 {
        self.time_milliseconds.wrapping_add_signed(self.heads[place].time_milliseconds.into())
    }

    pub(super) fn weight_through(&self, place: usize) -> u64 {
        self.weight_through + u64::from(self.heads[place].weight_through)
    }

    /// The changes of the moment at this place.
    #[inline]
    pub(super) fn unpack(&self, place: usize) -> Unpacking<'_> {
        let ends = |head: &Head| (usize::from(head.text_end), usize::from(head.rows_end));
        let key_end = usize::from(self.first_key_bytes);
        let (text_start, rows_start) = place.checked_sub(1).map_or((key_end, 0), |before| ends(&self.heads[before]));
        let (text_end, rows_end) = ends(&self.heads[place]);
        Unpacking::new(&self.text[text_start..text_end], &self.text[..key_end], &self.rows[rows_start..rows_end])
    }

    /// The moment at this place, as an open page holds it.
    pub(super) fn to_entry(&self, place: usize) -> FeedEntry {
        let revision = self.revision(place);
        let mut changes = self.unpack(place);
        let changes = std::iter::from_fn(|| changes.next().map(|change| change.to_change(revision)));
        let time_milliseconds = self.time_milliseconds(place);
        let weight_through = self.weight_through(place);
        FeedEntry { time_milliseconds, weight_through, first: Packed::new(changes.collect()), others: None }
    }
}

impl Drop for SealedPage {
    /// Old rows are in no cache. Fetching all at once waits for memory once, and not at each reference count.
    fn drop(&mut self) {
        self.rows.iter().for_each(Row::fetch_header);
    }
}
