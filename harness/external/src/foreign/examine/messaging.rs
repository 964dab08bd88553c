//! The part of `perjury try` that uses queues, logs, watches, locks and ID generators.

use std::time::Instant;

use perjury_workloads::kafka::{COMPACTED, LOG_TXN};
use serde_json::{Value as Json, json};

use super::{Examination, ExaminationError, InterpretedAnswer, LIMIT, RETRY_PAUSE};
use crate::foreign::driver::meaning::{history_result, is_false};
use crate::foreign::driver::message::PRECONDITION;

type Result<T> = std::result::Result<T, ExaminationError>;

/// How long a second `acquire` may wait for the lock. It is shorter than any lease.
const CONTENDED_LIMIT: std::time::Duration = std::time::Duration::from_millis(500);

const EXTRACT_HINT: &str = "add an expression that extracts it from the response, such as \"json\" or \"json.result\". An SQL \
                            statement returns only its first value, so aggregate several rows into JSON";

impl Examination<'_> {
    pub(super) fn try_messaging(&mut self) -> Result<()> {
        let is_own = |f: &str| {
            self.description
                .workloads
                .iter()
                .any(|table| table.operations.iter().any(|own| own == f))
        };
        let has = |pair: [&str; 2]| {
            pair.iter()
                .all(|f| self.has_operation(f) && (!is_own(f) || *f == "write"))
        };
        let [queue, log, transactions, watch, lock, ids] = [
            ["enqueue", "dequeue"],
            ["send", "poll"],
            [LOG_TXN, "poll"],
            ["write", "watch"],
            ["acquire", "release"],
            ["generate"; 2],
        ]
        .map(has);
        if queue {
            self.try_queue()?;
        }
        if log {
            self.try_log("send", "poll", "offset")?;
        }
        if transactions {
            self.try_log_transactions()?;
        }
        if watch {
            self.try_log("write", "watch", "revision")?;
        }
        if lock {
            self.try_lock()?;
        }
        if ids {
            let first = self.perform("generate", "ids", Json::Null)?;
            if first.is_some() && first == self.perform("generate", "ids", Json::Null)? {
                self.print_mistake("`generate` returned the same ID twice\nhint: add an expression that extracts the ID, such as \"json.id\"")?;
            }
        }
        Ok(())
    }

    /// Performs an operation on whichever node accepts it, shows it, and returns its result. Anything else is a mistake.
    pub(super) fn perform_raw(&mut self, f: &str, key: &str, value: &Json) -> Result<Option<Json>> {
        let deadline = Instant::now() + self.timeout();
        let mut nodes = self.serving_first().into_iter().cycle();
        let answer = loop {
            self.refresh_leader()?;
            let node = nodes.next().unwrap_or(self.serving);
            match self.ask(node, f, key, [value.clone(), Json::Null, Json::Null], LIMIT)? {
                InterpretedAnswer::Not(why)
                    if why != PRECONDITION && why != COMPACTED && Instant::now() < deadline =>
                {
                    std::thread::sleep(RETRY_PAUSE)
                }
                answer => break answer,
            }
        };
        let on = if key.is_empty() { "" } else { " on " };
        self.show_exchange(&format!("`{f}`{on}{key}"), &answer)?;
        match answer {
            InterpretedAnswer::Done(result) => {
                self.serving = self.handled_by;
                Ok(Some(result))
            }
            _ => Ok(self
                .print_mistake(&format!(
                    "`{f}` did not succeed on a healthy cluster; see the response above"
                ))
                .map(|()| None)?),
        }
    }

    /// The same, with the result as a history would have it.
    fn perform(&mut self, f: &str, key: &str, value: Json) -> Result<Option<Json>> {
        match self
            .perform_raw(f, key, &value)?
            // `try_log` checks the numbering of messages without offsets.
            .map(|result| history_result(f, &value, &result))
            .transpose()
        {
            Ok(result) => Ok(result),
            Err(why) if self.description.clients.has_driver() => {
                Ok(self.print_mistake(&why).map(|()| None)?)
            }
            Err(why) => Ok(self
                .print_mistake(&format!("{why}\nhint: {EXTRACT_HINT}"))
                .map(|()| None)?),
        }
    }

    /// Reads until the result is not empty, for a little while: delivery may be asynchronous.
    fn await_delivery(&mut self, f: &str, key: &str, value: &Json) -> Result<Option<Json>> {
        for _ in 0..5 {
            match self.perform(f, key, value.clone())? {
                Some(result) if result.is_null() || result == json!([]) => {
                    std::thread::sleep(3 * RETRY_PAUSE)
                }
                result => return Ok(result),
            }
        }
        Ok(Some(Json::Null))
    }

    fn expect(&mut self, result: Option<Json>, expected: &Json, what: &str) -> Result<()> {
        match result {
            Some(result) if result == *expected => self.print_success(what)?,
            Some(result) => self.print_mistake(&format!(
                "expected that {what}, but the result was {result} instead of {expected}"
            ))?,
            None => {}
        }
        Ok(())
    }

    fn try_queue(&mut self) -> Result<()> {
        if self.perform("enqueue", "try-queue", json!(5))?.is_none() {
            return Ok(());
        }
        let other = self.perform("dequeue", "try-empty", Json::Null)?;
        self.expect(
            other,
            &Json::Null,
            "`dequeue` returns nothing from another, empty queue",
        )?;
        let message = self.await_delivery("dequeue", "try-queue", &Json::Null)?;
        self.expect(message, &json!(5), "`dequeue` returns the message")?;
        let again = self.perform("dequeue", "try-queue", Json::Null)?;
        self.expect(again, &Json::Null, "`dequeue` removes the message")
    }

    fn try_log(&mut self, append: &str, read: &str, position: &str) -> Result<()> {
        let key = format!("try-{read}");
        let mut positions = Vec::new();
        for (key, value) in [(key.as_str(), 5), ("try-other", 7), (&key, 6), ("try-other", 8)] {
            let Some(at) = self.perform(append, key, json!(value))? else {
                return Ok(());
            };
            positions.push(at);
        }
        let (first, last) = (&positions[0], &positions[2]);
        if read == "poll"
            && let Some(records) = self.await_delivery(read, &key, &json!(0))?
            && ![json!([[first, 5]]), json!([[first, 5], [last, 6]])].contains(&records)
        {
            return Ok(self.print_mistake(&format!(
                "a `poll` from offset 0 returned {records}, but the messages were 5 at offset {first} and 6 at offset {last}\n\
                 hint: `poll` has to include the message at its offset. Unless offsets begin at 0 and have no gaps, it has to return \
                 [offset, message] pairs"
            ))?);
        }
        let records = self.await_delivery(read, &key, last)?;
        self.expect(
            records,
            &json!([[last, 6]]),
            &format!("`{read}` returns its key's values from the {position} that `{append}` returned"),
        )
    }

    fn try_log_transactions(&mut self) -> Result<()> {
        let sends = json!([["send", "try-txn-a", 5], ["send", "try-txn-b", 6]]);
        let Some(offsets) = self.perform(LOG_TXN, "", sends)? else {
            return Ok(());
        };
        let records = self.await_delivery("poll", "try-txn-b", &offsets[1])?;
        self.expect(
            records,
            &json!([[offsets[1], 6]]),
            "`poll` returns what `log_txn` sent",
        )?;
        let steps = json!([["send", "try-txn-a", 7], ["poll", "try-txn-b", offsets[1]]]);
        let records = self
            .perform(LOG_TXN, "", steps)?
            .map(|results| results[1].clone());
        // A poll may return nothing at any time.
        let records = records.filter(|records| *records != json!([]));
        self.expect(
            records,
            &json!([[offsets[1], 6]]),
            "`log_txn` returns the messages of a poll",
        )
    }

    fn try_lock(&mut self) -> Result<()> {
        let Some(first) = self.perform("acquire", "try-lock", json!(1))? else {
            return Ok(());
        };
        let contended = self.ask(
            self.serving,
            "acquire",
            "try-lock",
            [json!(2), Json::Null, Json::Null],
            CONTENDED_LIMIT,
        )?;
        self.show_exchange("`acquire` by another holder, while the lock is held", &contended)?;
        match contended {
            InterpretedAnswer::Done(result) if !is_false(&result) => self.print_mistake("a lock was granted twice\nhint: the result of `acquire`, or its expression, has to be false unless it got the lock")?,
            InterpretedAnswer::Done(_) | InterpretedAnswer::Not(_) => self.print_success("a lock that is held is not granted")?,
            InterpretedAnswer::Unknown(_) => drop(self.ask(self.serving, "release", "try-lock", [json!(2), Json::Null, Json::Null], LIMIT)?),
        }
        self.perform("release", "try-lock", json!(1))?;
        let Some(second) = self.perform("acquire", "try-lock", json!(3))? else {
            return Ok(());
        };
        if first.is_i64() && first.as_i64() < second.as_i64() {
            self.print_success("the fencing token rises")?;
        } else if self
            .description
            .properties
            .contains(&perjury_workloads::Property::Fencing)
        {
            self.print_mistake(&format!("`promises` has fencing, but `acquire` returned {first} and then {second} instead of rising integers"))?;
        }
        Ok(())
    }
}
