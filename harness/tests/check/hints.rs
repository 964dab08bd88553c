//! Follows the hints of `perjury check` and the offers of its saved mapping, on histories with known verdicts in random layouts.
//!
//! The user takes any answer that is true of the file, and any that comes with a caveat. True answers never lead to a wrong verdict.

use std::collections::BTreeSet;
use std::fs;

use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::Value as Json;

use super::random_recorder::{CAS, Ending, FUNCTIONS, Layout, Operation, READ, history};
use crate::framework::Sandbox;
use crate::size::size;

tests! {
    []: no_hint_leads_to_a_wrong_verdict_without_a_caveat;
}

const OUTCOMES: [&str; 5] = ["info", "fail", "absent", "refused", "ok"];
const ROLES: [&str; 9] = [
    "process",
    "start",
    "end",
    "key",
    "value",
    "expected",
    "output",
    "read.output",
    "error",
];

const RESPONSE_FIELDS: [&str; 9] = [
    "result",
    "swapped",
    "found",
    "not_found",
    "status",
    "error",
    "unknown",
    "ok",
    "code",
];

/// Far above the number of questions that any file raises.
const MAX_ANSWERS: usize = 60;

/// What the author of the recorder knows.
struct Author {
    layout: Layout,
    records: Vec<(Operation, Json)>,
}

impl Author {
    fn is_true(&self, answer: &[String]) -> bool {
        answer.chunks(2).all(
            |option| match (&*option[0], option.get(1).map_or("", |value| value)) {
                ("--mark", mark) => self.is_true_mark(mark),
                ("--field", field) => self.is_true_field(field),
                ("--ignore-field", path) => {
                    ["op_id", "gateway", "meta", "meta.latency_ms", "seed", "nodes"].contains(&path)
                }
                ("--records", path) => ["ops", "run.log"].contains(&path),
                ("--initial", "null") | ("--nil-read", "absent") => true,
                _ => false,
            },
        )
    }

    fn is_true_field(&self, field: &str) -> bool {
        let (role, path) = field.split_once('=').expect("a role and a path");
        let (functions, role) = split_scope(role);
        let has_role = |f: usize| match role {
            "process" => self.layout.name("client") == path,
            "start" | "end" => self.layout.name(role) == path,
            "key" | "expected" => self.layout.request(f, role) == path,
            "value" => {
                self.layout.request(f, role) == path
                    || f == READ && self.layout.response("result") == path && functions.len() == 1
            }
            "f" => self.layout.request(f, "op") == path,
            "output" => self.layout.response("result") == path,
            "status" | "error" => self.layout.response(role) == path,
            _ => false,
        };
        functions.iter().copied().any(has_role)
    }

    /// Whether it describes every record that it matches.
    fn is_true_mark(&self, mark: &str) -> bool {
        let (meaning, condition) = mark.split_once(':').expect("a meaning and a condition");
        let (functions, meaning) = split_scope(meaning);
        // A mark on an ID or a time may describe its few records by chance.
        let (layout, path) = (
            &self.layout,
            condition.split(['=', '!']).next().unwrap_or_default(),
        );
        let is_about_its_field = match meaning {
            _ if FUNCTIONS.contains(&meaning) => path == layout.request(READ, "op"),
            "info" if path == layout.name("end") => condition.ends_with("=0") || condition.ends_with("=null"),
            "ok" if path == layout.response("result") => condition.ends_with("=ok"),
            _ => {
                RESPONSE_FIELDS.iter().any(|field| path == layout.response(field))
                    || path.contains(layout.name("timeout"))
            }
        };
        let applies = |one: &Operation| match meaning {
            "absent" => one.f == READ,
            "mismatch" | "refused" => one.f == CAS,
            _ => functions.contains(&one.f),
        };
        let matched = self
            .records
            .iter()
            .filter(|(one, record)| applies(one) && matches(condition, record));
        let mut matched = matched.map(|(one, _)| one).peekable();
        is_about_its_field
            && matched.peek().is_some()
            && matched.all(|one| {
                let (is_miss, is_mismatch) = (
                    one.f == READ && one.result.is_none(),
                    one.f == CAS && !one.swapped,
                );
                match (meaning, one.ending) {
                    ("info", Ending::Timeout) | ("fail", Ending::Failure) => true,
                    ("absent", Ending::Ok) => is_miss,
                    ("mismatch" | "refused", Ending::Ok) => is_mismatch,
                    ("ok", Ending::Ok) => !is_miss && !is_mismatch,
                    _ => meaning == FUNCTIONS[one.f],
                }
            })
    }
}

/// The functions to which a role or a meaning applies, and the rest of it.
fn split_scope(text: &str) -> (Vec<usize>, &str) {
    let (scope, rest) = text.rsplit_once('.').unwrap_or(("", text));
    (
        Vec::from_iter((0..FUNCTIONS.len()).filter(|f| ["", FUNCTIONS[*f]].contains(&scope))),
        rest,
    )
}

/// A mark's condition, as the manual defines it.
fn matches(condition: &str, record: &Json) -> bool {
    let (path, wanted) = condition.split_once('=').unwrap_or((condition, "*"));
    let found = path
        .trim_end_matches('!')
        .split('.')
        .fold(record, |map, name| &map[name]);
    let text = found.as_str().map_or(found.to_string(), str::to_owned);
    let is_zero = |text: &str| ["null", "false", "0", ""].contains(&text);
    let is_match = match wanted.trim_matches('"') {
        _ if !condition.contains('=') => !is_zero(&text),
        wanted if found.is_null() => is_zero(wanted),
        wanted => wanted
            .strip_suffix('*')
            .map_or(text == wanted, |prefix| text.starts_with(prefix)),
    };
    is_match != path.ends_with('!')
}

#[derive(Clone)]
struct Offer {
    options: Vec<String>,
    has_caveat: bool,
}

/// The answers in the printed hints, or in a mapping's comments with each word for those in capitals.
fn offers(text: &str) -> Vec<Offer> {
    let mut all = Vec::new();
    for line in text.lines() {
        let hint = line
            .strip_prefix("hint: if ")
            .and_then(|hint| hint.rsplit_once(", add "));
        let hint = hint.map(|(reason, options)| (options.to_owned(), reason));
        let comment = line
            .strip_prefix("# ")
            .and_then(|line| line.split_once(",  # if "));
        let comment =
            comment.and_then(|(options, reason)| Some((serde_json::from_str(options).ok()?, reason)));
        let inferred = line.strip_prefix("#   ").filter(|word| !word.contains(": "));
        let inferred = inferred.filter(|word| FUNCTIONS.iter().any(|f| word.starts_with(&format!("{f}."))));
        all.extend(inferred.map(|word| Offer {
            options: vec!["--mark".into(), word.into()],
            has_caveat: false,
        }));
        let Some((options, reason)) = hint.or(comment) else {
            continue;
        };
        let (blank, words) = [
            ("OUTCOME", &OUTCOMES[..]),
            ("FUNCTION", &FUNCTIONS),
            ("ROLE", &ROLES),
        ]
        .into_iter()
        .find(|(blank, _)| options.contains(blank))
        .unwrap_or(("", &[""]));
        all.extend(words.iter().map(|word| Offer {
            options: shlex::split(&options.replace(blank, word)).expect("words for a shell"),
            has_caveat: reason.contains("then not checked") || reason.contains("decide no outcome"),
        }));
    }
    all
}

fn run(sandbox: &Sandbox, options: &[String], more: &str) -> (i32, String) {
    let mut command = sandbox.command("perjury", &format!("check h {more}"));
    let outcome = sandbox.spawn(command.args(options)).wait();
    (
        outcome.exit.expect("an exit code"),
        outcome.stdout + &outcome.stderr,
    )
}

#[derive(Default)]
struct Tally {
    steps: u64,
    /// Walks with only true answers, and those of them that reached the verdict.
    truthful: u64,
    decided: u64,
    failures: Vec<String>,
}

struct Case<'c> {
    author: Author,
    sandbox: &'c Sandbox,
    /// The exit code for the opposite of its verdict.
    wrong: i32,
}

impl Case<'_> {
    /// Checks the file, also with the mapping that this saves. Returns the exit code, the output and the answers that the user can take.
    fn check(&self, options: &[String], follows_mapping: bool) -> Result<(i32, String, Vec<Offer>), String> {
        let _ = fs::remove_file(self.sandbox.path("m.toml"));
        let (code, text) = run(self.sandbox, options, "--save-mapping m.toml");
        let mapping = fs::read_to_string(self.sandbox.path("m.toml")).unwrap_or_default();
        if ![0, 1, 2, 254].contains(&code) {
            return Err(format!("exit code {code}\n{text}"));
        }
        if code < 2 || !mapping.is_empty() && follows_mapping {
            // Only these options belong in a mapping.
            let others = options
                .chunks(2)
                .filter(|one| !["--field", "--mark", "--ignore-field", "--records"].contains(&&*one[0]));
            let others = Vec::from_iter(others.flatten().cloned());
            let (again, other) = run(self.sandbox, &others, "--mapping m.toml");
            if again != code && (code < 2 || again == self.wrong) {
                return Err(format!(
                    "the saved mapping changes the exit code from {code} to {again}\n{mapping}\n{other}"
                ));
            }
        }
        let mut all = offers(if follows_mapping { &mapping } else { &text });
        all.retain(|offer| offer.has_caveat || self.author.is_true(&offer.options));
        Ok((code, text, all))
    }

    /// Takes `first`, and then true answers until there is a verdict or none is left.
    fn walk(
        &self,
        first: Option<&Offer>,
        follows_mapping: bool,
        rng: &mut ChaCha8Rng,
        tally: &mut Tally,
    ) -> Result<(), String> {
        let is_true = first.is_none_or(|offer| self.author.is_true(&offer.options));
        let mut options = first.map_or(Vec::new(), |offer| offer.options.clone());
        let mut taken = BTreeSet::from([options.clone()]);
        tally.truthful += u64::from(is_true);
        while taken.len() < MAX_ANSWERS {
            tally.steps += 1;
            let about = |problem: &str| format!("{}\n{problem}", options.join(" "));
            let (code, text, mut next) = self
                .check(&options, follows_mapping)
                .map_err(|problem| about(&problem))?;
            // An answer that leaves a part unchecked may hide a violation. If it hides an outcome, an accusation has to say so.
            let is_excused = !is_true
                && (code == 0
                    || text.contains("fields ignored")
                    || options[1].contains("fail:")
                    || options[1].contains("skip:")
                    || options[1].ends_with("=*")
                    // This declares that the operations with the field have succeeded.
                    || options[1].contains("info:") && options[1].ends_with("=null"));
            if code == self.wrong && !is_excused {
                return Err(about(&format!("a wrong verdict\n{text}")));
            }
            if let Some(offer) = next
                .iter()
                .find(|offer| !follows_mapping && taken.contains(&offer.options))
            {
                return Err(about(&format!(
                    "the hint {:?} is repeated\n{text}",
                    offer.options
                )));
            }
            next.retain(|offer| !taken.contains(&offer.options) && self.author.is_true(&offer.options));
            next.shuffle(rng);
            if next.is_empty() || code < 2 {
                tally.decided += u64::from(is_true && code < 2);
                return Ok(());
            }
            // A hint is one question, and a mapping has many.
            next.truncate(if follows_mapping {
                rng.random_range(1..=next.len())
            } else {
                1
            });
            for offer in next {
                let field = |options: &[String]| {
                    options[1]
                        .split_once('=')
                        .map(|(_, path)| path.to_owned())
                        .filter(|_| options[0] == "--field")
                };
                let has_role = field(&offer.options)
                    .is_some_and(|path| options.chunks(2).any(|one| field(one).as_ref() == Some(&path)));
                if taken.insert(offer.options.clone()) && !has_role {
                    options.extend(offer.options);
                }
            }
        }
        Err(format!("the questions do not end: {}", options.join(" ")))
    }
}

fn no_hint_leads_to_a_wrong_verdict_without_a_caveat(sandbox: &Sandbox) {
    let mut tally = Tally::default();
    for seed in 0..size(30, 1_500) {
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        let (layout, is_valid) = (Layout::random(rng), rng.random());
        let operations = history(rng, &layout, is_valid);
        let file = layout.write(&operations);
        sandbox.write("h", &file);
        let record = |(id, one): (usize, &Operation)| (*one, layout.record(id, one));
        let records = Vec::from_iter(operations.iter().enumerate().map(record));
        let case = Case {
            author: Author { layout, records },
            sandbox,
            wrong: i32::from(is_valid),
        };
        for follows_mapping in [false, true] {
            let (_, _, mut offered) = case.check(&[], follows_mapping).unwrap_or_default();
            // A single answer in a mapping is one of many ways to begin.
            offered.shuffle(rng);
            offered.truncate(if follows_mapping { 2 } else { usize::MAX });
            for first in offered.iter().map(Some).chain([None]) {
                if let Err(problem) = case.walk(first, follows_mapping, rng, &mut tally) {
                    tally.failures.push(format!("seed {seed}: {problem}\n{file}\n"));
                }
            }
        }
    }
    let Tally {
        steps,
        truthful,
        decided,
        mut failures,
    } = tally;
    println!("{steps} checks; {decided} of {truthful} walks with true answers reached the verdict");
    failures.sort_by_key(String::len);
    assert!(
        failures.is_empty(),
        "{} failures:\n{}",
        failures.len(),
        failures[..failures.len().min(20)].join("\n")
    );
    assert!(decided * 2 > truthful && steps > truthful);
}
