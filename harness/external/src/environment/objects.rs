//! `create`: gives each key an object before its first request. The runner sees one request that took a little longer.
//!
//! A creation that failed may still take effect, so each attempt has a name of its own. Requests for a key do not wait for each
//! other's attempts, one of which may be at a paused node. They all use the first object that is ready.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::time::Duration;

use perjury_clients::message::{Request, Response, is_unsent, new_request_id};
use perjury_model::CREATE;
use perjury_runner::CreatedObject;
use perjury_runtime::Instant;
use perjury_system_file::SystemFile;
use perjury_verdict::{Doubt, DoubtKind};
use serde_json::Value as Json;

/// Added to the id of the request that waits. The sum is below the ids of resends.
const ID_OFFSET: u64 = 1 << 50;

/// The number in the first name that is not a key. Such names look like keys, so that a template can take the number from them.
const FIRST_NAME: u64 = 10_000_000;
/// A cluster that starts on an image must not repeat the names of its recording.
const NAMES_PER_MS: u64 = 1_000;

#[derive(Debug, Default)]
pub(super) struct Objects {
    is_enabled: bool,
    needs_request_id: bool,
    pub created: BTreeMap<String, CreatedObject>,
    /// The keys whose own name was used. After a resumption, any may have been.
    tried: HashSet<String>,
    is_resumed: bool,
    names: u64,
    /// By the id of their creation: the requests that wait, with the object's name and their deadline.
    waiting: HashMap<u64, (Request, String, Instant)>,
    /// Whether requests identify an object only by what was kept, and whether the first two objects were the same.
    relies_on_kept: bool,
    are_shared: bool,
    /// Whether a request with kept values was denied.
    is_denied: bool,
}

/// What follows for a request.
pub(super) enum Next {
    /// This request creates its object.
    Create(Request),
    Send(Request),
    Respond(Response),
}

impl Objects {
    pub fn new(system_file: &SystemFile) -> Self {
        let clients = &system_file.clients;
        let mut requests = clients.operations.values();
        Objects {
            is_enabled: clients.create.is_some(),
            needs_request_id: system_file.needs_request_id(CREATE),
            relies_on_kept: !clients.has_driver()
                && requests.any(|one| !one.uses("key") && !one.selects_by("key")),
            ..Objects::default()
        }
    }

    pub fn resume(&mut self, created: BTreeMap<String, CreatedObject>, start_ns: u64) {
        (self.created, self.is_resumed) = (created, true);
        self.names = (start_ns / 1_000_000 + 1) * NAMES_PER_MS;
    }

    /// The history's key for the key of a request that was sent.
    pub fn history_key<'a>(&'a self, name: &'a str) -> &'a str {
        let found = self.created.iter().find(|(_, object)| object.name == name);
        found.map_or(name, |(key, _)| key)
    }

    /// A transaction has no key, and so no object.
    pub fn prepare(&mut self, request: Request) -> Next {
        if !self.is_enabled || request.key.is_empty() {
            return Next::Send(request);
        }
        match self.created.get(&request.key) {
            Some(_) if request.f == CREATE => Next::Respond(Response {
                id: request.id,
                ok: true,
                ..Response::default()
            }),
            Some(object) => Next::Send(Request {
                key: object.name.clone(),
                object: serde_json::from_str(&object.kept).unwrap_or_default(),
                ..request
            }),
            None => Next::Create(self.creation_for(request)),
        }
    }

    fn creation_for(&mut self, request: Request) -> Request {
        let is_numbered = request
            .key
            .strip_prefix('k')
            .is_some_and(|number| number.parse::<u64>().is_ok());
        let mut name = request.key.clone();
        if self.is_resumed || !is_numbered || !self.tried.insert(name.clone()) {
            self.names += 1;
            name = format!("k{}", FIRST_NAME + self.names);
        }
        let creation = Request {
            id: request.id + ID_OFFSET,
            request_id: self.needs_request_id.then(new_request_id),
            client: request.client,
            node: request.node.clone(),
            leader: request.leader.clone(),
            f: CREATE.to_owned(),
            key: name.clone(),
            timeout_ms: request.timeout_ms,
            raw: request.raw,
            setup: request.setup.clone(),
            ..Request::default()
        };
        let deadline = Instant::now() + Duration::from_millis(request.timeout_ms);
        self.waiting.insert(creation.id, (request, name, deadline));
        creation
    }

    /// Takes the response to any request. `now_ns` is on the history's clock.
    pub fn on_response(&mut self, response: Response, now_ns: u64) -> Next {
        let Some((request, name, deadline)) = self.waiting.remove(&response.id) else {
            self.is_denied |= response.details.as_ref().is_some_and(|details| details.is_denied);
            return Next::Respond(response);
        };
        if response.ok {
            let kept = response.value.to_string();
            // Later, an ID may be repeated because the system has lost an object.
            self.are_shared |= self.relies_on_kept
                && self.created.len() == 1
                && !self.is_resumed
                && self.created.values().all(|first| first.kept == kept);
            self.created.entry(request.key.clone()).or_insert(CreatedObject {
                at_ns: now_ns,
                name,
                kept,
            });
        }
        let timeout_ms = deadline.saturating_duration_since(Instant::now()).as_millis() as u64;
        if request.f != CREATE && response.ok && timeout_ms > 0 {
            return self.prepare(Request {
                timeout_ms,
                ..request
            });
        }
        let mut response = Response {
            id: request.id,
            value: Json::Null,
            ..response
        };
        response
            .details
            .iter_mut()
            .for_each(|details| details.form = None);
        if request.f != CREATE {
            // It was not sent, but the error keeps its kind: a definite failure would look like a legal rejection.
            if std::mem::take(&mut response.ok) {
                (response.info, response.responded) = (Some("timeout".to_owned()), Some(false));
            }
            for why in [&mut response.fail, &mut response.info]
                .into_iter()
                .flatten()
                .filter(|why| !is_unsent(why))
            {
                why.push_str(" (in `create`)");
            }
        }
        Next::Respond(response)
    }

    /// Why failures may be the fault of `create`.
    pub fn doubts(&self, system_file: &SystemFile) -> impl Iterator<Item = Doubt> {
        let clients = &system_file.clients;
        let keeps = clients.create.iter().flatten().any(|step| !step.keeps.is_empty());
        let doubts = [
            (
                self.are_shared,
                DoubtKind::SharedObjects,
                "`create` kept the same values for two keys, so they share an object. Use {{ key }} in its request",
            ),
            (
                self.is_denied && keeps && !clients.never_renews,
                DoubtKind::ExpiredToken,
                "a token that `create` kept may have expired. If it has to stay valid, set renew_login = \"never\"",
            ),
        ];
        doubts
            .into_iter()
            .filter(|(holds, ..)| *holds)
            .map(|(_, kind, message)| Doubt::new(kind, message))
    }
}
