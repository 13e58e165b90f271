//! The module `struct`: numbers and strings as binary records. Sizes are those of a 64-bit machine, and the default is little-endian.

use std::rc::Rc;

use super::{Call, Entry, Returned, unsigned};
use crate::{Error, Value, truncate};

pub(super) const FUNCTIONS: &[Entry] = &[("pack", pack), ("size", size), ("unpack", unpack)];

const INTEGER_BYTES_MAX: usize = 32;
/// The largest number in a format.
const COUNT_MAX: usize = i32::MAX as usize;
/// Steps of each character of a format.
const FORMAT_STEPS: usize = 2;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Signed,
    Unsigned,
    Float,
    Padding,
    /// A string of a fixed size. With the size 0, the value before it is its size.
    Characters,
    /// A string that ends with a zero byte.
    Terminated,
}

/// The unread rest of a format, with the options so far.
struct Format {
    text: Rc<[u8]>,
    position: usize,
    is_big_endian: bool,
    alignment: usize,
}

impl Format {
    fn of(call: &mut Call<'_, '_>) -> Result<Format, Error> {
        let text = call.text(0)?;
        call.heap().charge_steps(FORMAT_STEPS * text.len())?;
        Ok(Format { text, position: 0, is_big_endian: false, alignment: 1 })
    }

    fn count_or(&mut self, default: usize) -> Result<usize, Error> {
        let mut count = None;
        while let Some(digit) = self.text.get(self.position).filter(|byte| byte.is_ascii_digit()) {
            let longer = count.unwrap_or(0_usize).saturating_mul(10).saturating_add(usize::from(digit - b'0'));
            if longer > COUNT_MAX {
                return Err(Error::message("integral size overflow"));
            }
            count = Some(longer);
            self.position += 1;
        }
        Ok(count.unwrap_or(default))
    }

    /// The kind and the size of the next field.
    fn next(&mut self, call: &Call<'_, '_>) -> Result<Option<(Kind, usize)>, Error> {
        while let Some(&option @ 1..) = self.text.get(self.position) {
            self.position += 1;
            let integer = if option.is_ascii_lowercase() { Kind::Signed } else { Kind::Unsigned };
            return Ok(Some(match option {
                b'b' | b'B' => (integer, 1),
                b'h' | b'H' => (integer, 2),
                b'l' | b'L' | b'T' => (integer, 8),
                b'i' | b'I' => match self.count_or(4)? {
                    bytes @ ..=INTEGER_BYTES_MAX => (integer, bytes),
                    bytes => {
                        let message = format!("integral size {bytes} is larger than limit of {INTEGER_BYTES_MAX}");
                        return Err(Error::Message(message));
                    }
                },
                b'f' => (Kind::Float, 4),
                b'd' => (Kind::Float, 8),
                b'x' => (Kind::Padding, 1),
                b'c' => (Kind::Characters, self.count_or(1)?),
                b's' => (Kind::Terminated, 0),
                _ => {
                    self.set_option(call, option)?;
                    continue;
                }
            }));
        }
        Ok(None)
    }

    fn set_option(&mut self, call: &Call<'_, '_>, option: u8) -> Result<(), Error> {
        match option {
            b' ' => {}
            b'<' | b'>' => self.is_big_endian = option == b'>',
            b'!' => {
                self.alignment = self.count_or(8)?;
                if !self.alignment.is_power_of_two() {
                    return Err(Error::Message(format!("alignment {} is not a power of 2", self.alignment)));
                }
            }
            _ => return Err(call.bad_argument(0, &format!("invalid format option '{}'", char::from(option)))),
        }
        Ok(())
    }

    /// The zero bytes before a field at this offset: fewer than [`INTEGER_BYTES_MAX`].
    fn padding(&self, offset: usize, (kind, bytes): (Kind, usize)) -> usize {
        let unit = if kind == Kind::Characters { 1 } else { bytes.clamp(1, self.alignment) };
        (unit - (offset & (unit - 1))) & (unit - 1)
    }
}

#[expect(clippy::cast_possible_truncation, reason = "a field is meant to be narrower than Lua's number")]
fn to_bits(number: f64, field: (Kind, usize)) -> u64 {
    match field {
        (Kind::Float, 4) => (number as f32).to_bits().into(),
        (Kind::Float, _) => number.to_bits(),
        _ if number < 0.0 => truncate(number).cast_unsigned(),
        _ => number as u64,
    }
}

fn from_bytes(bytes: &[u8], kind: Kind, is_big_endian: bool) -> f64 {
    let add = |bits: u64, byte: &u8| bits << 8 | u64::from(*byte);
    let bits = if is_big_endian { bytes.iter().fold(0, add) } else { bytes.iter().rev().fold(0, add) };
    match (kind, bytes.len()) {
        (Kind::Float, 4) => u32::try_from(bits).map_or(f64::NAN, |bits| f32::from_bits(bits).into()),
        (Kind::Float, _) => f64::from_bits(bits),
        (Kind::Signed, length @ 1..) => {
            let unused = 64 - 8 * length.min(8);
            ((bits << unused).cast_signed() >> unused) as f64
        }
        _ => bits as f64,
    }
}

fn pack(call: &mut Call<'_, '_>) -> Returned {
    const ZEROS: [u8; INTEGER_BYTES_MAX] = [0; INTEGER_BYTES_MAX];
    let mut format = Format::of(call)?;
    let mut record = Vec::new();
    let mut argument = 0;

    while let Some(field @ (kind, bytes)) = format.next(call)? {
        let zeros = format.padding(record.len(), field) + usize::from(kind == Kind::Padding);
        call.heap().append(&mut record, &ZEROS[..zeros])?;

        argument += usize::from(kind != Kind::Padding);
        match kind {
            Kind::Padding => {}
            Kind::Characters | Kind::Terminated => {
                let text = call.text(argument)?;
                let part = if bytes == 0 { Some(&text[..]) } else { text.get(..bytes) };
                let part = part.ok_or_else(|| call.bad_argument(argument + 1, "string too short"))?;
                call.heap().append(&mut record, part)?;
                call.heap().append(&mut record, &ZEROS[..usize::from(kind == Kind::Terminated)])?;
            }
            Kind::Signed | Kind::Unsigned | Kind::Float => {
                let mut number = ZEROS;
                number[..8].copy_from_slice(&to_bits(call.number(argument)?, field).to_le_bytes());
                if format.is_big_endian {
                    number[..bytes].reverse();
                }
                call.heap().append(&mut record, &number[..bytes])?;
            }
        }
    }
    call.return_string(&record)
}

/// Returns the fields, and the position behind them.
fn unpack(call: &mut Call<'_, '_>) -> Returned {
    let mut format = Format::of(call)?;
    let record = call.text(1)?;
    let mut values = Vec::new();
    let first = unsigned(call.integer_or(2, 1)?).checked_sub(1);
    let mut offset = first.ok_or_else(|| call.bad_argument(2, "offset must be 1 or greater"))?;

    while let Some(field @ (kind, mut bytes)) = format.next(call)? {
        call.heap().charge_memory(2 * size_of::<Value>())?;
        offset += format.padding(offset, field);
        let is_short = |call: &Call<'_, '_>| call.bad_argument(1, "data string too short");
        let rest = record.get(offset..).ok_or_else(|| is_short(call))?;

        if field == (Kind::Characters, 0) {
            let length = call.heap().number(values.pop().unwrap_or(Value::Nil))?;
            let length = length.ok_or_else(|| Error::message("format 'c0' needs a previous size"))?;
            bytes = usize::try_from(truncate(length)).unwrap_or(usize::MAX);
        } else if kind == Kind::Terminated {
            let end = rest.iter().position(|byte| *byte == 0);
            call.heap().charge_steps(end.unwrap_or(rest.len()) / 8)?;
            bytes = end.ok_or_else(|| Error::message("unfinished string in data"))?;
        }

        let part = rest.get(..bytes).ok_or_else(|| is_short(call))?;
        offset += bytes + usize::from(kind == Kind::Terminated);
        match kind {
            Kind::Padding => {}
            Kind::Characters | Kind::Terminated => values.push(call.heap().string(part)?),
            _ => values.push(Value::Number(from_bytes(part, kind, format.is_big_endian))),
        }
    }

    values.push(Value::count(offset + 1));
    Ok(values)
}

fn size(call: &mut Call<'_, '_>) -> Returned {
    let mut format = Format::of(call)?;
    let mut offset = 0;
    while let Some(field) = format.next(call)? {
        match field {
            (Kind::Terminated, _) => return Err(call.bad_argument(0, "option 's' has no fixed size")),
            (Kind::Characters, 0) => return Err(call.bad_argument(0, "option 'c0' has no fixed size")),
            (_, bytes) => offset += format.padding(offset, field) + bytes,
        }
    }
    Ok(vec![Value::count(offset)])
}
