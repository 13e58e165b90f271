//! Readers of JSON fields for `#[serde(default, deserialize_with = "…")]`, as tolerant as Nacos's.
//!
//! `null` stands for an absent field. Numbers and flags may come as strings, and strings as numbers or flags.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use serde::de::{Error, Visitor};
use serde::{Deserialize, Deserializer};

/// A string, number or flag, as text. `None` is `null`.
struct Scalar(Option<String>);

struct ScalarVisitor;

impl Visitor<'_> for ScalarVisitor {
    type Value = Option<String>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a string, a number or a boolean")
    }

    fn visit_str<E: Error>(self, value: &str) -> Result<Self::Value, E> {
        Ok(Some(value.to_owned()))
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<Self::Value, E> {
        Ok(Some(value.to_string()))
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<Self::Value, E> {
        Ok(Some(value.to_string()))
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<Self::Value, E> {
        Ok(Some(value.to_string()))
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<Self::Value, E> {
        Ok(Some(value.to_string()))
    }

    fn visit_unit<E: Error>(self) -> Result<Self::Value, E> {
        Ok(None)
    }
}

impl<'de> Deserialize<'de> for Scalar {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Scalar, D::Error> {
        input.deserialize_any(ScalarVisitor).map(Scalar)
    }
}

/// A string. `null` is the empty one.
pub(crate) fn text<'de, D: Deserializer<'de>>(input: D) -> Result<String, D::Error> {
    Ok(Scalar::deserialize(input)?.0.unwrap_or_default())
}

/// A number. `null` and the empty string are `None`.
pub(crate) fn optional_number<'de, D: Deserializer<'de>, T: FromStr>(input: D) -> Result<Option<T>, D::Error> {
    match text(input)?.trim() {
        "" => Ok(None),
        value => value.parse().map(Some).map_err(|_| D::Error::custom(format_args!("invalid value `{value:.40}`"))),
    }
}

/// A number. `null` is 0.
pub(crate) fn number<'de, D: Deserializer<'de>, T: FromStr + Default>(input: D) -> Result<T, D::Error> {
    Ok(optional_number(input)?.unwrap_or_default())
}

/// A flag. `null` is false.
pub(crate) fn flag<'de, D: Deserializer<'de>>(input: D) -> Result<bool, D::Error> {
    number(input)
}

/// A flag. `null` is true.
pub(crate) fn flag_or_true<'de, D: Deserializer<'de>>(input: D) -> Result<bool, D::Error> {
    Ok(optional_number(input)?.unwrap_or(true))
}

/// The default of a field of [`flag_or_true`].
pub(crate) fn yes() -> bool {
    true
}

/// Any value. `null` is its default.
pub(crate) fn or_default<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(input: D) -> Result<T, D::Error> {
    Ok(Option::<T>::deserialize(input)?.unwrap_or_default())
}

/// A map of strings, without the entries that are `null`.
pub(crate) fn text_map<'de, D: Deserializer<'de>>(input: D) -> Result<BTreeMap<String, String>, D::Error> {
    let entries: BTreeMap<String, Scalar> = or_default(input)?;
    Ok(entries.into_iter().filter_map(|(name, value)| Some((name, value.0?))).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, PartialEq, Deserialize)]
    struct Fields {
        #[serde(default, deserialize_with = "number")]
        port: u16,
        #[serde(default, deserialize_with = "flag")]
        beta: bool,
        #[serde(default = "yes", deserialize_with = "flag_or_true")]
        healthy: bool,
        #[serde(default, deserialize_with = "text_map")]
        metadata: BTreeMap<String, String>,
    }

    fn read(json: &str) -> serde_json::Result<Fields> {
        serde_json::from_str(json)
    }

    #[test]
    fn null_is_absent_and_scalars_may_have_another_type() {
        let absent = Fields { port: 0, beta: false, healthy: true, metadata: BTreeMap::new() };
        assert_eq!(read("{}").unwrap(), absent);
        assert_eq!(read(r#"{"port":null,"beta":null,"healthy":null,"metadata":null}"#).unwrap(), absent);
        let metadata = BTreeMap::from([("a".to_owned(), "1".to_owned())]);
        let given = read(r#"{"port":"80","beta":"true","healthy":false,"metadata":{"a":1,"b":null}}"#).unwrap();
        assert_eq!(given, Fields { port: 80, beta: true, healthy: false, metadata });
        assert!(read(r#"{"port":65536}"#).unwrap_err().to_string().contains("invalid value `65536`"));
    }
}
