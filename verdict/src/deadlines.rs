//! Whether the requests behind a missed deadline prove anything.
//!
//! They do if a node that is known to serve them gave only timeouts, resets or server errors, or a lasting error for its data.

use std::collections::BTreeSet;

use perjury_nemesis::Node;

use crate::failure::Failure;
use crate::incident::DoubtKind;
use crate::requests::{Contact, Ending, Exchange, Stage};
use crate::requirements::{nodes_of, reason};
use crate::suspect::{Class, Suspect};

/// A request is known to work if this share of it succeeded, in percent.
const RELIABLE_PERCENT: u64 = 80;

const QUOTA_HINT: &str = "Lower --rate, or get a token with `login` under [client]";

/// The attempts at a node that got no server error, unless server errors were more frequent and went on after any node had
/// responded so. For a node that mostly responded as a follower, those of the other nodes count.
fn rejections_at<'a>(it: &Suspect<'a>, node: Node) -> impl Iterator<Item = &'a Exchange> {
    let all = it.attempts.iter().copied().filter(move |one| one.node == node);
    all.clone().filter(move |one| {
        let same = it.attempts.iter().filter(|other| other.repeats(one));
        let first_at = same
            .clone()
            .map(|other| other.first_at)
            .fold(one.first_at, u64::min);
        let outlasts = |other: &Exchange, count| other.count > count && other.last_at > first_at;
        let mut prevailing = all.clone().filter(|other| outlasts(other, one.count));
        // The leader may move, so that each node gives only some of the rejections.
        let total = same.map(|other| other.count).sum();
        let is_outlasted = it
            .attempts
            .iter()
            .any(|other| other.is_server_error() && outlasts(other, total));
        !one.is_server_error()
            && !prevailing
                .any(|other| other.is_server_error() || is_outlasted && it.run.requests.is_followers(other))
    })
}

fn rejections<'a>(it: &Suspect<'a>) -> impl Iterator<Item = &'a Exchange> {
    it.own_attempts().flat_map(|last| rejections_at(it, last.node))
}

/// Why a node rejected the requests, if the run shows that.
pub(crate) fn known_rejection(it: &Suspect<'_>) -> Option<String> {
    let is_legal = |one: &Exchange| {
        let is_rejection = one.ending == Ending::Fail || one.has_rejection_status();
        one.ending == Ending::Mismatch || is_rejection && it.run.test.has_own_operations
    };
    let is_refused = match it.failure {
        Some(Failure::Outage { outage, .. }) => it.run.requests.of(Stage::Main).any(|one| {
            one.is_refused && one.last_at >= outage.at && one.first_at <= outage.at + outage.lasted_ns
        }),
        _ => rejections(it).any(|one| one.is_refused) && it.lasting_errors().next().is_none(),
    };
    // `ready` gets nothing that `create` kept.
    let token = it
        .doubt(DoubtKind::ExpiredToken)
        .filter(|_| it.class != Class::NotReady);
    let mut nodes = it.own_attempts();
    // A node that is not ready has no attempts. It may delay its response to a bad login, but it would accept the connection.
    let probe = it
        .node
        .and_then(|node| it.run.requests.last(Stage::Recovery, node));
    let is_closed = probe.is_some_and(|one| (one.ending, one.contact) == (Ending::Fail, Contact::NoResponse));
    if rejections(it).any(|one| one.ending == Ending::Unreadable) {
        Some("a response could not be interpreted".to_owned())
    } else if let Some(doubt) = it.doubt(DoubtKind::ExpiredLogin).or(token)
        && !is_closed
        && nodes.all(|last| rejections_at(it, last.node).any(Exchange::has_response))
    {
        Some(doubt)
    } else if is_refused {
        Some(format!(
            "a quota may be used up, or a token may have expired. {QUOTA_HINT}"
        ))
    } else {
        let may_be_legal = it.class == Class::LastWrite && rejections(it).any(is_legal);
        reason(may_be_legal, "that may be a legal response")
    }
}

/// A node is running and rejects the requests. Only the system file can say that no quota or token is the cause.
pub(crate) fn rejected(it: &Suspect<'_>) -> Option<String> {
    let is_undeclared = |one: &Exchange| {
        let is_denial = it.run.test.has_lasting_login && matches!(one.status(), Some(401 | 403));
        let is_mismatch = one.ending == Ending::Mismatch && it.class == Class::Degraded;
        is_mismatch || one.has_rejection_status() && !is_denial && !it.run.requests.is_followers(one)
    };
    let text = format!(
        "a quota or an expired token would look the same. {QUOTA_HINT}. If followers respond so, let `fail` match it. \
         If writes have to succeed, set `max_outage` under [node]"
    );
    let is_rejected = rejections(it).any(is_undeclared) && it.lasting_errors().next().is_none();
    known_rejection(it).or(reason(is_rejected, &text))
}

/// The failing nodes are not known to serve the requests when they are healthy.
pub(crate) fn never_served(it: &Suspect<'_>) -> Option<String> {
    let requests = &it.run.requests;
    let never_worked = |read: &Exchange| {
        let mut same = requests
            .earlier()
            .filter(|one| one.node == read.node && one.is_same_request(read));
        same.clone().next().is_some() && same.all(|one| one.ending != Ending::Ok)
    };
    let text = match it.node {
        Some(node) if requests.may_be_follower(node) => {
            "that may be a rejection, but no healthy follower gave it. If it is normal, let `fail` under [client] match both; \
             a driver should set `responded`"
        }
        _ if is_same_when_healthy(it) => "the cluster gave the same error before any fault",
        None if it.all_attempts(never_worked) => "that request never succeeded there before either",
        None if may_need_leader(it) => {
            "only the leader may serve that request, and no follower rejected it before the first fault"
        }
        _ => return None,
    };
    Some(text.to_owned())
}

fn is_same_when_healthy(it: &Suspect<'_>) -> bool {
    let requests = &it.run.requests;
    // A cluster in which every node says "not the leader" has not recovered.
    let has_controls =
        it.class == Class::FinalReads && (requests.followers_reject || !it.run.test.reads_may_block);
    let stage = if has_controls {
        Stage::Control
    } else {
        Stage::Recovery
    };
    let healthy = requests
        .of(Stage::Healthy)
        .filter(|one| it.class != Class::Probe || one.f.is_none());
    // Followers that reject only writes do not explain a failed read.
    let is_comparable = |one: &Exchange, other: &Exchange| {
        requests.followers_reject || other.f.is_none() || one.is_same_request(other)
    };
    requests.successes(stage).next().is_some()
        && it.all_attempts(|one| {
            healthy
                .clone()
                .any(|other| is_comparable(one, other) && one.repeats(other))
        })
}

/// Whether all nodes but one reject a request that they never all served at the same time.
fn may_need_leader(it: &Suspect<'_>) -> bool {
    let backends = &it.run.test.backends;
    let recipient = |one: &Exchange| match backends.contains(&one.node) {
        true => one.responder,
        false => Some(one.node),
    };
    let rejecting = BTreeSet::from_iter(it.last_attempts().filter_map(recipient));
    rejecting.union(backends).count() + 1 == usize::from(it.run.test.nodes)
        && it.all_attempts(|one| one.is_likely_rejection() && !it.run.requests.was_served_everywhere(one))
}

/// More time might have shown a success.
pub(crate) fn inconclusive(it: &Suspect<'_>) -> Option<String> {
    match it.failure? {
        Failure::FinalReadsFailed { .. } => reason(
            it.run.test.reads_may_block && !it.all_attempts(|one| one.has_response() && one.is_prompt()),
            "if a dequeue waits for a message, shorten that wait or raise --request-timeout",
        ),
        Failure::Degraded {
            served,
            earlier_percent,
            ..
        } => {
            let is_lasting = |one: &&Exchange| one.contact == Contact::Responded && one.is_prompt();
            reason(
                *served > 0 || *earlier_percent < RELIABLE_PERCENT || !it.attempts.iter().all(is_lasting),
                "it may be slow to recover, or limit its rate",
            )
        }
        _ => {
            let node = nodes_of(it.run).find(|node| it.attempts.iter().all(|one| one.node != *node))?;
            Some(format!("the time was too short for an attempt at {node}"))
        }
    }
}
