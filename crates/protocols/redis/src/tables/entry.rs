//! The row of one key: its type, its deadline and its value.
//!
//! ```text
//! u8 type, u64 deadline in Unix milliseconds (0 for none), then by type; all big-endian:
//! 0 string      its bytes
//! 1 hash        field and value of each pair, in the order of insertion
//! 2 list        each element
//! 3 sorted set  f64 score and member of each element, by score and then by member
//! 4, 5, 6       a spread hash, list or sorted set: u64 ID, insertions, elements and bytes
//! ```
//!
//! Each field, value, element and member stands behind its u32 length. The highest bit of the deadline marks an absolute time.

use state::{LeaseId, Row, State};

use super::{Shape, Spread};

pub(super) const OWN_ROWS: &str = "only this protocol writes its rows";

/// The mark in the first byte of a deadline. No deadline reaches this bit.
const ABSOLUTE: u8 = 0x80;

/// The estimate for a key whose deadline has passed while its lease lasts. With 0 or 1, waiting clients ask again without a pause.
const OVERDUE_MILLISECONDS: u64 = 50;

/// A key's value and TTL.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Entry<'a> {
    /// By the clock of the leader that set it. The lease ends the key.
    pub(crate) deadline_unix_milliseconds: Option<u64>,
    /// [`LeaseId::NONE`] without a TTL.
    pub(crate) lease: LeaseId,
    pub(crate) data: Data<'a>,
}

/// A value. A stored hash, list or sorted set is never empty.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Data<'a> {
    String(&'a [u8]),
    Hash(Vec<(&'a [u8], &'a [u8])>),
    List(Vec<&'a [u8]>),
    SortedSet(Vec<(f64, &'a [u8])>),
    /// One of these three, with its elements in rows of their own.
    Spread(Spread),
}

impl<'a> Entry<'a> {
    /// The bytes of a row before its value.
    pub(crate) const HEADER_BYTES: usize = 9;

    /// Reads a row of [`KEYS`](super::KEYS).
    pub(crate) fn of(row: &'a Row) -> Entry<'a> {
        Entry::decode(row.value(), row.lease()).expect(OWN_ROWS)
    }

    /// `None` for bytes that [`Data::encode`] did not write.
    pub(crate) fn decode(bytes: &'a [u8], lease: LeaseId) -> Option<Entry<'a>> {
        let (&kind, rest) = bytes.split_first()?;
        let (deadline, mut rest) = rest.split_first_chunk()?;

        let mut data = match kind {
            0 => Data::String(std::mem::take(&mut rest)),
            1 => Data::Hash(Vec::new()),
            2 => Data::List(Vec::new()),
            3 => Data::SortedSet(Vec::new()),
            _ => Data::Spread(Spread::decode(kind, std::mem::take(&mut rest))?),
        };

        while !rest.is_empty() {
            match &mut data {
                Data::String(_) | Data::Spread(_) => return None,
                Data::Hash(pairs) => pairs.push((take_item(&mut rest)?, take_item(&mut rest)?)),
                Data::List(elements) => elements.push(take_item(&mut rest)?),
                Data::SortedSet(elements) => {
                    let (score, after) = rest.split_first_chunk()?;
                    rest = after;
                    elements.push((f64::from_be_bytes(*score), take_item(&mut rest)?));
                }
            }
        }

        let deadline_unix_milliseconds = deadline_in(*deadline);
        Some(Entry { deadline_unix_milliseconds, lease, data })
    }

    /// The type and the TTL in a row. The value is empty unless it is spread, so a large one takes no time.
    pub(crate) fn header_of(row: &'a Row) -> Entry<'a> {
        Entry::decode(&row.value()[..Entry::HEADER_BYTES], row.lease()).unwrap_or_else(|| Entry::of(row))
    }

    /// The deadline in a row, without decoding its value.
    pub(crate) fn deadline_of(row: &Row) -> Option<u64> {
        deadline_in(*row.value()[1..].first_chunk().expect(OWN_ROWS))
    }

    /// Whether a client named the row's deadline as a Unix time.
    pub(crate) fn is_absolute(row: &Row) -> bool {
        row.value()[1] & ABSOLUTE != 0
    }

    /// Marks the deadline in the result of [`Data::encode`] as absolute.
    pub(crate) fn mark_absolute(encoded: &mut [u8]) {
        encoded[1] |= ABSOLUTE;
    }

    /// The value in a row, if it is spread.
    pub(crate) fn spread_of(row: &Row) -> Option<Spread> {
        let value = row.value();
        Spread::decode(value[0], &value[Entry::HEADER_BYTES..])
    }

    /// [`Data::bytes`] of a row, without decoding its elements.
    pub(crate) fn bytes_of(row: &Row) -> usize {
        Entry::spread_of(row).map_or(row.value().len() - Entry::HEADER_BYTES, |spread| spread.bytes)
    }

    /// An estimate of the remaining time, without the leader's deadlines. `None` without a TTL.
    pub(crate) fn remaining_milliseconds(&self, state: &State, now_unix_milliseconds: u64) -> Option<u64> {
        let by_clock = match self.deadline_unix_milliseconds?.saturating_sub(now_unix_milliseconds) {
            0 => return Some(OVERDUE_MILLISECONDS),
            left => left,
        };
        // A clock that was set back must not promise more than the lease has.
        Some(state.lease(self.lease).map_or(by_clock, |lease| by_clock.min(lease.remaining_milliseconds)))
    }
}

impl Data<'_> {
    /// The answer of `TYPE`.
    pub(crate) fn type_name(&self) -> &'static str {
        match self {
            Data::String(_) => "string",
            Data::Hash(_) | Data::Spread(Spread { shape: Shape::Hash, .. }) => "hash",
            Data::List(_) | Data::Spread(Spread { shape: Shape::List, .. }) => "list",
            Data::SortedSet(_) | Data::Spread(Spread { shape: Shape::SortedSet, .. }) => "zset",
        }
    }

    /// The number of fields, elements or members. A string counts as one.
    pub(crate) fn elements(&self) -> usize {
        match self {
            Data::String(_) => 1,
            Data::Hash(pairs) => pairs.len(),
            Data::List(elements) => elements.len(),
            Data::SortedSet(elements) => elements.len(),
            Data::Spread(spread) => spread.elements,
        }
    }

    /// The bytes of the value if it lies in one row, without [`Entry::HEADER_BYTES`].
    pub(crate) fn bytes(&self) -> usize {
        match self {
            Data::String(bytes) => bytes.len(),
            Data::Hash(pairs) => pairs.iter().map(|(field, value)| 8 + field.len() + value.len()).sum(),
            Data::List(elements) => elements.iter().map(|element| 4 + element.len()).sum(),
            Data::SortedSet(elements) => elements.iter().map(|(_, member)| 12 + member.len()).sum(),
            Data::Spread(spread) => spread.bytes,
        }
    }

    /// The value of a row.
    pub(crate) fn encode(&self, deadline_unix_milliseconds: Option<u64>) -> Vec<u8> {
        let bytes = if matches!(self, Data::Spread(_)) { size_of::<Spread>() } else { self.bytes() };
        let mut row = Vec::with_capacity(Entry::HEADER_BYTES + bytes);
        row.push(match self {
            Data::String(_) => 0,
            Data::Hash(_) => 1,
            Data::List(_) => 2,
            Data::SortedSet(_) => 3,
            Data::Spread(spread) => spread.shape as u8,
        });
        row.extend(deadline_unix_milliseconds.unwrap_or(0).to_be_bytes());

        match self {
            Data::String(bytes) => row.extend_from_slice(bytes),
            Data::Spread(spread) => row.extend_from_slice(spread.encode().as_flattened()),
            Data::Hash(pairs) => {
                for (field, value) in pairs {
                    put_item(field, &mut row);
                    put_item(value, &mut row);
                }
            }
            Data::List(elements) => {
                for element in elements {
                    put_item(element, &mut row);
                }
            }
            Data::SortedSet(elements) => {
                for (score, member) in elements {
                    row.extend(score.to_be_bytes());
                    put_item(member, &mut row);
                }
            }
        }
        row
    }
}

fn deadline_in(mut bytes: [u8; 8]) -> Option<u64> {
    bytes[0] &= !ABSOLUTE;
    Some(u64::from_be_bytes(bytes)).filter(|deadline| *deadline != 0)
}

fn put_item(item: &[u8], row: &mut Vec<u8>) {
    row.extend(u32::try_from(item.len()).expect("a value is far below 4 GiB").to_be_bytes());
    row.extend_from_slice(item);
}

fn take_item<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let (length, after) = rest.split_first_chunk()?;
    let (item, after) = after.split_at_checked(usize::try_from(u32::from_be_bytes(*length)).ok()?)?;
    *rest = after;
    Some(item)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_format_of_each_type_stays() {
        let a: &[u8] = b"a";
        let b: &[u8] = b"bc";
        let cases: [(Data<'_>, &[u8]); 4] = [
            (Data::String(b), b"\0\0\0\0\0\0\0\x01\x02bc"),
            (Data::Hash(vec![(a, b)]), b"\x01\0\0\0\0\0\0\x01\x02\0\0\0\x01a\0\0\0\x02bc"),
            (Data::List(vec![b, a]), b"\x02\0\0\0\0\0\0\x01\x02\0\0\0\x02bc\0\0\0\x01a"),
            (Data::SortedSet(vec![(2.0, a)]), b"\x03\0\0\0\0\0\0\x01\x02\x40\0\0\0\0\0\0\0\0\0\0\x01a"),
        ];
        for (data, bytes) in cases {
            assert_eq!(data.encode(Some(0x0102)), bytes);
            assert_eq!(Entry::HEADER_BYTES + data.bytes(), bytes.len());
            let entry = Entry { deadline_unix_milliseconds: Some(0x0102), lease: LeaseId(7), data };
            assert_eq!(Entry::decode(bytes, LeaseId(7)), Some(entry));
        }
    }

    #[test]
    fn other_bytes_are_no_entry() {
        for bytes in [&b""[..], b"\0\0", b"\x04\0\0\0\0\0\0\0\0", b"\x02\0\0\0\0\0\0\0\0\0\0\0\x02b"] {
            assert_eq!(Entry::decode(bytes, LeaseId::NONE), None);
        }
    }
}
