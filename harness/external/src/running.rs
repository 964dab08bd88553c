//! What a test may do to a service that is already running.

use std::hash::{BuildHasher, RandomState};

use perjury_clients::message::{Request, Response};
use perjury_clients::protocol::Consent;
use perjury_clients::protocol::secrets::Secrets;
use perjury_nemesis::faults::lost_response;
use perjury_system_file::{Problem, SystemFile};
use serde_json::Value as Json;

use crate::naming::Naming;

/// All IDs have nine digits, so that no key of one run is a key of another.
const RUN_IDS: std::ops::Range<u32> = 100_000_000..1_000_000_000;

/// If the file is for such a service, says where tests are about to write.
///
/// # Errors
/// If that is another machine, and the user has not allowed it, or if a request could reach other data there.
pub fn announce(system_file: &SystemFile) -> Result<Option<String>, Problem> {
    let Some(text) = system_file
        .clients
        .url
        .as_ref()
        .filter(|_| system_file.is_running_service)
    else {
        return Ok(None);
    };
    let url = system_file.service_url().unwrap_or_default();
    let checked = Consent::of(system_file).check_url(&url);
    checked.map_err(|why| system_file.problem_at(Some(text.line), why))?;
    Naming::new(system_file, None)?.check()?;
    let url = Secrets::of(system_file, None).redact(&url);
    Ok(Some(format!(
        "about to write to the running service at {url}; the test data stays there"
    )))
}

/// It is not seeded, because a rerun must not meet the data of its original.
pub(crate) fn new_run_id() -> u32 {
    RUN_IDS.start + (RandomState::new().hash_one(0) % RUN_IDS.len() as u64) as u32
}

/// What a run adds to `process` and to a model's `unique`, which the service may remember from another run. The sums have 14 digits.
pub(crate) fn new_offset(system_file: &SystemFile) -> u64 {
    match system_file.is_running_service {
        true => u64::from(new_run_id()) * 100_000,
        false => 0,
    }
}

/// Performs an operation on the keys of a run, if that has an ID. The response has the original keys.
pub(crate) fn with_own_keys(
    request: &Request,
    run_id: Option<u32>,
    perform: impl FnOnce(&Request) -> Response,
) -> Response {
    let Some(run_id) = run_id else {
        return perform(request);
    };
    let mut scoped = Request {
        key: scope_key(&request.key, run_id),
        ..request.clone()
    };
    if request.f != "txn" || request.args.is_some() {
        return perform(&scoped);
    }
    for key in step_keys(&mut scoped.value) {
        *key = scope_key(key.as_str().unwrap_or_default(), run_id).into();
    }
    let mut response = perform(&scoped);
    for (key, original) in step_keys(&mut response.value).zip(step_keys(&mut request.value.clone())) {
        *key = original.take();
    }
    response
}

fn step_keys(steps: &mut Json) -> impl Iterator<Item = &mut Json> {
    steps
        .as_array_mut()
        .into_iter()
        .flatten()
        .filter_map(|step| step.get_mut(1))
}

/// A key as the service sees it. `k7` stays `k` and a number, since a template may cut off the `k`.
fn scope_key(key: &str, run_id: u32) -> String {
    match key.strip_prefix('k') {
        _ if key.is_empty() => String::new(),
        Some(number) if number.parse::<u64>().is_ok() => format!("k{run_id}{number}"),
        _ => format!("{key}{run_id}"),
    }
}

/// Why a fault of this kind cannot reach the service.
pub(crate) fn obstacle(system_file: &SystemFile, kind: &str) -> Option<String> {
    let is_own = system_file.faults.iter().any(|table| *table.name == *kind);
    (system_file.is_running_service && kind != lost_response::KIND && !is_own).then(|| {
        format!(
            "{} has no [node], so Perjury does not control the service's processes, network or disk\n\
             hint: use --nemesis {}, or a command of your own: [fault.restart] with do = \"docker compose restart\"",
            system_file.file,
            lost_response::KIND
        )
    })
}
