//! The readings of the responses that a system file does not describe.
//!
//! A *class* is a request and its apparent meaning, such as "write, done". The one assumption is that some form of each class means
//! what it seems. A *reading* trusts one form of each class, and makes the operations with other forms indeterminate. A violation has to
//! hold under every reading.

use std::collections::{BTreeMap, BTreeSet};

use perjury_core::history::access::{elements_of, read_value};
use perjury_core::{Function, History, Outcome};

use super::groups::{Group, is_comparable};
use super::{Meaning, Responses, VARIES, is_default, is_message, is_unset};

/// A search that needs more checks than this gives up, and leaves the violation in doubt.
const MAX_CHECKS: usize = 64;

/// Writes of new keys and overwrites are classes of their own if there are this many. Fewer may all have been rejected.
const MIN_WRITES: usize = 16;

/// Indexes of groups.
pub(super) type Groups = BTreeSet<usize>;

pub(super) struct Readings<'a> {
    pub groups: Vec<Group<'a>>,
    /// For each group, the first with the same marks and meaning. A response means the same for every request.
    kinds: Vec<usize>,
    /// The kinds of each class.
    classes: Vec<Groups>,
    /// Whether this is a model without `create`, so that no operation can miss its object.
    objects_exist: bool,
}

impl<'a> Readings<'a> {
    pub fn new(responses: &'a Responses, history: &History) -> Self {
        let groups = Group::all(responses, history);
        let kinds = Vec::from_iter(groups.iter().enumerate().map(|(index, group)| {
            // An empty value in the place of a real one is the same response.
            let is_same = |other: &Group<'_>| {
                group.form.meaning == Meaning::Nothing
                    && other.form.f == group.form.f
                    && (&other.form.status, &other.form.body) == (&group.form.status, &group.form.body)
            };
            let with_value = groups
                .iter()
                .find(|other| other.form.meaning == Meaning::Value && is_same(other));
            let like = with_value.unwrap_or(group);
            let is_like =
                |other: &Group<'_>| other.form.meaning == like.form.meaning && other.marks == like.marks;
            groups.iter().position(is_like).unwrap_or(index)
        }));
        let mut readings = Readings {
            objects_exist: responses.confirmed > 0 && groups.iter().all(|group| group.form.f != "create"),
            groups,
            kinds,
            classes: Vec::new(),
        };
        readings.classes = readings.find_classes(history);
        readings
    }

    /// Equivalent requests that return values in the same form count as one. Each may have got only rejections as empty results.
    fn class_of(&self, group: &Group<'a>) -> (&'a str, usize, Meaning) {
        let form = group.form;
        let values = self
            .groups
            .iter()
            .filter(|one| one.form.f == form.f && one.form.meaning == Meaning::Value);
        let own = values.clone().filter(|one| one.form.variant == form.variant);
        let alike = values.filter(|one| own.clone().any(|own| own.marks == one.marks));
        let variant = alike.map(|one| one.form.variant).fold(form.variant, usize::min);
        (&form.f, variant, form.meaning)
    }

    /// Whether a field that has messages had too many values to keep them apart, so that some of the group may be rejections.
    fn is_mixed(&self, group: &Group<'_>) -> bool {
        let peers = self
            .groups
            .iter()
            .filter(|other| is_comparable(other.form, group.form));
        let mut marks = peers.flat_map(|other| &other.marks);
        matches!(group.form.meaning, Meaning::Nothing | Meaning::Refused)
            && marks.any(|(path, value)| {
                is_message(false, value) && group.marks.get(path).is_some_and(|own| *own == VARIES)
            })
    }

    fn find_classes(&self, history: &History) -> Vec<Groups> {
        let mut classes = BTreeMap::<_, Vec<usize>>::new();
        for (index, group) in self.groups.iter().enumerate() {
            classes.entry(self.class_of(group)).or_default().push(index);
        }
        classes.retain(|_, class| {
            let mut groups = class.iter().map(|index| &self.groups[*index]);
            // A described form already gives its class a meaning.
            groups.clone().all(|group| !group.form.is_declared)
                && groups.any(|group| !group.operations.is_empty())
        });
        let kinds_of = |class: &[usize]| Groups::from_iter(class.iter().map(|index| self.kinds[*index]));
        let all = Vec::from_iter(
            classes
                .iter()
                .map(|((_, _, meaning), class)| (*meaning, kinds_of(class))),
        );
        // A rare request may have got only the responses that another one casts doubt on.
        let is_open = |(meaning, class): &&(Meaning, Groups)| {
            !all.iter()
                .any(|(same, other)| same == meaning && other != class && class.is_subset(other))
        };
        let mut found = Vec::from_iter(all.iter().filter(is_open).map(|(_, class)| class.clone()));
        for writes in split_writes(history) {
            for class in classes.values() {
                let count = |index: &usize| {
                    self.groups[*index]
                        .operations
                        .iter()
                        .filter(|id| writes.contains(id))
                        .count()
                };
                if class.iter().map(count).sum::<usize>() >= MIN_WRITES {
                    found.push(kinds_of(&Vec::from_iter(
                        class.iter().copied().filter(|index| count(index) > 0),
                    )));
                }
            }
        }
        found
    }

    /// What every reading trusts.
    pub fn certain(&self) -> Groups {
        self.classes
            .iter()
            .filter(|class| class.len() == 1)
            .flatten()
            .copied()
            .collect()
    }

    /// The groups whose operations are indeterminate if only these kinds are trusted.
    pub fn doubted(&self, trusted: &Groups) -> Groups {
        let is_doubted = |index: &usize| {
            let group = &self.groups[*index];
            !group.form.is_declared
                && !group.operations.is_empty()
                && (!trusted.contains(&self.kinds[*index])
                    || self.is_mixed(group)
                    || self.contrast(group, trusted).is_some())
        };
        (0..self.groups.len()).filter(is_doubted).collect()
    }

    /// For an empty result or a failed condition that may be a rejection although it is the only form of its class: the success that
    /// it differs from.
    pub fn contrast(&self, group: &Group<'_>, trusted: &Groups) -> Option<&Group<'a>> {
        let form = group.form;
        if !matches!(form.meaning, Meaning::Nothing | Meaning::Refused) {
            return None;
        }
        let with = |meaning| {
            self.groups
                .iter()
                .filter(move |other| other.form.meaning == meaning)
        };
        let value = with(Meaning::Value).find(|other| other.form.f == form.f);
        let success = value
            .or(with(Meaning::Done).next())
            .or(with(Meaning::Value).next())?;
        let is_rejection = self.groups.iter().zip(&self.kinds).any(|(other, kind)| {
            // The state of a key cannot explain why these fail.
            let is_unconditional = matches!(
                &*other.form.f,
                "write" | "add" | "append" | "increment" | "enqueue" | "create"
            );
            let is_rejected = match other.form.meaning {
                Meaning::Error => is_unconditional || form.is_error && self.objects_exist,
                _ => {
                    other.form.f != form.f
                        && !other.form.is_declared
                        && !trusted.contains(kind)
                        && !other.operations.is_empty()
                }
            };
            is_rejected && group.is_response_of(other)
        });
        // `"success": false` alone says that a request failed, but not why.
        let negates_flag = form.rule != "refusal"
            && group.marks.values().all(is_default)
            && group.marks.iter().any(|(path, own)| {
                let is_set = |other: &Group<'_>| {
                    other
                        .marks
                        .get(path)
                        .is_some_and(|flag| is_default(flag) && !is_unset(flag) && flag != own)
                };
                with(Meaning::Value).all(is_set)
                    && with(Meaning::Done).any(|other| other.form.f != form.f && is_set(other))
            });
        // If a key that nobody writes has a default, no read is empty.
        let has_default =
            !form.is_error && value.is_some_and(|value| value.probes > 0 && value.marks != group.marks);
        (is_rejection || negates_flag || has_default).then_some(success)
    }

    /// The kinds that a reading without a violation trusts, if there is one. `is_invalid` checks with some groups doubted.
    pub fn find_legal(&self, is_invalid: &mut dyn FnMut(&Groups) -> bool) -> Option<Groups> {
        let (mut pending, mut results) = (vec![self.certain()], BTreeMap::new());
        while let Some(trusted) = pending.pop() {
            if results.len() >= MAX_CHECKS {
                return Some(trusted);
            }
            // Trusting more cannot remove a violation.
            if *results
                .entry(self.doubted(&trusted))
                .or_insert_with_key(|doubted| is_invalid(doubted))
            {
                continue;
            }
            let Some(open) = self.classes.iter().find(|class| class.is_disjoint(&trusted)) else {
                return Some(trusted);
            };
            pending.extend(open.iter().rev().map(|kind| &trusted | &[*kind].into()));
        }
        None
    }

    /// The group of the same class that a reading trusts, or that the file describes.
    pub fn rival(&self, group: &Group<'a>, trusted: &Groups) -> Option<&Group<'a>> {
        let (all, class) = (self.groups.iter().zip(&self.kinds), self.class_of(group));
        let mut peers = all.filter(|(other, _)| other.marks != group.marks && self.class_of(other) == class);
        let chosen = peers
            .clone()
            .find(|(other, kind)| other.form.is_declared || trusted.contains(kind));
        Some(chosen.or(peers.next())?.0)
    }

    pub fn operations(&self, groups: &Groups) -> impl Iterator<Item = usize> {
        groups
            .iter()
            .flat_map(|index| self.groups[*index].operations.iter().copied())
    }
}

/// The writes of new keys, and those of keys that had a value. A store may acknowledge them in different ways. If no read
/// returned one of a kind, all of them may have been rejected.
fn split_writes(history: &History) -> Vec<BTreeSet<usize>> {
    let (mut written_at, mut first, mut later) = (BTreeMap::new(), BTreeSet::new(), BTreeSet::new());
    for operation in &history.operations {
        let returned = (operation.completion.outcome == Outcome::Ok).then(|| operation.returned());
        match (&operation.f, written_at.get(&operation.key)) {
            (Function::Delete, _) => written_at.insert(&operation.key, None),
            (Function::Write | Function::Add | Function::Append, None) => {
                first.insert(operation.id);
                written_at.insert(&operation.key, returned)
            }
            (Function::Write | Function::Add | Function::Append, Some(Some(at))) => {
                later.extend((*at < operation.invoked.index).then_some(operation.id));
                continue;
            }
            _ => continue,
        };
    }
    let reads = history
        .operations
        .iter()
        .filter_map(|one| Some((&one.key, read_value(one)?)));
    let returned = BTreeSet::from_iter(reads.flat_map(|(key, value)| {
        elements_of(value)
            .iter()
            .chain([value])
            .map(move |part| (key, part))
    }));
    let was_read =
        |id: &usize| returned.contains(&(&history.operations[*id].key, &history.operations[*id].argument));
    [first, later]
        .into_iter()
        .filter(|writes| writes.iter().any(was_read))
        .collect()
}
