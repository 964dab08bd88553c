//! Turns a sentence that was written for the terminal into HTML.

use askama::filters::{Html, escape};

/// Escapes a sentence, and shows what stands between two backticks as code.
pub(super) fn html(sentence: &str) -> String {
    // Escaping comes first, so the only markup is what is added here.
    let Ok(escaped) = escape(sentence, Html);
    let escaped = escaped.to_string();
    let (mut html, mut rest) = (String::new(), escaped.as_str());
    while let Some((before, after)) = rest.split_once('`')
        && let Some((code, after)) = after.split_once('`')
    {
        html.extend([before, "<code>", code, "</code>"]);
        rest = after;
    }
    html + rest
}

#[cfg(test)]
mod tests {
    use super::html;

    #[test]
    fn pairs_of_backticks_become_code_and_markup_stays_escaped() {
        assert_eq!(html("set `ready`, not `"), "set <code>ready</code>, not `");
        assert_eq!(html("<b>`<i>`"), "&#60;b&#62;<code>&#60;i&#62;</code>");
    }
}
