//! The part of `perjury try` that checks equivalent requests, padded values and rollbacks.

use perjury_workloads::scan::{DELETE_RANGE, SCAN};
use perjury_workloads::{LoadOption, operations};
use serde_json::json;

use super::{Answer, LAG_LIMIT, Result, Trial};
use crate::load::missing_padding;
use crate::workloads::serves_workload;
use perjury_clients::message::Delivery;
use perjury_system_file::ABORT;

const VALUE_SIZE: u32 = 64;

impl Trial<'_, '_> {
    pub(super) fn try_deliveries(&mut self) -> Result<()> {
        let file = self.system_file;
        if file.clients.has_driver() {
            return Ok(());
        }
        let mut alternatives = 0;
        for (f, request) in &file.clients.operations {
            if operations::find(f)
                .is_some_and(|row| row.is_single_request && !perjury_workloads::DECLARED.contains(&row.key))
                && !self.is_own(f)
            {
                alternatives = alternatives.max(request.alternatives.len());
            } else if !request.alternatives.is_empty()
                && (file.scan.is_none() || ![SCAN, DELETE_RANGE].contains(&f.as_str()))
            {
                self.report
                    .skip(&format!("the requests of `{f}` after the first"))?;
            }
        }
        for variant in 1..=alternatives {
            let title = format!("request {} of each operation that has several", variant + 1);
            self.repeat_checks(
                &title,
                Delivery {
                    variant,
                    ..Delivery::default()
                },
            )?;
        }
        let mut workloads = LoadOption::ValueSize.workloads().iter();
        if workloads.any(|name| {
            *name != "queue" && serves_workload(file, name) && missing_padding(file, name).is_none()
        }) {
            self.repeat_checks(
                "padded values",
                Delivery {
                    value_size: VALUE_SIZE,
                    ..Delivery::default()
                },
            )?;
        }
        Ok(())
    }

    /// A file may pad the values of only some workloads.
    pub(super) fn can_deliver(&self, workload: &str) -> bool {
        self.delivery.value_size == 0
            || LoadOption::ValueSize.workloads().contains(&workload)
                && missing_padding(self.system_file, workload).is_none()
    }

    fn repeat_checks(&mut self, title: &str, delivery: Delivery) -> Result<()> {
        self.report.line(&format!("the same checks with {title}"))?;
        (self.delivery, self.key_suffix) = (delivery, format!("-{}", delivery.variant));
        self.try_registers()?;
        if delivery.variant == 0 && (self.can_deliver("txn-append") || self.can_deliver("txn-register"))
            || self
                .system_file
                .clients
                .operations
                .get("txn")
                .is_some_and(|txn| (1..=txn.alternatives.len()).contains(&delivery.variant))
        {
            self.try_transactions()?;
        }
        (self.delivery, self.key_suffix) = Default::default();
        Ok(())
    }

    /// A transaction that commits in spite of `abort` would look like an aborted read in a test.
    pub(super) fn try_abort(&mut self, step: &str) -> Result<()> {
        let file = self.system_file;
        let txn = file
            .clients
            .operations
            .get("txn")
            .filter(|_| !file.clients.has_driver() && self.delivery.value_size == 0);
        if !txn.is_some_and(|txn| txn.variants().all(|one| file.takes_argument(one, ABORT))) {
            return Ok(());
        }
        let key = format!("try-abort-{step}{}", self.key_suffix);
        self.delivery.aborts = true;
        let aborted = self.invoke(self.serving, "txn", "", json!([[step, key, 5]]))?;
        self.delivery.aborts = false;
        self.show_exchange("`txn` with `abort`", &aborted)?;
        match self.invoke_anywhere("txn", "", &json!([["r", key, null]]), LAG_LIMIT)? {
            Answer::Ok(steps) if steps[0][2] == 5 || steps[0][2][0] == 5 => self
                .report
                .mistake("`txn` took effect although `abort` was true")?,
            Answer::Ok(_) => self.report.ok(&format!("`abort` rolls `{step}` steps back"))?,
            _ => self
                .report
                .skip("`abort`, since the read after it did not succeed")?,
        }
        Ok(())
    }
}
