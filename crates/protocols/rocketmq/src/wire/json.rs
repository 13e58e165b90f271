//! Bodies in JSON. Brokers write maps with numbers as keys without quotes, `{0:"a"}`, which is no JSON: both are read, and both
//! can be written.

use std::borrow::Cow;
use std::io::{self, Write};

use bytes::Bytes;
use serde::de::{DeserializeOwned, Error as _, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::ser::{CharEscape, CompactFormatter, Formatter, Serializer};

use crate::error::{BodyError, fixed_limit};

/// The deepest nesting, and the longest string. The parser allocates for both, also where it skips them.
const DEPTH_MAX: usize = 128;
const STRING_BYTES_MAX: usize = 1 << 20;
/// The most elements of a [`List`].
const ELEMENTS_MAX: usize = 16_384;
/// The start of the error of a longer one. Serde's errors hold only a text, so [`read`] knows the limit by it.
const LONG_LIST: &str = "a list has more than";

/// Reads a body.
pub(crate) fn read<T: DeserializeOwned>(body: &[u8]) -> Result<T, BodyError> {
    serde_json::from_slice(&strict(body)?).map_err(|error| {
        // An error may quote a long string of the body.
        let text = format!("{:.300}", error.to_string());
        let limit = text.starts_with(LONG_LIST).then_some(fixed_limit::LIST);
        BodyError { text, limit }
    })
}

/// A string that is copied only if it has escapes.
#[derive(Deserialize)]
pub(crate) struct Text<'a>(#[serde(borrow)] pub(crate) Cow<'a, str>);

/// A list whose elements are counted while it is read.
pub(crate) struct List<T>(pub(crate) Vec<T>);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for List<T> {
    fn deserialize<D: Deserializer<'de>>(source: D) -> Result<List<T>, D::Error> {
        source.deserialize_seq(List(Vec::new()))
    }
}

impl<'de, T: Deserialize<'de>> Visitor<'de> for List<T> {
    type Value = List<T>;

    fn expecting(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("a list")
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut elements: A) -> Result<List<T>, A::Error> {
        while let Some(element) = elements.next_element()? {
            if self.0.len() == ELEMENTS_MAX {
                return Err(A::Error::custom(format!("{LONG_LIST} {ELEMENTS_MAX} elements")));
            }
            self.0.push(element);
        }
        Ok(self)
    }
}

/// A list whose elements are made while it is written.
pub(crate) struct Elements<F>(pub(crate) F);

impl<F: Fn() -> I, I: Iterator<Item: Serialize>> Serialize for Elements<F> {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq((self.0)())
    }
}

/// An object whose entries are made while it is written.
pub(crate) struct Entries<F>(pub(crate) F);

impl<F: Fn() -> I, I: Iterator<Item = (K, V)>, K: Serialize, V: Serialize> Serialize for Entries<F> {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map((self.0)())
    }
}

/// An object with one entry.
pub(crate) fn object<'a>(name: &'a str, value: &'a impl Serialize) -> impl Serialize {
    Entries(move || std::iter::once((name, value)))
}

/// Writes a small body.
pub(crate) fn write(body: &impl Serialize) -> Bytes {
    serde_json::to_vec(body).expect("the keys of all maps are strings or numbers").into()
}

/// An answer needs these bytes, which are more than it may allocate.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct TooLarge(pub(crate) usize);

/// Writes a body, and allocates at most `limit` bytes for it.
pub(crate) fn write_within(body: &impl Serialize, limit: usize) -> Result<Bytes, TooLarge> {
    write_with(body, limit, CompactFormatter)
}

/// The same for a body whose keys of the type `i64` have no quotes.
pub(crate) fn write_bare(body: &impl Serialize, limit: usize) -> Result<Bytes, TooLarge> {
    write_with(body, limit, BareKeys::default())
}

fn write_with(body: &impl Serialize, limit: usize, formatter: impl Formatter) -> Result<Bytes, TooLarge> {
    let mut output = Bounded { bytes: Vec::new(), limit, length: 0 };
    let written = body.serialize(&mut Serializer::with_formatter(&mut output, formatter));
    written.expect("the keys of all maps are strings or numbers");
    if output.length > limit { Err(TooLarge(output.length)) } else { Ok(output.bytes.into()) }
}

/// Keeps bytes up to a limit, and counts all of them.
struct Bounded {
    bytes: Vec<u8>,
    limit: usize,
    length: usize,
}

impl Write for Bounded {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        /// Up to this size the buffer doubles. Then it grows once, to the limit.
        const DOUBLED_BYTES_MAX: usize = 64 << 10;
        self.length += bytes.len();
        if self.length <= self.limit {
            if self.length > self.bytes.capacity() {
                let wanted = if self.length > DOUBLED_BYTES_MAX { self.limit } else { (2 * self.length).max(256) };
                self.bytes.reserve_exact(wanted.min(self.limit) - self.bytes.len());
            }
            self.bytes.extend_from_slice(bytes);
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The serializer writes a number as key like a string with a number in it. So the first quote waits for what follows.
#[derive(Default)]
struct BareKeys {
    owes_quote: bool,
    is_bare: bool,
}

impl BareKeys {
    fn open<W: ?Sized + Write>(&mut self, writer: &mut W) -> io::Result<()> {
        if std::mem::take(&mut self.owes_quote) { writer.write_all(b"\"") } else { Ok(()) }
    }
}

impl Formatter for BareKeys {
    fn begin_string<W: ?Sized + Write>(&mut self, _: &mut W) -> io::Result<()> {
        *self = BareKeys { owes_quote: true, is_bare: false };
        Ok(())
    }

    fn write_i64<W: ?Sized + Write>(&mut self, writer: &mut W, value: i64) -> io::Result<()> {
        self.is_bare = std::mem::take(&mut self.owes_quote);
        CompactFormatter.write_i64(writer, value)
    }

    fn write_string_fragment<W: ?Sized + Write>(&mut self, writer: &mut W, fragment: &str) -> io::Result<()> {
        self.open(writer)?;
        writer.write_all(fragment.as_bytes())
    }

    fn write_char_escape<W: ?Sized + Write>(&mut self, writer: &mut W, escape: CharEscape) -> io::Result<()> {
        self.open(writer)?;
        CompactFormatter.write_char_escape(writer, escape)
    }

    fn end_string<W: ?Sized + Write>(&mut self, writer: &mut W) -> io::Result<()> {
        self.open(writer)?;
        if self.is_bare { Ok(()) } else { writer.write_all(b"\"") }
    }
}

/// The same text with quotes around keys that are bare numbers.
///
/// # Errors
/// It is nested too deeply, or has too long a string.
pub(crate) fn strict(body: &[u8]) -> Result<Cow<'_, [u8]>, BodyError> {
    let mut keys = 0;
    bare_keys(body, |_| keys += 1)?;
    if keys == 0 {
        return Ok(Cow::Borrowed(body));
    }
    let mut output = Vec::with_capacity(body.len() + 2 * keys);
    let mut copied = 0;
    bare_keys(body, |key| {
        for end in [key.start, key.end] {
            output.extend_from_slice(&body[copied..end]);
            output.push(b'"');
            copied = end;
        }
    })?;
    output.extend_from_slice(&body[copied..]);
    Ok(Cow::Owned(output))
}

/// Shows the place of each key that is a bare number.
fn bare_keys(body: &[u8], mut found: impl FnMut(std::ops::Range<usize>)) -> Result<(), BodyError> {
    let mut at = 0;
    let mut depth = 0_usize;
    let mut begins_key = false;

    while let Some(&byte) = body.get(at) {
        let start = at;
        at += 1;
        match byte {
            b'"' => {
                while let Some(&byte) = body.get(at) {
                    at += if byte == b'\\' { 2 } else { 1 };
                    if byte == b'"' {
                        break;
                    }
                }
                if at - start > STRING_BYTES_MAX {
                    let text = format!("a string has more than {STRING_BYTES_MAX} bytes");
                    return Err(BodyError::over_limit(fixed_limit::STRING, text));
                }
            }
            b'{' | b'[' if depth == DEPTH_MAX => {
                let text = format!("it has more than {DEPTH_MAX} levels");
                return Err(BodyError::over_limit(fixed_limit::REGISTRATION, text));
            }
            b'{' | b'[' => depth += 1,
            b'}' | b']' => depth = depth.saturating_sub(1),
            b'-' | b'0'..=b'9' if begins_key => {
                at += body[at..].iter().take_while(|byte| byte.is_ascii_digit()).count();
                if body[at..].trim_ascii_start().first() == Some(&b':') && body[at - 1] != b'-' {
                    found(start..at);
                }
            }
            _ if byte.is_ascii_whitespace() => continue,
            _ => {}
        }
        begins_key = matches!(byte, b'{' | b',');
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn keys_without_quotes_are_read_and_texts_stay_as_they_are() {
        let body = br#"{"a":{0:"127.0.0.1:1", 12 : [1,2,{3:4}]},"b":"{5:\"6\",7:8}"}"#;
        let read: Value = read(body).unwrap();
        assert_eq!(read, json!({"a": {"0": "127.0.0.1:1", "12": [1, 2, {"3": 4}]}, "b": "{5:\"6\",7:8}"}));
    }

    #[test]
    fn only_numbers_as_keys_lose_their_quotes() {
        let ids = std::collections::BTreeMap::from([(-1_i64, ""), (0, "\"a"), (2, "3")]);
        let body = (&ids, json!({"4": -5, "": "{\"6\":7}"}));
        let written = write_bare(&body, 100).unwrap();
        assert!(written.starts_with(br#"[{-1:"",0:"\"a",2:"3"},{""#), "{written:?}");
        assert_eq!(read::<Value>(&written).unwrap(), json!(body));
    }

    #[test]
    fn lists_strings_and_levels_have_limits() {
        let list = |count: usize| read::<List<u8>>(format!("[{}0]", "0,".repeat(count - 1)).as_bytes());
        assert_eq!(list(ELEMENTS_MAX).unwrap().0.len(), ELEMENTS_MAX);
        assert_eq!(list(ELEMENTS_MAX + 1).err().unwrap().limit, Some(fixed_limit::LIST));
        let nested = |levels: usize| "[".repeat(levels) + &"]".repeat(levels);
        assert!(strict(nested(DEPTH_MAX).as_bytes()).is_ok() && strict(nested(DEPTH_MAX + 1).as_bytes()).is_err());
        let long = format!("\"{}\"", "x".repeat(STRING_BYTES_MAX));
        assert_eq!(strict(long.as_bytes()).unwrap_err().limit, Some(fixed_limit::STRING));
    }

    #[test]
    fn garbage_is_refused() {
        for garbage in ["", "{", "{1", "{1:", "[1,2", "{\"a\\", "{-:1}", "{1:2}}"] {
            assert!(read::<Value>(garbage.as_bytes()).is_err(), "{garbage}");
        }
    }
}
