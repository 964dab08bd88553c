//! `integrity`: the system's own check of a node's data, after its restarts and at the end.

use std::time::{Duration, Instant};

use perjury_results::plural;
use perjury_runner::Phase;
use perjury_workloads::{AnomalyKind, signature_of};

use super::{MAX_QUOTED_CHARS, Outcome, POLL_INTERVAL, Steps, Subject, is_error};
use crate::system_file::driver::meaning::answer_context;
use crate::system_file::protocol::abbreviate;
use crate::system_file::schema::is_true;

/// The variables with which an expression interprets errors.
const ERROR_NAMES: [&str; 3] = ["status", "code", "error"];

const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// Returns the response if it reports damage. An error means that the check did not run, unless the expression says otherwise.
fn find_damage(steps: &Steps, subject: &Subject, limit: Duration) -> Result<Option<String>, String> {
    let reply = subject.query(steps, limit)?;
    let expression = subject
        .request
        .meaning
        .as_ref()
        .ok_or("`integrity` has no expression")?;
    let reads_errors = expression
        .names()
        .iter()
        .any(|name| ERROR_NAMES.contains(&name.as_str()));
    if (reads_errors || !is_error(&reply)) && !is_true(&expression.evaluate(&answer_context(&reply))?) {
        let output = format!("{} {}", reply.error.unwrap_or_default(), reply.text);
        return Ok(Some(abbreviate(output.trim(), MAX_QUOTED_CHARS)));
    }
    match is_error(&reply) {
        true => Err(reply.summary_line(MAX_QUOTED_CHARS)),
        false => Ok(None),
    }
}

pub(super) fn validate(steps: &Steps, subjects: &[Subject]) -> Result<(), String> {
    subjects.iter().try_for_each(
        |subject| match find_damage(steps, subject, steps.start_timeout()) {
            Ok(None) => Ok(()),
            Ok(Some(why)) | Err(why) => Err(format!(
                "`integrity` does not pass on {} before any fault: {why}",
                subject.name
            )),
        },
    )
}

/// A period in which a program runs and no fault is active. A result counts only if its check began and ended in the same one.
#[derive(Clone, Copy, PartialEq, Eq)]
struct QuietPeriod {
    start: u64,
    injections: u64,
}

fn quiet_period(steps: &Steps, index: usize) -> Result<Option<QuietPeriod>, String> {
    steps.call(move |cluster| {
        let program = cluster.programs.get(index);
        let is_quiet = cluster.faults.is_quiet() && cluster.procedures.active.is_empty();
        (is_quiet && program.is_running() && !program.is_damaged).then_some(QuietPeriod {
            start: program.starts,
            injections: cluster.faults.injections,
        })
    })
}

fn check(steps: &Steps, subject: &Subject, limit: Duration) -> Result<Option<String>, String> {
    let period = quiet_period(steps, subject.index)?.ok_or("it is down, or a fault is active")?;
    if !steps.is_ready(subject.index)? {
        return Err("it is not ready".to_owned());
    }
    let damage = find_damage(steps, subject, limit)?;
    match quiet_period(steps, subject.index)? == Some(period) {
        true => Ok(damage),
        false => Err("it was interrupted".to_owned()),
    }
}

/// Checks programs that have restarted until the test ends, and then all of them.
pub(super) fn watch(steps: &Steps, subjects: &[Subject], limit: Duration) -> Result<Outcome, String> {
    let (mut checked_starts, mut passes) = (vec![1; subjects.len()], 0);
    // It goes on after a failure, because that one may be known.
    let (mut lines, mut signatures) = (Vec::new(), Vec::new());
    let mut record = |subject: &Subject, when: &str, damage: Option<String>| {
        let Some(output) = damage else {
            passes += 1;
            return;
        };
        let signature = Some(signature_of(&output)).filter(|signature| !signature.is_empty());
        if !signatures.contains(&signature) {
            signatures.push(signature);
            lines.push(format!(
                "The integrity check failed on {} {when}: {output}",
                subject.name
            ));
        }
    };
    while steps.call(|cluster| cluster.data_checks.phase)? != Phase::Done {
        for (subject, checked) in subjects.iter().zip(&mut checked_starts) {
            let Some(period) = quiet_period(steps, subject.index)?.filter(|period| period.start > *checked)
            else {
                continue;
            };
            match check(steps, subject, limit) {
                Ok(damage) => {
                    *checked = period.start;
                    record(subject, "after a restart", damage);
                }
                Err(_) => std::thread::sleep(RETRY_PAUSE),
            }
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    let (deadline, mut doubt) = (Instant::now() + limit, None);
    for subject in subjects {
        let index = subject.index;
        while !steps.call(move |cluster| cluster.programs.get(index).is_damaged)? {
            let may_retry = steps.call(move |cluster| {
                !cluster.data_checks.is_cancelled && cluster.programs.is_running(index)
            })?;
            match check(steps, subject, limit) {
                Ok(damage) => record(subject, "at the end", damage),
                Err(_) if may_retry && Instant::now() < deadline => {
                    std::thread::sleep(RETRY_PAUSE);
                    continue;
                }
                Err(why) => {
                    doubt = Some(format!(
                        "The integrity check could not run on {} at the end: {why}",
                        subject.name
                    ))
                }
            }
            break;
        }
    }
    Ok(match doubt {
        _ if !lines.is_empty() => Outcome::Failed {
            lines,
            kind: AnomalyKind::OwnCheck,
            signatures,
        },
        Some(doubt) => Outcome::Unknown(doubt),
        None if passes == 0 => {
            Outcome::Unknown("Not checked: faults damaged the data of every node.".to_owned())
        }
        None => Outcome::Passed(format!("The integrity check passed {}.", plural(passes, "time"))),
    })
}
