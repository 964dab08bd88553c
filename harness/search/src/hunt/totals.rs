//! The totals of any hunt, real or simulated, and the summary and exit code that follow from them.

use std::time::Duration;

use perjury_engine::repeat;
use perjury_results::plural;
use perjury_runner::exit;
use serde_json::{Value, json};

/// How the runs of a hunt ended.
#[derive(Debug, Default)]
pub struct Totals {
    /// The runs that finished.
    pub runs: u64,
    /// Those with a violation.
    pub failed: u64,
    /// Those with only known failures, which do not count as failed.
    pub known: u64,
    /// Those with the verdict unknown.
    pub unknown: u64,
    /// Those with a harness error.
    pub harness_errors: u64,
    /// The cost budgets that the median run exceeded.
    pub exceeded_budgets: u64,
    /// The kinds of failure that were neither proven nor ruled out.
    pub unresolved: Vec<String>,
    /// The workloads that had neither a valid nor an invalid run.
    pub unknown_workloads: Vec<String>,
    /// The assertions that some run has to satisfy, and none did.
    pub unsatisfied_assertions: Vec<String>,
    /// Whether the hunt was for crash states only, and checked none or left some without a verdict.
    pub lacks_images: bool,
    /// The crash states without a verdict, including failures that were not confirmed.
    pub unknown_images: u64,
}

impl Totals {
    /// Valid only if each workload had a valid run, each assertion was satisfied, and no failure is proven or unresolved.
    pub fn exit_code(&self) -> u8 {
        if self.failed + self.exceeded_budgets > 0 {
            exit::VIOLATION
        } else if self.harness_errors > 0 {
            exit::HARNESS
        } else if self.unknown == self.runs
            || !self.unresolved.is_empty()
            || self.lacks_images
            || !self.unknown_workloads.is_empty()
            || !self.unsatisfied_assertions.is_empty()
        {
            exit::UNKNOWN
        } else {
            exit::VALID
        }
    }

    /// The totals in one line. `work` says what the runs did, such as their numbers of operations and faults.
    pub fn summary(&self, elapsed: Duration, work: &str) -> String {
        let time = match elapsed.as_secs() {
            // Shards that did not finish have not recorded their time.
            _ if elapsed.is_zero() => String::new(),
            ..60 => format!(" in {:.1} s", elapsed.as_secs_f64()),
            seconds => format!(" in {}", repeat::duration_arg(Duration::from_secs(seconds))),
        };
        let runs = plural(self.runs, "run");
        let mut line = format!(
            "{runs}{time}; {work}; {} unknown, {} failed",
            self.unknown, self.failed
        );
        if self.known > 0 {
            line += &format!(", {} with known failures", self.known);
        }
        if self.harness_errors > 0 {
            line += &format!(", {} with a harness error", self.harness_errors);
        }
        if self.exceeded_budgets > 0 {
            line += &format!(", {} exceeded", plural(self.exceeded_budgets, "cost budget"));
        }
        line
    }

    /// The reason for the exit code, in one line.
    pub fn conclusion(&self) -> String {
        let runs = plural(self.runs, "run");
        let images = plural(self.unknown_images, "crash state");
        match self.exit_code() {
            exit::VIOLATION if self.failed > 0 => format!("{} of {runs} failed", self.failed),
            exit::VIOLATION => format!("{} exceeded", plural(self.exceeded_budgets, "cost budget")),
            exit::HARNESS => format!("{} of {runs} had a harness error", self.harness_errors),
            exit::UNKNOWN if !self.unresolved.is_empty() => {
                format!(
                    "unknown: a failure was neither proven nor ruled out in {runs}: {}",
                    self.unresolved.join("; ")
                )
            }
            exit::UNKNOWN if self.lacks_images && self.unknown_images > 0 => {
                format!("unknown: {images} had an unconfirmed failure or no verdict")
            }
            exit::UNKNOWN if self.lacks_images => "unknown: no crash state was checked".to_owned(),
            exit::UNKNOWN if self.runs == 0 => "unknown: no run finished".to_owned(),
            exit::UNKNOWN if self.unknown == self.runs => {
                format!("unknown: none of {runs} was valid or invalid")
            }
            exit::UNKNOWN if self.unknown_workloads.is_empty() => format!(
                "unknown: {} never satisfied in {runs}",
                plural(self.unsatisfied_assertions.len() as u64, "assertion")
            ),
            exit::UNKNOWN if self.known > 0 => format!(
                "unknown: apart from known failures, no run of {} was valid or invalid",
                self.unknown_workloads.join(" or ")
            ),
            exit::UNKNOWN => format!(
                "unknown: no run of {} was valid or invalid",
                self.unknown_workloads.join(" or ")
            ),
            _ if self.unknown_images > 0 => {
                format!("no new failure in {runs}, but {images} had an unconfirmed failure or no verdict")
            }
            _ if self.known > 0 => {
                format!("no new failure in {runs}, of which {} had known ones", self.known)
            }
            _ if self.unknown > 0 => format!("no violation in {runs}, of which {} unknown", self.unknown),
            _ => format!("no violation in {runs}"),
        }
    }

    /// The counts as a JSON object, together with the fields of the object `details`.
    pub fn to_json(&self, details: Value) -> Value {
        let mut all = json!({
            "runs": self.runs,
            "failed": self.failed,
            "undecided": self.unknown,
            "harness_errors": self.harness_errors,
        });
        if let (Some(all), Value::Object(details)) = (all.as_object_mut(), details) {
            all.extend(details);
        }
        all
    }
}
