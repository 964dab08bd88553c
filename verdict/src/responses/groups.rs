//! Finds the unusual forms among those that were taken to mean the same.
//!
//! These rules are frozen: only the user knows what a field means. Fix a false positive by deleting an exception or by doubting both
//! forms, and leave a needless doubt to `compare_responses`.
//!
//! The usual form is the one that the history agrees with best, which need not be the most frequent: two followers reject more
//! requests than their leader serves. Another form is unusual if it differs from that one in a way that the history does not explain.

use std::collections::{BTreeMap, BTreeSet};

use perjury_core::History;
use serde_json::Value as Json;

use super::agreement::Facts;
use super::{DATA, Form, Meaning, Responses, VARIES, is_default, is_message, is_unset, suggestion};
use crate::words::plural;

/// A difference is frequent if one in this many responses has it.
const FREQUENT: u64 = 5;

/// It is confirmed by this many operations, if at most a tenth more of them are contradicted than with the usual form.
const MIN_CONFIRMED: u64 = 10;
const TOLERATED_SHARE: f64 = 0.1;

/// This many operations may still get an old value after a new one has replaced it.
const MAX_OVERLAP: usize = 10;

/// With fewer nodes, a value for each may be a leader's code and a follower's.
const MIN_NODES: usize = 3;

/// A form's flags and codes, by the expression that reads each.
pub(super) type Marks = BTreeMap<String, Json>;

/// A field with its value, or without one if it is absent.
pub(super) type Difference<'a> = (&'a str, Option<&'a Json>);

/// The responses that have the same marks and meaning.
pub(super) struct Group<'a> {
    pub form: &'a Form,
    pub marks: Marks,
    count: u64,
    operations: Vec<usize>,
    all: Tally,
    /// How many of the operations are the first write of their key.
    first_writes: u64,
    /// How many of the confirmed ones might have been confirmed as rejections too.
    inconclusive: u64,
    probes: u64,
    /// Whether a model has confirmed one of the operations.
    is_confirmed: bool,
}

#[derive(Clone, Copy, Default)]
struct Tally {
    confirmed: u64,
    contradicted: u64,
}

impl Tally {
    fn add(&mut self, agrees: Option<bool>) {
        self.confirmed += u64::from(agrees == Some(true));
        self.contradicted += u64::from(agrees == Some(false));
    }

    fn is_trusted(self) -> bool {
        self.confirmed > 0 && self.contradicted == 0
    }

    /// The share that was contradicted. It is a half without any evidence.
    fn doubt(self) -> f64 {
        (self.contradicted + 1) as f64 / (self.confirmed + self.contradicted + 2) as f64
    }
}

fn is_comparable(one: &Form, other: &Form) -> bool {
    (&one.f, one.variant, one.meaning) == (&other.f, other.variant, other.meaning)
}

fn is_same_response(one: &Form, other: &Form) -> bool {
    (&one.status, &one.body, &one.location, &one.steps)
        == (&other.status, &other.body, &other.location, &other.steps)
}

/// Whether a function succeeds in any state of its key.
fn is_unconditional(f: &str) -> bool {
    matches!(f, "write" | "add" | "append")
}

/// Whether it acknowledges with nothing but nulls, in any spelling.
fn is_blank(group: &Group<'_>) -> bool {
    let is_null = |(path, value): (&String, &Json)| value.is_null() || path == "text" && *value == "null";
    group.form.meaning == Meaning::Done && !group.marks.is_empty() && group.marks.iter().all(is_null)
}

/// Whether a value could be a term, a node's number or a process id. So could a code.
pub(super) fn may_be_identity(value: &Json) -> bool {
    *value == VARIES || value.as_i64().or_else(|| value.as_str()?.parse().ok()) > Some(0)
}

fn marks_of(form: &Form) -> Marks {
    let mut marks = values_of(form);
    marks.retain(|_, value| *value != DATA);
    marks
}

/// A form's marks, and the places of its result.
pub(super) fn values_of(form: &Form) -> Marks {
    fn add(marks: &mut Marks, path: String, value: &Json) {
        match value {
            Json::Object(fields) if !fields.is_empty() || path == "json" => {
                fields
                    .iter()
                    .for_each(|(name, value)| add(marks, suggestion::field(&path, name), value));
            }
            Json::Array(values) if !values.is_empty() => add(marks, path + "[0]", &values[0]),
            _ => drop(marks.insert(path, value.clone())),
        }
    }
    let mut marks = Marks::new();
    add(
        &mut marks,
        if form.body.is_string() { "text" } else { "json" }.to_owned(),
        &form.body,
    );
    marks.extend(
        form.location
            .as_deref()
            .map(|path| (suggestion::LOCATION.to_owned(), path.into())),
    );
    for (index, step) in form.steps.iter().enumerate() {
        add(&mut marks, format!("{}{index}", suggestion::STEP), step);
    }
    if form.is_error {
        marks.insert(
            if form.status.is_number() { "status" } else { "code" }.to_owned(),
            form.status.clone(),
        );
    }
    marks
}

/// The marks of each form. The first values of a field that turned out to keep changing are no marks.
fn settled_marks(responses: &Responses) -> Vec<Marks> {
    let all = Vec::from_iter(responses.forms.iter().map(|seen| (seen, marks_of(&seen.form))));
    let settled = all.iter().map(|(own, marks)| {
        let peers = Vec::from_iter(
            all.iter()
                .filter(|(other, _)| is_comparable(&own.form, &other.form)),
        );
        let total: u64 = peers.iter().map(|(seen, _)| seen.count).sum();
        let mut marks = marks.clone();
        for (path, value) in &mut marks {
            let count = |value: &Json| -> u64 {
                let same = peers.iter().filter(|(_, marks)| marks.get(path) == Some(value));
                same.map(|(seen, _)| seen.count).sum()
            };
            if !is_default(value)
                && !is_message(path == "text", value)
                && count(&VARIES.into()) > 0
                && count(value) * FREQUENT < total
            {
                *value = VARIES.into();
            }
        }
        marks
    });
    settled.collect()
}

/// The fields that identify the node: each node has one value, and no two have the same.
fn node_fields(responses: &Responses, history: &History) -> BTreeSet<String> {
    let pairs = history
        .operations
        .iter()
        .filter_map(|one| Some((responses.index_of(one)?, one.node.as_deref()?)));
    let mut fields = BTreeMap::<_, BTreeSet<_>>::new();
    for (index, node) in BTreeSet::from_iter(pairs) {
        for (path, value) in marks_of(&responses.forms[index].form) {
            let name = (!is_unset(&value) && !is_message(path == "text", &value)).then(|| value.to_string());
            fields.entry(path).or_default().insert((node, name));
        }
    }
    fields.retain(|_, pairs| {
        let (nodes, names): (BTreeSet<_>, BTreeSet<_>) = pairs.iter().cloned().unzip();
        pairs.len() >= MIN_NODES && [nodes.len(), names.len()] == [pairs.len(); 2] && !names.contains(&None)
    });
    fields.into_keys().collect()
}

pub(super) struct Comparison<'a> {
    groups: Vec<Group<'a>>,
    ok: Option<&'a str>,
    /// Whether this is a model without `create`, so that no operation can miss its object.
    objects_exist: bool,
}

impl<'a> Comparison<'a> {
    pub fn new(responses: &'a Responses, history: &History) -> Self {
        let (mut groups, mut group_of) = (Vec::<Group<'_>>::new(), Vec::new());
        let identities = node_fields(responses, history);
        for (seen, mut marks) in responses.forms.iter().zip(settled_marks(responses)) {
            for (_, value) in marks.iter_mut().filter(|(path, _)| identities.contains(*path)) {
                *value = VARIES.into();
            }
            let form = &seen.form;
            let is_same = |group: &Group<'_>| {
                is_comparable(group.form, form)
                    && group.form.is_declared == form.is_declared
                    && group.marks == marks
            };
            let index = groups.iter().position(is_same).unwrap_or(groups.len());
            if index == groups.len() {
                groups.push(Group {
                    form,
                    marks,
                    count: 0,
                    operations: Vec::new(),
                    all: Tally::default(),
                    first_writes: 0,
                    inconclusive: 0,
                    probes: 0,
                    is_confirmed: false,
                });
            }
            groups[index].count += seen.count;
            groups[index].probes += seen.probes;
            group_of.push(index);
        }
        // Drivers have no forms, and most protocols declare theirs.
        if groups.iter().any(|group| !group.form.is_declared) {
            let facts = Facts::of(history);
            for operation in &history.operations {
                let Some(index) = responses.index_of(operation) else {
                    continue;
                };
                let (group, agrees) = (&mut groups[group_of[index]], facts.agree_with(operation));
                group.operations.push(operation.id);
                group.all.add(agrees);
                group.is_confirmed |= operation.id < responses.confirmed;
                group.first_writes += u64::from(facts.is_first_change(operation));
                group.inconclusive += u64::from(agrees == Some(true) && facts.is_inconclusive(operation));
            }
        }
        Comparison {
            objects_exist: responses.confirmed > 0 && groups.iter().all(|group| group.form.f != "create"),
            groups,
            ok: responses.ok.as_deref(),
        }
    }

    /// The groups with the meaning of this form, beginning with the usual one.
    fn ranked(&self, form: &Form) -> Vec<&Group<'a>> {
        let comparable = self
            .groups
            .iter()
            .filter(|group| form.meaning != Meaning::Error && is_comparable(group.form, form));
        let mut groups = Vec::from_iter(comparable);
        // A rare form may be lucky enough never to be contradicted.
        let total: u64 = groups.iter().map(|group| group.count).sum();
        let rank = |group: &Group<'_>| {
            let tally = Tally {
                confirmed: group.all.confirmed - group.inconclusive
                    + group.probes * u64::from(form.meaning == Meaning::Nothing),
                ..group.all
            };
            let is_rare = group.count * 4 * FREQUENT < total;
            let doubt = tally.doubt() + if is_rare { TOLERATED_SHARE } else { 0.0 };
            (
                !group.is_confirmed,
                matches!(form.meaning, Meaning::Nothing | Meaning::Refused)
                    && self.rejects(group.form, is_unconditional),
                (doubt / TOLERATED_SHARE) as u64,
                u64::MAX - group.count,
            )
        };
        groups.sort_by_cached_key(|group| rank(group));
        groups
    }

    /// The usual group for a form. If the history favours neither of the first two, the alternative is the second.
    fn usual(&self, form: &Form, is_alternative: bool) -> Option<&Group<'a>> {
        let ranked = self.ranked(form);
        // Timeouts that all took effect are trusted, like the response to a key's first write. So try both.
        if is_alternative && matches!(form.meaning, Meaning::Nothing | Meaning::Refused) {
            let is_own = |group: &&Group<'_>| self.sharing(group.form, is_unconditional).next().is_none();
            if let Some(index @ 1..) = ranked.iter().position(is_own) {
                return Some(ranked[index]);
            }
        }
        match ranked[..] {
            [first, second, ..]
                if is_alternative
                    && first.all.confirmed == 0
                    && second.all.contradicted
                        <= (second.all.confirmed - second.inconclusive).max(first.all.contradicted)
                    && second.count * 2 * FREQUENT >= first.count =>
            {
                Some(second)
            }
            [first, ..] => Some(first),
            [] => None,
        }
    }

    /// For an empty result, the usual response with a value. That of a damaged key may look the same.
    fn with_value(&self, group: &Group<'_>) -> Option<&Group<'a>> {
        let found = Form {
            meaning: Meaning::Value,
            ..group.form.clone()
        };
        self.usual(&found, false)
            .filter(|_| group.form.meaning == Meaning::Nothing)
    }

    /// The group that another is compared with.
    fn reference(&self, group: &Group<'_>, is_alternative: bool) -> Option<&Group<'a>> {
        let usual = self.usual(group.form, is_alternative)?;
        let with_value = self.with_value(group);
        // A success has nothing in common with a "not found". And if an absent key has a default, no empty result is usual.
        // If some empty results look like the responses with a value, all should.
        let found = with_value.filter(|found| match group.form.is_error {
            true => self.rejects(group.form, |f| f == "create" || self.objects_exist),
            false => {
                usual.form.is_error
                    || found.probes > 0
                    || self
                        .ranked(group.form)
                        .iter()
                        .any(|peer| peer.marks == found.marks)
            }
        });
        // If the best form of an empty result or a refusal is a rejection too, none is usual.
        let success = || {
            let update = self.rejected_update(usual).and(self.rejected_update(group))?;
            let done = Form {
                meaning: Meaning::Done,
                ..update.form.clone()
            };
            with_value.or_else(|| self.usual(&done, false))
        };
        found.or_else(success).or(Some(usual))
    }

    /// For an empty result or a refusal, another function that got the same response although the key's state does not explain it.
    fn rejected_update(&self, group: &Group<'_>) -> Option<&Group<'a>> {
        let form = group.form;
        if form.is_error || !matches!(form.meaning, Meaning::Nothing | Meaning::Refused) {
            return None;
        }
        // The empty value in the place of a read's result is a mark only for other functions.
        let values = values_of(form);
        let is_mark = |(path, value): &(&String, &Json)| {
            !is_unset(value) || values.get(*path).is_none_or(|own| *own != DATA)
        };
        let mut others = self.groups.iter().filter(|other| {
            other.form.f != form.f
                && other.form.status == form.status
                && other.marks.iter().filter(is_mark).eq(&group.marks)
        });
        others.find(|other| match other.form.meaning {
            Meaning::Error => is_unconditional(&other.form.f),
            Meaning::Done => {
                is_unconditional(&other.form.f)
                    && !other.all.is_trusted()
                    && !self.differences(other, false).is_empty()
            }
            Meaning::Refused => other.all.contradicted > 0,
            Meaning::Value | Meaning::Nothing => false,
        })
    }

    /// Whether a chosen function got the same response, as an error or as a doubtful success. It is then not about the key's state.
    fn rejects(&self, form: &Form, is_chosen: impl Fn(&str) -> bool) -> bool {
        self.sharing(form, is_chosen).any(|other| !other.all.is_trusted())
    }

    /// The groups of chosen functions that got the same response, as an error or besides their usual one.
    fn sharing(&self, form: &Form, is_chosen: impl Fn(&str) -> bool) -> impl Iterator<Item = &Group<'a>> {
        // By its marks, a write without a previous value would equal the read of an absent key.
        let is_same = move |other: &Form| is_same_response(other, form);
        let groups = self.groups.iter();
        groups
            .filter(move |other| is_chosen(&other.form.f) && is_same(other.form))
            .filter(move |other| match other.form.meaning {
                Meaning::Error => true,
                Meaning::Done => self
                    .usual(other.form, false)
                    .is_some_and(|usual| !is_same(usual.form)),
                _ => false,
            })
    }

    /// Whether responses with this difference are known to mean what they seem to.
    fn is_ordinary(
        &self,
        difference @ (path, value): Difference<'_>,
        group: &Group<'_>,
        usual: &Group<'_>,
    ) -> bool {
        let has = |other: &&Group<'_>| other.marks.get(path) == value;
        if self.with_value(group).iter().any(has) || self.marks_first_writes(difference, group) {
            return true;
        }
        // A rejection returns no real value, and one that still takes effect looks confirmed. So updates do not count.
        let is_identity = [value, usual.marks.get(path)]
            .into_iter()
            .all(|value| value.is_some_and(may_be_identity));
        let is_related = |other: &&Group<'_>| {
            other.form.meaning == Meaning::Value && (value.is_some() || other.form.f == group.form.f)
        };
        let carriers = Vec::from_iter(self.groups.iter().filter(is_related).filter(has));
        let tally = Tally {
            confirmed: carriers.iter().map(|carrier| carrier.all.confirmed).sum(),
            contradicted: carriers.iter().map(|carrier| carrier.all.contradicted).sum(),
        };
        if is_identity && (tally.confirmed > tally.contradicted || self.has_replaced(difference, usual)) {
            return true;
        }
        let is_frequent = carriers.iter().any(|carrier| {
            let peers = self.ranked(carrier.form);
            let count: u64 = peers.iter().copied().filter(has).map(|peer| peer.count).sum();
            count * FREQUENT >= peers.iter().map(|peer| peer.count).sum()
        });
        let usual_doubt = if usual.all.confirmed > 0 {
            usual.all.doubt()
        } else {
            0.0
        };
        is_frequent && tally.confirmed >= MIN_CONFIRMED && tally.doubt() <= usual_doubt + TOLERATED_SHARE
    }

    /// Whether a value has replaced the usual one for good, as a new term or process id does.
    fn has_replaced(&self, (path, value): Difference<'_>, usual: &Group<'_>) -> bool {
        let with = |value: Option<&Json>| {
            let groups = self.groups.iter().filter(|group| group.marks.get(path) == value);
            Vec::from_iter(groups.flat_map(|group| group.operations.iter().copied()))
        };
        let first = with(value).into_iter().min().unwrap_or(0);
        let (earlier, later): (Vec<_>, Vec<_>) = with(usual.marks.get(path))
            .into_iter()
            .partition(|id| *id < first);
        later.len() <= MAX_OVERLAP.min(earlier.len() / 4)
    }

    /// Whether a field says that a key is new: it differs between the confirmed first writes of keys and the later ones.
    fn marks_first_writes(&self, (path, value): Difference<'_>, group: &Group<'_>) -> bool {
        let peers = self.ranked(group.form);
        let count = |peer: &Group<'_>| peer.operations.len() as u64;
        let confirmed = peers
            .iter()
            .filter(|peer| peer.form.meaning == Meaning::Done && peer.all.doubt() < 0.3);
        // Only the main forms count: a few timeouts may all have hit first writes, or all later ones.
        let first = confirmed.clone().max_by_key(|peer| peer.first_writes);
        let later = confirmed.max_by_key(|peer| count(peer) - peer.first_writes);
        first.zip(later).is_some_and(|(first, later)| {
            let pair = [first.marks.get(path), later.marks.get(path)];
            first.first_writes * 5 >= count(first) * 3
                && later.first_writes == 0
                && pair[0] != pair[1]
                // Rejections may hit only new keys, or only old ones.
                && pair.iter().all(|value| value.is_some_and(|value| !is_message(path == "text", value)))
                && pair.contains(&value)
        })
    }

    /// What makes a group unusual.
    fn differences<'g>(&'g self, group: &'g Group<'a>, is_alternative: bool) -> Vec<Difference<'g>> {
        let usual = self.reference(group, is_alternative);
        let Some(usual) =
            usual.filter(|usual| !(group.form.is_declared || is_blank(group) && is_blank(usual)))
        else {
            return Vec::new();
        };
        let paths = BTreeSet::from_iter(group.marks.keys().chain(usual.marks.keys()));
        let all = paths
            .into_iter()
            .map(|path| (path.as_str(), group.marks.get(path)));
        all.filter(|(path, value)| {
            usual.marks.get(*path) != *value && !self.is_ordinary((path, *value), group, usual)
        })
        .collect()
    }

    /// The indexes of the unusual groups, in the likely reading and in the alternative.
    pub fn readings(&self) -> [BTreeSet<usize>; 2] {
        [false, true].map(|is_alternative| {
            let is_unusual =
                |index: &usize| !self.differences(&self.groups[*index], is_alternative).is_empty();
            (0..self.groups.len()).filter(is_unusual).collect()
        })
    }

    /// Those of both readings, and the same responses to other requests. The ranking may be wrong if they are frequent, if a key that
    /// nobody writes got one, or if the history often contradicts the usual ones. Those are then doubted too.
    pub fn doubted(&self) -> BTreeSet<usize> {
        let [likely, other] = self.readings();
        let unusual = &likely | &other;
        let mut all = unusual.clone();
        for Group { form, probes, .. } in unusual.iter().map(|index| &self.groups[*index]) {
            let groups = || self.groups.iter().enumerate();
            let peers = groups().filter(|(_, peer)| is_comparable(peer.form, form));
            let suspicious = peers.clone().map(|(index, peer)| match unusual.contains(&index) {
                true => peer.count,
                false => peer.all.contradicted,
            });
            let is_unclear = *probes > 0 && form.meaning == Meaning::Nothing
                || suspicious.sum::<u64>() * FREQUENT >= peers.map(|(_, peer)| peer.count).sum();
            let doubted = groups().filter(|(_, other)| {
                is_unclear && is_comparable(other.form, form) || is_same_response(other.form, form)
            });
            all.extend(
                doubted
                    .filter(|(_, other)| !other.form.is_declared)
                    .map(|(index, _)| index),
            );
        }
        all
    }

    pub fn operations(&self, groups: &BTreeSet<usize>) -> impl Iterator<Item = usize> {
        groups
            .iter()
            .flat_map(|index| self.groups[*index].operations.iter().copied())
    }

    /// Both forms, and the line that rejects the unusual one. `shown` are the operations of the counterexamples.
    pub fn describe(&self, unusual: &BTreeSet<usize>, shown: &BTreeSet<usize>) -> String {
        let is_alternative = *unusual != self.readings()[0];
        let groups = unusual.iter().map(|index| &self.groups[*index]);
        let is_shown = |group: &Group<'_>| group.operations.iter().any(|id| shown.contains(id));
        let example = groups.max_by_key(|group| (is_shown(group), group.all.contradicted, group.count));
        let Some((example, usual)) =
            example.and_then(|group| Some((group, self.reference(group, is_alternative)?)))
        else {
            return "the responses have unusual forms".to_owned();
        };
        let all = self
            .groups
            .iter()
            .enumerate()
            .filter(|(_, group)| group.form.meaning != Meaning::Error);
        // The user answers only for the example. Another form may be unusual because of a bug, or of a new term.
        let mut of_example = self.differences(example, is_alternative);
        // A rejection may lack a version, and so does an absent key.
        let is_zero = |(_, value): &Difference<'_>| value.is_some_and(|value| *value == 0);
        if !of_example.iter().all(is_zero) {
            of_example.retain(|one| !is_zero(one));
        }
        let shared = |group| {
            let mut differences = self.differences(group, is_alternative);
            differences.retain(|one| of_example.contains(one));
            differences
        };
        let (rejected, others): (Vec<_>, Vec<_>) = all.partition(|(index, group)| {
            unusual.contains(index) && group.form.status == example.form.status && !shared(*group).is_empty()
        });
        let others = Vec::from_iter(others.into_iter().map(|(_, group)| group));
        let doubted = Vec::from_iter(self.doubted().into_iter().map(|index| &self.groups[index]));
        let conditions = rejected
            .into_iter()
            .filter_map(|(_, group)| suggestion::condition(group, &shared(group), &others, &doubted));
        let line = suggestion::line(example.form, self.ok, conditions.collect());
        let (f, meaning) = (&example.form.f, example.form.meaning.words());
        let problem = match self.rejected_update(example).map(|update| &update.form.f) {
            Some(other) => {
                format!("a response to `{f}` was taken for {meaning}, but it also rejects `{other}`")
            }
            None => format!("two kinds of responses to `{f}` were taken for {meaning}"),
        };
        format!(
            "{problem}\nusual ({}): {}\nunusual ({}): {}\n\
             hint: if both are normal, this is a violation; to confirm that, add under [client]:\ncompare_responses = false\n\
             hint: if the second is a rejection, which is then not checked, {line}",
            plural(usual.count, "time"),
            usual.form,
            plural(example.count, "time"),
            example.form,
        )
    }
}
