//! Splits SQL into tokens, and leaves out literals and comments. The text may be truncated or invalid.

/// A word, a qualified name without its quotes, or a punctuation mark. A literal is `'`.
pub(super) struct Token {
    pub text: String,
    /// The number of enclosing parentheses.
    pub depth: usize,
}

pub(super) fn tokens(mut sql: &[u8]) -> Vec<Token> {
    let mut tokens = Vec::new();
    let mut depth = 0_usize;
    loop {
        sql = sql.trim_ascii_start();
        let (length, text): (usize, &[u8]) = match sql {
            [] => return tokens,
            [b'-', b'-', ..] => (end_of(sql, 2, b"\n"), b""),
            [b'/', b'*', ..] => (comment_length(sql), b""),
            [b'\'', ..] => (end_of(sql, 1, b"'"), b"'"),
            [b'e' | b'E', b'\'', ..] => (escape_string_length(sql), b"'"),
            [b'$', rest @ ..] => {
                let end = 1 + rest.iter().take_while(|c| is_word_byte(**c)).count();
                let is_quote = sql.get(end) == Some(&b'$');
                (
                    if is_quote {
                        end_of(sql, end + 1, &sql[..=end])
                    } else {
                        end
                    },
                    b"'",
                )
            }
            _ => {
                let length = name_length(sql).max(1);
                (length, &sql[..length])
            }
        };
        depth = depth.saturating_sub(usize::from(text == b")"));
        if !text.is_empty() {
            let text = String::from_utf8_lossy(text)
                .replace('"', "")
                .to_ascii_lowercase();
            tokens.push(Token { text, depth });
        }
        depth += usize::from(text == b"(");
        sql = &sql[length..];
    }
}

fn is_word_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_' || !byte.is_ascii()
}

fn end_of(sql: &[u8], start: usize, delimiter: &[u8]) -> usize {
    memchr::memmem::find(&sql[start..], delimiter).map_or(sql.len(), |at| start + at + delimiter.len())
}

fn name_length(sql: &[u8]) -> usize {
    let mut at = 0;
    loop {
        match sql.get(at) {
            Some(b'"') => at = end_of(sql, at + 1, b"\""),
            Some(&byte) if is_word_byte(byte) || b".$".contains(&byte) => at += 1,
            _ => return at,
        }
    }
}

fn escape_string_length(sql: &[u8]) -> usize {
    let mut at = 2;
    loop {
        match sql[at..] {
            [] => return at,
            [b'\\', _, ..] | [b'\'', b'\'', ..] => at += 2,
            [b'\'', ..] => return at + 1,
            _ => at += 1,
        }
    }
}

fn comment_length(sql: &[u8]) -> usize {
    let (mut at, mut depth) = (2, 1);
    while depth > 0 && at < sql.len() {
        (at, depth) = match sql[at..] {
            [b'/', b'*', ..] => (at + 2, depth + 1),
            [b'*', b'/', ..] => (at + 2, depth - 1),
            _ => (at + 1, depth),
        };
    }
    at
}
