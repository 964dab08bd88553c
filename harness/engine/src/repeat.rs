//! Generates seeds, and formats the parts of a command line that repeats a run.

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

/// Quotes an argument for a POSIX shell. `shlex` alone would also quote `kill,pause` and `n=3`.
pub fn shell_quote(word: &str) -> String {
    let quote = |word: &str| {
        shlex::Quoter::new()
            .allow_nul(true)
            .quote(word)
            .expect("only NUL is an error")
            .into_owned()
    };
    let masked = word.replace(['=', ',', '%'], "_");
    if quote(&masked) == masked {
        word.to_owned()
    } else {
        quote(word)
    }
}

/// ` --name value` for a shell, or nothing without a value.
pub fn option(name: &str, value: Option<impl std::fmt::Display>) -> String {
    value.map_or_else(String::new, |value| {
        format!(" --{name} {}", shell_quote(&value.to_string()))
    })
}

/// Formats a duration as a command-line value: `1m30s`.
pub fn duration_arg(duration: std::time::Duration) -> String {
    humantime::format_duration(duration).to_string().replace(' ', "")
}

/// Splits the value of `--set NAME=VALUE` into settings.
///
/// A comma begins another setting if `NAME=` follows it, unless the value so far contains an `=` other than at its end,
/// where Base64 has them. `\,` is always a comma.
pub fn split_setting(name: &str, value: &str) -> Vec<(String, String)> {
    let is_name = |name: &str| {
        !name.is_empty()
            && name
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
    };
    let mut pieces = value.split(',');
    let mut current = (name.to_owned(), pieces.next().unwrap_or_default().to_owned());
    let mut settings = Vec::new();
    for piece in pieces {
        let is_escaped = current.1.ends_with('\\');
        let is_list = current.1.trim_end_matches('=').contains('=');
        match piece.split_once('=') {
            Some((name, value)) if is_name(name) && !is_escaped && !is_list => {
                settings.push(std::mem::replace(
                    &mut current,
                    (name.to_owned(), value.to_owned()),
                ));
            }
            _ => {
                current.1.truncate(current.1.len() - usize::from(is_escaped));
                current.1.extend([",", piece]);
            }
        }
    }
    settings.push(current);
    settings
}

/// The option that [`split_setting`] reads as exactly this setting: `--set a=1`.
pub fn setting_arg(name: &str, value: &str) -> String {
    let value = match split_setting(name, value).as_slice() {
        [(_, read)] if read == value => value.to_owned(),
        _ => value.replace(',', r"\,"),
    };
    format!("--set {}", shell_quote(&format!("{name}={value}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_comma_separates_settings_only_where_it_cannot_be_part_of_a_value() {
        for (given, expected) in [
            ("1,b=2,c=", "a:1 b:2 c:"),
            ("x=1,y=2", "a:x=1,y=2"),
            ("1,b=x=1,y=2", "a:1 b:x=1,y=2"),
            ("YQ==,b=2", "a:YQ== b:2"),
            ("n1,n2,b=2", "a:n1,n2 b:2"),
            ("n1,http://n2/?b=2", "a:n1,http://n2/?b=2"),
            (r"fast\,b=2", "a:fast,b=2"),
        ] {
            let settings = split_setting("a", given).into_iter();
            let found: Vec<_> = settings.map(|(name, value)| format!("{name}:{value}")).collect();
            assert_eq!(found.join(" "), expected);
        }
    }

    #[test]
    fn a_printed_setting_is_read_back_unchanged() {
        for value in ["", "x=1,y=2", "fast,b=2", r"x\,y", r"x\", ",", "it's"] {
            let words = shlex::split(&setting_arg("a", value)).expect("shell words");
            let (name, printed) = words[1].split_once('=').expect("a setting");
            assert_eq!(split_setting(name, printed), [("a".to_owned(), value.to_owned())]);
        }
    }

    #[test]
    fn arguments_are_quoted_for_the_shell() {
        assert_eq!(shell_quote("partition,kill"), "partition,kill");
        assert_eq!(shell_quote("my plan.json"), "'my plan.json'");
        assert_eq!(shell_quote("it's"), r#""it's""#);
        assert_eq!(shell_quote(""), "''");
    }
}
