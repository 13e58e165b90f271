//! `string.format`: the conversions of C's `printf` that Lua 5.1 has.

use super::{Call, Returned};
use crate::{Error, number, truncate};

/// Steps of one conversion, beside those of its bytes.
const CONVERSION_STEPS: usize = 16;

/// The text between `%` and the letter of a conversion.
struct Options<'a> {
    flags: &'a [u8],
    width: usize,
    precision: Option<usize>,
}

pub(super) fn format(call: &mut Call<'_, '_>) -> Returned {
    let template = call.text(0)?;
    call.heap().charge_steps(template.len() / 8)?;
    let mut rest = &template[..];
    let mut output = Vec::new();
    let mut argument = 0;
    while let Some(percent) = rest.iter().position(|byte| *byte == b'%') {
        call.heap().append(&mut output, &rest[..percent])?;
        rest = &rest[percent + 1..];
        if let Some(behind) = rest.strip_prefix(b"%") {
            call.heap().append(&mut output, b"%")?;
            rest = behind;
            continue;
        }
        argument += 1;
        call.heap().charge_steps(CONVERSION_STEPS)?;
        let options = Options::read(&mut rest)?;
        let letter = rest.split_off_first().ok_or_else(|| Error::message("invalid option '%' to 'format'"))?;
        let converted = convert(call, argument, *letter, &options)?;
        call.heap().append(&mut output, &converted)?;
    }
    call.heap().append(&mut output, rest)?;
    call.return_string(&output)
}

fn convert(call: &mut Call<'_, '_>, argument: usize, letter: u8, options: &Options<'_>) -> Result<Vec<u8>, Error> {
    let mut text = match letter {
        b's' => {
            let text = call.text(argument)?;
            return Ok(options.pad(&text[..text.len().min(options.precision.unwrap_or(usize::MAX))]));
        }
        b'q' => {
            let text = call.text(argument)?;
            call.heap().charge_steps(text.len())?;
            return Ok(quoted(&text));
        }
        b'c' => return Ok(options.pad(&call.integer(argument)?.to_le_bytes()[..1])),
        b'd' | b'i' | b'o' | b'u' | b'x' | b'X' => options.integer(truncate(call.number(argument)?), letter),
        b'e' | b'E' | b'f' | b'g' | b'G' => options.float(call.number(argument)?, letter),
        _ => return Err(Error::Message(format!("invalid option '%{}' to 'format'", letter.escape_ascii()))),
    };
    // A long decimal expansion takes arithmetic on big numbers for each digit.
    call.heap().charge_steps(4 * (text.len() + options.precision.unwrap_or(0)))?;
    if letter.is_ascii_uppercase() {
        text.make_ascii_uppercase();
    }
    Ok(options.pad(text.as_bytes()))
}

fn quoted(text: &[u8]) -> Vec<u8> {
    let mut output = vec![b'"'];
    for byte in text {
        match *byte {
            b'"' | b'\\' | b'\n' => output.extend([b'\\', *byte]),
            b'\r' => output.extend(b"\\r"),
            0 => output.extend(b"\\000"),
            other => output.push(other),
        }
    }
    output.push(b'"');
    output
}

impl<'a> Options<'a> {
    fn read(rest: &mut &'a [u8]) -> Result<Options<'a>, Error> {
        let (flags, behind) = rest.split_at(rest.iter().take_while(|byte| b"-+ #0".contains(byte)).count());
        if flags.len() > 5 {
            return Err(Error::message("invalid format (repeated flags)"));
        }
        *rest = behind;
        let width = two_digits(rest)?;
        let mut precision = None;
        if let Some(behind) = rest.strip_prefix(b".") {
            *rest = behind;
            precision = Some(two_digits(rest)?);
        }
        Ok(Options { flags, width, precision })
    }

    fn has(&self, flag: u8) -> bool {
        self.flags.contains(&flag)
    }

    fn sign(&self, is_negative: bool) -> &'static str {
        match (is_negative, self.has(b'+'), self.has(b' ')) {
            (true, ..) => "-",
            (_, true, _) => "+",
            (.., true) => " ",
            _ => "",
        }
    }

    fn integer(&self, integer: i64, letter: u8) -> String {
        let alternate = |prefix: &'static str| if self.has(b'#') && integer != 0 { prefix } else { "" };
        let (prefix, digits) = match letter {
            b'o' => (alternate("0"), format!("{integer:o}")),
            b'x' | b'X' => (alternate("0x"), format!("{integer:x}")),
            b'u' => ("", integer.cast_unsigned().to_string()),
            _ => (self.sign(integer < 0), integer.unsigned_abs().to_string()),
        };
        let width = self.precision.unwrap_or_else(|| self.zero_width(prefix));
        format!("{prefix}{digits:0>width$}")
    }

    fn float(&self, float: f64, letter: u8) -> String {
        let precision = self.precision.unwrap_or(6);
        let digits = match letter {
            b'e' | b'E' => number::scientific(float.abs(), precision),
            b'f' => number::fixed(float.abs(), precision),
            _ => number::general(float.abs(), precision),
        };
        let sign = self.sign(float.is_sign_negative() && !float.is_nan());
        let width = if float.is_finite() { self.zero_width(sign) } else { 0 };
        format!("{sign}{digits:0>width$}")
    }

    /// The width to which zeros fill the digits behind `prefix`.
    fn zero_width(&self, prefix: &str) -> usize {
        if self.has(b'0') && !self.has(b'-') { self.width.saturating_sub(prefix.len()) } else { 0 }
    }

    fn pad(&self, text: &[u8]) -> Vec<u8> {
        let spaces = vec![b' '; self.width.saturating_sub(text.len())];
        if self.has(b'-') { [text, &spaces[..]].concat() } else { [&spaces[..], text].concat() }
    }
}

fn two_digits(rest: &mut &[u8]) -> Result<usize, Error> {
    let (digits, behind) = rest.split_at(rest.iter().take_while(|byte| byte.is_ascii_digit()).count());
    if digits.len() > 2 {
        return Err(Error::message("invalid format (width or precision too long)"));
    }
    *rest = behind;
    Ok(digits.iter().fold(0, |sum, digit| sum * 10 + usize::from(digit - b'0')))
}
