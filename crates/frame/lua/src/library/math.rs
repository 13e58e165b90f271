//! The module `math`. It has no random numbers, because the result of a script depends only on its input.

use super::{Call, Entry, Returned};
use crate::{Refusal, Value};

/// Steps of `fmod`, whose time grows with the difference of the exponents.
const REMAINDER_STEPS: usize = 64;

pub(super) const CONSTANTS: [(&str, Value); 2] =
    [("huge", Value::Number(f64::INFINITY)), ("pi", Value::Number(std::f64::consts::PI))];

pub(super) const FUNCTIONS: &[Entry] = &[
    ("abs", |call| unary(call, f64::abs)),
    ("acos", |call| unary(call, f64::acos)),
    ("asin", |call| unary(call, f64::asin)),
    ("atan", |call| unary(call, f64::atan)),
    ("atan2", |call| binary(call, f64::atan2)),
    ("ceil", |call| unary(call, f64::ceil)),
    ("cos", |call| unary(call, f64::cos)),
    ("cosh", |call| unary(call, f64::cosh)),
    ("deg", |call| unary(call, f64::to_degrees)),
    ("exp", |call| unary(call, f64::exp)),
    ("floor", |call| unary(call, f64::floor)),
    ("fmod", fmod),
    ("frexp", frexp),
    ("ldexp", ldexp),
    ("log", |call| unary(call, f64::ln)),
    ("log10", |call| unary(call, f64::log10)),
    ("max", |call| extreme(call, f64::gt)),
    ("min", |call| extreme(call, f64::lt)),
    ("mod", fmod),
    ("modf", modf),
    ("pow", |call| binary(call, f64::powf)),
    ("rad", |call| unary(call, f64::to_radians)),
    ("random", |_| Err(Refusal::Unsupported("math.random").into())),
    ("randomseed", |_| Err(Refusal::Unsupported("math.randomseed").into())),
    ("sin", |call| unary(call, f64::sin)),
    ("sinh", |call| unary(call, f64::sinh)),
    ("sqrt", |call| unary(call, f64::sqrt)),
    ("tan", |call| unary(call, f64::tan)),
    ("tanh", |call| unary(call, f64::tanh)),
];

fn unary(call: &mut Call<'_, '_>, function: fn(f64) -> f64) -> Returned {
    Ok(vec![Value::Number(function(call.number(0)?))])
}

fn binary(call: &mut Call<'_, '_>, function: fn(f64, f64) -> f64) -> Returned {
    Ok(vec![Value::Number(function(call.number(0)?, call.number(1)?))])
}

fn fmod(call: &mut Call<'_, '_>) -> Returned {
    call.heap().charge_steps(REMAINDER_STEPS)?;
    binary(call, |dividend, divisor| dividend % divisor)
}

/// A fraction from 0.5 to below 1, and the power of two that restores the number.
fn frexp(call: &mut Call<'_, '_>) -> Returned {
    let number = call.number(0)?;
    if number == 0.0 || !number.is_finite() {
        return Ok(vec![Value::Number(number), Value::Number(0.0)]);
    }
    let shift = if number.is_normal() { 0 } else { 64 };
    let exponent = (scaled(number, shift).to_bits() >> 52 & 0x7ff).cast_signed() - 1022 - shift;
    Ok(vec![Value::Number(scaled(number, -exponent)), Value::Number(exponent as f64)])
}

fn ldexp(call: &mut Call<'_, '_>) -> Returned {
    Ok(vec![Value::Number(scaled(call.number(0)?, call.integer(1)?))])
}

/// The number times two to the power of `exponent`. That power alone may be out of range, so it has three factors.
fn scaled(number: f64, exponent: i64) -> f64 {
    let power = |exponent: i64| f64::from_bits((exponent + 1023).cast_unsigned() << 52);
    let exponent = exponent.clamp(-3000, 3000);
    number * power(exponent / 3) * power(exponent / 3) * power(exponent / 3 + exponent % 3)
}

fn modf(call: &mut Call<'_, '_>) -> Returned {
    let number = call.number(0)?;
    let fraction = if number.is_infinite() { 0.0 } else { number.fract() };
    Ok(vec![Value::Number(number.trunc()), Value::Number(fraction)])
}

fn extreme(call: &mut Call<'_, '_>, is_better: fn(&f64, &f64) -> bool) -> Returned {
    let mut best = call.number(0)?;
    for index in 1..call.arguments.len() {
        let number = call.number(index)?;
        if is_better(&number, &best) {
            best = number;
        }
    }
    Ok(vec![Value::Number(best)])
}
