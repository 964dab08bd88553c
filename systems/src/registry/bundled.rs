//! The descriptions of the bundled systems.

use std::collections::BTreeMap;

use super::System;
use crate::commit::{self, Scheme};
use crate::replica::Replica;
use crate::{gossip, nwr, paxos, pbft, raft, zab};

/// The workloads of systems that replicate a whole store.
const REPLICATED: &[&str] = &[
    "cas",
    "register",
    "append",
    "counter",
    "set",
    "delete",
    "txn-append",
    "txn-register",
    "bank",
    "long-fork",
    "probe",
];

/// Every bundled system.
pub const SYSTEMS: &[System] = &[
    RAFT,
    BASIC_PAXOS,
    PAXOS,
    ZAB,
    NWR,
    TWO_PHASE,
    THREE_PHASE,
    TCC,
    SAGA,
    GOSSIP,
    OUTBOX,
    MQ,
    PBFT,
];

const RAFT: System = System {
    name: raft::Raft::NAME,
    about: "Raft: a linearizable key-value store with elections, snapshots, sessions and membership changes",
    promise: "linearizable",
    workloads: REPLICATED,
    unsupported_faults: &[],
    leaderless: raft::Raft::LEADERLESS,
    max_traitors: |_| 0,
    drift_limit_ppm: raft::settings::drift_limit_ppm,
    milestones: &[
        "Recovered",
        "Campaigned",
        "Voted",
        "VoteCounted",
        "BecameLeader",
        "SteppedDown",
        "Truncated",
        "SnapshotInstalled",
    ],
    settings: raft::SETTINGS,
    mutants: raft::MUTANTS,
    marks: raft::MARKS,
};

const BASIC_PAXOS: System = System {
    name: paxos::BasicPaxos::NAME,
    about: "basic Paxos: write-once registers, one Paxos instance per key; every node is proposer, acceptor and learner",
    promise: "linearizable",
    workloads: &["once", "probe-once"],
    unsupported_faults: &["membership"],
    leaderless: paxos::BasicPaxos::LEADERLESS,
    max_traitors: |_| 0,
    drift_limit_ppm: |_| None,
    milestones: &[
        "Recovered",
        "Began",
        "Promised",
        "Proposed",
        "Accepted",
        "Learned",
        "GaveUp",
    ],
    settings: paxos::basic::SETTINGS,
    mutants: paxos::basic::MUTANTS,
    marks: paxos::basic::MARKS,
};

const PAXOS: System = System {
    name: paxos::Paxos::NAME,
    about: "Multi-Paxos: a linearizable key-value store with a stable leader, leases, snapshots, sessions and membership \
            changes",
    promise: "linearizable",
    workloads: REPLICATED,
    unsupported_faults: &[],
    leaderless: paxos::Paxos::LEADERLESS,
    max_traitors: |_| 0,
    drift_limit_ppm: paxos::multi::settings::drift_limit_ppm,
    milestones: &[
        "Recovered",
        "Prepared",
        "Promised",
        "BecameLeader",
        "SteppedDown",
        "Proposed",
        "Accepted",
        "SnapshotInstalled",
    ],
    settings: paxos::multi::SETTINGS,
    mutants: paxos::multi::MUTANTS,
    marks: paxos::multi::MARKS,
};

const ZAB: System = System {
    name: zab::Zab::NAME,
    about: "ZAB, as in ZooKeeper: a linearizable key-value store with observers; every server serves reads, after a sync \
            or locally",
    promise: "linearizable; sequentially consistent with reads=local",
    workloads: REPLICATED,
    unsupported_faults: &["membership", "wipe"],
    leaderless: zab::Zab::LEADERLESS,
    max_traitors: |_| 0,
    drift_limit_ppm: |_| None,
    milestones: &[
        "Recovered",
        "Elected",
        "EpochAckCounted",
        "Discovered",
        "Established",
        "SteppedDown",
        "Truncated",
        "SnapshotInstalled",
    ],
    settings: zab::SETTINGS,
    mutants: zab::MUTANTS,
    marks: zab::MARKS,
};

const NWR: System = System {
    name: nwr::Nwr::NAME,
    about: "Quorum NWR: a leaderless store; writes need W replicas, reads need R, and any node coordinates",
    promise: "regular with W + R > N, linearizable with reads=abd, otherwise eventually consistent",
    workloads: &["register", "set", "delete", "probe"],
    unsupported_faults: &[],
    leaderless: nwr::Nwr::LEADERLESS,
    max_traitors: |_| 0,
    drift_limit_ppm: |_| None,
    milestones: &[
        "Recovered",
        "Amnesiac",
        "Adopted",
        "CaughtUp",
        "GaveUp",
        "Hinted",
        "Done",
    ],
    settings: nwr::SETTINGS,
    mutants: nwr::MUTANTS,
    marks: nwr::MARKS,
};

const TWO_PHASE: System = commit_system(
    Scheme::TwoPhase,
    "two-phase commit with presumed abort and cooperative termination; the first node coordinates",
    "strictly serializable; blocks while the coordinator is unavailable",
);

const THREE_PHASE: System = commit_system(
    Scheme::ThreePhase,
    "three-phase commit: like 2pc, but participants can decide without the coordinator; quorum-based or textbook",
    "strictly serializable; with quorum=off, only without partitions",
);

const TCC: System = commit_system(
    Scheme::Tcc,
    "try, confirm, cancel: participants reserve funds, then spend or release them; the first node coordinates",
    "eventually atomic; no account is overdrawn",
);

const SAGA: System = System {
    workloads: &["commit", "transfers", "probe-add"],
    ..commit_system(
        Scheme::Saga,
        "sagas: steps take effect immediately and are compensated in reverse order; the first node orchestrates",
        "eventually atomic",
    )
};

const OUTBOX: System = System {
    workloads: &["orders", "transfers", "probe"],
    ..commit_system(
        Scheme::Outbox,
        "transactional outbox: a local transaction writes an event, a relay publishes it, and a broker (the first node) \
         delivers it",
        "eventually atomic; events are applied in order",
    )
};

const MQ: System = System {
    workloads: &["orders", "transfers", "probe"],
    ..commit_system(
        Scheme::Mq,
        "transactional messages: a broker (the first node) holds a half message until the local transaction decides, and \
         checks back on a timeout",
        "eventually atomic; events are applied in order",
    )
};

/// Describes one of the atomic commit schemes.
const fn commit_system(scheme: Scheme, about: &'static str, promise: &'static str) -> System {
    System {
        name: scheme.name(),
        about,
        promise,
        workloads: &["commit", "transfers", "probe"],
        unsupported_faults: &["membership", "wipe"],
        leaderless: false,
        max_traitors: |_| 0,
        drift_limit_ppm: |_| None,
        milestones: commit::MILESTONES,
        settings: scheme.settings(),
        mutants: scheme.mutants(),
        marks: &[],
    }
}

/// The name of the replica type that implements this system. Some types implement several systems.
pub fn run_by(system: &str) -> &str {
    if Scheme::ALL.iter().any(|scheme| scheme.name() == system) {
        commit::Commit::NAME
    } else {
        system
    }
}

/// The given settings plus, if one replica type implements several systems, the setting that selects this one.
pub fn settings_of(system: &str, given: &BTreeMap<String, String>) -> BTreeMap<String, String> {
    let mut settings = given.clone();
    if run_by(system) == commit::Commit::NAME {
        // Users may not set the scheme: make their value invalid, so that the error explains why.
        let named = settings.entry(commit::SCHEME.to_owned());
        named
            .and_modify(|given| *given += " (the system's name sets the scheme)")
            .or_insert_with(|| system.to_owned());
    }
    settings
}

const GOSSIP: System = System {
    name: gossip::Gossip::NAME,
    about: "gossip: a leaderless store; every node responds locally and spreads updates by rumours and anti-entropy",
    promise: "eventually consistent: acknowledged writes reach all nodes",
    workloads: &["view", "register", "delete", "probe"],
    unsupported_faults: &["wipe"],
    leaderless: gossip::Gossip::LEADERLESS,
    max_traitors: |_| 0,
    drift_limit_ppm: |_| None,
    milestones: &[
        "Recovered",
        "Held",
        "Forgot",
        "Suspected",
        "Failed",
        "Believed",
        "TakenBack",
        "Listed",
        "Claimed",
        "Incarnated",
    ],
    settings: gossip::SETTINGS,
    mutants: gossip::MUTANTS,
    marks: gossip::MARKS,
};

const PBFT: System = System {
    name: pbft::Pbft::NAME,
    about: "PBFT: a Byzantine fault-tolerant key-value store with checkpoints, view changes and state transfer",
    promise: "linearizable with up to f Byzantine nodes out of 3f + 1",
    workloads: REPLICATED,
    unsupported_faults: &["membership", "wipe"],
    leaderless: pbft::Pbft::LEADERLESS,
    max_traitors: pbft::max_traitors,
    drift_limit_ppm: |_| None,
    milestones: &[
        "Recovered",
        "LeftView",
        "EnteredView",
        "PrePrepared",
        "Prepared",
        "Executed",
        "Checkpointed",
        "StateInstalled",
    ],
    settings: pbft::SETTINGS,
    mutants: pbft::MUTANTS,
    marks: pbft::MARKS,
};

/// Evaluates an expression with the type of the bundled system that has this name: `None` if there is none.
///
/// `with_system!(name, R => R::validate(&cluster))` validates a cluster of whichever system `name` is. A new system is
/// added here and to [`SYSTEMS`](crate::registry::SYSTEMS).
#[macro_export]
macro_rules! with_system {
    (@match $name:expr, $system:ident => $body:expr; $($type:ty,)+) => {
        match $crate::registry::run_by($name) {
            $(<$type as $crate::Replica>::NAME => {
                type $system = $type;
                Some($body)
            })+
            _ => None,
        }
    };
    ($name:expr, $system:ident => $body:expr) => {
        $crate::with_system!(@match $name, $system => $body;
            $crate::raft::Raft,
            $crate::paxos::BasicPaxos,
            $crate::paxos::Paxos,
            $crate::zab::Zab,
            $crate::nwr::Nwr,
            $crate::commit::Commit,
            $crate::gossip::Gossip,
            $crate::pbft::Pbft,
        )
    };
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::replica::{Cluster, NodeId};

    /// The catalogue's core set of each system.
    const CORE: &[(&str, &str)] = &[
        (
            raft::Raft::NAME,
            "R01 R02 R03 R04 R05 R07 R10 R12 R14 R15 R17 R22 R24 R26 R27 R28 R30 R31 R32 R35 R37 R38 R39 R40 R43 R44 \
             R45 R47 R49 R52 R54 R55 R58 R63 R64 R65 R66 R68 R69 R71 R73 R76 R78 R79 R80 R82 K01",
        ),
        (
            paxos::BasicPaxos::NAME,
            "P01 P02 P05 P06 P07 P08 P09 P10 P11 P12 P14 P15 P16 P17 P20 P21",
        ),
        (
            paxos::Paxos::NAME,
            "P24 P25 P27 P28 P29 P30 P31 P32 P33 P34 P37 P40",
        ),
        (
            zab::Zab::NAME,
            "Z01 Z02 Z06 Z07 Z08 Z11 Z12 Z14 Z15 Z17 Z19 Z20 Z21 Z22 Z23 Z26 Z28 Z29 Z30 Z32 Z33 Z34 Z36 Z38 Z39 Z42",
        ),
        (
            nwr::Nwr::NAME,
            "Q01 Q02 Q03 Q05 Q06 Q07 Q08 Q09 Q10 Q11 Q13 Q16 Q18 Q20 Q21 Q22 Q24 Q25 H01 H02 H03 H05 H06 H08 H14 H15",
        ),
        ("2pc", "T01 T02 T03 T04 T05 T07 T08 T09 T10 T12 T14"),
        ("3pc", "T15 T17"),
        ("tcc", "T31 T32 T33 T35 T36 T37"),
        ("saga", "T21 T22 T23 T24 T27"),
        (
            gossip::Gossip::NAME,
            "G01 G03 G04 G05 G06 G07 G09 G11 G13 G14 G15 G16 G17 G22 G23 G24",
        ),
        ("outbox", "T40 T41 T42 T43 T44 T45"),
        ("mq", "T48 T49"),
        (pbft::Pbft::NAME, ""),
    ];

    #[test]
    fn core_mutants_match_the_catalogue() {
        let core = SYSTEMS.iter().map(|system| {
            let core = system.mutants.iter().filter(|info| info.core);
            (system.name, core.map(|info| info.id).collect::<BTreeSet<&str>>())
        });
        let wanted = CORE
            .iter()
            .map(|(system, ids)| (*system, ids.split_whitespace().collect()));
        assert_eq!(core.collect::<Vec<_>>(), wanted.collect::<Vec<_>>());
    }

    #[test]
    fn mutants_have_unique_ids_and_system_prefixed_names() {
        let (mut names, mut ids, mut count) = (BTreeSet::new(), BTreeSet::new(), 0);
        for system in SYSTEMS {
            for info in system.mutants {
                let (of, _) = info.name.split_once('/').expect("a name under its system");
                assert_eq!(of, system.name, "{}", info.name);
                assert!(
                    !info.change.is_empty() && !info.source.is_empty(),
                    "{}",
                    info.name
                );
                names.insert(info.name);
                ids.insert(info.id);
                count += 1;
            }
        }
        assert_eq!((names.len(), ids.len()), (count, count));
    }

    #[test]
    fn each_system_has_the_expected_number_of_mutants() {
        let counts = SYSTEMS.iter().map(|system| (system.name, system.mutants.len()));
        let wanted = [
            ("raft", 93),
            ("basic-paxos", 22),
            ("paxos", 25),
            ("zab", 41),
            ("nwr", 51),
            ("2pc", 13),
            ("3pc", 5),
            ("tcc", 8),
            ("saga", 8),
            ("gossip", 28),
            ("outbox", 8),
            ("mq", 2),
            ("pbft", 15),
        ];
        assert_eq!(counts.collect::<Vec<_>>(), wanted);
    }

    #[test]
    fn raft_mutants_need_only_basic_workloads_and_faults() {
        let workloads = [
            "register",
            "cas",
            "append",
            "counter",
            "set",
            "bank",
            "txn-append",
        ];
        let faults = [
            "none",
            "partition",
            "kill",
            "pause",
            "clock",
            "packets",
            "disk-crash",
            "disk-flipped-bit",
            "membership",
            "all",
            "partition-leader",
            "partition-halves",
            "partition-one",
            "partition-majorities-ring",
            "partition-bridge",
            "partition-one-way",
            "partition-minority",
            "partition-flapping",
        ];
        for info in RAFT.mutants {
            assert!(workloads.contains(&info.workload), "{}", info.name);
            let known = |fault: &str| faults.contains(&fault);
            assert!(info.nemesis.split(',').all(known), "{}", info.name);
        }
    }

    #[test]
    fn mutants_declare_supported_workloads_and_settings() {
        for system in SYSTEMS {
            for info in system.mutants {
                assert!(system.workloads.contains(&info.workload), "{}", info.name);
                let settings: BTreeMap<String, String> = info
                    .unmasking_settings()
                    .map(|(name, value)| (name.to_owned(), value.to_owned()))
                    .collect();
                assert_eq!(settings.len(), info.settings.len(), "{}", info.name);
                let nodes: Vec<NodeId> = (1..=5).map(NodeId).collect();
                let cluster = Cluster {
                    members: nodes.clone(),
                    nodes,
                    settings: settings_of(system.name, &settings),
                    mutant: Some(info.name.to_owned()),
                    traitors: BTreeMap::new(),
                };
                let accepted = with_system!(system.name, R => R::validate(&cluster));
                assert_eq!(accepted, Some(Ok(())), "{}", info.name);
            }
        }
    }
}
