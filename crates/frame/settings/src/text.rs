//! Text files as editors save them: byte order marks, UTF-16, line ends of other systems. Knows no format.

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

/// The text that these bytes hold.
pub fn decode(bytes: &[u8]) -> Result<String, String> {
    if let Some(advice) = crate::archive::advice(bytes) {
        return Err(advice);
    }
    let text = match bytes {
        [0xEF, 0xBB, 0xBF, rest @ ..] => utf_8(rest)?,
        [0xFF, 0xFE, rest @ ..] => utf_16(rest, u16::from_le_bytes)?,
        [0xFE, 0xFF, rest @ ..] => utf_16(rest, u16::from_be_bytes)?,
        // Without a mark, the zeros beside ASCII tell the order.
        [first, 0, second, 0, ..] if *first != 0 && *second != 0 => utf_16(bytes, u16::from_le_bytes)?,
        [0, first, 0, second, ..] if *first != 0 && *second != 0 => utf_16(bytes, u16::from_be_bytes)?,
        _ => utf_8(bytes)?,
    };
    if let Some(line) = text.lines().position(|line| line.contains('\0')) {
        return Err(format!("line {} contains a zero byte: this is not a text file", line + 1));
    }
    Ok(text.replace("\r\n", "\n").replace('\r', "\n"))
}

fn utf_16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, String> {
    let (pairs, rest) = bytes.as_chunks::<2>();
    let units: Vec<u16> = pairs.iter().map(|pair| unit(*pair)).collect();
    match String::from_utf16(&units) {
        Ok(text) if rest.is_empty() => Ok(text),
        _ => Err("invalid UTF-16: save the file as UTF-8".to_owned()),
    }
}

/// Comments may be in any encoding: nobody reads them here.
fn utf_8(bytes: &[u8]) -> Result<String, String> {
    if let Ok(text) = std::str::from_utf8(bytes) {
        return Ok(text.to_owned());
    }
    let mut text = String::new();
    for (number, line) in (1..).zip(bytes.split_inclusive(|byte| *byte == b'\n')) {
        if let Err(error) = std::str::from_utf8(line) {
            let before = String::from_utf8_lossy(&line[..error.valid_up_to()]).into_owned();
            let is_comment = before.trim_start().starts_with(['#', '!', ';']) || before.contains(" #");
            if !is_comment {
                // Without the text: it may be a password.
                let column = before.chars().count() + 1;
                return Err(format!("line {number}: invalid UTF-8 in column {column}. Save the file as UTF-8"));
            }
        }
        text.push_str(&String::from_utf8_lossy(line));
    }
    Ok(text)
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
            units(u16::to_le_bytes),
            units(u16::to_be_bytes),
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
        assert!(decode(b"\xFF\xFEa\x00b").unwrap_err().contains("UTF-16"));
    }
}
