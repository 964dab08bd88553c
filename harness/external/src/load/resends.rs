//! Decides when an idempotent operation is sent again, and combines its responses into one.
//!
//! The first success is the result. The operation has definitely failed only if every attempt has. All attempts share the request
//! timeout, so the runner sees a single request. That is too short for a restart, so a few operations that have ended are also
//! sent again after one. Their responses change no result.
//!
//! A resend goes to a random node. If the guarantee holds per session, attempts stay on their connection, never overlap and never
//! span a restart.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use perjury_nemesis::{Node, stream};
use perjury_runtime::Instant;
use perjury_verdict::{Phase, ResendCounts};
use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;

use perjury_clients::message::{Request, Response, is_unsent};

use super::conflicts::Conflicts;

/// Above the ids of the runner's attempts, and below those of queries.
const FIRST_ID: u64 = 1 << 51;

/// An attempt can outlast its operation, and a client has one request in flight. Attempts therefore use these further clients.
const FIRST_CLIENT: usize = 1 << 19;

const MAX_ATTEMPTS: u32 = 5;

/// How long after its deadline an attempt is forgotten. A driver need not respond at all.
const EXPIRY: Duration = Duration::from_secs(5);

/// The pause after the first indeterminate result. It doubles with each attempt.
const FIRST_PAUSE: Duration = Duration::from_millis(10);

/// The share of the operations that are resent almost at once. The others wait for half of their timeout.
const IMPATIENT_SHARE: f64 = 0.15;
const IMPATIENT_WAITS_MS: [u64; 4] = [0, 1, 5, 25];

/// How many acknowledged operations are remembered, and how many operations are sent again after a restart.
const REMEMBERED: usize = 64;
const LATE_INDETERMINATE: usize = 8;
const LATE_ACKNOWLEDGED: usize = 3;

/// A resend repairs a loss. So at most one in this many acknowledged operations is resent, and neither the oldest nor the newest.
const ACKNOWLEDGED_PER_RESEND: usize = 5;

/// The idempotent operations in progress.
#[derive(Debug)]
pub struct Resends {
    /// Only operations of the main phase are resent. Probes have to stay at their node.
    pub phase: Phase,
    /// Set once an operation has succeeded.
    pub counts: Option<ResendCounts>,
    conflicts: Conflicts,
    /// Whether the guarantee holds per session, so that all attempts need their client's connection.
    keeps_sessions: bool,
    rng: ChaCha8Rng,
    open: BTreeMap<u64, Operation>,
    in_flight: BTreeMap<u64, Attempt>,
    resent: u64,
    /// Whether an acknowledged operation may legally be lost, and would then take effect again.
    may_lose_writes: bool,
    /// The latest operations that were acknowledged, and the first that were indeterminate since a restart.
    acknowledged: VecDeque<Request>,
    indeterminate: Vec<Request>,
    /// Operations that were acknowledged before the last restart, and not resent since. They are resent after the test.
    pub spare: Vec<Request>,
    /// The restarts that no resend has followed yet.
    restarts: Vec<Restart>,
    /// The resends after a restart that await their response.
    late: BTreeMap<u64, LateAttempt>,
    /// Those that were rejected. Their node may have served only reads yet, so they follow its next acknowledgement.
    rejected: Vec<Request>,
    /// A follower never acknowledges one, so they also go to the next node that does.
    for_leader: Vec<Request>,
    /// Whether the last response acknowledged an idempotent operation.
    accepts_updates: bool,
}

#[derive(Debug)]
struct Restart {
    /// The node, if it serves clients.
    node: Option<Node>,
    /// Whether it was in the main phase, so that the run needs a resend after it.
    is_in_main: bool,
    /// The operations from before it.
    acknowledged: Vec<Request>,
    indeterminate: Vec<Request>,
}

#[derive(Debug)]
struct Operation {
    request: Request,
    deadline: Instant,
    attempts: u32,
    next_at: Option<Instant>,
    /// The latest response that leaves the outcome open.
    indeterminate: Option<Response>,
    /// The latest definite failure of an attempt that reached its node.
    rejection: Option<Response>,
    /// Whether it is sent again even if it succeeds, as if the response were lost.
    is_repeated: bool,
    /// The success that it then returns.
    success: Option<Response>,
}

#[derive(Debug)]
struct Attempt {
    operation: u64,
    client: usize,
    deadline: Instant,
    node: String,
}

#[derive(Debug)]
struct LateAttempt {
    request: Request,
    deadline: Instant,
    /// Whether the node has just acknowledged an operation, so that a rejection is about this one.
    is_conclusive: bool,
}

impl Resends {
    /// No operations yet.
    pub fn new(seed: u64, keeps_sessions: bool, may_lose_writes: bool) -> Self {
        Resends {
            phase: Phase::Start,
            counts: None,
            conflicts: Conflicts::default(),
            keeps_sessions,
            rng: stream(seed, "resends"),
            open: BTreeMap::new(),
            in_flight: BTreeMap::new(),
            resent: 0,
            may_lose_writes,
            acknowledged: VecDeque::new(),
            indeterminate: Vec::new(),
            spare: Vec::new(),
            restarts: Vec::new(),
            late: BTreeMap::new(),
            rejected: Vec::new(),
            for_leader: Vec::new(),
            accepts_updates: false,
        }
    }

    /// Returns the first attempt of an idempotent operation.
    pub(crate) fn begin(&mut self, request: Request, now: Instant) -> Request {
        if self.phase != Phase::Main {
            return request;
        }
        self.open.retain(|_, operation| now < operation.deadline + EXPIRY);
        self.in_flight
            .retain(|_, attempt| now < attempt.deadline + EXPIRY);
        self.late.retain(|_, attempt| now < attempt.deadline + EXPIRY);
        let is_impatient = self.rng.random_bool(IMPATIENT_SHARE);
        let wait_ms = match is_impatient {
            true => *IMPATIENT_WAITS_MS.choose(&mut self.rng).expect("a wait"),
            false => request.timeout_ms / 2,
        };
        let operation = Operation {
            request: request.clone(),
            deadline: now + Duration::from_millis(request.timeout_ms),
            attempts: 1,
            next_at: (!self.keeps_sessions)
                .then(|| now + Duration::from_millis(wait_ms.min(request.timeout_ms / 2))),
            indeterminate: None,
            rejection: None,
            // In a session, attempts cannot overlap.
            is_repeated: self.keeps_sessions && is_impatient
                || self.counts.is_none_or(|counts| counts.answered == 0),
            success: None,
        };
        self.conflicts
            .begin(request.id, &request.f, now, operation.deadline);
        self.open.insert(request.id, operation);
        self.track(request.id, request)
    }

    fn track(&mut self, operation: u64, mut request: Request) -> Request {
        if !self.keeps_sessions {
            request.client = self.free_client();
        }
        self.in_flight.insert(
            request.id,
            Attempt {
                operation,
                client: request.client,
                deadline: self.open[&operation].deadline,
                node: request.node.clone(),
            },
        );
        request
    }

    fn free_client(&self) -> usize {
        let late = self.late.values().map(|attempt| attempt.request.client);
        let busy = BTreeSet::from_iter(self.in_flight.values().map(|attempt| attempt.client).chain(late));
        (FIRST_CLIENT..usize::MAX)
            .find(|client| !busy.contains(client))
            .expect("a free client")
    }

    /// Notes that a program was started again. `node` is set if it serves clients.
    pub(crate) fn on_restart(&mut self, node: Option<Node>) {
        // A new connection would begin another session.
        if self.keeps_sessions {
            return;
        }
        let count = if self.may_lose_writes {
            0
        } else {
            LATE_ACKNOWLEDGED.min(self.acknowledged.len() / ACKNOWLEDGED_PER_RESEND)
        };
        if !self.may_lose_writes {
            self.spare = Vec::from_iter(self.acknowledged.iter().rev().take(LATE_ACKNOWLEDGED).cloned());
        }
        if count + self.indeterminate.len() > 0 && self.restarts.iter().all(|other| other.node != node) {
            let all = &self.acknowledged;
            let mut acknowledged = Vec::from_iter(all.iter().skip(all.len() / 4).take(all.len() / 2));
            // A duplicate is likeliest to show where little else has happened.
            acknowledged.sort_by_cached_key(|one| all.iter().filter(|other| other.key == one.key).count());
            self.restarts.push(Restart {
                node,
                is_in_main: self.phase == Phase::Main,
                acknowledged: acknowledged.into_iter().take(count).cloned().collect(),
                indeterminate: std::mem::take(&mut self.indeterminate),
            });
        }
    }

    /// The operations to send again, now that a node has served a request.
    pub(crate) fn take_late(&mut self, node: Node, now: Instant) -> Vec<Request> {
        let is_served = |restart: &mut Restart| restart.node.is_none_or(|own| own == node);
        let mut due = Vec::new();
        for mut restart in Vec::from_iter(self.restarts.extract_if(.., is_served)) {
            match self.phase {
                Phase::Main => {}
                // An operation must not take effect during the final reads.
                Phase::Heal | Phase::Recover => restart.indeterminate.clear(),
                _ => continue,
            }
            due.extend(restart.acknowledged.into_iter().chain(restart.indeterminate));
            self.counts.get_or_insert_default().has_restart |= restart.is_in_main && !due.is_empty();
        }

        if self.accepts_updates && self.phase == Phase::Main {
            due.extend(self.rejected.extract_if(.., |one| one.node == node.to_string()));
            due.extend(
                self.for_leader
                    .drain(..)
                    .filter(|one| one.node != node.to_string()),
            );
        }
        for request in &mut due {
            self.resent += 1;
            (request.id, request.client) = (FIRST_ID + self.resent, self.free_client());
            (request.node, request.connection) = (node.to_string(), None);
            let attempt = LateAttempt {
                request: request.clone(),
                deadline: now + Duration::from_millis(request.timeout_ms),
                is_conclusive: self.accepts_updates,
            };
            self.late.insert(request.id, attempt);
        }
        due
    }

    /// How often the attempts of an operation got different responses, by the kind of difference.
    pub(crate) fn conflicts(&self) -> BTreeMap<String, u64> {
        self.conflicts.counts()
    }

    /// By function: two results of one operation that differ.
    pub(crate) fn other_results(&self) -> impl Iterator<Item = (&String, &[serde_json::Value; 2])> {
        self.conflicts.other_results.iter()
    }

    /// When the next attempt is due.
    pub(crate) fn next(&self) -> Option<Instant> {
        self.open.values().filter_map(|operation| operation.next_at).min()
    }

    /// The attempts that are due, each to one of these nodes and with its reason.
    pub(crate) fn take_due(&mut self, now: Instant, nodes: &[Node]) -> Vec<(Request, String)> {
        let mut due = Vec::new();
        for (id, operation) in &mut self.open {
            if operation.next_at.take_if(|at| *at <= now).is_none() {
                continue;
            }
            (operation.attempts, self.resent) = (operation.attempts + 1, self.resent + 1);
            let mut request = Request {
                id: FIRST_ID + self.resent,
                timeout_ms: (operation.deadline.saturating_duration_since(now).as_millis() as u64).max(1),
                ..operation.request.clone()
            };
            if let Some(node) = nodes.choose(&mut self.rng).filter(|_| !self.keeps_sessions) {
                (request.node, request.connection) = (node.to_string(), None);
            }
            let error = operation
                .indeterminate
                .as_ref()
                .map(|response| response.info.clone().unwrap_or_default());
            due.push((
                *id,
                request,
                match operation.success {
                    Some(_) => "as if its response were lost".to_owned(),
                    None => error.unwrap_or_else(|| "no response yet".to_owned()),
                },
            ));
        }
        due.into_iter()
            .map(|(id, request, reason)| (self.track(id, request), reason))
            .collect()
    }

    /// Takes the response to any request. Returns the result of its operation, once that has one.
    pub(crate) fn on_response(&mut self, mut response: Response, now: Instant) -> Option<Response> {
        // A driver need not say whether its node has responded.
        let was_sent = !response.fail.as_deref().is_some_and(is_unsent);
        let is_answered = response.ok || response.responded.unwrap_or(was_sent);
        self.accepts_updates = false;
        let is_late = match self.late.remove(&response.id) {
            Some(late) if !(response.ok || late.is_conclusive) => {
                self.for_leader.push(late.request.clone());
                self.rejected.push(late.request);
                return None;
            }
            late => late.is_some(),
        };
        let is_resend = self
            .in_flight
            .get(&response.id)
            .is_some_and(|attempt| attempt.operation != response.id);
        if is_answered && (is_late || is_resend) {
            let counts = self.counts.get_or_insert_default();
            counts.answered += 1;
            counts.after_restart += u64::from(is_late);
        }
        if is_late {
            return None;
        }
        let Some(Attempt {
            operation: id, node, ..
        }) = self.in_flight.remove(&response.id)
        else {
            return Some(response);
        };
        self.conflicts.add(id, &response);
        let operation = self.open.get_mut(&id)?;
        response.id = id;
        if node != operation.request.node {
            response.node.get_or_insert(node);
        }
        if let Some(success) = operation.success.take() {
            // The client has to learn that its session may have ended.
            let is_lost = self.keeps_sessions
                && (!is_answered || response.info.is_some() && response.responded.is_none());
            (response.fail, response.info) = (None, response.info.take().or(response.fail.take()));
            return self.finish(id, if is_lost { response } else { success });
        }
        let has_time = now + Duration::from_millis(operation.request.timeout_ms / 2) < operation.deadline;
        if response.ok && operation.is_repeated && operation.attempts == 1 && has_time {
            (operation.success, operation.next_at) = (Some(response), Some(now));
            return None;
        }
        if response.ok || response.unreadable {
            return self.finish(id, response);
        }
        if response.fail.is_none() {
            operation.indeterminate = Some(response.clone());
        } else if !response.fail.as_deref().is_some_and(is_unsent) {
            operation.rejection = Some(response.clone());
        }
        let pause = FIRST_PAUSE * (1 << (operation.attempts - 1));
        // A new connection would begin another session.
        let resends = operation.indeterminate.is_some()
            && (!self.keeps_sessions || response.responded == Some(true))
            && operation.attempts < MAX_ATTEMPTS
            && now + 2 * pause < operation.deadline;
        operation.next_at = resends.then(|| now + pause);
        if resends || self.in_flight.values().any(|attempt| attempt.operation == id) {
            return None;
        }
        let result = operation.indeterminate.take().or(operation.rejection.take());
        self.finish(id, result.unwrap_or(response))
    }

    fn finish(&mut self, id: u64, result: Response) -> Option<Response> {
        let request = self.open.remove(&id)?.request;
        if result.ok {
            self.counts.get_or_insert_default();
            self.accepts_updates = true;
            self.acknowledged.push_back(request);
            self.acknowledged
                .drain(..self.acknowledged.len().saturating_sub(REMEMBERED));
        } else if result.fail.is_none() && self.indeterminate.len() < LATE_INDETERMINATE {
            // The first ones of an outage are the likeliest to have taken effect.
            self.indeterminate.push(request);
        }
        Some(result)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Gives each attempt of one operation a random outcome and latency. Returns the attempts, and whether two overlapped.
    fn simulate(seed: u64, keeps_sessions: bool) -> (Vec<Request>, bool) {
        let (mut resends, mut rng, began) = (
            Resends::new(seed, keeps_sessions, false),
            stream(seed, "test"),
            Instant::now(),
        );
        resends.phase = Phase::Main;
        let first = Request {
            id: 7,
            request_id: Some("a".to_owned()),
            node: "n1".to_owned(),
            timeout_ms: 500,
            ..Request::default()
        };
        let mut sent = vec![resends.begin(first, began)];
        let (mut running, mut responses, mut results, mut overlaps) =
            (sent.clone(), Vec::new(), Vec::new(), false);
        for ms in 0..600 {
            let now = began + Duration::from_millis(ms);
            for (request, _) in resends.take_due(now, &[Node(1), Node(2)]) {
                assert!(results.is_empty() && ms + request.timeout_ms <= 500);
                assert!(running.iter().all(|other| other.client != request.client));
                overlaps |= !running.is_empty();
                running.push(request.clone());
                sent.push(request);
            }
            for request in Vec::from_iter(running.extract_if(.., |_| ms >= 500 || rng.random_ratio(1, 30))) {
                let outcome = rng.random_range(0..3);
                let response = Response {
                    id: request.id,
                    ok: outcome == 0,
                    responded: Some(true),
                    fail: (outcome == 1).then(String::new),
                    info: (outcome == 2).then(String::new),
                    ..Response::default()
                };
                responses.push(response.clone());
                results.extend(resends.on_response(response, now));
            }
        }
        let [result] = &results[..] else {
            panic!("seed {seed}: {results:?}")
        };
        assert_eq!((result.id, result.ok), (7, responses.iter().any(|one| one.ok)));
        assert_eq!(
            result.fail.is_some(),
            responses.iter().all(|one| one.fail.is_some())
        );
        assert!(
            sent.iter()
                .all(|request| request.request_id == sent[0].request_id)
        );
        assert!(resends.open.is_empty() && resends.in_flight.is_empty());
        (sent, overlaps)
    }

    #[test]
    fn a_restart_is_followed_by_resends_that_change_no_result() {
        for (phase, may_lose_writes, acknowledged, expected) in [
            (Phase::Main, false, 5, &["ok", "info"][..]),
            (Phase::Main, false, 4, &["info"]),
            (Phase::Main, true, 5, &["info"]),
            (Phase::Recover, false, 5, &["ok"]),
            (Phase::Final, false, 5, &[]),
        ] {
            let (mut resends, now) = (Resends::new(1, false, may_lose_writes), Instant::now());
            resends.phase = Phase::Main;
            for (id, name) in (1..).zip(std::iter::repeat_n("ok", acknowledged).chain(["info", "fail"])) {
                let request_id = Some(name.to_owned());
                resends.begin(
                    Request {
                        id,
                        request_id,
                        ..Request::default()
                    },
                    now,
                );
                let error = |wanted| (name == wanted).then(String::new);
                let response = Response {
                    id,
                    ok: name == "ok",
                    info: error("info"),
                    fail: error("fail"),
                    ..Response::default()
                };
                assert!(resends.on_response(response, now).is_some());
            }
            resends.on_restart(Some(Node(2)));
            resends.phase = phase;
            assert!(resends.take_late(Node(1), now).is_empty());
            let late = resends.take_late(Node(2), now);
            assert_eq!(
                Vec::from_iter(late.iter().filter_map(|one| one.request_id.as_deref())),
                expected
            );
            for Request { id, .. } in late {
                assert_eq!(
                    resends.on_response(
                        Response {
                            id,
                            ok: true,
                            ..Response::default()
                        },
                        now
                    ),
                    None
                );
            }
            assert_eq!(
                resends
                    .counts
                    .map(|counts| (counts.has_restart, counts.after_restart)),
                Some((!expected.is_empty(), expected.len() as u64))
            );
        }
    }

    #[test]
    fn a_rejected_resend_is_repeated_at_its_node_and_counts_only_then() {
        let (mut resends, now) = (Resends::new(1, false, false), Instant::now());
        resends.phase = Phase::Main;
        let respond = |resends: &mut Resends, id, ok| {
            resends.on_response(
                Response {
                    id,
                    ok,
                    ..Response::default()
                },
                now,
            )
        };
        let complete = |resends: &mut Resends, id, ok| {
            resends.begin(
                Request {
                    id,
                    request_id: Some(id.to_string()),
                    ..Request::default()
                },
                now,
            );
            respond(resends, id, ok);
        };
        complete(&mut resends, 1, false);
        resends.on_restart(Some(Node(1)));
        let first = resends.take_late(Node(1), now).remove(0);
        respond(&mut resends, first.id, false);
        assert!(resends.take_late(Node(1), now).is_empty());
        assert_eq!(resends.counts.map(|counts| counts.after_restart), Some(0));
        for (id, node, count) in [(2, 2, 1), (3, 2, 0), (4, 1, 1), (5, 1, 0)] {
            complete(&mut resends, id, true);
            let late = resends.take_late(Node(node), now);
            assert_eq!(late.len(), count, "after operation {id}");
            for request in late {
                respond(&mut resends, request.id, false);
            }
        }
        assert_eq!(resends.counts.map(|counts| counts.after_restart), Some(2));
    }

    #[test]
    fn an_operation_has_one_result_and_fails_only_if_every_attempt_does() {
        for keeps_sessions in [false, true] {
            let runs = Vec::from_iter((0..1_000).map(|seed| simulate(seed, keeps_sessions)));
            assert_eq!(
                runs.iter().map(|(sent, _)| sent.len()).max(),
                Some(MAX_ATTEMPTS as usize)
            );
            assert_eq!(runs.iter().any(|(_, overlaps)| *overlaps), !keeps_sessions);
            let mut sent = runs.iter().flat_map(|(sent, _)| sent);
            assert_eq!(
                sent.all(|one| one.node == "n1" && one.client == 0),
                keeps_sessions
            );
        }
    }
}
