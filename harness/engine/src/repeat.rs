//! Generates seeds, and builds the command line that repeats a run.

use std::hash::{BuildHasher, Hasher};

/// Generated seeds are short enough to read aloud.
const DRAWN_SEEDS: u64 = 1_000_000_000;

/// A random seed.
pub fn draw_seed() -> u64 {
    std::collections::hash_map::RandomState::new()
        .build_hasher()
        .finish()
        % DRAWN_SEEDS
}

/// The command line that runs a subcommand, in the way that this program was invoked.
pub fn program_invocation(command: &str) -> String {
    let program = if std::env::var_os("CARGO").is_some() {
        "cargo run --"
    } else {
        "perjury"
    };
    format!("{program} {command}")
}

/// Quotes an argument for a POSIX shell.
pub fn shell_quote(word: &str) -> String {
    let plain = |letter: char| letter.is_ascii_alphanumeric() || "-_./=,:+%@".contains(letter);
    if !word.is_empty() && word.chars().all(plain) {
        return word.to_owned();
    }
    format!("'{}'", word.replace('\'', r"'\''"))
}

/// Formats a duration as a command-line value: `1m30s`.
pub fn duration_arg(duration: std::time::Duration) -> String {
    humantime::format_duration(duration).to_string().replace(' ', "")
}

#[cfg(test)]
mod tests {
    use super::shell_quote;

    #[test]
    fn a_word_survives_the_shell() {
        assert_eq!(shell_quote("partition,kill"), "partition,kill");
        assert_eq!(shell_quote("my plan.json"), "'my plan.json'");
        assert_eq!(shell_quote("it's"), r"'it'\''s'");
        assert_eq!(shell_quote(""), "''");
    }
}
