//! Inline commands, as people and health checks send them: words between spaces, with quotes.

use bytes::Bytes;

use crate::ProtocolError;

/// The words of a line. The configuration files of Redis have the same form.
///
/// # Errors
/// A quote is not closed, or does not end its word.
pub fn words(line: &[u8]) -> Result<Vec<Bytes>, ProtocolError> {
    let mut words = Vec::new();
    let mut rest = line.trim_ascii();
    while !rest.is_empty() {
        let mut word = Vec::new();
        while let [byte, later @ ..] = rest {
            rest = match byte {
                _ if byte.is_ascii_whitespace() => break,
                b'"' | b'\'' => take_quoted(*byte, later, &mut word)
                    .ok_or_else(|| ProtocolError::new("unbalanced quotes in request"))?,
                _ => {
                    word.push(*byte);
                    later
                }
            };
        }
        words.push(word.into());
        rest = rest.trim_ascii_start();
    }
    Ok(words)
}

/// Appends the text up to the closing quote, and returns the rest. `None`: that quote is missing, or does not end the word.
fn take_quoted<'a>(quote: u8, mut input: &'a [u8], word: &mut Vec<u8>) -> Option<&'a [u8]> {
    loop {
        let (byte, rest) = match input {
            [] => return None,
            [b'\\', escape @ ..] if quote == b'"' => unescape(escape)?,
            [b'\\', b'\'', rest @ ..] => (b'\'', rest),
            [byte, rest @ ..] if *byte == quote => {
                return rest.first().is_none_or(u8::is_ascii_whitespace).then_some(rest);
            }
            [byte, rest @ ..] => (*byte, rest),
        };
        word.push(byte);
        input = rest;
    }
}

/// The byte that the text behind a backslash stands for, and the rest.
fn unescape(escape: &[u8]) -> Option<(u8, &[u8])> {
    let digit = |byte: &u8| u8::try_from(char::from(*byte).to_digit(16)?).ok();
    if let [b'x', high, low, rest @ ..] = escape
        && let (Some(high), Some(low)) = (digit(high), digit(low))
    {
        return Some((16 * high + low, rest));
    }
    let (letter, rest) = escape.split_first()?;
    let byte = match letter {
        b'n' => b'\n',
        b'r' => b'\r',
        b't' => b'\t',
        b'b' => 8,
        b'a' => 7,
        other => *other,
    };
    Some((byte, rest))
}
