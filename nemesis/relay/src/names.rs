//! Names that are the same in each run: generated parts of keys and paths become `#`.

const MAX_NAME_CHARS: usize = 112;
const MAX_SUBJECT_BYTES: usize = 1024;

/// Joins a command and the pattern of its subject, which may be empty.
pub(crate) fn name(command: &str, subject: &[u8]) -> String {
    let is_word = command.starts_with(|c: char| c.is_ascii_alphabetic())
        && command.len() <= 32
        && command
            .bytes()
            .all(|c| c.is_ascii_alphanumeric() || b"-_.".contains(&c));
    if !is_word {
        return "OTHER".to_owned();
    }
    let name = format!("{} {}", command.to_ascii_uppercase(), pattern(subject));
    name.trim_end().chars().take(MAX_NAME_CHARS).collect()
}

/// Whether `word` is in a list that is separated by white space.
pub(crate) fn is_one_of(word: &str, list: &str) -> bool {
    list.split_ascii_whitespace()
        .any(|entry| entry.eq_ignore_ascii_case(word))
}

fn pattern(subject: &[u8]) -> String {
    let subject = String::from_utf8_lossy(&subject[..subject.len().min(MAX_SUBJECT_BYTES)]);
    let mut pattern = String::new();
    for (segment, separator) in pieces(&subject, |c| "/:".contains(c)) {
        // Binary data, text and addresses can contain separators, so nothing after them is kept.
        if !segment
            .chars()
            .all(|c| c.is_ascii_graphic() && !"@\"'?".contains(c))
        {
            push_placeholder(&mut pattern);
            break;
        }
        let (key, value) = segment.split_once('=').unwrap_or((segment, ""));
        for (run, separator) in pieces(key, |c| !c.is_ascii_alphanumeric() && !"-_+".contains(c)) {
            push_run(&mut pattern, run);
            pattern.push_str(separator);
        }
        if !value.is_empty() {
            pattern.push_str("=#");
        }
        pattern.push_str(separator);
    }
    pattern
}

/// Appends words that are joined by `-`, `_` or `+`.
fn push_run(pattern: &mut String, run: &str) {
    let count = |test: fn(&u8) -> bool| run.bytes().filter(test).count();
    let (upper, lower) = (count(u8::is_ascii_uppercase), count(u8::is_ascii_lowercase));
    let has_digit = count(u8::is_ascii_digit) > 0;
    // Base64 and its relatives contain the joining characters.
    if run.len() >= 8 && lower > 0 && upper > 0 && (has_digit || upper * 4 > run.len()) {
        return push_placeholder(pattern);
    }
    for (word, separator) in pieces(run, |c| !c.is_ascii_alphanumeric()) {
        let is_hex =
            word.len() >= if has_digit { 4 } else { 6 } && word.bytes().all(|c| c.is_ascii_hexdigit());
        if is_hex || word.len() > 24 || word.contains(|c: char| c.is_ascii_digit()) {
            push_placeholder(pattern);
        } else {
            pattern.push_str(word);
        }
        pattern.push_str(separator);
    }
}

/// Appends `#`, merging `#-#` and the like.
fn push_placeholder(pattern: &mut String) {
    match pattern.trim_end_matches(['-', '_', '+', '.', ':']) {
        start if start.ends_with('#') => pattern.truncate(start.len()),
        _ => pattern.push('#'),
    }
}

/// Splits `text` into pieces, each with the separator that follows it.
fn pieces(text: &str, is_separator: fn(char) -> bool) -> impl Iterator<Item = (&str, &str)> {
    text.split_inclusive(is_separator)
        .map(move |piece| piece.split_at(piece.trim_end_matches(is_separator).len()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn generated_parts_become_placeholders() {
        for (subject, expected) in [
            ("t/_delta_log/00000000000000000012.json", "t/_delta_log/#.json"),
            (
                "part-00001-abcdefab-abcd-4e6f-beef-0123456789ab-c000.snappy.parquet",
                "part-#.snappy.parquet",
            ),
            ("compacted/01ARZ3NDEKTSV4RRFFQ69G5FAV.sst", "compacted/#.sst"),
            ("job:V1StGXR8_Z5jdHi6B-myT:lock", "job:#:lock"),
            ("t/city=Paris/v7.json", "t/city=#/#.json"),
            ("user:ann@example.org", "user:#"),
            ("key:\u{1}a/b", "key:#"),
            ("{queue}:dead:paymentIntents", "{queue}:dead:paymentIntents"),
        ] {
            assert_eq!(pattern(subject.as_bytes()), expected);
        }
        assert_eq!(name("get", "x/".repeat(900).as_bytes()).len(), MAX_NAME_CHARS);
        assert_eq!(name("\n", b"x"), "OTHER");
    }
}
