//! What a request is for.

use perjury_system_file::SystemFile;
use perjury_workloads::operations::Kind;

/// Why a request was sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(
    missing_docs,
    reason = "these are the kinds of operations, and the keys of a system file"
)]
pub enum Purpose {
    Read,
    Watch,
    Write,
    Delete,
    Cas,
    Txn,
    Acquire,
    Release,
    Call,
    /// `setup`, `init` or `renew_login`.
    Setup,
    /// A line of a fault or of `[membership]`.
    Fault,
    Ready,
    Leader,
    Version,
    /// `integrity` or `replica_state`.
    DataCheck,
}

impl Purpose {
    /// The purpose of a key under `[client]`.
    pub fn of_operation(system_file: &SystemFile, f: &str) -> Self {
        if let Some(operation) = system_file.modelled(f) {
            return if operation.is_read() {
                Purpose::Read
            } else {
                Purpose::Call
            };
        }
        let mut finals = system_file.workloads.iter().flat_map(|table| &table.finals);
        match system_file.built_in_operation(f).map(|row| row.kind) {
            Some(Kind::Read) => Purpose::Read,
            Some(Kind::Watch) => Purpose::Watch,
            Some(Kind::Write) => Purpose::Write,
            Some(Kind::Delete) => Purpose::Delete,
            Some(Kind::Cas) => Purpose::Cas,
            Some(Kind::Txn) => Purpose::Txn,
            Some(Kind::Acquire) => Purpose::Acquire,
            Some(Kind::Release) => Purpose::Release,
            None if finals.any(|name| name == f) => Purpose::Read,
            _ => Purpose::Call,
        }
    }

    pub(crate) fn reads(self) -> bool {
        matches!(self, Purpose::Read | Purpose::Watch)
    }

    /// Whether its result is data, and not a yes or no.
    pub(crate) fn returns_data(self) -> bool {
        self.reads() || matches!(self, Purpose::Txn | Purpose::Call)
    }
}
