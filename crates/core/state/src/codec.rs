//! The encoding primitives of deltas and snapshots: variable-length integers and counted (length-prefixed) slices.
//!
//! Reading borrows from the input and allocates nothing. Integers have one encoding each, the shortest.

/// The maximum length of an encoded integer.
const INTEGER_BYTES: usize = 10;

/// Why bytes could not be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DecodeError {
    /// The input ends inside a field.
    Truncated,
    /// An integer is longer than it has to be, or has more than 64 bits.
    Integer,
}

/// The unread part of an input.
#[derive(Clone, Copy, Default)]
pub(crate) struct Input<'a>(&'a [u8]);

impl<'a> Input<'a> {
    pub(crate) fn new(bytes: &'a [u8]) -> Input<'a> {
        Input(bytes)
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn slice(&mut self, length: usize) -> Result<&'a [u8], DecodeError> {
        let (slice, rest) = self.0.split_at_checked(length).ok_or(DecodeError::Truncated)?;
        self.0 = rest;
        Ok(slice)
    }

    pub(crate) fn array<const LENGTH: usize>(&mut self) -> Result<[u8; LENGTH], DecodeError> {
        let (array, rest) = self.0.split_first_chunk().ok_or(DecodeError::Truncated)?;
        self.0 = rest;
        Ok(*array)
    }

    pub(crate) fn byte(&mut self) -> Result<u8, DecodeError> {
        self.array::<1>().map(|[byte]| byte)
    }

    /// Seven bits a byte, lowest first; the high bit says that more follow.
    #[inline]
    pub(crate) fn integer(&mut self) -> Result<u64, DecodeError> {
        match self.0.split_first() {
            Some((&byte, rest)) if byte < 0x80 => {
                self.0 = rest;
                Ok(u64::from(byte))
            }
            _ => self.long_integer(),
        }
    }

    fn long_integer(&mut self) -> Result<u64, DecodeError> {
        let mut number = 0;
        for (at, &byte) in self.0.iter().take(INTEGER_BYTES).enumerate() {
            number |= u64::from(byte & 0x7f) << (7 * at);
            if byte & 0x80 == 0 {
                self.0 = &self.0[at + 1..];
                let shortest = byte != 0 || at == 0;
                // The last of ten bytes has room for one bit.
                let fits = at + 1 < INTEGER_BYTES || byte <= 1;
                return if shortest && fits { Ok(number) } else { Err(DecodeError::Integer) };
            }
        }
        Err(if self.0.len() < INTEGER_BYTES { DecodeError::Truncated } else { DecodeError::Integer })
    }

    /// Reads a length, and then a slice of that length.
    #[inline]
    pub(crate) fn counted(&mut self) -> Result<&'a [u8], DecodeError> {
        let length = self.integer()?;
        self.slice(usize::try_from(length).map_err(|_| DecodeError::Truncated)?)
    }
}

pub(crate) fn put_integer(output: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        output.push(number.to_le_bytes()[0] | 0x80);
        number >>= 7;
    }
    output.push(number.to_le_bytes()[0]);
}

pub(crate) fn put_counted(output: &mut Vec<u8>, parts: &[&[u8]]) {
    put_integer(output, parts.iter().map(|part| part.len() as u64).sum());
    for part in parts {
        output.extend_from_slice(part);
    }
}
