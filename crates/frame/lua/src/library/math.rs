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
    ("frexp", |_| Err(Refusal::Unsupported("math.frexp").into())),
    ("ldexp", |_| Err(Refusal::Unsupported("math.ldexp").into())),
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
