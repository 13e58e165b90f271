//! Bodies in JSON. Brokers write maps with numbers as keys without quotes, `{0:"a"}`, which is no JSON: both are read, and both
//! can be written. Knows no message.

use std::borrow::Cow;
use std::io::{self, Write};

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::ser::{CharEscape, CompactFormatter, Formatter, Serializer};

/// Reads a body.
pub(crate) fn read<T: DeserializeOwned>(body: &[u8]) -> Result<T, serde_json::Error> {
    // Nearly all bodies are strict, and the first error of a body is the one to tell.
    serde_json::from_slice(body).or_else(|error| match quoted(body) {
        Cow::Borrowed(_) => Err(error),
        Cow::Owned(quoted) => serde_json::from_slice(&quoted),
    })
}

/// Writes a body.
pub(crate) fn write(body: &impl Serialize) -> Bytes {
    serde_json::to_vec(body).expect("the keys of all maps are strings or numbers").into()
}

/// Writes a body whose keys of the type `i64` have no quotes.
pub(crate) fn write_bare(body: &impl Serialize) -> Bytes {
    let mut output = Vec::new();
    let written = body.serialize(&mut Serializer::with_formatter(&mut output, BareKeys::default()));
    written.expect("the keys of all maps are strings or numbers");
    output.into()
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
fn quoted(body: &[u8]) -> Cow<'_, [u8]> {
    let mut output: Vec<u8> = Vec::new();
    let (mut copied, mut at, mut is_text, mut begins_key) = (0, 0, false, false);
    while at < body.len() {
        let byte = body[at];
        match byte {
            b'\\' if is_text => at += 1,
            b'"' => (is_text, begins_key) = (!is_text, false),
            _ if is_text || byte.is_ascii_whitespace() => {}
            b'{' | b',' => begins_key = true,
            b'-' | b'0'..=b'9' if begins_key => {
                let length = 1 + body[at + 1..].iter().take_while(|byte| byte.is_ascii_digit()).count();
                let rest = body[at + length..].trim_ascii_start();
                if rest.first() == Some(&b':') && body[at + length - 1] != b'-' {
                    output.extend_from_slice(&body[copied..at]);
                    output.push(b'"');
                    output.extend_from_slice(&body[at..at + length]);
                    output.push(b'"');
                    copied = at + length;
                }
                (at, begins_key) = (at + length - 1, false);
            }
            _ => begins_key = false,
        }
        at += 1;
    }
    if copied == 0 {
        return Cow::Borrowed(body);
    }
    output.extend_from_slice(&body[copied..]);
    Cow::Owned(output)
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
        let written = write_bare(&body);
        assert!(written.starts_with(br#"[{-1:"",0:"\"a",2:"3"},{""#), "{written:?}");
        assert_eq!(read::<Value>(&written).unwrap(), json!(body));
    }

    #[test]
    fn garbage_is_refused() {
        for garbage in ["", "{", "{1", "{1:", "[1,2", "{\"a\\", "{-:1}", "{1:2}}"] {
            assert!(read::<Value>(garbage.as_bytes()).is_err(), "{garbage}");
        }
    }
}
