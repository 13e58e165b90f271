//! Text files as editors save them: byte order marks, UTF-16, line ends of other systems.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;

/// A configuration file has fewer bytes than this. A larger one is some other file.
const BYTES_MAX: u64 = 4 << 20;

/// The text of a file, with `\n` behind each line.
///
/// # Errors
/// A sentence without the file's name, if the file cannot be read or is no text.
pub fn read(path: &Path) -> Result<String, String> {
    let unreadable = |error: std::io::Error| format!("cannot read the file: {error}");
    let mut bytes = Vec::new();
    File::open(path).map_err(unreadable)?.take(BYTES_MAX + 1).read_to_end(&mut bytes).map_err(unreadable)?;
    if bytes.len() as u64 > BYTES_MAX {
        return Err(format!("file too large: the limit for a configuration is {BYTES_MAX} bytes"));
    }
    decode(&bytes)
}

/// The text of these bytes, with `\n` behind each line. They are UTF-8, unless a byte order mark says UTF-16.
///
/// # Errors
/// They are no text, or a character outside of the comments is damaged. The error names the line, but not its text, which may be a password.
pub fn decode(bytes: &[u8]) -> Result<String, String> {
    if let Some(advice) = crate::archive::advice(bytes) {
        return Err(advice);
    }

    let (text, encoding, is_damaged) = encoding_rs::UTF_8.decode(bytes);
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    if let Some(line) = text.lines().position(|line| line.contains('\0')) {
        return Err(format!("line {} contains a zero byte: this is not a text file in UTF-8", line + 1));
    }
    if is_damaged && let Some((line, column)) = first_damage(&text) {
        return Err(format!("line {line}: invalid {} in column {column}. Save the file as UTF-8", encoding.name()));
    }
    Ok(text)
}

/// The line and the column of the first damaged character that is in no comment.
fn first_damage(text: &str) -> Option<(usize, usize)> {
    (1..).zip(text.lines()).find_map(|(number, line)| {
        let (before, _) = line.split_once(char::REPLACEMENT_CHARACTER)?;
        let is_comment = has_note(before) || before.trim_start().starts_with(['#', '!', ';']);
        if is_comment { None } else { Some((number, before.chars().count() + 1)) }
    })
}

/// Whether the text has ` #` outside of quotes.
fn has_note(text: &str) -> bool {
    let mut quote = None;
    for (at, sign) in text.char_indices() {
        match (quote, sign) {
            (None, '#') if text[..at].ends_with(' ') => return true,
            (None, '"' | '\'') => quote = Some(sign),
            (Some(open), _) if open == sign => quote = None,
            _ => {}
        }
    }
    false
}

/// The bytes without the byte order mark of UTF-8, for requests and stored values, which have no other encoding.
#[must_use]
pub fn without_mark(bytes: &[u8]) -> &[u8] {
    bytes.strip_prefix("\u{FEFF}".as_bytes()).unwrap_or(bytes)
}

/// What word processors and web pages put in the place of plain signs, with the plain sign.
pub const LOOKALIKES: [(char, &str); 14] = [
    ('\u{201C}', "\""),
    ('\u{201D}', "\""),
    ('\u{201E}', "\""),
    ('\u{201F}', "\""),
    ('\u{00AB}', "\""),
    ('\u{00BB}', "\""),
    ('\u{2018}', "'"),
    ('\u{2019}', "'"),
    ('\u{201A}', "'"),
    ('\u{00A0}', " "),
    ('\u{202F}', " "),
    ('\u{FEFF}', ""),
    ('\u{200B}', ""),
    ('\u{3000}', " "),
];

/// The text with plain signs in the place of those that only look like them.
pub fn plain_characters(text: &str) -> String {
    let mut plain = String::with_capacity(text.len());
    for sign in text.chars() {
        match LOOKALIKES.iter().find(|(lookalike, _)| *lookalike == sign) {
            Some((_, replacement)) => plain.push_str(replacement),
            None => plain.push(sign),
        }
    }
    plain
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_same_text_is_read_however_an_editor_saved_it() {
        let text = "a = 1\nb = \"é\"\n";
        let units = |bytes: fn(u16) -> [u8; 2]| -> Vec<u8> { text.encode_utf16().flat_map(bytes).collect() };
        let marked = |mark: &[u8], rest: Vec<u8>| [mark, &rest].concat();
        let saved = [
            text.as_bytes().to_vec(),
            marked(&[0xEF, 0xBB, 0xBF], text.into()),
            text.replace('\n', "\r\n").into_bytes(),
            text.replace('\n', "\r").into_bytes(),
            marked(&[0xFF, 0xFE], units(u16::to_le_bytes)),
            marked(&[0xFE, 0xFF], units(u16::to_be_bytes)),
        ];
        for bytes in saved {
            assert_eq!(decode(&bytes).as_deref(), Ok(text), "{bytes:?}");
        }
    }

    #[test]
    fn what_is_no_text_is_refused_with_its_line() {
        assert!(decode(b"a = 1\nb = \"\xE9\"\n").unwrap_err().contains("line 2: invalid UTF-8 in column 6"));
        assert!(!decode(b"password = hidden\xE9\n").unwrap_err().contains("hidden"));
        assert_eq!(decode(b"# caf\xE9\na = 1 # \xE9\n").unwrap().lines().count(), 2);
        assert!(decode(b"\x7FELF\x02\x01\x00\x00\x00").unwrap_err().contains("not a text file"));
        assert!(decode(b"\xFF\xFEa\x00\n\x00b").unwrap_err().contains("line 2: invalid UTF-16LE in column 1"));
        assert!(decode(b"a = 1\rb = \xE9").unwrap_err().contains("line 2: invalid UTF-8"));
        assert!(decode(b"a = \"b #\xE9\"").unwrap_err().contains("line 1: invalid UTF-8"));
    }

    #[test]
    fn utf_16_without_a_mark_is_not_guessed() {
        assert_eq!(
            decode(b"a\0=\0\xE9\0").unwrap_err(),
            "line 1 contains a zero byte: this is not a text file in UTF-8"
        );
    }

    #[test]
    fn quotes_and_further_hashes_do_not_hide_a_note() {
        for line in [&b"folder = \"/srv/o'neil\" # caf\xe9"[..], b"keep = \"1h\" # Bob's ticket #12, caf\xe9"] {
            assert!(decode(line).is_ok(), "{}", line.escape_ascii());
        }
    }
}
