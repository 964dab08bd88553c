//! Finds the operands of `and`, `or`, `not` and `if` in an expression, so that text such as `"false"` can be false there.
//!
//! MiniJinja takes any text that is not empty for true, and has no stable access to its syntax tree. This module therefore adds a
//! filter to the source.

use perjury_model::tokens::{Token, tokenize};

/// The filter that replaces false text with `false`. Its argument says whether `"0"` is false: in an expression for a value, that may
/// be a first version.
pub(super) const FILTER: &str = "as_condition";

/// Applies [`FILTER`] to each operand of a valid expression that is only tested for truth. `is_condition` says whether the result
/// is too.
pub(super) fn rewrite(source: &str, is_condition: bool) -> String {
    let (tokens, mut tested) = (tokenize(source), Vec::new());
    find_tested(&tokens, is_condition, &mut tested);
    let close = format!(")|{FILTER}({is_condition})");
    let mut insertions = Vec::new();
    for operand in &tested {
        if operand.len() < tokens.len() && !is_also_a_value(operand, &tokens, &tested) {
            let last = &operand[operand.len() - 1];
            insertions.extend([
                (operand[0].start, "("),
                (last.start + last.text.len(), close.as_str()),
            ]);
        }
    }
    insertions.sort_unstable();
    let mut rewritten = source.to_owned();
    for (at, text) in insertions.into_iter().rev() {
        rewritten.insert_str(at, &format!(" {text} "));
    }
    rewritten
}

fn find_tested<'t>(tokens: &'t [Token<'t>], is_tested: bool, tested: &mut Vec<&'t [Token<'t>]>) {
    let Some(first) = tokens.first() else { return };
    let is_outer = |token: &Token<'_>| token.depth == first.depth;
    // From the lowest precedence, with whether each side is tested. `a or b` may return either side.
    for (separator, left, right) in [
        (",", false, false),
        (":", false, false),
        ("=", false, false),
        ("else", is_tested, is_tested),
        ("if", is_tested, true),
        ("or", is_tested, is_tested),
        ("and", true, is_tested),
    ] {
        if let Some(at) = tokens
            .iter()
            .position(|token| is_outer(token) && token.text == separator)
        {
            find_tested(&tokens[..at], left, tested);
            return find_tested(&tokens[at + 1..], right, tested);
        }
    }
    match tokens {
        [_, rest @ ..] if first.text == "not" => find_tested(rest, true, tested),
        [_, inner @ .., _] if first.text == "(" && !inner.iter().any(is_outer) => {
            find_tested(inner, is_tested, tested);
        }
        _ => {
            tested.extend(is_tested.then_some(tokens));
            for inner in tokens.split(is_outer) {
                find_tested(inner, false, tested);
            }
        }
    }
}

/// In `json.n|int if json.n else none`, the test asks whether there is a value, and `"0"` is one.
fn is_also_a_value(operand: &[Token<'_>], tokens: &[Token<'_>], tested: &[&[Token<'_>]]) -> bool {
    let is_body = |token: &Token<'_>| matches!(token.text, "text" | "json");
    tokens.windows(operand.len()).enumerate().any(|(at, other)| {
        let is_same = operand
            .iter()
            .zip(other)
            .all(|(a, b)| a.text == b.text || is_body(a) && is_body(b));
        let next: Vec<_> = tokens[at + other.len()..]
            .iter()
            .filter(|token| token.text != ")")
            .take(2)
            .map(|token| token.text)
            .collect();
        let is_guard = matches!(
            next[..],
            ["is" | "!=", _] | ["|", "bool"] | ["==", "none" | "true" | "false"]
        );
        is_same && !is_guard && !tested.iter().any(|one| std::ptr::eq(*one, other))
    })
}

#[cfg(test)]
mod tests {
    use minijinja::{Value, context};

    use crate::{Expression, is_true, text_of};

    fn evaluate(source: &str, is_condition: bool, no: impl Into<Value>) -> Value {
        let no: Value = no.into();
        let json = context! { no => no.clone(), or => no, yes => "t", zero => "0" };
        let expression = Expression::parse(source, is_condition).expect(source);
        expression
            .evaluate(&context! { json, status => 200, text => "0" })
            .expect(source)
    }

    #[test]
    fn false_strings_are_falsy_anywhere_in_a_condition() {
        let operands = [
            "json.no",
            "json['no']",
            "json.or",
            "json.yes",
            "json.gone",
            "status not in [1, 2]",
            "'\\' or ('",
        ];
        for shape in [
            "A and B",
            "A or B",
            "not A or not(B)",
            "(A or B)and status == 200",
            "false if A else B",
            "A if B",
            "(1 if A and B else 2) == 1",
            "(A)|bool == (not B)",
            "json.gone|default(not A) and {'k': not B}.k",
            "json.no is defined and json.no != none and A and B",
        ] {
            for (a, b) in operands.iter().flat_map(|a| operands.map(|b| (a, b))) {
                let source = shape.replace('A', a).replace('B', b);
                let expected = is_true(&evaluate(&source, true, false));
                for word in ["false", "0"] {
                    assert_eq!(
                        is_true(&evaluate(&source, true, word)),
                        expected,
                        "{source}, {word}"
                    );
                }
            }
        }
    }

    #[test]
    fn comparisons_and_values_keep_their_text() {
        for source in [
            "json.no == 'false' and status == 200",
            "json.no and json.no == 'false'",
            "(json.no or '') == 'false'",
            "json.no in ['false'] or false",
        ] {
            assert!(is_true(&evaluate(source, true, "false")), "{source}");
        }
        for (source, expected) in [
            ("json.zero or none", "0"),
            ("json.yes if json.zero else none", "t"),
            ("json.zero|int if json.zero else none", "0"),
            ("none if not json.zero else json.zero", "0"),
            ("json.zero if text else none", "0"),
            ("json.yes and json.zero or none", "0"),
            ("json.no and json.zero or none", ""),
            ("json.zero if json.no else none", ""),
        ] {
            assert_eq!(text_of(&evaluate(source, false, "false")), expected, "{source}");
        }
    }
}
