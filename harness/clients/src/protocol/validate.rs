//! Checks the requests of a system file against its protocol, before a cluster starts.
//!
//! This is not part of parsing, because a stored run has to open without its `.proto` files.

use super::{grpc, text};
use perjury_system_file::{CLIENT_PREFIX, LocatedTemplate, Problems, RequestTemplate, SystemFile};

/// Checks the keys and requests of gRPC and text lines.
///
/// # Errors
/// Returns all mistakes in them.
pub fn validate(system_file: &SystemFile) -> Result<(), Problems> {
    let scheme = system_file.client_scheme().unwrap_or_default();
    let (is_grpc, is_text) = (matches!(&*scheme, "grpc" | "grpcs"), scheme == "text");
    let keys = system_file
        .clients
        .protocol
        .given
        .iter()
        .map(|(key, line)| (key.as_str(), *line));
    let patterns = operations(system_file).filter(|request| request.response.is_some());
    let mut problems = Vec::new();
    for (key, line) in keys.chain(patterns.map(|request| ("response", request.text.line))) {
        let (needed, applies) = if key.starts_with("proto") {
            ("grpc", is_grpc)
        } else {
            ("text", is_text)
        };
        if !applies {
            problems.push((
                line,
                format!("`{key}` needs a `url` under [client] that begins with {needed}://"),
            ));
        }
    }
    if is_grpc {
        problems.extend(grpc::check(system_file));
    } else if is_text {
        problems.extend(text::check(system_file));
    }
    problems.dedup();
    if problems.is_empty() {
        return Ok(());
    }
    let located = problems
        .into_iter()
        .map(|(line, what)| system_file.problem_at((line > 0).then_some(line), what));
    Err(Problems(located.collect()))
}

/// The requests of all operations.
pub(super) fn operations(system_file: &SystemFile) -> impl Iterator<Item = &RequestTemplate> {
    system_file
        .clients
        .operations
        .values()
        .flat_map(RequestTemplate::variants)
}

/// The requests under `[node]` that use the clients' protocol.
pub(super) fn queries(system_file: &SystemFile) -> impl Iterator<Item = &RequestTemplate> {
    let requests = system_file.groups.iter().flat_map(|group| {
        [&group.ready, &group.leader, &group.version]
            .into_iter()
            .flatten()
            .chain(group.data_checks())
    });
    requests.filter(|request| is_for_client(&request.text))
}

/// `setup`, and the lines of faults that use the clients' protocol.
pub(super) fn scripts(system_file: &SystemFile) -> impl Iterator<Item = &LocatedTemplate> {
    let lines = system_file.script_lines().filter(|line| is_for_client(line));
    lines.chain(&system_file.clients.setup)
}

fn is_for_client(text: &LocatedTemplate) -> bool {
    text.template.source().trim_start().starts_with(CLIENT_PREFIX)
}
