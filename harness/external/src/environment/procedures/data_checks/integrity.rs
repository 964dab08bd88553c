//! `integrity`: the system's own check of a node's data, after its restarts, at the end, and optionally under load.

use std::time::Duration;

use perjury_runner::Phase;
use perjury_runtime::{Instant, thread};
use perjury_verdict::data::{CheckOutput, Integrity, IntegrityCheck, IntegrityResult, Occasion, Query};

use super::{POLL_INTERVAL, Steps, Subject, meaning};

const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// Every check under load is stored.
const MIN_INTERVAL: Duration = Duration::from_millis(10);

/// The error is the reason why the check did not run.
type Attempt = Result<(IntegrityResult, CheckOutput), String>;

fn run(steps: &Steps, subject: &Subject, query: &mut Query, limit: Duration) -> Attempt {
    let expression = subject
        .request
        .meaning
        .as_ref()
        .ok_or("`integrity` has no expression")?;
    meaning::integrity(expression, &subject.send(steps, query, limit)?)
}

fn check(steps: &Steps, subject: &Subject, occasion: Occasion, limit: Duration) -> IntegrityCheck {
    let mut query = subject.new_query();
    let attempt = match occasion {
        Occasion::BeforeFaults => run(steps, subject, &mut query, limit),
        Occasion::Restart | Occasion::End | Occasion::UnderLoad => {
            run_if_quiet(steps, subject, &mut query, limit)
        }
    };
    let (result, mut output) = match attempt {
        Ok((IntegrityResult::Intact, _)) if occasion != Occasion::BeforeFaults => {
            (IntegrityResult::Intact, CheckOutput::default())
        }
        Ok(found) => found,
        Err(error) => (
            IntegrityResult::NotRun,
            CheckOutput {
                error,
                ..CheckOutput::default()
            },
        ),
    };
    for text in output
        .rows
        .iter_mut()
        .chain([&mut output.error, &mut output.text])
    {
        *text = subject.secrets.redact(text);
    }
    IntegrityCheck {
        query,
        occasion,
        result,
        output,
    }
}

pub(super) fn validate(steps: &Steps, subjects: &[Subject]) -> Result<Vec<IntegrityCheck>, String> {
    let checks = subjects.iter().map(|subject| {
        let check = check(steps, subject, Occasion::BeforeFaults, steps.start_timeout());
        match check.result {
            IntegrityResult::Intact => Ok(check),
            _ => Err(format!(
                "`integrity` does not pass on {} before any fault: {}",
                subject.name,
                check.output.summary()
            )),
        }
    });
    checks.collect()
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

/// Without `ready`, only the port for requests counts, since one for metrics or peers may open before the program has recovered.
fn is_listening(steps: &Steps, subject: &Subject) -> bool {
    let (group, url) = (
        &steps.system_file.groups[subject.group],
        &steps.system_file.clients.url,
    );
    let mut ports = group.ports.iter().map(String::as_str);
    let for_clients = ports
        .clone()
        .find(|port| url.as_ref().is_some_and(|url| url.template.uses(port)));
    let listens = |port: &str| steps.listens(subject.index, port) == Ok(true);
    match for_clients
        .or(group.main_port())
        .filter(|_| group.ready.is_none())
    {
        Some(port) => listens(port),
        None => group.ports.is_empty() || ports.any(listens),
    }
}

fn run_if_quiet(steps: &Steps, subject: &Subject, query: &mut Query, limit: Duration) -> Attempt {
    let index = subject.index;
    let period = quiet_period(steps, index)?.ok_or("it is down, or a fault is active")?;
    if period.start > 1 && !is_listening(steps, subject) || !steps.is_ready(index)? {
        return Err("it is not ready".to_owned());
    }
    let found = run(steps, subject, query, limit)?;
    match quiet_period(steps, index)? == Some(period) {
        true => Ok(found),
        false => Err("it was interrupted".to_owned()),
    }
}

/// Checks programs that have restarted until the test ends, and then all of them. It goes on after damage, which may be known.
pub(super) fn watch(
    steps: &Steps,
    subjects: &[Subject],
    limit: Duration,
    mut checks: Vec<IntegrityCheck>,
) -> Integrity {
    let mut concludes = |subject: &Subject, occasion| {
        checks.push(check(steps, subject, occasion, limit));
        checks.last().is_some_and(IntegrityCheck::is_conclusive)
    };
    // A restart waits for this thread.
    let is_restart = steps.call(|cluster| cluster.resumption.is_some()) == Ok(true);
    let longest = if is_restart {
        POLL_INTERVAL / 5
    } else {
        POLL_INTERVAL
    };
    let interval = |subject: &Subject| {
        steps.system_file.groups[subject.group]
            .integrity_interval
            .filter(|_| !is_restart)
    };
    let mut polls = Vec::from_iter(
        subjects
            .iter()
            .filter_map(|subject| Some((subject, interval(subject)?, Instant::now()))),
    );
    let longest = polls.iter().fold(longest, |longest, (_, interval, _)| {
        longest.min(*interval).max(MIN_INTERVAL)
    });
    let mut checked_starts = vec![1; subjects.len()];
    while steps.call(|cluster| cluster.data_checks.phase != Phase::Done) == Ok(true) {
        for (subject, checked) in subjects.iter().zip(&mut checked_starts) {
            if let Ok(Some(period)) = quiet_period(steps, subject.index)
                && period.start > *checked
            {
                match concludes(subject, Occasion::Restart) {
                    true => *checked = period.start,
                    false => thread::sleep(steps.recovery_pause(RETRY_PAUSE)),
                }
            }
        }
        for (subject, interval, due) in polls.iter_mut().filter(|(.., due)| *due <= Instant::now()) {
            if steps.call(|cluster| cluster.data_checks.phase == Phase::Main) == Ok(true)
                && matches!(quiet_period(steps, subject.index), Ok(Some(_)))
            {
                let has_run = concludes(subject, Occasion::UnderLoad);
                *due = Instant::now() + if has_run { *interval } else { RETRY_PAUSE };
            }
        }
        if checked_starts.iter().all(|start| *start > 1) {
            let _ = steps.call(|cluster| cluster.data_checks.has_checked_all = true);
        }
        thread::sleep(steps.recovery_pause(longest));
    }
    let is_undamaged = |subject: &&Subject| {
        let index = subject.index;
        steps.call(move |cluster| cluster.programs.get(index).is_damaged) != Ok(true)
    };
    let (deadline, mut open) = (Instant::now() + limit, Vec::from_iter(subjects));
    // The nodes take turns, so that each has the whole limit.
    loop {
        open.retain(|subject| {
            let index = subject.index;
            let may_retry = steps
                .call(move |cluster| !cluster.data_checks.is_cancelled && cluster.programs.is_running(index));
            is_undamaged(subject) && !concludes(subject, Occasion::End) && may_retry == Ok(true)
        });
        if open.is_empty() || Instant::now() >= deadline {
            break;
        }
        thread::sleep(steps.recovery_pause(RETRY_PAUSE));
    }
    Integrity {
        nodes: subjects
            .iter()
            .filter(is_undamaged)
            .map(|subject| subject.name.clone())
            .collect(),
        polled: polls
            .iter()
            .map(|(subject, ..)| *subject)
            .filter(is_undamaged)
            .map(|subject| subject.name.clone())
            .collect(),
        limit_ns: limit.as_nanos() as u64,
        checks,
    }
}
