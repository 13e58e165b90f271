//! Notations of a value for reading: indented JSON and a hex dump.

use std::fmt::Write as _;

use serde::de::IgnoredAny;

/// Indented JSON may have this many times the bytes of the value, and [`JSON_EXTRA_BYTES`] more.
const JSON_GROWTH_MAX: usize = 4;
const JSON_EXTRA_BYTES: usize = 4096;
/// The bytes in a line of a hex dump.
const DUMP_COLUMNS: usize = 16;

/// A JSON object or array with one element in each line. `None` for other values, and for very deep nesting.
///
/// Only white space changes. A parser would round numbers, and drop repeated names.
pub(super) fn indented_json(value: &[u8]) -> Option<Vec<u8>> {
    if !matches!(value.trim_ascii_start().first(), Some(b'{' | b'[')) {
        return None;
    }
    serde_json::from_slice::<IgnoredAny>(value).ok()?;

    let mut out = Vec::with_capacity(value.len());
    let mut depth = 0_usize;
    let mut last = 0;
    let mut is_in_string = false;
    let mut is_escaped = false;
    for &byte in value {
        if is_in_string {
            is_in_string = is_escaped || byte != b'"';
            is_escaped = !is_escaped && byte == b'\\';
            out.push(byte);
        } else if !byte.is_ascii_whitespace() {
            let has_opened = matches!(last, b'{' | b'[');
            let closes = matches!(byte, b'}' | b']');
            depth = depth.saturating_sub(usize::from(closes));

            if last == b',' || has_opened != closes {
                out.push(b'\n');
                out.resize(out.len() + 2 * depth, b' ');
            } else if last == b':' {
                out.push(b' ');
            }

            out.push(byte);
            depth += usize::from(matches!(byte, b'{' | b'['));
            last = byte;
            is_in_string = byte == b'"';
        }

        if out.len() > JSON_GROWTH_MAX * value.len() + JSON_EXTRA_BYTES {
            return None;
        }
    }
    Some(out)
}

/// Lines of an offset, 16 bytes in hexadecimal, and their ASCII characters.
pub(super) fn hex_dump(value: &[u8]) -> String {
    let mut dump = String::new();
    for (number, bytes) in value.chunks(DUMP_COLUMNS).enumerate() {
        let _ = write!(dump, "{:06x} ", number * DUMP_COLUMNS);
        for byte in bytes {
            let _ = write!(dump, " {byte:02x}");
        }
        dump.push_str(&" ".repeat(2 + 3 * (DUMP_COLUMNS - bytes.len())));
        dump.extend(bytes.iter().map(|&byte| if matches!(byte, b' '..=b'~') { char::from(byte) } else { '.' }));
        dump.push('\n');
    }
    dump
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn indented_json_keeps_order_numbers_and_strings() {
        let indented = indented_json(br#" {"z":18446744073709551617.0, "z":[ ],"a":["\\","\",{ "]}"#).unwrap();
        let expected = r#"{
  "z": 18446744073709551617.0,
  "z": [],
  "a": [
    "\\",
    "\",{ "
  ]
}"#;
        assert_eq!(String::from_utf8(indented).unwrap(), expected);
    }

    #[test]
    fn other_values_and_deep_nesting_are_not_indented() {
        let deep = "[".repeat(30_000) + &"]".repeat(30_000);
        for value in ["", "12", "{", "{} x", &deep] {
            assert_eq!(indented_json(value.as_bytes()), None);
        }
    }

    #[test]
    fn a_hex_dump_aligns_its_last_line() {
        let dump = hex_dump(b"0123456789abcde\xff\0<");
        let lines: Vec<&str> = dump.lines().collect();
        assert_eq!(lines[0], "000000  30 31 32 33 34 35 36 37 38 39 61 62 63 64 65 ff  0123456789abcde.");
        assert_eq!(lines[1], format!("{:57}.<", "000010  00 3c"));
    }
}
