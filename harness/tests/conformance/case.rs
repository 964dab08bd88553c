//! Generates a test case from a seed. The store, the driver and the checker generate the same case from the same seed.

use std::collections::BTreeSet;
use std::fmt;

use crate::conformance::breakage::{Breakage, Outage, Symptom};
use crate::conformance::dialect::{self, Dialect};
use crate::conformance::files::NODES;
use crate::conformance::habit::{
    BROKEN_TOOLS, CLUSTER_HABITS, FOLLOWER_HABITS, HABITS, Habit, LAG_HABITS, WEB_HABITS,
};
use crate::conformance::known::{self, Known};
use crate::conformance::load::{self, Load};
use crate::conformance::random::{Random, Stream};
use crate::conformance::speed::Speed;
use crate::conformance::{convergence, failover};

/// The default length of the main phase.
const TIME_LIMIT_MS: u64 = 3_000;

/// Of every thousand seeds, this many include the reserved ones, whose cases would be too rare by chance.
const SEEDS_WITH_RESERVED: u64 = 300;

/// The calls that open the test of a model are usually over by then. A bug among them makes the verdict unknown.
pub const MODEL_OPENING_MS: u64 = 2_400;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Workload {
    Register,
    Cas,
    Delete,
    Append,
    Set,
    Counter,
    TxnAppend,
    Queue,
    Kafka,
    Watch,
    Lock,
    UniqueIds,
    /// The system file's own workload, with its own checker.
    Rows,
    Scan,
    TxnScan,
    Table,
    /// This and the next are models.
    Guests,
    Inventory,
}

/// Behaviour that the declared guarantee forbids.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    StaleRead,
    LostWrite,
    LostOnRestart,
    NoReplication,
    /// The first node loses its data just as the others catch up. Only `convergence` has cases with it.
    LossDuringCatchUp,
    PhantomValue,
    FailedWriteApplied,
    CasIgnoresPrecondition,
    /// Repeats an ID, an offset, a fencing token, or a message of an exactly-once queue.
    Duplicate,
    TwoLockHolders,
    /// Rejects watches as compacted even at the newest revision.
    EndlessCompaction,
    NeverListensAgain,
    NeverReadyAgain,
    ErrorsAfterRestart,
    NoWritesAfterRestart,
    CannotRestart,
    Crash,
    /// A restarted node lacks an entry that clients never read.
    SilentDivergence,
    /// A restarted node has a damaged page that clients never read.
    SilentCorruption,
    /// A resent operation takes effect again.
    IgnoresRequestIds,
    /// The same after a restart.
    ForgetsRequestIds,
    /// See [`Breakage`].
    StopsServing,
    /// A leader that is cut off from its peers keeps serving reads. Only `failover` has cases with it.
    DeposedLeaderReads,
    /// A restarted follower is ready, but responds to no operation. Only `dialect` has cases with it.
    HungFollower,
    /// A background thread panics. Only `known` has cases with this and the next two.
    SurvivedPanic,
    FatalPanic,
    FatalSignal,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    None,
    Kill,
    KillAll,
    Pause,
    /// Kills and pauses from Perjury's own plan.
    Generated,
    LostResponse,
    /// An own fault, during which the node returns 503.
    Maintenance,
    /// The same, but `do` and `undo` both fail halfway.
    HalfDone,
    /// The same, but `undo` always fails.
    UndoFails,
    /// An own fault that crashes the node.
    Failpoint,
    Partition,
    /// Partitions from Perjury's own plan.
    GeneratedPartitions,
    /// Kills, pauses and partitions from Perjury's own plan.
    GeneratedMix,
    /// A kill, a pause and a partition, each of the next leader.
    ThreeFailovers,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    TimeLimit,
    /// Ctrl-C, this long after the first operation.
    Interrupt {
        after_ms: u64,
    },
    /// `perjury hunt --for`, which cuts the last run short.
    Hunt,
    /// `perjury hunt --runs 1`. The store has this failure besides any bug, and the file lists it as known.
    HuntWithKnown(Known),
}

#[derive(Clone, Debug)]
pub struct Case {
    pub seed: u64,
    pub workload: Workload,
    pub habits: BTreeSet<Habit>,
    pub bug: Option<Bug>,
    /// The bug affects one in this many of the operations that it can.
    pub bug_period: u64,
    /// Such a bug begins this long after the first operation.
    pub bug_onset_ms: u64,
    /// The bug affects only the requests that this option causes.
    pub bug_needs: Option<Load>,
    /// The bug affects only the requests to the target.
    pub is_bug_local: bool,
    pub load: BTreeSet<Load>,
    pub outage: Option<Outage>,
    pub fault: Fault,
    /// The node that the fault hits, from 1.
    pub target: usize,
    pub fault_at_ms: u64,
    pub heal_at_ms: u64,
    pub time_limit_ms: u64,
    pub uses_driver: bool,
    pub dialect: Dialect,
    pub speed: Speed,
    pub ending: Ending,
}

impl Workload {
    #[rustfmt::skip]
    pub const ALL: &[Self] = &[
        Self::Register, Self::Cas, Self::Delete, Self::Append, Self::Set, Self::Counter, Self::TxnAppend,
        Self::Queue, Self::Kafka, Self::Watch, Self::Lock, Self::UniqueIds, Self::Rows,
        Self::Scan, Self::TxnScan, Self::Table, Self::Guests, Self::Inventory,
    ];

    /// Its name for `--workload`, and its operations in a system file.
    pub fn definition(self) -> (&'static str, &'static [&'static str]) {
        match self {
            Self::Register => ("register", &["read", "write"]),
            Self::Cas => ("cas", &["read", "write", "cas"]),
            Self::Delete => ("delete", &["read", "write", "delete"]),
            Self::Append => ("append", &["append", "members"]),
            Self::Set => ("set", &["add", "members"]),
            Self::Counter => ("counter", &["increment", "read"]),
            Self::TxnAppend => ("txn-append", &["txn"]),
            Self::Queue => ("queue", &["enqueue", "dequeue"]),
            Self::Kafka => ("kafka", &["send", "poll"]),
            Self::Watch => ("watch", &["write", "watch"]),
            Self::Lock => ("lock", &["acquire", "release"]),
            Self::UniqueIds => ("unique-ids", &["generate"]),
            Self::Rows => ("rows", &["insert", "scan"]),
            Self::Scan => ("scan", &["read", "write", "delete", "scan", "delete_range"]),
            Self::TxnScan => ("txn-scan", &["txn"]),
            Self::Table => ("table", &["table"]),
            Self::Guests => ("guests", &["invite", "list"]),
            Self::Inventory => ("inventory", &["buy", "stock"]),
        }
    }

    /// Whether Perjury can send its requests at will, to measure how reliably they are served.
    pub fn can_repeat_requests(self) -> bool {
        use Workload::*;
        matches!(
            self,
            Register | Cas | Append | Set | Counter | TxnAppend | TxnScan
        )
    }

    pub fn has_model(self) -> bool {
        matches!(self, Self::Guests | Self::Inventory)
    }
}

impl Bug {
    #[rustfmt::skip]
    pub const ALL: &[Self] = &[
        Self::StaleRead, Self::LostWrite, Self::LostOnRestart, Self::NoReplication, Self::PhantomValue,
        Self::FailedWriteApplied, Self::CasIgnoresPrecondition, Self::Duplicate, Self::TwoLockHolders,
        Self::EndlessCompaction, Self::NeverListensAgain, Self::NeverReadyAgain, Self::ErrorsAfterRestart,
        Self::NoWritesAfterRestart, Self::CannotRestart, Self::Crash, Self::SilentDivergence, Self::SilentCorruption,
        Self::IgnoresRequestIds, Self::ForgetsRequestIds, Self::StopsServing,
    ];

    /// The workloads in which the store can name a witness of this bug.
    pub fn workloads(self) -> &'static [Workload] {
        use Workload::*;
        match self {
            Self::StaleRead => &[
                Register, Cas, Delete, Append, Set, Counter, TxnAppend, Scan, TxnScan, Table, Guests,
                Inventory,
            ],
            Self::NoReplication => &[Register, Cas, Append, Set, Counter, TxnAppend, Scan, TxnScan],
            Self::IgnoresRequestIds | Self::ForgetsRequestIds => &[Append, Set, Guests],
            Self::LossDuringCatchUp => &[Set, Counter],
            Self::DeposedLeaderReads | Self::HungFollower => &[Register, Cas, Append, Set, Counter],
            Self::SurvivedPanic | Self::FatalPanic | Self::FatalSignal => &[Register],
            Self::LostWrite => &[
                Register, Cas, Append, Set, Counter, TxnAppend, Queue, Queue, Queue, Kafka, Watch, Rows,
                Delete, Scan, TxnScan, Table, Guests, Inventory,
            ],
            Self::LostOnRestart => &[
                Register, Append, Set, Counter, TxnAppend, Queue, Kafka, Rows, Scan, TxnScan, Guests,
                Inventory,
            ],
            Self::PhantomValue => &[
                Register, Cas, Delete, Append, Set, Counter, Queue, Scan, TxnScan, Guests, Inventory,
            ],
            Self::FailedWriteApplied => &[Register, Append, Set, Queue, Kafka],
            Self::CasIgnoresPrecondition => &[Cas, Guests, Inventory],
            Self::Duplicate => &[UniqueIds, Queue, Kafka, Lock],
            Self::TwoLockHolders => &[Lock],
            Self::EndlessCompaction => &[Watch],
            Self::NoWritesAfterRestart | Self::Crash => {
                &[Register, Cas, Append, Set, Queue, Kafka, Rows, Scan, Guests]
            }
            Self::StopsServing
            | Self::NeverListensAgain
            | Self::NeverReadyAgain
            | Self::ErrorsAfterRestart
            | Self::SilentDivergence
            | Self::SilentCorruption
            | Self::CannotRestart => Workload::ALL,
        }
    }

    fn faults(self) -> &'static [Fault] {
        use Fault::*;
        match self {
            Self::CannotRestart => &[Failpoint, Failpoint, Kill],
            // A kill could hide the crash.
            Self::Crash => &[None],
            Self::LostOnRestart | Self::NoWritesAfterRestart | Self::ForgetsRequestIds => {
                &[Kill, Kill, KillAll]
            }
            _ if self.breaks_one_node() || self.is_silent() => &[Kill],
            _ => &[
                None,
                None,
                Kill,
                Pause,
                Pause,
                Generated,
                LostResponse,
                Maintenance,
            ],
        }
    }

    /// Whether its witnesses are anomalies, which need no deadline.
    fn causes_anomalies(self) -> bool {
        use Bug::*;
        #[rustfmt::skip]
        let bugs = [
            StaleRead, LostWrite, LostOnRestart, NoReplication, PhantomValue, FailedWriteApplied, CasIgnoresPrecondition,
            Duplicate, TwoLockHolders, IgnoresRequestIds, DeposedLeaderReads,
        ];
        bugs.contains(&self)
    }

    pub fn is_silent(self) -> bool {
        matches!(self, Self::SilentDivergence | Self::SilentCorruption)
    }

    pub fn breaks_one_node(self) -> bool {
        use Bug::*;
        matches!(
            self,
            NeverListensAgain | NeverReadyAgain | ErrorsAfterRestart | CannotRestart
        )
    }
}

impl Case {
    pub fn generate(seed: u64) -> Self {
        let mut random = Random::new(seed, Stream::Case);
        // These bugs have many forms, so they get more cases.
        let bugs = [
            Bug::ALL,
            &[Bug::LostWrite; 5],
            &[Bug::StaleRead; 2],
            &[Bug::LostOnRestart],
            &[Bug::StopsServing; 9],
        ]
        .concat();
        let bug = random.percent(50).then(|| random.pick(&bugs));
        let workloads = [
            Workload::ALL,
            &[
                Workload::Register,
                Workload::Register,
                Workload::Cas,
                Workload::Queue,
            ],
        ]
        .concat();
        let workload = random.pick(bug.map_or(&workloads[..], |bug| bug.workloads()));
        let ending = match random.below(100) {
            share if share >= 30 || (share >= 14 && workload != Workload::Rows) => Ending::TimeLimit,
            share if share % 3 == 0 => Ending::Hunt,
            _ => Ending::Interrupt {
                after_ms: 300 + random.below(TIME_LIMIT_MS),
            },
        };
        #[rustfmt::skip]
        let faults = [
            Fault::None, Fault::None, Fault::None, Fault::Kill, Fault::Kill, Fault::Kill, Fault::Kill, Fault::KillAll,
            Fault::Pause, Fault::Pause, Fault::Generated, Fault::LostResponse, Fault::Maintenance, Fault::HalfDone,
            Fault::UndoFails, Fault::Failpoint, Fault::Failpoint,
        ];
        let fault = match ending {
            Ending::Hunt => Fault::Generated,
            _ => random.pick(bug.map_or(&faults[..], |bug| bug.faults())),
        };
        let is_late = random.percent(25);
        let fault_at_ms = if is_late { 1_900 } else { 300 } + random.below(300);
        let mut case = Case {
            seed,
            workload,
            habits: BTreeSet::new(),
            bug,
            // An excuse that is too wide hides a single anomaly more easily than many.
            bug_period: random.pick(&[3, 6, 15, 40]),
            bug_onset_ms: random.pick(&[0, 0, 2_400]),
            bug_needs: None,
            is_bug_local: false,
            load: BTreeSet::new(),
            outage: None,
            fault,
            target: 1 + random.below(3) as usize,
            fault_at_ms,
            heal_at_ms: fault_at_ms + 750,
            time_limit_ms: TIME_LIMIT_MS,
            uses_driver: random.percent(35),
            dialect: Dialect::generate(seed),
            speed: Speed::Instant,
            ending,
        };
        let may_be_reserved = seed % 1_000 < SEEDS_WITH_RESERVED;
        if may_be_reserved && seed % 50 == 49 {
            // Too rare by chance: a queue drops a message or two, long after some dequeues timed out.
            (case.bug, case.workload, case.ending) =
                (Some(Bug::LostWrite), Workload::Queue, Ending::TimeLimit);
            (case.fault, case.fault_at_ms, case.heal_at_ms) = (Fault::Pause, 100, 1_300);
            (case.bug_onset_ms, case.bug_period, case.time_limit_ms) = (3_900, 25, 5_500);
        }
        let families = [
            failover::replace,
            dialect::replace,
            known::replace,
            convergence::replace,
        ];
        if let Some(case) = families
            .iter()
            .filter(|_| may_be_reserved)
            .find_map(|replace| replace(&case))
        {
            return case;
        }
        case.speed = Speed::generate(seed);
        if matches!(case.workload, Workload::Cas | Workload::Table) {
            // Otherwise too few compare-and-sets match, and no program ends, so that a run could never be valid.
            case.time_limit_ms *= 2;
        }
        if let Some(breakage) = case.breakage() {
            // The store has served for a while, and then fails for a while.
            (case.bug_onset_ms, case.fault_at_ms, case.heal_at_ms) = (1_800, 1_500, 1_900);
            case.time_limit_ms = 4_000;
            if breakage.needs_restart {
                case.fault = Fault::Kill;
            } else if !breakage.is_everywhere {
                // A node has to serve a request only if it did so without a fault.
                case.fault = Fault::None;
            }
        }
        if case.workload.has_model() {
            case.bug_onset_ms = MODEL_OPENING_MS;
        }
        if matches!(case.bug, Some(Bug::IgnoresRequestIds | Bug::ForgetsRequestIds)) {
            case.habits.insert(Habit::Idempotent);
        }
        failover::add_elections(&mut case);
        if case.is(Bug::Duplicate) && case.workload == Workload::Lock {
            case.habits.insert(Habit::FencingTokens);
        }
        if case.bug.is_some_and(Bug::is_silent) {
            case.habits.insert(Habit::DataChecks);
        }
        // Some stores have few habits, so that none hides another, and some have rare ones together.
        let density = random.pick(&[1, 2, 2, 4]);
        for &(habit, percent) in HABITS {
            if random.percent((percent * density / 2).min(80)) && case.allows(habit) {
                case.habits.insert(habit);
            }
        }
        if case.has_any(&[Habit::StorageRole, Habit::SingleNode]) {
            case.target = 1;
        } else if case.has_leader() {
            // Without n1 no operation succeeds, and the fault is not covered.
            case.target = case.target.max(2);
        }
        for &option in Load::ALL {
            if random.percent(30) && option.applies_to(&case) {
                case.load.insert(option);
            }
        }
        case.is_bug_local = random.percent(20) && !case.has_leader() && !case.has(Habit::StorageRole);
        case.outage = Outage::generate(&case);
        let mut random = Random::new(seed, Stream::Web);
        for &(habit, percent) in WEB_HABITS {
            if random.percent(percent) && case.allows(habit) {
                case.habits.insert(habit);
            }
        }
        if case.has(Habit::RunningService) {
            case.target = 1;
            case.habits.insert(Habit::SingleNode);
        }
        if may_be_reserved {
            load::with_bug_of_option(case)
        } else {
            case
        }
    }

    /// Whether a habit applies to this case and is legal together with the habits chosen so far.
    fn allows(&self, habit: Habit) -> bool {
        use Habit::*;
        use Workload::*;
        let is = |workloads: &[Workload]| workloads.contains(&self.workload);
        let (is_http, is_legal) = (!self.uses_driver, self.bug.is_none());
        let reads_keys = is_http && is(&[Register, Cas, Delete, Append, Set, Counter, Rows]);
        let breaks_one_node = self.bug.is_some_and(Bug::breaks_one_node);
        let (restarts, misses_messages) = (self.restarts(), self.misses_messages());
        match habit {
            SingleNode => {
                !self.has_any(&[Elections, DataChecks])
                    && !self.is(Bug::NoReplication)
                    && self.fault != Fault::KillAll
                    && self.ending != Ending::Hunt
            }
            _ if self.has(SingleNode) && CLUSTER_HABITS.contains(&habit) => false,
            ErrorBodies | FailureBodies | ErrorsAfterEffect | CutOffResponses if misses_messages => false,
            UndeclaredRejections => is_http && !misses_messages && !is(&[Rows, Table]),
            BareBodies | FailureBodies if self.has(UndeclaredRejections) => false,
            NumbersAsStrings if is(&[Guests, Table]) => false,
            BareBodies | NumbersAsStrings | OkRule | FailureBodies => is_http,
            MissingIs404 => reads_keys,
            MissingIs400 => reads_keys && !is(&[Rows]) && !self.has(MissingIs404),
            MissingIsEmptyObject => reads_keys && !self.has_any(&[BareBodies, MissingIs404, MissingIs400]),
            EmptyIs204 => is_http && is(&[Queue, Kafka, Watch]),
            LargeNumbers => is(&[Kafka, Watch, Lock, UniqueIds]),
            OffsetGaps => is(&[Kafka, Watch]),
            BareMessages => is(&[Kafka]) && is_legal && !self.has(LargeNumbers),
            // A single storage node has no peer to differ from.
            StorageRole
                if self.is(Bug::SilentDivergence) || self.is(Bug::StopsServing) || self.has(Elections) =>
            {
                false
            }
            EventualLag | SequentialLag | LeaderMoves if self.has(Elections) => false,
            StorageRole => matches!(self.fault, Fault::Kill | Fault::Pause),
            EventualLag => is(&[Register, Set, Counter, Kafka]) && is_legal,
            SequentialLag => is(&[Register, Set, Counter]) && is_legal && !self.has(EventualLag),
            Backlog
            | Resync
            | Elections
            | HandoverInRecovery
            | HandoverInFinalReads
            | FollowersServeExistingKeys
            | BlockingDequeues => false,
            DeclaresRegular => is(&[Register, Set]) && !self.lags(),
            RejectingFollowers | UnavailableFollowers | RedirectingFollowers => {
                !self.has_leader() && !self.lags() && !self.has(StorageRole) && !self.is(Bug::NoReplication)
            }
            LeaderMoves => self.has_leader() && restarts && !breaks_one_node,
            RejectionsMentionTimeout => {
                self.has_leader() && restarts && !self.has_any(&[LeaderMoves, RedirectingFollowers])
            }
            LateRedelivery => is(&[Queue]) && !self.has(VeryLateRedelivery),
            VeryLateRedelivery => is(&[Queue]) && is_legal && self.ending == Ending::TimeLimit,
            IgnoresKey => is(&[Queue]) && is_legal && !self.has(ExtraOperations),
            Compaction => is(&[Watch]) && is_legal,
            FencingTokens => is(&[Lock]),
            ReadOnlyAfterRestart => restarts,
            NoReadyCheck => !breaks_one_node,
            ExtraOperations => is(&[Queue, Kafka, Lock, UniqueIds, Rows]) && !self.has(IgnoresKey),
            CountOverridden => !self.has(StorageRole) && self.ending == Ending::TimeLimit,
            SlowDriver => self.uses_driver,
            DriverHangs | DriverExits | DriverContradictsItself => {
                self.uses_driver && !self.has_any(BROKEN_TOOLS) && !self.has(VeryLateRedelivery)
            }
            NamesItsNode | ReportsTerm | ReportsVersion | ReportsDuration | FlagsNewKeys => {
                is_http && !self.has(BareBodies)
            }
            CreatedIs201 => reads_keys,
            DeleteOfNothingIs404 => is_http && is(&[Cas, Delete, Scan]),
            NonAtomicScans => is(&[Scan]),
            OverlappingFaults => self.has(DefaultTiming),
            Overloaded | DeclaresFormsNormal => true,
            CheckerCrashes => is(&[Rows]),
            ReportsLeader | ShortTerms => self.has(Elections),
            DefaultTiming => self.fault == Fault::GeneratedMix && self.ending == Ending::TimeLimit,
            Idempotent => {
                is(&[Append, Set, Counter, Guests, Inventory])
                    && !self.lags()
                    && !self.is(Bug::FailedWriteApplied)
            }
            CreatesObjects => is_http && is(&[Guests, Inventory, Counter]),
            Login => is_http && !misses_messages,
            // The file declares that 400 means a missing key.
            DenialIs400 if self.has(MissingIs400) => false,
            PublicReads | SessionsInMemory | DenialIs400 | RenewsLogin => self.has(Login),
            TokensExpire => self.has(Login) && !self.has(SessionsInMemory),
            ClientsLogIn => self.has(Login) && !self.has(RenewsLogin),
            GuestsSeeNothing => {
                self.has(ClientsLogIn) && reads_keys && !self.has(PublicReads) && !is(&[Rows])
            }
            Quota => is_http && is_legal,
            RunningService => {
                is_http
                    && is(&[Register, Cas, Delete, Append, Set, Counter, Guests, Inventory])
                    && matches!(self.fault, Fault::None | Fault::LostResponse)
                    && !self.has_leader()
                    && !self.lags()
                    && !self.has_any(&[
                        Elections,
                        DataChecks,
                        CountOverridden,
                        SlowStart,
                        UnreadyAtFirst,
                        DefaultKeys,
                    ])
                    && !self.is(Bug::NoReplication)
                    && self.ending != Ending::Hunt
            }
            Pages => is_http && is_legal && is(&[Append, Set]),
            DefaultKeys => is(&[Register, Cas]) && !self.lags() && self.ending != Ending::Hunt,
            FixedKeys | LimitedRoom => self.has(DefaultKeys) && is_legal && !self.has(FixedKeys),
            ErrorBodies | ErrorsAfterEffect | CutOffResponses | UnframedResponses | SlowStart
            | UnreadyAtFirst | DataChecks => true,
        }
    }

    pub fn has(&self, habit: Habit) -> bool {
        self.habits.contains(&habit)
    }

    pub fn uses(&self, option: Load) -> bool {
        self.load.contains(&option)
    }

    fn has_any(&self, habits: &[Habit]) -> bool {
        habits.iter().any(|habit| self.has(*habit))
    }

    pub fn is(&self, bug: Bug) -> bool {
        self.bug == Some(bug)
    }

    pub fn breakage(&self) -> Option<Breakage> {
        self.is(Bug::StopsServing).then(|| Breakage::generate(self))
    }

    /// Whether the store refuses its writes after a restart, instead of failing them with a server error.
    pub fn rejects_writes_for_good(&self) -> bool {
        self.is(Bug::NoWritesAfterRestart) && self.seed.is_multiple_of(3)
    }

    /// Whether a leader that fails until the next election looks like a legal outage. It does if a driver follows redirects without
    /// naming the node, if it rejects requests as followers do, or if it may lead only during faults.
    pub fn hides_broken_node(&self) -> bool {
        let is_unnamed = self.uses_driver && self.has(Habit::RedirectingFollowers);
        self.breakage().is_some_and(|breakage| !breakage.is_everywhere)
            && self.has(Habit::Elections)
            && self.has_leader()
            && (is_unnamed || self.rejects_at_one_node() || self.fault == Fault::GeneratedMix)
    }

    /// Whether one node breaks with the rejection that the file describes.
    pub fn rejects_at_one_node(&self) -> bool {
        self.breakage()
            .is_some_and(|it| !it.is_everywhere && it.symptom == Symptom::Rejection)
    }

    pub fn nodes(&self) -> usize {
        if self.has(Habit::SingleNode) { 1 } else { NODES }
    }

    /// Whether its planned fault restarts a node.
    pub fn restarts(&self) -> bool {
        matches!(self.fault, Fault::Kill | Fault::KillAll | Fault::Failpoint)
    }

    /// Whether it is about a missing message, which each indeterminate dequeue would excuse.
    pub fn misses_messages(&self) -> bool {
        self.workload == Workload::Queue && (self.has(Habit::VeryLateRedelivery) || self.is(Bug::LostWrite))
    }

    pub fn known(&self) -> Option<Known> {
        match self.ending {
            Ending::HuntWithKnown(known) => Some(known),
            _ => None,
        }
    }

    pub fn lags(&self) -> bool {
        self.has_any(LAG_HABITS)
    }

    /// Whether only one node executes operations, at first n1.
    pub fn has_leader(&self) -> bool {
        self.has_any(FOLLOWER_HABITS)
    }

    /// The operations of the system file or the driver.
    pub fn operations(&self) -> Vec<&'static str> {
        let extra: &[&str] = match self.has(Habit::ExtraOperations) {
            true => &["read", "write"],
            false if self.uses(Load::Deletes) => &["delete"],
            false => &[],
        };
        [self.workload.definition().1, extra].concat()
    }

    /// Operations per second. A simulation's cost grows with their number.
    pub fn rate(&self) -> u64 {
        match self.workload {
            _ if self.has(Habit::DefaultTiming) => 8,
            // A program has about 150 steps.
            Workload::Table => 80,
            _ if self.workload.has_model() || self.bug_needs.is_some() => 60,
            _ => 36,
        }
    }

    /// Short where the run is expected to use it up, and otherwise long enough for a busy machine.
    pub fn recovery_limit_ms(&self) -> u64 {
        let never_recovers = matches!(self.fault, Fault::HalfDone | Fault::UndoFails)
            || self.has_any(&[Habit::DriverHangs, Habit::DriverExits, Habit::BlockingDequeues]);
        match self.bug {
            _ if self.has(Habit::VeryLateRedelivery) => 30_000,
            None if !never_recovers => 10_000,
            _ => 5_000,
        }
    }

    /// Whether its witnesses prove an anomaly by themselves, whatever else happens in the run.
    pub fn has_plain_witnesses(&self) -> bool {
        use Workload::*;
        let is_loss = matches!(self.bug, Some(Bug::LostWrite | Bug::LostOnRestart));
        self.bug.is_some_and(Bug::causes_anomalies)
            // Only the final reads show these.
            && !(is_loss && matches!(self.workload, Queue | Kafka | Rows))
            && !self.blurs_anomalies()
    }

    fn blurs_anomalies(&self) -> bool {
        self.ending == Ending::Hunt
            // A known anomaly may keep the checker from reaching the rest of its key.
            || self.known() == Some(Known::StaleRead)
            || self.has_any(&[Habit::UndeclaredRejections, Habit::CheckerCrashes, Habit::GuestsSeeNothing])
            || (self.has(Habit::BareMessages) && self.has(Habit::OffsetGaps))
    }

    /// Whether an unknown result has a good reason, unless there is a plain witness.
    pub fn is_disturbed(&self) -> bool {
        use Fault::*;
        // Without `responded`, an unfamiliar error may be a rejection or a timeout.
        let has_unfamiliar_errors =
            self.is(Bug::HungFollower) || self.has_any(&[Habit::RejectionsMentionTimeout, Habit::Elections]);
        self.blurs_anomalies()
            || matches!(self.ending, Ending::Interrupt { .. })
            || self.outage.is_some()
            || (self.uses_driver && !self.dialect.has_responded_field && has_unfamiliar_errors)
            || self.has_any(&[Habit::BlockingDequeues, Habit::Quota, Habit::Pages])
            || (self.has_any(&[Habit::SessionsInMemory, Habit::TokensExpire]) && !self.has(Habit::RenewsLogin))
            || matches!(self.fault, HalfDone | UndoFails)
            || self.has_any(BROKEN_TOOLS)
            // An indeterminate write ends a program.
            || (self.workload == Workload::Table && self.speed == Speed::Stalls)
            // An indeterminate dequeue may have taken the message.
            || (self.workload == Workload::Queue && self.is(Bug::LostWrite) && self.fault != None)
            // A model's update may be rejected in any state.
            || (self.workload.has_model() && self.is(Bug::NoWritesAfterRestart))
            // Large values may have filled the store.
            || (self.is(Bug::NoWritesAfterRestart) && self.uses(Load::ValueSize))
            // A quota looks the same.
            || self.rejects_writes_for_good()
            // The main phase may end before a resend is accepted, or its resends may precede the start of the storage node.
            || (self.is(Bug::ForgetsRequestIds) && self.has_any(&[Habit::ReadOnlyAfterRestart, Habit::StorageRole]))
            // A limit or the load may explain these.
            || self.is(Bug::EndlessCompaction)
            || self.breakage().is_some_and(|breakage| !breakage.is_total() || self.uses(Load::ValueSize))
    }
}

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let client = if self.uses_driver {
            &format!("driver ({})", self.dialect)
        } else {
            "HTTP"
        };
        write!(
            f,
            "store {}: {:?} by {client}, {:?}, ",
            self.seed, self.workload, self.speed
        )?;
        match self.bug {
            Some(bug) => write!(f, "bug {bug:?}")?,
            None => write!(f, "no bug")?,
        }
        if let Some(breakage) = self.breakage() {
            write!(f, " {breakage:?}")?;
        }
        write!(
            f,
            ", fault {:?}, ending {:?}, habits {:?}, load {:?}",
            self.fault, self.ending, self.habits, self.load
        )?;
        self.outage
            .iter()
            .try_for_each(|outage| write!(f, ", {outage:?}"))
    }
}
