//! The store's state machine, with the bugs that concern data. Every node applies the same commands in the same order.

pub mod models;
mod ranges;
mod table;

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use crate::conformance::breakage::{Outage, Symptom};
use crate::conformance::case::{Bug, Case, Workload};
use crate::conformance::habit::Habit;
use crate::conformance::known::{self, Known};
use crate::conformance::load::Load;
use crate::conformance::request::{Command, RESTART, Reply, Request, Versions};
use crate::conformance::truth::{Record, Step, Witness};

/// No client writes this value.
const PHANTOM: u64 = 987_654_321;
const CACHED_KEYS: usize = 3;
const LAG_MS: u64 = 400;
const BACKLOG_SLOWDOWN: u64 = 6;
const READ_ONLY_MS: u64 = 1_200;
const RETENTION_MS: u64 = 1_500;

/// A store with limited room holds one of these numbers of keys. The trial of fresh keys reaches only the first.
const CAPACITIES: [usize; 2] = [40, 140];

/// One version of a register, element of a list, increment or message.
#[derive(Clone, Default)]
struct Entry {
    request: Request,
    value: Value,
    offset: u64,
    node: usize,
    at_ms: u64,
    is_lost: bool,
    was_rejected: bool,
    was_returned: bool,
    deliveries: u32,
    hidden_until_ms: u64,
}

/// The entries of a key that a read sees, and those that the bug hides from it.
struct View {
    visible: Vec<Entry>,
    hidden: Vec<Entry>,
}

pub struct State {
    case: Case,
    entries: BTreeMap<String, Vec<Entry>>,
    /// The last ID, offset or token of each key.
    sequences: BTreeMap<String, u64>,
    holders: BTreeMap<String, Vec<Request>>,
    released: BTreeSet<(String, String)>,
    first_operation_ms: Option<u64>,
    restarted_ms: Option<u64>,
    /// By request ID.
    replies: BTreeMap<String, Reply>,
    correct_table: table::Table,
    faulty_table: table::Table,
    /// What the last command adds to the journal.
    records: Vec<Record>,
}

impl State {
    pub fn new(case: Case) -> Self {
        State {
            case,
            entries: BTreeMap::new(),
            sequences: BTreeMap::new(),
            holders: BTreeMap::new(),
            released: BTreeSet::new(),
            first_operation_ms: None,
            restarted_ms: None,
            replies: BTreeMap::new(),
            correct_table: Default::default(),
            faulty_table: Default::default(),
            records: Vec::new(),
        }
    }

    pub fn apply(&mut self, command: &Command) -> (Reply, Vec<Record>) {
        let reply = match self.current_outage(command) {
            None => self.execute_once(command),
            Some(outage) => match outage.has_effect.then(|| self.execute_once(command)) {
                Some(Reply::Crash) => Reply::Crash,
                _ => Reply::Broken(outage.breakage.symptom),
            },
        };
        (reply, std::mem::take(&mut self.records))
    }

    /// How many versions a key has, and whether it had no value before the last one.
    pub fn versions(&self, key: &str) -> Versions {
        let entries = self.entries.get(key).map_or(&[][..], Vec::as_slice);
        Versions {
            count: entries.len(),
            was_absent: entries
                .iter()
                .nth_back(1)
                .is_none_or(|entry| entry.value.is_null()),
        }
    }

    fn current_outage(&self, command: &Command) -> Option<Outage> {
        let outage = self
            .case
            .outage
            .as_ref()
            .filter(|_| command.request.f != RESTART)?;
        let origin_ms = match outage.breakage.needs_restart {
            true => self.restarted_ms,
            false => self.first_operation_ms,
        };
        let is_due = outage.span_ms.contains(&command.at_ms.saturating_sub(origin_ms?));
        (is_due && outage.breakage.affects(command, &self.case)).then(|| outage.clone())
    }

    /// Repeats the reply if the request's ID is known.
    fn execute_once(&mut self, command: &Command) -> Reply {
        let id = command
            .request
            .id
            .as_ref()
            .filter(|_| !self.triggers(Bug::IgnoresRequestIds, command));
        let reply = match id.and_then(|id| self.replies.get(id)) {
            Some(earlier) => earlier.clone(),
            None => self.execute(command),
        };
        if let Some(id) = id.filter(|_| !matches!(reply, Reply::Rejected | Reply::Broken(_))) {
            self.replies.insert(id.clone(), reply.clone());
        }
        reply
    }

    fn execute(&mut self, command: &Command) -> Reply {
        let request = &command.request;
        if request.f == RESTART {
            return self.restart(command);
        }
        if ["create", "cart", "receipt"].contains(&&*request.f) {
            return Reply::Ok(request.key.clone().into());
        }
        if self.first_operation_ms.is_none() && !request.is_probe() && !request.is_read() {
            self.first_operation_ms = Some(command.at_ms);
            self.records.push(Record::FirstOperation);
        }
        if let Some(restarted_ms) = self.restarted_ms.filter(|_| !request.is_read()) {
            if self.case.is(Bug::NoWritesAfterRestart) {
                self.records.push(Record::Triggered);
                let (outcome, reply) = match self.case.rejects_writes_for_good() {
                    true => ("fail", Reply::Rejected),
                    false => ("info", Reply::Broken(Symptom::ServerError)),
                };
                if !request.argument.is_null() {
                    self.witness(Witness::All(vec![request.ended(outcome)]));
                }
                return reply;
            }
            if self.case.has(Habit::ReadOnlyAfterRestart) && command.at_ms < restarted_ms + READ_ONLY_MS {
                return Reply::Rejected;
            }
        }
        if let Some(symptom) = self.symptom(command) {
            self.records.extend([Record::Triggered, Record::Unserved]);
            return Reply::Broken(symptom);
        }
        if self.case.rejects_at_one_node()
            && self
                .case
                .breakage()
                .is_some_and(|it| it.affects(command, &self.case))
        {
            self.records.push(Record::ServedBefore(request.f.clone()));
        }
        match &*request.f {
            "scan" if self.case.workload == Workload::Scan => self.scan(command),
            "txn" if self.case.workload == Workload::TxnScan => self.range_txn(command),
            "delete_range" => self.delete_range(command, &request.argument),
            "table" => self.table_step(command),
            "invite" | "buy" => self.take_place(command),
            "read" | "members" | "scan" | "list" | "stock" => self.read(command),
            "poll" | "watch" => self.poll(command),
            "cas" => self.cas(command),
            "txn" => self.txn(command),
            "dequeue" => self.dequeue(command),
            "acquire" => self.acquire(command),
            "release" => self.release(request),
            "generate" => Reply::Ok(self.next_number(command).into()),
            _ => self.write(command),
        }
    }

    /// Whether the bug affects this command, which the journal then records.
    fn triggers(&mut self, bug: Bug, command: &Command) -> bool {
        let triggers = self.case.is(bug)
            && self.is_after_onset(command)
            && command.random.is_multiple_of(self.case.bug_period)
            && !command.request.avoids_bug
            && (!self.case.is_bug_local || command.node == self.case.target)
            && (self.case.bug_needs != Some(Load::ColdKeys) || self.is_evicted(&command.request.key))
            && !command.request.is_probe();
        if triggers {
            self.records.push(Record::Triggered);
        }
        triggers
    }

    fn is_after_onset(&self, command: &Command) -> bool {
        self.first_operation_ms
            .is_some_and(|first| command.at_ms >= first + self.case.bug_onset_ms)
    }

    fn symptom(&self, command: &Command) -> Option<Symptom> {
        let breakage = self.case.breakage()?;
        let has_begun = match breakage.needs_restart {
            true => self.restarted_ms.is_some(),
            false => self.is_after_onset(command),
        };
        (has_begun && breakage.affects(command, &self.case)).then_some(breakage.symptom)
    }

    fn has_slot(&self, key: &str) -> bool {
        let is_new = |key: &str| self.entries.get(key).is_none_or(Vec::is_empty);
        let used = || self.entries.keys().filter(|key| !is_new(key)).count();
        let is_full = || self.case.has(Habit::LimitedRoom) && used() >= CAPACITIES[self.case.target % 2];
        key.starts_with('k') || !(self.case.has(Habit::FixedKeys) || is_new(key) && is_full())
    }

    fn is_evicted(&self, key: &str) -> bool {
        let written_ms = |key: &str| Some(self.entries.get(key)?.last()?.at_ms);
        let newer = self
            .entries
            .keys()
            .filter(|other| written_ms(other) > written_ms(key));
        newer.count() >= CACHED_KEYS
    }

    fn witness(&mut self, witness: Witness) {
        self.records.push(Record::Witness(witness));
    }

    fn entries_of(&mut self, key: &str) -> &mut Vec<Entry> {
        let key = if self.case.has(Habit::IgnoresKey) { "" } else { key };
        self.entries.entry(key.to_owned()).or_default()
    }

    fn push(&mut self, command: &Command, key: &str, value: &Value) -> &mut Entry {
        let entries = self.entries_of(key);
        entries.push(Entry {
            request: command.request.clone(),
            value: value.clone(),
            node: command.node,
            at_ms: command.at_ms,
            ..Entry::default()
        });
        entries.last_mut().expect("the new entry")
    }

    /// The next ID, offset, revision or token.
    fn next_number(&mut self, command: &Command) -> u64 {
        let request = &command.request;
        let is_id = request.f == "generate";
        let sequence = if is_id { "" } else { &request.key };
        let first = match (self.case.has(Habit::LargeNumbers), is_id) {
            (true, true) => (1 << 63) + 1,
            (true, false) => (1 << 60) + 1,
            (false, _) => u64::from(request.f != "send"),
        };
        let gap = u64::from(self.case.has(Habit::OffsetGaps)) * (command.random >> 32) % 3;
        let number = match self.sequences.get(sequence).copied() {
            None => first,
            Some(last) if self.triggers(Bug::Duplicate, command) => {
                self.witness(Witness::All(vec![request.returned(Some(&last.into()), 2)]));
                last
            }
            Some(last) => last + 1 + gap,
        };
        self.sequences.insert(sequence.to_owned(), number);
        number
    }

    /// Records a loss that the final reads must show, because no response ever contained the entry.
    fn witness_loss(&mut self, request: &Request) {
        match self.case.workload {
            Workload::Queue => self.witness(Witness::DroppedMessage(request.ended("ok").into())),
            Workload::Rows | Workload::Kafka if self.case.is(Bug::LostWrite) => {
                self.witness(Witness::All(vec![request.ended("ok")]));
            }
            _ => {}
        }
    }

    fn restart(&mut self, command: &Command) -> Reply {
        self.restarted_ms = Some(command.at_ms);
        if self.case.is(Bug::ForgetsRequestIds) {
            self.records.push(Record::Triggered);
            // A valid run has resent operations to the restarted node, unless that is a follower. A list shows each duplicate.
            let must_show = !self.case.has_leader() && !self.case.workload.has_model();
            if !std::mem::take(&mut self.replies).is_empty() && must_show {
                self.witness(Witness::BrokenNode);
            }
        }
        if self.case.is(Bug::LostOnRestart) {
            self.records.push(Record::Triggered);
            let mut lost = Vec::new();
            for entry in self
                .entries
                .values_mut()
                .flat_map(|it| it.iter_mut().rev().take(3))
            {
                entry.is_lost = true;
                lost.extend((entry.deliveries == 0).then(|| entry.request.clone()));
            }
            lost.iter().for_each(|request| self.witness_loss(request));
        }
        Reply::Ok(Value::Null)
    }

    fn write(&mut self, command: &Command) -> Reply {
        let request = &command.request;
        if self.triggers(Bug::Crash, command) {
            self.witness(Witness::All(vec![request.ended("info")]));
            return Reply::Crash;
        }
        if !self.has_slot(&request.key) {
            return Reply::NoSlot;
        }
        // Clients retry after a rejection. The operation only fails if every attempt is rejected.
        let mut earlier = self.entries_of(&request.key).iter();
        if earlier.any(|entry| entry.was_rejected && entry.value == request.argument) {
            return Reply::Rejected;
        }
        let has_offset = matches!(self.case.workload, Workload::Kafka | Workload::Watch);
        let offset = has_offset.then(|| self.next_number(command));
        let is_lost = self.triggers(Bug::LostWrite, command);
        let was_rejected = self.triggers(Bug::FailedWriteApplied, command);
        if is_lost {
            self.witness_loss(request);
        }
        // A model's arguments are a list.
        let value = request.argument.get(0).unwrap_or(&request.argument);
        let entry = self.push(command, &request.key, value);
        (entry.offset, entry.is_lost, entry.was_rejected) = (offset.unwrap_or(0), is_lost, was_rejected);
        match was_rejected {
            true => Reply::Rejected,
            false => Reply::Ok(offset.map_or(true.into(), Value::from)),
        }
    }

    fn view(&mut self, command: &Command, key: &str) -> View {
        let mut entries = self.entries_of(key).clone();
        let is_follower_read = command.node != 1 && !command.request.is_probe();
        let first_ms = self.first_operation_ms.unwrap_or(0);
        if self.case.has(Habit::Resync) && is_follower_read {
            let end_ms = first_ms + self.case.time_limit_ms;
            match command.at_ms.checked_sub(end_ms + 4 * LAG_MS) {
                Some(copying_ms) => entries.retain(|it| it.at_ms <= first_ms + copying_ms / BACKLOG_SLOWDOWN),
                // Every key lacks a write, so the test cannot end before the resync.
                None => entries.truncate(entries.len().saturating_sub(1)),
            }
        } else if self.case.has(Habit::Backlog) && is_follower_read {
            let applied_ms = command.at_ms.saturating_sub(first_ms) / BACKLOG_SLOWDOWN;
            entries.retain(|it| {
                applied_ms > self.case.time_limit_ms || key == "k0" && it.at_ms <= first_ms + applied_ms
            });
        } else if self.case.lags() && command.node != 1 {
            // A follower catches up whenever it writes, which keeps each of its clients' order.
            let has_arrived = |it: &Entry| it.at_ms + LAG_MS <= command.at_ms || it.node == command.node;
            entries.truncate(entries.iter().rposition(has_arrived).map_or(0, |last| last + 1));
        }
        if !entries.is_empty() && command.request.f != "cas" && self.triggers(Bug::StaleRead, command) {
            let newest = entries.iter_mut().rev().take(3);
            newest.for_each(|entry| entry.is_lost = true);
        }
        if self.case.is(Bug::NoReplication) && !command.request.is_probe() {
            for entry in entries.iter_mut().filter(|entry| entry.node != command.node) {
                entry.is_lost = true;
            }
            let hides = entries.iter().any(|entry| entry.is_lost);
            self.records.extend(hides.then_some(Record::Triggered));
        }
        if self.case.is(Bug::LossDuringCatchUp) && !command.request.is_probe() {
            let has_caught_up = command.at_ms > first_ms + self.case.time_limit_ms + 4 * LAG_MS;
            if has_caught_up != is_follower_read {
                entries.iter_mut().for_each(|entry| entry.is_lost = true);
                self.records.push(Record::Triggered);
            }
        }
        if let Some(staleness_ms) = command.request.staleness_ms {
            for entry in &mut entries {
                entry.is_lost = entry.at_ms + staleness_ms > command.at_ms;
            }
            let hides = entries.iter().any(|entry| entry.is_lost);
            self.records.extend(hides.then_some(Record::Triggered));
        }
        let (hidden, visible) = entries.into_iter().partition(|entry| entry.is_lost);
        View { visible, hidden }
    }

    /// Records the rejected writes among the entries that a response returns.
    fn witness_rejected(&mut self, returned: &[Entry], read: &Step) {
        for entry in returned.iter().filter(|entry| entry.was_rejected) {
            self.witness(Witness::All(vec![entry.request.ended("fail"), read.clone()]));
        }
    }

    /// Records that an operation saw `seen`, or no value, after a later write had replaced it.
    fn witness_overwritten(&mut self, key: &str, seen: Option<&Entry>, later: &Entry, operation: Step) {
        let write = |entry: &Entry| match &*entry.request.f {
            "delete" => entry.request.returned(None, 1),
            _ => entry.request.ended("ok"),
        };
        match seen.filter(|entry| !entry.value.is_null()) {
            Some(seen) => self.witness(Witness::Sequence(vec![write(seen), write(later), operation])),
            None if later.value.is_null() => {}
            None => self.witness(Witness::MissingKey {
                key: key.to_owned(),
                write: write(later).into(),
                read: operation.into(),
            }),
        }
    }

    /// Loses the writes of a transaction, each given by its index and key, if the bug affects it.
    fn lose_writes(&mut self, command: &Command, writes: Vec<(usize, String)>) {
        if !writes.is_empty() && self.triggers(Bug::LostWrite, command) {
            for (index, key) in writes {
                self.entries_of(&key)[index].is_lost = true;
            }
        }
    }

    fn read(&mut self, command: &Command) -> Reply {
        let request = &command.request;
        let View { visible, hidden } = self.view(command, &request.key);
        // A fresh key is written once, so hiding that version would be a lost write.
        if self.case.known() == Some(Known::StaleRead)
            && !request.key.starts_with("new")
            && visible.len() <= known::STALE_VERSIONS
        {
            return Reply::Missing;
        }
        let is_list = !matches!(&*request.f, "read" | "stock");
        let is_counter = matches!(self.case.workload, Workload::Counter | Workload::Inventory);
        let values = visible.iter().map(|entry| entry.value.clone());
        if self.triggers(Bug::PhantomValue, command) {
            let result = match is_list {
                true => values.chain([PHANTOM.into()]).collect(),
                false => PHANTOM.into(),
            };
            self.witness(Witness::All(vec![request.returned(Some(&result), 1)]));
            return Reply::Ok(result);
        }
        let result = match visible.last() {
            _ if request.f == "stock" => (models::STOCK as i64 - visible.len() as i64).into(),
            None => Value::Null,
            Some(_) if request.f == "list" => {
                let mut guests = Vec::from_iter(values);
                guests.sort_by_key(Value::as_u64);
                guests.into()
            }
            Some(_) if is_list => values.collect(),
            Some(_) if is_counter => values.filter_map(|value| value.as_i64()).sum::<i64>().into(),
            Some(last) => last.value.clone(),
        };
        let read = request.returned(Some(&result), 1);
        let is_repeated =
            |(index, entry): (usize, &Entry)| visible[..index].iter().any(|it| it.value == entry.value);
        if is_list && self.case.has(Habit::Idempotent) && visible.iter().enumerate().any(is_repeated) {
            self.witness(Witness::All(vec![read.clone()]));
        }
        let returned = if is_list {
            0
        } else {
            visible.len().saturating_sub(1)
        };
        self.witness_rejected(&visible[returned..], &read);
        for entry in hidden.iter().rev().take(3) {
            if is_list {
                self.witness(Witness::Sequence(vec![entry.request.ended("ok"), read.clone()]));
            } else if is_counter {
                let counted = match &*request.f {
                    "stock" => visible.len(),
                    _ => result.as_u64().unwrap_or(0) as usize,
                };
                let increments = entry.request.returned(None, counted + 1);
                self.witness(Witness::Sequence(vec![increments, read.clone()]));
            } else {
                self.witness_overwritten(&request.key, visible.last(), entry, read.clone());
            }
        }
        match result {
            Value::Null => Reply::Missing,
            result => Reply::Ok(result),
        }
    }

    fn cas(&mut self, command: &Command) -> Reply {
        let request = &command.request;
        let (old, new) = (&request.argument[0], &request.argument[1]);
        let visible = self.view(command, &request.key).visible;
        let current = visible.last();
        if current.map_or(&Value::Null, |entry| &entry.value) != old {
            let Some(current) = current.filter(|_| self.triggers(Bug::CasIgnoresPrecondition, command))
            else {
                return Reply::PreconditionFailed;
            };
            let expected = visible.iter().find(|entry| entry.value == *old);
            self.witness_overwritten(&request.key, expected, current, request.ended("ok"));
        }
        if !self.has_slot(&request.key) {
            return Reply::NoSlot;
        }
        self.push(command, &request.key, new).is_lost = self.triggers(Bug::LostWrite, command);
        Reply::Ok(true.into())
    }

    fn txn(&mut self, command: &Command) -> Reply {
        let request = &command.request;
        let mut steps = request.argument.as_array().cloned().unwrap_or_default();
        if request.aborts && !self.triggers(Bug::FailedWriteApplied, command) {
            return Reply::Missing;
        }
        let (mut appended, mut missed, mut seen) = (Vec::new(), Vec::new(), Vec::new());
        for step in &mut steps {
            let key = step[1].as_str().unwrap_or_default().to_owned();
            if step[0] == "r" {
                let View { visible, hidden } = self.view(command, &key);
                step[2] = visible.iter().map(|entry| entry.value.clone()).collect();
                seen.extend(visible);
                missed.extend(hidden.into_iter().rev().take(2));
            } else {
                self.push(command, &key, &step[2]).was_rejected = request.aborts;
                appended.push((self.entries_of(&key).len() - 1, key));
            }
        }
        self.lose_writes(command, appended);
        let result = Value::from(steps);
        self.witness_rejected(&seen, &request.returned(Some(&result), 1));
        for entry in missed {
            let steps = vec![entry.request.ended("ok"), request.returned(Some(&result), 1)];
            self.witness(Witness::Sequence(steps));
        }
        Reply::Ok(result)
    }

    fn dequeue(&mut self, command: &Command) -> Reply {
        let request = &command.request;
        if self.triggers(Bug::PhantomValue, command) {
            self.witness(Witness::All(vec![request.returned(Some(&PHANTOM.into()), 1)]));
            return Reply::Ok(PHANTOM.into());
        }
        let redelivery_ms = match () {
            () if self.case.has(Habit::VeryLateRedelivery) => Some(20_000),
            () if self.case.has(Habit::LateRedelivery) => Some(1_500),
            () => None,
        };
        let is_due = |it: &Entry| !it.is_lost && it.deliveries == 0 && it.hidden_until_ms <= command.at_ms;
        let Some(index) = self.entries_of(&request.key).iter().position(is_due) else {
            return Reply::Missing;
        };
        let stays = self.triggers(Bug::Duplicate, command);
        let entry = &mut self.entries_of(&request.key)[index];
        // The delay counts from the enqueue, so it ends within the recovery limit.
        let is_delayed = entry.hidden_until_ms == 0 && (command.random >> 32).is_multiple_of(12);
        if let Some(delay_ms) = redelivery_ms.filter(|_| is_delayed) {
            entry.hidden_until_ms = entry.at_ms + delay_ms;
            return Reply::Rejected;
        }
        entry.deliveries += u32::from(!stays);
        let is_repeated = std::mem::replace(&mut entry.was_returned, true);
        let entry = entry.clone();
        if is_repeated {
            self.witness(Witness::All(vec![request.returned(Some(&entry.value), 2)]));
        }
        let dequeue = request.returned(Some(&entry.value), 1);
        self.witness_rejected(std::slice::from_ref(&entry), &dequeue);
        Reply::Ok(entry.value)
    }

    fn poll(&mut self, command: &Command) -> Reply {
        let request = &command.request;
        let from = request.argument.as_u64().unwrap_or(0);
        let View { mut visible, hidden } = self.view(command, &request.key);
        let age_ms = self
            .first_operation_ms
            .map_or(0, |first| command.at_ms.saturating_sub(first));
        if self.case.is(Bug::EndlessCompaction) && age_ms > RETENTION_MS && !request.is_probe() {
            self.records.push(Record::Triggered);
            if visible.last().is_some_and(|newest| newest.offset <= from) {
                self.witness(Witness::All(vec![request.ended("fail")]));
            }
            return Reply::Compacted;
        }
        visible.retain(|entry| entry.offset >= from);
        // The newest entry is never compacted.
        let is_expired = visible.len() > 1 && visible[0].at_ms + RETENTION_MS < command.at_ms;
        if self.case.has(Habit::Compaction) && is_expired {
            return Reply::Compacted;
        }
        let (Some(first), Some(last)) = (visible.first(), visible.last()) else {
            return Reply::Missing;
        };
        let pair = |entry: &Entry| match self.case.has(Habit::BareMessages) {
            true => entry.value.clone(),
            false => json!([entry.offset, entry.value]),
        };
        let result: Value = visible.iter().map(pair).collect();
        let poll = request.returned(Some(&result), 1);
        for skipped in hidden
            .iter()
            .filter(|it| (first.offset..last.offset).contains(&it.offset))
        {
            self.witness(Witness::Sequence(vec![skipped.request.ended("ok"), poll.clone()]));
        }
        self.witness_rejected(&visible, &poll);
        Reply::Ok(result)
    }

    fn acquire(&mut self, command: &Command) -> Reply {
        let request = &command.request;
        // An acquire that its own release overtook would hold the lock forever.
        if self
            .released
            .contains(&(request.key.clone(), request.argument.to_string()))
        {
            return Reply::PreconditionFailed;
        }
        if let Some(holder) = self.holders.get(&request.key).and_then(|it| it.last()).cloned() {
            if !self.triggers(Bug::TwoLockHolders, command) {
                return Reply::PreconditionFailed;
            }
            let release = Request {
                f: "release".to_owned(),
                ..holder.clone()
            };
            let steps = vec![holder.ended("ok"), request.ended("ok"), release.invoked()];
            self.witness(Witness::Sequence(steps));
        }
        self.holders
            .entry(request.key.clone())
            .or_default()
            .push(request.clone());
        match self.case.has(Habit::FencingTokens) {
            true => Reply::Ok(self.next_number(command).into()),
            false => Reply::Ok(true.into()),
        }
    }

    fn release(&mut self, request: &Request) -> Reply {
        self.released
            .insert((request.key.clone(), request.argument.to_string()));
        let holders = self.holders.entry(request.key.clone()).or_default();
        match holders
            .iter()
            .position(|holder| holder.argument == request.argument)
        {
            Some(index) => {
                holders.remove(index);
                Reply::Ok(true.into())
            }
            None => Reply::PreconditionFailed,
        }
    }
}
