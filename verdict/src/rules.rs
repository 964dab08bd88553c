//! The rules of the verdict. A failure counts unless one of them covers it. The manual's tables are generated from them.

use std::collections::BTreeSet;

use perjury_nemesis::list_nodes;
use perjury_workloads::GapKind;

use crate::failure::Failure;
use crate::harness_error::HarnessErrorKind;
use crate::incident::{Circumstance, DoubtKind, Incident};
use crate::observations::{DiskConflictKind, Observations};
use crate::record::ExcuseKind;
use crate::requests::{Contact, Ending, Exchange, Stage};
use crate::requirements::{REQUIREMENTS, nodes_of, reason};
use crate::suspect::Class::{self, *};
use crate::suspect::Suspect;

/// Values up to this size do not explain a timeout or a full store.
const SMALL_VALUE_SIZE: u32 = 4096;

/// A request is known to work if this share of it succeeded, in percent.
const RELIABLE_PERCENT: u64 = 80;

/// What an excused failure becomes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    Ignored,
    /// It is counted in every summary, and does not change the verdict.
    Allowed,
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

impl Excuse {
    /// Whether the failure that it excuses is likely enough to be a bug that a search must not pass.
    pub fn leaves_unresolved(&self, suspect: &Suspect<'_>) -> bool {
        use ExcuseKind::*;
        match self.kind {
            // Slowness hardly explains a node that keeps reporting an error of its own at once.
            Overload => {
                let (run, requests) = (suspect.run, &suspect.run.requests);
                let never_began =
                    suspect.class == HarnessTimeout && requests.exchanges.iter().all(|one| one.f.is_none());
                let starts = requests.of(Stage::Start).filter(|_| never_began);
                let long_ns = run.test.recovery_limit_ms.min(4_000) * 500_000;
                suspect.own_attempts().chain(starts).any(|one| {
                    one.is_server_error()
                        && one.is_prompt()
                        && one.last_at.saturating_sub(one.first_at) >= long_ns
                })
            }
            _ if !matches!(self.effect, Effect::Gap(_)) => false,
            IncompleteImage => false,
            NotConfirmed | OtherRestart | PartlyRecovered => true,
            MayBeFollower => suspect.all_attempts(Exchange::has_response),
            NeverWorked | SameWhenHealthy | LeaderReads => suspect.all_attempts(Exchange::is_server_error),
            _ => matches!(suspect.class, Anomaly | Crash | Output),
        }
    }
}

const NOT_SHOWN: Effect = Effect::Gap(GapKind::RecoveryNotShown);

const NO_CRASH_STATE: Effect = Effect::Gap(GapKind::CrashStatesNotChecked);

const ANY_FAILURE: &[Class] = &[
    Anomaly, Crash, Output, NotReady, Probe, FinalReads, LastWrite, Degraded, Outage, Divergence,
];

/// The rules for incidents. The first that applies is used.
static INCIDENT_EXCUSES: [Excuse; 8] = [
    Excuse {
        kind: ExcuseKind::LostStore,
        covers: &[Crash],
        when: "A service exited during a fault at itself or at something that it uses, or before it had served requests again, and not by a segmentation fault.",
        effect: Effect::Allowed,
        applies: |it| {
            reason(
                it.happened(Circumstance::ServiceFault) && !it.is_memory_fault(),
                "a service may exit after a fault at itself or its store, and is restarted",
            )
        },
    },
    Excuse {
        kind: ExcuseKind::MayCrash,
        covers: &[Crash],
        when: "A fault [allowed the node to fail](#output-during-a-fault).",
        effect: Effect::Allowed,
        applies: |it| {
            reason(
                it.happened(Circumstance::CrashingFault),
                "a fault allowed the node to exit",
            )
        },
    },
    Excuse {
        kind: ExcuseKind::LateExit,
        covers: &[Crash],
        when: "A service exited within `start_timeout` after such a fault, but had served requests in between.",
        effect: NOT_SHOWN,
        applies: |it| {
            reason(
                it.happened(Circumstance::AfterServiceFault) && !it.is_memory_fault(),
                "it may have noticed an earlier fault only then. Repeat the test with --nemesis none",
            )
        },
    },
    Excuse {
        kind: ExcuseKind::FixedKeys,
        covers: &[Anomaly, Crash, Output, Request],
        when: "It happened in the [trial](../guides/load.md#fresh-keys) of a store that serves only its first keys. Or the store stopped accepting fresh keys, but not other writes.",
        effect: Effect::Gap(GapKind::FailedKeyTrial),
        applies: |it| {
            reason(
                it.happened(Circumstance::FixedKeys) || it.happened(Circumstance::FullStore),
                "other keys worked. If the store holds only a limited set of keys, add `fixed_keys = true` under [node]",
            )
        },
    },
    Excuse {
        kind: ExcuseKind::AllowedRejection,
        covers: &[Request],
        when: "The final reads of an unacknowledged fresh key got its write's rejection, or one of the healthy cluster. Or a follower gave a server error as it did before the faults, or a rejection that differs from a healthy one only in its message.",
        effect: Effect::Allowed,
        applies: |it| {
            let text = match it.incident?.circumstance {
                Circumstance::AbsentKey => "the key need not exist, and that rejection is not new",
                Circumstance::Follower => "it counts as a follower",
                _ => return None,
            };
            Some(text.to_owned())
        },
    },
    Excuse {
        kind: ExcuseKind::StartedAlone,
        covers: &[Crash, Output],
        when: "A node was started on an image without its peers, and it was no segmentation fault. The whole cluster then starts on that image.",
        effect: Effect::Allowed,
        applies: |it| {
            reason(
                it.happened(Circumstance::StartedAlone) && !it.is_memory_fault(),
                "the node was started on an image without its peers",
            )
        },
    },
    Excuse {
        kind: ExcuseKind::DisturbedRestart,
        covers: ANY_FAILURE,
        when: "`overload` or `needs-reboot` excused it in a restart on an image, which was then repeated.",
        effect: Effect::Allowed,
        applies: |it| {
            reason(
                it.happened(Circumstance::DisturbedRestart),
                "a restart on an image failed because of the machine, and was repeated",
            )
        },
    },
    Excuse {
        kind: ExcuseKind::OtherRestart,
        covers: ANY_FAILURE,
        when: "It happened in another restart on an image than the stored one, and was not confirmed.",
        effect: NO_CRASH_STATE,
        applies: |it| {
            reason(
                it.happened(Circumstance::OtherRestart) || it.happened(Circumstance::StartedAlone),
                "that was in another restart on an image, and is not confirmed",
            )
        },
    },
];

/// The rules for all other failures. The first that applies is used.
static EXCUSES: [Excuse; 30] = [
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
            Crash, Output, NotReady, Probe, FinalReads, LastWrite, Degraded, Outage, Divergence,
        ],
        when: "The control node's disk was full.",
        effect: Effect::HarnessError,
        applies: |it| reason(it.run.full_disk.is_some(), "the control node's disk was full"),
    },
    Excuse {
        kind: ExcuseKind::NeedsReboot,
        covers: ANY_FAILURE,
        when: "A node could not start on an image for a reason that a reboot removes, such as a port or a process id that is in use.",
        effect: Effect::RecordedHarnessError,
        applies: |it| it.doubt(DoubtKind::NeedsReboot),
    },
    Excuse {
        kind: ExcuseKind::WrongModel,
        covers: &[Anomaly],
        when: "A [model](models.md#your-own-models) disagreed with the system while calls were made one at a time, or `create` kept the same values for the first two keys.",
        effect: Effect::Gap(GapKind::WrongModel),
        applies: |it| {
            reason(
                it.doubt(DoubtKind::WrongModel).is_some(),
                "the model may be wrong",
            )
            .or_else(|| it.doubt(DoubtKind::SharedObjects))
        },
    },
    Excuse {
        kind: ExcuseKind::UnusualResponses,
        covers: &[Anomaly, Divergence],
        when: "The violation vanishes under one [reading](protocols.md#unusual-responses) of the responses.",
        effect: Effect::Gap(GapKind::UnreadableResponses),
        applies: |it| {
            reason(
                it.has_unusual_responses,
                "the system file does not say what some responses mean",
            )
        },
    },
    Excuse {
        kind: ExcuseKind::SharedSlots,
        covers: &[Anomaly],
        when: "In the trial, one fresh key had the value of another, and `--fresh-keys on` was not given.",
        effect: Effect::Gap(GapKind::FailedKeyTrial),
        applies: |it| it.doubt(DoubtKind::SharedSlots),
    },
    Excuse {
        kind: ExcuseKind::OldMessages,
        covers: &[Anomaly],
        when: "A queue began with a message that this run had not sent, and then delivered some that it had. Or a watch began with such a value. Or a read did, and the nodes write to an old file outside their data. Or every read of `bank` had the same wrong total.",
        effect: Effect::Gap(GapKind::OldData),
        applies: |it| it.doubt(DoubtKind::OldMessages),
    },
    Excuse {
        kind: ExcuseKind::IncompleteImage,
        covers: ANY_FAILURE,
        when: "The image is known to lack some of the system's state.",
        effect: NO_CRASH_STATE,
        applies: |it| it.doubt(DoubtKind::IncompleteImage),
    },
    Excuse {
        kind: ExcuseKind::NotConfirmed,
        covers: ANY_FAILURE,
        when: "Restarts use files outside the image that changed during the recording, or the last image fails too. Or a restart failed without an anomaly and did not fail again, or its confirmation was interrupted.",
        effect: NO_CRASH_STATE,
        applies: |it| {
            it.doubt(DoubtKind::DoubtfulImage)
                .or_else(|| it.doubt(DoubtKind::NotRepeated))
        },
    },
    Excuse {
        kind: ExcuseKind::DiskConflict,
        covers: ANY_FAILURE,
        when: "A process was given a node's data, but ran outside its simulated disk. Or a command that may have been changing that data died with the disk, or failed during a disk fault.",
        effect: Effect::Gap(GapKind::DiskConflict),
        applies: |it| {
            disk_conflict(it.run, DiskConflictKind::OutsideDisk)
                .or_else(|| disk_conflict(it.run, DiskConflictKind::CommandInterrupted))
        },
    },
    Excuse {
        kind: ExcuseKind::DaemonKilled,
        covers: &[
            Crash, Output, NotReady, Probe, FinalReads, LastWrite, Degraded, Outage, Divergence,
        ],
        when: "A process that a command had left running died with a simulated disk.",
        effect: Effect::Gap(GapKind::DiskConflict),
        applies: |it| disk_conflict(it.run, DiskConflictKind::DaemonKilled),
    },
    Excuse {
        kind: ExcuseKind::DriverSilent,
        covers: &[Probe, FinalReads, LastWrite, Degraded],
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
        covers: &[
            NotReady, Probe, FinalReads, LastWrite, Degraded, Outage, Divergence,
        ],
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
        covers: &[FinalReads, LastWrite, Degraded],
        when: "The response to an attempt could not be interpreted.",
        effect: Effect::Gap(GapKind::UnreadableResponses),
        applies: |it| {
            let is_unreadable = it.attempts.iter().any(|one| one.ending == Ending::Unreadable);
            reason(is_unreadable, "a response could not be interpreted")
        },
    },
    Excuse {
        kind: ExcuseKind::ExpiredLogin,
        covers: &[NotReady, Probe, FinalReads, LastWrite, Degraded, Outage],
        when: "Requests use `from_setup`, and a node has denied them, or rejected all of one kind since a restart or to the end, without a server error.",
        effect: NOT_SHOWN,
        applies: |it| {
            // The last attempt at a node may have lost its response.
            let is_rejected = |last: &Exchange| {
                let mut own = it.attempts.iter().filter(|one| one.node == last.node);
                !last.is_server_error() && own.any(|one| one.has_response() && !one.is_server_error())
            };
            it.doubt(DoubtKind::ExpiredLogin)
                .filter(|_| it.own_attempts().all(is_rejected))
        },
    },
    Excuse {
        kind: ExcuseKind::Refused,
        covers: &[Probe, FinalReads, LastWrite, Degraded, Outage],
        when: "A node throttled the client or denied its login, as with HTTP's 429, 401 or 403, and there is no lasting error.",
        effect: NOT_SHOWN,
        applies: |it| {
            let requests = &it.run.requests;
            let is_refused = match it.failure {
                Some(Failure::Outage { outage, .. }) => requests.of(Stage::Main).any(|one| {
                    one.is_refused && one.last_at >= outage.at && one.first_at <= outage.at + outage.lasted_ns
                }),
                // The last attempt at a node may have lost its response.
                _ => it.own_attempts().any(|last| {
                    let mut own = it.attempts.iter().filter(|one| one.node == last.node);
                    !last.is_server_error() && own.any(|one| one.is_refused)
                }),
            };
            reason(
                is_refused && it.lasting_errors().next().is_none(),
                "a quota may be used up, or a token may have expired. Lower --rate, or get a token with `login` under [client]",
            )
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
                "that may be a rejection, but no healthy follower gave it. If it is normal, let `fail` under [client] match both; \
                 a driver should set `responded`",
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
                let mut same = requests
                    .earlier()
                    .filter(|one| one.node == read.node && one.is_same_request(read));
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
        covers: &[LastWrite, Degraded],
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
        when: "A precondition failed, or an operation of your own workload definitely failed or got a status from 400 to 499. In a run without faults, 404 counts for any workload.",
        effect: NOT_SHOWN,
        applies: |it| {
            let is_legal = |one: &Exchange| {
                let is_own = it.run.test.has_own_operations;
                // The stock may be sold out, or the keys may have outrun the rows that `setup` created.
                let is_exhausted = one.status().is_some_and(|status| {
                    is_own && status / 100 == 4 || status == 404 && it.run.coverage.faults.is_empty()
                });
                one.ending == Ending::Mismatch || one.ending == Ending::Fail && is_own || is_exhausted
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
                "for a part of that time the locks were held, the default load had yet to be reduced, or no client got a response \
                 from a healthy node. For the last, raise --concurrency, or lower --request-timeout",
            )
        },
    },
    Excuse {
        kind: ExcuseKind::LargeValues,
        covers: &[FinalReads, LastWrite, Degraded],
        when: "Values exceed 4 KiB, there is no lasting error for a result of a size that was served before, and writes did not stop at a restart.",
        effect: NOT_SHOWN,
        applies: |it| {
            reason(
                it.run.test.value_size > SMALL_VALUE_SIZE
                    && !it.lasting_errors().any(|one| one.is_known_size)
                    && !(it.class == LastWrite
                        && it.all_attempts(|one| it.run.requests.stopped_at_restart(one))),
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
            Degraded,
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
    Excuse {
        kind: ExcuseKind::PartlyRecovered,
        covers: &[Degraded],
        when: "Some of the requests succeeded, timed out or got a temporary error, or many had failed earlier too.",
        effect: NOT_SHOWN,
        applies: |it| {
            let is_total = matches!(
                it.failure,
                Some(Failure::Degraded {
                    served: 0,
                    earlier_percent: RELIABLE_PERCENT..,
                    ..
                })
            );
            let is_lasting = |one: &&Exchange| one.contact == Contact::Responded && one.is_prompt();
            reason(
                !is_total || !it.attempts.iter().all(is_lasting),
                "it may be slow to recover, or limit its rate",
            )
        },
    },
];

/// The manual's families of consecutive rules: the first rule of each, its name, and what its rules have in common.
#[rustfmt::skip]
const FAMILIES: [(ExcuseKind, &str, &str); 5] = [
    (ExcuseKind::LostStore, "Incidents", "The test went on after the failure; no other family covers these."),
    (ExcuseKind::SafetyOnly, "Out of scope", "The harness or its machine failed, or the property is not checked."),
    (ExcuseKind::WrongModel, "Wrong assumptions", "The system file may not describe the system or its initial data."),
    (ExcuseKind::IncompleteImage, "Side effects", "The test's own images, disks, driver or faults may have caused the failure."),
    (ExcuseKind::Unreadable, "Weak evidence", "A deadline was missed, but a correct system could have responded in the same way."),
];

fn disk_conflict(run: &Observations, kind: DiskConflictKind) -> Option<String> {
    let conflict = run.disk_conflicts.iter().find(|one| one.kind == kind)?;
    Some(conflict.message.clone())
}

/// The rule that excuses a failure, with its explanation.
pub(crate) fn find_excuse(suspect: &Suspect<'_>) -> Option<(&'static Excuse, String)> {
    let table: &[Excuse] = match suspect.incident {
        Some(_) => &INCIDENT_EXCUSES,
        None => &EXCUSES,
    };
    let enabled = table
        .iter()
        .filter(|rule| suspect.run.disabled_excuse != Some(rule.kind));
    let mut rules = enabled.filter(|rule| rule.covers.contains(&suspect.class));
    rules.find_map(|rule| Some((rule, (rule.applies)(suspect)?)))
}

impl Incident {
    /// Whether a rule keeps this incident from being a violation.
    pub fn is_excused(&self) -> bool {
        find_excuse(&Suspect::of_incident(&Default::default(), self)).is_some()
    }

    /// Whether a run with this incident can still be valid.
    pub fn is_allowed(&self) -> bool {
        find_excuse(&Suspect::of_incident(&Default::default(), self))
            .is_some_and(|(rule, _)| rule.effect == Effect::Allowed)
    }
}

/// The names of all rules, in their order of precedence.
pub fn excuse_kinds() -> impl Iterator<Item = ExcuseKind> {
    INCIDENT_EXCUSES.iter().chain(&EXCUSES).map(|rule| rule.kind)
}

/// The excuses as a Markdown table, and the requirements as a list.
pub fn describe_rules() -> [String; 2] {
    let excuses = INCIDENT_EXCUSES.iter().chain(&EXCUSES).map(|rule| {
        let covers = match rule.covers == ANY_FAILURE {
            true => "any failure".to_owned(),
            false => Vec::from_iter(rule.covers.iter().map(|class| class.name())).join(", "),
        };
        let result = match rule.effect {
            Effect::Ignored => "ignored",
            Effect::Allowed => "allowed",
            Effect::Gap(_) | Effect::UnknownLiveness => "unknown",
            Effect::HarnessError | Effect::RecordedHarnessError => "harness error",
        };
        let name = serde_json::json!(rule.kind).to_string().replace('"', "`");
        let family = FAMILIES.iter().find(|family| family.0 == rule.kind);
        let heading = family.map(|(_, name, about)| format!("| **{name}** | **{about}** | | |\n"));
        heading.unwrap_or_default() + &format!("| {name} | {} | {covers} | {result} |\n", rule.when)
    });
    [
        "| Excuse | Condition | Covers | Result |\n|---|---|---|---|\n".to_owned()
            + &String::from_iter(excuses),
        String::from_iter(REQUIREMENTS.iter().map(|rule| format!("- {}\n", rule.needs))),
    ]
}
