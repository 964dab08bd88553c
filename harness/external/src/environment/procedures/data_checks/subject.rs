//! Sends the request of a check, and records who responded.

use std::sync::Arc;
use std::time::Duration;

use perjury_runtime::Instant;
use perjury_verdict::data::Query;

use super::Steps;
use crate::environment::queries::QueryPurpose;
use perjury_clients::protocol::secrets::Secrets;
use perjury_clients::protocol::{Exchange, Reply, Responder};
use perjury_system_file::syntax::{Line, absolute_url};
use perjury_system_file::{RequestTemplate, unprotect};

/// A program, and the request that checks it.
pub(super) struct Subject {
    pub index: usize,
    pub group: usize,
    pub name: String,
    pub request: RequestTemplate,
    /// The start of the run. Earlier queries have the time 0.
    pub origin: Option<Instant>,
    pub secrets: Arc<Secrets>,
}

impl Subject {
    fn now_ns(&self) -> u64 {
        self.origin.map_or(0, |origin| origin.elapsed().as_nanos() as u64)
    }

    /// The record of a query that begins now.
    pub fn new_query(&self) -> Query {
        let now_ns = self.now_ns();
        Query {
            began_ns: now_ns,
            ended_ns: now_ns,
            node: self.name.clone(),
            ..Query::default()
        }
    }

    /// Sends the request and completes its record. Returns the response, which may be an error.
    pub fn send(&self, steps: &Steps, query: &mut Query, limit: Duration) -> Result<Reply, String> {
        let index = self.index;
        let context = steps.call(move |cluster| cluster.programs.get(index).context.clone())?;
        let line = steps.system_file.render(&self.request.text, &context)?;
        let line = line.trim();
        query.request = self.secrets.redact(&unprotect(line));
        let response = steps.exchange(index, line.to_owned(), limit, QueryPurpose::DataCheck)?;
        query.ended_ns = self.now_ns();
        let reply = match response.exchange().into_owned() {
            Exchange::Answered(reply) => reply,
            Exchange::NotDone(why) | Exchange::Unknown(why) => return Err(why),
        };
        let Some(Responder { name, is_redirected }) = reply.responder.as_deref().cloned() else {
            // A command runs on the program's node.
            query.responder = Some(self.name.clone());
            return Ok(reply);
        };
        let (responder, is_outside) = steps.call(move |cluster| {
            let named = cluster
                .layout
                .processes
                .iter()
                .find(|process| process.name == name);
            // Behind a relay, the driver does not know the nodes' own addresses.
            match named.or_else(|| cluster.layout.process_at(&name)) {
                Some(process) => (process.name.clone(), false),
                None => (name, true),
            }
        })?;
        let names_server = absolute_url(Line::parse(line).text()).is_some();
        let names_node = ["name", "index"]
            .iter()
            .any(|name| self.request.text.template.uses(name));
        query.is_delegated =
            responder != self.name && !is_redirected && (is_outside || names_server || names_node);
        query.responder = Some(responder);
        Ok(reply)
    }
}
