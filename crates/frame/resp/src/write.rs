//! The writer of values and commands.

use std::fmt::Display;
use std::io::Write as _;

use bytes::Bytes;

use crate::{Value, Version, format_double};

/// The format of a verbatim string, which stands before its text.
const PLAIN_TEXT: &[u8] = b"txt:";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Form {
    Resp2,
    Resp3,
    /// RESP3 with the null array of RESP2, so that the reader can serve either version.
    Lossless,
}

impl Value {
    /// Appends the value as a client of this version expects it.
    pub fn write(&self, version: Version, output: &mut Vec<u8>) {
        put(self, if version == Version::Resp2 { Form::Resp2 } else { Form::Resp3 }, output);
    }

    /// The bytes for [`Value::from_bytes`], which keep every type. A refusal by a limit becomes a plain error.
    #[must_use]
    pub fn to_bytes(&self) -> Bytes {
        let mut output = Vec::new();
        put(self, Form::Lossless, &mut output);
        output.into()
    }

    /// The same for the leader's reply. A line with the limit stands before a refusal.
    #[must_use]
    pub fn to_reply(&self) -> Bytes {
        let mut output = Vec::new();
        if let Value::OverLimit(refusal) = self {
            put_line(b'|', &refusal.limit, &mut output);
        }
        put(self, Form::Lossless, &mut output);
        output.into()
    }
}

/// Appends a command: an array of bulk strings.
pub fn write_command<T: AsRef<[u8]>>(words: &[T], output: &mut Vec<u8>) {
    put_head('*', words.len(), output);
    for word in words {
        put_bulk('$', b"", word.as_ref(), output);
    }
}

fn put(value: &Value, form: Form, output: &mut Vec<u8>) {
    let is_old = form == Form::Resp2;
    match value {
        Value::Simple(text) => put_line(b'+', text, output),
        Value::Error(text) => put_line(b'-', text, output),
        Value::OverLimit(refusal) => put_line(b'-', &refusal.error, output),
        Value::Integer(number) => put_head(':', number, output),
        Value::Bulk(bytes) => put_bulk('$', b"", bytes, output),
        Value::Null if is_old => put_head('$', -1, output),
        Value::NullArray if form != Form::Resp3 => put_head('*', -1, output),
        Value::Null | Value::NullArray => put_head('_', "", output),
        Value::Set(items) if !is_old => put_items('~', items, form, output),
        Value::Push(items) if !is_old => put_items('>', items, form, output),
        Value::Array(items) | Value::Set(items) | Value::Push(items) => put_items('*', items, form, output),
        Value::Map(pairs) => {
            let (kind, count) = if is_old { ('*', 2 * pairs.len()) } else { ('%', pairs.len()) };
            put_head(kind, count, output);
            for (name, value) in pairs {
                put(name, form, output);
                put(value, form, output);
            }
        }
        Value::Double(number) if is_old => put_bulk('$', b"", format_double(*number).as_bytes(), output),
        Value::Double(number) => put_head(',', format_double(*number), output),
        Value::Boolean(is_true) if is_old => put_head(':', u8::from(*is_true), output),
        Value::Boolean(is_true) => put_head('#', if *is_true { 't' } else { 'f' }, output),
        Value::Verbatim(bytes) if is_old => put_bulk('$', b"", bytes, output),
        Value::Verbatim(bytes) => put_bulk('=', PLAIN_TEXT, bytes, output),
    }
}

fn put_items(kind: char, items: &[Value], form: Form, output: &mut Vec<u8>) {
    put_head(kind, items.len(), output);
    for item in items {
        put(item, form, output);
    }
}

fn put_head(kind: char, content: impl Display, output: &mut Vec<u8>) {
    write!(output, "{kind}{content}\r\n").expect("a vector takes every write");
}

/// A line break in the text would begin another reply.
fn put_line(kind: u8, text: &str, output: &mut Vec<u8>) {
    output.push(kind);
    output.extend(text.bytes().map(|byte| if matches!(byte, b'\r' | b'\n') { b' ' } else { byte }));
    output.extend_from_slice(b"\r\n");
}

fn put_bulk(kind: char, prefix: &[u8], bytes: &[u8], output: &mut Vec<u8>) {
    put_head(kind, prefix.len() + bytes.len(), output);
    output.reserve(prefix.len() + bytes.len() + 2);
    for part in [prefix, bytes, b"\r\n"] {
        output.extend_from_slice(part);
    }
}
