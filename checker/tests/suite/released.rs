//! The interface of release 0.1.0, item by item. If this file stops building, so do the programs of users: keep the old item,
//! as a deprecated alias if need be.

#![allow(deprecated, clippy::type_complexity)]

use std::collections::BTreeSet;
use std::num::NonZero;
use std::sync::Arc;
use std::time::Duration;

use perjury_checker::budget::{Budget, Spent};
use perjury_checker::formats::{Format, FormatError, Parsed, UnknownFormat, Unwritable};
use perjury_checker::generate::{Generator, Load, Plant, Recipe};
use perjury_checker::history::Problem;
use perjury_checker::levels::Level;
use perjury_checker::linearizability::{Flaw, Online, Proven, Watch};
use perjury_checker::models::{
    Access, Cell, CellAction, Counter, CounterAction, Decision, FencedLock, FencedLockAction, FifoQueue,
    Model, ModelName, ModelOptions, MultiRegister, Mutex, MutexAction, NilRead, Nondeterministic,
    NondeterministicModel, QueueAction, Refutation, Set, SetAction, Stack, UnknownModel, UnorderedQueue,
    Unsupported, VersionedAction, VersionedRegister, VersionedState,
};
use perjury_checker::quorum::{Delays, Promise, Staleness, Visibility};
use perjury_checker::verdict::{Order, Placed, Stuck};
use perjury_checker::{
    Completion, Event, EventKind, Finding, Function, History, HistoryBuilder, HistoryError, Key,
    Linearization, Method, Moment, Operation, Options, Outcome, Process, Quorum, Tag, Value, Verdict,
    Witness, check, counter, formats, generate, history, leases, levels, quorum, sets, unique_ids, verify,
};

/// Items that have a second path.
#[allow(unused_imports)]
mod other_paths {
    use perjury_checker::history::{
        Completion, Event, EventKind, Function, History, HistoryBuilder, HistoryError, Key, Moment,
        Operation, Outcome, Process, Quorum, Tag, Value,
    };
    use perjury_checker::linearizability::{Linearization, Method, Options, check, verify};
    use perjury_checker::verdict::{Finding, Verdict, Witness};
}

/// A struct can be built from exactly these fields.
macro_rules! record {
    ($name:ident { $($field:ident: $type:ty),* }) => {
        let _ = |$($field: $type),*| $name { $($field),* };
    };
}

/// An enum has exactly these variants.
macro_rules! variants {
    ($name:ident: $($variant:ident $(($($type:ty),*))?),*) => {
        $(let _ $(: fn($($type),*) -> $name)? = $name::$variant;)*
        let _ = |any: $name| match any { $($name::$variant { .. } => ()),* };
    };
}

#[test]
fn types_keep_their_fields_and_variants() {
    let _: fn(Budget) -> u64 = |whole| whole.states;
    let _: fn(Budget) -> u64 = |whole| whole.bytes;
    record! { Unwritable { index: u64, problem: String } }
    let _: fn(String) -> _ = UnknownFormat;
    record! { Parsed { history: History, options: ModelOptions, torn: Option<u64> } }
    record! { FormatError { line: u64, problem: String, mend: String } }
    record! { Recipe { load: Load, operations: u64, clients: u64, keys: u64, values: Option<u64>, unknown_permille: u64,
    plant: Option<Plant>, seed: u64 } }
    record! { HistoryError { index: u64, process: Process, problem: Problem } }
    record! { Quorum { epoch: u64, of: Vec<u16>, before: Vec<u16>, need: u16, tag: Option<Tag>, answers: Vec<(u16,
    Option<Tag>)>, stored: Vec<u16> } }
    let _: fn(u64, u16, u32) -> _ = Tag;
    record! { Event { index: u64, time: u64, process: Process, node: Option<Arc<str>>, kind: EventKind, f: Function,
    key: Option<Key>, value: Value, error: Option<Arc<str>>, observed: Option<Value>, version: Option<u64>,
    quorum: Option<Arc<Quorum>> } }
    record! { Moment { index: u64, time: u64 } }
    record! { Completion { outcome: Outcome, at: Option<Moment>, value: Value, error: Option<Arc<str>>,
    observed: Option<Value>, version: Option<u64>, quorum: Option<Arc<Quorum>>, node: Option<Arc<str>> } }
    record! { Operation { id: usize, process: u64, f: Function, key: Option<Key>, argument: Value, node: Option<Arc<str>>,
    invoked: Moment, completion: Completion } }
    record! { History { operations: Vec<Operation>, faults: Vec<Event> } }
    record! { Level { name: String, verdict: Verdict, reason: String } }
    record! { Linearization { key: Option<Key>, order: Vec<usize> } }
    record! { Proven { key: Option<Key>, at: Moment } }
    record! { Options { budget: Budget, threads: NonZero<usize>, method: Method, witnesses: usize, linearizations: bool,
    levels: bool } }
    let _ = FencedLock;
    let _ = Mutex;
    record! { ModelOptions { initial: Option<Value>, nil_read: NilRead } }
    let _: fn(String) -> _ = UnknownModel;
    let _: fn(UnorderedQueue) -> _ = Nondeterministic;
    let _ = FifoQueue;
    let _ = Stack;
    let _ = UnorderedQueue;
    let _ = Set;
    record! { VersionedAction { action: CellAction, version: Option<u64> } }
    record! { VersionedState { value: Value, version: i128, exact: bool } }
    record! { Refutation { core: Vec<usize>, what: String, sentence: String } }
    record! { Unsupported { operation: usize, reason: String } }
    record! { Staleness { quorums: (u16, u16, u16), behind: Vec<u64>, visibility: Vec<Visibility>, since_ns: Vec<u64> } }
    record! { Visibility { after_ns: u64, reads: u64, fresh: u64 } }
    record! { Delays { write: u64, acknowledge: u64, read: u64, respond: u64 } }
    record! { Finding { property: String, verdict: Verdict, sentence: String, method: String, operations: u64, states: u64,
    witnesses: Vec<Witness>, linearizations: Vec<Linearization>, levels: Vec<Level> } }
    record! { Witness { key: Option<Key>, operations: Vec<Operation>, culprit: Option<usize>, story: Vec<String>,
    orders: Vec<Order> } }
    record! { Order { start: Option<Value>, steps: Vec<Placed>, stuck: Vec<Stuck> } }
    record! { Placed { operation: usize, state: Value } }
    record! { Stuck { operation: usize, reason: String } }
    variants! { Spent: States(u64), Bytes(u64), Time }
    variants! { Format: Jsonl, Edn, Json, EtcdLog, KvLog }
    variants! { Plant: StaleRead, LostWrite, DirtyRead, Phantom, LostUpdate, DoubleGrant, StaleToken, Doubled, OutOfOrder }
    variants! { Load: Register, CasRegister, KeyValue, AppendList, MultiRegister, VersionedRegister, Mutex, FencedLock,
    Lease, FifoQueue, UnorderedQueue, Stack, Set, LinearizableSet, Counter, LinearizableCounter, UniqueIds }
    variants! { Problem: IndexDoesNotRise, IndexTooGreat, AlreadyOpen, NothingOpen, OtherFunction, OtherKey }
    variants! { Value: Nil, Bool(bool), Int(i64), Text(Arc<str>), List(Arc<[Value]>) }
    variants! { Function: Read, Write, Cas, Append, Delete, Increment, Add, Txn, Other(Arc<str>) }
    variants! { Process: Client(u64), Nemesis }
    variants! { EventKind: Invoke, Ok, Fail, Info }
    variants! { Outcome: Ok, Fail, Info }
    variants! { Flaw: Keys, Misplaced(usize), Missing(usize), RealTime(usize, usize), Illegal(usize) }
    variants! { Method: Cheapest, Search, Frontier, Zones, Lists, Own }
    variants! { CellAction: Read(Value), Write(Value), Cas(Value, Value), Differs(Value), Contradiction(Value),
    Append(Value) }
    variants! { NilRead: Absent, Unknown }
    variants! { CounterAction: Increment(i64), Read(i64) }
    variants! { FencedLockAction: Acquire(u64, Option<i64>), Release(u64) }
    variants! { Access: Read(Value, Value), Write(Value, Value) }
    variants! { MutexAction: Acquire, Release }
    variants! { ModelName: Register, CasRegister, AppendList, KeyValue, MultiRegister, VersionedRegister, Mutex, FencedLock,
    Lease, FifoQueue, UnorderedQueue, Stack, Set, LinearizableSet, Counter, LinearizableCounter, UniqueIds }
    variants! { QueueAction: Put(Value), Take(Value), Empty, TakeAny }
    variants! { SetAction: Add(Value), Remove(Value), Contains(Value, bool), Read(BTreeSet<Value>), Doubled(Value) }
    variants! { Decision: Legal, Illegal(Refutation) }
    variants! { Promise: Linearizable, Sequential, Regular, Eventual }
    variants! { Verdict: Valid, Unknown, Invalid }
}

#[test]
fn functions_keep_their_signatures() {
    let _: fn() -> Budget = Budget::unlimited;
    let _: fn(Budget, u64) -> Budget = Budget::with_states;
    let _: fn(Budget, u64) -> Budget = Budget::with_bytes;
    let _: fn(&Budget) -> bool = Budget::expired;
    let _: fn(&History, i64) -> Finding = counter::check;
    let _: fn(&Event, &mut Vec<u8>) = formats::write_event;
    let _: fn(Format, &Event, &mut Vec<u8>) -> Result<(), Unwritable> = Format::write;
    let _: [Format; 5] = Format::ALL;
    let _: fn(Format) -> &'static str = Format::name;
    let _: fn(Format) -> &'static str = Format::describe;
    let _: fn(&str) -> Option<Format> = Format::detect;
    let _: &[Plant] = &Plant::ALL;
    let _: fn(Plant) -> &'static str = Plant::name;
    let _: fn(Plant, Load) -> bool = Plant::fits;
    let _: &[Load] = &Load::ALL;
    let _: fn(Load) -> ModelName = Load::model;
    let _: fn(Load) -> bool = Load::draws_values;
    let _: fn(&Recipe) -> Vec<Event> = generate::linearizable;
    let _: fn(&mut [Event], u64, usize) -> Option<u64> = generate::make_stale;
    let _: fn(&Recipe) -> Generator = Generator::new;
    let _: fn(&Generator) -> Option<u64> = Generator::planted;
    let _: fn(&mut HistoryBuilder, Event) -> Result<(), HistoryError> = HistoryBuilder::push;
    let _: fn(HistoryBuilder) -> History = HistoryBuilder::finish;
    let _: fn(&Quorum, u16) -> bool = Quorum::is_replica;
    let _: fn(&Quorum) -> Vec<u16> = Quorum::represented;
    let _: fn(&Function) -> &str = Function::name;
    let _: &str = history::PRECONDITION_FAILED;
    let _: fn() -> Completion = Completion::pending;
    let _: fn(&Operation) -> u64 = Operation::returned;
    let _: fn(&Operation) -> bool = Operation::precondition_failed;
    let _: fn(&History) -> Finding = leases::check;
    let _: fn(&[Level]) -> Option<String> = levels::strongest;
    let _: fn(&History, &Cell, &[Linearization]) -> Result<(), Flaw> = verify;
    let _: fn(Cell) -> Online<Cell> = Online::new;
    let _: fn(&Online<Cell>) -> Option<&Proven> = Online::proven;
    let _: fn(Method) -> &'static str = Method::name;
    let _: fn(&History, &Cell, &Options) -> Finding = check;
    let _: fn() -> Cell = Cell::register;
    let _: fn() -> Cell = Cell::cas_register;
    let _: fn() -> Cell = Cell::append_list;
    let _: fn() -> Cell = Cell::key_value;
    let _: fn(Cell, Value) -> Cell = Cell::initial;
    let _: fn(Cell, NilRead) -> Cell = Cell::nil_read;
    let _: fn(i64) -> Counter = Counter::new;
    let _: fn(Value) -> MultiRegister = MultiRegister::new;
    let _: fn(MultiRegister, NilRead) -> MultiRegister = MultiRegister::nil_read;
    let _: &[ModelName] = &ModelName::ALL;
    let _: fn(ModelName) -> &'static str = ModelName::name;
    let _: fn(ModelName) -> &'static str = ModelName::describe;
    let _: fn(ModelName, &History, &ModelOptions, &Options) -> Finding = ModelName::check;
    let _: fn(Value) -> VersionedRegister = VersionedRegister::new;
    let _: fn(&str, &Operation) -> Unsupported = Unsupported::function;
    let _: fn(&Operation) -> Unsupported = Unsupported::value;
    let _: fn(&History, Promise) -> Option<Finding> = quorum::evidence;
    let _: fn(&History) -> Finding = quorum::regularity;
    let _: fn(&History) -> Finding = quorum::validity;
    let _: fn(&History, &Options) -> Finding = quorum::sequential_consistency;
    let _: fn(&Staleness) -> u64 = Staleness::reads;
    let _: fn(&Staleness, usize) -> f64 = Staleness::share;
    let _: fn(&Staleness, usize) -> f64 = Staleness::predicted;
    let _: fn(&Staleness) -> bool = Staleness::exceeds_prediction;
    let _: fn(&Staleness) -> String = Staleness::sentence;
    let _: [u64; 17] = quorum::VISIBILITY_NS;
    let _: fn(&Visibility) -> f64 = Visibility::share;
    let _: fn(&History) -> Option<Staleness> = quorum::staleness;
    let _: fn(usize, usize, &[Delays]) -> u64 = quorum::visible_after_ns;
    let _: fn(&History, Promise, &Options) -> Vec<Finding> = quorum::judge;
    let _: fn(&History) -> Finding = sets::check;
    let _: fn(&History) -> Finding = sets::check_every_read;
    let _: fn(&History) -> Finding = unique_ids::check;
    let _: fn(&Finding) -> Option<String> = Finding::still;
    let _: fn(&Witness) -> Vec<String> = Witness::orders_in_words;
    let _: fn(Budget, fn() -> bool) -> Budget = Budget::until;
    let _: fn(Budget, Duration, fn() -> Duration) -> Budget = Budget::within;
    let _ =
        |text: &[u8]| -> Result<Parsed, FormatError> { Format::Edn.read(text).or(formats::read(text, None)) };
    let _: fn(Vec<Event>) -> Result<History, HistoryError> = History::from_events;
    let _ = |quorum: &Quorum| -> Option<u16> { quorum.answered().next() };
    let _ = |order: &Linearization, history: &History| -> Option<String> { order.in_words(history).next() };
}

/// A user's own model, with only the methods that were required: a ticket that can be used once.
#[derive(Debug)]
struct Ticket;

impl Model for Ticket {
    type State = bool;
    type Action = ();

    fn name(&self) -> &str {
        "ticket"
    }
    fn init(&self) -> bool {
        false
    }
    fn action(&self, _: &Operation) -> Result<Option<()>, Unsupported> {
        Ok(Some(()))
    }
    fn step(&self, used: &bool, (): &()) -> Option<bool> {
        (!used).then_some(true)
    }
    fn describe(&self, used: &bool) -> Value {
        Value::Bool(*used)
    }
}

impl NondeterministicModel for Ticket {
    type State = bool;
    type Action = ();

    fn name(&self) -> &str {
        "ticket"
    }
    fn init(&self) -> Vec<bool> {
        vec![false]
    }
    fn action(&self, _: &Operation) -> Result<Option<()>, Unsupported> {
        Ok(Some(()))
    }
    fn step(&self, used: &bool, (): &()) -> Vec<bool> {
        Vec::from_iter(Model::step(self, used, &()))
    }
    fn describe(&self, used: &bool) -> Value {
        Value::Bool(*used)
    }
}

impl Watch for Ticket {
    fn feed(&mut self, _: &Event) -> Option<&Proven> {
        None
    }
}

#[test]
fn a_users_own_model_is_checked() -> Result<(), HistoryError> {
    for (uses, verdict) in [(1, Verdict::Valid), (2, Verdict::Invalid)] {
        let mut recorder = HistoryBuilder::default();
        for process in 0..uses {
            recorder.invoke(process, 2 * process, "use", "ticket", Value::Nil)?;
            recorder.complete(process, 2 * process + 1, Outcome::Ok, Value::Nil)?;
        }
        let (history, options) = (recorder.finish(), Options::default());
        assert_eq!(check(&history, &Ticket, &options).verdict, verdict);
        assert_eq!(
            check(&history, &Nondeterministic(Ticket), &options).verdict,
            verdict
        );
    }
    Ok(())
}
