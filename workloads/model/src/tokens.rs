//! Splits an expression into tokens. MiniJinja has no stable access to its syntax tree.

use std::borrow::Cow;
use std::sync::LazyLock;

use regex::Regex;

/// Strings and attributes are single tokens, so that no keyword is found in them.
static TOKEN: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(
        r#"(?s)"(\\.|[^"\\])*"|'(\\.|[^'\\])*'|(\.\s*)?([0-9]+[eE][+-])?[[:word:]]+|[=!<>]=|//|\*\*|\S"#,
    )
    .expect("a valid pattern")
});

static SLICE: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r#"\[[^\[\]{}'"]*:[^\[\]{}'"]*\]"#).expect("a valid pattern"));

/// A name, an attribute, a literal, an operator or a bracket.
pub struct Token<'s> {
    /// As it was written.
    pub text: &'s str,
    /// Its offset.
    pub start: usize,
    /// The number of brackets around it.
    pub depth: usize,
}

/// The tokens of an expression.
pub fn tokenize(source: &str) -> Vec<Token<'_>> {
    let mut open = 0_usize;
    let tokens = TOKEN.find_iter(source).map(|found| {
        let (text, start) = (found.as_str(), found.start());
        let depth = open.saturating_sub(matches!(text, ")" | "]" | "}").into());
        open = depth + usize::from(matches!(text, "(" | "[" | "{"));
        Token { text, start, depth }
    });
    tokens.collect()
}

/// Replaces each slice with an index. MiniJinja does not list `key` among the variables of `key[1:]`.
pub fn without_slices(source: &str) -> Cow<'_, str> {
    SLICE.replace_all(source, "[0]")
}
