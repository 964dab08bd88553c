//! Runs many cases at once, and counts their wrong and unknown verdicts.

use std::sync::Mutex;

use libtest_mimic::Failed;

use crate::case::Case;
use crate::run::{self, Outcome, Truth, Verdict};

/// At most this share of the undisturbed legal runs may be unknown.
const MAX_UNKNOWN_PERCENT: usize = 10;

/// At least this share of the undisturbed violations must be invalid.
const MIN_DETECTED_PERCENT: usize = 85;

/// At least this share of the triggered bugs must be in a history. Otherwise Perjury discards responses.
const MIN_OBSERVED_PERCENT: usize = 50;

/// A share of fewer runs says too little to fail a campaign.
const MIN_SAMPLE: usize = 30;

/// Runs the cases, `jobs` at a time, and passes each outcome to `progress`.
pub fn run(cases: Vec<Case>, jobs: usize, progress: fn(&Outcome)) -> Result<Vec<Outcome>, Failed> {
    let (cases, outcomes) = (Mutex::new(cases.into_iter()), Mutex::new(Vec::new()));
    let next = || cases.lock().expect("no panic").next();
    std::thread::scope(|scope| {
        for _ in 0..jobs {
            scope.spawn(|| {
                while let Some(case) = next() {
                    let outcome = run::run(case).inspect(progress);
                    outcomes.lock().expect("no panic").push(outcome);
                }
            });
        }
    });
    let outcomes = outcomes.into_inner()?.into_iter();
    Ok(outcomes.collect::<Result<_, _>>()?)
}

pub fn print_outcome(outcome: &Outcome) {
    let Outcome {
        case, truth, verdict, ..
    } = outcome;
    let mark = if outcome.mistake.is_some() { "WRONG" } else { "ok" };
    let disturbed = if case.is_disturbed() {
        "disturbed"
    } else {
        "undisturbed"
    };
    let seconds = outcome.elapsed.as_secs_f64();
    println!(
        "{mark:5} seed {}: {truth:?}, {verdict:?}, {disturbed}, {seconds:.1} s: {case}",
        case.seed
    );
}

pub fn check_verdicts(outcomes: &[Outcome]) -> Result<(), Failed> {
    let failures: Vec<_> = outcomes.iter().filter_map(Outcome::failure).collect();
    match failures.len() {
        0 => Ok(()),
        count => Err(format!(
            "{count} of {} verdicts are wrong\n\n{}",
            outcomes.len(),
            failures.join("\n")
        )
        .into()),
    }
}

/// Prints the shares of unknown results and detected bugs, and fails if doubt has become the easy answer.
pub fn check_shares(outcomes: &[Outcome]) -> Result<(), Failed> {
    type Filter = fn(&Outcome) -> bool;
    let share = |name: &str, among: Filter, counted: Filter| {
        let total = outcomes.iter().filter(|it| among(it)).count();
        let count = outcomes.iter().filter(|it| among(it) && counted(it)).count();
        let percent = (count * 100).checked_div(total).unwrap_or(0);
        println!("{name:48} {count:4} of {total:4} {percent:4} %");
        (total >= MIN_SAMPLE).then_some(percent)
    };
    let is_unknown: Filter = |it| it.verdict == Verdict::Unknown;
    let is_invalid: Filter = |it| it.verdict == Verdict::Invalid;
    let is_violated: Filter = |it| it.truth == Truth::Violated;
    println!();
    share("wrong verdicts", |_| true, |it| it.mistake.is_some());
    share("unknown, of all runs", |_| true, is_unknown);
    share(
        "unknown, of legal runs",
        |it| it.truth == Truth::Legal,
        is_unknown,
    );
    let unknown = share(
        "unknown, of undisturbed legal runs",
        |it| it.truth == Truth::Legal && !it.case.is_disturbed(),
        is_unknown,
    );
    let observed = share(
        "observed by clients, of triggered bugs",
        |it| it.truth != Truth::Legal,
        is_violated,
    );
    share("invalid, of observed bugs", is_violated, is_invalid);
    let detected = share(
        "invalid, of observed bugs in undisturbed runs",
        |it| it.truth == Truth::Violated && !it.case.is_disturbed(),
        is_invalid,
    );
    if unknown.is_some_and(|percent| percent > MAX_UNKNOWN_PERCENT) {
        return Err(format!("over {MAX_UNKNOWN_PERCENT} % of the undisturbed legal runs are unknown").into());
    }
    if detected.is_some_and(|percent| percent < MIN_DETECTED_PERCENT) {
        return Err(format!(
            "under {MIN_DETECTED_PERCENT} % of the observed bugs in undisturbed runs are invalid"
        )
        .into());
    }
    if observed.is_some_and(|percent| percent < MIN_OBSERVED_PERCENT) {
        return Err(format!("under {MIN_OBSERVED_PERCENT} % of the triggered bugs are in a history").into());
    }
    Ok(())
}
