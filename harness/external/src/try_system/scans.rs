//! The part of `perjury try` that checks ranges, alone and as steps of transactions.

use perjury_clients::meaning::history_result;
use perjury_workloads::scan::{DELETE_RANGE, Feature, Group, SCAN, TXN_SCAN, TxnStep, WHOLE};
use serde_json::{Value as Json, json};

use super::{Answer, LAG_LIMIT, Result, Trial};
use crate::workloads::serves_workload;

/// Keys whose values are their indexes, and how to reach them.
struct Sample {
    group: Group,
    in_transaction: bool,
}

impl Sample {
    /// The function, key and argument of a request. `target` is a key or a range.
    fn request(&self, f: &'static str, target: Json, value: Json) -> (&'static str, String, Json) {
        match target {
            _ if self.in_transaction => (
                "txn",
                String::new(),
                json!([[if f == "write" { "w" } else { f }, target, value]]),
            ),
            Json::String(key) => (f, key, value),
            range => (f, self.group.prefix.to_string(), range),
        }
    }

    fn has(&self, result: &Json, indexes: &[u8]) -> bool {
        let entries = history_result(
            SCAN,
            &Json::Null,
            if self.in_transaction {
                &result[0][2]
            } else {
                result
            },
        )
        .unwrap_or_default();
        let keys = indexes.iter().map(|index| (self.group.key(*index), index));
        entries == json!(Vec::from_iter(keys.clone()))
            || entries == json!(Vec::from_iter(keys.map(|(key, _)| key)))
    }
}

impl Trial<'_, '_> {
    pub(super) fn try_scans(&mut self) -> Result<()> {
        let file = self.system_file;
        let requests = [SCAN, DELETE_RANGE, "txn"]
            .into_iter()
            .filter_map(|f| file.clients.operations.get(f));
        for variant in 0..=requests.map(|one| one.alternatives.len()).max().unwrap_or(0) {
            self.delivery.variant = variant;
            self.try_ranges()?;
        }
        self.delivery.variant = 0;
        Ok(())
    }

    fn try_ranges(&mut self) -> Result<()> {
        let file = self.system_file;
        let Some(scan) = &file.scan else { return Ok(()) };
        self.tried.extend([SCAN, DELETE_RANGE].map(str::to_owned));
        let (has, has_step) = (
            |feature| scan.supports.contains(&feature),
            |step| file.clients.txn_steps.contains(&step),
        );
        let variant = self.delivery.variant;
        if variant > 0 {
            self.report.line(&format!(
                "the same scans with request {} of each operation that has several",
                variant + 1
            ))?;
        }
        for (number, workload) in [(6 * variant + 1, SCAN), (6 * variant + 4, TXN_SCAN)] {
            if workload == SCAN && !self.has_operation(SCAN) || !serves_workload(file, workload) {
                continue;
            }
            let sample = Sample {
                group: Group::new(number),
                in_transaction: workload == TXN_SCAN,
            };
            let neighbours = [number - 1, number + 1].map(|number| (Group::new(number).key(1), 1));
            for (key, value) in [3, 1, 4, 2]
                .map(|index| (sample.group.key(index), index))
                .into_iter()
                .chain(neighbours)
            {
                self.change(&sample, "write", json!(key), json!(value))?;
            }
            let range = |bounds, limit, descending| json!(sample.group.range(bounds, limit, descending));
            let mut queries = vec![("all keys", range(WHOLE, None, false), &[1, 2, 3, 4][..])];
            queries.extend(has(Feature::Bounds).then(|| ("bounds", range([2, 4], None, false), &[2, 3][..])));
            queries.extend(has(Feature::Limit).then(|| ("a limit", range(WHOLE, Some(1), false), &[1][..])));
            queries.extend(
                has(Feature::Descending)
                    .then(|| ("descending order", range(WHOLE, None, true), &[4, 3, 2, 1][..])),
            );
            for (subject, range, expected) in queries {
                self.expect_scan(&sample, subject, range, expected)?;
            }
            if !sample.in_transaction || has_step(TxnStep::Delete) {
                self.change(&sample, "delete", json!(sample.group.key(2)), Json::Null)?;
                self.expect_scan(&sample, "a deleted key", range(WHOLE, None, false), &[1, 3, 4])?;
            }
            if if sample.in_transaction {
                has_step(TxnStep::DeleteRange)
            } else {
                has(Feature::DeleteRange)
            } {
                let (bounds, left) = if has(Feature::Bounds) {
                    ([1, 4], &[4][..])
                } else {
                    (WHOLE, &[][..])
                };
                self.change(&sample, DELETE_RANGE, range(bounds, None, false), Json::Null)?;
                self.expect_scan(&sample, "a deleted range", range(WHOLE, None, false), left)?;
            }
        }
        Ok(())
    }

    fn change(&mut self, sample: &Sample, step: &'static str, target: Json, value: Json) -> Result<()> {
        let (f, key, argument) = sample.request(step, target, value);
        let answer = self.invoke_anywhere(f, &key, &argument, LAG_LIMIT)?;
        if !answer.is_ok() {
            self.show_exchange(&format!("`{step}` for a scan"), &answer)?;
            self.report_failure(f)?;
        }
        Ok(())
    }

    fn expect_scan(&mut self, sample: &Sample, subject: &str, range: Json, indexes: &[u8]) -> Result<()> {
        let (f, key, argument) = sample.request(SCAN, range, Json::Null);
        let answer = self.read_until(f, &key, &argument, |result| sample.has(result, indexes))?;
        let title = format!(
            "a scan {}with {subject}",
            if sample.in_transaction {
                "in a transaction "
            } else {
                ""
            }
        );
        if matches!(&answer, Answer::Ok(result) if sample.has(result, indexes)) {
            return Ok(self.report.ok(&format!("{title} returns the right keys"))?);
        }
        self.show_exchange(&title, &answer)?;
        let expected = json!(Vec::from_iter(
            indexes.iter().map(|index| (sample.group.key(*index), index))
        ));
        self.report_response(
            &format!("{title} did not return {expected}"),
            "a range includes `start`, but not `end`",
        )
    }
}
