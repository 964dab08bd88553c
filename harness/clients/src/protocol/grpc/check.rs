//! Checks the requests and expressions of a system file against its `.proto` files.

use minijinja::value::Serde;
use minijinja::{Value, context};
use perjury_system_file::syntax::Line;
use perjury_workloads::operations;
use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor, MethodDescriptor};
use serde_json::json;

use super::CODES;
use super::services::{self, Services};
use crate::protocol::conventions::{is_conventional, is_success};
use crate::protocol::validate;
use crate::purpose::Purpose;
use perjury_system_file::{Expression, LocatedTemplate, RequestTemplate, SystemFile, is_true, unprotect};

/// Returns the lines and messages of all mistakes. The line is 0 if it is not known.
pub(crate) fn check(system_file: &SystemFile) -> Vec<(usize, String)> {
    let clients = &system_file.clients;
    let url_line = clients.url.as_ref().map_or(1, |url| url.line);
    let Some(&(_, proto_line)) = clients.protocol.given.iter().find(|(key, _)| key == "proto") else {
        return vec![(
            url_line,
            "gRPC needs the service's definition\nhint: add under [client]: proto = \"kv.proto\"".to_owned(),
        )];
    };
    let services = match Services::load(system_file) {
        Ok(services) => services,
        Err(why) => return vec![(proto_line, format!("`proto`: {why}"))],
    };
    let mut problems = Vec::new();
    let mut report = |text: &LocatedTemplate, result: Result<(), String>| {
        problems.extend(
            result
                .err()
                .map(|why| (text.line, format!("`{}`: {why}", text.key))),
        );
    };
    let mut responses = Vec::new();
    for request in validate::operations(system_file) {
        report(
            &request.text,
            for_each_call(system_file, &services, &request.text, &mut |method| {
                responses.push(method.output());
                check_operation(system_file, request, method)
            }),
        );
    }
    for query in validate::queries(system_file) {
        report(
            &query.text,
            for_each_call(
                system_file,
                &services,
                &query.text,
                &mut |method| match &query.meaning {
                    Some(expression) => check_expression(expression, &[method.output()]),
                    None if query.text.key == "leader" => {
                        Err(needs_expression("whether this node is the leader", method))
                    }
                    None => Ok(()),
                },
            ),
        );
    }
    for script in validate::scripts(system_file) {
        report(
            script,
            for_each_call(system_file, &services, script, &mut |method| {
                responses.push(method.output());
                Ok(())
            }),
        );
    }
    // The field of a rule may be in the response to a request that was just rejected.
    if problems.is_empty() {
        for (key, rule) in [
            ("ok", &clients.ok),
            ("fail", &clients.fail),
            ("version", &clients.version),
        ] {
            let problem = rule
                .as_ref()
                .and_then(|rule| check_expression(rule, &responses).err());
            problems.extend(problem.map(|why| (0, format!("`{key}`: {why}"))));
        }
    }
    for request in validate::operations(system_file) {
        let text = &request.text;
        if problems.is_empty()
            && let Err(why) = for_each_call(system_file, &services, text, &mut |method| {
                check_rejections(system_file, request, method)
            })
        {
            problems.push((text.line, format!("`{}`: {why}", text.key)));
        }
    }
    if system_file.client_scheme().as_deref() == Some("grpcs")
        && clients.certificate.is_none()
        && !clients.insecure
    {
        problems.push((
            url_line,
            "grpcs:// needs `certificate` or insecure = true under [client]".to_owned(),
        ));
    }
    problems
}

/// Renders a template with sample arguments, checks the calls, and passes their methods on.
fn for_each_call(
    system_file: &SystemFile,
    services: &Services,
    text: &LocatedTemplate,
    check_method: &mut dyn FnMut(&MethodDescriptor) -> Result<(), String>,
) -> Result<(), String> {
    // Neither the key nor the values are valid base64, so that a missing `b64` shows.
    let sample = json!({"key": "k1234", "value": 1, "new": 2, "offset": 1, "revision": 1, "name": "n1", "index": 1, "process": 1, "sequence": 1});
    let sample = context! { ..Value::from(Serde(&sample)), ..system_file.settings_context() };
    // A compare-and-set has a branch for a missing key.
    for context in [context! { old => 1, ..sample.clone() }, sample] {
        let rendered = text.template.fill(&context);
        // Without the addresses or steps that it needs, only the names in a request can be checked.
        let is_complete = rendered.is_ok() && !text.key.ends_with("txn");
        let Ok(rendered) = rendered.or_else(|_| text.template.preview(&context)) else {
            continue;
        };
        let rendered = unprotect(&rendered);
        for call in rendered
            .split(|c| c == '\n' && text.key == "setup")
            .map(str::trim)
            .filter(|call| !call.is_empty())
        {
            let (method, body) = services.resolve(Line::parse(call).text())?;
            if method.is_server_streaming() && !returns_once(system_file, &text.key) {
                return Err(format!(
                    "{} is a streaming method, which needs a driver unless it is a read",
                    services::path(method)
                ));
            }
            if is_complete {
                services::encode(method, body)?;
            } else if let Ok(json) = serde_json::from_str(body) {
                services::check_fields(&method.input(), &json, false)?;
            }
            check_method(method)?;
        }
    }
    Ok(())
}

/// Whether this key is a read whose stream of results ends.
fn returns_once(system_file: &SystemFile, key: &str) -> bool {
    Purpose::of_operation(system_file, key) == Purpose::Read
}

fn check_operation(
    system_file: &SystemFile,
    request: &RequestTemplate,
    method: &MethodDescriptor,
) -> Result<(), String> {
    use operations::Kind::{Acquire, Cas, Read, Txn, Watch};
    let (clients, response) = (&system_file.clients, method.output());
    let is_declared = |path: &Vec<&str>| field_at(&response, path).is_ok();
    let empty = context! { json => Value::from(Serde(&services::decode(method, &[]).unwrap_or_default())), code => "OK", text => "" };
    for (key, rule, rejects) in [("ok", &clients.ok, false), ("fail", &clients.fail, true)] {
        let Some(rule) = rule else { continue };
        let paths = paths_in(rule);
        if let Some(Err(why)) = paths.first().map(|path| field_at(&response, path))
            && !paths.iter().any(is_declared)
            && rule
                .evaluate(&empty)
                .is_ok_and(|value| is_true(&value) == rejects)
        {
            return Err(format!(
                "`{key}` would reject every response, because {why}\nhint: if only some responses have it, add |default(…) to the field"
            ));
        }
    }
    let kind = system_file
        .built_in_operation(&request.text.key)
        .map(|row| row.kind);
    let returns_data = matches!(kind, Some(Read | Watch | Txn));
    if let Some(result) = &request.meaning {
        let is_bytes = |path: &&Vec<&str>| field_at(&response, path) == Ok(Some(Kind::Bytes));
        return match paths_in(result).iter().find(is_bytes) {
            Some(path)
                if returns_data
                    && !result.has_filter("unb64")
                    && !result.literals().any(|name| name == "unb64") =>
            {
                Err(format!(
                    "`{}` has the type bytes, so it arrives in base64\nhint: add |unb64",
                    path.join(".")
                ))
            }
            _ => check_expression(result, &[method.output()]),
        };
    }
    let may_hide_error = response.fields().any(|field| {
        matches!(field.kind(), Kind::Bool | Kind::String | Kind::Enum(_)) || field.name() == "result"
    }) && !response.fields().any(|field| is_conventional(field.name()))
        && !clients
            .ok
            .iter()
            .flat_map(paths_in)
            .any(|path| is_declared(&path));
    if returns_data {
        Err(needs_expression("the value", method))
    } else if may_hide_error || matches!(kind, Some(Cas | Acquire)) {
        Err(needs_expression("whether it succeeded", method))
    } else {
        Ok(())
    }
}

/// Checks that the file interprets each field that may report a rejection, also in a header or another nested message.
fn check_rejections(
    system_file: &SystemFile,
    request: &RequestTemplate,
    method: &MethodDescriptor,
) -> Result<(), String> {
    let response = method.output();
    let is_read = system_file
        .built_in_operation(&request.text.key)
        .is_some_and(|row| row.kind.reads());
    let (ok, result) = (system_file.clients.ok.as_ref(), request.meaning.as_ref());
    let mut fields = Vec::from_iter(response.fields().map(|field| (None, field)));
    for outer in response.fields().filter(|outer| !outer.is_list()) {
        let Kind::Message(inner) = outer.kind() else {
            continue;
        };
        let is_outcome = |field: &FieldDescriptor| match field.kind() {
            // In the response to a read, an enum may describe the data.
            Kind::Enum(names) => {
                !is_read
                    || matches!(field.name(), "result" | "outcome")
                    || names.values().any(|value| is_success(value.name()))
            }
            _ => is_conventional(field.name()),
        };
        fields.extend(
            inner
                .fields()
                .filter(is_outcome)
                .map(|field| (Some(outer.clone()), field)),
        );
    }
    for (outer, field) in fields {
        let is_interpreted = |field: &FieldDescriptor| {
            if field.kind().as_enum().is_none() {
                return ok
                    .into_iter()
                    .chain(result)
                    .any(|rule| rule.reads_field(field.name()));
            }
            // `!= 'NOT_LEADER'` accepts every other error, and a read's expression would turn them into missing keys.
            let mut json = services::decode(method, &[]).unwrap_or_default();
            let path = outer.iter().chain([field]);
            *path.fold(&mut json, |json, field| &mut json[field.name()]) = "?".into();
            let unforeseen = context! { json => Value::from(Serde(&json)), code => "OK", text => "" };
            ok.into_iter().chain(result.filter(|_| !is_read)).any(|rule| {
                rule.reads_field(field.name())
                    && !rule.evaluate(&unforeseen).is_ok_and(|value| is_true(&value))
            })
        };
        if services::is_plain(&response)
            && services::is_plain(field.parent_message())
            && needs_rule(&field, &is_interpreted)
        {
            return Err(format!(
                "`{}` in {} may report a rejection\nhint: say in `ok` under [client] which of its values are a success, with == or in",
                field.name(),
                field.parent_message().name()
            ));
        }
    }
    Ok(())
}

/// Whether a field may report a rejection in a way that the conventions for a response do not cover.
fn needs_rule(field: &FieldDescriptor, is_used: &dyn Fn(&FieldDescriptor) -> bool) -> bool {
    let alternatives = Vec::from_iter(field.containing_oneof().iter().flat_map(|oneof| oneof.fields()));
    match field.kind() {
        _ if is_used(field) || alternatives.iter().any(is_used) => false,
        _ if alternatives.len() > 1 => true,
        Kind::Enum(_) => !is_conventional(field.name()),
        // An optional flag that is not set is absent from the JSON, and not false.
        Kind::Bool => field.supports_presence() && !field.is_required() && is_conventional(field.name()),
        _ => false,
    }
}

fn needs_expression(purpose: &str, method: &MethodDescriptor) -> String {
    let response = method.output();
    let fields: Vec<_> = match services::is_plain(&response) {
        true => response
            .fields()
            .map(|field| format!("json.{}", field.name()))
            .collect(),
        false => vec!["json".to_owned()],
    };
    format!(
        "an expression for {purpose} is missing\nhint: write [request, expression]; it can use {}",
        [fields, vec!["code".to_owned()]].concat().join(", ")
    )
}

/// Checks that each field of an expression is in one of these responses, and that its status codes exist.
fn check_expression(expression: &Expression, responses: &[MessageDescriptor]) -> Result<(), String> {
    if expression.uses("status") {
        return Err("gRPC has no `status`\nhint: use `code`, as in code == 'NOT_FOUND'".to_owned());
    }
    if let Some(code) = expression
        .compared_with("code")
        .find(|code| !CODES.contains(code))
    {
        return Err(format!(
            "unknown status code {code}; expected one of: {}",
            CODES.join(", ")
        ));
    }
    for path in paths_in(expression) {
        if !responses.iter().any(|response| field_at(response, &path).is_ok())
            && let Some(response) = responses.last()
        {
            field_at(response, &path)?;
        }
    }
    Ok(())
}

fn paths_in(expression: &Expression) -> Vec<Vec<&'static str>> {
    expression
        .json_paths()
        .filter(|path| !path.is_empty())
        .map(Vec::from)
        .collect()
}

/// The type of a nested field; `None` inside a map or a well-known type.
fn field_at(message: &MessageDescriptor, path: &[&str]) -> Result<Option<Kind>, String> {
    let Some((name, rest)) = path.split_first() else {
        return Ok(None);
    };
    if !services::is_plain(message) {
        return match message.is_map_entry()
            || ["Any", "Struct", "Value", "ListValue"].contains(&message.name())
        {
            true => Ok(None),
            false => Err(format!(
                "a {} is one value in JSON, without the field `{name}`",
                message.name()
            )),
        };
    }
    let field = message
        .get_field_by_name(name)
        .ok_or_else(|| services::unknown_field(message, name))?;
    match (field.kind(), rest) {
        (Kind::Message(inner), []) if inner.full_name() == "google.protobuf.BytesValue" => {
            Ok(Some(Kind::Bytes))
        }
        (kind, []) => Ok(Some(kind)),
        (Kind::Message(inner), _) => field_at(&inner, rest),
        (_, [next, ..]) => Err(format!("`{name}` is not a message, so it has no field `{next}`")),
    }
}
