//! Large values. A history has the integer 41, and the system stores `41_` followed by letters that depend only on 41.

use std::cell::LazyCell;

use minijinja::value::ValueKind;
use minijinja::{Error, State, Value};
use rand::{Rng, RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::Value as Json;

/// The variable that holds the maximum size while a request is rendered. No template can name it.
pub const SIZE_VARIABLE: &str = "value size";

/// One in this many values has exactly the maximum size, starting with the value 1.
const FULL_SIZE_PERIOD: i64 = 32;

/// How much of a damaged value the history keeps.
const KEPT_CHARS: usize = 24;

fn pad(value: i64, max_size: u32) -> String {
    let mut rng = ChaCha8Rng::seed_from_u64(value.cast_unsigned());
    // Every order of magnitude is equally likely, so that sizes fall on both sides of a system's thresholds.
    let size = match value % FULL_SIZE_PERIOD {
        1 => max_size,
        _ => rng.random_range(0..=max_size) >> rng.random_range(0..=(max_size / 16).max(1).ilog2()),
    };
    let prefix = format!("{value}_");
    // Random letters need no quoting, and compression cannot remove them.
    let mut letters = vec![0; (size as usize).saturating_sub(prefix.len())];
    rng.fill_bytes(&mut letters);
    for byte in &mut letters {
        *byte = b'a' + *byte % 26;
    }
    prefix + str::from_utf8(&letters).expect("ASCII")
}

/// The filter `pad`, for a value or the steps of a transaction. Without `--value-size` it changes nothing.
pub fn filter(state: &State<'_, '_>, value: &Value) -> Result<Value, Error> {
    let max_size = state.lookup(SIZE_VARIABLE).and_then(|size| size.as_usize());
    match (max_size, value.as_i64()) {
        (None | Some(0), _) => Ok(value.clone()),
        (Some(max_size), Some(number)) => Ok(pad(number, max_size as u32).into()),
        _ if value.kind() == ValueKind::Seq => {
            value.try_iter()?.map(|element| filter(state, &element)).collect()
        }
        _ => Ok(value.clone()),
    }
}

/// Pads every integer in an argument for a driver.
pub fn pad_argument(argument: &mut Json, max_size: u32) {
    if let Some(number) = argument.as_i64() {
        *argument = pad(number, max_size).into();
    }
    for element in argument.as_array_mut().into_iter().flatten() {
        pad_argument(element, max_size);
    }
}

/// The result of the operation `f` as the history records it. `may_be_bare` is asked only if a value has no padding.
pub fn restore(f: &str, mut result: Json, max_size: u32, may_be_bare: impl FnOnce() -> bool) -> Json {
    let may_be_bare = LazyCell::new(may_be_bare);
    mark_unpadded(f, &mut result, &|| *may_be_bare);
    strip(result, max_size)
}

/// Replaces the padded values in a result with their integers. A damaged one becomes a short text that no client wrote.
fn strip(result: Json, max_size: u32) -> Json {
    match result {
        Json::Array(elements) => elements
            .into_iter()
            .map(|element| strip(element, max_size))
            .collect(),
        Json::String(text) => strip_text(text.trim(), max_size),
        other => other,
    }
}

/// Marks the values that an operation read as damaged if they have lost all their padding, since they would pass as intact.
fn mark_unpadded(f: &str, result: &mut Json, may_be_bare: &dyn Fn() -> bool) {
    match (f, result) {
        ("txn", Json::Array(steps)) => {
            let reads = steps.iter_mut().filter(|step| step[0] == "r");
            reads
                .filter_map(|step| step.get_mut(2))
                .for_each(|value| mark_unpadded("read", value, may_be_bare));
        }
        ("read" | "members" | "dequeue", Json::Array(values)) => values
            .iter_mut()
            .for_each(|value| mark_unpadded(f, value, may_be_bare)),
        ("read" | "members" | "dequeue", value) => {
            if let Some(number) = value.as_f64().or_else(|| value.as_str()?.trim().parse().ok())
                && !may_be_bare()
            {
                *value = format!("{number} without padding").into();
            }
        }
        _ => {}
    }
}

fn strip_text(text: &str, max_size: u32) -> Json {
    // A value that was written with `tojson` and is read as text has quotes, which its integer would not have.
    let unquoted = text
        .strip_prefix('"')
        .and_then(|rest| rest.strip_suffix('"'))
        .unwrap_or(text);
    let Some(value) = unquoted
        .split_once('_')
        .and_then(|(number, _)| number.parse::<i64>().ok())
    else {
        return match text.char_indices().nth(KEPT_CHARS) {
            Some((end, _)) => format!("{}… ({} bytes)", &text[..end], text.len()).into(),
            None => text.into(),
        };
    };
    let written = pad(value, max_size);
    if unquoted == written {
        return value.into();
    }
    let intact = unquoted
        .bytes()
        .zip(written.bytes())
        .take_while(|(read, written)| read == written);
    format!("{value}, damaged at byte {} of {}", intact.count(), written.len()).into()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn unpadded_read_result_is_marked_as_corrupt() {
        let mut steps = json!([["append", "k", 3], ["r", "k", [1, "2", pad(3, 64)]]]);
        mark_unpadded("txn", &mut steps, &|| false);
        assert_eq!(
            strip(steps, 64),
            json!([
                ["append", "k", 3],
                ["r", "k", ["1 without padding", "2 without padding", 3]]
            ])
        );
    }

    #[test]
    fn sizes_span_the_range_and_every_value_is_restored() {
        let padded: Vec<String> = (1..200).map(|value| pad(value, 4096)).collect();
        for sizes in [0..32, 32..256, 256..2048, 2048..4096, 4096..4097] {
            assert!(padded.iter().any(|text| sizes.contains(&text.len())), "{sizes:?}");
        }
        assert!(padded.iter().all(|text| text.len() <= 4096));
        assert_eq!(strip(json!(padded), 4096), (1..200).collect::<Json>());
    }

    #[test]
    fn corrupt_padding_becomes_a_short_phantom_value() {
        let (one, other) = (pad(1, 4096), pad(33, 4096));
        let torn = format!("{}{}", &one[..2048], &other[2048..]);
        for damaged in [&one[..4095], &one[5..], &format!("{one}a"), &torn, "1_"] {
            let result = strip(damaged.into(), 4096);
            assert!(result.as_str().is_some_and(|text| text.len() < 50), "{result}");
        }
    }
}
