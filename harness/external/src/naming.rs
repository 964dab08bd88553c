//! Decides from their structure whether the requests for a running service address only the run's own objects.
//!
//! Each request is rendered for different objects. It names its object if its [address](Protocol::address) changes. A change
//! elsewhere, as in a query, may be a tag that the service ignores, so a read has to confirm it. Headers name no object.

use perjury_clients::preview::sample_context;
use perjury_clients::protocol::Protocol;
use perjury_model::ModelWorkload;
use perjury_system_file::syntax::is_url;
use perjury_system_file::{
    LocatedTemplate, OBJECT, Problem, REQUEST_ID, RUN_ID, RequestTemplate, SystemFile,
};
use serde_json::{Value as Json, json};

/// The keys and IDs of runs that differ only in their first or last digit, since a template may cut off the others.
const KEYS: [&str; 4] = ["k1000000000", "k2000000000", "k1000000010", "k1000000001"];
const RUN_IDS: [u32; 3] = [100_000_000, 200_000_000, 100_000_001];

pub(crate) const HINT: &str =
    "hint: put all of {{ key }}, or an ID that `create` keeps, into its path or statement";

/// What may set the run's objects apart from others.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Name {
    Key,
    RunId,
    RequestId,
    /// What `create` keeps.
    Kept,
    /// The arguments that an operation takes from an earlier call.
    Earlier,
}

/// Where a request has a name.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Place {
    Content,
    Address,
}

/// A read that has to find nothing under an unused name.
pub(crate) struct Read<'a> {
    pub f: &'a str,
    /// Its index among the operation's equivalent requests.
    pub variant: usize,
    pub request: &'a RequestTemplate,
    pub argument: Json,
}

pub(crate) struct Naming<'a> {
    system_file: &'a SystemFile,
    protocol: Protocol,
    /// What `create` kept for two keys. Until then, all such values are assumed to differ.
    objects: Option<[Json; 2]>,
}

fn has_method(step: &RequestTemplate, methods: &[&str]) -> bool {
    let first = step.text.template.source().split_whitespace().next();
    first.is_some_and(|method| methods.contains(&method))
}

fn is_lookup(step: &RequestTemplate) -> bool {
    has_method(step, &["GET", "HEAD"])
}

fn replaces(step: &RequestTemplate) -> bool {
    has_method(step, &["PUT", "PATCH", "DELETE"])
}

impl<'a> Naming<'a> {
    pub fn new(system_file: &'a SystemFile, objects: Option<[Json; 2]>) -> Result<Self, Problem> {
        let url = system_file.service_url().unwrap_or_default();
        let scheme = url.split("://").next().unwrap_or_default();
        Ok(Naming {
            protocol: Protocol::find(scheme).map_err(|why| system_file.problem_at(None, why))?,
            system_file,
            objects,
        })
    }

    /// Checks all that can be known without a request.
    pub fn check(&self) -> Result<(), Problem> {
        let steps = self.create_steps();
        steps.iter().try_for_each(|step| self.check_create_step(step))?;
        let makes_object =
            |step: &RequestTemplate| self.is_named_by_run(step) || self.keeps() && !is_lookup(step);
        match steps.last() {
            Some(last) if !steps.iter().any(makes_object) => Err(self.refusal("create", last)),
            _ => self.reads_to_try().map(drop),
        }
    }

    pub fn create_steps(&self) -> &'a [RequestTemplate] {
        self.system_file.clients.create.as_deref().unwrap_or_default()
    }

    /// Whether `create` keeps any value.
    pub fn keeps(&self) -> bool {
        self.create_steps().iter().any(|step| !step.keeps.is_empty())
    }

    /// Whether a step of `create` changes an object that an earlier step returned.
    pub fn changes_kept_object(&self, step: &RequestTemplate) -> bool {
        let changes = replaces(step) || !is_lookup(step) && step.keeps.is_empty();
        changes && self.place_in_step("", step, Name::Kept).is_some()
    }

    pub fn check_create_step(&self, step: &RequestTemplate) -> Result<(), Problem> {
        let has = |name| self.place_in_step("", step, name).is_some();
        let is_safe = match replaces(step) {
            true => self.is_named_by_run(step),
            false => self.objects.is_none() || has(Name::Key) || has(Name::RequestId),
        };
        match is_safe || has(Name::Kept) {
            true => Ok(()),
            false => Err(self.refusal("create", step)),
        }
    }

    /// Whether a step of `create` chooses the name of its object. If nothing is kept, reads confirm the key before the first `create`.
    fn is_named_by_run(&self, step: &RequestTemplate) -> bool {
        let place = |name| self.place_in_step("", step, name);
        [Name::Key, Name::RunId, Name::RequestId]
            .map(place)
            .contains(&Some(Place::Address))
            || !self.keeps() && place(Name::Key).is_some()
    }

    /// The reads that have yet to confirm a name.
    ///
    /// # Errors
    /// If an operation has no name that could be confirmed.
    pub fn reads_to_try(&self) -> Result<Vec<Read<'a>>, Problem> {
        let mut reads = Vec::new();
        for (f, first) in &self.system_file.clients.operations {
            if self.is_built_in(f, "generate") {
                continue;
            }
            for (variant, request) in first.variants().enumerate() {
                if self.is_built_in(f, "txn") && !self.has_run_id(request) {
                    let what = "`txn` needs {{ run_id }} outside its headers\nhint: put it into the path, or into the name of the table";
                    return Err(self
                        .system_file
                        .problem_at(Some(request.text.line), what.to_owned()));
                }
                let (place, names) = self.best_names(f, request);
                match (place, self.read_argument(f)) {
                    (Some(Place::Address), _) => {}
                    (Some(Place::Content), Some(argument)) => reads.push(Read {
                        f,
                        variant,
                        request,
                        argument,
                    }),
                    _ if names.iter().any(|name| self.has_read(f, *name)) => {}
                    _ => return Err(self.refusal(f, request)),
                }
            }
        }
        Ok(reads)
    }

    /// A read of an object that is named by a kept value.
    pub fn read_by_kept(&self) -> Option<Read<'a>> {
        let (clients, variant) = (&self.system_file.clients, 0);
        let kept = clients.kept_names();
        let mut operations = clients
            .operations
            .iter()
            .filter(|(_, request)| kept.iter().any(|name| request.uses(name)));
        operations.find_map(|(f, request)| {
            Some(Read {
                f,
                variant,
                request,
                argument: self.read_argument(f)?,
            })
        })
    }

    /// A transaction needs this besides a name, which its keys provide.
    fn has_run_id(&self, request: &RequestTemplate) -> bool {
        let texts = request
            .steps()
            .flat_map(|step| step.form.iter().map(|(_, text)| text).chain([&step.text]));
        texts
            .chain(&self.system_file.clients.url)
            .any(|text| text.template.uses(RUN_ID))
    }

    fn refusal(&self, f: &str, request: &RequestTemplate) -> Problem {
        let what = match self.objects {
            Some(_) => "`create` returned the same object for two keys\nhint: use {{ key }} in the request of `create`".to_owned(),
            None => format!("its request does not name an object of this run\n{HINT}"),
        };
        let what = format!("`{f}` could reach other data of the running service: {what}");
        self.system_file.problem_at(Some(request.text.line), what)
    }

    fn is_built_in(&self, f: &str, name: &str) -> bool {
        let file = self.system_file;
        f == name
            && !file
                .own_workloads()
                .any(|own| file.operations_of(own).contains(&f))
    }

    /// The argument for a call of this operation that changes nothing, if it has one.
    fn read_argument(&self, f: &str) -> Option<Json> {
        let file = self.system_file;
        let mut probes = file.models.iter().filter_map(ModelWorkload::probe);
        match f {
            _ if file.modelled(f).is_some() => probes
                .find(|call| call.f.name() == f)
                .map(|call| json!(call.value)),
            _ if file
                .workloads
                .iter()
                .any(|table| table.finals.iter().any(|read| read == f)) =>
            {
                Some(Json::Null)
            }
            _ if !self.is_built_in(f, f) => None,
            "read" | "members" => Some(Json::Null),
            "poll" => Some(json!(0)),
            "txn" => Some(json!([["r", "unused", null]])),
            _ => None,
        }
    }

    /// Whether a read of the operation's objects relies on this name.
    fn has_read(&self, f: &str, name: Name) -> bool {
        let file = self.system_file;
        let workloads = perjury_workloads::all()
            .map(|row| row.name)
            .chain(file.own_workloads());
        let together = workloads
            .map(|name| file.operations_of(name))
            .filter(|all| all.contains(&f));
        let is_on_register = self.is_built_in(f, "delete") || self.is_built_in(f, "watch");
        let mut others = together.flatten().chain(is_on_register.then_some("read"));
        others.any(|other| {
            let first = file.clients.operations.get(other);
            self.read_argument(other).and(first).is_some_and(|first| {
                first
                    .variants()
                    .all(|read| self.best_names(other, read).1.contains(&name))
            })
        })
    }

    /// The best place at which an operation has a name, and all its names there.
    fn best_names(&self, f: &str, request: &RequestTemplate) -> (Option<Place>, Vec<Name>) {
        let names = [Name::Key, Name::RunId, Name::Kept, Name::Earlier];
        let places = names.map(|name| self.place(f, request, name));
        let best = places.into_iter().max().flatten();
        let names = names
            .into_iter()
            .zip(places)
            .filter(|(_, place)| best.is_some() && *place == best);
        (best, names.map(|(name, _)| name).collect())
    }

    fn place(&self, f: &str, request: &RequestTemplate, name: Name) -> Option<Place> {
        // A lookup says nothing about the later steps, unless it keeps a value for them.
        let counts = |step: &&RequestTemplate| {
            !is_lookup(step) || !step.keeps.is_empty() || request.steps().all(is_lookup)
        };
        let places = request
            .steps()
            .filter(counts)
            .map(|step| self.place_in_step(f, step, name));
        let mut models = self.system_file.models.iter();
        match name {
            Name::RunId => places.min().flatten(),
            // What an update returned, such as the ID of a booking, is new.
            Name::Earlier
                if models.any(|model| model.source_of(f).is_some_and(|source| !source.is_read())) =>
            {
                places.max().flatten().and(Some(Place::Address))
            }
            _ => places.max().flatten(),
        }
    }

    fn place_in_step(&self, f: &str, step: &RequestTemplate, name: Name) -> Option<Place> {
        let samples = self.samples(f, name);
        let variables = Vec::from_iter(samples.first()?.as_object()?.keys());
        let uses = |text: &LocatedTemplate| variables.iter().any(|name| text.template.uses(name));
        let texts = || std::iter::once(&step.text).chain(step.form.iter().map(|(_, text)| text));
        let is_selected = (!step.keeps.is_empty() || self.read_argument(f).is_some())
            && step
                .meaning
                .iter()
                .any(|result| variables.iter().any(|name| result.uses(name)));
        if name == Name::Kept && self.objects.is_none() {
            return (is_selected || texts().any(uses)).then_some(Place::Address);
        }
        // Whether these parts differ from those of the first sample in all others. `None` if the samples do not suit the template.
        let differs = |text: &LocatedTemplate, parts: &dyn Fn(&str) -> Vec<String>| {
            let rendered = samples
                .iter()
                .map(|sample| Some(parts(&self.render(f, text, sample)?)));
            let rendered: Vec<_> = rendered.collect::<Option<_>>()?;
            Some(rendered[1..].iter().all(|other| match name {
                // It is the same for all objects, so it is the likeliest tag.
                Name::RunId => {
                    !other.is_empty() && other.iter().zip(&rendered[0]).all(|(one, other)| one != other)
                }
                _ => *other != rendered[0],
            }))
        };
        let has_own_url = step.text.template.source().split_whitespace().any(is_url);
        let url = self.system_file.clients.url.as_ref().filter(|_| !has_own_url);
        let is_in_content =
            |text: &LocatedTemplate| differs(text, &self.protocol.content).unwrap_or(uses(text));
        if differs(&step.text, &self.protocol.address) == Some(true)
            || url.is_some_and(|url| differs(url, &without_credentials_and_query) == Some(true))
        {
            Some(Place::Address)
        } else {
            (name != Name::RunId && (is_selected || texts().any(is_in_content))).then_some(Place::Content)
        }
    }

    /// The variables of a name, for several objects.
    fn samples(&self, f: &str, name: Name) -> Vec<Json> {
        let file = self.system_file;
        let numbered = |names: Vec<&str>| {
            Vec::from(["1", "2"].map(|value| Json::from_iter(names.iter().map(|name| (*name, value)))))
        };
        match (name, &self.objects) {
            (Name::Key, _) if self.is_built_in(f, "txn") => {
                let steps = |key: &str| {
                    json!([
                        ["r", key, null],
                        ["w", key, 1],
                        ["append", key, 1],
                        ["add", key, 1]
                    ])
                };
                KEYS.map(|key| json!({"steps": steps(key), "value": steps(key)}))
                    .into()
            }
            (Name::Key, _) => KEYS.map(|key| json!({"key": key})).into(),
            (Name::RunId, _) if file.settings.contains_key(RUN_ID) => Vec::new(),
            (Name::RunId, _) => RUN_IDS.map(|id| json!({RUN_ID: id})).into(),
            (Name::RequestId, _) => numbered(vec![REQUEST_ID]),
            (Name::Kept, None) => numbered(file.clients.kept_names()),
            (Name::Kept, Some(objects)) => Vec::from_iter(objects.iter().map(|kept| {
                let mut variables = kept.clone();
                variables[OBJECT] = kept.clone();
                variables
            })),
            (Name::Earlier, _) => {
                let operation = file.modelled(f).filter(|one| one.has_source());
                numbered(
                    operation
                        .iter()
                        .flat_map(|one| one.computed_arguments())
                        .collect(),
                )
            }
        }
    }

    fn render(&self, f: &str, text: &LocatedTemplate, sample: &Json) -> Option<String> {
        let file = self.system_file;
        let arguments = file.modelled(f).into_iter().flat_map(|one| one.argument_names());
        let kept = file
            .clients
            .requests()
            .flat_map(|step| &step.keeps)
            .map(String::as_str);
        let numbers = ["value", "old", "new", "version", "offset", "revision"].into_iter();
        let mut variables = Json::from_iter(numbers.chain(arguments).chain(kept).map(|name| (name, 1)));
        let own = [Name::Key, Name::RunId, Name::Kept].map(|name| self.samples(f, name).into_iter().next());
        for (name, value) in own
            .iter()
            .flatten()
            .chain([sample])
            .filter_map(Json::as_object)
            .flatten()
        {
            variables[name] = value.clone();
        }
        text.template.preview(&sample_context(file, &variables, 0)).ok()
    }
}

fn without_credentials_and_query(url: &str) -> Vec<String> {
    let before_query = url.split(['?', '#']).next().unwrap_or(url);
    vec![before_query.rsplit('@').next().unwrap_or(before_query).to_owned()]
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The reads to try, or the operation that is refused.
    fn outcome(url: &str, lines: &str) -> String {
        let text = format!("[client]\nurl = '{url}'\n{lines}");
        let file = SystemFile::parse("x.toml", ".".as_ref(), &text, &Default::default()).expect(lines);
        let naming = Naming::new(&file, None).unwrap();
        match naming.check().and_then(|()| naming.reads_to_try()) {
            Ok(reads) => Vec::from_iter(reads.iter().map(|read| read.f)).join(" "),
            Err(problem) => format!("no {}", problem.to_string().split('`').nth(1).unwrap()),
        }
    }

    #[test]
    fn only_the_address_names_an_object_without_a_read() {
        const WRITE: &str = "write = 'PUT /kv?k={{ key }} {{ value }}'";
        for (lines, expected) in [
            ("read = 'GET /{{ key }}'", ""),
            ("read = 'GET /{{ key[1:] }}'", ""),
            ("read = 'GET /c{{ run_id }}'", ""),
            ("generate = 'POST /ids'", ""),
            ("read = 'GET /'", "no read"),
            ("read = 'GET /{{ key[-3:] }}'", "no read"),
            ("read = 'GET /{{ key[:10] }}'", "no read"),
            ("read = 'GET /7?test={{ run_id }}'", "no read"),
            (
                "read = { request = 'GET /7', headers.X = '{{ key }}' }",
                "no read",
            ),
            (
                "setup = 'POST /{{ run_id }}'\nfrom_setup.id = 'text'\nread = 'GET /{{ id }}'",
                "no read",
            ),
            ("read = ['GET /', 'json[key]']", "read"),
            (&format!("{WRITE}\nread = 'GET /kv?k={{{{ key }}}}'"), "read"),
            (&format!("{WRITE}\nread = 'GET /c{{{{ run_id }}}}'"), "no write"),
            (
                "write.steps = ['GET /{{ key }}', 'PUT /7 {{ value }}']",
                "no write",
            ),
            (
                "write.steps = ['POST /log/{{ run_id }}', 'PUT /7 {{ value }}']",
                "no write",
            ),
            ("dequeue = 'POST /jobs/pop?test={{ key }}'", "no dequeue"),
            ("txn = 'POST / {{ steps|tojson }}'", "no txn"),
            ("txn = 'POST /?test={{ run_id }} {{ steps|tojson }}'", "txn"),
            ("txn = 'POST /7?test={{ run_id }} {{ steps|length }}'", "no txn"),
            ("create = 'PUT /7'\nread = 'GET /{{ key }}'", "no create"),
            (
                "create = { request = 'GET /newest', keep.id = 'text' }\nread = 'GET /{{ id }}'",
                "no create",
            ),
            (
                "create = { request = 'POST /', keep.id = 'text' }\nread = 'GET /{{ id }}'",
                "",
            ),
        ] {
            assert_eq!(outcome("http://localhost:1", lines), expected, "{lines}");
        }
    }

    #[test]
    fn each_protocol_has_its_own_addresses_and_tags() {
        for (url, read, expected) in [
            ("http://localhost:1/t{{ run_id }}", "GET /7", ""),
            ("http://localhost:1/?test={{ run_id }}", "GET /7", "no read"),
            ("http://u{{ run_id }}@localhost:1", "GET /7", "no read"),
            ("redis://localhost:1", "GET {{ key }}", ""),
            (
                "redis://localhost:1",
                "CLIENT SETNAME t{{ run_id }}\\nGET stock",
                "no read",
            ),
            ("zookeeper://localhost:1", "get /{{ key }}", ""),
            (
                "mysql://localhost:1/d",
                "BEGIN; SELECT v FROM t{{ run_id }}; COMMIT",
                "",
            ),
            ("mysql://localhost:1/d", "SELECT v FROM t # {{ key }}", "no read"),
            (
                "postgres://localhost:1/d",
                "SELECT v FROM t WHERE k = '{{ key }}'",
                "",
            ),
            (
                "postgres://localhost:1/d",
                "SET application_name = '{{ key }}'; SELECT v FROM t",
                "no read",
            ),
            ("text://localhost:1", "get {{ key }}", "read"),
        ] {
            assert_eq!(
                outcome(url, &format!("read = \"{read}\"")),
                expected,
                "{url} {read}"
            );
        }
    }
}
