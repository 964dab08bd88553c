//! What an expression uses: its fields, literals and filters. They are found once, when it is parsed.

use perjury_model::tokens::{Token, tokenize};

#[derive(Debug, Default)]
pub(super) struct Parts {
    /// Each variable, followed by the fields that are read from it. Indexes are left out.
    pub paths: Vec<Vec<&'static str>>,
    /// The names of all fields, also of computed values.
    pub fields: Vec<&'static str>,
    /// Strings without their quotes, and numbers.
    pub literals: Vec<&'static str>,
    pub filters: Vec<&'static str>,
    /// Each variable that is compared with a literal, and that literal.
    pub comparisons: Vec<(&'static str, &'static str)>,
    /// The variable, if the expression has nothing else.
    pub only_variable: Option<&'static str>,
}

fn string(text: &str) -> Option<&str> {
    text.strip_prefix(['"', '\''])?.strip_suffix(['"', '\''])
}

fn is_number(text: &str) -> bool {
    text.starts_with(|letter: char| letter.is_ascii_digit())
}

fn literal(text: &str) -> Option<&str> {
    string(text).or(is_number(text).then_some(text))
}

/// The fields that these tokens begin by reading.
fn fields_after(mut rest: &[&'static str]) -> Vec<&'static str> {
    let mut fields = Vec::new();
    loop {
        rest = match rest {
            [attribute, rest @ ..] if attribute.starts_with('.') => {
                fields.extend(Some(attribute[1..].trim()).filter(|name| !is_number(name)));
                rest
            }
            ["[", index, "]", rest @ ..] | ["[", "-", index, "]", rest @ ..] if literal(index).is_some() => {
                fields.extend(string(index));
                rest
            }
            _ => return fields,
        };
    }
}

impl Parts {
    pub fn of(source: &'static str) -> Self {
        let tokens = Vec::from_iter(tokenize(source).into_iter().map(|Token { text, .. }| text));
        let mut parts = Parts::default();
        for (at, &token) in tokens.iter().enumerate() {
            let rest = &tokens[at + 1..];
            let access = if token == "[" {
                tokens.get(at..at + 3)
            } else {
                tokens.get(at..=at)
            };
            parts.fields.extend(fields_after(access.unwrap_or_default()));
            parts.literals.extend(literal(token));
            if tokens[..at].ends_with(&["|"]) {
                parts.filters.push(token);
            } else if token.starts_with(char::is_alphabetic) {
                parts.paths.push([vec![token], fields_after(rest)].concat());
                let others = match rest {
                    ["==" | "!=", other, ..] => std::slice::from_ref(other),
                    ["in", "[", list @ ..] | ["not", "in", "[", list @ ..] => {
                        list.split(|token| *token == "]").next().unwrap_or_default()
                    }
                    _ => &[],
                };
                let literals = others.iter().filter_map(|other| literal(other));
                parts.comparisons.extend(literals.map(|other| (token, other)));
            }
        }
        parts.only_variable = tokens.first().copied().filter(|_| tokens.len() == 1);
        parts
    }
}

#[cfg(test)]
mod tests {
    use crate::Expression;

    #[test]
    fn text_in_a_string_is_no_field_and_no_filter() {
        let source = "json.kvs[-1]['the value']|unb64 if code not in ['A', \"json.b|c\"] and status == 200 else headers . etag";
        let expression = Expression::parse(source, false).unwrap();
        assert_eq!(Vec::from_iter(expression.json_paths()), [["kvs", "the value"]]);
        assert_eq!(Vec::from_iter(expression.fields()), ["kvs", "the value", "etag"]);
        assert_eq!(
            Vec::from_iter(expression.compared_with("code")),
            ["A", "json.b|c"]
        );
        assert!(expression.has_filter("unb64") && !expression.has_filter("c"));
        assert!(expression.literals().any(|literal| literal == "200"));
        assert!(
            !expression.is_variable("json")
                && Expression::parse(" json ", false).unwrap().is_variable("json")
        );
    }
}
