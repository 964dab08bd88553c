//! Models by name, for command lines and configuration files.

use std::borrow::Cow;
use std::fmt;
use std::str::FromStr;

use super::{
    Cell, Counter, FencedLock, FifoQueue, MultiRegister, Mutex, NilRead, Nondeterministic, Stack,
    UnorderedQueue, VersionedRegister,
};
use crate::anomaly::Classified;
use crate::history::{Completion, Function, History, Operation, Outcome, Value};
use crate::linearizability::{Options, classify};
use crate::messaging::queues;
use crate::recorded::finals;
use crate::verdict::{Finding, Verdict};
use crate::words;

/// The name of a bundled model, or of a checker that needs no model.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ModelName {
    /// [`Cell::register`].
    Register,
    /// [`Cell::cas_register`].
    CasRegister,
    /// [`Cell::append_list`].
    AppendList,
    /// [`Cell::key_value`].
    KeyValue,
    /// [`MultiRegister`].
    MultiRegister,
    /// [`VersionedRegister`].
    VersionedRegister,
    /// [`Mutex`].
    Mutex,
    /// [`FencedLock`].
    FencedLock,
    /// [`crate::leases::check`].
    Lease,
    /// [`FifoQueue`].
    FifoQueue,
    /// [`UnorderedQueue`].
    UnorderedQueue,
    /// [`Stack`].
    Stack,
    /// [`crate::sets::check`].
    Set,
    /// [`super::Set`].
    LinearizableSet,
    /// [`crate::counter::check`].
    Counter,
    /// [`super::Counter`].
    LinearizableCounter,
    /// [`crate::unique_ids::check`].
    UniqueIds,
}

impl ModelName {
    /// Every name.
    pub const ALL: [ModelName; 17] = [
        ModelName::Register,
        ModelName::CasRegister,
        ModelName::AppendList,
        ModelName::KeyValue,
        ModelName::MultiRegister,
        ModelName::VersionedRegister,
        ModelName::Mutex,
        ModelName::FencedLock,
        ModelName::Lease,
        ModelName::FifoQueue,
        ModelName::UnorderedQueue,
        ModelName::Stack,
        ModelName::Set,
        ModelName::LinearizableSet,
        ModelName::Counter,
        ModelName::LinearizableCounter,
        ModelName::UniqueIds,
    ];

    /// Returns the name used on the command line.
    pub fn name(self) -> &'static str {
        match self {
            ModelName::Register => "register",
            ModelName::CasRegister => "cas-register",
            ModelName::AppendList => "append-list",
            ModelName::KeyValue => "key-value",
            ModelName::MultiRegister => "multi-register",
            ModelName::VersionedRegister => "versioned-register",
            ModelName::Mutex => "mutex",
            ModelName::FencedLock => "fenced-lock",
            ModelName::Lease => "lease",
            ModelName::FifoQueue => "fifo-queue",
            ModelName::UnorderedQueue => "unordered-queue",
            ModelName::Stack => "stack",
            ModelName::Set => "set",
            ModelName::LinearizableSet => "linearizable-set",
            ModelName::Counter => "counter",
            ModelName::LinearizableCounter => "linearizable-counter",
            ModelName::UniqueIds => "unique-ids",
        }
    }

    /// Returns a one-line description.
    pub fn describe(self) -> &'static str {
        match self {
            ModelName::Register => "one value per key: read, write; linearizability",
            ModelName::CasRegister => "one value per key: read, write, cas; linearizability",
            ModelName::AppendList => "one list per key: append, read the whole list; linearizability",
            ModelName::KeyValue => "one value per key: read, write, cas, append, delete; linearizability",
            ModelName::MultiRegister => "transactions that read and write registers; linearizability",
            ModelName::VersionedRegister => {
                "one versioned value per key: read, write, cas, delete; linearizability"
            }
            ModelName::Mutex => "a lock: acquire, release; linearizability",
            ModelName::FencedLock => "a lock with fencing tokens: acquire, release; linearizability",
            ModelName::Lease => "a lock that expires: acquire, renew, release; mutual exclusion",
            ModelName::FifoQueue => "first in, first out: enqueue, dequeue; linearizability",
            ModelName::UnorderedQueue => {
                "exactly-once delivery in any order: enqueue, dequeue; linearizability"
            }
            ModelName::Stack => "last in, first out: push, pop; linearizability",
            ModelName::Set => "a grow-only set: add, read; no lost, duplicated or phantom elements",
            ModelName::LinearizableSet => "add, remove, contains, read all elements; linearizability",
            ModelName::UniqueIds => "generate: no duplicate ids",
            ModelName::Counter => "increment, read: every read is within the bounds set by the increments",
            ModelName::LinearizableCounter => "increment, read the sum; linearizability",
        }
    }

    /// Returns the names of the supported operations.
    pub fn functions(self) -> &'static [&'static str] {
        match self {
            ModelName::Register => &["read", "write"],
            ModelName::CasRegister => &["read", "write", "cas"],
            ModelName::AppendList => &["read", "append"],
            ModelName::KeyValue => &["read", "write", "cas", "append", "delete"],
            ModelName::MultiRegister => &["txn"],
            ModelName::VersionedRegister => &["read", "write", "cas", "delete"],
            ModelName::Mutex | ModelName::FencedLock => &["acquire", "release"],
            ModelName::Lease => &["acquire", "renew", "release"],
            ModelName::FifoQueue | ModelName::UnorderedQueue => &["enqueue", "dequeue", "drain"],
            ModelName::Stack => &["push", "pop"],
            ModelName::Set => &["add", "read"],
            ModelName::LinearizableSet => &["add", "remove", "contains", "read"],
            ModelName::Counter | ModelName::LinearizableCounter => &["increment", "add", "read"],
            ModelName::UniqueIds => &["generate"],
        }
    }

    /// Whether it knows all of these.
    pub(super) fn knows_all(self, functions: &[&Function]) -> bool {
        let known = self.functions();
        functions.iter().all(|function| known.contains(&function.name()))
    }

    /// The models that know an operation, by their names.
    pub(crate) fn that_know(function: &str) -> Vec<&'static str> {
        let know = |model: &ModelName| model.functions().contains(&function);
        ModelName::ALL
            .into_iter()
            .filter(know)
            .map(ModelName::name)
            .collect()
    }

    /// Checks a history against this model. An empty history is `unknown`.
    pub fn check(self, history: &History, model: &ModelOptions, options: &Options) -> Finding {
        self.classify(history, model, options).finding
    }

    pub(crate) fn classify(self, history: &History, model: &ModelOptions, options: &Options) -> Classified {
        let finding = self.dispatch(history, model, options);
        if finding.verdict != Verdict::Valid || !history.operations.is_empty() {
            return finding;
        }
        Finding {
            verdict: Verdict::Unknown,
            sentence: words::describe_undecided(&["the history has no operations".to_owned()]),
            ..finding.finding
        }
        .into()
    }

    fn dispatch(self, history: &History, model: &ModelOptions, options: &Options) -> Classified {
        let cell = |cell: Cell| {
            let cell = cell.nil_read(model.nil_read);
            let cell = match &model.initial {
                Some(initial) => cell.initial(initial.clone()),
                None => cell,
            };
            classify(history, &cell, options)
        };
        let known = match self {
            ModelName::Set
            | ModelName::LinearizableSet
            | ModelName::Counter
            | ModelName::LinearizableCounter
            | ModelName::VersionedRegister => without_nil_reads(history, model.nil_read),
            // The others read no value, or know themselves what `nil` says.
            _ => Cow::Borrowed(history),
        };
        let history = &*known;
        let initial = model.initial.clone().unwrap_or_default();
        let sum = match initial {
            Value::Int(sum) => sum,
            Value::Nil => 0,
            ref other if matches!(self, ModelName::Counter | ModelName::LinearizableCounter) => {
                let sentence = words::describe_undecided(&[format!(
                    "the initial value of a counter must be an integer, not {other}"
                )]);
                return Finding::new("counter", Verdict::Unknown, sentence, String::new()).into();
            }
            _ => 0,
        };
        match self {
            ModelName::Register => cell(Cell::register()),
            ModelName::CasRegister => cell(Cell::cas_register()),
            ModelName::AppendList => cell(Cell::append_list()),
            ModelName::KeyValue => cell(Cell::key_value()),
            ModelName::MultiRegister => {
                let registers = MultiRegister::new(initial).nil_read(model.nil_read);
                classify(history, &registers, options)
            }
            ModelName::VersionedRegister => classify(history, &VersionedRegister::new(initial), options),
            ModelName::Mutex => classify(history, &Mutex, options),
            ModelName::FencedLock => classify(history, &FencedLock, options),
            ModelName::Lease => crate::leases::check_within(history, &options.budget),
            ModelName::FifoQueue => {
                queues::check_linearizable(history, true, |history| classify(history, &FifoQueue, options))
            }
            ModelName::UnorderedQueue => queues::check_linearizable(history, false, |history| {
                classify(history, &Nondeterministic(UnorderedQueue), options)
            }),
            ModelName::Stack => classify(history, &Stack, options),
            ModelName::LinearizableSet => classify(history, &super::Set, options),
            ModelName::UniqueIds => crate::unique_ids::check_within(history, &options.budget),
            ModelName::Set => finals::check_set(history, &options.budget),
            ModelName::Counter => crate::counter::classify(history, sum, &options.budget),
            ModelName::LinearizableCounter => classify(history, &Counter::new(sum), options),
        }
    }
}

/// The history without what reads of `nil` completed with, where that says nothing.
fn without_nil_reads(history: &History, nil_read: NilRead) -> Cow<'_, History> {
    let silent = |operation: &Operation| {
        let Completion { outcome, value, .. } = &operation.completion;
        nil_read == NilRead::Unknown
            && operation.f == Function::Read
            && (*outcome, value) == (Outcome::Ok, &Value::Nil)
    };
    if !history.operations.iter().any(silent) {
        return Cow::Borrowed(history);
    }
    let mut history = history.clone();
    for operation in history
        .operations
        .iter_mut()
        .filter(|operation| silent(operation))
    {
        operation.completion = Completion::pending();
    }
    Cow::Owned(history)
}

/// The initial value of a model, and how it interprets reads of `nil`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ModelOptions {
    /// The initial value, for models that have one. `None` selects the model's default.
    pub initial: Option<Value>,
    /// The meaning of a read of `nil`.
    pub nil_read: NilRead,
}

/// The error for an unknown model name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnknownModel(pub String);

impl fmt::Display for UnknownModel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names = ModelName::ALL.map(ModelName::name).join(", ");
        write!(f, "unknown model {:?}; expected one of: {names}", self.0)
    }
}

impl std::error::Error for UnknownModel {}

impl FromStr for ModelName {
    type Err = UnknownModel;

    fn from_str(name: &str) -> Result<Self, UnknownModel> {
        let known = match name {
            "cas" => Some(ModelName::CasRegister),
            "append" => Some(ModelName::AppendList),
            "kv" => Some(ModelName::KeyValue),
            "queue" => Some(ModelName::FifoQueue),
            "bag" => Some(ModelName::UnorderedQueue),
            _ => ModelName::ALL.into_iter().find(|model| model.name() == name),
        };
        known.ok_or_else(|| UnknownModel(name.to_owned()))
    }
}

impl fmt::Display for ModelName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
