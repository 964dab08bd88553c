//! The evidence that a run without a failure needs to be valid. The manual's list is generated from [`REQUIREMENTS`].

use perjury_core::words::duration;
use perjury_nemesis::Node;
use perjury_workloads::GapKind;

use crate::incident::DoubtKind;
use crate::observations::Observations;
use crate::requests::{Ending, Exchange, Stage};
use crate::words::{count, plural};

/// One unreadable response is tolerated per this many successes, since faults can cause some.
const SUCCESSES_PER_UNREADABLE: u64 = 10;

/// Fewer failures may be bad luck.
const MIN_FAILURES: u64 = 20;

pub(crate) struct Requirement {
    /// The evidence, for the manual.
    pub needs: &'static str,
    pub gap: GapKind,
    /// Whether it applies only to an external system, and only if no failure or interruption explains what is missing.
    pub needs_complete_run: bool,
    /// What is missing.
    pub missing: fn(&Observations) -> Vec<String>,
}

pub(crate) static REQUIREMENTS: [Requirement; 14] = [
    Requirement {
        needs: "A model agreed with the system while calls were made one at a time.",
        gap: GapKind::WrongModel,
        needs_complete_run: false,
        missing: |run| {
            let doubts = run.doubts.iter().filter(|one| one.kind == DoubtKind::WrongModel);
            doubts.map(|one| one.message.clone()).collect()
        },
    },
    Requirement {
        needs: "No response is unreadable without a fault, or because of a mistake in the system file. Faults may garble a tenth of them.",
        gap: GapKind::UnreadableResponses,
        needs_complete_run: false,
        missing: |run| {
            let lines = run.unreadable.iter().filter_map(|(f, responses)| {
                let successes = run.coverage.functions.get(f).map_or(0, |counts| counts.ok);
                let are_many = responses.count > successes / SUCCESSES_PER_UNREADABLE + 1;
                let (count, why) = (plural(responses.count, "response"), &responses.example);
                (responses.is_systematic || are_many || run.requests.unreadable_without_fault.contains(f))
                    .then(|| format!("{count} to {f} could not be interpreted: {why}"))
            });
            lines.collect()
        },
    },
    Requirement {
        needs: "Each node with undamaged data was ready, and served a probe or rejected it as a healthy follower does.",
        gap: GapKind::RecoveryNotShown,
        needs_complete_run: true,
        missing: |run| {
            let has_recovered = |node: &Node| {
                run.recovery
                    .iter()
                    .any(|one| one.node == *node && one.evidence.is_some())
                    && run.requests.last(Stage::Recovery, *node).is_some()
                    && run.requests.successes(Stage::Recovery).next().is_some()
            };
            let nodes = nodes_of(run).filter(|node| !has_recovered(node));
            nodes
                .map(|node| format!("the recovery of {node} was not observed"))
                .collect()
        },
    },
    Requirement {
        needs: "All final reads succeeded.",
        gap: GapKind::CutShort,
        needs_complete_run: true,
        missing: |run| Vec::from_iter(reason(!run.has_final_reads, "the final reads are incomplete")),
    },
    Requirement {
        needs: "No final read had to go to another node, except after the rejection of a healthy follower.",
        gap: GapKind::LastingErrors,
        needs_complete_run: false,
        missing: |run| {
            let requests = &run.requests;
            let lines = nodes_of(run).filter(|_| run.has_final_reads).filter_map(|node| {
                let (read, _) = requests.failing_reads.get(&node)?.first_key_value()?;
                let failed = requests
                    .of(Stage::FinalRead)
                    .filter(|one| one.node == node && one.ending != Ending::Ok);
                let error = failed.max_by_key(|one| one.count).map_or("", |one| &one.error);
                Some(format!(
                    "the final read of {read} kept failing at {node}: {error}"
                ))
            });
            lines.collect()
        },
    },
    Requirement {
        needs: "The cluster accepted a write after the final reads, if the workload writes.",
        gap: GapKind::RecoveryNotShown,
        needs_complete_run: true,
        missing: |run| {
            let is_shown = run.accepted_write && run.requests.successes(Stage::LastWrite).next().is_some();
            Vec::from_iter(reason(
                run.tried_write && !is_shown,
                "no write was accepted at the end",
            ))
        },
    },
    Requirement {
        needs: "No node gave only server errors to a request that another one served, unless the file has `leader`.",
        gap: GapKind::LastingErrors,
        needs_complete_run: true,
        missing: |run| {
            let nodes = nodes_of(run).filter(|_| !run.test.reports_leader && !run.test.is_short);
            nodes.filter_map(|node| never_served(run, node)).collect()
        },
    },
    Requirement {
        needs: "Each [equivalent request](../guides/load.md#equivalent-requests) that was often rejected also succeeded.",
        gap: GapKind::TooFewOperations,
        needs_complete_run: true,
        missing: |run| {
            let all = run.requests.exchanges.iter();
            let errors = run.requests.of(Stage::Main).filter(|one| one.may_be_rejection());
            let lines = errors.filter_map(|error| {
                let same = all.clone().filter(|one| one.is_same_request(error));
                let rejections: u64 = same
                    .clone()
                    .filter(|one| one.may_be_rejection())
                    .map(|one| one.count)
                    .sum();
                let is_untested = rejections >= MIN_FAILURES / 2
                    && !same.clone().any(Exchange::is_served)
                    && all.clone().any(|one| one.f == error.f && one.is_served());
                let (f, number) = (error.f.as_ref().filter(|_| is_untested)?, error.variant + 1);
                Some(format!(
                    "equivalent request {number} of {f} never succeeded: {}",
                    error.error
                ))
            });
            lines.take(1).collect()
        },
    },
    Requirement {
        needs: "No function got only server errors.",
        gap: GapKind::LastingErrors,
        needs_complete_run: true,
        missing: |run| {
            let unserved = run
                .coverage
                .functions
                .iter()
                .filter(|(_, counts)| counts.count_succeeded() == 0 && counts.info >= MIN_FAILURES);
            let lines = unserved.filter_map(|(f, _)| {
                let error = run
                    .requests
                    .of(Stage::Main)
                    .find(|one| one.f.as_ref() == Some(f) && one.is_server_error())?;
                Some(format!("no {f} succeeded: {}", error.error))
            });
            lines.collect()
        },
    },
    Requirement {
        needs: "No function, and no follower's writes, ended with a series of new server errors. For `release`, any indeterminate error counts.",
        gap: GapKind::LastingErrors,
        needs_complete_run: true,
        missing: |run| {
            let requests = &run.requests;
            let stopped = run
                .quiet_operations
                .iter()
                .flat_map(|quiet| &quiet.stopped)
                .filter_map(|f| {
                    let own = requests.exchanges.iter().filter(|one| one.f.as_ref() == Some(f));
                    let last = own
                        .max_by_key(|one| one.last_at)
                        // No load or limit explains a lock that cannot be released.
                        .filter(|one| {
                            one.may_be_server_error() || f == "release" && one.ending == Ending::Info
                        })?;
                    Some(format!(
                        "{f} stopped succeeding, although other operations went on: {}",
                        last.error
                    ))
                });
            let followers = requests.failing_writes.iter();
            stopped
                .chain(followers.map(|(node, error)| format!("writes kept failing at {node}: {error}")))
                .collect()
        },
    },
    Requirement {
        needs: "No node kept failing a request, either while it led or while two or more other nodes all serve it.",
        gap: GapKind::LastingErrors,
        needs_complete_run: true,
        missing: |run| {
            let stopped = run.requests.stopped_serving.iter();
            let lines = stopped.map(|(node, (f, error))| {
                format!("{node} has stopped serving {f} requests, unlike the other nodes: {error}")
            });
            lines.collect()
        },
    },
    Requirement {
        needs: "Most operations succeeded while no fault was active, not counting aborts, rejections by followers, and the time to recover. With that time, a quarter did, unless they failed for less than 5 s.",
        gap: GapKind::MostlyFailing,
        needs_complete_run: false,
        missing: |run| {
            let Some(quiet) = &run.quiet_operations else {
                return Vec::new();
            };
            let is_bad = |(succeeded, failed): (u64, u64), factor| {
                failed >= MIN_FAILURES && failed > factor * succeeded
            };
            // One election can take most of a short run.
            let counts = [(quiet.all, 3), (quiet.settled, 1)]
                .into_iter()
                .skip(usize::from(quiet.failing_seconds < 5))
                .find(|(counts, factor)| is_bad(*counts, *factor));
            Vec::from_iter(counts.map(|((succeeded, failed), _)| {
                let (failed, all) = (count(failed), count(failed + succeeded));
                format!(
                    "{failed} of {all} operations failed while no fault was active: {}",
                    quiet.error
                )
            }))
        },
    },
    Requirement {
        needs: "No fault that left a majority stopped all writes for more than twice the declared `failover` and 2 s.",
        gap: GapKind::LateFailover,
        needs_complete_run: true,
        missing: |run| {
            Vec::from_iter(run.availability.late_failover.map(|late| {
                format!(
                    "a connected majority accepted no write for {} from {} on, although `failover` is {}\n\
                     hint: if that is normal, raise `failover`. To make it a violation, add under [node]:\n{}",
                    duration(late.outage.lasted_ns),
                    duration(late.outage.at),
                    duration(late.declared_ms.saturating_mul(1_000_000)),
                    late.outage.limiting_line()
                )
            }))
        },
    },
    Requirement {
        needs: "Idempotent operations were resent, and some of them after a restart if the main phase had one.",
        gap: GapKind::NoResends,
        needs_complete_run: true,
        missing: |run| {
            let Some(resends) = run.resends.filter(|_| !run.test.is_short) else {
                return Vec::new();
            };
            let lacks_late_one = resends.has_restart && resends.after_restart == 0;
            let none = reason(
                resends.answered == 0,
                "no resend of an idempotent operation got a response",
            );
            Vec::from_iter(none.or(reason(
                lacks_late_one,
                "no idempotent operation from before a restart was resent while the system accepted updates",
            )))
        },
    },
];

/// A leader may fail a few requests while it steps down.
const MIN_REDIRECTED_ERRORS: u64 = 10;

pub(crate) fn reason(holds: bool, text: &str) -> Option<String> {
    holds.then(|| text.to_owned())
}

/// The nodes that have to recover.
pub(crate) fn nodes_of(run: &Observations) -> impl Iterator<Item = Node> {
    (1..=run.test.nodes)
        .map(Node)
        .filter(|node| !run.damaged.contains(node))
}

/// A function that a node never served, although another one did. Only the file can say that a server error is a follower's.
///
/// A node to which the others redirected counts as well, if it served another function.
fn never_served(run: &Observations, node: Node) -> Option<String> {
    let earlier = run.requests.earlier();
    let is_own = |one: &&Exchange| one.responder.unwrap_or(one.node) == node;
    let has_led = earlier
        .clone()
        .filter(is_own)
        .any(|one| one.responder.is_some() && one.is_served());
    let error = earlier
        .filter(is_own)
        .filter(|one| one.is_server_error() && one.f.is_some())
        .filter(|one| match one.responder {
            None => one.count > 1,
            Some(_) => has_led && one.count >= MIN_REDIRECTED_ERRORS,
        })
        .find(|error| {
            let is_served = |one: &Exchange| one.is_same_request(error) && one.is_served();
            let mut at_node = run
                .requests
                .exchanges
                .iter()
                .filter(|one| is_own(one) || one.node == node && error.responder.is_none());
            !at_node.any(is_served) && run.requests.earlier_successes().any(is_served)
        })?;
    Some(format!(
        "{node} never served {}, although another node did: {}\n\
         hint: if it is a follower, set `leader` under [node], or let `fail` under [client] match that response",
        error.f.as_deref()?,
        error.error
    ))
}
