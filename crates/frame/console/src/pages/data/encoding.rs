//! Encoding of a value as the text of an editor, and back.
//!
//! A browser sends each line end of a `textarea` as CR LF, and replaces NUL and invalid UTF-8. So the editor names the line ends
//! of the value, or shows it with escapes. Every value returns unchanged from an editor in which nothing is typed.

use std::fmt::Write as _;

/// The meaning of an editor's text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Format {
    /// Text whose lines end with LF.
    Lf,
    /// Text whose lines end with CR LF.
    CrLf,
    /// Any bytes: lines end with LF, `\xNN` is a byte, `\r` is CR, and `\\` is a backslash.
    Escapes,
}

/// A backslash that starts no escape.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct InvalidEscape {
    /// Its line, from 1.
    pub(super) line: usize,
}

impl Format {
    pub(super) const ALL: [Format; 3] = [Format::Lf, Format::CrLf, Format::Escapes];

    /// The plainest format that keeps every byte of the value.
    pub(super) fn of(value: &[u8]) -> Format {
        let Some(text) = as_text(value) else { return Format::Escapes };
        let returns = text.matches('\r').count();
        if returns == 0 {
            Format::Lf
        } else if text.matches("\r\n").count() == returns && text.matches('\n').count() == returns {
            Format::CrLf
        } else {
            Format::Escapes
        }
    }

    /// Its name in a form.
    pub(super) fn name(self) -> &'static str {
        match self {
            Format::Lf => "lf",
            Format::CrLf => "crlf",
            Format::Escapes => "escapes",
        }
    }

    /// The value of a text that an editor has sent.
    pub(super) fn decode(self, text: &str) -> Result<Vec<u8>, InvalidEscape> {
        let text = text.replace("\r\n", "\n");
        match self {
            Format::Lf => Ok(text.into_bytes()),
            Format::CrLf => Ok(text.replace('\n', "\r\n").into_bytes()),
            Format::Escapes => unescape(text.as_bytes()),
        }
    }
}

/// The content of an editor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Draft {
    pub(super) format: Format,
    pub(super) text: String,
}

impl Draft {
    /// The content that [`Format::decode`] turns into this value.
    pub(super) fn of(value: &[u8]) -> Draft {
        let format = Format::of(value);
        let text = match format {
            Format::Lf | Format::CrLf => String::from_utf8_lossy(value).replace("\r\n", "\n"),
            Format::Escapes => escape(value),
        };
        Draft { format, text }
    }
}

/// The value, if it is UTF-8 without control characters other than tabs and line ends.
pub(super) fn as_text(value: &[u8]) -> Option<&str> {
    let is_plain = |letter: char| !letter.is_control() || matches!(letter, '\t' | '\n' | '\r');
    str::from_utf8(value).ok().filter(|text| text.chars().all(is_plain))
}

fn escape(value: &[u8]) -> String {
    fn push_bytes(text: &mut String, bytes: &[u8]) {
        for byte in bytes {
            let _ = write!(text, "\\x{byte:02x}");
        }
    }
    let mut text = String::new();
    for chunk in value.utf8_chunks() {
        for letter in chunk.valid().chars() {
            match letter {
                '\\' => text.push_str("\\\\"),
                '\r' => text.push_str("\\r"),
                '\n' | '\t' => text.push(letter),
                _ if letter.is_control() => push_bytes(&mut text, letter.encode_utf8(&mut [0; 4]).as_bytes()),
                _ => text.push(letter),
            }
        }
        push_bytes(&mut text, chunk.invalid());
    }
    text
}

fn unescape(mut text: &[u8]) -> Result<Vec<u8>, InvalidEscape> {
    let digit = |byte: u8| u8::try_from(char::from(byte).to_digit(16)?).ok();
    let mut value = Vec::with_capacity(text.len());
    let mut line = 1;
    loop {
        let (byte, length) = match *text {
            [] => return Ok(value),
            [b'\\', b'\\', ..] => (b'\\', 2),
            [b'\\', b'r', ..] => (b'\r', 2),
            [b'\\', b'x', high, low, ..] => {
                let (high, low) = digit(high).zip(digit(low)).ok_or(InvalidEscape { line })?;
                (high * 16 + low, 4)
            }
            [b'\\', ..] => return Err(InvalidEscape { line }),
            [byte, ..] => (byte, 1),
        };
        line += usize::from(text[0] == b'\n');
        value.push(byte);
        text = &text[length..];
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The changes that a browser makes to the text of a `textarea`.
    fn submit(text: &str) -> String {
        text.replace("\r\n", "\n").replace('\r', "\n").replace('\n', "\r\n").replace('\0', "\u{fffd}")
    }

    #[test]
    fn every_value_of_four_difficult_bytes_survives_a_browser() {
        let alphabet = b"\n\r\t\0\\xr0\xc2\x85\xff";
        let mut values = vec![Vec::new()];
        for _ in 0..4 {
            let longer = |value: &Vec<u8>| alphabet.map(|byte| [&value[..], &[byte]].concat());
            values = values.iter().flat_map(longer).chain([Vec::new()]).collect();
        }
        for value in values {
            let draft = Draft::of(&value);
            assert_eq!(draft.format.decode(&submit(&draft.text)), Ok(value), "{draft:?}");
        }
    }

    #[test]
    fn only_mixed_line_ends_and_binary_values_need_escapes() {
        let formats = ["a\\b\n\t配置", "a\r\nb\r\n", "a\r\nb\n", "a\0"].map(|value| Format::of(value.as_bytes()));
        assert_eq!(formats, [Format::Lf, Format::CrLf, Format::Escapes, Format::Escapes]);
        assert_eq!(Draft::of(b"a\\\r\n\xff\n").text, "a\\\\\\r\n\\xff\n");
    }

    #[test]
    fn an_invalid_escape_is_refused_with_its_line() {
        for text in ["\\x0a\r\n\\", "a\n\\x4", "a\n\\xzz", "a\n\\q"] {
            assert_eq!(Format::Escapes.decode(text), Err(InvalidEscape { line: 2 }), "{text:?}");
        }
    }
}
