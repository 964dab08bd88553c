//! Signatures of error reports: the part of a panic or a log line that is the same in every run with that error.
//!
//! A signature has the words of the message and its source location. Whatever contains a digit is left out, which covers times,
//! process ids, addresses, keys, values and node names.

/// Words that begin a crash report, the most specific first.
const CRASH_WORDS: [&str; 5] = ["panic", "traceback", "fatal", "assert", "exception"];

const SOURCE_EXTENSIONS: [&str; 26] = [
    "c", "cc", "clj", "cpp", "cs", "cxx", "erl", "ex", "go", "h", "hpp", "hs", "java", "js", "kt", "lua",
    "mjs", "ml", "pl", "py", "rb", "rs", "scala", "swift", "ts", "zig",
];

/// The parts of dates and durations that have no digits.
const TIME_WORDS: [&str; 26] = [
    "Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec", "Mon", "Tue", "Wed",
    "Thu", "Fri", "Sat", "Sun", "AM", "PM", "s", "ms", "us", "µs", "ns",
];

/// How many lines may come between a message and its first stack frame, as they do in Go.
const MAX_LINES_BEFORE_FRAME: usize = 3;

const MAX_CHARS: usize = 500;

/// The signature of the crash report in an excerpt of a log, or else of the excerpt's last line.
pub fn signature_of(text: &str) -> String {
    crash_signature(text)
        .unwrap_or_else(|| signature_of_report(&Vec::from_iter(text.trim_end().lines().last())))
}

/// The signature of the crash report in an excerpt of a log, if it has one.
pub fn crash_signature(text: &str) -> Option<String> {
    let lines: Vec<&str> = text.lines().collect();
    Some(signature_of_report(&lines[crash_position(&lines)?..]))
}

/// The index of the first line with the most specific word that begins crash reports.
pub fn crash_position(lines: &[&str]) -> Option<usize> {
    let lines: Vec<String> = lines.iter().map(|line| line.to_lowercase()).collect();
    CRASH_WORDS
        .iter()
        .find_map(|word| lines.iter().position(|line| line.contains(word)))
}

/// The signature of the report that begins with the first line. Other lines count only if they continue that report.
pub fn signature_of_report(lines: &[&str]) -> String {
    let mut lines = lines.iter().copied().filter(|line| !line.trim().is_empty());
    let Some(first) = lines.next() else {
        return String::new();
    };
    let rest: Vec<&str> = lines.collect();
    let is_frame = |line: &&str| indentation(line) > indentation(first);
    let location = |line: &&str| words_of(line).into_iter().find(|word| is_location(word));
    let mut words = words_of(first);
    // After a colon, the message is on the next line (Rust), or below a stack whose innermost frame is last (Python).
    let (frames, message) = rest.split_at(rest.iter().copied().take_while(is_frame).count());
    let has_message = first.trim_end().ends_with(':');
    if !words.iter().any(|word| is_location(word)) {
        words.extend(if has_message {
            frames.iter().rev().find_map(location)
        } else {
            let stack = rest.iter().take(MAX_LINES_BEFORE_FRAME + 1).position(is_frame);
            let stack = &rest[stack.unwrap_or(rest.len())..];
            stack.iter().take_while(|line| is_frame(line)).find_map(location)
        });
    }
    if let Some(message) = message.first().filter(|_| has_message) {
        words.extend(words_of(message));
    }
    // Each word counts once, because the length of a printed list differs between runs.
    let mut seen = std::collections::BTreeSet::new();
    words.retain(|word| seen.insert(word.clone()));
    words.join(" ").chars().take(MAX_CHARS).collect()
}

fn indentation(line: &str) -> usize {
    line.len() - line.trim_start().len()
}

fn is_location(word: &str) -> bool {
    word.contains(':')
}

fn has_digit(text: &str) -> bool {
    text.contains(char::is_numeric)
}

/// The stable words of a line, with source locations as `file.rs:12`.
fn words_of(line: &str) -> Vec<String> {
    let is_inside = |letter: char| letter.is_alphanumeric() || "_-.:/".contains(letter);
    // Directories are often temporary.
    let tokens: Vec<&str> = line
        .split(|letter| !is_inside(letter))
        .filter_map(|token| token.rsplit('/').find(|name| !name.is_empty()))
        .collect();
    let mut words = Vec::new();
    for (index, token) in tokens.iter().enumerate() {
        if let Some(location) = source_location(&tokens[index..]) {
            words.push(location);
            continue;
        }
        // Beside digits, a few letters are a part of the number, as in a UUID.
        let is_numeric = |word: &str| {
            has_digit(word)
                || has_digit(token)
                    && (word.len() == 1 || word.chars().all(|letter| letter.is_ascii_hexdigit()))
        };
        let stable = token
            .split(|letter: char| !letter.is_alphanumeric())
            .filter(|word| !word.is_empty() && !is_numeric(word) && !TIME_WORDS.contains(word));
        words.extend(stable.map(str::to_owned));
    }
    words
}

/// The location that the tokens begin with, written as `file.rs:12:5` or as `file.py line 12`.
fn source_location(tokens: &[&str]) -> Option<String> {
    let (file, line) = match tokens {
        [token, ..] if token.contains(':') => token.split_once(':')?,
        [file, "line", line, ..] => (*file, *line),
        _ => return None,
    };
    let line: u32 = line.split([':', '.']).next()?.parse().ok()?;
    let (_, extension) = file.rsplit_once('.')?;
    SOURCE_EXTENSIONS
        .contains(&extension)
        .then(|| format!("{file}:{line}"))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn python(line: u32, error: &str) -> String {
        format!(
            "Traceback (most recent call last):\n  File \"/usr/lib/server.py\", line 7, in serve\n    handle()\n  \
             File \"/srv/node.py\", line {line}, in handle\n    step()\n{error}\nnext request"
        )
    }

    fn go(line: u32, address: &str) -> String {
        format!(
            "panic: nil pointer dereference\n[signal SIGSEGV: addr={address}]\n\ngoroutine 7 [running]:\n\
             main.apply({address})\n\t/src/raft.go:{line} +0x1d"
        )
    }

    #[test]
    fn an_error_has_one_signature_in_all_runs() {
        for (one, other) in [
            (
                "2026-01-02T03:04:05.6Z n1 thread 'worker-3' (812) panicked at src/log.rs:12:5:\nno entry 7 for k1\nelected",
                "compacting\n2026-11-12T13:14:15.1Z n3 thread 'worker-0' (9) panicked at src/log.rs:12:5:\nno entry -40 for k22",
            ),
            (
                "41:M 31 Dec 2026 23:59:59.100 # lost 127.0.0.1:4001 after 900 ms",
                "7:S 01 Jan 2027 00:00:00.200 # lost 10.0.0.2:80 after 1.5 s",
            ),
            (
                r#"{"level":"fatal","dir":"/tmp/run-AbCdEf/n1/wal","id":"12ab34cd-abcd-4f00","peers":[Id(1)]}"#,
                r#"{"level":"fatal","dir":"/tmp/run-XyZuVw/n2/wal","id":"99ab34cd-01cd-4f00","peers":[Id(2), Id(3)]}"#,
            ),
            (
                "it exited with code 1 after 3.0 s\n    elected\n    FATAL: gap at 7\n    bye",
                "it exited with code 1 after 9.1 s\n    FATAL: gap at 12",
            ),
            (&python(12, "KeyError: 'k1'"), &python(12, "KeyError: 'k7'")),
            (&go(12, "0xc000a"), &go(12, "0x0")),
        ] {
            assert_eq!(signature_of(one), signature_of(other));
        }
    }

    #[test]
    fn different_errors_have_different_signatures() {
        let errors = [
            "",
            "thread 'main' panicked at src/log.rs:12:5:\nindex out of bounds",
            "thread 'main' panicked at src/log.rs:40:5:\nindex out of bounds",
            "thread 'main' panicked at src/log.rs:12:5:\nterm went back",
            "FATAL: invariant A",
            "FATAL: invariant B",
            "started\nthe log has a gap",
            "started\nthe log is too long",
            &python(12, "KeyError: 'k1'"),
            &python(13, "KeyError: 'k1'"),
            &python(12, "ValueError: 'k1'"),
            &go(12, "0x0"),
            &go(13, "0x0"),
            "java.lang.NullPointerException\n\tat kv.Log.append(Log.java:12)",
            "java.lang.NullPointerException\n\tat kv.Log.read(Log.java:50)",
        ];
        let signatures: BTreeSet<String> = errors.iter().map(|error| signature_of(error)).collect();
        assert_eq!(signatures.len(), errors.len(), "{signatures:#?}");
    }
}
