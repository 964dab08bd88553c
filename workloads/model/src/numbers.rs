//! Decimal numbers. Fractions are rounded, so that sums are exact and do not depend on their order.

use minijinja::Value;

const MAX_PLACES: f64 = 9.0;
/// A float holds every decimal number with this many digits.
const EXACT_DIGITS: f64 = 15.0;
/// A larger number would have fewer than two exact places.
const MAX_FRACTION: f64 = 1e13;

/// Rounds to the places that are exact in a number as large as `magnitude`. A whole number becomes an integer.
fn round(fraction: f64, magnitude: f64) -> Value {
    let places = (EXACT_DIGITS - magnitude.log10().ceil()).clamp(0.0, MAX_PLACES);
    let scale = 10_f64.powi(places as i32);
    match (fraction * scale).round() / scale {
        whole if whole.fract() == 0.0 && whole.abs() < 9e15 => Value::from(whole as i64),
        rounded => Value::from(rounded),
    }
}

pub(crate) fn number(fraction: f64) -> Value {
    round(fraction, fraction.abs())
}

/// Removes the error of binary arithmetic from a result. A fraction such as 1/3 keeps all its digits for the next step.
fn snap(fraction: f64, magnitude: f64) -> f64 {
    let rounded = f64::try_from(round(fraction, magnitude)).unwrap_or(fraction);
    if (rounded - fraction).abs() <= 8.0 * f64::EPSILON * magnitude {
        rounded
    } else {
        fraction
    }
}

fn from_float(fraction: f64) -> Value {
    if fraction.fract() == 0.0 {
        number(fraction)
    } else {
        fraction.into()
    }
}

/// Applies an arithmetic operator. `None` is an overflow or a division by zero.
pub(crate) fn compute(a: Value, operator: &str, b: Value) -> Option<Value> {
    if a.is_integer() && b.is_integer() && operator != "/" {
        let (a, b) = (i128::try_from(a).ok()?, i128::try_from(b).ok()?);
        // Rounds down, as for fractions.
        let quotient = || a.checked_mul(b.signum())?.checked_div_euclid(b.checked_abs()?);
        let result = match operator {
            "+" => a.checked_add(b),
            "-" => a.checked_sub(b),
            "*" => a.checked_mul(b),
            "//" => quotient(),
            _ => a.checked_sub(quotient()?.checked_mul(b)?),
        }?;
        return Some(i64::try_from(result).map_or(result.into(), Value::from));
    }
    let (a, b) = (f64::try_from(a).ok()?, f64::try_from(b).ok()?);
    let quotient = snap(a / b, (a / b).abs());
    let result = match operator {
        "+" => snap(a + b, a.abs() + b.abs()),
        "-" => snap(a - b, a.abs() + b.abs()),
        "*" => snap(a * b, (a * b).abs()),
        "/" => quotient,
        "//" => quotient.floor(),
        _ => snap(a - quotient.floor() * b, a.abs()),
    };
    (result.abs() < MAX_FRACTION).then(|| from_float(result))
}

/// The filter `round`. Halves go away from zero, as in SQL.
pub(crate) fn round_half_up(number: Value, places: Option<i32>) -> Result<Value, minijinja::Error> {
    let places = places.unwrap_or(0);
    if number.is_integer() {
        // A float would lose the last digits of a large one.
        let (whole, unit) = (
            i128::try_from(number)?,
            10_i128.saturating_pow(places.min(0).unsigned_abs()),
        );
        let rounded = (whole.saturating_add(unit / 2 * whole.signum()) / unit) * unit;
        return Ok(i64::try_from(rounded).map_or(rounded.into(), Value::from));
    }
    let (fraction, scale) = (f64::try_from(number)?, 10_f64.powi(places));
    Ok(from_float(
        snap(fraction * scale, (fraction * scale).abs()).round() / scale,
    ))
}

/// The number in a string such as `3` or `10.50`, which is how Redis and SQL return one.
pub(crate) fn parse(text: &str) -> Option<Value> {
    let text = text.trim();
    let integer = text
        .parse::<i64>()
        .map(Value::from)
        .or_else(|_| text.parse::<i128>().map(Value::from));
    integer
        .ok()
        .or_else(|| text.parse().ok().filter(|one: &f64| one.is_finite()).map(number))
}

/// Like [`parse`], unless rounding would remove more than the error of binary arithmetic.
pub(crate) fn parse_exact(text: &str) -> Option<Value> {
    let (rounded, given) = (parse(text)?, text.trim().parse::<f64>().ok()?);
    let error = || f64::try_from(rounded.clone()).map_or(0.0, |rounded| (rounded - given).abs());
    let is_whole = text.trim().parse::<i128>().is_ok();
    (is_whole || given.abs() < MAX_FRACTION && error() <= 2.0 * f64::EPSILON * given.abs()).then_some(rounded)
}

pub(crate) fn as_number(value: &Value) -> Option<Value> {
    match value.as_str() {
        Some(text) => parse_exact(text),
        None if value.is_integer() => Some(value.clone()),
        None => f64::try_from(value.clone()).ok().map(number),
    }
}
