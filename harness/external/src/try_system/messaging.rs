//! The part of `perjury try` that uses queues, logs, watches, locks and ID generators.

use perjury_runtime::thread;
use perjury_workloads::kafka::LOG_TXN;
use serde_json::{Value as Json, json};

use super::markers::Marker;
use super::{Answer, LIMIT, RETRY_PAUSE, Result, Trial};
use perjury_clients::meaning::{history_result, is_false, is_progress};

/// How long a second `acquire` may wait for the lock. It is shorter than any lease.
const CONTENDED_LIMIT: std::time::Duration = std::time::Duration::from_millis(500);

const EXTRACT_HINT: &str = "add an expression that extracts it from the response, such as \"json\" or \"json.result\". An SQL \
                            statement returns only its first value, so aggregate several rows into JSON";

impl Trial<'_, '_> {
    pub(super) fn try_messaging(&mut self) -> Result<()> {
        let has = |pair: [&str; 2]| {
            pair.iter()
                .all(|f| self.has_operation(f) && (!self.is_own(f) || *f == "write"))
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
            self.try_ids()?;
        }
        Ok(())
    }

    fn try_ids(&mut self) -> Result<()> {
        let Some(first) = self.perform("generate", "ids", Json::Null)? else {
            return Ok(());
        };
        self.offer_marker(Marker::Opaque("generate"));
        match self.perform("generate", "ids", Json::Null)? {
            Some(second) if second == first => self.report.mistake(
                "`generate` returned the same ID twice\nhint: add an expression that extracts the ID, such as \"json.id\"",
            )?,
            Some(_) => self.report.ok("`generate` returns different IDs")?,
            None => {}
        }
        Ok(())
    }

    /// Performs an operation on whichever node accepts it, and shows it.
    pub(super) fn perform_raw(&mut self, f: &str, key: &str, value: &Json) -> Result<Answer> {
        let answer = self.invoke_anywhere(f, key, value, self.start_timeout().min(LIMIT))?;
        let on = if key.is_empty() { "" } else { " on " };
        self.show_exchange(&format!("`{f}`{on}{key}"), &answer)?;
        Ok(answer)
    }

    /// The same, with the result as a history would have it. Anything but a success is a mistake.
    fn perform(&mut self, f: &str, key: &str, value: Json) -> Result<Option<Json>> {
        let Answer::Ok(result) = self.perform_raw(f, key, &value)? else {
            return self.report_failure(f).map(|()| None);
        };
        let hint = if self.system_file.clients.has_driver() {
            ""
        } else {
            EXTRACT_HINT
        };
        // `try_log` checks the numbering of messages without offsets.
        match history_result(f, &value, &result) {
            Ok(result) => Ok(Some(result)),
            Err(why) => self.report_response(&why, hint).map(|()| None),
        }
    }

    /// Reads until the result is not empty, for a little while: delivery may be asynchronous.
    fn await_delivery(&mut self, f: &str, key: &str, value: &Json) -> Result<Option<Json>> {
        for _ in 0..5 {
            let mut result = self.perform(f, key, value.clone())?;
            if let Some(Json::Array(responses)) = &mut result {
                responses.retain(|response| !is_progress(response));
            }
            match result {
                Some(result) if result.is_null() || result == json!([]) => thread::sleep(3 * RETRY_PAUSE),
                result => return Ok(result),
            }
        }
        Ok(Some(Json::Null))
    }

    /// Reports whether a result is the expected one, and returns that.
    fn expect(&mut self, result: Option<Json>, expected: &Json, what: &str) -> Result<bool> {
        match &result {
            Some(result) if result == expected => self.report.ok(what)?,
            Some(result) => self.report.mistake(&format!(
                "expected that {what}, but the result was {result} instead of {expected}"
            ))?,
            None => {}
        }
        Ok(result.as_ref() == Some(expected))
    }

    fn try_queue(&mut self) -> Result<()> {
        if self.perform("enqueue", "try-queue", json!(5))?.is_none() {
            return Ok(());
        }
        let other = self.perform("dequeue", "try-empty", Json::Null)?;
        let message = if other == Some(json!(5)) {
            self.report.note(
                "all keys name the same queue. That suits the workload queue, which has one key, so do not pass --keys",
            )?;
            other
        } else {
            self.expect(
                other,
                &Json::Null,
                "`dequeue` returns nothing from another, empty queue",
            )?;
            self.await_delivery("dequeue", "try-queue", &Json::Null)?
        };
        if self.expect(message, &json!(5), "`dequeue` returns the message")? {
            let again = self.perform("dequeue", "try-queue", Json::Null)?;
            if self.expect(again, &Json::Null, "`dequeue` removes the message")? {
                self.offer_marker(Marker::Value {
                    write: "enqueue",
                    read: "dequeue",
                });
                self.examine("enqueue", "dequeue")?;
            }
        }
        Ok(())
    }

    fn try_log(&mut self, append: &'static str, read: &'static str, position: &str) -> Result<()> {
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
            return Ok(self.report.mistake(&format!(
                "a `poll` from offset 0 returned {records}, but the messages were 5 at offset {first} and 6 at offset {last}\n\
                 hint: `poll` has to include the message at its offset. Unless offsets begin at 0 and have no gaps, it has to return \
                 [offset, message] pairs"
            ))?);
        }
        let records = self.await_delivery(read, &key, last)?;
        let what = format!("`{read}` returns its key's values from the {position} that `{append}` returned");
        if self.expect(records, &json!([[last, 6]]), &what)? {
            // A watch needs the revision of a write, so it cannot look for a write that failed.
            self.offer_marker(match read {
                "poll" => Marker::Value { write: append, read },
                _ => Marker::Opaque(append),
            });
            self.examine(read, read)?;
        }
        Ok(())
    }

    fn try_log_transactions(&mut self) -> Result<()> {
        let sends = json!([["send", "try-txn-a", 5], ["send", "try-txn-b", 6]]);
        let Some(offsets) = self.perform(LOG_TXN, "", sends)? else {
            return Ok(());
        };
        let records = self.await_delivery("poll", "try-txn-b", &offsets[1])?;
        if self.expect(
            records,
            &json!([[offsets[1], 6]]),
            "`poll` returns what `log_txn` sent",
        )? {
            self.offer_marker(Marker::Value {
                write: LOG_TXN,
                read: "poll",
            });
        }
        let steps = json!([["send", "try-txn-a", 7], ["poll", "try-txn-b", offsets[1]]]);
        let records = self
            .perform(LOG_TXN, "", steps)?
            .map(|results| results[1].clone());
        // A poll may return nothing at any time.
        if records == Some(json!([])) {
            return Ok(self
                .report
                .skip("the polls of `log_txn`, since this one returned no messages")?);
        }
        self.expect(
            records,
            &json!([[offsets[1], 6]]),
            "`log_txn` returns the messages of a poll",
        )
        .map(drop)
    }

    fn try_lock(&mut self) -> Result<()> {
        let Some(first) = self.perform("acquire", "try-lock", json!(1))? else {
            return Ok(());
        };
        self.offer_marker(Marker::Opaque("acquire"));
        let contended = self.send(
            self.serving,
            "acquire",
            "try-lock",
            [json!(2), Json::Null, Json::Null],
            CONTENDED_LIMIT,
        )?;
        self.show_exchange("`acquire` by another holder, while the lock is held", &contended)?;
        match contended {
            Answer::Ok(result) if !is_false(&result) => self.report.mistake("a lock was granted twice\nhint: the result of `acquire`, or its expression, has to be false unless it got the lock")?,
            Answer::Ok(_) | Answer::Failed(_) => self.report.ok("a lock that is held is not granted")?,
            Answer::Unknown(_) => {
                match self.last.timed_out {
                    true => self.report.ok("`acquire` waits for a lock that is held")?,
                    false => self.report.skip("whether a lock that is held is refused, since the response is indeterminate")?,
                }
                self.invoke(self.serving, "release", "try-lock", json!(2))?;
            }
        }
        self.perform("release", "try-lock", json!(1))?;
        let Some(second) = self.perform("acquire", "try-lock", json!(3))? else {
            return Ok(());
        };
        if first.is_i64() && first.as_i64() < second.as_i64() {
            self.report.ok("the fencing token rises")?;
        } else if self
            .system_file
            .properties
            .contains(&perjury_workloads::Property::Fencing)
        {
            self.report.mistake(&format!("`promises` has fencing, but `acquire` returned {first} and then {second} instead of rising integers"))?;
        }
        Ok(())
    }
}
