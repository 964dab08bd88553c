//! Connects the cluster to the event loop: sends requests to drivers, and turns responses and other events into runner inputs.

use std::sync::Arc;
use std::time::{Duration, Instant};

use perjury_checker::history::PRECONDITION_FAILED;
use perjury_checker::{Function, Value};
use perjury_nemesis::ResolvedFault;
use perjury_runner::{Answer, Attempt, ClusterView, Input, Notice};
use perjury_workloads::Call;

use super::queries::{FIRST_QUERY_ID, QueryPurpose};
use super::{ForeignCluster, LoopEvent};
use crate::foreign::description::{key_of, required_keys};
use crate::foreign::driver::message::{CONNECTION_REFUSED, NO_LEADER, PRECONDITION, Request, Response};
use perjury_engine::event_loop::{self, Cluster, Inbox, Step};

/// How long a driver may take to report an operation beyond its time-out.
const GRACE: Duration = Duration::from_millis(500);

impl ForeignCluster {
    /// Runs a test to its end: passes inputs to `step`, performs its actions, reports notices to `listener`, and stops the
    /// cluster.
    pub fn run(mut self, step: Step<'_>, listener: &mut dyn FnMut(&Notice)) {
        event_loop::run(&mut self, step, listener);
    }

    /// The runner's probes are reads. A system that offers transactions only gets one that reads.
    fn probe_as_transaction(&self, call: &Call) -> Option<Call> {
        let offered = &self.clients.as_ref().unwrap_or(&self.asker).operations;
        if call.f != Function::Read
            || required_keys(&self.workload) != ["txn"]
            || self.embedded.is_none() && offered.iter().any(|f| f == "read")
        {
            return None;
        }
        let step = Value::from(vec!["r".into(), Value::Text(call.key.clone()), Value::Nil]);
        Some(Call {
            f: Function::Txn,
            key: "".into(),
            value: vec![step].into(),
        })
    }
}

impl Cluster for ForeignCluster {
    fn send(&mut self, attempt: Attempt, inbox: &mut Inbox) {
        let Attempt {
            id,
            client,
            node,
            call,
            timeout_ms,
            ..
        } = attempt;
        let call = self.probe_as_transaction(&call).unwrap_or(call);
        let own = self.clients.is_some() || self.embedded.is_some();
        let f = if own {
            Some(call.f.name())
        } else {
            key_of(&self.workload, &call.f)
        };
        let json = |value: &Value| serde_json::to_value(value).unwrap_or_default();
        let mut request = Request {
            id,
            client,
            node: node.to_string(),
            leader: self.known_leader().map(|leader| leader.to_string()),
            f: f.unwrap_or_default().to_owned(),
            key: call.key.to_string(),
            timeout_ms,
            ..Request::default()
        };
        match (&call.f, &call.value) {
            (Function::Cas, Value::List(pair)) => {
                request.old = pair.first().map(json).unwrap_or_default();
                request.new = pair.get(1).map(json).unwrap_or_default();
            }
            (_, value) => request.value = json(value),
        }
        let sent = match &mut self.embedded {
            Some(send) => send(request),
            None => self.clients.as_mut().unwrap_or(&mut self.asker).send(&request),
        };
        match sent {
            Ok(()) => inbox.await_answer(id, call, Duration::from_millis(timeout_ms) + GRACE),
            // Nobody knows how much of the line was read.
            Err(error) => inbox.answer(
                id,
                unknown_answer(&format!("the driver does not listen: {error}")),
            ),
        }
    }

    fn inject_fault(&mut self, id: u32, fault: ResolvedFault, _: &mut Inbox) {
        self.inject(id, fault);
    }

    fn heal_fault(&mut self, id: u32, _: &mut Inbox) {
        self.heal(id);
    }

    fn tick(&mut self, inbox: &mut Inbox) -> Option<Instant> {
        let now = Instant::now();
        self.ask_who_leads(now);
        self.look_at_restarted(now);
        self.poll_readiness(now);
        for input in self.faults.take_finished().collect::<Vec<_>>() {
            if matches!(input, Input::Healed { .. }) {
                self.reset_readiness(now, inbox);
            }
            inbox.push(input);
        }
        [self.leaders.next(), self.faults.next(), self.readiness.next]
            .into_iter()
            .flatten()
            .min()
    }

    fn receive(&mut self, wait: Duration, inbox: &mut Inbox) -> bool {
        let Ok(event) = self.events.recv_timeout(wait) else {
            return false;
        };
        match event {
            LoopEvent::Answered(response) if response.id >= FIRST_QUERY_ID => {
                match self.open_queries.remove(&response.id) {
                    Some(QueryPurpose::Leader { place }) => self.record_leader_answer(place, &response),
                    Some(QueryPurpose::Ready { place }) => self.record_readiness(place, &response, inbox),
                    Some(QueryPurpose::Listens { place }) if response.ok => self.on_listens(place),
                    _ => {}
                }
            }
            LoopEvent::Answered(response) => {
                if let Some(call) = inbox.take_pending(response.id) {
                    let attempt = response.id;
                    let responder = response.node.as_deref().and_then(|node| node.parse().ok());
                    let answer = conclude_answer(&call, response);
                    inbox.push(match responder {
                        Some(node) => Input::Redirected {
                            attempt,
                            node,
                            answer,
                        },
                        None => Input::Answer { attempt, answer },
                    });
                }
            }
            LoopEvent::Silent { what, why } => {
                inbox.push(Input::Trouble(format!("{what} stopped responding: {why}")));
            }
            LoopEvent::Reported { place, start, report } => {
                let current = self.programs.is_current(place, start);
                if current && !report.is_end() {
                    self.on_reported(place, report);
                } else if current {
                    let reason = self.programs.describe_exit(place, &report);
                    let process = self.programs.get(place).process.clone();
                    self.on_listens(place);
                    self.kill_program(place);
                    let reason = if process.name == process.node.to_string() {
                        reason
                    } else {
                        format!("{}: {reason}", process.name)
                    };
                    inbox.push(Input::NodeDied {
                        node: process.node,
                        reason,
                    });
                }
            }
            LoopEvent::Interrupted => inbox.push(Input::Interrupt),
        }
        true
    }

    fn current_view(&mut self) -> ClusterView {
        self.view()
    }
}

fn unknown_answer(why: &str) -> Answer {
    Answer::Unknown { error: why.into() }
}

/// The conclusion that a client may draw from its driver's response.
fn conclude_answer(call: &Call, response: Response) -> Answer {
    if response.ok {
        let value = match call.f {
            Function::Read | Function::Txn | Function::Other(_) => {
                match serde_json::from_value::<Value>(response.value) {
                    Ok(value) => value,
                    Err(error) => return unknown_answer(&format!("no value: {error}")),
                }
            }
            _ => Value::Nil,
        };
        return Answer::Ok {
            value,
            version: None,
            term: 0,
            quorum: None,
        };
    }
    match (response.fail, response.info) {
        (Some(why), None) if why == PRECONDITION && call.f == Function::Cas => Answer::Failed {
            error: PRECONDITION_FAILED.into(),
            observed: None,
            version: None,
        },
        // A compare-and-set that was refused is not tried again: it may have been the comparison. Nor is a transaction that was
        // rolled back: what it wrote must never be seen.
        (Some(why), None)
            if matches!(call.f, Function::Cas | Function::Txn)
                && why != CONNECTION_REFUSED
                && why != NO_LEADER =>
        {
            Answer::Failed {
                error: why.into(),
                observed: None,
                version: None,
            }
        }
        (Some(why), None) => Answer::Unavailable {
            error: Arc::from(why),
            leader: None,
        },
        (_, why) => unknown_answer(why.as_deref().unwrap_or("no-answer")),
    }
}
