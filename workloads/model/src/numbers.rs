//! Decimal numbers. Fractions are rounded, so that sums are exact and do not depend on their order.

use minijinja::Value;

const MAX_PLACES: f64 = 9.0;
/// A float holds every decimal number with this many digits.
const EXACT_DIGITS: f64 = 15.0;

/// Rounds to the places that are exact in a number as large as `magnitude`. A whole number becomes an integer.
pub(crate) fn round(fraction: f64, magnitude: f64) -> Value {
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

pub(crate) fn as_number(value: &Value) -> Option<Value> {
    match value.as_str() {
        Some(text) => parse(text),
        None if value.is_integer() => Some(value.clone()),
        None => f64::try_from(value.clone()).ok().map(number),
    }
}
