//! Reading of JSON that people write, with errors that name the field.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Display};

use serde::de::{self, Deserialize, Deserializer, IgnoredAny, MapAccess, Visitor};
use serde_json::{Map, Value};

/// The longest zone, label or other free text.
const MAX_TEXT_BYTES: usize = 256;

/// An error quotes so many characters of the input.
const QUOTED_CHARACTERS: usize = 140;

/// The text without a byte order mark and without the spaces around it.
pub(crate) fn trim(bytes: &[u8]) -> &[u8] {
    settings::text::without_mark(bytes).trim_ascii()
}

/// Reads a whole value, which must be an object.
pub(crate) fn object(bytes: &[u8]) -> Result<Map<String, Value>, String> {
    match serde_json::from_slice(trim(bytes)) {
        Ok(Value::Object(object)) => Ok(object),
        Ok(other) => Err(format!("the value is no JSON object: it is {}", shorten(&other.to_string()))),
        Err(error) => Err(format!("the value is no JSON object: {error}")),
    }
}

/// Refuses an [`object`] that has a field twice, itself or in an object that it has as a field. A parser would keep only the last.
pub(crate) fn check_unique(bytes: &[u8]) -> Result<(), String> {
    serde_json::from_slice::<Unique>(trim(bytes)).map(drop).map_err(|error| error.to_string())
}

/// Any value whose objects have each field once. The items of lists are not examined.
struct Unique;

impl<'de> Deserialize<'de> for Unique {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Unique, D::Error> {
        deserializer.deserialize_any(Unique)
    }
}

impl<'de> Visitor<'de> for Unique {
    type Value = Unique;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("JSON")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<Unique, A::Error> {
        let mut names = BTreeSet::new();
        while let Some((name, Unique)) = fields.next_entry::<String, Unique>()? {
            if let Some(name) = names.replace(name) {
                return Err(de::Error::custom(format_args!("`{}` stands twice: remove the one", shorten(&name))));
            }
        }
        Ok(Unique)
    }

    fn visit_seq<A: de::SeqAccess<'de>>(self, items: A) -> Result<Unique, A::Error> {
        IgnoredAny.visit_seq(items).map(|_| Unique)
    }

    fn visit_str<E>(self, _: &str) -> Result<Unique, E> {
        Ok(Unique)
    }

    fn visit_u64<E>(self, _: u64) -> Result<Unique, E> {
        Ok(Unique)
    }

    fn visit_i64<E>(self, _: i64) -> Result<Unique, E> {
        Ok(Unique)
    }

    fn visit_f64<E>(self, _: f64) -> Result<Unique, E> {
        Ok(Unique)
    }

    fn visit_bool<E>(self, _: bool) -> Result<Unique, E> {
        Ok(Unique)
    }

    fn visit_unit<E>(self) -> Result<Unique, E> {
        Ok(Unique)
    }
}

/// The fields of an object. `null` counts as a missing field, because Go writes it for an empty list or map.
pub(crate) fn fields(object: &Map<String, Value>) -> impl Iterator<Item = Field<'_>> {
    object.iter().filter(|(_, value)| !value.is_null()).map(|(name, value)| Field { path: shorten(name), value })
}

/// The start of a text from outside, for an error.
pub(crate) fn shorten(text: &str) -> String {
    match text.char_indices().nth(QUOTED_CHARACTERS) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

/// A value with its path, such as `disk.free`.
pub(crate) struct Field<'a> {
    path: String,
    pub(crate) value: &'a Value,
}

impl<'a> Field<'a> {
    pub(crate) fn name(&self) -> &str {
        &self.path
    }

    /// The error for a value that is not `expected`.
    pub(crate) fn refuse(&self, expected: impl Display) -> String {
        format!("`{}` must be {expected}, but it is {}", self.path, shorten(&self.value.to_string()))
    }

    pub(crate) fn flag(&self) -> Result<bool, String> {
        self.value.as_bool().ok_or_else(|| self.refuse("true or false"))
    }

    pub(crate) fn number<T: TryFrom<u64> + PartialOrd + Display + Copy>(&self, least: T, most: T) -> Result<T, String> {
        let number = self.value.as_u64().and_then(|number| T::try_from(number).ok());
        number
            .filter(|number| (least..=most).contains(number))
            .ok_or_else(|| self.refuse(format_args!("a whole number from {least} to {most}")))
    }

    pub(crate) fn text(&self) -> Result<String, String> {
        let text = self.value.as_str().filter(|text| text.len() <= MAX_TEXT_BYTES);
        text.map(str::to_owned).ok_or_else(|| self.refuse(format_args!("a string of at most {MAX_TEXT_BYTES} bytes")))
    }

    /// A list of strings. A single string counts as a list of one.
    pub(crate) fn texts(&self) -> Result<Vec<String>, String> {
        match self.value {
            Value::String(_) => Ok(vec![self.text()?]),
            Value::Array(items) => items
                .iter()
                .enumerate()
                .map(|(index, value)| Field { path: format!("{}[{index}]", self.path), value }.text())
                .collect(),
            _ => Err(self.refuse("a list of strings")),
        }
    }

    /// An object of at most `most` fields, each of which `read` reads.
    pub(crate) fn map<T>(
        &self,
        most: usize,
        read: impl Fn(&Field<'a>) -> Result<T, String>,
    ) -> Result<BTreeMap<String, T>, String> {
        let object = self.value.as_object().ok_or_else(|| self.refuse("an object"))?;
        if object.len() > most {
            return Err(format!("`{}` has {} fields, and the limit is {most}", self.path, object.len()));
        }
        if object.keys().any(|name| name.len() > MAX_TEXT_BYTES) {
            return Err(format!("`{}` has a field whose name is longer than {MAX_TEXT_BYTES} bytes", self.path));
        }
        object.iter().map(|(name, value)| Ok((name.clone(), read(&self.child(name, value))?))).collect()
    }

    /// A field that this object must have.
    pub(crate) fn member(&self, name: &str) -> Result<Field<'a>, String> {
        let object = self.value.as_object().ok_or_else(|| self.refuse("an object"))?;
        let value = object.get(name).ok_or_else(|| format!("`{}.{name}` is missing", self.path))?;
        Ok(self.child(name, value))
    }

    fn child(&self, name: &str, value: &'a Value) -> Field<'a> {
        Field { path: format!("{}.{}", self.path, shorten(name)), value }
    }
}
