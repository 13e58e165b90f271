//! Turns JSON into an encoded message as it reads, so it takes about as much memory as the text has. Unknown names are skipped
//! without being stored.
//!
//! Only messages and lists are handled here. Each single value goes to the library that knows protobuf's mapping to JSON.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::fmt;

use prost::Message as _;
use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MessageDescriptor};
use serde::Serialize;
use serde::de::{DeserializeSeed, Deserializer, Error, IgnoredAny, MapAccess, SeqAccess, Visitor};

/// Numbers and texts in all lists of a request. Only filters and URLs stand in such lists.
const LISTED_VALUES: usize = 4096;

/// Encodes the message that `text` holds.
pub(super) fn encode(description: &MessageDescriptor, text: &[u8]) -> Result<Vec<u8>, serde_json::Error> {
    let mut reader = serde_json::Deserializer::from_slice(text);
    let message = reader.deserialize_map(Object { description, listed: &Cell::new(0) })?;
    reader.end()?;
    Ok(message)
}

/// Reads a message.
struct Object<'a> {
    description: &'a MessageDescriptor,
    /// The values in lists so far.
    listed: &'a Cell<usize>,
}

impl<'de> Visitor<'de> for Object<'_> {
    type Value = Vec<u8>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a JSON object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Vec<u8>, A::Error> {
        let Object { description, listed } = self;
        // By number. The last value of a name counts.
        let mut fields: BTreeMap<u32, Vec<u8>> = BTreeMap::new();
        while let Some(name) = map.next_key::<String>()? {
            let Some(field) =
                description.get_field_by_name(&name).or_else(|| description.get_field_by_json_name(&name))
            else {
                map.next_value::<IgnoredAny>()?;
                continue;
            };

            let encoded = map.next_value_seed(Field { field: &field, is_element: false, listed })?;
            fields.remove(&field.number());
            if encoded.is_empty() {
                continue;
            }

            if let Some(oneof) = field.containing_oneof()
                && oneof.fields().any(|other| fields.contains_key(&other.number()))
            {
                return Err(A::Error::custom(format_args!("multiple fields provided for oneof '{}'", oneof.name())));
            }
            fields.insert(field.number(), encoded);
        }
        Ok(fields.into_values().collect::<Vec<_>>().concat())
    }
}

/// Reads the value of a field, or one element of its list. Gives it encoded, with the number of the field.
#[derive(Clone, Copy)]
struct Field<'a> {
    field: &'a FieldDescriptor,
    is_element: bool,
    listed: &'a Cell<usize>,
}

impl Field<'_> {
    /// Encodes a message in which only this field is set, to this value.
    fn single<E: Error>(self, value: impl Serialize) -> Result<Vec<u8>, E> {
        let name = self.field.name();
        let text = if self.is_element {
            self.listed.set(self.listed.get() + 1);
            if self.listed.get() > LISTED_VALUES {
                return Err(E::custom(format_args!(
                    "the list '{name}' is too long: the limit is {LISTED_VALUES} values"
                )));
            }
            serde_json::to_vec(&BTreeMap::from([(name, [value])]))
        } else {
            serde_json::to_vec(&BTreeMap::from([(name, value)]))
        };
        let text = text.map_err(E::custom)?;
        let message = DynamicMessage::deserialize(
            self.field.parent_message().clone(),
            &mut serde_json::Deserializer::from_slice(&text),
        );
        message.map(|message| message.encode_to_vec()).map_err(|error| {
            // Its position is not one in the client's text.
            let error = error.to_string();
            E::custom(error.rsplit_once(" at line ").map_or(&*error, |(reason, _)| reason))
        })
    }

    fn mismatch<E: Error>(self, found: &str) -> E {
        E::custom(format_args!("invalid type for '{}': {found}", self.field.name()))
    }
}

impl<'de> DeserializeSeed<'de> for Field<'_> {
    type Value = Vec<u8>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Vec<u8>, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Field<'_> {
    type Value = Vec<u8>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "a value for '{}'", self.field.name())
    }

    fn visit_unit<E: Error>(self) -> Result<Vec<u8>, E> {
        if self.is_element { Err(self.mismatch("null in a list")) } else { Ok(Vec::new()) }
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<Vec<u8>, E> {
        self.single(value)
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<Vec<u8>, E> {
        self.single(value)
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<Vec<u8>, E> {
        self.single(value)
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<Vec<u8>, E> {
        self.single(value)
    }

    fn visit_str<E: Error>(self, value: &str) -> Result<Vec<u8>, E> {
        self.single(value)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Vec<u8>, A::Error> {
        if self.is_element || !self.field.is_list() {
            return Err(self.mismatch("a list"));
        }
        let mut encoded = Vec::new();
        while let Some(element) = list.next_element_seed(Field { is_element: true, ..self })? {
            encoded.extend_from_slice(&element);
        }
        Ok(encoded)
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Vec<u8>, A::Error> {
        let (Kind::Message(description), true) = (self.field.kind(), self.is_element == self.field.is_list()) else {
            return Err(self.mismatch("an object"));
        };
        let message = Object { description: &description, listed: self.listed }.visit_map(map)?;
        let mut encoded = Vec::new();
        prost::encoding::bytes::encode(self.field.number(), &message, &mut encoded);
        Ok(encoded)
    }
}
