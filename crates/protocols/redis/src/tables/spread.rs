//! Spread values: hashes, lists and sorted sets with rows for each element, so that a change writes no other element.
//!
//! ```text
//! type        key in ELEMENTS                 value; all numbers are big-endian
//! hash        u64 ID, 0, field                u64 number of its insertion, value
//! sorted set  u64 ID, 0, member               f64 score
//! sorted set  u64 ID, 1, u64 order, member    empty; the orders sort as the scores do
//! list        u64 ID, 1, u64 order, element   empty; the orders grow from the middle to both ends
//! ```
//!
//! **Invariant.** Each ID in the table belongs to one key. A decision that changes an element also puts the row of that key.

use std::ops::Bound::{Excluded, Included, Unbounded};
use std::ops::Range;

use bytes::Bytes;
use state::{LeaseId, State, Transaction, Work};

use super::entry::OWN_ROWS;
use super::{BYTES_PER_WORK, Data, ELEMENTS, FIRST_ELEMENT};

const BY_NAME: u8 = 0;
const BY_ORDER: u8 = 1;
/// The bytes of the ID and of the index in a key.
const PREFIX_BYTES: usize = 9;
const HIGHEST_BIT: u64 = 1 << 63;

/// The type of a spread value, with its number in the key's row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Shape {
    Hash = 4,
    List = 5,
    SortedSet = 6,
}

/// An end of a list.
#[derive(Clone, Copy)]
pub(crate) enum End {
    Head,
    Tail,
}

/// The part of a spread value that lies in the key's row. After a change, the caller puts it there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Spread {
    pub(crate) shape: Shape,
    id: u64,
    /// The fields of a hash or the elements of a list that were ever added.
    insertions: u64,
    pub(crate) elements: usize,
    /// The size that the value would have in one row.
    pub(crate) bytes: usize,
}

impl Spread {
    /// Writes the rows of a value that lay in one row. `None` for a string and a spread value.
    pub(crate) fn create(transaction: &mut Transaction<'_>, data: &Data<'_>) -> Option<Spread> {
        let mut rows = transaction.state().range(ELEMENTS, Included(FIRST_ELEMENT), Unbounded);
        let id = rows.next_back().map_or(HIGHEST_BIT, |(key, _)| split_number(key).0 + 1);
        let mut spread = Spread { shape: Shape::Hash, id, insertions: 0, elements: 0, bytes: 0 };
        match data {
            Data::Hash(pairs) => pairs.iter().for_each(|(field, value)| spread.set_field(transaction, field, value)),
            Data::List(elements) => {
                spread.shape = Shape::List;
                elements.iter().for_each(|element| spread.push(transaction, End::Tail, element));
            }
            Data::SortedSet(elements) => {
                spread.shape = Shape::SortedSet;
                elements.iter().for_each(|(score, member)| spread.set_score(transaction, member, None, *score));
            }
            Data::String(_) | Data::Spread(_) => return None,
        }
        Some(spread)
    }

    /// `None` for another type, and for bytes that [`Spread::encode`] did not write.
    pub(super) fn decode(kind: u8, bytes: &[u8]) -> Option<Spread> {
        let shape = [Shape::Hash, Shape::List, Shape::SortedSet].into_iter().find(|shape| *shape as u8 == kind)?;
        let (&[id, insertions, elements, bytes], []) = bytes.as_chunks() else { return None };
        let [id, insertions, elements, bytes] = [id, insertions, elements, bytes].map(u64::from_be_bytes);
        Some(Spread { shape, id, insertions, elements: elements.try_into().ok()?, bytes: bytes.try_into().ok()? })
    }

    pub(super) fn encode(&self) -> [[u8; 8]; 4] {
        [self.id, self.insertions, self.elements as u64, self.bytes as u64].map(u64::to_be_bytes)
    }

    /// Deletes the rows of all elements, with one edit in the log.
    pub(crate) fn delete(self, transaction: &mut Transaction<'_>) {
        transaction.delete_range(ELEMENTS, Included(&self.id.to_be_bytes()), Excluded(&(self.id + 1).to_be_bytes()));
    }

    /// The value of a hash's field.
    pub(crate) fn field<'s>(&self, state: &'s State, field: &[u8]) -> Option<&'s [u8]> {
        state.get(ELEMENTS, &self.name_key(field)).map(|row| split_number(row.value()).1)
    }

    /// The fields and values of a hash, in the order of insertion.
    pub(crate) fn pairs<'s>(&self, state: &'s State) -> Vec<(Bytes, &'s [u8])> {
        let mut rows = state.prefix(ELEMENTS, &self.name_key(&[]));
        let mut pairs = Vec::with_capacity(self.elements);
        while let Some((key, row)) = rows.next() {
            pairs.push((split_number(row.value()), copy(&key[PREFIX_BYTES..])));
        }
        pairs.sort_unstable_by_key(|((insertion, _), _)| *insertion);
        pairs.into_iter().map(|((_, value), field)| (field, value)).collect()
    }

    pub(crate) fn set_field(&mut self, transaction: &mut Transaction<'_>, field: &[u8], value: &[u8]) {
        let key = self.name_key(field);
        let insertion = if let Some(row) = transaction.state().get(ELEMENTS, &key) {
            let (insertion, present) = split_number(row.value());
            self.count_out(field.len() + present.len());
            insertion
        } else {
            self.insertions += 1;
            self.insertions
        };
        self.count_in(field.len() + value.len());
        transaction.put_parts(ELEMENTS, &key, &[&insertion.to_be_bytes(), value], LeaseId::NONE);
    }

    pub(crate) fn remove_field(&mut self, transaction: &mut Transaction<'_>, field: &[u8]) {
        if let Some(value) = self.field(transaction.state(), field) {
            self.count_out(field.len() + value.len());
            transaction.delete(ELEMENTS, &self.name_key(field));
        }
    }

    /// The elements at these places of a list or a sorted set, each with its order.
    pub(crate) fn ordered(&self, state: &State, places: Range<usize>) -> Vec<(u64, Bytes)> {
        let before = state.count(ELEMENTS, Unbounded, Excluded(&self.order_key(0, &[])));
        let Some((first, _)) = state.nth(ELEMENTS, before + places.start) else { return Vec::new() };
        let mut rows = state.range(ELEMENTS, Included(&first), Unbounded);
        let next = |_| {
            let (order, element) = split_number(&rows.next().expect(OWN_ROWS).0[PREFIX_BYTES..]);
            (order, copy(element))
        };
        places.map(next).collect()
    }

    pub(crate) fn push(&mut self, transaction: &mut Transaction<'_>, end: End, element: &[u8]) {
        self.insertions += 1;
        let order = match end {
            End::Head => HIGHEST_BIT - self.insertions,
            End::Tail => HIGHEST_BIT + self.insertions,
        };
        self.add_ordered(transaction, order, element);
    }

    /// Removes an element that [`Spread::ordered`] gave from a list.
    pub(crate) fn remove_ordered(&mut self, transaction: &mut Transaction<'_>, order: u64, element: &[u8]) {
        assert!(transaction.delete(ELEMENTS, &self.order_key(order, element)), "each element has a row");
        self.count_out(element.len());
    }

    pub(crate) fn score(&self, state: &State, member: &[u8]) -> Option<f64> {
        state.get(ELEMENTS, &self.name_key(member)).map(|row| f64::from_bits(split_number(row.value()).0))
    }

    /// The scores and members at these places of a sorted set.
    pub(crate) fn scored(&self, state: &State, places: Range<usize>) -> Vec<(f64, Bytes)> {
        let score = |order: u64, member: &[u8]| match order {
            // 0 and -0 have one order.
            HIGHEST_BIT => self.score(state, member).expect(OWN_ROWS),
            ..HIGHEST_BIT => f64::from_bits(!order),
            _ => f64::from_bits(order ^ HIGHEST_BIT),
        };
        self.ordered(state, places).into_iter().map(|(order, member)| (score(order, &member), member)).collect()
    }

    /// The number of members with a lower score, and with an equal one if `counts_equal`.
    pub(crate) fn rank(&self, state: &State, score: f64, counts_equal: bool) -> usize {
        let end = self.order_key(order_of(score) + u64::from(counts_equal), &[]);
        state.count(ELEMENTS, Included(&self.order_key(0, &[])), Excluded(&end))
    }

    /// The number of members before this one, which has this score.
    pub(crate) fn place(&self, state: &State, score: f64, member: &[u8]) -> usize {
        state.count(ELEMENTS, Included(&self.order_key(0, &[])), Excluded(&self.order_key(order_of(score), member)))
    }

    /// `present` is the member's [score](Spread::score) so far.
    pub(crate) fn set_score(
        &mut self,
        transaction: &mut Transaction<'_>,
        member: &[u8],
        present: Option<f64>,
        score: f64,
    ) {
        if let Some(present) = present {
            self.remove_ordered(transaction, order_of(present), member);
        }
        self.add_ordered(transaction, order_of(score), member);
        transaction.put(ELEMENTS, &self.name_key(member), &score.to_be_bytes(), LeaseId::NONE);
    }

    pub(crate) fn remove_member(&mut self, transaction: &mut Transaction<'_>, member: &[u8]) {
        if let Some(score) = self.score(transaction.state(), member) {
            self.remove_ordered(transaction, order_of(score), member);
            transaction.delete(ELEMENTS, &self.name_key(member));
        }
    }

    fn add_ordered(&mut self, transaction: &mut Transaction<'_>, order: u64, element: &[u8]) {
        transaction.put(ELEMENTS, &self.order_key(order, element), &[], LeaseId::NONE);
        self.count_in(element.len());
    }

    fn count_in(&mut self, bytes: usize) {
        self.elements += 1;
        self.bytes += self.shape.element_bytes() + bytes;
    }

    fn count_out(&mut self, bytes: usize) {
        self.elements -= 1;
        self.bytes -= self.shape.element_bytes() + bytes;
    }

    fn name_key(&self, name: &[u8]) -> Vec<u8> {
        [&self.id.to_be_bytes()[..], &[BY_NAME], name].concat()
    }

    fn order_key(&self, order: u64, element: &[u8]) -> Vec<u8> {
        [&self.id.to_be_bytes()[..], &[BY_ORDER], &order.to_be_bytes(), element].concat()
    }
}

impl Shape {
    /// The bytes of an element's lengths and score, in a value that lies in one row.
    fn element_bytes(self) -> usize {
        match self {
            Shape::Hash => 8,
            Shape::List => 4,
            Shape::SortedSet => 12,
        }
    }
}

/// A number that sorts as the scores do. No score is NaN, so it is neither 0 nor the highest number.
fn order_of(score: f64) -> u64 {
    if score < 0.0 { !score.to_bits() } else { score.to_bits() | HIGHEST_BIT }
}

fn split_number(bytes: &[u8]) -> (u64, &[u8]) {
    bytes.split_first_chunk().map(|(number, rest)| (u64::from_be_bytes(*number), rest)).expect(OWN_ROWS)
}

/// Copies a part of a row's key. The state counts only the bytes of values.
fn copy(bytes: &[u8]) -> Bytes {
    Work::add((bytes.len() / BYTES_PER_WORK) as u64);
    Bytes::copy_from_slice(bytes)
}
