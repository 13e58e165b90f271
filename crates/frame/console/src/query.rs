//! Queries and relative links. Values are bytes, because a key need not be UTF-8.

mod multipart;
#[cfg(test)]
mod tests;

use std::fmt::{self, Write as _};
use std::str::FromStr;

use data_encoding::{HEXLOWER, HEXLOWER_PERMISSIVE};
use maud::{Escaper, Render};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode, percent_encode};

/// Further pairs of a query are ignored. A selection has at most 200.
const PAIRS_MAX: usize = 256;
/// The end of the name of a field whose value is hexadecimal. See [`as_field`].
const HEXADECIMAL: &str = ".hex";
/// The bytes that are encoded in names.
const IN_NAMES: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_');
/// The bytes that are encoded in values. Paths and addresses stay readable.
const IN_VALUES: &AsciiSet = &IN_NAMES.remove(b'.').remove(b'/').remove(b':');

/// The pairs of a query or of a form, in their order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Query(Vec<(String, Vec<u8>)>);

impl Query {
    /// Reads `application/x-www-form-urlencoded`. A pair whose name is not UTF-8 is left out.
    pub(crate) fn parse(encoded: &[u8]) -> Query {
        let pairs = encoded.split(|byte| *byte == b'&').filter(|pair| !pair.is_empty());
        Query(pairs.take(PAIRS_MAX).filter_map(parse_pair).collect())
    }

    /// The first value with this name.
    pub(crate) fn bytes(&self, name: &str) -> Option<&[u8]> {
        self.iter().find(|(other, _)| *other == name).map(|(_, value)| value)
    }

    /// The first value with this name, if it is UTF-8.
    pub(crate) fn text(&self, name: &str) -> Option<&str> {
        str::from_utf8(self.bytes(name)?).ok()
    }

    /// The first value with this name, if it is such a number.
    pub(crate) fn number<T: FromStr>(&self, name: &str) -> Option<T> {
        self.text(name)?.parse().ok()
    }

    /// All names and values.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&str, &[u8])> {
        self.0.iter().map(|(name, value)| (name.as_str(), value.as_slice()))
    }
}

fn parse_pair(pair: &[u8]) -> Option<(String, Vec<u8>)> {
    let mut parts = pair.splitn(2, |byte| *byte == b'=');
    let name = String::from_utf8(decode(parts.next()?)).ok()?;
    named(name, decode(parts.next().unwrap_or_default()))
}

fn named(name: String, value: Vec<u8>) -> Option<(String, Vec<u8>)> {
    match name.strip_suffix(HEXADECIMAL) {
        Some(name) => Some((name.to_owned(), HEXLOWER_PERMISSIVE.decode(&value).ok()?)),
        None => Some((name, value)),
    }
}

fn decode(encoded: &[u8]) -> Vec<u8> {
    let spaced: Vec<u8> = encoded.iter().map(|&byte| if byte == b'+' { b' ' } else { byte }).collect();
    percent_decode(&spaced).collect()
}

/// The name and the value of a hidden field from which [`Query::parse`] reads exactly these bytes.
///
/// A browser changes line ends, NUL and invalid UTF-8 in a field. So such a value travels as hexadecimal digits.
pub(crate) fn as_field(name: &str, value: &[u8]) -> (String, String) {
    match str::from_utf8(value) {
        Ok(text) if !text.contains(char::is_control) => (name.to_owned(), text.to_owned()),
        _ => (format!("{name}{HEXADECIMAL}"), HEXLOWER.encode(value)),
    }
}

/// A link to a page of the console. It is relative, so it works behind a proxy at any path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Link {
    /// A constant, or percent-encoded. So it names no other folder, scheme or host.
    page: String,
    query: Query,
}

impl Default for Link {
    /// The first page.
    fn default() -> Link {
        Link::to("overview")
    }
}

impl Link {
    /// A link without a query.
    pub(crate) fn to(page: &'static str) -> Link {
        Link { page: page.to_owned(), query: Query::default() }
    }

    /// The link of a request, or another link whose page a client chose.
    pub(crate) fn of(page: &str, query: Query) -> Link {
        Link { page: percent_encode(page.as_bytes(), IN_NAMES).to_string(), query }
    }

    /// Sets the value with this name.
    pub(crate) fn with(self, name: &str, value: impl AsRef<[u8]>) -> Link {
        self.with_some(name, Some(value))
    }

    /// Sets the value with this name, or removes it.
    pub(crate) fn with_some(self, name: &str, value: Option<impl AsRef<[u8]>>) -> Link {
        let mut link = self.without(name);
        link.query.0.extend(value.map(|value| (name.to_owned(), value.as_ref().to_vec())));
        link
    }

    /// Removes the values with this name.
    pub(crate) fn without(mut self, name: &str) -> Link {
        self.query.0.retain(|(other, _)| other != name);
        self
    }

    pub(crate) fn page(&self) -> &str {
        &self.page
    }

    pub(crate) fn query(&self) -> &Query {
        &self.query
    }
}

impl fmt::Display for Link {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.page)?;
        for (number, (name, value)) in self.query.iter().enumerate() {
            let separator = if number == 0 { '?' } else { '&' };
            let name = percent_encode(name.as_bytes(), IN_NAMES);
            let value = percent_encode(value, IN_VALUES);
            write!(out, "{separator}{name}={value}")?;
        }
        Ok(())
    }
}

impl Render for Link {
    fn render_to(&self, buffer: &mut String) {
        let _ = write!(Escaper::new(buffer), "{self}");
    }
}
