//! Runs many cases at once, and counts their wrong and unknown verdicts.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Mutex;

use libtest_mimic::Failed;

use crate::conformance::folder::Mode;
use crate::conformance::outcome::{Outcome, Scenario, Truth, Verdict};

/// At most this share of the undisturbed legal runs may be unknown.
const MAX_UNKNOWN_PERCENT: usize = 10;

/// At least this share of the undisturbed violations must be invalid, if need be with the suggested `ok`.
const MIN_DETECTED_PERCENT: usize = 85;

/// At least this share of the triggered bugs must be in a history. Otherwise Perjury discards responses.
const MIN_OBSERVED_PERCENT: usize = 50;

/// At least this share of the cases must allow the same exit codes in both modes. Timing decides whether a rare bug shows.
const MIN_AGREEING_PERCENT: usize = 90;

/// A share of fewer runs says too little to fail a campaign.
const MIN_SAMPLE: usize = 30;

/// Real runs mostly wait, so there are more of them than cores.
const DEFAULT_JOBS: usize = 6;

pub type Cases = Vec<Box<dyn Scenario>>;

pub struct Campaign<'a> {
    mode: Mode,
    runs: Vec<(&'a dyn Scenario, Outcome)>,
}

impl<'a> Campaign<'a> {
    /// Runs the cases, and prints a line for each if `CONFORMANCE_COUNT` has selected them.
    pub fn run(cases: &'a Cases, mode: Mode) -> Result<Self, Failed> {
        let jobs = match (std::env::var("CONFORMANCE_JOBS"), mode) {
            (Ok(jobs), _) => jobs.parse::<usize>()?.max(1),
            (_, Mode::Processes) => DEFAULT_JOBS,
            (_, Mode::Simulated) => std::thread::available_parallelism()?.get(),
        };
        let (pending, runs) = (Mutex::new(cases.iter().enumerate()), Mutex::new(Vec::new()));
        let next = || pending.lock().expect("no panic").next();
        std::thread::scope(|scope| {
            for _ in 0..jobs {
                scope.spawn(|| {
                    while let Some((index, case)) = next() {
                        let outcome = run_case(&**case, mode);
                        runs.lock().expect("no panic").push((index, outcome));
                    }
                });
            }
        });
        let mut runs = runs.into_inner()?;
        runs.sort_by_key(|(index, _)| *index);
        let runs = runs
            .into_iter()
            .map(|(index, outcome)| Ok((&*cases[index], outcome?)));
        let runs = runs.collect::<Result<_, String>>()?;
        Ok(Campaign { mode, runs })
    }

    pub fn check_verdicts(&self) -> Result<(), Failed> {
        let failures = Vec::from_iter(self.runs.iter().filter_map(|(case, outcome)| {
            Some(format!(
                "{case}\n{}  repeat   {}\n",
                outcome.failure()?,
                rerun(*case, self.mode)
            ))
        }));
        let (count, total) = (failures.len(), self.runs.len());
        match count {
            0 => Ok(()),
            _ => Err(format!("{count} of {total} verdicts are wrong\n\n{}", failures.join("\n")).into()),
        }
    }

    /// Prints the shares of unknown results and detected bugs, and fails if doubt has become the easy answer.
    pub fn check_shares(&self) -> Result<(), Failed> {
        type Filter = fn(&Outcome) -> bool;
        let mut table = "\n".to_owned();
        let mut share = |name: &str, among: Filter, counted: Filter| {
            let outcomes = self
                .runs
                .iter()
                .map(|(_, outcome)| outcome)
                .filter(|it| among(it));
            let (total, count) = (
                outcomes.clone().count(),
                outcomes.filter(|it| counted(it)).count(),
            );
            let percent = (count * 100).checked_div(total).unwrap_or(0);
            table += &format!("  {name:48} {count:5} of {total:5} {percent:4} %\n");
            (total >= MIN_SAMPLE).then_some(percent)
        };
        let is_unknown: Filter = |it| it.verdict == Verdict::Unknown;
        let is_invalid: Filter = |it| it.verdict == Verdict::Invalid;
        let is_violated: Filter = |it| it.truth == Truth::Violated;
        share("wrong verdicts", |_| true, |it| it.mistake.is_some());
        share("unknown, of all runs", |_| true, is_unknown);
        share(
            "unknown, of legal runs",
            |it| it.truth == Truth::Legal,
            is_unknown,
        );
        let unknown = share(
            "unknown, of undisturbed legal runs",
            |it| it.truth == Truth::Legal && !it.is_disturbed,
            is_unknown,
        );
        let observed = share(
            "observed by clients, of triggered bugs",
            |it| it.truth != Truth::Legal,
            is_violated,
        );
        share("invalid, of observed bugs", is_violated, is_invalid);
        let detected = share(
            "invalid, also after hints, of undisturbed bugs",
            |it| it.truth == Truth::Violated && !it.is_disturbed,
            |it| it.verdict == Verdict::Invalid || it.is_invalid_after_hints,
        );
        print!("{table}");
        if unknown.is_some_and(|percent| percent > MAX_UNKNOWN_PERCENT) {
            return Err(
                format!("over {MAX_UNKNOWN_PERCENT} % of the undisturbed legal runs are unknown").into(),
            );
        }
        if detected.is_some_and(|percent| percent < MIN_DETECTED_PERCENT) {
            return Err(format!(
                "under {MIN_DETECTED_PERCENT} % of the observed bugs in undisturbed runs are invalid"
            )
            .into());
        }
        if observed.is_some_and(|percent| percent < MIN_OBSERVED_PERCENT) {
            return Err(
                format!("under {MIN_OBSERVED_PERCENT} % of the triggered bugs are in a history").into(),
            );
        }
        Ok(())
    }

    /// Compares this with a campaign of the same cases in the other mode.
    pub fn check_agreement(&self, other: &Campaign<'_>) -> Result<(), Failed> {
        let (mut same_truth, mut same_verdict, total) = (0, 0, self.runs.len());
        for ((case, one), (_, two)) in self.runs.iter().zip(&other.runs) {
            if one.spec != two.spec {
                return Err(format!(
                    "{case}\nthe modes have different options:\n{}\n{}",
                    one.spec, two.spec
                )
                .into());
            }
            same_truth += usize::from(one.truth == two.truth);
            same_verdict += usize::from(one.verdict == two.verdict);
            if (one.truth, one.verdict) != (two.truth, two.verdict) {
                let [one, two] = [(self.mode, one), (other.mode, two)]
                    .map(|(mode, it)| format!("{mode:?}: {:?}, {:?}", it.truth, it.verdict));
                println!("differs {one}; {two}: {case}");
            }
        }
        let shares = format!(
            "of {total} cases, {same_truth} allow the same exit codes in both modes, and {same_verdict} have the same verdict"
        );
        println!("{shares}");
        match total >= MIN_SAMPLE && same_truth.min(same_verdict) * 100 < total * MIN_AGREEING_PERCENT {
            true => Err(shares.into()),
            false => Ok(()),
        }
    }
}

fn run_case(case: &dyn Scenario, mode: Mode) -> Result<Outcome, String> {
    let began = std::time::Instant::now();
    let outcome = catch_unwind(AssertUnwindSafe(|| {
        case.run(mode).map_err(|error| error.to_string())
    }))
    .unwrap_or_else(|_| Err("it panicked".to_owned()))
    .map_err(|why| format!("{case}\n  {why}\n  repeat   {}", rerun(case, mode)))?;
    if std::env::var_os("CONFORMANCE_COUNT").is_some() {
        let mark = if outcome.mistake.is_some() { "WRONG" } else { "ok" };
        let disturbed = if outcome.is_disturbed {
            "disturbed"
        } else {
            "undisturbed"
        };
        println!(
            "{mark:5} {:?}, {:?}, {disturbed}, {:.2} s: {case}",
            outcome.truth,
            outcome.verdict,
            began.elapsed().as_secs_f64()
        );
    }
    Ok(outcome)
}

/// The command that runs one case again.
fn rerun(case: &dyn Scenario, mode: Mode) -> String {
    let (name, seed) = (case.to_string(), case.seed());
    let program = match mode {
        Mode::Processes => crate::framework::program().display().to_string(),
        Mode::Simulated => "simulated".to_owned(),
    };
    let family = name.split(' ').next().unwrap_or_default();
    let both = match std::env::var("CONFORMANCE_MODE").as_deref() {
        Ok("both") if mode == Mode::Processes => "CONFORMANCE_MODE=both ",
        _ => "",
    };
    format!("{both}CONFORMANCE_MATCH='^{family}' .ci/conformance {program} {seed} 1")
}
