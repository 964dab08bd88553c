//! Keeps inferred offsets from causing false positives.
//!
//! A poll that returns only messages has them numbered from its requested offset. If the log has gaps, those numbers are too
//! low. A response that contradicts them in a way that a gap can explain is therefore kept out of the history.

use std::collections::{HashMap, HashSet};

use perjury_workloads::kafka::{LOG_TXN, POLL, SEND};
use serde_json::Value as Json;

use super::results::elements;

/// The offsets that each log is known or assumed to have.
#[derive(Debug, Default)]
pub struct Offsets(HashMap<String, Log>);

#[derive(Debug, Default)]
struct Log {
    acknowledged: Positions,
    inferred: Positions,
}

#[derive(Debug, Default)]
struct Positions {
    offsets: HashMap<Json, i64>,
    messages: HashMap<i64, Json>,
}

/// What one send or poll adds to a log: offsets with their messages.
enum Step<'a> {
    Send(i64, &'a Json),
    Poll(Vec<(i64, &'a Json)>),
}

impl Offsets {
    /// Records a successful operation. `returned` is its result from the driver, and `result` is that in the history's form.
    ///
    /// # Errors
    /// If it shows that a log has gaps, and that offsets were inferred for it.
    pub fn record(
        &mut self,
        f: &str,
        key: &str,
        argument: &Json,
        returned: &Json,
        result: &Json,
    ) -> Result<(), String> {
        let steps: Vec<(&str, Step<'_>)> = match f {
            LOG_TXN => (0..)
                .zip(elements(argument))
                .filter_map(|(index, step): (usize, _)| {
                    let parsed = Step::of(step[0].as_str()?, &step[2], &returned[index], &result[index]);
                    Some((step[1].as_str()?, parsed?))
                })
                .collect(),
            _ => Vec::from_iter(Step::of(f, argument, returned, result).map(|step| (key, step))),
        };
        for (key, step) in &steps {
            if let Some((message, one, other)) = self.0.get(*key).and_then(|log| log.find_gap(step)) {
                return Err(format!(
                    "`poll` returns no offsets, and counting messages does not give them, because {key} has gaps or does not \
                     begin at 0 (message {message}: offset {one} or {other}); make `poll` return [offset, message] pairs"
                ));
            }
        }
        for (key, step) in steps {
            let log = self.0.entry(key.to_owned()).or_default();
            match step {
                Step::Send(offset, message) => log.acknowledged.insert(offset, message),
                Step::Poll(records) => records
                    .into_iter()
                    .for_each(|(offset, message)| log.inferred.insert(offset, message)),
            }
        }
        Ok(())
    }
}

impl<'a> Step<'a> {
    /// `None` for other operations, and for a poll that returned its offsets.
    fn of(f: &str, argument: &'a Json, returned: &Json, result: &'a Json) -> Option<Self> {
        match f {
            SEND => Some(Step::Send(result.as_i64()?, argument)),
            POLL if !returned.get(0)?.is_array() => {
                let records = elements(result).iter();
                let records = records.map(|record| Some((record[0].as_i64()?, &record[1])));
                Some(Step::Poll(records.collect::<Option<_>>()?))
            }
            _ => None,
        }
    }
}

impl Positions {
    fn insert(&mut self, offset: i64, message: &Json) {
        if !self.offsets.contains_key(message) {
            self.offsets.insert(message.clone(), offset);
        }
        self.messages.entry(offset).or_insert_with(|| message.clone());
    }
}

impl Log {
    /// A message that would have two offsets in the history, where a gap can explain that.
    fn find_gap<'a>(&self, step: &Step<'a>) -> Option<(&'a Json, i64, i64)> {
        let records = match step {
            Step::Send(offset, message) => {
                let inferred = *self.inferred.offsets.get(*message)?;
                return (inferred < *offset).then_some((*message, inferred, *offset));
            }
            Step::Poll(records) if self.is_violation(records) => return None,
            Step::Poll(records) => records,
        };
        records.iter().find_map(|&(offset, message)| {
            let known = [&self.acknowledged, &self.inferred].map(|known| known.offsets.get(message));
            match known.into_iter().flatten().find(|known| **known != offset) {
                Some(known) => Some((message, offset, *known)),
                // If two messages have the same inferred offset, the real offset of one is higher.
                None => (self.inferred.messages.get(&offset))
                    .filter(|other| *other != message)
                    .map(|_| (message, offset, offset + 1)),
            }
        })
    }

    /// Whether a poll is wrong regardless of gaps: it repeats a message, returns one too late, or skips one.
    fn is_violation(&self, records: &[(i64, &Json)]) -> bool {
        let Positions { offsets, messages } = &self.acknowledged;
        let mut seen = HashSet::new();
        records.iter().any(|&(offset, message)| {
            !seen.insert(message)
                || offsets.get(message).is_some_and(|real| *real < offset)
                || messages.get(&offset).is_some_and(|due| !seen.contains(due))
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::history_result;
    use super::*;

    /// The indexes of the operations that are kept out of the history.
    fn rejected(operations: &[(&str, Json, Json)]) -> Vec<usize> {
        let mut offsets = Offsets::default();
        let mut is_rejected = |(f, argument, returned): &(&str, Json, Json)| {
            let result = history_result(f, argument, returned).expect("a result");
            offsets.record(f, "k", argument, returned, &result).is_err()
        };
        (0..operations.len())
            .filter(|index| is_rejected(&operations[*index]))
            .collect()
    }

    fn send(message: i64, offset: i64) -> (&'static str, Json, Json) {
        (SEND, json!(message), json!(offset))
    }

    fn poll(from: i64, messages: &[i64]) -> (&'static str, Json, Json) {
        (POLL, json!(from), json!(messages))
    }

    #[test]
    fn a_gap_is_found_whichever_response_comes_first() {
        assert_eq!(rejected(&[send(10, 0), send(11, 2), poll(0, &[10, 11])]), [2]);
        assert_eq!(rejected(&[send(10, 0), poll(0, &[10, 11]), send(11, 2)]), [2]);
        assert_eq!(rejected(&[send(10, 1), poll(0, &[10])]), [1]);
        // The send of 10 timed out.
        assert_eq!(rejected(&[poll(0, &[10]), poll(1, &[10])]), [1]);
        let transaction = (
            LOG_TXN,
            json!([["send", "j", 9], ["poll", "k", 0]]),
            json!([0, [10]]),
        );
        assert_eq!(rejected(&[send(10, 1), transaction]), [1]);
    }

    #[test]
    fn logs_without_gaps_and_real_violations_reach_the_checker() {
        for last in [
            poll(0, &[10, 11, 12, 13]),
            poll(0, &[10, 12]),
            poll(0, &[11, 10]),
            poll(2, &[11]),
            poll(2, &[12, 13, 13]),
            send(13, 2),
            (POLL, json!(0), json!([[0, 10], [7, 11]])),
        ] {
            let operations = [send(10, 0), poll(0, &[10, 11]), send(11, 1), send(12, 2), last];
            assert!(rejected(&operations).is_empty(), "{operations:?}");
        }
    }
}
