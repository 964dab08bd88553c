//! The wording that witnesses, the terminal, JUnit and the report share. Internal: no part of the promised interface.

mod operations;
mod values;

pub use operations::{Predicate, Timing, describe_call, describe_operation, error_suffix, predicate};
pub(crate) use operations::{describe_window, is_account_of, name_operation};
pub use values::{
    abridge, common_prefix_length, is_unprintable, observed_value, sanitize, sanitize_lines, short_value,
    truncate,
};

/// A duration with three digits or so: `850 µs`, `3.1 ms`, `1.20 s`, `2 min 5 s`.
pub fn duration(nanoseconds: u64) -> String {
    let ns = nanoseconds as f64;
    match nanoseconds {
        0..1_000 => format!("{nanoseconds} ns"),
        1_000..1_000_000 => format!("{:.0} µs", ns / 1e3),
        1_000_000..100_000_000 => format!("{:.1} ms", ns / 1e6),
        100_000_000..1_000_000_000 => format!("{:.0} ms", ns / 1e6),
        1_000_000_000..10_000_000_000 => format!("{:.2} s", ns / 1e9),
        10_000_000_000..120_000_000_000 => format!("{:.1} s", ns / 1e9),
        _ => {
            let seconds = (ns / 1e9).round() as u64;
            format!("{} min {} s", seconds / 60, seconds % 60)
        }
    }
}

/// The sentence with a capital letter at its head, unless a node's name stands there.
pub fn capitalize(text: &str) -> String {
    let mut letters = text.chars();
    match letters.next() {
        Some(first) if !letters.as_str().starts_with(|c: char| c.is_ascii_digit()) => {
            first.to_uppercase().chain(letters).collect()
        }
        _ => text.to_owned(),
    }
}

/// Seconds with as many digits as a person compares.
pub(crate) fn format_seconds(nanoseconds: u64) -> String {
    format!("{:.4} s", nanoseconds as f64 / 1e9)
}

/// `1 read`, `2 reads`.
pub(crate) fn count(number: usize, what: &str) -> String {
    format!("{number} {what}{}", if number == 1 { "" } else { "s" })
}

/// `a, b and c`.
pub fn join_with_and<T: AsRef<str>>(items: &[T]) -> String {
    let items: Vec<&str> = items.iter().map(AsRef::as_ref).collect();
    match &items[..] {
        [] => String::new(),
        [one] => (*one).to_owned(),
        [first @ .., last] => format!("{} and {last}", first.join(", ")),
    }
}

/// The most reasons for `unknown` that are told one by one.
const MAX_REASONS: usize = 3;

/// Why nothing was decided, in a sentence.
pub(crate) fn describe_undecided(reasons: &[String]) -> String {
    let mut told = reasons[..reasons.len().min(MAX_REASONS)].join("; ");
    if reasons.len() > MAX_REASONS {
        told += &format!("; {} more", reasons.len() - MAX_REASONS);
    }
    format!("Not decided: {told}.")
}
