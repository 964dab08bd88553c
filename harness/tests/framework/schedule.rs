//! Runs the tests so that waiting overlaps with computing.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::process::ExitCode;
use std::sync::mpsc;
use std::sync::{Arc, Mutex};
use std::time::Instant;

use libtest_mimic::{Arguments, Completion, Trial};

use super::Test;

/// Tests of processes mostly wait, so there are more of them than cores.
pub const THREADS: usize = 8;

/// At a lower priority, background tests would hardly advance beside another program that computes.
#[cfg(target_os = "linux")]
const NICENESS: i32 = 5;

type Job = Box<dyn FnOnce() + Send>;

/// Runs groups of tests. Unless a filter selects them, those that `is_included` rejects are reported as ignored, for this reason.
pub fn run(
    arguments: &Arguments,
    groups: Vec<Vec<Test>>,
    is_included: fn(&str) -> bool,
    reason: &'static str,
) -> ExitCode {
    let (mut trials, mut jobs) = (Vec::new(), Vec::new());
    for test in interleave(groups) {
        let placeholder = Trial::test(&test.name, || Ok(()));
        let is_selected = !arguments.list && !arguments.is_filtered_out(&placeholder);
        let test = timed(test);
        trials.push(if arguments.filter.is_none() && !is_included(&test.name) {
            Trial::ignorable_test(test.name, move || Ok(Completion::ignored_with(reason)))
        } else if test.is_background && !test.is_manual && is_selected {
            delegate(test, &mut jobs)
        } else {
            test.into_trial()
        });
    }
    start_background(jobs);
    libtest_mimic::run(arguments, trials).exit_code()
}

/// Spreads each group over the whole run, since its tests compete for the same resource. Background tests come last, because a
/// thread that waits for one runs nothing else.
fn interleave(groups: Vec<Vec<Test>>) -> impl Iterator<Item = Test> {
    let mut tests = Vec::new();
    for group in groups {
        let count = group.len();
        tests.extend(
            (0..)
                .zip(group)
                .map(|(index, test)| (index * 1_000_000 / count, test)),
        );
    }
    tests.sort_by_key(|(position, test)| (test.is_background, *position));
    tests.into_iter().map(|(_, test)| test)
}

fn timed(mut test: Test) -> Test {
    if std::env::var_os("PERJURY_TEST_TIMES").is_some() {
        let (name, body) = (test.name.clone(), test.body);
        test.body = Box::new(move || {
            let (began, result) = (Instant::now(), body());
            eprintln!("{:.1} s: {name}", began.elapsed().as_secs_f64());
            result
        });
    }
    test
}

/// Adds a job that runs the test, and returns a trial that waits for its result.
fn delegate(test: Test, jobs: &mut Vec<Job>) -> Trial {
    let (name, (sender, receiver)) = (test.name.clone(), mpsc::channel());
    jobs.push(Box::new(move || {
        drop(sender.send(catch_unwind(AssertUnwindSafe(|| test.run()))))
    }));
    Trial::ignorable_test(name, move || {
        receiver.recv()?.unwrap_or_else(|panic| resume_unwind(panic))
    })
}

fn start_background(jobs: Vec<Job>) {
    let jobs = Arc::new(Mutex::new(jobs.into_iter()));
    for _ in 0..std::thread::available_parallelism().map_or(1, usize::from) {
        let jobs = Arc::clone(&jobs);
        std::thread::spawn(move || {
            // SAFETY: it takes no pointer. On Linux it affects only this thread, and what that starts.
            #[cfg(target_os = "linux")]
            #[expect(unsafe_code, reason = "nix has no wrapper")]
            unsafe {
                nix::libc::nice(NICENESS);
            }
            std::iter::from_fn(|| jobs.lock().expect("no panic").next()).for_each(|job| job());
        });
    }
}
