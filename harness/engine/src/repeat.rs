//! The seed of a run, and the words of the command that repeats it.

use std::hash::{BuildHasher, Hasher};

/// Seeds that are drawn stay short enough to be read aloud.
const DRAWN_SEEDS: u64 = 1_000_000_000;

/// A seed from the machine's own randomness.
pub fn draw_seed() -> u64 {
    std::collections::hash_map::RandomState::new()
        .build_hasher()
        .finish()
        % DRAWN_SEEDS
}

/// How this program was called, with a command.
pub fn program_invocation(command: &str) -> String {
    let program = if std::env::var_os("CARGO").is_some() {
        "cargo run --"
    } else {
        "perjury"
    };
    format!("{program} {command}")
}

/// A word for a POSIX shell.
pub fn shell_quote(word: &str) -> String {
    let plain = |letter: char| letter.is_ascii_alphanumeric() || "-_./=,:+%@".contains(letter);
    if !word.is_empty() && word.chars().all(plain) {
        return word.to_owned();
    }
    format!("'{}'", word.replace('\'', r"'\''"))
}

/// A duration as an option takes it: `1m30s`.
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
