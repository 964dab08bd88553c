//! The parser.

use perjury_model::parse;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

#[test]
fn a_mistake_is_reported_with_its_line() {
    for (operation, message) in [
        ("{ when = 'y > 0' }", "unknown variable y"),
        ("{ when = 'y[1:]' }", "unknown variable y"),
        ("{ when = 'x >' }", "not a valid expression"),
        ("{ when = '{{ x }}' }", "without {{ }}"),
        ("{ then.y = '1' }", "not in `state`"),
        ("{ then = 'x + 1' }", "must be a table"),
        ("{ then.x = 'x + [1]' }", "cannot evaluate"),
        ("{ args.x = [1] }", "already a variable"),
        ("{ args.n = [] }", "no values"),
        ("{ args.n = 'op.result' }", "cycle"),
        ("{ args.n = 'get.id' }", "expected one of: get.result"),
        ("{ weight = 0 }", "from 1"),
        ("{ return = 'x' }", "is unknown"),
        ("'x'", "is unknown"),
    ] {
        let text = format!("[model.m]\nstate.x = 0\nop = {operation}\nget.returns = 'x'");
        let mistake = parse("m.toml", &text).expect_err(operation);
        assert!(
            mistake.line == 3 && mistake.message.contains(message),
            "{operation}: {mistake:?}"
        );
    }
}

/// A history stores that text, so it must have the whole model and none of the file's credentials.
#[test]
fn the_lines_of_a_model_parse_to_the_same_model_after_any_edit() {
    const FILE: &str = "about = 'secret'\n[model.m.add]\nargs.n = [\n1,\n2]\nthen.x = '''\nx\n+ n'''\n[client]\nurl = 'secret'\n\
        [model.m]\nstate.x = 0\nstate.y = {}\nget.returns.a = 'x'\n[model]\nother = { state.x = 1, get.returns = 'x' }\n";
    assert!(!parse("m.toml", FILE).expect("valid")[0].text.contains("secret"));
    let (mut rng, mut valid) = (ChaCha8Rng::seed_from_u64(1), 0);
    for _ in 0..2_000 {
        let mut lines = Vec::from_iter(FILE.lines());
        let line = lines.remove(rng.random_range(0..lines.len()));
        lines.insert(
            rng.random_range(0..=lines.len()),
            &line[..rng.random_range(0..=3 * line.len()).min(line.len())],
        );
        let Ok(models) = parse("m.toml", &lines.join("\n")) else {
            continue;
        };
        let again = parse("m.toml", models.first().map_or("", |model| &model.text));
        assert_eq!(format!("{:?}", again.expect("valid")), format!("{models:?}"));
        valid += 1;
    }
    assert!(valid > 100);
}
