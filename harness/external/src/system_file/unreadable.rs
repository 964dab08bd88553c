//! Responses that the system file or its driver could not interpret. The system reported no error, so they are not violations,
//! but nothing in them was checked.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use perjury_runner::Failure;
use perjury_workloads::{Coverage, Gap, GapKind};

/// One unreadable response is tolerated per this many successes, since faults can cause some.
const SUCCESSES_PER_ERROR: u64 = 10;

/// Why a response could not be interpreted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Unreadable {
    pub reason: String,
    /// Whether it shows a mistake in the system file or the driver, so that even one makes the verdict unknown.
    pub is_systematic: bool,
}

impl Unreadable {
    pub fn systematic(reason: String) -> Self {
        Unreadable {
            reason,
            is_systematic: true,
        }
    }
}

impl From<String> for Unreadable {
    fn from(reason: String) -> Self {
        Unreadable {
            reason,
            is_systematic: false,
        }
    }
}

/// The unreadable responses of a run.
#[derive(Clone, Debug, Default)]
pub(crate) struct UnreadableResponses {
    /// For each function: how many there were, and an example.
    by_function: BTreeMap<String, (u64, Unreadable)>,
    last: Option<Instant>,
    /// How long before the end of the run the last one arrived.
    age_of_last: Option<Duration>,
}

impl UnreadableResponses {
    pub fn record(&mut self, f: &str, response: Unreadable) {
        self.last = Some(Instant::now());
        let (count, example) =
            (self.by_function.entry(f.to_owned())).or_insert_with(|| (0, response.clone()));
        *count += 1;
        if response.is_systematic && !example.is_systematic {
            *example = response;
        }
    }

    /// Takes the responses, at the end of the run.
    pub fn finish(&mut self) -> Self {
        self.age_of_last = self.last.map(|last| last.elapsed());
        std::mem::take(self)
    }

    /// Turns them into gaps in the coverage: if there were many, and if they kept the final reads or the last write from succeeding.
    pub fn add_gaps(&self, failures: &mut Vec<Failure>, coverage: &mut Coverage) {
        let is_explained = |failure: &mut Failure| {
            matches!(failure, Failure::FinalReadsFailed { limit_ms, .. } | Failure::NoWriteAccepted { limit_ms, .. }
                if self.age_of_last.is_some_and(|age| age < Duration::from_millis(*limit_ms)))
        };
        let excused: Vec<Failure> = failures.extract_if(.., is_explained).collect();
        let counted = self.by_function.iter().filter_map(|(f, (count, example))| {
            let successes = coverage.functions.get(f.as_str()).map_or(0, |counts| counts.ok);
            let noun = if *count == 1 { "response" } else { "responses" };
            (example.is_systematic || *count > successes / SUCCESSES_PER_ERROR + 1).then(|| {
                format!(
                    "{count} {noun} to {f} could not be interpreted: {}",
                    example.reason
                )
            })
        });
        let messages: Vec<String> = counted.chain(excused.iter().map(Failure::to_string)).collect();
        coverage.add_gaps(
            messages
                .into_iter()
                .map(|message| Gap::new(GapKind::UnreadableResponses, message)),
        );
    }
}

#[cfg(test)]
mod tests {
    use perjury_workloads::OutcomeCounts;

    use super::*;

    /// The number of failures and gaps after 100 successful reads and these unreadable ones, the last of them `age_s` old.
    fn outcome(responses: &[Unreadable], age_s: u64, mut failures: Vec<Failure>) -> (usize, usize) {
        let mut unreadable = UnreadableResponses::default();
        for response in responses {
            unreadable.record("read", response.clone());
        }
        unreadable.age_of_last = unreadable.last.map(|_| Duration::from_secs(age_s));
        let mut coverage = Coverage::default();
        let counts = OutcomeCounts {
            ok: 100,
            ..OutcomeCounts::default()
        };
        coverage.functions.insert("read".into(), counts);
        unreadable.add_gaps(&mut failures, &mut coverage);
        (failures.len(), coverage.gap_kinds.len())
    }

    #[test]
    fn a_few_unreadable_responses_are_tolerated_unless_systematic() {
        let odd = Unreadable::from(String::new());
        assert_eq!(outcome(&vec![odd.clone(); 11], 0, Vec::new()), (0, 0));
        assert_eq!(outcome(&vec![odd.clone(); 12], 0, Vec::new()), (0, 1));
        assert_eq!(
            outcome(&[odd, Unreadable::systematic(String::new())], 0, Vec::new()),
            (0, 1)
        );
    }

    #[test]
    fn failed_final_reads_are_excused_by_unreadable_responses_of_that_time_and_not_by_wording() {
        let failed = || {
            vec![Failure::FinalReadsFailed {
                reads: 1,
                limit_ms: 10_000,
                error: "`read`: the server says so".to_owned(),
            }]
        };
        let odd = [Unreadable::from(String::new())];
        assert_eq!(outcome(&odd, 1, failed()), (0, 1));
        let no_write = Failure::NoWriteAccepted {
            limit_ms: 10_000,
            error: String::new(),
        };
        assert_eq!(outcome(&odd, 1, vec![no_write]), (0, 1));
        assert_eq!(outcome(&odd, 11, failed()), (1, 0));
        assert_eq!(outcome(&[], 0, failed()), (1, 0));
    }
}
