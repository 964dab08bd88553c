//! The rules of the verdict. A failure counts unless one of them covers it. The manual's tables are generated from them.

use perjury_nemesis::list_nodes;
use perjury_workloads::GapKind;

use crate::deadlines;
use crate::harness_error::HarnessErrorKind;
use crate::incident::{Circumstance, DoubtKind, Incident};
use crate::observations::DiskConflictKind;
use crate::record::ExcuseKind;
use crate::requests::{Contact, Exchange, Stage};
use crate::requirements::{REQUIREMENTS, reason};
use crate::suspect::Class::{self, *};
use crate::suspect::Suspect;

/// Values up to this size do not explain a timeout or a full store.
const SMALL_VALUE_SIZE: u32 = 4096;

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
}

pub(crate) struct Excuse {
    pub kind: ExcuseKind,
    covers: &'static [Class],
    /// The condition, for the manual.
    when: &'static str,
    pub effect: Effect,
    /// The explanation for the user, if the condition holds for a failure that is no [incident](excuse_incident).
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
            NotConfirmed => true,
            Rejected => deadlines::known_rejection(suspect).is_none(),
            NeverServed if suspect.class == Probe => suspect.all_attempts(Exchange::has_response),
            NeverServed => suspect.all_attempts(Exchange::is_server_error),
            Inconclusive => suspect.class == Degraded,
            _ => matches!(suspect.class, Anomaly | Crash | Output),
        }
    }
}

const NOT_SHOWN: Effect = Effect::Gap(GapKind::RecoveryNotShown);

const NO_CRASH_STATE: Effect = Effect::Gap(GapKind::CrashStatesNotChecked);

const ANY_FAILURE: &[Class] = &[
    Anomaly, Crash, Output, NotReady, Probe, FinalReads, LastWrite, Degraded, Outage, Divergence,
];

/// The rule for a failure after which the test went on, and its explanation. Only its circumstance can excuse it.
fn excuse_incident(incident: &Incident, class: Class) -> Option<(ExcuseKind, &'static str)> {
    use ExcuseKind::*;
    let is_orderly = !incident.is_memory_fault;
    Some(match incident.circumstance {
        Circumstance::CrashingFault => (MayCrash, "a fault allowed the node to exit"),
        Circumstance::ServiceFault if is_orderly => (
            MayCrash,
            "a service may exit after a fault at itself or its store, and is restarted",
        ),
        Circumstance::AfterServiceFault if is_orderly => (
            LateExit,
            "it may have noticed an earlier fault only then. Repeat the test with --nemesis none",
        ),
        Circumstance::ServiceFault | Circumstance::AfterServiceFault => return None,
        Circumstance::FixedKeys | Circumstance::FullStore => (
            FixedKeys,
            "other keys worked. If the store holds only a limited set of keys, add `fixed_keys = true` under [node]",
        ),
        Circumstance::AbsentKey => (
            AllowedRejection,
            "the key need not exist, and that rejection is not new",
        ),
        Circumstance::Follower => (AllowedRejection, "it counts as a follower"),
        Circumstance::StartedAlone if is_orderly && matches!(class, Crash | Output) => (
            RepeatedRestart,
            "the node was started on an image without its peers",
        ),
        Circumstance::DisturbedRestart => (
            RepeatedRestart,
            "a restart on an image failed because of the machine, and was repeated",
        ),
        Circumstance::StartedAlone | Circumstance::OtherRestart => (
            NotConfirmed,
            "that was in another restart on an image, and is not confirmed",
        ),
    })
}

/// The first rule that applies is used.
static EXCUSES: [Excuse; 22] = [
    Excuse {
        kind: ExcuseKind::MayCrash,
        covers: &[Crash],
        when: "A fault [allowed the node to fail](#output-during-a-fault). Or a service exited, not by a segmentation fault, between the start of a fault at itself or at something that it uses and its next success.",
        effect: Effect::Allowed,
        applies: |_| None,
    },
    Excuse {
        kind: ExcuseKind::LateExit,
        covers: &[Crash],
        when: "A service exited within `start_timeout` after such a fault, but had served requests in between.",
        effect: NOT_SHOWN,
        applies: |_| None,
    },
    Excuse {
        kind: ExcuseKind::AllowedRejection,
        covers: &[Request],
        when: "A [follower](../concepts/failover.md#followers-that-reject-requests) gave a server error as before the faults, or changed its message. Or the final reads of an unacknowledged fresh key got a rejection that is not new.",
        effect: Effect::Allowed,
        applies: |_| None,
    },
    Excuse {
        kind: ExcuseKind::RepeatedRestart,
        covers: ANY_FAILURE,
        when: "A restart on an image was repeated, because the machine had disturbed it, or because a node without its peers had failed, though not by a segmentation fault.",
        effect: Effect::Allowed,
        applies: |_| None,
    },
    Excuse {
        kind: ExcuseKind::SafetyOnly,
        covers: &[NotReady, Probe, FinalReads, LastWrite],
        when: "A simulation does not check liveness.",
        effect: Effect::Ignored,
        applies: |it| reason(it.run.test.is_safety_only, "liveness is not checked"),
    },
    Excuse {
        kind: ExcuseKind::HarnessFailed,
        covers: ANY_FAILURE,
        when: "A simulated disk failed by itself, or a node could not start on an image for a reason that a reboot removes, such as a port that is in use. A full disk of the control node covers all but anomalies.",
        effect: Effect::HarnessError,
        applies: |it| {
            let mut errors = it.run.harness_errors.iter();
            let has_failed = errors.any(|error| error.kind == HarnessErrorKind::DiskFailed);
            let is_full = it.run.full_disk.is_some() && it.class != Anomaly;
            reason(has_failed, "a simulated disk failed")
                .or(reason(is_full, "the control node's disk was full"))
                .or(it.doubt(DoubtKind::NeedsReboot))
        },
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
        kind: ExcuseKind::FixedKeys,
        covers: &[Anomaly, Crash, Output, Request],
        when: "It happened in the [trial](../guides/load.md#fresh-keys) of a store that serves only its first keys, or keys shared a value there without `--fresh-keys on`. Or the store stopped accepting fresh keys, but not other writes.",
        effect: Effect::Gap(GapKind::FailedKeyTrial),
        applies: |it| it.doubt(DoubtKind::SharedSlots).filter(|_| it.class == Anomaly),
    },
    Excuse {
        kind: ExcuseKind::OldMessages,
        covers: &[Anomaly],
        when: "A queue, a watch or `bank` began with data that this run had not sent. Or the nodes write to an old file outside their data, and a first read, a scan or your own workload may show that.",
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
        when: "Restarts use files outside the image that changed during the recording, or the last image fails too. Or the failure of a restart was not repeated: it had no anomaly, was interrupted, or is not the stored one.",
        effect: NO_CRASH_STATE,
        applies: |it| {
            it.doubt(DoubtKind::DoubtfulImage)
                .or_else(|| it.doubt(DoubtKind::NotRepeated))
        },
    },
    Excuse {
        kind: ExcuseKind::DiskConflict,
        covers: ANY_FAILURE,
        when: "A process used a node's data outside its simulated disk, or a disk fault interrupted a command that may have been changing it. A daemon that died with the disk covers all but anomalies.",
        effect: Effect::Gap(GapKind::DiskConflict),
        applies: |it| {
            let mut conflicts = it.run.disk_conflicts.iter();
            let conflict =
                conflicts.find(|one| one.kind != DiskConflictKind::DaemonKilled || it.class != Anomaly);
            conflict.map(|one| one.message.clone())
        },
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
        kind: ExcuseKind::DamagedData,
        covers: &[NotReady, Probe, FinalReads, LastWrite, Degraded],
        when: "A simulated node lost its disk while every quorum needed it. Any other damaged node covers only the last write and degraded service.",
        effect: NOT_SHOWN,
        applies: |it| {
            let nodes = &it.run.damaged;
            let text = format!("the damaged data of {} may explain that", list_nodes(nodes));
            let needs_all = matches!(it.class, LastWrite | Degraded) && !nodes.is_empty();
            it.run.lost_quorum.clone().or(reason(needs_all, &text))
        },
    },
    Excuse {
        kind: ExcuseKind::Rejected,
        covers: &[NotReady, Probe, FinalReads, LastWrite, Degraded, Outage],
        when: "A node gave a rejection that healthy followers had not given, and there is no lasting error. For a node that is not ready and for an outage, that takes throttling or a login that may have ended.",
        effect: NOT_SHOWN,
        applies: deadlines::rejected,
    },
    Excuse {
        kind: ExcuseKind::NeverServed,
        covers: &[Probe, FinalReads],
        when: "The failing nodes may be followers while another node serves, gave the same error before the faults, or never served that request.",
        effect: NOT_SHOWN,
        applies: deadlines::never_served,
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
        kind: ExcuseKind::Inconclusive,
        covers: &[FinalReads, LastWrite, Degraded],
        when: "A dequeue may have waited for a message, or no last write ended at some node. Or a degraded request sometimes succeeded, timed out, got a temporary error, or had often failed before.",
        effect: NOT_SHOWN,
        applies: deadlines::inconclusive,
    },
];

/// The manual's families of consecutive rules: the first rule of each, its name, and what its rules have in common.
#[rustfmt::skip]
const FAMILIES: [(ExcuseKind, &str, &str); 5] = [
    (ExcuseKind::MayCrash, "Incidents", "The test went on after the failure."),
    (ExcuseKind::SafetyOnly, "Out of scope", "The harness or its machine failed, or the property is not checked."),
    (ExcuseKind::WrongModel, "Wrong assumptions", "The system file may not describe the system or its initial data."),
    (ExcuseKind::IncompleteImage, "Side effects", "The test's own images, disks, driver or faults may have caused the failure."),
    (ExcuseKind::Rejected, "Weak evidence", "A deadline was missed, but a correct system could have responded in the same way."),
];

/// The rule that excuses a failure, with its explanation.
pub(crate) fn find_excuse(suspect: &Suspect<'_>) -> Option<(&'static Excuse, String)> {
    let explain = |rule: &Excuse| match suspect.incident {
        Some(incident) => {
            excuse_incident(incident, suspect.class).and_then(|(kind, text)| reason(kind == rule.kind, text))
        }
        None => (rule.applies)(suspect),
    };
    let enabled = EXCUSES
        .iter()
        .filter(|rule| suspect.run.disabled_excuse != Some(rule.kind));
    let mut rules = enabled.filter(|rule| rule.covers.contains(&suspect.class));
    rules.find_map(|rule| Some((rule, explain(rule)?)))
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
    EXCUSES.iter().map(|rule| rule.kind)
}

/// The excuses as a Markdown table, and the requirements as a list.
pub fn describe_rules() -> [String; 2] {
    let excuses = EXCUSES.iter().map(|rule| {
        let covers = match rule.covers == ANY_FAILURE {
            true => "any failure".to_owned(),
            false => Vec::from_iter(rule.covers.iter().map(|class| class.name())).join(", "),
        };
        let result = match rule.effect {
            Effect::Ignored => "ignored",
            Effect::Allowed => "allowed",
            Effect::Gap(_) | Effect::UnknownLiveness => "unknown",
            Effect::HarnessError => "harness error",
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
