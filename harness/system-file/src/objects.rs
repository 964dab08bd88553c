//! `create`, the requests of a model's operations, and how many keys the requests can address.

use std::collections::BTreeSet;
use std::sync::Arc;

use minijinja::{Value, context};
use perjury_model::{CREATE, Definition, Model, Supply};

use super::check::Validator;
use super::keys::{self, CLIENT};
use super::protocol_keys::PROTOCOL_KEYS;
use super::steps::{add_headers, kept_by};
use super::syntax::{ACCEPTS, ASK};
use super::{ClientTable, LOGIN, PROCESS, REQUEST_ID, RequestTemplate, SEQUENCE, SystemFile};

/// The variable that has everything that `create` kept.
pub const OBJECT: &str = "object";

/// Requests that distinguish this many keys are taken to distinguish all.
const SAMPLED_KEYS: usize = 130;

impl ClientTable {
    /// The requests of all operations, `create` and `login`.
    pub fn requests(&self) -> impl Iterator<Item = &RequestTemplate> {
        self.operations
            .values()
            .flat_map(RequestTemplate::variants)
            .flat_map(RequestTemplate::steps)
            .chain(self.create.iter().flatten())
            .chain(&self.login)
    }

    /// The variables that `create` gives to operations.
    pub fn kept_names(&self) -> Vec<&str> {
        let names = kept_by(self.create.as_deref().unwrap_or_default());
        names.chain(self.create.as_ref().map(|_| OBJECT)).collect()
    }

    /// Gives `refused`, and the headers that differ by object or session, to the requests that they apply to.
    pub(super) fn distribute(&mut self, models: &[Arc<Model>]) {
        let kept = Vec::from_iter(self.kept_names().into_iter().map(str::to_owned));
        let all = Vec::from_iter(kept_by(&self.login).map(str::to_owned).chain(kept.clone()));
        let headers = Vec::from_iter(
            self.headers
                .extract_if(.., |(_, text)| all.iter().any(|name| text.template.uses(name))),
        );
        add_headers(&mut self.login, &headers, &kept);
        add_headers(
            self.create.as_deref_mut().unwrap_or_default(),
            &headers,
            &[OBJECT.to_owned()],
        );
        for (name, first) in &mut self.operations {
            let has_condition = models
                .iter()
                .filter_map(|model| model.operation(name))
                .any(Definition::has_condition);
            let complete = |request: &mut RequestTemplate| {
                request.headers.splice(..0, headers.iter().cloned());
                request.refused = request
                    .refused
                    .take()
                    .or(self.refused.clone().filter(|_| has_condition));
            };
            let complete_steps = |request: &mut RequestTemplate| {
                request.earlier.iter_mut().for_each(complete);
                complete(request);
            };
            complete_steps(first);
            first.alternatives.iter_mut().for_each(complete_steps);
        }
    }
}

impl SystemFile {
    /// The model with this name.
    pub fn model(&self, name: &str) -> Option<&Arc<Model>> {
        self.models.iter().find(|model| model.name == name)
    }

    /// An operation as the first model that has it defines it. Its name then implies nothing, and no other workload uses it.
    pub fn modelled(&self, operation: &str) -> Option<&Definition> {
        self.models.iter().find_map(|model| model.operation(operation))
    }

    /// Where the workload of a model gets its objects.
    pub fn supply(&self, model: &Model) -> Supply {
        match self.key_limit(&model.name) {
            Some((_, count)) => Supply::Fixed(count),
            None if self.clients.create.is_some() => Supply::Created,
            None => Supply::Keys,
        }
    }

    /// An operation of a workload that distinguishes only the first few keys, and their number. A further key would share its data
    /// with an earlier one.
    pub fn key_limit(&self, workload: &str) -> Option<(&str, usize)> {
        let row =
            perjury_workloads::find(workload).filter(|row| !perjury_workloads::DECLARED.contains(&row.name));
        let has_plain_keys = row.is_some_and(|row| row.messaging.is_none() && !row.guarantees.transactional);
        if self.clients.has_driver() || !has_plain_keys && self.model(workload).is_none() {
            return None;
        }
        let limits = self.operations_of(workload).into_iter().filter_map(|name| {
            let requests = self.clients.operations.get(name)?.variants();
            Some((
                name,
                requests
                    .filter_map(|request| self.count_keys(name, request))
                    .min()?,
            ))
        });
        limits.min_by_key(|(_, count)| *count)
    }

    fn count_keys(&self, operation: &str, request: &RequestTemplate) -> Option<usize> {
        let selects = |name: &str| request.selects_by(name);
        let with_source = self.modelled(operation).filter(|one| one.has_source());
        let mut identifying = self
            .clients
            .kept_names()
            .into_iter()
            .chain(with_source.into_iter().flat_map(Definition::computed_arguments));
        if selects("key") || identifying.any(|name| request.uses(name) || selects(name)) {
            return None;
        }
        if !request.uses("key") {
            return Some(1);
        }
        let setup = Value::from_pairs(
            self.clients
                .from_setup
                .iter()
                .map(|value| (value.name.as_str(), value.name.as_str())),
        );
        let arguments = self
            .models
            .iter()
            .find_map(|model| model.example_arguments(operation));
        let is_known = |name: &str| match self
            .modelled(operation)
            .is_some_and(|one| one.argument_names().any(|other| other == name))
        {
            true => arguments.is_some(),
            false => {
                !self.defines(name) && !["all", "name", "index", "leader", "version"].contains(&name)
                    || self.settings.contains_key(name)
            }
        };
        // With other variables, a preview may take another branch than the real request.
        if !request
            .templates()
            .flat_map(|text| text.template.names())
            .all(|name| is_known(name.split('.').next().unwrap_or(&name)))
        {
            return None;
        }
        let arguments = arguments.unwrap_or_else(|| context! { value => 1, old => 1, new => 2 });
        let (shared, mut seen) = (
            context! { ..arguments, ..setup, ..self.settings_context() },
            BTreeSet::new(),
        );
        for count in 0..SAMPLED_KEYS {
            let context = context! { key => super::running::sample_key(self, count), ..shared.clone() };
            let texts: Result<Vec<_>, _> = request
                .templates()
                .map(|text| text.template.fill(&context))
                .collect();
            if !seen.insert(texts.ok()?) {
                return Some(count);
            }
        }
        None
    }
}

impl<'a> Validator<'a> {
    pub(super) fn check_create(&mut self, used: &mut BTreeSet<String>) {
        let system_file = self.system_file;
        let clients = &system_file.clients;
        let Some(steps) = &clients.create else { return };
        let line = Some(clients.create_line);
        if steps.is_empty() != clients.driver.is_some() && self.needs_client {
            self.add_problem(
                line,
                "`create` must be true with a driver, and a request without one".to_owned(),
            );
        }
        if system_file.has_prefix_durability {
            self.add_problem(
                line,
                "`create` does not work with durability = \"prefix\", which may lose an object".to_owned(),
            );
        }
        self.check_steps(steps, &mut [self.session_names(), vec!["key"]].concat(), used);
        let workloads = perjury_workloads::all()
            .map(|row| row.name)
            .chain(system_file.own_workloads());
        if let Some((name, _)) = workloads.filter_map(|name| system_file.key_limit(name)).next() {
            let what = format!(
                "`{name}` does not address the object of `create`\nhint: use {{{{ key }}}}, or a value that `create` keeps, in its request or its result"
            );
            self.add_problem(
                clients.operations.get(name).map(|request| request.text.line),
                what,
            );
        }
    }

    pub(super) fn check_models(&mut self) {
        let system_file = self.system_file;
        let clients = &system_file.clients;
        for model in &system_file.models {
            let name = &model.name;
            if perjury_workloads::find(name).is_some()
                || name == "custom"
                || system_file.workloads.iter().any(|table| table.name == *name)
            {
                self.add_problem(
                    Some(model.line),
                    format!(
                        "{name} is the name of another workload\nhint: for example, write [model.my-{name}]"
                    ),
                );
            }
            for operation in &model.operations {
                if let Some(what) = self.problem_of(operation) {
                    self.add_problem(Some(operation.line), format!("`{}` {what}", operation.name));
                }
            }
        }
        if clients.refused.is_some() && clients.requests().all(|request| request.refused.is_none()) {
            self.add_problem(
                None,
                "`refused` under [client] has no effect: no request is for a model's operation with `when`"
                    .to_owned(),
            );
        }
    }

    fn problem_of(&self, operation: &Definition) -> Option<String> {
        let (system_file, name) = (self.system_file, operation.name.as_str());
        let reserved = [
            keys::names(CLIENT),
            keys::names(PROTOCOL_KEYS),
            vec![ACCEPTS, ASK, "leader", "pipeline"],
        ]
        .concat();
        let mut others = system_file
            .workloads
            .iter()
            .flat_map(|table| table.operations.iter().chain(&table.finals));
        let first = system_file.modelled(name)?;
        let traits = |one: &Definition| (one.is_read(), one.has_condition(), one.has_result());
        Some(if reserved.contains(&name) && ![CREATE, LOGIN].contains(&name) {
            "is reserved; choose another name".to_owned()
        } else if others.any(|other| other == name)
            || !first.argument_names().eq(operation.argument_names())
            || traits(first) != traits(operation)
        {
            "is a different operation in another workload; choose another name".to_owned()
        } else if let Some(argument) = operation
            .argument_names()
            .find(|name| ["key", OBJECT, REQUEST_ID].contains(name))
        {
            format!("cannot have an argument named {argument}, since requests have that variable")
        } else if !operation.has_values() {
            "needs values for its arguments\nhint: for example, args.n = [1, 2, 3]".to_owned()
        } else if self.needs_client
            && !system_file.clients.has_driver()
            && !system_file.clients.operations.contains_key(name)
        {
            format!("has no request\nhint: add under [client]: {name} = \"POST /items/{{{{ key }}}}/{name}\"")
        } else {
            return None;
        })
    }

    /// Checks a request of a model's operation.
    pub(super) fn check_modelled(
        &mut self,
        operation: &'a Definition,
        request: &'a RequestTemplate,
        used: &mut BTreeSet<String>,
    ) {
        let (clients, name, line) = (&self.system_file.clients, &operation.name, request.text.line);
        let mut known = Vec::from_iter(
            operation
                .argument_names()
                .chain(clients.kept_names())
                .chain(self.session_names())
                .chain(["key", PROCESS, SEQUENCE]),
        );
        self.check_steps(&request.earlier, &mut known, used);
        self.check_expression(name, request.meaning.as_ref(), line, &known);
        self.check_request(request, &known, used);
        let what = match (
            operation.has_condition(),
            request.steps().any(|step| step.refused.is_some()),
        ) {
            (true, false) if operation.needs_refusal() => {
                "has `when` in the model, so its request needs `refused`\nhint: for example, add under [client]: refused = \"status == 409\""
            }
            (false, true) => {
                "has `refused`, but no `when` in the model\nhint: for a refusal that is legal in any state, use `fail` under [client]"
            }
            _ if request.meaning.is_some() && !operation.has_result() => {
                "has a result that the model does not use\nhint: add `returns`, or use `refused` or `ok` for a condition"
            }
            _ if request.uses("version") && !known.contains(&"version") => {
                "uses {{ version }}, which is not one of its arguments"
            }
            _ => return,
        };
        self.add_problem(Some(line), format!("`{name}` {what}"));
    }
}
