//! Confirms at a running service, before the first update, what the [structure of the requests](crate::naming) leaves open: that
//! `create` makes a new object each time, and that a read finds nothing under an unused name.

use std::sync::Arc;

use perjury_clients::meaning::{Outcome, is_false};
use perjury_clients::message::{Delivery, Request, Response};
use perjury_engine::StartError;
use perjury_nemesis::Node;
use perjury_runtime::Instant;
use perjury_system_file::{CREATE, Problem};
use serde_json::Value as Json;

use super::ExternalCluster;
use super::mistakes::Mistakes;
use super::setup::REQUEST_LIMIT;
use crate::naming::{HINT, Naming, Read};
use crate::running;

/// The number in the first key of these requests, above those of workloads and of repeated creations.
const FIRST_KEY: u64 = 90_000_000;

fn refused(problem: Problem) -> StartError {
    StartError::new(problem.to_string())
}

fn has_data(result: &Json) -> bool {
    match result {
        Json::Array(items) => items.iter().any(has_data),
        Json::Object(fields) => fields.values().any(has_data),
        other => !other.is_null() && !is_false(other),
    }
}

/// Whether the service has looked for the object. It may report a missing one as an error.
fn is_definite(response: &Response) -> bool {
    let is_denied = response.details.as_ref().is_some_and(|details| details.is_denied);
    response.ok || response.responded == Some(true) && !response.temporary && !is_denied
}

/// An object's key, and the values that `create` kept for it.
type Object = (String, Json);

impl ExternalCluster {
    pub(super) fn confirm_ownership(&mut self, deadline: Instant) -> Result<(), StartError> {
        let system_file = Arc::clone(&self.system_file);
        if !system_file.is_running_service {
            return Ok(());
        }
        let naming = |objects| Naming::new(&system_file, objects).map_err(refused);
        let (assumed, kept_names) = (naming(None)?, system_file.clients.kept_names());
        let reads = assumed.reads_to_try().map_err(refused)?;
        // These come first, because `create` could overwrite what they find.
        for read in &reads {
            if !kept_names.iter().any(|name| read.request.uses(name)) {
                self.read_unused(read, Json::Null, deadline)?;
            }
        }
        if !assumed.keeps() && (reads.is_empty() || assumed.create_steps().is_empty()) {
            return Ok(());
        }
        for (index, step) in assumed.create_steps().iter().enumerate() {
            if assumed.changes_kept_object(step) {
                let kept = self.create_two(Some(index), deadline)?.map(|(_, kept)| kept);
                naming(Some(kept))?.check_create_step(step).map_err(refused)?;
            }
        }
        let [first, (_, second)] = self.create_two(None, deadline)?;
        let mut unused = first.1.clone();
        for (name, value) in unused.as_object_mut().into_iter().flatten() {
            if *value != second[name] {
                *value = running::new_offset(&system_file).into();
            }
        }
        let confirmed = naming(Some([first.1.clone(), second]))?;
        for read in confirmed.reads_to_try().map_err(refused)? {
            // An error for an unused name says nothing if the read always fails.
            self.repeat(
                deadline,
                |cluster| cluster.read_request(&read, first.clone()),
                |response| response.ok,
            )?;
            self.read_unused(&read, unused.clone(), deadline)?;
        }
        // This shows how the service reports a missing object, so that a router's 404 is another form.
        if let Some(read) = confirmed.read_by_kept() {
            let request = self.read_request(&read, (self.unused_key(), unused));
            let response = self.exchange(request, REQUEST_LIMIT)?;
            self.drivers.forms.count_probe(&response);
        }
        Ok(())
    }

    fn unused_key(&self) -> String {
        format!("k{}", FIRST_KEY + self.queries.sent())
    }

    /// Runs `create`, or only its first steps, for two keys.
    fn create_two(&mut self, steps: Option<usize>, deadline: Instant) -> Result<[Object; 2], StartError> {
        let request = |cluster: &mut Self| {
            let (key, delivery) = (
                cluster.unused_key(),
                Delivery {
                    steps,
                    ..Delivery::default()
                },
            );
            cluster.manual_request(
                Node(1),
                (CREATE, &key),
                Default::default(),
                delivery,
                REQUEST_LIMIT,
            )
        };
        let mut create = || {
            let created = self.repeat(deadline, request, |response| response.ok);
            created.map(|(key, response)| (key, response.value))
        };
        Ok([create()?, create()?])
    }

    fn read_request(&mut self, read: &Read<'_>, (key, object): Object) -> Request {
        let delivery = Delivery {
            variant: read.variant,
            ..Delivery::default()
        };
        let arguments = [read.argument.clone(), Json::Null, Json::Null];
        Request {
            object,
            ..self.manual_request(Node(1), (read.f, &key), arguments, delivery, REQUEST_LIMIT)
        }
    }

    fn read_unused(&mut self, read: &Read<'_>, kept: Json, deadline: Instant) -> Result<(), StartError> {
        // Without `create`, every key has to be readable.
        let may_fail = self.system_file.clients.create.is_some();
        let request = |cluster: &mut Self| cluster.read_request(read, (cluster.unused_key(), kept.clone()));
        let (_, response) = self.repeat(deadline, request, |response| {
            response.ok || may_fail && is_definite(response)
        })?;
        // A transaction returns its steps.
        let result = match read.argument[0].is_array() && read.f == "txn" {
            true => &response.value[0][2],
            false => &response.value,
        };
        if !response.ok || !has_data(result) {
            return Ok(());
        }
        let what = format!(
            "`{}` found data under a name that was never used, so the test could change other data of the running service\n\
             {HINT}; or let it return nothing for a missing object",
            read.f
        );
        Err(self.error_at(read.request.text.line, &what))
    }

    /// Sends requests until a response is accepted, and returns that with its key.
    fn repeat(
        &mut self,
        deadline: Instant,
        request: impl Fn(&mut Self) -> Request,
        accepts: impl Fn(&Response) -> bool,
    ) -> Result<(String, Response), StartError> {
        let mut mistakes = Mistakes::default();
        loop {
            let request = request(self);
            let (f, key) = (request.f.clone(), request.key.clone());
            let response = self.exchange(request, REQUEST_LIMIT)?;
            if f != CREATE {
                self.drivers.forms.count_probe(&response);
            }
            if accepts(&response) {
                return Ok((key, response));
            }
            let reaction = mistakes.on_response(&self.system_file, &response);
            self.react(reaction).map_err(StartError::new)?;
            let why = Outcome::of_response(response)
                .into_result()
                .err()
                .unwrap_or_default();
            self.wait_unless_rejected(0, deadline, &mistakes, |_| {
                format!("does not accept `{f}`: {why}")
            })?;
        }
    }
}
