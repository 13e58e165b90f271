//! JSON: the reader of an instance, and the syntax for the writer.

use std::fmt;

use serde::Deserialize;
use serde::de::{self, DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;

use super::fields::{Draft, Node};
use super::write::{Syntax, push_number};
use super::{Error, Port, excerpt};

pub(super) fn read(body: &str, draft: &mut Draft) -> Result<(), Error> {
    let mut refusal = None;
    let mut input = serde_json::Deserializer::from_str(body);
    let document = Field { draft, refusal: &mut refusal, node: Node::Document, name: "body", depth: 1 };
    // Eureka reads no further than the first value.
    let outcome = document.deserialize(&mut input);
    outcome.map_err(|error| refusal.unwrap_or_else(|| Error::Syntax(excerpt(&error.to_string()))))
}

/// The reader of one value and all within it.
struct Field<'a> {
    draft: &'a mut Draft,
    /// The reason for an error of ours, which serde can carry only as text.
    refusal: &'a mut Option<Error>,
    node: Node,
    name: &'a str,
    depth: usize,
}

impl Field<'_> {
    fn child<'a>(&'a mut self, node: Node, name: &'a str) -> Field<'a> {
        Field { draft: self.draft, refusal: self.refusal, node, name, depth: self.depth + 1 }
    }

    fn refuse<E: de::Error>(&mut self, error: Error) -> E {
        *self.refusal = Some(error);
        E::custom("refused")
    }

    fn set<E: de::Error>(&mut self, text: &str) -> Result<(), E> {
        self.draft.set(self.node, self.name, text).map_err(|error| self.refuse(error))
    }

    fn open<E: de::Error>(&mut self) -> Result<(), E> {
        self.draft.open(self.node, self.depth).map_err(|error| self.refuse(error))
    }
}

impl<'de> DeserializeSeed<'de> for Field<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(mut self, input: D) -> Result<(), D::Error> {
        if self.node.takes_fields() {
            return input.deserialize_any(self);
        }
        // The raw text keeps the digits of a number: a version 1.10 is not 1.1.
        let raw = <&RawValue>::deserialize(input)?.get();
        match raw.as_bytes().first() {
            Some(b'"') => self.set(&serde_json::from_str::<String>(raw).map_err(de::Error::custom)?),
            Some(b'{' | b'[') => Err(self.refuse(self.node.wrong_kind(self.name))),
            // In metadata, Eureka's server keeps `null` as a text.
            Some(b'n') if !matches!(self.node, Node::Entry(_)) => Ok(()),
            _ => self.set(raw),
        }
    }
}

impl<'de> Visitor<'de> for Field<'_> {
    type Value = ();

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a JSON value")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<(), A::Error> {
        self.open::<A::Error>()?;
        while let Some(name) = map.next_key::<String>()? {
            map.next_value_seed(self.child(self.node.child(&name), &name))?;
        }
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut items: A) -> Result<(), A::Error> {
        if !matches!(self.node, Node::Ignored) {
            return Err(self.refuse(self.node.wrong_kind(self.name)));
        }
        self.open::<A::Error>()?;
        while items.next_element_seed(self.child(Node::Ignored, ""))?.is_some() {}
        Ok(())
    }

    fn visit_str<E: de::Error>(mut self, value: &str) -> Result<(), E> {
        self.set(value)
    }

    fn visit_bool<E: de::Error>(mut self, value: bool) -> Result<(), E> {
        self.set(&value.to_string())
    }

    fn visit_i64<E: de::Error>(mut self, value: i64) -> Result<(), E> {
        self.set(&value.to_string())
    }

    fn visit_u64<E: de::Error>(mut self, value: u64) -> Result<(), E> {
        self.set(&value.to_string())
    }

    fn visit_f64<E: de::Error>(mut self, value: f64) -> Result<(), E> {
        self.set(&format!("{value:?}"))
    }

    fn visit_unit<E: de::Error>(self) -> Result<(), E> {
        Ok(())
    }
}

/// Appends fields to an object that is open at the end of the buffer.
pub(super) struct Json<'a>(pub(super) &'a mut Vec<u8>);

impl Json<'_> {
    fn comma(&mut self) {
        if self.0.last() != Some(&b'{') {
            self.0.push(b',');
        }
    }

    /// Writes a name that needs no escape.
    fn name(&mut self, name: &str) {
        self.comma();
        self.0.push(b'"');
        self.0.extend_from_slice(name.as_bytes());
        self.0.extend_from_slice(b"\":");
    }

    fn string(&mut self, text: &str) {
        serde_json::to_writer(&mut *self.0, text).expect("a vector takes any string");
    }
}

impl Syntax for Json<'_> {
    const OVERRIDDEN_STATUS: &'static str = "overriddenStatus";

    fn open(&mut self, name: &str, class: Option<&str>) {
        self.name(name);
        self.0.push(b'{');
        if let Some(class) = class {
            self.text("@class", class);
        }
    }

    fn close(&mut self, _: &str) {
        self.0.push(b'}');
    }

    fn text(&mut self, name: &str, value: &str) {
        self.name(name);
        self.string(value);
    }

    fn number(&mut self, name: &str, value: i64) {
        self.name(name);
        push_number(self.0, value);
    }

    fn quoted_number(&mut self, name: &str, value: i64) {
        self.name(name);
        self.0.push(b'"');
        push_number(self.0, value);
        self.0.push(b'"');
    }

    fn port(&mut self, name: &str, port: Port) {
        self.open(name, None);
        self.number("$", port.number.into());
        self.text("@enabled", if port.enabled { "true" } else { "false" });
        self.close(name);
    }

    fn entry(&mut self, key: &str, value: &str) {
        self.comma();
        self.string(key);
        self.0.push(b':');
        self.string(value);
    }
}
