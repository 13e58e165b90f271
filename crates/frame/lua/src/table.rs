//! Tables: a list for the keys from 1, and the other entries in the order of their insertion.
//!
//! Invariants: the list does not end with `nil`, and no entry has a key from 1 to the list's length plus 1.

use std::collections::BTreeMap;

use crate::number::truncate;
use crate::value::{Function, StringId, TableId, Value};

/// A value that can be a key: not `nil` and not NaN.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Key {
    Boolean(bool),
    /// A number that is a position in a list, counted from 0.
    Item(usize),
    /// The bits of any other number.
    Number(u64),
    String(StringId),
    Table(TableId),
    Function(Function),
}

impl Key {
    pub(crate) fn of(value: Value) -> Option<Key> {
        Some(match value {
            Value::Nil => return None,
            Value::Number(number) if number.is_nan() => return None,
            Value::Number(number) if number.fract() == 0.0 && (1.0..1e9).contains(&number) => {
                Key::Item(usize::try_from(truncate(number) - 1).ok()?)
            }
            // The sum turns -0 into 0.
            Value::Number(number) => Key::Number((number + 0.0).to_bits()),
            Value::Boolean(boolean) => Key::Boolean(boolean),
            Value::String(string) => Key::String(string),
            Value::Table(table) => Key::Table(table),
            Value::Function(function) => Key::Function(function),
        })
    }
}

#[derive(Default)]
pub(crate) struct Table {
    list: Vec<Value>,
    /// A removed entry stays with the value `nil`, so that a traversal can go on behind it.
    entries: Vec<(Value, Value)>,
    places: BTreeMap<Key, usize>,
    pub(crate) is_read_only: bool,
}

/// The bytes that [`Table::set`] allocates at most, with the spare room of vectors and of the map's nodes.
const ITEM_BYTES: usize = 2 * size_of::<Value>();
const ENTRY_BYTES: usize = 10 * size_of::<Value>();
const FIRST_ENTRY_BYTES: usize = 32 * size_of::<Value>();

impl Table {
    pub(crate) fn list(&self) -> &[Value] {
        &self.list
    }

    pub(crate) fn get(&self, key: Key) -> Value {
        match key {
            Key::Item(index) if index < self.list.len() => self.list[index],
            _ => self.places.get(&key).map_or(Value::Nil, |place| self.entries[*place].1),
        }
    }

    /// Sets the value of `key`, which is the key of `key_value`. Returns the bytes by which the table grew.
    pub(crate) fn set(&mut self, key: Key, key_value: Value, value: Value) -> usize {
        match key {
            Key::Item(index) if index < self.list.len() => {
                self.list[index] = value;
                self.trim();
                0
            }
            Key::Item(index) if index == self.list.len() && value != Value::Nil => {
                self.append(&[value]);
                ITEM_BYTES
            }
            _ => match self.places.get(&key) {
                Some(place) => {
                    self.entries[*place].1 = value;
                    0
                }
                None if value == Value::Nil => 0,
                None => {
                    self.places.insert(key, self.entries.len());
                    self.entries.push((key_value, value));
                    if self.entries.len() == 1 { FIRST_ENTRY_BYTES } else { ENTRY_BYTES }
                }
            },
        }
    }

    /// Extends the list. Entries that now follow it move into it; each was paid for when it was set.
    pub(crate) fn append(&mut self, values: &[Value]) {
        for value in values {
            self.take_entry(self.list.len());
            self.list.push(*value);
        }
        while let Some(value) = self.take_entry(self.list.len()).filter(|value| *value != Value::Nil) {
            self.list.push(value);
        }
        self.trim();
    }

    fn take_entry(&mut self, index: usize) -> Option<Value> {
        let place = self.places.remove(&Key::Item(index))?;
        Some(std::mem::replace(&mut self.entries[place].1, Value::Nil))
    }

    fn trim(&mut self) {
        while self.list.last() == Some(&Value::Nil) {
            self.list.pop();
        }
    }

    /// The position of a traversal behind `key`. `None` if the table never had the key.
    pub(crate) fn position_after(&self, key: Key) -> Option<usize> {
        match (self.places.get(&key), key) {
            (Some(place), _) => Some(self.list.len() + place + 1),
            // The traversal may have removed the end of the list.
            (None, Key::Item(index)) => Some(self.list.len().min(index + 1)),
            (None, _) => None,
        }
    }

    /// The key and the value at a position of a traversal. The value may be `nil`.
    pub(crate) fn at(&self, position: usize) -> Option<(Value, Value)> {
        match self.list.get(position) {
            Some(value) => Some((Value::count(position + 1), *value)),
            None => self.entries.get(position - self.list.len()).copied(),
        }
    }
}
