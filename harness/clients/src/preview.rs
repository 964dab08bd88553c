//! Renders requests with sample arguments, to see what they do with a padded value.

use minijinja::value::Serde;
use minijinja::{Value, context};
use serde_json::{Value as Json, json};

use perjury_system_file::padding::SIZE_VARIABLE;
use perjury_system_file::{ABORT, PAUSE_MS, Problem, RequestTemplate, SystemFile};

/// The equivalent requests of an operation.
pub fn requests<'a>(system_file: &'a SystemFile, f: &str) -> impl Iterator<Item = &'a RequestTemplate> {
    system_file
        .clients
        .operations
        .get(f)
        .into_iter()
        .flat_map(RequestTemplate::variants)
}

/// Whether the writes that `read` sees also send their value without padding, for example as the name of an object.
pub(super) fn sends_bare_value(system_file: &SystemFile, read: &str) -> bool {
    const VALUE: u32 = 918_273_645;
    let writes: &[&str] = match read {
        "read" => &["write", "append"],
        "members" => &["add"],
        "dequeue" => &["enqueue"],
        _ => &[],
    };
    let arguments = json!({"value": VALUE, "version": 1});
    let requests = writes.iter().flat_map(|f| requests(system_file, f));
    let mut texts =
        requests.flat_map(|request| render(system_file, request, &arguments, 64).unwrap_or_default());
    texts.any(|text| {
        text.split(&VALUE.to_string())
            .skip(1)
            .any(|rest| !rest.starts_with('_'))
    })
}

/// The first request that cannot be rendered, among those of a workload or of all. Only a template whose variables all have a sample counts.
pub fn find_mistake(system_file: &SystemFile, workload: Option<&str>) -> Option<Problem> {
    let samples = [
        (&["read", "members", "delete", "dequeue"][..], json!({})),
        (
            &["write", "add", "append", "increment", "enqueue", "send"],
            json!({"value": 1}),
        ),
        (&["cas"], json!({"old": 1, "new": 2})),
        (&["txn"], json!({"steps": [["r", "k1", null]]})),
    ];
    let is_used = |f: &&&str| {
        workload.is_none_or(|name| system_file.operations_of(name).contains(f))
            && system_file
                .own_workloads()
                .all(|name| !system_file.operations_of(name).contains(f))
            && system_file.modelled(f).is_none()
            && system_file.clients.create.is_none()
    };
    samples.iter().find_map(|(functions, arguments)| {
        let context = sample_context(system_file, arguments, 0);
        let has_sample = |name: &String| {
            context
                .get_attr(name.split('.').next().unwrap_or_default())
                .is_ok_and(|value| !value.is_undefined())
        };
        let texts = functions
            .iter()
            .filter(is_used)
            .flat_map(|f| requests(system_file, f))
            .flat_map(RequestTemplate::templates);
        texts
            .filter(|text| text.template.names().iter().all(has_sample))
            .find_map(|text| {
                let why = text.template.fill(&context).err()?;
                Some(system_file.problem_at(
                    Some(text.line),
                    format!("`{}` cannot be rendered: {why}", text.key),
                ))
            })
    })
}

/// The context of a request with these arguments, and padding up to `size`.
pub fn sample_context(system_file: &SystemFile, arguments: &Json, size: u32) -> Value {
    // As in a run, the operation's variables hide settings of the same name.
    let own = Value::from(Serde(json!({"key": "k1", SIZE_VARIABLE: size})));
    let rest = json!({"name": "n1", "index": 1, "process": 1, "sequence": 1, ABORT: false, PAUSE_MS: 0});
    context! { ..Value::from(Serde(arguments)), ..own, ..system_file.settings_context(), ..Value::from(Serde(&rest)) }
}

/// Renders a request and its headers with these arguments, and padding up to `size`.
///
/// # Errors
/// If a template cannot be rendered.
pub fn render(
    system_file: &SystemFile,
    request: &RequestTemplate,
    arguments: &Json,
    size: u32,
) -> Result<Vec<String>, String> {
    let context = context! { ..sample_context(system_file, arguments, size), ..Value::from(Serde(json!({"all": [{}]}))) };
    request
        .templates()
        .map(|text| text.template.preview(&context))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_may_be_read_without_padding_only_if_it_was_sent_so() {
        for (path, expected) in [("{{ value }}/{{ value|pad }}", true), ("{{ value|pad }}", false)] {
            let text = format!(
                "[node]\nstart = 'kv {{{{ http.listen }}}}'\n[client]\nmembers = 'GET /'\nadd = 'PUT /{path}'"
            );
            let file =
                SystemFile::parse_cluster("kv.toml", ".".as_ref(), &text, &Default::default()).unwrap();
            assert_eq!(sends_bare_value(&file, "members"), expected);
        }
    }
}
