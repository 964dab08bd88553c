//! The part of `perjury try` that uses registers, lists, sets and counters.

use std::collections::BTreeMap;

use perjury_nemesis::Node;
use serde_json::{Value as Json, json};

use super::markers::Marker;
use super::{Answer, LAG_LIMIT, Result, Sent, Trial};

/// The rounds of the stale read check. Each writes on one node and reads on all.
const ROUNDS: i64 = 20;

/// The value of the first round.
const FIRST_VALUE: i64 = 100;

/// The first error of each node, for reads and for writes (true).
type Refusals = BTreeMap<(Node, bool), (Sent, Answer)>;

impl Trial<'_, '_> {
    pub(super) fn try_registers(&mut self) -> Result<()> {
        if self.has_operation("read") {
            self.try_missing_key()?;
        }
        if self.has_operation("write")
            && self.has_operation("read")
            && self.can_deliver("register")
            && self.try_write()?
        {
            self.offer_marker(Marker::Value {
                write: "write",
                read: "read",
            });
            self.try_stale_reads()?;
            if self.has_operation("cas") && !self.is_own("cas") && self.can_deliver("cas") {
                self.try_compare_and_set()?;
            }
            if self.has_operation("delete") && !self.is_own("delete") {
                self.try_delete()?;
            }
        }
        // A driver reads a list as it reads a register.
        let members = if self.system_file.clients.has_driver() {
            "read"
        } else {
            "members"
        };
        for (workload, change, read) in [
            ("set", "add", members),
            ("append", "append", members),
            ("counter", "increment", "read"),
        ] {
            if self.has_operation(change)
                && self.has_operation(read)
                && !self.is_own(change)
                && self.can_deliver(workload)
            {
                self.try_collection(workload, change, read)?;
            }
        }
        Ok(())
    }

    /// Returns whether a write can be read back.
    fn try_write(&mut self) -> Result<bool> {
        let written = self.invoke_anywhere("write", "try", &json!(1), LAG_LIMIT)?;
        self.show_exchange("a write", &written)?;
        if !written.is_ok() {
            return self.report_failure("write").map(|()| false);
        }
        let read = self.read_until("read", "try", &Json::Null, |value| *value == 1)?;
        self.show_exchange("a read of that key", &read)?;
        let hint = match read {
            Answer::Ok(value) if value == 1 => return Ok(true),
            Answer::Failed(_) | Answer::Unknown(_) => &self.hint_at_flag().unwrap_or_default(),
            _ => "add an expression that extracts the value from the response, such as \"json.value\"",
        };
        self.report_response("a write of 1 was acknowledged, but `read` did not return 1", hint)
            .map(|()| false)
    }

    /// Writes on one node, and immediately reads on every node.
    fn try_stale_reads(&mut self) -> Result<()> {
        let (mut stale, mut refused, mut rounds) = (Vec::new(), BTreeMap::new(), 0);
        self.silent.clear();
        for round in 0..ROUNDS {
            let value = json!(FIRST_VALUE + round);
            let mut writer = None;
            for node in [self.nodes[round as usize % self.nodes.len()], self.serving] {
                if writer.is_none() && self.try_at(node, "write", &value, &mut refused)?.is_some() {
                    writer = Some(node);
                }
            }
            let Some(writer) = writer else { continue };
            rounds += 1;
            for node in self.nodes.clone() {
                let read = self.try_at(node, "read", &Json::Null, &mut refused)?;
                if let Some(read) = read.filter(|read| *read != value) {
                    stale.push(format!(
                        "{node} returned {read} after {value} was written on {writer}"
                    ));
                }
            }
        }
        self.show_refusals(&refused)?;
        match stale.first() {
            Some(first) if self.may_lag() => self.report.note(&format!("reads can be stale, which `promises` allows: {first}"))?,
            Some(first) => self.report.mistake(&format!(
                "stale reads in {rounds} rounds: {}; in the first, {first}\n\
                 hint: if the system claims linearizability, this is its bug, which `perjury test` will show. Otherwise use its \
                 consistent reads in `read`, or declare what it guarantees under [client]: promises = \"eventual\" (or \"sequential\")",
                stale.len()
            ))?,
            None if rounds == 0 => self.report.skip("stale reads, since no further write succeeded")?,
            None => self.report.ok(&format!("no node returned a stale value in {rounds} rounds"))?,
        }
        Ok(())
    }

    /// Sends one request of a round. Records each node's first error, and skips nodes that have timed out before.
    fn try_at(&mut self, node: Node, f: &str, value: &Json, refused: &mut Refusals) -> Result<Option<Json>> {
        if self.silent.contains(&node) {
            return Ok(None);
        }
        match self.invoke(node, f, "try", value.clone())? {
            Answer::Ok(result) => return Ok(Some(result)),
            answer => refused
                .entry((node, f == "write"))
                .or_insert((self.last.clone(), answer)),
        };
        self.silent.extend(self.last.timed_out.then_some(node));
        Ok(None)
    }

    /// Shows a request that some nodes of a healthy cluster do not serve.
    fn show_refusals(&mut self, refused: &Refusals) -> Result<()> {
        let Some(((node, _), (sent, answer))) = refused.iter().next() else {
            return Ok(());
        };
        for (_, (sent, answer)) in refused.range(..=(*node, true)) {
            self.last.clone_from(sent);
            self.show_exchange(&format!("an operation that did not succeed on {node}"), answer)?;
        }
        let mut names: Vec<String> = refused.keys().map(|(node, _)| node.to_string()).collect();
        names.dedup();
        let names = names.join(", ");
        Ok(self.report.note(&match answer {
            _ if sent.timed_out => format!("operations on {names} time out"),
            Answer::Failed(_) => format!("clients of {names} will switch to another node"),
            _ => format!(
                "operations on {names} are indeterminate\n\
                 hint: if this response guarantees that the request had no effect, add under [client]: fail = \"'…' in \
                 text\", with a phrase from the response"
            ),
        })?)
    }

    /// Sets a key to 1 for the check of `f`, and returns whether that succeeded.
    fn prepare_key(&mut self, f: &str, key: &str) -> Result<bool> {
        let is_prepared = self.invoke_anywhere("write", key, &json!(1), LAG_LIMIT)?.is_ok()
            && self.read_until("read", key, &Json::Null, |value| *value == 1)? == Answer::Ok(json!(1));
        if !is_prepared {
            self.report
                .note(&format!("the key for `{f}` could not be written and read"))?;
        }
        Ok(is_prepared)
    }

    fn try_compare_and_set(&mut self) -> Result<()> {
        if !self.prepare_key("cas", "try-cas")? {
            return Ok(());
        }
        let won = self.invoke_with(self.serving, "cas", "try-cas", [Json::Null, json!(1), json!(2)])?;
        self.show_exchange("a compare-and-set from 1 to 2, when the value is 1", &won)?;
        if !won.is_ok() {
            return self.report_response(
                "a compare-and-set with the correct old value was not classified as successful",
                "",
            );
        }
        let read = self.read_until("read", "try-cas", &Json::Null, |value| *value == 2)?;
        if let Answer::Ok(value) = read
            && value != 2
        {
            return Ok(self.report.mistake(&format!(
                "a compare-and-set from 1 to 2 was classified as successful, but `read` then returned {value}"
            ))?);
        }
        let lost = self.invoke_with(self.serving, "cas", "try-cas", [Json::Null, json!(7), json!(8)])?;
        self.show_exchange("a compare-and-set from 7 to 8, when the value is not 7", &lost)?;
        let status = self.last_status();
        if lost.is_declined() {
            self.report
                .ok("a compare-and-set with the wrong old value fails")?;
            self.examine("cas", "read")?;
        } else if self.last.timed_out {
            self.report_failure("cas")?;
        } else if !lost.is_ok() {
            let line = match status {
                // Other statuses also stand for timeouts.
                Some(409) => "fail = \"status == 409\"".to_owned(),
                Some(_) => "fail = \"'…' in text\", with a phrase that only a mismatch has".to_owned(),
                None => "cas = [\"…\", \"json.succeeded\"]".to_owned(),
            };
            self.report.note(&format!(
                "a compare-and-set mismatch cannot be distinguished from other errors, which weakens the tests\n\
                 hint: if this response guarantees that the request had no effect, add {line}"
            ))?;
        } else if self.invoke(self.serving, "read", "try-cas", Json::Null)? == Answer::Ok(json!(8)) {
            self.report.mistake(
                "a compare-and-set always succeeds: it wrote 8 although the value was not 7\n\
                 hint: check that the request passes {{ old }} in the form that the system expects",
            )?;
        } else {
            self.report.mistake(
                "a compare-and-set that had no effect was classified as successful\n\
                 hint: add an expression that is true only if it succeeded, such as cas = [\"…\", \"json.succeeded\"]",
            )?;
        }
        Ok(())
    }

    fn try_delete(&mut self) -> Result<()> {
        if !self.prepare_key("delete", "try-delete")? {
            return Ok(());
        }
        let deleted = self.invoke_anywhere("delete", "try-delete", &Json::Null, LAG_LIMIT)?;
        self.show_exchange("`delete`", &deleted)?;
        if !deleted.is_ok() {
            return self.report_failure("delete");
        }
        let read = self.read_until("read", "try-delete", &Json::Null, Json::is_null)?;
        self.show_exchange("`read` after it", &read)?;
        match read {
            Answer::Ok(Json::Null) => {
                self.report.ok("`delete` removes the key")?;
                self.examine("delete", "read")
            }
            _ => self.report_response("after `delete`, `read` must return no value", ""),
        }
    }

    fn try_collection(&mut self, workload: &str, change: &'static str, read: &'static str) -> Result<()> {
        let (value, expected, marker) = match change {
            "increment" => (json!(1), json!(1), Marker::Counter),
            _ => (json!(5), json!([5]), Marker::Value { write: change, read }),
        };
        let key = format!("try-{change}");
        let changed = self.invoke_anywhere(change, &key, &value, LAG_LIMIT)?;
        self.show_exchange(&format!("`{change}`"), &changed)?;
        if !changed.is_ok() {
            return self.report_failure(change);
        }
        let seen = self.read_until(read, &key, &Json::Null, |result| *result == expected)?;
        self.show_exchange(&format!("`{read}` after it"), &seen)?;
        if seen == Answer::Ok(expected.clone()) {
            self.offer_marker(marker);
            self.report
                .ok(&format!("`{read}` returns the result of `{change}`"))?;
            return self.examine(change, read);
        }
        let has_driver = self.system_file.clients.has_driver();
        if has_driver && self.cluster.workload() != workload {
            return Ok(self.report.skip(&format!(
                "the workload {workload}: `read` did not return {expected}, but the driver was started for {}",
                self.cluster.workload()
            ))?);
        }
        let hint = format!(
            "add an expression that extracts the result from the response, such as {read} = [\"GET /…\", \"json.result\"]"
        );
        self.report_response(
            &format!("after `{change}`, `{read}` must return {expected}"),
            if has_driver { "" } else { &hint },
        )
    }
}
