//! The values of `from_setup` are often a login, which a restart or time may invalidate.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use perjury_clients::meaning::{Purpose, Rules};
use perjury_clients::message::{PRECONDITION, Response};
use perjury_nemesis::Node;
use perjury_verdict::{Doubt, DoubtKind};

use super::ExternalCluster;
use super::queries::QueryPurpose;

/// The least time between two renewals. Requests with the old login may still be under way.
const PAUSE: Duration = Duration::from_millis(300);

const TIMEOUT: Duration = Duration::from_secs(2);

/// What the responses say about the login.
#[derive(Debug, Default)]
pub(super) struct Login {
    /// The nodes that have served nothing since a restart.
    unproven: BTreeSet<Node>,
    /// The nodes whose last response may have been about the login.
    rejecting: BTreeSet<Node>,
    /// Whether it was renewed since the last restart.
    is_renewed: bool,
    last_attempt: Option<Instant>,
}

impl Login {
    /// Any program may have held the sessions of all nodes.
    pub fn on_restart(&mut self, nodes: u16) {
        (self.unproven, self.is_renewed) = ((1..=nodes).map(Node).collect(), false);
    }

    /// Returns whether it is time for a new login.
    fn on_response(&mut self, node: Node, f: &str, response: &Response) -> bool {
        // An empty result may be a rejection too.
        if response.ok
            && response.value.is_null()
            && matches!(f, "read" | "members" | "dequeue" | "poll" | "watch")
        {
            return false;
        }
        if response.ok || response.fail.as_deref() == Some(PRECONDITION) {
            self.unproven.remove(&node);
            self.rejecting.remove(&node);
            return false;
        }
        let is_denied = response.details.as_ref().is_some_and(|details| details.is_denied);
        let is_rejection = response.responded != Some(false) && !response.temporary;
        let is_suspect = is_denied || is_rejection && self.unproven.contains(&node) && !self.is_renewed;
        self.rejecting.extend(is_suspect.then_some(node));
        is_suspect && self.last_attempt.is_none_or(|last| last.elapsed() >= PAUSE)
    }

    pub fn doubt(&self) -> Option<Doubt> {
        let node = self.rejecting.first().filter(|_| !self.is_renewed)?;
        let message = format!(
            "{node} may no longer accept the values of `from_setup`. If they are a login, let `renew_login` under [client] get new ones"
        );
        Some(Doubt::new(DoubtKind::ExpiredLogin, message))
    }
}

impl ExternalCluster {
    /// Notes a node's response to a client. If it calls for a new login, sends `renew_login` and returns the id of that query.
    pub(super) fn check_login(&mut self, node: Node, f: &str, response: &Response) -> Option<u64> {
        let clients = &self.system_file.clients;
        if clients.from_setup.is_empty()
            || !self.login.on_response(node, f, response)
            || self.queries.is_open(QueryPurpose::Login)
        {
            return None;
        }
        let context = self
            .layout
            .client_context(&self.system_file, node, self.known_leader());
        // The template was validated, so only an unknown leader can make this fail.
        let line = clients.renew_login.as_ref()?.template.fill(&context).ok()?;
        self.login.last_attempt = Some(Instant::now());
        Some(self.send_client_line(node, line.trim(), TIMEOUT, QueryPurpose::Login))
    }

    /// Takes the new values from the response to `renew_login`, and returns whether it had any.
    pub(super) fn on_login(&mut self, response: &Response) -> bool {
        let rules = Rules::of_line(&self.system_file, Purpose::Setup, true);
        let has_succeeded = rules
            .interpret(&response.exchange())
            .outcome
            .into_result()
            .is_ok();
        self.login.is_renewed = has_succeeded && self.take_setup_values(response, true);
        self.login.is_renewed
    }
}
