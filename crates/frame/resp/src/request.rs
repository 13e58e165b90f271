//! The reader of commands: arrays of bulk strings, and inline lines.
//!
//! It allocates only once a command is complete. Until then it tells how large the command can become.

use bytes::Bytes;

use crate::{ProtocolError, inline, parse_integer, printable};

/// The longest inline command.
const INLINE_BYTES: usize = 8 << 10;
/// The longest line with a length: its type, a sign, 19 digits and its end.
const HEAD_BYTES: usize = 23;
/// The size of an empty bulk string.
const EMPTY_WORD_BYTES: usize = 6;

/// A command of a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request {
    /// Its name and its arguments. It is never empty.
    pub words: Vec<Bytes>,
}

impl Request {
    /// The name in lower case, fit for an error's text.
    #[must_use]
    pub fn name(&self) -> String {
        self.words.first().map(|name| lower_case(name)).unwrap_or_default()
    }

    /// The words behind the name.
    #[must_use]
    pub fn arguments(&self) -> &[Bytes] {
        self.words.get(1..).unwrap_or_default()
    }
}

/// A name of a command or an option, for comparisons.
pub(crate) fn lower_case(word: &[u8]) -> String {
    let mut name = printable(word);
    name.make_ascii_lowercase();
    name
}

/// Why a command cannot be read.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Unreadable {
    Invalid(ProtocolError),
    TooLarge,
}

impl From<ProtocolError> for Unreadable {
    fn from(error: ProtocolError) -> Unreadable {
        Unreadable::Invalid(error)
    }
}

/// What is known of the first command of the input.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Extent {
    /// It has at least this size.
    pub(crate) bytes: usize,
    /// The number of its words, or 0 for an inline command.
    pub(crate) words: usize,
    /// Whether `bytes` is its size. It is complete once the input has as many.
    pub(crate) is_exact: bool,
}

/// Finds the end of a command. It goes on where its last call ended, so the input may only grow in between.
#[derive(Debug, Default)]
pub(crate) struct Scanner {
    position: usize,
    words: usize,
    missing: usize,
}

impl Scanner {
    /// Refuses a command as soon as its lengths exceed `max_bytes`.
    pub(crate) fn scan(&mut self, input: &[u8], max_bytes: usize) -> Result<Extent, Unreadable> {
        let mut is_exact = match input.first() {
            None => false,
            Some(b'*') => self.scan_array(input)?,
            Some(_) => self.scan_line(input)?,
        };
        is_exact &= self.missing == 0;
        let bytes = self.position.saturating_add(self.missing.saturating_mul(EMPTY_WORD_BYTES));
        if bytes > max_bytes {
            return Err(Unreadable::TooLarge);
        }
        Ok(Extent { bytes, words: self.words, is_exact })
    }

    /// Whether the line's end is there.
    fn scan_line(&mut self, input: &[u8]) -> Result<bool, ProtocolError> {
        let from = self.position.saturating_sub(1);
        let end = input[from..].iter().position(|byte| *byte == b'\n');
        self.position = end.map_or(input.len(), |offset| from + offset + 1);
        if self.position > INLINE_BYTES {
            return Err(ProtocolError::new(format!("too big inline request: the limit is {INLINE_BYTES} bytes")));
        }
        Ok(end.is_some())
    }

    /// Whether the number of words is there.
    fn scan_array(&mut self, input: &[u8]) -> Result<bool, ProtocolError> {
        if self.position == 0 {
            let Some((count, bytes)) = head(input, "invalid multibulk length")? else { return Ok(false) };
            // Redis skips an array with a negative length.
            self.words = usize::try_from(count).unwrap_or(0);
            self.position = bytes;
            self.missing = self.words;
        }
        while self.missing > 0 {
            let Some(rest @ [kind, ..]) = input.get(self.position..) else { break };
            if *kind != b'$' {
                return Err(ProtocolError::new(format!("expected '$', got '{}'", kind.escape_ascii())));
            }
            let Some((length, bytes)) = bulk_head(rest)? else { break };
            self.position = (self.position + bytes + 2).saturating_add(length);
            self.missing -= 1;
        }
        Ok(true)
    }
}

/// The number in the first line, and that line's size. `None`: the line is not complete.
fn head(input: &[u8], invalid: &'static str) -> Result<Option<(i64, usize)>, ProtocolError> {
    let Some(end) = input.iter().take(HEAD_BYTES).position(|byte| *byte == b'\n') else {
        return if input.len() < HEAD_BYTES { Ok(None) } else { Err(ProtocolError::new(invalid)) };
    };
    let number = if let [_, digits @ .., b'\r'] = &input[..end] { parse_integer(digits) } else { None };
    number.map(|number| Some((number, end + 1))).ok_or_else(|| ProtocolError::new(invalid))
}

fn bulk_head(input: &[u8]) -> Result<Option<(usize, usize)>, ProtocolError> {
    const INVALID: &str = "invalid bulk length";
    let Some((length, bytes)) = head(input, INVALID)? else { return Ok(None) };
    Ok(Some((usize::try_from(length).map_err(|_| ProtocolError::new(INVALID))?, bytes)))
}

/// The words of a command that [`Scanner::scan`] has found complete. An empty line or array has none.
pub(crate) fn words(command: &Bytes) -> Result<Vec<Bytes>, ProtocolError> {
    if command.first() != Some(&b'*') {
        return inline::words(command);
    }
    let invalid = || ProtocolError::new("a bulk string is longer than its length");
    let (count, mut position) = head(command, "invalid multibulk length")?.ok_or_else(invalid)?;
    let mut words = Vec::with_capacity(usize::try_from(count).unwrap_or(0));
    while position < command.len() {
        let (length, bytes) = bulk_head(&command[position..])?.ok_or_else(invalid)?;
        let word = position + bytes..position + bytes + length;
        position = word.end + 2;
        if command.get(word.end..position) != Some(b"\r\n") {
            return Err(invalid());
        }
        words.push(command.slice(word));
    }
    Ok(words)
}
