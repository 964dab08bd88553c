//! The rules of the verdict. A failure counts unless one of [`EXCUSES`] covers it, and a run without a failure is valid only if
//! it meets [`REQUIREMENTS`]. The manual's tables are generated from both.

use std::collections::BTreeSet;

use perjury_nemesis::{Node, list_nodes};
use perjury_workloads::GapKind;

use crate::harness_error::HarnessErrorKind;
use crate::observations::{DiskConflictKind, Observations};
use crate::record::ExcuseKind;
use crate::requests::{Contact, Ending, Exchange, Stage};
use crate::suspect::Class::{self, *};
use crate::suspect::Suspect;
use crate::words::plural;

/// Values up to this size do not explain a timeout or a full store.
const SMALL_VALUE_SIZE: u32 = 4096;

/// One unreadable response is tolerated per this many successes, since faults can cause some.
const SUCCESSES_PER_UNREADABLE: u64 = 10;

/// What an excused failure becomes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    Ignored,
    /// An unknown verdict, reported as a coverage gap.
    Gap(GapKind),
    /// An unknown verdict, reported as the property `liveness`.
    UnknownLiveness,
    HarnessError,
    /// The run already has the harness error that explains it.
    RecordedHarnessError,
}

pub(crate) struct Excuse {
    pub kind: ExcuseKind,
    covers: &'static [Class],
    /// The condition, for the manual.
    when: &'static str,
    pub effect: Effect,
    /// The explanation for the user, if the condition holds.
    applies: fn(&Suspect<'_>) -> Option<String>,
}

const NOT_SHOWN: Effect = Effect::Gap(GapKind::RecoveryNotShown);

const ANY_FAILURE: &[Class] = &[
    Anomaly, Crash, Output, NotReady, Probe, FinalReads, LastWrite, Outage, Divergence,
];

/// The first that applies is used.
static EXCUSES: [Excuse; 21] = [
    Excuse {
        kind: ExcuseKind::SafetyOnly,
        covers: &[NotReady, Probe, FinalReads, LastWrite],
        when: "A simulation does not check liveness.",
        effect: Effect::Ignored,
        applies: |it| reason(it.run.test.is_safety_only, "liveness is not checked"),
    },
    Excuse {
        kind: ExcuseKind::DiskFailed,
        covers: ANY_FAILURE,
        when: "A simulated disk gave an error that no fault asked for, or could not apply a power failure.",
        effect: Effect::RecordedHarnessError,
        applies: |it| {
            let mut errors = it.run.harness_errors.iter();
            reason(
                errors.any(|error| error.kind == HarnessErrorKind::DiskFailed),
                "a simulated disk failed",
            )
        },
    },
    Excuse {
        kind: ExcuseKind::FullDisk,
        covers: &[
            Crash, Output, NotReady, Probe, FinalReads, LastWrite, Outage, Divergence,
        ],
        when: "The control node's disk was full.",
        effect: Effect::HarnessError,
        applies: |it| reason(it.run.full_disk.is_some(), "the control node's disk was full"),
    },
    Excuse {
        kind: ExcuseKind::OutsideDisk,
        covers: ANY_FAILURE,
        when: "A process was given a node's data, but ran outside its simulated disk.",
        effect: Effect::Gap(GapKind::DiskConflict),
        applies: |it| disk_conflict(it.run, DiskConflictKind::OutsideDisk),
    },
    Excuse {
        kind: ExcuseKind::CommandInterrupted,
        covers: ANY_FAILURE,
        when: "A command that may have been changing a node's data died with its simulated disk, or failed during a disk fault.",
        effect: Effect::Gap(GapKind::DiskConflict),
        applies: |it| disk_conflict(it.run, DiskConflictKind::CommandInterrupted),
    },
    Excuse {
        kind: ExcuseKind::DaemonKilled,
        covers: &[
            Crash, Output, NotReady, Probe, FinalReads, LastWrite, Outage, Divergence,
        ],
        when: "A process that a command had left running died with a simulated disk.",
        effect: Effect::Gap(GapKind::DiskConflict),
        applies: |it| disk_conflict(it.run, DiskConflictKind::DaemonKilled),
    },
    Excuse {
        kind: ExcuseKind::DriverSilent,
        covers: &[Probe, FinalReads, LastWrite],
        when: "The driver reported on no attempt, or not on the last one at some node, and there is no lasting error.",
        effect: Effect::Gap(GapKind::DriverTimeout),
        applies: |it| {
            // One silent node explains the errors of the others: it may be the leader.
            let is_silent = it.own_attempts().next().is_none()
                || it.last_attempts().any(|one| one.contact == Contact::DriverSilent);
            reason(
                it.run.test.is_external && is_silent && it.lasting_errors().next().is_none(),
                "the driver did not respond, so it may be the one that hangs. Let it report its own timeouts with `info`",
            )
        },
    },
    Excuse {
        kind: ExcuseKind::FaultNotUndone,
        covers: &[NotReady, Probe, FinalReads, LastWrite, Outage, Divergence],
        when: "A fault may not have been undone.",
        effect: Effect::Gap(GapKind::FaultNotUndone),
        applies: |it| {
            let problem = it.run.unconfirmed_heals.first()?;
            Some(format!("a fault may still be active ({problem})"))
        },
    },
    Excuse {
        kind: ExcuseKind::LostQuorum,
        covers: &[NotReady, Probe, FinalReads, LastWrite],
        when: "A simulated node lost its disk while every quorum needed it.",
        effect: NOT_SHOWN,
        applies: |it| it.run.lost_quorum.clone(),
    },
    Excuse {
        kind: ExcuseKind::Unreadable,
        covers: &[FinalReads, LastWrite],
        when: "The response to an attempt could not be interpreted.",
        effect: Effect::Gap(GapKind::UnreadableResponses),
        applies: |it| {
            let is_unreadable = it.attempts.iter().any(|one| one.ending == Ending::Unreadable);
            reason(is_unreadable, "a response could not be interpreted")
        },
    },
    Excuse {
        kind: ExcuseKind::MayBeFollower,
        covers: &[Probe],
        when: "Healthy followers reject requests, another node serves, and this node's error may be a rejection.",
        effect: NOT_SHOWN,
        applies: |it| {
            reason(
                it.run.requests.may_be_follower(it.node?),
                "that may be a rejection, but no healthy follower gave it. If it is normal, add `ready` under [node] or \
                 `fail` under [client]; a driver should set `responded`",
            )
        },
    },
    Excuse {
        kind: ExcuseKind::BlockingRead,
        covers: &[FinalReads],
        when: "A final dequeue may have waited for a message: it is not known to have got a prompt response.",
        effect: NOT_SHOWN,
        applies: |it| {
            reason(
                it.run.test.reads_may_block && !it.all_attempts(|one| one.has_response() && one.is_prompt()),
                "if a dequeue waits for a message, shorten that wait or raise --request-timeout",
            )
        },
    },
    Excuse {
        kind: ExcuseKind::SameWhenHealthy,
        covers: &[Probe, FinalReads],
        when: "The healthy cluster gave the same rejection, and some node still serves.",
        effect: NOT_SHOWN,
        applies: |it| {
            let requests = &it.run.requests;
            // A cluster in which every node says "not the leader" has not recovered.
            let has_controls =
                it.class == FinalReads && (requests.followers_reject || !it.run.test.reads_may_block);
            let stage = if has_controls {
                Stage::Control
            } else {
                Stage::Recovery
            };
            let healthy = requests
                .of(Stage::Healthy)
                .filter(|one| it.class != Probe || one.f.is_none());
            // Followers that reject only writes do not explain a failed read.
            let is_comparable = |one: &Exchange, other: &Exchange| {
                requests.followers_reject || other.f.is_none() || one.is_same_request(other)
            };
            reason(
                requests.successes(stage).next().is_some()
                    && it.all_attempts(|one| {
                        healthy
                            .clone()
                            .any(|other| is_comparable(one, other) && one.repeats(other))
                    }),
                "the cluster gave the same error before any fault",
            )
        },
    },
    Excuse {
        kind: ExcuseKind::NeverWorked,
        covers: &[FinalReads],
        when: "The same request was tried in the main phase, and never succeeded at those nodes.",
        effect: NOT_SHOWN,
        applies: |it| {
            let requests = &it.run.requests;
            let never_worked = |read: &Exchange| {
                let earlier = requests.of(Stage::Healthy).chain(requests.of(Stage::Main));
                let mut same = earlier.filter(|one| one.node == read.node && one.is_same_request(read));
                same.clone().next().is_some() && same.all(|one| one.ending != Ending::Ok)
            };
            reason(
                it.all_attempts(never_worked),
                "that request never succeeded there before either",
            )
        },
    },
    Excuse {
        kind: ExcuseKind::LeaderReads,
        covers: &[FinalReads],
        when: "All but one of the nodes that serve clients reject the request, and they never all served it at the same time.",
        effect: NOT_SHOWN,
        applies: |it| {
            let (requests, backends) = (&it.run.requests, &it.run.test.backends);
            let recipient = |one: &Exchange| {
                if backends.contains(&one.node) {
                    one.responder
                } else {
                    Some(one.node)
                }
            };
            let rejecting = BTreeSet::from_iter(it.last_attempts().filter_map(recipient));
            reason(
                rejecting.union(backends).count() + 1 == usize::from(it.run.test.nodes)
                    && it.all_attempts(|one| {
                        one.is_likely_rejection() && !requests.was_served_everywhere(one)
                    }),
                "only the leader may serve that request, and no follower rejected it before the first fault",
            )
        },
    },
    Excuse {
        kind: ExcuseKind::DamagedData,
        covers: &[LastWrite],
        when: "A fault damaged a node's data.",
        effect: NOT_SHOWN,
        applies: |it| {
            let nodes = Some(&it.run.damaged).filter(|nodes| !nodes.is_empty())?;
            Some(format!(
                "the damaged data of {} may explain that",
                list_nodes(nodes)
            ))
        },
    },
    Excuse {
        kind: ExcuseKind::NodeNotTried,
        covers: &[LastWrite],
        when: "No attempt ended at some node, which may be the leader.",
        effect: NOT_SHOWN,
        applies: |it| {
            let node = nodes_of(it.run).find(|node| it.attempts.iter().all(|one| one.node != *node))?;
            Some(format!("the time was too short for an attempt at {node}"))
        },
    },
    Excuse {
        kind: ExcuseKind::LegalRejection,
        covers: &[LastWrite],
        when: "A precondition failed, or an operation of your own workload definitely failed.",
        effect: NOT_SHOWN,
        applies: |it| {
            let is_legal = |one: &Exchange| {
                one.ending == Ending::Mismatch || one.ending == Ending::Fail && it.run.test.has_own_operations
            };
            reason(it.last_attempts().any(is_legal), "that may be a legal response")
        },
    },
    Excuse {
        kind: ExcuseKind::OutageNotProven,
        covers: &[Outage],
        when: "For a part of the outage, no write failed at a healthy node.",
        effect: Effect::Gap(GapKind::OutageNotProven),
        applies: |it| {
            reason(
                !it.run.is_outage_proven,
                "for a part of that time the locks were held, or no client got a response from a healthy node. Raise \
                 --concurrency, or lower --request-timeout",
            )
        },
    },
    Excuse {
        kind: ExcuseKind::LargeValues,
        covers: &[FinalReads, LastWrite],
        when: "Values exceed 4 KiB, and there is no lasting error for a result of a size that was served before.",
        effect: NOT_SHOWN,
        applies: |it| {
            reason(
                it.run.test.value_size > SMALL_VALUE_SIZE
                    && !it.lasting_errors().any(|one| one.is_known_size),
                "large values may be the cause, so lower --value-size or raise --request-timeout",
            )
        },
    },
    Excuse {
        kind: ExcuseKind::Overload,
        covers: &[
            NotReady,
            Probe,
            FinalReads,
            LastWrite,
            Outage,
            Divergence,
            HarnessTimeout,
        ],
        when: "The machine was overloaded, and there is no lasting error.",
        effect: Effect::UnknownLiveness,
        applies: |it| {
            // A stall was added to the deadline, so nodes that respond have had all their time.
            let responds = it.all_attempts(|one| one.has_response() && one.is_prompt());
            let made_up_ns = if responds { it.run.extension_ns } else { 0 };
            let overload = it.run.overload_during(it.failure, made_up_ns)?;
            let text = format!("the control node was overloaded ({overload})");
            reason(it.lasting_errors().next().is_none(), &text)
        },
    },
];

pub(crate) struct Requirement {
    /// The evidence, for the manual.
    needs: &'static str,
    pub gap: GapKind,
    /// Whether it applies only to an external system, and only if no failure or interruption explains what is missing.
    pub needs_complete_run: bool,
    /// What is missing.
    pub missing: fn(&Observations) -> Vec<String>,
}

pub(crate) static REQUIREMENTS: [Requirement; 5] = [
    Requirement {
        needs: "At most about a tenth of a function's responses are unreadable, and none because of a mistake in the system file.",
        gap: GapKind::UnreadableResponses,
        needs_complete_run: false,
        missing: |run| {
            let lines = run.unreadable.iter().filter_map(|(f, responses)| {
                let successes = run.coverage.functions.get(f).map_or(0, |counts| counts.ok);
                let are_many = responses.count > successes / SUCCESSES_PER_UNREADABLE + 1;
                let (count, why) = (plural(responses.count, "response"), &responses.example);
                (responses.is_systematic || are_many)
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
        gap: GapKind::RecoveryNotShown,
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
];

fn reason(holds: bool, text: &str) -> Option<String> {
    holds.then(|| text.to_owned())
}

fn disk_conflict(run: &Observations, kind: DiskConflictKind) -> Option<String> {
    let conflict = run.disk_conflicts.iter().find(|one| one.kind == kind)?;
    Some(conflict.message.clone())
}

/// The nodes that have to recover.
fn nodes_of(run: &Observations) -> impl Iterator<Item = Node> {
    (1..=run.test.nodes)
        .map(Node)
        .filter(|node| !run.damaged.contains(node))
}

/// The rule that excuses a failure, with its explanation.
pub(crate) fn find_excuse(suspect: &Suspect<'_>) -> Option<(&'static Excuse, String)> {
    let mut rules = EXCUSES.iter().filter(|rule| rule.covers.contains(&suspect.class));
    rules.find_map(|rule| Some((rule, (rule.applies)(suspect)?)))
}

/// The excuses as a Markdown table, and the requirements as a list.
pub fn describe_rules() -> [String; 2] {
    let excuses = EXCUSES.iter().map(|rule| {
        let covers = Vec::from_iter(rule.covers.iter().map(|class| class.name())).join(", ");
        let result = match rule.effect {
            Effect::Ignored => "ignored",
            Effect::Gap(_) | Effect::UnknownLiveness => "unknown",
            Effect::HarnessError | Effect::RecordedHarnessError => "harness error",
        };
        let name = serde_json::json!(rule.kind).to_string().replace('"', "`");
        format!("| {name} | {} | {covers} | {result} |\n", rule.when)
    });
    [
        "| Excuse | Condition | Covers | Result |\n|---|---|---|---|\n".to_owned()
            + &String::from_iter(excuses),
        String::from_iter(REQUIREMENTS.iter().map(|rule| format!("- {}\n", rule.needs))),
    ]
}
