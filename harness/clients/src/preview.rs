//! Renders requests with sample arguments, to see what they do with a padded value.

use minijinja::value::Serde;
use minijinja::{Value, context};
use serde_json::{Value as Json, json};

use perjury_system_file::padding::SIZE_VARIABLE;
use perjury_system_file::{ABORT, PAUSE_MS, RequestTemplate, SystemFile};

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
    let rest = json!({"key": "k1", "name": "n1", "index": 1, "process": 1, "sequence": 1, "all": [{}], ABORT: false, PAUSE_MS: 0, SIZE_VARIABLE: size});
    let context = context! { ..Value::from(Serde(arguments)), ..system_file.settings_context(), ..Value::from(Serde(&rest)) };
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
