//! `idempotent` under `[client]`: the operations that clients may resend.

use perjury_workloads::Property;

use super::check::Validator;
use super::{ClientTable, WorkloadTable};

/// The variable that is the same in all attempts of an operation.
pub const REQUEST_ID: &str = "request_id";

/// The built-in operations whose arguments are unique, so that a service can recognize a resend by them.
const UNIQUE: [&str; 3] = ["append", "add", "enqueue"];

/// Those whose arguments can repeat. All others only read, or depend on the state of their client.
const AMBIGUOUS: [&str; 5] = ["write", "delete", "cas", "increment", "txn"];

/// Validates an entry.
pub(super) fn operation(
    word: &str,
    workloads: &[WorkloadTable],
    modelled: &[&str],
) -> Result<String, String> {
    let own = workloads
        .iter()
        .flat_map(|table| &table.operations)
        .map(String::as_str);
    let known = Vec::from_iter(
        AMBIGUOUS
            .into_iter()
            .chain(UNIQUE)
            .chain(own)
            .chain(modelled.iter().copied()),
    );
    match known.contains(&word) {
        true => Ok(word.to_owned()),
        false => Err(format!(
            "{word:?} cannot be resent; expected one of: {}",
            known.join(", ")
        )),
    }
}

impl ClientTable {
    /// Whether `idempotent` lists an operation.
    pub fn is_idempotent(&self, operation: &str) -> bool {
        self.idempotent.iter().any(|name| name == operation)
    }
}

impl Validator<'_> {
    pub(super) fn check_idempotent(&mut self) {
        let clients = &self.system_file.clients;
        if clients.is_idempotent("enqueue")
            && self.system_file.modelled("enqueue").is_none()
            && !self.system_file.properties.contains(&Property::ExactlyOnce)
        {
            self.add_problem(
                None,
                "an idempotent `enqueue` needs promises = \"exactly-once\", or a duplicate would pass"
                    .to_owned(),
            );
        }
        for name in clients.idempotent.iter().filter(|_| clients.driver.is_none()) {
            let Some(operation) = clients.operations.get(name) else {
                if self.needs_client {
                    self.add_problem(
                        None,
                        format!("`idempotent` lists {name}, which [client] does not define"),
                    );
                }
                continue;
            };
            let modelled = self.system_file.modelled(name);
            for request in operation.variants() {
                let is_ambiguous = modelled.map_or(AMBIGUOUS.contains(&&**name), |one| {
                    !one.is_read() && !one.unique_arguments().any(|name| request.uses(name))
                });
                let what = if is_ambiguous
                    && !request.uses(REQUEST_ID)
                    && !self.system_file.takes_argument(request, super::SEQUENCE)
                {
                    "needs {{ request_id }}, or {{ process }} and {{ sequence }}, to be idempotent: otherwise a resend looks like a new operation"
                } else if request.uses("version") && modelled.is_none() {
                    "cannot be idempotent, because each attempt would read another {{ version }}"
                } else {
                    continue;
                };
                self.add_problem(Some(request.text.line), format!("`{name}` {what}"));
            }
        }
    }
}
