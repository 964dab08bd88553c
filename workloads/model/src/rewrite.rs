//! Rewrites an expression so that it uses the [operators](crate::operators) of models.

use crate::tokens::{Token, tokenize};

/// What separates expressions, or binds more weakly than a comparison.
const SEPARATORS: &[&str] = &[",", ":", "=", "if", "else", "or", "and"];
const COMPARISONS: &[&str] = &["==", "!=", "<", "<=", ">", ">=", "in", "not"];
const SUMS: &[&str] = &["+", "-"];
const PRODUCTS: &[&str] = &["*", "/", "//", "%"];

/// `source` has to be valid.
pub(crate) fn rewrite(source: &str) -> String {
    expression(&tokenize(source))
}

/// Whether the next token is a binary or a postfix operator.
fn ends_operand(token: &Token<'_>) -> bool {
    let others = ["is", "~", "**", "|", "(", "[", "{"];
    ![SEPARATORS, COMPARISONS, SUMS, PRODUCTS, &others]
        .iter()
        .any(|all| all.contains(&token.text))
}

/// The first operand, and each further one with its operator, if any of these occurs outside of brackets.
fn split<'t>(tokens: &[Token<'t>], operators: &[&str]) -> Option<(String, Vec<(&'t str, String)>)> {
    let positions = Vec::from_iter((0..tokens.len()).filter(|&at| {
        tokens[at].depth == tokens[0].depth
            && operators.contains(&tokens[at].text)
            && (operators == SEPARATORS || tokens[..at].last().is_some_and(ends_operand))
    }));
    let first = expression(&tokens[..*positions.first()?]);
    let ends = positions[1..].iter().copied().chain([tokens.len()]);
    let rest = positions
        .iter()
        .zip(ends)
        .map(|(&at, end)| match tokens[at].text {
            "not" => ("not in", expression(&tokens[end.min(at + 2)..end])),
            operator => (operator, expression(&tokens[at + 1..end])),
        });
    Some((first, rest.collect()))
}

fn expression(tokens: &[Token<'_>]) -> String {
    let infix = |operators| {
        let (first, rest) = split(tokens, operators)?;
        Some(rest.iter().fold(first, |text, (operator, operand)| {
            format!("{text} {operator} {operand}")
        }))
    };
    let filter = |operators, name: &str| {
        let (first, rest) = split(tokens, operators)?;
        let rest = Vec::from_iter(
            rest.iter()
                .map(|(operator, operand)| format!("'{operator}', {operand}")),
        );
        Some(format!("({first})|{name}({})", rest.join(", ")))
    };
    // From the lowest precedence.
    infix(SEPARATORS)
        .or_else(|| (tokens.first()?.text == "not").then(|| format!("not {}", expression(&tokens[1..]))))
        .or_else(|| filter(COMPARISONS, "_compare"))
        .or_else(|| filter(SUMS, "_compute"))
        .or_else(|| infix(&["~"]))
        .or_else(|| filter(PRODUCTS, "_compute"))
        .unwrap_or_else(|| operand(tokens))
}

/// A value with its attributes, indexes, filters and tests.
fn operand(tokens: &[Token<'_>]) -> String {
    let (mut text, mut at) = (String::new(), 0);
    while let Some(token) = tokens.get(at) {
        let after = &tokens[at + 1..];
        let next = |offset: usize| after.get(offset).map_or("", |token| token.text);
        let is_postfix = tokens[..at].last().is_some_and(ends_operand);
        at += 1;
        text += &match (token.text, token.text.strip_prefix('.').map(str::trim)) {
            ("(" | "[" | "{", _) => {
                let inner = &after[..after.iter().take_while(|one| one.depth > token.depth).count()];
                let has = |text| {
                    inner
                        .iter()
                        .any(|one| one.depth == token.depth + 1 && one.text == text)
                };
                at += inner.len() + 1;
                match (token.text, expression(inner)) {
                    ("[", index) if is_postfix && !has(":") => format!("._item({index})"),
                    // The state has a tuple as a list.
                    ("(", tuple) if !is_postfix && has(",") => format!(" [{tuple}]"),
                    (open, text) => [open, &text, next(inner.len())].concat(),
                }
            }
            (_, Some(name))
                if name.starts_with(|first: char| !first.is_ascii_digit())
                    && !matches!(
                        (next(0), next(1 + usize::from(next(1) == "not"))),
                        ("(", _) | ("is", "defined" | "undefined" | "none") | ("|", "default" | "d")
                    ) =>
            {
                format!("._field('{name}')")
            }
            (other, Some(_)) => other.to_owned(),
            (other, None) => format!(" {other}"),
        };
    }
    text
}

#[cfg(test)]
mod tests {
    use minijinja::{Environment, Value, context};
    use rand::SeedableRng;
    use rand::seq::IndexedRandom;
    use rand_chacha::ChaCha8Rng;

    use crate::expression::Expression;

    /// Expands each `N` to a number and each `B` to a condition.
    fn expand(form: &str, depth: usize, rng: &mut ChaCha8Rng) -> String {
        let expand_letter = |letter| {
            let forms = match (letter, depth) {
                ('N', 0) => "x;2;-1;t.a;t['a'];q[-1];q.0;25e-2;0.5;x**2;t.b|default(1);q[1:]|length",
                ('N', _) => {
                    "N + N;N-N;N * N;N // 2;N % 3;(N);-(N);(N if B else N);[N, N]|min;{'k': N}.k;(q + [N])[::-1][0];dict(k=N).k"
                }
                ('B', 0) => "true;x is not none;x is in(q);t.b is defined;'a' in t;'+' not in 'a+b' ~ x",
                ('B', _) => "N < N;N == N;N <= N != N;N in (N, N);N not in q;not B;B and B;B or B;(B)",
                _ => return String::from(letter),
            };
            let forms = Vec::from_iter(forms.split(';'));
            expand(forms.choose(rng).expect("a form"), depth.saturating_sub(1), rng)
        };
        form.chars().map(expand_letter).collect()
    }

    #[test]
    fn a_well_typed_expression_keeps_its_value() {
        let (plain, mut rng) = (Environment::new(), ChaCha8Rng::seed_from_u64(1));
        let context: Value = context! { x => 3, t => context! { a => 4 }, q => vec![1, 3] };
        for _ in 0..2_000 {
            let source = expand("[N, B]", 3, &mut rng);
            let expected = plain
                .compile_expression(&source)
                .and_then(|one| one.eval(&context));
            let found = Expression::parse(&source, 1).and_then(|one| one.evaluate(&context));
            assert_eq!(found.expect(&source), expected.expect(&source), "{source}");
        }
    }
}
