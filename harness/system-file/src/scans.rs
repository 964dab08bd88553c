//! The `[scan]` table, and the requests for ranges.

use std::collections::BTreeSet;

use perjury_workloads::scan::{DELETE_RANGE, Feature, SCAN, TxnStep};

use crate::check::Validator;
use crate::keys::{self, Kind};
use crate::read::{Item, Key, SystemFileReader};

pub(super) const SCAN_KEYS: &[keys::Key] = &[
    keys::Key {
        name: "atomic",
        kind: Kind::Boolean,
        about: "Whether `scan` and `delete_range` take effect at one instant for all their keys. Required.",
        example: "true",
    },
    keys::Key {
        name: "supports",
        kind: Kind::OneOrMore,
        about: "Any of `bounds`, `limit`, `descending` and `delete_range`. Without `bounds`, each range is all keys that begin with `{{ key }}`.",
        example: r#"["bounds", "limit"]"#,
    },
];

/// What a file declares about its ranges.
#[derive(Clone, Debug, Default)]
pub struct ScanTable {
    line: usize,
    /// Whether a range takes effect at one instant.
    pub is_atomic: bool,
    /// The optional arguments and operations.
    pub supports: BTreeSet<Feature>,
}

impl SystemFileReader<'_> {
    pub(super) fn read_scan(&mut self, name: Key<'_, '_>, item: Item<'_, '_>) -> Option<ScanTable> {
        let mut scan = ScanTable {
            line: self.line_at(name.span().start),
            ..ScanTable::default()
        };
        let table = self.read_table(name, item)?;
        for (key, item) in table {
            match &**key.get_ref() {
                "atomic" => scan.is_atomic = self.read_flag(key, item),
                "supports" => scan.supports = self.read_choices(key, item),
                _ => self.report_unknown_key(key, "[scan]", &keys::names(SCAN_KEYS)),
            }
        }
        self.require(name, table, SCAN_KEYS, "atomic");
        Some(scan)
    }
}

impl Validator<'_> {
    /// A request that ignored an argument would look like a violation.
    pub(super) fn check_scans(&mut self) {
        let (file, clients) = (self.system_file, &self.system_file.clients);
        let needs_requests = self.needs_client && clients.driver.is_none();
        if needs_requests && !clients.txn_steps.is_empty() && !clients.operations.contains_key("txn") {
            self.add_problem(None, "`txn_steps` needs `txn` under [client]".to_owned());
        }
        let ranges = [SCAN, DELETE_RANGE]
            .into_iter()
            .filter(|name| file.built_in_operation(name).is_some());
        let mut requests = ranges
            .filter_map(|name| clients.operations.get(name))
            .flat_map(|first| first.variants());
        let Some(scan) = &file.scan else {
            let line = requests.next().map(|request| request.text.line);
            if line.is_some() || clients.txn_steps.iter().any(|step| *step != TxnStep::Delete) {
                self.add_problem(line, "ranges need a [scan] table\nhint: add:\n  [scan]\n  atomic = true   # or false\n  supports = [\"bounds\"]".to_owned());
            }
            return;
        };
        let variables = [
            (Feature::Bounds, "start"),
            (Feature::Bounds, "end"),
            (Feature::Limit, "limit"),
            (Feature::Descending, "descending"),
        ];
        for request in requests {
            let f = &request.text.key;
            let declared = variables.iter().filter(|(feature, _)| {
                scan.supports.contains(feature) && (f == SCAN || *feature == Feature::Bounds)
            });
            let prefix = (!request.uses("start") || !request.uses("end")).then_some("key");
            if let Some(name) = declared
                .map(|(_, name)| *name)
                .chain(prefix)
                .find(|name| !request.uses(name))
            {
                self.add_problem(
                    Some(request.text.line),
                    format!(
                        "`{f}` does not use {{{{ {name} }}}}\nhint: use it, or change `supports` under [scan]"
                    ),
                );
            }
        }
        let problem = if [SCAN, DELETE_RANGE]
            .iter()
            .any(|name| file.built_in_operation(name).is_none())
            || file.own_workload(SCAN).is_some()
        {
            "[scan] reserves the names scan and delete_range; rename your own workload or operation"
        } else if needs_requests
            && !clients.operations.contains_key(SCAN)
            && !clients.txn_steps.contains(&TxnStep::Scan)
        {
            "[scan] needs `scan` under [client], or \"scan\" in `txn_steps`"
        } else if needs_requests
            && scan.supports.contains(&Feature::DeleteRange) != clients.operations.contains_key(DELETE_RANGE)
        {
            "`delete_range` under [client] and \"delete_range\" in `supports` need each other"
        } else if clients.create.is_some() || file.has_fixed_keys {
            "scans need new keys of their own, so they do not work with `create` or `fixed_keys`"
        } else {
            return;
        };
        self.add_problem(Some(scan.line), problem.to_owned());
    }
}
