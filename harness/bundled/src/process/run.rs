//! Connects the bundled nodes' processes to the engine's event loop.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use mio::Events;
use perjury_engine::event_loop::{self, Cluster, Inbox, Step};
use perjury_nemesis::{Node, ResolvedFault};
use perjury_runner::{Answer, Attempt, ClusterView, HarnessError, HarnessErrorKind, Input, Notice, Phase};
use perjury_simulator::calls::conclude_failure;
use perjury_systems::api::Failure;

use super::nodes::NodeNews;
use super::{ProcessEnvironment, Tag};
use crate::environment::Summary;
use crate::http::client::OutgoingRequest;
use crate::http::{answer, request};

/// Events taken from one poll.
const MAX_EVENTS: usize = 1024;

/// The error of an attempt at a node that is known not to run.
const REFUSED: &str = "connection-refused";

struct RunningCluster {
    environment: ProcessEnvironment,
    events: Events,
    /// By client: the latest position in the system's order that it has seen.
    seen: BTreeMap<usize, u64>,
}

impl ProcessEnvironment {
    /// Runs a test to completion: passes inputs to `step`, executes its actions, notifies `listener`, and stops the cluster.
    pub fn run(mut self, step: Step<'_>, listener: &mut dyn FnMut(&Notice)) -> Summary {
        if let Some(lockstep_run) = self.lockstep_run.take() {
            return self.run_in_lockstep(lockstep_run, step, listener);
        }
        let mut cluster = RunningCluster {
            environment: self,
            events: Events::with_capacity(MAX_EVENTS),
            seen: BTreeMap::new(),
        };
        let begin = event_loop::run(&mut cluster, step, listener);
        cluster.environment.stop_since(begin.into())
    }
}

impl Cluster for RunningCluster {
    fn send(&mut self, attempt: Attempt, inbox: &mut Inbox) {
        let Attempt {
            id,
            client,
            node,
            call,
            session,
            timeout_ms,
        } = attempt;
        let seen = self.seen.get(&client).copied().unwrap_or(0);
        let answer = match (
            self.environment.nodes.http_address(node),
            request::encode_call(&call, session, seen),
        ) {
            (Some(address), Ok(bytes)) => {
                self.environment.connections.send(OutgoingRequest {
                    lane: client as u64,
                    place: node.0,
                    address,
                    bytes,
                    deadline: Instant::now() + Duration::from_millis(timeout_ms),
                    tag: Tag::Attempt { id, client, call },
                });
                return;
            }
            (None, Ok(_)) => Answer::Unavailable {
                error: REFUSED.into(),
                leader: None,
            },
            (_, Err(reason)) => conclude_failure(&Failure::Invalid { reason }),
        };
        inbox.answer(id, answer);
    }

    fn inject_fault(&mut self, id: u32, fault: ResolvedFault, _: &mut Inbox) {
        self.environment.inject(id, fault, Instant::now());
    }

    fn heal_fault(&mut self, id: u32, _: &mut Inbox) {
        self.environment.heal(id, Instant::now());
    }

    /// One poll returns all sources that are ready.
    fn receive(&mut self, wait: Duration, inbox: &mut Inbox) -> bool {
        let environment = &mut self.environment;
        if let Err(error) = environment.wait(&mut self.events, Some(wait)) {
            let message = format!("cannot wait for events: {error}");
            inbox.push(Input::HarnessError(HarnessError::new(
                HarnessErrorKind::Other,
                message,
            )));
            return false;
        }
        for event in &self.events {
            if event.token().0 >= super::FIRST_CONNECTION {
                environment.connections.on_ready(event);
                continue;
            }
            for (node, news) in environment.read_node_output(event.token()) {
                handle_news(environment, node, &news, inbox);
            }
        }
        if environment.interrupter.take() {
            inbox.push(Input::Interrupt);
        }
        environment.connections.expire_requests(Instant::now());
        self.collect_finished(inbox);
        false
    }

    fn tick(&mut self, inbox: &mut Inbox) -> Option<Instant> {
        self.environment.tick(Instant::now());
        self.collect_finished(inbox);
        let ProcessEnvironment {
            connections,
            watch,
            faults,
            ..
        } = &self.environment;
        [connections.next_deadline(), watch.next(), faults.next()]
            .into_iter()
            .flatten()
            .min()
    }

    fn current_view(&mut self) -> ClusterView {
        self.environment.watch.view(&self.environment.nodes)
    }

    fn begin_phase(&mut self, phase: Phase, _: &mut Inbox) {
        self.environment
            .faults
            .set_recovering(phase == Phase::Recover, Instant::now());
    }
}

fn handle_news(environment: &mut ProcessEnvironment, node: Node, news: &NodeNews, inbox: &mut Inbox) {
    if let NodeNews::Exited { asked, reason } = news {
        if !asked {
            inbox.push(Input::NodeDied {
                node,
                reason: reason.clone(),
            });
        }
        environment.watch.on_gone(node);
    }
    environment.fault_heard(node, news);
}

impl RunningCluster {
    /// Turns the requests, injections and heals that have ended into inputs.
    fn collect_finished(&mut self, inbox: &mut Inbox) {
        let environment = &mut self.environment;
        for ended in environment.connections.take_finished() {
            match ended.tag {
                Tag::Attempt { id, client, call } => {
                    let (answer, position) = answer::interpret_response(&call, &ended.end);
                    if let Some(position) = position {
                        let seen = self.seen.entry(client).or_default();
                        *seen = position.max(*seen);
                    }
                    inbox.answer(id, answer);
                }
                Tag::Look { node } => environment.watch.on_page(node, &ended.end, Instant::now()),
                Tag::Operator => {}
                Tag::Member { fault } => {
                    environment
                        .faults
                        .member_answered(fault, &ended.end, Instant::now())
                }
            }
        }
        environment
            .faults
            .take_finished()
            .for_each(|input| inbox.push(input));
    }
}
