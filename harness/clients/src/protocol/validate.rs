//! Checks the requests of a system file against its protocol, before a cluster starts.
//!
//! This is not part of parsing, because a stored run has to open without its `.proto` files.

use super::{Protocol, protocols};
use perjury_system_file::{LocatedTemplate, Problems, RequestTemplate, SystemFile};

/// Checks the keys and requests that depend on the protocol.
///
/// # Errors
/// Returns all mistakes in them.
pub fn validate(system_file: &SystemFile) -> Result<(), Problems> {
    let protocol = Protocol::of(system_file);
    let keys = system_file
        .clients
        .protocol
        .given
        .iter()
        .map(|(key, line)| (key.as_str(), *line));
    let patterns = operations(system_file).filter(|request| request.response.is_some());
    let mut problems = Vec::new();
    for (key, line) in keys.chain(patterns.map(|request| ("response", request.text.line))) {
        if let Some(owner) = protocols().find(|one| one.keys.contains(&key))
            && !protocol.is_some_and(|own| own.keys.contains(&key))
        {
            let what = format!(
                "`{key}` needs a `url` under [client] that begins with {}://",
                owner.scheme
            );
            problems.push((line, what));
        }
    }
    if let Some(protocol) = protocol {
        let headers = operations(system_file).flat_map(|request| &request.headers);
        for (_, text) in headers.filter(|_| !protocol.has_headers) {
            problems.push((
                text.line,
                format!("the request has headers, but {}:// has none", protocol.scheme),
            ));
        }
        let (clients, scheme) = (&system_file.clients, protocol.scheme);
        for request in operations(system_file) {
            // A failure between two steps would leave a session of another protocol in an unknown state.
            let key = match request {
                _ if !request.earlier.is_empty() && !protocol.has_headers => "steps",
                _ if !request.form.is_empty() && !protocol.is_http => "form",
                _ => continue,
            };
            problems.push((
                request.text.line,
                format!("`{key}` does not work with {scheme}://"),
            ));
        }
        let login = clients.login.first().filter(|_| !protocol.has_headers);
        problems
            .extend(login.map(|first| (first.text.line, format!("`login` does not work with {scheme}://"))));
        problems.extend((protocol.check)(system_file));
    }
    for text in misrouted(system_file, protocol) {
        let what =
            "would go to the leader, because of `url`\nhint: use a command with the node's own address";
        problems.push((text.line, format!("`{}` {what}", text.key)));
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

/// The lines that are meant for one node, but would reach the leader. That of a fault could make it exit, which would count as a crash.
fn misrouted(system_file: &SystemFile, protocol: Option<Protocol>) -> Vec<&LocatedTemplate> {
    let clients = &system_file.clients;
    let requests = if protocol.is_some_and(|protocol| protocol.follows_leader) {
        Vec::from_iter(queries(system_file))
    } else if clients.uses_leader && clients.url.iter().any(|url| url.template.uses("leader")) {
        Vec::from_iter(system_file.groups.iter().flat_map(|group| group.data_checks()))
    } else {
        return Vec::new();
    };
    // With a variable, a fault's request can name its target.
    let faults = system_file
        .faults
        .iter()
        .flat_map(|fault| fault.lines())
        .filter(|line| line.template.names().is_empty());
    let lines = requests.into_iter().map(|request| &request.text).chain(faults);
    lines
        .filter(|line| line.template.line().is_for_client())
        .collect()
}

/// The requests of all operations.
pub(super) fn operations(system_file: &SystemFile) -> impl Iterator<Item = &RequestTemplate> {
    system_file.clients.requests()
}

/// The requests under `[node]` that use the clients' protocol.
pub(super) fn queries(system_file: &SystemFile) -> impl Iterator<Item = &RequestTemplate> {
    let requests = system_file.groups.iter().flat_map(|group| {
        [&group.ready, &group.leader, &group.version]
            .into_iter()
            .flatten()
            .chain(group.data_checks())
    });
    requests.filter(|request| request.text.template.line().is_for_client())
}

/// `setup`, and the lines of faults that use the clients' protocol.
pub(super) fn scripts(system_file: &SystemFile) -> impl Iterator<Item = &LocatedTemplate> {
    let lines = system_file
        .script_lines()
        .filter(|line| line.template.line().is_for_client());
    lines
        .chain(&system_file.clients.setup)
        .chain(&system_file.clients.renew_login)
}
