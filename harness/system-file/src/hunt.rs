//! The `[hunt]` table.

use std::collections::BTreeMap;

use perjury_nemesis::CATALOGUE;
use perjury_nemesis::paced::Ingredient;
use perjury_verdict::NamedFailure;
use perjury_verdict::failure_kinds::CRASH;

use super::RequestTemplate;
use super::check::Validator;
use super::keys::{self, HUNT};
use super::read::{Item, Key, SystemFileReader, find_nearest};
use super::tables::LogPattern;

/// The name of crash states in `skip`.
pub const CRASH_STATES: &str = "crash-states";

/// What a file says about its hunts.
#[derive(Clone, Debug, Default)]
pub struct HuntTable {
    line: usize,
    known: Vec<LogPattern>,
    /// The nemeses, ingredients and workloads that a hunt does not choose by itself, and `crash-states`.
    pub skip: Vec<String>,
    /// The sizes of the cluster, in ascending order; empty if it always has its default size.
    pub nodes: Vec<u16>,
    /// The alternatives of each setting.
    pub settings: BTreeMap<String, Vec<String>>,
}

impl HuntTable {
    /// Whether it lists any known failure.
    pub fn has_known(&self) -> bool {
        !self.known.is_empty()
    }

    /// The known kinds that it lists in full.
    pub fn known_kinds(&self) -> impl Iterator<Item = &str> {
        let sources = self.known.iter().map(|pattern| &*pattern.source);
        sources.filter(|source| !source.starts_with('/'))
    }

    /// Whether it lists this kind of failure. Plain text has to be the whole kind, or `node crashed` would hide every new panic.
    pub fn is_known(&self, failure: &NamedFailure) -> bool {
        // Any other former kind may quote a different failure too, which a regular expression would find.
        let former = failure.former_kind.iter().filter(|kind| *kind == CRASH);
        let kinds = former.chain([&failure.kind]);
        self.known
            .iter()
            .any(|pattern| match pattern.source.starts_with('/') {
                true => kinds.clone().any(|kind| pattern.regex.is_match(kind)),
                false => failure.is_named(&pattern.source),
            })
    }
}

impl SystemFileReader<'_> {
    pub(super) fn read_hunt(&mut self, name: Key<'_, '_>, item: Item<'_, '_>) -> Option<HuntTable> {
        let mut hunt = HuntTable {
            line: self.line_at(name.span().start),
            ..HuntTable::default()
        };
        let as_is = |_: &str, _, word: &str| Ok(word.to_owned());
        for (key, item) in self.read_table(name, item)? {
            match &**key.get_ref() {
                "known" | "skip" if item.get_ref().as_array().is_some_and(|items| items.is_empty()) => {}
                "known" => hunt.known = self.read_each(key, item, |_, _, word| word.trim().parse()),
                "skip" => hunt.skip = self.read_each(key, item, as_is),
                "nodes" => match item.get_ref().as_array().filter(|counts| !counts.is_empty()) {
                    Some(counts) => {
                        hunt.nodes = counts
                            .iter()
                            .filter_map(|count| self.read_count(key, count))
                            .collect();
                        hunt.nodes.sort_unstable();
                        hunt.nodes.dedup();
                    }
                    None => self.add_problem(
                        Some(self.line_at(item.span().start)),
                        "`nodes` must be a list, such as [1, 3]".to_owned(),
                    ),
                },
                "settings" => {
                    for (name, values) in self.read_table(key, item)? {
                        hunt.settings
                            .insert(name.get_ref().to_string(), self.read_each(name, values, as_is));
                    }
                }
                _ => self.report_unknown_key(key, "[hunt]", &keys::names(HUNT)),
            }
        }
        Some(hunt)
    }
}

impl Validator<'_> {
    pub(super) fn check_hunt(&mut self) {
        let file = self.system_file;
        let logins = file.clients.login.iter().flat_map(RequestTemplate::templates);
        for text in logins.chain(&file.clients.renew_login) {
            for name in file.hunt.settings.keys().filter(|name| text.template.uses(name)) {
                let problem = format!(
                    "a login sends the setting {name}, whose values every hunt would print\n\
                     hint: remove it from [hunt.settings], and pass it with --set"
                );
                self.add_problem(Some(text.line), problem);
            }
        }
        let names: Vec<&str> = (CATALOGUE.iter().map(|nemesis| nemesis.name))
            .chain(file.faults.iter().map(|fault| &*fault.name))
            .chain(perjury_workloads::all().map(|workload| workload.name))
            .chain(file.workloads.iter().map(|table| table.name.as_str()))
            .chain(file.own_workloads())
            .chain(Ingredient::ALL.map(Ingredient::name))
            .chain([CRASH_STATES])
            .collect();
        for name in file
            .hunt
            .skip
            .iter()
            .filter(|name| !names.contains(&name.as_str()))
        {
            let meant = find_nearest(name, names.iter().copied());
            let hint = meant
                .map(|meant| format!("; did you mean {meant:?}?"))
                .unwrap_or_default();
            self.add_problem(
                Some(file.hunt.line),
                format!("`skip`: {name:?} is neither a nemesis nor a workload{hint}"),
            );
        }
    }
}
