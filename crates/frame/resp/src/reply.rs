//! The reader of replies, for the clients of a server.
//!
//! It first finds the end of a reply, looking at each byte once. Only then does it allocate, so an announced length costs nothing.

use std::io;

use bytes::{Buf as _, Bytes, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt as _};

use crate::{ProtocolError, Value, parse_integer, printable};

/// The most arrays and maps around one value.
pub const DEPTH_MAX: usize = 128;

const READ_BYTES: usize = 4 << 10;

/// Takes the bytes of a server, and gives its replies.
#[derive(Debug)]
pub struct ReplyReader {
    buffer: BytesMut,
    max_bytes: usize,
    /// Where the next value of the reply begins. While a bulk string arrives, that is beyond the buffer.
    position: usize,
    /// No line ends between `position` and this place.
    searched: usize,
    /// How many values the reply still lacks.
    missing: usize,
}

impl ReplyReader {
    /// A reader that refuses a reply of more than `max_bytes`.
    #[must_use]
    pub fn new(max_bytes: usize) -> ReplyReader {
        ReplyReader { buffer: BytesMut::new(), max_bytes, position: 0, searched: 0, missing: 1 }
    }

    /// Adds bytes that have arrived.
    pub fn extend(&mut self, bytes: &[u8]) {
        self.buffer.extend_from_slice(bytes);
    }

    /// How many bytes belong to no reply that was taken.
    #[must_use]
    pub fn unread_bytes(&self) -> usize {
        self.buffer.len()
    }

    /// The next reply. `None`: it is not complete yet.
    ///
    /// # Errors
    /// The bytes are no RESP, or the reply is too large or too deep. The reader is of no use afterwards.
    pub fn take(&mut self) -> Result<Option<Value>, ProtocolError> {
        while self.missing > 0 {
            let from = self.searched.max(self.position);
            let found = self.buffer.get(from..).and_then(|rest| rest.iter().position(|byte| *byte == b'\n'));
            let Some(end) = found.map(|offset| from + offset + 1) else {
                self.searched = self.buffer.len();
                return self.check_size(self.searched).map(|()| None);
            };

            let (kind, content) = take_line(&mut &self.buffer[self.position..end])?;
            let (values, bytes) = match kind {
                b'$' | b'=' | b'!' => (0, length(content)?.map_or(0, |bytes| bytes.saturating_add(2))),
                b'*' | b'~' | b'>' => (length(content)?.unwrap_or(0), 0),
                b'%' => (length(content)?.unwrap_or(0).saturating_mul(2), 0),
                b'+' | b'-' | b':' | b'_' | b',' | b'#' | b'(' => (0, 0),
                _ => return Err(unknown_type(kind)),
            };

            self.position = end.saturating_add(bytes);
            self.missing = (self.missing - 1).saturating_add(values);
            self.check_size(self.position.saturating_add(self.missing))?;
        }

        let Some(bytes) = self.buffer.get(..self.position) else { return Ok(None) };
        let value = Value::from_bytes(bytes)?;

        self.buffer.advance(self.position);
        self.position = 0;
        self.searched = 0;
        self.missing = 1;
        Ok(Some(value))
    }

    /// Reads the next reply from `source`. Nothing is lost if the future is dropped.
    ///
    /// # Errors
    /// The error of the source, `UnexpectedEof` at its end, or `InvalidData` for an error of [`ReplyReader::take`].
    pub async fn read(&mut self, source: &mut (impl AsyncRead + Unpin)) -> io::Result<Value> {
        loop {
            if let Some(value) = self.take().map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))? {
                return Ok(value);
            }
            self.buffer.reserve(READ_BYTES);
            if source.read_buf(&mut self.buffer).await? == 0 {
                return Err(io::Error::new(io::ErrorKind::UnexpectedEof, "the server closed the connection"));
            }
        }
    }

    fn check_size(&self, bytes: usize) -> Result<(), ProtocolError> {
        if bytes > self.max_bytes {
            return Err(ProtocolError::new(format!("the reply has more than {} bytes", self.max_bytes)));
        }
        Ok(())
    }
}

impl Value {
    /// Reads exactly one value, such as the result of [`Value::to_bytes`].
    ///
    /// # Errors
    /// The bytes are no value or more than one, or it is deeper than [`DEPTH_MAX`].
    pub fn from_bytes(mut bytes: &[u8]) -> Result<Value, ProtocolError> {
        let value = take_value(&mut bytes, 0)?;
        if bytes.is_empty() { Ok(value) } else { Err(ProtocolError::new("bytes follow the reply")) }
    }
}

fn take_value(input: &mut &[u8], depth: usize) -> Result<Value, ProtocolError> {
    let (kind, content) = take_line(input)?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let invalid = || ProtocolError::new(format!("invalid value '{}{}'", char::from(kind), printable(content)));
    Ok(match (kind, content) {
        (b'+', _) => Value::Simple(text(content)),
        (b'-', _) => Value::Error(text(content)),
        // Only the leader sends this: see `Value::to_reply`.
        (b'|', _) => match take_line(input)? {
            (b'-', error) => Value::over_limit(text(content), text(error)),
            _ => return Err(invalid()),
        },
        (b':', _) => Value::Integer(parse_integer(content).ok_or_else(invalid)?),
        (b'_', b"") | (b'$', b"-1") => Value::Null,
        (b'*', b"-1") => Value::NullArray,
        (b'#', b"t" | b"f") => Value::Boolean(content == b"t"),
        (b',', _) => Value::Double(text(content).parse().map_err(|_| invalid())?),
        (b'(', _) => Value::bulk(content),
        (b'$' | b'=' | b'!', _) => {
            let count = length(content)?.ok_or_else(invalid)?;
            let (bytes, rest) = input.split_at_checked(count).ok_or_else(invalid)?;
            *input = rest.strip_prefix(b"\r\n").ok_or_else(invalid)?;
            match kind {
                b'$' => Value::bulk(bytes),
                b'=' => Value::Verbatim(Bytes::copy_from_slice(bytes.get(4..).ok_or_else(invalid)?)),
                _ => Value::Error(text(bytes)),
            }
        }
        (b'*' | b'~' | b'>' | b'%', _) => take_items(kind, length(content)?.ok_or_else(invalid)?, input, depth + 1)?,
        (b'_' | b'#', _) => return Err(invalid()),
        _ => return Err(unknown_type(kind)),
    })
}

fn take_items(kind: u8, count: usize, input: &mut &[u8], depth: usize) -> Result<Value, ProtocolError> {
    if depth > DEPTH_MAX {
        return Err(ProtocolError::new(format!("the reply has more than {DEPTH_MAX} levels")));
    }
    let mut next = || take_value(input, depth);
    if kind == b'%' {
        return (0..count).map(|_| Ok((next()?, next()?))).collect::<Result<_, _>>().map(Value::Map);
    }
    let items = (0..count).map(|_| next()).collect::<Result<_, _>>()?;
    Ok(match kind {
        b'~' => Value::Set(items),
        b'>' => Value::Push(items),
        _ => Value::Array(items),
    })
}

/// The type and the content of the first line.
fn take_line<'a>(input: &mut &'a [u8]) -> Result<(u8, &'a [u8]), ProtocolError> {
    let end = input.iter().position(|byte| *byte == b'\n').map_or(input.len(), |end| end + 1);
    let (line, rest) = input.split_at(end);
    let [kind, content @ .., b'\r', b'\n'] = line else {
        return Err(ProtocolError::new(format!("invalid line '{}'", printable(line))));
    };
    *input = rest;
    Ok((*kind, content))
}

/// `None` stands for a null.
fn length(content: &[u8]) -> Result<Option<usize>, ProtocolError> {
    if content == b"-1" {
        return Ok(None);
    }
    let length = parse_integer(content).and_then(|length| usize::try_from(length).ok());
    length.map(Some).ok_or_else(|| ProtocolError::new(format!("invalid length '{}'", printable(content))))
}

fn unknown_type(kind: u8) -> ProtocolError {
    ProtocolError::new(format!("unknown type '{}'", kind.escape_ascii()))
}
