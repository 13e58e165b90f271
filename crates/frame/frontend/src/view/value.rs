//! Values of figures and fields, each with a bounded size.

use std::borrow::Cow;
use std::fmt;

use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Longer texts and names are cut.
pub(super) const TEXT_BYTES_MAX: usize = 1024;
/// Longer lists are cut.
const LIST_ITEMS_MAX: usize = 100;
/// The size of a number in JSON, at most.
const NUMBER_BYTES: usize = 20;

/// A figure or a field. JavaScript rounds numbers above 2^53, so 64-bit IDs are given as hexadecimal text.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Value {
    /// No value.
    Null,
    /// Yes or no.
    Bool(bool),
    /// A number from 0 on.
    Unsigned(u64),
    /// A number of a signed type.
    Signed(i64),
    /// A text. [`From`] cuts it at 1 KiB.
    Text(String),
    /// A list. [`From`] cuts it at 100 items.
    List(Vec<Value>),
}

impl Value {
    fn bytes(&self) -> usize {
        match self {
            Value::Text(text) => text.len(),
            Value::List(items) => items.iter().map(Value::bytes).sum(),
            _ => NUMBER_BYTES,
        }
    }
}

/// The text, or its first [`TEXT_BYTES_MAX`] bytes and an ellipsis.
pub(super) fn cut(text: &str) -> String {
    if text.len() <= TEXT_BYTES_MAX {
        return text.to_owned();
    }
    format!("{}…", &text[..text.floor_char_boundary(TEXT_BYTES_MAX)])
}

macro_rules! from_primitives {
    ($variant:ident: $($primitive:ty),+) => {$(
        impl From<$primitive> for Value {
            fn from(value: $primitive) -> Value {
                Value::$variant(value.into())
            }
        }
    )+};
}

from_primitives!(Bool: bool);
from_primitives!(Unsigned: u8, u16, u32, u64);
from_primitives!(Signed: i8, i16, i32, i64);

impl From<usize> for Value {
    fn from(number: usize) -> Value {
        Value::Unsigned(number as u64)
    }
}

impl From<&str> for Value {
    fn from(text: &str) -> Value {
        Value::Text(cut(text))
    }
}

impl From<String> for Value {
    fn from(text: String) -> Value {
        Value::from(text.as_str())
    }
}

impl<T: Into<Value>> From<Option<T>> for Value {
    fn from(value: Option<T>) -> Value {
        value.map_or(Value::Null, Into::into)
    }
}

impl<T: Into<Value>> From<Vec<T>> for Value {
    fn from(items: Vec<T>) -> Value {
        Value::List(items.into_iter().take(LIST_ITEMS_MAX).map(Into::into).collect())
    }
}

impl fmt::Display for Value {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Value::Null => out.write_str("-"),
            Value::Bool(holds) => out.write_str(if *holds { "yes" } else { "no" }),
            Value::Unsigned(number) => number.fmt(out),
            Value::Signed(number) => number.fmt(out),
            Value::Text(text) => out.write_str(text),
            Value::List(items) => write!(out, "[{}]", items.iter().map(Value::to_string).collect::<Vec<_>>().join(" ")),
        }
    }
}

/// Named values in the protocol's order. In JSON they are an object.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Fields(Vec<(Cow<'static, str>, Value)>);

impl Fields {
    pub(super) fn push(&mut self, name: &'static str, value: Value) {
        match self.0.iter_mut().find(|(other, _)| other == name) {
            Some((_, earlier)) => *earlier = value,
            None => self.0.push((Cow::Borrowed(name), value)),
        }
    }

    /// The value with this name.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&Value> {
        self.iter().find(|(other, _)| *other == name).map(|(_, value)| value)
    }

    /// All names and values.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &Value)> {
        self.0.iter().map(|(name, value)| (&**name, value))
    }

    pub(super) fn bytes(&self) -> usize {
        self.iter().map(|(name, value)| name.len() + value.bytes()).sum()
    }
}

impl Serialize for Fields {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.iter())
    }
}

impl<'de> Deserialize<'de> for Fields {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Fields, D::Error> {
        deserializer.deserialize_map(Fields::default())
    }
}

impl<'de> Visitor<'de> for Fields {
    type Value = Fields;

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut entries: A) -> Result<Fields, A::Error> {
        while let Some(entry) = entries.next_entry()? {
            self.0.push(entry);
        }
        Ok(self)
    }
}
