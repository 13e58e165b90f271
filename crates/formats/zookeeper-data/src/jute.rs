//! Jute, the encoding of ZooKeeper's files: big-endian numbers, and lengths before buffers, texts and lists. Memory grows with what was
//! read, never with what a length claims.

use std::io::{self, Read};

use adler2::Adler32;

use crate::error::invalid;

/// The longest buffer that is read. Servers refuse requests far below it (`jute.maxbuffer`).
const LONGEST_BYTES: usize = 256 * 1024 * 1024;

/// Takes values from the front of a file or a record.
pub(crate) struct JuteReader<R> {
    source: R,
    /// Bytes taken so far.
    pub(crate) offset: u64,
    /// The checksum of these bytes.
    pub(crate) checksum: Adler32,
}

impl<R: Read> JuteReader<R> {
    pub(crate) fn new(source: R) -> JuteReader<R> {
        JuteReader { source, offset: 0, checksum: Adler32::new() }
    }

    pub(crate) fn byte(&mut self) -> io::Result<u8> {
        self.array::<1>().map(|[byte]| byte)
    }

    pub(crate) fn int(&mut self) -> io::Result<i32> {
        self.array().map(i32::from_be_bytes)
    }

    pub(crate) fn long(&mut self) -> io::Result<i64> {
        self.array().map(i64::from_be_bytes)
    }

    /// A buffer; `None` for the length -1.
    pub(crate) fn buffer(&mut self) -> io::Result<Option<Vec<u8>>> {
        let length = match self.int()? {
            -1 => return Ok(None),
            length => usize::try_from(length).map_err(|_| invalid(format!("length {length} is negative")))?,
        };
        if length > LONGEST_BYTES {
            return Err(invalid(format!("length {length} is above {LONGEST_BYTES}")));
        }
        let mut bytes = Vec::new();
        self.source.by_ref().take(length as u64).read_to_end(&mut bytes)?;
        if bytes.len() < length {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        bytes.shrink_to_fit();
        self.took(&bytes);
        Ok(Some(bytes))
    }

    /// A text. None is an empty one.
    pub(crate) fn text(&mut self) -> io::Result<String> {
        let bytes = self.buffer()?.unwrap_or_default();
        String::from_utf8(bytes).map_err(|_| invalid("a text is not valid UTF-8"))
    }

    /// A list, empty for the length -1.
    pub(crate) fn list<T>(&mut self, mut element: impl FnMut(&mut Self) -> io::Result<T>) -> io::Result<Vec<T>> {
        let length = self.int()?;
        if length < -1 {
            return Err(invalid(format!("length {length} is negative")));
        }
        let mut elements = Vec::new();
        for _ in 0..length {
            elements.push(element(self)?);
        }
        Ok(elements)
    }

    /// Everything that is left, if it is no longer than `limit`.
    pub(crate) fn rest(&mut self, limit: usize) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        self.source.by_ref().take(limit as u64 + 1).read_to_end(&mut bytes)?;
        if bytes.len() > limit {
            return Err(invalid(format!("more than {limit} bytes follow the last record")));
        }
        Ok(bytes)
    }

    fn array<const N: usize>(&mut self) -> io::Result<[u8; N]> {
        let mut bytes = [0; N];
        self.source.read_exact(&mut bytes)?;
        self.took(&bytes);
        Ok(bytes)
    }

    fn took(&mut self, bytes: &[u8]) {
        self.offset += bytes.len() as u64;
        self.checksum.write_slice(bytes);
    }
}
