//! The encoding of fields in flexible versions (KIP-482): compact lengths, and tagged fields at the end of each structure.
//!
//! Input may be any bytes. No length in it takes memory beyond the input's own size.

use std::fmt;

use uuid::Uuid;

/// Bytes that are no such message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Malformed;

impl fmt::Display for Malformed {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("the bytes are no valid Kafka record")
    }
}

impl std::error::Error for Malformed {}

/// A value that can stand in a message.
pub(crate) trait Field: Sized {
    fn write(&self, out: &mut Vec<u8>, version: i16);

    fn read(input: &mut &[u8], version: i16) -> Result<Self, Malformed>;
}

/// The next `length` bytes.
pub(crate) fn take<'a>(input: &mut &'a [u8], length: usize) -> Result<&'a [u8], Malformed> {
    let (taken, rest) = input.split_at_checked(length).ok_or(Malformed)?;
    *input = rest;
    Ok(taken)
}

/// An unsigned number in groups of seven bits, the lowest first.
pub(crate) fn write_unsigned(out: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        out.push(number.to_le_bytes()[0] | 0x80);
        number >>= 7;
    }
    out.push(number.to_le_bytes()[0]);
}

pub(crate) fn read_unsigned(input: &mut &[u8]) -> Result<u64, Malformed> {
    let mut number = 0;
    for shift in (0..64).step_by(7) {
        let byte = take(input, 1)?[0];
        number |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Ok(number);
        }
    }
    Err(Malformed)
}

/// A signed number, zigzag encoded, as in the records of a batch.
pub(super) fn write_signed(out: &mut Vec<u8>, number: i64) {
    write_unsigned(out, ((number << 1) ^ (number >> 63)).cast_unsigned());
}

pub(super) fn read_signed(input: &mut &[u8]) -> Result<i64, Malformed> {
    let number = read_unsigned(input)?;
    Ok((number >> 1).cast_signed() ^ -(number & 1).cast_signed())
}

/// Lengths are written plus one: 0 means null.
fn write_length(out: &mut Vec<u8>, length: Option<usize>) {
    write_unsigned(out, length.map_or(0, |length| length as u64 + 1));
}

fn read_length(input: &mut &[u8]) -> Result<Option<usize>, Malformed> {
    let number = usize::try_from(read_unsigned(input)?).map_err(|_| Malformed)?;
    Ok(number.checked_sub(1))
}

macro_rules! numbers {
    ($($number:ty),*) => {$(
        impl Field for $number {
            fn write(&self, out: &mut Vec<u8>, _: i16) {
                out.extend_from_slice(&self.to_be_bytes());
            }

            fn read(input: &mut &[u8], _: i16) -> Result<Self, Malformed> {
                let bytes = take(input, size_of::<$number>())?;
                Ok(<$number>::from_be_bytes(bytes.try_into().expect("taken in this length")))
            }
        }
    )*};
}

numbers!(i8, i16, u16, i32, i64, u64, f64);

impl Field for bool {
    fn write(&self, out: &mut Vec<u8>, _: i16) {
        out.push(u8::from(*self));
    }

    fn read(input: &mut &[u8], _: i16) -> Result<Self, Malformed> {
        Ok(take(input, 1)?[0] != 0)
    }
}

impl Field for Uuid {
    fn write(&self, out: &mut Vec<u8>, _: i16) {
        out.extend_from_slice(self.as_bytes());
    }

    fn read(input: &mut &[u8], _: i16) -> Result<Self, Malformed> {
        Uuid::from_slice(take(input, 16)?).map_err(|_| Malformed)
    }
}

impl Field for Option<String> {
    fn write(&self, out: &mut Vec<u8>, _: i16) {
        write_length(out, self.as_ref().map(String::len));
        out.extend_from_slice(self.as_deref().unwrap_or_default().as_bytes());
    }

    fn read(input: &mut &[u8], _: i16) -> Result<Self, Malformed> {
        let Some(length) = read_length(input)? else { return Ok(None) };
        let text = str::from_utf8(take(input, length)?).map_err(|_| Malformed)?;
        Ok(Some(text.to_owned()))
    }
}

impl Field for String {
    fn write(&self, out: &mut Vec<u8>, _: i16) {
        write_length(out, Some(self.len()));
        out.extend_from_slice(self.as_bytes());
    }

    fn read(input: &mut &[u8], version: i16) -> Result<Self, Malformed> {
        <Option<String>>::read(input, version)?.ok_or(Malformed)
    }
}

impl<T: Field> Field for Option<Vec<T>> {
    fn write(&self, out: &mut Vec<u8>, version: i16) {
        write_length(out, self.as_ref().map(Vec::len));
        for item in self.iter().flatten() {
            item.write(out, version);
        }
    }

    fn read(input: &mut &[u8], version: i16) -> Result<Self, Malformed> {
        let Some(length) = read_length(input)? else { return Ok(None) };
        // Each item takes at least one byte, so a length beyond the input cannot be right.
        if length > input.len() {
            return Err(Malformed);
        }
        let mut items = Vec::new();
        for _ in 0..length {
            items.push(T::read(input, version)?);
        }
        Ok(Some(items))
    }
}

impl<T: Field> Field for Vec<T> {
    fn write(&self, out: &mut Vec<u8>, version: i16) {
        write_length(out, Some(self.len()));
        for item in self {
            item.write(out, version);
        }
    }

    fn read(input: &mut &[u8], version: i16) -> Result<Self, Malformed> {
        <Option<Vec<T>>>::read(input, version)?.ok_or(Malformed)
    }
}

/// A byte of binary data. `Vec<u8>` in a schema is Kafka's `bytes`.
impl Field for u8 {
    fn write(&self, out: &mut Vec<u8>, _: i16) {
        out.push(*self);
    }

    fn read(input: &mut &[u8], _: i16) -> Result<Self, Malformed> {
        Ok(take(input, 1)?[0])
    }
}

/// Tagged fields in the making: only those that differ from their defaults are written.
#[derive(Default)]
pub(crate) struct Tags {
    count: u64,
    bytes: Vec<u8>,
}

impl Tags {
    /// Adds a field. Tags come in rising order.
    pub(crate) fn put(&mut self, tag: u64, value: &impl Field, version: i16) {
        let mut bytes = Vec::new();
        value.write(&mut bytes, version);
        write_unsigned(&mut self.bytes, tag);
        write_unsigned(&mut self.bytes, bytes.len() as u64);
        self.bytes.extend_from_slice(&bytes);
        self.count += 1;
    }

    pub(crate) fn write(self, out: &mut Vec<u8>) {
        write_unsigned(out, self.count);
        out.extend_from_slice(&self.bytes);
    }

    /// Calls `field` with each tag and its bytes.
    pub(crate) fn read(
        input: &mut &[u8],
        mut field: impl FnMut(u64, &mut &[u8]) -> Result<(), Malformed>,
    ) -> Result<(), Malformed> {
        for _ in 0..read_unsigned(input)? {
            let tag = read_unsigned(input)?;
            let length = usize::try_from(read_unsigned(input)?).map_err(|_| Malformed)?;
            field(tag, &mut take(input, length)?)?;
        }
        Ok(())
    }
}

/// Declares a structure of a message. `from` is the first version that has a field. Tagged fields are written where they differ
/// from their defaults.
macro_rules! structure {
    (
        $(#[$about:meta])*
        $name:ident {
            $($(#[$note:meta])* $field:ident: $type:ty $(, from $from:literal)?;)*
        }
        $(tagged {
            $($(#[$tagged_note:meta])* $tag:literal $tagged:ident: $tagged_type:ty = $default:expr
                $(, from $tagged_from:literal)?;)*
        })?
    ) => {
        $(#[$about])*
        #[derive(Clone, Debug, PartialEq)]
        pub(crate) struct $name {
            $($(#[$note])* pub(crate) $field: $type,)*
            $($($(#[$tagged_note])* pub(crate) $tagged: $tagged_type,)*)?
        }

        impl Default for $name {
            fn default() -> $name {
                $name {
                    $($field: Default::default(),)*
                    $($($tagged: $default,)*)?
                }
            }
        }

        #[allow(unused_variables, unused_mut, reason = "some structures are empty or have no tagged field")]
        impl $crate::records::fields::Field for $name {
            fn write(&self, out: &mut Vec<u8>, version: i16) {
                $(if version >= $crate::records::fields::first_version!($($from)?) {
                    self.$field.write(out, version);
                })*
                let mut tags = $crate::records::fields::Tags::default();
                $($(
                    let default: $tagged_type = $default;
                    if version >= $crate::records::fields::first_version!($($tagged_from)?) && self.$tagged != default {
                        tags.put($tag, &self.$tagged, version);
                    }
                )*)?
                tags.write(out);
            }

            fn read(input: &mut &[u8], version: i16) -> Result<$name, $crate::records::fields::Malformed> {
                let mut value = $name::default();
                $(if version >= $crate::records::fields::first_version!($($from)?) {
                    value.$field = $crate::records::fields::Field::read(input, version)?;
                })*
                $crate::records::fields::Tags::read(input, |tag, input| {
                    match tag {
                        $($($tag => value.$tagged = $crate::records::fields::Field::read(input, version)?,)*)?
                        // A field of a later release.
                        _ => {}
                    }
                    Ok(())
                })?;
                Ok(value)
            }
        }
    };
}

macro_rules! first_version {
    () => {
        0
    };
    ($from:literal) => {
        $from
    };
}

pub(crate) use {first_version, structure};
