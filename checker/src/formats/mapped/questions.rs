//! Lists all that a mapping may have to say about a file. The reader stops at its first doubt, and its later ones depend on the
//! answers, so this lists every field and code that has no known meaning, whether or not it matters.

use std::collections::{BTreeMap, BTreeSet};

use super::doubt::Doubt;
use super::names;
use super::paths::{Cell, Paths, ROOT, Side};
use super::plan::{Plan, Use};
use super::survey::{Class, Kind, Survey};
use crate::formats::fields::{Layout, Role, argument};
use crate::formats::marks::{Signal, is_zero};
use crate::formats::scan::Datum;
use crate::formats::values::{literal, quote, spelling};
use crate::formats::{FormatError, ReadOptions, input};

/// A field with more values holds data, not codes.
const MAX_CODES: usize = 12;
const MAX_SAMPLES: usize = 12;
const MAX_FIELDS: usize = 24;

/// The open questions about a file.
#[derive(Debug, Default)]
pub struct Questions {
    /// A record of each shape, with its line.
    pub samples: Vec<(u64, String)>,
    /// In their answers, the user replaces the words in capitals.
    pub doubts: Vec<Doubt>,
}

/// What is unexplained in one field.
#[derive(Default)]
struct Field {
    line: u64,
    /// Its role, unless some records do not use it.
    role: Option<Role>,
    /// The first few values, with their counts.
    values: BTreeMap<String, u64>,
    /// The values that may stand for nothing.
    empty: BTreeSet<String>,
    has_records: bool,
}

impl Questions {
    /// Surveys the text that [`Parts`](crate::formats::Parts) has read.
    pub fn of(text: &[u8], options: &ReadOptions) -> Result<Self, FormatError> {
        let (format, _) = input::prepare(text, options)?;
        let (source, mut paths, mut classifier) = super::open(text, format, options)?;
        let survey = Survey::of(&source, &mut paths, classifier.clone())?;
        let plans = Plan::all(&paths, &survey, &classifier);
        let (mut fields, mut shapes) = (BTreeMap::<usize, Field>::new(), BTreeSet::new());
        let mut all = Questions {
            samples: Vec::new(),
            doubts: source.doubts.clone(),
        };
        source.for_each(&mut paths, &mut |paths, cells, line| {
            let Kind::Client { f, is_invocation, .. } = classifier.classify(paths, cells) else {
                return Ok(());
            };
            let at = survey
                .position(f.as_ref(), is_invocation)
                .expect("a surveyed class");
            let mut shape = (at, Vec::new(), None);
            for &(path, datum) in cells.iter().filter(|cell| !cell.1.is_nil()) {
                let used = plans[at].uses[path];
                shape
                    .1
                    .extend((!is_zero(datum) && used != Use::Role(Role::Process)).then_some(path));
                if used == Use::Role(Role::Function) {
                    shape.2 = Some(literal(datum));
                }
                if let Some(role) = unexplained(paths, &survey.classes[at], &plans, at, (path, datum)) {
                    fields
                        .entry(path)
                        .or_insert_with(|| Field {
                            line,
                            role,
                            ..Field::default()
                        })
                        .add(role, datum);
                }
            }
            let is_new_function = || {
                !shapes
                    .iter()
                    .any(|(class, _, code)| (*class, code) == (at, &shape.2))
            };
            if (shapes.len() < MAX_SAMPLES || shapes.len() < 2 * MAX_SAMPLES && is_new_function())
                && shapes.insert(shape)
            {
                let leaves = cells.iter().filter(|cell| !is_map(cell.1)).take(MAX_FIELDS);
                let leaves =
                    leaves.map(|(path, datum)| format!("{}={}", paths.all[*path].text, literal(*datum)));
                all.samples.push((line, Vec::from_iter(leaves).join(", ")));
            }
            Ok(())
        })?;
        let has = |role| plans.iter().any(|plan| plan.paths_of(role).next().is_some());
        let missing = [Role::Process, Role::Function, Role::Key, Role::Start, Role::End]
            .into_iter()
            .filter(|role| classifier.layout.has(*role) && !has(*role));
        let roles = Vec::from_iter(
            missing
                .chain([Role::Value, Role::Output])
                .chain((classifier.layout == Layout::Events && !has(Role::Time)).then_some(Role::Time))
                .map(Role::name),
        )
        .join(", ");
        all.doubts.extend(fields.iter().map(|(path, field)| {
            let path = &paths.all[*path].text;
            let doubt = field.ask(path, &roles, has(Role::Function));
            let lists = source
                .lists
                .first()
                .map_or(String::new(), |(list, _)| format!("{list}."));
            match field.has_records {
                true => doubt.or(
                    "it holds the records",
                    format!("--records {}", argument(&format!("{lists}*.{path}"))),
                ),
                false => doubt,
            }
        }));
        Ok(all)
    }
}

fn is_map(datum: Datum) -> bool {
    matches!(datum, Datum::Nested([b'{', ..], _))
}

fn may_be_empty(datum: Datum) -> bool {
    is_zero(datum)
        || datum == Datum::Int(-1)
        || matches!(datum, Datum::Text(text) | Datum::Escaped(text) if text.len() < 32 && !text.iter().any(u8::is_ascii_digit) && names::suggests_absence(&spelling(datum)))
}

/// If a datum needs an explanation: the role of its field, if that has one.
fn unexplained(
    paths: &Paths,
    class: &Class,
    plans: &[Plan],
    at: usize,
    (number, datum): Cell,
) -> Option<Option<Role>> {
    let (path, plan, options) = (&paths.all[number], &plans[at], paths.options);
    let parent = &paths.all[path.parent];
    let is_marked = path
        .marks
        .iter()
        .map(|at| &options.marks[*at])
        .any(|mark| mark.applies_to(class.f.as_ref()) && mark.matches(datum));
    let is_in_data =
        path.parent != ROOT && (plan.is_given[path.parent] || parent.children().count() > MAX_CODES);
    let is_in_model = options
        .own_operations
        .iter()
        .flat_map(|one| one.arguments.iter().chain(&one.result_fields))
        .any(|name| names::normalize(name) == path.word);
    let is_known = class
        .f
        .as_ref()
        .is_some_and(|f| options.function(f.name()).is_some());
    match plan.uses[number] {
        _ if is_marked || path.given == Some(Role::Ignored) || is_in_model => None,
        Use::Role(Role::Function) => (!is_known).then_some(Some(Role::Function)),
        Use::Role(Role::Status | Role::Error) => {
            let is_clear = matches!(
                names::signal(datum),
                Some(Signal::Ok | Signal::Info | Signal::Fail)
            ) || matches!(datum, Datum::Bool(true) | Datum::Text(b""));
            (!is_clear).then_some(Some(Role::Status))
        }
        Use::Role(Role::Value | Role::Output) => {
            (may_be_empty(datum) && path.side != Side::Request && (class.reads() || !is_known))
                .then_some(Some(Role::Output))
        }
        // Only every event's index orders them.
        Use::Role(Role::Index) => plans
            .iter()
            .any(|other| other.paths_of(Role::Index).next().is_none())
            .then_some(None),
        Use::Role(_) | Use::Flag(_) | Use::Tag(_) => None,
        _ if is_in_data || class.counts[number].nonzero == 0 => None,
        _ if is_map(datum) => path.role.is_none().then_some(None),
        Use::Unused => Some(None),
        Use::Skipped => (path.side == Side::Response).then_some(None),
    }
}

impl Field {
    fn add(&mut self, role: Option<Role>, datum: Datum) {
        let text = if datum.is_nested() {
            "…".into()
        } else {
            spelling(datum)
        };
        self.role = self.role.and(role);
        self.has_records |= matches!(datum, Datum::Nested([b'[', inside @ ..], _) if inside.trim_ascii_start().starts_with(b"{"));
        if self.empty.len() < MAX_CODES && may_be_empty(datum) {
            self.empty.insert(text.to_string());
        }
        if self.values.len() <= MAX_CODES || self.values.contains_key(&*text) {
            *self.values.entry(text.into_owned()).or_default() += 1;
        }
    }

    fn ask(&self, path: &str, roles: &str, has_function: bool) -> Doubt {
        let has_codes =
            self.role.is_some() || self.values.len() <= MAX_CODES && !self.values.contains_key("…");
        let counts = self
            .values
            .iter()
            .filter(|_| has_codes)
            .map(|(value, count)| format!("{} ({count}×)", quote(value)));
        let values = if has_codes {
            Vec::from_iter(counts).join(", ")
        } else {
            "many values".to_owned()
        };
        let doubt = |problem: &str| {
            Doubt::new(
                self.line,
                format!("the field {} has {values}. {problem}", quote(path)),
            )
        };
        let mark =
            |answer, meaning| move |doubt: Doubt, value: &String| doubt.or_mark(answer, meaning, path, value);
        let codes = self.values.keys().filter(|_| has_codes);
        let absent = mark("this result means that nothing was found", "absent");
        match self.role {
            Some(Role::Function) => codes.fold(
                doubt("Which function is each?"),
                mark("a model has it", "FUNCTION"),
            ),
            Some(Role::Status) => codes.fold(
                doubt("Which outcome is each?"),
                mark("it is an outcome", "OUTCOME"),
            ),
            Some(_) => codes.fold(doubt("Is that a value of the store?"), |doubt, value| {
                let initial = format!("--initial {}", argument(value));
                mark("it is an ordinary value", "ok")(
                    absent(doubt, value).or("it is the initial value", initial),
                    value,
                )
            }),
            None => {
                let doubt = doubt(&format!("It is not used. Is it one of: {roles}?")).or_field(
                    "it has a role",
                    "ROLE",
                    path,
                );
                let doubt = codes
                    .clone()
                    .filter(|_| !has_function)
                    .fold(doubt, mark("it names a function", "FUNCTION"));
                let doubt = codes.fold(doubt, mark("it is an outcome", "OUTCOME"));
                self.empty
                    .iter()
                    .filter(|_| !has_codes)
                    .fold(doubt, mark("it is an outcome", "OUTCOME"))
                    .or_ignore(path)
            }
        }
    }
}
